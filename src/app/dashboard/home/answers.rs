//! A model's answers for the host's page and for guests.

use std::{collections::BTreeMap, fs, path::PathBuf};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    PageError,
    error::{failed, refused},
    session::Session,
};
use crate::{
    backbone::FeaturesError,
    data::{PredictionInput, PredictionRecord},
    env::Env,
    model::{AnswerForm, Model, Outputs, PredictError, Prediction, UNLIKE},
    project::Project,
    system::pool::Pool,
    text::shown_path,
};

/// What errors call the body of a request.
const NAME: &str = "this file";
/// How many of a table's answers the page lists. The CSV file has all.
const SHOWN_ROWS: usize = 100;

fn unusable(error: PredictError) -> PageError {
    PageError::Usage(error.to_string())
}

fn in_json(model: &Model, outputs: Outputs<'_>, note: Option<&str>) -> Value {
    let form = AnswerForm::new(&model.spec, None);
    let mut all = json!({ "answer": form.to_json(outputs), "note": note });
    // The output for a number is no probability.
    if form.target().as_number().is_none() {
        all["classes"] = json!(form.names());
        all["probabilities"] = json!(outputs.row.to_vec());
    }
    all
}

fn photo_in_json(model: &Model, prediction: &Prediction) -> Value {
    in_json(model, prediction.into(), prediction.is_out_of_distribution.then_some(UNLIKE))
}

pub(super) fn for_photo(model: &Model, file: &[u8]) -> Result<Value, PageError> {
    Ok(photo_in_json(model, &model.predict_encoded(NAME, file).map_err(unusable)?))
}

/// Answers for a photo, and sorts it into the folders of an upload.
pub(super) fn for_sorted_photo(
    session: &Session,
    model: &Model,
    upload: &str,
    path: &str,
    file: &[u8],
) -> Result<Value, PageError> {
    let upload = session.upload(upload)?;
    let prediction = model.predict_encoded(NAME, file).map_err(unusable)?;
    let mut answer = photo_in_json(model, &prediction);
    answer["is_unsure"] = upload.sort(model, path, file, &prediction)?.into();
    Ok(answer)
}

/// Writes a table to a temporary file, because the readers need one. The file lasts as long as its folder.
fn as_file(session: &Session, table: &[u8]) -> Result<(TempDir, PathBuf), PageError> {
    let folder = tempfile::tempdir_in(session.scratch()).map_err(failed)?;
    let file = folder.path().join("row.csv");
    fs::write(&file, table).map_err(failed)?;
    Ok((folder, file))
}

/// Answers for a row that was typed, which is a JSON object with a text for each column.
pub(super) fn for_cells(model: &Model, row: &[u8]) -> Result<Value, PageError> {
    let Ok(row) = serde_json::from_slice::<BTreeMap<String, String>>(row) else {
        return refused("a row is a JSON object with a text for each column");
    };
    let (names, cells): (Vec<_>, Vec<_>) = row.into_iter().unzip();
    let hints = model.spec.hints();
    first_row(model, &PredictionInput::from_rows(&names, &[cells], &model.spec.form.table, &hints)?)
}

/// Answers for the first row of a file.
pub(super) fn for_row(session: &Session, model: &Model, table: &[u8]) -> Result<Value, PageError> {
    let (_folder, file) = as_file(session, table)?;
    first_row(model, &PredictionInput::open(&file, &model.spec.form.table, &model.spec.hints())?)
}

fn first_row(model: &Model, table: &PredictionInput<'_>) -> Result<Value, PageError> {
    let mut first = None;
    let answered = table.each_block(|block| {
        if first.is_none() && block.samples().count() > 0 {
            first = Some(model.answer_block(Env::process(), block, &Pool::new(1))?);
        }
        Ok::<_, FeaturesError>(())
    });
    answered.map_err(|error| unusable(error.into()))?;

    let Some(first) = first else { return refused("fill in a field") };
    Ok(in_json(model, first.outputs(0), first.notes[0].in_words().as_deref()))
}

/// The table with its answers, as `predict --out` writes it, and the first of them in words.
pub(super) fn for_table(
    session: &Session,
    model: &Model,
    table: &[u8],
) -> Result<Value, PageError> {
    let (_folder, file) = as_file(session, table)?;
    let hints = model.spec.hints();
    // The user has never seen the name of the copy.
    let input = PredictionInput::open(&file, &model.spec.form.table, &hints)
        .map_err(|error| PageError::Usage(error.to_string().replace(&shown_path(&file), NAME)))?;

    let form = AnswerForm::new(&model.spec, None).for_table(&input)?;
    let columns = form.columns();
    let pool = Pool::new(Pool::default_threads(1));
    let mut csv = input.answered_header(&columns);
    let mut shown = Vec::new();
    let answered = input.each_block(|block| {
        let found = model.answer_block(Env::process(), block, &pool)?;
        for PredictionRecord { line, sample, .. } in block.records().take(SHOWN_ROWS - shown.len()) {
            shown.push(match sample {
                Ok(row) => json!({ "line": line, "words": form.in_words(found.outputs(row)), "note": found.notes[row].in_words() }),
                Err(reason) => json!({ "line": line, "words": null, "note": reason }),
            });
        }
        let cells = found.all().map(|row| form.cells(row, input.has_decimal_commas()));
        csv.extend(block.answered(columns.len(), cells));
        Ok::<_, FeaturesError>(())
    });
    answered.map_err(|error| unusable(error.into()))?;

    Ok(
        json!({ "count": input.count(), "rows": shown, "remarks": input.remarks(), "csv": String::from_utf8_lossy(&csv) }),
    )
}

/// The picture of the parts that counted, as an address, and the project's most similar photos.
pub(super) fn reasons(project: &Project, model: &Model, file: &[u8]) -> Result<Value, PageError> {
    let pool = Pool::new(Pool::default_threads(1));
    let explanation = model.explain(NAME, file, &pool).map_err(unusable)?;
    let picture = STANDARD.encode(explanation.picture().map_err(failed)?);
    Ok(json!({
        "picture": format!("data:image/png;base64,{picture}"), "caption": explanation.caption(),
        "class": explanation.prediction().class,
        "nearest": project.nearest_photos(model, &explanation),
    }))
}
