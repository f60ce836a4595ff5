//! A machine that types `ffp2p join` once helps with one run after another, and is a good guest meanwhile.

use std::process::Command;

use serde_json::Value;

use super::joining::files_of;
use crate::support::{Node, at_home, machines::Machines, said, says};

const ENDLESS: [&str; 3] = ["--data=digits:200+50", "--layers=784,16", "--epochs=90000"];

/// Starts a short run on the files of a folder with this name. Returns its node and its model.
fn short_run(machines: &Machines, number: usize, name: &str, images: u32) -> (Node, Value) {
    let data = files_of(&machines.folder(name), images);
    let mut node = machines.join(number, &[&data, "--layers=784,400", "--epochs=1"]);
    let model = node.wait("done")["model"].clone();
    (node, model)
}

/// Starts an endless run, which then costs nothing. Returns its node and its id.
fn resting_run(machines: &Machines, number: usize, words: &[&str]) -> (Node, Value) {
    let mut node = machines.join(number, &[&ENDLESS[..], words].concat());
    let run = node.wait("ready")["run"].clone();
    node.signal("-USR1");
    (node, run)
}

#[test]
fn a_helper_goes_on_to_the_next_run_and_both_models_can_be_exported() {
    let machines = Machines::on_this_host();
    let (first, monday) = short_run(&machines, 0, "monday", 200);
    let mut helper = machines.join(1, &[]);
    assert_eq!(helper.wait("done")["model"], monday);
    drop(first);
    let (second, tuesday) = short_run(&machines, 0, "tuesday", 300);
    assert_eq!(helper.wait("done")["model"], tuesday);
    drop(second);
    let mut newest = machines.export(2, &["--wait", "--run=tuesday"]);
    let mut earlier = machines.export(3, &["--run=monday"]);
    let described = newest.wait_for("which run", says("exporting run tuesday"));
    assert!(says(" ago: classes 0, 1")(&described), "{described}");
    assert_eq!(newest.wait("saved")["model"], tuesday);
    assert_eq!(earlier.wait("saved")["model"], monday);
}

#[test]
fn an_old_run_on_the_network_does_not_pass_for_a_newer_one_on_this_disk() {
    let machines = Machines::on_this_host();
    let (_stays, monday) = short_run(&machines, 1, "monday", 200);
    assert_eq!(machines.export(0, &[]).wait("saved")["model"], monday);
    let (second, tuesday) = short_run(&machines, 0, "tuesday", 300);
    assert_eq!(machines.export(2, &["--run=tuesday"]).wait("saved")["model"], tuesday);
    drop(second);
    assert_eq!(machines.export(0, &["--wait"]).wait("saved")["model"], tuesday);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_run_stops_when_all_its_starters_withdraw_and_the_same_command_resumes_it() {
    let machines = Machines::on_this_host();
    let (first, run) = resting_run(&machines, 0, &[]);
    let (mut second, _) = resting_run(&machines, 1, &[]);
    let mut helper = machines.join(2, &[]);
    second.wait("chapter");
    helper.wait("training");
    helper.signal("-USR1");
    let stop = |number| said(machines.command(number, &["stop"]));
    // A crash withdraws nothing, and the machine can still do so afterwards.
    drop(first);
    assert!(stop(1).out.contains("goes on for 1 machine"));
    assert!(stop(0).out.contains("is stopped"));
    assert_eq!(second.end(), 130);
    helper.wait_for("waiting", says("waiting until somebody trains"));
    assert!(said(machines.command(2, &["runs", "--kept"])).out.contains("stopped at step"));
    let _resumed = resting_run(&machines, 0, &[]);
    assert_eq!(helper.wait("ready")["run"], run);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_named_peer_is_waited_for_in_words_and_a_locked_node_joins_no_open_run() {
    let machines = Machines::on_this_host();
    let mut named = machines.join(0, &["--peer=127.0.0.1:1", "--exit-when-done"]);
    named.wait_for("waiting", says("or at 127.0.0.1:1"));
    let mut command = machines.command(1, &["join", "--json", "--wait"]);
    command.env("FFP2P_SECRET", "correct horse");
    let mut locked = Node::start(command);
    let (_open, run) = resting_run(&machines, 2, &[]);
    assert_eq!(named.wait("ready")["run"], run);
    drop(named);
    let next = locked.wait_for("a reminder", |event| event["event"] != "note");
    assert_eq!(next["event"], "waiting");
}

#[test]
fn a_surplus_helper_fetches_nothing_until_a_member_is_killed() {
    let machines = Machines::on_this_host();
    let data = files_of(&machines.folder("digits"), 200);
    // One layer and one branch keep one machine busy, and two more are spare.
    let flags = [&data, "--layers=784,16", "--branches=1", "--epochs=90000"];
    let mut members = Vec::from_iter((0..3).map(|number| machines.join(number, &flags)));
    for member in &mut members {
        member.wait("ready");
    }

    let mut helper = machines.join(3, &["--wait"]);
    let says_why = says("it has all the machines that it can use");
    helper.wait_for("a reminder of its reason", |event| {
        assert!(event["event"] != "fetching" && event["event"] != "ready", "{event}");
        event["event"] == "waiting" && says_why(event)
    });

    members.pop();
    helper.wait("ready");
}

#[test]
fn a_pause_holds_for_a_node_that_starts_later() {
    let machines = Machines::on_this_host();
    let home = machines.folder("home-0");
    assert_eq!(said(at_home(&home, &["pause"])).code, 0);
    let mut node = machines.join(0, &ENDLESS);
    node.wait_for("the reason", says("until `ffp2p resume`"));
    for _ in 0..3 {
        let event = node.wait_for("a second", |event| {
            event["event"] == "training" || event["event"] == "traffic"
        });
        assert_eq!(event["event"], "traffic");
    }
    assert_eq!(said(at_home(&home, &["resume"])).code, 0);
    node.wait("training");
}

#[test]
#[cfg(target_os = "linux")]
fn a_run_that_is_too_large_is_declined_and_the_next_one_is_taken() {
    let machines = Machines::on_this_host();
    assert_eq!(said(at_home(&machines.folder("home-0"), &["pause"])).code, 0);
    let _large = machines.join(0, &[ENDLESS[0], "--layers=784,3000,3000"]);
    let plain = machines.command(1, &["join", "--json", "--wait", "--threads=1"]);
    let mut limited = Command::new("prlimit");
    limited.arg("--data=200000000").args(plain.get_args());
    limited.envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let mut helper = Node::start(limited);
    helper.wait_for("its refusal", says("of memory, and this machine has"));
    let (_small, run) = resting_run(&machines, 2, &[]);
    assert_eq!(helper.wait("ready")["run"], run);
}
