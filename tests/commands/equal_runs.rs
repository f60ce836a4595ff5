//! A command and a program's job make the same run of the same files, wherever those lie.

#![cfg(target_os = "linux")]

use std::{env, fs, path::Path, process::Command};

use clap::Parser;
use ffp2p::{Event, Job, train::config::SpecFlags};
use serde_json::Value;
use tempfile::TempDir;

use super::{
    features::{on, write_many_photos},
    tasks::write_houses,
};
use crate::{
    nodes::{ensemble::copy_tiny_network, texts::tickets},
    support::{Outcome, events, said},
};

/// The variable that gives [`job_of_a_parent_test`] its flags.
const JOB_FLAGS: &str = "FFP2P_TEST_JOB";

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    spec: SpecFlags,
}

/// A job uses the user's folders, so it needs a process of its own.
#[test]
fn job_of_a_parent_test() {
    let Ok(flags) = env::var(JOB_FLAGS) else { return };
    let flags = Flags::parse_from(["job"].into_iter().chain(flags.split(' ')));
    let job = Job::from(flags.spec.read().unwrap()).in_memory().threads(1);

    let mut lines = String::new();
    job.train(|event: &Event| lines += &(event.to_json() + "\n")).unwrap();
    fs::write("events.jsonl", lines).unwrap();
}

fn output(command: Command) -> String {
    let Outcome { code, out, err } = said(command);
    assert_eq!(code, 0, "{out}{err}");
    out
}

fn train(folder: &Path, machine: &str, flags: &str) -> Vec<Value> {
    let mut command = on(folder, machine, &["train", "--json"]);
    command.args(flags.split(' '));
    events(&output(command))
}

fn run_job(folder: &Path, flags: &str) -> Vec<Value> {
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", "commands::equal_runs::job_of_a_parent_test"]).current_dir(folder);
    for (name, value) in on(folder, "job", &[]).get_envs() {
        match value {
            Some(value) => child.env(name, value),
            None => child.env_remove(name),
        };
    }
    child.env(JOB_FLAGS, flags);
    output(child);
    events(&fs::read_to_string(folder.join("events.jsonl")).unwrap())
}

/// One field of all events of this name, without repetitions in a row.
fn values<'a>(events: &'a [Value], name: &str, field: &str) -> Vec<&'a str> {
    let named = events.iter().filter(|event| event["event"] == name);
    let mut values = Vec::from_iter(named.map(|event| event[field].as_str().unwrap()));
    values.dedup();
    values
}

/// The command and the job each begin with a cache of their own.
fn assert_equal_runs(inputs: &TempDir, flags: &str) {
    let of_command = train(inputs.path(), "command", flags);
    let elsewhere = tempfile::tempdir().unwrap();
    fs::rename(inputs.path(), &elsewhere).unwrap();
    let of_job = run_job(elsewhere.path(), flags);

    for (event, field) in [("ready", "run"), ("done", "model")] {
        let wanted = values(&of_command, event, field);
        assert!(!wanted.is_empty(), "{flags}: no {event}");
        assert_eq!(values(&of_job, event, field), wanted, "{flags}");
    }
}

/// `pets/` and the network `tiny`.
fn pets(count: usize) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    write_many_photos(folder.path(), count);
    copy_tiny_network(folder.path());
    folder
}

#[test]
fn photos_give_the_same_run_anywhere() {
    assert_equal_runs(&pets(40), "--data=pets --features=tiny");
    assert_equal_runs(&pets(24), "--data=pets --features=tiny --tune");
}

#[test]
fn tables_and_texts_give_the_same_run_anywhere() {
    assert_equal_runs(&write_houses(60), "--data=houses.csv");
    assert_equal_runs(&tickets(60, 6), "--data=tickets.csv --features=bert");
}
