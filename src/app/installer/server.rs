//! Serves the programs, and prints the lines that fetch them.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use axum::{
    Router,
    extract::{ConnectInfo, State},
    http::{StatusCode, Uri},
    routing::get,
};
use bytes::Bytes;
use ffp2p_net::is_nearby;

use super::{
    lines,
    programs::{Program, System},
};
use crate::app::view::line;

const REFUSAL: &str = "use a line that `ffp2p invite` printed, on its network\n";

/// The answers by the hash of their path, so that a lookup reveals nothing about the random part.
type Files = BTreeMap<[u8; 32], (Option<System>, Bytes)>;

/// Prints the lines, and returns the routes that serve them.
///
/// `token` is the random part of the address with its slash, if any, and `join` the arguments that join the run.
pub(crate) fn routes(
    programs: BTreeMap<System, Program>,
    at: SocketAddr,
    token: &str,
    join: &str,
) -> Router {
    Router::new().fallback(get(answer)).with_state(Arc::new(publish(programs, at, token, join)))
}

async fn answer(
    State(files): State<Arc<Files>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    uri: Uri,
) -> Result<Bytes, (StatusCode, &'static str)> {
    let found = files.get(blake3::hash(uri.path().as_bytes()).as_bytes());
    let (system, bytes) = match found {
        Some(file) if is_nearby(peer.ip()) => file,
        _ => return Err((StatusCode::NOT_FOUND, REFUSAL)),
    };
    if let Some(system) = system {
        line(&format!("{} downloads the binary for {}", peer.ip(), system.uname()));
    }
    Ok(bytes.clone())
}

/// Prints the lines, and returns the files that they fetch.
fn publish(programs: BTreeMap<System, Program>, at: SocketAddr, token: &str, join: &str) -> Files {
    let base = format!("http://{at}{token}");
    let mut files = Files::new();
    let mut add = |path: &str, system, bytes| {
        files.insert(blake3::hash(format!("{token}/{path}").as_bytes()).into(), (system, bytes));
    };

    // A script on standard input could not ask for the secret.
    let is_open = token.is_empty();
    let mut short = lines::short_lines(at);
    if is_open {
        add("", None, lines::script(&programs, &base, join).into());
    }
    for (system, Program { bytes, sha256 }) in programs {
        let text = lines::line(system, &sha256, &base, join);
        line(&format!("\n{}:\n{text}", system.title()));
        add(system.uname(), Some(system), bytes);
        if is_open && system == System::Windows {
            add("windows", None, text.into());
            short.push(lines::short_powershell_line(at));
        }
    }

    if is_open {
        line(&format!(
            "\nshorter to type (any one of them), but anybody who controls this network could change what they run:\n{}",
            short.join("\n")
        ));
    }
    files
}
