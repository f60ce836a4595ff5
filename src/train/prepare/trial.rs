//! One trial: it trains on one side of a fold, and answers the other.

use ndarray::{Array2, Axis};

use super::fallback::MayBeCancelled;
use crate::{
    data::{Data, Fold, Label, gather},
    env::{Cancelled, Env},
    events::Stage,
    ff::{Answers, Network, NetworkSpec, Target, Validation, Workers},
    model::{Fit, HeldOut, begin_like},
    spec::{Run, Spec, SpecBuilder},
    train::{
        schedule::{Schedule, right_outputs},
        sequential::Sequential,
    },
};

/// Samples that are answered at a time.
const BLOCK: usize = 512;

/// Gets the progress of a stage: the work done, and all of it. Its error ends the stage.
pub(crate) type StageWatch<'a> = dyn Fn(Stage, usize, usize) -> Result<(), Cancelled> + Sync + 'a;

/// Why a trial or a quick model has no result.
#[derive(Debug)]
pub(crate) enum TrialError {
    /// The settings do not fit its samples, or its training has diverged. The run does without it.
    Failed,
    Cancelled,
}

impl From<Cancelled> for TrialError {
    fn from(_: Cancelled) -> Self {
        Self::Cancelled
    }
}

impl MayBeCancelled for TrialError {
    fn is_cancelled(&self) -> bool {
        matches!(self, Self::Cancelled)
    }
}

/// Trains a run without scoring or storing it.
pub(super) fn fit_network(
    env: &Env,
    run: &Run,
    workers: &dyn Workers,
    after_epoch: &dyn Fn() -> Result<(), Cancelled>,
) -> Result<Network, TrialError> {
    let schedule = Schedule::new_in(env, run, 1).map_err(|_| TrialError::Failed)?;
    let mut training = Sequential::new(run.spec.clone(), schedule);
    let plan = run.spec.run_plan();
    for chapter in 0..plan.chapters() {
        training.chapter(chapter, workers).map_err(|_| TrialError::Failed)?;
        for _ in plan.epochs_ending(plan.chapter_end(plan.chapter_start(chapter))) {
            after_epoch()?;
        }
    }
    Ok(training.into_network())
}

/// The scores for the held-out samples of a fold, and the right answers.
pub(super) struct TrialAnswers {
    network: NetworkSpec,
    scores: Array2<f32>,
    labels: Vec<Label>,
    outputs: Array2<f32>,
}

impl TrialAnswers {
    pub(super) fn into_classes(self) -> HeldOut {
        HeldOut::new(&Answers::probabilities(&self.network, &self.scores), self.labels)
    }

    /// The answers for labels or a number.
    pub(super) fn into_validation(self) -> Validation {
        Validation::new(&self.network, &self.scores, self.outputs)
    }
}

/// What trials have found: their loss, and the calibration with which they have it.
pub(super) struct Findings {
    pub(super) loss: f64,
    /// In hundredths; only for classes.
    pub(super) temperature: Option<u16>,
    pub(super) target: Target,
}

impl Findings {
    pub(super) fn of(spec: &Spec, folds: Vec<TrialAnswers>) -> Option<Self> {
        if spec.target().is_class() {
            let folds = Vec::from_iter(folds.into_iter().map(TrialAnswers::into_classes));
            let Fit { loss, hundredths, .. } = Fit::of(&folds, spec.is_balanced());
            return Some(Self { loss, temperature: Some(hundredths), target: Target::Class });
        }
        let folds = Vec::from_iter(folds.into_iter().map(TrialAnswers::into_validation));
        let (target, loss) = spec.target().calibrated(&Validation::joined(&folds)?)?;
        Some(Self { loss, temperature: None, target })
    }
}

/// The samples that a trial learns from in one fold, and those that it holds out.
pub(super) struct TrainingFold {
    learnt: Data,
    held_out: Vec<u32>,
}

impl TrainingFold {
    pub(super) fn new(data: &Data, fold: &Fold) -> Self {
        Self { learnt: data.part(&fold.learnt, 1), held_out: fold.held_out.clone() }
    }

    /// Trains on the smaller set, and answers the held-out samples.
    pub(super) fn run(
        &self,
        env: &Env,
        whole: &Run,
        epochs: u64,
        workers: &dyn Workers,
        after_epoch: &dyn Fn() -> Result<(), Cancelled>,
    ) -> Result<TrialAnswers, TrialError> {
        let run = self.smaller_run(whole, epochs).ok_or(TrialError::Failed)?;
        let network = fit_network(env, &run, workers, after_epoch)?;
        Ok(self.answer(&run.spec, &network, &whole.data, workers))
    }

    /// `None` if the settings do not fit the smaller set.
    fn smaller_run(&self, whole: &Run, epochs: u64) -> Option<Run> {
        let mut settings = SpecBuilder::of(&whole.spec).epochs(epochs);
        settings.batch_size = settings.batch_size.min(Some(self.learnt.shape().train as usize));
        settings.chapter_steps = None;
        settings.first_chapter_steps = None;
        let mut run = settings.check(self.learnt.clone()).ok()?;
        // The answers of all folds must have one scale.
        run.spec.set_target(whole.spec.target().clone());
        begin_like(run, whole).ok()
    }

    fn answer(
        &self,
        spec: &Spec,
        network: &Network,
        whole: &Data,
        workers: &dyn Workers,
    ) -> TrialAnswers {
        let samples = Vec::from_iter(self.held_out.iter().map(|at| *at as usize));
        let mut scores = Array2::zeros((0, spec.network.classes));
        for block in samples.chunks(BLOCK) {
            let inputs = gather(
                &whole.train_split().read(block.iter().copied()),
                &Vec::from_iter(0..block.len() as u32),
            );
            let more = network.answer(&inputs, false, workers).softmax;
            scores.append(Axis(0), more.view()).expect("both have a column for each class");
        }
        let labels = samples.iter().map(|at| whole.train_split().labels()[*at]);
        TrialAnswers {
            network: spec.network.clone(),
            scores,
            labels: labels.collect(),
            outputs: right_outputs(spec, whole, &self.held_out),
        }
    }
}
