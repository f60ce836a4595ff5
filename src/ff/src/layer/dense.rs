//! The fully connected layer.
//!
//! Rule: threads split a gradient by rows, never along the summed dimension.

use ndarray::Array2;

use super::product::{Backward, ProductOp, SavedTensors};
use crate::map::{Layout, Map};
use crate::numerics::matrix::{self, matrix_mut};
use crate::numerics::multiply::multiply;
use crate::numerics::product::{EDGE, product};
use crate::numerics::workers::{Mark, Phase, Workers, each, share};
use crate::numerics::{Blocks, Buffers};
use crate::optimizer::{Group, Parameter, ParameterSpec, Rule};

/// Rows of a gradient that are computed and applied at a time, so that they stay in the cache.
const BLOCK: usize = 256;

pub(super) struct Dense {
    pub(super) input: Layout,
    pub(super) units: usize,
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
        _: &mut Buffers,
        workers: &dyn Workers,
    ) -> SavedTensors {
        product(inputs.view(), weights.view(), outputs.view_mut(), workers);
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
        update(weights, backward, &[], rule, &mut buffers.blocks, workers);
    }
}

/// Applies the gradient `inputs^T gradients`, with `label_rows` added to its first rows.
pub(crate) fn update(
    weights: &mut Parameter,
    backward: Backward<'_>,
    label_rows: &[f32],
    rule: &Rule,
    blocks: &mut Blocks,
    workers: &dyn Workers,
) {
    let (rows, columns) = weights.value.dim();
    let parts = rule.parts(weights, share(rows, EDGE, workers));
    let blocks = blocks.reserve(parts.len(), BLOCK.min(rows) * columns);
    each(workers, parts.into_iter().zip(blocks), |(part, block)| {
        for part in part.split(BLOCK) {
            let from = part.first_row;
            let block = &mut block[..part.value.len()];
            let inputs = matrix::columns(&backward.inputs, from..from + block.len() / columns);
            workers.mark(Mark::Phase(Phase::Gradient));
            multiply(inputs.t(), backward.gradients, matrix_mut(block, columns));
            workers.mark(Mark::Phase(Phase::Optimizer));
            let label_rows = label_rows.get(from * columns..).unwrap_or_default();
            block.iter_mut().zip(label_rows).for_each(|(sum, x)| *sum += x);
            rule.apply(part, block);
        }
    });
    rule.finish(weights, workers);
}
