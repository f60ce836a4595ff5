//! Inference: a score for each class, from each classifier.
//!
//! Activations are not rounded. Images pass through one layer at a time, in blocks, so memory stays
//! bounded and training can take over between blocks.

use std::ops::Range;

use ndarray::{Array2, ArrayView2, Axis, aview1};

use super::Layers;
use super::activity::{LayerActivity, Response};
use crate::limits::BYTE_CLASSES;
use crate::numerics::Buffers;
use crate::numerics::matrix::{argmax_rows, flat, flat_mut, rows};
use crate::numerics::reductions::add;
use crate::numerics::workers::Workers;
use crate::samples::augment::view_of;
use crate::samples::{Label, with_negative_images};
use crate::shard::activations::{Activations, concat_in};
use crate::shard::first_layer::{Labels, Scales, prepare};
use crate::shard::{Context, ShardState};
use crate::spec::{NetworkSpec, Objective, Shard};

/// Rows per matrix product, unless one image needs more. Training uses about as many.
const BLOCK: usize = 192;

/// Images per load of a layer. Their activations are in memory together.
const GROUP: usize = 256;

/// With large maps, fewer images make a block and a group: this many values of the largest map.
const BLOCK_VALUES: usize = 1 << 21;
const GROUP_VALUES: usize = 1 << 25;

/// Class scores for N images. Higher means more likely.
#[derive(Debug, Clone, PartialEq)]
pub struct Answers {
    /// N x classes: logits of the neutral pass, over all layers that count.
    pub softmax: Array2<f32>,
    /// N x classes: the goodness of the input with each label; N x 0 where labels were not tried.
    pub goodness: Array2<f32>,
    /// N x classes for each layer: its own logits, or with goodness those accumulated from layer 1.
    pub layers: Vec<Array2<f32>>,
}

impl Answers {
    /// The outputs for one classifier's scores (N x classes). They are probabilities, unless the [target](crate::Target) is a
    /// number.
    #[must_use]
    pub fn probabilities(spec: &NetworkSpec, scores: &Array2<f32>) -> Array2<f32> {
        spec.target().outputs(spec.mean_logits(scores))
    }

    /// The class with the highest score for each image; ties go to the first.
    #[must_use]
    pub fn classes(scores: &Array2<f32>) -> Vec<Label> {
        if scores.is_empty() { Vec::new() } else { argmax_rows(scores) }
    }

    /// As [`Answers::classes`], as bytes. It is empty with more than 256 classes.
    #[must_use]
    pub fn labels(scores: &Array2<f32>) -> Vec<u8> {
        if scores.ncols() > BYTE_CLASSES {
            return Vec::new();
        }
        Self::classes(scores).into_iter().map(|class| class as u8).collect()
    }
}

impl NetworkSpec {
    /// Independent heads are averaged, because their sum would be overconfident.
    pub(crate) fn mean_logits(&self, scores: &Array2<f32>) -> Array2<f32> {
        let counted = (0..self.depth()).filter(|layer| self.counts(*layer)).count();
        let heads = if self.objective == Objective::Softmax { counted } else { 1 };
        scores / heads as f32
    }

    /// The number of values that [`embed`] gives for a sample and a layer.
    #[doc(hidden)]
    #[must_use]
    pub fn embedding_width(&self, layer: usize) -> usize {
        self.pooled_columns(layer).map_or(self.layers.map(layer + 1).channels, |own| own.len())
    }

    /// Where the pooled outputs of a transformer's group stand among those of all groups.
    fn pooled_columns(&self, layer: usize) -> Option<Range<usize>> {
        let own = self.pooled_features(layer)..self.pooled_features(layer + 1);
        (self.layers.tuning().has_joint_head && !own.is_empty()).then_some(own)
    }

    fn largest_map(&self) -> usize {
        (0..self.depth())
            .flat_map(|layer| self.ops(layer))
            .map(|op| op.largest_map().values())
            .max()
            .unwrap_or(1)
    }

