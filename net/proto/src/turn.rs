//! Whose turn it is, and who is next: shared by claims, branches, merges, scores and replicas.
//!
//! Each duty ranks the peers in an order that all of them can compute. Place 0 acts at once. Whenever
//! the work stays undone for the duty's patience, the next place may act as well. Peers can disagree
//! on the order, or fail, so no work may depend on one of them alone.

use std::collections::BTreeMap;

use crate::Time;

/// Work that waits for a peer, with the time at which each piece began to wait.
#[derive(Debug)]
pub(crate) struct Turns<K>(BTreeMap<K, Time>);

impl<K> Default for Turns<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord + Copy> Turns<K> {
    /// Sets the waiting work. New pieces start at place 0; the others keep their turn.
    pub(crate) fn track(&mut self, waiting: impl IntoIterator<Item = K>, now: Time) {
        self.0 = waiting
            .into_iter()
            .map(|work| (work, self.0.get(&work).copied().unwrap_or(now)))
            .collect();
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = K> + '_ {
        self.0.keys().copied()
    }

    /// The last place that may do `work` by now, which is also the number of missed turns.
    pub(crate) fn turn(&self, work: K, now: Time, patience_ms: u64) -> u64 {
        self.0.get(&work).map_or(0, |since| now.since(*since) / patience_ms.max(1))
    }
}

/// The place of the rank `mine` among the ranks of other peers, lowest first.
pub(crate) fn place<R: Ord>(mine: R, others: impl Iterator<Item = R>) -> u64 {
    others.filter(|other| *other < mine).count() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_turn_advances_only_while_work_waits() {
        let mut turns = Turns::default();
        turns.track(['a', 'b'], Time(0));
        assert_eq!([9, 10, 25].map(|now| turns.turn('a', Time(now), 10)), [0, 1, 2]);
        turns.track(['a'], Time(25));
        turns.track(['a', 'b'], Time(30));
        assert_eq!(['a', 'b', 'c'].map(|work| turns.turn(work, Time(40), 10)), [4, 1, 0]);
    }
}
