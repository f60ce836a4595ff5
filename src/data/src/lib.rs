//! Data sets: the samples that a run learns from, and those that it is scored on.
//!
//! A set has an id that names its content, not its place: peers whose sets have the same id see the
//! same bytes.
//!
//! Rule: this folder knows nothing of the rest of the program but how text is written. No length or
//! count in a file is believed before it is compared with a bound.

mod arrays;
#[doc(hidden)]
pub mod assembly;
mod batches;
mod cifar10;
mod conventions;
mod digits;
mod earlier;
mod error;
mod exif;
mod files;
mod folder;
mod forms;
mod found;
mod gallery;
mod gunzip;
mod hints;
mod idx;
mod images;
#[doc(hidden)]
pub mod manifest;
mod mnist;
mod names;
mod npy;
mod npz;
mod order;
mod pen;
mod picture;
mod probes;
mod random;
mod reading;
mod set;
mod shape;
mod source;
mod split;
mod spreadsheet;
mod strokes;
mod table;
#[doc(hidden)]
pub mod text;
mod unlabelled;

pub use arrays::ArrayError;
pub use batches::{BatchSizeError, Batches};
#[doc(hidden)]
pub use conventions::Background;
pub use conventions::Conventions;
pub use error::DataError;
#[doc(hidden)]
pub use files::MOST_FILE;
#[doc(hidden)]
pub use folder::images_below;
pub use forms::Form;
#[doc(hidden)]
pub use forms::lfs_pointer;
#[doc(hidden)]
pub use found::listed_names;
#[doc(hidden)]
pub use hints::Hints;
pub use images::{Images, gather, gather_in};
pub use names::MOST_DIGITS;
pub use picture::ImageFlaw;
#[doc(hidden)]
pub use probes::Cues;
pub use reading::{Reading, Watch};
pub use set::Data;
pub use shape::Shape;
#[doc(hidden)]
pub use shape::{PRIVATE, UNKNOWN, kind_of};
pub use source::Source;
#[doc(hidden)]
pub use spreadsheet::Spreadsheet;
pub use table::Column;
#[doc(hidden)]
pub use table::Questions;
#[doc(hidden)]
pub use unlabelled::picture;
