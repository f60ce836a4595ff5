//! Model selection: before a small run, cross-validated trials choose its length and calibrate its probabilities.
//!
//! The recipe's length is halved repeatedly, and the lowest validation cross-entropy wins. Trials for classes ignore
//! the weights of `--init`. A long run on features still gets one trial, unless that would cost more than the features
//! did.
//!
//! Rule: they see only the training split, and their result is part of the spec. So the test score stays honest,
//! and every peer, even one without the data, exports the same file.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::{
    checks::{check_memory, check_memory_for},
    cross_validation,
    forecast::{checkpoint_seconds, training_seconds},
    session::Session,
    trial::{Findings, StageWatch, TrainingFold, TrialError},
};
use crate::{
    data::{Column, Data, Fold},
    env::{Cancelled, Env},
    events::Stage,
    ff::{Inline, Objective, Pretrained, Workers, epoch_order},
    model::OodDetector,
    spec::{Placement, Run, Spec, SpecBuilder, SpecError},
    system::pool::Pool,
    train::config::SpecArgsError,
};

/// Each trial holds out one of this many folds.
const FOLDS: usize = 5;
const LEARNT_SHARE: f64 = 1.0 - 1.0 / FOLDS as f64;

/// Further folds are held out in turn until this many samples have been, or the longest trials together take this
/// many multiply-accumulates.
const ENOUGH_SAMPLES: usize = 1500;
const ENOUGH_MACS: u64 = 20_000_000_000;

/// Fewer training samples say too little.
const MIN_SAMPLES: u32 = 20;

/// A run of more multiply-accumulates gets no trials: they would be noticed, and it has few epochs to overfit in.
const MAX_MACS: u64 = 200_000_000_000;

const UNCALIBRATED: &str = "the probabilities are not calibrated, because a trial would nearly double the time of so long a run";

/// Training on a photo's features takes less than computing them, up to this many multiply-accumulates.
const PHOTO_MACS: u64 = 1_000_000_000;

/// The scores of a fold that a temperature is fitted to, and the memory of each.
const MAX_SCORES: usize = 10_000_000;
const SCORE_BYTES: usize = 20;
/// The outputs of a fold that calibrate labels and numbers.
const MAX_OUTPUTS: usize = 1_000_000;

/// The shortest trial.
const MIN_STEPS: u64 = 40;

/// A trial that only compares two sets, or calibrates a long run, is this many times shorter than their run.
const BRIEF: u64 = 4;

/// Longer trials end after two in a row whose loss is this many times the best.
const WORSE: f64 = 1.03;

/// Whether trials choose the length of such a run, unless it is given.
pub(crate) fn chooses_epochs(spec: &Spec) -> bool {
    applies(spec) && !spec.form.table.is_empty()
}

/// Whether such a run gets trials. Pixels and the simple encoding get none, because they serve published recipes, which fix their own length.
pub(super) fn applies(spec: &Spec) -> bool {
    // Convolutions answer held-out samples in their own last steps.
    if spec.target().needs_validation() {
        return !spec.network.layers.is_convolutional();
    }
    let has_detailed_inputs = Column::are_detailed(&spec.form.table)
        || spec.form.backbone().is_some_and(|backbone| backbone.side().is_some());
    has_detailed_inputs
        && spec.placement != Placement::Federated
        && spec.network.objective == Objective::Softmax
}

/// The time of a run without a pretrained network, or on its features.
pub(super) struct FitSeconds {
    /// On one thread, on all, and on all with checkpoints.
    one: f64,
    all: f64,
    stored: f64,
    trials: f64,
}

impl FitSeconds {
    pub(super) fn new(env: &Env, run: &Run, threads: usize) -> Self {
        let one = training_seconds(env, run, 1);
        let all = if threads == 1 { one } else { training_seconds(env, run, threads) };
        let folds = match folds_used(run) {
            _ if !applies(&run.spec) => 0.0,
            1 => all,
            folds => one * folds.div_ceil(threads) as f64,
        };
        let lengths = if is_too_long(run) {
            1.0 / BRIEF as f64
        } else if chooses_epochs(&run.spec) {
            2.0
        } else {
            1.0
        };
        Self {
            one,
            all,
            stored: all + checkpoint_seconds(run),
            trials: lengths * LEARNT_SHARE * folds,
        }
    }

    pub(super) fn total(&self) -> f64 {
        self.trials + self.stored
    }
}

