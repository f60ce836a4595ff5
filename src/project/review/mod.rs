//! A second opinion on every photo, which reveals the wrongly sorted ones.
//!
//! A model agrees with the labels that it was trained on, right or wrong. So each training photo is judged by a model
//! that has not seen it (cross-validation). That takes seconds on features; on pixels, only test photos are judged.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use ffp2p_files::atomic_file;
use ndarray::ArrayView1;
use serde::{Deserialize, Serialize};

use super::{
    error::{ProjectError, failed, refused},
    folder::Project,
    trained::Trained,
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
    /// The model's label for that class.
    #[serde(default)]
    pub label: usize,
    /// The label of the class that the photo was in when the model was trained.
    #[serde(default)]
    pub truth: usize,
}

/// The guesses by photo, with ids for classes, and the hash of the model that they belong to.
#[derive(Default, Deserialize, Serialize)]
struct Review {
    model: String,
    guesses: BTreeMap<String, Guess>,
}

impl Project {
    /// A guess for each photo that the model was trained or tested on, by its name. It is computed once for each model,
    /// and is empty if the project changed before that.
    ///
    /// # Errors
    /// If there is no model of photos, or they cannot be read.
    pub fn review(&self) -> Result<BTreeMap<String, Guess>, ProjectError> {
        let trained = self.trained()?;
        if !trained.model().spec.form.table.is_empty() {
            return refused(
                "only photos are reviewed; `ffp2p eval --worst` shows a table's mistakes",
            );
        }
        let review = match self.kept_review(trained.model()) {
            Some(kept) => kept,
            None if trained.is_changed() => Review::default(),
            None => self.compute_review(&trained)?,
        };
        let (names, ids) = (trained.names(), trained.class_ids());
        let named = trained.photos().filter_map(|(photo, truth)| {
            let Guess { class, probability, .. } = review.guesses.get(photo)?;
            // Version 0.2.0 noted the class's name.
            let label =
                [ids, &names].iter().find_map(|all| all.iter().position(|it| it == class))?;
            let class = names.get(label)?.clone();
            Some((photo.clone(), Guess { class, probability: *probability, label, truth }))
        });
        Ok(named.collect())
    }

    /// The share of the review's photos that a model on features gets right.
    pub(crate) fn quick_accuracy(&self) -> Option<f64> {
        self.model().ok()?.spec.form.backbone()?;
        let guesses = self.review().ok().filter(|it| !it.is_empty())?;
        Some(
            guesses.values().filter(|it| it.label == it.truth).count() as f64
                / guesses.len() as f64,
        )
    }

    fn kept_review(&self, model: &Model) -> Option<Review> {
        let kept: Review = serde_json::from_slice(&fs::read(self.path().join(FILE)).ok()?).ok()?;
        Some(kept).filter(|it| it.model == model.hash().to_string())
    }

    /// On features, a review lists every photo.
    pub(super) fn has_review_of_other_photos(&self, model: &Model) -> bool {
        let photos: BTreeSet<_> = self.classes().into_iter().flat_map(|it| it.photos).collect();
        let kept = model.spec.form.backbone().and_then(|_| self.kept_review(model));
        kept.is_some_and(|kept| !kept.guesses.keys().eq(&photos))
    }

    fn compute_review(&self, trained: &Trained) -> Result<Review, ProjectError> {
        let (model, marks, path) = (trained.model(), self.marks(), self.path().join(FILE));
        let data =
            sharing::read_for(&model.spec, &self.source(), Reading::default(), &mut |_, _| {})?;
        let id =
            |folder: &String| marks.iter().find(|it| it.folder == *folder).map(|it| it.id.clone());
        let ids: Vec<_> = data.names().iter().map(|it| id(it).unwrap_or_default()).collect();
        let by_content = guesses(model, trained.class_ids(), &data, &ids)?;
        let files = marks.iter().flat_map(|class| self.files(&class.folder));
        let named = files.filter_map(|(name, file)| {
            Some((name, by_content.get(blake3::hash(&fs::read(file).ok()?).as_bytes())?.clone()))
        });
        let review = Review { model: model.hash().to_string(), guesses: named.collect() };
        if trained.is_changed() || marks != self.marks() {
            return refused("the project changed while its photos were checked; try again");
        }
        atomic_file::replace(&path, &serde_json::to_vec(&review).unwrap_or_default())
            .map_err(failed(&path))?;
        Ok(review)
    }

    pub(super) fn forget_review(&self) {
        // There may be none.
        let _ = fs::remove_file(self.path().join(FILE));
    }
}

/// The model and the data each have their own order of class ids.
fn guesses(
    model: &Model,
    model_ids: &[String],
    data: &Data,
    data_ids: &[String],
) -> Result<BTreeMap<FileHash, Guess>, ProjectError> {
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
        let run = Spec::builder().check(data.part(&of(false), 1)).map_err(SpecArgsError::Spec)?;
        let judge =
            train(&run, TrainOptions { threads: 1, ..TrainOptions::default() }, &mut |_: &_| ())?;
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

fn best(model: &Model, ids: &[String], probabilities: ArrayView1<'_, f32>) -> Guess {
    let answer = model.prediction(probabilities.to_vec());
    let class = ids.get(answer.label).cloned().unwrap_or_default();
    Guess { probability: answer.probabilities[answer.label], class, label: 0, truth: 0 }
}
