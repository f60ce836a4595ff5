//! A copy of a peer's knowledge, for display.

use crate::known::Known;
use crate::known::members::Member;
use crate::{Audits, Checkpoint, Kept, NodeId, Role, Score, ShardId, Span, Task, Term};

/// One peer, for a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerView {
    /// Its key.
    pub id: NodeId,
    /// Whether it takes work.
    pub role: Role,
    /// Whether it is leaving.
    pub leaving: bool,
    /// Millions of multiply-accumulates a second; 0 when unknown.
    pub speed: u64,
    /// Data that it keeps so that nothing is lost.
    pub kept: Kept,
    /// How much it has checked.
    pub audits: Audits,
}

/// One shard, for a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardView {
    /// The shard.
    pub shard: ShardId,
    /// Its owner and the lease's term.
    pub owner: Option<(NodeId, Term)>,
    /// Steps done, as far as known here.
    pub done: u64,
    /// The furthest checkpoint, in steps, and how many peers hold it.
    pub checkpoint: Option<(u64, usize)>,
}

/// Knowledge of one peer at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// This peer first, then the others.
    pub peers: Vec<PeerView>,
    /// The shards of the model, bottom first.
    pub shards: Vec<ShardView>,
    /// The checkpoints of the latest step that all shards have, with their holders; empty at first.
    pub furthest: Vec<(Checkpoint, Vec<NodeId>)>,
    /// The known scores, in the order of their epochs.
    pub scores: Vec<Score>,
    /// The trainer of each chapter, or branch ([`Span`]).
    pub provenance: Vec<Span>,
    /// The checks that the seal still lacks.
    pub open_checks: usize,
}

impl Snapshot {
    pub(crate) fn of(known: &Known) -> Self {
        let own = known.own();
        let myself = PeerView {
            id: known.me(),
            role: known.role_now(),
            leaving: known.is_leaving(),
            speed: own.speed,
            kept: known.kept(),
            audits: own.checks.counts,
        };
        let others = known.members().iter().filter(|(_, member)| member.heard);
        let others = others.map(|(id, member)| {
            let &Member { role, leaving, speed, kept, audits, .. } = member;
            PeerView { id, role, leaving, speed, kept, audits }
        });
        Self {
            peers: std::iter::once(myself).chain(others).collect(),
            shards: known.plan().model_shards().map(|shard| ShardView::of(shard, known)).collect(),
            furthest: furthest(known),
            scores: known.scores().values().copied().collect(),
            provenance: known.provenance().spans(),
            open_checks: known.open_duties().count(),
        }
    }
}

/// The latest complete set of checkpoints.
fn furthest(known: &Known) -> Vec<(Checkpoint, Vec<NodeId>)> {
    let all = known.checkpoints();
    all.of(ShardId(0))
        .rev()
        .find_map(|first| {
            let entries = known.plan().model_shards().map(|shard| {
                let entry = all.at(shard, first.checkpoint.step)?;
                Some((entry.checkpoint, entry.holders.iter().copied().collect()))
            });
            entries.collect()
        })
        .unwrap_or_default()
}

impl ShardView {
    fn of(shard: ShardId, known: &Known) -> Self {
        let latest = known.checkpoints().latest(shard);
        let checkpoint = latest.map(|entry| (entry.checkpoint.step, entry.holders.len()));
        let kept = checkpoint.map_or(0, |(step, _)| step);
        let task = if known.plan().is_by_chapter() {
            Task::chapter(known.plan().chapter_of(kept))
        } else {
            Task::Shard(shard)
        };
        let lease = known.leases().get(task);
        Self {
            shard,
            owner: lease.map(|lease| (lease.owner, lease.term)),
            done: known.position(shard).max(kept),
            checkpoint,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Heartbeat;
    use crate::testing::*;

    #[test]
    fn this_peer_is_shown_first_and_hearsay_is_hidden() {
        let mut scene = Scene::new(chain(2, 40, 10));
        scene.meet(B, Heartbeat { role: Role::Observer, leaving: true, speed: 0, ..heartbeat() });
        scene.lease(&[shard_lease(0, 1, A, 0)]);
        scene.known.leave();
        let seen = Snapshot::of(&scene.known);
        let peer = |id, role, speed| PeerView {
            id,
            role,
            leaving: true,
            speed,
            kept: Kept::default(),
            audits: Audits::default(),
        };
        assert_eq!(seen.peers, [peer(ME, Role::Worker, SPEED), peer(B, Role::Observer, 0)]);
    }

    #[test]
    fn a_shard_is_shown_with_its_owner_and_its_furthest_checkpoint() {
        let mut scene = Scene::new(with_feedback(chain(3, 40, 10)));
        scene.lease(&[shard_lease(0, 4, ME, 0), shard_lease(1, 2, A, 5)]);
        scene.work([job(0, 13)]);
        scene.hold([checkpoint(0, 10)]);
        scene.learn(A, [checkpoint(0, 10), checkpoint(1, 20)]);
        let seen = Snapshot::of(&scene.known);
        let [lower, upper] = &seen.shards[..] else { panic!("the feedback shard is no part") };
        let own = ShardView {
            shard: ShardId(0),
            owner: Some((ME, Term(4))),
            done: 13,
            checkpoint: Some((10, 2)),
        };
        assert_eq!(*lower, own);
        assert_eq!((upper.owner, upper.done), (Some((A, Term(2))), 20), "a checkpoint proves it");
    }

    #[test]
    fn where_peers_own_chapters_the_owner_of_the_chapter_in_hand_is_shown() {
        let plan = by_chapter(chain(2, 40, 10));
        let mut scene = Scene::new(plan.clone());
        scene.lease(&[chapter_lease(&plan, 0, 1, A), chapter_lease(&plan, 1, 1, B)]);
        scene.learn(A, [checkpoint(0, 10)]);
        let owners = Snapshot::of(&scene.known).shards;
        let owners: Vec<_> =
            owners.iter().filter_map(|view| view.owner).map(|(id, _)| id).collect();
        assert_eq!(owners, [B, A]);
    }
}