/// Forecasts the trials, the stage `training` that follows them, and a review.
pub(super) fn forecast_trials(
    Session { env, progress, .. }: &Session<'_>,
    run: &Run,
    training: Stage,
) {
    let threads = env.threads();
    let FitSeconds { one, all, stored, trials } = FitSeconds::new(env, run, threads);
    progress.forecast(Stage::Select, trials);
    if training == Stage::QuickModel {
        return progress.forecast(training, stored + LEARNT_SHARE * all);
    }

    progress.forecast(training, stored);
    if run.data.backbone().is_some() {
        let rounds = cross_validation::FOLDS.div_ceil(threads);
        progress.forecast(Stage::Review, LEARNT_SHARE * one * rounds as f64);
    }
}

/// Fails if the memory for the trials is lacking, and says so if the run is too long for any.
pub(super) fn check_trials(session: &Session<'_>, run: &Run) -> Result<(), SpecArgsError> {
    let folds = folds_used(run);
    if folds == 0 && run.data.shape().train >= MIN_SAMPLES {
        session.note(UNCALIBRATED);
        return Ok(());
    }

    let held_out = run.data.train_split().count() / FOLDS;
    let scores = held_out.saturating_mul(run.spec.network.classes).min(MAX_SCORES);
    let fold_bytes = run.data.loaded_bytes() + (scores * SCORE_BYTES) as u64;
    check_memory_for(session.env, run, folds.min(session.env.threads()), folds as u64 * fold_bytes)
}

/// The cross-validated loss of the default recipe on these samples; `None` if they get no trials.
pub(super) fn default_loss(
    session: &Session<'_>,
    data: &Data,
) -> Result<Option<f64>, SpecArgsError> {
    let run = match Spec::builder().check(data.clone()) {
        Ok(run) if folds_used(&run) > 0 => run,
        Ok(_) | Err(SpecError { .. }) => return Ok(None),
    };
    check_trials(session, &run)?;

    let epochs = [run.spec.epochs.div_ceil(BRIEF)];
    // How many such trials follow is not known, so they have no count.
    let progress = &session.progress;
    let best = best_trial(session.env, &run, &epochs, &session.env.pool(), &|stage, _, _| {
        progress.begin(stage)
    })?;
    Ok(best.map(|(_, findings)| findings.loss))
}

/// The run with what its trials find. `settings` are those that built it, and `training` is its stage.
pub(super) fn select(
    session: &Session<'_>,
    mut run: Run,
    settings: &SpecBuilder,
    training: Stage,
) -> Result<Run, SpecArgsError> {
    check_memory(session.env, &run)?;
    if !applies(&run.spec) {
        return Ok(run);
    }
    check_trials(session, &run)?;
    forecast_trials(session, &run, training);

    let lengths = lengths(&run, settings.epochs.is_none());
    let best =
        best_trial(session.env, &run, &lengths, &session.env.pool(), &session.stage_watch())?;
    // If the settings do not allow the best length, the run keeps its own.
    if let Some((epochs, _)) = best
        && !is_too_long(&run)
        && let Ok(spec) = settings.clone().epochs(epochs).build(&run.data)
    {
        let is_shorter = epochs < run.spec.epochs;
        let target = run.spec.target().clone();
        run.spec = spec;
        run.spec.set_target(target);
        if is_shorter {
            forecast_trials(session, &run, training);
        }
    }
    record_findings(&mut run, best.map(|(_, findings)| findings));
    Ok(run)
}

