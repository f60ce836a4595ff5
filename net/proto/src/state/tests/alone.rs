//! A lone peer whose store and trainer work except for one fault.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::super::State;
use crate::fake::shell::{done, reads_of, undone};
use crate::testing::{ME, blamed};
use crate::{Config, Hash, Input, Merge, Message, Output, Role, RunPlan, ShardId, Time};

/// A fault that happens once.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Nothing,
    /// The read of this number, from 1, finds that its blob is lost.
    Lost(usize),
    /// The trainer refuses an input of the first such job.
    Refused(fn(&Output) -> bool),
}

#[derive(Debug)]
pub(super) struct Alone {
    plan: RunPlan,
    pub(super) state: State,
    store: BTreeSet<Hash>,
    /// The checkpoints that were to be kept.
    kept: BTreeSet<Hash>,
    /// Load and steps done of each shard in the trainer.
    shards: BTreeMap<ShardId, (u64, u64)>,
    fault: Fault,
    lost: Option<Hash>,
    pub(super) reads: usize,
    /// The requests made of the trainer, in order.
    pub(super) asked: Vec<Output>,
    pub(super) trained: usize,
}

impl Alone {
    pub(super) fn new(plan: &RunPlan, fault: Fault) -> Self {
        let state = State::with_plan(ME, Role::Worker, plan.clone(), Config::default(), Time(0));
        let store = BTreeSet::new();
        let shards = BTreeMap::new();
        let asked = Vec::new();
        let plan = plan.clone();
        let lost = None;
        let reads = 0;
        let trained = 0;
        let kept = BTreeSet::new();
        Self { plan, state, store, kept, shards, fault, lost, reads, asked, trained }
    }

    /// Runs to the end; panics if a rule is broken.
    pub(super) fn run(plan: &RunPlan, fault: Fault) -> Self {
        let mut alone = Self::new(plan, fault);
        for turn in 0..400 {
            let mut inputs = VecDeque::from([Input::Wakeup]);
            while let Some(input) = inputs.pop_front() {
                let lost = if let Input::Lost { hash } = input { Some(hash) } else { None };
                if let Some(hash) = &lost {
                    alone.store.remove(hash);
                }
                let outputs = alone.state.handle(input, Time(turn * 100));
                let is_held = lost.is_some_and(|hash| alone.state.out.holds(hash));
                assert!(!is_held, "a reason to hold it stays: {fault:?}");
                assert!(alone.keeps_first(&outputs), "announced before it is kept: {outputs:?}");
                for output in outputs {
                    inputs.extend(alone.answer(output));
                }
            }
        }
        assert!(alone.state.known.own().complete.is_some(), "the run does not end: {fault:?}");
        alone
    }

    /// Whether each checkpoint is kept before it is announced.
    fn keeps_first(&mut self, outputs: &[Output]) -> bool {
        outputs.iter().all(|output| {
            if let Output::Keep(checkpoint) = output {
                self.kept.insert(checkpoint.blob.hash);
            }
            let Output::Broadcast(Message::Checkpoints(list)) = output else { return true };
            list.iter().all(|checkpoint| self.kept.contains(&checkpoint.blob.hash))
        })
    }

    /// Reads these blobs, and reports one that is lost.
    fn read(&mut self, hashes: &[Hash]) -> Option<Input> {
        for hash in hashes {
            self.reads += 1;
            if matches!(self.fault, Fault::Lost(read) if read == self.reads) {
                self.lost = Some(*hash);
                return Some(Input::Lost { hash: *hash });
            }
            assert!(self.store.contains(hash) || self.lost == Some(*hash), "dropped too early");
        }
        None
    }

    fn answer(&mut self, job: Output) -> Vec<Input> {
        if let Output::Drop(hash) = job {
            self.store.remove(&hash);
        }
        assert!(blamed(std::slice::from_ref(&job)).is_empty(), "{job:?}");
        let (Some(success), reads) = (done(&job), reads_of(&job)) else { return Vec::new() };
        self.asked.push(job.clone());
        if matches!(self.fault, Fault::Refused(refuses) if refuses(&job)) {
            self.fault = Fault::Nothing;
            return Vec::from_iter(undone(&job, reads.first().copied()));
        }
        let lost = self.read(&reads);
        if lost.is_some() || !self.advance(&job) {
            return lost.into_iter().chain(undone(&job, None)).collect();
        }
        if let Input::Trained { batch, checkpoint, .. } = success {
            self.trained += 1;
            self.store.extend(
                batch.into_iter().chain(checkpoint.map(|(blob, _)| blob)).map(|blob| blob.hash),
            );
        } else if let Input::Refreshed { batch, .. } = success {
            self.store.insert(batch.hash);
        } else if let Input::Merged { outcome: Merge::Made { checkpoint, mean }, .. } = success {
            self.store.extend([checkpoint.hash, mean.hash]);
        }
        vec![success]
    }

    /// Advances the trainer by a job. Returns false if the job is out of order.
    fn advance(&mut self, job: &Output) -> bool {
        let at = |shard, load| {
            let &(loaded, step) = self.shards.get(&shard)?;
            (loaded == load).then_some(step)
        };
        if let Output::Load { shard, load, begin, .. } = *job {
            self.shards.insert(shard, (load, begin));
        } else if let Output::Refresh { shard, load, step, .. } = *job {
            return at(shard, load).is_some_and(|done| self.plan.can_refresh(shard, done, step));
        } else if let Output::Train { shard, load, step, .. } = *job {
            if !at(shard, load).is_some_and(|done| self.plan.can_train(shard, done, step)) {
                return false;
            }
            self.shards.insert(shard, (load, step + 1));
        }
        true
    }
}
