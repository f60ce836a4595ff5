//! A stranger with default flags beside a shared `predict`, and beside a program that uses the library.

use std::{fs, path::Path, process::Command};

use super::texts::tickets;
use crate::{
    commands::features::{backbone_and_photos, on},
    library::examples::joining,
    support::{Node, said, says},
};

/// The command of another user of this host, who has no code but meets the same nodes.
fn as_stranger(folder: &Path, words: &[&str]) -> Command {
    let mut command =
        on(folder, "stranger", &[words, &["--json", "--no-mdns", "--listen=127.0.0.1:0"]].concat());
    command.arg("--rendezvous").arg(folder.join("ffp2p"));
    command.env("XDG_STATE_HOME", folder.join("stranger"));
    command.env_remove("FFP2P_SECRET").env_remove("XDG_RUNTIME_DIR");
    command
}

/// The job is under way in the room that the folder's user remembers.
fn assert_private(folder: &Path) {
    let mut helper = Node::start(as_stranger(folder, &["join"]));
    helper.wait_for("the closed room", says("in another room"));
    let kept = fs::read_dir(folder.join("stranger/ffp2p")).unwrap().flatten();
    let kept = Vec::from_iter(kept.map(|entry| entry.file_name().into_string().unwrap()));
    assert!(
        !kept.iter().any(|name| ["runs", "data", "models"].contains(&name.as_str())),
        "{kept:?}"
    );

    let mut theirs = Node::start(as_stranger(
        folder,
        &["join", "--data=digits:200+50", "--layers=784,16", "--epochs=90000"],
    ));
    drop(helper);
    theirs.wait_for("the members", |event| {
        assert!(event["event"] != "peer" || event["name"] != "member", "{event}");
        says("is not in this room")(event)
    });
}

fn in_own_room(folder: &Path, mut command: Command) -> Command {
    command.env_remove("FFP2P_SECRET").env("XDG_STATE_HOME", folder.join("state"));
    command
}

fn member(folder: &Path) -> Node {
    // Its state folder has no room, but it is the same user's.
    let mut command =
        on(folder, "member", &["join", "--wait", "--json", "--no-mdns", "--node-name=member"]);
    command.env_remove("FFP2P_SECRET").env("XDG_STATE_HOME", folder.join("member"));
    Node::start(command)
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_stranger_gets_nothing_of_a_shared_predict() {
    let folder = tickets(100, 6);
    let folder = folder.path();
    let owner =
        |line: &str| in_own_room(folder, on(folder, "owner", &Vec::from_iter(line.split(' '))));
    for line in
        ["train --data=tickets.csv --features=bert --epochs=1 --out=model", "room code", "pause"]
    {
        assert_eq!(said(owner(line)).code, 0, "{line}");
    }

    let _job = Node::start(owner("predict model tickets.csv --json --share-texts --no-mdns"));
    let mut member = member(folder);
    member.wait_for("the model", says("ready to compute answers"));
    assert_private(folder);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_stranger_gets_nothing_of_a_programs_job() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    assert_eq!(said(in_own_room(folder, on(folder, "owner", &["room", "code"]))).code, 0);
    let mut member = member(folder);
    let mut stranger = Node::start(as_stranger(folder, &["join"]));
    stranger.wait_for("the closed room", says("in another room"));

    let mut tune = in_own_room(folder, joining("tune", folder, "owner"));
    tune.args(["pets", "net.safetensors"]);
    let mut program = Node::start(tune);
    program.wait("done");
    member.wait_for("the job", says("pets"));
    assert_private(folder);
}
