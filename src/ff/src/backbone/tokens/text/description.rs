//! The sizes of a text encoder, and the names of its tensors in `transformers`.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::ops::weight_and_bias;

pub(super) const WORDS: &str = "embeddings.word_embeddings.weight";
pub(super) const POSITIONS: &str = "embeddings.position_embeddings.weight";
pub(super) const TOKEN_TYPES: &str = "embeddings.token_type_embeddings.weight";
pub(super) const EMBEDDING_NORM: &str = "embeddings.LayerNorm";

/// Attention grows with the square of a chunk, and sentence encoders are trained on short ones.
const MAX_WINDOW: usize = 256;
pub(super) const MAX_CHUNKS: usize = 4;

/// The blocks whose mean token becomes features. They are evenly spaced, and include the last.
const POOLED_BLOCKS: usize = 3;

/// The `model_type` of `transformers`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TextFamily {
    /// BERT, and also MiniLM and E5.
    Bert,
    /// It has no token types.
    Distilbert,
    /// Its positions start after the padding token's id.
    Roberta,
    /// RoBERTa with a multilingual vocabulary.
    XlmRoberta,
}

impl TextFamily {
    /// Its name for users.
    #[must_use]
    pub fn title(self) -> &'static str {
        match self {
            Self::Bert => "BERT",
            Self::Distilbert => "DistilBERT",
            Self::Roberta => "RoBERTa",
            Self::XlmRoberta => "XLM-R",
        }
    }

    /// What precedes the names of its tensors in a model with a head.
    #[must_use]
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Bert => "bert.",
            Self::Distilbert => "distilbert.",
            Self::Roberta | Self::XlmRoberta => "roberta.",
        }
    }
}

/// A text encoder without its weights. An untrusted one must pass [`TextDescription::check`] first.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TextDescription {
    /// It decides the names of the tensors.
    pub family: TextFamily,
    /// Channels of a token.
    pub width: usize,
    /// The number of blocks.
    pub depth: usize,
    /// The number of attention heads.
    pub heads: usize,
    /// Hidden units of a block's MLP.
    pub mlp_width: usize,
    /// The epsilon of every LayerNorm.
    pub epsilon: f32,
    /// Rows of the word embeddings.
    pub vocabulary: usize,
    /// Rows of the position embeddings.
    pub positions: usize,
    /// The row of a chunk's first token.
    pub first_position: usize,
    /// Rows of the token type embeddings, of which only the first is used.
    pub token_types: usize,
    /// The id of the token that begins a chunk.
    pub start_token: u32,
    /// The id of the token that ends a chunk.
    pub end_token: u32,
}

/// Linear modules that read the same tokens, and so share one product.
pub(super) struct LinearNames {
    pub(super) modules: Vec<String>,
    pub(super) inputs: usize,
    /// The outputs of each module.
    pub(super) outputs: usize,
}

/// The attention or the MLP of a block.
pub(super) struct SublayerNames {
    pub(super) first: LinearNames,
    pub(super) second: LinearNames,
    pub(super) norm: String,
}

impl TextDescription {
    /// The tensor of the compact form that holds the word embeddings, as signed bytes.
    pub const COMPACT_WORDS: &str = "words.int8";

    /// Checks that the sizes are within their bounds.
    ///
    /// # Errors
    /// Names the size that is out of bounds.
    pub fn check(&self) -> Result<(), String> {
        within("width", self.width, 16..=1024)?;
        within("depth", self.depth, 1..=24)?;
        within("number of heads", self.heads, 1..=32)?;
        within("MLP width", self.mlp_width, 16..=4096)?;
        within("vocabulary", self.vocabulary, 2..=1 << 19)?;
        within("number of positions", self.positions, 16..=1 << 14)?;
        within("first position", self.first_position, 0..=8)?;
        within("number of token types", self.token_types, 0..=16)?;
        within(
            "special token",
            self.start_token.max(self.end_token) as usize,
            0..=self.vocabulary - 1,
        )?;

        if !self.width.is_multiple_of(self.heads)
            || !self.width.is_multiple_of(8)
            || !self.mlp_width.is_multiple_of(8)
        {
            return Err("its widths are not multiples of 8 and of its number of heads".to_owned());
        }
        if !(1e-20..=1e-2).contains(&self.epsilon) {
            return Err(format!("its epsilon is {}", self.epsilon));
        }
        Ok(())
    }

