//! A machine without ffp2p pastes one line, and trains. It needs curl.

#![cfg(target_os = "linux")]

use std::{
    fs,
    io::{BufRead as _, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
};

use serde_json::{Value, json};

use crate::{
    commands::features::{write_backbone, write_many_photos},
    support::{Node, Outcome, events, ffp2p, lan::Lan, machines::Machines, process, said, says},
};

/// Its chapters are slow, because nobody reads the first node's events.
const RUN: [&str; 7] = [
    "join",
    "--json",
    "--data=digits:20000+50",
    "--layers=784,200",
    "--threads=1",
    "--epochs=9000",
    "--nice",
];

pub(super) struct Invitation {
    child: Child,
    /// The line for this system.
    pub(super) line: String,
    /// Everything that it printed.
    pub(super) lines: Vec<String>,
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
    (node, start(on_first(&["invite", "--peer=127.0.0.1:4477"])))
}

pub(super) fn start(mut command: Command) -> Invitation {
    let mut child = process::spawn(command.stdout(Stdio::piped()));
    let lines = BufReader::new(child.stdout.as_mut().unwrap()).lines().map(Result::unwrap);
    let lines: Vec<_> = lines.take_while(|line| !line.starts_with("Ctrl-C")).collect();
    let line = lines.iter().rfind(|line| line.starts_with("s=")).unwrap().clone();
    Invitation { child, line, lines }
}

fn shell(lan: &Lan, home: &Path, line: &str) -> Command {
    let mut command = lan.enter(1);
    command.args(["env", "-i", "PATH=/usr/bin:/bin", "sh", "-c"]);
    command
        .arg(format!("export HOME={0} TMPDIR={0}; cd; {line}", home.display()))
        .stdin(Stdio::null());
    command
}

pub(super) fn paste(lan: &Lan, home: &Path, invitation: &Invitation) -> Node {
    // Only events may go to standard output, and killing the shell must end the node.
    let line = invitation.line.replace(")) && ", ")) >&2 && ");
    let line = line.replace("room join && ", "room join >&2 && exec ");
    let line = format!("export HF_HUB_OFFLINE=1; {line} --json --node-name=guest --threads=1");
    Node::start(shell(lan, home, &line))
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_machine_that_is_invited_during_the_features_computes_some() {
    const READY: &str = "ready to compute features";
    let Some(machines) = Machines::in_a_lan(2) else { return };
    let lan = machines.lan.as_ref().unwrap();
    let files = machines.folder("files");
    write_backbone(&files.join("net.safetensors"));
    write_many_photos(&files, 400);
    let data = format!("--data={}/pets", files.display());
    let network = format!("--features={}/net.safetensors", files.display());
    let flags = [&data, &network, "--share-photos", "--epochs=1", "--dashboard"];
    let output = |command: Command| {
        let Outcome { code, out, err } = said(command);
        assert_eq!(code, 0, "{out}{err}");
        events(&out)
    };
    let is_at_features = |event: &Value| {
        event["event"] == "job" && event["stage"] == "features" && event["percent"] != 0
    };

    // A paused owner stays at its first photo, however slow the others are.
    machines.local(0, &["pause"]);
    let mut owner = machines.join(0, &flags);
    let link = owner.wait_for("its page", says("watch it at"))["message"].clone();
    let log = link.as_str().unwrap().replace("watch it at ", "").replace("/?", "/log.jsonl?");
    owner.wait_for("features", is_at_features);
    let invitation = start(machines.command(0, &["invite"]));
    assert!(invitation.line.contains("join --run pets"), "{}", invitation.line);
    let mut guest = paste(lan, &machines.folder("guest"), &invitation);
    let mut shown = Vec::new();
    let mut is_ready = false;
    guest.wait_for("weights and a percentage", |event| {
        shown.extend(is_at_features(event).then(|| event["percent"].clone()));
        is_ready |= says(READY)(event);
        is_ready && !shown.is_empty()
    });

    for (host, command) in [(0, "status"), (1, "status"), (0, "runs"), (1, "runs")] {
        let job = output(machines.command(host, &[command, "--json"])).remove(0);
        let facts = json!([job["event"], job["name"], job["stage"]]);
        assert_eq!(facts, json!(["preparing", "pets", "features"]), "{command} on {host}");
        shown.push(job["percent"].clone());
    }
    let mut page = lan.enter(0);
    page.args(["curl", "-fsS", "--noproxy", "*", &log]);
    let on_page = output(page).into_iter().filter(is_at_features);
    let on_page = Vec::from_iter(on_page.map(|event| event["percent"].clone()));
    assert!(shown.iter().all(|percent| on_page.contains(percent)), "{shown:?} {on_page:?}");

    let stopped = output(machines.command(0, &["stop", "--json"]));
    assert!(stopped.iter().any(says("pets is stopped before its training")), "{stopped:?}");
    assert_eq!(owner.end(), 130);
    guest.wait_for("news of the stop", says("pets was stopped"));
    guest.wait_for("empty bar", |event| event["event"] == "job" && event["percent"] == 0);

    let mut owner = machines.join(0, &flags);
    guest.wait_for("return", says(READY));
    machines.local(0, &["resume"]);
    let shares = owner.wait_for("tally", says("computed the features"));
    assert!(says("guest those of")(&shares), "{shares}");
    assert_eq!(guest.wait("done")["model"], owner.wait("done")["model"]);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_pasted_line_fetches_checks_and_joins() {
    let (Some(lan), home) = (Lan::new(2), tempfile::tempdir().unwrap()) else { return };
    let (_first, invitation) = invite(&lan, r#"a secret's $HOME \n "quoted""#);
    let Outcome { code, err: complaint, .. } =
        said(shell(&lan, home.path(), &format!("s={}{}", "0".repeat(64), &invitation.line[66..])));
    assert!(code != 0 && !home.path().join("ffp2p").exists(), "{complaint}");

    paste(&lan, home.path(), &invitation)
        .wait_for("work", |event| event["event"] == "peer" && event["state"] == "joined");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn each_downloader_works_behind_a_proxy_and_beside_a_folder_ffp2p() {
    let Some(lan) = Lan::new(2) else { return };
    let (_first, invitation) = invite(&lan, "correct horse");
    let installed =
        |tool: &str| Some(Path::new("/usr/bin").join(tool)).filter(|path| path.exists());
    for tool in ["curl", "wget", "python3"].into_iter().filter(|tool| installed(tool).is_some()) {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("ffp2p");
        fs::create_dir(&folder).unwrap();
        for name in [tool, "sha256sum", "chmod", "mv", "rm"] {
            std::os::unix::fs::symlink(installed(name).unwrap(), folder.join(name)).unwrap();
        }
        let line = invitation.line.replace("$x join ", "$x --version ");
        let line = format!("PATH=$HOME/ffp2p; export http_proxy=http://127.0.0.1:9; {line}");
        let Outcome { code, out, err: complaint } = said(shell(&lan, home.path(), &line));
        assert!(code == 0 && out.contains(env!("CARGO_PKG_VERSION")), "{tool}: {complaint}");
        let names = fs::read_dir(home.path()).unwrap().map(|file| file.unwrap().file_name());
        assert_eq!(names.filter(|name| name != ".local").count(), 2);
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn without_a_network_the_lines_name_this_host() {
    let Some(lan) = Lan::new(1) else { return };
    let mut flush = lan.enter(0);
    flush.args(["ip", "-4", "address", "flush", "scope", "global"]);
    assert_eq!(said(flush).code, 0);
    let invitation = start(lan.command(0, &ffp2p(&["invite", "--no-mdns", "--swarm=offline"])));
    assert!(invitation.line.contains("--peer 127.0.0.1:4477"), "{}", invitation.line);
    assert!(invitation.lines.iter().any(|line| line.contains("no IPv4 network")));
}

#[test]
fn a_line_leaves_a_folder_in_which_no_program_can_run() {
    let Some(lan) = Lan::new(2) else { return };
    let invitation = start(lan.command(0, &ffp2p(&["invite", "--no-mdns", "--swarm=noexec"])));
    let line = invitation.line.replace("$x join ", "$x --version ");
    for (options, is_home) in [("noexec", false), ("ro", false), ("noexec", true)] {
        let home = tempfile::tempdir().unwrap();
        let go_home = if is_home { "HOME=$PWD" } else { "" };
        let script =
            format!("mount -t tmpfs -o {options} none desktop; cd desktop; {go_home}\n{line}");
        fs::write(home.path().join("script"), script).unwrap();
        let paste = shell(&lan, home.path(), "mkdir desktop; unshare --mount sh script");
        let Outcome { code, out, err } = said(paste);
        if is_home {
            assert!(code != 0 && err.contains("paste the line in another folder"), "{err}");
        } else {
            assert!(code == 0 && out.contains(env!("CARGO_PKG_VERSION")), "{options}: {err}");
            assert!(home.path().join("ffp2p").exists());
        }
    }
}
