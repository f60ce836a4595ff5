//! Why a dial fails, and the discovered peers that cannot be reached. Only mDNS proves that a peer is up, so only
//! the peers that it announces are diagnosed.

use std::error::Error;
use std::{fmt, io};

/// How a peer was discovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Via {
    /// Multicast DNS.
    Mdns,
    /// The rendezvous folder, or any way if the peer is on this host.
    Rendezvous,
    /// Peer exchange.
    Peer,
    /// An earlier connection.
    Met,
}

/// A discovered peer that could not be reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreachablePeer {
    /// How it was discovered.
    pub via: Via,
    /// Its addresses, each with its error.
    pub tried: Vec<(String, String)>,
}

impl UnreachablePeer {
    /// Whether its host answers that nothing listens there: the peer has exited.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.always_failed_with(DialFailure::Refused)
    }

    fn always_failed_with(&self, failure: DialFailure) -> bool {
        !self.tried.is_empty()
            && self.tried.iter().all(|(_, why)| DialFailure::from_report(why) == Some(failure))
    }

    /// Its likeliest address, if it has neither answered nor failed there.
    pub(crate) fn awaited_at(&self) -> Option<&str> {
        let (at, _) = self.tried.first()?;
        self.always_failed_with(DialFailure::Pending).then_some(at)
    }

    /// An address of a live peer, if this host has no route to any of them.
    pub(crate) fn without_route(&self) -> Option<&str> {
        let (at, _) = self.tried.first()?;
        (self.via == Via::Mdns && self.always_failed_with(DialFailure::NoRoute)).then_some(at)
    }

    /// The port to open on a live peer that seems to be firewalled.
    pub(crate) fn behind_firewall(&self) -> Option<&str> {
        if self.via != Via::Mdns || self.has_left() || self.awaited_at().is_some() {
            return None;
        }
        let (at, _) = self.tried.first()?;
        at.rsplit_once(':').map(|(_, port)| port)
    }
}

impl fmt::Display for UnreachablePeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, why) in &self.tried {
            write!(f, "{at}: {why}; ")?;
        }
        f.write_str(match self.via {
            Via::Mdns => "heard by mDNS",
            Via::Rendezvous => "of this host",
            Via::Peer => "listed by another node",
            Via::Met => "was connected before",
        })
    }
}

/// The causes of a failed dial that lead to advice. They come from the kind of an error, whose text depends on the
/// system and its language.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DialFailure {
    #[error("connection refused")]
    Refused,
    #[error("timed out")]
    TimedOut,
    #[error("network is unreachable")]
    NoRoute,
    /// It was not dialed yet, or the dial or the greeting is still under way.
    #[error("no answer yet")]
    Pending,
}

impl DialFailure {
    const ALL: [Self; 4] = [Self::Refused, Self::TimedOut, Self::NoRoute, Self::Pending];

    fn kind(self) -> io::ErrorKind {
        match self {
            Self::Refused => io::ErrorKind::ConnectionRefused,
            Self::TimedOut => io::ErrorKind::TimedOut,
            Self::NoRoute => io::ErrorKind::NetworkUnreachable,
            Self::Pending => io::ErrorKind::WouldBlock,
        }
    }

    pub(crate) fn from_error(error: &(dyn Error + 'static)) -> Option<Self> {
        let kind = error.downcast_ref::<io::Error>()?.kind();
        Self::ALL.into_iter().find(|failure| failure.kind() == kind)
    }

    /// The inverse of `Display`. The released reports keep a failure as a string.
    pub(crate) fn from_report(why: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|failure| failure.to_string() == why)
    }
}

/// libp2p's wrappers hide the type of an error, but pass on its source.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Wrapped(#[source] io::Error);

/// An error whose kind can still be found at the end of its sources, however it is wrapped.
pub(crate) fn as_source(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), Wrapped(error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::unreached;

    #[test]
    fn only_mdns_peers_are_diagnosed() {
        let tried = |why: &str| vec![("10.0.0.8:4478".to_owned(), why.to_owned())];
        let heard = UnreachablePeer { via: Via::Mdns, tried: tried("timed out") };
        assert_eq!((heard.without_route(), heard.behind_firewall()), (None, Some("4478")));
        let away = UnreachablePeer { tried: tried("network is unreachable"), ..heard.clone() };
        assert_eq!(away.without_route(), Some("10.0.0.8:4478"));
        let left = UnreachablePeer { tried: tried("connection refused"), ..heard.clone() };
        assert!(left.has_left() && left.behind_firewall().is_none() && !heard.has_left());
        for via in [Via::Rendezvous, Via::Peer, Via::Met] {
            let other = UnreachablePeer { via, ..away.clone() };
            assert_eq!((other.without_route(), other.behind_firewall()), (None, None));
        }
    }

    #[test]
    fn the_kind_decides_whatever_the_language() {
        for failure in DialFailure::ALL {
            let localized = io::Error::new(failure.kind(), "Verbindung fehlgeschlagen");
            let why = unreached(&io::Error::other(as_source(localized)));
            assert_eq!(DialFailure::from_report(&why), Some(failure));
        }
        assert_eq!(DialFailure::from_report("its certificate was refused"), None);
    }
}
