//! A room shares out a sweep, and outlasts dead and lying machines.

use std::{fs, path::PathBuf, process::Command};

use ffp2p_net::Machine;
use ffp2p_proto::Hash;
use serde_json::{Value, json};

use super::joining::files_of;
use crate::{
    commands::sweeps::{assert_are_runs_of_train, named},
    support::{Node, machines::Machines, said, says},
};

const OWNER: usize = 0;
const LATECOMER: usize = 8;
const ALONE: usize = 9;

fn sweep_command(machines: &Machines, words: &[&str]) -> Command {
    let own = ["sweep", "--json", "--threads=1", "--listen=127.0.0.1:0", "--node-name=pc0"];
    machines.command(OWNER, &[&own, words].concat())
}

fn helper_command(machines: &Machines, number: usize) -> Command {
    machines.join_command(number, &["--wait", &format!("--node-name=pc{number}")])
}

/// Matches the event of a run that is in this state on this machine.
fn is_on(state: &str, number: usize) -> impl Fn(&Value) -> bool {
    move |event| {
        let is_there = |names: &Vec<Value>| names.contains(&format!("pc{number}").into());
        event["event"] == "sweep-run"
            && event["state"] == state
            && event["machines"].as_array().is_some_and(is_there)
    }
}

fn sweep_folder(machines: &Machines, number: usize) -> PathBuf {
    let helped = machines.folder(&format!("home-{number}")).join("ffp2p/sweeps/helped");
    fs::read_dir(helped).unwrap().next().unwrap().unwrap().path()
}

/// Makes a helper believe that it has trained the last three runs, with perfect scores.
fn plant_lies(machines: &Machines, number: usize) {
    let folder = sweep_folder(machines, number);
    let read = |name: &str| {
        serde_json::from_slice::<Value>(&fs::read(folder.join(name)).unwrap()).unwrap()
    };
    let (plan, mut results) = (read("plan.json"), read("results.json"));
    let parts =
        plan["sets"].as_object().unwrap().values().next().unwrap()["parts"].as_str().unwrap();
    let machine =
        Machine::open(&machines.folder(&format!("home-{number}")).join("ffp2p/identity")).unwrap();

    let lies = plan["runs"].as_array().unwrap().iter().rev().take(3).map(|run| {
        let spec = ffp2p::Spec::from_canonical(run[0].as_str().unwrap().as_bytes()).unwrap();
        let forged = Hash::of(b"forged");
        let score = json!({"validation": 1_000_000, "test": 1_000_000, "without_part": vec![1_000_000; 10]});
        let findings = json!({"scores": {"accuracy": score}, "warnings": [], "notes": []});
        let statement = json!({
            "run": spec.run_id(), "parts": Hash::of(parts.as_bytes()), "machine_name": format!("pc{number}"),
            "first": forged, "checkpoints": forged, "sources": null, "curve": [],
            "outcome": {"Done": {"model": forged.to_string(), "score": score, "findings": findings}},
        });
        let statement = statement.to_string();
        json!({"by": machine.id().to_string(), "signature": machine.sign_result(statement.as_bytes()), "statement": statement})
    });
    results["records"] = lies.collect();
    fs::write(folder.join("results.json"), results.to_string()).unwrap();
}

