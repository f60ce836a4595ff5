//! The sequential reference: every cell of a run in one process, chapter by chapter.
//!
//! Rule: every placement must produce the same bytes as this code. So must a resumed run, which therefore resumes only at a
//! step with a complete set of checkpoints.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
};

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash, RunPlan, ShardId};
use ndarray::Array2;

use super::{diverged::Diverged, schedule::Schedule};
use crate::{
    ff::{
        Activations, Batch, Change, Fault, FeedbackTable, LayerInput, Mean, Network, Shard,
        ShardState, StepReport, Workers, concat, decode, encode,
    },
    spec::{
        ActivationKind, Spec,
        checkpoint::{self, NO_NODE},
    },
};

/// The outputs of a layer in a chapter: encoded, by step and shard.
type Encoded = Vec<Vec<Vec<u8>>>;

/// The bytes of checkpoints, by shard and steps done.
type Stored<'a> = BTreeMap<(ShardId, u64), &'a Bytes>;

/// A run that is trained in one process.
#[derive(Debug)]
pub struct Sequential {
    spec: Spec,
    plan: RunPlan,
    schedule: Schedule,
    /// With private data, the schedules of the peers whose turn comes later.
    waiting: VecDeque<Schedule>,
    network: Network,
    /// The state of the feedback shard, if there is one.
    table: Option<FeedbackTable>,
    /// The table at the end of each of the last [`Self::lag`] chapters, oldest first.
    tables: VecDeque<FeedbackTable>,
    /// Memory for the next step's images.
    pixels: Array2<f32>,
}

/// Sees the results of a chapter as they are made.
pub(crate) trait Watcher {
    /// A shard at the end of a branch, or of a chapter without a merge.
    fn trained(&mut self, _state: &mut ShardState) {}

    /// The change that a branch has made to a shard.
    fn changed(&mut self, _shard: ShardId, _branch: u16, _change: &Change) {}
}

impl Watcher for () {}

/// The progress of a chapter, by shard.
struct Progress<'a> {
    /// Summed losses.
    losses: Vec<f64>,
    /// Steps of the run that are done.
    done: Vec<u64>,
    proceed: &'a mut dyn FnMut(&[u64]) -> bool,
}

impl Progress<'_> {
    /// Records a step of the shards from `first` on. Returns whether to continue.
    fn add(&mut self, first: usize, step: u64, reports: &[StepReport]) -> bool {
        for (shard, report) in (first..).zip(reports) {
            self.losses[shard] += f64::from(report.loss);
            self.done[shard] = step + 1;
        }
        (self.proceed)(&self.done)
    }
}

impl Sequential {
    /// The run before its first step.
    pub fn new(spec: Spec, schedule: Schedule) -> Self {
        let network = schedule.first_network();
        let table = spec.network.feedback_shard().map(|_| schedule.first_table());
        let tables = VecDeque::new();
        let pixels = Array2::default((0, 0));
        let waiting = VecDeque::new();
        let plan = spec.run_plan();
        Self { plan, spec, schedule, waiting, network, table, tables, pixels }
    }

    /// Steps done, or `None` if the run stopped at a point from which it cannot resume.
    pub fn step(&self) -> Option<u64> {
        let mut steps = self.network.shards().iter().map(|shard| shard.step);
        let first = steps.next()?;
        let are_level = steps.all(|step| step == first);
        (are_level && self.can_resume_at(first)).then_some(first)
    }

    fn can_resume_at(&self, step: u64) -> bool {
        (!self.spec.network.is_merged() && self.spec.activations == ActivationKind::Online)
            || self.plan.is_boundary(step)
    }

    /// The current network.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Ends the run and returns its network.
    pub fn into_network(self) -> Network {
        self.network
    }

    /// Rotates through the schedules of peers with private data. Each trains a chapter, or a branch
    /// if chapters are merged.
    pub fn take_turns(&mut self, schedules: impl IntoIterator<Item = Schedule>) {
        let mut schedules = schedules.into_iter();
        if let Some(first) = schedules.next() {
            self.waiting = schedules.collect();
            self.schedule = first;
        }
    }

