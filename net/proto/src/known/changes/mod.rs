//! The changes that branches made to shards, and their holders.
//!
//! Rule: the first change learned for a branch wins, until it has no holder or fails to decode. A
//! conflicting one proves nothing against either sender.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use super::Known;
use crate::outbox::Outbox;
use crate::{Change, Hash, NodeId, ShardId, Task};

/// Changes per heartbeat, so that it fits into one broadcast.
const MAX_LISTED: usize = 24;

/// No honest peer is more chapters than this beyond the first open one.
const MAX_AHEAD: u64 = 128;

const MAX_REFUSED: usize = 64;

/// Chapter, shard and branch; `None` is the mean.
type Cell = (u64, ShardId, Option<u16>);

#[derive(Clone, Debug)]
pub(crate) struct ChangeEntry {
    pub(crate) change: Change,
    pub(crate) holders: BTreeSet<NodeId>,
}

#[derive(Debug, Default)]
pub(crate) struct Changes {
    map: BTreeMap<Cell, ChangeEntry>,
    /// Blobs that did not decode. They are not learned again.
    refused: VecDeque<Hash>,
    sizes: BTreeMap<ShardId, u64>,
    /// Counts the times that a holder was added or removed.
    updates: u64,
}

fn cell(change: &Change) -> Cell {
    (change.chapter, change.shard, change.branch)
}

impl Changes {
    pub(super) fn updates(&self) -> u64 {
        self.updates
    }

    fn learn(&mut self, change: Change, holder: NodeId) {
        if self.refused.contains(&change.blob.hash) {
            return;
        }
        let size = self.sizes.entry(change.shard).or_insert(u64::MAX);
        *size = change.blob.size.min(*size);
        let entry = self
            .map
            .entry(cell(&change))
            .or_insert_with(|| ChangeEntry { change, holders: BTreeSet::new() });
        self.updates += u64::from(entry.change.blob == change.blob && entry.holders.insert(holder));
    }

    pub(crate) fn at(
        &self,
        chapter: u64,
        shard: ShardId,
        branch: Option<u16>,
    ) -> Option<&ChangeEntry> {
        self.map.get(&(chapter, shard, branch))
    }

    /// The bytes of a change of `shard`. Peers can claim any size, so the smallest counts.
    pub(crate) fn size(&self, shard: ShardId) -> Option<u64> {
        self.sizes.get(&shard).copied()
    }

    /// The changes that `holder` holds, the earliest chapters first.
    pub(crate) fn held_by(&self, holder: NodeId) -> impl DoubleEndedIterator<Item = Change> + '_ {
        let held = self.map.values().filter(move |entry| entry.holders.contains(&holder));
        held.map(|entry| entry.change)
    }

    /// Removes `holder` from the chosen changes, and forgets any that are left without a holder. Returns the
    /// blobs that it held.
    fn remove_holder(&mut self, holder: NodeId, is_chosen: impl Fn(&Change) -> bool) -> Vec<Hash> {
        let mut held = Vec::new();
        self.map.retain(|_, entry| {
            if is_chosen(&entry.change) && entry.holders.remove(&holder) {
                held.push(entry.change.blob.hash);
            }
            !entry.holders.is_empty()
        });
        self.updates += held.len() as u64;
        held
    }

    pub(super) fn forget_peer(&mut self, holder: NodeId) {
        self.remove_holder(holder, |_| true);
    }
}

impl Known {
    pub(crate) fn changes(&self) -> &Changes {
        &self.changes
    }

    pub(crate) fn has_change(&self, chapter: u64, shard: ShardId, branch: Option<u16>) -> bool {
        self.changes
            .at(chapter, shard, branch)
            .is_some_and(|entry| entry.holders.contains(&self.me))
    }

