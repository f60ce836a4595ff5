//! Where a safetensors file has the tensors of an encoder. Its header tells, so a wrong file is refused before its download.

use std::{
    collections::BTreeMap,
    io::{Read, Seek, SeekFrom},
    ops::Range,
};

use safetensors::{Dtype, tensor::Metadata};

use super::{
    config::Config,
    error::{ImportError, excerpt},
};
use crate::{
    data::memory,
    ff::{NumberFormat, Tensor},
};

pub(crate) const WEIGHTS: &str = "model.safetensors";

/// The header of the largest network has a tenth of this.
const MAX_HEADER_BYTES: u64 = 2 << 20;
/// The number before the header, which is its length.
const LENGTH_BYTES: u64 = 8;

#[derive(Debug)]
struct Entry {
    shape: Vec<usize>,
    /// `None` for a bias that the file rightly lacks.
    stored: Option<(NumberFormat, Range<u64>)>,
}

#[derive(Debug)]
pub(crate) struct TensorIndex {
    entries: BTreeMap<String, Entry>,
    file_len: u64,
}

impl TensorIndex {
    /// `read` gives a range of the file, or as much of it as there is.
    pub(crate) fn read<E: From<ImportError>>(
        config: &Config,
        mut read: impl FnMut(Range<u64>) -> Result<Vec<u8>, E>,
    ) -> Result<Self, E> {
        let length = read(0..LENGTH_BYTES)?.first_chunk().copied().map(u64::from_le_bytes);
        let length = length.filter(|length| (1..=MAX_HEADER_BYTES).contains(length));
        let length = length.ok_or_else(|| {
            ImportError::damaged(
                WEIGHTS,
                "it is not a safetensors file, and may be a Git LFS pointer",
            )
        })?;
        let start = LENGTH_BYTES + length;
        let header = serde_json::from_slice(&read(LENGTH_BYTES..start)?)
            .map_err(|error| ImportError::damaged(WEIGHTS, error))?;
        Ok(Self::new(config, &header, start)?)
    }

    fn new(config: &Config, header: &Metadata, start: u64) -> Result<Self, ImportError> {
        let mut tensors = BTreeMap::from_iter(
            header.tensors().into_iter().map(|(name, info)| (current_name(&name), info)),
        );
        let prefix = config.prefix();
        let prefix = if tensors.keys().any(|name| name.starts_with(prefix)) { prefix } else { "" };
        let offset = |within: usize| start.saturating_add(within as u64);
        let mut entries = BTreeMap::new();
        for (name, shape) in config.tensor_shapes() {
            if config.omits(&name) {
                entries.insert(name, Entry { shape, stored: None });
                continue;
            }
            let found = tensors
                .remove(&format!("{prefix}{name}"))
                .ok_or_else(|| ImportError::Contradiction(format!("there is no tensor {name}")))?;
            if found.shape != shape {
                let found = excerpt(format!("{:?}", found.shape));
                return Err(ImportError::Contradiction(format!(
                    "{name} has the shape {found}, not {shape:?}"
                )));
            }
            let format = float_format(found.dtype).ok_or_else(|| {
                ImportError::Unsupported(format!("{name} is {}, not F32, F16 or BF16", found.dtype))
            })?;
            let (first, end) = found.data_offsets;
            entries
                .insert(name, Entry { shape, stored: Some((format, offset(first)..offset(end))) });
        }
        // A deeper or richer network has all these tensors too, and would silently give wrong features.
        match tensors
            .keys()
            .filter_map(|name| name.strip_prefix(prefix))
            .find(|name| changes_tokens(name))
        {
            Some(name) => Err(ImportError::Contradiction(format!(
                "it has no use for the tensor {}",
                excerpt(name)
            ))),
            None => Ok(Self { entries, file_len: offset(header.data_len()) }),
        }
    }

    pub(crate) fn file_len(&self) -> u64 {
        self.file_len
    }

    pub(crate) fn check_len(&self, found: u64) -> Result<(), ImportError> {
        if found == self.file_len {
            return Ok(());
        }
        Err(ImportError::damaged(WEIGHTS, format!("it has {found} bytes, not {}", self.file_len)))
    }

    /// Fails unless there is memory to quantize these tensors.
    pub(crate) fn check_memory(&self) -> Result<(), ImportError> {
        let counts =
            self.entries.values().map(|entry| entry.shape.iter().product::<usize>() as u64);
        // A tensor is read and then decoded. In the end all are there twice, most of them as bytes.
        let for_one = 2 * size_of::<f32>() as u64 * counts.clone().max().unwrap_or(0);
        let needed = for_one.max(counts.sum::<u64>() * 9 / 4);
        memory::require(needed).map_err(|_| ImportError::NoMemory(needed))
    }

    /// The part of the file that holds all its tensors.
    pub(crate) fn span(&self) -> Range<u64> {
        let ranges = self.entries.values().filter_map(|entry| Some(entry.stored.clone()?.1));
        ranges
            .reduce(|all, next| all.start.min(next.start)..all.end.max(next.end))
            .unwrap_or_default()
    }

    /// `file` lacks the first `skipped` bytes.
    pub(super) fn tensor(
        &self,
        name: &str,
        file: &mut (impl Read + Seek),
        skipped: u64,
    ) -> std::io::Result<Option<Tensor>> {
        let Some(Entry { shape, stored }) = self.entries.get(name) else { return Ok(None) };
        let data = match stored {
            Some((format, range)) => {
                format.decode(&read_range(file, range.start - skipped..range.end - skipped)?)
            }
            None => vec![0.0; shape[0]],
        };
        Ok(Some(Tensor { name: name.to_owned(), shape: shape.clone(), data }))
    }
}

pub(super) fn read_range(
    file: &mut (impl Read + Seek),
    range: Range<u64>,
) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(range.start))?;
    file.take(range.end - range.start).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn float_format(dtype: Dtype) -> Option<NumberFormat> {
    let formats = [
        (Dtype::F32, NumberFormat::F32),
        (Dtype::F16, NumberFormat::F16),
        (Dtype::BF16, NumberFormat::Bf16),
    ];
    formats.into_iter().find_map(|(known, format)| (known == dtype).then_some(format))
}

/// The first BERTs kept the names of TensorFlow.
fn current_name(name: &str) -> String {
    name.replace("LayerNorm.gamma", "LayerNorm.weight").replace("LayerNorm.beta", "LayerNorm.bias")
}

fn changes_tokens(name: &str) -> bool {
    let is_unused = name.ends_with(".mask_token") || name.ends_with(".position_ids");
    ["encoder.", "transformer.", "embeddings."].iter().any(|start| name.starts_with(start))
        && !is_unused
}
