//! Trains the quick model before a tuning, and holds out the photos on which the two are compared.

use std::{
    cell::Cell,
    sync::atomic::{AtomicUsize, Ordering},
};

use crate::{
    backbone::{FeaturesError, blob_of},
    cache::models::keep_model,
    data::{BYTE_CLASSES, BackboneId, Baseline, Data, Fold, counted, folds, label::class_sizes},
    events::{Stage, notes::note},
    ff::Inline,
    model::{Fit, HeldOut, Model, leaves_choice_open},
    spec::{Run, Spec},
    system::pool::Pool,
    train::{
        config::SpecArgsError,
        pipeline::{
            cross_validation,
            preparation::Pipeline,
            trial::{TrainingFold, fit_network},
            unseen::record_seen,
        },
    },
};

/// One photo in this many is held out, until there are enough.
const FOLDS: usize = 8;
const ENOUGH_PHOTOS: usize = 300;

/// More than 256 classes get more in proportion, up to this many: a checkpoint holds their scores for every class.
const MAX_PHOTOS: usize = 2000;

/// The folds that are tried.
const MAX_CANDIDATES: usize = 320;

/// The quick run, and what came of its trial. Only the id of its data depends on the test photos.
pub(in crate::train::pipeline) struct QuickModel {
    run: Run,
    outcome: Outcome,
}

enum Outcome {
    /// The tuning is too small to hold photos out.
    NotComparable,
    /// It gets all training photos right in cross-validation.
    Unbeatable {
        photos: usize,
    },
    Failed,
    Beatable {
        held_out: Vec<u32>,
        trial: HeldOut,
    },
}

impl QuickModel {
    /// The same for these features; `None` if their training split differs.
    fn for_features(mut self, features: &Data) -> Option<Self> {
        if self.run.data.train_split() != features.train_split() {
            return None;
        }
        self.run.data = features.clone();
        self.run.spec.data = features.id().to_owned();
        Some(self)
    }

    pub(in crate::train::pipeline) fn is_beatable(&self) -> bool {
        matches!(self.outcome, Outcome::Beatable { .. })
    }

    pub(in crate::train::pipeline) fn into_run(self) -> Run {
        self.run
    }
}

