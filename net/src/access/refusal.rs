//! The reasons for refusing a peer, during the handshake or after its greeting.

use std::fmt;

use crate::access::rejection::Rejection;
use crate::wire::greeting::PROTOCOL_VERSION;

/// Reasons to refuse a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// It belongs to the swarm of this name.
    OtherSwarm(String),
    /// It runs this version of ffp2p, with an incompatible protocol.
    OtherVersion(String),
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
            Self::OtherVersion(_) | Self::Handshake(Rejection::OtherVersion) => "other-version",
            Self::Handshake(Rejection::HungUp) => "hung-up",
            Self::OtherProgram => "other-program",
            Self::Handshake(Rejection::Locked | Rejection::OtherSecret) => "other-secret",
            Self::Handshake(Rejection::NotAllowed(_) | Rejection::NotAllowedThere(_)) => {
                "not-allowed"
            }
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherSwarm(name) => {
                write!(f, "it is in the swarm \"{name}\"; give both the same swarm name to connect")
            }
            Self::OtherVersion(version) => {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_version_is_named_with_both_numbers_and_what_to_do() {
        let text = Refusal::OtherVersion("0.0.9".to_owned()).to_string();
        for says in ["ffp2p 0.0.9", env!("CARGO_PKG_VERSION"), PROTOCOL_VERSION, "same build"] {
            assert!(text.contains(says), "{text}");
        }
    }
}
