//! The classifier head of a shard.
//!
//! Rule: its gradient never reaches another shard.

use std::borrow::Cow;

use ndarray::{Array2, ArrayView2};

use super::Context;
use super::batch_norm::BatchNorm;
use super::dropout::Dropout;
use super::state::ShardState;
use crate::layer::averages::Averages;
use crate::layer::{Gradient, Operator, dense};
use crate::numerics::matrix::flat_mut;
use crate::numerics::product::times;
use crate::numerics::reductions::argmax;
use crate::numerics::workers::Phase;
use crate::optimizer::{Group, Rule};

pub(crate) struct Outcome {
    /// Mean cross-entropy, in nats.
    pub(crate) loss: f32,
    /// Samples whose largest logit was the label's.
    pub(crate) correct: u32,
}

/// Turns logits (B x classes) into ascent directions of the log-likelihood: smoothed one-hot label
/// minus softmax. The reported loss uses the unsmoothed label.
pub(crate) fn directions(logits: &mut Array2<f32>, labels: &[u8], smoothing: f32) -> Outcome {
    let classes = logits.ncols();
    let share = smoothing / classes as f32;
    let (mut loss, mut correct) = (0.0f64, 0);
    for (row, &label) in flat_mut(logits).chunks_exact_mut(classes).zip(labels) {
        let (label, best) = (usize::from(label), argmax(row));
        correct += u32::from(best == label);
        let (top, own) = (row[best], row[label]);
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

/// The forward pass of a head's hidden layer. Matrices have a row per sample.
struct Hidden {
    operator: Operator,
    /// The pooling that produced `inputs`.
    averages: Option<Averages>,
    inputs: Array2<f32>,
    norm: BatchNorm,
    /// Normalised pre-activations; after the backward pass, their directions.
    products: Array2<f32>,
    outputs: Array2<f32>,
}

/// The forward pass of a head, up to its output layer.
pub(crate) struct HeadPass<'a> {
    /// The shard's outputs.
    states: &'a Array2<f32>,
    hidden: Vec<Hidden>,
    /// The pooling that produced `features`.
    averages: Option<Averages>,
    features: Cow<'a, Array2<f32>>,
}

impl HeadPass<'_> {
    /// The inputs of the head's output layer.
    pub(crate) fn features(&self) -> ArrayView2<'_, f32> {
        self.features.view()
    }

    /// Backpropagates the errors (N x classes) to the shard's outputs. Call it before the head's
    /// weights are updated.
    pub(super) fn backward(
        &mut self,
        cx: &mut Context<'_>,
        state: &ShardState,
        errors: &Array2<f32>,
    ) -> Array2<f32> {
        let mut directions = times(errors.view(), state.head.value.t(), cx.workers);
        let mut averages = self.averages;
        for (hidden, weights) in self.hidden.iter_mut().zip(&state.hidden).rev() {
            let Hidden { operator, norm, products, outputs, .. } = hidden;
            if let Some(averages) = averages {
                let mut maps = Array2::zeros(outputs.dim());
                averages.backward(&directions, &mut maps, cx.workers);
                directions = maps;
            }
            norm.backward(products, outputs, 1.0, &mut directions, cx.workers);
            *products = directions;
            directions = operator.with(|kind| {
                kind.input_directions(&weights.value, products, cx.buffers, cx.workers)
            });
            averages = hidden.averages;
        }
        let mut maps = cx.buffers.take(self.states.dim());
        match averages {
            Some(averages) => averages.backward(&directions, &mut maps, cx.workers),
            None => maps.assign(&directions),
        }
        maps
    }
}

