//! Handshakes that the remote side aborted.
//!
//! An abort alone proves nothing: a node dials all of a peer's addresses at once, and drops the
//! rest when one connects. It counts as a rejection only if no connection follows within [`GRACE`].

use std::collections::BTreeMap;
use std::mem;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

/// Time for the node to connect over another address.
const GRACE: Duration = Duration::from_secs(3);

const MAX_ABORTED: usize = 64;

/// The time of the abort, by remote address.
#[derive(Debug, Default)]
pub(crate) struct AbortedHandshakes(BTreeMap<IpAddr, Instant>);

impl AbortedHandshakes {
    /// Only the first abort from an address counts, so that retries do not postpone the report.
    pub(crate) fn add(&mut self, from: IpAddr, now: Instant) {
        if self.0.len() < MAX_ABORTED {
            self.0.entry(from).or_insert(now);
        }
    }

    /// Forgets the addresses of a node that did connect.
    pub(crate) fn forget(&mut self, belongs_to_peer: impl Fn(&IpAddr) -> bool) {
        self.0.retain(|ip, _| !belongs_to_peer(ip));
    }

    /// Removes and returns the addresses whose grace period has ended.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<IpAddr> {
        let all = mem::take(&mut self.0).into_iter();
        let (due, waiting): (BTreeMap<_, _>, _) = all.partition(|(_, at)| now >= *at + GRACE);
        self.0 = waiting;
        due.into_keys().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_never_connects_is_reported() {
        let [friend, stranger] = [[10, 0, 0, 8], [10, 0, 0, 9]].map(IpAddr::from);
        let mut aborted = AbortedHandshakes::default();
        let now = Instant::now();
        aborted.add(friend, now);
        aborted.add(stranger, now);
        assert_eq!(aborted.take_due(now).len(), 0);
        aborted.forget(|ip| *ip == friend);
        // A retry does not put off the report.
        aborted.add(stranger, now + GRACE);
        assert_eq!(aborted.take_due(now + GRACE), [stranger]);
        assert_eq!(aborted.take_due(now + 2 * GRACE).len(), 0);
    }

    #[test]
    fn the_table_is_bounded() {
        let mut aborted = AbortedHandshakes::default();
        let now = Instant::now();
        (0..1_000).for_each(|n| aborted.add(IpAddr::from([0, 0, 0, 0, 0, 0, 0, n]), now));
        assert_eq!(aborted.take_due(now + GRACE).len(), MAX_ABORTED);
    }
}
