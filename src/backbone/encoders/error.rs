//! Why a network cannot be imported.

use crate::{ff::NetworkError, spec::SIGLIP, text::shown};

/// Characters shown of a name or a value from a file.
const MAX_SHOWN: usize = 100;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ImportError {
    #[error(
        "it has no {0}; name a model that transformers saved with its image processor, such as {SIGLIP}"
    )]
    NoFile(&'static str),
    #[error(
        "it has no tokenizer.json; save the model and its AutoTokenizer with save_pretrained of transformers, and name that folder"
    )]
    NoTokenizer,
    #[error(
        "its weights are only in pickle files, which can run code; convert them with save_pretrained of transformers, and name that folder"
    )]
    Pickle,
    #[error(
        "its weights are split into shards; save them as one model.safetensors, and name that folder"
    )]
    Sharded,
    #[error("its {file} is damaged ({reason}); get that file again")]
    Damaged { file: &'static str, reason: String },
    #[error(
        "this network is not supported: {0}; name a DINOv2, ViT or SigLIP, such as {SIGLIP}, or for text a BERT, DistilBERT, RoBERTa or XLM-R"
    )]
    Unsupported(String),
    #[error("its config.json contradicts its weights: {0}; take both from the same model")]
    Contradiction(String),
    #[error("its weights are damaged: {0}; get model.safetensors again")]
    Weights(#[from] NetworkError),
    #[error("it cannot be read: {0}")]
    Read(#[from] std::io::Error),
    #[error("it cannot be cached ({0}); name a writable folder in XDG_CACHE_HOME")]
    Cache(std::io::Error),
}

impl ImportError {
    pub(super) fn damaged(file: &'static str, reason: impl ToString) -> Self {
        Self::Damaged { file, reason: excerpt(reason) }
    }

    /// The reason why there is no `model.safetensors`.
    pub(crate) fn without_weights(mut has_file: impl FnMut(&str) -> bool) -> Self {
        if has_file("model.safetensors.index.json") {
            Self::Sharded
        } else if has_file("pytorch_model.bin") || has_file("pytorch_model.bin.index.json") {
            Self::Pickle
        } else {
            Self::NoFile("model.safetensors")
        }
    }
}

/// Untrusted text, fit for a message.
pub(crate) fn excerpt(text: impl ToString) -> String {
    shown(&text.to_string()).chars().take(MAX_SHOWN).collect()
}
