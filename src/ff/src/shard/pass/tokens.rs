//! The forward and backward pass of a [`TokenOp`]. Matrices have a row per photo.
//!
//! Rule: a mini-batch is cut into parts by its shape alone, and their gradients are added in order. So threads change no sum.
//! If there are more threads than parts, each part is sliced by tokens or by attention heads.

use ndarray::Array2;

use super::{GradientSums, Mode, Pass, Record};
use crate::backbone::Fidelity;
use crate::backbone::tokens::{AdaptedLinear, AdapterTape, FrozenTokenOp, attention};
use crate::numerics::Inline;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::reductions::add;
use crate::numerics::workers::{Nested, Phase, each};
use crate::ops::{Pooling, TokenKind, TokenOp};
use crate::optimizer::Rule;
use crate::shard::Context;
use crate::shard::state::ShardState;
use crate::spec::{NetworkSpec, WiredOp};

/// A part has whole photos, and about this many tokens, so that it stays in the processor's cache.
const PART_TOKENS: usize = 100;

/// The operation within a pass.
pub(super) struct Step<'a> {
    pass: &'a Pass<'a>,
    op: &'a TokenOp,
    wired: &'a WiredOp,
    /// `None` if the network's frozen weights were not attached.
    frozen: Option<&'a FrozenTokenOp>,
    fidelity: Fidelity,
    /// Photos of a part.
    photos: usize,
}

impl<'a> Step<'a> {
    /// `op` is operation number `at` of the pass through this layer.
    pub(super) fn new(
        pass: &'a Pass<'a>,
        op: &'a TokenOp,
        spec: &'a NetworkSpec,
        layer: usize,
        at: usize,
    ) -> Self {
        let frozen = match op.kind {
            TokenKind::Pooling(Pooling::Mean) => Some(&FrozenTokenOp::Pooling(Pooling::Mean)),
            TokenKind::Pooling(Pooling::ClassTokenAndMean) => {
                Some(&FrozenTokenOp::Pooling(Pooling::ClassTokenAndMean))
            }
            TokenKind::FirstToken
            | TokenKind::Embedding(_)
            | TokenKind::Linear(_)
            | TokenKind::Attention { .. } => {
                spec.layers.frozen().and_then(|frozen| frozen.token_op(layer, at))
            }
        };
        let fidelity = spec.fidelity();
        let photos = (PART_TOKENS / op.input_map.height).max(1);
        Self { pass, op, wired: &pass.ops[at], frozen, fidelity, photos }
    }

    fn adapted(&self, state: &'a ShardState) -> Option<AdaptedLinear<'a>> {
        let FrozenTokenOp::Linear(linear) = self.frozen? else { return None };
        Some(AdaptedLinear::new(linear, state.adapter(self.wired)?))
    }

    /// Part number `at` of a value.
    fn part(&self, number: usize, at: usize) -> &[f32] {
        let value = self.pass.value(number);
        flat(value).chunks(self.photos * value.ncols()).nth(at).unwrap_or_default()
    }

    pub(super) fn forward(
        &self,
        cx: &mut Context<'_>,
        state: &'a ShardState,
        mode: Mode<'_>,
    ) -> Record {
        let op = self.op;
        let count = self.pass.value(op.input).nrows();
        let mut outputs = cx.buffers.take((count, op.output().values()));
        let adapted = self.adapted(state);
        let is_learning = !matches!(mode, Mode::Inference);
        let mut tapes = Vec::new();
        tapes.resize_with(count.div_ceil(self.photos), AdapterTape::default);
        let nested = &Nested::new(cx.workers, tapes.len());
        let parts = flat_mut(&mut outputs).chunks_mut(self.photos * op.output().values());
        each(cx.workers, parts.zip(&mut tapes).enumerate(), |(at, (to, tape))| {
            let inputs = self.part(op.input, at);
            match (&adapted, self.frozen) {
                (Some(adapted), _) => {
                    *tape =
                        adapted.forward(self.fidelity.period(op), is_learning, inputs, to, nested)
                }
                (None, Some(frozen)) => frozen.run(op, self.fidelity, inputs, to, nested),
                (None, None) => to.fill(f32::NAN),
            }
            if let Some(shortcut) = op.shortcut() {
                add(to, self.part(shortcut, at));
            }
        });
        if !is_learning {
            tapes.clear();
        }
        Record { outputs, saved: None, tapes }
    }

    /// Updates the adapter, given the `gradients` of the outputs, and adds those of the inputs to `sums`.
    pub(super) fn backward(
        &self,
        cx: &mut Context<'_>,
        state: &mut ShardState,
        rule: &Rule,
        record: &Record,
        mut gradients: Array2<f32>,
        sums: &mut GradientSums,
    ) {
        let Self { pass, op, .. } = *self;
        if let Some(shortcut) = op.shortcut()
            && pass.needs_gradients(shortcut)
        {
            sums.add_copy(cx, shortcut, &gradients);
        }

        pass.mark(cx, Phase::Gradient);
        let passes_on = pass.needs_gradients(op.input);
        let mut input_gradients = cx.buffers.take(pass.value(op.input).dim());
        let mut by_part = vec![Vec::new(); record.tapes.len()];
        let nested = &Nested::new(cx.workers, by_part.len());
        let adapted = self.adapted(state);
        let above = flat_mut(&mut gradients).chunks_mut(self.photos * op.output().values());
        let below = flat_mut(&mut input_gradients).chunks_mut(self.photos * op.input_map.values());
        each(
            cx.workers,
            above.zip(below).zip(&mut by_part).enumerate(),
            |(at, ((above, below), found))| {
                let inputs = self.part(op.input, at);
                match (op.kind, &adapted) {
                    (_, Some(adapted)) => {
                        let period = self.fidelity.period(op);
                        *found = adapted.backward(
                            period,
                            inputs,
                            &record.tapes[at],
                            above,
                            passes_on.then_some(below),
                            nested,
                        );
                    }
                    (TokenKind::Attention { heads }, None) => {
                        attention::backward(op.output(), heads, inputs, above, below, nested)
                    }
                    (TokenKind::Pooling(pooling), None) => {
                        pooling.backward(op.input_map, inputs, above, below)
                    }
                    (
                        TokenKind::Embedding(_) | TokenKind::Linear(_) | TokenKind::FirstToken,
                        None,
                    ) => below.fill(f32::NAN),
                }
            },
        );

        cx.buffers.give(gradients);
        if passes_on {
            sums.add(cx, op.input, input_gradients);
        } else {
            cx.buffers.give(input_gradients);
        }

        pass.mark(cx, Phase::Optimizer);
        let Some((totals, others)) = by_part.split_first_mut() else { return };
        let first = self.wired.first_parameter;
        let parameters = state.iter_mut().zip(pass.parameters).skip(first);
        each(
            cx.workers,
            parameters.zip(totals).enumerate(),
            |(at, ((parameter, declared), total))| {
                for part in &*others {
                    *total += &part[at];
                }
                rule.for_group(declared.group).update(parameter, flat(total), &Inline);
            },
        );
    }
}
