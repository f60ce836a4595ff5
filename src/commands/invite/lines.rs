//! The shell lines that fetch the program, check it and join.
//!
//! Rule: nothing runs before its checksum is right, and no text from a peer enters a line.

use std::collections::BTreeMap;

use super::programs::{Program, System};

/// `base` is the address of the server, and `join` the arguments of the program.
pub(super) fn line(system: System, sum: &str, base: &str, join: &str) -> String {
    let from = format!("{base}/{}", system.names().1);
    let checker = match system {
        System::Windows => {
            // Every Windows 10 and 11 has curl.exe, which is much faster than Invoke-WebRequest.
            return format!(
                "curl.exe -fsS --noproxy '*' -o ffp2p.new {from}; if ((Get-FileHash ffp2p.new).Hash -eq '{sum}') \
                 {{ Move-Item -Force ffp2p.new ffp2p.exe; .\\ffp2p.exe {join} }} else {{ 'the download is damaged; try again' }}"
            );
        }
        System::Linux | System::LinuxArm => "sha256sum",
        System::Mac | System::MacArm => "shasum -a 256",
    };
    // Machines may share a home folder: each downloads to its own name, and none replaces a program that is right.
    format!(
        "s={sum}; (echo \"$s  ffp2p\" | {checker} -c >/dev/null 2>&1 || (curl -fsS --noproxy '*' -o ffp2p.$$ {from} && \
         echo \"$s  ffp2p.$$\" | {checker} -c && chmod +x ffp2p.$$ && mv ffp2p.$$ ffp2p)) && ./ffp2p {join}"
    )
}

/// A script for `sh` that chooses the line of its system.
pub(super) fn script(programs: &BTreeMap<System, Program>, base: &str, join: &str) -> String {
    let unix = programs.iter().filter(|(system, _)| **system != System::Windows);
    let cases = unix.map(|(system, program)| {
        format!("{}) {} ;;\n", system.names().1, line(*system, &program.sha256, base, join))
    });
    format!(
        "case $(uname -s)-$(uname -m) in\n{}*) echo 'there is no ffp2p for this system; add one with ffp2p invite --add' >&2; exit 1 ;;\nesac\n",
        cases.collect::<String>()
    )
}
