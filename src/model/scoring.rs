//! The accuracy, or the metrics, of a network on a data set.
//!
//! Rule: only the last epoch of a run is scored on the whole test set, with all views, and always with floats.

use std::{
    borrow::Cow,
    collections::{BTreeMap, btree_map::Entry},
};

use ffp2p_proto::{SCORE_PARTS, Score};
use ndarray::Array2;

use super::{
    measured::{OutputRows, metrics_event, scored_count},
    results::Results,
    tuning::{
        comparison::{Comparison, result_target},
        quick_file::{baseline_answers, quick_target, recorded_for_test},
        weight::mix_into,
    },
};
use crate::{
    data::{Data, Label},
    env::Env,
    events::{Event, GoodnessSummary, LayerGoodness},
    ff::{
        self, Answers, Evaluation, LayerActivity, Layers, Metrics, NetworkSpec, Objective,
        ShardState, Workers,
    },
    spec::{Spec, weights},
};

/// Test samples that are scored after an epoch, at most; after the last one, all are.
const PROGRESS_SAMPLES: usize = 2_000;

/// The fewest test samples that are scored after an epoch. Convolutions get fewer, or scoring would take longer than a small epoch.
const MIN_DENSE: usize = 1_200;
const MIN_CONVOLUTIONAL: usize = 50;

/// Test samples in memory as floating point at once, and their values.
const BLOCK: usize = 1_000;
const BLOCK_VALUES: usize = 1 << 21;

/// Networks up to this size stay decoded while they are scored: a tuned one does.
const KEPT_WEIGHTS: usize = 12 << 20;

/// Returns the score and the events by layer and by class after `epoch`.
///
/// # Errors
/// If a layer cannot be loaded.
pub(crate) fn score<L: Layers>(
    env: &Env,
    layers: &mut L,
    spec: &Spec,
    data: &Data,
    epoch: u64,
    workers: &dyn Workers,
) -> Result<(Score, Vec<Event>), L::Error> {
    let samples = in_proportion(data.test_split().labels(), scored_samples(spec, epoch));
    if !spec.target().is_class() {
        let mut layers = Scored::new(layers, spec, epoch);
        return measure(env, &mut layers, spec, data, epoch, samples, workers);
    }
    let found = classify(env, layers, spec, data, epoch, &samples, workers)?;
    Ok((found.score(spec, epoch), found.events(spec, epoch)))
}

/// What a classifier does with some test samples.
pub(super) struct Classified {
    pub(super) results: Results,
    pub(super) activity: Vec<LayerActivity>,
    /// Whether the answers had scores for more than their first class.
    pub(super) are_ranked: bool,
}

impl Classified {
    pub(super) fn score(&self, spec: &Spec, epoch: u64) -> Score {
        let found = self.results.evaluation();
        Score {
            epoch,
            samples: found.samples,
            softmax_correct: found.softmax_correct,
            other_correct: other_correct(spec, found),
        }
    }

    pub(super) fn events(&self, spec: &Spec, epoch: u64) -> Vec<Event> {
        let mut events = Vec::from_iter(goodness_event(spec, epoch, &self.activity));
        events.extend(self.results.events(epoch, epoch >= spec.epochs, self.are_ranked));
        events
    }
}

pub(super) fn classify<L: Layers>(
    env: &Env,
    layers: &mut L,
    spec: &Spec,
    data: &Data,
    epoch: u64,
    samples: &[u32],
    workers: &dyn Workers,
) -> Result<Classified, L::Error> {
    let labels = data.test_split().labels();
    let mut judged = Results::new(spec.network.classes);
    let mut layers = Scored::new(layers, spec, epoch);
    let is_last = layers.is_last;

    // The last score is that of the run's result, which may include its quick model.
    let mut quick = if is_last { baseline_answers(env, spec) } else { None };
    let comparison = match quick {
        Some(_) => Comparison::of(env, spec, &layers.layer(spec.network.depth() - 1)?[0]),
        None => None,
    };
    if comparison.is_some_and(|found| found.quick_percent() != 100) {
        quick = None;
    }
    let ensemble = comparison.and_then(|found| Some((found, recorded_for_test(env, spec)?)));

    let are_ranked = quick.is_none();
    // Layers without a goodness draw no curve. Their dead units only explain the last score.
    let observes = is_last || learns_goodness(&spec.network);
    let mut activity = Vec::new();
    match quick {
        Some(all) => {
            for samples in samples.chunks(block_size(&spec.network)) {
                judged.add(spec, samples, labels, &one_hot(spec, &all, samples));
            }
        }
        None => {
            for samples in samples.chunks(block_size(&spec.network)) {
                let pixels = data.test_batch(samples, workers.count());
                let answers = &mut if observes {
                    let truth = Vec::from_iter(samples.iter().map(|at| labels[*at as usize]));
                    ff::answer_and_observe(&mut layers, &pixels, &truth, &mut activity, workers)?
                } else {
                    ff::answer(&mut layers, &pixels, true, workers)?
                };
                if let Some((comparison, quick)) = &ensemble {
                    answers.softmax /= comparison.temperature();
                    mix_into(
                        answers,
                        &spec.network,
                        &quick.rows(samples),
                        comparison.quick_percent(),
                    );
                }
                judged.add(spec, samples, labels, answers);
            }
        }
    }

    Ok(Classified { results: judged, activity, are_ranked })
}

