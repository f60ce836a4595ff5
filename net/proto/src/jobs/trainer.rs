//! The trainer's unanswered requests.
//!
//! Rule: a request's inputs stay held until its answer, even if the job is closed meanwhile.

use std::collections::BTreeMap;

use crate::RunPlan;
use crate::outbox::Outbox;
use crate::{Hash, MAX_TRAIN_IN_FLIGHT};

/// The work that a merge may have to wait for, in thousands of multiply-accumulates: some tens of milliseconds.
const QUEUED_WORK: u64 = 2_000_000;
const MAX_QUEUED: u64 = 16;

/// With one branch the queue is this many times as long, because no merge of a peer's change waits behind it.
const ONE_BRANCH_FACTOR: u64 = 4;

#[derive(Debug, Default)]
pub(super) struct InTrainer {
    /// The inputs of each step, by load and step.
    steps: BTreeMap<(u64, u64), Vec<Hash>>,
    /// The checkpoint of each load.
    loads: BTreeMap<u64, Hash>,
    last_load: u64,
    /// Steps that may be in flight, if that is more than [`MAX_TRAIN_IN_FLIGHT`].
    queued: usize,
}

impl InTrainer {
    pub(super) fn has_room(&self) -> bool {
        self.steps.len() < MAX_TRAIN_IN_FLIGHT.max(self.queued)
    }

    pub(super) fn queue_short_steps(&mut self, plan: &RunPlan) {
        let longest = plan.costs().max().unwrap_or(1);
        let factor = if plan.branches == 1 { ONE_BRANCH_FACTOR } else { 1 };
        let steps = (factor * QUEUED_WORK / longest).min(factor * MAX_QUEUED);
        self.queued = if plan.is_by_chapter() { steps as usize } else { 0 };
    }

    /// Registers a load, and returns its number.
    pub(super) fn load(&mut self, checkpoint: Option<Hash>, out: &mut Outbox) -> u64 {
        self.last_load += 1;
        if let Some(hash) = checkpoint {
            out.hold(hash);
            self.loads.insert(self.last_load, hash);
        }
        self.last_load
    }

    pub(super) fn loaded(&mut self, load: u64, out: &mut Outbox) {
        if let Some(hash) = self.loads.remove(&load) {
            out.release(hash);
        }
    }

    pub(super) fn begin(&mut self, load: u64, step: u64, reads: Vec<Hash>, out: &mut Outbox) {
        out.hold_all(reads.iter().copied());
        self.steps.insert((load, step), reads);
    }

    /// Releases the inputs of an answered step.
    pub(super) fn end(&mut self, load: u64, step: u64, out: &mut Outbox) {
        let read = self.steps.remove(&(load, step)).unwrap_or_default();
        out.release_all(read);
    }

    pub(super) fn has(&self, load: u64, step: u64) -> bool {
        self.steps.contains_key(&(load, step))
    }

    /// Load and step of each unanswered step.
    pub(super) fn steps(&self) -> Vec<(u64, u64)> {
        self.steps.keys().copied().collect()
    }

    /// Releases a lost blob. Returns the loads that needed it.
    pub(super) fn lost(&mut self, hash: Hash, out: &mut Outbox) -> Vec<u64> {
        for reads in self.steps.values_mut() {
            out.release_all(reads.extract_if(.., |read| *read == hash));
        }
        let lost: Vec<u64> = self
            .loads
            .iter()
            .filter(|(_, loaded)| **loaded == hash)
            .map(|(load, _)| *load)
            .collect();
        for load in &lost {
            self.loaded(*load, out);
        }
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

    #[test]
    fn inputs_are_held_until_the_answer() {
        let mut trainer = InTrainer::default();
        let mut out = Outbox::new(NodeId([1; 32]));
        let a = Hash::of(b"a");
        let b = Hash::of(b"b");
        let load = trainer.load(Some(a), &mut out);
        assert!(out.holds(a) && trainer.load(None, &mut out) == load + 1);
        trainer.loaded(load, &mut out);
        assert!(!out.holds(a));
        for step in 0..MAX_TRAIN_IN_FLIGHT as u64 {
            trainer.begin(7, step, vec![a, b], &mut out);
        }
        assert!(!trainer.has_room() && trainer.has(7, 0) && !trainer.has(8, 0));
        trainer.end(7, 0, &mut out);
        trainer.end(7, 0, &mut out);
        assert!(out.holds(a) && trainer.has_room());
        assert!(trainer.lost(a, &mut out).is_empty() && !out.holds(a) && out.holds(b));
        trainer.end(7, 1, &mut out);
        assert!(!out.holds(b), "each reason ends once");
    }

    #[test]
    fn a_lost_checkpoint_ends_its_loads() {
        let mut trainer = InTrainer::default();
        let mut out = Outbox::new(NodeId([1; 32]));
        let hash = Hash::of(b"a");
        let loads = [trainer.load(Some(hash), &mut out), trainer.load(Some(hash), &mut out)];
        assert_eq!(trainer.lost(hash, &mut out), loads);
        assert!(!out.holds(hash));
    }
}
