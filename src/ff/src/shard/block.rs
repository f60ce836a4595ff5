//! The forward and backward pass through a list of units with batch normalisation.
//!
//! Rule: the gradient crosses the units of a layer and its head, and stops at the layer's input.

use ndarray::Array2;

use super::Context;
use super::batch_norm::{Activation, BatchNorm, rectify_gradients};
use super::dropout::Dropout;
use super::state::ShardState;
use crate::layer::pooling::{pool_overlapping, unpool_overlapping};
use crate::layer::units::Unit;
use crate::layer::{ArgmaxIndices, Backward, ProductSpec, SavedTensors, Sign};
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::simd::vectorized;
use crate::numerics::workers::Phase;
use crate::optimizer::{Group, Rule};
use crate::spec::Precision;
use crate::spec::Wired;

/// How a list of units is run.
#[derive(Clone, Copy)]
pub(crate) enum Mode<'a> {
    /// With the mini-batch's statistics, and this dropout after the last unit.
    Training(&'a Dropout),
    /// With the running statistics. Nothing is kept for a backward pass.
    Inference,
}

/// The forward pass of one unit. Matrices have a row per sample.
struct Record {
    /// Its input after average pooling.
    averaged: Option<Array2<f32>>,
    /// Its product, as it was computed.
    product: Option<ProductSpec>,
    saved: SavedTensors,
    norm: BatchNorm,
    normalized: Array2<f32>,
    pooling_argmax: ArgmaxIndices,
    outputs: Array2<f32>,
}

/// The forward pass of a list of units.
pub(crate) struct Pass<'a> {
    units: &'a [Wired],
    inputs: &'a Array2<f32>,
    records: Vec<Record>,
    /// Dropout's scale for the remaining outputs of the last unit.
    slope: f32,
    is_head: bool,
}

impl<'a> Pass<'a> {
    /// Of a layer, whose input gets no gradient.
    pub(crate) fn of_layer(units: &'a [Wired], inputs: &'a Array2<f32>) -> Self {
        Self { units, inputs, records: Vec::new(), slope: 1.0, is_head: false }
    }

    pub(crate) fn of_head(units: &'a [Wired], inputs: &'a Array2<f32>) -> Self {
        Self { is_head: true, ..Self::of_layer(units, inputs) }
    }

    fn value(&self, number: usize) -> &Array2<f32> {
        number.checked_sub(1).map_or(self.inputs, |at| &self.records[at].outputs)
    }

    /// The outputs of the last unit, or the inputs if there is none.
    pub(crate) fn outputs(&self) -> &Array2<f32> {
        self.value(self.records.len())
    }

    /// The summed variance of the last unit's pre-activations.
    pub(super) fn variance(&self) -> f32 {
        self.records.last().map_or(0.0, |it| it.norm.variance())
    }

    fn mark(&self, cx: &Context<'_>, phase: Phase) {
        cx.mark(if self.is_head { Phase::Head } else { phase });
    }

    /// Runs all units.
    pub(crate) fn forward(
        mut self,
        cx: &mut Context<'_>,
        state: &ShardState,
        mode: Mode<'_>,
    ) -> Self {
        let none = Dropout::none();
        for (at, wired) in self.units.iter().enumerate() {
            let dropout = match mode {
                Mode::Training(dropout) if at + 1 == self.units.len() => dropout,
                Mode::Training(_) | Mode::Inference => &none,
            };
            let is_inference = matches!(mode, Mode::Inference);
            let mut record = self.run_unit(cx, state, wired, dropout, is_inference);
            if is_inference {
                cx.buffers.give(std::mem::take(&mut record.normalized));
                std::mem::take(&mut record.saved).recycle(cx.buffers);
            }
            self.records.push(record);
            self.slope = dropout.scale();
        }
        self
    }

    fn product(&self, cx: &Context<'_>, unit: &Unit) -> Option<ProductSpec> {
        let reads_pixels = cx.shard.layer == 0 && !self.is_head && unit.input == 0;
        let sign = if reads_pixels && !cx.spec.whiten { Sign::Signed } else { Sign::Unsigned };
        let uses_bytes = cx.spec.layers.products() == Precision::I8;
        Some(ProductSpec { int8: uses_bytes.then_some(sign), ..unit.product? })
    }

    fn run_unit(
        &self,
        cx: &mut Context<'_>,
        state: &ShardState,
        wired: &Wired,
        dropout: &Dropout,
        is_inference: bool,
    ) -> Record {
        let (unit, below) = (&wired.unit, self.value(wired.unit.input));
        self.mark(cx, Phase::Forward);
        let averaged = unit.averages.map(|it| it.forward(below, cx.workers));
        let (inputs, shape) =
            (averaged.as_ref().unwrap_or(below), (below.nrows(), unit.map.values()));
        let (mut normalized, mut outputs) = (cx.buffers.take(shape), cx.buffers.take(shape));
        let (product, mut saved) = (self.product(cx, unit), SavedTensors::default());
        match product.zip(wired.weights) {
            Some((product, (at, _))) => product.with(|op| {
                let weights = &state.parameter(at).value;
                saved = op.forward(weights, inputs, &mut normalized, cx.buffers, cx.workers);
            }),
            None => normalized.assign(inputs),
        }
        self.mark(cx, Phase::Normalization);
        let norm = match is_inference {
            true => BatchNorm::of(&state.statistics[wired.statistics.clone()]),
            false => BatchNorm::measure(&normalized, unit.map.channels, cx.workers),
        };
        let activation = Activation {
            gain: &per_channel(state, wired, wired.gain, 1.0),
            bias: &per_channel(state, wired, wired.bias, 0.0),
            shortcut: unit.shortcut.map(|it| flat(self.value(it))),
            rectifies: unit.rectifies,
            dropout,
        };
        norm.activate(&mut normalized, &activation, &mut outputs, cx.workers);
        let mut pooling_argmax = ArgmaxIndices::new();
        if unit.pools {
            let mut pooled = cx.buffers.take((shape.0, unit.output().values()));
            pooling_argmax = pool_overlapping(unit.map, &outputs, &mut pooled, cx.workers);
            cx.buffers.give(std::mem::replace(&mut outputs, pooled));
        }
        Record { averaged, product, saved, norm, normalized, pooling_argmax, outputs }
    }

