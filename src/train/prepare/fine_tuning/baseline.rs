//! The quick model of a tuning, and the photos that are held out to compare the two.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::freeze_weights;
use crate::{
    backbone::{FeaturesError, blob_of},
    cache::models::keep_model,
    data::{BYTE_CLASSES, BackboneId, Baseline, Data, Fold, label::class_sizes},
    env::{Cancelled, Env},
    events::Stage,
    ff::Inline,
    model::{
        Fit, Model, ModelError, QuickTrial, RecordedProbabilities, leaves_choice_open, renew_start,
    },
    spec::{Run, Spec},
    system::pool::Pool,
    train::{
        config::{RunConfig, SpecArgsError},
        prepare::{
            cross_validation,
            selection::{forecast_trials, select},
            session::Session,
            trial::{StageWatch, TrainingFold, TrialError, fit_network},
            unseen::record_seen,
        },
    },
};

/// One photo in this many is held out, until there are enough.
const FOLDS: usize = 8;
const ENOUGH_PHOTOS: usize = 300;

/// More than 256 classes get more in proportion, up to this many: a checkpoint holds their scores for every class.
const MAX_PHOTOS: usize = 2000;

/// To weigh an ensemble, a large set holds out one photo in this many.
const LARGE_SET_FOLDS: usize = 20;
/// Limits those photos times the classes, because their logits travel with every change.
const MAX_EXTRA_SCORES: usize = 20_000;

/// The folds that are tried.
const MAX_CANDIDATES: usize = 320;

/// The tuning with its finished quick model and its frozen weights; or the quick run, if nothing can beat that.
pub(in crate::train::prepare) fn add_to(
    session: &Session<'_>,
    config: &RunConfig,
    tuning: Run,
    features: Data,
    fold: Fold,
    weights: &BackboneId,
) -> Result<Run, SpecArgsError> {
    let quick = quick_run(session, config, features)?;
    let pool = session.env.pool();
    let watch = session.stage_watch();
    let (trial, validation) = match validate(session.env, &quick, &fold, None, &pool, &watch) {
        Ok(validated) => validated,
        Err(error) => return do_without(session, error, tuning, weights),
    };

    let held_out = fold.held_out.len();
    if leaves_choice_open(held_out)
        && trial.correct == held_out
        && let Some(photos) = flawless_photos(session.env, &quick, &pool)?
    {
        session.note(format!(
            "the result is the quick model: it gets all {photos} training photos right in cross-validation, so tuning cannot beat it; --compare false tunes anyway"
        ));
        forecast_trials(session, &quick, Stage::Train);
        session.progress.forecast(Stage::Evaluate, 0.0);
        return Ok(quick);
    }

    let model = match train(session.env, &quick, &pool, &watch) {
        Ok(model) => model,
        Err(error) => return do_without(session, error, tuning, weights),
    };
    let file = model
        .to_baseline_file(session.env, &quick.data, None, Some(&validation), records_all(&quick))
        .map_err(not_kept)?;
    let tuning = record(session, tuning, &quick, fold, &file, Some(trial))?;
    freeze_weights(session, tuning, weights)
}

/// The run of the quick model on these features, after its trials.
pub(super) fn quick_run(
    session: &Session<'_>,
    config: &RunConfig,
    features: Data,
) -> Result<Run, SpecArgsError> {
    let settings = config.quick_settings();
    let run = settings.check(features).map_err(SpecArgsError::Spec)?;
    select(session, run, &settings, Stage::QuickModel)
}

/// The tuning alone, if the training of its quick model has failed.
pub(super) fn do_without(
    session: &Session<'_>,
    error: TrialError,
    tuning: Run,
    weights: &BackboneId,
) -> Result<Run, SpecArgsError> {
    match error {
        TrialError::Cancelled => Err(Cancelled.into()),
        TrialError::Failed => {
            session.note("the quick model could not be trained, so the result is the tuned one");
            freeze_weights(session, tuning, weights)
        }
    }
}

/// Convolutions and tunings get no trials. For labels and numbers, their last steps then answer held-out samples.
pub(in crate::train::prepare) fn hold_out_for_calibration(mut run: Run) -> Result<Run, ModelError> {
    let Run { spec, data, .. } = &mut run;
    if !spec.target().needs_validation()
        || !spec.network.layers.is_convolutional()
        || spec.baseline().is_some()
    {
        return Ok(run);
    }
    if let Some(Fold { held_out, .. }) = validation_fold(spec, data) {
        let mut validated = with_validation(spec.clone(), held_out.len());
        validated.edit(|extensions| extensions.held_out = held_out);
        if !validated.is_too_long() {
            *spec = validated;
        }
    }
    renew_start(run)
}

