//! Leases on work without weights: pieces of one machine's photos, whose features any helper can compute.
//!
//! Rule: the owner never waits for a helper. It computes what no helper has room for, and in the end takes back or
//! duplicates what is still leased. So a lease needs no timeout, and a helper that stalls or vanishes holds nothing up.

mod checks;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub use self::checks::{Claim, PieceChecks};
use crate::{Hash, MAX_MEMBERS, NodeId};

/// Who has which piece, and which results are audited. A piece is named by its hash.
#[derive(Debug)]
pub struct PieceLeases {
    helpers: BTreeMap<NodeId, Helper>,
    /// The pieces of helpers that have left.
    orphans: Vec<Hash>,
    expelled: BTreeSet<NodeId>,
    audit_percent: u64,
    /// Private, so that no helper can foresee an audit.
    seed: u64,
}

#[derive(Debug, Default)]
struct Helper {
    /// The leased pieces, the oldest first.
    pieces: Vec<Hash>,
    /// The pieces that check other helpers. No helper takes them over, or it might check itself.
    checks: Vec<Hash>,
    delivered: usize,
}

impl Helper {
    /// Of two equal queues, the slower helper's takes longer.
    fn backlog(&self) -> impl Ord + use<> {
        (self.pieces.len(), Reverse(self.delivered))
    }
}

impl PieceLeases {
    /// The most helpers at once: as many as a run has members.
    pub const MAX_HELPERS: usize = MAX_MEMBERS;
    /// Pieces for each helper. They keep it busy while the owner computes one.
    pub const MAX_LEASES: usize = 6;
    /// After this many helpers were expelled, no further one is admitted.
    const MAX_EXPELLED: usize = 8;

    /// `audit_percent` of the helpers' photos are computed again.
    pub fn new(audit_percent: u64, seed: u64) -> Self {
        Self {
            helpers: BTreeMap::new(),
            orphans: Vec::new(),
            expelled: BTreeSet::new(),
            audit_percent,
            seed,
        }
    }

    /// Admits a helper, if there is room and it has not been expelled.
    pub fn admit(&mut self, node: NodeId) {
        let has_room =
            self.helpers.len() < Self::MAX_HELPERS && self.expelled.len() < Self::MAX_EXPELLED;
        if has_room && !self.expelled.contains(&node) {
            self.helpers.entry(node).or_default();
        }
    }

    /// Ends the leases of a helper that has left.
    pub fn remove(&mut self, node: NodeId) {
        self.orphans.extend(self.helpers.remove(&node).unwrap_or_default().pieces);
    }

    /// Shuts out a helper whose result was wrong.
    pub fn expel(&mut self, node: NodeId) {
        self.remove(node);
        self.expelled.insert(node);
    }

    /// Whether a helper would take another piece.
    pub fn has_room(&self) -> bool {
        self.helpers.values().any(|helper| helper.pieces.len() < Self::MAX_LEASES)
    }

    /// Gives a piece to the helper that has the fewest. `false` means that the owner computes it.
    pub fn lease(&mut self, piece: Hash) -> bool {
        let with_room =
            self.helpers.values_mut().filter(|helper| helper.pieces.len() < Self::MAX_LEASES);
        let Some(helper) = with_room.min_by_key(|helper| helper.pieces.len()) else { return false };
        helper.pieces.push(piece);
        true
    }

    /// Gives a piece of checks to their checker, if that has room.
    pub fn lease_checks(&mut self, checker: NodeId, piece: Hash) -> bool {
        let helper = self.helpers.get_mut(&checker);
        let Some(helper) = helper.filter(|helper| helper.pieces.len() < Self::MAX_LEASES) else {
            return false;
        };
        helper.checks.retain(|check| helper.pieces.contains(check));
        helper.checks.push(piece);
        helper.pieces.push(piece);
        true
    }

    /// The helpers that are admitted.
    pub fn helpers(&self) -> BTreeSet<NodeId> {
        self.helpers.keys().copied().collect()
    }

    /// The helpers that would take no further piece.
    pub fn full_helpers(&self) -> BTreeSet<NodeId> {
        let full =
            self.helpers.iter().filter(|(_, helper)| helper.pieces.len() >= Self::MAX_LEASES);
        full.map(|(node, _)| *node).collect()
    }

    /// Begins the checks for the results of a new round.
    pub fn checks(&self) -> PieceChecks {
        PieceChecks::new(self.audit_percent)
    }

    /// Each leased piece with its helper, in the order in which the helper is to compute them.
    pub fn leases(&self) -> impl Iterator<Item = (NodeId, Hash)> {
        self.helpers
            .iter()
            .flat_map(|(node, helper)| helper.pieces.iter().map(|piece| (*node, *piece)))
    }

    /// Ends a lease with its result, and draws which of its `photos` are audited. A helper's first result always
    /// has one, unless audits are off. `None` if the helper has no such lease.
    pub fn complete(&mut self, node: NodeId, piece: Hash, photos: usize) -> Option<Vec<usize>> {
        let helper = self.helpers.get_mut(&node)?;
        helper.pieces.remove(helper.pieces.iter().position(|leased| *leased == piece)?);
        let is_first = helper.delivered == 0;
        helper.delivered += 1;
        Some(self.draw_audits(piece, photos, is_first))
    }

    /// Draws which of a piece's `photos` are audited.
    pub fn draw_audits(&self, piece: Hash, photos: usize, at_least_one: bool) -> Vec<usize> {
        let draw = |photo: &usize| {
            Hash::of(&[&piece.0[..], &self.seed.to_le_bytes(), &photo.to_le_bytes()].concat())
                .head()
                % 100
        };
        let mut audited: Vec<usize> =
            (0..photos).filter(|photo| draw(photo) < self.audit_percent).collect();
        if audited.is_empty() && at_least_one && self.audit_percent > 0 {
            audited.extend((0..photos).min_by_key(draw));
        }
        audited
    }

