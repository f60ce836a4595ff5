//! Bounded records of peers, whose keys are new at every start.
//!
//! Rule: a full table forgets its oldest entry, so that it never stops protecting.

use std::collections::{BTreeMap, VecDeque};

use crate::{MAX_MEMBERS, NodeId, Time};

/// The first pause of a [`Backoff`], ms.
const FIRST_PAUSE_MS: u64 = 5_000;

/// A pause is doubled at most this often.
const MAX_DOUBLINGS: u32 = 10;

/// A map of the [`MAX_MEMBERS`] keys that were added last.
#[derive(Debug)]
pub(crate) struct Recent<K, V = ()> {
    map: BTreeMap<K, V>,
    order: VecDeque<K>,
}

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self { map: BTreeMap::new(), order: VecDeque::new() }
    }
}

impl<K: Ord + Copy, V: Default> Recent<K, V> {
    /// The value of `key`, which is added if it is new.
    pub(crate) fn entry(&mut self, key: K) -> &mut V {
        if !self.contains(&key) {
            if self.order.len() >= MAX_MEMBERS
                && let Some(oldest) = self.order.pop_front()
            {
                self.map.remove(&oldest);
            }
            self.order.push_back(key);
        }
        self.map.entry(key).or_default()
    }

    /// Adds `key`. Returns whether it is new.
    pub(crate) fn insert(&mut self, key: K) -> bool {
        let is_new = !self.contains(&key);
        self.entry(key);
        is_new
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.map.get(key)
    }

    pub(crate) fn contains(&self, key: &K) -> bool {
        self.map.contains_key(key)
    }

    /// The entries, newest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.order.iter().rev().filter_map(|key| self.map.get_key_value(key))
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(&K) -> bool) {
        self.map.retain(|key, _| keep(key));
        self.order.retain(keep);
    }
}

/// A pause for each peer, which doubles each time.
#[derive(Debug, Default)]
pub(crate) struct Backoff(Recent<NodeId, Pause>);

#[derive(Debug, Default)]
struct Pause {
    /// How often the next pause is doubled.
    doublings: u32,
    until: Option<Time>,
}

impl Backoff {
    pub(crate) fn is_paused(&self, peer: NodeId, now: Time) -> bool {
        self.0.get(&peer).is_some_and(|pause| Some(now) < pause.until)
    }

    pub(crate) fn pause(&mut self, peer: NodeId, now: Time) {
        let pause = self.0.entry(peer);
        pause.until = Some(now.after(FIRST_PAUSE_MS << pause.doublings));
        pause.doublings = MAX_DOUBLINGS.min(pause.doublings + 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, B};

    #[test]
    fn a_full_table_forgets_its_oldest_entry() {
        let mut table: Recent<usize> = Recent::default();
        assert!((0..=MAX_MEMBERS).all(|key| table.insert(key)));
        assert!(!table.insert(MAX_MEMBERS) && table.contains(&1) && !table.contains(&0));
        assert_eq!(table.iter().count(), MAX_MEMBERS);
    }

    #[test]
    fn pauses_double() {
        let mut backoff = Backoff::default();
        for end in [FIRST_PAUSE_MS, 2 * FIRST_PAUSE_MS] {
            backoff.pause(A, Time(0));
            assert!(backoff.is_paused(A, Time(end - 1)) && !backoff.is_paused(A, Time(end)));
        }
        assert!(!backoff.is_paused(B, Time(0)));
    }
}