/// Caches `file` and names it in the spec. It has the quick model, or without a `trial` the inputs of its fit.
pub(super) fn record(
    session: &Session<'_>,
    mut tuning: Run,
    quick: &Run,
    Fold { held_out, .. }: Fold,
    file: &[u8],
    trial: Option<QuickTrial>,
) -> Result<Run, FeaturesError> {
    let Some(backbone) = quick.data.backbone().cloned() else { return Ok(tuning) };
    record_seen(session.env, quick);

    let id = BackboneId::of(file);
    keep_model(session.env, blob_of(&id), file).map_err(not_kept)?;

    let is_late = trial.is_none();
    let QuickTrial { errors, correct, margin } = trial.unwrap_or_default();
    let labels =
        held_out.iter().map(|at| quick.data.train_split().labels()[*at as usize]).collect();
    tuning.spec = with_validation(tuning.spec, held_out.len());
    let baseline = Baseline {
        file: id,
        backbone,
        held_out,
        labels,
        errors,
        correct,
        margin,
        is_late,
        is_averaged: true,
        keeps_calibrations: quick.spec.target().needs_validation(),
        records_all: records_all(quick),
    };
    tuning.spec.edit(|extensions| extensions.baseline = Some(Box::new(baseline)));
    Ok(tuning)
}

/// Whether the quick model's file needs more than its usual record of the test photos.
fn records_all(Run { spec, data, .. }: &Run) -> bool {
    RecordedProbabilities::is_partial(data.test_split().count(), spec.network.classes)
}

pub(super) fn not_kept(error: impl std::error::Error) -> FeaturesError {
    FeaturesError::QuickModel(error.to_string())
}

