//! A model's answers for the host's page and for guests.

use std::fs;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use super::{
    PageError,
    error::{failed, refused},
    session::Session,
};
use crate::{
    backbone::FeaturesError,
    data::PredictionInput,
    model::{Model, PredictError, Prediction, UNLIKE},
    project::Project,
    system::pool::Pool,
};

/// What errors call the body of a request.
const NAME: &str = "this file";

fn unusable(error: PredictError) -> PageError {
    PageError::Usage(error.to_string())
}

fn in_json(model: &Model, prediction: &Prediction, note: Option<&str>) -> Value {
    let classes = model.spec.form.names(model.spec.network.classes);
    json!({ "classes": classes, "probabilities": prediction.probabilities, "note": note })
}

fn photo_in_json(model: &Model, prediction: &Prediction) -> Value {
    in_json(model, prediction, prediction.is_out_of_distribution.then_some(UNLIKE))
}

pub(super) fn for_photo(model: &Model, file: &[u8]) -> Result<Value, PageError> {
    Ok(photo_in_json(model, &model.predict_encoded(NAME, file).map_err(unusable)?))
}

/// Also sorts the photo into the folders of an upload.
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

/// `table` has one row.
pub(super) fn for_row(session: &Session, model: &Model, table: &[u8]) -> Result<Value, PageError> {
    let folder = tempfile::tempdir_in(session.scratch()).map_err(failed)?;
    let file = folder.path().join("row.csv");
    fs::write(&file, table).map_err(failed)?;
    let mut first = None;
    let answered = PredictionInput::open(&file, &model.spec.form.table, &model.spec.hints())?
        .each_block(|block| {
            if first.is_none() && block.samples().count() > 0 {
                first = Some(model.answer_block(block, &Pool::new(1))?);
            }
            Ok::<_, FeaturesError>(())
        });
    answered.map_err(|error| unusable(error.into()))?;
    let Some(first) = first else { return refused("fill in a field") };
    Ok(in_json(
        model,
        &model.prediction(first.probabilities.row(0).to_vec()),
        first.notes[0].as_deref(),
    ))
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
