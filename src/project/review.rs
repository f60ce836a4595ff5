//! A second opinion on every photo, which reveals the wrongly sorted ones.
//!
//! A model agrees with the labels that it was trained on, right or wrong. So each training photo is judged by a model
//! that has not seen it (cross-validation). That takes seconds on features; on pixels, only test photos are judged.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use super::{
    ProjectError, failed, folder::Project, names::contributor_of, refused, trained::Trained,
};
use crate::{
    data::{Data, FileHash, folds},
    env::Env,
    events::{EventSink, Stage, progress::Progress},
    model::{Explanation, Model, Prediction},
    spec::SampleForm,
    train::prepare::cross_validation::{CrossValidation, judge_folds},
};

const REVIEW_FILE: &str = "review.json";

const DIVIDED_SERIES: &str = "an earlier version tested each frame of a series on its own, so the accuracy may be too high (train again)";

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
    /// Whether a photo is recognised by a model that saw none of its contributor's.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    unseen: BTreeMap<String, bool>,
    /// False up to version 0.3.0, whose folds divided series.
    #[serde(default)]
    keeps_groups: bool,
    /// Why its accuracy may still be too high.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

/// The score of each training, so that a user sees whether a change has helped.
const HISTORY_FILE: &str = "history.json";

/// A further entry replaces the oldest.
const MAX_TRAININGS: usize = 50;

/// The review of one model.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct PastScore {
    /// The hash of the model.
    pub(crate) model: String,
    /// The photos that it got right, and all that were judged.
    pub(crate) right: usize,
    pub(crate) of: usize,
}

impl PastScore {
    pub(crate) fn percent(&self) -> f64 {
        100.0 * self.right as f64 / self.of.max(1) as f64
    }
}

/// With fewer contributors, leaving one out leaves too little to learn from.
const MIN_FOR_UNSEEN: usize = 3;
/// Models that are trained without some contributors, at most. With more contributors, each leaves several out.
const MAX_FOLDS: usize = 6;

/// The class that a model sees in a photo.
#[derive(Clone)]
struct Answer {
    class_id: String,
    probability: f32,
}

fn answer(ids: &[String], prediction: &Prediction) -> Answer {
    let class_id = ids.get(prediction.label).cloned().unwrap_or_default();
    Answer { class_id, probability: prediction.confidence() }
}

#[derive(Default)]
struct Judged {
    answers: BTreeMap<FileHash, Answer>,
    warning: Option<String>,
}

