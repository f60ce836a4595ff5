//! Machines that wait for a job compute a model's answers.

use std::{fs, path::Path, process::Command, thread};

use serde_json::Value;

use super::{
    adapters::{join, run},
    ensemble::write_hard_photos,
    jpeg_photos::write_photos,
    texts::tickets,
};
use crate::{
    commands::features::{backbone_and_photos, on, write_many_photos},
    support::{Node, Outcome, events, said, says},
};

/// The machine with the samples. Its pause leaves helpers time to load the model.
fn on_owner(folder: &Path, line: &str) -> Command {
    let mut command = on(folder, "owner", &Vec::from_iter(line.split(' ')));
    command.env("XDG_STATE_HOME", folder.join("owner-state"));
    command
}

fn succeed(folder: &Path, line: &str) -> Outcome {
    let outcome = said(on_owner(folder, line));
    assert_eq!(outcome.code, 0, "{line}: {}", outcome.err);
    outcome
}

fn helper(folder: &Path, name: &str) -> Node {
    join(folder, name, &format!("--json --wait --store=none --node-name={name}"))
}

/// The answers of one machine, which then forgets them.
fn alone(folder: &Path, line: &str) -> String {
    let answers = succeed(folder, line).out;
    succeed(folder, "data rm answers");
    answers
}

fn until_ready(helper: &mut Node) {
    helper.wait_for("the model", says("ready to compute answers"));
}

fn with_helpers(folder: &Path, line: &str, helpers: &mut [Node]) -> Outcome {
    succeed(folder, "pause");
    thread::scope(|scope| {
        let job = scope.spawn(|| succeed(folder, line));
        helpers.iter_mut().for_each(until_ready);
        succeed(folder, "resume");
        job.join().unwrap()
    })
}

#[test]
#[ignore = "long: run by .ci/run"]
fn four_machines_give_the_answers_of_one_despite_two_kills() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    succeed(folder, "train --data=pets --features=net.safetensors --out=model");
    write_many_photos(folder, 600);
    let predict = "predict model pets --json --top=2 --threads=1";
    let expected = alone(folder, &format!("{predict} --out=alone.csv"));
    let shared = format!("{predict} --out=shared.csv --share-photos --no-mdns");

    succeed(folder, "pause");
    let mut helpers = ["doomed", "second", "third"].map(|name| helper(folder, name));
    let owner = Node::start(on_owner(folder, &shared));
    helpers.iter_mut().for_each(until_ready);
    succeed(folder, "resume");
    let [doomed, others @ ..] = &mut helpers;
    doomed.wait_for("its work", says("computing the answers"));
    doomed.signal("-KILL");
    drop(owner);
    for helper in &mut *others {
        helper.wait_for("the end", says("this machine computed the answers"));
    }

    let Outcome { out, err, .. } = with_helpers(folder, &shared, others);
    assert!(out == expected && err.contains(" those of ") && err.contains("it checked"), "{err}");
    assert_eq!(
        fs::read(folder.join("shared.csv")).unwrap(),
        fs::read(folder.join("alone.csv")).unwrap()
    );
    assert_eq!(run(folder, "second", "data --json").out, "");
    let kept = fs::read_dir(folder.join("second/ffp2p/models")).unwrap().flatten();
    assert_eq!(
        kept.filter(|file| file.path().extension().is_none()).count(),
        1,
        "only the network"
    );
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_shared_job_on_texts_is_shown_stopped_and_resumed() {
    let folder = tickets(100, 6);
    let folder = folder.path();
    succeed(folder, "train --data=tickets.csv --features=bert --epochs=1 --out=model");
    fs::copy(tickets(6000, 25).path().join("tickets.csv"), folder.join("new.csv")).unwrap();
    let predict = "predict model new.csv --json --threads=1";
    let expected = alone(folder, predict);
    let shared = format!("{predict} --share-texts --no-mdns");
    assert!(
        said(on_owner(folder, &format!("{predict} --share-photos"))).err.contains("--share-texts")
    );

    succeed(folder, "pause");
    let mut helper = helper(folder, "helper");
    let owner = Node::start(on_owner(folder, &shared));
    until_ready(&mut helper);
    let status = succeed(folder, "status --no-mdns").out;
    assert!(status.contains("predict-new: applying a model"), "{status}");
    assert!(succeed(folder, "stop --no-mdns").out.contains("keeps its answers"));
    assert_eq!(owner.end(), 130);
    helper.wait_for("the end", says("predict-new has ended"));

    let Outcome { out, err, .. } = with_helpers(folder, &shared, &mut [helper]);
    assert!(out == expected && err.contains("helper those of"), "{err}");
}

/// Each member of the ensemble gets a JPEG file of its own.
#[test]
#[ignore = "long: run by .ci/run"]
fn answers_from_jpeg_files_are_those_of_one_machine() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_photos(folder, 96);
    let train = "train --data=pets --features=tiny --resolution=96 --epochs=1 --out=model";
    let mut helpers = [helper(folder, "helper")];
    for flags in ["", " --tune --image-size=112"] {
        succeed(folder, &format!("{train}{flags}"));
        let predict = "predict model pets --json --threads=1";
        let expected = alone(folder, predict);
        let shared = format!("{predict} --share-photos --no-mdns --audit=all");
        let Outcome { out, err, .. } = with_helpers(folder, &shared, &mut helpers);
        assert!(out == expected && !err.contains("sent wrong"), "{err}");
        helpers[0].wait_for("the end", says("this machine computed the answers"));
        succeed(folder, "data rm answers");
    }
}

/// Audits compute single photos of a helper's batch.
#[test]
fn a_tuned_models_answer_does_not_depend_on_its_batch() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_hard_photos(folder, "pets", 1);
    succeed(
        folder,
        "train --data=pets --features=tiny --tune --image-size=32 --epochs=1 --out=model",
    );
    for flags in ["--json", "--json --precise"] {
        let all = alone(folder, &format!("predict model pets/test {flags} --threads=1"));
        assert_eq!(all, alone(folder, &format!("predict model pets/test {flags} --threads=3")));
        assert!(all.contains(
            &succeed(folder, &format!("predict model pets/test/cat/162.png {flags}")).out
        ));
    }
}

#[test]
fn predict_gives_the_answers_that_were_scored() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_photos(folder, 96);
    let train = "train --data=pets --features=tiny --resolution=96 --epochs=1 --out=model";
    for flags in ["", " --tune --image-size=112"] {
        succeed(folder, &format!("{train}{flags}"));
        // With the classes swapped, right answers are listed as mistakes, with their probabilities.
        let mut scored = 0;
        for _ in 0..2 {
            succeed(folder, "eval model --data=pets --worst=worst.json");
            let worst = fs::read(folder.join("worst.json")).unwrap();
            let worst: Vec<Value> = serde_json::from_slice(&worst).unwrap();
            for mistake in worst.iter().filter(|mistake| mistake["split"] == "test") {
                let line = format!("predict model {} --json", mistake["path"].as_str().unwrap());
                let answer = &events(&succeed(folder, &line).out)[0];
                let gap = answer["probability"].as_f64().unwrap()
                    - mistake["confidence"].as_f64().unwrap();
                assert!(gap.abs() < 1e-4, "{answer} {mistake}");
                scored += 1;
            }
            for (from, to) in [("cat", "other"), ("dog", "cat"), ("other", "dog")] {
                fs::rename(folder.join("pets/test").join(from), folder.join("pets/test").join(to))
                    .unwrap();
            }
        }
        assert!(scored > 0);
    }
}
