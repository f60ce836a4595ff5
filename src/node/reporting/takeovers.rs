//! Groups takeovers of shards and chapters, to report each in one line with its reason.
//!
//! A report is briefly delayed: more takeovers may follow, and the new owner may learn of a
//! departure before we do.

use std::collections::{BTreeMap, VecDeque};

use ffp2p_proto::{Lease, NodeId, ShardId, Task, Term};

/// Maximum departed peers tracked.
const MAX_GONE: usize = 64;

/// Maximum recent branches tracked.
const MAX_BRANCHES: usize = 256;

/// Polls before a takeover is reported without a reason.
const MAX_POLLS: u32 = 2;

/// Owners, and the takeovers that are still to be reported.
#[derive(Debug, Default)]
pub(super) struct Takeovers {
    owners: BTreeMap<ShardId, NodeId>,
    branches: BTreeMap<Task, NodeId>,
    gone: VecDeque<(NodeId, &'static str)>,
    /// Each shard's latest unreported takeover.
    waiting: BTreeMap<ShardId, Waiting>,
}

#[derive(Debug)]
struct Waiting {
    lease: Lease,
    /// The owner when the shard was last reported.
    from: Option<NodeId>,
    polls: u32,
}

/// Why a node gave up a shard; `None` if it is still working.
pub(super) type Reason = Option<&'static str>;

/// Shards with the same new and previous owner.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Takeover {
    pub(super) shards: Vec<(ShardId, Term)>,
    pub(super) by: NodeId,
    pub(super) from: Option<(NodeId, Reason)>,
}

impl Takeovers {
    pub(super) fn joined(&mut self, peer: NodeId) {
        self.gone.retain(|(gone, _)| *gone != peer);
    }

    pub(super) fn left(&mut self, peer: NodeId, goodbye: bool) {
        self.joined(peer);
        if self.gone.len() >= MAX_GONE {
            self.gone.pop_front();
        }
        self.gone.push_back((peer, if goodbye { "left" } else { "silent" }));
    }

    fn reason(&self, peer: NodeId) -> Reason {
        self.gone.iter().find(|(gone, _)| *gone == peer).map(|(_, reason)| *reason)
    }

    pub(super) fn assign(&mut self, shard: ShardId, lease: Lease) {
        let from = self.owners.insert(shard, lease.owner);
        let waiting = Waiting { lease, from, polls: 0 };
        self.waiting.entry(shard).or_insert(waiting).lease = lease;
    }

    /// Records a branch's new owner. Returns the previous owner and the reason for the change.
    pub(super) fn assign_branch(&mut self, task: Task, owner: NodeId) -> Option<(NodeId, Reason)> {
        let from = self.branches.insert(task, owner);
        if self.branches.len() > MAX_BRANCHES {
            self.branches.pop_first();
        }
        from.filter(|from| *from != owner).map(|from| (from, self.reason(from)))
    }

