//! The classifier head of a shard, and the joint head that answers for a network with adapters.
//!
//! The joint head is a linear regression on the pooled outputs of all groups. It learns by affine projection (Ozeki and
//! Umeda 1984). That comes close to a ridge regression in few passes, where gradient descent does not, and it keeps no
//! samples.
//!
//! The joint head also reads the output of SigLIP's frozen attention pooling. With logit adjustment, it shifts its
//! targets so that all classes have the same mean.
//!
//! Rule: a head's gradient never reaches another shard, and no gradient leaves the joint head.

use std::ops::Range;

use ndarray::{Array2, ArrayView2};

use super::{
    Activations, Context,
    batch_norm::scale,
    pass::{Mode, Pass},
    state::ShardState,
};
use crate::{
    backbone::Tuning,
    layer::{Backward, dense},
    numerics::{
        Inline,
        kernel::ranges,
        matrix::{columns_mut, flat, flat_mut, rows},
        multiply::multiply_add,
        product::{product, times},
        ridge::solve,
        workers::{Phase, each},
    },
    optimizer::{Group, Rule},
    spec::{JointPlace, NetworkSpec, Precision, Wiring},
    target::Truth,
};

/// The forward pass of a head, up to its output layer.
pub(super) struct HeadPass<'a> {
    hidden: Pass<'a>,
}

impl<'a> HeadPass<'a> {
    pub(super) fn new(
        cx: &mut Context<'_>,
        state: &ShardState,
        wiring: &'a Wiring,
        states: &'a Array2<f32>,
        mode: Mode<'_>,
    ) -> Self {
        cx.mark(Phase::Head);
        Self { hidden: Pass::of_head(wiring, states).forward(cx, state, mode) }
    }

    /// The inputs of the head's output layer.
    pub(super) fn features(&self) -> ArrayView2<'_, f32> {
        self.hidden.outputs().view()
    }

    /// Trains the head on its errors (N x classes), and returns the gradients of the shard's outputs.
    pub(super) fn backward(
        self,
        cx: &mut Context<'_>,
        state: &mut ShardState,
        rule: &Rule,
        errors: &Array2<f32>,
    ) -> Array2<f32> {
        let mut gradients = cx.buffers.take(self.features().dim());
        product(errors.view(), state.head.value.t(), gradients.view_mut(), cx.workers);
        state.train_output(cx, rule, self.features(), errors);
        let gradients = self.hidden.backward(cx, state, rule, gradients);
        self.recycle(cx);
        gradients.expect("a head reads its input")
    }

    pub(super) fn recycle(self, cx: &mut Context<'_>) {
        let outputs = self.hidden.finish(cx);
        cx.buffers.give(outputs);
    }
}

impl ShardState {
    /// This shard's logits plus `below`: N x classes.
    pub(crate) fn logits(
        &self,
        cx: &Context<'_>,
        features: ArrayView2<'_, f32>,
        below: &Array2<f32>,
    ) -> Array2<f32> {
        cx.mark(Phase::Head);
        times(features, self.head.value.view(), cx.workers) + below
    }

    pub(super) fn train_output(
        &mut self,
        cx: &mut Context<'_>,
        rule: &Rule,
        features: ArrayView2<'_, f32>,
        errors: &Array2<f32>,
    ) {
        let backward = Backward::new(features.view(), errors.view());
        let rule = rule.for_group(Group::Output);
        dense::update(Precision::F32, &mut self.head, backward, &[], &rule, cx.buffers, cx.workers);
    }

    /// The joint head's logits (N x classes) for N x features.
    pub(super) fn joint_logits(&self, place: &JointPlace, features: &Array2<f32>) -> Array2<f32> {
        self.joint_scores(place, self.standardized(place, features).view())
    }

    fn joint_scores(&self, place: &JointPlace, standardized: ArrayView2<'_, f32>) -> Array2<f32> {
        times(standardized, self.parameter(place.weights).value.t(), &Inline)
            + &self.parameter(place.bias).value
    }

    fn standardized(&self, place: &JointPlace, features: &Array2<f32>) -> Array2<f32> {
        let (means, variances) =
            self.statistics[place.statistics.clone()].split_at(features.ncols());
        let scales: Vec<f32> = variances.iter().copied().map(scale).collect();
        Array2::from_shape_fn(features.dim(), |(row, at)| {
            (features[[row, at]] - means[at]) * scales[at]
        })
    }

