//! The ground truth of a simulated run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::Range;

use crate::sim::mathematics::reference::Reference;
use crate::sim::scenario::Scenario;
use crate::{
    Change, Checkpoint, Config, Hash, Input, MAX_CHECKPOINTS_PER_SHARD, MAX_FETCHES, NodeId, Parts,
    RunPlan, Score, Seal, ShardId, Unkeyed,
};

#[derive(Debug)]
pub(crate) struct Facts {
    pub(crate) plan: RunPlan,
    /// The sequential run; `None` where each machine has data of its own.
    pub(crate) reference: Option<Reference>,
    /// The record of what was made, where each machine has data of its own.
    pub(crate) made: Option<Made>,
    /// Blobs that one node may hold at once.
    pub(crate) max_blobs: usize,
    pub(crate) liars: BTreeSet<NodeId>,
    /// The nodes that some node has called faulty.
    pub(crate) named: BTreeSet<NodeId>,
    /// The nodes that have ended a branch of a shard with this step.
    pub(crate) makers: BTreeMap<(ShardId, u64), BTreeSet<NodeId>>,
    /// The liars' blobs that match their hash but are invalid.
    pub(crate) junk: BTreeSet<Hash>,
    /// Whether false intermediate results are left for checks to find.
    pub(crate) is_lax: bool,
}

impl Facts {
    /// A forecast is not checked, so it gets no reference run.
    pub(crate) fn of(scenario: &Scenario) -> Self {
        let plan = scenario.plan.clone();
        let is_checked = scenario.costs.is_none();
        let is_shared = scenario.private.is_empty();
        Self {
            reference: (is_checked && is_shared)
                .then(|| Reference::of(&plan, &*scenario.mathematics)),
            made: (is_checked && !is_shared).then(Made::default),
            max_blobs: if is_checked { max_blobs(&plan, &scenario.config) } else { usize::MAX },
            liars: BTreeSet::new(),
            named: BTreeSet::new(),
            makers: BTreeMap::new(),
            junk: BTreeSet::new(),
            is_lax: scenario.has_cheats(),
            plan,
        }
    }

    /// Whether a node makes well-formed false chapters.
    pub(crate) fn cheats(&self, node: NodeId) -> bool {
        self.is_lax && self.liars.contains(&node)
    }

    /// Whether these are the last checkpoints of the sequential run, where there is one.
    pub(crate) fn is_model(&self, found: &[Hash]) -> bool {
        self.reference.as_ref().is_none_or(|run| run.finals() == found)
    }

    /// Whether `found` equals what the sequential run has, where there is one.
    pub(crate) fn is<T: PartialEq>(
        &self,
        found: &T,
        right: impl FnOnce(&Reference) -> Option<T>,
    ) -> bool {
        self.is_lax || self.reference.as_ref().is_none_or(|run| right(run).as_ref() == Some(found))
    }

    pub(crate) fn checkpoint(&self, found: &Checkpoint) -> Result<(), String> {
        let what = (found.blob, found.loss_micro);
        let is_right = self.is(&what, |run| run.checkpoint(found.shard, found.step));
        ensure_right(is_right || self.junk.contains(&found.blob.hash), found)?;
        ensure(self.plan.is_boundary(found.step), || format!("{found:?} is no chapter's end"))
    }

    pub(crate) fn change(&self, found: &Change) -> Result<(), String> {
        let Change { shard, chapter, branch, blob, loss_micro, .. } = *found;
        let is_right = self.junk.contains(&blob.hash)
            || self.is(&(blob, loss_micro), |run| run.change((chapter, shard, branch), &self.plan));
        ensure_right(is_right, found)
    }

    /// Checks that a model which is given out is the right one, and that its seal holds and accounts for all its work.
    pub(crate) fn seal(&self, model: &[Hash], seal: Option<Seal>) -> Result<(), String> {
        let seal = seal.filter(|seal| seal.holds(&self.plan, model, &Unkeyed));
        let seal = seal.ok_or("it gives out a model without a seal that holds")?;
        ensure(self.is_model(model), || "it gives out a wrong model".to_owned())?;
        if !self.liars.is_empty() {
            return Ok(());
        }

        let tally = &seal.ledger.tally;
        ensure(tally.inherited == 0, || "a checkpoint was stored before its ledger".to_owned())?;
        for (&(shard, step), makers) in &self.makers {
            let chapter = self.plan.chapter_of(step);
            let mut accounts = makers.iter().filter_map(|maker| tally.account(*maker));
            let is_covered = self.plan.feedback_shard() == Some(shard)
                || accounts.any(|it| (it.first.chapter..=it.last.chapter).contains(&chapter));
            ensure(is_covered, || format!("shard {shard} step {step} is in no account"))?;
        }
        Ok(())
    }