    fn next_turn(&mut self) {
        if let Some(next) = self.waiting.pop_front() {
            self.waiting.push_back(std::mem::replace(&mut self.schedule, next));
        }
    }

    /// Trains `chapter`, which must be the next one. Returns the mean loss of each shard.
    ///
    /// # Errors
    /// If a shard has a fault: at the step that shows it, or at the chapter's end.
    pub fn chapter(&mut self, chapter: u64, workers: &dyn Workers) -> Result<Vec<f64>, Diverged> {
        let losses = self.chapter_while(chapter, workers, &mut |_| true)?;
        Ok(losses.unwrap_or_default())
    }

    /// Trains or resumes a chapter. After each step, `proceed` receives every shard's step count
    /// and may stop the chapter, which gives `None`. The losses cover the steps of this call.
    ///
    /// # Errors
    /// As [`Sequential::chapter`].
    pub fn chapter_while(
        &mut self,
        chapter: u64,
        workers: &dyn Workers,
        proceed: &mut dyn FnMut(&[u64]) -> bool,
    ) -> Result<Option<Vec<f64>>, Diverged> {
        self.watched_chapter(chapter, workers, proceed, &mut ())
    }

    pub(crate) fn watched_chapter(
        &mut self,
        chapter: u64,
        workers: &dyn Workers,
        proceed: &mut dyn FnMut(&[u64]) -> bool,
        watcher: &mut dyn Watcher,
    ) -> Result<Option<Vec<f64>>, Diverged> {
        let steps = self.chapter_steps(chapter);
        let begun = self.step().filter(|step| steps.contains(step)).unwrap_or(steps.start);
        let end = steps.end;
        let count = end - begun;
        let shards = self.network.shards().len();
        let mut progress =
            Progress { losses: vec![0.0; shards], done: vec![begun; shards], proceed };
        let is_complete = if self.spec.network.is_merged() {
            self.branches(chapter, watcher, |run, steps| run.steps(steps, &mut progress, workers))?
        } else {
            self.steps(begun..end, &mut progress, workers)?
        };
        self.check_states(end)?;
        if !is_complete {
            return Ok(None);
        }
        if !self.spec.network.is_merged() {
            self.next_turn();
            let mut states = self.network.replace_shards(Vec::new());
            states.iter_mut().for_each(|state| watcher.trained(state));
            drop(self.network.replace_shards(states));
        }
        if let Some(table) = &self.table {
            self.tables.push_back(table.clone());
            if self.tables.len() > self.lag() {
                self.tables.pop_front();
            }
        }
        Ok(Some(progress.losses.iter().map(|sum| sum / count.max(1) as f64).collect()))
    }

    /// Trains consecutive steps. Returns false if stopped.
    fn steps(
        &mut self,
        steps: Range<u64>,
        progress: &mut Progress<'_>,
        workers: &dyn Workers,
    ) -> Result<bool, Diverged> {
        match self.spec.activations {
            ActivationKind::Online => self.online(steps, progress, workers),
            ActivationKind::Refreshed => self.refreshed(steps, progress, workers),
        }
    }

    /// Runs `train` on each branch of a chapter, and merges the changes. Returns false if `train`
    /// does, and then restores the chapter's start.
    fn branches(
        &mut self,
        chapter: u64,
        watcher: &mut dyn Watcher,
        mut train: impl FnMut(&mut Self, Range<u64>) -> Result<bool, Diverged>,
    ) -> Result<bool, Diverged> {
        let spec = &self.spec.network.clone();
        let steps = self.chapter_steps(chapter);
        let branches = self.plan.branches_of(chapter);
        let starts = self.network.replace_shards(Vec::new());
        let mut means: Vec<Mean> = Vec::new();
        for branch in 0..branches {
            let part = self.plan.branch_steps(chapter, branch);
            let copies =
                starts.iter().map(|start| ShardState { step: part.start, ..start.clone() });
            drop(self.network.replace_shards(copies.collect()));
            if !train(self, part.clone())? {
                drop(self.network.replace_shards(starts));
                return Ok(false);
            }

            self.next_turn();
            self.check_states(part.end)?;
            let ends = self.network.replace_shards(Vec::new());
            for (at, (shard, mut end)) in spec.shards().into_iter().zip(ends).enumerate() {
                watcher.trained(&mut end);
                let change = Change::between(spec, shard, &starts[at], end);
                watcher.changed(ShardId(at as u16), branch, &change);
                match means.get_mut(at) {
                    Some(mean) => mean.add(&change),
                    None => means.push(Mean::of(change)),
                }
            }
        }

        let merged = starts
            .iter()
            .zip(means)
            .map(|(start, mean)| mean.finish(spec).applied(spec, start, steps.clone(), branches));
        drop(self.network.replace_shards(merged.collect()));
        Ok(true)
    }

