//! Recomputes the work of a check, from checkpoints, with the bytes of the sequential reference.
//!
//! No layer depends on a higher one, so the layers may take their steps in any order that gives each its inputs.

use std::{collections::BTreeMap, ops::Range};

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash, RunPlan, Scope, ShardId};
use parking_lot::MutexGuard;

use super::schedule::Schedule;
use crate::{
    ff::{
        Activations, Buffers, Change, FeedbackTable, LayerInput, NetworkSpec, Shard, ShardState,
        Workers, decode_all, encode, encoded_len,
    },
    spec::{
        ActivationKind, Spec,
        checkpoint::{self, Cell, encode_change},
        weights,
    },
};

/// Bytes a weight: its value and two moments.
const MODEL_BYTES: usize = 3 * size_of::<f32>();

/// The hash of each result of a chapter, with its shard and branch.
pub(crate) type Results = Vec<(ShardId, Option<u16>, Hash)>;

/// The encoded outputs of a layer, by step and shard.
type Outputs = Vec<Vec<Vec<u8>>>;

/// Where a recomputation runs.
#[derive(Clone, Copy)]
pub(crate) struct Bench<'a> {
    pub(crate) workers: &'a dyn Workers,
    /// Lends scratch memory for one step.
    pub(crate) buffers: &'a dyn Fn() -> MutexGuard<'a, Buffers>,
    /// Called before each step; false stops the check.
    pub(crate) proceed: &'a dyn Fn() -> bool,
}

/// Recomputes `scope`. Returns the results of its last chapter, or nothing if a start is unreadable, numbers overflow or
/// the bench says to stop.
pub(crate) fn recompute<'a>(
    spec: &'a Spec,
    schedule: Schedule,
    scope: Scope,
    starts: Vec<(Checkpoint, Bytes)>,
    bench: Bench<'a>,
) -> Option<Results> {
    let blobs = starts.into_iter().map(|(start, bytes)| ((start.shard, start.step), bytes));
    let plan = spec.run_plan();
    let mut job =
        Recomputation { spec, plan, schedule, blobs: blobs.collect(), table: None, bench };
    let mut results = Vec::new();
    for chapter in scope.since..=scope.chapter {
        results = job.chapter(scope, chapter)?;
    }
    Some(results)
}

struct Recomputation<'a> {
    spec: &'a Spec,
    plan: RunPlan,
    schedule: Schedule,
    /// The checkpoints and tables that are still to be read, by shard and step.
    blobs: BTreeMap<(ShardId, u64), Bytes>,
    /// The table that the current chapter reads.
    table: Option<FeedbackTable>,
    bench: Bench<'a>,
}

/// A shard in the middle of a branch.
struct Loaded {
    state: ShardState,
    /// Its weights at the chapter's start, if the run merges changes.
    start: Option<ShardState>,
}

