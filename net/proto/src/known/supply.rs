//! The available activation batches and tables.
//!
//! An offer counts unless its holder failed to deliver or the readers cannot reach it. Tables are the
//! feedback shard's checkpoints, which the lowest shards read some chapters later.
//!
//! Tables come from a shard of their own, so that they are replicated and recovered like any checkpoint. That shard's
//! owner recomputes a table that no peer delivers.

use std::ops::Range;

use super::Known;
use super::checkpoints::Entry;
use crate::{NodeId, ShardId};

/// The first step from `from` on that the sorted `runs` do not cover.
pub(crate) fn end_of_cover(runs: &[Range<u64>], from: u64) -> u64 {
    runs.iter().fold(from, |end, run| if run.start <= end { end.max(run.end) } else { end })
}

impl Known {
    /// The checkpoints that open chapters of a federated run read. Other data would not give the same ones again.
    pub(crate) fn irreplaceable_checkpoints(&self) -> impl Iterator<Item = &Entry> {
        let shards = if self.plan.is_private() { self.plan.shard_count() } else { 0 };
        let all = self.plan.shards().take(shards).flat_map(|shard| self.checkpoints.of(shard));
        all.filter(|entry| entry.checkpoint.step >= self.start(entry.checkpoint.shard))
    }

    pub(crate) fn is_suspect(&self, shard: ShardId, peer: NodeId) -> bool {
        self.trust.is_suspect(shard, peer)
    }

    /// The available batches of `shard`, sorted.
    pub(crate) fn runs(&self, shard: ShardId) -> Vec<Range<u64>> {
        let cut = self.avoided_by_readers(shard);
        let believed = self
            .members
            .iter()
            .filter(|(_, member)| member.basis == self.basis())
            .filter(|(id, _)| !self.trust.is_suspect(shard, *id) && !cut.contains(id));
        let held = believed.flat_map(|(_, member)| &member.batches);
        let held = held.filter(|run| run.shard == shard);
        let mut runs: Vec<Range<u64>> = held.map(|run| run.from..run.until).collect();
        runs.extend(self.own.batches.runs.get(&shard).into_iter().flatten().cloned());
        runs.sort_by_key(|run| run.start);
        runs
    }

    /// The first step from `from` on whose batch is unavailable.
    pub(crate) fn covered(&self, shard: ShardId, from: u64) -> u64 {
        end_of_cover(&self.runs(shard), from)
    }

    /// The table of `step`, if its readers can fetch it.
    pub(crate) fn table(&self, step: u64) -> Option<&Entry> {
        let shard = self.plan.feedback_shard()?;
        let cut = self.avoided_by_readers(shard);
        self.checkpoints.at(shard, step).filter(|entry| {
            entry.holders.iter().any(|id| !self.trust.is_suspect(shard, *id) && !cut.contains(id))
        })
    }

    /// Whether nobody has the table that `shard` needs for `step`.
    pub(crate) fn lacks_table(&self, shard: ShardId, step: u64) -> bool {
        self.plan.table_of(shard, step).is_some_and(|table| self.table(table).is_none())
    }

    /// Whether an input of step `next` is unavailable.
    pub(crate) fn is_unfed(&self, shard: ShardId, next: u64) -> bool {
        let inputs = self.plan.inputs(shard);
        inputs.into_iter().any(|input| self.covered(input, next) <= next)
            || self.lacks_table(shard, next)
    }

    /// The known tables from feedback step `from` on.
    pub(crate) fn tables_at_least(&self, from: u64) -> impl Iterator<Item = &Entry> {
        let feedback = self.plan.feedback_shard().into_iter();
        let tables = feedback.flat_map(|shard| self.checkpoints.of(shard));
        tables.filter(move |entry| entry.checkpoint.step >= from)
    }

