//! One of three real nodes computes wrongly. The room names it, and ends with the model of `train`.

#![cfg(unix)]

use std::path::Path;

use serde_json::Value;

use crate::support::{Node, at_home, ffp2p, model_of, run, said, says};

const STEPS: u64 = 400;
const CHAPTER_STEPS: u64 = 20;

const SPEC: [&str; 5] = [
    "--data=digits:1000+100",
    "--layers=784,48,48",
    "--batch-size=25",
    "--epochs=10",
    "--chapter-steps=20",
];

/// From step `from` on, one result in `every` of the faulty node is wrong.
fn found_out(flags: &[&str], every: u64, from: u64) {
    let folder = tempfile::tempdir().unwrap();
    let meet = format!("--rendezvous={}", folder.path().display());
    let spec = [&SPEC, flags].concat();
    let audit = if every > 1 { "--audit=all" } else { "--audit=5" };
    let join = |name: &str| {
        let own = ["join", "--json", "--no-mdns", "--threads=1", audit, &meet, "--node-name", name];
        ffp2p(&[&own, &spec[..]].concat())
    };
    let alone = model_of(&[&["train", "--json"], &spec[..]].concat());

    // The others wait until it has made a wrong result, so that no placement can do without it.
    let mut sound = ["one", "two"].map(|name| Node::start_paused(join(name)));
    for node in &mut sound {
        node.wait("ready");
    }
    let mut command = join("flaky");
    command.env("FFP2P_TEST_FAULT", format!("{every},{from}"));
    let mut faulty = Node::start(command);
    for _ in 0..every {
        faulty.wait_for("result", |event| {
            event["event"] == "chapter" && event["chapter"].as_u64() >= Some(from / CHAPTER_STEPS)
        });
    }
    for node in &sound {
        node.signal("-USR2");
    }

    faulty.wait_for("advice", says("Test its memory"));
    for node in &mut sound {
        let is_done = |event: &Value| event["event"] == "done";
        let first =
            node.wait_for("verdict", |event| is_done(event) || says("computes wrongly")(event));
        assert!(first["message"].as_str().is_some_and(|text| text.starts_with("flaky")), "{first}");
        assert_eq!(node.wait("done")["model"], alone);
    }
    assert_eq!(faulty.wait("done")["model"], alone);
}

const PLACEMENTS: [&str; 3] =
    ["--placement=all-layers", "--placement=single-layer", "--placement=sequential"];

#[test]
fn a_machine_that_is_always_wrong_is_named() {
    found_out(&[], 1, 0);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn every_result_is_wrong() {
    for placement in PLACEMENTS {
        found_out(&[placement, "--negatives=adaptive"], 1, 0);
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn one_result_in_ten_is_wrong() {
    for placement in PLACEMENTS {
        found_out(&[placement], 10, 0);
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn the_results_are_wrong_from_the_middle_on() {
    for placement in PLACEMENTS {
        found_out(&[placement], 1, STEPS / 2);
    }
    found_out(&["--objective=softmax", "--branches=4"], 1, STEPS / 2);
    found_out(&["--negatives=adaptive"], 1, STEPS / 2);
}

#[test]
fn a_federated_machine_finds_its_own_fault() {
    let folder = tempfile::tempdir().unwrap();
    let meet = format!("--rendezvous={}", folder.path().display());
    let own = ["join", "--json", "--no-mdns", &meet, "--placement=federated"];
    let mut command = ffp2p(&[&own[..], &SPEC].concat());
    command.env("FFP2P_TEST_FAULT", "1,0");
    let mut node = Node::start(command);
    let first =
        node.wait_for("advice", |event| event["event"] == "done" || says("Test its memory")(event));
    assert_eq!(first["event"], "note");
}

/// The only file of this name in a folder and below it.
fn find(folder: &Path, name: &str) -> Option<std::path::PathBuf> {
    std::fs::read_dir(folder).ok()?.flatten().find_map(|entry| {
        if entry.file_name() == name { Some(entry.path()) } else { find(&entry.path(), name) }
    })
}

#[test]
fn a_stored_model_is_given_out_only_with_its_seal() {
    let home = tempfile::tempdir().unwrap();
    let path = |name: &str| home.path().join(name).display().to_string();
    let (store, model) = (path("store"), path("model.safetensors"));
    let command = |args: &[&str]| said(at_home(home.path(), args));
    let meet = format!("--rendezvous={}", path("meet"));
    let own = ["join", "--no-mdns", &meet, "--exit-when-done", "--store", &store];
    let join = || command(&[&own[..], &SPEC].concat());
    let export = |more: &[&str]| {
        let _ = std::fs::remove_file(&model);
        let outcome = command(&[&["export", "--store", &store, "--out", &model], more].concat());
        (outcome.code, outcome.out + &outcome.err)
    };
    assert_eq!(join().code, 0);
    let (code, text) = export(&[]);
    assert!(code == 0 && text.contains("first and last result of 1 machine"), "{text}");
    let shown = command(&["inspect", &model]).out;
    assert!(shown.contains("first and last result of 1 machine"), "{shown}");
    assert!(run(&["inspect", &model]).out.contains("none on this machine"));

    // A receipt that was changed no longer counts.
    let seal = find(Path::new(&store), "seal.json").unwrap();
    let text = std::fs::read_to_string(&seal).unwrap();
    std::fs::write(&seal, text.replace("\"Alone\"", "\"Absent\"")).unwrap();
    let (code, text) = export(&[]);
    assert!(code != 0 && text.contains("not all its checks are done"), "{text}");
    let (code, text) = export(&["--now"]);
    assert!(code == 0 && text.contains("unchecked"), "{text}");
    assert_eq!((join().code, export(&[]).0), (0, 0), "the same command seals it again");

    // So looks a store from before seals.
    std::fs::remove_file(&seal).unwrap();
    std::fs::remove_file(seal.with_file_name("ledger.json")).unwrap();
    let (code, text) = export(&[]);
    assert!(code == 0 && text.contains("has no seal"), "{text}");
}
