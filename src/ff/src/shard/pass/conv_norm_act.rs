//! The forward and backward pass of a [`ConvNormAct`]. Matrices have a row per sample.

use std::mem;

use ndarray::Array2;

use super::{GradientSums, Mode, Pass, Record};
use crate::layer::pooling::{pool_overlapping, unpool_overlapping};
use crate::layer::{ArgmaxIndices, Backward, ProductSpec, SavedTensors};
use crate::numerics::Buffers;
use crate::numerics::matrix::flat;
use crate::numerics::workers::Phase;
use crate::ops::{ConvNormAct, Indices};
use crate::optimizer::{Group, Rule};
use crate::shard::Context;
use crate::shard::batch_norm::{Activation, BatchNorm, rectify_gradients};
use crate::shard::dropout::Dropout;
use crate::shard::state::ShardState;
use crate::spec::{Precision, WiredOp};

/// What the forward pass saves for the backward pass.
pub(super) struct Saved {
    of_product: SavedTensors,
    pub(super) norm: BatchNorm,
    normalized: Array2<f32>,
    /// What dropout multiplied the remaining outputs by.
    dropout_scale: f32,
    pooling_argmax: ArgmaxIndices,
}

impl Saved {
    pub(super) fn recycle(self, buffers: &mut Buffers) {
        self.of_product.recycle(buffers);
        buffers.give(self.normalized);
    }
}

/// The operation within a pass.
pub(super) struct Step<'a> {
    pass: &'a Pass<'a>,
    op: &'a ConvNormAct,
    wired: &'a WiredOp,
    indices: Indices,
}

impl<'a> Step<'a> {
    pub(super) fn new(pass: &'a Pass<'a>, op: &'a ConvNormAct, wired: &'a WiredOp) -> Self {
        Self { pass, op, wired, indices: op.indices(wired.first_parameter) }
    }

    /// The product in the run's precision, and the index of its weights.
    fn product(&self, cx: &Context<'_>) -> Option<(ProductSpec, usize)> {
        let product = self.op.product?;
        let precision = if !product.layer.is_dense() {
            cx.spec.layers.products()
        } else if self.pass.is_head {
            Precision::F32
        } else {
            cx.spec.layers.dense_products()
        };
        let int8 = (precision == Precision::I8).then_some(self.wired.input_sign);
        Some((ProductSpec { int8, ..product }, self.indices.weights?))
    }

    /// The gain or bias, or `absent` for each channel if there is none.
    fn per_channel(&self, state: &ShardState, index: Option<usize>, absent: f32) -> Vec<f32> {
        match index {
            Some(index) => flat(&state.parameter(index).value).to_vec(),
            None => vec![absent; self.op.map.channels],
        }
    }

    pub(super) fn forward(
        &self,
        cx: &mut Context<'_>,
        state: &ShardState,
        mode: Mode<'_>,
    ) -> Record {
        let Self { pass, op, .. } = *self;
        let inputs = pass.value(op.input);
        let shape = (inputs.nrows(), op.map.values());
        let mut normalized = cx.buffers.take(shape);
        let mut outputs = cx.buffers.take(shape);
        let of_product = match self.product(cx) {
            Some((product, index)) => product.with(|product| {
                let weights = &state.parameter(index).value;
                product.forward(weights, inputs, &mut normalized, cx.buffers, cx.workers)
            }),
            None => {
                normalized.assign(inputs);
                SavedTensors::default()
            }
        };

        pass.mark(cx, Phase::Normalization);
        let no_dropout = Dropout::none();
        let (norm, dropout) = match mode {
            Mode::Training(dropout) => {
                (BatchNorm::measure(&normalized, op.map.channels, cx.workers), dropout)
            }
            Mode::Inference => {
                (BatchNorm::of(&state.statistics[self.wired.statistics.clone()]), &no_dropout)
            }
        };
        let activation = Activation {
            gain: &self.per_channel(state, self.indices.gain, 1.0),
            bias: &self.per_channel(state, self.indices.bias, 0.0),
            shortcut: op.shortcut.map(|shortcut| flat(pass.value(shortcut))),
            has_relu: op.has_relu,
            dropout,
        };
        norm.activate(&mut normalized, &activation, &mut outputs, cx.workers);

        let mut pooling_argmax = ArgmaxIndices::new();
        if op.pools {
            let mut pooled = cx.buffers.take((inputs.nrows(), op.output().values()));
            pooling_argmax = pool_overlapping(op.map, &outputs, &mut pooled, cx.workers);
            cx.buffers.give(mem::replace(&mut outputs, pooled));
        }

        let dropout_scale = dropout.scale();
        let saved = Saved { of_product, norm, normalized, dropout_scale, pooling_argmax };
        if matches!(mode, Mode::Inference) {
            saved.recycle(cx.buffers);
            return Record { outputs, saved: None, tapes: Vec::new() };
        }
        Record { outputs, saved: Some(saved), tapes: Vec::new() }
    }

