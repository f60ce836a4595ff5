//! A second opinion on every photo, which reveals the wrongly sorted ones.
//!
//! A model agrees with the labels that it was trained on, right or wrong. So each training photo is judged by a model
//! that has not seen it (cross-validation). That takes seconds on features; on pixels, only test photos are judged.

use std::{collections::BTreeMap, fs};

use ffp2p_files::atomic_file;
use ndarray::ArrayView1;
use serde::{Deserialize, Serialize};

use super::{
    error::{ProjectError, failed, refused},
    folder::Project,
};
use crate::{
    config::SpecArgsError,
    data::{Data, FileHash, Reading},
    model::Model,
    pool::Pool,
    sharing,
    spec::{SampleForm, Spec},
    train::{TrainOptions, train},
};

const FOLDS: u32 = 4;
const FILE: &str = "review.json";

/// The class that a model sees in a photo.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Guess {
    /// The name of the class.
    pub class: String,
    /// Its probability.
    pub probability: f32,
}

/// The guesses by photo, and the hash of the model that they belong to.
#[derive(Default, Deserialize, Serialize)]
struct Review {
    model: String,
    guesses: BTreeMap<String, Guess>,
}

impl Project {
    /// A guess for each photo, by its name. It is computed once for each model.
    ///
    /// # Errors
    /// If there is no model of photos, or they cannot be read.
    pub fn review(&self) -> Result<BTreeMap<String, Guess>, ProjectError> {
        let (model, path) = (self.model()?, self.path().join(FILE));
        if !model.spec.form.table.is_empty() {
            return refused(
                "only photos are reviewed; `ffp2p eval --worst` shows a table's mistakes",
            );
        }
        let hash = model.hash().to_string();
        let kept: Review =
            serde_json::from_slice(&fs::read(&path).unwrap_or_default()).unwrap_or_default();
        if kept.model == hash {
            return Ok(kept.guesses);
        }
        let data =
            sharing::read_for(&model.spec, &self.source(), Reading::default(), &mut |_, _| {})?;
        let by_content = guesses(&model, &data)?;
        let files = self.class_names().into_iter().flat_map(|class| self.files(&class));
        let named = files.filter_map(|(name, file)| {
            Some((name, by_content.get(blake3::hash(&fs::read(file).ok()?).as_bytes())?.clone()))
        });
        let review = Review { model: hash, guesses: named.collect() };
        atomic_file::replace(&path, &serde_json::to_vec(&review).unwrap_or_default())
            .map_err(failed(&path))?;
        Ok(review.guesses)
    }
}

fn guesses(model: &Model, data: &Data) -> Result<BTreeMap<FileHash, Guess>, ProjectError> {
    let pool = Pool::new(Pool::default_threads(1));
    let (train_files, test_files) = data.files().split_at(data.train_labels().len());
    if !SampleForm::of(data).has_samples_of(&model.spec.form) {
        return refused("the photos have another size than the model's; train again");
    }
    let answers = model.probabilities(data.test(1).0, &pool);
    let mut all: BTreeMap<_, _> = test_files
        .iter()
        .zip(answers.rows())
        .map(|(file, row)| (*file, best(model, row)))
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
        let run = Spec::builder().check(data.part(&of(false), 1)).map_err(SpecArgsError::Spec)?;
        let judge =
            train(&run, TrainOptions { threads: 1, ..TrainOptions::default() }, &mut |_: &_| ())?;
        let answers = judge.probabilities(data.part(&of(true), 1).train(1), &pool);
        all.extend(
            of(true)
                .into_iter()
                .zip(answers.rows())
                .map(|(it, row)| (train_files[it as usize], best(&judge, row))),
        );
    }
    Ok(all)
}

fn best(model: &Model, probabilities: ArrayView1<'_, f32>) -> Guess {
    let answer = model.prediction(probabilities.to_vec());
    Guess { probability: answer.probabilities[answer.label], class: answer.class }
}
