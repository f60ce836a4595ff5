//! The shape of a run: shards, steps, chapters and costs.
//!
//! Federated runs do not split their last score.
//!
//! Rule: only integers, so that peers with the same plan get the same cells.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{Hash, ShardId, Task};

/// Shards of one run, at most: bounds every table and the size of a heartbeat.
pub const MAX_SHARDS: usize = 64;

/// The parts of the last score. Two, three, four and six peers get equal shares.
pub const SCORE_PARTS: u8 = 12;

/// The rule that assigns cells to peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Placement {
    /// An owner holds a shard and streams activation batches to the shards above (the paper, 4.1).
    SingleLayer,
    /// An owner holds a chapter and trains every shard of it in turn (the paper, 4.2).
    AllLayers,
    /// As all-layers, but owners rotate and train on their private data (the paper, 4.3).
    Federated,
    /// One owner trains everything; the others hold copies and stand by.
    Sequential,
}

impl Placement {
    /// Whether peers own chapters, and not shards.
    pub fn is_by_chapter(self) -> bool {
        matches!(self, Self::AllLayers | Self::Federated)
    }

    /// Whether this placement supports that many branches.
    pub fn cuts(self, branches: u16) -> bool {
        branches == 1 || self.is_by_chapter()
    }
}

/// One layer: `shards` shards of equal cost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayerPlan {
    /// Shards this layer is cut into, at least 1.
    pub shards: u16,
    /// Work of one step of one of its shards, in thousands of multiply-accumulates, at least 1.
    pub step_cost: u64,
}

/// The cells of a run: every shard of every layer, for every chapter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunPlan {
    /// The run id.
    pub run: Hash,
    /// Bottom layer first.
    pub layers: Vec<LayerPlan>,
    /// Steps of the whole run.
    pub steps: u64,
    /// Steps of an epoch.
    pub epoch_steps: u64,
    /// Steps of a chapter (the last one may be shorter).
    pub chapter_steps: u64,
    /// Cuts the first `chapter_steps` steps into short chapters. They end after this many steps, after twice as many,
    /// and so on, up to half of `chapter_steps`.
    pub first_chapter_steps: Option<u64>,
    /// Parts of a chapter, at least 1, that are trained from the same state and averaged.
    pub branches: u16,
    /// Whether a chapter's checkpoint is merged from its branches' changes. Needs owners of chapters.
    pub merged: bool,
    /// The rule that assigns cells to peers.
    pub placement: Placement,
    /// Whether the topmost layer is a pseudo-layer of one shard, the *feedback shard*: it reads like
    /// any shard, is no part of the model, and its checkpoints are tables that the lowest shards read.
    pub feedback: bool,
    /// Chapters by which the feedback shard's tables lag, besides one for each layer.
    pub extra_lag: u16,
    /// Whether a shard emits its batches only after each chapter, recomputed with the final weights.
    pub refreshed: bool,
    /// The largest possible blob of the run, bytes. Larger offers are ignored.
    pub most_bytes: u64,
}

impl RunPlan {
    /// Number of shards.
    pub fn shard_count(&self) -> usize {
        self.layers.iter().map(|layer| usize::from(layer.shards)).sum()
    }

    /// Whether the run has this shard.
    pub fn has(&self, shard: ShardId) -> bool {
        shard.index() < self.shard_count()
    }

    /// Whether the run has a checkpoint of `shard` after `step` steps.
    pub fn has_checkpoint(&self, shard: ShardId, step: u64) -> bool {
        self.has(shard) && (1..=self.steps).contains(&step) && self.is_boundary(step)
    }

    /// All shards, bottom first.
    pub fn shards(&self) -> impl DoubleEndedIterator<Item = ShardId> + use<> {
        (0..self.shard_count()).map(|shard| ShardId(shard as u16))
    }

    /// The shards that make up the model: all but the feedback shard.
    pub fn model_shards(&self) -> impl DoubleEndedIterator<Item = ShardId> + use<> {
        let all = self.shard_count() - usize::from(self.feedback_shard().is_some());
        (0..all).map(|shard| ShardId(shard as u16))
    }

    /// The shard whose checkpoints the lowest shards read, when the run has one.
    pub fn feedback_shard(&self) -> Option<ShardId> {
        let top = self.layers.len().checked_sub(1).filter(|top| self.feedback && *top > 0)?;
        self.shards_of(top).next()
    }

    /// Whether a shard's changes are merged. Tables of labels have no mean.
    pub fn merges(&self, shard: ShardId) -> bool {
        self.merged && self.feedback_shard() != Some(shard)
    }

    /// Chapters by which the tables lag, and so the most that can be trained at once. With at least one for each
    /// layer, nobody waits for the top.
    pub fn feedback_lag(&self) -> Option<u64> {
        self.feedback_shard()?;
        Some(self.layers.len() as u64 - 1 + u64::from(self.extra_lag))
    }

    /// The step of the table that `chapter` reads.
    pub fn feedback_step(&self, chapter: u64) -> Option<u64> {
        let source = chapter.checked_sub(self.feedback_lag()?)?;
        Some(self.boundary(source + 1))
    }

