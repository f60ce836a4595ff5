//! Starts a layer on features from a linear probe: a ridge classifier in which cross-validation has weighed each block.
//!
//! From random weights and few photos, gradient descent stays one to four points behind that classifier.
//!
//! A block is a stage of a network. The weights enter through the layer's start, so model files and exports need no
//! scaling of the inputs.
//!
//! Three quarters of the layer's units get random mixtures of the classifier's scores, in opposite pairs, and the head
//! undoes the mixing. The other units start at random. With `--balance` or logit adjustment, rare classes get larger
//! targets.
//!
//! Rule: the start follows from the spec and the training samples alone, so every machine computes the same one.

mod cholesky;

use ndarray::{Array2, Axis};

use self::cholesky::Cholesky;
use crate::{
    backbone::Pretrained,
    numerics::{
        Inline,
        matrix::{columns, flat, flat_mut},
        product::{times, times_transposed},
        reductions::{add, dot},
    },
    rng::{Key, Purpose},
    samples::{Batch, Label},
    shard::{ShardState, batch_norm::scale},
    spec::{NetworkSpec, Norm, Objective},
};

/// Batch normalisation ignores the length of a unit's weights, but Adam turns long ones slowly. So the probe's units
/// stay near it, while the others learn what it misses.
const PROBE_LENGTH: f32 = 10.0;
const RANDOM_LENGTH: f32 = 0.1;

/// The outputs of all samples are in memory at once.
const MAX_UNITS: usize = 4096;

/// The logit that the probe's score of 1 becomes.
const LOGIT: f32 = 6.0;

/// The largest bias of a unit, in deviations. Only a probe that explains next to nothing would need more.
const MAX_BIAS: f32 = 10.0;

/// A feature's deviation counts as at least a step of its byte, which is about this much of a normalised input.
const ROUNDING_VARIANCE: f32 = 0.001;

/// A ridge classifier, with the samples that it was fitted to.
#[derive(Debug)]
pub struct LinearProbe {
    /// Features x classes, for centred inputs.
    weights: Array2<f32>,
    /// What each class adds to its score for being common.
    offsets: Vec<f32>,
    inputs: Array2<f32>,
}

impl NetworkSpec {
    /// Three quarters of the units carry the probe. They come in opposite pairs, whose difference undoes the ReLU.
    fn probe_pairs(&self) -> usize {
        3 * self.layers.map(1).channels / 8
    }

    /// Whether its layer can start from a [`LinearProbe`].
    #[doc(hidden)]
    #[must_use]
    pub fn can_hold_probe(&self) -> bool {
        self.shards().len() == 1
            && !self.layers.is_convolutional()
            && self.objective == Objective::Softmax
            && self.norm == Norm::Batch
            && self.head.is_linear()
            && (LinearProbe::min_units(self.classes)..=MAX_UNITS)
                .contains(&self.layers.map(1).channels)
    }
}

impl LinearProbe {
    /// The most samples of one fit, whose time grows with their cube.
    pub const MAX_SAMPLES: usize = 3000;

    /// The most fits in a [mean](Self::mean). Every machine of a run computes them all.
    pub const MAX_FITS: usize = 8;

    /// The classes that the widest layer can hold a probe for.
    pub const MAX_CLASSES: usize = 3 * MAX_UNITS / 8;

    /// The fewest units that can hold a probe for so many classes.
    #[must_use]
    pub fn min_units(classes: usize) -> usize {
        classes.saturating_mul(8).div_ceil(3)
    }

