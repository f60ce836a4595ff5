//! `--tune`, from a backbone with random weights and at the smallest size. `tests/python/tuning.py` has real weights.

use std::path::Path;

use super::features::{backbone_and_photos, on};
use crate::support::{Node, Outcome, events, said};

const SMALL: [&str; 7] = [
    "--json",
    "--data=folder:pets",
    "--tune",
    "--features=net.safetensors",
    "--image-size=32",
    "--batch-size=4",
    "--epochs=1",
];

fn trained(folder: &Path, flags: &[&str]) -> (Vec<serde_json::Value>, String) {
    let Outcome { code, out, err } =
        said(on(folder, "first", &[&["train", "--store=none"], flags].concat()));
    assert_eq!(code, 0, "{err}");
    (events(&out), err)
}

#[test]
fn machines_that_own_stages_give_the_model_of_one_and_it_can_be_tuned_further() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    let spec = [&SMALL[..], &["--placement=single-layer"]].concat();
    let (alone, err) = trained(folder, &[&spec[..], &["--out=alone.safetensors"]].concat());
    assert!(err.contains("on these test photos"), "the quick model is compared: {err}");
    let model = &alone.last().unwrap()["model"];

    let mut first = Node::start_paused(on(
        folder,
        "first",
        &[&["join", "--no-mdns", "--name=pets"], &spec[..]].concat(),
    ));
    first.wait_for("the warning", |event| {
        event["message"].as_str().is_some_and(|text| text.contains("leave this machine"))
    });
    let flags = ["join", "--json", "--no-mdns", "--run=pets", "--exit-when-done"];
    let mut second = Node::start(on(folder, "second", &flags));
    assert_eq!(second.wait("fetching")["of"], 12 * (3 * 32 * 32 + 1), "the reduced photos");
    first.signal("-USR2");
    assert!(second.wait("contribution")["share"].is_number());
    assert_eq!(second.wait("done")["model"], *model);
    drop((first, second));

    let more = ["--json", "--data=folder:pets", "--init=alone.safetensors", "--epochs=1"];
    let (further, _) = trained(folder, &more);
    let ready = |events: &[serde_json::Value]| {
        events.iter().find(|event| event["event"] == "ready").cloned()
    };
    assert_eq!(ready(&further).unwrap()["layers"], ready(&alone).unwrap()["layers"]);
    assert_ne!(further.last().unwrap()["model"], *model);
}

#[test]
fn a_federated_machine_tunes_on_photos_that_it_does_not_serve() {
    let folder = backbone_and_photos();
    let own = ["join", "--no-mdns", "--placement=federated", "--epoch-steps=2", "--exit-when-done"];
    let Outcome { code, out, err } = said(on(folder.path(), "first", &[&own[..], &SMALL].concat()));
    assert!(code == 0 && out.contains(r#""done""#) && !out.contains("leave this"), "{out}{err}");
}

#[test]
fn what_cannot_be_tuned_is_refused_with_the_way_out() {
    let folder = backbone_and_photos();
    let rows: String =
        (0..40).map(|at| format!("{}.5,{}\n", at * 17 % 41, ["a", "b"][at % 2])).collect();
    std::fs::write(folder.path().join("rows.csv"), format!("x,kind\n{rows}")).unwrap();
    std::fs::write(folder.path().join("tune.toml"), "tune = true").unwrap();
    trained(
        folder.path(),
        &["--json", "--data=folder:pets", "--features=net.safetensors", "--out=quick"],
    );
    for (flags, message) in [
        ("--data=folder:pets --spec=tune.toml --features=none", "leave --features none out"),
        ("--data=folder:pets --tune --features=resnet18 --image-size=300", "choose 32 to 224"),
        ("--data=csv:rows.csv --tune", "rows of numbers"),
        ("--data=folder:pets --tune --init=quick", "leave --tune or --init out"),
        ("--data=folder:pets --tune --features=net.safetensors --layers=3x96x96,8c3", "64r,128r"),
        ("--data=folder:pets --tune --features=net.safetensors --shards=2", "--shards 2"),
    ] {
        let mut train = on(folder.path(), "first", &["train"]);
        train.args(flags.split(' '));
        let Outcome { code, err, .. } = said(train);
        assert!(code == 2 && err.contains(message), "{flags}: {err}");
    }
}
