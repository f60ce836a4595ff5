//! A model's file does not tell which rows it was trained on, and no score relies on a record that is missing.

use std::{collections::BTreeSet, fs};

use ffp2p::model::Model;
use serde_json::{Value, json};

use super::growing_data::{Files, TOO_HIGH};

const CANNOT_TELL: &str = "cannot tell";

/// Trained by version 0.8.0 on the rows 0 to 299 of [`Files::table`], with the record in its spec.
const OLD_MODEL: &[u8] = include_bytes!("../fixtures/listed-samples.safetensors");

fn load(files: &Files, name: &str) -> Model {
    Model::load(&files.0.path().join(name)).unwrap()
}

fn split_in(files: &Files, name: &str) -> Value {
    let spec: Value = serde_json::from_slice(&load(files, name).spec.canonical()).unwrap();
    spec["form"]["conventions"]["split"].clone()
}

/// The different reactions of `eval` to single rows, of which the model was trained on the first two at least.
fn reactions(files: &Files, machine: &str, model: &str) -> BTreeSet<(i32, bool)> {
    let mut found = BTreeSet::new();
    for row in [0, 1, 2, 3, 300, 301] {
        files.table("one.csv", row..row + 1);
        let outcome = files.run(machine, &format!("eval {model} --data one.csv"));
        found.insert((outcome.code, (outcome.out + &outcome.err).contains(CANNOT_TELL)));
    }
    found
}

#[test]
fn only_the_machine_that_read_the_rows_can_tell_one_of_them() {
    let files = Files::new();
    files.table("t.csv", 0..300);
    files.train("owner", "--data t.csv --out first");
    files.train("owner", "--data t.csv --test-share 0 --out all");
    files.table("t.csv", 0..301);
    files.train("owner", "--data t.csv --init first --out second");

    assert_eq!(split_in(&files, "first"), json!({"rule": "stable"}));
    assert_eq!(split_in(&files, "all"), json!({"rule": "stable", "share": "0"}));
    let unknown =
        json!({"scheme": {"fingerprints": 0, "positions": 0}, "listed": "", "has_gaps": true});
    assert_eq!(split_in(&files, "second"), json!({"rule": "stable", "inherited": unknown}));
    for model in ["first", "all", "second"] {
        assert_eq!(reactions(&files, "stranger", model), [(0, true)].into(), "{model}");
        assert_eq!(reactions(&files, "owner", model), [(0, false), (2, false)].into(), "{model}");
    }
}

#[test]
fn elsewhere_the_training_files_give_the_true_score_and_others_a_warning() {
    let files = Files::new();
    files.table("t.csv", 0..300);
    let (unseen, _) = files.train("owner", "--data t.csv --out first");
    files.train("owner", "--data t.csv --init first --out second");
    for (machine, line) in [
        ("a", "eval first --data t.csv"),
        ("b", "eval second --data t.csv"),
        ("c", "verify second --data t.csv --init first"),
        ("d", "train --epochs 1 --data t.csv --init first --out again"),
        ("e", "train --epochs 1 --data t.csv --init second"),
    ] {
        let (tested, text) = files.scored(machine, line);
        assert!(tested == unseen && !text.contains(TOO_HIGH), "{line}: {text}");
    }
    assert_eq!(load(&files, "again").spec, load(&files, "second").spec);

    files.table("own/train.csv", 300..400);
    files.table("own/test.csv", 400..430);
    files.train("owner", "--data own --out split");
    let (tested, text) = files.scored("f", "eval split --data own");
    assert!(tested == Some(30) && !text.contains(TOO_HIGH), "{text}");

    files.table("t.csv", 0..320);
    files.table("own/test.csv", 0..300);
    for line in [
        "eval first --data t.csv",
        "eval first --data t.csv --test-share 0.5",
        "eval first --data own",
        "eval second --data t.csv",
        "train --epochs 1 --data own --init first",
        "train --epochs 1 --data t.csv --init first --test-share 0.5 --out doubtful",
        "eval doubtful --data t.csv",
        "train --epochs 1 --data t.csv --init doubtful --test-share 0.5",
    ] {
        let (_, text) = files.scored("stranger", line);
        assert!(text.contains(CANNOT_TELL) && text.contains(TOO_HIGH), "{line}: {text}");
    }
}

#[test]
fn a_shared_run_without_a_store_leaves_its_record_with_its_owner() {
    let files = Files::new();
    files.table("t.csv", 0..300);
    let up = "up -n 2 --no-mdns --rendezvous meet --epochs 1 --data t.csv --out shared";
    let (unseen, _) = files.scored("owner", up);

    files.table("t.csv", 0..320);
    let (tested, text) = files.scored("owner", "eval shared --data t.csv");
    assert!(tested == unseen.map(|count| count + 20) && !text.contains(TOO_HIGH), "{text}");
}

#[test]
fn export_moves_the_record_of_an_old_model_into_the_cache() {
    let files = Files::new();
    fs::write(files.0.path().join("old"), OLD_MODEL).unwrap();
    let record = split_in(&files, "old");
    let listed = record["trained"]["listed"].as_str().unwrap().as_bytes();
    let holds_record = |bytes: &[u8]| bytes.windows(32).any(|some| some == &listed[..32]);
    assert!(holds_record(OLD_MODEL));
    files.table("t.csv", 0..320);
    let (unseen, text) = files.scored("anybody", "eval old --data t.csv");
    assert!(unseen < Some(100) && !text.contains(TOO_HIGH), "{text}");

    for name in ["new", "new.npz", "new.onnx"] {
        files.scored("owner", &format!("export old --out {name}"));
        assert!(!holds_record(&fs::read(files.0.path().join(name)).unwrap()), "{name}");
    }
    assert_eq!(split_in(&files, "new"), json!({"rule": "stable"}));
    assert_eq!(load(&files, "new").hash(), load(&files, "old").hash());
    assert_eq!(files.scored("owner", "eval new --data t.csv").0, unseen);
    assert_eq!(reactions(&files, "stranger", "new"), [(0, true)].into());

    // A page embeds its model in another encoding.
    let [of_old, of_new] = ["old", "new"].map(|model| {
        files.scored("owner", &format!("export {model} --out page.html"));
        fs::read(files.0.path().join("page.html")).unwrap()
    });
    assert!(of_old == of_new);
}
