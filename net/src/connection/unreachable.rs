//! Discovered peers that cannot be reached. Only mDNS proves that a peer is up, so only such peers
//! are diagnosed.

use std::fmt;

use super::dialer::failure::DialFailure;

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
        let (at, _) = self.tried.first().filter(|_| self.via == Via::Mdns)?;
        self.always_failed_with(DialFailure::NoRoute).then_some(at)
    }

    /// The port to open on a live peer that seems to be firewalled.
    pub(crate) fn behind_firewall(&self) -> Option<&str> {
        let is_blocked = self.via == Via::Mdns && !self.has_left() && self.awaited_at().is_none();
        let (at, _) = self.tried.first().filter(|_| is_blocked)?;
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

#[cfg(test)]
mod tests {
    use super::*;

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
}
