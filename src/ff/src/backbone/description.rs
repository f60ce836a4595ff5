//! What the description of a pretrained network consists of, and what follows from it.

use std::fmt;
use std::ops::{Range, RangeInclusive};

use super::encoder::Encoder;
use super::readout::Readout;
use super::tuning::Tuning;
use crate::map::Map;
use crate::ops::{Op, OpList, Pooling};
use crate::samples::photo::PixelScaling;

/// The description of a pretrained network. It is a chain of stages: features are taken after each, and in tuning
/// each is a layer with a head of its own.
///
/// A network is a description, and not a trait that programs implement, because a spec must name its mathematics.
#[doc(hidden)]
#[derive(Clone, Copy)]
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
    pub(crate) min_side: usize,
    pub(crate) max_side: usize,
    /// Sides that are multiples of this waste nothing.
    pub side_step: usize,
    pub(crate) scaling: PixelScaling,
    /// Whether its frozen products are in 8-bit integers. A transformer's always are.
    pub is_quantized: bool,
    pub(crate) readout: Readout,
    /// The name of the linear module that follows the mean of the last stage.
    pub classifier: &'static str,
    /// Other tensors that its files have, and that features do not need.
    pub unused: &'static [&'static str],
    pub(crate) stages: Stages,
}

#[derive(Clone, Copy)]
pub(crate) enum Stages {
    Convolutional(&'static ConvolutionalStages),
    Transformer(Encoder),
}

pub(crate) struct ConvolutionalStages {
    pub(super) channels: &'static [usize],
    pub(super) slowdowns: &'static [u16],
    /// The stages whose features are judged together when unfamiliar photos are detected.
    pub(super) detector_stages: &'static [Range<usize>],
    /// Lists the operations of a stage, given its number from 0 and its channels. For tuning without adapters, the last must
    /// end with a ReLU, because activations are sent unsigned, and only those that read the stage's input may have a stride.
    pub(crate) stage: fn(&mut OpList, usize, usize),
}

/// A file `model.safetensors` on the Hugging Face hub.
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
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct CompactWeights {
    /// Its BLAKE3 hash, in hexadecimal digits.
    pub hash: &'static str,
    /// Its length in bytes.
    pub size: u64,
}

impl Pretrained {
    /// The name of every network that is given by its description.
    pub const DESCRIBED: &str = "encoder";

    /// The network with this description.
    ///
    /// # Errors
    /// The first bound that it exceeds.
    pub fn from_encoder(encoder: Encoder) -> Result<Self, String> {
        encoder.check().map(|()| Self::from_checked_encoder(encoder))
    }

    pub(crate) const fn from_checked_encoder(encoder: Encoder) -> Self {
        Self {
            name: Self::DESCRIBED,
            title: encoder.family.title(),
            letter: 'd',
            tuning: Tuning::FULL,
            weights: &[],
            compact: None,
            min_side: encoder.min_side(),
            max_side: encoder.max_side(),
            side_step: encoder.patch as usize,
            scaling: PixelScaling { means: encoder.means, deviations: encoder.deviations },
            is_quantized: true,
            readout: Readout::Tokens(&[]),
            classifier: "classifier",
            unused: &[],
            stages: Stages::Transformer(encoder),
        }
    }

    /// This transformer, as it is tuned in large groups.
    #[must_use]
    pub const fn with_large_groups(self) -> Self {
        Self { letter: 'g', tuning: Tuning::LORA_LARGE_GROUPS, ..self }
    }

    /// Its description, if it is a transformer.
    #[must_use]
    pub fn encoder(&self) -> Option<Encoder> {
        if let Stages::Transformer(encoder) = self.stages { Some(encoder) } else { None }
    }

    /// Its description, if it is a transformer whose name does not imply one.
    #[must_use]
    pub fn described(&self) -> Option<Encoder> {
        if self.name == Self::DESCRIBED { self.encoder() } else { None }
    }

    /// The sides of the square photos that it can read.
    #[must_use]
    pub fn sides(&self) -> RangeInclusive<usize> {
        self.min_side..=self.max_side
    }

    /// The channels of each stage's output.
    #[must_use]
    pub fn channels(&self) -> Vec<usize> {
        match self.stages {
            Stages::Convolutional(stages) => stages.channels.to_vec(),
            Stages::Transformer(encoder) => {
                vec![encoder.width.into(); encoder.stage_count(self.tuning)]
            }
        }
    }

