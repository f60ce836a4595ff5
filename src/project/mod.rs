//! Projects: the photos or the table that a user collects, and the model trained on them.
//!
//! A project is a plain folder, which `--data` and other programs can read:
//!
//! ```text
//! photos/train/CLASS/NAME   photos/test/CLASS/NAME   thumbnails/NAME.png   table.csv
//! settings.json   model.safetensors   events.jsonl   review.json
//! ```
//!
//! Rule: the folder is the only state, and every change is an atomic write or a rename.

mod adding;
mod error;
mod estimate;
mod folder;
mod names;
mod photos;
mod review;
mod table;
#[cfg(test)]
mod tests;
mod zipping;

pub use adding::{Added, MAX_PHOTOS};
pub use error::ProjectError;
pub use folder::{Project, Projects};
pub(crate) use names::file_name;
pub use photos::Class;
pub use review::Guess;
pub use table::Table;