    /// The takeovers to report now; polled about once a second. `why` gives the reason for a live node.
    pub(super) fn due(&mut self, why: impl Fn(NodeId) -> Reason) -> Vec<Takeover> {
        let mut due: Vec<Takeover> = Vec::new();
        for (shard, mut waiting) in std::mem::take(&mut self.waiting) {
            let Waiting { lease, from, .. } = waiting;
            if from == Some(lease.owner) {
                continue;
            }

            let from = from.map(|from| (from, self.reason(from).or_else(|| why(from))));
            waiting.polls += 1;
            if matches!(from, Some((_, None))) && waiting.polls < MAX_POLLS {
                self.waiting.insert(shard, waiting);
                continue;
            }

            match due.iter_mut().find(|other| other.by == lease.owner && other.from == from) {
                Some(same) => same.shards.push((shard, lease.term)),
                None => {
                    due.push(Takeover { shards: vec![(shard, lease.term)], by: lease.owner, from })
                }
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId([1; 32]);
    const B: NodeId = NodeId([2; 32]);

    fn assign(all: &mut Takeovers, shard: u16, term: u64, owner: NodeId) {
        let shard = ShardId(shard);
        all.assign(shard, Lease { task: Task::Shard(shard), term: Term(term), owner, from: 0 });
    }

    fn takeover(shards: &[(u16, u64)], by: NodeId, from: Option<(NodeId, Reason)>) -> Takeover {
        let shards = shards.iter().map(|&(shard, term)| (ShardId(shard), Term(term))).collect();
        Takeover { shards, by, from }
    }

    #[test]
    fn shards_of_one_reason_are_reported_together() {
        let mut all = Takeovers::default();
        (0..3).for_each(|shard| assign(&mut all, shard, 1, A));
        assign(&mut all, 3, 1, B);
        let first = [takeover(&[(0, 1), (1, 1), (2, 1)], A, None), takeover(&[(3, 1)], B, None)];
        assert_eq!(all.due(|_| None), first);
        all.left(A, false);
        (0..2).for_each(|shard| assign(&mut all, shard, 2, B));
        let gone = Some((A, Some("silent")));
        assert_eq!(all.due(|_| None), [takeover(&[(0, 2), (1, 2)], B, gone)]);
        // The same owner again is nothing new.
        assign(&mut all, 0, 3, B);
        assert_eq!(all.due(|_| None), []);
        all.joined(A);
        assign(&mut all, 0, 4, A);
        assert_eq!(
            all.due(|peer| (peer == B).then_some("leaving")),
            [takeover(&[(0, 4)], A, Some((B, Some("leaving"))))]
        );
        all.left(B, true);
        assign(&mut all, 1, 4, A);
        assert_eq!(all.due(|_| None), [takeover(&[(1, 4)], A, Some((B, Some("left"))))]);
    }

    #[test]
    fn a_late_reason_is_awaited_briefly() {
        let mut all = Takeovers::default();
        (0..2).for_each(|shard| assign(&mut all, shard, 1, A));
        all.due(|_| None);
        (0..2).for_each(|shard| assign(&mut all, shard, 2, B));
        assert_eq!(all.due(|_| None), []);
        all.left(A, false);
        let gone = Some((A, Some("silent")));
        assert_eq!(all.due(|_| None), [takeover(&[(0, 2), (1, 2)], B, gone)]);
        all.joined(A);
        assign(&mut all, 0, 3, A);
        assert_eq!(all.due(|_| None), []);
        assert_eq!(all.due(|_| None), [takeover(&[(0, 3)], A, Some((B, None)))]);
        assert_eq!(all.due(|_| None), []);
    }

    #[test]
    fn successive_takeovers_are_reported_as_one() {
        let mut all = Takeovers::default();
        assign(&mut all, 0, 1, A);
        all.due(|_| None);
        all.left(A, true);
        assign(&mut all, 0, 2, B);
        assign(&mut all, 0, 3, NodeId([3; 32]));
        let gone = Some((A, Some("left")));
        assert_eq!(all.due(|_| None), [takeover(&[(0, 3)], NodeId([3; 32]), gone)]);
    }

    #[test]
    fn a_chapter_has_a_former_owner_once_it_was_taken() {
        let mut all = Takeovers::default();
        assert_eq!(all.assign_branch(Task::chapter(0), A), None);
        all.left(A, false);
        assert_eq!(all.assign_branch(Task::chapter(0), B), Some((A, Some("silent"))));
        assert_eq!(all.assign_branch(Task::chapter(0), B), None);
        let other = Task::Branch { chapter: 0, branch: 1 };
        assert_eq!(all.assign_branch(other, A), None, "each branch has an owner of its own");
        for chapter in 1..1_000 {
            all.assign_branch(Task::chapter(chapter), A);
            all.left(NodeId([chapter as u8; 32]), true);
        }
        assert_eq!((all.branches.len(), all.gone.len()), (MAX_BRANCHES, MAX_GONE));
    }
}
