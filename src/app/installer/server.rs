//! Serves the programs, and prints the shell lines that fetch one, check it and join.
//!
//! Rule: nothing runs before its checksum is right, and no text from a peer enters a line.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use axum::{
    Router,
    extract::{ConnectInfo, State},
    http::{StatusCode, Uri},
    routing::get,
};
use bytes::Bytes;
use ffp2p_net::is_nearby;

use super::{Program, System};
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
    let mut short = short_lines(at);
    if is_open {
        add("", None, script(&programs, &base, join).into());
    }
    for (system, Program { bytes, sha256 }) in programs {
        let text = shell_line(system, &sha256, &base, join);
        line(&format!("\n{}:\n{text}", system.title()));
        add(system.uname(), Some(system), bytes);
        if is_open && system == System::Windows {
            add("windows", None, text.into());
            short.push(short_powershell_line(at));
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

// Each of these writes to standard output and ignores proxies, which cannot reach this network.
const CURL_FLAGS: &str = "-fsS --noproxy '*'";
// BusyBox does not know `--no-proxy`.
const WGET: &str = "wget -nv -O- --proxy=off";
const PYTHON: &str = "no_proxy='*' python3 -c \
    'import sys,urllib.request as r;sys.stdout.buffer.write(r.urlopen(sys.argv[1]).read())'";

/// Goes to the first of the user's folders in which a program can be saved and run. If there is none, `$d` is empty.
/// Only a trial tells: a folder may be read-only, mounted with `noexec`, or on a disk without permissions.
const CHOOSE_FOLDER: &str = "for d in . \"$HOME\" \"$XDG_RUNTIME_DIR\" ''; do [ -n \"$d\" ] && \
    (cd \"$d\" && trap 'rm -f ffp2p.$$' EXIT && echo true >ffp2p.$$ && chmod +x ffp2p.$$ && ./ffp2p.$$) 2>/dev/null && break; done; \
    case $d in .) ;; '') echo 'programs cannot run in this folder (noexec or read-only); paste the line in another folder' >&2 ;; \
    *) echo \"programs cannot run in this folder; going to $d\" >&2; cd \"$d\" ;; esac";

/// The line for one system. `base` is the address of the server, and `join` the arguments of the program.
pub(super) fn shell_line(system: System, sum: &str, base: &str, join: &str) -> String {
    let from = format!("{base}/{}", system.uname());
    let (checker, fetch) = match system {
        System::Windows => return powershell_line(sum, &from, join),
        // Ubuntu's desktop has wget and no curl.
        System::Linux | System::LinuxArm => (
            "sha256sum",
            format!(
                "if command -v curl >/dev/null; then curl {CURL_FLAGS} $u; elif command -v wget >/dev/null; then {WGET} $u; \
                 elif command -v python3 >/dev/null; then {PYTHON} $u; else echo 'install curl or wget' >&2; false; fi"
            ),
        ),
        System::Mac | System::MacArm => ("shasum -a 256", format!("curl {CURL_FLAGS} $u")),
    };
    // Machines may share a home folder: each downloads to its own name, and none replaces a program that is right.
    // Beside a folder `ffp2p`, the program is called `ffp2p.bin`.
    format!(
        "s={sum}; u={from}; {CHOOSE_FOLDER}; x=; while [ -d ffp2p$x ]; do x=$x.bin; done; [ -n \"$d\" ] && \
         ([ -x ffp2p$x ] && echo \"$s  ffp2p$x\" | {checker} -c >/dev/null 2>&1 || (trap 'rm -f ffp2p.$$' EXIT; \
         {fetch} >ffp2p.$$ && echo \"$s  ffp2p.$$\" | {checker} -c && chmod +x ffp2p.$$ && mv ffp2p.$$ ffp2p$x)) && \
         ./ffp2p$x {join}"
    )
}

/// Windows has had curl.exe since 2018. Both ways are much faster than Invoke-WebRequest.
fn powershell_line(sum: &str, from: &str, join: &str) -> String {
    format!(
        "if (-not (New-Item ffp2p.new -ItemType File -Force -ErrorAction Ignore)) {{ Set-Location $HOME }}; \
         if (Get-Command curl.exe -ErrorAction Ignore) {{ curl.exe {CURL_FLAGS} -o ffp2p.new {from} }} else \
         {{ $w = New-Object Net.WebClient; $w.Proxy = $null; $w.DownloadFile('{from}', (Join-Path $PWD.ProviderPath ffp2p.new)) }}; \
         if ((Get-FileHash ffp2p.new).Hash -eq '{sum}') \
         {{ Move-Item -Force ffp2p.new ffp2p.exe; .\\ffp2p.exe {join} }} else {{ 'the download is damaged; try again' }}"
    )
}

/// The lines that fetch and run the [`script`], with curl and with wget.
pub(super) fn short_lines(at: SocketAddr) -> Vec<String> {
    vec![format!("curl {CURL_FLAGS} {at} | sh"), format!("{WGET} {at} | sh")]
}

pub(super) fn short_powershell_line(at: SocketAddr) -> String {
    format!("curl.exe {CURL_FLAGS} {at}/windows | iex")
}

/// A script for `sh` that chooses the line of its system.
pub(super) fn script(programs: &BTreeMap<System, Program>, base: &str, join: &str) -> String {
    let unix = programs.iter().filter(|(system, _)| **system != System::Windows);
    let cases = unix.map(|(system, program)| {
        format!("{}) {} ;;\n", system.uname(), shell_line(*system, &program.sha256, base, join))
    });
    format!(
        "case $(uname -s)-$(uname -m) in\n{}*) echo 'there is no ffp2p for this system; add one with ffp2p invite --add' >&2; exit 1 ;;\nesac\n",
        cases.collect::<String>()
    )
}