    /// About how many floats are in memory while so many samples are answered.
    #[doc(hidden)]
    #[must_use]
    pub fn inference_values(&self, samples: usize) -> usize {
        let largest = self.largest_map();
        let hypotheses = if self.embeds_labels() { self.classes } else { self.passes() - 1 };
        let rows = samples.min((GROUP_VALUES / largest).clamp(1, GROUP))
            * (1 + hypotheses)
            * usize::from(self.views);
        let passed_on = self
            .shards()
            .into_iter()
            .map(|shard| self.output(shard).values() * self.shards_per_layer)
            .max()
            .unwrap_or(0);
        let scratch = 4 * BLOCK_VALUES.min(BLOCK * largest).max(largest);
        rows.saturating_mul(
            passed_on.max(self.layers.map(0).values()) + self.classes * self.depth(),
        )
        .saturating_add(scratch)
    }
}

/// What inference computes.
#[derive(Clone, Copy)]
struct Scope {
    /// The layers that run, from the first.
    depth: usize,
    /// The labels that are tried, each in a pass of its own.
    hypotheses: usize,
    /// Whether each layer's response is recorded. That takes a pass of hybrids, if the network learns from those.
    observes: bool,
}

impl Scope {
    /// All layers, and the neutral pass alone.
    fn plain(spec: &NetworkSpec) -> Self {
        Self { depth: spec.depth(), hypotheses: 0, observes: false }
    }
}

/// N images during inference. The rows are the neutral pass, then one pass per label or one of hybrids.
struct Block {
    scope: Scope,
    images: usize,
    below: Input,
    /// Goodness so far of the neutral pass and of those of the labels.
    goodness: Vec<f32>,
    /// N x classes for each layer so far: accumulated, or its own with the softmax objective.
    layers: Vec<Array2<f32>>,
    /// The pooled outputs of the groups with adapters so far.
    pooled: Array2<f32>,
    /// Of each layer so far, if they are observed.
    responses: Vec<Response>,
}

enum Input {
    Images(Array2<f32>, Scales),
    Layer(Activations),
}

/// Scores raw images (N x D; label slots are ignored). With the goodness objective, `tries_labels`
/// adds one pass per class.
///
/// # Errors
/// If a layer cannot be loaded.
///
/// # Panics
/// If an image is not as wide as the input.
pub fn answer<L: Layers>(
    layers: &mut L,
    pixels: &Array2<f32>,
    tries_labels: bool,
    workers: &dyn Workers,
) -> Result<Answers, L::Error> {
    collect_answers(layers, pixels, tries_labels, workers, None)
}

/// As [`answer`] with all labels tried. `activity` gathers what each layer does with these images, whose true
/// classes are `labels`. It stays empty for a pretrained network.
///
/// # Errors
/// If a layer cannot be loaded.
///
/// # Panics
/// If an image is not as wide as the input, or has no label.
pub fn answer_and_observe<L: Layers>(
    layers: &mut L,
    pixels: &Array2<f32>,
    mut labels: &[Label],
    activity: &mut Vec<LayerActivity>,
    workers: &dyn Workers,
) -> Result<Answers, L::Error> {
    if layers.spec().layers.has_stages() {
        return answer(layers, pixels, true, workers);
    }
    let observe = &mut |spec: &NetworkSpec, block: &Block| {
        let (own, later) = labels.split_at(block.images);
        labels = later;
        activity.resize_with(spec.depth(), LayerActivity::default);
        block.add_activity(spec, own, activity);
    };
    collect_answers(layers, pixels, true, workers, Some(observe))
}

/// The outputs of a layer for raw images, as the next layer reads them: a row for each image.
///
/// A map gives the mean of each channel, and a group of a transformer its pooled outputs.
///
/// # Errors
/// If a layer cannot be loaded.
///
/// # Panics
/// If an image is not as wide as the input, or there is no such layer.
pub fn embed<L: Layers>(
    layers: &mut L,
    pixels: &Array2<f32>,
    layer: usize,
    workers: &dyn Workers,
) -> Result<Array2<f32>, L::Error> {
    let mut all = Array2::zeros((0, layers.spec().embedding_width(layer)));
    let scope = Scope { depth: layer + 1, ..Scope::plain(layers.spec()) };
    forward(layers, pixels, scope, workers, |spec, block| {
        append(&mut all, &block.embeddings(spec))
    })?;
    Ok(all)
}

