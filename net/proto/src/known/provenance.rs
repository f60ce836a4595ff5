//! The trainer of each chapter, for the export's record.
//!
//! With merged federated branches, the record names the trainer of each branch, numbered over the run. The merger
//! broadcasts that for each chapter, because only the merger knows which of two results it took. Given all the data,
//! the record reproduces a federated model, unless a cell was trained twice or peers came and went. An exact record
//! would add an id per branch to every merge message.
//!
//! Rule: peers can lie about it, so no decision depends on it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{NodeId, RunPlan, ShardId, Span};

pub(super) const MAX_CELLS: usize = 65_536;

#[derive(Debug, Default)]
pub(crate) struct Provenance {
    chapters: BTreeMap<(ShardId, u64), NodeId>,
    /// Replaces `chapters` in merged federated runs. Branches are numbered through the run.
    branches: BTreeMap<(ShardId, u64), NodeId>,
    /// The branches that were only seen in announcements. Another result may yet be merged in their place.
    unconfirmed: BTreeSet<(ShardId, u64)>,
    /// Federated chapters that were trained again, by a fork that is still behind the record.
    redone: BTreeMap<(ShardId, u64), NodeId>,
}

impl Provenance {
    /// Records the trainer of a cell. Returns whether the cell was not on record yet.
    pub(crate) fn learn(&mut self, shard: ShardId, chapter: u64, by: NodeId) -> bool {
        learn(&mut self.chapters, (shard, chapter), by)
    }

    pub(crate) fn maker(&self, shard: ShardId, chapter: u64) -> Option<NodeId> {
        let cell = (shard, chapter);
        self.redone.get(&cell).or(self.chapters.get(&cell)).copied()
    }

    /// Names the trainer of a federated checkpoint that replaced its rival. A fork counts once it has caught up.
    pub(crate) fn correct(&mut self, shard: ShardId, chapter: u64, by: NodeId) {
        if self.maker(shard, chapter).is_none() {
            return;
        }
        self.redone.remove(&(shard, chapter));
        learn(&mut self.redone, (shard, chapter), by);
        if self.maker(shard, chapter + 1).is_none() {
            let fork = (0..=chapter).rev().map_while(|at| self.redone.remove_entry(&(shard, at)));
            self.chapters.extend(fork);
        }
    }

    pub(crate) fn forget_from(&mut self, chapter: u64) {
        self.chapters.retain(|(_, at), _| *at < chapter);
    }

    /// `by` trained a branch; `is_merged` if the news came too late for the chapter's checkpoint.
    pub(crate) fn learn_branch(&mut self, cell: (ShardId, u64), by: NodeId, is_merged: bool) {
        if learn(&mut self.branches, cell, by) {
            if self.unconfirmed.len() >= MAX_CELLS {
                self.unconfirmed.pop_first();
            }
            self.unconfirmed.insert(cell);
        } else if !is_merged && self.unconfirmed.contains(&cell) {
            self.branches.entry(cell).and_modify(|trainer| *trainer = by);
        }
    }

    /// The branch of `by` is the one that was merged.
    pub(crate) fn confirm_branch(&mut self, cell: (ShardId, u64), by: NodeId) {
        self.unconfirmed.remove(&cell);
        self.branches.remove(&cell);
        learn(&mut self.branches, cell, by);
    }

    /// Adds another peer's record, clipped to the run.
    pub(crate) fn learn_span(&mut self, span: Span, plan: &RunPlan) {
        let parts = plan.recorded_parts();
        let last = span.last.min(plan.chapters().saturating_mul(parts).saturating_sub(1));
        // An export names only the model's shards.
        if !plan.model_shards().any(|shard| shard == span.shard) {
            return;
        }

        for part in (span.first..=last).take(MAX_CELLS) {
            self.learn(span.shard, part / parts, span.by);
            let cell = (span.shard, part);
            if plan.records_branches()
                && (!self.branches.contains_key(&cell) || self.unconfirmed.contains(&cell))
            {
                self.confirm_branch(cell, span.by);
            }
        }
    }

    /// The record, with consecutive parts of one trainer joined.
    pub(crate) fn spans(&self) -> Vec<Span> {
        self.spans_of(|_, _| true)
    }

    /// The part of the record that other peers can rely on.
    pub(crate) fn merged_spans(&self, plan: &RunPlan) -> Vec<Span> {
        self.spans_of(|shard, at| self.maker(shard, at / plan.recorded_parts()).is_some())
    }