    /// The changes of a chapter's branches in a shard that exist so far.
    pub(crate) fn branch_changes(
        &self,
        chapter: u64,
        shard: ShardId,
    ) -> impl Iterator<Item = &ChangeEntry> {
        let branches = 0..self.plan.branches_of(chapter);
        branches.filter_map(move |branch| self.changes.at(chapter, shard, Some(branch)))
    }

    /// Whether the changes of all branches of a chapter in a shard exist.
    pub(crate) fn is_all_changed(&self, chapter: u64, shard: ShardId) -> bool {
        let mut branches = 0..self.plan.branches_of(chapter);
        branches.all(|branch| self.changes.at(chapter, shard, Some(branch)).is_some())
    }

    /// Whether every shard has the branch's change, or a checkpoint that includes it.
    pub(crate) fn is_done(&self, task: Task) -> bool {
        self.is_done_by(task, |_| true)
    }

    /// Whether a branch is done, not counting changes that are only announced. In a federated run those count too,
    /// because a peer cannot redo another's.
    pub(crate) fn is_done_here(&self, task: Task) -> bool {
        self.is_done_by(task, |entry| self.plan.is_private() || entry.holders.contains(&self.me))
    }

    /// The unmerged changes of finished branches that would be lost if these peers left.
    pub(crate) fn changes_lost_with(
        &self,
        leaves: impl Fn(NodeId) -> bool,
    ) -> impl Iterator<Item = &ChangeEntry> {
        self.changes.map.values().filter(move |entry| {
            let Change { shard, chapter, branch: Some(branch), .. } = entry.change else {
                return false;
            };
            entry.holders.iter().all(|id| leaves(*id))
                && !self.has_merge(shard, chapter)
                && self.is_done(Task::Branch { chapter, branch })
        })
    }

    fn is_done_by(&self, task: Task, counts: impl Fn(&ChangeEntry) -> bool) -> bool {
        self.plan.merged && task.shard().is_none() && self.first_missing_by(task, counts).is_none()
    }

    /// The lowest shard for which a branch has no result.
    pub(crate) fn first_missing(&self, task: Task) -> Option<ShardId> {
        let are_all_done = self.plan.tasks_of(task.in_chapter()?).all(|other| self.is_done(other));
        self.first_missing_by(task, |entry| !are_all_done || entry.holders.contains(&self.me))
    }

    fn first_missing_by(
        &self,
        task: Task,
        counts: impl Fn(&ChangeEntry) -> bool,
    ) -> Option<ShardId> {
        let Task::Branch { chapter, branch } = task else { return None };
        let begin = self.plan.chapter_start(chapter);
        let end = self.plan.chapter_start(chapter + 1);
        self.plan.shards().find(|&shard| {
            // The feedback shard ends before the run does.
            begin < self.plan.end(shard)
                && self.start(shard) < end
                && self.checkpoints.at(shard, end).is_none()
                && !self.changes.at(chapter, shard, Some(branch)).is_some_and(&counts)
        })
    }

    /// Whether a change can be dropped because `copies` peers hold its checkpoint. Means are kept a few
    /// chapters longer, for peers that are catching up.
    pub(crate) fn is_obsolete(&self, change: &Change, copies: usize) -> bool {
        let Change { shard, chapter, branch, .. } = *change;
        let end = self.plan.chapter_start(chapter + 1);
        let kept = self.plan.chapter_start(chapter + 1 + self.means_kept());
        let until = if branch.is_some() { end } else { kept.max(end + 1) };
        // An unreadable checkpoint must be merged again.
        let is_made =
            self.checkpoints.at(shard, end).is_some() || chapter < self.open_chapters().start;
        chapter < self.remembered().start
            || (is_made && self.checkpoints.stable(shard, copies) >= until)
    }

