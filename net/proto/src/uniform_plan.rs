//! [`Plan`], the plan of a run whose chapters are all alike. The decisions use only [`RunPlan`].

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{Config, Hash, LayerPlan, NodeId, Placement, Role, RunPlan, ShardId, State, Time};

impl State {
    /// A peer that has just started, at `now`. [`State::with_plan`] takes any run.
    pub fn new(me: NodeId, role: Role, plan: Plan, config: Config, now: Time) -> Self {
        Self::with_plan(me, role, plan.into(), config, now)
    }
}

/// A run without short chapters and without extra lag. [`RunPlan`] describes any run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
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
    /// Parts of a chapter, at least 1, that are trained from the same state and averaged.
    pub branches: u16,
    /// Whether a chapter's checkpoint is merged from its branches' changes. Needs owners of chapters.
    pub merged: bool,
    /// The rule that assigns cells to peers.
    pub placement: Placement,
    /// Whether the topmost layer is a pseudo-layer of one shard, the *feedback shard*: it reads like
    /// any shard, is no part of the model, and its checkpoints are tables that the lowest shards read.
    pub feedback: bool,
    /// Whether a shard emits its batches only after each chapter, recomputed with the final weights.
    pub refreshed: bool,
    /// The largest possible blob of the run, bytes. Larger offers are ignored.
    pub most_bytes: u64,
}

impl From<Plan> for RunPlan {
    fn from(plan: Plan) -> Self {
        let Plan {
            run,
            layers,
            steps,
            epoch_steps,
            chapter_steps,
            branches,
            merged,
            placement,
            feedback,
            refreshed,
            most_bytes,
        } = plan;
        Self {
            run,
            layers,
            steps,
            epoch_steps,
            chapter_steps,
            branches,
            merged,
            placement,
            feedback,
            refreshed,
            most_bytes,
            first_chapter_steps: None,
            extra_lag: 0,
        }
    }
}

impl RunPlan {
    /// This run as a [`Plan`], which has no short chapters and no extra lag.
    pub fn uniform(&self) -> Plan {
        let Self {
            run,
            layers,
            steps,
            epoch_steps,
            chapter_steps,
            branches,
            merged,
            placement,
            feedback,
            refreshed,
            most_bytes,
            ..
        } = self.clone();
        Plan {
            run,
            layers,
            steps,
            epoch_steps,
            chapter_steps,
            branches,
            merged,
            placement,
            feedback,
            refreshed,
            most_bytes,
        }
    }
}

macro_rules! delegate {
    ($($name:ident($($parameter:ident: $type:ty),*) -> $result:ty;)*) => {$(
        #[doc = concat!("See [`RunPlan::", stringify!($name), "`].")]
        pub fn $name(&self, $($parameter: $type),*) -> $result {
            RunPlan::from(self.clone()).$name($($parameter),*)
        }
    )*};
}

impl Plan {
    delegate! {
        shard_count() -> usize;
        has(shard: ShardId) -> bool;
        has_checkpoint(shard: ShardId, step: u64) -> bool;
        shards() -> impl DoubleEndedIterator<Item = ShardId> + use<>;
        model_shards() -> impl DoubleEndedIterator<Item = ShardId> + use<>;
        feedback_shard() -> Option<ShardId>;
        merges(shard: ShardId) -> bool;
        feedback_step(chapter: u64) -> Option<u64>;
        table_of(shard: ShardId, step: u64) -> Option<u64>;
        end(shard: ShardId) -> u64;
        can_train(shard: ShardId, done: u64, step: u64) -> bool;
        can_refresh(shard: ShardId, done: u64, step: u64) -> bool;
        is_refreshed(shard: ShardId) -> bool;
        layer(shard: ShardId) -> usize;
        cost(shard: ShardId) -> u64;
        inputs(shard: ShardId) -> Vec<ShardId>;
        readers(shard: ShardId) -> Vec<ShardId>;
        is_boundary(done: u64) -> bool;
        chapter_of(step: u64) -> u64;
        chapter_end(step: u64) -> u64;
        chapters() -> u64;
        chapter_ending(done: u64) -> u64;
        chapter_start(chapter: u64) -> u64;
        branches_of(chapter: u64) -> u16;
        branch_steps(chapter: u64, branch: u16) -> Range<u64>;
        branch_end(step: u64) -> u64;
        ends_branch(done: u64) -> bool;
        merging_branch(chapter: u64, shard: ShardId) -> u16;
        is_by_chapter() -> bool;
        is_private() -> bool;
        recorded_parts() -> u64;
        epochs() -> u64;
        epoch_end(epoch: u64) -> u64;
        score_part(epoch: u64) -> Option<u64>;
    }

    /// See [`RunPlan::tables_from`].
    pub fn tables_from(&self, step: u64) -> impl Iterator<Item = u64> + '_ {
        let plan = RunPlan::from(self.clone());
        plan.chapters_from(step).filter_map(move |chapter| plan.feedback_step(chapter))
    }

    /// See [`RunPlan::epochs_ending`].
    pub fn epochs_ending(&self, step: u64) -> impl Iterator<Item = u64> + '_ {
        Vec::from_iter(RunPlan::from(self.clone()).epochs_ending(step)).into_iter()
    }
}