    /// Ignores the offers of the peers that claim this batch or table and have not delivered it.
    pub(crate) fn suspect_holders(&mut self, shard: ShardId, step: u64) {
        if self.plan.feedback_shard() != Some(shard) {
            for (id, member) in self.members.iter() {
                if member.holds_batch(shard, step) {
                    self.trust.suspect(shard, id);
                }
            }
        } else if let Some(table) = self.checkpoints.at(shard, step) {
            for &id in &table.holders {
                if id != self.me {
                    self.trust.suspect(shard, id);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Heartbeat;
    use crate::testing::*;

    const S0: ShardId = ShardId(0);

    #[test]
    fn a_cover_ends_at_the_first_gap() {
        let runs = [0..4, 2..6, 8..9];
        assert_eq!([0, 3, 6, 7, 8].map(|from| end_of_cover(&runs, from)), [6, 6, 6, 7, 9]);
    }

    #[test]
    fn local_and_remote_batches_count_together() {
        let mut scene = Scene::new(chain(2, 40, 10));
        let runs = vec![run_of(0, 4, 9), run_of(1, 0, 30)];
        scene.meet(A, Heartbeat { batches: runs, ..heartbeat() });
        assert_eq!((scene.known.covered(S0, 0), scene.known.covered(S0, 4)), (0, 9));
        scene.keep(&[run_of(0, 0, 4), run_of(0, 9, 12)]);
        assert_eq!(scene.known.runs(S0), [0..4, 4..9, 9..12]);
        assert_eq!(scene.known.covered(S0, 2), 12);
    }

    #[test]
    fn a_suspect_is_ignored_until_it_announces_or_reconnects() {
        let mut scene = Scene::new(chain(2, 40, 10));
        let says = Heartbeat { batches: vec![run_of(0, 0, 9)], ..heartbeat() };
        scene.meet(A, says.clone());
        scene.meet(B, Heartbeat { batches: vec![run_of(0, 0, 3)], ..heartbeat() });
        scene.known.suspect_holders(S0, 5);
        assert!(scene.known.is_suspect(S0, A) && !scene.known.is_suspect(S0, B));
        assert_eq!(scene.known.covered(S0, 0), 3);
        scene.hear(A, says);
        assert_eq!(scene.known.covered(S0, 0), 3, "it only says it again");
        scene.known.announces(A, |shard| shard == S0);
        assert_eq!(scene.known.covered(S0, 0), 9);
        scene.known.suspect_holders(S0, 5);
        scene.known.connected(A);
        assert_eq!(scene.known.covered(S0, 0), 9);
        scene.known.suspect_holders(S0, 5);
        scene.known.forget_peer(A);
        assert!(!scene.known.is_suspect(S0, A));
    }

    #[test]
    fn a_table_is_available_while_a_reliable_peer_holds_it() {
        let mut scene = Scene::new(with_feedback(chain(3, 60, 10)));
        let feedback = ShardId(2);
        scene.learn(A, [checkpoint(2, 10), checkpoint(2, 20)]);
        scene.hold([checkpoint(2, 20)]);
        assert!(scene.known.table(10).is_some() && scene.known.table(30).is_none());
        scene.known.suspect_holders(feedback, 20);
        assert!(scene.known.is_suspect(feedback, A) && !scene.known.is_suspect(feedback, ME));
        assert!(scene.known.table(10).is_none() && scene.known.table(20).is_some());
        let known = scene.known.tables_at_least(11).map(|entry| entry.checkpoint.step);
        assert_eq!(known.collect::<Vec<_>>(), [20]);
    }

    #[test]
    fn a_shard_is_unfed_without_a_batch_of_each_input_or_without_its_table() {
        let mut scene = Scene::new(with_feedback(crate::RunPlan::example(&[2, 1, 1], 60, 10)));
        let reader = ShardId(2);
        scene.keep(&[run_of(0, 0, 9)]);
        assert!(scene.known.is_unfed(reader, 3));
        scene.keep(&[run_of(0, 0, 9), run_of(1, 0, 4)]);
        assert!(!scene.known.is_unfed(reader, 3) && scene.known.is_unfed(reader, 4));
        assert!(!scene.known.is_unfed(S0, 9), "the first chapters read no table");
        assert!(scene.known.is_unfed(S0, 20) && scene.known.lacks_table(S0, 20));
        scene.learn(A, [checkpoint(3, 10)]);
        assert!(!scene.known.is_unfed(S0, 20) && scene.known.is_unfed(S0, 30));
    }

    #[test]
    fn a_run_without_feedback_has_no_tables() {
        let mut scene = Scene::new(chain(3, 60, 10));
        scene.learn(A, [checkpoint(2, 10)]);
        assert!(scene.known.table(10).is_none() && !scene.known.lacks_table(S0, 40));
        assert_eq!(scene.known.tables_at_least(0).count(), 0);
    }
}
