//! The pretrained backbone: a ResNet-18 (He et al. 2016) that turns a photo into features.
//!
//! Rule: it uses the ordered matrix product, so features are the same bytes wherever models are.

mod convolution;

use ndarray::Array2;

pub use self::convolution::FoldedConvolution;
use self::convolution::Maps;
use crate::layer::pooling::pool_overlapping;
use crate::layer::units::STEM_POOLING;
use crate::map::Map;
use crate::network::{NetworkError, Tensor};
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::reductions::relu;
use crate::numerics::{Buffers, Inline};
use crate::samples::photo::{DEVIATIONS, MEANS, normalize_photo};

/// The largest feature of the pattern in a lower stage, and in the last one. Those of the last stage vary far more
/// between photos, and would drown the others. Their sizes differ between weights, so no fixed scale would do.
const LOWER_PEAK: f32 = 190.0;
const LAST_PEAK: f32 = 48.0;
const PATTERN_SIDE: usize = 96;

/// Two convolutions, whose result is added to their input.
#[derive(Debug)]
#[non_exhaustive]
pub struct ResidualBlock {
    /// Followed by a ReLU.
    pub first: FoldedConvolution,
    /// Followed by the sum, and a ReLU.
    pub second: FoldedConvolution,
    /// Brings the input to the shape of the result, where they differ.
    pub shortcut: Option<FoldedConvolution>,
}

/// A ResNet-18 without its classifier.
#[derive(Debug)]
pub struct ResNet {
    stem: FoldedConvolution,
    blocks: Vec<ResidualBlock>,
    scales: Vec<f32>,
}

impl ResNet {
    /// The shape of a photo.
    pub const INPUT: Map = Map { channels: 3, height: 224, width: 224 };
    /// The features of a photo.
    pub const FEATURES: usize = 512;
    /// The channels of the four stages, which have two blocks each.
    pub const STAGES: [usize; 4] = [64, 128, 256, 512];
    /// The features of a photo from all stages.
    pub const STAGE_FEATURES: usize = 960;
    /// The means of red, green and blue in ImageNet, on a scale of 0 to 1.
    pub const MEANS: [f32; 3] = MEANS;
    /// Their standard deviations.
    pub const DEVIATIONS: [f32; 3] = DEVIATIONS;
    /// A feature x becomes the byte nearest to `SCALE * sqrt(x)`. Most features are small, and the root gives them
    /// finer steps.
    pub const SCALE: f32 = 64.0;

