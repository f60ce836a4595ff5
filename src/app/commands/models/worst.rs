//! `eval --worst`: the mistakes of a model, the surest first, so that wrong labels come to the top.

use std::collections::BTreeSet;

use crate::{
    app::{commands::shared::error::CommandError, view},
    data::{Data, Reading, counted, memory},
    env::Env,
    events::EventSink,
    model::{
        Model, WrongAnswer,
        report::mistakes::{NamedMistake, PhotoPaths, TableRow},
    },
    train::prepare::{
        Compute, DataRequest,
        cross_validation::{CrossValidation, JudgedPhoto, judge_folds},
        fine_tuning::features_beside,
        samples_of, surviving_changes,
    },
};

/// The mistakes on the test samples of `data`, in their order.
pub(super) fn on_test_samples(
    mistakes: &[WrongAnswer],
    data: &Data,
    names: &[String],
    paths: &PhotoPaths,
) -> Vec<NamedMistake> {
    let named = mistakes.iter().map(|mistake| {
        let label = names[usize::from(mistake.label)].clone();
        let sample = mistake.sample as usize;
        NamedMistake {
            path: paths.of_test_sample(data, sample, &["test", &label]),
            label,
            answer: names[usize::from(mistake.taken_for)].clone(),
            confidence: mistake.probability,
            split: "test",
            sample: Some(mistake.sample),
            row: TableRow::of_test_sample(data, sample),
        }
    });
    named.collect()
}

/// The photos of the source that `tested` lacks, as far as a model that has not seen them disputes their labels.
pub(super) fn on_training_photos(
    request: &DataRequest,
    model: &Model,
    tested: &Data,
    paths: &PhotoPaths,
    mut sink: impl EventSink,
) -> Result<Vec<NamedMistake>, CommandError> {
    let tested: BTreeSet<_> = tested.files().iter().skip(tested.train_split().count()).collect();
    if paths.are_all_among(&tested) {
        return Ok(Vec::new());
    }

    let env = Env::process();
    let request = request.with_reading(Reading { test_only: false, ..request.reading.clone() });
    let spec = &model.spec;
    let mut work = Compute::for_spec(env, spec, &mut sink);
    let source = &request.source;
    let data = match (spec.form.backbone(), spec.form.frame()) {
        (Some(_), _) => surviving_changes(&mut work, source, |work| samples_of(work, spec, &request))?,
        (None, Some(_)) => {
            surviving_changes(&mut work, source, |work| features_beside(work, spec, &request, None))?
        }
        (None, None) => return Err(CommandError::Usage(
            "training photos are evaluated only for quick and tuned models, and this one reads pixels"
                .to_owned(),
        )),
    };
    drop(work);

    let Some(CrossValidation { data, folds, warning }) = CrossValidation::new(&data) else {
        return Ok(Vec::new());
    };
    // The answers of all photos are held, each with its features and a probability for every class.
    let photo_bytes = data.shape().values() + 2 * size_of::<f32>() * data.shape().classes;
    memory::require(data.sample_count() as u64 * photo_bytes as u64)
        .map_err(|error| CommandError::Failed(error.to_string()))?;
    let mut judged = Vec::new();
    for fold in judge_folds::<CommandError>(env, &data, &folds, &mut sink) {
        judged.extend(fold?);
    }
    // Clears the progress before the notes.
    drop(sink);
    if let Some(warning) = &warning {
        view::remark(warning);
    }

    judged.retain(|photo| !tested.contains(&photo.file));
    let all = judged.len();
    judged.retain(|photo| photo.label != photo.prediction.label);
    if all > 0 {
        view::remark(&format!(
            "the list also has {} of {}, each classified by a quick model that had not seen it",
            judged.len(),
            counted(all, "training photo")
        ));
    }

    let named = judged.into_iter().map(|JudgedPhoto { file, label, prediction }| {
        let label: &String = &data.names()[label];
        NamedMistake {
            path: paths.find(&file, &["train", label]).unwrap_or_default().to_owned(),
            label: label.clone(),
            confidence: prediction.confidence(),
            answer: prediction.class,
            split: "train",
            sample: None,
            row: TableRow::default(),
        }
    });
    Ok(named.collect())
}