type Observer<'a> = &'a mut dyn FnMut(&NetworkSpec, &Block);

fn collect_answers<L: Layers>(
    layers: &mut L,
    pixels: &Array2<f32>,
    tries_labels: bool,
    workers: &dyn Workers,
    mut observer: Option<Observer<'_>>,
) -> Result<Answers, L::Error> {
    let spec = layers.spec();
    let hypotheses = if tries_labels && spec.embeds_labels() { spec.classes } else { 0 };
    let scope = Scope { hypotheses, observes: observer.is_some(), ..Scope::plain(spec) };
    let mut all = Answers {
        softmax: Array2::zeros((0, spec.classes)),
        goodness: Array2::zeros((0, hypotheses)),
        layers: vec![Array2::zeros((0, spec.classes)); spec.depth()],
    };
    forward(layers, pixels, scope, workers, |spec, block| {
        if let Some(observe) = &mut observer {
            observe(spec, block);
        }
        append(&mut all.softmax, &block.logits(spec));
        append(&mut all.goodness, &block.hypotheses());
        for (to, more) in all.layers.iter_mut().zip(&block.layers) {
            append(to, more);
        }
    })?;
    Ok(all)
}

fn append(to: &mut Array2<f32>, more: &Array2<f32>) {
    to.append(Axis(0), more.view()).expect("both are as wide");
}