/// Trains without the held-out photos, and answers them.
pub(super) fn validate(
    env: &Env,
    quick: &Run,
    fold: &Fold,
    epochs_for_margin: Option<u64>,
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Result<(QuickTrial, RecordedProbabilities), TrialError> {
    let after_epoch = count_epochs(quick, 0, watch);
    let training = TrainingFold::new(&quick.data, fold);
    let answers =
        pool.inside(|| training.run(env, quick, quick.spec.epochs, pool, &after_epoch))?;
    if !quick.spec.target().is_class() {
        let outputs = answers.into_validation().outputs(quick.spec.target());
        // Only the choice between two models of classes reads these figures.
        let trial = QuickTrial { errors: vec![0; outputs.nrows()], ..QuickTrial::default() };
        return Ok((trial, RecordedProbabilities::of(&outputs)));
    }

    let answers = answers.into_classes();
    let correct = answers.correct();
    let trial = QuickTrial {
        errors: answers.errors(Fit::of(std::slice::from_ref(&answers), quick.spec.is_balanced())),
        correct,
        margin: epochs_for_margin.and_then(|epochs| margin(fold.held_out.len(), correct, epochs)),
    };
    let calibrated = answers.calibrated(quick.spec.extensions().temperature.unwrap_or(100));
    Ok((trial, RecordedProbabilities::of(&calibrated.mapv(|probability| probability as f32))))
}

pub(super) fn train(
    env: &Env,
    quick: &Run,
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Result<Model, TrialError> {
    let after_epoch = count_epochs(quick, 1, watch);
    let network = pool.inside(|| fit_network(env, quick, pool, &after_epoch))?;
    Ok(Model::finished(quick.spec.clone(), network))
}

/// The callback after each epoch. The stage has two trainings: the trial, and the model.
fn count_epochs(
    quick: &Run,
    trainings_before: usize,
    watch: &StageWatch<'_>,
) -> impl Fn() -> Result<(), Cancelled> + Sync {
    let epochs = quick.spec.epochs as usize;
    let next = AtomicUsize::new(trainings_before * epochs + 1);
    move || watch(Stage::QuickModel, next.fetch_add(1, Ordering::Relaxed), 2 * epochs)
}

/// The number of training photos, if they are enough to judge by, and cross-validation gets them all right.
fn flawless_photos(env: &Env, quick: &Run, pool: &Pool) -> Result<Option<usize>, Cancelled> {
    let photos = quick.data.train_split().count();
    if leaves_choice_open(photos) {
        return Ok(None);
    }

    let folds = Vec::from_iter(quick.data.folds(cross_validation::FOLDS));
    let correct = pool.map(&folds, |fold| {
        let training = TrainingFold::new(&quick.data, fold);
        match training.run(env, quick, quick.spec.epochs, &Inline, &|| env.check()) {
            Ok(answers) => Ok(answers.into_classes().correct()),
            Err(TrialError::Failed) => Ok(0),
            Err(TrialError::Cancelled) => Err(Cancelled),
        }
    });
    let correct = correct.into_iter().sum::<Result<usize, _>>()?;
    Ok((correct == photos).then_some(photos))
}

/// The photos that compare the two models; `None` if the tuning is too small to hold any out.
pub(super) fn validation_fold(tuning: &Spec, features: &Data) -> Option<Fold> {
    held_out_fold(tuning, features, true).filter(|fold| {
        let network = with_validation(tuning.clone(), fold.held_out.len()).network;
        fold.learnt.len() >= network.batch_size && network.check().is_ok()
    })
}

fn with_validation(mut spec: Spec, photos: usize) -> Spec {
    let steps = photos.div_ceil(spec.network.batch_size) as u16;
    spec.end_with_validation(steps);
    spec
}

/// The right answers by which the tuned model may trail, and still be the result. Only stored runs of version 0.6 have it.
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

fn enough_photos(photos: usize, classes: usize, is_averaged: bool) -> usize {
    let for_weight = if is_averaged {
        (photos / LARGE_SET_FOLDS).min(MAX_EXTRA_SCORES / classes.max(1))
    } else {
        0
    };
    (ENOUGH_PHOTOS * classes / BYTE_CLASSES).max(for_weight).clamp(ENOUGH_PHOTOS, MAX_PHOTOS)
}

/// The validation photos. Those that belong together stay on one side, unless such groups are too large or too few for that.
pub(super) fn held_out_fold(tuning: &Spec, data: &Data, is_averaged: bool) -> Option<Fold> {
    let labels = data.train_split().labels();
    let foldable = data.foldable_count();
    let mut enough = enough_photos(foldable, data.shape().classes, is_averaged);
    if let Some(limit) = tuning.named_settings().limit {
        // Validation takes steps of the run, whose length follows the limit.
        enough = enough.min((limit as usize).div_ceil(FOLDS).max(1));
    }
    let count = FOLDS.max(foldable / enough);
    let wanted = foldable.div_ceil(count);
    let sizes = class_sizes(labels.iter().copied());

    let suits = |Fold { held_out, .. }: &Fold| {
        if !(wanted / 2..=2 * wanted).contains(&held_out.len()) {
            return false;
        }
        // Every class keeps a photo.
        let taken = class_sizes(held_out.iter().map(|at| labels[*at as usize]));
        taken.iter().zip(&sizes).all(|(taken, size)| *taken == 0 || taken < size)
    };

    if let Some(grouped) = data.folds(count).take(MAX_CANDIDATES).find(suits) {
        return Some(grouped);
    }
    data.ungrouped_folds(count).take(MAX_CANDIDATES).find(suits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mean_gets_more_validation_photos_from_a_large_set() {
        let sets = [(2000, 10), (20_000, 10), (500_000, 2), (20_000, 100)];
        assert_eq!(
            sets.map(|(photos, classes)| enough_photos(photos, classes, true)),
            [300, 1000, 2000, 300]
        );
        assert_eq!(enough_photos(20_000, 10, false), 300);
    }

    #[test]
    fn a_limit_shrinks_the_validation_with_the_run() {
        let data = Data::open("digits:2000+10").unwrap();
        for limit in [160, 2000] {
            let spec = Spec::builder().limit(limit).build(&data).unwrap();
            let held_out = held_out_fold(&spec, &data, true).unwrap().held_out.len() as u32;
            // Each class is dealt by itself, so a fold is only about an eighth.
            assert!((limit / 10..=limit / 7).contains(&held_out), "{held_out} for {limit}");
        }
    }

    #[test]
    fn a_tie_on_few_photos_goes_to_a_whole_tuning_unless_the_quick_model_is_flawless() {
        assert_eq!([margin(8, 6, 6), margin(8, 8, 6), margin(8, 6, 1)], [Some(1), None, None]);
    }
}
