//! Projects: the photos or the table that a user collects, and the model trained on them.
//!
//! A project is a plain folder, which `--data` and other programs can read:
//!
//! ```text
//! photos/train/CLASS/NAME   photos/test/CLASS/NAME   thumbnails/NAME.png   table.csv
//! settings.json   model.safetensors   trained.json   events.jsonl   review.json   fetched.json   .id   .undo/
//! contributors/ID.json   photos/train/CLASS/from-ID-NAME.features   .waiting/   .joined   .example   .superseded
//! ```
//!
//! Rule: the folder is the only state, and every change is an atomic write or a rename.

mod adding;
mod classes;
mod content;
mod contributors;
mod error;
mod example;
mod folder;
mod names;
mod plan;
mod review;
#[cfg(test)]
mod tests;
mod trained;
mod undo;

pub(crate) use adding::is_table;
pub use adding::{Added, MAX_PHOTOS};
pub use classes::Class;
pub use content::Table;
pub(crate) use content::write_zip;
pub(crate) use contributors::{Contributor, Kind, Room, RoomScores, host_class_ids};
pub use error::ProjectError;
pub(crate) use folder::Inputs;
pub use folder::{Project, Projects};
pub use review::Guess;
pub use trained::Trained;
pub(crate) use trained::{Examples, Init, TrainingJob};
pub use undo::{MAX_UNDO_STEPS, Step, UNDO_DAYS};
