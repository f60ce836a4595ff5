//! The classifier head of a shard.
//!
//! Rule: its gradient never reaches another shard.

pub(super) mod joint;

use ndarray::{Array2, ArrayView2};

use super::Context;
use super::pass::{Mode, Pass};
use super::state::ShardState;
use crate::layer::{Backward, dense};
use crate::numerics::matrix::flat_mut;
use crate::numerics::product::{product, times};
use crate::numerics::reductions::argmax;
use crate::numerics::workers::Phase;
use crate::optimizer::{Group, Rule};
use crate::samples::Label;
use crate::spec::{Precision, Wiring};

pub(crate) struct Outcome {
    /// Mean cross-entropy, in nats.
    pub(crate) loss: f32,
    /// Samples whose largest logit was the label's.
    pub(crate) correct: u32,
}

/// Turns logits (B x classes) into gradients of the log-likelihood: smoothed one-hot label
/// minus softmax. The reported loss uses the unsmoothed label.
pub(crate) fn gradients(logits: &mut Array2<f32>, labels: &[Label], smoothing: f32) -> Outcome {
    let classes = logits.ncols();
    let share = smoothing / classes as f32;
    let mut loss = 0.0f64;
    let mut correct = 0;
    for (row, &label) in flat_mut(logits).chunks_exact_mut(classes).zip(labels) {
        let label = usize::from(label);
        let best = argmax(row);
        correct += u32::from(best == label);
        let top = row[best];
        let own = row[label];
        let mut total = 0.0;
        for x in row.iter_mut() {
            *x = libm::expf(*x - top);
            total += *x;
        }
        loss += f64::from(libm::logf(total) - (own - top));
        for x in row.iter_mut() {
            *x = -(*x / total);
        }
        if smoothing > 0.0 {
            row.iter_mut().for_each(|x| *x += share);
        }
        row[label] += 1.0 - smoothing;
    }
    Outcome { loss: (loss / labels.len() as f64) as f32, correct }
}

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

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn gradients_are_the_gradient_of_the_log_likelihood() {
        let logits = array![[0.3f32, -1.2, 2.0], [40.0, 0.0, -900.0]];
        let labels = [1, 0];
        let loss =
            |logits: &Array2<f32>| f64::from(gradients(&mut logits.clone(), &labels, 0.0).loss);
        let mut exact = logits.clone();
        let outcome = gradients(&mut exact, &labels, 0.0);
        assert_eq!(outcome.correct, 1);
        for k in 0..3 {
            let mut more = logits.clone();
            let mut less = logits.clone();
            more[[0, k]] += 1e-2;
            less[[0, k]] -= 1e-2;
            let slope = (loss(&more) - loss(&less)) / 2e-2;
            let expected = -f64::from(exact[[0, k]]) / 2.0;
            assert!((slope - expected).abs() < 1e-4, "{slope} {expected}");
        }
        assert!(exact.iter().all(|x| x.is_finite()));
        let mut smooth = logits.clone();
        gradients(&mut smooth, &labels, 0.3);
        let label = |row: usize, k: usize| f32::from(u8::from(usize::from(labels[row]) == k));
        for ((row, k), x) in smooth.indexed_iter() {
            let expected = exact[[row, k]] + 0.1 - 0.3 * label(row, k);
            assert!((x - expected).abs() < 1e-6, "{x} {expected}");
        }
    }
}
