//! The reasons for refusing a peer, during the handshake or after its greeting.

use std::error::Error;
use std::{fmt, io};

use crate::wire::greeting::PROTOCOL_VERSION;

/// Reasons to refuse a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// It belongs to the swarm of this name.
    OtherSwarm(String),
    /// It runs another version of ffp2p, with an incompatible protocol.
    OtherVersion {
        /// That version.
        version: String,
        /// The peer's name, if its greeting can be read.
        name: Option<String>,
    },
    /// It does not run this program.
    OtherProgram,
    /// Either side rejected the handshake.
    Handshake(Rejection),
}

impl Refusal {
    /// A stable, machine-readable name.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::OtherSwarm(_) => "other-swarm",
            Self::OtherVersion { .. } | Self::Handshake(Rejection::OtherVersion) => "other-version",
            Self::Handshake(Rejection::HungUp) => "hung-up",
            Self::OtherProgram => "other-program",
            Self::Handshake(Rejection::OtherRoom) => "other-secret",
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherSwarm(name) => {
                write!(f, "it is in the swarm \"{name}\"; give both the same swarm name to connect")
            }
            Self::OtherVersion { version, .. } => {
                write!(f, "it is ffp2p {version} and does not speak {PROTOCOL_VERSION}, as this ")?;
                let own = env!("CARGO_PKG_VERSION");
                write!(f, "ffp2p {own} does; run the same build of the program on both")
            }
            Self::OtherProgram => {
                write!(f, "it is another program, which does not speak {PROTOCOL_VERSION}")
            }
            Self::Handshake(why) => why.fmt(f),
        }
    }
}

/// Why a handshake was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// The peer does not have this room's code.
    #[error(
        "it is in another room; `ffp2p room` shows a room's code, and `ffp2p room join` enters one"
    )]
    OtherRoom,
    /// The peer uses another handshake version.
    #[error("it is another version of ffp2p; run the same build of the program on both")]
    OtherVersion,
    /// The peer dialed this node and aborted, for an unknown reason.
    #[error(
        "it left during the handshake, as a machine of another room does; its own output says why"
    )]
    HungUp,
}

/// Searches an error's source chain for a rejection.
pub(crate) fn rejection_in(error: &io::Error) -> Option<Rejection> {
    let mut error: &(dyn Error + 'static) = error;
    loop {
        if let Some(reason) = error.downcast_ref() {
            return Some(*reason);
        }
        error = error.source()?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_version_is_named_with_both_numbers_and_what_to_do() {
        let text = Refusal::OtherVersion { version: "0.0.9".to_owned(), name: None }.to_string();
        for says in ["ffp2p 0.0.9", env!("CARGO_PKG_VERSION"), PROTOCOL_VERSION, "same build"] {
            assert!(text.contains(says), "{text}");
        }
    }
}
