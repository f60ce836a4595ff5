//! The file formats of a model.

mod npz;
mod onnx;
mod safetensors;

use std::path::Path;

pub(super) use self::{
    npz::write_npz,
    onnx::to_onnx,
    safetensors::{from_safetensors, write_safetensors},
};
use crate::spec::{Spec, weights};

/// Bytes of weights in an ONNX file: protocol buffers end at 2 GiB, and the rest of the file needs some room.
const MAX_ONNX: usize = (1 << 31) - (64 << 20);

/// A file format for models.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(clap::ValueEnum))]
pub enum Format {
    /// For ffp2p itself, PyTorch, NumPy and others.
    Safetensors,
    /// A graph with its preprocessing, for onnxruntime and others.
    Onnx,
    /// Arrays for `numpy.load`.
    Npz,
}

impl Format {
    /// Checks that the model of a run fits into such a file.
    pub(crate) fn check(self, spec: &Spec) -> std::io::Result<()> {
        if self == Self::Onnx && weights(&spec.network).saturating_mul(size_of::<f32>()) > MAX_ONNX
        {
            let text = "an ONNX file holds at most 2 GiB; name a .safetensors file, or choose smaller --layers";
            return Err(std::io::Error::other(text));
        }
        Ok(())
    }

    /// The format for a file's extension.
    #[must_use]
    pub fn of(path: &Path) -> Self {
        let ending = path.extension().map(|ending| ending.to_ascii_lowercase());
        match ending.as_deref().and_then(|ending| ending.to_str()) {
            Some("onnx") => Self::Onnx,
            Some("npz") => Self::Npz,
            _ => Self::Safetensors,
        }
    }
}

/// The name of an archive's first file ends within this many bytes.
const FIRST_NAME: usize = 256;

/// Recognises the formats that can be written but not read.
pub(super) fn only_written(bytes: &[u8]) -> Option<&'static str> {
    let start = &bytes[..bytes.len().min(FIRST_NAME)];
    match start {
        // The fields 1 and 2: version and producer.
        [0x08, _, 0x12, ..] => Some("ONNX"),
        [b'P', b'K', 3, 4, rest @ ..] if rest.windows(4).any(|it| it == b".npy") => Some("npz"),
        _ => None,
    }
}
