//! Regression and multilabel classification, from the file to the answer.

use std::{fs, path::Path};

use ffp2p::{
    ff::{Key, Purpose},
    model::{Model, Predictor},
};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    nodes::{adapters::last, ensemble::copy_tiny_network, texts::run},
    support::{Outcome, events, grey_png},
};

const PRICE: &str = "--data=houses.csv --target=price --ignore=extras";
const EXTRAS: &str = "--data=houses.csv --target=extras --task=multilabel";

/// `houses.csv`, with skewed prices. The area tells the garden, and the district the view.
pub(crate) fn write_houses(rows: usize) -> TempDir {
    let mut stream = Key::new(1, Purpose::Data).stream();
    let mut table = "area,age,district,extras,price\n".to_owned();
    for row in 0..rows {
        let size = stream.normal();
        let age = stream.below(80);
        let district = ["north", "south", "coast"][row % 3];
        let extras = [("garden", size > 0.3), ("view", district == "coast")];
        let extras = Vec::from_iter(extras.iter().filter(|(_, has)| *has).map(|(name, _)| *name));
        let price = 2e5 * (0.8 * size + 0.1 * stream.normal()).exp();
        let area = 100.0 + 20.0 * size;
        table += &format!("{area:.1},{age},{district},{},{price:.0}\n", extras.join(";"));
    }
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("houses.csv"), table).unwrap();
    folder
}

/// The network `tiny`, and `photos` with a list of their tones and of their tags.
pub(crate) fn write_listed_photos() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    copy_tiny_network(folder.path());
    let photos = folder.path().join("photos");
    fs::create_dir(&photos).unwrap();
    let mut stream = Key::new(1, Purpose::Data).stream();
    let mut list = "file,tone,tags\n".to_owned();
    for number in 0..200 {
        let tone = stream.below(150);
        let grain = 20 + stream.below(80);
        let pixels = Vec::from_iter((0..64 * 64).map(|_| (tone + stream.below(grain)) as u8));
        fs::write(photos.join(format!("{number}.png")), grey_png(64, &pixels)).unwrap();
        let tags = [("light", tone + stream.below(40) > 95), ("grainy", grain > 60)];
        let tags = Vec::from_iter(tags.iter().filter(|(_, has)| *has).map(|(name, _)| *name));
        list +=
            &format!("{number}.png,{},{}\n", f64::from(tone + grain / 2) / 255.0, tags.join("|"));
    }
    fs::write(photos.join("labels.csv"), list).unwrap();
    folder
}

/// The metrics of the result, which `eval` must find too.
fn train_and_evaluate(folder: &Path, data: &str, flags: &str) -> Value {
    let trained = run(folder, &format!("train --json --out=model {data} {flags}"));
    let metrics = &last(&trained, "final-metrics")["test"]["metrics"];
    let source = data.split(' ').next().unwrap();
    let evaluated = last(&run(folder, &format!("eval --json model {source}")), "eval");
    assert_eq!(evaluated["metrics"], *metrics);
    last(&run(folder, &format!("verify --json model {source}")), "done");
    metrics.clone()
}

fn assert_refused(folder: &Path, line: &str, advice: &str) {
    let Outcome { code, out, err } = run(folder, line);
    assert!(code == 2 && err.contains(advice), "{line}: {code} {err}");
    assert!(!out.contains("\"ready\""), "{line} began to train");
}

#[test]
fn a_skewed_number_is_learnt_and_answered_with_an_interval() {
    let folder = write_houses(600);
    let folder = folder.path();
    let metrics = train_and_evaluate(folder, PRICE, "--epochs=15");
    assert!(metrics["r2"].as_f64() > Some(0.9), "{metrics}");

    fs::write(folder.join("new.csv"), "area;age;district\n80,5;3;north\n130;3;north\n").unwrap();
    let answers = events(&run(folder, "predict --json model new.csv --out=answers.csv").out);
    let [small, large] =
        [0, 1].map(|row| ["low", "value", "high"].map(|name| answers[row][name].as_f64().unwrap()));
    assert!([small, large].concat().is_sorted(), "{answers:?}");
    assert!(large[2] - large[0] > 2.0 * (small[2] - small[0]), "errors grow with the price");
    let written = fs::read_to_string(folder.join("answers.csv")).unwrap();
    assert!(written.contains(";prediction;prediction_low;prediction_high"), "{written}");
    assert!(!written.contains('.'), "the table keeps its decimal commas: {written}");

    let drawn = run(folder, "eval model --data=houses.csv --worst=worst.json --plot=plot.svg");
    assert!(drawn.code == 0 && drawn.out.contains("RMSE"), "{drawn:?}");
    assert!(fs::read_to_string(folder.join("plot.svg")).unwrap().contains("<circle"));
    let worst: Vec<Value> =
        serde_json::from_slice(&fs::read(folder.join("worst.json")).unwrap()).unwrap();
    let errors = Vec::from_iter(worst.iter().map(|row| row["error"].as_f64().unwrap().abs()));
    assert!(errors.len() > 1 && errors.iter().rev().is_sorted(), "{worst:?}");

    let further = run(folder, "train --json --data=houses.csv --init=model --epochs=1");
    assert!(last(&further, "metrics")["metrics"]["r2"].as_f64() > Some(0.9));
    assert_refused(folder, "predict model new.csv --top=2", "--top");
    let page = run(folder, "export model --out=page.html");
    assert!(page.code == 1 && page.err.contains(".onnx"), "{page:?}");
}

