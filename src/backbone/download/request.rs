//! One request for a part of a file, through its redirects.
//!
//! Requests use `ureq`, because the `hf-hub` crate would bring another HTTP stack.
//!
//! Rule: the token goes only to the endpoint's own scheme, host and port.

use std::{
    io::Read,
    ops::Range,
    sync::Arc,
    time::{Duration, SystemTime},
};

use ureq::{
    Body,
    http::Response,
    tls::{RootCerts, TlsConfig},
};
use url::Url;

use super::{
    environment::{self, Environment},
    failure::{DownloadError, host_of},
};

const MAX_REDIRECTS: usize = 10;

pub(super) enum Part {
    /// Only what the server knows about the file.
    Head,
    From(u64),
    Range(Range<u64>),
}

/// The bytes of a file from `start` on.
pub(super) struct Answer {
    pub(super) start: u64,
    /// The length of the whole file, if the server states it.
    pub(super) size: Option<u64>,
    /// The commit that has the file, and the file's SHA-256 hash, if the server states them.
    pub(super) commit: Option<String>,
    pub(super) sha256: Option<String>,
    pub(super) body: Box<dyn Read>,
}

/// The server may send more than the part, on either side.
pub(super) fn get(
    environment: &Environment,
    address: &Url,
    token: Option<&str>,
    part: &Part,
) -> Result<Answer, DownloadError> {
    let mut url = address.clone();
    let mut commit = None;
    let mut sha256 = None;
    // Each hop has its own proxy and its own right to the token, so redirects are followed here.
    for _ in 0..=MAX_REDIRECTS {
        let is_endpoint = url.origin() == address.origin();
        let token = if is_endpoint { token } else { None };
        let response = send(environment, &url, token, part)?;
        // An ETag from the hub's storage servers is not the file's SHA-256.
        if is_endpoint {
            commit = commit.or(header(&response, "x-repo-commit").map(str::to_owned));
            sha256 = sha256.or(stated_hash(&response));
        }
        match response.status().as_u16() {
            200 | 206 => return Ok(Answer { commit, sha256, ..answer(response)? }),
            301..=303 | 307 | 308 => {
                let next =
                    header(&response, "location").and_then(|location| url.join(location).ok());
                let next = next.filter(|target| ["http", "https"].contains(&target.scheme()));
                url = next.ok_or(DownloadError::Redirects)?;
            }
            code => {
                let wait = asked_wait(&response, SystemTime::now());
                let lacks_only_file = header(&response, "x-error-code") == Some("EntryNotFound");
                let host = host_of(&url);
                return Err(DownloadError::Status { host, code, wait, lacks_only_file });
            }
        }
    }
    Err(DownloadError::Redirects)
}

fn send(
    environment: &Environment,
    url: &Url,
    token: Option<&str>,
    part: &Part,
) -> Result<Response<Body>, DownloadError> {
    let proxy = environment::proxy_for(environment, url)?;
    let timeout = Some(environment.timeout());
    let through =
        proxy.as_ref().map(|proxy| format!(" (through {}:{})", proxy.host(), proxy.port()));
    #[expect(deprecated, reason = "it lacks post-quantum key exchange; the files are public")]
    let provider = rustls::crypto::ring::default_provider();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::PlatformVerifier)
        .unversioned_rustls_crypto_provider(Arc::new(provider));
    let config = ureq::Agent::config_builder()
        .tls_config(tls.build())
        .proxy(proxy)
        .max_redirects(0)
        .http_status_as_error(false)
        .timeout_resolve(timeout)
        .timeout_connect(timeout)
        .timeout_per_read(timeout)
        .timeout_per_write(timeout)
        .user_agent(concat!("ffp2p/", env!("CARGO_PKG_VERSION")));

    let agent = config.build().new_agent();
    let request = match part {
        Part::Head => agent.head(url.as_str()),
        Part::From(0) => agent.get(url.as_str()),
        Part::From(start) => agent.get(url.as_str()).header("range", format!("bytes={start}-")),
        Part::Range(Range { start, end }) => {
            agent.get(url.as_str()).header("range", format!("bytes={start}-{}", end - 1))
        }
    };
    let mut request = request.header("accept-encoding", "identity");
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let host = host_of(url) + &through.unwrap_or_default();
    request.call().map_err(|error| DownloadError::of_request(&error, host))
}

fn header<'a, B>(response: &'a Response<B>, name: &str) -> Option<&'a str> {
    Some(response.headers().get(name)?.to_str().ok()?.trim())
}

fn stated_hash<B>(response: &Response<B>) -> Option<String> {
    let tag = header(response, "x-linked-etag")
        .or(header(response, "etag"))?
        .trim_start_matches("W/")
        .trim_matches('"');
    (tag.len() == 64 && tag.bytes().all(|digit| digit.is_ascii_hexdigit()))
        .then(|| tag.to_lowercase())
}

fn answer(response: Response<Body>) -> Result<Answer, DownloadError> {
    // The login page of a guest network may state no length.
    if response.body().mime_type() == Some("text/html")
        && response.body().content_length().is_none()
    {
        return Err(DownloadError::WebPage);
    }
    let (start, size) = match response.status().as_u16() {
        // A range that cannot be read counts as one that was not asked for.
        206 => header(&response, "content-range").and_then(range).unwrap_or((u64::MAX, None)),
        _ => (0, response.body().content_length()),
    };
    Ok(Answer {
        start,
        size,
        commit: None,
        sha256: None,
        body: Box::new(response.into_body().into_reader()),
    })
}

/// The first byte and the whole length in `bytes 5-9/10`.
fn range(text: &str) -> Option<(u64, Option<u64>)> {
    let (start, rest) = text.strip_prefix("bytes")?.split_once('-')?;
    Some((start.trim().parse().ok()?, rest.split_once('/')?.1.parse().ok()))
}

/// The pause that the server asks for: in `Retry-After`, or with status 429 in the hub's `RateLimit: "api";r=0;t=55`.
fn asked_wait<B>(response: &Response<B>, now: SystemTime) -> Option<Duration> {
    let seconds = |text: &str| text.parse().ok().map(Duration::from_secs);
    let date = |text| httpdate::parse_http_date(text).ok();
    // The server's clock may differ from ours.
    let now = header(response, "date").and_then(date).unwrap_or(now);
    if let Some(text) = header(response, "retry-after")
        && let Some(wait) =
            seconds(text).or_else(|| Some(date(text)?.duration_since(now).unwrap_or_default()))
    {
        return Some(wait);
    }

    if response.status() != 429 {
        return None;
    }
    let limit = header(response, "ratelimit")?;
    limit.split([';', ',']).find_map(|part| seconds(part.trim().strip_prefix("t=")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_a_number_a_date_or_the_end_of_a_limit() {
        let now = httpdate::parse_http_date("Sun, 06 Nov 1994 08:49:37 GMT").unwrap();
        for (status, name, value, expected) in [
            (503, "retry-after", "7", Some(7)),
            (503, "retry-after", "Sun, 06 Nov 1994 08:50:00 GMT", Some(23)),
            (503, "retry-after", "Sun, 06 Nov 1994 08:00:00 GMT", Some(0)),
            (503, "retry-after", "-1", None),
            (429, "ratelimit", "\"resolvers\";r=0;t=55", Some(55)),
            (500, "ratelimit", "\"resolvers\";r=9;t=55", None),
        ] {
            let response = Response::builder().status(status).header(name, value).body(()).unwrap();
            assert_eq!(asked_wait(&response, now).map(|wait| wait.as_secs()), expected, "{value}");
        }
    }
}
