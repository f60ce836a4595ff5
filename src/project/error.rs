//! Errors of projects. Each is one line that says what to do next.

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

/// Why a project cannot be read or changed.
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

pub(super) fn failed(path: &Path) -> impl Fn(io::Error) -> ProjectError {
    |source| ProjectError::Io { path: path.to_owned(), source }
}

pub(super) fn refused<T>(text: impl Into<String>) -> Result<T, ProjectError> {
    Err(ProjectError::Refused(text.into()))
}
