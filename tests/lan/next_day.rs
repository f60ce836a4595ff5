//! People edit their data, leave runs to helpers, restrict and withdraw them, and come back later.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    path::PathBuf,
    process::Command,
};

use serde_json::Value;

use crate::support::{Node, Outcome, at_home, events, machines::Machines, said, says};

const OWNER: usize = 0;
const HELPER: usize = 1;
const OTHER: usize = 2;
const ENDLESS: &str = "--epochs=90000";

fn rows(count: usize) -> String {
    (0..count)
        .fold("size,label\n".to_owned(), |text, i| text + &format!("{},{}\n", i * i % 1009, i % 2))
}

fn table_path(machines: &Machines, name: &str) -> PathBuf {
    machines.folder("files").join(format!("{name}.csv"))
}

/// Writes a table, and returns its flag.
fn table(machines: &Machines, name: &str, count: usize) -> String {
    fs::write(table_path(machines, name), rows(count)).unwrap();
    format!("--data=csv:{}", table_path(machines, name).display())
}

fn has_data(machines: &Machines, number: usize) -> bool {
    machines.local(number, &["data"]).starts_with("csv-")
}

fn remove(machines: &Machines, number: usize, run: &Value) {
    let mut command = machines.command(number, &["runs"]);
    command.args(["rm", run.as_str().unwrap()]);
    let Outcome { code, err, .. } = said(command);
    assert_eq!(code, 0, "{err}");
}

/// Why there is nothing to export.
fn refused_export(machines: &Machines, number: usize, words: &[&str]) -> String {
    let out = format!("--out={}/none.safetensors", machines.place.path().display());
    let Outcome { code, out, err } =
        said(machines.command(number, &[&["export", &out], words].concat()));
    assert_eq!(code, 3, "{out}{err}");
    err
}

fn waiting_helper(machines: &Machines, number: usize, words: &[&str]) -> Node {
    let name = format!("--node-name=pc{number}");
    let mut helper = machines.join(number, &[&["--wait", &name], words].concat());
    helper.wait_for("waiting", says("waiting until"));
    helper
}

/// The owner starts a run and leaves untrained, and the helper finishes it. Returns the helper, the run and its model.
fn overnight(machines: &Machines, flags: &[&str]) -> (Node, Value, Value) {
    for number in [OWNER, HELPER] {
        machines.local(number, &["pause"]);
    }
    let mut owner = machines.join(OWNER, flags);
    let mut helper = waiting_helper(machines, HELPER, &[]);
    let run = helper.wait("ready")["run"].clone();
    owner.wait_for("the helper", |event| event["state"] == "joined");
    (0..2).for_each(|_| _ = owner.wait("traffic"));
    drop(owner);
    machines.local(HELPER, &["resume"]);
    let model = helper.wait("done")["model"].clone();
    (helper, run, model)
}

#[test]
fn an_export_gives_the_corrected_model_and_the_helper_follows() {
    let machines = Machines::on_this_host();
    let data = table(&machines, "cells", 100);
    let mut abandoned = machines.join(OWNER, &[&data, ENDLESS]);
    let old = abandoned.wait("ready")["run"].as_str().unwrap()[..8].to_owned();
    abandoned.signal("-USR1");
    machines.local(HELPER, &["pause"]);
    let mut helper = waiting_helper(&machines, HELPER, &[]);
    helper.wait("ready");
    let mut early = machines.export(3, &["--wait"]);
    early.wait_for("the first run", says(&old));
    drop(abandoned);
    let pipe = table_path(&machines, "cells");
    fs::remove_file(&pipe).unwrap();
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let mut owner = machines.join(OWNER, &[&data, "--epochs=3"]);
    early.wait_for("the news", says("has been replaced"));
    let mut exports =
        [machines.export(OWNER, &["--wait"]), machines.export(OTHER, &["--wait"]), early];
    exports.iter_mut().for_each(|export| _ = export.wait_for("the wait", says("waiting for it")));
    fs::write(&pipe, rows(112)).unwrap();
    owner.wait_for(
        "what has changed",
        says("from 90000 to 3; the data have changed from 100 to 112"),
    );
    owner.wait_for("the earlier run", says(&format!("ffp2p stop --run {old}")));
    let model = owner.wait("done")["model"].clone();
    exports.iter_mut().for_each(|export| assert_eq!(export.wait("saved")["model"], model));
    assert_eq!(helper.wait("done")["model"], model);
}

