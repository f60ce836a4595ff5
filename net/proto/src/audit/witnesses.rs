//! Who recomputes the first result of an unverified peer, and who takes their word for it.
//!
//! The peers that train form a ring in the order of their keys, and each is a witness for the next [`WITNESSES`]. So
//! attestations lead from any of them to all others, and nobody's share of the checks grows with the room.
//!
//! Only trainers are witnesses, because a spare peer cannot be verified, so nobody could believe it. A peer that is
//! nobody's witness recomputes one witness's result to begin its chain. Both witnesses recompute a result even if it is
//! attested, and every other peer fetches the starting checkpoint meanwhile, in case the turn passes on.
//!
//! Rule: no first result stays unchecked. If no believed witness attests it, the turn passes on, and finally to everybody.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::known::Known;
use crate::message::Attestation;
use crate::turn::place;
use crate::{Hash, NodeId, ShardId, Time};

/// The witnesses of each peer. One would do among honest peers. The second keeps the chain whole if one leaves, and
/// finds a lie that the first has attested.
const WITNESSES: u64 = 2;

/// After this many missed turns, every peer recomputes the result itself.
const MAX_TURNS: u64 = 2;

/// A check shares its machine with the training, and may take twice as long as expected besides.
const TOLERANCE: u64 = 4;

/// The first result of an unverified peer in a chapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Suspect {
    pub(super) shard: ShardId,
    /// The branch of the result; `None` if only the whole chapter can show whether it is right.
    pub(super) branch: Option<u16>,
    /// The hash of the result; `None` if it was passed on, and is not known here.
    hash: Option<Hash>,
    since: Time,
    /// Whether this peer is among its first witnesses, which recompute it whatever others say.
    pub(super) is_assigned: bool,
    /// Whether it is this peer's turn to recompute it.
    pub(super) is_due: bool,
}

impl Suspect {
    /// The result of `peer` that has just been accepted in this cell.
    pub(super) fn new(peer: NodeId, shard: ShardId, chapter: u64, known: &Known) -> Self {
        let plan = known.plan();
        let mut changes = known.branch_changes(chapter, shard).map(|entry| entry.change);
        let change = changes.find(|change| change.by == peer);
        let end = known.checkpoints().at(shard, plan.chapter_start(chapter + 1));
        let blob = change.map(|change| change.blob).or(end.map(|entry| entry.checkpoint.blob));
        let is_assigned = Ring::of(known).place(peer) < WITNESSES;
        Self {
            shard,
            branch: change.and_then(|change| change.branch),
            hash: blob.map(|blob| blob.hash),
            since: known.now(),
            is_assigned,
            is_due: is_assigned,
        }
    }

    /// Whether its check needs all layers.
    pub(super) fn is_above_first_layer(&self, known: &Known) -> bool {
        known.plan().layer(self.shard) > 0
    }

    /// What a witness says if the result is right.
    pub(super) fn attestation(&self, peer: NodeId, chapter: u64) -> Option<Attestation> {
        Some(Attestation {
            peer,
            chapter,
            shard: self.shard,
            branch: self.branch,
            hash: self.hash?,
        })
    }

    /// Whether `attestation` is of this result, or of an earlier one of its maker. A later one would not rule out that the
    /// run rests on a lie.
    pub(super) fn is_cleared_by(
        &self,
        peer: NodeId,
        chapter: u64,
        attestation: &Attestation,
    ) -> bool {
        // A chapter's end comes after its branches.
        let position = (chapter, self.shard, self.branch.is_none());
        let attested = (attestation.chapter, attestation.shard, attestation.branch.is_none());
        attestation.peer == peer
            && (attested < position || self.attestation(peer, chapter) == Some(*attestation))
    }

    /// Whether a witness has found another result right in this cell, so that `peer` has sent two versions.
    pub(super) fn is_contradicted_by(
        &self,
        peer: NodeId,
        chapter: u64,
        said: &Attestation,
    ) -> bool {
        let own = self.attestation(peer, chapter);
        own.is_some_and(|own| own != *said && own == Attestation { hash: own.hash, ..*said })
    }

    /// Whether the peers before this one on the ring have had their time.
    pub(super) fn has_turn(&self, peer: NodeId, ring: &Ring, known: &Known) -> bool {
        let missed = known.now().since(self.since) / self.patience_ms(known).max(1);
        missed >= MAX_TURNS || ring.place(peer) < WITNESSES * (missed + 1)
    }

    /// The time in which a witness should have checked all the peers that are assigned to it.
    fn patience_ms(&self, known: &Known) -> u64 {
        let plan = known.plan();
        let is_first_layer = !self.is_above_first_layer(known);
        let shards = plan.shards().filter(|shard| !is_first_layer || plan.layer(*shard) == 0);
        let step: u64 = shards.map(|shard| plan.cost(shard)).sum();
        let branches = if self.branch.is_some() { plan.branches.max(1) } else { 1 };
        let work = step.saturating_mul(plan.chapter_steps.div_ceil(branches.into()));
        let check_ms = work.checked_div(known.own().speed).unwrap_or(0);
        check_ms.saturating_mul(WITNESSES * TOLERANCE).saturating_add(known.config().silent_ms / 2)
    }
}

/// The workers that train or have trained. Others cannot be verified, so nobody would believe them.
pub(super) struct Ring {
    others: Vec<NodeId>,
    /// This peer; `None` if it is not on the ring.
    me: Option<NodeId>,
}

impl Ring {
    pub(super) fn of(known: &Known) -> Self {
        let owners: BTreeSet<NodeId> = known.leases().iter().map(|lease| lease.owner).collect();
        let trains = |id: &NodeId| owners.contains(id) || known.has_trained(*id);
        let workers = known.workers().map(|(id, _)| id);
        Self {
            others: workers.filter(|id| trains(id) && !known.has_failed(*id)).collect(),
            me: trains(&known.me()).then_some(known.me()),
        }
    }

    /// This peer's place among the witnesses of `peer`.
    pub(super) fn place(&self, peer: NodeId) -> u64 {
        let others = self.others.iter().filter(|id| **id != peer);
        let Some(me) = self.me else { return others.count() as u64 };
        // The order goes backwards around the ring from `peer`.
        place((me > peer, Reverse(me)), others.map(|&id| (id > peer, Reverse(id))))
    }
}
