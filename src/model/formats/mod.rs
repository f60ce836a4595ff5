//! The file formats of a model.

mod last_block_head;
mod onnx;
mod tensor_files;
mod transformers;
mod web_page;

use std::path::Path;

pub(super) use self::{
    onnx::{OnnxModel, to_onnx},
    tensor_files::{from_safetensors, write_npz, write_safetensors},
    transformers::{write_published, write_transformers},
    web_page::{domain_in_json, write_web_page},
};
pub(crate) use self::{
    tensor_files::{PutFile, npy_header},
    transformers::{TRANSFORMERS_FILES, check_transformers_folder},
};
use crate::{
    data::BackboneId,
    spec::{Spec, Task, weights},
};

/// Bytes of weights in an ONNX file: protocol buffers end at 2 GiB, and the rest of the file needs some room.
const MAX_ONNX: usize = (1 << 31) - (64 << 20);

/// The endings of other formats. A program that opens such a file would fail on safetensors.
const FOREIGN_ENDINGS: &str = "tflite lite pt pth ptl pt2 pte ckpt torchscript h5 hdf5 keras pb pbtxt mlmodel mlpackage \
                               gguf ggml ort engine trt plan pkl pickle joblib npy mat json yaml xml csv tsv txt zip gz tar \
                               js wasm caffemodel rknn nb mnn param pmml svg png pdf";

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

/// Every kind of file that a model is written as. Programs match on [`Format`], so that cannot grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(clap::ValueEnum))]
pub(crate) enum FileKind {
    /// For ffp2p itself, PyTorch, NumPy and others.
    Safetensors,
    /// A graph with its preprocessing, for onnxruntime and others.
    Onnx,
    /// Arrays for `numpy.load`.
    Npz,
    /// A web page that works without a server.
    Html,
    /// The weights of a tuned ResNet-18 as safetensors, for timm and torchvision.
    Timm,
    /// A tuned transformer as a folder, for Hugging Face's transformers.
    Transformers,
}

impl From<Format> for FileKind {
    fn from(format: Format) -> Self {
        match format {
            Format::Safetensors => Self::Safetensors,
            Format::Onnx => Self::Onnx,
            Format::Npz => Self::Npz,
        }
    }
}

impl FileKind {
    /// The kind for a file's extension.
    pub(crate) fn of(path: &Path) -> Self {
        let is_page = path.extension().is_some_and(|ending| {
            ending.eq_ignore_ascii_case("html") || ending.eq_ignore_ascii_case("htm")
        });
        if is_page { Self::Html } else { Format::of(path).into() }
    }

    /// Refuses a name that promises a format which is not written.
    pub(crate) fn check_ending(path: &Path) -> Result<(), String> {
        let ending = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        if !FOREIGN_ENDINGS.split(' ').any(|foreign| foreign == ending) {
            return Ok(());
        }
        Err(format!(
            "ffp2p does not write .{ending} files; name a .safetensors, .onnx, .npz or .html file \
             (converters for most other formats read ONNX)"
        ))
    }

    /// Whether the file goes from a sample to a class by itself, and so contains any backbone.
    pub(crate) fn is_complete(self) -> bool {
        matches!(self, Self::Onnx | Self::Html | Self::Transformers)
    }

    /// Checks that the model of a run fits into such a file.
    pub(crate) fn check(self, spec: &Spec) -> std::io::Result<()> {
        self.check_with(spec, false)
    }

    /// Refuses the formats that have room only for a classifier.
    pub(crate) fn check_task(self, task: Task) -> std::io::Result<()> {
        if task == Task::Classification
            || matches!(self, Self::Safetensors | Self::Onnx | Self::Npz)
        {
            return Ok(());
        }
        Err(std::io::Error::other(
            "this format is for models of classes; name an .onnx or .safetensors file",
        ))
    }

    /// As [`FileKind::check`], for a model that may be an ensemble.
    pub(crate) fn check_with(self, spec: &Spec, has_quick_member: bool) -> std::io::Result<()> {
        let layers = &spec.network.layers;
        self.check_task(spec.task())?;
        if self == Self::Transformers && !layers.tuning().has_tokens {
            return Err(std::io::Error::other(
                "this format needs a fine-tuned transformer; export one with --which tuned, or leave --format out",
            ));
        }
        if self == Self::Timm && (layers.tuning().has_tokens || !layers.is_whole_pretrained()) {
            return Err(std::io::Error::other(
                "only a model of --tune --features resnet18 is an ordinary ResNet-18; leave --format out",
            ));
        }
        if self == Self::Html && spec.form.reads_text() {
            return Err(std::io::Error::other(
                "a web page has no tokenizer for free text; name an .onnx or .safetensors file, or train with --features none",
            ));
        }

        let of_quick = if has_quick_member { spec.quick_backbone() } else { None };
        let networks =
            spec.pretrained_weights().into_iter().chain(of_quick).flat_map(BackboneId::networks);
        let of_encoders: u64 = networks
            .filter(|network| network.encoder().is_some())
            .map(|network| network.size())
            .sum();
        let bytes = weights(&spec.network)
            .saturating_mul(size_of::<f32>())
            .saturating_add(of_encoders as usize);
        let advice = if of_encoders > 0 {
            "name an .onnx or .safetensors file, or choose smaller --features"
        } else {
            "name a .safetensors file, or choose smaller --layers"
        };
        let limit = match self {
            Self::Onnx if bytes > MAX_ONNX => "an ONNX file holds at most 2 GiB",
            Self::Html if bytes > web_page::MAX_BYTES => "a web page holds at most 256 MiB",
            Self::Safetensors
            | Self::Onnx
            | Self::Npz
            | Self::Html
            | Self::Timm
            | Self::Transformers => return Ok(()),
        };
        Err(std::io::Error::other(format!("{limit}; {advice}")))
    }
}

impl Format {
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
        [b'P', b'K', 3, 4, rest @ ..] if rest.windows(4).any(|window| window == b".npy") => {
            Some("npz")
        }
        _ => None,
    }
}
