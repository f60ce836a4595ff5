//! The public face of ResNet-18: thin wrappers around what every pretrained network has.

use super::convolution::FoldedConvolution;
use super::frozen::FrozenNetwork;
use super::resnet18::{BLOCKS, CHANNELS, DOWNSAMPLE, RESNET18, RESNET18_I8, STEM};
use crate::limits::SpecError;
use crate::map::Map;
use crate::network::{Network, NetworkError, Tensor};
use crate::spec::NetworkSpec;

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
    frozen: FrozenNetwork,
    stem: FoldedConvolution,
    blocks: Vec<ResidualBlock>,
    scales: Vec<f32>,
}

impl ResNet {
    /// The shape of a photo.
    pub const INPUT: Map = Map::photo(RESNET18.max_side);
    /// The features of a photo.
    pub const FEATURES: usize = CHANNELS[3];
    /// The channels of the four stages, which have two blocks each.
    pub const STAGES: [usize; 4] = CHANNELS;
    /// The features of a photo from all stages.
    pub const STAGE_FEATURES: usize = CHANNELS[0] + CHANNELS[1] + CHANNELS[2] + CHANNELS[3];
    /// The means of red, green and blue in ImageNet, on a scale of 0 to 1.
    pub const MEANS: [f32; 3] = RESNET18.scaling.means;
    /// The standard deviations of red, green and blue in ImageNet, on a scale of 0 to 1.
    pub const DEVIATIONS: [f32; 3] = RESNET18.scaling.deviations;
    /// A feature x becomes the byte nearest to `SCALE * sqrt(x)`. Most features are small, and the root gives them
    /// finer steps.
    pub const SCALE: f32 = FrozenNetwork::LAST_STAGE_SCALE;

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
    /// As [`ResNet::from_tensors`], or if there is no stage.
    pub fn with_stages(tensors: &[Tensor], stages: &[usize]) -> Result<Self, NetworkError> {
        let frozen = FrozenNetwork::new(RESNET18, stages, tensors)?;
        Ok(Self::of(&frozen).ok_or(SpecError::Layers(1))?)
    }

    /// `None` for another network. The weights are shared, not copied.
    #[doc(hidden)]
    #[must_use]
    pub fn of(frozen: &FrozenNetwork) -> Option<Self> {
        if ![RESNET18, RESNET18_I8].contains(&frozen.pretrained()) {
            return None;
        }
        let find = |stage, names| frozen.convolution(stage, names).cloned();

        let mut blocks = Vec::new();
        let scales = frozen.stage_scales();
        for stage in 0..scales.len() {
            let mut shortcut = find(stage, DOWNSAMPLE);
            for [first, second] in BLOCKS {
                blocks.push(ResidualBlock {
                    first: find(stage, first)?,
                    second: find(stage, second)?,
                    shortcut: shortcut.take(),
                });
            }
        }
        Some(Self { stem: find(0, STEM)?, blocks, scales, frozen: frozen.clone() })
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
        self.frozen.last_stage_features(pixels, Self::INPUT.height)
    }

    /// What takes the place of [`ResNet::SCALE`] for each stage in [`ResNet::stage_features`].
    #[must_use]
    pub fn stage_scales(&self) -> &[f32] {
        &self.scales
    }

    /// For each photo of `side` x `side` pixels, the features of every stage, from the lowest. Several small photos
    /// take less time together than one by one.
    ///
    /// # Panics
    /// If a photo is not three planes of that size.
    #[must_use]
    pub fn stage_features(&self, photos: &[&[u8]], side: usize) -> Vec<Vec<u8>> {
        self.frozen.features(photos, side)
    }
}

impl Network {
    /// A network whose stages have the weights of a ResNet, and whose heads are new.
    ///
    /// # Errors
    /// If the spec is invalid, or a tensor is missing, has the wrong shape or is not finite.
    pub fn from_resnet(spec: NetworkSpec, resnet: &[Tensor]) -> Result<Self, NetworkError> {
        Self::from_published(spec, resnet)
    }

    /// The tensors of an ordinary ResNet that gives the same answers; `None` unless the layers are stages.
    /// The last head becomes `fc`.
    #[must_use]
    pub fn to_resnet(&self) -> Option<Vec<Tensor>> {
        if self.spec().layers.pretrained() == Some(RESNET18) { self.to_published() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_tensor_is_named() {
        let error = ResNet::from_tensors(&[]).unwrap_err().to_string();
        assert!(error.contains("conv1.weight of shape [64, 3, 7, 7]"), "{error}");
    }
}
