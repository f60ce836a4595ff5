//! Why a room cannot be entered, and what to do about it.

use std::io;
use std::path::PathBuf;

use super::SECRET_VARIABLE;

/// Why a room cannot be entered.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RoomError {
    /// The code is too short or too long.
    #[error("a code or a secret has {least} to {most} characters, on one line")]
    Length {
        /// The fewest characters.
        least: usize,
        /// The most bytes.
        most: usize,
    },
    /// The code is an invitation's.
    #[error(
        "that is an invitation's code, which is not remembered; type it at `ffp2p join --secret`"
    )]
    ForGuests,
    /// A member has removed this machine from the code's room.
    #[error("this machine was removed from the room of that code; ask a member for its new one")]
    Removed,
    /// A member has removed this machine from the room of the secret that it was given.
    #[error(
        "this machine was removed from the room of its secret; ask a member for the new code, and give that as \
         --secret or {SECRET_VARIABLE}"
    )]
    RemovedSecret,
    /// The room's file cannot be used.
    #[error("{}: {why}; `ffp2p room join` or `ffp2p room leave` replaces it", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// The room's file cannot be written.
    #[error("{}: {source}; set XDG_STATE_HOME to a folder that you can write to", path.display())]
    NotStored {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The user has no folder for the room's file.
    #[error("there is no home folder to keep the room's code in; set XDG_STATE_HOME")]
    NoHome,
    /// The system gives no random numbers.
    #[error("no code can be generated: {0}")]
    NoEntropy(String),
}