/// [`select`] for a run on features, whose length no trial changes.
pub(super) fn calibrate(
    env: &Env,
    run: &mut Run,
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Result<(), Cancelled> {
    if applies(&run.spec) {
        let best = best_trial(env, run, &lengths(run, false), pool, watch)?;
        record_findings(run, best.map(|(_, findings)| findings));
    }
    Ok(())
}

fn record_findings(run: &mut Run, findings: Option<Findings>) {
    if let Some(Findings { temperature, target, .. }) = findings {
        run.spec.edit(|extensions| extensions.temperature = temperature);
        run.spec.set_target(target);
    }

    if let Some(backbone) = run.spec.form.backbone() {
        let fit = if run.spec.split_record().is_some() {
            OodDetector::cross_validated
        } else {
            OodDetector::of
        };
        let ood_detector = fit(backbone, &run.data.train_split().first(OodDetector::MAX_PHOTOS))
            .map(|detector| detector.to_text());
        run.spec.edit(|extensions| extensions.ood_detector = ood_detector);
    }

    // The names of the classes, or a very wide network, may have taken the room.
    if run.spec.is_too_long() {
        run.spec.edit(|extensions| extensions.ood_detector = None);
    }
    if run.spec.is_too_long() {
        run.spec.edit(|extensions| extensions.temperature = None);
    }
}

fn macs(spec: &Spec) -> u64 {
    let macs = spec.network.shards().into_iter().map(|shard| spec.network.step_macs(shard));
    macs.fold(0, u64::saturating_add).saturating_mul(spec.network.steps)
}

/// Whether a trial of the run's own length would be noticed.
fn is_too_long(Run { spec, data, .. }: &Run) -> bool {
    let macs = macs(spec);
    // More features take longer to compute, so longer trials go unnoticed beside them.
    let allowance = spec
        .form
        .backbone()
        .map_or(1, |_| spec.form.width.div_ceil(Pretrained::DEFAULT.features()));
    let is_brief = spec.form.backbone().is_some()
        && spec.split_record().is_some()
        && macs <= PHOTO_MACS * u64::from(data.shape().train);
    macs > MAX_MACS * allowance as u64 && !is_brief
}

/// The folds that a trial holds out in turn; 0 if the run gets no trials.
fn folds_used(run @ Run { spec, data, .. }: &Run) -> usize {
    if (is_too_long(run) && !spec.target().needs_validation()) || data.shape().train < MIN_SAMPLES {
        return 0;
    }
    let used = ENOUGH_SAMPLES.div_ceil(data.foldable_count().max(FOLDS) / FOLDS);
    used.min(ENOUGH_MACS.div_ceil(macs(spec).max(1)).min(FOLDS as u64) as usize)
}

/// The fold with no more held-out samples than a calibration needs.
fn thinned(mut fold: Fold, spec: &Spec) -> Fold {
    let most =
        if spec.target().is_class() { MAX_SCORES } else { MAX_OUTPUTS } / spec.network.classes;
    if fold.held_out.len() > most {
        let drawn = epoch_order(0, 0, fold.held_out.len() as u32).into_iter().take(most);
        fold.held_out = drawn.map(|at| fold.held_out[at as usize]).collect();
    }
    fold
}

/// The epochs that are tried, the most first.
fn lengths(run @ Run { spec, .. }: &Run, may_shorten: bool) -> Vec<u64> {
    if is_too_long(run) {
        return vec![spec.epochs.div_ceil(BRIEF)];
    }

    let mut lengths = vec![spec.epochs];
    if may_shorten && chooses_epochs(spec) {
        let mut epochs = spec.epochs / 2;
        while epochs * spec.network.steps_per_epoch >= MIN_STEPS {
            lengths.push(epochs);
            epochs /= 2;
        }
    }
    lengths
}

/// The epochs with the least loss, and their findings. `None` if the run gets no trials, or if one fails.
fn best_trial(
    env: &Env,
    run: &Run,
    lengths: &[u64],
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Result<Option<(u64, Findings)>, Cancelled> {
    let Run { spec, data, .. } = run;
    let used = folds_used(run);
    if used == 0 {
        return Ok(None);
    }
    watch(Stage::Select, 0, 0)?;

    let folds = data.folds(FOLDS).take(used);
    let folds: Vec<_> = folds.map(|fold| TrainingFold::new(data, &thinned(fold, spec))).collect();
    // Folds run side by side. A single one splits its steps instead.
    let workers: &dyn Workers = if used == 1 { pool } else { &Inline };
    let done = AtomicUsize::new(0);
    let all = folds.len() * lengths.iter().sum::<u64>() as usize;
    let after_epoch = || watch(Stage::Select, done.fetch_add(1, Ordering::Relaxed), all);

    let mut best = None::<(u64, Findings)>;
    let mut worse = 0;
    for epochs in lengths.iter().copied().rev() {
        let answers = pool.map(&folds, |fold| fold.run(env, run, epochs, workers, &after_epoch));
        let answers = match answers.into_iter().collect() {
            Ok(answers) => answers,
            Err(TrialError::Failed) => return Ok(None),
            Err(TrialError::Cancelled) => return Err(Cancelled),
        };
        let Some(findings) = Findings::of(spec, answers) else { return Ok(None) };

        let least = best.as_ref().map_or(f64::INFINITY, |(_, best)| best.loss);
        worse = if findings.loss > WORSE * least { worse + 1 } else { 0 };
        if findings.loss < least {
            best = Some((epochs, findings));
        }
        if worse == 2 {
            break;
        }
    }
    Ok(best)
}
