//! The description of a transformer encoder. Its operations, features, groups and costs follow from it.
//!
//! Rule: a description from a file or a peer becomes a network only through `Pretrained::from_encoder`, which checks its bounds.

mod blocks;
pub(super) mod dinov2;
mod family;
mod tensors;
#[cfg(test)]
mod tests;

use std::ops::Range;

use ffp2p_kernels::TERMS;
use serde::{Deserialize, Serialize};

pub use self::family::Family;
use super::tuning::Tuning;

const MAX_WIDTH: u16 = 2048;
const MAX_MLP_WIDTH: u16 = 8192;
const MAX_DEPTH: u16 = 48;
const MAX_PATCH: u16 = 32;
/// Patches along a side. Attention needs memory for the fourth power of this.
const MAX_GRID: u16 = 64;
const MIN_SIDE: usize = 32;
const MAX_SIDE: usize = 448;
/// With one byte for each, the file still fits into one transfer between peers.
const MAX_WEIGHTS: u64 = 900_000_000;

/// Features are taken at this many depths.
const FEATURE_STAGES: usize = 4;

/// The sizes and switches of a vision transformer.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Encoder {
    pub family: Family,
    /// The channels of a token.
    pub width: u16,
    /// The number of blocks.
    pub depth: u16,
    pub heads: u16,
    pub mlp_width: u16,
    /// Of its LayerNorms.
    pub epsilon: f32,
    /// The side of a patch, in pixels.
    pub patch: u16,
    /// The side of the grid of position embeddings.
    pub grid: u16,
    /// The resolution that its preprocessor gives.
    pub side: u16,
    /// Of red, green and blue, on a scale of 0 to 1.
    pub means: [f32; 3],
    pub deviations: [f32; 3],
    /// Whether it ends with SigLIP's attention pooling.
    pub has_pooling_head: bool,
}

/// A checked description has no NaN.
impl Eq for Encoder {}

impl Encoder {
    /// The base size of a family, which `transformers` assumes where a configuration is silent.
    #[must_use]
    pub const fn new(family: Family) -> Self {
        let patch = if matches!(family, Family::Dinov2) { 14 } else { 16 };
        Self {
            family,
            width: 768,
            depth: 12,
            heads: 12,
            mlp_width: 3072,
            epsilon: if matches!(family, Family::Vit) { 1e-12 } else { 1e-6 },
            patch,
            grid: 224 / patch,
            side: 224,
            means: [0.5; 3],
            deviations: [0.5; 3],
            has_pooling_head: matches!(family, Family::Siglip),
        }
    }

    /// Errors use the names in `config.json`.
    pub(super) fn check(&self) -> Result<(), String> {
        let ranges = [
            ("hidden_size", self.width, 1..=MAX_WIDTH),
            ("intermediate_size", self.mlp_width, 1..=MAX_MLP_WIDTH),
            ("num_hidden_layers", self.depth, 1..=MAX_DEPTH),
            ("num_attention_heads", self.heads, 1..=self.width),
            ("patch_size", self.patch, 2..=MAX_PATCH),
            ("image_size / patch_size", self.grid, 1..=MAX_GRID),
        ];
        if let Some((name, value, range)) =
            ranges.iter().find(|(_, value, range)| !range.contains(value))
        {
            return Err(format!(
                "its {name} is {value}, and must be {} to {}",
                range.start(),
                range.end()
            ));
        }
        let fills_words = |width: u16| usize::from(width).is_multiple_of(TERMS);
        let conditions = [
            (
                fills_words(self.width) && fills_words(self.mlp_width),
                "its hidden_size and intermediate_size must be multiples of 4",
            ),
            (
                self.width.is_multiple_of(self.heads),
                "its hidden_size is no multiple of num_attention_heads",
            ),
            ((1e-20..=0.1).contains(&self.epsilon), "its layer_norm_eps is out of range"),
            (self.means.iter().all(|mean| mean.abs() <= 10.0), "its image_mean is out of range"),
            (
                self.deviations.iter().all(|deviation| (1e-3..=10.0).contains(deviation)),
                "its image_std is out of range",
            ),
            (
                !self.has_pooling_head || self.family == Family::Siglip,
                "only SigLIP has a pooling head",
            ),
            (self.block_weights() <= MAX_WEIGHTS, "it has over 900 million weights"),
        ];
        conditions
            .into_iter()
            .find(|(holds, _)| !holds)
            .map_or(Ok(()), |(_, problem)| Err(problem.to_owned()))
    }

    fn block_weights(&self) -> u64 {
        let width = u64::from(self.width);
        u64::from(self.depth) * width * (4 * width + 2 * u64::from(self.mlp_width))
    }

    pub(super) const fn min_side(&self) -> usize {
        MIN_SIDE.next_multiple_of(self.patch as usize)
    }

    pub(super) const fn max_side(&self) -> usize {
        let patch = self.patch as usize;
        let grid = MAX_SIDE / patch;
        patch * if grid < MAX_GRID as usize { grid } else { MAX_GRID as usize }
    }

    /// The first third stays frozen. A tuned block costs as much as two frozen ones, so it takes as long as a small group.
    fn frozen_blocks(&self, tuning: Tuning) -> Option<usize> {
        tuning.freezes_weights.then_some(usize::from(self.depth) / 3)
    }

    /// The stages of features or, with LoRA, the frozen group and the tuned ones.
    #[must_use]
    pub(crate) fn stage_count(&self, tuning: Tuning) -> usize {
        let depth = usize::from(self.depth);
        self.frozen_blocks(tuning).map_or(depth.min(FEATURE_STAGES), |frozen| {
            1 + (depth - frozen).min(tuning.tuned_groups)
        })
    }

    /// The blocks of one of them.
    #[must_use]
    pub fn blocks_of(&self, stage: usize, tuning: Tuning) -> Range<usize> {
        let count = self.stage_count(tuning);
        let (first, part, parts) = match self.frozen_blocks(tuning) {
            Some(frozen) if stage == 0 => return 0..frozen,
            Some(frozen) => (frozen, stage - 1, count - 1),
            None => (0, stage, count),
        };
        let start = |part: usize| first + (usize::from(self.depth) - first) * part / parts;
        start(part)..start(part + 1)
    }
}