impl Pipeline<'_> {
    /// Computes the features, and runs the trials. Helpers compute those of the test photos during the last one.
    pub(in crate::train::pipeline) fn quick_model(
        &self,
        images: &Data,
        backbone: &BackboneId,
        tuning: &Run,
    ) -> Result<QuickModel, SpecArgsError> {
        let fit = |features| {
            let run = self.quick_run(features)?;
            Ok(QuickModel { outcome: self.validate_quick_model(tuning, &run), run })
        };
        let early = Cell::new(None);
        let fit_early = |features| early.set(fit(features).ok());
        let features =
            self.features(images, backbone, &self.config.quick_settings(), Some(&fit_early))?;
        let early = early.into_inner().and_then(|quick| quick.for_features(&features));
        early.map_or_else(|| fit(features), Ok)
    }

    fn validate_quick_model(&self, tuning: &Run, quick: &Run) -> Outcome {
        let Some(fold) = held_out_fold(&quick.data) else { return Outcome::NotComparable };
        let photos = fold.held_out.len();
        let network = with_validation(tuning.spec.clone(), photos).network;
        if fold.learnt.len() < network.batch_size || network.check().is_err() {
            return Outcome::NotComparable;
        }
        let after_epoch = self.count_epochs(quick, 0);
        let pool = Pool::new(Pool::default_threads(1));
        let training = TrainingFold::new(&quick.data, &fold);
        let trial = pool.inside(|| training.run(quick, quick.spec.epochs, &pool, &after_epoch));
        let Some(trial) = trial else { return Outcome::Failed };
        if leaves_choice_open(photos)
            && trial.correct() == photos
            && let Some(photos) = flawless_photos(quick, &pool)
        {
            return Outcome::Unbeatable { photos };
        }
        Outcome::Beatable { held_out: fold.held_out, trial }
    }

    fn train_quick_model(&self, quick: &Run) -> Option<Model> {
        let after_epoch = self.count_epochs(quick, 1);
        let pool = Pool::new(Pool::default_threads(1));
        let network = pool.inside(|| fit_network(quick, &pool, &after_epoch))?;
        Some(Model {
            spec: quick.spec.clone(),
            network,
            provenance: Vec::new(),
            step: quick.spec.network.steps,
        })
    }

    /// The stage has two trainings: the trial, and the model.
    fn count_epochs(&self, quick: &Run, trainings_before: usize) -> impl Fn() + Sync {
        let progress = &self.reader.progress;
        let epochs = quick.spec.epochs as usize;
        let next = AtomicUsize::new(trainings_before * epochs + 1);
        move || progress.report(Stage::QuickModel, next.fetch_add(1, Ordering::Relaxed), 2 * epochs)
    }

    /// The same tuning, which ends with the quick model unless it beats that; `None` if it cannot.
    pub(in crate::train::pipeline) fn with_baseline(
        &self,
        mut run: Run,
        QuickModel { run: quick, outcome }: &QuickModel,
    ) -> Result<Option<Run>, FeaturesError> {
        let progress = &self.reader.progress;
        let Some(backbone) = quick.data.backbone().cloned() else { return Ok(Some(run)) };
        let failed = |run| {
            let message = "the quick model could not be trained, so the result is the tuned one";
            progress.with_sink(|sink| note(sink, message));
            Ok(Some(run))
        };
        let (held_out, trial) = match outcome {
            Outcome::Beatable { held_out, trial } => (held_out, trial),
            Outcome::NotComparable => return Ok(Some(run)),
            Outcome::Failed => return failed(run),
            Outcome::Unbeatable { photos } => {
                let message = format!(
                    "the result is the quick model: it gets all {photos} training photos right in cross-validation, so tuning cannot beat it; --compare false tunes anyway"
                );
                progress.with_sink(|sink| note(sink, message));
                self.forecast_trials(quick, Stage::Train);
                progress.forecast(Stage::Evaluate, 0.0);
                return Ok(None);
            }
        };
        let Some(model) = self.train_quick_model(quick) else { return failed(run) };
        record_seen(quick);
        if leaves_choice_open(held_out.len()) {
            let message = format!(
                "{} cannot tell whether tuning helps; both models are kept, so that you can compare them on more photos",
                counted(held_out.len(), "validation photo")
            );
            progress.with_sink(|sink| note(sink, message));
        }
        let fit = Fit::of(std::slice::from_ref(trial), quick.spec.is_balanced());
        let baseline = Baseline {
            file: keep(&model, &quick.data)
                .map_err(|error| FeaturesError::QuickModel(error.to_string()))?,
            backbone,
            labels: held_out
                .iter()
                .map(|at| quick.data.train_split().labels()[*at as usize])
                .collect(),
            held_out: held_out.clone(),
            errors: trial.errors(fit),
            correct: trial.correct(),
            margin: margin(held_out.len(), trial.correct(), run.spec.epochs)
                .filter(|_| self.config.settings.may_adapt() && !quick.spec.is_balanced()),
        };
        run.spec = with_validation(run.spec, held_out.len());
        run.spec.edit(|extensions| extensions.baseline = Some(Box::new(baseline)));
        Ok(Some(run))
    }
}

/// The number of training photos, if they are enough to judge by, and cross-validation gets them all right.
fn flawless_photos(quick: &Run, pool: &Pool) -> Option<usize> {
    let photos =
        Some(quick.data.train_split().count()).filter(|photos| !leaves_choice_open(*photos))?;
    let correct = pool.map(&Vec::from_iter(quick.data.folds(cross_validation::FOLDS)), |fold| {
        TrainingFold::new(&quick.data, fold)
            .run(quick, quick.spec.epochs, &Inline, &|| ())
            .map_or(0, |trial| trial.correct())
    });
    (correct.iter().sum::<usize>() == photos).then_some(photos)
}

