//! Weighs blocks of features by the cross-validated error of a ridge classifier, which has a closed form.

use ndarray::{Array2, Axis};

use super::centre;
use super::cholesky::Cholesky;
use crate::backbone::Pretrained;
use crate::numerics::Inline;
use crate::numerics::matrix::{columns, flat};
use crate::numerics::product::{times, times_transposed};
use crate::numerics::reductions::dot;
use crate::samples::Label;

/// The ridge penalty, where a sample's features have length 1.
const PENALTY: f32 = 0.1;
/// Those that are tried for labels and numbers, which may be mostly noise.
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
    pub(super) len: usize,
    /// Its weight before any sample is seen.
    pub(super) prior: f32,
}

impl Pretrained {
    /// The features of each stage.
    #[must_use]
    pub fn feature_blocks(&self) -> Vec<FeatureBlock> {
        let mut blocks = Vec::from_iter(
            self.features_by_stage().into_iter().map(|len| FeatureBlock { len, prior: len as f32 }),
        );
        if let Some(last) = blocks.last_mut().filter(|_| self.encoder().is_some()) {
            last.prior *= LAST_BLOCK_PRIOR;
        }
        blocks
    }
}

pub(super) fn regularized(mut gram: Array2<f32>, penalty: f32) -> Array2<f32> {
    gram.diag_mut().mapv_inplace(|square| square + penalty);
    gram
}

pub(super) struct Weighting {
    /// The factor for each standardised feature, after which a sample has a length of about 1.
    pub(super) gains: Vec<f32>,
    pub(super) penalty: f32,
}

pub(super) fn weigh(
    features: &Array2<f32>,
    labels: &[Label],
    classes: usize,
    blocks: &[FeatureBlock],
) -> Weighting {
    let quota = (MAX_SAMPLES / classes).max(MIN_PER_CLASS);
    let of_class = |class| {
        (0..labels.len()).filter(move |sample| usize::from(labels[*sample]) == class).take(quota)
    };
    let chosen: Vec<usize> = (0..classes).flat_map(of_class).take(MAX_SAMPLES).collect();
    let labels = Vec::from_iter(chosen.iter().map(|sample| labels[*sample]));
    let targets = Array2::from_shape_fn((chosen.len(), classes), |(at, class)| {
        f32::from(usize::from(labels[at]) == class) - 1.0 / classes as f32
    });
    let validation =
        CrossValidation::new(&features.select(Axis(0), &chosen), &labels, targets, blocks);
    search(&validation, blocks, PENALTY)
}

/// The same for a fit to these logits, whose samples are in random order.
pub(super) fn weigh_for_logits(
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
    /// By block.
    grams: Vec<Array2<f32>>,
    targets: Array2<f32>,
    /// For each sample that other one, unless its class would then be empty.
    twins: Vec<Option<usize>>,
}

impl CrossValidation {
    fn new(
        features: &Array2<f32>,
        labels: &[Label],
        targets: Array2<f32>,
        blocks: &[FeatureBlock],
    ) -> Self {
        let count = labels.len();
        let mut grams = Vec::new();
        let mut first = 0;
        for block in blocks {
            grams.push(
                times_transposed(columns(features, first..first + block.len), &Inline)
                    / block.len as f32,
            );
            first += block.len;
        }
        let product = |a: usize, b: usize| grams.iter().map(|gram| gram[[a, b]]).sum::<f32>();
        let twin = |at: usize| {
            let others = (0..count).filter(|other| *other != at && labels[*other] == labels[at]);
            let similarity = |other: &usize| {
                product(at, *other) / product(*other, *other).sqrt().max(f32::EPSILON)
            };
            others.clone().nth(1).and(others.max_by(|a, b| similarity(a).total_cmp(&similarity(b))))
        };
        let twins = (0..count).map(twin).collect();
        Self { grams, targets, twins }
    }

    /// The squared error of all held-out answers (Rasmussen and Williams 2006, section 5.4.2, for two samples at a time).
    fn error(&self, shares: &[f32], penalty: f32) -> f32 {
        // The ones stand for a bias.
        let mut gram = Array2::ones(self.grams[0].dim());
        self.grams
            .iter()
            .zip(shares)
            .for_each(|(of_block, share)| gram.scaled_add(*share, of_block));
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