    /// The tokens that attend to each other, with the two special ones.
    pub(super) fn window(&self) -> usize {
        (self.positions - self.first_position).min(MAX_WINDOW)
    }

    pub(super) fn chunk_len(&self) -> usize {
        self.window() - 2
    }

    /// The tokens of a text that count.
    #[must_use]
    pub fn max_tokens(&self) -> usize {
        MAX_CHUNKS * self.chunk_len()
    }

    pub(super) fn is_pooled(&self, block: usize) -> bool {
        (1..=POOLED_BLOCKS).any(|part| (part * self.depth).div_ceil(POOLED_BLOCKS) == block + 1)
    }

    /// The number of features of a text.
    #[must_use]
    pub fn features(&self) -> usize {
        self.width * self.depth.min(POOLED_BLOCKS)
    }

    /// The multiply-accumulates of a token, without its attention.
    #[must_use]
    pub fn token_macs(&self) -> usize {
        self.depth * self.width * (4 * self.width + 2 * self.mlp_width)
    }

    /// The names of a block's attention and of its MLP.
    pub(super) fn sublayers(&self, block: usize) -> [SublayerNames; 2] {
        let [query, key, value, projection, attention_norm, up, down, mlp_norm] =
            if self.family == TextFamily::Distilbert {
                [
                    "attention.q_lin",
                    "attention.k_lin",
                    "attention.v_lin",
                    "attention.out_lin",
                    "sa_layer_norm",
                    "ffn.lin1",
                    "ffn.lin2",
                    "output_layer_norm",
                ]
                .map(|name| format!("transformer.layer.{block}.{name}"))
            } else {
                [
                    "attention.self.query",
                    "attention.self.key",
                    "attention.self.value",
                    "attention.output.dense",
                    "attention.output.LayerNorm",
                    "intermediate.dense",
                    "output.dense",
                    "output.LayerNorm",
                ]
                .map(|name| format!("encoder.layer.{block}.{name}"))
            };

        let sublayer = |modules, hidden, second, norm| SublayerNames {
            first: LinearNames { modules, inputs: self.width, outputs: hidden },
            second: LinearNames { modules: vec![second], inputs: hidden, outputs: self.width },
            norm,
        };
        [
            sublayer(vec![query, key, value], self.width, projection, attention_norm),
            sublayer(vec![up], self.mlp_width, down, mlp_norm),
        ]
    }

    /// The name and shape of each tensor that it needs from its file.
    #[must_use]
    pub fn tensor_shapes(&self) -> Vec<(String, Vec<usize>)> {
        let tables = [
            (WORDS, self.vocabulary),
            (POSITIONS, self.positions),
            (TOKEN_TYPES, self.token_types),
        ];
        let tables = tables.into_iter().filter(|(_, rows)| *rows > 0);
        let mut all =
            Vec::from_iter(tables.map(|(name, rows)| (name.to_owned(), vec![rows, self.width])));

        let of_norm = |name: &str| weight_and_bias(name).map(|name| (name, vec![self.width]));
        all.extend(of_norm(EMBEDDING_NORM));
        for sublayer in (0..self.depth).flat_map(|block| self.sublayers(block)) {
            for LinearNames { modules, inputs, outputs } in [sublayer.first, sublayer.second] {
                for [weight, bias] in modules.iter().map(|module| weight_and_bias(module)) {
                    all.extend([(weight, vec![outputs, inputs]), (bias, vec![outputs])]);
                }
            }
            all.extend(of_norm(&sublayer.norm));
        }
        all
    }
}

fn within(name: &str, value: usize, range: RangeInclusive<usize>) -> Result<(), String> {
    if range.contains(&value) {
        return Ok(());
    }
    Err(format!("its {name} is {value}, not {} to {}", range.start(), range.end()))
}
