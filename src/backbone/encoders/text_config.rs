//! Reads the description of a text encoder from `config.json` and `tokenizer.json`.

use serde_json::Value;

use super::{
    config_fields::{check_options, field, unsupported},
    error::ImportError,
    tokenizer::Tokenizer,
};
use crate::ff::{TextDescription, TextFamily};

/// A description within the bounds, and a tokenizer that fits it.
#[derive(Clone, Debug)]
pub(crate) struct TextConfig {
    pub(super) description: TextDescription,
    /// The file as it is.
    pub(super) tokenizer: String,
}

impl TextConfig {
    pub(super) fn from_json(
        family: TextFamily,
        config: &Value,
        tokenizer: &[u8],
    ) -> Result<Self, ImportError> {
        check_options(config)?;
        let size = |name| field(config, name, None)?.ok_or_else(|| unsupported(config, name));
        let is_distilled = family == TextFamily::Distilbert;
        let [width, depth, heads, mlp_width] = if is_distilled {
            ["dim", "n_layers", "n_heads", "hidden_dim"]
        } else {
            ["hidden_size", "num_hidden_layers", "num_attention_heads", "intermediate_size"]
        };
        let first_position = match family {
            TextFamily::Bert | TextFamily::Distilbert => 0,
            TextFamily::Roberta | TextFamily::XlmRoberta => {
                field(config, "pad_token_id", 1_usize)?.saturating_add(1)
            }
        };
        let parsed = Tokenizer::from_json(tokenizer)?;
        let [start_token, end_token] = parsed.special_tokens()?;
        let description = TextDescription {
            family,
            width: size(width)?,
            depth: size(depth)?,
            heads: size(heads)?,
            mlp_width: size(mlp_width)?,
            epsilon: field(config, "layer_norm_eps", 1e-12)?,
            vocabulary: size("vocab_size")?,
            positions: field(config, "max_position_embeddings", 512)?,
            first_position,
            token_types: if is_distilled { 0 } else { field(config, "type_vocab_size", 2)? },
            start_token,
            end_token,
        };
        description.check().map_err(ImportError::Unsupported)?;
        if parsed.vocabulary() > description.vocabulary {
            return Err(ImportError::Contradiction(
                "its tokenizer has more words than its embeddings".to_owned(),
            ));
        }
        Ok(Self { description, tokenizer: String::from_utf8_lossy(tokenizer).into_owned() })
    }
}
