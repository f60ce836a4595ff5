//! Cross-validation: each photo is classified by a model that has not seen it, or none of its contributor's.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    data::{Data, FileHash, folds},
    env::Env,
    events::EventSink,
    model::{Model, Prediction},
    project::{
        error::{ProjectError, refused},
        names::contributor_of,
    },
    spec::SampleForm,
    system::pool::Pool,
    train::pipeline::cross_validation::{CrossValidation, judge_folds},
};

/// With fewer contributors, leaving one out leaves too little to learn from.
const MIN_FOR_UNSEEN: usize = 3;
/// Models that are trained without some contributors, at most. With more contributors, each leaves several out.
const MAX_FOLDS: usize = 6;

/// The class that a model sees in a photo.
#[derive(Clone)]
pub(super) struct Answer {
    pub(super) class_id: String,
    pub(super) probability: f32,
}

fn answer(ids: &[String], prediction: &Prediction) -> Answer {
    let class_id = ids.get(prediction.label).cloned().unwrap_or_default();
    Answer { class_id, probability: prediction.confidence() }
}

#[derive(Default)]
pub(super) struct Judged {
    pub(super) answers: BTreeMap<FileHash, Answer>,
    pub(super) warning: Option<String>,
}

/// The model and the data each have their own order of class ids.
pub(super) fn cross_validate(
    env: &Env,
    model: &Model,
    model_ids: &[String],
    data: &Data,
    data_ids: &[String],
    sink: &mut dyn EventSink,
) -> Result<Judged, ProjectError> {
    let pool = env.pool();
    let (_, test_files) = data.files().split_at(data.train_split().count());
    if !SampleForm::of(data).has_samples_of(&model.spec.form) {
        return refused("the photos have another size than the model's; train again");
    }

    let answers = model.test_probabilities(env, data, &pool)?;
    let mut all: BTreeMap<_, _> = test_files
        .iter()
        .zip(answers.rows())
        .map(|(file, row)| (*file, answer(model_ids, &model.prediction(row.to_vec()))))
        .collect();

    let mut warning = data.fold_warning().map(ToString::to_string);
    if let Some(found) = CrossValidation::new(data) {
        for fold in judge_folds::<ProjectError>(env, &found.data, &found.folds, sink) {
            all.extend(
                fold?.iter().map(|judged| (judged.file, answer(data_ids, &judged.prediction))),
            );
        }
        warning = warning.or(found.warning);
    }
    Ok(Judged { answers: all, warning })
}

/// Whether each photo is recognised by a model that saw none of its contributor's. `photos` has their names and hashes.
pub(super) fn leave_contributors_out(
    env: &Env,
    data: &Data,
    photos: &[(String, FileHash)],
    sink: &mut dyn EventSink,
) -> BTreeMap<String, bool> {
    let owners: BTreeSet<_> = photos.iter().map(|(name, _)| contributor_of(name)).collect();
    if owners.len() < MIN_FOR_UNSEEN || data.backbone().is_none() {
        return BTreeMap::new();
    }

    let numbers: BTreeMap<_, u32> = owners.into_iter().zip(0..).collect();
    let owner_of: BTreeMap<_, _> =
        photos.iter().map(|(name, file)| (file, numbers[&contributor_of(name)])).collect();
    let data = data.with_all_for_training();
    let groups: Vec<u32> =
        data.files().iter().map(|file| owner_of.get(file).copied().unwrap_or(0)).collect();

    let mut is_right = BTreeMap::new();
    for fold in judge_folds::<ProjectError>(
        env,
        &data,
        &Vec::from_iter(folds(data.train_split().labels(), &groups, MAX_FOLDS)),
        sink,
    ) {
        // The others may have too few photos to learn from; this contributor then gets no figure.
        for judged in fold.unwrap_or_default() {
            is_right.insert(judged.file, judged.prediction.label == judged.label);
        }
    }
    photos.iter().filter_map(|(name, file)| Some((name.clone(), *is_right.get(file)?))).collect()
}