    /// What a stage's learning rate is divided by: always with adapters, and otherwise for few photos.
    #[must_use]
    pub fn slowdown(&self, stage: usize) -> u16 {
        match self.stages {
            Stages::Convolutional(stages) => stages.slowdowns[stage],
            Stages::Transformer(_) if stage == 0 => 1,
            Stages::Transformer(encoder) => 1 << (encoder.stage_count(self.tuning) - 1 - stage),
        }
    }

    /// How the tokens of a stage are pooled.
    pub(crate) fn pooling(&self) -> Pooling {
        let has_class_token =
            self.encoder().is_some_and(|encoder| encoder.family.has_class_token());
        if has_class_token { Pooling::ClassTokenAndMean } else { Pooling::Mean }
    }

    /// The encoder, if its pooling head follows this stage.
    fn with_head_after(&self, stage: usize) -> Option<Encoder> {
        self.encoder().filter(|encoder| {
            encoder.has_pooling_head && stage + 1 == encoder.stage_count(self.tuning)
        })
    }

    /// The operations of the pooling head that reads these tokens; empty if none follows this stage.
    pub(crate) fn pooling_head(&self, stage: usize, tokens: Map) -> Vec<Op> {
        self.with_head_after(stage).map_or_else(Vec::new, |encoder| encoder.pooling_head(tokens))
    }

    /// The number of vectors to which a stage is pooled. Each has the stage's channels.
    pub(crate) fn vectors(&self, stage: usize) -> usize {
        self.pooling().vectors() + usize::from(self.with_head_after(stage).is_some())
    }

    /// The number of features of each stage.
    #[must_use]
    pub(crate) fn features_by_stage(&self) -> Vec<usize> {
        self.channels()
            .into_iter()
            .enumerate()
            .map(|(stage, channels)| channels * self.vectors(stage))
            .collect()
    }

    /// Multiply-accumulates for the features of one photo.
    #[must_use]
    pub fn macs(&self, side: usize) -> u64 {
        self.stages(&self.channels(), Map::photo(side)).iter().flatten().map(Op::macs).sum()
    }

    pub(crate) fn list_stage(&self, ops: &mut OpList, stage: usize, channels: usize) {
        match self.stages {
            Stages::Convolutional(stages) => (stages.stage)(ops, stage, channels),
            Stages::Transformer(encoder) => encoder.list_stage(ops, stage, channels, self.tuning),
        }
    }

    /// Whether it is fine-tuned with LoRA.
    #[must_use]
    pub fn uses_lora(&self) -> bool {
        self.tuning.freezes_weights
    }

    /// The number of features of all stages.
    #[must_use]
    pub fn features(&self) -> usize {
        self.features_by_stage().iter().sum()
    }

    /// The byte of a feature that is zero.
    #[must_use]
    pub fn zero_point(&self) -> u8 {
        self.readout.zero_point()
    }

    /// The number of features of the last stage.
    #[must_use]
    pub fn last_stage_features(&self) -> usize {
        self.features_by_stage().pop().unwrap_or(0)
    }

    /// The nearest side that it can read.
    #[must_use]
    pub fn limit_side(&self, side: usize) -> usize {
        side.clamp(self.min_side, self.max_side)
    }

    /// The features that are judged together when unfamiliar photos are detected.
    #[must_use]
    pub fn detector_groups(&self) -> Vec<Range<usize>> {
        let features = self.features_by_stage();
        let offset = |stage: usize| features[..stage].iter().sum();
        let first_and_last = [0..1, features.len() - 1..features.len()];
        let stages = match self.stages {
            Stages::Convolutional(stages) => stages.detector_stages,
            Stages::Transformer(_) => &first_and_last,
        };
        stages.iter().map(|stages| offset(stages.start)..offset(stages.end)).collect()
    }

    /// The names of the tensors that are read from a file of its weights, from the input upwards.
    #[must_use]
    pub fn tensor_names(&self) -> Vec<String> {
        self.published_names(&self.channels()).into_iter().map(|(_, published)| published).collect()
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
        Map::photo(self.min_side)
    }

    /// The operations of stages with these channels.
    pub(super) fn stages(&self, channels: &[usize], mut input: Map) -> Vec<Vec<Op>> {
        let mut stages = Vec::new();
        for (stage, channels) in channels.iter().enumerate() {
            let mut ops = OpList::new(input);
            self.list_stage(&mut ops, stage, *channels);
            input = ops.output();
            stages.push(ops.finish());
        }
        stages
    }
}

impl PartialEq for Pretrained {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.encoder() == other.encoder()
    }
}

impl Eq for Pretrained {}

impl fmt::Debug for Pretrained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