    fn chapter_steps(&self, chapter: u64) -> Range<u64> {
        self.plan.chapter_start(chapter)..self.plan.chapter_start(chapter + 1)
    }

    fn check_states(&self, step: u64) -> Result<(), Diverged> {
        self.check(0, self.network.shards().iter().map(ShardState::fault), step)
    }

    /// Turns the first fault into an error. `faults` starts at layer `first`.
    fn check(
        &self,
        first: usize,
        faults: impl Iterator<Item = Option<Fault>>,
        step: u64,
    ) -> Result<(), Diverged> {
        let spec = &self.spec.network;
        let shards = spec.shards().into_iter().skip(first * spec.shards_per_layer);
        let faults = faults.map(|fault| fault.or(self.schedule.fault()));
        match shards.zip(faults).find_map(|(shard, fault)| Some((shard, fault?))) {
            Some((shard, fault)) => Err(Diverged::new(spec, shard, step, fault)),
            None => Ok(()),
        }
    }

    /// The age of adaptive negatives, in chapters.
    fn lag(&self) -> usize {
        self.plan.feedback_lag().unwrap_or(0) as usize
    }

    /// The first layer's input.
    fn images(&mut self, step: u64) -> Batch {
        let is_old = self.tables.len() == self.lag();
        let table = if is_old { self.tables.front() } else { None };
        self.schedule.batch(step, table, std::mem::take(&mut self.pixels))
    }

    fn update_table(&mut self, logits: &Array2<f32>, step: u64) -> Result<(), Diverged> {
        let Some(table) = &mut self.table else { return Ok(()) };
        let spec = &self.spec.network;
        let drawn = self.schedule.draw_wrong_labels(table, logits);
        drawn.map_err(|fault| Diverged::new(spec, spec.top_shard(), step + 1, fault))
    }

    /// Trains all layers step by step.
    fn online(
        &mut self,
        steps: Range<u64>,
        progress: &mut Progress<'_>,
        workers: &dyn Workers,
    ) -> Result<bool, Diverged> {
        for step in steps.clone() {
            let input = self.images(step);
            let (reports, logits) = self.network.learn(&LayerInput::from_batch(&input), workers);
            self.check(0, reports.iter().map(|report| report.fault), step + 1)?;
            self.update_table(&logits, step)?;
            self.pixels = input.pixels;
            if !progress.add(0, step, &reports) {
                return Ok(step + 1 == steps.end);
            }
        }
        Ok(true)
    }

    /// Trains layer by layer, and recomputes each layer's outputs with its final weights.
    fn refreshed(
        &mut self,
        steps: Range<u64>,
        progress: &mut Progress<'_>,
        workers: &dyn Workers,
    ) -> Result<bool, Diverged> {
        let mut below: Encoded = Vec::new();
        for layer in 0..self.spec.network.depth() {
            let first = layer * self.spec.network.shards_per_layer;
            for (at, step) in steps.clone().enumerate() {
                let reports = self.train_layer(layer, step, below.get(at), workers)?;
                // With all shards at the end, the chapter would look complete without its table.
                let is_end = layer + 1 == self.spec.network.depth() && step + 1 == steps.end;
                if !progress.add(first, step, &reports) && !is_end {
                    return Ok(false);
                }
            }

            let is_read = layer + 1 < self.spec.network.depth() || self.table.is_some();
            if !is_read {
                break;
            }

            let mut outputs = Vec::new();
            for (at, step) in steps.clone().enumerate() {
                let shards = self.on_input(layer, step, below.get(at), |network, below| {
                    network.layer_outputs(layer, step, below, workers)
                })?;
                self.check(layer, shards.iter().map(Activations::fault), step + 1)?;
                outputs.push(self.encoded(layer, &shards));
                self.network.give(shards);
            }
            below = outputs;
        }

        if self.table.is_some() {
            for (at, step) in steps.enumerate() {
                let depth = self.spec.network.depth();
                let top = self.decoded(depth, step, below.get(at))?;
                self.update_table(&top.logits, step)?;
            }
        }
        Ok(true)
    }