#[test]
fn a_late_helper_waits_for_no_score_of_a_run_without_test_samples() {
    let machines = Machines::on_this_host();
    let mut owner = machines.join(OWNER, &[&table(&machines, "cells", 100), "--test-share=0"]);
    let model = owner.wait("done")["model"].clone();
    assert_eq!(machines.join(HELPER, &[]).wait("done")["model"], model);
}

#[test]
fn a_colleagues_newer_model_does_not_pass_for_ones_own() {
    let machines = Machines::on_this_host();
    let data = table(&machines, "cells", 100);
    machines.local(OWNER, &["train", &data, "--epochs=2"]);
    let own = machines.local(OWNER, &["train", "--json", &data, "--epochs=3"]);
    assert!(own.contains("train with --init"), "{own}");
    let mut colleague = machines.join(OTHER, &[&data, "--epochs=4"]);
    colleague.wait("done");
    assert!(
        own.contains(machines.export(OWNER, &["--wait"]).wait("saved")["model"].as_str().unwrap())
    );
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_restarted_helper_gives_the_model_only_to_its_room() {
    let machines = Machines::on_this_host();
    let in_another_room = |mut command: Command| {
        command.env("FFP2P_SECRET", "another room");
        command
    };
    let flags = [&table(&machines, "patients", 100)[..]];
    let (helper, _, model) = overnight(&machines, &flags);
    drop(helper);

    // The helper's machine has moved to another room, whose members must not get the model either.
    let mut helper = Node::start(in_another_room(machines.join_command(HELPER, &["--wait"])));
    helper.wait_for("its wait", says("waiting until somebody trains"));
    let out = format!("--out={}/stolen.safetensors", machines.folder("models").display());
    let stolen =
        said(in_another_room(machines.command(OTHER, &["export", "--run=patients", &out])));
    assert_eq!(stolen.code, 3, "{stolen:?}");
    drop(helper);
    let _helper = waiting_helper(&machines, HELPER, &[]);
    assert_eq!(machines.export(OWNER, &[]).wait("saved")["model"], model);
    let mut again = machines.join(OWNER, &flags);
    again.wait_for("the helper's model", says("pc1 has finished run patients"));
    assert_eq!(again.wait("done")["model"], model);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_complete_run_gives_newcomers_only_its_model_and_nothing_once_it_is_stopped() {
    let machines = Machines::on_this_host();
    let (mut helper, _, model) = overnight(&machines, &[&table(&machines, "patients", 100)]);
    let mut newcomer = machines.join(OTHER, &["--node-name=pc2"]);
    assert_eq!(newcomer.wait("done")["model"], model);
    assert!(has_data(&machines, HELPER) && !has_data(&machines, OTHER));
    let stop = said(machines.command(OWNER, &["stop"]));
    assert!(stop.out.contains("no longer served"), "{stop:?}");
    helper.wait_for("the news", says("was withdrawn"));
    let status = said(machines.command(3, &["status"])).err;
    assert!(
        status.contains("pc1, pc2 are idle")
            && status.contains("was stopped")
            && !status.contains("firewall"),
        "{status}"
    );
    assert!(!has_data(&machines, HELPER));
    drop((helper, newcomer));
    let _helper = waiting_helper(&machines, HELPER, &[]);
    assert!(refused_export(&machines, 3, &[]).contains("was withdrawn"));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn removing_a_run_on_either_machine_ends_its_serving() {
    for number in [HELPER, OWNER] {
        let machines = Machines::on_this_host();
        let (mut helper, run, _) = overnight(&machines, &[&table(&machines, "patients", 100)]);
        helper.wait_for("its rest", says("This node stays"));
        remove(&machines, number, &run);
        helper.wait_for("waiting", says("waiting until"));
        refused_export(&machines, OTHER, &["--run=patients"]);
        assert!(!has_data(&machines, HELPER));
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_model_of_a_locked_run_is_not_offered_without_the_secret() {
    let machines = Machines::on_this_host();
    let file = machines.folder("files").join("secret");
    fs::write(&file, "correct horse").unwrap();
    let secret = format!("--secret={}", file.display());
    let mut helper = waiting_helper(&machines, HELPER, &[&secret]);
    let owner = machines.join(OWNER, &[&table(&machines, "patients", 100), &secret]);
    let model = helper.wait("done")["model"].clone();
    drop((owner, helper));
    let open = waiting_helper(&machines, HELPER, &[]);
    assert!(!refused_export(&machines, OTHER, &[]).contains("patients"));
    drop(open);
    let _without_the_secret = waiting_helper(&machines, OWNER, &[]);
    let _locked = waiting_helper(&machines, HELPER, &[&secret]);
    assert_eq!(machines.join(OTHER, &[&secret, "--run=patients"]).wait("done")["model"], model);
}

#[test]
fn a_helper_keeps_its_port_and_its_page_and_names_each_model_by_its_id() {
    let machines = Machines::on_this_host();
    let mut helper = machines
        .join(HELPER, &["--wait", "--store=none", "--listen=127.0.0.1:0", "--dashboard=0.0.0.0:0"]);
    let link =
        helper.wait_for("its page", says("watch it at"))["message"].as_str().unwrap().to_owned();
    let (port, query) = link.rsplit(':').next().unwrap().split_once('/').unwrap();
    let owner = machines.join(OWNER, &[&table(&machines, "patients", 100)]);
    let first = helper.wait("ready");
    let model = helper.wait("done")["model"].clone();
    drop(owner);
    let _owner = machines.join(OWNER, &[&table(&machines, "patients", 112)]);
    let id = &first["run"].as_str().unwrap()[..8];
    helper.wait_for("the last model", says(&format!("export --run {id}")));
    let second = helper.wait("ready");
    assert_eq!(second["listen"], first["listen"]);
    let mut page = TcpStream::connect(format!("127.0.0.1:{port}")).unwrap();
    write!(page, "GET /log.jsonl{query} HTTP/1.0\r\n\r\n").unwrap();
    let mut log = String::new();
    page.read_to_string(&mut log).unwrap();
    assert_eq!(
        [&first, &second].map(|ready| log.contains(ready["run"].as_str().unwrap())),
        [false, true],
        "{log}"
    );
    assert_eq!(machines.export(OTHER, &["--run", id]).wait("saved")["model"], model);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_run_can_be_stopped_while_its_data_are_read() {
    let machines = Machines::on_this_host();
    let pipe = table_path(&machines, "cells");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let owner = machines.join(OWNER, &[&format!("--data=csv:{}", pipe.display())]);
    assert!(said(machines.command(OTHER, &["status"])).out.contains("% of the job is done"));
    assert!(said(machines.command(OWNER, &["stop"])).out.contains("before its training began"));
    assert_eq!(owner.end(), 130);
    assert!(refused_export(&machines, OWNER, &[]).contains("ended before its run began"));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_helper_returns_to_a_run_that_it_has_put_off() {
    let machines = Machines::on_this_host();
    for number in [OWNER, HELPER] {
        machines.local(number, &["pause"]);
    }
    let mut helper = waiting_helper(&machines, HELPER, &[]);
    let runs = [("cats", 100), ("dogs", 112)].map(|(name, count)| {
        let _owner = machines.join(OWNER, &[&table(&machines, name, count)]);
        helper.wait("ready")["run"].clone()
    });
    machines.local(HELPER, &["resume"]);
    helper.wait("done");
    assert_eq!(helper.wait("ready")["run"], runs[0]);
    helper.wait("done");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_training_without_a_node_is_listed_and_can_be_stopped() {
    let machines = Machines::on_this_host();
    let words = [
        "train",
        "--json",
        "--data=digits:20000+50",
        "--layers=784,200",
        "--epochs=9000",
        "--threads=1",
    ];
    let mut train = Node::start(at_home(&machines.folder(&format!("home-{OWNER}")), &words));
    let run = train.wait("ready")["run"].clone();
    for command in ["status", "runs"] {
        let job = events(&said(machines.command(OWNER, &[command, "--json"])).out).remove(0);
        assert!(job["event"] == "solo" && job["run"] == run, "{job}");
    }
    assert!(said(machines.command(OWNER, &["stop"])).out.contains("keeps its checkpoints"));
    assert_eq!(train.end(), 130);
}
