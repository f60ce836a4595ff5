//! Many classes, long tables and little memory. A cache of 0 MB stands in for sets that are larger than the memory.

#![cfg(target_os = "linux")]

use std::{fs, path::Path, process::Command};

use serde_json::Value;

use super::features::{backbone_and_photos, on, write_many_photos};
use crate::support::{Node, Outcome, events, grey_png, said};

const CLASSES: usize = 300;

fn noise(seed: usize, count: usize) -> Vec<u8> {
    let mut bytes = vec![0; count];
    blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut bytes);
    bytes
}

fn write_species(folder: &Path) {
    for number in 0..8 * CLASSES {
        let class = folder.join(format!("birds/species{}", number % CLASSES));
        let pixels = noise(number % CLASSES, 64).into_iter().zip(noise(CLASSES + number, 64));
        let pixels = Vec::from_iter(pixels.map(|(usual, own)| usual / 2 + own / 8));
        fs::create_dir_all(&class).unwrap();
        fs::write(class.join(format!("{number}.png")), grey_png(8, &pixels)).unwrap();
    }
}

fn write_table(file: &Path, rows: usize, classes: usize) {
    let row = |at: usize| {
        format!(
            "bird{},{}.{:03},{},{}\n",
            at % classes,
            at % classes,
            at % 97,
            at % 89,
            ["f", "m"][at / 7 % 2]
        )
    };
    fs::write(file, format!("species,wing,mass,sex\n{}", String::from_iter((0..rows).map(row))))
        .unwrap();
}

fn output(command: Command) -> String {
    let Outcome { code, out, err } = said(command);
    assert_eq!(code, 0, "{err}");
    out
}

fn last(out: &str, name: &str) -> Value {
    events(out).into_iter().rfind(|event| event["event"] == name).unwrap_or_default()
}

#[test]
#[ignore = "long: run by .ci/run"]
fn three_hundred_classes_give_one_model_from_memory_and_from_the_disk_of_several_nodes() {
    let temp = tempfile::tempdir().unwrap();
    let folder = temp.path();
    write_species(folder);
    let flags = [
        "--data=birds",
        "--layers=64,128,64",
        "--optimizer=adam",
        "--lr=0.01",
        "--head-lr=0.01",
        "--epochs=12",
        "--json",
    ];
    let alone =
        output(on(folder, "first", &[&["train", "--out=m.safetensors"], &flags[..]].concat()));
    let mut nodes = on(folder, "second", &[&["up", "-n", "2"], &flags[..]].concat());
    nodes.env("FFP2P_SAMPLE_CACHE", "0");
    assert_eq!(last(&output(nodes), "done")["model"], last(&alone, "done")["model"]);

    let summary = last(&alone, "classes");
    let correct = summary["correct"].as_array().unwrap();
    assert!(correct[256..].iter().filter(|count| **count != 0).count() > 30, "{summary}");
    assert!(last(&alone, "confusion").is_null());
    let eval = ["eval", "m.safetensors", "--data=birds", "--confusion=pairs.csv", "--json"];
    let report = last(&output(on(folder, "first", &eval)), "eval");
    for figure in ["top5_accuracy", "most_confused"] {
        assert_eq!(report[figure], summary[figure]);
    }
    assert!(
        fs::read_to_string(folder.join("pairs.csv")).unwrap().contains("\nspecies99,species99,")
    );
    let refused = said(on(folder, "first", &["train", "--data=birds", "--objective=goodness"]));
    assert!(refused.code == 2 && refused.err.contains("at most 256"), "{}", refused.err);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_limit_never_changes_the_label_and_a_long_table_is_answered_like_a_short_one() {
    let temp = tempfile::tempdir().unwrap();
    let ffp2p = |args: &[&str]| on(temp.path(), "first", args);
    write_table(&temp.path().join("more.csv"), 30_003, 10_001);
    let refused = said(ffp2p(&["train", "--data=more.csv"]));
    assert!(refused.err.contains("`species`: 10,001 different labels"), "{}", refused.err);

    write_table(&temp.path().join("short.csv"), 3000, CLASSES);
    let trained = output(ffp2p(&[
        "train",
        "--data=short.csv",
        "--epochs=1",
        "--out=m.safetensors",
        "--json",
    ]));
    assert_eq!(last(&trained, "ready")["classes"].as_array().unwrap().len(), CLASSES);
    write_table(&temp.path().join("long.csv"), 160_000, CLASSES);
    let [short, long] = ["short.csv", "long.csv"].map(|table| {
        output(ffp2p(&["predict", "m.safetensors", table, "--out=answers.csv"]));
        fs::read_to_string(temp.path().join("answers.csv")).unwrap()
    });
    assert!(long.starts_with(&short) && long.lines().count() == 160_001);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn too_little_memory_is_refused_in_words() {
    let temp = tempfile::tempdir().unwrap();
    write_table(&temp.path().join("long.csv"), 800_000, 3);
    let caps = [70, 110, 160, 250];
    for (flag, caps) in [
        // Streamed, the table fits the last cap.
        ("--data=long.csv", &caps[..3]),
        ("--layers=784,4000,4000", &caps[..]),
    ] {
        for megabytes in caps {
            let mut capped = Command::new("prlimit");
            capped.arg(format!("--data={megabytes}000000")).args([
                env!("CARGO_BIN_EXE_ffp2p"),
                "train",
                "--store=none",
            ]);
            capped.args(flag.split(' ')).current_dir(&temp).env_clear().env("HOME", temp.path());
            let Outcome { code, err, .. } = said(capped);
            assert!(code == 2 && err.contains("memory"), "{flag}, {megabytes} MB: {err}");
        }
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn cached_features_are_read_while_another_command_computes_some() {
    let temp = backbone_and_photos();
    let folder = temp.path();
    let train = [
        "train",
        "--data=pets",
        "--features=net.safetensors",
        "--epochs=1",
        "--test-share=0.3",
        "--out=m.safetensors",
        "--json",
    ];
    output(on(folder, "first", &train));
    fs::rename(folder.join("pets"), folder.join("known")).unwrap();
    write_many_photos(folder, 200);
    let mut other = Node::start(on(folder, "first", &train));
    other.wait_for("the features", |event| event["stage"] == "features");
    other.signal("-STOP");
    output(on(folder, "first", &["eval", "m.safetensors", "--data=known"]));
}
