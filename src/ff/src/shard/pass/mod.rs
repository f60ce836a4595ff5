//! The forward and backward pass through a list of operations.
//!
//! Rule: the gradient crosses the operations of a layer and its head, and stops at the layer's input.

mod conv_norm_act;
mod tokens;

use ndarray::Array2;

use super::Context;
use super::dropout::Dropout;
use super::state::ShardState;
use crate::backbone::tokens::AdapterTape;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::reductions::add;
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Phase, each, share};
use crate::ops::{INPUT, Op};
use crate::optimizer::{ParameterSpec, Rule};
use crate::spec::{WiredOp, Wiring};

/// How a list of operations is run.
#[derive(Clone, Copy)]
pub(crate) enum Mode<'a> {
    /// With the mini-batch's statistics, and this dropout after the last operation.
    Training(&'a Dropout),
    /// With the running statistics. Nothing is saved for a backward pass.
    Inference,
}

/// The forward pass of one operation.
struct Record {
    /// A row per sample.
    outputs: Array2<f32>,
    /// What a convolution's backward pass needs besides its inputs and outputs.
    saved: Option<conv_norm_act::Saved>,
    /// What the backward pass needs for each part of an operation on tokens.
    tapes: Vec<AdapterTape>,
}

/// The forward pass of a list of operations, which is the tape of the backward pass.
pub(crate) struct Pass<'a> {
    ops: &'a [WiredOp],
    parameters: &'a [ParameterSpec],
    inputs: &'a Array2<f32>,
    records: Vec<Record>,
    is_head: bool,
}

impl<'a> Pass<'a> {
    /// The pass of a layer, whose input gets no gradient.
    pub(crate) fn of_layer(wiring: &'a Wiring, inputs: &'a Array2<f32>) -> Self {
        let Wiring { layer, parameters, .. } = wiring;
        Self { ops: layer, parameters, inputs, records: Vec::new(), is_head: false }
    }

    pub(crate) fn of_head(wiring: &'a Wiring, inputs: &'a Array2<f32>) -> Self {
        Self { ops: &wiring.head, is_head: true, ..Self::of_layer(wiring, inputs) }
    }

    fn value(&self, number: usize) -> &Array2<f32> {
        number.checked_sub(1).map_or(self.inputs, |at| &self.records[at].outputs)
    }

    fn needs_gradients(&self, number: usize) -> bool {
        self.is_head || number != INPUT
    }

    /// The outputs of the last operation, or the inputs if there is none.
    pub(crate) fn outputs(&self) -> &Array2<f32> {
        self.value(self.records.len())
    }

    /// The summed variance of the values that were normalised last.
    pub(super) fn variance(&self) -> f32 {
        let last = self.records.iter().rev().find_map(|record| record.saved.as_ref());
        last.map_or(0.0, |saved| saved.norm.variance())
    }

    fn mark(&self, cx: &Context<'_>, phase: Phase) {
        cx.mark(if self.is_head { Phase::Head } else { phase });
    }

    /// Runs all operations.
    pub(crate) fn forward(
        mut self,
        cx: &mut Context<'_>,
        state: &ShardState,
        mode: Mode<'_>,
    ) -> Self {
        let no_dropout = Dropout::none();
        for (at, wired) in self.ops.iter().enumerate() {
            let mode = match mode {
                Mode::Training(_) if at + 1 < self.ops.len() => Mode::Training(&no_dropout),
                Mode::Training(_) | Mode::Inference => mode,
            };
            self.mark(cx, Phase::Forward);
            let record = match &wired.op {
                Op::ConvNormAct(op) => {
                    conv_norm_act::Step::new(&self, op, wired).forward(cx, state, mode)
                }
                Op::AveragePool { input, pooling } => {
                    let outputs = pooling.forward(self.value(*input), cx.buffers, cx.workers);
                    Record { outputs, saved: None, tapes: Vec::new() }
                }
                Op::Tokens(op) => tokens::Step::new(&self, op, cx.spec, cx.shard.layer, at)
                    .forward(cx, state, mode),
            };
            if matches!(mode, Mode::Inference) {
                self.recycle_unread(cx, at + 1);
            }
            self.records.push(record);
        }
        self
    }