    /// `blocks` cover all features. With `is_balanced`, rare classes count as much as common ones.
    #[must_use]
    pub fn fit(
        samples: Batch,
        spec: &NetworkSpec,
        blocks: &[FeatureBlock],
        is_balanced: bool,
    ) -> Self {
        let classes = spec.classes;
        let Batch { pixels: inputs, labels, outputs, .. } = samples;
        let ideal = spec.target().ideal_logits(outputs.view()).map(|logits| logits / LOGIT);

        let mut scaled = inputs.clone();
        let [_, variances] = centre(&mut scaled);
        let inverse_deviations: Vec<f32> =
            variances.iter().map(|variance| 1.0 / (variance + ROUNDING_VARIANCE).sqrt()).collect();
        scale_columns(&mut scaled, &inverse_deviations);

        let Weighting { gains, penalty } = match &ideal {
            Some(ideal) => weigh_for_logits(&scaled, ideal, blocks),
            None => weigh(&scaled, &labels, classes, blocks),
        };
        let even_share = if ideal.is_some() { 0.0 } else { 1.0 / classes as f32 };
        scale_columns(&mut scaled, &gains);

        let mut targets = ideal.unwrap_or_else(|| {
            Array2::from_shape_fn((labels.len(), classes), |(sample, class)| {
                f32::from(usize::from(labels[sample]) == class)
            })
        });
        let [shares, _] = centre(&mut targets);
        let mut offsets: Vec<f32> = shares.iter().map(|share| share - even_share).collect();
        if is_balanced {
            // The fit is nearly exact, so weights on its samples would change nothing.
            let gains = shares
                .iter()
                .map(|share| if *share > 0.0 { (even_share / share).sqrt() } else { 0.0 });
            scale_columns(&mut targets, &Vec::from_iter(gains));
            offsets.fill(0.0);
        }

        let solution = Cholesky::of(regularized(times_transposed(scaled.view(), &Inline), penalty))
            .solve(&targets);
        scale_columns(&mut scaled, &gains);
        scale_columns(&mut scaled, &inverse_deviations);
        Self { weights: times(scaled.t(), solution.view(), &Inline), offsets, inputs }
    }

    /// The mean of fits to disjoint samples is nearly as good as one fit to all (Zhang, Duchi and Wainwright 2015).
    #[must_use]
    pub fn mean(mut fits: impl ExactSizeIterator<Item = Self>) -> Option<Self> {
        let count = fits.len() as f32;
        let mut mean = fits.next()?;
        for fit in fits {
            mean.weights += &fit.weights;
            add(&mut mean.offsets, &fit.offsets);
        }
        for sum in mean.weights.iter_mut().chain(&mut mean.offsets) {
            *sum /= count;
        }
        Some(mean)
    }

    /// A layer and a head that answer as the probe does. [`NetworkSpec::can_hold_probe`] must hold.
    #[must_use]
    pub fn first_state(&self, spec: &NetworkSpec) -> ShardState {
        // A unit for a single class would be normalised by batches that lack that class, so each mixes all classes.
        let mixtures = orthonormal_rows(spec.seed, spec.classes, spec.probe_pairs());
        let directions = times(mixtures.t(), self.weights.t(), &Inline);
        let lengths: Vec<f32> = flat(&directions)
            .chunks_exact(directions.ncols())
            .map(|row| dot(row, row).sqrt())
            .collect();

        // Samples that are all alike give no direction.
        let pairs = (0..lengths.len()).filter(|pair| lengths[*pair].is_normal());
        let units: Vec<_> =
            pairs.flat_map(|pair| [(pair, 2 * pair, 1.0), (pair, 2 * pair + 1, -1.0)]).collect();

        let mut state = ShardState::init(spec, spec.top_shard());
        state.weights.value *= RANDOM_LENGTH;
        for &(pair, unit, sign) in &units {
            state
                .weights
                .value
                .column_mut(unit)
                .assign(&(&directions.row(pair) * (sign * PROBE_LENGTH / lengths[pair])));
        }

        let [means, variances] =
            centre(&mut times(self.inputs.view(), state.weights.value.view(), &Inline));
        for &(pair, unit, sign) in &units {
            let mixture = mixtures.column(pair);
            let deviation = lengths[pair] / PROBE_LENGTH / scale(variances[unit]);
            state.bias.value[[0, unit]] = (sign * dot(&mixture.to_vec(), &self.offsets)
                / deviation)
                .clamp(-MAX_BIAS, MAX_BIAS);
            state.head.value.row_mut(unit).assign(&(&mixture * (sign * LOGIT * deviation)));
        }
        state.statistics = [means, variances].concat();
        state
    }
}

/// Subtracts each column's mean. Returns the means and the variances.
fn centre(rows: &mut Array2<f32>) -> [Vec<f32>; 2] {
    let (count, width) = rows.dim();
    let mut means = vec![0.0; width];
    for row in flat(rows).chunks_exact(width) {
        add(&mut means, row);
    }
    for sum in &mut means {
        *sum /= count as f32;
    }

    let mut variances = vec![0.0; width];
    for row in flat_mut(rows).chunks_exact_mut(width) {
        for ((x, mean), variance) in row.iter_mut().zip(&means).zip(&mut variances) {
            *x -= mean;
            *variance += *x * *x / count as f32;
        }
    }
    [means, variances]
}

