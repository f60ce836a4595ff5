//! Several people's jobs in one room: their order, who may stop them, and what helpers keep of them.

use std::fs;

use serde_json::Value;

use crate::support::{Node, Outcome, events, machines::Machines, said, says};

const LAPTOP: usize = 0;
const HELPER: usize = 1;
const COLLEAGUE: usize = 2;
const ENDLESS: &str = "--epochs=90000";

/// Starts a job on a table with this name.
fn start(machines: &Machines, number: usize, name: &str, words: &[&str]) -> Node {
    let first: usize = name.bytes().map(usize::from).sum();
    let rows = (first..first + 100).map(|row| format!("{},{}\n", row * row % 1009, row % 2));
    let path = machines.folder("files").join(format!("{name}.csv"));
    fs::write(&path, format!("size,label\n{}", String::from_iter(rows))).unwrap();
    let data = format!("--data=csv:{}", path.display());
    let name = format!("--node-name=pc{number}");
    machines.join(number, &[&[&data[..], &name], words].concat())
}

fn start_helper(machines: &Machines) -> Node {
    let mut helper = machines.join(HELPER, &["--wait", "--node-name=helper"]);
    helper.wait_for("waiting", says("waiting until"));
    helper
}

fn pause(machines: &Machines, numbers: &[usize]) {
    for number in numbers {
        machines.local(*number, &["pause"]);
    }
}

fn has_data(machines: &Machines) -> bool {
    machines.local(HELPER, &["data"]).contains("csv-")
}

fn export(machines: &Machines, number: usize, words: &[&str]) -> Outcome {
    let out = format!("--out={}/model.safetensors", machines.place.path().display());
    said(machines.command(number, &[&["export", &out], words].concat()))
}

/// Each waiting job with the one that it waits for, as a colleague sees them.
fn waits(machines: &Machines) -> Vec<String> {
    let listed = events(&said(machines.command(COLLEAGUE, &["runs", "--json"])).out);
    let queued = listed.iter().filter(|event| event["event"] == "queued");
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    queued
        .map(|job| ["name", "machine", "waits_for"].map(|key| text(&job[key])).join(" "))
        .collect()
}

/// The laptop starts a job and leaves untrained, and the helper finishes it. Returns the helper and the model.
fn overnight(machines: &Machines, name: &str) -> (Node, Value) {
    pause(machines, &[LAPTOP, HELPER]);
    let mut laptop = start(machines, LAPTOP, name, &[]);
    let mut helper = start_helper(machines);
    helper.wait("ready");
    laptop.wait_for("the helper", |event| event["state"] == "joined");
    drop(laptop);
    machines.local(HELPER, &["resume"]);
    let model = helper.wait("done")["model"].clone();
    (helper, model)
}

