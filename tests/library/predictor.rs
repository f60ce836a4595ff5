//! A program's streams of answers equal those of `predict`.

use std::{fs, path::Path};

use ffp2p::model::{Model, PredictError, Prediction, Predictor};
use serde_json::{Value, json};

use crate::{commands::features::write_many_photos, nodes::texts::run, support::events};

/// The model that `flags` train, and the command's answers for `input`.
fn trained(folder: &Path, flags: &str, input: &str) -> (Predictor, Vec<Value>) {
    assert_eq!(
        run(folder, &format!("train {flags} --epochs=2 --batch-size=4 --out=model")).code,
        0
    );
    let answers = events(&run(folder, &format!("predict model {input} --json")).out);
    let answers = answers.iter().map(|answer| json!([answer["label"], answer["probability"]]));
    (Predictor::new(Model::load(&folder.join("model")).unwrap()), answers.collect())
}

fn as_json(answer: Result<Prediction, PredictError>) -> Value {
    answer.map_or(json!([null, null]), |answer| json!([answer.class, answer.confidence()]))
}

#[test]
fn a_folder_is_answered_in_order_past_a_missing_file() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_many_photos(folder, 20);
    let (predictor, expected) = trained(folder, "--data=pets --image-size=8", "gone.png pets");
    let files = predictor.files([folder.join("gone.png"), folder.join("pets")]).unwrap();
    let (paths, answers): (Vec<_>, Vec<_>) =
        files.map(|(path, answer)| (path, as_json(answer))).unzip();
    assert_eq!((&paths[1], answers), (&folder.join("pets/cat/0.png"), expected));
    assert!(matches!(predictor.rows(["a"], [["1"]]), Err(PredictError::NeedsImage)));
}

#[test]
fn rows_are_read_by_the_names_of_their_columns() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let cells = |at: usize| {
        [["red", "blue", "green"][at % 3].to_owned(), format!("{}.5", at % 2 * 50 + at)]
    };
    let rows = String::from_iter(
        (0..60).map(|at| format!("{},{}\n", cells(at).join(","), ["a", "b"][at % 2])),
    );
    fs::write(folder.join("rows.csv"), format!("colour,size,label\n{rows}")).unwrap();
    let (predictor, expected) = trained(folder, "--data=rows.csv", "rows.csv");
    let endless = (0..).map(|at| cells(at % 60).into_iter().rev());
    let answers = predictor.rows(["size", "colour"], endless).unwrap().skip(960).take(60);
    assert_eq!(Vec::from_iter(answers.map(as_json)), expected);
    assert_eq!(
        predictor.rows(["size", "colour"], [vec!["", ""], vec![]]).unwrap().flatten().count(),
        2
    );
    let odd = [["20.5", "red"], ["many", "red"], ["90000", "red"]];
    let notes = predictor.rows(["size", "colour"], odd).unwrap().map(|row| row.unwrap().note);
    fs::write(folder.join("odd.csv"), "size,colour\n20.5,red\nmany,red\n90000,red\n").unwrap();
    let printed = events(&run(folder, "predict model odd.csv --json").out);
    assert_eq!(
        Value::from_iter(notes),
        Value::from_iter(printed.iter().map(|row| row["note"].clone()))
    );
    assert_eq!(
        Vec::from_iter(printed.iter().map(|row| row["note"].is_string())),
        [false, true, true]
    );

    let refused = Vec::from_iter(predictor.rows(["colour"], std::iter::repeat(["red"])).unwrap());
    assert!(
        matches!(&refused[..], [Err(error)] if error.to_string().contains("size")),
        "{refused:?}"
    );
}
