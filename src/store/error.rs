//! Store errors, and the policy for handling them.

use std::path::PathBuf;

use crate::text::shown_path;

/// How to handle a failure to persist checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Nothing is persisted.
    None,
    /// Training continues in memory, and the model is written to the current folder.
    BestEffort,
    /// The user named the store: on failure a node hands over its work and stops.
    Required,
}

/// The reason why a store cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// Another node holds the folder.
    #[error("{0} is in use by another node; choose another --store, or stop that node")]
    InUse(PathBuf),
    /// The folder has an unknown store format.
    #[error("{path} is not a store of this version ({found}); choose another --store")]
    Format {
        /// The folder.
        path: PathBuf,
        /// The format found.
        found: String,
    },
    /// Reading or writing failed.
    #[error("{path}: {source}; check the folder's permissions and free space")]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The file system does not support locks, like some network file systems.
    #[error(
        "{path}: {source}; this file system cannot lock files: name a local folder with --store DIR"
    )]
    NoLocks {
        /// The lock file.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The database failed.
    #[error("{path}: {reason}; move the file away to start without it")]
    Database {
        /// The file.
        path: PathBuf,
        /// The database's error.
        reason: String,
    },
    /// Nodes have trained in the store, and have not finished their checks.
    #[error(
        "{0} has work of nodes that is not all checked; finish it with `ffp2p join`, which also works alone, or choose another --store"
    )]
    Unsealed(PathBuf),
    /// A thread panicked.
    #[error("the {0} failed, which is a bug in ffp2p; some checkpoints may not be on disk")]
    Panicked(&'static str),
    /// There is no such folder.
    #[error("{0}: there is no store in this folder")]
    Missing(PathBuf),
    /// The user has no home folder.
    #[error("there is no home folder ({0}); name a folder with --store DIR, or set HOME")]
    NoHome(String),
    /// All of the run's stores on this host are in use.
    #[error(
        "{0} nodes of this run keep their work on this host already; name a folder with --store DIR"
    )]
    Full(usize),
    /// The run had a secret, and would go on without it.
    #[error(
        "this run was locked with --secret: give that again, or delete {} to share it with this machine's room",
        shown_path(file)
    )]
    #[non_exhaustive]
    Locked {
        /// The file that records it.
        file: PathBuf,
    },
    /// The run admitted only listed machines, and a room admits all its members.
    #[error(
        "this run admitted only the machines of an --allow list. Finish it alone with `ffp2p train`, or take the \
         other machines out with `ffp2p room remove`, and delete {}",
        shown_path(file)
    )]
    #[non_exhaustive]
    Restricted {
        /// The file that records it.
        file: PathBuf,
    },
}
