//! What commands leave in a terminal of 80 columns. `INSTA_UPDATE=always` rewrites the snapshots.

#![cfg(target_os = "linux")]

use super::features::write_many_photos;
use crate::{nodes::adapters::weights_and_photos, support::screen::Screen};

const DIGITS: &str = "--data digits:2000+200 --layers 784,64 --objective softmax --epochs 4";
const LOCAL: &str = "--no-mdns --listen 127.0.0.1:0";

/// What depends on the machine's speed. The code is shown only until a member has connected.
const VARYING: [(&str, &str); 8] = [
    (r"(?m)^ +Room  .*\n", ""),
    (r"\d+ (s|min)\b( \d+ s\b)?", "[time]"),
    (r" {2,}(\[time\]|AGE)", "  $1"),
    (r"trained \d+ %", "trained [share]"),
    (r"(?m)^(pc\d +\w+) .*", "$1  [speed, link, share]"),
    (r"GFLOP/S +LINK", "GFLOP/S  LINK"),
    (r"(?m)^ +Note  pc\d is idle.*\n?", ""),
    (r"sealed: .*(\n {13}\S.*)*", "sealed: [checks]"),
];

fn compare(name: &str, screen: &str) {
    insta::with_settings!({ filters => VARYING.to_vec(), prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, format!("[{name}]\n{screen}"));
    });
}

#[test]
fn one_machine_trains_lists_and_evaluates() {
    let folder = tempfile::tempdir().unwrap();
    let screen = |args: &str| Screen::start(folder.path(), "pc1", args).end(0);
    compare("train", &screen(&format!("train {DIGITS} --out digits.safetensors")));
    compare("eval", &screen("eval digits.safetensors --data digits:2000+200"));
    compare("runs", &screen("runs --kept"));
    compare("export", &screen(&format!("export {LOCAL} --out copy.safetensors")));
    assert!(screen("runs --kept -v").contains("784,64"));
    assert!(screen(&format!("train {DIGITS} --store none -v")).contains("epoch 4: "));
}

#[test]
fn errors_have_a_hint() {
    let folder = tempfile::tempdir().unwrap();
    for (name, args) in [
        ("unknown-data", "train --data cells"),
        ("wrong-flag", "train --epochs 0"),
        ("missing-model", "predict cells.safetensors photo.jpg"),
    ] {
        compare(name, &Screen::start(folder.path(), "pc1", args).end(2));
    }
}

#[test]
fn the_example_is_a_data_set_and_overwrites_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let start = |args| Screen::start(folder.path(), "pc1", args);
    let of_killed = folder.path().join("cells/.ffp2p-example.part");
    std::fs::create_dir_all(of_killed.join("train")).unwrap();
    compare("example", &start("example").end(0));
    assert!(!of_killed.exists());
    assert!(start("example").end(2).contains("not empty"));
    let screen = start("train --data cells --image-size 8 --layers 192,16 --epochs 1").end(0);
    assert!(screen.contains("600 training and 200 test images, 4 classes"), "{screen}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn two_machines_tune_and_a_third_exports() {
    let folder = weights_and_photos();
    write_many_photos(folder.path(), 600);
    let start = |machine: &str, args: &str| {
        Screen::start(folder.path(), machine, &format!("{args} {LOCAL} "))
    };
    let mut helper = start("pc2", "join --node-name pc2 --wait --threads 1");
    helper.wait_for("waiting");
    let mut owner = start(
        "pc1",
        "join --node-name pc1 --data pets --tune --features net.safetensors --image-size 42 --epochs 3 --threads 1",
    );
    helper.wait_for("Joining");
    let export = start("pc3", "export --wait --out pets.safetensors");

    owner.wait_for("safe now");
    let screen = owner.wait_for("Shared with  pc2");
    assert!(screen.lines().filter(|line| !line.contains("is its code")).count() <= 9, "{screen}");
    compare("join-owner", &screen);
    compare("join-helper", &helper.wait_for("safe now"));
    compare("export-wait", &export.end(0));
    compare("status", &start("pc3", "status").end(0));
}
