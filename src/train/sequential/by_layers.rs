//! A chapter, trained again branch by branch and layer by layer to verify a peer. Only one shard is decoded at a time.
//!
//! No layer depends on a higher one, so the bytes equal those from training all layers in step.

use std::ops::Range;

use parking_lot::MutexGuard;

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash};

use crate::{
    ff::{
        Buffers, Change, LayerInput, NetworkSpec, Shard, ShardState, Workers, decode_all, encode,
    },
    spec::checkpoint::{self, Cell, encode_change},
    train::schedule::Schedule,
};

/// The encoded outputs of a layer, by step of the branch and by shard.
type Outputs = Vec<Vec<Vec<u8>>>;

/// A chapter to train again. Above the first layer it needs online activations, and it never supports adaptive negatives.
pub(crate) struct ByLayers<'a> {
    pub(crate) schedule: Schedule,
    pub(crate) chapter: u64,
    /// The checkpoints at the chapter's start, by shard; none for the first chapter.
    pub(crate) starts: &'a [(Checkpoint, Bytes)],
    /// Branches that are not trained again, with their changes by shard.
    pub(crate) known: &'a [(u16, Vec<Bytes>)],
    pub(crate) workers: &'a dyn Workers,
    /// Lends scratch memory for one step.
    pub(crate) buffers: &'a dyn Fn() -> MutexGuard<'a, Buffers>,
    pub(crate) proceed: &'a dyn Fn() -> bool,
}

/// What a branch has made.
struct Branch {
    /// The encoded change of each shard.
    changes: Vec<Bytes>,
    /// The step at which it ends.
    end: u64,
}

/// What a layer reads and writes.
#[derive(Default)]
struct Flow {
    below: Outputs,
    /// The layer's outputs; empty if no layer reads them.
    made: Outputs,
}

impl ByLayers<'_> {
    /// Trains the lowest layers. Returns their checkpoints and the hashes of their changes by branch and shard, or
    /// nothing if a start is unreadable, numbers overflow or `proceed` returns false.
    pub(crate) fn train(mut self, layers: usize) -> Option<(Vec<Bytes>, Vec<Hash>)> {
        let spec = &self.schedule.network().clone();
        let plan = self.schedule.run_plan();
        if !spec.is_merged() {
            return Some((self.branch(spec, layers, self.steps())?, Vec::new()));
        }

        let mut branches = Vec::new();
        let count = plan.branches_of(self.chapter);
        for number in 0..count {
            let steps = plan.branch_steps(self.chapter, number);
            let changes = match self.known.iter().find(|(known, _)| *known == number) {
                Some((_, changes)) => changes.clone(),
                None => self.branch(spec, layers, steps.clone())?,
            };
            branches.push(Branch { changes, end: steps.end });
        }

        let mut ends = Vec::new();
        for (at, shard) in
            spec.shards().into_iter().take(layers * spec.shards_per_layer).enumerate()
        {
            if !(self.proceed)() {
                return None;
            }
            let changes =
                branches.iter().map(|branch| Some((&branch.changes.get(at)?[..], branch.end)));
            let changes: Vec<_> = changes.collect::<Option<_>>()?;
            let cell = Cell { spec, shard, steps: self.steps() };
            let mean = if count > 1 { Some(cell.mean(&changes).ok()?) } else { None };
            let start = self.starts.get(at).map(|(_, bytes)| bytes.clone());
            let start = start.unwrap_or_else(|| self.schedule.first_checkpoint(shard));
            let (first_change, _) = changes[0];
            let end = cell.apply(&start, mean.as_deref().unwrap_or(first_change), count).ok()?;
            ends.push(Bytes::from(end));
        }
        let changes = branches.iter().flat_map(|branch| &branch.changes);
        Some((ends, changes.map(|change| Hash::of(change)).collect()))
    }

    /// Trains the lowest layers in one branch of a run that merges. Returns the hashes of their changes, by shard.
    pub(crate) fn train_branch(mut self, layers: usize, number: u16) -> Option<Vec<Hash>> {
        let spec = &self.schedule.network().clone();
        let steps = self.schedule.run_plan().branch_steps(self.chapter, number);
        let changes = self.branch(spec, layers, steps)?;
        Some(changes.iter().map(|change| Hash::of(change)).collect())
    }

    fn steps(&self) -> Range<u64> {
        let plan = self.schedule.run_plan();
        plan.chapter_start(self.chapter)..plan.chapter_start(self.chapter + 1)
    }

    fn start(&self, spec: &NetworkSpec, shard: Shard) -> Option<ShardState> {
        if self.chapter == 0 && self.starts.is_empty() {
            return Some(self.schedule.first_state(shard));
        }
        let (_, bytes) = self.starts.get(shard.layer * spec.shards_per_layer + shard.index)?;
        checkpoint::decode(bytes, spec, shard, self.steps().start).ok()
    }

    /// The change of each shard over these steps, or its checkpoint if the run does not merge.
    fn branch(
        &mut self,
        spec: &NetworkSpec,
        layers: usize,
        steps: Range<u64>,
    ) -> Option<Vec<Bytes>> {
        self.schedule.prioritize(steps.clone());
        let mut results = Vec::new();
        let mut flow = Flow::default();
        for layer in 0..layers {
            let read = if layer + 1 < layers { steps.clone().count() } else { 0 };
            flow = Flow { below: flow.made, made: vec![Vec::new(); read] };
            for shard in (0..spec.shards_per_layer).map(|index| Shard { layer, index }) {
                if !(self.proceed)() {
                    return None;
                }
                let state = self.start(spec, shard)?;
                let start = spec.is_merged().then(|| state.copy_weights());
                let end = self.trained(spec, (shard, state), steps.clone(), &mut flow)?;
                results.push(Bytes::from(match start {
                    Some(start) => {
                        let change = Change::between(spec, shard, &start, end);
                        encode_change(&change, spec, shard, steps.end, self.steps().end)
                    }
                    None => checkpoint::encode(&end, spec, shard),
                }));
            }
        }
        Some(results)
    }

    /// The shard after these steps.
    fn trained(
        &mut self,
        spec: &NetworkSpec,
        (shard, mut state): (Shard, ShardState),
        steps: Range<u64>,
        Flow { below, made }: &mut Flow,
    ) -> Option<ShardState> {
        state.step = steps.start;
        for (at, step) in steps.enumerate() {
            if !(self.proceed)() {
                return None;
            }

            let buffers = &mut (self.buffers)();
            let (outputs, report) = if shard.layer == 0 {
                let input = self.schedule.batch(step, None, Default::default());
                state.learn(spec, shard, &LayerInput::from_batch(&input), buffers, self.workers)
            } else {
                let lower = Shard { layer: shard.layer - 1, index: 0 };
                let input = decode_all(below.get(at)?, spec, lower, None).ok()?;
                state.learn(
                    spec,
                    shard,
                    &LayerInput::from_outputs(&input, &self.schedule.classes(step))
                        .with_outputs(&self.schedule.outputs(step)),
                    buffers,
                    self.workers,
                )
            };

            if report.fault.or(self.schedule.fault()).is_some() {
                return None;
            }
            if let Some(made) = made.get_mut(at) {
                made.push(encode(&outputs, spec, shard));
            }
            buffers.give(outputs.states);
        }
        state.fault().is_none().then_some(state)
    }
}