/// Passes the pooled outputs of all groups with adapters, and the logits, to `done`: block by block, a row an image.
pub(super) fn pooled_outputs<L: Layers>(
    layers: &mut L,
    pixels: &Array2<f32>,
    workers: &dyn Workers,
    mut done: impl FnMut(ArrayView2<'_, f32>, Array2<f32>),
) -> Result<(), L::Error> {
    let scope = Scope::plain(layers.spec());
    forward(layers, pixels, scope, workers, |spec, block| {
        done(rows(&block.pooled, 0..block.images), block.logits(spec))
    })
}

/// Runs images through the layers, and passes each block to `done` in order.
fn forward<L: Layers>(
    layers: &mut L,
    pixels: &Array2<f32>,
    scope: Scope,
    workers: &dyn Workers,
    mut done: impl FnMut(&NetworkSpec, &Block),
) -> Result<(), L::Error> {
    let mut spec = layers.spec().clone();
    if !layers.is_estimate() {
        spec.layers = spec.layers.without_products();
    }
    let largest = spec.largest_map();
    let images =
        (BLOCK.min(BLOCK_VALUES / largest) / (1 + scope.hypotheses) / usize::from(spec.views))
            .max(1);
    let group = (GROUP_VALUES / largest).clamp(1, GROUP);

    let mut buffers = Buffers::default();
    for start in (0..pixels.nrows()).step_by(group) {
        let end = pixels.nrows().min(start + group);
        let starts = (start..end).step_by(images);
        let mut blocks: Vec<Block> = starts
            .map(|start| Block::from_rows(&spec, pixels, start..end.min(start + images), scope))
            .collect();
        for layer in 0..scope.depth {
            let shards = layers.layer(layer)?;
            for block in &mut blocks {
                workers.turn();
                block.forward(&spec, layer, &shards, &mut buffers, workers);
            }
        }
        for block in &mut blocks {
            block.average_views(usize::from(spec.views));
            done(&spec, block);
        }
    }
    Ok(())
}

impl Block {
    /// These images in each of their views.
    fn from_rows(
        spec: &NetworkSpec,
        pixels: &Array2<f32>,
        range: Range<usize>,
        scope: Scope,
    ) -> Self {
        let mut block = Array2::zeros((range.len(), pixels.ncols()));
        block.assign(&rows(pixels, range.clone()));
        if spec.views > 1 {
            let shape = spec.layers.map(0);
            let others: Vec<_> =
                (1..usize::from(spec.views)).map(|view| view_of(shape, &block, view)).collect();
            for other in others {
                block.append(Axis(0), other.view()).expect("both are as wide");
            }
        }
        Self::new(spec, prepare(spec, block), scope, range.start)
    }

    /// Prepared images, which begin with number `first`. That number chooses the masks of their hybrids.
    fn new(spec: &NetworkSpec, pixels: Array2<f32>, scope: Scope, first: usize) -> Self {
        let images = pixels.nrows();
        let below = if spec.embeds_labels() {
            let scales = Scales::new(spec, &pixels);
            Input::Images(pixels, scales)
        } else {
            let both = if scope.observes {
                with_negative_images(spec, first as u64, &pixels)
            } else {
                None
            };
            let states = both.unwrap_or(pixels);
            Input::Layer(Activations { states, logits: Array2::zeros((images, spec.classes)) })
        };
        let goodness = vec![0.0; images * (scope.hypotheses + 1)];
        let pooled = Array2::zeros((images, spec.output_logits()));
        let layers = Vec::with_capacity(spec.depth());
        Self { scope, images, below, goodness, pooled, layers, responses: Vec::new() }
    }

    fn forward(
        &mut self,
        spec: &NetworkSpec,
        layer: usize,
        shards_of: &[ShardState],
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        let zeros = Array2::zeros((self.images, spec.classes));
        let mut shards = Vec::with_capacity(shards_of.len());
        let mut response = self.scope.observes.then(Response::default);
        let channels = spec.output(Shard { layer, index: 0 }).channels;
        for (index, state) in shards_of.iter().enumerate() {
            let cx = &mut Context { spec, shard: Shard { layer, index }, buffers, workers };
            if let Input::Layer(below) = &self.below
                && !spec.norm.is_rms()
            {
                let (outputs, logits) = state.infer_ops(cx, &below.states, &self.pooled);
                let Activations { states, logits: pooled } = outputs;
                self.pooled = pooled;
                if let Some(response) = &mut response {
                    response.add_shard(&[], &states, channels);
                }
                shards.push(Activations { states, logits });
                continue;
            }
            self.pre_activations(cx, state);
            let states = state.infer(cx);
            if let Some(response) = &mut response {
                response.add_shard(&cx.buffers.goodness[..states.nrows()], &states, channels);
            }
            if spec.objective == Objective::Goodness && spec.counts(layer) {
                for (sum, own) in self.goodness.iter_mut().zip(&cx.buffers.goodness) {
                    *sum += own;
                }
            }
            let below = match (&self.below, spec.objective) {
                (Input::Layer(below), Objective::Goodness)
                    if layer > 0 && spec.counts(layer - 1) =>
                {
                    &below.logits
                }
                _ => &zeros,
            };
            let logits = state.logits(cx, rows(&states, 0..self.images), below);
            shards.push(Activations { states, logits });
        }

        let layer = concat_in(shards, buffers, workers);
        self.layers.push(layer.logits.clone());
        self.responses.extend(response);
        if let Input::Layer(old) = std::mem::replace(&mut self.below, Input::Layer(layer)) {
            buffers.give(old.states);
        }
    }

    /// Averages the logits over the views, which are stacked one after the other.
    fn average_views(&mut self, views: usize) {
        if views > 1 {
            self.images /= views;
            // Networks with several views have only the neutral pass.
            self.goodness.truncate(self.images);
            let view = |all: &Array2<f32>, at: usize| {
                rows(all, at * self.images..(at + 1) * self.images).to_owned()
            };
            for logits in &mut self.layers {
                let sum = (1..views).fold(view(logits, 0), |sum, at| sum + view(logits, at));
                *logits = sum / views as f32;
            }
        }
    }

    /// Writes to `buffers.h`.
    fn pre_activations(&self, cx: &mut Context<'_>, state: &ShardState) {
        let (pixels, scales) = match &self.below {
            Input::Layer(below) => return state.multiply(cx, &below.states),
            Input::Images(pixels, scales) => (pixels, scales),
        };
        let weights = &state.weights.value;
        let mut shared = Array2::zeros((pixels.nrows(), weights.ncols()));
        state.product(cx, pixels, &mut shared);
        let label = |pass: usize, _: usize| pass.checked_sub(1).map(|label| label as Label);
        let labels = Labels::new(cx.spec, weights);
        cx.buffers.fit(self.goodness.len(), weights.ncols());
        labels.spread(flat(&shared), scales, flat_mut(&mut cx.buffers.h), &label, cx.workers);
    }

    /// The network's logits (N x classes), after the last layer.
    fn logits(&self, spec: &NetworkSpec) -> Array2<f32> {
        match spec.objective {
            Objective::Goodness => self.layers[spec.depth() - 1].clone(),
            Objective::Softmax => {
                let zeros = Array2::zeros((self.images, spec.classes));
                let counted = self.layers.iter().enumerate().filter(|(at, _)| spec.counts(*at));
                counted.fold(zeros, |sum, (_, own)| sum + own)
            }
        }
    }

    /// Adds the responses to these images, which have these labels, to each layer's `activity`.
    fn add_activity(&self, spec: &NetworkSpec, labels: &[Label], activity: &mut [LayerActivity]) {
        let contrast = spec.layers.contrast();
        for ((layer, response), logits) in
            activity.iter_mut().zip(&self.responses).zip(&self.layers)
        {
            layer.add_fired(response);
            let goodness = match spec.objective {
                Objective::Goodness => response.by_pass(self.images),
                Objective::Softmax if contrast.goodness_head => logits / contrast.scale,
                Objective::Softmax => continue,
            };

            let neutral_passes = usize::from(spec.embeds_labels());
            for (row, label) in flat(&goodness).chunks_exact(goodness.ncols()).zip(labels) {
                let positive = if contrast.is_unsupervised() { 0 } else { *label };
                layer.add_goodness(&row[neutral_passes..], positive);
            }
        }
    }

    /// The outputs of the last layer that ran, for the first view of each image.
    fn embeddings(&self, spec: &NetworkSpec) -> Array2<f32> {
        let layer = self.scope.depth - 1;
        let mut all = Array2::zeros((self.images, spec.embedding_width(layer)));
        if let Some(own) = spec.pooled_columns(layer) {
            for (mut row, pooled) in
                all.rows_mut().into_iter().zip(flat(&self.pooled).chunks(self.pooled.ncols()))
            {
                row.assign(&aview1(&pooled[own.clone()]));
            }
        } else if let Input::Layer(outputs) = &self.below {
            let map = spec.output(Shard { layer, index: 0 });
            let shards = flat(&outputs.states).chunks_exact(map.values());
            for (sums, shard) in flat_mut(&mut all).chunks_exact_mut(map.channels).zip(shards) {
                for position in shard.chunks_exact(map.channels) {
                    add(sums, position);
                }
            }
            all /= map.positions() as f32;
        }
        all
    }

    /// N x hypotheses: goodness of each label.
    fn hypotheses(&self) -> Array2<f32> {
        let hypotheses = self.goodness.len() / self.images.max(1) - 1;
        Array2::from_shape_fn((self.images, hypotheses), |(image, label)| {
            self.goodness[(label + 1) * self.images + image]
        })
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn probabilities_add_up_to_one_whatever_the_scores() {
        let spec = NetworkSpec::hinton(vec![4, 3, 3], 2);
        let scores = array![[0.0, 0.0], [1e30, -1e30], [0.0, 2f32.ln()]];
        let found = Answers::probabilities(&spec, &scores);
        let expected = array![[0.5, 0.5], [1.0, 0.0], [1.0 / 3.0, 2.0 / 3.0]];
        assert!(found.iter().zip(&expected).all(|(a, b): (&f32, &f32)| (a - b).abs() < 1e-6));
    }
}