#[test]
#[ignore = "long: run by .ci/run"]
fn jobs_run_in_the_order_of_their_start_and_any_member_stops_them() {
    let machines = Machines::on_this_host();
    pause(&machines, &[LAPTOP, HELPER]);
    let begin = |name| {
        let mut node = start(&machines, LAPTOP, name, &[ENDLESS]);
        let run = node.wait("ready")["run"].clone();
        (node, run)
    };
    let (ants, ants_id) = begin("ants");
    let mut helper = start_helper(&machines);
    assert_eq!(helper.wait("ready")["run"], ants_id);
    let [(mut bees, bees_id), (cats, cats_id)] = ["bees", "cats"].map(begin);
    bees.wait_for("its reason", says("waits for run ants"));
    assert_eq!(waits(&machines), ["bees pc0 ants", "cats pc0 bees"]);

    let status = events(&said(machines.command(COLLEAGUE, &["status", "--json"])).out).remove(0);
    assert_eq!(status["run"], ants_id);

    let stop = |words: &[&str]| said(machines.command(COLLEAGUE, &[&["stop"], words].concat()));
    let guess = stop(&[]);
    assert!(guess.code == 2 && guess.err.contains("choose one with --run"), "{guess:?}");
    let named = stop(&["--run=ants"]);
    assert!(named.code == 0 && named.out.contains("2 of 2 machines reached"), "{named:?}");
    assert_eq!(ants.end(), 130);
    assert_eq!(helper.wait("ready")["run"], bees_id);

    drop(bees);
    assert_eq!(helper.wait("ready")["run"], cats_id);
    assert_eq!(waits(&machines), ["bees pc0 cats"]);

    // The laptop has gone home.
    drop(cats);
    assert_eq!(stop(&["--run=bees"]).code, 0);
    let last = stop(&[]);
    assert!(last.out.contains("run cats") && last.out.contains("1 of 1 machine"), "{last:?}");
    helper.wait_for("waiting", says("waiting until"));
    assert!(!has_data(&machines));
    let idle = events(&said(machines.command(COLLEAGUE, &["status", "--json"])).out).remove(0);
    assert!(idle["event"] == "idle" && idle["idle_helpers"][0] == "helper", "{idle}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_repeated_stop_spares_the_job_of_a_colleague() {
    let machines = Machines::on_this_host();
    pause(&machines, &[LAPTOP, COLLEAGUE]);
    let mut own = start(&machines, LAPTOP, "ants", &[ENDLESS]);
    let mut theirs = start(&machines, COLLEAGUE, "bees", &[ENDLESS]);
    for node in [&mut own, &mut theirs] {
        node.wait("ready");
    }
    assert!(said(machines.command(LAPTOP, &["stop"])).out.contains("run ants"));
    let again = said(machines.command(LAPTOP, &["stop"]));
    assert!(again.code == 2 && again.err.contains("name it with --run"), "{again:?}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn status_names_the_starter_and_cleaning_says_whom_it_has_missed() {
    let machines = Machines::on_this_host();
    pause(&machines, &[LAPTOP, HELPER]);
    let mut helper = start_helper(&machines);
    let laptop = start(&machines, LAPTOP, "ants", &[ENDLESS]);
    helper.wait("ready");
    // After this restart, the helper is the oldest worker.
    drop(laptop);
    let mut laptop = start(&machines, LAPTOP, "ants", &[ENDLESS]);
    laptop.wait_for("the helper", |event| event["state"] == "joined");
    let status = said(machines.command(COLLEAGUE, &["status"])).out;
    assert!(status.contains("pc0 can leave"), "{status}");
    drop(laptop);

    let remove = |secret: Option<&str>| {
        let mut command = machines.command(LAPTOP, &["runs"]);
        command.args(["rm", "all"]).envs(secret.map(|secret| ("FFP2P_SECRET", secret)));
        said(command)
    };
    let missed = remove(Some("the code of another room"));
    assert!(missed.code == 1 && missed.err.contains("0 of 1 machine reached"), "{missed:?}");
    assert!(has_data(&machines));
    let told = remove(None);
    assert!(told.code == 0 && told.out.contains("1 of 1 machine reached"), "{told:?}");
    helper.wait_for("waiting", says("waiting until"));
    assert!(!has_data(&machines));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_model_outlasts_any_number_of_jobs_and_an_export_does_not_guess_among_them() {
    let machines = Machines::on_this_host();
    let (mut helper, model) = overnight(&machines, "staff");
    assert_eq!(machines.export(HELPER, &[]).wait("saved")["model"], model);

    for number in 0..10 {
        let mut job = start(&machines, COLLEAGUE, &format!("air{number}"), &["--epochs=1"]);
        assert_eq!(job.wait("done")["model"], helper.wait("done")["model"]);
    }
    let guess = export(&machines, HELPER, &[]);
    assert!(guess.code == 2 && guess.err.contains("choose one with --run"), "{guess:?}");
    assert_eq!(machines.export(LAPTOP, &[]).wait("saved")["model"], model);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_helper_declines_a_job_that_would_cost_an_unfetched_model() {
    let machines = Machines::on_this_host();
    pause(&machines, &[LAPTOP, HELPER, COLLEAGUE]);
    let mut helper = machines.join(HELPER, &["--wait", "--helper-space=1"]);
    // One such run fits into a megabyte, but not beside the model of another.
    let job = ["--data=digits:200+50", "--layers=784,60", "--epochs=1"];
    let laptop = machines.join(LAPTOP, &job);
    helper.wait("ready");
    drop(laptop);
    machines.local(HELPER, &["resume"]);
    let model = helper.wait("done")["model"].clone();

    let mut next = machines.join(COLLEAGUE, &[&job[..], &["--seed=2"]].concat());
    let run = next.wait("ready")["run"].clone();
    helper.wait_for("its refusal", says("for machines that have not fetched them"));
    assert_eq!(machines.export(LAPTOP, &[]).wait("saved")["model"], model);
    assert_eq!(helper.wait("ready")["run"], run);
}

#[test]
fn the_data_of_a_complete_run_go_when_the_helper_ends_or_else_when_it_starts_again() {
    for signal in ["-TERM", "-KILL"] {
        let machines = Machines::on_this_host();
        let (helper, model) = overnight(&machines, "staff");
        assert!(has_data(&machines));
        helper.signal(signal);
        helper.end();
        assert_eq!(has_data(&machines), signal == "-KILL");

        let _helper = start_helper(&machines);
        assert!(!has_data(&machines));
        assert_eq!(machines.export(LAPTOP, &[]).wait("saved")["model"], model);
    }
}

#[test]
fn a_guest_that_has_named_the_run_keeps_none_of_its_data() {
    let machines = Machines::on_this_host();
    pause(&machines, &[LAPTOP]);
    let mut laptop = start(&machines, LAPTOP, "staff", &[]);
    laptop.wait("ready");
    let mut guest = machines.join(HELPER, &["--run=staff", "--exit-when-done"]);
    guest.wait("fetching");
    guest.wait("done");
    assert_eq!(guest.end(), 0);
    assert!(!has_data(&machines));
}