fn scale_columns(rows: &mut Array2<f32>, factors: &[f32]) {
    for row in flat_mut(rows).chunks_exact_mut(factors.len()) {
        row.iter_mut().zip(factors).for_each(|(x, factor)| *x *= factor);
    }
}

/// Random rows after Gram-Schmidt. There are at least as many columns.
fn orthonormal_rows(seed: u64, rows: usize, columns: usize) -> Array2<f32> {
    // The network has no second layer, so this stream is free.
    let mut stream = Key { layer: 1, ..Key::new(seed, Purpose::Weights) }.stream();
    let mut all = Array2::from_shape_simple_fn((rows, columns), || stream.normal());
    for at in 0..rows {
        let (done, rest) = flat_mut(&mut all).split_at_mut(at * columns);
        let row = &mut rest[..columns];
        for earlier in done.chunks_exact(columns) {
            let along = dot(row, earlier);
            row.iter_mut().zip(earlier).for_each(|(x, other)| *x -= along * other);
        }
        let length = dot(row, row).sqrt();
        row.iter_mut().for_each(|x| *x /= length);
    }
    all
}

/// The ridge penalty, where a sample's features have length 1.
const PENALTY: f32 = 0.1;
/// The penalties that are tried for labels and numbers, which may be mostly noise.
const PENALTIES: [f32; 5] = [0.03, 0.1, 0.3, 1.0, 3.0];

/// The samples that take part. With many classes they come from some of them, so that each has several.
const MAX_SAMPLES: usize = 400;
const MIN_PER_CLASS: usize = 4;

/// In each round a block's weight may double or halve.
const ROUNDS: usize = 3;

/// What a squared doubling costs, as a share of the error times the samples. Few samples thus stay near the prior.
const CAUTION: f32 = 0.05;

/// A transformer's last block starts with this many times the weight of the others.
const LAST_BLOCK_PRIOR: f32 = 4.0;

/// Consecutive features that get one weight.
#[derive(Clone, Copy, Debug)]
pub struct FeatureBlock {
    len: usize,
    /// Its weight before any sample is seen.
    prior: f32,
}

impl Pretrained {
    /// The features of each stage.
    #[must_use]
    pub fn feature_blocks(&self) -> Vec<FeatureBlock> {
        let mut blocks = Vec::from_iter(
            self.features_by_stage().into_iter().map(|len| FeatureBlock { len, prior: len as f32 }),
        );
        if self.encoder().is_some()
            && let Some(last) = blocks.last_mut()
        {
            last.prior *= LAST_BLOCK_PRIOR;
        }
        blocks
    }
}

fn regularized(mut gram: Array2<f32>, penalty: f32) -> Array2<f32> {
    gram.diag_mut().mapv_inplace(|square| square + penalty);
    gram
}

struct Weighting {
    /// The factor for each standardised feature, after which a sample has a length of about 1.
    gains: Vec<f32>,
    penalty: f32,
}

/// Weighs blocks of features by the cross-validated error of a ridge classifier, which has a closed form.
fn weigh(
    features: &Array2<f32>,
    labels: &[Label],
    classes: usize,
    blocks: &[FeatureBlock],
) -> Weighting {
    let quota = (MAX_SAMPLES / classes).max(MIN_PER_CLASS);
    let by_class = (0..classes).flat_map(|class| {
        (0..labels.len()).filter(move |sample| usize::from(labels[*sample]) == class).take(quota)
    });
    let chosen: Vec<usize> = by_class.take(MAX_SAMPLES).collect();

    let labels = Vec::from_iter(chosen.iter().map(|sample| labels[*sample]));
    let targets = Array2::from_shape_fn((chosen.len(), classes), |(at, class)| {
        f32::from(usize::from(labels[at]) == class) - 1.0 / classes as f32
    });
    let validation =
        CrossValidation::new(&features.select(Axis(0), &chosen), &labels, targets, blocks);
    search(&validation, blocks, PENALTY)
}

/// Weighs blocks of features for a fit to these logits, whose samples are in random order.
fn weigh_for_logits(
    features: &Array2<f32>,
    logits: &Array2<f32>,
    blocks: &[FeatureBlock],
) -> Weighting {
    let chosen = Vec::from_iter(0..features.nrows().min(MAX_SAMPLES));
    let mut targets = logits.select(Axis(0), &chosen);
    centre(&mut targets);
    let validation = CrossValidation::new(
        &features.select(Axis(0), &chosen),
        &vec![0; chosen.len()],
        targets,
        blocks,
    );
    let prior = shares(blocks, &vec![0; blocks.len()]);
    let errors = PENALTIES.map(|penalty| (validation.error(&prior, penalty), penalty));
    let best = errors.into_iter().min_by(|(one, _), (other, _)| one.total_cmp(other));
    search(&validation, blocks, best.map_or(PENALTY, |(_, penalty)| penalty))
}