impl ShardState {
    /// Runs the head's hidden layers on the shard's outputs. Inference uses the running statistics.
    pub(crate) fn head_pass<'a>(
        &self,
        cx: &mut Context<'_>,
        states: &'a Array2<f32>,
        is_inference: bool,
    ) -> HeadPass<'a> {
        cx.mark(Phase::Head);
        let (layers, features) = cx.spec.head_layers(cx.shard);
        let (mut map, mut hidden) = (cx.spec.output(cx.shard), Vec::<Hidden>::new());
        for (at, operator) in layers.into_iter().flatten().enumerate() {
            let below = hidden.last().map_or(states, |it| &it.outputs);
            let averages = Averages::between(map, operator.input.map);
            let inputs = averages.map_or_else(|| below.clone(), |it| it.forward(below, cx.workers));
            map = operator.output();
            let mut products = cx.buffers.take((states.nrows(), map.values()));
            let weights = &self.hidden[at].value;
            operator.with(|kind| {
                kind.forward(weights, &[], &inputs, &mut products, cx.buffers, cx.workers);
            });
            let norm = if is_inference {
                BatchNorm::of(&self.statistics[self.hidden_statistics(at)])
            } else {
                BatchNorm::measure(&products, map.channels, cx.workers)
            };
            let (no_bias, mut outputs) = (vec![0.0; map.channels], Array2::zeros(products.dim()));
            norm.activate(&mut products, &no_bias, &Dropout::none(), &mut outputs, cx.workers);
            hidden.push(Hidden { operator, averages, inputs, norm, products, outputs });
        }
        let averages = Averages::between(map, features);
        let features = match (averages, hidden.last().map(|it| &it.outputs)) {
            (Some(it), last) => Cow::Owned(it.forward(last.unwrap_or(states), cx.workers)),
            (None, Some(last)) => Cow::Owned(last.clone()),
            (None, None) => Cow::Borrowed(states),
        };
        HeadPass { states, hidden, averages, features }
    }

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
        let gradient = Gradient { inputs: features.view(), directions: errors.view() };
        let rule = rule.for_group(Group::Output);
        dense::update(&mut self.head, gradient, &[], &rule, &mut cx.buffers.blocks, cx.workers);
    }

    /// Updates the hidden layers, after [`HeadPass::backward`].
    pub(super) fn train_hidden(&mut self, cx: &mut Context<'_>, rule: &Rule, pass: HeadPass<'_>) {
        for (at, hidden) in pass.hidden.into_iter().enumerate() {
            let Hidden { operator, inputs, norm, products, .. } = hidden;
            let running = self.hidden_statistics(at);
            norm.update_running(&mut self.statistics[running]);
            let gradient = Gradient { inputs: inputs.view(), directions: products.view() };
            let weights = &mut self.hidden[at];
            operator.with(|kind| {
                let rule = rule.for_group(kind.weights().group.in_head());
                kind.backward(weights, &mut [], gradient, &rule, cx.buffers, cx.workers);
            });
            cx.buffers.give(products);
        }
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn directions_are_the_gradient_of_the_log_likelihood() {
        let logits = array![[0.3f32, -1.2, 2.0], [40.0, 0.0, -900.0]];
        let labels = [1, 0];
        let loss =
            |logits: &Array2<f32>| f64::from(directions(&mut logits.clone(), &labels, 0.0).loss);
        let mut exact = logits.clone();
        let outcome = directions(&mut exact, &labels, 0.0);
        assert_eq!(outcome.correct, 1);
        for k in 0..3 {
            let (mut more, mut less) = (logits.clone(), logits.clone());
            more[[0, k]] += 1e-2;
            less[[0, k]] -= 1e-2;
            let slope = (loss(&more) - loss(&less)) / 2e-2;
            let expected = -f64::from(exact[[0, k]]) / 2.0;
            assert!((slope - expected).abs() < 1e-4, "{slope} {expected}");
        }
        assert!(exact.iter().all(|x| x.is_finite()));
        let mut smooth = logits.clone();
        directions(&mut smooth, &labels, 0.3);
        let label = |row: usize, k: usize| f32::from(u8::from(usize::from(labels[row]) == k));
        for ((row, k), x) in smooth.indexed_iter() {
            let expected = exact[[row, k]] + 0.1 - 0.3 * label(row, k);
            assert!((x - expected).abs() < 1e-6, "{x} {expected}");
        }
    }
}
