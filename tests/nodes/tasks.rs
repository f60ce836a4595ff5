//! Numbers and sets of labels are trained and answered by several nodes as by one.

use std::{fs, path::Path};

use serde_json::Value;

use super::adapters::{join, join_command, last, run};
use crate::{
    commands::tasks::{write_houses, write_listed_photos},
    support::Node,
};

/// `scores` names the event that has the run's scores. Any features must be in the cache of the machine `first`.
pub(crate) fn assert_three_nodes_with_a_kill_equal_one(folder: &Path, flags: &str, scores: &str) {
    let flags = format!("--json --store=none {flags}");
    let alone = run(folder, "alone", &format!("train {flags} --out=model"));
    let score = last(&alone, scores);

    // The others are paused, or a short run could end before the doomed node gets work.
    let helper = "--json --wait --store=none";
    let mut first = Node::start_paused(join_command(folder, "first", &flags));
    let mut second = Node::start_paused(join_command(folder, "second", helper));
    second.wait("ready");
    let mut doomed = join(folder, "doomed", helper);
    doomed.wait("training");
    doomed.signal("-KILL");
    first.signal("-USR2");
    second.signal("-USR2");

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
    let flags =
        "--data=photos --task=multilabel --target=tags --features=tiny --tune --image-size=32";
    // A paused node computes no features, so the first machine needs them in its cache.
    let warm_up = format!("train --json --store=none {flags} --epochs=1 --out=warm-up");
    last(&run(folder.path(), "first", &warm_up), "done");
    let flags = format!("{flags} --epochs=80");
    assert_three_nodes_with_a_kill_equal_one(folder.path(), &flags, "metrics");
}