    /// A piece that has lost its helper.
    pub fn take_orphan(&mut self) -> Option<Hash> {
        self.orphans.pop()
    }

    /// Takes back the queued piece that would be done last, but leaves each helper the piece that it is computing.
    pub fn reclaim_queued(&mut self) -> Option<Hash> {
        self.take_orphan().or_else(|| {
            let with_queue = self.helpers.values_mut().filter(|helper| helper.pieces.len() > 1);
            with_queue.max_by_key(|helper| helper.backlog())?.pieces.pop()
        })
    }

    /// Work stealing: a helper that is about to run dry takes a piece from the longest queue of those that are no faster.
    pub fn steal_for(&mut self, node: NodeId) {
        let Some(mut thief) = self.helpers.remove(&node) else { return };
        if thief.pieces.len() <= 1 {
            let behind = self.helpers.values_mut().filter(|other| {
                other.delivered <= thief.delivered
                    && other.pieces.len() > thief.pieces.len() + 1
                    && other.pieces.last().is_some_and(|last| !other.checks.contains(last))
            });
            let stolen =
                behind.max_by_key(|other| other.backlog()).and_then(|other| other.pieces.pop());
            thief.pieces.extend(stolen);
        }
        self.helpers.insert(node, thief);
    }

    /// The piece that the slowest helper is computing.
    pub fn straggler(&self) -> Option<Hash> {
        let busy = self.helpers.values().filter(|helper| !helper.pieces.is_empty());
        busy.min_by_key(|helper| helper.delivered)?.pieces.first().copied()
    }

    /// Forgets a piece that the owner has computed first.
    pub fn cancel(&mut self, piece: Hash) {
        let lists = self.helpers.values_mut().map(|helper| &mut helper.pieces);
        for list in lists.chain([&mut self.orphans]) {
            list.retain(|other| *other != piece);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(number: u64) -> Hash {
        Hash::of(&number.to_le_bytes())
    }

    #[test]
    fn every_piece_ends_exactly_once_whatever_helpers_do() {
        for seed in 0..50 {
            let mut leases = PieceLeases::new(5, seed);
            let mut open = BTreeSet::new();
            for step in 0..1000 {
                let new = piece(1000 * seed + step);
                let [action, helper, choice, ..] = new.0;
                let node = NodeId([helper % 24; 32]);
                let leased = leases.leases().nth(usize::from(choice) % open.len().max(1));
                match (action, leased) {
                    (0..2, _) => leases.expel(node),
                    (2..10, _) => leases.remove(node),
                    (10..50, _) => leases.admit(node),
                    (50..120, Some((holder, old))) => {
                        assert!(node == holder || leases.complete(node, old, 8).is_none());
                        assert!(leases.complete(holder, old, 8).is_some() && open.remove(&old));
                        leases.steal_for(holder);
                    }
                    (120..130, _) => {
                        assert!(leases.reclaim_queued().is_none_or(|piece| open.remove(&piece)));
                    }
                    (130..140, Some(_)) => {
                        let piece = leases.straggler().unwrap();
                        leases.cancel(piece);
                        assert!(open.remove(&piece));
                    }
                    _ => open.extend(leases.lease(new).then_some(new)),
                }
                assert!(
                    leases.leases().count() <= PieceLeases::MAX_HELPERS * PieceLeases::MAX_LEASES
                );
                assert!(leases.leases().all(|(node, _)| !leases.expelled.contains(&node)));
            }
            while let Some(left) = leases.reclaim_queued().or_else(|| leases.straggler()) {
                leases.cancel(left);
                assert!(open.remove(&left), "seed {seed}");
            }
            assert!(open.is_empty(), "seed {seed}");
        }
    }

    #[test]
    fn a_fast_helper_empties_the_queue_of_a_slow_one() {
        let [fast, slow] = [1, 2].map(|number| NodeId([number; 32]));
        let mut leases = PieceLeases::new(0, 1);
        for node in [fast, slow] {
            leases.admit(node);
        }
        assert!((0..12).all(|number| leases.lease(piece(number))));
        let next_of =
            |leases: &PieceLeases, node| leases.leases().find(|(helper, _)| *helper == node);
        let begun = next_of(&leases, slow);
        while let Some((_, piece)) = next_of(&leases, fast) {
            leases.complete(fast, piece, 1).unwrap();
            leases.steal_for(fast);
        }
        assert!(leases.leases().eq(begun));
    }

    #[test]
    fn no_helper_takes_over_the_checks_of_another() {
        let [thief, checker] = [1, 2].map(|number| NodeId([number; 32]));
        let mut leases = PieceLeases::new(5, 1);
        for node in [thief, checker] {
            leases.admit(node);
        }
        let leased = (0..9).filter(|number| leases.lease_checks(checker, piece(*number))).count();
        leases.steal_for(thief);
        assert_eq!(leased, PieceLeases::MAX_LEASES);
        assert!(leases.leases().all(|(node, _)| node == checker));
    }

    #[test]
    fn audits_cover_the_first_result_and_their_share() {
        let node = NodeId([1; 32]);
        for (percent, expected) in [(0, 0..=0), (5, 75..=125), (100, 2000..=2000)] {
            let mut leases = PieceLeases::new(percent, 1);
            leases.admit(node);
            let audits = |piece| {
                assert!(leases.lease(piece));
                leases.complete(node, piece, 2).unwrap().len()
            };
            let counts: Vec<usize> = (0..1000).map(piece).map(audits).collect();
            assert_eq!(counts[0] > 0, percent > 0);
            assert!(expected.contains(&counts.iter().sum::<usize>()));
        }
    }
}
