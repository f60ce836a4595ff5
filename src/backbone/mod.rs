//! Transfer learning: a pretrained backbone turns each photo into features, and the run trains on those.
//!
//! The features are the run's data set, so peers need neither the photos nor the backbone.
//!
//! Rule: nothing is downloaded unless the caller allows it. A backbone that is not in the cache is an
//! error, never a reason to train on pixels instead.
//!
//! ```no_run
//! use ffp2p::{data::Source, backbone::{Backbone, extract}, spec::Spec};
//!
//! let backbone = Backbone::import("model.safetensors")?;
//! let source: Source = "folder:pets".parse()?;
//! let data = extract(source.open()?, Some(&source), &backbone.id().clone().with_stages(224), &mut |_, _| {})?;
//! let run = Spec::builder().check(data)?;
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```

mod default_choice;
#[cfg(feature = "net")]
pub(crate) mod download;
mod encoders;
mod error;
mod extraction;
#[cfg(feature = "net")]
pub(crate) mod feature_upload;
mod hub_file;
mod loaded_networks;
mod names;
#[cfg(feature = "net")]
pub(crate) mod pooled;
mod reduction;
mod text;
mod weights;

pub(crate) use self::{default_choice::likely_frames, loaded_networks::check_memory};
pub(crate) use default_choice::{
    MIN_PHOTO_SIDE, MIN_SIGLIP_SIDE, NetworkChoice, PROJECT_SETTINGS, PixelCause,
    UPSCALED_RESOLUTION, backbone_for, causes_in_settings, framed, least_resolution, pixel_causes,
    sized, squeezes, stronger_default,
};
pub use error::FeaturesError;
pub use extraction::extract;
#[cfg(feature = "net")]
pub(crate) use extraction::forget_photos;
pub(crate) use extraction::{
    extract_some, extract_test, extract_with,
    extractor::{
        Extractor, HelperSpeed, PHOTO_BATCH, PieceFormat, TEXT_BATCH, decode_jpeg_input,
        encode_jpeg_input,
    },
    shared::{HelperCache, SharedWork},
    team::{Round, Task, Team},
    texts::{EncodedTable, encode_texts},
    uncached_share,
};
pub(crate) use hub_file::{HubFile, blob_of, compact_blob, initial_weights};
pub(crate) use loaded_networks::feature_threads;
pub(crate) use names::{
    default_weights, known_networks, named_networks, resolve, resolve_for_text, unpinned_names,
};
pub(crate) use reduction::{PhotoStorage, reduce};
pub(crate) use text::{
    TextEncoder, default_text_encoder, encoding_seconds, is_unreadable, record as text_record,
};
pub use weights::Backbone;
#[cfg(feature = "net")]
pub(crate) use weights::compact_file;
pub(crate) use weights::{
    attach_frozen, cached_file, manual_downloads, missing_networks, require_files, tensors_in,
    weights_file,
};
