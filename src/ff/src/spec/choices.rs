//! The settings with named values.
//!
//! Rule: the serde names are also the values of the flags.

use serde::{Deserialize, Serialize};

/// The objective that a layer is trained for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Objective {
    /// High goodness for right labels, low for wrong ones (Hinton 2022, section 2, equation 1).
    Goodness,
    /// A local cross-entropy on the shard's own head, without negatives or label slots (the paper's
    /// Performance-Optimized network, section 4.4).
    Softmax,
}

/// How the learning rate falls over a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LrSchedule {
    /// Linearly to 0 over the second half (ffnew.m).
    #[default]
    Half,
    /// Linearly to 0 after the warm-up.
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
    /// A wrong label per sample and epoch, drawn from earlier predictions (the paper's AdaptiveNEG,
    /// sampled as in ffnew.m); random until there are any.
    Adaptive,
    /// There is no negative pass (the softmax objective).
    None,
}

/// How labels enter the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LabelEmbedding {
    /// Over the first `classes` pixels (Hinton 2022, section 3.3).
    Overlay,
    /// In `classes` extra slots before the pixels.
    Append,
    /// Not at all (the softmax objective).
    None,
}

/// The encoding of activations between layers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Encoding {
    /// Exact: 4 bytes per value.
    F32,
    /// One byte per value and one f32 scale per row.
    U8,
    /// Four bits per value and one f32 scale per row.
    U4,
}

/// The encoding of a chapter's changes.
///
/// Quantizing costs almost no accuracy. On MNIST with three layers of 1,000 units, four branches with `U4` reach 98.48
/// % in 12 epochs, against 98.60 for one exact branch. Activations in four bits reach 98.52 in four epochs, against
/// 98.51 in floats. These are means of three seeds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Delta {
    /// The exact state: 4 bytes per value.
    #[default]
    F32,
    /// One byte per value and one per row.
    U8,
    /// Four bits per value and one byte per row.
    U4,
}

/// The normalisation of a layer's outputs. Goodness needs `Rms`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Norm {
    /// Each sample's outputs have mean square 1.
    #[default]
    Rms,
    /// Batch normalisation (Ioffe and Szegedy 2015), before bias and ReLU.
    Batch,
}

/// The classifier on a shard's outputs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Head {
    /// A linear layer.
    #[default]
    Linear,
    /// A hidden layer with batch normalisation and ReLU, then a linear layer (Belilovsky et al.
    /// 2020, section 4).
    Mlp,
    /// Two convolutions with batch normalisation and ReLU, then a linear layer. On a dense layer,
    /// all three are dense.
    Conv,
}

impl Head {
    /// Whether the head has no hidden layer.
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
    ///
    /// [`NetworkSpec::passes`](crate::NetworkSpec::passes) also knows the variant without labels.
    #[must_use]
    pub fn passes(self) -> usize {
        match self {
            Self::Goodness => 3,
            Self::Softmax => 1,
        }
    }

    /// The number of leading passes that train the layer's weights.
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

/// The numbers that layers multiply in training. Weights, optimiser, heads and predictions always use floats.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Products", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Precision {
    /// Floats.
    #[default]
    F32,
    /// 8-bit integers, which is faster.
    I8,
}
