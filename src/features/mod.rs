//! Transfer learning: a pretrained backbone turns each photo into features, and the run trains on those.
//!
//! The features are the run's data set, so peers need neither the photos nor the backbone.
//!
//! Rule: the library downloads nothing; only the program calls `download`. A backbone that is not in the cache is an
//! error, never a reason to train on pixels instead.
//!
//! ```no_run
//! use ffp2p::{data::Source, features::{Backbone, extract}, spec::Spec};
//!
//! let backbone = Backbone::import("model.safetensors")?;
//! let source: Source = "folder:pets".parse()?;
//! let data = extract(source.open()?, Some(&source), backbone.id(), &mut |_, _| {})?;
//! let run = Spec::builder().check(data)?;
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```

mod backbone;
mod default_choice;
#[cfg(feature = "cli")]
pub(crate) mod download;
mod error;
mod extraction;
mod hub_file;
mod photo_cache;

pub use backbone::Backbone;
pub(crate) use backbone::{cached_file, resolve};
pub(crate) use default_choice::{MIN_PHOTO_SIDE, PixelCause, causes_in_settings, pixel_causes};
pub use error::FeaturesError;
pub use extraction::extract;
pub(crate) use extraction::extract_turned;
#[cfg(feature = "cli")]
pub(crate) use extraction::forget_photos;
pub(crate) use hub_file::{HUB_REPOSITORY, HubFile, blob_of};