#[test]
fn labels_are_learnt_and_answered_also_by_the_library() {
    let folder = write_houses(600);
    let folder = folder.path();
    let metrics = train_and_evaluate(folder, EXTRAS, "--epochs=15");
    assert!(metrics["micro_f1"].as_f64() > Some(0.9), "{metrics}");

    let rows = "area,age,district,price\n70,3,north,60000\n130,3,coast,660000\n";
    fs::write(folder.join("new.csv"), rows).unwrap();
    let answers = events(&run(folder, "predict --json model new.csv").out);
    let counts = [0, 1].map(|row| answers[row]["labels"].as_array().unwrap().len());
    assert_eq!(counts, [0, 2], "{answers:?}");

    let predictor = Predictor::new(Model::load(&folder.join("model")).unwrap());
    let row = [["130", "3", "coast", "660000"]];
    let mut own = predictor.rows(["area", "age", "district", "price"], row).unwrap();
    let labels = own.next().unwrap().unwrap().labels;
    let labels = labels.iter().map(|it| json!({"label": it.name, "probability": it.probability}));
    assert_eq!(Value::from_iter(labels), answers[1]["labels"]);
}

#[test]
fn repeated_targets_give_the_model_of_joined_labels() {
    let folder = write_houses(100);
    let folder = folder.path();
    let table = fs::read_to_string(folder.join("houses.csv")).unwrap();
    let mut flags = "area,age,district,garden,view,price\n".to_owned();
    for row in table.lines().skip(1) {
        let mut cells = Vec::from_iter(row.split(',').map(str::to_owned));
        let marks = ["garden", "view"].map(|name| u8::from(cells[3].contains(name)).to_string());
        cells[3] = marks.join(",");
        flags += &format!("{}\n", cells.join(","));
    }
    fs::write(folder.join("flags.csv"), flags).unwrap();
    let [joined, flagged] =
        [EXTRAS, "--data=flags.csv --target=garden --target=view"].map(|data| {
            last(&run(folder, &format!("train --json --epochs=2 --test-share=0 {data}")), "done")
        });
    assert_eq!(joined["model"], flagged["model"]);
}

#[test]
fn listed_photos_are_tuned_and_learnt_from_pixels() {
    let folder = write_listed_photos();
    for flags in
        ["--features=tiny --tune --image-size=32 --epochs=2", "--features=none --image-size=8"]
    {
        let metrics = train_and_evaluate(folder.path(), "--data=photos --target=tone", flags);
        assert!(
            metrics["r2"].as_f64() > Some(0.7) && metrics["coverage"].is_number(),
            "{flags}: {metrics}"
        );
        let further = "train --json --data=photos --init=model --epochs=1 --out=further";
        last(&run(folder.path(), further), "done");
        last(&run(folder.path(), "verify --json further --data=photos --init=model"), "done");
    }
}

#[test]
fn targets_that_would_be_misread_are_refused_or_left_out() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let write = |cell: fn(usize) -> String| {
        let rows =
            String::from_iter((0..60).map(|row| format!("{}.5,{}\n", row * 7 % 61, cell(row))));
        fs::write(folder.join("t.csv"), format!("x,y\n{rows}")).unwrap();
    };
    let train =
        |task: &str| format!("train --json --data=t.csv --target=y --epochs=1 --task={task}");
    write(|row| format!("{row}.5{}", ["K", "", ""][row % 3]));
    assert_refused(folder, &train("regression"), "one unit");
    write(|row| format!("{row}e200"));
    assert_refused(folder, &train("regression"), "logarithm");
    write(|row| format!("{row}.25"));
    assert_refused(folder, &train("multilabel"), "--task regression");
    write(|row| ["a", "a;b", "NA"][row % 3].to_owned());
    assert_eq!(last(&run(folder, &train("multilabel")), "ready")["classes"], json!(["a", "b"]));
}

#[test]
fn a_target_that_varies_only_in_the_test_split_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::create_dir(folder.join("set")).unwrap();
    let cases = [
        ("regression", ["0.0", "-0.0"], ["1.5", "2.5"], "`y` is the same"),
        ("multilabel", ["a", "b"], ["a;rare", "b"], "labels (rare) are on all"),
    ];
    for (task, train, test, warning) in cases {
        for (file, cells, shift) in [("train", train, 0), ("test", test, 100)] {
            let row = |at: usize| format!("{}.5,{}\n", shift + at * 7 % 61, cells[at % 2]);
            let table = format!("x,y\n{}", String::from_iter((0..60).map(row)));
            fs::write(folder.join(format!("set/{file}.csv")), table).unwrap();
        }
        let line = format!("train --json --data=set --target=y --epochs=1 --task={task}");
        let warnings = last(&run(folder, &line), "warnings")["data"].to_string();
        assert!(warnings.contains(warning), "{warnings}");
    }
}

#[test]
fn what_needs_classes_is_refused_before_any_training() {
    let folder = write_houses(100);
    for data in [PRICE, EXTRAS] {
        for flag in ["--objective=goodness", "--balance", "--label-smoothing=0.1"] {
            assert_refused(folder.path(), &format!("train --json {data} {flag}"), "for classes");
        }
        assert_refused(folder.path(), &format!("train --json {data} --out=page.html"), ".onnx");
    }
}
