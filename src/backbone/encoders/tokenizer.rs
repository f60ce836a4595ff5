//! The `tokenizer.json` of a text encoder.
//!
//! Rule: the file is untrusted, but the library trusts it. So steps that could multiply a text or draw random numbers are
//! refused, and a panic in the library becomes an error.

use std::panic::{AssertUnwindSafe, catch_unwind};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Deserialize;
use serde_json::{Value, json};

use super::error::ImportError;
use crate::{data::memory, ff::TextDescription};

pub(crate) const TOKENIZER: &str = "tokenizer.json";

/// The memory of a tokenizer, for each byte of its file.
const MEMORY_FACTOR: u64 = 40;

/// The factor by which its steps may lengthen a text, and the JSON of the steps that have no table.
const MAX_GROWTH: usize = 1024;
const MAX_STEP_BYTES: usize = 4096;

/// WordPiece takes cubic time in the length of a word.
const MAX_WORD_CHARS: u64 = 200;

/// The file without its vocabulary.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Steps {
    normalizer: Value,
    pre_tokenizer: Value,
    post_processor: Value,
    model: ModelOptions,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ModelOptions {
    dropout: Option<f64>,
    max_input_chars_per_word: u64,
}

/// About the most that a step lengthens a text.
fn growth(step: &Value) -> usize {
    let parts = ["normalizers", "pretokenizers"].into_iter().find_map(|name| step[name].as_array());
    if let Some(parts) = parts {
        return parts.iter().map(growth).fold(1, usize::saturating_mul);
    }
    if let Some(table) = step["precompiled_charsmap"].as_str() {
        return longest_replacement(table).unwrap_or(usize::MAX).max(2);
    }
    let inserted = ["content", "prepend"].into_iter().filter_map(|name| step[name].as_str());
    inserted.map(|text| text.chars().count()).max().unwrap_or(0).max(2)
}

/// SentencePiece's table is the length of a trie, the trie, and replacements that end in a zero.
fn longest_replacement(table: &str) -> Option<usize> {
    let table = STANDARD.decode(table).ok()?;
    let (trie_len, rest) = table.split_first_chunk()?;
    let replacements = rest.get(u32::from_le_bytes(*trie_len) as usize..)?;
    replacements.split(|byte| *byte == 0).map(<[u8]>::len).max()
}

impl Steps {
    fn are_bounded(&self) -> bool {
        growth(&self.normalizer).saturating_mul(growth(&self.pre_tokenizer)) <= MAX_GROWTH
            && [&self.pre_tokenizer, &self.post_processor]
                .iter()
                .all(|step| step.to_string().len() <= MAX_STEP_BYTES)
            && self.post_processor["processors"].is_null()
            && self.model.dropout.is_none_or(|share| share == 0.0)
            && self.model.max_input_chars_per_word <= MAX_WORD_CHARS
    }
}

fn guarded<T>(call: impl FnOnce() -> tokenizers::Result<T>) -> Result<T, ImportError> {
    let result = catch_unwind(AssertUnwindSafe(call))
        .unwrap_or_else(|_| Err("its parts contradict each other".into()));
    result.map_err(|error| ImportError::damaged(TOKENIZER, error))
}

/// A tokenizer that neither pads nor truncates, whatever its file says.
#[derive(Debug)]
pub(crate) struct Tokenizer(tokenizers::Tokenizer);

impl Tokenizer {
    pub(crate) fn from_json(file: &[u8]) -> Result<Self, ImportError> {
        memory::require(MEMORY_FACTOR * file.len() as u64)?;
        let steps: Steps =
            serde_json::from_slice(file).map_err(|error| ImportError::damaged(TOKENIZER, error))?;
        if !steps.are_bounded() {
            return Err(ImportError::Unsupported(
                "its tokenizer has unusual or random steps".to_owned(),
            ));
        }
        guarded(|| {
            let mut tokenizer = tokenizers::Tokenizer::from_bytes(file)?;
            tokenizer.with_padding(None).with_truncation(None)?;
            Ok(Self(tokenizer))
        })
    }

    pub(super) fn vocabulary(&self) -> usize {
        self.0.get_vocab_size(false)
    }

    /// The tokens that begin and end a text.
    pub(super) fn special_tokens(&self) -> Result<[u32; 2], ImportError> {
        guarded(|| self.0.encode_fast("", true))?.get_ids().try_into().map_err(|_| {
            ImportError::Unsupported("its tokenizer does not add one token at each end".to_owned())
        })
    }

    /// The tokens of a text, without the special ones at its ends.
    pub(crate) fn ids(&self, text: &str) -> Result<Vec<u32>, ImportError> {
        Ok(guarded(|| self.0.encode_fast(text, false))?.get_ids().to_vec())
    }
}

/// A tokenizer's file with the padding and the truncation that an exported graph expects.
pub(crate) fn for_export(
    file: &[u8],
    description: &TextDescription,
) -> Result<String, ImportError> {
    let parsed = serde_json::from_slice(file).map(Value::Object);
    let mut file = parsed.map_err(|error| ImportError::damaged(TOKENIZER, error))?;
    let max_length = description.max_tokens() + 2;
    file["truncation"] = json!({"direction": "Right", "max_length": max_length, "strategy": "LongestFirst", "stride": 0});
    // The mask hides padding, so any id will do.
    file["padding"] = json!({"direction": "Right", "strategy": "BatchLongest", "pad_id": 0, "pad_type_id": 0, "pad_token": ""});
    Ok(file.to_string())
}