fn search(validation: &CrossValidation, blocks: &[FeatureBlock], penalty: f32) -> Weighting {
    let cost = |doublings: &[i32]| {
        let distance: i32 = doublings.iter().map(|count| count * count).sum();
        validation.error(&shares(blocks, doublings), penalty)
            * (1.0 + CAUTION * distance as f32 / validation.twins.len() as f32)
    };

    let mut best = vec![0; blocks.len()];
    let mut least = cost(&best);
    for block in (0..ROUNDS).flat_map(|_| 0..blocks.len()) {
        for step in [-1, 1] {
            let mut other = best.clone();
            other[block] += step;
            let other_cost = cost(&other);
            if other_cost < least {
                best = other;
                least = other_cost;
                break;
            }
        }
    }

    let weighed = blocks.iter().zip(shares(blocks, &best));
    let gains =
        weighed.flat_map(|(block, share)| vec![(share / block.len as f32).sqrt(); block.len]);
    Weighting { gains: gains.collect(), penalty }
}

fn shares(blocks: &[FeatureBlock], doublings: &[i32]) -> Vec<f32> {
    let weights =
        blocks.iter().zip(doublings).map(|(block, count)| libm::ldexpf(block.prior, *count));
    let total: f32 = weights.clone().sum();
    weights.map(|weight| weight / total).collect()
}

/// Each sample is held out together with the most similar one of its class. Otherwise a second photo of the same
/// scene would favour the blocks that recognise scenes.
struct CrossValidation {
    /// The Gram matrix of each block.
    grams: Vec<Array2<f32>>,
    targets: Array2<f32>,
    /// For each sample, the most similar one of its class, unless the class would then be empty.
    twins: Vec<Option<usize>>,
}

/// The sample of its class that is most similar to sample `at`; `None` unless the class has a third one.
fn twin(grams: &[Array2<f32>], labels: &[Label], at: usize) -> Option<usize> {
    let product = |a: usize, b: usize| grams.iter().map(|gram| gram[[a, b]]).sum::<f32>();
    let similarity =
        |other: usize| product(at, other) / product(other, other).sqrt().max(f32::EPSILON);

    let others = (0..labels.len()).filter(|other| *other != at && labels[*other] == labels[at]);
    others.clone().nth(1)?;
    others.max_by(|a, b| similarity(*a).total_cmp(&similarity(*b)))
}

impl CrossValidation {
    fn new(
        features: &Array2<f32>,
        labels: &[Label],
        targets: Array2<f32>,
        blocks: &[FeatureBlock],
    ) -> Self {
        let mut grams = Vec::new();
        let mut first = 0;
        for block in blocks {
            grams.push(
                times_transposed(columns(features, first..first + block.len), &Inline)
                    / block.len as f32,
            );
            first += block.len;
        }

        let twins = (0..labels.len()).map(|at| twin(&grams, labels, at)).collect();
        Self { grams, targets, twins }
    }

    /// The squared error of all held-out answers (Rasmussen and Williams 2006, section 5.4.2, for two samples at a time).
    fn error(&self, shares: &[f32], penalty: f32) -> f32 {
        // The ones stand for a bias.
        let mut gram = Array2::ones(self.grams[0].dim());
        for (of_block, share) in self.grams.iter().zip(shares) {
            gram.scaled_add(*share, of_block);
        }

        let inverse = Cholesky::of(regularized(gram, penalty)).inverse();
        let solution = times(inverse.view(), self.targets.view(), &Inline);
        let errors = Array2::from_shape_fn(solution.dim(), |(at, class)| {
            let twin = self.twins[at].unwrap_or(at);
            let along = if twin == at { 0.0 } else { inverse[[at, twin]] / inverse[[twin, twin]] };
            (solution[[at, class]] - along * solution[[twin, class]])
                / (inverse[[at, at]] - along * inverse[[at, twin]])
        });
        dot(flat(&errors), flat(&errors))
    }
}

#[cfg(test)]
mod tests;
