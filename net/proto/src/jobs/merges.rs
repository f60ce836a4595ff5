//! Merges the changes of a chapter's branches into its checkpoint.
//!
//! One peer merges and announces the mean, which is as small as one change. The others rebuild the same
//! bytes from an earlier checkpoint and the means since.
//!
//! With M branches, the owner of branch (chapter + shard) mod M merges. A peer fetches a whole checkpoint only if that
//! is smaller than the means. A peer that rebuilds a known checkpoint says so in its next heartbeat, or at once in a
//! federated run.

use std::collections::{BTreeMap, BTreeSet};

use crate::known::Known;
use crate::outbox::{Outbox, Signal};
use crate::turn::Turns;
use crate::{
    BlobRef, Change, Checkpoint, Hash, Merge, Message, NodeId, Output, Parts, Scope, ShardId, Span,
    Task,
};

type Cell = (u64, ShardId);

/// A merger on busy Wi-Fi fetches about a megabyte a second.
const BYTES_PER_MS: u64 = 1_000;

/// The longest that a merger's transfers may keep the others waiting.
const MAX_TRANSFER_MS: u64 = 60_000;

/// What a merged checkpoint is announced with.
#[derive(Clone, Debug)]
struct Credit {
    /// The trainers of the branches, if they were merged here.
    trainers: Vec<NodeId>,
    /// The peer that merged first.
    by: NodeId,
    /// The mean loss, in millionths.
    loss_micro: u64,
}

/// A merge that the trainer has not answered.
#[derive(Debug)]
struct Open {
    /// The blobs that it reads, held.
    reads: Vec<Hash>,
    /// Steps done where it starts.
    from: u64,
    /// The means that it applies; empty if branches are merged.
    means: Vec<Hash>,
    credit: Credit,
    /// Whether its inputs were discarded.
    is_void: bool,
}

#[derive(Debug, Default)]
pub(super) struct Merger {
    open: BTreeMap<Cell, Open>,
    /// The cells that could be merged.
    turns: Turns<Cell>,
}