fn with_validation(mut spec: Spec, photos: usize) -> Spec {
    let steps = photos.div_ceil(spec.network.batch_size) as u16;
    spec.edit(|extensions| extensions.validation_steps = steps);
    spec
}

/// The right answers by which the tuned model may trail, and still be the result.
fn margin(photos: usize, correct: usize, epochs: u64) -> Option<usize> {
    const MANY_PHOTOS: usize = 200;
    const USUAL_MIN_EPOCHS: u64 = 3;
    let mistakes = photos - correct;
    if leaves_choice_open(photos) {
        // These show only a large difference. Short of that, a tuning of the usual length is the better guess.
        return (mistakes > 0 && epochs >= USUAL_MIN_EPOCHS).then(|| mistakes.isqrt());
    }
    // A standard error. Held-out photos often have near copies among the others, which the quick model has learnt by
    // heart and a short tuning has not. On many photos, that alone would decide.
    (photos >= MANY_PHOTOS).then(|| (2 * mistakes).isqrt() + 1)
}

/// Photos that belong together stay on one side, unless such groups are too large or too few for that.
fn held_out_fold(data: &Data) -> Option<Fold> {
    let labels = data.train_split().labels();
    let enough =
        (ENOUGH_PHOTOS * data.shape().classes / BYTE_CLASSES).clamp(ENOUGH_PHOTOS, MAX_PHOTOS);
    let count = FOLDS.max(labels.len() / enough);
    let wanted = labels.len().div_ceil(count);
    let sizes = class_sizes(labels.iter().copied());
    let leaves_all_classes = |held_out: &[u32]| {
        let taken = class_sizes(held_out.iter().map(|at| labels[*at as usize]));
        taken.iter().zip(&sizes).all(|(taken, size)| *taken == 0 || taken < size)
    };
    let suits = |fold: &Fold| {
        (wanted / 2..=2 * wanted).contains(&fold.held_out.len())
            && leaves_all_classes(&fold.held_out)
    };
    let ungrouped = || folds(labels, &Vec::from_iter(0..labels.len() as u32), count);
    data.folds(count)
        .take(MAX_CANDIDATES)
        .find(suits)
        .or_else(|| ungrouped().take(MAX_CANDIDATES).find(suits))
}

fn keep(model: &Model, data: &Data) -> std::io::Result<BackboneId> {
    let file = model.to_baseline_file(data)?;
    let id = BackboneId::of(&file);
    keep_model(blob_of(&id), &file)?;
    Ok(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tie_on_few_photos_goes_to_a_whole_tuning_unless_the_quick_model_is_flawless() {
        assert_eq!([margin(8, 6, 6), margin(8, 8, 6), margin(8, 6, 1)], [Some(1), None, None]);
    }

    use crate::spec::Spec;

    #[test]
    fn an_early_fit_counts_only_if_the_training_features_stay() {
        let features = |train: u8, test: u8| {
            let values = [vec![train; 40 * 960], vec![test; 10 * 960]].concat();
            let backbone = BackboneId::torchvision().with_stages(96);
            Data::open("digits:40+10")
                .unwrap()
                .with_features(backbone, &crate::data::StoredRows::from_bytes(values, 960))
        };
        let run = |features| Spec::builder().check(features).unwrap();
        let early = || QuickModel { run: run(features(1, 0)), outcome: Outcome::NotComparable };
        let completed = early().for_features(&features(1, 7)).unwrap().into_run();
        assert_eq!(completed.spec.run_id(), run(features(1, 7)).spec.run_id());
        assert_eq!(completed.data.id(), completed.spec.data);
        assert!(early().for_features(&features(2, 7)).is_none());
    }
}
