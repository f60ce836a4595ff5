//! What the description of a pretrained network consists of, and what follows from it.

use std::fmt;
use std::ops::{Range, RangeInclusive};

use super::readout::Readout;
use super::tuning::Tuning;
use crate::map::Map;
use crate::ops::{Op, OpList};
use crate::samples::photo::PixelScaling;

/// The description of a pretrained network. It is a chain of stages: features are taken after each, and in tuning
/// each is a layer with a head of its own.
#[doc(hidden)]
pub struct Pretrained {
    /// Its name in `--features` and in the id of a backbone.
    pub name: &'static str,
    /// Its name in messages.
    pub title: &'static str,
    /// What marks its stages in `--layers`: the `r` of `64r`.
    pub letter: char,
    /// How its stages are fine-tuned.
    pub tuning: Tuning,
    /// The files of its weights, the default one first.
    pub weights: &'static [PublishedWeights],
    /// The compact form of the default weights, if its products are quantized.
    pub compact: Option<CompactWeights>,
    /// The sides of the square photos that it can read.
    pub sides: RangeInclusive<usize>,
    /// Sides that are multiples of this waste nothing.
    pub side_step: usize,
    pub(crate) scaling: PixelScaling,
    /// Whether its frozen products are in 8-bit integers. Those of tokens always are.
    pub is_quantized: bool,
    /// The channels of each stage's output.
    pub channels: &'static [usize],
    pub(crate) readout: Readout,
    /// What each stage's learning rate is divided by: always with adapters, and otherwise for few photos.
    pub slowdowns: &'static [u16],
    /// The stages whose features are judged together when unfamiliar photos are detected.
    pub(crate) detector_stages: &'static [Range<usize>],
    /// The name of the linear module that follows the mean of the last stage.
    pub classifier: &'static str,
    /// Other tensors that its files have, and that features do not need.
    pub unused: &'static [&'static str],
    /// Lists the operations of a stage, given its number from 0 and its channels. For tuning without adapters, the last must
    /// end with a ReLU, because activations are sent unsigned, and only those that read the stage's input may have a stride.
    pub(crate) stage: fn(&mut OpList, usize, usize),
}

/// A file `model.safetensors` on the Hugging Face hub.
#[doc(hidden)]
#[derive(Debug)]
#[non_exhaustive]
pub struct PublishedWeights {
    /// Its repository.
    pub repository: &'static str,
    /// A commit, because the repository's owner can change a branch.
    pub revision: &'static str,
    /// Its licence, for the user.
    pub licence: &'static str,
    /// Its BLAKE3 hash, in hexadecimal digits.
    pub hash: &'static str,
    /// Its length in bytes.
    pub size: u64,
}

/// A file of [`FrozenNetwork::compact`](super::FrozenNetwork::compact), which peers make and send in place of the published one.
#[doc(hidden)]
#[derive(Debug)]
#[non_exhaustive]
pub struct CompactWeights {
    /// Its BLAKE3 hash, in hexadecimal digits.
    pub hash: &'static str,
    /// Its length in bytes.
    pub size: u64,
}

impl Pretrained {
    /// Whether it is fine-tuned with LoRA.
    #[must_use]
    pub fn uses_lora(&self) -> bool {
        self.tuning == Tuning::LORA
    }

    /// The number of features of all stages.
    #[must_use]
    pub fn features(&self) -> usize {
        self.readout.features(self.channels.iter().sum())
    }

    /// The byte of a feature that is zero.
    #[must_use]
    pub fn zero_point(&self) -> u8 {
        self.readout.zero_point()
    }

    /// The number of features of the last stage.
    #[must_use]
    pub fn last_stage_features(&self) -> usize {
        self.readout.features(self.channels.last().copied().unwrap_or(0))
    }

    /// The nearest side that it can read.
    #[must_use]
    pub fn limit_side(&self, side: usize) -> usize {
        side.clamp(*self.sides.start(), *self.sides.end())
    }

    /// The features that are judged together when unfamiliar photos are detected.
    #[must_use]
    pub fn detector_groups(&self) -> Vec<Range<usize>> {
        let offset = |stage: usize| self.readout.features(self.channels[..stage].iter().sum());
        self.detector_stages.iter().map(|stages| offset(stages.start)..offset(stages.end)).collect()
    }

    /// The names of the tensors that are read from a file of its weights, from the input upwards.
    #[must_use]
    pub fn tensor_names(&self) -> Vec<String> {
        self.published_names(self.channels).into_iter().map(|(_, published)| published).collect()
    }

    /// For stages with these channels: the name of each tensor in a tuned model, and in a file of its weights.
    pub(crate) fn published_names(&self, channels: &[usize]) -> Vec<(String, String)> {
        let mut names = Vec::new();
        for (stage, ops) in self.stages(channels, self.smallest_photo()).iter().enumerate() {
            for (own, published) in ops.iter().flat_map(|op| op.published_names(stage)) {
                names.push((format!("layers.{stage}.{own}"), published));
            }
        }
        names
    }

    /// An input for questions whose answer does not depend on its side.
    pub(super) fn smallest_photo(&self) -> Map {
        Map::photo(*self.sides.start())
    }

    /// The operations of stages with these channels.
    pub(super) fn stages(&self, channels: &[usize], mut input: Map) -> Vec<Vec<Op>> {
        let mut stages = Vec::new();
        for (stage, channels) in channels.iter().enumerate() {
            let mut ops = OpList::new(input);
            (self.stage)(&mut ops, stage, *channels);
            input = ops.output();
            stages.push(ops.finish());
        }
        stages
    }
}

impl PartialEq for Pretrained {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Pretrained {}

impl fmt::Debug for Pretrained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
