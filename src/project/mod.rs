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
mod example;
mod folder;
mod names;
mod plan;
mod review;
mod trained;
mod undo;

use std::{
    io,
    path::{Path, PathBuf},
};

use crate::{
    backbone::FeaturesError,
    data::DataError,
    model::ModelError,
    text::{shown, shown_path},
    train::{TrainError, config::SpecArgsError},
};

pub(crate) use adding::is_table;
pub use adding::{Added, MAX_PHOTOS};
pub use classes::Class;
pub use content::Table;
pub(crate) use content::write_zip;
pub(crate) use contributors::{Contributor, Kind, Room, RoomScores, host_class_ids};
pub(crate) use folder::Inputs;
pub use folder::{Project, Projects};
pub use review::Guess;
pub use trained::Trained;
pub(crate) use trained::{Examples, Init, TrainingJob};
pub use undo::{MAX_UNDO_STEPS, Step, UNDO_DAYS};

/// Why a project cannot be read or changed, in one line that says what to do next.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProjectError {
    /// There is no project, class or photo of this name.
    #[error("there is no {kind} {}; choose one from the list", shown(name))]
    Unknown {
        /// `project`, `class` or `photo`.
        kind: &'static str,
        /// The name that was given.
        name: String,
    },
    /// The name is in use.
    #[error("{} exists already; choose another name", shown(.0))]
    Taken(String),
    /// The request does not suit the project. The text says why.
    #[error("{0}")]
    Refused(String),
    /// The disk refused.
    #[error("{}: {source}; check that the disk has room and may be written", shown_path(path))]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Photos or a table cannot be read.
    #[error(transparent)]
    Data(#[from] DataError),
    /// Features cannot be computed.
    #[error(transparent)]
    Features(#[from] FeaturesError),
    /// The data give no run.
    #[error(transparent)]
    Spec(#[from] SpecArgsError),
    /// The model cannot be read.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// Cross-validation failed.
    #[error(transparent)]
    Train(#[from] TrainError),
}

fn failed(path: &Path) -> impl Fn(io::Error) -> ProjectError {
    |source| ProjectError::Io { path: path.to_owned(), source }
}

fn refused<T>(text: impl Into<String>) -> Result<T, ProjectError> {
    Err(ProjectError::Refused(text.into()))
}

#[cfg(test)]
mod tests;
