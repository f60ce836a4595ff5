//! Cross-validation: each photo is classified by a model that has not seen it, or none of its contributor's.

use std::collections::{BTreeMap, BTreeSet};

use ndarray::ArrayView1;

use crate::{
    data::{Data, FileHash, Fold, folds},
    model::Model,
    project::{
        error::{ProjectError, refused},
        names::contributor_of,
    },
    spec::{SampleForm, Spec},
    system::pool::Pool,
    train::{TrainOptions, config::SpecArgsError, train},
};

const FOLDS: usize = 4;
/// With fewer contributors, leaving one out leaves too little to learn from.
const MIN_FOR_UNSEEN: usize = 3;
/// Models that are trained for it, at most. With more contributors, each leaves several out.
const MAX_FOLDS: usize = 6;

/// The class that a model sees in a photo.
#[derive(Clone)]
pub(super) struct Answer {
    pub(super) class_id: String,
    pub(super) probability: f32,
}

fn best(model: &Model, ids: &[String], probabilities: ArrayView1<'_, f32>) -> Answer {
    let answer = model.prediction(probabilities.to_vec());
    let class_id = ids.get(answer.label).cloned().unwrap_or_default();
    Answer { class_id, probability: answer.probabilities[answer.label] }
}

fn trained_on(data: &Data, samples: &[u32]) -> Result<Model, ProjectError> {
    let run = Spec::builder().check(data.part(samples, 1)).map_err(SpecArgsError::Spec)?;
    Ok(train(&run, TrainOptions { threads: 1, ..TrainOptions::default() }, &mut |_: &_| ())?)
}

/// The model and the data each have their own order of class ids.
pub(super) fn cross_validate(
    model: &Model,
    model_ids: &[String],
    data: &Data,
    data_ids: &[String],
) -> Result<BTreeMap<FileHash, Answer>, ProjectError> {
    let pool = Pool::new(Pool::default_threads(1));
    let (train_files, test_files) = data.files().split_at(data.train_labels().len());
    if !SampleForm::of(data).has_samples_of(&model.spec.form) {
        return refused("the photos have another size than the model's; train again");
    }
    let (test_samples, _) = data.test(1);
    let answers = model.probabilities(test_samples, &pool);
    let mut all: BTreeMap<_, _> = test_files
        .iter()
        .zip(answers.rows())
        .map(|(file, row)| (*file, best(model, model_ids, row)))
        .collect();
    if data.backbone().is_none() || train_files.len() < 2 * FOLDS {
        return Ok(all);
    }
    // The model may have met a held-out photo's series, or the photo itself in an earlier training.
    let data = if data.is_held_out() { data.with_all_for_training() } else { data.clone() };
    let folds = data.folds(FOLDS);
    for Fold { learnt, held_out } in folds.iter().filter(|fold| !fold.learnt.is_empty()) {
        let fold_model = trained_on(&data, learnt)?;
        let answers = fold_model.probabilities(data.part(held_out, 1).train(1), &pool);
        for (sample, row) in held_out.iter().zip(answers.rows()) {
            all.insert(data.files()[*sample as usize], best(&fold_model, data_ids, row));
        }
    }
    Ok(all)
}

/// Whether each photo is recognised by a model that saw none of its contributor's. `photos` has their names and hashes.
pub(super) fn leave_contributors_out(
    data: &Data,
    photos: &[(String, FileHash)],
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
    let pool = Pool::new(Pool::default_threads(1));
    let mut is_right = BTreeMap::new();
    for Fold { learnt, held_out } in folds(data.train_labels(), &groups, MAX_FOLDS) {
        // The others may have too few photos to learn from; this contributor then gets no figure.
        let Some(Ok(fold_model)) = (!learnt.is_empty()).then(|| trained_on(&data, &learnt)) else {
            continue;
        };
        let answers = fold_model.probabilities(data.part(&held_out, 1).train(1), &pool);
        for (sample, row) in held_out.iter().map(|sample| *sample as usize).zip(answers.rows()) {
            let label = usize::from(data.train_labels()[sample]);
            is_right
                .insert(data.files()[sample], fold_model.prediction(row.to_vec()).label == label);
        }
    }
    photos.iter().filter_map(|(name, file)| Some((name.clone(), *is_right.get(file)?))).collect()
}
