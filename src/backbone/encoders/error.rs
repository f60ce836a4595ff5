//! Why a network cannot be imported.

use std::io::{self, ErrorKind};

use crate::{
    ff::NetworkError,
    spec::SIGLIP,
    text::{megabytes, shown},
};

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
    #[error(
        "register tokens are not supported; name a DINOv2 without them, such as facebook/dinov2-base"
    )]
    Registers,
    #[error("its config.json contradicts its weights: {0}; take both from the same model")]
    Contradiction(String),
    #[error("its weights are damaged: {0}; get model.safetensors again")]
    Weights(#[from] NetworkError),
    #[error("it cannot be read: {0}")]
    Read(#[from] io::Error),
    #[error("it cannot be cached ({0}); {advice}", advice = way_out(.0).unwrap_or(OTHER_FOLDER))]
    Cache(io::Error),
    #[error("converting it needs about {} of free memory; {MORE_MEMORY}", megabytes(*.0))]
    NoMemory(u64),
}

const OTHER_FOLDER: &str = "name a writable folder in XDG_CACHE_HOME";
const MORE_SPACE: &str = "free some disk space, or name another folder in XDG_CACHE_HOME";
const MORE_MEMORY: &str = "close other programs, or choose smaller --features";

/// `None` unless the disk or the memory is full.
fn way_out(error: &io::Error) -> Option<&'static str> {
    let of_disk = [ErrorKind::StorageFull, ErrorKind::QuotaExceeded, ErrorKind::FileTooLarge];
    let for_memory = (error.kind() == ErrorKind::OutOfMemory).then_some(MORE_MEMORY);
    of_disk.contains(&error.kind()).then_some(MORE_SPACE).or(for_memory)
}

impl ImportError {
    /// Whether this machine lacks disk space or memory.
    pub(crate) fn is_shortage(&self) -> bool {
        matches!(self, Self::NoMemory(_))
            || matches!(self, Self::Read(error) | Self::Cache(error) if way_out(error).is_some())
    }

    /// Whether the cause lies in this machine, and says nothing about the network's files.
    pub(crate) fn is_local(&self) -> bool {
        matches!(self, Self::Read(_) | Self::Cache(_) | Self::NoMemory(_))
    }

    pub(super) fn damaged(file: &'static str, reason: impl ToString) -> Self {
        Self::Damaged { file, reason: excerpt(reason) }
    }

    /// The reason why there is no `model.safetensors`.
    pub(crate) fn without_weights<E>(
        mut has_file: impl FnMut(&str) -> Result<bool, E>,
    ) -> Result<Self, E> {
        Ok(if has_file("model.safetensors.index.json")? {
            Self::Sharded
        } else if has_file("pytorch_model.bin")? || has_file("pytorch_model.bin.index.json")? {
            Self::Pickle
        } else {
            Self::NoFile("model.safetensors")
        })
    }
}

/// Untrusted text, fit for a message.
pub(crate) fn excerpt(text: impl ToString) -> String {
    shown(&text.to_string()).chars().take(MAX_SHOWN).collect()
}