    pub(super) fn train_joint(
        &mut self,
        spec: &NetworkSpec,
        place: &JointPlace,
        features: &Array2<f32>,
        truth: Truth<'_>,
    ) {
        let labels = truth.labels;
        let offsets = spec.target_offsets();
        let targets = spec.target().ideal_logits(truth.outputs).unwrap_or_else(|| {
            Array2::from_shape_fn((labels.len(), spec.classes), |(row, class)| {
                TARGET * (f32::from(usize::from(labels[row]) == class) + offsets[class])
            })
        });

        self.update_means(place, features, &targets);
        let standardized = self.standardized(place, features);
        let rate = rate(spec.last_fit(), self.step);
        let weighed = weighed(spec, standardized.clone());
        for block in ranges(0..labels.len(), BLOCK) {
            let samples = rows(&standardized, block.clone());
            let directions = rows(&weighed, block.clone());
            let mut errors = (&rows(&targets, block) - &self.joint_scores(place, samples)) * rate;
            let mut gram = times(samples, directions.t(), &Inline);
            gram.diag_mut().mapv_inplace(|square| square + RIDGE * features.ncols() as f32);
            solve(gram, &mut errors);
            multiply_add(
                errors.t(),
                directions,
                self.parameter_mut(place.weights).value.view_mut(),
            );
        }
    }

    /// A regression passes through the means of its features and targets, so the bias is the mean target.
    fn update_means(&mut self, place: &JointPlace, features: &Array2<f32>, targets: &Array2<f32>) {
        let share = AVERAGING.max(1.0 / (self.step + 1) as f32);
        let (means, variances) =
            self.statistics[place.statistics.clone()].split_at_mut(features.ncols());
        blend(means, features, share);
        let squares = Array2::from_shape_fn(features.dim(), |(row, at)| {
            (features[[row, at]] - means[at]) * (features[[row, at]] - means[at])
        });
        blend(variances, &squares, share);
        blend(flat_mut(&mut self.parameter_mut(place.bias).value), targets, share);
    }
}

/// The joint head's target score for a sample's class. For the other classes it is 0.
const TARGET: f32 = 8.0;

/// Samples that the joint head fits together.
const BLOCK: usize = 16;

/// The ridge penalty of the fit to one block, for each feature.
const RIDGE: f32 = 0.125;

/// With large groups, the last one counts this many times as much as each other.
const LAST_GROUP_WEIGHT: f32 = 4.0;

/// The share of a step in the running means.
const AVERAGING: f32 = 0.05;

/// What a layer passes up. Beside its states, a group has the pooled outputs of all groups so far.
pub(super) fn passed_up(cx: &Context<'_>, states: Array2<f32>, below: &Array2<f32>) -> Activations {
    let mut pooled = below.clone();
    if cx.spec.layers.tuning().has_joint_head {
        let map = cx.spec.output(cx.shard);
        let first = cx.spec.pooled_features(cx.shard.layer);
        let all = flat_mut(&mut pooled).chunks_exact_mut(below.ncols());
        let spec = cx.spec;
        let layer = cx.shard.layer;
        each(cx.workers, flat(&states).chunks_exact(map.values()).zip(all), |(tokens, all)| {
            let own = &mut all[first..spec.pooled_features(layer + 1)];
            match spec.layers.frozen() {
                Some(frozen) => {
                    own.copy_from_slice(&frozen.pool(layer, map, tokens, spec.fidelity()))
                }
                None => own.fill(f32::NAN),
            }
        });
    }
    Activations { states, logits: pooled }
}

fn weighed(spec: &NetworkSpec, mut features: Array2<f32>) -> Array2<f32> {
    if spec.layers.tuning() == Tuning::LORA_LARGE_GROUPS {
        let last = spec.pooled_features(spec.depth() - 1)..features.ncols();
        columns_mut(&mut features, last).mapv_inplace(|x| LAST_GROUP_WEIGHT * x);
    }
    features
}

/// The share of its errors that a step corrects. It falls during the last fit, so that the noise of single steps fades.
fn rate(last_fit: Range<u64>, step: u64) -> f32 {
    if !last_fit.contains(&step) {
        return 1.0;
    }
    (last_fit.end - step) as f32 / (last_fit.end - last_fit.start) as f32
}

/// Gives the mean of the rows this share of `running`.
fn blend(running: &mut [f32], rows: &Array2<f32>, share: f32) {
    let weight = share / rows.nrows() as f32;
    running.iter_mut().for_each(|mean| *mean *= 1.0 - share);
    for row in flat(rows).chunks_exact(rows.ncols()) {
        running.iter_mut().zip(row).for_each(|(mean, x)| *mean += weight * x);
    }
}