    /// Trains one layer for a step, and discards its outputs.
    fn train_layer(
        &mut self,
        layer: usize,
        step: u64,
        below: Option<&Vec<Vec<u8>>>,
        workers: &dyn Workers,
    ) -> Result<Vec<StepReport>, Diverged> {
        let (outputs, reports) = self.on_input(layer, step, below, |network, below| {
            network.learn_layer(layer, below, workers)
        })?;
        self.network.give(outputs);
        self.check(layer, reports.iter().map(|report| report.fault), step + 1)?;
        Ok(reports)
    }

    /// Runs `work` on the network and the input of a layer in a step.
    fn on_input<T>(
        &mut self,
        layer: usize,
        step: u64,
        below: Option<&Vec<Vec<u8>>>,
        work: impl Fn(&mut Network, &LayerInput<'_>) -> T,
    ) -> Result<T, Diverged> {
        if layer == 0 {
            let input = self.images(step);
            let done = work(&mut self.network, &LayerInput::from_batch(&input));
            self.pixels = input.pixels;
            return Ok(done);
        }
        let read = self.decoded(layer, step, below)?;
        let labels = self.schedule.classes(step);
        Ok(work(
            &mut self.network,
            &LayerInput::from_outputs(&read, &labels).with_outputs(&self.schedule.outputs(step)),
        ))
    }

    fn encoded(&self, layer: usize, shards: &[Activations]) -> Vec<Vec<u8>> {
        let spec = &self.spec.network;
        let shards = shards.iter().enumerate();
        shards.map(|(index, outputs)| encode(outputs, spec, Shard { layer, index })).collect()
    }

    /// The input of `layer` in a step; outputs without a fault can be decoded.
    fn decoded(
        &self,
        layer: usize,
        step: u64,
        below: Option<&Vec<Vec<u8>>>,
    ) -> Result<Activations, Diverged> {
        let spec = &self.spec.network;
        let first = Shard { layer: layer - 1, index: 0 };
        let mut shards = Vec::new();
        for (index, bytes) in below.into_iter().flatten().enumerate() {
            let outputs = decode(bytes, spec, Shard { index, ..first });
            shards.push(outputs.map_err(|_| Diverged::new(spec, first, step + 1, Fault::Weights))?);
        }
        Ok(concat(&shards))
    }

    /// The checkpoints needed to resume here; empty if that is impossible.
    pub fn checkpoints(&self) -> Vec<(Checkpoint, Bytes)> {
        let Some(step) = self.step() else { return Vec::new() };
        let network = &self.spec.network;
        let mut checkpoints = Vec::new();
        let states = network.shards().into_iter().zip(self.network.shards());
        for (id, (shard, state)) in self.plan.model_shards().zip(states) {
            checkpoints.push(made(id, step, checkpoint::encode(state, network, shard)));
        }

        if let Some(id) = self.plan.feedback_shard() {
            let tables = self.table.iter().chain(&self.tables);
            let tables: BTreeMap<u64, _> = tables.map(|table| (table.step(), table)).collect();
            for (step, table) in tables {
                checkpoints.push(made(id, step, checkpoint::encode_table(table, network)));
            }
        }
        checkpoints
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
        let mut states = Vec::new();
        for (id, shard) in self.plan.model_shards().zip(network.shards()) {
            states.push(checkpoint::decode(stored.get(&(id, step))?, network, shard, step).ok()?);
        }

        let shards = Network::from_shards(network.clone(), states).ok()?;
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
        spec::SpecBuilder,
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
                for chapter in 0..chapters {
                    stopped.chapter(chapter, &Inline).unwrap();
                }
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
        for chapter in 0..3 {
            stopped.chapter(chapter, &Inline).unwrap();
        }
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
