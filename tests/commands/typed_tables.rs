//! Parquet files as `--data` names them: partitions, and a single file of photos.

use std::path::Path;

use crate::support::{Outcome, events, ffp2p, said};

/// Runs a command in which `@` stands for the folder of the Parquet files.
fn run(folder: &Path, line: &str) -> String {
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/parquet");
    let words = Vec::from_iter(line.split(' ').map(|word| word.replace('@', fixtures)));
    let mut command = ffp2p(&Vec::from_iter(words.iter().map(String::as_str)));
    command.current_dir(folder).env("XDG_CACHE_HOME", folder);
    let Outcome { code, out, err } = said(command);
    assert_eq!(code, 0, "{line}\n{out}\n{err}");
    out + &err
}

#[test]
fn partitions_are_trained_on_tested_and_answered_as_one_table() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    run(folder, "train --data=@/partitioned --epochs=2 --out=m.safetensors");
    run(folder, "eval m.safetensors --data=@/partitioned");
    let [parts, whole] = ["partitioned", "plants.csv"].map(|name| {
        let out = run(folder, &format!("predict m.safetensors @/{name} --json"));
        let answers = out.lines().filter(|line| line.starts_with('{')).flat_map(events);
        let mut answers = Vec::from_iter(answers.map(|answer| answer["probability"].to_string()));
        answers.sort();
        answers
    });
    assert_eq!((parts.len(), parts), (60, whole));
}

#[test]
fn a_single_file_of_photos_needs_no_prefix() {
    let folder = tempfile::tempdir().unwrap();
    let said = run(folder.path(), "train --data=@/masks.parquet --features=none --dry-run");
    assert!(said.contains("left out: mask"), "{said}");
}
