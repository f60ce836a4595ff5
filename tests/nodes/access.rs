//! Runs that are locked with a secret.
//!
//! Rule: a machine without the secret learns only that it needs one.

use std::{path::Path, process::Command};

use crate::support::{Node, Outcome, ffp2p, said};

const SECRET: &str = "correct horse";

/// Far more than a test waits for.
const LONG: &[&str] = &["--data=digits:200+50", "--layers=784,16", "--epochs=90000", "--nice"];

/// A command of a user who knows `secret`, with the nodes of this host in `folder`.
fn with(secret: &str, folder: &Path, words: &[&str]) -> Command {
    let mut command = ffp2p(words);
    command.env_remove("XDG_RUNTIME_DIR");
    command.env("XDG_STATE_HOME", folder.with_file_name(format!("home of {secret}")));
    command.env("FFP2P_SECRET", secret).arg("--no-mdns");
    command.arg(format!("--rendezvous={}", folder.display()));
    command
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_locked_run_is_there_for_those_who_have_its_secret() {
    let temp = tempfile::tempdir().unwrap();
    let file = temp.path().join("secret");
    std::fs::write(&file, format!("{SECRET}\n")).unwrap();
    let key = format!("--secret={}", file.display());
    let meet = temp.path().join("meet");
    let mut first = Node::start(with("", &meet, &[&["join", "--json", &key], LONG].concat()));
    first.wait("training");
    for (secret, words, says) in [
        ("", &["status"][..], "is in another room; to join it, type `ffp2p room join`"),
        ("wrong horse", &["status"], "its secret is not the one that was given"),
        ("horse", &["join"], "a secret has 8 to"),
        ("", &["join", "--secret"], "no terminal to type it at"),
        ("", &["join", "--secret=/nowhere"], "--secret /nowhere: "),
        ("", &["room", "join", SECRET], "other users can read a command line"),
        ("", &["join", "--secret", "k7m2-9xqd-4hwp"], "other users can read a command line"),
        ("", &["room", "k7m2-9xqd-4hwp"], "other users can read a command line"),
        ("", &["room", "join"], "no code was given"),
    ] {
        let Outcome { code, out, err } = said(with(secret, &meet, words));
        assert_eq!((code, out.as_str(), err.lines().count()), (2, "", 1), "{words:?}: {err}");
        assert!(err.contains(says), "{words:?}: {err}");
    }
    let kept_out = "is not in this room";
    first.wait_for("note", |event| {
        event["message"].as_str().is_some_and(|text| text.contains(kept_out))
    });
    let runs = said(with("", &meet, &["runs"])).out;
    assert!(runs.contains("is in another room") && !runs.contains("digits"), "{runs}");
    assert!(said(with(SECRET, &meet, &["runs"])).out.contains("digits"));
    let Outcome { code, out: status, .. } = said(with(SECRET, &meet, &["status"]));
    assert!(code == 0 && status.contains("784"), "{status}");
    let mut second = Node::start(with(SECRET, &meet, &["join", "--json"]));
    let ready = second.wait("ready");
    first.wait_for("second", |event| event["event"] == "peer" && event["peer"] == ready["peer"]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_secret_is_asked_for_at_a_terminal() {
    let temp = tempfile::tempdir().unwrap();
    let meet = temp.path().join("ffp2p");
    let mut first = Node::start(with(SECRET, &meet, &[&["join", "--json"], LONG].concat()));
    first.wait("training");

    let mut status =
        crate::support::screen::Screen::start_as_stranger(temp.path(), "other", "status --no-mdns");
    status.wait_for("Type the code");
    status.type_line(SECRET);
    let shown = status.end(0);
    assert!(shown.contains("digits"), "{shown}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn nodes_of_one_host_share_a_secret() {
    let temp = tempfile::tempdir().unwrap();
    let out = format!("--out={}", temp.path().join("m").display());
    let tiny =
        ["up", "-n2", "--json", &out, "--data=digits:200+50", "--layers=784,16", "--epochs=300"];
    let Outcome { code, out: events, err } = said(with(SECRET, &temp.path().join("meet"), &tiny));
    assert!(code == 0 && events.contains("\"joined\""), "{events}\n{err}");
    assert!(!events.contains(SECRET), "{events}");
}

#[test]
fn a_locked_run_stays_locked_after_a_power_cut() {
    let home = tempfile::tempdir().unwrap();
    let meet = format!("--rendezvous={}/meet", home.path().display());
    let join = |secret: &str, flags: &[&str]| {
        let mut command = crate::support::at_home(
            home.path(),
            // Another test could take the default port of the killed node.
            &[&["join", "--json", "--no-mdns", "--listen=127.0.0.1:0", &meet], flags].concat(),
        );
        command.env("FFP2P_SECRET", secret);
        command
    };
    // One long chapter: the power goes before there is a checkpoint.
    let slow =
        ["--data=digits:60000+50", "--layers=784,900", "--batch-size=2", "--chapter-steps=30000"];
    let run = Node::start(join(SECRET, &slow)).wait("ready")["run"].clone();
    let Outcome { code, err, .. } = said(join("", &slow));
    assert!(code == 2 && err.contains("was locked with --secret"), "{err}");
    Node::start(join("", &[])).wait_for("its wait", |event| {
        assert_ne!(event["event"], "ready");
        crate::support::says("waiting until somebody trains")(event)
    });
    assert_eq!(Node::start(join(SECRET, &[])).wait("ready")["run"], run);
}

#[test]
fn a_stored_run_with_an_allow_list_is_finished_only_alone() {
    let home = tempfile::tempdir().unwrap();
    let job = ["--json", "--data=digits:200+50", "--layers=784,16", "--epochs=3"];
    let network = ["--no-mdns", "--listen=127.0.0.1:0", "--exit-when-done"];
    let store = home.path().join("store");
    let command = |words: &[&str]| {
        let mut command = crate::support::at_home(home.path(), &[words, &job].concat());
        command.env("XDG_RUNTIME_DIR", home.path()).arg("--store").arg(&store);
        command
    };
    let join = || command(&[&["join"][..], &network].concat());
    let run = Node::start_paused(join()).wait("ready")["run"].clone();
    let marker = store.join("runs").join(run.as_str().unwrap()).join("needs-allow-list");
    std::fs::write(&marker, "").unwrap();

    let Outcome { code, err, .. } = said(join());
    assert!(code == 2 && err.contains("ffp2p train") && err.contains("needs-allow-list"), "{err}");
    assert_eq!(said(command(&["train"])).code, 0);
}
