//! The lower convolution of a pair. It has no head: the gradient of the upper one passes through it.
//!
//! Rule: the gradient stops at the pair's input, so pairs train as independently as single layers.

use std::mem;
use std::ops::Range;

use ndarray::Array2;

use super::Context;
use super::batch_norm::BatchNorm;
use super::dropout::Dropout;
use super::state::ShardState;
use crate::layer::{Gradient, Operator};
use crate::numerics::matrix::flat;
use crate::numerics::workers::Phase;
use crate::optimizer::{Group, Rule};

/// The forward pass of the lower convolution. Matrices have a row per sample.
pub(super) struct LowerPass {
    operator: Operator,
    norm: BatchNorm,
    normalized: Array2<f32>,
    /// The choices of its pooling, which the upper convolution would overwrite.
    picks: Vec<u8>,
    pub(super) outputs: Array2<f32>,
}

impl LowerPass {
    pub(super) fn recycle(self, cx: &mut Context<'_>) {
        cx.buffers.give(self.normalized);
        cx.buffers.give(self.outputs);
    }
}

impl ShardState {
    /// The lower convolution's statistics follow those of the upper one.
    fn lower_statistics(&self, channels: usize) -> Range<usize> {
        let start = 2 * self.bias.value.len();
        start..start + 2 * channels
    }

    /// Runs the lower convolution, if the shard is a pair. Inference uses the running statistics.
    pub(super) fn lower_pass(
        &self,
        cx: &mut Context<'_>,
        inputs: &Array2<f32>,
        is_inference: bool,
    ) -> Option<LowerPass> {
        let operator = cx.spec.first_of_pair(cx.shard.layer)?;
        let [weights, bias] = self.extra.last_chunk()?;
        let map = operator.output();
        cx.mark(Phase::Forward);
        let shape = (inputs.nrows(), map.values());
        let (mut normalized, mut outputs) = (cx.buffers.take(shape), cx.buffers.take(shape));
        operator.with(|kind| {
            kind.forward(&weights.value, &[], inputs, &mut normalized, cx.buffers, cx.workers);
        });
        cx.mark(Phase::Normalization);
        let norm = if is_inference {
            BatchNorm::of(&self.statistics[self.lower_statistics(map.channels)])
        } else {
            BatchNorm::measure(&normalized, map.channels, cx.workers)
        };
        norm.activate(
            &mut normalized,
            flat(&bias.value),
            &Dropout::none(),
            &mut outputs,
            cx.workers,
        );
        let picks = mem::take(&mut cx.buffers.picks);
        Some(LowerPass { operator, norm, normalized, picks, outputs })
    }

    /// Updates the lower convolution, given the `directions` of its outputs.
    pub(super) fn train_lower(
        &mut self,
        cx: &mut Context<'_>,
        rule: &Rule,
        inputs: &Array2<f32>,
        mut pass: LowerPass,
        mut directions: Array2<f32>,
    ) {
        cx.mark(Phase::Directions);
        let sums =
            pass.norm.backward(&pass.normalized, &pass.outputs, 1.0, &mut directions, cx.workers);
        let running = self.lower_statistics(sums.len());
        pass.norm.update_running(&mut self.statistics[running]);
        let Some([weights, bias]) = self.extra.last_chunk_mut() else { return };
        rule.for_group(Group::Bias).update(bias, &sums, cx.workers);
        cx.buffers.picks = mem::take(&mut pass.picks);
        let gradient = Gradient { inputs: inputs.view(), directions: directions.view() };
        pass.operator
            .with(|kind| kind.backward(weights, &mut [], gradient, rule, cx.buffers, cx.workers));
        cx.buffers.give(directions);
        pass.recycle(cx);
    }
}
