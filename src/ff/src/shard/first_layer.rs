//! The first layer's input, and its label slots.
//!
//! An image is multiplied once for all labels. With x the image with empty slots and s the label
//! strength, the input's length r is the same for every label y. So the normalised product is (x W
//! + s W\[y\]) / r, and the neutral one is (x W + s/C sum of W\[c\]) / r0.
//!
//! With `--label-embedding append`, the slots are extra inputs before the pixels. Contrast normalisation comes before
//! the label is written.

use ndarray::Array2;

use super::goodness::column_sums;
use crate::numerics::matrix::{columns_mut, flat, flat_mut};
use crate::numerics::reductions::{inverse_rms, sum, sum_squares};
use crate::numerics::workers::{Workers, each, share};
use crate::samples::whitening::whiten;
use crate::samples::{Batch, Label, LayerInput, widened};
use crate::spec::{LabelEmbedding, NetworkSpec};

/// Standardised bytes: the value of the mean, and the steps per standard deviation.
const MEAN: f32 = 128.0;
const STEPS: f32 = 32.0;

impl Batch {
    /// Preprocesses raw samples (B x D, about 0 to 1).
    #[must_use]
    pub fn new(
        spec: &NetworkSpec,
        pixels: Array2<f32>,
        labels: Vec<Label>,
        negatives: Vec<u8>,
    ) -> Self {
        Self { pixels: prepare(spec, pixels), labels, negatives, outputs: Array2::default((0, 0)) }
    }
}

/// Preprocesses raw images (N x D). With labels, the first `classes` columns become empty slots,
/// and scaling waits for the label. Otherwise rows get mean square 1, unless they are standardised.
pub(crate) fn prepare(spec: &NetworkSpec, mut pixels: Array2<f32>) -> Array2<f32> {
    let (images, width) = pixels.dim();
    if let Some(pretrained) = spec.layers.pretrained() {
        let mut planes = vec![0.0; width];
        for photo in flat_mut(&mut pixels).chunks_exact_mut(width) {
            planes.copy_from_slice(photo);
            pretrained.scaling.apply(&planes, photo);
        }
        return pixels;
    }

    if spec.contrast_normalization {
        for image in flat_mut(&mut pixels).chunks_exact_mut(width) {
            normalize_contrast(image);
        }
    }
    if spec.standardized {
        pixels.mapv_inplace(|pixel| (pixel * 255.0 - MEAN) / STEPS);
    }

    match spec.label_embedding {
        LabelEmbedding::Overlay => columns_mut(&mut pixels, 0..spec.classes).fill(0.0),
        LabelEmbedding::Append => {
            let slots = spec.classes;
            let mut wider = Array2::zeros((images, slots + width));
            columns_mut(&mut wider, slots..slots + width).assign(&pixels);
            return wider;
        }
        LabelEmbedding::None if spec.standardized => {}
        LabelEmbedding::None => {
            for row in flat_mut(&mut pixels).chunks_exact_mut(width) {
                let scale = inverse_rms(sum_squares(row), width);
                row.iter_mut().for_each(|x| *x *= scale);
            }
        }
    }
    if spec.whiten { whiten(spec.layers.map(0), &pixels) } else { pixels }
}

/// An image minus its mean, scaled to mean square 1.
fn normalize_contrast(image: &mut [f32]) {
    let mean = sum(image) / image.len() as f32;
    image.iter_mut().for_each(|x| *x -= mean);
    let scale = inverse_rms(sum_squares(image), image.len());
    image.iter_mut().for_each(|x| *x *= scale);
}

/// The contribution of labels to an image's product.
pub(crate) struct Labels<'a> {
    /// classes x width: the weights of the label slots.
    rows: &'a [f32],
    /// The sum of the rows, in order.
    total: Vec<f32>,
    strength: f32,
    neutral: f32,
}

/// One over the root mean square of an image's input, with one label and with the neutral one.
pub(crate) struct Scales {
    labelled: Vec<f32>,
    neutral: Vec<f32>,
}

impl<'a> Labels<'a> {
    pub(crate) fn new(spec: &NetworkSpec, weights: &'a Array2<f32>) -> Self {
        let rows = &flat(weights)[..spec.classes * weights.ncols()];
        let total = column_sums(rows, weights.ncols());
        let neutral = spec.label_strength / spec.classes as f32;
        Self { rows, total, strength: spec.label_strength, neutral }
    }

    /// The row, its factor and the image's scale for a label, or for the neutral one.
    fn row(&self, label: Option<Label>, scales: &Scales, image: usize) -> (&[f32], f32, f32) {
        match label {
            None => (&self.total, self.neutral, scales.neutral[image]),
            Some(label) => {
                let start = usize::from(label) * self.total.len();
                let row = &self.rows[start..start + self.total.len()];
                (row, self.strength, scales.labelled[image])
            }
        }
    }

