//! The choices that a spec has by name.
//!
//! Rule: a name in JSON is the name of the flag's value.

use serde::{Deserialize, Serialize};

/// The objective that a layer is trained for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Objective {
    /// High goodness for right labels, low for wrong ones (Hinton 2022, section 2, equation 1).
    Goodness,
    /// The shard's own softmax head is right: a local cross-entropy, without negatives and without a
    /// label in the input (the paper's Performance-Optimized network, section 4.4).
    Softmax,
}

/// How the learning rate falls over a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LrSchedule {
    /// In a straight line to 0 over the second half (ffnew.m).
    #[default]
    Half,
    /// In a straight line to 0 from the end of the warm-up on.
    Linear,
}

impl LrSchedule {
    /// Whether it falls over the second half.
    #[must_use]
    pub fn is_half(&self) -> bool {
        *self == Self::Half
    }
}

/// The source of the wrong labels of the negative pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Negatives {
    /// One wrong label per sample for the whole run (the paper's FixedNEG).
    Fixed,
    /// A wrong label per sample and epoch (the paper's RandomNEG).
    Random,
    /// A wrong label per sample and epoch, drawn from what the network predicted earlier
    /// (the paper's AdaptiveNEG, with the draw of ffnew.m); random before that.
    Adaptive,
    /// There is no negative pass (the softmax objective).
    None,
}

/// The way in which labels enter the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LabelEmbedding {
    /// Over the first `classes` pixels (Hinton 2022, section 3.3).
    Overlay,
    /// Next to the pixels, in `classes` slots of their own before the first.
    Append,
    /// Not at all (the softmax objective).
    None,
}

/// The encoding of activations on their way to the next layer, and the rounding that it brings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Encoding {
    /// As they are: 4 bytes a value.
    F32,
    /// One byte a value and one f32 scale per row.
    U8,
    /// Half a byte a value and one f32 scale per row.
    U4,
}

/// The encoding of what a chapter changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Delta {
    /// The state as it is: 4 bytes a number.
    #[default]
    F32,
    /// One byte a number and one for each row.
    U8,
    /// Half a byte a number and one byte for each row.
    U4,
}

/// The normalisation of what a layer outputs. The softmax objective has the choice.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Norm {
    /// Each sample's outputs have mean square 1.
    #[default]
    Rms,
    /// Each unit's or channel's products have mean 0 and variance 1 over the mini-batch (Ioffe and
    /// Szegedy 2015), before bias and ReLU.
    Batch,
}

/// The way from what a shard outputs to its logits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Head {
    /// A product.
    #[default]
    Linear,
    /// A product, batch normalisation and ReLU, and another product (as the auxiliary networks of
    /// Belilovsky et al. 2020, section 4).
    Mlp,
    /// Two convolutions, each with batch normalisation and ReLU, and a product. In a dense layer the
    /// convolutions are products, too.
    Conv,
}

impl Head {
    /// Whether it is one product.
    #[must_use]
    pub fn is_linear(&self) -> bool {
        *self == Self::Linear
    }
}

impl Delta {
    /// Whether nothing is rounded.
    #[must_use]
    pub fn is_exact(&self) -> bool {
        *self == Self::F32
    }
}

impl Objective {
    /// The passes of a mini-batch: positive, negative and neutral, or the neutral one alone.
    #[must_use]
    pub fn passes(self) -> usize {
        match self {
            Self::Goodness => 3,
            Self::Softmax => 1,
        }
    }

    /// The passes, from the first, that a shard's weights learn from.
    pub(crate) fn trained_passes(self) -> usize {
        match self {
            Self::Goodness => 2,
            Self::Softmax => 1,
        }
    }
}

impl Norm {
    /// Whether each sample is scaled by itself.
    #[must_use]
    pub fn is_rms(&self) -> bool {
        *self == Self::Rms
    }
}
