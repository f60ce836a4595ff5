//! Connections that the other side dropped in the middle of the handshake.
//!
//! Rule: a dropped connection alone proves nothing. A node dials all addresses of a peer at once, and drops the
//! rest as soon as one connects; so a node was kept out only if it has not connected within [`GRACE`].

use std::collections::BTreeMap;
use std::mem;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

/// Time in which a node that dropped one connection introduces itself over another.
const GRACE: Duration = Duration::from_secs(3);

/// Addresses that are remembered.
const MAX_DROPPED: usize = 64;

/// By the address it came from, when each connection was dropped, and the likely reason.
#[derive(Debug, Default)]
pub(crate) struct Dropped(BTreeMap<IpAddr, Instant>);

impl Dropped {
    /// Notes a dropped connection. The first from an address counts, so that retries do not put off the report.
    pub(crate) fn add(&mut self, from: IpAddr, now: Instant) {
        if self.0.len() < MAX_DROPPED {
            self.0.entry(from).or_insert(now);
        }
    }

    /// Forgets the addresses of a node that did connect.
    pub(crate) fn forget(&mut self, is_its: impl Fn(&IpAddr) -> bool) {
        self.0.retain(|ip, _| !is_its(ip));
    }

    /// Takes out the addresses whose grace is over, each with the likely reason.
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
    fn only_a_node_that_stays_away_was_kept_out() {
        let [friend, stranger] = [[10, 0, 0, 8], [10, 0, 0, 9]].map(IpAddr::from);
        let (mut dropped, now) = (Dropped::default(), Instant::now());
        dropped.add(friend, now);
        dropped.add(stranger, now);
        assert_eq!(dropped.take_due(now).len(), 0);
        dropped.forget(|ip| *ip == friend);
        // A retry does not put off the report.
        dropped.add(stranger, now + GRACE);
        assert_eq!(dropped.take_due(now + GRACE), [stranger]);
        assert_eq!(dropped.take_due(now + 2 * GRACE).len(), 0);
    }

    #[test]
    fn a_thousand_addresses_need_no_more_room() {
        let (mut dropped, now) = (Dropped::default(), Instant::now());
        (0..1_000).for_each(|n| dropped.add(IpAddr::from([0, 0, 0, 0, 0, 0, 0, n]), now));
        assert_eq!(dropped.take_due(now + GRACE).len(), MAX_DROPPED);
    }
}