    /// `z` = (product + factor * label row) * scale for every pass and image, pass by pass, without
    /// the bias. `label(pass, image)` says which label, None for the neutral one.
    pub(crate) fn spread(
        &self,
        product: &[f32],
        scales: &Scales,
        z: &mut [f32],
        label: &(impl Fn(usize, usize) -> Option<Label> + Sync),
        workers: &dyn Workers,
    ) {
        let width = self.total.len();
        let images = scales.labelled.len();
        let rows = share(z.len() / width, 1, workers);
        let parts = z.chunks_mut(rows * width).enumerate();
        each(workers, parts, |(part, z)| {
            for (k, z) in z.chunks_exact_mut(width).enumerate() {
                let k = part * rows + k;
                let image = k % images;
                let (row, factor, scale) = self.row(label(k / images, image), scales, image);
                let product = &product[image * width..(image + 1) * width];
                for ((z, p), w) in z.iter_mut().zip(product).zip(row) {
                    *z = (p + factor * w) * scale;
                }
            }
        });
    }
}

impl Scales {
    /// For images (N x D) with empty label slots.
    pub(crate) fn new(spec: &NetworkSpec, pixels: &Array2<f32>) -> Self {
        let width = pixels.ncols();
        let energy = spec.label_strength * spec.label_strength;
        let squares: Vec<f32> = flat(pixels).chunks_exact(width).map(sum_squares).collect();
        let scale = |energy: f32| {
            squares.iter().map(|square| inverse_rms(energy + square, width)).collect()
        };
        Self { labelled: scale(energy), neutral: scale(energy / spec.classes as f32) }
    }

    /// The weight gradient of both passes as one product: with d+ and d- the gradients (2B x
    /// width), `shared` = (d+ + d-) / r goes with the pixels, and each label's slot gets s d / r of
    /// the samples that carry it, in batch order, positives first.
    pub(crate) fn gather(
        &self,
        gradients: &[f32],
        input: &LayerInput<'_>,
        strength: f32,
        shared: &mut Array2<f32>,
        slots: &mut Array2<f32>,
    ) {
        let width = shared.ncols();
        let (positive, negative) = gradients.split_at(gradients.len() / 2);
        let pairs = positive.chunks_exact(width).zip(negative.chunks_exact(width));
        let rows = flat_mut(shared).chunks_exact_mut(width);
        for ((row, (p, n)), scale) in rows.zip(pairs).zip(&self.labelled) {
            for ((x, p), n) in row.iter_mut().zip(p).zip(n) {
                *x = (p + n) * scale;
            }
        }
        slots.fill(0.0);
        let wrong = widened(input.negatives);
        for (gradients, labels) in [(positive, input.labels), (negative, &wrong)] {
            let rows = gradients.chunks_exact(width).zip(labels).zip(&self.labelled);
            for ((row, &label), scale) in rows {
                let slot = usize::from(label) * width;
                let slot = &mut flat_mut(slots)[slot..slot + width];
                for (x, d) in slot.iter_mut().zip(row) {
                    *x += strength * scale * d;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;
    use crate::{Objective, Optimizer};

    #[test]
    fn images_are_prepared_for_their_labels() {
        let spec = |objective| NetworkSpec::default_for(objective, Optimizer::Sgd, vec![4, 2], 2);
        let pixels = array![[1.0, 1.0, 3.0, 1.0], [0.0, 0.0, 0.0, 0.0]];
        let slots = prepare(&spec(Objective::Goodness), pixels.clone());
        assert_eq!(slots, array![[0.0, 0.0, 3.0, 1.0], [0.0, 0.0, 0.0, 0.0]]);
        let label_embedding = LabelEmbedding::Append;
        let append = NetworkSpec { label_embedding, ..spec(Objective::Goodness) };
        let appended = array![[0.0, 0.0, 1.0, 1.0, 3.0, 1.0], [0.0; 6]];
        assert_eq!(prepare(&append, pixels.clone()), appended);
        let scaled = prepare(&spec(Objective::Softmax), pixels.clone());
        assert!((scaled - pixels / 3f32.sqrt()).iter().all(|x| x.abs() < 1e-6));
    }

    #[test]
    fn rows_of_a_table_keep_their_length() {
        let softmax = NetworkSpec::default_for(Objective::Softmax, Optimizer::Sgd, vec![256, 2], 2);
        let spec = NetworkSpec { standardized: true, ..softmax };
        let pixels = Array2::from_shape_fn((1, 256), |(_, byte)| byte as f32 / 255.0);
        let numbers = Array2::from_shape_fn((1, 256), |(_, byte)| byte as f32 / 32.0 - 4.0);
        assert_eq!(prepare(&spec, pixels), numbers);
    }

    #[test]
    fn contrast_is_normalized_before_labels_are_written() {
        let default = NetworkSpec::default_for(Objective::Goodness, Optimizer::Sgd, vec![4, 2], 2);
        let spec = NetworkSpec { contrast_normalization: true, ..default };
        let pixels = array![[0.2, 0.4, 0.2, 0.4], [0.0, 0.0, 0.0, 1.0], [0.7, 0.7, 0.7, 0.7]];
        let far = 3f32.sqrt();
        let expected: Array2<f32> =
            array![[0.0, 0.0, -1.0, 1.0], [0.0, 0.0, -1.0 / far, far], [0.0; 4]];
        let prepared = prepare(&spec, pixels);
        assert!((prepared - expected).iter().all(|x| x.abs() < 1e-5));
    }
}
