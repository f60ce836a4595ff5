//! The fully connected layer.
//!
//! Rule: threads split a gradient by rows, never along the summed dimension.

use ndarray::{Array2, ArrayView2};

use super::int8::dense::GradientFactors;
pub(crate) use super::int8::dense::{MAX_TERMS, forward as int8_forward};
use super::product::{Backward, ProductOp, SavedTensors};
use crate::map::{Layout, Map};
use crate::numerics::Buffers;
use crate::numerics::matrix::{self, matrix_mut};
use crate::numerics::multiply::multiply;
use crate::numerics::product::{EDGE, product};
use crate::numerics::rows::Rows;
use crate::numerics::workers::{Mark, Phase, Workers, each, share};
use crate::optimizer::{Group, Parameter, ParameterSpec, Rule};
use crate::spec::Precision;

/// Rows of a gradient that are computed and applied at a time, so that they stay in the cache.
const BLOCK: usize = 256;

/// The rows of a block with integer products, whose right factor is packed only once.
const INT8_BLOCK: usize = 24;

pub(super) struct Dense {
    pub(super) input: Layout,
    pub(super) units: usize,
    pub(super) precision: Precision,
}

impl ProductOp for Dense {
    fn output(&self) -> Map {
        Map::flat(self.units)
    }

    fn weights(&self) -> ParameterSpec {
        ParameterSpec::new("weight", Group::Weights, self.input, self.units)
    }

    fn forward(
        &self,
        weights: &Array2<f32>,
        inputs: &Array2<f32>,
        outputs: &mut Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> SavedTensors {
        forward(self.precision, inputs.view(), weights, outputs, buffers, workers);
        SavedTensors::default()
    }

    fn input_gradients(
        &self,
        weights: &Array2<f32>,
        backward: Backward<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        let mut found = buffers.take(backward.inputs.dim());
        product(backward.gradients, weights.t(), found.view_mut(), workers);
        found
    }

    fn backward(
        &self,
        weights: &mut Parameter,
        backward: Backward<'_>,
        rule: &Rule,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        update(self.precision, weights, backward, &[], rule, buffers, workers);
    }
}

/// Overwrites `outputs` with `inputs` times `weights`.
pub(crate) fn forward(
    precision: Precision,
    inputs: ArrayView2<'_, f32>,
    weights: &Array2<f32>,
    outputs: &mut Array2<f32>,
    buffers: &mut Buffers,
    workers: &dyn Workers,
) {
    if precision == Precision::I8 && weights.nrows() <= MAX_TERMS {
        int8_forward(Rows::Floats(inputs), weights, outputs, buffers, workers);
    } else {
        product(inputs, weights.view(), outputs.view_mut(), workers);
    }
}

/// Applies the gradient `inputs^T gradients`, with `label_rows` added to its first rows.
pub(crate) fn update(
    precision: Precision,
    weights: &mut Parameter,
    backward: Backward<'_>,
    label_rows: &[f32],
    rule: &Rule,
    buffers: &mut Buffers,
    workers: &dyn Workers,
) {
    let (rows, columns) = weights.value.dim();
    let is_int8 = precision == Precision::I8 && backward.inputs.nrows() <= MAX_TERMS;
    workers.mark(Mark::Phase(Phase::Gradient));
    let factors = is_int8.then(|| GradientFactors::new(backward, buffers, workers));
    let block_rows = if is_int8 { INT8_BLOCK } else { BLOCK };
    let parts = rule.parts(weights, share(rows, EDGE, workers));
    let blocks = buffers.blocks.reserve(parts.len(), block_rows.min(rows) * columns);
    each(workers, parts.into_iter().zip(blocks), |(part, block)| {
        for part in part.split(block_rows) {
            let from = part.first_row;
            let block = &mut block[..part.value.len()];
            workers.mark(Mark::Phase(Phase::Gradient));
            if let Some(factors) = &factors {
                factors.rows(from, block);
            } else {
                let inputs = matrix::columns(&backward.inputs, from..from + block.len() / columns);
                multiply(inputs.t(), backward.gradients, matrix_mut(block, columns));
            }
            workers.mark(Mark::Phase(Phase::Optimizer));
            let label_rows = label_rows.get(from * columns..).unwrap_or_default();
            block.iter_mut().zip(label_rows).for_each(|(sum, x)| *sum += x);
            rule.apply(part, block);
        }
    });
    factors.into_iter().for_each(|factors| factors.recycle(buffers));
    rule.finish(weights, workers);
}
