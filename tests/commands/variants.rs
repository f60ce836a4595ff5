//! The variants of Forward-Forward, and what a run says if it learns nothing.

use std::{collections::BTreeSet, fs};

use crate::nodes::{adapters::last, texts::run};

const TRAIN: &str = "train --json --store=none --data=digits:2000+200 --layers=784,64,64 --epochs=6 --batch-size=50";

#[test]
fn each_variant_learns_and_is_verified() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let mut models = BTreeSet::new();
    for flags in [
        "--loss=hinton",
        "--threshold=2",
        "--goodness=activities",
        "--loss=symba",
        "--loss=symba --symba-alpha=8",
    ] {
        let trained = run(folder, &format!("{TRAIN} {flags} --out=model"));
        assert!(last(&trained, "eval")["softmax_accuracy"].as_f64() > Some(0.5), "{flags}");
        let layers = &last(&trained, "goodness")["layers"];
        for layer in [&layers[0], &layers[1]] {
            assert!(layer["positive"].as_f64() > layer["negative"].as_f64(), "{flags}: {layer}");
        }
        assert!(models.insert(last(&trained, "done")["model"].to_string()), "{flags}");
        assert_eq!(run(folder, "verify model").code, 0, "{flags}");
    }
    assert!(run(folder, "inspect model").out.contains("--symba-alpha 8"));

    let continued = run(folder, &format!("{TRAIN} --init=model --loss=hinton"));
    assert_eq!(continued.code, 0, "{}", continued.err);

    let scored = last(&run(folder, "eval model --json --data=digits:2000+200"), "eval").clone();
    assert_eq!(scored["layer_accuracies"][1], scored["softmax_accuracy"]);

    let [plain, spelt] = ["--seed=1", "--goodness=squares --loss=hinton --threshold=1"]
        .map(|flags| last(&run(folder, &format!("{TRAIN} {flags}")), "ready")["run"].clone());
    assert_eq!(plain, spelt);
}

#[test]
fn bad_combinations_are_refused_before_any_work() {
    let folder = tempfile::tempdir().unwrap();
    for (flags, advice) in [
        ("--objective=softmax --loss=symba", "--loss symba: it is for the goodness objective"),
        ("--objective=softmax --goodness=activities", "--objective goodness"),
        ("--loss=symba --threshold=2", "--threshold 2: only --loss hinton"),
        ("--objective=softmax --loss=hinton", "--loss hinton: it is for the goodness objective"),
        ("--loss=symba --threshold=1", "only --loss hinton"),
        ("--symba-alpha=2", "needs --loss symba"),
        ("--threshold=0", "above 0"),
        ("--threshold=NaN", "above 0"),
    ] {
        for dry_run in ["", " --dry-run"] {
            let refused = run(folder.path(), &format!("{TRAIN} {flags}{dry_run}"));
            assert!(refused.code == 2 && refused.err.contains(advice), "{flags}: {}", refused.err);
        }
    }
}

#[test]
fn a_run_at_chance_and_a_label_over_columns_are_explained() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let dead = run(folder, &format!("{TRAIN} --optimizer=adam --lr=0.3"));
    assert!(
        dead.out.contains("no better than a constant answer")
            && dead.out.contains("are dead, so try a tenth of --lr 0.3"),
        "{}",
        dead.out
    );
    assert!(!run(folder, TRAIN).out.contains("constant answer"));

    let rows = (0..90).map(|at| {
        format!(
            "{}.{},{}.5,{}.5,{}.5,{}\n",
            at % 2,
            at % 7,
            at % 11,
            at % 13,
            at % 17,
            ["a", "b"][at % 2]
        )
    });
    fs::write(folder.join("t.csv"), format!("height,width,c,d,label\n{}", String::from_iter(rows)))
        .unwrap();
    let train = "train --json --store=none --data=t.csv --recipe=none --layers=4,16,16 --epochs=1";
    for dry_run in ["", " --dry-run"] {
        let said = run(folder, &format!("{train}{dry_run}")).out;
        assert!(said.contains("the label overwrites the inputs of height, width"), "{said}");
    }
    assert!(!run(folder, &format!("{train} --label-embedding=append")).out.contains("overwrites"));
}
