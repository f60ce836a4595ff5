//! The gradient of a matrix, and the update that follows it.
//!
//! Rule: a gradient is shared out by its rows, never by what is added up.

use ndarray::{ArrayView2, ArrayViewMut2};

use crate::numerics::matrix;
use crate::numerics::multiply::multiply;
use crate::numerics::product::EDGE;
use crate::numerics::workers::{Mark, Phase, Workers, each, share};
use crate::optimizer::{Parameter, Part, Rule};

/// Rows of a weight gradient that are made and used up at a time, so that they stay in the cache.
const BLOCK: usize = 256;

/// An ascent direction of a parameter, not yet multiplied out: `inputs^T directions`, plus `extra`
/// on the first rows.
pub(crate) struct Gradient<'a> {
    /// K x rows of the parameter.
    pub(crate) inputs: ArrayView2<'a, f32>,
    /// K x columns of the parameter.
    pub(crate) directions: ArrayView2<'a, f32>,
    /// A few rows to add, as wide as the parameter.
    pub(crate) extra: ArrayView2<'a, f32>,
}

/// Multiplies a gradient out, block by block, and applies the rule; shared out by rows of the
/// parameter. `blocks` is memory to work in.
pub(crate) fn update(
    parameter: &mut Parameter,
    gradient: &Gradient<'_>,
    rule: &Rule,
    blocks: &mut Vec<Vec<f32>>,
    workers: &dyn Workers,
) {
    let (rows, columns) = parameter.value.dim();
    let parts = parameter.parts(rule, share(rows, EDGE, workers));
    let size = BLOCK.min(rows) * columns;
    blocks.resize_with(blocks.len().max(parts.len()), Vec::new);
    for block in blocks.iter_mut().filter(|block| block.len() < size) {
        block.resize(size, 0.0);
    }
    each(workers, parts.into_iter().zip(blocks), &|(part, block): (Part<'_>, &mut Vec<f32>)| {
        update_part(part, gradient, rule, &mut block[..size], workers);
    });
}

fn update_part(
    part: Part<'_>,
    gradient: &Gradient<'_>,
    rule: &Rule,
    block: &mut [f32],
    workers: &dyn Workers,
) {
    let labels = gradient.extra.nrows();
    let columns = part.columns;
    for part in part.split(block.len() / columns) {
        let from = part.first_row;
        let to = from + part.value.len() / columns;
        let block = &mut block[..part.value.len()];
        let mut product = ArrayViewMut2::from_shape((to - from, columns), &mut *block)
            .expect("a block has whole rows");
        let inputs = matrix::columns(&gradient.inputs, from..to);
        workers.mark(Mark::Phase(Phase::Gradient));
        multiply(inputs.t(), gradient.directions, product.view_mut());
        workers.mark(Mark::Phase(Phase::Optimizer));
        if from < labels {
            let to = to.min(labels);
            let mut slots = matrix::rows_mut(&mut product, 0..to - from);
            slots += &matrix::rows(&gradient.extra, from..to);
        }
        rule.apply(part, block);
    }
}