impl<'a> Recomputation<'a> {
    fn network(&self) -> &'a NetworkSpec {
        &self.spec.network
    }

    fn chapter(&mut self, scope: Scope, chapter: u64) -> Option<Results> {
        let ids = Vec::from_iter(scope.shards(chapter, &self.plan));
        let steps = self.plan.chapter_start(chapter)..self.plan.chapter_start(chapter + 1);
        let feedback = self.plan.feedback_shard();
        self.table = None;
        if let Some((shard, step)) = feedback.zip(self.plan.feedback_step(chapter))
            && !ids.is_empty()
        {
            self.table = Some(self.table_at(shard, step)?);
            // With one layer, the feedback shard begins with this table too.
            if step < steps.start {
                self.blobs.remove(&(shard, step));
            }
        }

        let numbers = scope.branch.map_or(0..self.plan.branches_of(chapter), |only| only..only + 1);
        let mut results = Vec::new();
        let mut branches = Vec::new();
        for number in numbers {
            let part = self.plan.branch_steps(chapter, number);
            let made = self.branch(&ids, part.clone(), &steps)?;
            let changes = ids.iter().zip(&made).filter(|(id, _)| self.plan.merges(**id));
            results.extend(changes.map(|(id, change)| (*id, Some(number), Hash::of(change))));
            branches.push((made, part.end));
        }

        for (at, &id) in ids.iter().enumerate() {
            let made = Vec::from_iter(branches.iter().map(|(made, end)| (&made[at], *end)));
            let end = if Some(id) == feedback || !self.network().is_merged() {
                made.first()?.0.clone()
            } else if scope.branch.is_none() {
                self.merge(id, steps.clone(), &made)?
            } else {
                continue;
            };
            results.push((id, None, Hash::of(&end)));
            if Some(id) != feedback {
                self.blobs.remove(&(id, steps.start));
            }
            self.blobs.insert((id, steps.end), end);
        }
        Some(results)
    }

    fn table_at(&self, shard: ShardId, step: u64) -> Option<FeedbackTable> {
        if step == 0 {
            return Some(self.schedule.first_table());
        }
        let bytes = self.blobs.get(&(shard, step))?;
        checkpoint::decode_table(bytes, self.network(), self.schedule.samples(), step).ok()
    }

    /// The checkpoint that these changes lead to. Each comes with the step at which its branch ends.
    fn merge(&self, id: ShardId, steps: Range<u64>, changes: &[(&Bytes, u64)]) -> Option<Bytes> {
        let shard = *self.network().shards().get(usize::from(id.0))?;
        let start = match steps.start {
            0 => self.schedule.first_checkpoint(shard),
            step => self.blobs.get(&(id, step))?.clone(),
        };
        let changes = Vec::from_iter(changes.iter().map(|(change, end)| (&change[..], *end)));
        let cell = Cell { spec: self.network(), shard, steps };
        let mean = if changes.len() > 1 { Some(cell.mean(&changes).ok()?) } else { None };
        let mean = mean.as_deref().unwrap_or(changes.first()?.0);
        cell.apply(&start, mean, changes.len() as u16).ok().map(Bytes::from)
    }

    /// The steps that a layer takes before the next one does. With a whole branch, only one shard is decoded at a time,
    /// but all its outputs are kept.
    fn stride(&self, steps: &Range<u64>) -> u64 {
        let network = self.network();
        let count = steps.end - steps.start;
        let step: usize = network.shards().into_iter().map(|at| encoded_len(network, at)).sum();
        let is_small =
            (step as u64).saturating_mul(count) < (weights(network) * MODEL_BYTES) as u64;
        if is_small || self.spec.activations == ActivationKind::Refreshed { count } else { 1 }
    }

    /// The change of each of these shards over `steps` of the `chapter`, or its checkpoint if it is not merged.
    fn branch(
        &mut self,
        ids: &[ShardId],
        steps: Range<u64>,
        chapter: &Range<u64>,
    ) -> Option<Vec<Bytes>> {
        self.schedule.prioritize(steps.clone());
        let network = self.network();
        let shards = network.shards();
        let shards = &shards[..ids.len().min(shards.len())];
        let mut table = match ids.get(shards.len()) {
            Some(feedback) => Some(self.table_at(*feedback, chapter.start)?),
            None => None,
        };
        let top = shards.last().map(|shard| shard.layer).filter(|_| table.is_none());

        let mut loaded = BTreeMap::new();
        let mut results = Vec::new();
        let stride = self.stride(&steps);
        for begin in steps.clone().step_by(stride as usize) {
            let part = begin..steps.end.min(begin + stride);
            let mut below = Outputs::new();
            let mut made = Outputs::new();
            for (&id, &shard) in ids.iter().zip(shards) {
                if shard.index == 0 {
                    let read = if Some(shard.layer) == top { 0 } else { part.clone().count() };
                    below = std::mem::replace(&mut made, vec![Vec::new(); read]);
                }
                let mut current = match loaded.remove(&id) {
                    Some(current) => current,
                    None => self.load(id, shard, chapter.start, begin)?,
                };
                self.train(shard, &mut current.state, part.clone(), &below, &mut made)?;
                if part.end < steps.end {
                    loaded.insert(id, current);
                } else {
                    results.push(self.finish(shard, current, chapter.end)?);
                }
            }

            if let Some(table) = &mut table {
                for outputs in &made {
                    let top = Shard { layer: network.depth() - 1, index: 0 };
                    let read = decode_all(outputs, network, top, None).ok()?;
                    self.schedule.draw_wrong_labels(table, &read.logits).ok()?;
                }
            }
        }
        results.extend(table.map(|table| checkpoint::encode_table(&table, network).into()));
        Some(results)
    }

    /// A shard as it is at step `start`, to be trained from step `begin` on.
    fn load(&self, id: ShardId, shard: Shard, start: u64, begin: u64) -> Option<Loaded> {
        let mut state = match start {
            0 => self.schedule.first_state(shard),
            _ => checkpoint::decode(self.blobs.get(&(id, start))?, self.network(), shard, start)
                .ok()?,
        };
        let start = self.network().is_merged().then(|| state.copy_weights());
        state.step = begin;
        Some(Loaded { state, start })
    }

    fn finish(&self, shard: Shard, Loaded { state, start }: Loaded, end: u64) -> Option<Bytes> {
        let network = self.network();
        if state.fault().is_some() {
            return None;
        }
        let Some(start) = start else {
            return Some(checkpoint::encode(&state, network, shard).into());
        };
        let step = state.step;
        let change = Change::between(network, shard, &start, state);
        Some(encode_change(&change, network, shard, step, end).into())
    }

    /// Trains a shard for these steps, and adds its outputs to `made` if that has room for them.
    fn train(
        &mut self,
        shard: Shard,
        state: &mut ShardState,
        steps: Range<u64>,
        below: &Outputs,
        made: &mut Outputs,
    ) -> Option<()> {
        let network = self.network();
        let workers = self.bench.workers;
        let is_refreshed = self.spec.activations == ActivationKind::Refreshed;
        for (at, step) in steps.clone().enumerate() {
            let keep = made.get_mut(at).filter(|_| !is_refreshed);
            self.step(shard, step, below.get(at), keep, |input, buffers| {
                let (outputs, report) = state.learn(network, shard, input, buffers, workers);
                report.fault.is_none().then_some(outputs)
            })?;
        }
        if is_refreshed {
            for ((at, step), keep) in steps.enumerate().zip(made) {
                self.step(shard, step, below.get(at), Some(keep), |input, buffers| {
                    Some(state.outputs(network, shard, step, input, buffers, workers))
                })?;
            }
        }
        Some(())
    }

    /// Runs `pass` on a shard's input of one step, and adds its encoded outputs to `keep`.
    fn step(
        &mut self,
        shard: Shard,
        step: u64,
        below: Option<&Vec<Vec<u8>>>,
        keep: Option<&mut Vec<Vec<u8>>>,
        pass: impl FnOnce(&LayerInput<'_>, &mut Buffers) -> Option<Activations>,
    ) -> Option<()> {
        if !(self.bench.proceed)() {
            return None;
        }

        let buffers = &mut (self.bench.buffers)();
        let outputs = if shard.layer == 0 {
            let input = self.schedule.batch(step, self.table.as_ref(), Default::default());
            pass(&LayerInput::from_batch(&input), buffers)?
        } else {
            let lower = Shard { layer: shard.layer - 1, index: 0 };
            let read = decode_all(below?, self.network(), lower, None).ok()?;
            let (labels, outputs) = (self.schedule.classes(step), self.schedule.outputs(step));
            pass(&LayerInput::from_outputs(&read, &labels).with_outputs(&outputs), buffers)?
        };
        if let Some(keep) = keep {
            keep.push(encode(&outputs, self.network(), shard));
        }
        buffers.give(outputs.states);
        self.schedule.fault().is_none().then_some(())
    }
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::Depth;
    use parking_lot::Mutex;

    use super::*;
    use crate::{
        data::Data,
        ff::{Delta, Inline, Negatives, Objective},
        spec::Run,
        train::sequential::Sequential,
    };

    const CHAPTERS: usize = 8;

    /// Runs of each kind, each with the checkpoints at the start of every chapter and at its end.
    fn runs() -> impl Iterator<Item = (Run, Vec<Vec<(Checkpoint, Bytes)>>)> {
        let plain =
            || Spec::builder().layers([784, 16, 16]).batch_size(20).epochs(4).chapter_steps(5);
        let refreshed = || plain().delta(Delta::F32).activations(ActivationKind::Refreshed);
        let all = [
            plain(),
            plain().delta(Delta::F32).shards(2),
            // So many outputs take more memory than the weights, and the layers take turns step by step.
            plain().layers([784, 4, 400]).negatives(Negatives::Adaptive),
            plain().objective(Objective::Softmax).branches(3).shards(2),
            plain().negatives(Negatives::Adaptive),
            plain().layers([784, 16]).negatives(Negatives::Adaptive),
            refreshed(),
            refreshed().negatives(Negatives::Adaptive),
        ];
        all.into_iter().map(|settings| {
            let run = settings.check(Data::open("digits:200+20").unwrap()).unwrap();
            let mut sequential = Sequential::new(run.spec.clone(), Schedule::new(&run, 1).unwrap());
            let mut sets = vec![Vec::new()];
            for chapter in 0..CHAPTERS as u64 {
                sequential.chapter(chapter, &Inline).unwrap();
                sets.push(sequential.checkpoints());
            }
            (run, sets)
        })
    }

    fn again(
        run: &Run,
        scope: Scope,
        starts: &[(Checkpoint, Bytes)],
        proceed: bool,
    ) -> Option<Results> {
        let buffers = Mutex::default();
        let bench = Bench { workers: &Inline, buffers: &|| buffers.lock(), proceed: &|| proceed };
        recompute(&run.spec, Schedule::new(run, 1).unwrap(), scope, starts.to_vec(), bench)
    }

    #[test]
    fn any_span_of_chapters_ends_as_in_the_reference() {
        for (run, sets) in runs() {
            let plan = run.spec.run_plan();
            let spans =
                [(0, 0), (3, 3), (7, 7), (0, 7), (2, 5)].map(|span| (span, Depth::AllLayers));
            for ((since, chapter), depth) in spans.into_iter().chain([((4, 4), Depth::FirstLayer)])
            {
                let scope = Scope { chapter, since, depth, branch: None };
                let results = again(&run, scope, &sets[since as usize], true).unwrap();
                let ends = results.iter().filter(|(_, branch, _)| branch.is_none());
                let step = plan.chapter_start(chapter + 1);
                let expected = scope.shards(chapter, &plan).map(|shard| {
                    let mut set = sets[chapter as usize + 1].iter();
                    let (end, _) =
                        set.find(|(end, _)| (end.shard, end.step) == (shard, step)).unwrap();
                    (shard, None, end.blob.hash)
                });
                assert!(ends.copied().eq(expected), "{scope:?} of {:?}", run.spec.network);
            }
        }
    }

    #[test]
    fn a_branch_is_recomputed_without_its_siblings() {
        for (run, sets) in runs().filter(|(run, _)| run.spec.run_plan().merged) {
            let whole = Scope { chapter: 3, since: 3, depth: Depth::AllLayers, branch: None };
            let all = again(&run, whole, &sets[3], true).unwrap();
            let last = Some(run.spec.network.branches - 1);
            let one = again(&run, Scope { branch: last, ..whole }, &sets[3], true).unwrap();
            assert!(one.iter().all(|result| all.contains(result)));
            let changes = one.iter().filter(|(_, branch, _)| *branch == last);
            assert_eq!(changes.count(), run.spec.network.shards().len());
        }
    }

    #[test]
    fn a_stopped_check_and_one_from_other_starts_give_nothing() {
        let (run, sets) = runs().next().unwrap();
        let scope = Scope { chapter: 1, since: 1, depth: Depth::AllLayers, branch: None };
        assert_eq!(again(&run, scope, &sets[1], false), None);
        assert_eq!(again(&run, scope, &sets[2], true), None);
    }
}