    /// A network from tensors with the names of torchvision and timm. Other tensors are ignored.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn from_tensors(tensors: &[Tensor]) -> Result<Self, NetworkError> {
        Self::with_stages(tensors, &Self::STAGES)
    }

    /// As [`ResNet::from_tensors`], for stages with these channels.
    ///
    /// # Errors
    /// As [`ResNet::from_tensors`].
    pub fn with_stages(tensors: &[Tensor], stages: &[usize]) -> Result<Self, NetworkError> {
        let mut inputs = stages.first().copied().unwrap_or(Self::STAGES[0]);
        let stem = FoldedConvolution::load(tensors, ["conv1", "bn1"], [inputs, 3, 7, 7], 2)?;
        let mut blocks = Vec::new();
        for at in 0..2 * stages.len() {
            let channels = stages[at / 2];
            let load = |names: [&str; 2], inputs, side, stride| {
                let [name, norm] = names.map(|it| format!("layer{}.{}.{it}", at / 2 + 1, at % 2));
                FoldedConvolution::load(
                    tensors,
                    [&name, &norm],
                    [channels, inputs, side, side],
                    stride,
                )
            };
            let stride = if at > 0 && at % 2 == 0 { 2 } else { 1 };
            let shortcut =
                (stride > 1).then(|| load(["downsample.0", "downsample.1"], inputs, 1, stride));
            blocks.push(ResidualBlock {
                first: load(["conv1", "bn1"], inputs, 3, stride)?,
                second: load(["conv2", "bn2"], channels, 3, 1)?,
                shortcut: shortcut.transpose()?,
            });
            inputs = channels;
        }
        let network = Self { stem, blocks, scales: Vec::new() };
        Ok(Self { scales: network.calibrated(), ..network })
    }

    /// The first convolution. A ReLU and 3 x 3 max pooling with stride 2 follow it.
    #[must_use]
    pub fn stem(&self) -> &FoldedConvolution {
        &self.stem
    }

    /// The blocks, from the first. The mean over the positions follows them.
    #[must_use]
    pub fn blocks(&self) -> &[ResidualBlock] {
        &self.blocks
    }

    /// The features of a photo, which is given channel by channel and row by row.
    ///
    /// # Panics
    /// If the photo does not have the shape [`ResNet::INPUT`].
    #[must_use]
    pub fn features(&self, pixels: &[u8]) -> Vec<u8> {
        assert_eq!(pixels.len(), Self::INPUT.values(), "the photo has the shape of the input");
        let last = self.roots(&[pixels], Self::INPUT.height).concat().pop().unwrap_or_default();
        last.into_iter().map(|root| (Self::SCALE * root + 0.5) as u8).collect()
    }

    /// What takes the place of [`ResNet::SCALE`] for each stage in [`ResNet::stage_features`].
    #[must_use]
    pub fn stage_scales(&self) -> &[f32] {
        &self.scales
    }

    /// The scales with which a fixed pattern reaches [`LOWER_PEAK`] and [`LAST_PEAK`].
    fn calibrated(&self) -> Vec<f32> {
        let pixel = |at: usize| {
            let (plane, y, x) = (
                at / (PATTERN_SIDE * PATTERN_SIDE),
                at / PATTERN_SIDE % PATTERN_SIDE,
                at % PATTERN_SIDE,
            );
            let patch = x / (5 + 2 * plane) * 37 + y / (7 - plane) * 91 + x / 16 * (y / 12) * 53;
            (64 + patch % 128) as u8
        };
        let pattern: Vec<u8> = (0..3 * PATTERN_SIDE * PATTERN_SIDE).map(pixel).collect();
        let stages = self.roots(&[&pattern], PATTERN_SIDE).concat();
        let scale = |(at, roots): (usize, &Vec<f32>)| {
            let peak = if at + 1 < stages.len() { LOWER_PEAK } else { LAST_PEAK };
            peak / roots.iter().copied().fold(f32::EPSILON, f32::max)
        };
        stages.iter().enumerate().map(scale).collect()
    }

    /// For each photo of `side` x `side` pixels, the features of every stage, from the lowest. Several small photos
    /// take less time together than one by one.
    ///
    /// # Panics
    /// If a photo is not three planes of that size.
    #[must_use]
    pub fn stage_features(&self, photos: &[&[u8]], side: usize) -> Vec<Vec<u8>> {
        let bytes = |stages: Vec<Vec<f32>>| {
            let stages = stages.into_iter().zip(&self.scales);
            stages
                .flat_map(|(roots, scale)| {
                    roots.into_iter().map(move |it| (scale * it + 0.5) as u8)
                })
                .collect()
        };
        self.roots(photos, side).into_iter().map(bytes).collect()
    }

    /// The square root of the mean, by photo, stage and channel.
    fn roots(&self, photos: &[&[u8]], side: usize) -> Vec<Vec<Vec<f32>>> {
        let (map, buffers) =
            (Map { channels: 3, height: side, width: side }, &mut Buffers::default());
        let mut values = Array2::zeros((photos.len(), map.values()));
        for (photo, to) in photos.iter().zip(flat_mut(&mut values).chunks_exact_mut(map.values())) {
            assert_eq!(photo.len(), map.values(), "the photo has the shape of the input");
            let planes: Vec<f32> = photo.iter().map(|pixel| f32::from(*pixel) / 255.0).collect();
            normalize_photo(&planes, to);
        }
        let stem = self.stem.apply(&Maps { map, values }, buffers);
        let map = STEM_POOLING.over(stem.map);
        let mut below = Maps { map, values: buffers.take((photos.len(), map.values())) };
        pool_overlapping(stem.map, &stem.values, &mut below.values, &Inline);
        below.values.mapv_inplace(relu);
        let mut features = vec![Vec::new(); photos.len()];
        for stage in self.blocks.chunks(2) {
            below = stage.iter().fold(below, |below, block| block.apply(below, buffers));
            for (features, map) in
                features.iter_mut().zip(flat(&below.values).chunks(below.map.values()))
            {
                let mut sums = vec![0.0; below.map.channels];
                for position in map.chunks_exact(sums.len()) {
                    sums.iter_mut().zip(position).for_each(|(sum, x)| *sum += x);
                }
                let mean = |sum: f32| sum / below.map.positions() as f32;
                features.push(sums.into_iter().map(|sum| mean(sum).sqrt()).collect());
            }
        }
        features
    }
}

