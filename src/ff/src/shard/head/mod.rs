//! The classifier head of a shard.
//!
//! Rule: its gradient never reaches another shard.

pub(super) mod joint;

use ndarray::{Array2, ArrayView2};

use super::Context;
use super::pass::{Mode, Pass};
use super::state::ShardState;
use crate::layer::{Backward, dense};
use crate::numerics::product::{product, times};
use crate::numerics::workers::Phase;
use crate::optimizer::{Group, Rule};
use crate::spec::{Precision, Wiring};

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
}
