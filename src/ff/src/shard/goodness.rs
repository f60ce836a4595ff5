//! The passes of the goodness objective, and the normalisation of each sample. [`Contrast`] has the formulas that can vary.
//!
//! Rule: a shard needs nothing from its siblings. Its threshold follows its own width, its outputs
//! are normalised by its own length, and its goodness is taken before that.
//!
//! The factor 2 of d(h^2) is dropped, as in ffnew.m, so the gradients are half the true ones.

use ndarray::{Array2, Axis};

use super::dropout::Dropout;
use crate::{
    layer::Backward,
    numerics::{
        Buffers,
        matrix::rows,
        reductions::{add, dot, inverse_rms, max, relu, sigmoid, sum},
        rows::Rows,
        simd::vectorized,
        workers::{Workers, column_share, each, share},
    },
    variants::{Contrast, Goodness},
};

/// The momentum of the running means in peer normalisation, as in ffnew.m.
const PEER_MOMENTUM: f32 = 0.9;

/// `h = dropout(relu(z + b))` in place, and the `goodness` of each row.
pub(crate) fn activate(
    measure: Goodness,
    z: &mut [f32],
    bias: &[f32],
    dropout: &Dropout,
    goodness: &mut [f32],
    workers: &dyn Workers,
) {
    let rows = share(goodness.len(), 1, workers);
    let parts = z.chunks_mut(rows * bias.len()).zip(goodness.chunks_mut(rows)).enumerate();
    each(workers, parts, |(part, (z, goodness))| {
        let mut mask = dropout.mask(bias.len());
        vectorized!(for (k, (row, goodness)) in
            z.chunks_exact_mut(bias.len()).zip(goodness).enumerate()
        {
            for (x, b) in row.iter_mut().zip(bias) {
                *x = relu(*x + b);
            }
            mask.apply(part * rows + k, row);
            *goodness = measure.of(row);
        });
    });
}

/// Scales each row of `h` to a goodness of 1 for each unit.
pub(crate) fn normalize(
    measure: Goodness,
    h: &[f32],
    goodness: &[f32],
    outputs: &mut [f32],
    workers: &dyn Workers,
) {
    let width = h.len() / goodness.len();
    let rows = share(goodness.len(), 1, workers);
    let inputs = h.chunks(rows * width).zip(goodness.chunks(rows));
    let parts = outputs.chunks_mut(rows * width).zip(inputs);
    each(workers, parts, |(outputs, (h, goodness))| {
        let rows = h.chunks_exact(width).zip(goodness);
        vectorized!(for (output, (h, &goodness)) in outputs.chunks_exact_mut(width).zip(rows) {
            let scale = measure.scale(goodness, width);
            for (y, x) in output.iter_mut().zip(h) {
                *y = x * scale;
            }
        });
    });
}

/// Backpropagates `gradients` d in place through [`normalize`] by squares, dropout (scale `slope`) and ReLU.
/// With y = h / r over n units: slope (d - y (d y) / n) / r where h > 0, and 0 elsewhere.
pub(crate) fn unnormalize(
    outputs: &[f32],
    goodness: &[f32],
    slope: f32,
    gradients: &mut [f32],
    workers: &dyn Workers,
) {
    let width = outputs.len() / goodness.len();
    let rows = share(goodness.len(), 1, workers);
    let inputs = outputs.chunks(rows * width).zip(goodness.chunks(rows));
    let parts = gradients.chunks_mut(rows * width).zip(inputs);
    each(workers, parts, |(gradients, (outputs, goodness))| {
        let rows = outputs.chunks_exact(width).zip(goodness);
        for (row, (outputs, &goodness)) in gradients.chunks_exact_mut(width).zip(rows) {
            let scale = slope * inverse_rms(goodness, width);
            let along = dot(row, outputs) / width as f32;
            for (d, &y) in row.iter_mut().zip(outputs) {
                *d = if y > 0.0 { (*d - y * along) * scale } else { 0.0 };
            }
        }
    });
}

/// The sum of each column, added up in row order.
pub(crate) fn column_sums(matrix: &[f32], width: usize) -> Vec<f32> {
    let mut sums = vec![0.0; width];
    for row in matrix.chunks_exact(width) {
        sums.iter_mut().zip(row).for_each(|(sum, x)| *sum += x);
    }
    sums
}

/// Peer normalisation (ffnew.m). Updates the running means from the positive pass (B x width) and
/// returns lambda (mean over units - own mean). The ReLU does not gate it, so dead units recover.
pub(crate) fn peer_term(running_means: &mut [f32], positive: &[f32], strength: f32) -> Vec<f32> {
    let means = column_sums(positive, running_means.len());
    let share = (1.0 - PEER_MOMENTUM) * (running_means.len() as f32 / positive.len() as f32);
    for (running, mean) in running_means.iter_mut().zip(&means) {
        *running = PEER_MOMENTUM * *running + share * mean;
    }
    let mean = sum(running_means) / running_means.len() as f32;
    running_means.iter().map(|own| strength * (mean - own)).collect()
}

/// Turns the positive and negative outputs (2B x width) into gradients. With Hinton's loss on squares, those are
/// (1 - p) h + peer term, and -p h. `slope` is dropout's scale.
pub(crate) fn gradients(
    contrast: Contrast,
    h: &mut [f32],
    goodness: &[f32],
    slope: f32,
    peer_term: &[f32],
    workers: &dyn Workers,
) {
    let width = peer_term.len();
    let (positive, negative) = h.split_at_mut(h.len() / 2);
    let weights = sample_weights(contrast, goodness, width);
    let (good, bad) = weights.split_at(weights.len() / 2);
    let rows = share(good.len(), 1, workers);
    let samples = good.chunks(rows).zip(bad.chunks(rows));
    let parts =
        positive.chunks_mut(rows * width).zip(negative.chunks_mut(rows * width)).zip(samples);
    each(workers, parts, |((positive, negative), (good, bad))| {
        contrast.goodness.differentiate(positive);
        contrast.goodness.differentiate(negative);
        for (row, weight) in positive.chunks_exact_mut(width).zip(good) {
            let factor = slope * weight;
            for (x, peer) in row.iter_mut().zip(peer_term) {
                *x = factor * *x + peer;
            }
        }
        for (row, weight) in negative.chunks_exact_mut(width).zip(bad) {
            let factor = -slope * weight;
            for x in row {
                *x *= factor;
            }
        }
    });
}

