//! The accuracy of a network on a data set.
//!
//! Rule: only the last epoch of a run is scored on the whole test set, and with all views.

use std::borrow::Cow;

use ffp2p_proto::Score;
use ndarray::Array2;

use super::judgement::Judgement;
use crate::{
    data::Data,
    events::Event,
    ff::{self, Answers, Evaluation, Layers, NetworkSpec, Objective, ShardState, Workers},
    spec::Spec,
};

/// Test samples that are scored after an epoch, at most; after the last one, all are.
const PROGRESS_SAMPLES: usize = 2_000;

/// And at least: for dense layers, and for convolutions, where scoring would take longer than a small epoch.
const MIN_DENSE: usize = 1_200;
const MIN_CONVOLUTIONAL: usize = 50;

/// Test samples in memory as floating point at once, and their values.
const BLOCK: usize = 1_000;
const BLOCK_VALUES: usize = 1 << 22;

/// Returns the score and confusion matrix after `epoch`.
///
/// # Errors
/// If a layer cannot be loaded.
pub(crate) fn score<L: Layers>(
    layers: &mut L,
    spec: &Spec,
    data: &Data,
    epoch: u64,
    workers: &dyn Workers,
) -> Result<(Score, Vec<Vec<u32>>), L::Error> {
    let (labels, mut judged) = (data.test_labels(), Judgement::new(spec));
    let count = scored_samples(spec, epoch).min(labels.len());
    let views = if epoch == spec.epochs { spec.network.views } else { 1 };
    let mut layers = WithViews { layers, spec: NetworkSpec { views, ..spec.network.clone() } };
    let pixels = |samples: &[u32]| data.test_batch(samples, workers.count());
    each_block(&mut layers, pixels, count, workers, |samples, answers| {
        judged.add(spec, &samples, labels, answers);
    })?;
    let found = judged.evaluation;
    let score = Score {
        epoch,
        samples: found.samples,
        softmax_correct: found.softmax_correct,
        other_correct: other_correct(spec, &found),
    };
    Ok((score, judged.confusion))
}

/// Number of test samples that are scored after an epoch, if there are that many.
pub(crate) fn scored_samples(spec: &Spec, epoch: u64) -> usize {
    if epoch == spec.epochs {
        return usize::MAX;
    }
    let NetworkSpec { batch_size, steps_per_epoch, .. } = spec.network;
    let trained = batch_size.saturating_mul(steps_per_epoch as usize);
    // Scoring a sample costs about a third of training on one.
    match spec.network.layers.is_convolutional() {
        true if spec.network.layers.has_stages() => {
            (trained / 10).clamp(MIN_CONVOLUTIONAL, PROGRESS_SAMPLES)
        }
        true => (trained / 4).clamp(MIN_CONVOLUTIONAL, PROGRESS_SAMPLES),
        false => (trained / 2).clamp(MIN_DENSE, PROGRESS_SAMPLES),
    }
}

/// Layers with another number of test-time views.
struct WithViews<'a, L> {
    layers: &'a mut L,
    spec: NetworkSpec,
}

impl<L: Layers> Layers for WithViews<'_, L> {
    type Error = L::Error;

    fn spec(&self) -> &NetworkSpec {
        &self.spec
    }

    fn layer(&mut self, layer: usize) -> Result<Cow<'_, [ShardState]>, L::Error> {
        self.layers.layer(layer)
    }

    fn heads(&mut self, layer: usize) -> Result<Vec<Array2<f32>>, L::Error> {
        self.layers.heads(layer)
    }
}

/// Correct answers of the second classifier: goodness, or the last layer with the softmax objective.
#[must_use]
pub fn other_correct(spec: &Spec, found: &Evaluation) -> u32 {
    match spec.network.objective {
        Objective::Goodness => found.goodness_correct,
        Objective::Softmax => found.layers_correct.last().copied().unwrap_or(0),
    }
}

/// The indices of `count` samples of a network, in blocks.
pub(super) fn blocks(spec: &NetworkSpec, count: usize) -> impl Iterator<Item = Vec<u32>> + use<> {
    let size = (BLOCK_VALUES / spec.layers.map(0).values().max(1)).clamp(1, BLOCK);
    let block = move |start: usize| (start as u32..(start + size).min(count) as u32).collect();
    (0..count).step_by(size).map(block)
}

/// Asks a network about the first `count` test samples; `done` gets their numbers and the answers.
pub(super) fn each_block<L: Layers>(
    layers: &mut L,
    pixels: impl Fn(&[u32]) -> Array2<f32>,
    count: usize,
    workers: &dyn Workers,
    mut done: impl FnMut(Vec<u32>, &Answers),
) -> Result<(), L::Error> {
    for samples in blocks(layers.spec(), count) {
        let answers = ff::answer(layers, &pixels(&samples), true, workers)?;
        done(samples, &answers);
    }
    Ok(())
}

/// A score as an event.
pub(crate) fn eval_event(spec: &Spec, score: &Score) -> Event {
    let fraction = |correct: u32| f64::from(correct) / f64::from(score.samples.max(1));
    let other =
        |objective| (spec.network.objective == objective).then(|| fraction(score.other_correct));
    Event::Eval {
        epoch: score.epoch,
        samples: score.samples,
        softmax_accuracy: fraction(score.softmax_correct),
        goodness_accuracy: other(Objective::Goodness),
        last_layer_accuracy: other(Objective::Softmax),
    }
}
