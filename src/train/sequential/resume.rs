//! Saving and resuming a sequential run.
//!
//! Rule: a resumed run gives the same bytes as an uninterrupted one, so it resumes only at a step
//! with a complete set of checkpoints.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash, ShardId};

use super::Sequential;
use crate::{
    ff::{FeedbackTable, Network, ShardState},
    spec::checkpoint::{self, NO_NODE},
};

/// The bytes of checkpoints, by shard and steps done.
type Stored<'a> = BTreeMap<(ShardId, u64), &'a Bytes>;

impl Sequential {
    /// The checkpoints needed to resume here; empty if that is impossible.
    pub fn checkpoints(&self) -> Vec<(Checkpoint, Bytes)> {
        let Some(step) = self.step() else { return Vec::new() };
        let network = &self.spec.network;
        let shards = network.shards().into_iter().zip(self.network.shards());
        let shards = shards.map(|(shard, state)| checkpoint::encode(state, network, shard));
        let shards = self.plan.model_shards().zip(shards);
        let shards = shards.map(|(shard, bytes)| made(shard, step, bytes));
        let tables = self.plan.feedback_shard().into_iter().flat_map(|shard| {
            let tables = self.table.iter().chain(&self.tables);
            let tables: BTreeMap<u64, _> = tables.map(|table| (table.step(), table)).collect();
            let encode = |table| checkpoint::encode_table(table, network);
            tables.into_iter().map(move |(step, table)| made(shard, step, encode(table)))
        });
        shards.chain(tables).collect()
    }

    /// Resumes at the latest step for which `stored` is complete. Returns that step, or 0.
    pub fn resume(&mut self, stored: &[(Checkpoint, Bytes)]) -> u64 {
        let stored: Stored<'_> = stored
            .iter()
            .map(|(checkpoint, bytes)| ((checkpoint.shard, checkpoint.step), bytes))
            .collect();
        let steps: BTreeSet<u64> = stored.keys().map(|(_, step)| *step).collect();
        let mut steps = steps.into_iter().rev().filter(|step| *step > 0);
        steps.find(|step| self.resume_at(*step, &stored).is_some()).unwrap_or(0)
    }

    /// Changes nothing unless all checkpoints of `step` are present and valid.
    fn resume_at(&mut self, step: u64, stored: &Stored<'_>) -> Option<()> {
        if step > self.spec.network.steps || !self.can_resume_at(step) {
            return None;
        }
        let network = &self.spec.network;
        let state = |(number, shard): (ShardId, _)| -> Option<ShardState> {
            checkpoint::decode(stored.get(&(number, step))?, network, shard, step).ok()
        };
        let shards: Option<Vec<ShardState>> =
            self.plan.model_shards().zip(network.shards()).map(state).collect();
        let shards = Network::from_shards(network.clone(), shards?).ok()?;
        let (table, tables) = match self.plan.feedback_shard() {
            Some(shard) => self.tables_at(shard, step, stored)?,
            None => (None, VecDeque::new()),
        };
        self.network = shards;
        self.table = table;
        self.tables = tables;
        Some(())
    }

    /// The table at `step`, and the earlier tables that are still needed.
    fn tables_at(
        &self,
        shard: ShardId,
        step: u64,
        stored: &Stored<'_>,
    ) -> Option<(Option<FeedbackTable>, VecDeque<FeedbackTable>)> {
        let network = &self.spec.network;
        let table = |step: u64| {
            let bytes = stored.get(&(shard, step))?;
            let samples = self.schedule.samples();
            checkpoint::decode_table(bytes, network, samples, step).ok()
        };
        let ended = (0..self.plan.chapters()).map(|chapter| self.plan.chapter_start(chapter + 1));
        let ended: Vec<u64> = ended.take_while(|end| *end <= step).collect();
        let first = ended.len().saturating_sub(self.lag());
        let tables: Option<VecDeque<_>> = ended[first..].iter().map(|end| table(*end)).collect();
        Some((Some(table(step)?), tables?))
    }
}