    /// Recycles the outputs that no operation from `next` on reads.
    fn recycle_unread(&mut self, cx: &mut Context<'_>, next: usize) {
        for (number, record) in (1..).zip(&mut self.records) {
            if !self.ops[next..].iter().any(|later| later.op.reads(number)) {
                cx.buffers.give(std::mem::take(&mut record.outputs));
            }
        }
    }

    /// Trains every operation, given the gradients of the outputs. Returns those of a head's inputs.
    pub(super) fn backward(
        &self,
        cx: &mut Context<'_>,
        state: &mut ShardState,
        rule: &Rule,
        output_gradients: Array2<f32>,
    ) -> Option<Array2<f32>> {
        let mut sums = GradientSums { by_value: vec![None; self.ops.len()] };
        sums.by_value.push(Some(output_gradients));
        for (at, (wired, record)) in self.ops.iter().zip(&self.records).enumerate().rev() {
            let Some(gradients) = sums.by_value[at + 1].take() else { continue };
            self.mark(cx, Phase::Directions);
            match &wired.op {
                Op::ConvNormAct(op) => {
                    let step = conv_norm_act::Step::new(self, op, wired);
                    step.backward(cx, state, rule, record, gradients, &mut sums);
                }
                Op::AveragePool { input, pooling } => {
                    let mut input_gradients = cx.buffers.take(self.value(*input).dim());
                    pooling.backward(&gradients, &mut input_gradients, cx.workers);
                    cx.buffers.give(gradients);
                    sums.add(cx, *input, input_gradients);
                }
                Op::Tokens(op) => {
                    let step = tokens::Step::new(self, op, cx.spec, cx.shard.layer, at);
                    step.backward(cx, state, rule, record, gradients, &mut sums);
                }
            }
        }
        sums.by_value.swap_remove(INPUT)
    }

    /// Recycles everything but the outputs of the last operation.
    pub(crate) fn finish(mut self, cx: &mut Context<'_>) -> Array2<f32> {
        let last = self.records.last_mut().map(|record| std::mem::take(&mut record.outputs));
        for Record { outputs, saved, .. } in self.records {
            if let Some(saved) = saved {
                saved.recycle(cx.buffers);
            }
            cx.buffers.give(outputs);
        }
        last.unwrap_or_default()
    }
}

/// The gradients of each value, summed over the operations that read it, from the last to the first.
struct GradientSums {
    by_value: Vec<Option<Array2<f32>>>,
}

impl GradientSums {
    fn add_copy(&mut self, cx: &mut Context<'_>, number: usize, more: &Array2<f32>) {
        let mut copy = cx.buffers.take(more.dim());
        combine(cx, &mut copy, more, <[f32]>::copy_from_slice);
        self.add(cx, number, copy);
    }

    fn add(&mut self, cx: &mut Context<'_>, number: usize, more: Array2<f32>) {
        match &mut self.by_value[number] {
            Some(sums) => {
                combine(cx, sums, &more, |sums, more| vectorized!(add(sums, more)));
                cx.buffers.give(more);
            }
            none => *none = Some(more),
        }
    }
}

/// Applies `work` to matching parts of two matrices, on all threads.
fn combine(
    cx: &Context<'_>,
    to: &mut Array2<f32>,
    from: &Array2<f32>,
    work: fn(&mut [f32], &[f32]),
) {
    const MIN_PART: usize = 8192;
    let part = share(from.len(), MIN_PART, cx.workers);
    each(cx.workers, flat_mut(to).chunks_mut(part).zip(flat(from).chunks(part)), |(to, from)| {
        work(to, from)
    });
}