impl Merger {
    /// Starts every merge whose inputs are all here.
    pub(super) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        let cells = mergeable(known);
        self.turns.track(cells.iter().copied(), known.now());
        for &(chapter, shard) in &cells {
            let start = known.plan().chapter_start(chapter);
            if start == 0 || known.holds(shard, start) {
                self.merge_branches((chapter, shard), known, out);
            }
        }
    }

    /// Rebuilds the wanted checkpoints whose means are all here.
    pub(super) fn follow(&mut self, known: &Known, out: &mut Outbox) {
        for &(shard, step) in &known.own().routes {
            self.follow_means((known.plan().chapter_ending(step), shard), known, out);
        }
    }

    /// Merges a chapter's branches if all their changes are here.
    fn merge_branches(&mut self, (chapter, shard): Cell, known: &Known, out: &mut Outbox) {
        let all = (0..known.plan().branches_of(chapter))
            .map(|branch| held(known, (chapter, shard), Some(branch)));
        let Some(changes) = all.collect::<Option<Vec<Change>>>() else { return };

        let losses =
            changes.iter().fold(0, |sum: u64, change| sum.saturating_add(change.loss_micro));
        let credit = Credit {
            trainers: changes.iter().map(|change| change.by).collect(),
            by: known.me(),
            loss_micro: losses / changes.len().max(1) as u64,
        };
        let parts = Parts::Branches(changes.iter().map(|change| change.blob.hash).collect());
        let from = known.plan().chapter_start(chapter);
        self.begin((chapter, shard), from, parts, credit, known, out);
    }

    /// Rebuilds a checkpoint from the last held one and the means since.
    fn follow_means(&mut self, (chapter, shard): Cell, known: &Known, out: &mut Outbox) {
        let step = known.plan().chapter_start(chapter + 1);
        let Some((from, chapters)) = known.route(shard, step, u64::MAX) else { return };
        let means = chapters.map(|chapter| held(known, (chapter, shard), None));
        let Some(means) = means.collect::<Option<Vec<Change>>>() else { return };
        let Some(last) = means.last() else { return };
        let credit = Credit { trainers: Vec::new(), by: last.by, loss_micro: last.loss_micro };
        let parts = Parts::Means(means.iter().map(|mean| mean.blob.hash).collect());
        self.begin((chapter, shard), from, parts, credit, known, out);
    }

    /// Asks the trainer for a merge, unless it is done or under way already.
    fn begin(
        &mut self,
        (chapter, shard): Cell,
        from: u64,
        parts: Parts,
        credit: Credit,
        known: &Known,
        out: &mut Outbox,
    ) {
        let step = known.plan().chapter_start(chapter + 1);
        if known.holds(shard, step) || self.open.contains_key(&(chapter, shard)) {
            return;
        }

        let start = known.checkpoints().start_hash(shard, from);
        let reads: Vec<Hash> = parts.hashes().iter().copied().chain(start).collect();
        out.hold_all(reads.iter().copied());
        let means = if let Parts::Means(means) = &parts { means.clone() } else { Vec::new() };
        self.open.insert((chapter, shard), Open { reads, from, means, credit, is_void: false });
        out.push(Output::Merge { shard, step, from, start, parts });
    }

    pub(super) fn merged(
        &mut self,
        shard: ShardId,
        step: u64,
        outcome: Merge,
        known: &Known,
        out: &mut Outbox,
    ) {
        let chapter = known.plan().chapter_ending(step);
        let Some(open) = self.open.remove(&(chapter, shard)) else { return };

        match outcome {
            Merge::Made { checkpoint, mean } if open.is_void => {
                for made in [checkpoint.hash, mean.hash] {
                    out.hold(made);
                    out.release(made);
                }
            }
            Merge::Refused(_) if open.is_void => {}
            Merge::Made { checkpoint, mean } => {
                out.hold(checkpoint.hash);
                out.hold(mean.hash);
                made(known, (chapter, shard), checkpoint, mean, &open, out);
            }
            Merge::Refused(Some(bad)) => {
                let start = known.checkpoints().at(shard, open.from);
                let is_start = start.is_some_and(|entry| entry.checkpoint.blob.hash == bad);
                let signal = Signal::Unreadable(shard, open.from);
                out.signal(if is_start { signal } else { Signal::FalseChange(bad) });
            }
            Merge::Refused(None) => {}
        }
        out.release_all(open.reads);
    }

    /// Voids the open merges of `chapter` and later chapters.
    pub(super) fn roll_back(&mut self, chapter: u64) {
        for (_, open) in self.open.range_mut((chapter, ShardId(0))..) {
            open.is_void = true;
        }
    }

    /// The trainer will refuse the merges that read a lost blob.
    pub(super) fn lost(&mut self, hash: Hash, out: &mut Outbox) {
        for open in self.open.values_mut() {
            out.release_all(open.reads.extract_if(.., |read| *read == hash));
        }
    }

    /// The missing inputs of the merges that are this peer's turn, then of the merges that will be.
    pub(super) fn wanted(&self, known: &Known) -> Vec<(BlobRef, NodeId)> {
        if !known.takes_work() {
            return Vec::new();
        }
        let mut inputs = Vec::new();
        for cell @ (chapter, shard) in self.turns.waiting() {
            if place(cell, known) > self.turns.turn(cell, known.now(), patience_ms(cell, known)) {
                continue;
            }
            let start = known.checkpoints().at(shard, known.plan().chapter_start(chapter));
            inputs.extend(start.map(|entry| (entry.checkpoint.blob, &entry.holders)));
            inputs.extend(changes(cell, known));
        }
        inputs.extend(upcoming(known).flat_map(|cell| changes(cell, known)));
        let lacking = inputs.into_iter().filter(|(_, holders)| !holders.contains(&known.me()));
        lacking.filter_map(|(blob, holders)| known.source(blob, holders)).collect()
    }
}

/// The branches' changes of a cell that exist so far, with their holders.
fn changes(
    (chapter, shard): Cell,
    known: &Known,
) -> impl Iterator<Item = (BlobRef, &BTreeSet<NodeId>)> {
    known.branch_changes(chapter, shard).map(|entry| (entry.change.blob, &entry.holders))
}

/// The cells that have a start and all changes, but no checkpoint yet.
fn mergeable(known: &Known) -> BTreeSet<Cell> {
    let plan = known.plan();
    if !plan.merged || !known.can_merge() {
        return BTreeSet::new();
    }

    let mut cells = BTreeSet::new();
    for chapter in known.near_chapters() {
        let start = plan.chapter_start(chapter);
        let end = plan.chapter_start(chapter + 1);
        for shard in plan.shards() {
            if (start == 0 || known.checkpoints().at(shard, start).is_some())
                && known.checkpoints().at(shard, end).is_none()
                && known.is_all_changed(chapter, shard)
            {
                cells.insert((chapter, shard));
            }
        }
    }
    cells
}

