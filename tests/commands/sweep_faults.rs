//! A sweep outlasts a stall, other commands on its runs, and a disk that takes nothing.

#![cfg(unix)]

use std::{fs, process::Command};

use serde_json::Value;

use super::sweeps::{assert_are_runs_of_train, named};
use crate::support::{Node, Outcome, machines::Machines, said, says};

const SMALL: [&str; 3] = ["--data=digits:400+200", "--layers=784,16", "--threads=1"];

fn sweep(machines: &Machines, words: &[&str]) -> Command {
    let mut command = machines.command(0, &[&["sweep", "--json"], &SMALL[..], words].concat());
    command.current_dir(machines.folder("desk"));
    command
}

fn is_done_on(machine: &str) -> impl Fn(&Value) -> bool {
    move |event| event["state"] == "done" && event["machines"][0] == machine
}

/// Suspends a process for longer than a member stays in a sweep that was stopped.
fn stall(node: &Node) {
    let mut command = Command::new("sh");
    command.args(["-c", "kill -STOP $0; sleep 4; kill -CONT $0", &node.child.id().to_string()]);
    assert_eq!(said(command).code, 0);
}

#[test]
fn an_interrupted_sweep_keeps_the_run_in_training() {
    let machines = Machines::on_this_host();
    let mut first = Node::start(sweep(&machines, &["--alone", "--epochs=2000", "--vary=seed=1"]));
    first.wait_for("some progress", |event| {
        event["event"] == "job" && event["percent"].as_u64() > Some(0)
    });
    first.signal("-INT");
    assert_eq!(first.child.wait().unwrap().code(), Some(130));
    assert_eq!(named(&machines.local(0, &["runs", "--kept", "--json"]), "kept").len(), 1);
}

#[test]
fn a_sweep_gives_out_only_sealed_models() {
    for (number, flags) in
        [["--branches=2", "--delta=u8"], ["--branches=1", "--delta=f32"]].iter().enumerate()
    {
        let machines = Machines::on_this_host();
        let words =
            [&["--alone", "--epochs=8", "--chapter-steps=4", "--vary=seed=1..2"], &flags[..]]
                .concat();
        let mut faulty = sweep(&machines, &[&words[..], &["--out=best.safetensors"]].concat());
        faulty.env("FFP2P_TEST_FAULT", format!("1,{}", 20 * number));
        let failed = said(faulty);
        assert!(failed.code == 1 && failed.err.contains("computes wrongly"), "{failed:?}");
        let file = machines.folder("desk").join("best.safetensors");
        assert!(!file.exists());

        assert_eq!(said(sweep(&machines, &words)).code, 0);
        let out = format!("--out={}", file.display());
        let exported = said(machines.command(0, &["export", &out]));
        assert!(exported.out.contains("sealed: "), "{exported:?}");
        let inspected = machines.local(0, &["inspect", file.to_str().unwrap()]);
        assert!(inspected.contains("gave equal bytes"), "{inspected}");
    }
}

#[test]
fn a_faulty_first_machine_does_not_wait_for_helpers() {
    let machines = Machines::on_this_host();
    let mut command = sweep(&machines, &["--epochs=2", "--vary=seed=1", "--listen=127.0.0.1:0"]);
    command.env("FFP2P_TEST_FAULT", "1,0");
    assert_eq!(Node::start(command).child.wait().unwrap().code(), Some(1));
}

#[test]
fn a_faulty_helper_is_named_and_its_runs_are_trained_again() {
    let machines = Machines::on_this_host();
    let flags = ["--epochs=4", "--chapter-steps=4", "--vary=seed=1..3", "--listen=127.0.0.1:0"];
    let mut first = Node::start_paused(sweep(&machines, &flags));
    let mut helper = machines.join_command(1, &["--wait", "--node-name=attic"]);
    helper.env("FFP2P_TEST_FAULT", "1,8");
    let mut helper = Node::start(helper);
    helper.wait_for("its verdict", says("this machine computes wrongly"));
    first.wait_for("the verdict", says("attic computes wrongly"));
    first.signal("-USR2");
    let found = first.wait("comparison");
    assert_are_runs_of_train(&machines, 9, &[&SMALL[..2], &flags[..2]].concat(), &found);
}

#[test]
fn a_stall_ends_no_sweep_and_idles_no_helper() {
    let machines = Machines::on_this_host();
    let flags = ["--epochs=40", "--vary=seed=1..256", "--listen=127.0.0.1:0", "--node-name=first"];
    let mut first = Node::start(sweep(&machines, &flags));
    first.wait_for("a result", is_done_on("first"));
    stall(&first);
    // It trains nothing from now on, so that the helper finds work however fast this machine is.
    first.signal("-USR1");

    let helper = machines.join(1, &["--wait", "--node-name=helper"]);
    first.wait_for("the helper's result", is_done_on("helper"));
    stall(&helper);
    // Results of before the stall may still be on their way, but not so many.
    for _ in 0..12 {
        first.wait_for("a further result", is_done_on("helper"));
    }
}

#[test]
fn overlapping_sweeps_all_get_their_best_model() {
    let machines = Machines::on_this_host();
    let values = ["--vary=seed=1..6", "--vary=seed=1..6", "--vary=seed=3..8"];
    let sweeps = values.iter().enumerate().map(|(at, values)| {
        let out = format!("--out={at}.safetensors");
        Node::start(sweep(&machines, &["--alone", "--epochs=4", "--copy-space=1", values, &out]))
    });
    for mut sweep in Vec::from_iter(sweeps) {
        let comparison = sweep.wait("comparison");
        let runs = comparison["runs"].as_array().unwrap();
        let best = runs.iter().find(|run| run["run"] == comparison["best"]).unwrap();
        assert_eq!(sweep.wait("saved")["model"], best["model"]);
        assert_eq!(sweep.end(), 0);
    }
}

#[test]
fn a_winner_that_no_store_takes_goes_to_the_current_folder() {
    for blocked in ["runs", "sweeps"] {
        let machines = Machines::on_this_host();
        fs::write(machines.folder("home-0/ffp2p").join(blocked), "").unwrap();
        let flags = ["--alone", "--epochs=1", "--vary=lr=0.01,0.003"];
        let Outcome { code, out, err } = said(sweep(&machines, &flags));
        assert_eq!(code, 0, "{err}");
        assert!(out.contains("is not kept on disk") && !out.contains("export --out"), "{out}");

        let [comparison, saved] = ["comparison", "saved"].map(|name| named(&out, name).remove(0));
        let file = machines.folder("desk").join(saved["file"].as_str().unwrap());
        let model = ffp2p::model::Model::load(&file).unwrap();
        assert_eq!(model.spec.run_id().to_string(), comparison["best"]);

        if cfg!(target_os = "linux") {
            let mut nowhere = sweep(&machines, &flags);
            nowhere.current_dir("/proc");
            let Outcome { code, err, .. } = said(nowhere);
            assert!(code == 1 && err.contains("kept nowhere"), "{code}, {err}");
        }
    }
}