    fn spans_of(&self, is_wanted: impl Fn(ShardId, u64) -> bool) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        let cells = if self.branches.is_empty() { &self.chapters } else { &self.branches };
        for (&(shard, at), &by) in cells.iter().filter(|((shard, at), _)| is_wanted(*shard, *at)) {
            match spans.last_mut() {
                Some(span) if (span.shard, span.by, span.last + 1) == (shard, by, at) => {
                    span.last = at;
                }
                _ => spans.push(Span { shard, first: at, last: at, by }),
            }
        }
        spans
    }
}

fn learn(record: &mut BTreeMap<(ShardId, u64), NodeId>, cell: (ShardId, u64), by: NodeId) -> bool {
    if record.contains_key(&cell) {
        return false;
    }
    if record.len() >= MAX_CELLS {
        // The shard's earliest cell makes room, so that chapters are still reported.
        let (shard, _) = cell;
        let of_shard = record.range((shard, 0)..=(shard, u64::MAX)).next();
        match of_shard.map(|(earliest, _)| *earliest) {
            Some(earliest) if earliest > cell => return false,
            Some(earliest) => _ = record.remove(&earliest),
            None => _ = record.pop_first(),
        }
    }
    record.insert(cell, by);
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbouring_chapters_of_one_trainer_are_one_span() {
        let a = NodeId([1; 32]);
        let b = NodeId([2; 32]);
        let mut provenance = Provenance::default();
        for (chapter, by) in [(0, a), (1, a), (2, b), (3, a), (1, b)] {
            provenance.learn(ShardId(0), chapter, by);
        }
        let span = |first, last, by| Span { shard: ShardId(0), first, last, by };
        assert_eq!(provenance.spans(), [span(0, 1, a), span(2, 2, b), span(3, 3, a)]);
    }

    #[test]
    fn the_first_trainer_stays_on_record_unless_the_cell_was_trained_again() {
        let a = NodeId([1; 32]);
        let b = NodeId([2; 32]);
        let mut provenance = Provenance::default();
        assert!(provenance.learn(ShardId(0), 3, a));
        assert!(!provenance.learn(ShardId(0), 3, b));
        let by =
            |record: &Provenance| record.spans().iter().map(|span| span.by).collect::<Vec<_>>();
        assert_eq!(by(&provenance), [a]);
        provenance.correct(ShardId(0), 3, b);
        provenance.correct(ShardId(0), 4, b);
        assert_eq!(by(&provenance), [b], "what is not on record is not corrected");
    }

    #[test]
    fn the_trainer_of_a_merged_branch_is_final() {
        let a = NodeId([1; 32]);
        let b = NodeId([2; 32]);
        let mut provenance = Provenance::default();
        let by =
            |record: &Provenance| record.spans().iter().map(|span| span.by).collect::<Vec<_>>();
        provenance.learn(ShardId(0), 1, a);
        provenance.learn_branch((ShardId(0), 4), a, false);
        provenance.learn_branch((ShardId(0), 4), b, false);
        assert_eq!(by(&provenance), [b], "the first one was lost");
        provenance.learn_branch((ShardId(0), 4), a, true);
        assert_eq!(by(&provenance), [b], "it came too late");
    }

    #[test]
    fn a_record_from_others_is_cut_to_the_cells_of_the_run() {
        let plan = RunPlan::example(&[1, 1], 45, 10);
        let by = NodeId([1; 32]);
        let mut provenance = Provenance::default();
        let span = |shard, first, last| Span { shard: ShardId(shard), first, last, by };
        for wrong in [span(2, 0, 4), span(0, 3, 2), span(0, 5, 9)] {
            provenance.learn_span(wrong, &plan);
        }
        assert!(provenance.spans().is_empty());
        provenance.learn_span(span(1, 2, u64::MAX), &plan);
        assert_eq!(provenance.spans(), [span(1, 2, 4)]);
    }

    #[test]
    fn the_record_is_bounded() {
        let plan = RunPlan::example(&[1, 1], u64::MAX, 1);
        let by = NodeId([1; 32]);
        let mut provenance = Provenance::default();
        for shard in 0..2 {
            let span = Span { shard: ShardId(shard), first: 0, last: u64::MAX, by };
            provenance.learn_span(span, &plan);
        }
        assert_eq!(provenance.chapters.len(), MAX_CELLS);
    }
}