fn learns_goodness(spec: &NetworkSpec) -> bool {
    spec.objective == Objective::Goodness || spec.layers.contrast().goodness_head
}

fn goodness_event(spec: &Spec, epoch: u64, activity: &[LayerActivity]) -> Option<Event> {
    let has_goodness = activity.first()?.goodness().is_some();
    let layers = activity.iter().map(|layer| {
        // JSON has no word for a goodness that has overflowed.
        let goodness = layer.goodness().filter(|both| both.iter().all(|side| side.is_finite()));
        let [positive, negative] = goodness.map_or([None; 2], |both| both.map(Some));
        LayerGoodness { positive, negative, dead_share: layer.dead_share() }
    });
    let threshold = spec.network.layers.contrast().used_threshold().filter(|_| has_goodness);
    Some(Event::Goodness(GoodnessSummary { epoch, threshold, layers: layers.collect() }))
}

/// [`score`] for labels or a number.
fn measure<L: Layers>(
    env: &Env,
    layers: &mut L,
    spec: &Spec,
    data: &Data,
    epoch: u64,
    mut samples: Vec<u32>,
    workers: &dyn Workers,
) -> Result<(Score, Vec<Event>), L::Error> {
    samples.truncate(scored_count(spec, data));
    let is_last = epoch >= spec.epochs;
    // The last score is that of the run's result, which its held-out samples may still change.
    let mut result = spec.clone();
    let mut quick = None;
    if is_last && !spec.held_out().is_empty() {
        let top = &layers.layer(spec.network.depth() - 1)?[0];
        let percent = spec
            .baseline()
            .and(Comparison::of(env, spec, top))
            .map_or(0, Comparison::quick_percent);
        result.set_target(result_target(env, spec, top, percent));
        if percent > 0 {
            quick = recorded_for_test(env, spec).map(|recorded| (recorded, percent));
        }
    }

    let mut outputs = OutputRows::new(&result);
    each_block(
        layers,
        |samples| data.test_batch(samples, workers.count()),
        &samples,
        workers,
        |samples, answers| {
            let quick =
                quick.as_ref().map(|(recorded, percent)| (recorded.rows(&samples), *percent));
            outputs.add(answers, quick);
        },
    )?;
    let values = data.test_split().values(samples.iter().map(|sample| *sample as usize));
    let measured = outputs.measure(values).expect("the target is no class");
    Ok((measured.to_score(epoch), Vec::from_iter(is_last.then(|| measured.final_event()))))
}

/// The metrics of a tuning's quick model on its test photos, if it predicts labels or a number.
pub(crate) fn baseline_metrics(env: &Env, spec: &Spec, data: &Data) -> Option<Metrics> {
    let count = scored_count(spec, data);
    let outputs = recorded_for_test(env, spec)?.rows(&Vec::from_iter(0..count as u32));
    quick_target(env, spec)?.metrics(&outputs, &data.test_split().values(0..count))
}

fn one_hot(spec: &Spec, all: &[Label], samples: &[u32]) -> Answers {
    let is_answer =
        |(row, class): (usize, usize)| all.get(samples[row] as usize) == Some(&(class as Label));
    let softmax =
        Array2::from_shape_fn((samples.len(), spec.network.classes), |at| is_answer(at).into());
    Answers { layers: vec![softmax.clone()], softmax, goodness: Array2::zeros((samples.len(), 0)) }
}

/// Up to `count` samples, among which each class has the share that it has of all.
fn in_proportion(labels: &[Label], count: usize) -> Vec<u32> {
    let mut by_class: Vec<u32> = (0..labels.len() as u32).collect();
    by_class.sort_by_key(|sample| labels[*sample as usize]);
    let count = count.min(labels.len());
    let mut chosen: Vec<u32> =
        (0..count).map(|at| by_class[(2 * at + 1) * labels.len() / (2 * count)]).collect();
    chosen.sort_unstable();
    chosen
}

/// A last score of fewer multiply-accumulates takes less than a second.
const LONG_SCORE: u64 = 20_000_000_000;

