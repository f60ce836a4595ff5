//! Judges each photo by a model that has not seen it, or none of its contributor's.

use std::collections::{BTreeMap, BTreeSet};

use ndarray::ArrayView1;

use crate::{
    config::SpecArgsError,
    data::{Data, FileHash},
    model::Model,
    pool::Pool,
    project::{
        error::{ProjectError, refused},
        names::contributor_of,
    },
    spec::{SampleForm, Spec},
    train::{TrainOptions, train},
};

const FOLDS: u32 = 4;
/// With fewer contributors, leaving one out leaves too little to learn from.
const MIN_FOR_UNSEEN: usize = 3;
/// Models that are trained for it, at most. With more contributors, each leaves several out.
const MAX_FOLDS: usize = 6;

/// The id of the class that a model sees, and its probability.
pub(super) type Answer = (String, f32);

fn best(model: &Model, ids: &[String], probabilities: ArrayView1<'_, f32>) -> Answer {
    let answer = model.prediction(probabilities.to_vec());
    (ids.get(answer.label).cloned().unwrap_or_default(), answer.probabilities[answer.label])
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
    let answers = model.probabilities(data.test(1).0, &pool);
    let mut all: BTreeMap<_, _> = test_files
        .iter()
        .zip(answers.rows())
        .map(|(file, row)| (*file, best(model, model_ids, row)))
        .collect();
    if data.backbone().is_none() || train_files.len() < 2 * FOLDS as usize {
        return Ok(all);
    }
    // Each class is dealt out evenly.
    let (labels, mut order) = (data.train_labels(), (0..data.shape().train).collect::<Vec<_>>());
    order.sort_by_key(|sample| labels[*sample as usize]);
    for fold in 0..FOLDS {
        let of = |is_held_out: bool| -> Vec<u32> {
            (0..)
                .zip(&order)
                .filter(|(at, _)| (at % FOLDS == fold) == is_held_out)
                .map(|(_, it)| *it)
                .collect()
        };
        let judge = trained_on(data, &of(false))?;
        let answers = judge.probabilities(data.part(&of(true), 1).train(1), &pool);
        all.extend(
            of(true)
                .into_iter()
                .zip(answers.rows())
                .map(|(it, row)| (train_files[it as usize], best(&judge, data_ids, row))),
        );
    }
    Ok(all)
}

/// For each of these photos, the fold that holds all of its contributor's; `None` with too few contributors.
fn unseen_folds(photos: &[&str]) -> Option<Vec<usize>> {
    let owners: Vec<_> = photos.iter().map(|it| contributor_of(it)).collect();
    let mut all = owners.clone();
    all.sort_unstable();
    all.dedup();
    let fold = |owner| all.binary_search(owner).unwrap_or(0) % MAX_FOLDS;
    (all.len() >= MIN_FOR_UNSEEN).then(|| owners.iter().map(fold).collect())
}

/// Whether each photo is recognised by a model that saw none of its contributor's. `photos` has their names and hashes.
pub(super) fn judge_unseen(data: &Data, photos: &[(String, FileHash)]) -> BTreeMap<String, bool> {
    let names: Vec<_> = photos.iter().map(|it| it.0.as_str()).collect();
    let (mut all, pool) = (BTreeMap::new(), Pool::new(Pool::default_threads(1)));
    let Some(folds) = unseen_folds(&names).filter(|_| data.backbone().is_some()) else {
        return all;
    };
    for fold in 0..MAX_FOLDS {
        let held_out = || photos.iter().zip(&folds).filter(|it| *it.1 == fold).map(|it| it.0);
        let hidden: BTreeSet<_> = held_out().map(|it| it.1).collect();
        let is_seen = |sample: &u32| !hidden.contains(&data.files()[*sample as usize]);
        let seen: Vec<_> = (0..data.shape().train).filter(is_seen).collect();
        if hidden.is_empty() || seen.is_empty() {
            continue;
        }
        // The others may have too few photos to learn from; this contributor then gets no figure.
        let Ok(judge) = trained_on(data, &seen) else { continue };
        let answers = [data.train(1), data.test(1).0].map(|it| judge.probabilities(it, &pool));
        let labels = data.train_labels().iter().chain(data.test_labels());
        let is_right = answers
            .iter()
            .flat_map(|it| it.rows())
            .zip(labels)
            .map(|(row, label)| judge.prediction(row.to_vec()).label == usize::from(*label));
        let by_file: BTreeMap<_, _> = data.files().iter().zip(is_right).collect();
        all.extend(held_out().filter_map(|(name, file)| Some((name.clone(), *by_file.get(file)?))));
    }
    all
}
