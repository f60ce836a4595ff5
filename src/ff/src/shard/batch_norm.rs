//! Batch normalisation without a learnt scale (Ioffe and Szegedy 2015), then bias and ReLU.
//!
//! Rule: each sample is summed over its positions in order, then the samples are summed in order in
//! double precision, so threads cannot change the result.

use ndarray::Array2;

use super::dropout::Dropout;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::reductions::{keep, relu};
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

impl BatchNorm {
    /// From means followed by variances.
    pub(crate) fn of(statistics: &[f32]) -> Self {
        let (means, variances) = statistics.split_at(statistics.len() / 2);
        let scale = |variance: &f32| (1.0 / (f64::from(*variance) + EPSILON).sqrt()) as f32;
        let scales = variances.iter().map(scale).collect();
        Self { means: means.to_vec(), scales, statistics: statistics.to_vec(), count: 0 }
    }

    /// From a mini-batch with a row per sample.
    pub(crate) fn measure(products: &Array2<f32>, channels: usize, workers: &dyn Workers) -> Self {
        let (samples, width) = products.dim();
        let (count, products) = (products.len() / channels, flat(products));
        let mean = |sum: f64| (sum / count as f64) as f32;
        let positions = |sample: usize| products[sample * width..][..width].chunks_exact(channels);
        let sums = batch_sums(samples, channels, workers, &|sample, sums| {
            for position in positions(sample) {
                sums.iter_mut().zip(position).for_each(|(sum, x)| *sum += x);
            }
        });
        let means: Vec<f32> = sums.into_iter().map(mean).collect();
        let squares = batch_sums(samples, channels, workers, &|sample, sums| {
            for position in positions(sample) {
                for ((sum, x), mean) in sums.iter_mut().zip(position).zip(&means) {
                    *sum += (x - mean) * (x - mean);
                }
            }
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

    /// Normalises `products` in place, and writes dropout(relu(normalised + bias)) to `outputs`.
    pub(crate) fn activate(
        &self,
        products: &mut Array2<f32>,
        bias: &[f32],
        dropout: &Dropout,
        outputs: &mut Array2<f32>,
        workers: &dyn Workers,
    ) {
        let (samples, width) = products.dim();
        let (products, outputs) = (flat_mut(products), flat_mut(outputs));
        let rows = share(samples, 1, workers);
        let parts = products.chunks_mut(rows * width).zip(outputs.chunks_mut(rows * width));
        each(workers, parts.enumerate(), |(part, (products, outputs))| {
            let mut mask = dropout.mask(bias.len());
            let rows_of = products.chunks_exact_mut(width).zip(outputs.chunks_exact_mut(width));
            for (row, (products, outputs)) in rows_of.enumerate() {
                let positions = products.chunks_exact_mut(bias.len());
                for (z, y) in positions.zip(outputs.chunks_exact_mut(bias.len())) {
                    let channels = z.iter_mut().zip(y).zip(bias);
                    let moments = self.means.iter().zip(&self.scales);
                    for (((z, y), bias), (mean, scale)) in channels.zip(moments) {
                        *z = (*z - mean) * scale;
                        *y = relu(*z + bias);
                    }
                }
                mask.apply(part * rows + row, outputs);
            }
        });
    }

    /// Turns the outputs' `directions` into the products' in place, and returns the bias gradient.
    /// With g the directions of the normalised products z: (g - mean(g) - z mean(g z)) / deviation.
    pub(crate) fn backward(
        &self,
        normalized: &Array2<f32>,
        outputs: &Array2<f32>,
        slope: f32,
        directions: &mut Array2<f32>,
        workers: &dyn Workers,
    ) -> Vec<f32> {
        let (channels, (samples, width)) = (self.means.len(), outputs.dim());
        let (normalized, directions) = (flat(normalized), flat_mut(directions));
        let values = share(samples, 1, workers) * width;
        let parts = directions.chunks_mut(values).zip(flat(outputs).chunks(values));
        each(workers, parts, |(directions, outputs)| {
            for (d, y) in directions.iter_mut().zip(outputs) {
                *d = keep(slope * *d, *y > 0.0);
            }
        });
        let sums = batch_sums(samples, 2 * channels, workers, &|sample, sums| {
            let (sums, along) = sums.split_at_mut(channels);
            let own = sample * width..(sample + 1) * width;
            let normalized = normalized[own.clone()].chunks_exact(channels);
            for (d, z) in directions[own].chunks_exact(channels).zip(normalized) {
                for (((sum, along), d), z) in sums.iter_mut().zip(&mut *along).zip(d).zip(z) {
                    *sum += d;
                    *along += d * z;
                }
            }
        });
        let mean = |sum: &f64| (sum / self.count.max(1) as f64) as f32;
        let (sums, along) = sums.split_at(channels);
        let means: Vec<[f32; 2]> =
            sums.iter().zip(along).map(|(sum, along)| [mean(sum), mean(along)]).collect();
        let parts = directions.chunks_mut(values).zip(normalized.chunks(values));
        each(workers, parts, |(directions, normalized)| {
            let positions = directions.chunks_exact_mut(channels);
            for (directions, normalized) in positions.zip(normalized.chunks_exact(channels)) {
                let channels = directions.iter_mut().zip(normalized).zip(&means).zip(&self.scales);
                for (((d, z), [mean, along]), scale) in channels {
                    *d = (*d - mean - z * along) * scale;
                }
            }
        });
        sums.iter().map(|sum| *sum as f32).collect()
    }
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