/// Whether peers split the last score among them.
pub(crate) fn shares_last_score(spec: &Spec, test_samples: u32) -> bool {
    let network = &spec.network;
    let passes = if network.embeds_labels() { network.classes } else { network.views.into() };
    let macs = network.shards().into_iter().map(|shard| network.product_macs(shard));
    let work =
        macs.fold(0, u64::saturating_add).saturating_mul(passes as u64 * u64::from(test_samples));
    // Only counts can be added up.
    let has_counts = spec.target().is_class() && !spec.run_plan().is_private();
    has_counts && test_samples >= SCORE_PARTS.into() && work >= LONG_SCORE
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

/// Layers as they are scored after an epoch.
struct Scored<'a, L> {
    layers: &'a mut L,
    spec: NetworkSpec,
    is_last: bool,
    /// The layers that were loaded, if they are few enough to keep: each block of samples needs them all.
    kept: Option<BTreeMap<usize, Vec<ShardState>>>,
}

impl<'a, L> Scored<'a, L> {
    fn new(layers: &'a mut L, spec: &Spec, epoch: u64) -> Self {
        let is_last = epoch >= spec.epochs;
        let views = if is_last { spec.network.views } else { 1 };
        let kept = (weights(&spec.network) <= KEPT_WEIGHTS).then(BTreeMap::new);
        Self { layers, spec: NetworkSpec { views, ..spec.network.clone() }, is_last, kept }
    }
}

impl<L: Layers> Layers for Scored<'_, L> {
    type Error = L::Error;

    fn spec(&self) -> &NetworkSpec {
        &self.spec
    }

    fn is_estimate(&self) -> bool {
        !self.is_last
    }

    fn layer(&mut self, layer: usize) -> Result<Cow<'_, [ShardState]>, L::Error> {
        let Some(kept) = &mut self.kept else { return self.layers.layer(layer) };
        Ok(match kept.entry(layer) {
            Entry::Occupied(entry) => Cow::Borrowed(entry.into_mut()),
            Entry::Vacant(entry) => match self.layers.layer(layer)? {
                Cow::Owned(shards) => Cow::Borrowed(entry.insert(shards)),
                borrowed @ Cow::Borrowed(_) => borrowed,
            },
        })
    }

    fn heads(&mut self, layer: usize) -> Result<Vec<Array2<f32>>, L::Error> {
        self.layers.heads(layer)
    }
}

/// Correct answers of the second classifier: goodness, or the last layer with the softmax objective. With hybrids it is 0.
#[must_use]
pub fn other_correct(spec: &Spec, found: &Evaluation) -> u32 {
    match spec.network.objective {
        Objective::Goodness => found.goodness_correct,
        Objective::Softmax => found.layers_correct.last().copied().unwrap_or(0),
    }
}

fn block_size(spec: &NetworkSpec) -> usize {
    (BLOCK_VALUES / spec.layers.map(0).values().max(spec.classes * spec.depth())).clamp(1, BLOCK)
}

/// The indices of `count` samples of a network, in blocks.
pub(super) fn blocks(spec: &NetworkSpec, count: usize) -> impl Iterator<Item = Vec<u32>> + use<> {
    let size = block_size(spec);
    (0..count)
        .step_by(size)
        .map(move |start| (start as u32..(start + size).min(count) as u32).collect())
}

/// Asks a network about some test samples; `done` gets their numbers and the answers.
pub(super) fn each_block<L: Layers>(
    layers: &mut L,
    pixels: impl Fn(&[u32]) -> Array2<f32>,
    all: &[u32],
    workers: &dyn Workers,
    mut done: impl FnMut(Vec<u32>, &mut Answers),
) -> Result<(), L::Error> {
    for mut samples in blocks(layers.spec(), all.len()) {
        for sample in &mut samples {
            *sample = all[*sample as usize];
        }
        let mut answers = ff::answer(layers, &pixels(&samples), true, workers)?;
        done(samples, &mut answers);
    }
    Ok(())
}

/// A score as an event.
pub(crate) fn eval_event(spec: &Spec, score: &Score) -> Event {
    if !spec.target().is_class() {
        return metrics_event(spec.target(), score);
    }
    let fraction = |correct: u32| f64::from(correct) / f64::from(score.samples.max(1));
    let other = fraction(score.other_correct);
    Event::Eval {
        epoch: score.epoch,
        samples: score.samples,
        softmax_accuracy: fraction(score.softmax_correct),
        goodness_accuracy: spec.network.embeds_labels().then_some(other),
        last_layer_accuracy: (spec.network.objective == Objective::Softmax).then_some(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_the_test_set_has_the_proportions_of_the_whole() {
        // As in a set of files, the classes alternate until the small one runs out.
        let labels: Vec<Label> =
            (0..5000).map(|at| Label::from(at < 2000 && at % 2 == 1)).collect();
        let chosen = in_proportion(&labels, 1200);
        assert_eq!(chosen.iter().filter(|sample| labels[**sample as usize] == 1).count(), 240);
        assert!(chosen.len() == 1200 && chosen.is_sorted_by(|a, b| a < b));
        assert!(in_proportion(&labels, usize::MAX).into_iter().eq(0..5000));
    }
}
