//! Tuning a DINOv2 with random weights. `tests/python` has real weights, and checks that tuning wins.

use std::{fs, path::Path, process::Command};

use ffp2p::ff::{Key, Pretrained, Purpose};
use safetensors::{Dtype, tensor::TensorView};
use serde_json::Value;

use crate::{
    commands::features::{on, write_many_photos},
    support::{Node, Outcome, events, said, says},
};

pub(super) const SMALL: &str =
    "--json --data=folder:pets --tune --features=net.safetensors --image-size=42 --batch-size=4";

fn shape_of(name: &str) -> Vec<usize> {
    let shapes: [(&str, &[usize]); 6] = [
        ("projection.weight", &[384, 3, 14, 14]),
        ("cls_token", &[1, 1, 384]),
        ("position_embeddings", &[1, 1370, 384]),
        ("fc1.weight", &[1536, 384]),
        ("fc1.bias", &[1536]),
        ("fc2.weight", &[384, 1536]),
    ];
    let is_square = name.contains("attention") && name.ends_with("weight");
    let listed = shapes.iter().find(|(ending, _)| name.ends_with(ending));
    listed.map_or(vec![384; 1 + usize::from(is_square)], |(_, shape)| shape.to_vec())
}

pub(crate) fn weights_and_photos() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut stream = Key::new(1, Purpose::Data).stream();
    let values: Vec<u8> =
        (0..1536 * 384).flat_map(|_| (0.1 * stream.normal()).to_le_bytes()).collect();
    let views = Pretrained::named("dinov2").unwrap().tensor_names().into_iter().map(|name| {
        let shape = shape_of(&name);
        let data = &values[..4 * shape.iter().product::<usize>()];
        (name, TensorView::new(Dtype::F32, shape, data).unwrap())
    });
    fs::write(folder.path().join("net.safetensors"), safetensors::serialize(views, None).unwrap())
        .unwrap();
    write_many_photos(folder.path(), 40);
    folder
}

pub(super) fn run(folder: &Path, machine: &str, line: &str) -> Outcome {
    said(on(folder, machine, &Vec::from_iter(line.split(' '))))
}

pub(crate) fn last(outcome: &Outcome, name: &str) -> Value {
    assert_eq!(outcome.code, 0, "{}", outcome.err);
    events(&outcome.out).into_iter().rfind(|event| event["event"] == name).unwrap()
}

pub(super) fn join(folder: &Path, machine: &str, flags: &str) -> Node {
    Node::start(join_command(folder, machine, flags))
}

pub(super) fn join_command(folder: &Path, machine: &str, flags: &str) -> Command {
    let line = format!("join --no-mdns --threads=1 {flags}");
    on(folder, machine, &Vec::from_iter(line.split(' ')))
}

#[test]
#[ignore = "long: run by .ci/run"]
fn groups_give_the_same_bytes_in_each_placement_and_after_a_kill() {
    let folder = weights_and_photos();
    let folder = folder.path();
    let spec = format!("{SMALL} --compare=false --epochs=15 --branches=1 --store=none");
    let alone =
        last(&run(folder, "first", &format!("train {spec} --out=alone.safetensors")), "done");
    for placement in ["--placement=all-layers --audit=all", "--placement=single-layer"] {
        let flags = format!("{spec} {placement}");
        let [mut survivor, mut doomed] = [(); 2].map(|()| join(folder, "first", &flags));
        survivor.wait("training");
        doomed.wait("training");
        doomed.wait("chapter");
        doomed.signal("-KILL");
        assert_eq!(survivor.wait("done")["model"], alone["model"], "{placement}");
    }
    assert!(
        fs::metadata(folder.join("alone.safetensors")).unwrap().len() < 2 << 20,
        "it has no frozen weights"
    );

    let more = "train --json --data=folder:pets --init=alone.safetensors --epochs=1 --compare=false --out=more.safetensors";
    assert_ne!(last(&run(folder, "first", more), "done")["model"], alone["model"]);
    last(&run(folder, "first", "verify --json more.safetensors --init=alone.safetensors"), "done");
    let Outcome { code, err, .. } =
        run(folder, "other", "predict alone.safetensors pets/cat/0.png");
    assert!(code == 1 && err.contains("pretrained network"), "{err}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_flawless_quick_model_is_not_tuned() {
    let folder = weights_and_photos();
    let folder = folder.path();
    let larger = folder.join("larger");
    write_many_photos(&larger, 90);
    let hopeless =
        run(folder, "first", &format!("train {}", SMALL.replace(":pets", ":larger/pets")));
    assert!(hopeless.out.contains("--compare false tunes anyway"), "{}", hopeless.out);
    assert!(!last(&hopeless, "ready")["layers"].to_string().contains('g'));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_helper_trains_on_the_photos_that_it_has_and_survives_the_death_of_their_owner() {
    let folder = weights_and_photos();
    let folder = folder.path();
    write_many_photos(folder, 1600);
    let spec =
        format!("{SMALL} --compare=false --epochs=1 --branches=2 --factored-moments --delta=u4");
    // It also gives the helper the weights, but not these photos.
    write_many_photos(&folder.join("few"), 20);
    last(&run(folder, "helper", &format!("train {}", spec.replace(":pets", ":few/pets"))), "done");
    let mut helper = join(folder, "helper", "--json --wait --limit-mbit=2");
    let flags = format!("{spec} --store=store");
    let mut owner = join(folder, "owner", &flags);
    helper.wait_for("an early start", says("the photos of each task come first"));
    helper.wait("ready");
    let status = last(&run(folder, "owner", "status --json --no-mdns"), "status");
    assert_eq!(status["first_can_leave"], false, "{status}");
    owner.signal("-KILL");
    helper.wait_for("the owner's end", |event| {
        event["event"] == "peer" && event["state"] == "silent"
    });
    owner = join(folder, "owner", &flags);
    let alone = last(&run(folder, "third", &format!("train {spec}")), "done");
    for node in [&mut owner, &mut helper] {
        assert_eq!(node.wait("done")["model"], alone["model"]);
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_time_budget_gives_an_ordinary_run_which_the_same_command_finds_again() {
    let folder = weights_and_photos();
    let folder = folder.path();
    let base = "--json --data=folder:pets --features=net.safetensors --resolution=42";
    let timed = |line: &str| {
        let mut command = on(folder, "first", &Vec::from_iter(format!("{line} {base}").split(' ')));
        command.env("XDG_STATE_HOME", folder.join("state"));
        said(command)
    };
    let chosen = |outcome: &Outcome| {
        let note = events(&outcome.out).into_iter().find(says("--time chose")).expect(&outcome.err);
        note["message"].as_str().unwrap().split('`').nth(1).unwrap().to_owned()
    };
    let refused = timed("train --time=1ms");
    assert!(refused.code == 2 && refused.err.contains("would do is --time"), "{}", refused.err);
    let [first, again] = [(); 2].map(|()| timed("train --time=8h --epochs=1 --store=store"));
    assert!(chosen(&first).contains("--tune") && again.out.contains("as before"), "{}", again.out);
    let typed = timed(&format!("train --epochs=1 {}", chosen(&first)));
    for other in [&again, &typed] {
        assert_eq!(last(other, "ready")["run"], last(&first, "ready")["run"]);
    }
    let node = timed("join --no-mdns --exit-when-done --time=8h");
    assert!(
        !node.out.contains("photos leave")
            && !last(&node, "ready")["layers"].to_string().contains('g')
    );
}
