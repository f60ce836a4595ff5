//! Batch normalisation (Ioffe and Szegedy 2015), then gain, bias, shortcut and ReLU.
//!
//! A dense unit is a channel with one position. The running statistics are part of the checkpoint, and are averaged
//! over branches. Refreshed activations use their own batch's statistics, without updating the running ones. In a
//! federated run, the running statistics drift towards the data of whichever machine trains the shard.
//!
//! Rule: each sample is summed over its positions in order, then the samples are summed in order in
//! double precision, so threads cannot change the result.

use ndarray::Array2;

use super::dropout::Dropout;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::reductions::{keep, relu};
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, each, share};

const EPSILON: f64 = 1e-5;

const MOMENTUM: f32 = 0.9;

/// The mean of each channel, and one over its standard deviation.
#[derive(Debug)]
pub(crate) struct BatchNorm {
    means: Vec<f32>,
    scales: Vec<f32>,
    /// Means, then variances.
    statistics: Vec<f32>,
    /// Values of a channel in the mini-batch.
    count: usize,
}

/// What follows the normalisation, in this order.
pub(super) struct Activation<'a> {
    pub(super) gain: &'a [f32],
    pub(super) bias: &'a [f32],
    /// Shaped like the outputs.
    pub(super) shortcut: Option<&'a [f32]>,
    pub(super) has_relu: bool,
    pub(super) dropout: &'a Dropout,
}

/// One over the standard deviation.
pub(crate) fn scale(variance: f32) -> f32 {
    (1.0 / (f64::from(variance) + EPSILON).sqrt()) as f32
}

impl BatchNorm {
    /// The normalisation with these means, followed by variances.
    pub(crate) fn of(statistics: &[f32]) -> Self {
        let (means, variances) = statistics.split_at(statistics.len() / 2);
        let scales = variances.iter().copied().map(scale).collect();
        Self { means: means.to_vec(), scales, statistics: statistics.to_vec(), count: 0 }
    }

    /// The normalisation of a mini-batch with a row per sample.
    pub(crate) fn measure(products: &Array2<f32>, channels: usize, workers: &dyn Workers) -> Self {
        let (samples, width) = products.dim();
        let count = products.len() / channels;
        let products = flat(products);
        let mean = |sum: f64| (sum / count as f64) as f32;
        let positions = |sample: usize| products[sample * width..][..width].chunks_exact(channels);
        let sums = batch_sums(samples, channels, workers, &|sample, sums| {
            vectorized!(for position in positions(sample) {
                sums.iter_mut().zip(position).for_each(|(sum, x)| *sum += x);
            });
        });
        let means: Vec<f32> = sums.into_iter().map(mean).collect();
        let squares = batch_sums(samples, channels, workers, &|sample, sums| {
            vectorized!(for position in positions(sample) {
                for ((sum, x), mean) in sums.iter_mut().zip(position).zip(&means) {
                    *sum += (x - mean) * (x - mean);
                }
            });
        });
        let variances = squares.into_iter().map(mean);
        let statistics: Vec<f32> = means.iter().copied().chain(variances).collect();
        Self { count, ..Self::of(&statistics) }
    }

    pub(crate) fn update_running(&self, running: &mut [f32]) {
        for (running, new) in running.iter_mut().zip(&self.statistics) {
            *running = MOMENTUM * *running + (1.0 - MOMENTUM) * new;
        }
    }

    /// The summed variance of the channels; not finite if a product is not.
    pub(crate) fn variance(&self) -> f32 {
        self.statistics[self.means.len()..].iter().sum()
    }

    /// Normalises `products` in place, and writes their activations to `outputs`.
    pub(super) fn activate(
        &self,
        products: &mut Array2<f32>,
        activation: &Activation<'_>,
        outputs: &mut Array2<f32>,
        workers: &dyn Workers,
    ) {
        let Activation { gain, bias, shortcut, has_relu, dropout } = *activation;
        let (samples, width) = products.dim();
        let products = flat_mut(products);
        let outputs = flat_mut(outputs);
        let rows = share(samples, 1, workers);
        let parts = products.chunks_mut(rows * width).zip(outputs.chunks_mut(rows * width));
        each(workers, parts.enumerate(), |(part, (products, outputs))| {
            let mut mask = dropout.mask(bias.len());
            let rows_of = products.chunks_exact_mut(width).zip(outputs.chunks_exact_mut(width));
            vectorized!(for (row, (products, outputs)) in (part * rows..).zip(rows_of) {
                let positions = products.chunks_exact_mut(bias.len());
                for (at, (z, y)) in positions.zip(outputs.chunks_exact_mut(bias.len())).enumerate()
                {
                    let channels = z.iter_mut().zip(&mut *y).zip(gain.iter().zip(bias));
                    let moments = self.means.iter().zip(&self.scales);
                    for (((z, y), (gain, bias)), (mean, scale)) in channels.zip(moments) {
                        *z = (*z - mean) * scale;
                        *y = *z * gain + bias;
                    }
                    if let Some(all) = shortcut {
                        let added = &all[row * width + at * bias.len()..];
                        y.iter_mut().zip(added).for_each(|(y, x)| *y += x);
                    }
                    if has_relu {
                        y.iter_mut().for_each(|y| *y = relu(*y));
                    }
                }
                mask.apply(row, outputs);
            });
        });
    }