/// The cells still in training that this peer is first in line to merge. It prefetches their changes, so
/// that only the last transfer delays the next chapter.
fn upcoming(known: &Known) -> impl Iterator<Item = Cell> + '_ {
    let plan = known.plan();
    plan.shards().filter_map(move |shard| {
        let step = known.checkpoints().latest_step(shard);
        if step >= plan.end(shard) || !plan.merges(shard) {
            return None;
        }
        let chapter = plan.chapter_of(step);
        let branch = plan.merging_branch(chapter, shard);
        let is_first = known.leases().owner(Task::Branch { chapter, branch }) == Some(known.me());
        (is_first && !known.is_all_changed(chapter, shard)).then_some((chapter, shard))
    })
}

fn held(known: &Known, (chapter, shard): Cell, branch: Option<u16>) -> Option<Change> {
    let entry = known.changes().at(chapter, shard, branch)?;
    entry.holders.contains(&known.me()).then_some(entry.change)
}

/// The length of a merger's turn. Peers that step in too early fetch the same changes, and slow it down further.
fn patience_ms((chapter, shard): Cell, known: &Known) -> u64 {
    // Honest changes are equally large, so one liar cannot stretch the wait.
    let size = changes((chapter, shard), known).map(|(blob, _)| blob.size).min().unwrap_or(0);
    let branches = known.plan().branches_of(chapter);
    let transfer = size.saturating_mul(branches.into()) / BYTES_PER_MS;
    known.config().silent_ms.saturating_add(transfer.min(MAX_TRANSFER_MS))
}

/// This peer's place in the order of mergers. First comes the maker of the merging branch, then all
/// holders of the start, then everybody, because the holders may be unable to reach each other.
fn place((chapter, shard): Cell, known: &Known) -> u64 {
    let plan = known.plan();
    let start = known.plan().chapter_start(chapter);
    if start > 0 && !known.holds(shard, start) {
        return 2;
    }
    let branch = known.changes().at(chapter, shard, Some(plan.merging_branch(chapter, shard)));
    let maker = branch.map(|entry| entry.change.by);
    u64::from(maker.is_none_or(|maker| maker != known.me() && known.members().contains(maker)))
}

/// The trainer has merged a cell; the store has the checkpoint and the mean, held.
fn made(
    known: &Known,
    (chapter, shard): Cell,
    blob: BlobRef,
    mean: BlobRef,
    open: &Open,
    out: &mut Outbox,
) {
    let step = known.plan().chapter_start(chapter + 1);
    let Credit { by, loss_micro, ref trainers } = open.credit;
    let accepted = known.checkpoints().at(shard, step).map(|entry| entry.checkpoint);
    if !open.means.is_empty() && accepted.is_none() {
        // Nothing vouches for the means.
        return out.release_all([blob.hash, mean.hash]);
    }
    if !open.means.is_empty() && accepted.is_some_and(|accepted| accepted.blob != blob) {
        // Either some mean is false, or the merger erred. A check shows which, and the checkpoint is fetched meanwhile.
        if !known.plan().is_private() {
            out.signal(Signal::Recompute(Scope::of(chapter, shard, None, known.plan())));
        }
        for mean in &open.means {
            out.signal(Signal::FalseChange(*mean));
        }
        return out.release_all([blob.hash, mean.hash]);
    }

    let basis = known.basis_at(step);
    let mean = Change { shard, chapter, branch: None, blob: mean, by, loss_micro, basis, from: 0 };
    let accepted = accepted.filter(|accepted| accepted.blob == blob);
    let checkpoint =
        accepted.unwrap_or(Checkpoint { shard, step, blob, by, loss_micro, basis, from: 0 });
    if known.gives_way(&checkpoint) {
        return out.release_all([blob.hash, mean.blob.hash]);
    }

    out.signal(Signal::Merged(checkpoint, mean));
    // A federated branch that was trained twice has two results, and only the merger knows which one counts.
    if known.plan().records_branches() && !trainers.is_empty() {
        let parts = (chapter * known.plan().recorded_parts()..).zip(trainers);
        let record = Message::Provenance(
            parts.map(|(at, &by)| Span { shard, first: at, last: at, by }).collect(),
        );
        out.send(known.me(), record.clone());
        out.broadcast(record);
    }
}

#[cfg(test)]
#[path = "tests/merges.rs"]
mod tests;
