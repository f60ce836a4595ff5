//! Who may use the page.
//!
//! Rule: everything but static files needs the token, a local `Host`, and no foreign `Origin`. Other machines also
//! need the password, and get nothing unless `--dashboard` names an address that they can reach.

use std::{
    fs, io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
};

use axum::{
    extract::{ConnectInfo, Request, State},
    http::{HeaderMap, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse as _, Redirect, Response},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use ffp2p_files::atomic_file::replace_private;

use super::{PageError, local_user::is_other_user};
use crate::{
    app::dashboard::{TOKEN_HEADER, add_security_headers, asset, http::or_loopback, query_value},
    system::naming::random_text,
};

const TICKET: &str = ".ticket";
const TOKEN_LENGTH: usize = 26;
/// A password has 80 bits, so guessing needs no rate limit.
pub(super) const PASSWORD_LENGTH: usize = 16;

#[derive(Debug)]
pub(crate) struct Access {
    at: SocketAddr,
    token: String,
    /// What other machines must give; `None` on loopback.
    password: Option<String>,
    ticket: PathBuf,
}

/// Makes a ticket that the server of these projects exchanges once for its token.
pub(crate) fn issue_ticket(projects: &Path) -> io::Result<String> {
    let ticket = random_text(TOKEN_LENGTH)?;
    replace_private(&projects.join(TICKET), ticket.as_bytes()).map(|()| ticket)
}

/// Compares in constant time.
pub(super) fn is_same(given: &[u8], secret: &str) -> bool {
    blake3::hash(given) == blake3::hash(secret.as_bytes())
}

fn random(length: usize) -> Result<String, PageError> {
    random_text(length).map_err(|error| PageError::Failed(format!("no random numbers: {error}")))
}

/// Accepts only `localhost` and IP addresses as `Host`, against DNS rebinding.
fn has_local_host(headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(header::HOST).and_then(|host| host.to_str().ok()) else {
        return false;
    };
    let is_address = host.parse::<SocketAddr>().is_ok()
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    is_address || name == "localhost"
}

fn refuse(text: &'static str) -> Option<Response> {
    Some((StatusCode::FORBIDDEN, text).into_response())
}

impl Access {
    pub(crate) fn new(at: SocketAddr, projects: &Path) -> Result<Self, PageError> {
        let password = if at.ip().is_loopback() { None } else { Some(random(PASSWORD_LENGTH)?) };
        Ok(Self { at, token: random(TOKEN_LENGTH)?, password, ticket: projects.join(TICKET) })
    }

    /// The address for this machine's browser, which allows cameras only on loopback.
    pub(crate) fn own_address(&self) -> String {
        format!("http://{}/?token={}", or_loopback(self.at), self.token)
    }

    pub(crate) fn password(&self) -> Option<&str> {
        self.password.as_deref()
    }

    fn has_password(&self, request: &Request) -> bool {
        let given = request.headers().get(header::AUTHORIZATION).and_then(|field| {
            let pair = STANDARD.decode(field.as_bytes().strip_prefix(b"Basic ")?).ok()?;
            Some(pair.splitn(2, |byte| *byte == b':').nth(1)?.to_vec())
        });
        given.zip(self.password()).is_some_and(|(given, password)| is_same(&given, password))
    }

    /// Images and downloads have the token in their address; a change needs the header.
    fn has_token(&self, request: &Request) -> bool {
        let mut given = request.headers().get(TOKEN_HEADER).and_then(|token| token.to_str().ok());
        if given.is_none() && request.method() == Method::GET {
            given = query_value(request.uri(), "token");
        }
        given.is_some_and(|given| is_same(given.as_bytes(), &self.token))
    }

    /// The ticket is in the browser's command line, where another user could read it and be faster than the browser.
    fn redeems_ticket(&self, peer: SocketAddr, request: &Request) -> bool {
        let pair = query_value(request.uri(), "ticket").zip(fs::read_to_string(&self.ticket).ok());
        pair.is_some_and(|(given, ticket)| is_same(given.as_bytes(), &ticket))
            && !is_other_user(peer, self.at)
            && fs::remove_file(&self.ticket).is_ok()
    }

    /// The answer in place of the one that was asked for; `None` if the request may pass.
    fn objection(&self, peer: SocketAddr, request: &Request) -> Option<Response> {
        let headers = request.headers();
        let path = request.uri().path();
        if !has_local_host(headers) {
            return refuse(
                "this page is served only as localhost or by IP address; open the address that ffp2p printed\n",
            );
        }

        let own_origin =
            headers.get(header::HOST).map(|host| [b"http://", host.as_bytes()].concat());
        if headers
            .get(header::ORIGIN)
            .is_some_and(|origin| Some(origin.as_bytes()) != own_origin.as_deref())
        {
            return refuse(
                "other sites cannot use this page; open the address that ffp2p printed\n",
            );
        }

        let is_remote = !peer.ip().to_canonical().is_loopback();
        if is_remote && !self.has_password(request) {
            let challenge = [(header::WWW_AUTHENTICATE, "Basic realm=\"ffp2p\"")];
            return Some(
                (StatusCode::UNAUTHORIZED, challenge, "give the password that ffp2p printed\n")
                    .into_response(),
            );
        }

        if self.has_token(request) || path.strip_prefix('/').and_then(asset).is_some() {
            return None;
        }
        if path == "/"
            && request.method() == Method::GET
            && (is_remote || self.redeems_ticket(peer, request))
        {
            return Some(Redirect::to(&format!("/?token={}", self.token)).into_response());
        }
        refuse(
            "this address lacks its token, or ffp2p was restarted; run ffp2p again to open the page\n",
        )
    }
}

pub(super) async fn guard(
    State(access): State<Arc<Access>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    request: Request,
    next: Next,
) -> Response {
    add_security_headers(match access.objection(peer, &request) {
        Some(response) => response,
        None => next.run(request).await,
    })
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[test]
    fn only_the_opened_page_gets_through() {
        let folder = tempfile::tempdir().unwrap();
        let access = Access::new("0.0.0.0:4478".parse().unwrap(), folder.path()).unwrap();
        let status = |peer: &str, line: &str, headers: &[(&str, &str)]| {
            let (method, uri) = line.split_once(' ').unwrap();
            let request = headers
                .iter()
                .fold(Request::builder().method(method).uri(uri), |builder, (name, value)| {
                    builder.header(*name, *value)
                });
            let objection = access.objection(
                format!("{peer}:1").parse().unwrap(),
                &request.body(Body::empty()).unwrap(),
            );
            objection.map_or(200, |response| response.status().as_u16())
        };
        let here = "127.0.0.1";
        let there = "192.0.2.7";
        let host = ("host", "127.0.0.1:4478");
        let token = ("x-ffp2p-token", &access.token[..]);
        assert_eq!(
            status(here, "POST /do", &[host, token, ("origin", "http://127.0.0.1:4478")]),
            200
        );
        assert_eq!(
            status(here, "POST /do", &[host, token, ("origin", "http://127.0.0.1:80")]),
            403
        );
        assert_eq!(status(here, "POST /do", &[host, token, ("origin", "null")]), 403);
        assert_eq!(status(here, "POST /do", &[("host", "example.org:4478"), token]), 403);
        assert_eq!(status(here, "POST /do", &[host, ("x-ffp2p-token", "")]), 403);
        assert_eq!(status(here, &format!("POST /do?token={}", access.token), &[host]), 403);
        assert_eq!(status(here, &format!("GET /thumbnail?token={}", access.token), &[host]), 200);
        assert_eq!(status(here, "GET /", &[host]), 403);

        let with_ticket = format!("GET /?ticket={}", issue_ticket(folder.path()).unwrap());
        assert_eq!([(); 2].map(|()| status(here, &with_ticket, &[host])), [303, 403]);

        let basic = |password: &str| format!("Basic {}", STANDARD.encode(format!("me:{password}")));
        let right = basic(access.password().unwrap());
        let wrong = basic("");
        assert_eq!(status(there, "POST /do", &[host, token]), 401);
        assert_eq!(status(there, "GET /", &[host, ("authorization", &wrong)]), 401);
        assert_eq!(status(there, "GET /", &[host, ("authorization", &right)]), 303);
        assert_eq!(status(there, "POST /do", &[host, ("authorization", &right)]), 403);
        assert_eq!(status(there, "POST /do", &[host, token, ("authorization", &right)]), 200);
    }
}