    /// The feedback step that `shard` needs for `step`; only the lowest shards need any.
    pub fn table_of(&self, shard: ShardId, step: u64) -> Option<u64> {
        if self.layer(shard) == 0 { self.feedback_step(self.chapter_of(step)) } else { None }
    }

    /// The feedback steps that the lowest shards need from `step` to the end.
    pub fn tables_from(&self, step: u64) -> impl Iterator<Item = u64> + '_ {
        self.chapters_from(step).filter_map(|chapter| self.feedback_step(chapter))
    }

    pub(crate) fn chapters_from(&self, step: u64) -> Range<u64> {
        if step < self.steps { self.chapter_of(step)..self.chapters() } else { 0..0 }
    }

    /// Steps that `shard` has to do: the feedback shard stops at the last table that is read.
    pub fn end(&self, shard: ShardId) -> u64 {
        if self.feedback_shard() == Some(shard) {
            self.chapters().checked_sub(1).and_then(|last| self.feedback_step(last)).unwrap_or(0)
        } else {
            self.steps
        }
    }

    /// Whether `step` is next for a trainer that has done `done` steps of `shard`.
    pub fn can_train(&self, shard: ShardId, done: u64, step: u64) -> bool {
        step == done && step < self.end(shard)
    }

    /// Whether a trainer that has done `done` steps has just finished the branch of `step`, and may
    /// refresh it.
    pub fn can_refresh(&self, shard: ShardId, done: u64, step: u64) -> bool {
        self.is_refreshed(shard) && step < done && done == self.branch_end(step)
    }

    /// Whether `shard` emits its batches only after each chapter. The top layer emits none.
    pub fn is_refreshed(&self, shard: ShardId) -> bool {
        self.refreshed && self.layer(shard) + 1 < self.layers.len()
    }

    /// The layer a shard belongs to.
    pub fn layer(&self, shard: ShardId) -> usize {
        let mut end = 0;
        for (layer, plan) in self.layers.iter().enumerate() {
            end += plan.shards;
            if shard.0 < end {
                return layer;
            }
        }
        self.layers.len().saturating_sub(1)
    }

    /// Work of one step of `shard`, in thousands of multiply-accumulates.
    pub fn cost(&self, shard: ShardId) -> u64 {
        self.layers.get(self.layer(shard)).map_or(1, |layer| layer.step_cost.max(1))
    }

    /// The cost of each shard, bottom first.
    pub(crate) fn costs(&self) -> impl Iterator<Item = u64> {
        self.shards().map(|shard| self.cost(shard))
    }

    /// Work of one step of all shards, in thousands of multiply-accumulates.
    pub(crate) fn step_cost(&self) -> u64 {
        self.costs().sum()
    }

    pub(crate) fn shards_of(&self, layer: usize) -> impl ExactSizeIterator<Item = ShardId> + use<> {
        let first: u16 = self.layers.iter().take(layer).map(|plan| plan.shards).sum();
        let count = self.layers.get(layer).map_or(0, |plan| plan.shards);
        (first..first + count).map(ShardId)
    }

    /// The shards whose activation batches `shard` reads: all of the layer below, none at the bottom.
    pub fn inputs(&self, shard: ShardId) -> Vec<ShardId> {
        match self.layer(shard) {
            0 => Vec::new(),
            layer => self.shards_of(layer - 1).collect(),
        }
    }

    /// The shards that read `shard`'s activation batches: all of the layer above, none at the top.
    pub fn readers(&self, shard: ShardId) -> Vec<ShardId> {
        self.shards_of(self.layer(shard) + 1).collect()
    }

    /// Whether a checkpoint is due after `done` steps.
    pub fn is_boundary(&self, done: u64) -> bool {
        done == self.steps || self.boundary(self.chapter_of(done)) == done
    }

    /// The chapter that `step` is in, from 0.
    pub fn chapter_of(&self, step: u64) -> u64 {
        match self.first_chapter_steps {
            Some(first) if step < self.chapter_steps => {
                let doublings = (step / first.max(1)).checked_ilog2();
                doublings.map_or(0, |count| u64::from(count) + 1).min(self.extra_chapters())
            }
            _ => (step / self.chapter_steps.max(1)).saturating_add(self.extra_chapters()),
        }
    }

    /// The number of chapters that a short first one adds to the run.
    pub fn extra_chapters(&self) -> u64 {
        let ratio = self.first_chapter_steps.map(|first| self.chapter_steps / first.max(1));
        ratio.and_then(u64::checked_ilog2).map_or(0, u64::from)
    }

    /// The first step of `chapter`, if the run never ended.
    fn boundary(&self, chapter: u64) -> u64 {
        let extra = self.extra_chapters();
        match self.first_chapter_steps {
            Some(first) if (1..=extra).contains(&chapter) => first.max(1) << (chapter - 1),
            _ => chapter.saturating_sub(extra).saturating_mul(self.chapter_steps),
        }
    }

    /// The end of the chapter that `step` is in, in steps.
    pub fn chapter_end(&self, step: u64) -> u64 {
        self.chapter_start(self.chapter_of(step).saturating_add(1))
    }

    /// Number of chapters, including a partial last one.
    pub fn chapters(&self) -> u64 {
        self.steps.checked_sub(1).map_or(0, |last| self.chapter_of(last) + 1)
    }

    /// The chapter whose end is `done` steps.
    pub fn chapter_ending(&self, done: u64) -> u64 {
        self.chapter_of(done.saturating_sub(1))
    }

    /// The first step of a chapter; the end of the run for one beyond the last.
    pub fn chapter_start(&self, chapter: u64) -> u64 {
        self.boundary(chapter).min(self.steps)
    }

    /// The number of branches of `chapter`: at most one per step.
    pub fn branches_of(&self, chapter: u64) -> u16 {
        let steps = self.chapter_start(chapter + 1) - self.chapter_start(chapter);
        u64::from(self.branches).min(steps).max(1) as u16
    }

    /// The branches of `chapter`, as the tasks that peers lease.
    pub(crate) fn tasks_of(&self, chapter: u64) -> impl Iterator<Item = Task> + use<> {
        (0..self.branches_of(chapter)).map(move |branch| Task::Branch { chapter, branch })
    }

    /// The steps of a branch of `chapter`: consecutive parts, as equal as can be.
    pub fn branch_steps(&self, chapter: u64, branch: u16) -> Range<u64> {
        let start = self.chapter_start(chapter);
        let end = self.chapter_start(chapter + 1);
        let count = u128::from(self.branches_of(chapter));
        let steps = u128::from(end - start);
        let begin = |branch: u16| start + (steps * u128::from(branch).min(count) / count) as u64;
        begin(branch)..begin(branch.saturating_add(1))
    }

    /// The end of the branch that `step` is in, in steps.
    pub fn branch_end(&self, step: u64) -> u64 {
        let chapter = self.chapter_of(step);
        let mut ends =
            (0..self.branches_of(chapter)).map(|branch| self.branch_steps(chapter, branch).end);
        ends.find(|end| step < *end).unwrap_or(self.steps)
    }

    /// Whether a branch ends after `done` steps.
    pub fn ends_branch(&self, done: u64) -> bool {
        done > 0 && self.branch_end(done - 1) == done
    }

    /// The branch whose owner merges `shard` in `chapter`. It rotates to spread the work.
    pub fn merging_branch(&self, chapter: u64, shard: ShardId) -> u16 {
        let count = u64::from(self.branches_of(chapter));
        ((chapter % count + u64::from(shard.0)) % count) as u16
    }

    /// Whether peers own chapters, and not shards.
    pub fn is_by_chapter(&self) -> bool {
        self.placement.is_by_chapter()
    }

    /// Whether each peer trains on its own data, so that a cell's bytes depend on its trainer.
    pub fn is_private(&self) -> bool {
        self.placement == Placement::Federated
    }

    /// Provenance entries per chapter and shard.
    pub fn recorded_parts(&self) -> u64 {
        if self.records_branches() { u64::from(self.branches) } else { 1 }
    }

    /// Whether the provenance names the trainer of each branch.
    pub(crate) fn records_branches(&self) -> bool {
        self.merged && self.is_private()
    }

    /// Number of epochs, including a partial last one.
    pub fn epochs(&self) -> u64 {
        self.steps.div_ceil(self.epoch_steps)
    }

    /// The first chapter's end, in steps, at which `epoch` (from 1) is over in every shard.
    pub fn epoch_end(&self, epoch: u64) -> u64 {
        let steps = epoch.saturating_mul(self.epoch_steps).min(self.steps);
        steps.div_ceil(self.chapter_steps).saturating_mul(self.chapter_steps).min(self.steps)
    }

    /// The epochs that are over in every shard exactly at `step`: at most two, because a chapter is
    /// no longer than an epoch.
    pub fn epochs_ending(&self, step: u64) -> impl Iterator<Item = u64> + '_ {
        let epoch = step / self.epoch_steps;
        (epoch..=epoch + 1).filter(move |&epoch| {
            (1..=self.epochs()).contains(&epoch) && self.epoch_end(epoch) == step
        })
    }
}

#[cfg(test)]
impl RunPlan {
    /// A plan for tests: layers with these numbers of shards, all shards alike, and one epoch.
    pub(crate) fn example(shards: &[u16], steps: u64, chapter_steps: u64) -> Self {
        let layers = shards.iter().map(|&shards| LayerPlan { shards, step_cost: 10 }).collect();
        Self {
            run: Hash([0; 32]),
            layers,
            steps,
            epoch_steps: steps,
            chapter_steps,
            first_chapter_steps: None,
            extra_lag: 0,
            branches: 1,
            merged: false,
            placement: Placement::SingleLayer,
            feedback: false,
            refreshed: false,
            most_bytes: 1 << 20,
        }
    }
}

#[cfg(test)]
mod tests;
