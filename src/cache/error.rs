//! Errors in fetching and caching data sets.

use std::{io, path::PathBuf};

use crate::text::shown_path;

/// Why a data set is unavailable from peers or the cache.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SharingError {
    /// No peer serves it.
    #[error(
        "no peer gives its data set ({id}){kept}; start a node that has the files, or name them with --data"
    )]
    Nobody {
        /// The set's id.
        id: String,
        /// A description of the progress so far.
        kept: String,
    },
    /// No peer serves the run's initial model.
    #[error(
        "no peer gives the model that the run begins with ({0}); name its file with --run ID --init FILE"
    )]
    NoModel(String),
    /// The set does not match its id, or cannot be parsed.
    #[error("the data set {0} is malformed: whoever started the run has to load it again")]
    Malformed(String),
    /// The cache cannot be used.
    #[error(
        "{}: {source}; name a folder on a local disk with free space in XDG_CACHE_HOME",
        shown_path(path)
    )]
    Io {
        /// The file.
        path: PathBuf,
        /// The problem.
        source: io::Error,
    },
    /// No peer delivers a model file.
    #[error("no peer gives the model any more; try again when a machine that has it is back")]
    GivenUp,
    /// A download can be kept neither on disk nor in memory.
    #[error("the download cannot be kept: {0}")]
    NoRoom(#[source] io::Error),
    /// The user has no home.
    #[error("there is no folder for fetched data sets: {0}; set HOME")]
    NoHome(String),
    /// No cached set, or several, have that name.
    #[error("{0}: no single cached set has such an id; `ffp2p data list` lists them")]
    Unknown(String),
    /// The network cannot be used.
    #[error(transparent)]
    Network(#[from] ffp2p_net::StartError),
    /// The network ended.
    #[error("the network stopped while a data set was fetched")]
    Stopped,
}
