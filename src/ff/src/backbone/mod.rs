//! The pretrained backbone: a ResNet-18 (He et al. 2016) that turns a photo into 512 features.
//!
//! Rule: it uses the ordered matrix product, so features are the same bytes wherever models are.

mod convolution;

use self::convolution::Activations;
pub use self::convolution::FoldedConvolution;
use crate::map::Map;
use crate::network::{NetworkError, Tensor};
use crate::numerics::reductions::relu;

/// The channels of the four stages, which have two blocks each.
const STAGES: [usize; 4] = [64, 128, 256, 512];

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
}

impl ResNet {
    /// The shape of a photo.
    pub const INPUT: Map = Map { channels: 3, height: 224, width: 224 };
    /// The features of a photo.
    pub const FEATURES: usize = 512;
    /// The means of red, green and blue in ImageNet, on a scale of 0 to 1.
    pub const MEANS: [f32; 3] = [0.485, 0.456, 0.406];
    /// Their standard deviations.
    pub const DEVIATIONS: [f32; 3] = [0.229, 0.224, 0.225];
    /// A feature x becomes the byte nearest to `SCALE * sqrt(x)`. Most features are small, and the root gives them
    /// finer steps.
    pub const SCALE: f32 = 64.0;

    /// A network from tensors with the names of torchvision and timm. Other tensors are ignored.
    ///
    /// # Errors
    /// If a tensor is missing, has the wrong shape or is not finite.
    pub fn from_tensors(tensors: &[Tensor]) -> Result<Self, NetworkError> {
        let stem = FoldedConvolution::load(tensors, ["conv1", "bn1"], [STAGES[0], 3, 7, 7], 2)?;
        let (mut blocks, mut inputs) = (Vec::new(), STAGES[0]);
        for at in 0..2 * STAGES.len() {
            let channels = STAGES[at / 2];
            let load = |names: [&str; 2], inputs, side, stride| {
                let [name, norm] = names.map(|it| format!("layer{}.{}.{it}", at / 2 + 1, at % 2));
                FoldedConvolution::load(
                    tensors,
                    [&name, &norm],
                    [channels, inputs, side, side],
                    stride,
                )
            };
            let stride = channels / inputs;
            let shortcut =
                (stride > 1).then(|| load(["downsample.0", "downsample.1"], inputs, 1, stride));
            blocks.push(ResidualBlock {
                first: load(["conv1", "bn1"], inputs, 3, stride)?,
                second: load(["conv2", "bn2"], channels, 3, 1)?,
                shortcut: shortcut.transpose()?,
            });
            inputs = channels;
        }
        Ok(Self { stem, blocks })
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
        let normalized = |at: usize| {
            let (position, channel) = (at / 3, at % 3);
            let pixel = f32::from(pixels[channel * Self::INPUT.positions() + position]);
            (pixel / 255.0 - Self::MEANS[channel]) / Self::DEVIATIONS[channel]
        };
        let photo =
            Activations { map: Self::INPUT, values: (0..pixels.len()).map(normalized).collect() };
        let patches = &mut Vec::new();
        let mut below = rectified_and_pooled(&self.stem.apply(&photo, patches));
        for ResidualBlock { first, second, shortcut } in &self.blocks {
            let mut inner = first.apply(&below, patches);
            inner.values.iter_mut().for_each(|x| *x = relu(*x));
            let mut sum = second.apply(&inner, patches);
            let skipped = shortcut.as_ref().map(|it| it.apply(&below, patches)).unwrap_or(below);
            sum.values.iter_mut().zip(skipped.values).for_each(|(x, y)| *x = relu(*x + y));
            below = sum;
        }
        let byte = |channel: usize| {
            let sum: f32 = below.values[channel..].iter().step_by(Self::FEATURES).sum();
            (Self::SCALE * (sum / below.map.positions() as f32).sqrt() + 0.5) as u8
        };
        (0..Self::FEATURES).map(byte).collect()
    }
}

/// ReLU, and 3 x 3 max pooling with stride 2.
fn rectified_and_pooled(input: &Activations) -> Activations {
    let Map { channels, height, width } = input.map;
    let map = Map { channels, height: height / 2, width: width / 2 };
    let mut values = vec![0.0_f32; map.values()];
    let window = |at: usize| (2 * at).saturating_sub(1)..2 * at + 2;
    for (position, maxima) in values.chunks_exact_mut(channels).enumerate() {
        for y in window(position / map.width) {
            for x in window(position % map.width) {
                let from = &input.values[(y * width + x) * channels..][..channels];
                maxima
                    .iter_mut()
                    .zip(from)
                    .for_each(|(most, x)| *most = if *x > *most { *x } else { *most });
            }
        }
    }
    Activations { map, values }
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
            let input = Activations { map, values: tensor("", &[map.values()]).data };
            let folded =
                FoldedConvolution::load(&tensors, ["c", "n"], [3, 2, side, side], stride).unwrap();
            let found = folded.apply(&input, &mut Vec::new());
            assert_eq!((found.map.height, found.map.width), (42 / stride, 40 / stride));
            for (at, found) in found.values.iter().enumerate() {
                let (filter, y, x) = (at % 3, at / 3 / (40 / stride), at / 3 % (40 / stride));
                let term = |tap: usize| {
                    let y = (y * stride + tap / side % side)
                        .checked_sub(side / 2)
                        .filter(|y| *y < 42)?;
                    let x = (x * stride + tap % side).checked_sub(side / 2).filter(|x| *x < 40)?;
                    let value = input.values[(y * 40 + x) * 2 + tap / (side * side)];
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