    /// Trains every unit, given the `gradients` of the outputs. Returns those of a head's inputs.
    pub(super) fn backward(
        &self,
        cx: &mut Context<'_>,
        state: &mut ShardState,
        rule: &Rule,
        gradients: Array2<f32>,
    ) -> Option<Array2<f32>> {
        let mut all = Gradients(vec![None; self.units.len()]);
        all.0.push(Some(gradients));
        for (at, (wired, record)) in self.units.iter().zip(&self.records).enumerate().rev() {
            let Some(mut gradients) = all.0[at + 1].take() else { continue };
            let unit = &wired.unit;
            self.mark(cx, Phase::Directions);
            if unit.rectifies {
                let slope = if at + 1 == self.units.len() { self.slope } else { 1.0 };
                rectify_gradients(&record.outputs, slope, &mut gradients, cx.workers);
            }
            if unit.pools {
                let mut spread = cx.buffers.take(record.normalized.dim());
                let argmax = &record.pooling_argmax;
                unpool_overlapping(unit.map, &gradients, argmax, &mut spread, cx.workers);
                cx.buffers.give(std::mem::replace(&mut gradients, spread));
            }
            if let Some(shortcut) = unit.shortcut {
                let mut copy = cx.buffers.take(gradients.dim());
                flat_mut(&mut copy).copy_from_slice(flat(&gradients));
                all.add(cx, shortcut, copy);
            }
            train_norm(cx, state, rule, wired, record, &mut gradients);
            if let Some(below) = self.train_product(cx, state, rule, wired, record, gradients) {
                all.add(cx, unit.input, below);
            }
        }
        all.0.swap_remove(0)
    }

    /// Updates a unit's weights. Returns the gradients of the value that it read, unless they are not needed.
    fn train_product(
        &self,
        cx: &mut Context<'_>,
        state: &mut ShardState,
        rule: &Rule,
        wired: &Wired,
        record: &Record,
        gradients: Array2<f32>,
    ) -> Option<Array2<f32>> {
        let (unit, below) = (&wired.unit, self.value(wired.unit.input));
        let found = match record.product.zip(wired.weights) {
            Some((product, (at, group))) => {
                self.mark(cx, Phase::Gradient);
                let inputs = record.averaged.as_ref().unwrap_or(below).view();
                let backward =
                    Backward { inputs, gradients: gradients.view(), saved: &record.saved };
                let (weights, is_needed) =
                    (state.parameter_mut(at), self.is_head || unit.input > 0);
                let found = product.with(|op| {
                    let found = is_needed.then(|| {
                        op.input_gradients(&weights.value, backward, cx.buffers, cx.workers)
                    });
                    op.backward(weights, backward, &rule.for_group(group), cx.buffers, cx.workers);
                    found
                });
                cx.buffers.give(gradients);
                found?
            }
            None => gradients,
        };
        let Some(averages) = unit.averages else { return Some(found) };
        self.mark(cx, Phase::Directions);
        let mut maps = cx.buffers.take(below.dim());
        averages.backward(&found, &mut maps, cx.workers);
        Some(maps)
    }

    /// Recycles everything but the outputs of the last unit.
    pub(crate) fn finish(mut self, cx: &mut Context<'_>) -> Array2<f32> {
        let last = self.records.last_mut().map(|it| std::mem::take(&mut it.outputs));
        for Record { normalized, outputs, saved, .. } in self.records {
            saved.recycle(cx.buffers);
            cx.buffers.give(normalized);
            cx.buffers.give(outputs);
        }
        last.unwrap_or_default()
    }
}

/// Turns the gradients of a unit's normalised values into those of its pre-activations, and updates gain, bias
/// and running statistics.
fn train_norm(
    cx: &Context<'_>,
    state: &mut ShardState,
    rule: &Rule,
    wired: &Wired,
    record: &Record,
    gradients: &mut Array2<f32>,
) {
    let gain = per_channel(state, wired, wired.gain, 1.0);
    let sums = record.norm.backward(&record.normalized, &gain, gradients, cx.workers);
    for (at, sums) in [wired.bias, wired.gain].into_iter().zip(sums.chunks(gain.len())) {
        if let Some(at) = at {
            rule.for_group(Group::Bias).update(state.parameter_mut(at), sums, cx.workers);
        }
    }
    record.norm.update_running(&mut state.statistics[wired.statistics.clone()]);
}

/// A unit's gain or bias, or `absent` for each channel if it has none.
fn per_channel(state: &ShardState, wired: &Wired, at: Option<usize>, absent: f32) -> Vec<f32> {
    let own = |at| flat(&state.parameter(at).value).to_vec();
    at.map_or_else(|| vec![absent; wired.unit.map.channels], own)
}

/// The gradients of each value, summed over the units that read it, from the last to the first.
struct Gradients(Vec<Option<Array2<f32>>>);

impl Gradients {
    fn add(&mut self, cx: &mut Context<'_>, number: usize, more: Array2<f32>) {
        match &mut self.0[number] {
            Some(sums) => {
                let all = flat_mut(sums).iter_mut().zip(flat(&more));
                vectorized!(all.for_each(|(sum, x)| *sum += x));
                cx.buffers.give(more);
            }
            none => *none = Some(more),
        }
    }
}
