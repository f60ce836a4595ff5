//! Numbers and sets of labels are trained and answered by several nodes as by one.

use std::{fs, path::Path};

use serde_json::Value;

use super::adapters::{join, last, run};
use crate::commands::tasks::{write_houses, write_listed_photos};

/// `scores` names the event that has the run's scores.
pub(crate) fn assert_three_nodes_with_a_kill_equal_one(folder: &Path, flags: &str, scores: &str) {
    let flags = format!("--json --store=none {flags}");
    let alone = run(folder, "alone", &format!("train {flags} --out=model"));
    let score = last(&alone, scores);
    let [mut second, mut doomed] =
        ["second", "doomed"].map(|machine| join(folder, machine, "--json --wait --store=none"));
    let mut first = join(folder, "first", &flags);
    doomed.wait("training");
    doomed.signal("-KILL");
    let is_last = |event: &Value| event["event"] == scores && event["epoch"] == score["epoch"];
    assert_eq!(first.wait_for("the last score", is_last), score);
    for node in [&mut first, &mut second] {
        assert_eq!(node.wait("done")["model"], last(&alone, "done")["model"]);
    }
    last(&run(folder, "visitor", "export --json --no-mdns --out=fetched"), "saved");
    assert!(fs::read(folder.join("fetched")).unwrap() == fs::read(folder.join("model")).unwrap());
}

#[test]
#[ignore = "long: run by .ci/run"]
fn three_nodes_with_a_kill_learn_the_number_of_one() {
    let folder = write_houses(6000);
    let flags = "--data=houses.csv --target=price --ignore=extras --epochs=100 --branches=4";
    assert_three_nodes_with_a_kill_equal_one(folder.path(), flags, "metrics");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn three_nodes_with_a_kill_tune_the_labels_of_one() {
    let folder = write_listed_photos();
    let flags = "--data=photos --task=multilabel --target=tags --features=tiny --tune --image-size=32 --epochs=80";
    assert_three_nodes_with_a_kill_equal_one(folder.path(), flags, "metrics");
}