    /// Updates the parameters, given the `gradients` of the outputs, and adds those of the inputs to `sums`.
    pub(super) fn backward(
        &self,
        cx: &mut Context<'_>,
        state: &mut ShardState,
        rule: &Rule,
        record: &Record,
        mut gradients: Array2<f32>,
        sums: &mut GradientSums,
    ) {
        let op = self.op;
        let saved = record.saved.as_ref().expect("the forward pass was one of training");
        if op.has_relu {
            rectify_gradients(&record.outputs, saved.dropout_scale, &mut gradients, cx.workers);
        }
        if op.pools {
            let mut unpooled = cx.buffers.take(saved.normalized.dim());
            let argmax = &saved.pooling_argmax;
            unpool_overlapping(op.map, &gradients, argmax, &mut unpooled, cx.workers);
            cx.buffers.give(mem::replace(&mut gradients, unpooled));
        }
        if let Some(shortcut) = op.shortcut {
            sums.add_copy(cx, shortcut, &gradients);
        }
        self.train_norm(cx, state, rule, saved, &mut gradients);
        if let Some(input_gradients) = self.train_product(cx, state, rule, saved, gradients) {
            sums.add(cx, op.input, input_gradients);
        }
    }

    /// Turns the gradients of the normalised values into those of the pre-activations, and updates gain, bias and
    /// running statistics.
    fn train_norm(
        &self,
        cx: &Context<'_>,
        state: &mut ShardState,
        rule: &Rule,
        saved: &Saved,
        gradients: &mut Array2<f32>,
    ) {
        let gain = self.per_channel(state, self.indices.gain, 1.0);
        let sums = saved.norm.backward(&saved.normalized, &gain, gradients, cx.workers);
        let (of_bias, of_gain) = sums.split_at(gain.len());
        for (index, gradient) in [(self.indices.bias, of_bias), (self.indices.gain, of_gain)] {
            if let Some(index) = index {
                rule.for_group(Group::Bias).update(
                    state.parameter_mut(index),
                    gradient,
                    cx.workers,
                );
            }
        }
        saved.norm.update_running(&mut state.statistics[self.wired.statistics.clone()]);
    }

    /// Updates the weights. Returns the gradients of the input, unless they are not needed.
    fn train_product(
        &self,
        cx: &mut Context<'_>,
        state: &mut ShardState,
        rule: &Rule,
        saved: &Saved,
        gradients: Array2<f32>,
    ) -> Option<Array2<f32>> {
        let Self { pass, op, .. } = *self;
        let Some((product, index)) = self.product(cx) else { return Some(gradients) };
        pass.mark(cx, Phase::Gradient);
        let backward = Backward {
            inputs: pass.value(op.input).view(),
            gradients: gradients.view(),
            saved: &saved.of_product,
        };
        let weights = state.parameter_mut(index);
        let rule = rule.for_group(pass.parameters[index].group);
        let input_gradients = product.with(|product| {
            // These need the weights from before the update.
            let input_gradients = pass
                .needs_gradients(op.input)
                .then(|| product.input_gradients(&weights.value, backward, cx.buffers, cx.workers));
            product.backward(weights, backward, &rule, cx.buffers, cx.workers);
            input_gradients
        });
        cx.buffers.give(gradients);
        input_gradients
    }
}
