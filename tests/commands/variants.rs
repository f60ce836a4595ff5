//! The variants of Forward-Forward, and what a run says if it learns nothing.

use std::{collections::BTreeSet, fs};

use crate::nodes::{adapters::last, tasks::assert_three_nodes_with_a_kill_equal_one, texts::run};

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
        "--loss=symba --goodness-scale=8",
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
    assert!(run(folder, "inspect model").out.contains("--goodness-scale 8"));

    let continued = run(folder, &format!("{TRAIN} --init=model --loss=hinton"));
    assert_eq!(continued.code, 0, "{}", continued.err);

    let scored = last(&run(folder, "eval model --json --data=digits:2000+200"), "eval").clone();
    assert_eq!(scored["layer_accuracies"][1], scored["softmax_accuracy"]);

    let [plain, spelt] = ["--seed=1", "--goodness=squares --loss=hinton --threshold=1"]
        .map(|flags| last(&run(folder, &format!("{TRAIN} {flags}")), "ready")["run"].clone());
    assert_eq!(plain, spelt);
}

const CONVOLUTIONS: &str = "train --json --store=none --data=digits:1000+200 --goodness-head --layers=1x28x28,16c3p2,20c3p2+20c3 --epochs=4";

#[test]
fn hybrids_and_goodness_heads_learn_and_are_verified() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for train in [&format!("{TRAIN} --negative-data=hybrids"), CONVOLUTIONS] {
        let trained = run(folder, &format!("{train} --out=model"));
        let score = last(&trained, "eval");
        assert!(score["softmax_accuracy"].as_f64() > Some(0.5), "{train}: {score}");
        assert!(score["goodness_accuracy"].is_null());
        let top = &last(&trained, "goodness")["layers"][1];
        assert!(top["positive"].as_f64() > top["negative"].as_f64(), "{train}: {top}");

        assert_eq!(run(folder, "verify model").code, 0, "{train}");
        let continued =
            run(folder, "train --json --store=none --data=digits:500+50 --init=model --epochs=1");
        assert!(last(&continued, "goodness")["layers"][1]["negative"].is_number());
    }

    let continued = "train --json --store=none --data=digits:500+50 --epochs=1";
    for (init, head) in [("model", "false"), ("false", "true")] {
        let changed =
            run(folder, &format!("{continued} --init={init} --goodness-head={head} --out={head}"));
        assert_eq!(changed.code, 0, "{}", changed.err);
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn three_nodes_with_a_kill_train_each_variant_as_one_does() {
    for variant in [
        "--layers=784,64,64,64 --epochs=30 --goodness=activities --threshold=0.5",
        "--layers=784,64,64,64 --epochs=30 --loss=symba --negatives=adaptive",
        "--layers=784,64,64,64 --epochs=30 --negative-data=hybrids --products=i8",
        "--layers=1x28x28,20c3p2,24c3p2 --epochs=12 --goodness-head --branches=2 --limit=1000",
    ] {
        let folder = tempfile::tempdir().unwrap();
        let flags = format!("--data=digits:4000+100 --shards=2 {variant}");
        assert_three_nodes_with_a_kill_equal_one(folder.path(), &flags, "eval");
    }
}

#[test]
fn a_limit_shortens_the_epochs_and_is_part_of_the_run() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let limited = run(folder, &format!("{TRAIN} --limit=500 --out=model"));
    assert_eq!(last(&limited, "ready")["steps"], 60);
    assert_eq!(last(&limited, "eval")["samples"], 200);
    assert!(run(folder, "inspect model").out.contains("--limit 500"));
    assert_eq!(run(folder, "verify model").code, 0);
    let planned = run(folder, &format!("{TRAIN} --limit=500 --dry-run"));
    assert!(planned.out.contains("at most 500"), "{}", planned.out);

    let [plain, ample] = ["--seed=1", "--limit=2000"]
        .map(|flags| last(&run(folder, &format!("{TRAIN} {flags}")), "ready")["run"].clone());
    assert_eq!(plain, ample);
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
        ("--goodness-scale=2", "needs --loss symba"),
        ("--negative-data=hybrids --negatives=adaptive", "the layers see no label"),
        ("--negative-data=hybrids --label-embedding=append", "the layers see no label"),
        ("--negative-data=hybrids --classifier=goodness", "hybrids have no goodness classifier"),
        ("--negative-data=hybrids --objective=softmax", "--objective goodness"),
        ("--goodness-head", "it needs convolutions"),
        ("--goodness-head --objective=goodness", "--objective softmax"),
        ("--limit=0", "choose 1 or more"),
        ("--limit=9", "as many as there are classes"),
        ("--tune --loss=symba", "leave out this flag or --tune"),
        ("--limit=20", "--batch-size 50"),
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
    let softmax = run(folder, &format!("{TRAIN} --objective=softmax --lr=0 --head-lr=0"));
    assert!(softmax.out.contains("most units are alive"), "{}", softmax.out);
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
