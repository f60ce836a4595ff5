//! A machine without ffp2p pastes one line, and trains. It needs curl.

#![cfg(target_os = "linux")]

use std::{
    io::{BufRead as _, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
};

use crate::support::{Node, ffp2p, lan::Lan, process, said};

/// Its chapters are slow, because nobody reads the first node's events.
const RUN: [&str; 6] = [
    "join",
    "--json",
    "--data=digits:20000+50",
    "--layers=784,200",
    "--threads=1",
    "--epochs=9000",
];

struct Invitation {
    child: Child,
    /// The line for this system.
    line: String,
}

impl Drop for Invitation {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts a run and an invitation on host 0.
fn invite(lan: &Lan, secret: &str) -> (Node, Invitation) {
    let on_first = |args: &[&str]| {
        lan.command(
            0,
            ffp2p(args).args(["--no-mdns", "--swarm=class-7"]).env("FFP2P_SECRET", secret),
        )
    };
    let mut node = Node::start(on_first(&RUN));
    node.wait("training");
    let mut child =
        process::spawn(on_first(&["invite", "--peer=127.0.0.1:4477"]).stdout(Stdio::piped()));
    let lines = BufReader::new(child.stdout.as_mut().unwrap()).lines().map(Result::unwrap);
    let line = lines
        .take_while(|it| !it.starts_with("Ctrl-C"))
        .filter(|it| it.starts_with("s="))
        .last()
        .unwrap();
    (node, Invitation { child, line })
}

fn shell(lan: &Lan, home: &Path, line: &str) -> Command {
    let mut command = lan.enter(1);
    command.args(["env", "-i", "PATH=/usr/bin:/bin", "sh", "-c"]);
    command
        .arg(format!("export HOME={0} TMPDIR={0}; cd; {line}", home.display()))
        .stdin(Stdio::null());
    command
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_pasted_line_fetches_checks_and_joins() {
    let (Some(lan), home) = (Lan::new(2), tempfile::tempdir().unwrap()) else { return };
    let (_first, invitation) = invite(&lan, "");
    let (code, _, complaint) =
        said(shell(&lan, home.path(), &format!("s={}{}", "0".repeat(64), &invitation.line[66..])));
    assert!(code != 0 && !home.path().join("ffp2p").exists(), "{complaint}");
    let (_, script, _) = said(shell(&lan, home.path(), "curl -fsS 10.77.0.1:4479"));
    assert!(script.contains(&invitation.line), "{script}");

    // Only events may go to standard output, and killing the shell must end the node.
    let line = invitation.line.replace(")) && ./ffp2p", ")) >&2 && exec ./ffp2p") + " --json";
    Node::start(shell(&lan, home.path(), &line))
        .wait_for("work", |it| it["event"] == "peer" && it["state"] == "joined");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_locked_run_gives_nothing_to_strangers() {
    let (Some(lan), home) = (Lan::new(2), tempfile::tempdir().unwrap()) else { return };
    let (_first, invitation) = invite(&lan, "correct horse");
    for path in ["", "Linux-x86_64", "Linux-aarch64", "windows"] {
        assert_ne!(
            said(shell(&lan, home.path(), &format!("curl -fsS -o got 10.77.0.1:4479/{path}"))).0,
            0
        );
    }
    let (code, _, complaint) = said(shell(&lan, home.path(), &invitation.line));
    assert!(
        !invitation.line.contains("horse") && code == 2 && complaint.contains("--secret"),
        "{complaint}"
    );
}