impl ResidualBlock {
    fn apply(&self, below: Maps, buffers: &mut Buffers) -> Maps {
        let mut inner = self.first.apply(&below, buffers);
        inner.values.mapv_inplace(relu);
        let mut sum = self.second.apply(&inner, buffers);
        let skipped = self.shortcut.as_ref().map(|it| it.apply(&below, buffers)).unwrap_or(below);
        sum.values.zip_mut_with(&skipped.values, |x, y| *x = relu(*x + y));
        buffers.give(inner.values);
        buffers.give(skipped.values);
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Key, Purpose};

    #[test]
    fn a_folded_convolution_equals_its_definition() {
        let mut stream = Key::new(1, Purpose::Data).stream();
        for (side, stride) in [(7, 2), (3, 1), (3, 2), (1, 2)] {
            let mut tensor = |name: &str, shape: &[usize]| {
                let data = (0..shape.iter().product()).map(|_| 0.1 + stream.unit()).collect();
                Tensor { name: name.to_owned(), shape: shape.to_vec(), data }
            };
            let mut tensors = vec![tensor("c.weight", &[3, 2, side, side])];
            tensors.extend(
                ["n.weight", "n.bias", "n.running_mean", "n.running_var"]
                    .map(|it| tensor(it, &[3])),
            );
            let map = Map { channels: 2, height: 42, width: 40 };
            let values = tensor("", &[map.values()]).data;
            let input =
                Maps { map, values: Array2::from_shape_vec((1, map.values()), values).unwrap() };
            let folded =
                FoldedConvolution::load(&tensors, ["c", "n"], [3, 2, side, side], stride).unwrap();
            let found = folded.apply(&input, &mut Buffers::default());
            assert_eq!((found.map.height, found.map.width), (42 / stride, 40 / stride));
            for (at, found) in found.values.iter().enumerate() {
                let (filter, y, x) = (at % 3, at / 3 / (40 / stride), at / 3 % (40 / stride));
                let term = |tap: usize| {
                    let y = (y * stride + tap / side % side)
                        .checked_sub(side / 2)
                        .filter(|y| *y < 42)?;
                    let x = (x * stride + tap % side).checked_sub(side / 2).filter(|x| *x < 40)?;
                    let value = input.values[[0, (y * 40 + x) * 2 + tap / (side * side)]];
                    Some(value * tensors[0].data[filter * 2 * side * side + tap])
                };
                let sum: f32 = (0..2 * side * side).filter_map(term).sum();
                let [gain, shift, mean, variance] = [1, 2, 3, 4].map(|it| tensors[it].data[filter]);
                let expected = (sum - mean) / (variance + 1e-5).sqrt() * gain + shift;
                assert!(
                    (found - expected).abs() < 1e-3,
                    "{side} {stride} {at}: {found} {expected}"
                );
            }
        }
    }

    #[test]
    fn a_missing_tensor_is_named() {
        let error = ResNet::from_tensors(&[]).unwrap_err().to_string();
        assert!(error.contains("conv1.weight of shape [64, 3, 7, 7]"), "{error}");
    }
}
