//! The owner of each task.
//!
//! A task is a shard or a branch, so one table, one message and one kind of job serve all placements. Progress cannot
//! break ties, because it changes while peers talk. A live owner's chapter moves only if the owner releases it, or if
//! another peer claims it for itself. A lease for a peer that nobody has heard
//! leaves the chapter free.
//!
//! Rule: the higher term wins, then the smaller peer. Merging is therefore independent of order, and a
//! fenced owner stays fenced.

use std::collections::BTreeMap;

use crate::{Lease, NodeId, Task, Term};

/// Larger jumps are refused, so that a liar cannot exhaust the terms.
const MAX_TERM_STEP: u64 = 1 << 20;

/// No honest peer is more chapters than this beyond the first open one.
const MAX_AHEAD: u64 = 128;

/// The winning lease of each current task.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    map: BTreeMap<Task, Lease>,
    /// Chapters before this one are over.
    first: u64,
    version: u64,
}

impl Leases {
    /// Merges a lease into the table. Returns whether it is the new winner.
    pub(crate) fn merge(&mut self, lease: Lease) -> bool {
        let known = self.map.get(&lease.task);
        let term = known.map_or(Term(0), |old| old.term);
        let is_over = matches!(lease.task, Task::Branch { chapter, .. }
            if chapter < self.first || chapter >= self.first.saturating_add(MAX_AHEAD));
        if is_over || lease.term.0 > term.0.saturating_add(MAX_TERM_STEP) {
            return false;
        }
        let wins = known.is_none_or(|old| {
            lease.term > old.term || (lease.term == old.term && lease.owner < old.owner)
        });
        if wins {
            self.map.insert(lease.task, lease);
            self.version += 1;
        }
        wins
    }

    /// Forgets the chapters before `first`, except the last: the federated rotation continues from it.
    pub(crate) fn close(&mut self, first: u64) {
        self.first = first.saturating_sub(1);
        let first = self.first;
        self.map
            .retain(|task, _| !matches!(task, Task::Branch { chapter, .. } if *chapter < first));
    }

    pub(crate) fn get(&self, task: Task) -> Option<&Lease> {
        self.map.get(&task)
    }

    pub(crate) fn owner(&self, task: Task) -> Option<NodeId> {
        self.get(task).map(|lease| lease.owner)
    }

    /// The term that a new lease on `task` must have.
    pub(crate) fn next_term(&self, task: Task) -> Term {
        self.get(task).map_or(Term(1), |lease| lease.term.next())
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Lease> {
        self.map.values()
    }

    pub(crate) fn of(&self, owner: NodeId) -> impl DoubleEndedIterator<Item = &Lease> {
        self.iter().filter(move |lease| lease.owner == owner)
    }

    /// The highest task that `owner` has leased.
    pub(crate) fn last_task(&self, owner: NodeId) -> Option<Task> {
        self.of(owner).next_back().map(|lease| lease.task)
    }

    /// Grows with every winning lease.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ShardId;

    fn lease(task: Task, term: u64, owner: u8) -> Lease {
        Lease { task, term: Term(term), owner: NodeId([owner; 32]), from: 0 }
    }

    const TASKS: [Task; 2] = [Task::Shard(ShardId(0)), Task::chapter(3)];

    #[test]
    fn merging_does_not_depend_on_the_order() {
        for task in TASKS {
            let all = [(1, 2), (1, 1), (2, 9), (2, 8), (1, 0)];
            let all = all.map(|(term, owner)| lease(task, term, owner));
            for start in 0..all.len() {
                let mut leases = Leases::default();
                for i in 0..all.len() {
                    leases.merge(all[(start + i) % all.len()]);
                }
                assert_eq!(leases.get(task), Some(&lease(task, 2, 8)));
                assert_eq!(leases.next_term(task), Term(3));
            }
        }
    }

    #[test]
    fn nobody_can_use_up_the_terms() {
        for task in TASKS {
            let mut leases = Leases::default();
            assert!(!leases.merge(lease(task, u64::MAX, 1)));
            assert!(leases.merge(lease(task, 7, 1)));
            assert!(!leases.merge(lease(task, 7 + MAX_TERM_STEP + 1, 2)));
            assert_eq!(leases.version(), 1);
        }
    }

    #[test]
    fn chapters_that_are_over_are_forgotten_and_far_ones_refused() {
        let mut leases = Leases::default();
        let shard = lease(Task::Shard(ShardId(1)), 1, 1);
        assert!(leases.merge(shard));
        for chapter in 0..5 {
            assert!(leases.merge(lease(Task::chapter(chapter), 1, 1)));
        }
        leases.close(4);
        let left: Vec<Task> = leases.iter().map(|lease| lease.task).collect();
        assert_eq!(left, [shard.task, Task::chapter(3), Task::chapter(4)]);
        assert!(!leases.merge(lease(Task::chapter(2), 9, 1)));
        assert!(!leases.merge(lease(Task::chapter(3 + MAX_AHEAD), 1, 1)));
        leases.close(0);
        assert!(leases.merge(lease(Task::chapter(0), 1, 2)), "chapters can open again");
    }
}
