//! The real mathematics in the cells of a simulated run.
//!
//! Rule: a step is a pure function from bytes to bytes.

use std::{cell::RefCell, collections::BTreeMap};

use ffp2p::{
    ff::{
        Activations, Batch, Buffers, Change, Delta, Inline, LayerInput, Mean, NetworkSpec, Shard,
        ShardState, concat, decode, encode,
    },
    spec::{Run, checkpoint},
    train::schedule::Schedule,
};
use ffp2p_proto::{RunPlan, ShardId, sim::Mathematics};

/// The real training, a step at a time, from canonical bytes to canonical bytes.
#[derive(Debug)]
pub(crate) struct Real {
    schedule: RefCell<Schedule>,
    spec: NetworkSpec,
    plan: RunPlan,
    by_id: Vec<Shard>,
    /// The input of the first layer in each step with each table, once drawn.
    inputs: RefCell<BTreeMap<(u64, Vec<u8>), Batch>>,
}

impl Real {
    pub(crate) fn new(run: &Run) -> Self {
        let schedule = Schedule::new(run, 1).unwrap();
        let spec = schedule.network().clone();
        let plan = schedule.run_plan();
        let by_id = spec.shards().into_iter().chain(spec.feedback_shard()).collect();
        Self { schedule: RefCell::new(schedule), spec, plan, by_id, inputs: RefCell::default() }
    }

    fn images(&self, step: u64, feedback: Option<&[u8]>) -> Batch {
        let mut schedule = self.schedule.borrow_mut();
        let samples = schedule.samples();
        let draw = || {
            let of = self.plan.table_of(ShardId(0), step).unwrap_or_default();
            let read = |bytes| checkpoint::decode_table(bytes, &self.spec, samples, of).unwrap();
            schedule.batch(step, feedback.map(read).as_ref(), ndarray::Array2::default((0, 0)))
        };
        let key = (step, feedback.unwrap_or_default().to_vec());
        self.inputs.borrow_mut().entry(key).or_insert_with(draw).clone()
    }

    fn below(&self, shard: Shard, inputs: &[&[u8]]) -> Activations {
        let below = Shard { layer: shard.layer - 1, index: 0 };
        let read = |bytes: &&[u8]| decode(bytes, &self.spec, below).unwrap();
        concat(&inputs.iter().map(read).collect::<Vec<Activations>>())
    }

    /// The spec by whose rules states within a branch are encoded: nothing of them is rounded.
    fn exact(&self) -> NetworkSpec {
        NetworkSpec { delta: Delta::F32, ..self.spec.clone() }
    }

    /// The state at a chapter's start, or within a branch.
    fn state(&self, shard: Shard, step: u64, bytes: &[u8]) -> ShardState {
        checkpoint::decode(bytes, &self.spec, shard, step)
            .or_else(|_| checkpoint::decode(bytes, &self.exact(), shard, step))
            .unwrap()
    }

    fn is_feedback(&self, shard: Shard) -> bool {
        self.spec.feedback_shard() == Some(shard)
    }
}

impl Mathematics for Real {
    fn initial(&self, id: ShardId) -> Vec<u8> {
        let shard = self.by_id[usize::from(id.0)];
        if self.is_feedback(shard) {
            return checkpoint::encode_table(&self.schedule.borrow().first_table(), &self.spec);
        }
        checkpoint::encode(&ShardState::init(&self.spec, shard), &self.spec, shard)
    }

    fn train(
        &self,
        id: ShardId,
        step: u64,
        state: &[u8],
        inputs: &[&[u8]],
        feedback: Option<&[u8]>,
    ) -> (Vec<u8>, Vec<u8>) {
        let spec = &self.spec;
        let shard = self.by_id[usize::from(id.0)];
        if self.is_feedback(shard) {
            let mut schedule = self.schedule.borrow_mut();
            let mut table =
                checkpoint::decode_table(state, spec, schedule.samples(), step).unwrap();
            schedule.draw_wrong_labels(&mut table, &self.below(shard, inputs).logits).unwrap();
            return (checkpoint::encode_table(&table, spec), vec![0]);
        }
        let mut state = self.state(shard, step, state);
        let buffers = &mut Buffers::default();
        let (handed_on, _) = if shard.layer == 0 {
            state.learn(
                spec,
                shard,
                &LayerInput::from_batch(&self.images(step, feedback)),
                buffers,
                &Inline,
            )
        } else {
            let labels = self.schedule.borrow_mut().classes(step);
            state.learn(
                spec,
                shard,
                &LayerInput::from_outputs(&self.below(shard, inputs), &labels),
                buffers,
                &Inline,
            )
        };
        (checkpoint::encode(&state, &self.exact(), shard), encode(&handed_on, spec, shard))
    }

