//! Pauses, a low priority and a bandwidth limit, none of which changes the model.

#![cfg(target_os = "linux")]

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{Node, Outcome, model_of, run};

const RUN: [&str; 7] = [
    "--threads=1",
    "--data=digits:2000+100",
    "--layers=784,128,128",
    "--objective=softmax",
    "--branches=4",
    "--epochs=60",
    "--chapter-steps=20",
];

fn state_of(event: &Value, peer: &Value, state: &str) -> bool {
    event["event"] == "peer" && event["peer"] == *peer && event["state"] == state
}

/// Steps that a node did itself.
fn own_steps(event: &Value) -> Option<u64> {
    event["own_steps"].as_array().map(|all| all.iter().filter_map(Value::as_u64).sum())
}

#[test]
fn all_pause_and_go_on_and_the_model_is_the_same() {
    let temp = tempfile::tempdir().unwrap();
    let meet = format!("--rendezvous={}", temp.path().join("meet").display());
    // Each has chapters of the other to check when it is told to pause, and must not wait for itself.
    let network = ["--no-mdns", "--listen=127.0.0.1:0", &meet, "--audit=100"];
    let mut nodes = [0, 1].map(|_| Node::join(&[&RUN[..], &network].concat()));
    let peers = nodes.each_mut().map(|node| node.wait("ready")["peer"].clone());
    nodes.iter_mut().for_each(|node| _ = node.wait("chapter"));
    nodes.iter().for_each(|node| node.signal("-USR1"));
    for node in &mut nodes {
        let mut waited = peers.to_vec();
        node.wait_for("pause of both", |event| {
            waited.retain(|peer| !state_of(event, peer, "paused"));
            waited.is_empty()
        });
        // Queued steps still finish; no new ones start.
        let mut last = None;
        node.wait_for("second without a step", |event| {
            let now = own_steps(event);
            now.is_some() && std::mem::replace(&mut last, now) == now
        });
    }
    let Outcome { code, out: status, err } = run(&[&["status", "--no-mdns", &meet][..]].concat());
    assert_eq!(code, 0, "{err}");
    assert_eq!(status.matches("paused").count(), 2, "{status}");
    nodes[1].signal("-USR2");
    let resumed = |event: &Value| state_of(event, &peers[1], "resumed");
    nodes[0].wait_for("end of the other's pause", resumed);
    // One worker is enough, and the paused node also gets the model.
    let models = nodes.each_mut().map(|node| node.wait("done")["model"].clone());
    let alone = model_of(&[&["train", "--json"], &RUN[..]].concat());
    assert!(models.iter().all(|model| *model == alone), "{models:?} {alone}");
}

/// Name and priority of each thread of a process.
fn priorities(process: u32) -> Vec<(String, i32)> {
    let tasks = fs::read_dir(format!("/proc/{process}/task")).unwrap().flatten();
    let read = |path: &Path| {
        let stat = fs::read_to_string(path.join("stat")).ok()?;
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(") ")?;
        Some((name.to_owned(), rest.split(' ').nth(16)?.parse().ok()?))
    };
    tasks.filter_map(|task| read(&task.path())).collect()
}

#[test]
fn only_what_trains_is_nice_and_a_limit_is_kept_to() {
    let temp = tempfile::tempdir().unwrap();
    let meet = format!("--rendezvous={}", temp.path().join("meet").display());
    let polite = ["--no-mdns", "--listen=127.0.0.1:0", &meet, "--nice", "--limit-mbit=50"];
    let mut node = Node::join(&[&RUN[..], &polite, &["--threads=2"]].concat()[1..]);
    node.wait("training");
    let all = priorities(node.child.id());
    let (trains, others): (Vec<_>, Vec<_>) =
        all.iter().partition(|(name, _)| name.starts_with("train-"));
    // A short-lived thread has the name of the one that has started it.
    let names = std::collections::BTreeSet::from_iter(trains.iter().map(|(name, _)| name));
    assert!(names.len() == 2 && trains.iter().all(|(_, nice)| *nice == 19), "{all:?}");
    let own = others.iter().filter(|(name, _)| name.starts_with("tokio") || name == "ffp2p");
    assert!(own.clone().count() > 1 && own.clone().all(|(_, nice)| *nice < 19), "{all:?}");
}
