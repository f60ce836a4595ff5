//! The quick model of a tuning is fitted while the run goes on.

use std::{fs, path::Path};

use serde_json::Value;

use super::{
    adapters::{SMALL, join, last, run, weights_and_photos},
    ensemble::{copy_tiny_network, write_late_fit_photos},
};
use crate::{
    commands::features::{on, write_many_photos},
    support::{Node, lan::Lan, says},
};

fn flags() -> String {
    // Small batches would make so many photos slow.
    format!("{} --epochs=1 --branches=2", SMALL.replace("batch-size=4", "batch-size=16"))
}

/// A tuning that takes seconds, for tests in which nothing has to happen during it.
const BRIEF: &str =
    "--json --data=folder:pets --features=tiny --tune --image-size=32 --epochs=1 --branches=2";

fn tiny_network_and_photos() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    copy_tiny_network(folder.path());
    write_late_fit_photos(folder.path(), "pets", 32);
    folder
}

fn model_of(node: &mut Node) -> Value {
    node.wait_across_stages(|event| event["event"] == "done")["model"].clone()
}

/// The quick and the tuned model in a store, as files.
fn models(folder: &Path, store: &str) -> [Vec<u8>; 2] {
    ["quick", "tuned"].map(|which| {
        last(
            &run(
                folder,
                "exporter",
                &format!("export --json --store={store} --now --which={which} --out=model"),
            ),
            "saved",
        );
        fs::read(folder.join("model")).unwrap()
    })
}

/// Trains the run alone, and gives the helper the weights. Returns the result's hash.
fn prepare(folder: &Path) -> Value {
    last(&run(folder, "helper", &format!("train {SMALL} --epochs=1 --compare=false")), "done");
    // Enough for a late fit, and to outlast the helper's search for the run.
    write_many_photos(folder, 600);
    last(&run(folder, "alone", &format!("train {} --store=of-alone", flags())), "done")["model"]
        .clone()
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_late_fit_is_verified_by_a_machine_without_its_inputs() {
    let folder = tiny_network_and_photos();
    let folder = folder.path();
    // It gets the weights, but no quick model.
    last(&run(folder, "other", &format!("train {BRIEF} --compare=false")), "done");
    last(&run(folder, "first", &format!("train {BRIEF} --store=of-first")), "done");
    models(folder, "of-first");
    last(&run(folder, "other", "verify --json model --data=folder:pets"), "done");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_kill_during_the_fit_loses_nothing() {
    let folder = weights_and_photos();
    let folder = folder.path();
    let alone = prepare(folder);
    let mut helper = join(folder, "helper", "--json --wait --store=of-helper");
    let mut owner = join(folder, "owner", &flags());
    owner.wait_across_stages(says("fitting the quick model"));
    owner.signal("-KILL");
    owner = join(folder, "owner", &flags());
    for node in [&mut owner, &mut helper] {
        assert_eq!(model_of(node), alone);
    }
    drop(owner);
    let expected = models(folder, "of-alone");
    assert!(models(folder, "of-helper") == expected);
    for (which, file) in ["quick", "tuned"].into_iter().zip(expected) {
        last(
            &run(
                folder,
                "third",
                &format!("export --json --no-mdns --which={which} --out=fetched"),
            ),
            "saved",
        );
        assert!(fs::read(folder.join("fetched")).unwrap() == file, "{which}");
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_cut_while_the_helper_lacks_photos_and_the_quick_model_changes_nothing() {
    let Some(lan) = Lan::new(2) else { return };
    let folder = weights_and_photos();
    let folder = folder.path();
    let alone = prepare(folder);
    let start = |host, machine, flags: &str| {
        let line = format!("join --threads=1 --rendezvous=meet-{machine} {flags}");
        let mut command = lan.command(host, &on(folder, machine, &Vec::from_iter(line.split(' '))));
        command.current_dir(folder);
        Node::start(command)
    };
    let mut owner = start(0, "owner", &flags());
    // On a slow processor, an earlier helper would get all photos during the features.
    owner.wait_across_stages(|event| event["event"] == "ready");
    // On a fast one, the run would end before the helper has found it.
    owner.signal("-USR1");
    let mut helper = start(1, "helper", "--json --wait --limit-mbit=2");
    helper.wait_for("an early start", says("the photos of each task come first"));
    helper.wait("peer");
    lan.cut(1);
    owner.signal("-USR2");
    helper.wait_for("the cut", |event| event["state"] == "silent");
    assert_eq!(model_of(&mut owner), alone);
    lan.heal(1);
    assert_eq!(model_of(&mut helper), alone);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_forged_quick_model_is_replaced() {
    let folder = tiny_network_and_photos();
    let folder = folder.path();
    last(&run(folder, "liar", &format!("train {BRIEF} --store=of-alone")), "done");
    // The liar's cache gets a well-formed result with another finding, which its node then offers as its own.
    let marker = br#"correct\":"#;
    let mut forged = 0;
    for entry in fs::read_dir(folder.join("liar/ffp2p/models")).unwrap() {
        let path = entry.unwrap().path();
        let mut file = fs::read(&path).unwrap();
        if let Some(at) =
            file.windows(marker.len()).take(1 << 20).position(|window| window == marker)
        {
            file[at + marker.len()] ^= 1;
            fs::write(path, file).unwrap();
            forged += 1;
        }
    }
    assert_eq!(forged, 1);
    let mut liar = join(folder, "liar", BRIEF);
    liar.wait("ready");
    let mut helper = join(folder, "helper", "--json --wait --audit=all --store=of-helper");
    helper.wait_for("its own fit", says("fitting the quick model"));
    helper.wait("done");
    let stored = |store: &str| {
        let run = fs::read_dir(folder.join(store).join("runs")).unwrap().next().unwrap().unwrap();
        fs::read(run.path().join("quick.safetensors")).unwrap()
    };
    assert!(stored("of-helper") == stored("of-alone"));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_helper_trains_the_tunings_of_a_sweep_with_their_quick_models() {
    let folder = tiny_network_and_photos();
    let folder = folder.path();
    let _helper = join(folder, "helper", "--json --wait --node-name=helper");
    let line = format!("sweep --no-mdns --threads=1 --store=none {BRIEF} --vary=seed=1..2");
    let mut owner = Node::start(on(folder, "owner", &Vec::from_iter(line.split(' '))));
    owner.wait_for("its list of runs", says("has 2 runs"));
    owner.signal("-USR1");

    let found = owner
        .wait_for("a result", |event| event["machines"][0] == "helper" && event["state"] == "done");
    owner.signal("-USR2");
    assert_eq!(owner.wait("comparison")["complete"], true);
    let seed = found["settings"]["seed"].as_str().unwrap();
    let alone = run(folder, "owner", &format!("train {BRIEF} --seed={seed}"));
    assert_eq!(last(&alone, "done")["model"], found["model"]);
}