    /// The held checkpoint, and the chapters whose means lead from it to `step` in less than `most`
    /// bytes. Obsolete means do not count, because they would be dropped on arrival.
    pub(crate) fn route(&self, shard: ShardId, step: u64, most: u64) -> Option<(u64, Range<u64>)> {
        if !self.plan.merged || !self.can_merge {
            return None;
        }
        let held = self.checkpoints.of(shard).rev().map(|entry| (entry, entry.checkpoint.step));
        let mut held = held.filter(|(entry, at)| *at < step && entry.holders.contains(&self.me));
        let from = held.next().map_or(0, |(_, at)| at);
        let chapters = self.plan.chapter_of(from)..self.plan.chapter_ending(step) + 1;

        let copies = self.wanted_holders();
        let mut bytes = 0u64;
        for chapter in chapters.clone() {
            let mean = &self.changes.at(chapter, shard, None)?.change;
            if self.is_obsolete(mean, copies) {
                return None;
            }
            // Peers can claim any size.
            bytes = bytes.saturating_add(mean.blob.size);
        }
        (bytes < most && !chapters.is_empty()).then_some((from, chapters))
    }

    /// `holder` says that it holds `change`.
    pub(crate) fn learn_change(&mut self, change: Change, holder: NodeId, out: &mut Outbox) {
        let Change { shard, chapter, branch, .. } = change;
        let is_cell = self.plan.has(shard)
            && self.plan.merges(shard)
            && chapter < self.plan.chapters()
            && branch.is_none_or(|branch| branch < self.plan.branches_of(chapter));
        if !is_cell {
            return self.blame(holder, "a change of a cell that the run does not have", out);
        }

        let open = self.remembered();
        let has_other_basis = change.basis != self.ledger.tally().basis(chapter);
        if !open.contains(&chapter) || has_other_basis {
            return;
        }
        if !self.enter_change(&change, out) || !self.standing(holder).is_reachable() {
            return;
        }
        self.changes.learn(change, holder);
        self.record(&change);
    }

    /// Whether the chapter's checkpoint is known, or a later one.
    pub(super) fn has_merge(&self, shard: ShardId, chapter: u64) -> bool {
        let end = self.plan.chapter_start(chapter + 1);
        self.checkpoints.latest(shard).is_some_and(|latest| latest.checkpoint.step >= end)
    }

    /// Records the trainer of a federated branch.
    fn record(&mut self, told: &Change) {
        let Change { shard, chapter, branch: Some(branch), .. } = *told else { return };
        let Some(found) = self.changes.at(chapter, shard, Some(branch)) else { return };
        if !self.plan.records_branches() {
            return;
        }
        let is_merged = self.has_merge(shard, chapter);
        let at = chapter * self.plan.recorded_parts() + u64::from(branch);
        self.provenance.learn_branch((shard, at), found.change.by, is_merged);
    }

    /// Finished chapters whose means are kept, since a machine may skip several between its turns.
    /// Small means are kept longer: while they are less than a checkpoint, and heartbeats can list them.
    pub(crate) fn means_kept(&self) -> u64 {
        let between_turns = self.plan.layers.len() as u64 + 1 + u64::from(self.plan.extra_lag);
        let sizes = self.checkpoints.latest(ShardId(0)).zip(self.changes.size(ShardId(0)));
        let cheaper = sizes.and_then(|(whole, mean)| whole.checkpoint.blob.size.checked_div(mean));
        let listed = (MAX_LISTED / self.plan.shard_count()) as u64;
        between_turns.max(cheaper.unwrap_or(0).min(listed).saturating_sub(1))
    }

    /// The chapters whose changes matter.
    fn remembered(&self) -> Range<u64> {
        let first = self.open_chapters().start;
        first.saturating_sub(self.means_kept())..first.saturating_add(MAX_AHEAD)
    }