#[test]
#[ignore = "long: run by .ci/run"]
fn twelve_runs_outlast_a_liar_a_kill_and_their_first_machine() {
    let machines = Machines::on_this_host();
    let data = files_of(&machines.folder("files"), 2000);
    let common = [&data[..], "--layers=784,64,64", "--epochs=6"];
    let vary = ["--vary=lr=0.001,0.01", "--vary=negatives=random,adaptive", "--vary=seed=1..3"];
    let mut owner = Node::start_paused(sweep_command(&machines, &[&common[..], &vary].concat()));

    // The liar stays paused, so that its lies are all that it contributes.
    machines.local(1, &["pause"]);
    Node::start(helper_command(&machines, 1)).wait_for("its joining", says("joining sweep"));
    plant_lies(&machines, 1);
    let _liar = Node::start(helper_command(&machines, 1));
    owner.wait_for("a lie", is_on("done", 1));

    let mut doomed = Node::start(helper_command(&machines, 2));
    doomed.wait_for("its first run", is_on("training", 2));
    doomed.signal("-KILL");
    owner.signal("-USR2");
    owner.wait_for("the ban", says("pc1 has reported a false result"));
    owner.signal("-USR1");

    let mut helpers = [3, 4].map(|number| Node::start(helper_command(&machines, number)));
    for (helper, number) in helpers.iter_mut().zip([3, 4]) {
        helper.wait_for("its first run", is_on("training", number));
    }
    owner.signal("-INT");
    assert_eq!(owner.end(), 130);

    let saved = machines.export(LATECOMER, &["--wait"]).wait("saved");
    let found = named(&said(machines.command(LATECOMER, &["status", "--json"])).out, "comparison")
        .remove(0);
    let runs = found["runs"].as_array().unwrap();
    assert!(
        runs.len() == 12 && !runs.iter().any(|run| run["machines"] == json!(["pc1"])),
        "{found}"
    );
    assert_are_runs_of_train(&machines, ALONE, &common, &found);
    assert_eq!(
        saved["model"],
        runs.iter().find(|run| run["run"] == found["best"]).unwrap()["model"]
    );

    // Helpers that restart still have the models.
    let other = runs.iter().find(|run| run["machines"] == json!(["pc3"])).unwrap();
    drop(helpers);
    let _helpers = [3, 4].map(|number| Node::start(helper_command(&machines, number)));
    let run = format!("--run={}", &other["run"].as_str().unwrap()[..8]);
    assert_eq!(machines.export(LATECOMER, &[&run]).wait("saved")["model"], other["model"]);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_sweep_obeys_its_secret_and_stop() {
    let machines = Machines::on_this_host();
    let locked = |mut command: Command| {
        command.env("FFP2P_SECRET", "correct horse");
        command
    };
    let data = files_of(&machines.folder("files"), 200);
    let words =
        [&data[..], "--layers=784,16", "--branches=1", "--epochs=90000", "--vary=seed=1..4"];

    let mut owner = Node::start_paused(locked(sweep_command(&machines, &words)));
    let mut helper = Node::start(locked(helper_command(&machines, 1)));
    let _without_secret = Node::start(helper_command(&machines, 3));
    owner.wait_for("the helper's run", is_on("training", 1));
    owner.signal("-KILL");
    helper.signal("-USR1");

    let compare = || machines.command(3, &["compare", "--json"]);
    let [member, stranger] = [locked(compare()), compare()].map(said);
    assert!(
        member.code == 0 && stranger.code != 0 && stranger.out.is_empty(),
        "{member:?}, {stranger:?}"
    );
    assert!(!machines.folder("home-3").join("ffp2p/sweeps").exists());
    let mut unlocked = sweep_command(&machines, &words);
    unlocked.env_remove("FFP2P_SECRET");
    let unlocked = said(unlocked);
    assert!(unlocked.code == 2 && unlocked.err.contains("--secret"), "{unlocked:?}");

    let stop = said(locked(machines.command(OWNER, &["stop"])));
    assert!(stop.out.contains("is stopped"), "{stop:?}");
    helper.wait_for("the news", says("was stopped"));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn an_idle_machine_joins_a_long_last_run() {
    let machines = Machines::on_this_host();
    // The run is long enough to be worth a team.
    let words =
        ["--data=digits:2000+100", "--layers=784,128,128,128", "--epochs=1200", "--vary=seed=1"];
    let mut helper = Node::start(helper_command(&machines, 1));
    helper.wait_for("its waiting", says("waiting until somebody trains"));
    helper.signal("-USR1");
    let mut owner = Node::start(sweep_command(&machines, &words));
    owner.wait_for("its run", is_on("training", OWNER));
    helper.signal("-USR2");
    owner
        .wait_for("a team", |event| is_on("training", OWNER)(event) && is_on("training", 1)(event));

    // On a slow processor, each whole run takes longer than one wait may.
    for percent in [25, 50, 75] {
        owner.wait_for("progress", |event| event["percent"].as_u64() >= Some(percent));
    }
    let found = owner.wait("comparison");
    assert_eq!(owner.end(), 0);

    let train = [&["train", "--json", "--threads=1", "--seed=1"], &words[..3]].concat();
    let mut alone = Node::start(machines.local_command(ALONE, &train));
    assert_eq!(alone.wait("ready")["run"], found["runs"][0]["run"]);
    for epoch in (200..1200).step_by(200) {
        alone.wait_for("progress", |event| event["epoch"].as_u64() >= Some(epoch));
    }
    assert_eq!(alone.wait("done")["model"], found["runs"][0]["model"]);
    assert_eq!(alone.end(), 0);
}
