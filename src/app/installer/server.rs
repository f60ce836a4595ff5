//! Serves the programs, and prints the shell lines that fetch one, check it and join.
//!
//! Rule: nothing runs before its checksum is right, and no text from a peer enters a line.
//! The code is only in the lines: it is not served, and no program gets it as an argument.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use axum::{
    Router,
    extract::{ConnectInfo, State},
    http::{StatusCode, Uri},
    routing::get,
};
use bytes::Bytes;
use ffp2p_net::{SECRET_VARIABLE, is_nearby};

use super::{Program, System};
use crate::app::view::line;

const REFUSAL: &str = "use a line that `ffp2p invite` printed, on its network\n";

/// The answers by the hash of their path, so that a lookup reveals nothing about the random part.
type Files = BTreeMap<[u8; 32], (System, Bytes)>;

/// What a line does once it has the program.
pub(crate) struct Entry {
    pub(crate) code: String,
    /// Whether the machine enters the code's room for good. An invitation's code serves only this command.
    pub(crate) is_remembered: bool,
    /// The arguments that join the run.
    pub(crate) join: String,
}

impl Entry {
    /// `printf` is built into the shell.
    fn in_shell(&self, program: &str) -> String {
        let code = format!("'{}'", self.code.replace('\'', r"'\''"));
        let join = &self.join;
        if self.is_remembered {
            format!("printf '%s\\n' {code} | {program} room join && {program} {join}")
        } else {
            format!("{SECRET_VARIABLE}={code} {program} {join}")
        }
    }

    /// Windows PowerShell pipes ASCII unless it is told otherwise.
    fn in_powershell(&self, program: &str) -> String {
        // Typographic quotes end a string too.
        let mut code = self.code.clone();
        for quote in ["'", "\u{2018}", "\u{2019}", "\u{201a}", "\u{201b}"] {
            code = code.replace(quote, &quote.repeat(2));
        }
        let join = &self.join;
        if self.is_remembered {
            format!(
                "$OutputEncoding = [Text.Encoding]::UTF8; '{code}' | {program} room join; \
                 if ($LASTEXITCODE -eq 0) {{ {program} {join} }}"
            )
        } else {
            format!(
                "$env:{SECRET_VARIABLE} = '{code}'; try {{ {program} {join} }} finally {{ $env:{SECRET_VARIABLE} = $null }}"
            )
        }
    }
}

/// Prints the lines, and returns the routes that serve their programs. `token` is the random part of the address.
pub(crate) fn routes(
    programs: BTreeMap<System, Program>,
    at: SocketAddr,
    token: &str,
    entry: &Entry,
) -> Router {
    let mut files = Files::new();
    for (system, Program { bytes, sha256 }) in programs {
        let path = format!("/{token}/{}", system.uname());
        let text = shell_line(system, &sha256, &format!("http://{at}{path}"), entry);
        line(&format!("\n{}:\n{text}", system.title()));
        files.insert(blake3::hash(path.as_bytes()).into(), (system, bytes));
    }
    Router::new().fallback(get(answer)).with_state(Arc::new(files))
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
    line(&format!("{} downloads the binary for {}", peer.ip(), system.uname()));
    Ok(bytes.clone())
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

/// The line for one system. `from` is the address of its program.
fn shell_line(system: System, sum: &str, from: &str, entry: &Entry) -> String {
    let (checker, fetch) = match system {
        System::Windows => return powershell_line(sum, from, entry),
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
    let join = entry.in_shell("./ffp2p$x");
    // Machines may share a home folder: each downloads to its own name, and none replaces a program that is right.
    // Beside a folder `ffp2p`, the program is called `ffp2p.bin`.
    format!(
        "s={sum}; u={from}; {CHOOSE_FOLDER}; x=; while [ -d ffp2p$x ]; do x=$x.bin; done; [ -n \"$d\" ] && \
         ([ -x ffp2p$x ] && echo \"$s  ffp2p$x\" | {checker} -c >/dev/null 2>&1 || (trap 'rm -f ffp2p.$$' EXIT; \
         {fetch} >ffp2p.$$ && echo \"$s  ffp2p.$$\" | {checker} -c && chmod +x ffp2p.$$ && mv ffp2p.$$ ffp2p$x)) && \
         {join}"
    )
}

/// Windows has had curl.exe since 2018. Both ways are much faster than Invoke-WebRequest.
fn powershell_line(sum: &str, from: &str, entry: &Entry) -> String {
    let join = entry.in_powershell(r".\ffp2p.exe");
    format!(
        "if (-not (New-Item ffp2p.new -ItemType File -Force -ErrorAction Ignore)) {{ Set-Location $HOME }}; \
         if (Get-Command curl.exe -ErrorAction Ignore) {{ curl.exe {CURL_FLAGS} -o ffp2p.new {from} }} else \
         {{ $w = New-Object Net.WebClient; $w.Proxy = $null; $w.DownloadFile('{from}', (Join-Path $PWD.ProviderPath ffp2p.new)) }}; \
         if ((Get-FileHash ffp2p.new).Hash -eq '{sum}') \
         {{ Move-Item -Force ffp2p.new ffp2p.exe; {join} }} else {{ 'the download is damaged; try again' }}"
    )
}
