//! Commands that concern the whole machine: `pause`, `resume` and `forget`.

#![cfg(target_os = "linux")]

use std::{fs, path::Path, process::Command};

use crate::support::{Node, at_home, said};

const RUN: [&str; 3] = ["--data=digits:200+50", "--layers=784,16", "--threads=1"];

/// The program with every folder inside `home`.
fn inside(home: &Path, args: &[&str]) -> Command {
    let mut command = at_home(&home.join("state"), args);
    for (name, folder) in [
        ("XDG_CACHE_HOME", "cache"),
        ("XDG_DATA_HOME", "data"),
        ("XDG_RUNTIME_DIR", ""),
        ("TMPDIR", ""),
    ] {
        command.env(name, home.join(folder));
    }
    command
}

#[test]
fn a_node_pauses_on_request_and_leaves_no_trace_when_forgotten() {
    let home = tempfile::tempdir().unwrap();
    let ask = |args: &[&str]| said(inside(home.path(), args));
    // An earlier pause does not hold up a new node.
    assert_eq!(ask(&["pause"]).0, 0);
    let join =
        [&["join", "--json", "--no-mdns", "--listen=127.0.0.1:0", "--epochs=90000"], &RUN[..]]
            .concat();
    let mut node = Node::start(inside(home.path(), &join));
    node.wait("chapter");
    for (command, state) in [("pause", "paused"), ("resume", "resumed")] {
        assert_eq!(ask(&[command]).0, 0);
        node.wait_for(state, |event| event["state"] == state);
    }
    let (code, _, complaint) = ask(&["forget", "--all"]);
    assert!(code == 2 && complaint.contains("in use"), "{complaint}");
    drop(node);

    let exists = |path| home.path().join(path).exists();
    for folder in ["data/ffp2p/projects/pets", "cache/ffp2p/data/set", "data/ffp2p/foreign"] {
        fs::create_dir_all(home.path().join(folder)).unwrap();
    }
    assert!(ask(&["forget"]).1.contains("identity") && exists("state/ffp2p/identity"));
    assert!(ask(&["forget", "--all"]).1.contains("your projects stay"));
    assert!(
        !exists("state/ffp2p")
            && !exists("cache/ffp2p")
            && !exists("ffp2p")
            && exists("data/ffp2p/projects/pets")
    );
    assert_eq!(ask(&["forget", "--all", "--projects"]).0, 0);
    assert!(!exists("data/ffp2p/projects") && exists("data/ffp2p/foreign"));
}

#[test]
fn the_signals_for_nodes_do_not_end_other_commands() {
    let home = tempfile::tempdir().unwrap();
    let log = home.path().join("log");
    let events =
        said(inside(home.path(), &[&["train", "--json", "--epochs=1"], &RUN[..]].concat())).1;
    fs::write(&log, events).unwrap();
    let mut replay =
        inside(home.path(), &["replay", log.to_str().unwrap(), "--dashboard=127.0.0.1:0"]);
    let mut child = crate::support::process::spawn(replay.stdout(std::process::Stdio::piped()));
    std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
    for signal in ["-USR1", "-USR2", "-KILL"] {
        assert!(
            Command::new("kill")
                .args([signal, &child.id().to_string()])
                .status()
                .unwrap()
                .success()
        );
    }
    assert_eq!(std::os::unix::process::ExitStatusExt::signal(&child.wait().unwrap()), Some(9));
}