    /// Turns the `gradients` after gain and bias into the products' in place. Returns the gradient of the bias,
    /// then that of the gain. With z the normalised products: gain (d - mean(d) - z mean(d z)) / deviation.
    pub(super) fn backward(
        &self,
        normalized: &Array2<f32>,
        gain: &[f32],
        gradients: &mut Array2<f32>,
        workers: &dyn Workers,
    ) -> Vec<f32> {
        let channels = self.means.len();
        let (samples, width) = normalized.dim();
        let normalized = flat(normalized);
        let gradients = flat_mut(gradients);
        let values = share(samples, 1, workers) * width;
        let sums = batch_sums(samples, 2 * channels, workers, &|sample, sums| {
            let (sums, along) = sums.split_at_mut(channels);
            let own = sample * width..(sample + 1) * width;
            let normalized = normalized[own.clone()].chunks_exact(channels);
            vectorized!(for (d, z) in gradients[own].chunks_exact(channels).zip(normalized) {
                for (((sum, along), d), z) in sums.iter_mut().zip(&mut *along).zip(d).zip(z) {
                    *sum += d;
                    *along += d * z;
                }
            });
        });
        let mean = |sum: &f64| (sum / self.count.max(1) as f64) as f32;
        let means: Vec<f32> = sums.iter().map(mean).collect();
        let (means, along) = means.split_at(channels);
        let scales: Vec<f32> =
            self.scales.iter().zip(gain).map(|(scale, gain)| scale * gain).collect();
        let parts = gradients.chunks_mut(values).zip(normalized.chunks(values));
        each(workers, parts, |(gradients, normalized)| {
            let positions = gradients.chunks_exact_mut(channels);
            vectorized!(for (gradients, normalized) in
                positions.zip(normalized.chunks_exact(channels))
            {
                let factors = means.iter().zip(along).zip(&scales);
                for ((d, z), ((mean, along), scale)) in
                    gradients.iter_mut().zip(normalized).zip(factors)
                {
                    *d = (*d - mean - z * along) * scale;
                }
            });
        });
        sums.iter().map(|sum| *sum as f32).collect()
    }
}

/// Takes `gradients` back through dropout, whose scale is `slope`, and ReLU.
pub(super) fn rectify_gradients(
    outputs: &Array2<f32>,
    slope: f32,
    gradients: &mut Array2<f32>,
    workers: &dyn Workers,
) {
    let values = share(outputs.nrows(), 1, workers) * outputs.ncols();
    let parts = flat_mut(gradients).chunks_mut(values).zip(flat(outputs).chunks(values));
    each(workers, parts, |(gradients, outputs)| {
        vectorized!(for (d, y) in gradients.iter_mut().zip(outputs) {
            *d = keep(slope * *d, *y > 0.0);
        });
    });
}

/// Sums over a mini-batch: `add` adds up a sample's positions.
fn batch_sums(
    samples: usize,
    width: usize,
    workers: &dyn Workers,
    add: &(dyn Fn(usize, &mut [f32]) + Sync),
) -> Vec<f64> {
    let mut parts = vec![0.0; samples * width];
    let rows = share(samples, 1, workers);
    each(workers, parts.chunks_mut(rows * width).enumerate(), |(part, sums)| {
        let samples = sums.chunks_exact_mut(width).enumerate();
        samples.for_each(|(row, sums)| add(part * rows + row, sums));
    });
    let mut totals = vec![0.0; width];
    for sums in parts.chunks_exact(width) {
        totals.iter_mut().zip(sums).for_each(|(total, sum)| *total += f64::from(*sum));
    }
    totals
}
