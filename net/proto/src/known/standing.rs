//! The standing of each peer: it works, keeps replicas or only looks, and may be unreachable or not trusted.
//!
//! A peer only looks if it is an observer or an onlooker, is leaving, has not been heard yet, or has another basis; no
//! work waits for it. The offers of an unreachable peer are ignored. A peer is not trusted if it has stalled its task,
//! keeps failing to deliver, is faulty, or has another basis; its leases are ignored, and others take its tasks.
//!
//! Rule: a peer's part follows from its heartbeat, so all peers agree on it and can take turns by it.
//! Reach and trust are this peer's own findings and must not change the part: an unreachable worker
//! still works for the others, and a stalled one still needs checkpoints.

use super::Known;
use super::members::Member;
use crate::{NodeId, Role};

/// A peer's contribution to the run; each includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    /// An observer or onlooker, or a peer that is leaving, unheard or on another basis.
    Looks,
    /// A paused worker.
    Keeps,
    Works,
}

/// How far the duties count on a peer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Standing {
    part: Part,
    is_reachable: bool,
    is_trusted: bool,
}

impl Standing {
    /// Whether tasks are assigned to the peer, and left to it.
    pub(crate) fn gets_work(self) -> bool {
        self.part == Part::Works && self.is_trusted
    }

    /// Whether blobs can be fetched from the peer. If not, its offers are ignored.
    pub(crate) fn is_reachable(self) -> bool {
        self.is_reachable
    }

    /// Whether the peer's leases count.
    pub(crate) fn is_trusted(self) -> bool {
        self.is_trusted
    }
}

fn part(member: &Member, basis: u64) -> Part {
    match member.role {
        _ if !member.heard || member.leaving || member.basis != basis => Part::Looks,
        Role::Worker => Part::Works,
        Role::Paused => Part::Keeps,
        Role::Observer | Role::Onlooker => Part::Looks,
    }
}

impl Known {
    /// The standing of another peer, which need not be a member.
    pub(crate) fn standing(&self, peer: NodeId) -> Standing {
        let member = self.members.get(peer);
        let basis = self.basis();
        let is_forked = self.is_forked(peer);
        let withholds = self.withholds(peer);
        // A branch is useless without its result, whereas a shard's batches may still flow.
        let is_stalled = self.trust.is_stalled(peer)
            || self.benched.is_paused(peer, self.now)
            || (withholds && self.plan.is_by_chapter());
        Standing {
            part: member.map_or(Part::Looks, |member| part(member, basis)),
            is_reachable: !withholds && !self.connectivity.is_avoided(peer),
            is_trusted: !is_stalled && !is_forked && !self.ledger.is_faulty(peer),
        }
    }

    /// Whether `peer` was last heard on another basis, so that what it says of the training does not hold here.
    pub(crate) fn is_forked(&self, peer: NodeId) -> bool {
        self.members.get(peer).is_some_and(|member| member.heard && member.basis != self.basis())
    }

    /// The other peers that work.
    pub(crate) fn workers(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.peers_from(Part::Works)
    }

    pub(crate) fn workers_and_me(&self) -> impl Iterator<Item = NodeId> {
        self.workers().map(|(id, _)| id).chain([self.me])
    }

    /// The speeds of the other workers and of this peer.
    pub(crate) fn speeds(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.workers().map(|(id, member)| (id, member.speed)).chain([(self.me, self.own.speed)])
    }

    /// The other peers that keep replicas, workers included.
    pub(crate) fn keepers(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.peers_from(Part::Keeps)
    }

    fn peers_from(&self, least: Part) -> impl Iterator<Item = (NodeId, &Member)> {
        let basis = self.basis();
        self.members.iter().filter(move |(_, member)| part(member, basis) >= least)
    }

    /// The peers with room for replicas, perhaps including this one.
    pub(crate) fn replica_hosts(&self) -> impl Iterator<Item = NodeId> + '_ {
        let others = self.keepers().filter(|(_, member)| !member.kept.full).map(|(id, _)| id);
        // Lazily, because most callers stop before this peer, and `kept` walks all checkpoints.
        let me =
            std::iter::once(self.me).filter(|_| self.role == Role::Worker && !self.kept().full);
        others.filter(|id| self.standing(*id).is_reachable).chain(me)
    }

    /// How many peers should hold each checkpoint: its maker and the replicas, as far as there is room.
    pub(crate) fn wanted_holders(&self) -> usize {
        self.replica_hosts().take(self.config.replicas.saturating_add(1)).count().max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Heartbeat;
    use crate::testing::{A, Scene, chain, heartbeat};

    #[test]
    fn the_standing_follows_the_heartbeat() {
        let mut scene = Scene::new(chain(2, 40, 10));
        for (said, expected) in [
            (heartbeat(), (Part::Works, true)),
            (Heartbeat { role: Role::Paused, ..heartbeat() }, (Part::Keeps, true)),
            (Heartbeat { role: Role::Observer, ..heartbeat() }, (Part::Looks, true)),
            (Heartbeat { leaving: true, ..heartbeat() }, (Part::Looks, true)),
            (Heartbeat { basis: 7, ..heartbeat() }, (Part::Looks, false)),
        ] {
            scene.meet(A, said);
            let standing = scene.known.standing(A);
            assert_eq!((standing.part, standing.is_trusted), expected);
        }
    }
}
