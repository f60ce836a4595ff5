//! A chapter, trained again layer by layer to verify a peer. Only one shard is in memory at a time.
//!
//! No layer depends on a higher one, so the bytes equal those from training all layers in step.

use std::ops::Range;

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash};

use crate::{
    checkpoint::{self, encode_change},
    ff::{Buffers, Change, Mean, NetworkSpec, Shard, ShardState, Workers, decode_all, encode},
    schedule::Schedule,
};

/// The encoded outputs of a layer, by step of the chapter and by shard.
type Outputs = Vec<Vec<Vec<u8>>>;

/// Above the first layer it needs online activations. It never supports adaptive negatives.
pub(crate) struct ByLayers<'a> {
    pub(crate) schedule: Schedule,
    pub(crate) chapter: u64,
    /// The checkpoints at the chapter's start, by shard; none for the first chapter.
    pub(crate) starts: &'a [(Checkpoint, Bytes)],
    pub(crate) workers: &'a dyn Workers,
    pub(crate) proceed: &'a dyn Fn() -> bool,
}

/// What a layer reads and writes.
#[derive(Default)]
struct Flow {
    below: Outputs,
    /// Empty if no layer reads them.
    made: Outputs,
    buffers: Buffers,
}

impl ByLayers<'_> {
    /// Trains the lowest layers. Returns their checkpoints and the hashes of their changes by branch and shard, or
    /// nothing if a start is unreadable, numbers overflow or `proceed` returns false.
    pub(crate) fn train(mut self, layers: usize) -> Option<(Vec<Vec<u8>>, Vec<Hash>)> {
        let spec = &self.schedule.network().clone();
        let (mut ends, mut changes, mut flow) = (Vec::new(), Vec::new(), Flow::default());
        for layer in 0..layers {
            let steps = if layer + 1 < layers { self.steps().count() } else { 0 };
            flow = Flow { below: flow.made, made: vec![Vec::new(); steps], ..Flow::default() };
            for index in 0..spec.shards_per_layer {
                let (shard, mut hashes) = (Shard { layer, index }, Vec::new());
                let end = self.shard(spec, shard, &mut flow, &mut hashes)?;
                ends.push(end.fault().is_none().then(|| checkpoint::encode(&end, spec, shard))?);
                changes.extend(hashes.into_iter().enumerate());
            }
        }
        changes.sort_by_key(|(branch, _)| *branch);
        Some((ends, changes.into_iter().map(|(_, hash)| hash).collect()))
    }

    fn steps(&self) -> Range<u64> {
        let plan = self.schedule.plan();
        plan.chapter_start(self.chapter)..plan.chapter_start(self.chapter + 1)
    }

    fn start(&self, spec: &NetworkSpec, shard: Shard) -> Option<ShardState> {
        if self.chapter == 0 && self.starts.is_empty() {
            return Some(self.schedule.first_state(shard));
        }
        let (_, bytes) = self.starts.get(shard.layer * spec.shards_per_layer + shard.index)?;
        checkpoint::decode(bytes, spec, shard, self.steps().start).ok()
    }

    /// The shard at the chapter's end.
    fn shard(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        flow: &mut Flow,
        hashes: &mut Vec<Hash>,
    ) -> Option<ShardState> {
        let (plan, steps) = (self.schedule.plan(), self.steps());
        if !spec.is_merged() {
            return self.trained(spec, shard, steps, flow);
        }
        let (start, branches) =
            (self.start(spec, shard)?.copy_weights(), plan.branches_of(self.chapter));
        let mut mean: Option<Mean> = None;
        for branch in 0..branches {
            let part = plan.branch_steps(self.chapter, branch);
            let end = self.trained(spec, shard, part.clone(), flow)?;
            let change = Change::between(spec, shard, &start, end);
            hashes.push(Hash::of(&encode_change(&change, spec, shard, part.end, steps.end)));
            match &mut mean {
                Some(mean) => mean.add(&change),
                None => mean = Some(Mean::of(change)),
            }
        }
        Some(mean?.finish(spec).applied(spec, &start, steps, branches))
    }

    /// The shard after these steps from the chapter's start.
    fn trained(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        steps: Range<u64>,
        Flow { below, made, buffers }: &mut Flow,
    ) -> Option<ShardState> {
        let mut state = ShardState { step: steps.start, ..self.start(spec, shard)? };
        let first = self.steps().start;
        for step in steps {
            (self.proceed)().then_some(())?;
            let at = (step - first) as usize;
            let (outputs, report) = if shard.layer == 0 {
                let input = self.schedule.first_input(step, None, Default::default());
                state.train_first(spec, shard, &input, buffers, self.workers)
            } else {
                let lower = Shard { layer: shard.layer - 1, index: 0 };
                let input = decode_all(below.get(at)?, spec, lower, None).ok()?;
                state.train(spec, shard, &input, &self.schedule.labels(step), buffers, self.workers)
            };
            report.fault.or(self.schedule.fault()).is_none().then_some(())?;
            if let Some(made) = made.get_mut(at) {
                made.push(encode(&outputs, spec, shard));
            }
            buffers.give(outputs.states);
        }
        state.fault().is_none().then_some(state)
    }
}