/// A checkpoint without a known author.
pub(crate) fn made(shard: ShardId, step: u64, bytes: impl Into<Bytes>) -> (Checkpoint, Bytes) {
    let bytes = bytes.into();
    let blob = ffp2p_proto::BlobRef { hash: Hash::of(&bytes), size: bytes.len() as u64 };
    (Checkpoint { shard, step, blob, by: NO_NODE, loss_micro: 0, basis: 0, from: 0 }, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data::Data,
        ff::{Delta, Inline, Negatives, Optimizer},
        spec::{ActivationKind, Spec, SpecBuilder},
        train::schedule::Schedule,
    };

    fn run(settings: SpecBuilder) -> Sequential {
        let settings = settings.layers([784, 16, 16]).batch_size(20).epochs(3).chapter_steps(5);
        let run = settings.check(Data::open("digits:200+20").unwrap()).unwrap();
        let schedule = Schedule::new(&run, 1).unwrap();
        Sequential::new(run.spec, schedule)
    }

    fn adaptive() -> SpecBuilder {
        Spec::builder().negatives(Negatives::Adaptive)
    }

    /// Trains from where `run` is to the end; the model's hash.
    fn finish(mut run: Sequential) -> blake3::Hash {
        let first = run.plan.chapter_of(run.step().unwrap());
        for chapter in first..run.plan.chapters() {
            run.chapter(chapter, &Inline).unwrap();
        }
        run.network().model_hash()
    }

    #[test]
    fn a_run_resumes_after_any_chapter() {
        let all = [
            Spec::builder(),
            adaptive(),
            adaptive().first_chapter_steps(1).extra_lag(1),
            Spec::builder().optimizer(Optimizer::Adam),
            adaptive().activations(ActivationKind::Refreshed),
        ];
        for settings in all {
            let whole = finish(run(settings.clone()));
            for chapters in 1..=6 {
                let mut stopped = run(settings.clone());
                (0..chapters).for_each(|chapter| drop(stopped.chapter(chapter, &Inline).unwrap()));
                let kept = stopped.checkpoints();
                let mut next = run(settings.clone());
                assert_eq!(next.resume(&kept), stopped.plan.chapter_start(chapters));
                if chapters < 6 {
                    assert_eq!(finish(next), whole, "{settings:?} after {chapters} chapters");
                }
            }
        }
    }

    #[test]
    fn a_run_resumes_within_a_chapter() {
        let exact = || adaptive().delta(Delta::F32);
        let whole = finish(run(exact()));
        let mut stopped = run(exact());
        (0..3).for_each(|chapter| drop(stopped.chapter(chapter, &Inline).unwrap()));
        // Two steps of the next chapter.
        let losses = stopped.chapter_while(3, &Inline, &mut |done| done[0] < 17).unwrap();
        assert_eq!((losses, stopped.step()), (None, Some(17)));
        let mut next = run(exact());
        assert_eq!(next.resume(&stopped.checkpoints()), 17);
        assert_eq!(finish(next), whole);
    }

    #[test]
    fn incomplete_steps_are_skipped() {
        let mut stopped = run(adaptive());
        let mut kept = Vec::new();
        for chapter in 0..4 {
            stopped.chapter(chapter, &Inline).unwrap();
            kept.extend(stopped.checkpoints());
        }
        for (shard, step, left) in [(0, 20, 15), (2, 20, 15), (2, 15, 10)] {
            let mut some = kept.clone();
            some.retain(|(checkpoint, _)| {
                (checkpoint.shard, checkpoint.step) != (ShardId(shard), step)
            });
            assert_eq!(run(adaptive()).resume(&some), left, "without shard {shard} at step {step}");
        }
        for (_, bytes) in &mut kept {
            *bytes = Bytes::copy_from_slice(&bytes[..bytes.len() - 1]);
        }
        assert_eq!(run(adaptive()).resume(&kept), 0);
        assert_eq!(run(adaptive()).resume(&[]), 0);
    }
}
