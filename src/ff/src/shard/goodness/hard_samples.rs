//! The samples that matter to the gradient of a goodness step with integer products.
//!
//! Most samples soon lie far on the right side of the threshold, and their gradients would be rounded away. Such easy
//! samples are left out of the product. Easy positives still carry the term of peer normalisation, which is the same
//! for all. One row therefore stands for them: their mean input, with the sum of their gradients.

use ndarray::{Array2, Axis};

use crate::layer::Backward;
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, rows};
use crate::numerics::reductions::{add, max};
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, column_share, each};

/// A sample is easy below this share of the step's largest weight: half of what a byte still rounds up.
const EASY_SHARE: f32 = 1.0 / 512.0;

/// The row of the easy positives, then one for each hard sample.
pub(in crate::shard) struct HardSamples {
    inputs: Array2<f32>,
    gradients: Array2<f32>,
    count: usize,
}

impl HardSamples {
    /// `weights` are those of the positive samples, then of as many negative ones. The matrices begin with their rows.
    pub(in crate::shard) fn select(
        weights: &[f32],
        inputs: &Array2<f32>,
        gradients: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Self {
        let limit = EASY_SHARE * max(weights);
        let (mut easy, hard): (Vec<usize>, Vec<usize>) =
            (0..weights.len()).partition(|sample| weights[*sample] <= limit);
        easy.retain(|sample| *sample < weights.len() / 2);
        let mut gather = |from: &Array2<f32>, easy_scale: f32| {
            let width = from.ncols();
            // Always the same size, so that the memory is reused.
            let mut gathered = buffers.take((1 + weights.len(), width));
            let part = column_share(width, workers);
            each(
                workers,
                gathered.axis_chunks_iter_mut(Axis(1), part).enumerate(),
                |(at, mut columns)| {
                    let count = columns.ncols();
                    let row = |sample: &usize| &flat(from)[sample * width + at * part..][..count];
                    let mut rest = columns.outer_iter_mut().filter_map(|row| row.into_slice());
                    let sum = rest.next().unwrap_or_default();
                    sum.fill(0.0);
                    vectorized!(for sample in &easy {
                        add(sum, row(sample));
                    });
                    sum.iter_mut().for_each(|x| *x *= easy_scale);
                    rest.zip(&hard).for_each(|(to, sample)| to.copy_from_slice(row(sample)));
                },
            );
            gathered
        };
        Self {
            inputs: gather(inputs, 1.0 / easy.len().max(1) as f32),
            gradients: gather(gradients, 1.0),
            count: 1 + hard.len(),
        }
    }

    pub(in crate::shard) fn backward(&self) -> Backward<'_> {
        Backward::new(rows(&self.inputs, 0..self.count), rows(&self.gradients, 0..self.count))
    }

    pub(in crate::shard) fn recycle(self, buffers: &mut Buffers) {
        buffers.give(self.inputs);
        buffers.give(self.gradients);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Inline;
    use crate::numerics::matrix::flat_mut;
    use crate::rng::{Key, Purpose};
    use crate::shard::goodness;

    #[test]
    fn few_rows_give_the_gradient_of_all_samples() {
        let buffers = &mut Buffers::default();
        for seed in 0..30 {
            let mut stream = Key::new(seed, Purpose::Data).stream();
            let inputs = Array2::from_shape_simple_fn((60, 9), || stream.unit());
            let mut gradients = Array2::from_shape_simple_fn((60, 7), || stream.unit());
            let peer_term: Vec<f32> = (0..7).map(|_| 0.1 * stream.normal()).collect();
            // With the last margin, every sample is easy.
            let margin = [15.0, 25.0, 500.0][seed as usize % 3];
            let side = |sample| if sample < 30 { 1.0 } else { -1.0 };
            let scores: Vec<f32> = (0..60)
                .map(|sample| 7.0 + side(sample) * margin + 15.0 * stream.normal())
                .collect();
            goodness::gradients(flat_mut(&mut gradients), &scores, 1.0, &peer_term, &Inline);

            let weights = goodness::sample_weights(&scores, 7);
            let hard = HardSamples::select(&weights, &inputs, &gradients, buffers, &Inline);
            let found = hard.backward().inputs.t().dot(&hard.backward().gradients);
            let exact = inputs.t().dot(&gradients);
            let error = ((found - &exact).pow2().sum() / exact.pow2().sum()).sqrt();
            assert!(error < 0.003 && hard.count < 30, "seed {seed}: {error}, {} rows", hard.count);
            hard.recycle(buffers);
        }
    }
}