    fn refresh(
        &self,
        id: ShardId,
        step: u64,
        state: &[u8],
        inputs: &[&[u8]],
        feedback: Option<&[u8]>,
    ) -> Vec<u8> {
        let spec = &self.spec;
        let shard = self.by_id[usize::from(id.0)];
        let mut state = self.state(shard, self.plan.branch_end(step), state);
        let buffers = &mut Buffers::default();
        let handed_on = if shard.layer == 0 {
            state.outputs(
                spec,
                shard,
                step,
                &LayerInput::from_batch(&self.images(step, feedback)),
                buffers,
                &Inline,
            )
        } else {
            state.outputs(
                spec,
                shard,
                step,
                &LayerInput::from_outputs(&self.below(shard, inputs), &[]),
                buffers,
                &Inline,
            )
        };
        encode(&handed_on, spec, shard)
    }

    fn begin(&self, id: ShardId, step: u64, start: &[u8]) -> Vec<u8> {
        let shard = self.by_id[usize::from(id.0)];
        let from = self.plan.chapter_start(self.plan.chapter_of(step));
        let state = ShardState { step, ..self.state(shard, from, start) };
        checkpoint::encode(&state, &self.exact(), shard)
    }

    fn change(&self, id: ShardId, start: &[u8], end: &[u8]) -> Vec<u8> {
        let spec = &self.spec;
        let shard = self.by_id[usize::from(id.0)];
        let ends = (1..=spec.steps).filter(|step| self.plan.ends_branch(*step));
        let mut ends =
            ends.filter(|step| checkpoint::decode(end, &self.exact(), shard, *step).is_ok());
        let step = ends.next().unwrap();
        let chapter = self.plan.chapter_of(step - 1);
        let start = self.state(shard, self.plan.chapter_start(chapter), start);
        let change = Change::between(spec, shard, &start, self.state(shard, step, end));
        checkpoint::encode_change(&change, spec, shard, step, self.plan.chapter_start(chapter + 1))
    }

    fn merge(
        &self,
        id: ShardId,
        step: u64,
        start: &[u8],
        changes: &[&[u8]],
    ) -> Result<(Vec<u8>, Vec<u8>), usize> {
        let spec = &self.spec;
        let shard = self.by_id[usize::from(id.0)];
        let chapter = self.plan.chapter_ending(step);
        let from = self.plan.chapter_start(chapter);
        let end = |branch: usize| match changes.len() {
            1 => step,
            _ => self.plan.branch_steps(chapter, branch as u16).end,
        };
        let read = |(branch, bytes): (usize, &&[u8])| {
            checkpoint::decode_change(bytes, spec, shard, end(branch), step).map_err(|_| branch)
        };
        let read: Vec<Change> = changes.iter().enumerate().map(read).collect::<Result<_, _>>()?;
        let mut read = read.into_iter();
        let mut mean = Mean::of(read.next().unwrap());
        read.for_each(|change| mean.add(&change));
        let mean = mean.finish(spec);
        let bytes = checkpoint::encode_change(&mean, spec, shard, step, step);
        let start = self.state(shard, from, start);
        let state = mean.applied(spec, &start, from..step, self.plan.branches_of(chapter));
        Ok((checkpoint::encode(&state, spec, shard), bytes))
    }

    fn is_batch(&self, bytes: &[u8]) -> bool {
        self.by_id
            .iter()
            .any(|shard| !self.is_feedback(*shard) && decode(bytes, &self.spec, *shard).is_ok())
    }

    fn is_state(&self, id: ShardId, step: u64, state: &[u8]) -> bool {
        let shard = self.by_id[usize::from(id.0)];
        if self.is_feedback(shard) {
            let samples = self.schedule.borrow().samples();
            return checkpoint::decode_table(state, &self.spec, samples, step).is_ok();
        }
        checkpoint::decode(state, &self.spec, shard, step).is_ok()
    }
}