/// The weight of each of the 2B samples in the gradient: the positive ones, then the negative ones.
pub(super) fn sample_weights(contrast: Contrast, goodness: &[f32], width: usize) -> Vec<f32> {
    contrast.all_violations(goodness, width).into_iter().map(sample_weight).collect()
}

/// Smaller weights become zero. They are negligible, and subnormal numbers can be very slow.
const MIN_SAMPLE_WEIGHT: f32 = 1e-27;

/// The weight of a sample that lies `x` on the wrong side.
fn sample_weight(x: f32) -> f32 {
    let weight = sigmoid(x);
    if weight < MIN_SAMPLE_WEIGHT { 0.0 } else { weight }
}

/// The mean of some values, summed in order.
pub(crate) fn mean(values: &[f32]) -> f32 {
    let total: f64 = values.iter().map(|&x| f64::from(x)).sum();
    (total / values.len() as f64) as f32
}

/// A sample is easy below this share of the step's largest weight: half of what a byte still rounds up.
const EASY_SHARE: f32 = 1.0 / 512.0;

/// The samples that matter to the gradient of a goodness step with integer products: the row of the easy positives,
/// then one for each hard sample.
///
/// Most samples soon lie far on the right side of the threshold, and their gradients would be rounded away. Such easy
/// samples are left out of the product. Easy positives still carry the term of peer normalisation, which is the same
/// for all. One row therefore stands for them: their mean input, with the sum of their gradients.
pub(super) struct HardSamples {
    inputs: Array2<f32>,
    gradients: Array2<f32>,
    count: usize,
}

impl HardSamples {
    /// `weights` are those of the positive samples, then of as many negative ones. The matrices begin with their rows.
    pub(super) fn select(
        weights: &[f32],
        inputs: Rows<'_>,
        gradients: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Self {
        let limit = EASY_SHARE * max(weights);
        let (mut easy, hard): (Vec<usize>, Vec<usize>) =
            (0..weights.len()).partition(|sample| weights[*sample] <= limit);
        easy.retain(|sample| *sample < weights.len() / 2);
        let mut gather = |from: Rows<'_>, easy_scale: f32| {
            let (_, width) = from.dim();
            // Always the same size, so that the memory is reused.
            let mut gathered = buffers.take((1 + weights.len(), width));
            let part = column_share(width, workers);
            each(
                workers,
                gathered.axis_chunks_iter_mut(Axis(1), part).enumerate(),
                |(at, mut columns)| {
                    let own = at * part..at * part + columns.ncols();
                    let mut scratch = Vec::new();
                    let mut rest = columns.outer_iter_mut().filter_map(|row| row.into_slice());
                    let sum = rest.next().unwrap_or_default();
                    sum.fill(0.0);
                    vectorized!(for sample in &easy {
                        add(sum, from.read(*sample, own.clone(), &mut scratch));
                    });
                    sum.iter_mut().for_each(|x| *x *= easy_scale);
                    for (to, sample) in rest.zip(&hard) {
                        to.copy_from_slice(from.read(*sample, own.clone(), &mut scratch));
                    }
                },
            );
            gathered
        };
        Self {
            inputs: gather(inputs, 1.0 / easy.len().max(1) as f32),
            gradients: gather(Rows::Floats(gradients.view()), 1.0),
            count: 1 + hard.len(),
        }
    }

    pub(super) fn backward(&self) -> Backward<'_> {
        Backward::new(rows(&self.inputs, 0..self.count), rows(&self.gradients, 0..self.count))
    }

    pub(super) fn recycle(self, buffers: &mut Buffers) {
        buffers.give(self.inputs);
        buffers.give(self.gradients);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Inline,
        numerics::matrix::flat_mut,
        rng::{Key, Purpose},
    };

    #[test]
    fn samples_far_on_the_right_side_leave_no_subnormal_numbers() {
        for far in [30.0, 70.0, 95.0, 200.0] {
            // One positive and one negative sample of four outputs; the threshold is 4.
            let mut h = [0.5; 8];
            let goodness = [4.0 + far, 4.0 - far];
            gradients(Contrast::default(), &mut h, &goodness, 1.0, &[0.0; 4], &Inline);
            assert!(h.iter().all(|x| *x == 0.0 || x.is_normal()), "{far}: {h:?}");
            assert_eq!(h[0] != 0.0, far < 60.0);
        }
    }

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
            super::gradients(
                Contrast::default(),
                flat_mut(&mut gradients),
                &scores,
                1.0,
                &peer_term,
                &Inline,
            );

            let weights = sample_weights(Contrast::default(), &scores, 7);
            let hard = HardSamples::select(
                &weights,
                Rows::Floats(inputs.view()),
                &gradients,
                buffers,
                &Inline,
            );
            let found = hard.backward().inputs.t().dot(&hard.backward().gradients);
            let exact = inputs.t().dot(&gradients);
            let error = ((found - &exact).pow2().sum() / exact.pow2().sum()).sqrt();
            assert!(error < 0.003 && hard.count < 30, "seed {seed}: {error}, {} rows", hard.count);
            hard.recycle(buffers);
        }
    }
}