    /// Checks that these are the changes of the chapters of these steps, or junk.
    pub(crate) fn parts(
        &self,
        shard: ShardId,
        steps: Range<u64>,
        parts: &Parts,
    ) -> Result<(), String> {
        let first = self.plan.chapter_of(steps.start);
        let right = |chapter, branch| {
            let run = self.reference.as_ref()?;
            run.change((chapter, shard, branch), &self.plan).map(|(blob, _)| blob.hash)
        };
        let found = parts.hashes();
        let expected: Vec<Option<Hash>> = match parts {
            Parts::Branches(_) => {
                (0..self.plan.branches_of(first)).map(|branch| right(first, Some(branch))).collect()
            }
            Parts::Means(_) => (first..=self.plan.chapter_ending(steps.end))
                .map(|chapter| right(chapter, None))
                .collect(),
        };
        let fits = found.len() == expected.len()
            && found.iter().zip(&expected).all(|(found, right)| {
                self.is_lax
                    || self.junk.contains(found)
                    || right.is_none_or(|right| right == *found)
            });
        ensure(fits, || format!("shard {shard}: wrong changes are merged"))
    }

    pub(crate) fn score(&self, found: &Score) -> Result<(), String> {
        ensure_right(self.is(found, |run| run.score(found.epoch)), found)
    }

    /// Checks that it is the batch that the sequential run has, or junk, which only a trainer can tell.
    pub(crate) fn batch(&self, shard: ShardId, step: u64, found: Hash) -> Result<(), String> {
        let is_right = self.junk.contains(&found)
            || self.is(&found, |run| run.batch(shard, step).map(|blob| blob.hash));
        ensure(is_right, || format!("shard {shard} step {step}: a wrong batch"))
    }

    /// Checks that it is the state of `shard` after `step` steps, or junk.
    pub(crate) fn state(&self, shard: ShardId, step: u64, found: Hash) -> Result<(), String> {
        let is_right = self.junk.contains(&found)
            || self.is(&found, |run| run.checkpoint(shard, step).map(|(blob, _)| blob.hash));
        ensure(is_right, || format!("shard {shard} step {step}: a wrong checkpoint"))
    }
}

/// Shorter chapters make checkpoints faster than replicas are reported, so only the run's length bounds them.
const SHORT_CHAPTER: u64 = 3;

/// The least time that a step of a drawn plan takes, ms.
const LEAST_STEP_MS: u64 = 5;

/// The most blobs that a node may hold: per shard, a window and three chapters of inputs and outputs,
/// and the checkpoints that pile up until a lost replica is noticed; plus the fetches in flight.
fn max_blobs(plan: &RunPlan, config: &Config) -> usize {
    let least = if plan.refreshed { 2 * plan.chapter_steps } else { 0 };
    let batches = 2 * (config.window.max(least) + 3 * plan.chapter_steps) as usize;
    let chapters = if plan.chapter_steps < SHORT_CHAPTER {
        plan.chapters()
    } else {
        config.silent_ms / (plan.chapter_steps * LEAST_STEP_MS)
    };
    // Each chapter that is not over in all shards has its changes, and their mean.
    let open = plan.chapters().min(plan.shard_count() as u64 + 1 + chapters) as usize;
    let means = plan.layers.len() + 2 + usize::from(plan.extra_lag);
    let changes = if plan.merged { open * (usize::from(plan.branches) + 1) + means } else { 0 };
    let checkpoints = (chapters as usize).max(MAX_CHECKPOINTS_PER_SHARD);
    plan.shard_count() * (batches + checkpoints + changes) + MAX_FETCHES
}

/// Checks that a rule holds; the error is the rule in words.
pub(crate) fn ensure(holds: bool, rule: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(rule()) }
}

/// The record of a federated run: batches, which must stay on their machine, and rival checkpoints.
#[derive(Debug, Default)]
pub(crate) struct Made {
    batches: BTreeSet<Hash>,
    checkpoints: BTreeMap<(ShardId, u64), Hash>,
    /// Checkpoints that differ from the first one of their cell.
    pub(crate) rivals: u64,
}

impl Made {
    pub(crate) fn note(&mut self, answer: &Input) {
        if let Input::Refreshed { batch, .. } = answer {
            self.batches.insert(batch.hash);
        } else if let &Input::Trained { shard, step, batch, checkpoint, .. } = answer {
            self.batches.extend(batch.map(|blob| blob.hash));
            let Some((blob, _)) = checkpoint else { return };
            let first = *self.checkpoints.entry((shard, step)).or_insert(blob.hash);
            self.rivals += u64::from(first != blob.hash);
        }
    }

    pub(crate) fn is_batch(&self, hash: &Hash) -> bool {
        self.batches.contains(hash)
    }
}

fn ensure_right(is_right: bool, found: impl Debug) -> Result<(), String> {
    ensure(is_right, || format!("{found:?} is not what the sequential run has"))
}