    /// This peer has just made `change`; the store has it, held.
    pub(crate) fn made_change(&mut self, change: Change, out: &mut Outbox) {
        self.is_newcomer &= change.branch.is_none();
        self.enter_change(&change, out);
        if self.has_change(change.chapter, change.shard, change.branch) {
            let known = self.changes.map.get(&cell(&change)).map(|entry| entry.change.blob.hash);
            out.release_all(known);
        }

        let holders = match self.changes.map.remove(&cell(&change)) {
            Some(entry) if entry.change.blob == change.blob => entry.holders,
            _ => BTreeSet::new(),
        };
        self.changes.map.insert(cell(&change), ChangeEntry { change, holders });
        self.changes.refused.retain(|hash| *hash != change.blob.hash);
        self.changes.learn(change, self.me);
        self.record(&change);
    }

    /// Makes this peer a holder of the changes with this hash.
    pub(crate) fn fetched_change(&mut self, hash: Hash, out: &mut Outbox) {
        let me = self.me;
        for entry in self.changes.map.values_mut().filter(|entry| entry.change.blob.hash == hash) {
            if entry.holders.insert(me) {
                out.hold(hash);
            }
        }
    }

    /// Removes `holder` from the changes with this hash.
    pub(crate) fn lose_change(&mut self, hash: Hash, holder: NodeId, out: &mut Outbox) {
        let lost = self.changes.remove_holder(holder, |change| change.blob.hash == hash);
        if holder == self.me {
            out.release_all(lost);
        }
    }

    pub(super) fn forget_changes_from(&mut self, chapter: u64, out: &mut Outbox) {
        let later = self.changes.map.split_off(&(chapter, ShardId(0), None));
        let held = later.into_values().filter(|entry| entry.holders.contains(&self.me));
        out.release_all(held.map(|entry| entry.change.blob.hash));
    }

    /// Forgets an invalid change for all holders.
    pub(crate) fn refuse_change(&mut self, hash: Hash, out: &mut Outbox) {
        if self.changes.refused.len() >= MAX_REFUSED {
            self.changes.refused.pop_front();
        }
        self.changes.refused.push_back(hash);
        self.claims.forget(hash);
        self.lose_change(hash, self.me, out);
        self.changes.map.retain(|_, entry| entry.change.blob.hash != hash);
    }

    /// Drops this peer's copy of a change.
    pub(crate) fn drop_change(&mut self, change: &Change, out: &mut Outbox) {
        out.release_all(self.changes.remove_holder(self.me, |held| cell(held) == cell(change)));
    }

    /// Removes `holder` from the changes that its heartbeat omits. The list may be truncated.
    pub(super) fn forget_unlisted_changes(&mut self, holder: NodeId, held: &[Change]) {
        let are_all = held.len() < MAX_LISTED;
        let told: BTreeSet<(Cell, Hash)> =
            held.iter().map(|change| (cell(change), change.blob.hash)).collect();
        // Branches and means are listed separately, each from the earliest chapter on.
        let (mut last_of_branches, mut last_of_means) = (0, 0);
        for change in held {
            let last =
                if change.branch.is_some() { &mut last_of_branches } else { &mut last_of_means };
            *last = change.chapter.max(*last);
        }

        self.changes.remove_holder(holder, |change| {
            let last_listed =
                if change.branch.is_some() { last_of_branches } else { last_of_means };
            let had_room = are_all || change.chapter < last_listed;
            had_room && !told.contains(&(cell(change), change.blob.hash))
        });
    }

    /// The changes for a heartbeat. Branches come first, because a checkpoint can replace a mean.
    pub(super) fn listed_changes(&self) -> Vec<Change> {
        let (branches, means): (Vec<Change>, Vec<Change>) =
            self.changes.held_by(self.me).partition(|change| change.branch.is_some());
        branches.into_iter().chain(means).take(MAX_LISTED).collect()
    }

    /// Forgets other peers' changes outside the remembered chapters.
    pub(super) fn close_changes(&mut self) {
        let open = self.remembered();
        let me = self.me;
        // Eviction drops this peer's own copies.
        self.changes
            .map
            .retain(|(chapter, ..), entry| open.contains(chapter) || entry.holders.contains(&me));
    }
}

#[cfg(test)]
mod tests;