/// The model and the data each have their own order of class ids.
fn cross_validate(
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
fn leave_contributors_out(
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

impl Project {
    /// A guess for each photo that the model was trained or tested on, by its name. It is computed once for each model,
    /// and is empty if the project changed before that.
    ///
    /// # Errors
    /// If there is no model of photos, or they cannot be read.
    pub fn review(&self) -> Result<BTreeMap<String, Guess>, ProjectError> {
        self.review_with_progress(&mut |_: &_| ())
    }

    pub(crate) fn review_with_progress(
        &self,
        sink: &mut dyn EventSink,
    ) -> Result<BTreeMap<String, Guess>, ProjectError> {
        let trained = self.trained()?;
        if !trained.model().spec.form.table.is_empty() {
            return refused(
                "only photos are reviewed; `ffp2p eval --worst` shows a table's mistakes",
            );
        }
        let review = match self.kept_review(trained.model()) {
            Some(kept) => kept,
            None if trained.is_changed() => Review::default(),
            None => self.compute_review(&trained, sink)?,
        };

        let names = trained.names();
        let ids = trained.class_ids();
        let named = trained.photos().filter_map(|(photo, truth)| {
            let Guess { class, probability, .. } = review.guesses.get(photo)?;
            // Version 0.2.0 noted the class's name.
            let label =
                [ids, &names].iter().find_map(|all| all.iter().position(|name| name == class))?;
            let class = names.get(label)?.clone();
            Some((photo.clone(), Guess { class, probability: *probability, label, truth }))
        });
        Ok(named.collect())
    }

    /// After [`Project::review`]: which photos a model knows without their contributor. Empty with fewer than three contributors.
    pub(super) fn unseen_review(&self) -> Result<BTreeMap<String, bool>, ProjectError> {
        Ok(self.kept_review(&self.model()?).unwrap_or_default().unseen)
    }

    /// After [`Project::review`]: why its accuracy may be too high.
    pub(crate) fn review_warning(&self, model: &Model) -> Option<String> {
        let review = self.kept_review(model)?;
        if !review.keeps_groups && review.guesses.keys().any(|photo| photo.contains("frame")) {
            return Some(DIVIDED_SERIES.to_owned());
        }
        review.warning
    }

    /// After [`Project::review`]: the photos that it has judged.
    pub(crate) fn reviewed_photos(&self) -> Option<Vec<String>> {
        Some(self.kept_review(&self.model().ok()?)?.guesses.into_keys().collect())
    }

    /// For each photo of the review, whether a model on features gets it right.
    pub(super) fn quick_results(&self) -> Option<BTreeMap<String, bool>> {
        self.model().ok()?.spec.form.backbone()?;
        let guesses = self.review().ok().filter(|guesses| !guesses.is_empty())?;
        Some(
            guesses.into_iter().map(|(photo, guess)| (photo, guess.label == guess.truth)).collect(),
        )
    }

    /// The share of the review's photos that a model on features gets right.
    pub(crate) fn quick_accuracy(&self) -> Option<f64> {
        let results = self.quick_results()?;
        Some(results.values().filter(|is_right| **is_right).count() as f64 / results.len() as f64)
    }

    fn kept_review(&self, model: &Model) -> Option<Review> {
        self.review_of(&model.hash().to_string())
    }

    fn review_of(&self, model: &str) -> Option<Review> {
        let kept: Review =
            serde_json::from_slice(&fs::read(self.path().join(REVIEW_FILE)).ok()?).ok()?;
        (kept.model == model).then_some(kept)
    }

    /// After [`Project::review`]: the id of the class that the model with this hash sees in each photo.
    /// This does not read the model.
    pub(crate) fn guessed_classes(&self, model: &str) -> BTreeMap<String, String> {
        let guesses = self.review_of(model).unwrap_or_default().guesses;
        guesses.into_iter().map(|(photo, guess)| (photo, guess.class)).collect()
    }

    /// The name and the hash of each photo.
    fn hashed_photos(&self) -> Vec<(String, FileHash)> {
        self.marks().iter().flat_map(|class| self.hashed_photos_in(&class.folder)).collect()
    }

    pub(super) fn hashed_photos_in(&self, folder: &str) -> Vec<(String, FileHash)> {
        self.files(folder)
            .into_iter()
            .filter_map(|(name, file)| {
                Some((name, *blake3::hash(&fs::read(file).ok()?).as_bytes()))
            })
            .collect()
    }

    /// The training photos that are most like the explained one, as far as they can be read. Only a quick model can tell.
    pub(crate) fn nearest_photos(&self, model: &Model, explanation: &Explanation) -> Vec<String> {
        let Some(spec) = model.quick_spec() else { return Vec::new() };
        let Ok(data) = self.read_for(&spec) else { return Vec::new() };

        let photos = self.hashed_photos();
        let names =
            explanation.nearest(&data, Explanation::NEAREST).into_iter().filter_map(|sample| {
                let file = data.files().get(sample)?;
                photos.iter().find(|(_, hash)| hash == file).map(|(name, _)| name.clone())
            });
        names.collect()
    }

    /// On features, a review lists every photo.
    pub(super) fn has_review_of_other_photos(&self, model: &Model) -> bool {
        if model.spec.form.backbone().is_none() {
            return false;
        }
        let photos: BTreeSet<_> =
            self.classes().into_iter().flat_map(|class| class.photos).collect();
        self.kept_review(model).is_some_and(|kept| !kept.guesses.keys().eq(&photos))
    }

    fn compute_review(
        &self,
        trained: &Trained,
        sink: &mut dyn EventSink,
    ) -> Result<Review, ProjectError> {
        let env = Env::process();
        let progress = Progress::new(env, sink);
        // The environment of the process is never interrupted.
        _ = progress.begin(Stage::Review);

        let model = trained.model();
        let marks = self.marks();
        let path = self.path().join(REVIEW_FILE);
        let data = self.read_for(&model.spec)?;
        let mut ids = Vec::new();
        for folder in data.names().iter() {
            let mark = marks.iter().find(|mark| mark.folder == *folder);
            ids.push(mark.map(|mark| mark.id.clone()).unwrap_or_default());
        }

        let Judged { answers, warning } = progress
            .with_sink(|sink| cross_validate(env, model, trained.class_ids(), &data, &ids, sink))?;
        let photos = self.hashed_photos();
        let guesses = photos.iter().filter_map(|(name, file)| {
            let Answer { class_id: class, probability } = answers.get(file)?.clone();
            Some((name.clone(), Guess { class, probability, label: 0, truth: 0 }))
        });
        let guesses = guesses.collect();
        let unseen = progress.with_sink(|sink| leave_contributors_out(env, &data, &photos, sink));

        let model = model.hash().to_string();
        let review = Review { model, guesses, unseen, keeps_groups: true, warning };
        if trained.is_changed() || marks != self.marks() {
            return refused("the project changed while its photos were checked; try again");
        }
        atomic_file::replace(&path, &serde_json::to_vec(&review).unwrap_or_default())
            .map_err(failed(&path))?;

        let right = trained
            .photos()
            .filter(|(photo, label)| {
                review.guesses.get(*photo).map(|guess| &guess.class)
                    == trained.class_ids().get(*label)
            })
            .count();
        self.add_to_history(PastScore {
            model: review.model.clone(),
            right,
            of: review.guesses.len(),
        });
        Ok(review)
    }

    pub(super) fn forget_review(&self) {
        // There may be none.
        let _ = fs::remove_file(self.path().join(REVIEW_FILE));
    }

    /// The scores of its trainings, the oldest first.
    pub(crate) fn history(&self) -> Vec<PastScore> {
        serde_json::from_slice(&fs::read(self.path().join(HISTORY_FILE)).unwrap_or_default())
            .unwrap_or_default()
    }

    fn add_to_history(&self, score: PastScore) {
        let mut all = self.history();
        all.pop_if(|last| last.model == score.model);
        all.push(score);
        let kept = &all[all.len().saturating_sub(MAX_TRAININGS)..];
        let json = serde_json::json!(kept).to_string();
        if let Err(error) = atomic_file::replace(&self.path().join(HISTORY_FILE), json.as_bytes()) {
            tracing::warn!(%error, "the score of this training is not kept");
        }
    }
}
