//! A simulated trainer with one thread.
//!
//! Rule: like a real one, it accepts exactly the steps of [`RunPlan::can_train`] and [`RunPlan::can_refresh`].

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use crate::fake::shell::undone;
use crate::sim::events::Event;
use crate::sim::forecast::Costs;
use crate::sim::machine::scorer::{Background, Scorer};
use crate::sim::machine::store::Store;
use crate::sim::mathematics::{Mathematics, blob, loss_micro};
use crate::sim::rng::Rng;
use crate::sim::scenario::{Machine, Scenario};
use crate::{BlobRef, Input, Merge, Output, Parts, RunPlan, Scope, ShardId};

#[derive(Clone, Debug)]
struct Shard {
    load: u64,
    step: u64,
    /// The state as it was loaded.
    start: Vec<u8>,
    state: Vec<u8>,
}

/// One thread with its queue.
#[derive(Debug)]
pub(crate) struct Trainer {
    speed: u64,
    costs: Costs,
    /// Loads of a checkpoint that fail, per mille.
    unreadable: u64,
    /// Results that it gets wrong, per mille, and the first chapter in which it does.
    errs: (u64, u64),
    rng: Rng,
    mathematics: Rc<dyn Mathematics>,
    shards: BTreeMap<ShardId, Shard>,
    jobs: VecDeque<Output>,
    scoring: Scorer,
    /// Whether the training images are still to be made ready.
    is_fresh: bool,
    /// The time that the current job takes, microseconds.
    takes: u64,
    /// The time by which the network delays it, microseconds.
    stolen: u64,
    /// Measures the speed; only where the run is predicted.
    speedometer: Option<Speedometer>,
}

#[derive(Debug, Default)]
pub(crate) struct Finished {
    pub(crate) answer: Option<Input>,
    /// A report of the speed, when one is due.
    pub(crate) speed: Option<Input>,
    /// The cell that was trained.
    pub(crate) cell: Option<(ShardId, u64)>,
}

impl Trainer {
    pub(crate) fn new(
        scenario: &Scenario,
        machine: &Machine,
        rng: Rng,
        mathematics: Rc<dyn Mathematics>,
    ) -> Self {
        let costs = scenario.costs.clone().unwrap_or_else(|| Costs::rough(&scenario.plan));
        Self {
            speed: machine.speed.max(1),
            costs,
            unreadable: scenario.unreadable,
            errs: (machine.errs, machine.errs_from),
            rng,
            mathematics,
            shards: BTreeMap::new(),
            jobs: VecDeque::new(),
            scoring: Scorer::default(),
            // Owners of chapters make them ready before their chapter.
            is_fresh: !scenario.plan.is_by_chapter(),
            takes: 0,
            stolen: 0,
            speedometer: scenario.costs.is_some().then(Speedometer::default),
        }
    }

    pub(crate) fn slow_down(&mut self, factor: u64, admits: bool) {
        self.speed = (self.speed / factor.max(1)).max(1);
        self.speedometer.take_if(|_| !admits);
    }

    pub(crate) fn name(&self, bytes: &[u8]) -> BlobRef {
        blob(&*self.mathematics, bytes)
    }

    fn keep(&self, store: &mut Store, bytes: Vec<u8>) -> BlobRef {
        let blob = self.name(&bytes);
        store.insert(blob.hash, bytes);
        blob
    }

    /// Delays the current job by the cost of this traffic. Returns that cost, microseconds.
    pub(crate) fn steal(&mut self, size: u64, messages: u64, copies: u64) -> u64 {
        let costs = &self.costs;
        let work =
            messages * costs.message + copies * costs.copy + costs.megabyte * size / 1_000_000;
        let took = work * 1_000 / self.speed;
        self.stolen += took;
        took
    }

    /// The time by which the network and scoring delayed the current job meanwhile, microseconds.
    pub(crate) fn delayed(&mut self) -> Option<u64> {
        let stolen = std::mem::take(&mut self.stolen);
        // The time that scoring takes says nothing of how fast the machine trains.
        self.takes += stolen;
        let late = stolen + self.scoring.take_delay();
        (late > 0).then_some(late)
    }

    /// Adds a job; true when it is the only one, and so the current one.
    pub(crate) fn push(&mut self, job: Output) -> bool {
        self.jobs.push_back(job);
        self.jobs.len() == 1
    }

    /// Begins the current job; returns the time that it takes, microseconds.
    pub(crate) fn begin(&mut self, plan: &RunPlan) -> Option<u64> {
        let costs = &self.costs;
        let of = |list: &[u64], shard: ShardId| Costs::of(list, plan, shard);
        let job = self.jobs.front()?;
        let work = if let Output::Train { shard, checkpoint, .. } = *job {
            let made = if plan.merges(shard) { &costs.change } else { &costs.checkpoint };
            let end = if checkpoint { of(made, shard) } else { 0 };
            of(&costs.train, shard) + end
        } else if let Output::Refresh { shard, .. } = *job {
            of(&costs.refresh, shard)
        } else if let Output::Merge { shard, parts, .. } = job {
            // The checkpoint is read and written; the changes are a fraction of it.
            2 * of(&costs.checkpoint, *shard)
                + parts.hashes().len() as u64 * of(&costs.change, *shard)
        } else if let Output::Load { shard, .. } = *job {
            let draws = self.is_fresh && plan.layer(shard) == 0;
            self.is_fresh &= !draws;
            of(&costs.checkpoint, shard) + if draws { costs.prepare } else { 0 }
        } else {
            0
        };

        let luck = self.rng.between(1_000 - costs.spread, 1_000 + costs.spread);
        self.takes = (work * luck / self.speed).max(costs.least_us);
        self.stolen = 0;
        self.scoring.take_delay();
        Some(self.takes)
    }

    /// Adds a score of one of `parts` parts. Returns whether it is the only background job.
    pub(crate) fn score(&mut self, epoch: Output, parts: u64) -> bool {
        let us = (self.costs.evaluate * 1_000 / self.speed / parts).max(self.costs.least_us);
        self.scoring.begin(Background::Score(Box::new(epoch)), us)
    }

    /// Adds a check, which gives `answer`. Returns whether it is the only background job.
    pub(crate) fn check(&mut self, plan: &RunPlan, scope: Scope, answer: Event) -> bool {
        let chapters = scope.chapter + 1 - scope.since;
        let steps = scope.steps(plan);
        let (branches, merges) = match scope.branch {
            Some(_) => (1, 0),
            None => (chapters * u64::from(plan.branches_of(scope.chapter)), chapters),
        };

        let costs = &self.costs;
        let mut work = 0;
        for shard in scope.shards(scope.since, plan) {
            let of = |list: &[u64]| Costs::of(list, plan, shard);
            work += (steps.end - steps.start) * of(&costs.train)
                + (2 * merges + branches) * of(&costs.checkpoint)
                + 2 * branches * of(&costs.change);
        }
        self.scoring.begin(Background::Check(answer), work * 1_000 / self.speed)
    }

    pub(crate) fn scorer(&mut self) -> &mut Scorer {
        &mut self.scoring
    }

    /// Continues scoring for a slice of time; returns the time until the next one, microseconds, or `None`
    /// if a job is done.
    pub(crate) fn score_on(&mut self, check_yields: bool) -> Option<u64> {
        self.scoring.slice(!self.jobs.is_empty(), check_yields)
    }

    /// The benchmarked speed; `None` if real steps are being measured.
    pub(crate) fn benchmark(&self) -> Option<u64> {
        let is_blank = self.speedometer.as_ref().is_none_or(Speedometer::is_blank);
        (self.jobs.is_empty() && is_blank).then_some(self.speed)
    }

    pub(crate) fn finish(&mut self, plan: &RunPlan, store: &mut Store) -> Result<Finished, String> {
        let Some(job) = self.jobs.pop_front() else { return Ok(Finished::default()) };
        // Each is `None` for jobs of another kind.
        let done = self
            .load(store, &job)?
            .or(self.train(store, plan, &job)?)
            .or(self.refresh(store, plan, &job)?)
            .or(self.merge(store, plan, &job)?);
        if let Output::Unload { shard } = &job {
            self.shards.remove(shard);
        }

        let mut finished = Finished::default();
        if let Some(Input::Trained { shard, step, .. }) = done {
            // Drawing labels multiplies nothing, and would make the machine seem slow.
            if plan.feedback_shard() != Some(shard)
                && let Some(speedometer) = &mut self.speedometer
            {
                finished.speed = speedometer.add(plan.cost(shard), self.takes).map(Input::Speed);
            }
            finished.cell = Some((shard, step));
        }
        finished.answer = done.or_else(|| undone(&job, None));
        Ok(finished)
    }

    /// Carries out a load; `None` where the checkpoint was lost.
    fn load(&mut self, store: &Store, job: &Output) -> Result<Option<Input>, String> {
        let &Output::Load { shard, load, step, begin, checkpoint } = job else { return Ok(None) };
        let Some(read) = store.read(checkpoint.as_slice())? else { return Ok(None) };
        let state = match read.first() {
            None if step == 0 => self.mathematics.initial(shard),
            Some(state) if self.mathematics.is_state(shard, step, state) => state.to_vec(),
            // A forged one: requests are checked elsewhere.
            Some(_) => return Ok(None),
            found => return Err(format!("shard {shard} step {step}: checkpoint is {found:?}")),
        };
        let ok = checkpoint.is_none() || !self.rng.hit(self.unreadable);
        if ok {
            let start = state.clone();
            let state =
                if begin > step { self.mathematics.begin(shard, begin, &state) } else { state };
            self.shards.insert(shard, Shard { load, step: begin, start, state });
        } else {
            self.shards.remove(&shard);
        }
        Ok(Some(Input::Loaded { shard, load, ok }))
    }

    /// The shard that `load` brought in, if it can do the job.
    fn loaded(&self, shard: ShardId, load: u64, can: impl FnOnce(u64) -> bool) -> Option<&Shard> {
        self.shards.get(&shard).filter(|loaded| loaded.load == load && can(loaded.step))
    }

    /// Trains a step; `None` where it is refused.
    fn train(
        &mut self,
        store: &mut Store,
        plan: &RunPlan,
        job: &Output,
    ) -> Result<Option<Input>, String> {
        let Output::Train { shard, load, step, ref inputs, feedback, emit, checkpoint } = *job
        else {
            return Ok(None);
        };
        let Some(loaded) = self.loaded(shard, load, |done| plan.can_train(shard, done, step))
        else {
            return Ok(None);
        };

        let Some(read) = store.read(inputs)? else { return Ok(None) };
        let mut named = inputs.iter().zip(&read);
        if let Some((bad, _)) = named.find(|(_, bytes)| !self.mathematics.is_batch(bytes)) {
            return Ok(Some(Input::Refused { shard, load, step, bad: Some(*bad) }));
        }
        let Some(table) = store.read(feedback.as_slice())? else { return Ok(None) };

        let (state, bytes) =
            self.mathematics.train(shard, step, &loaded.state, &read, table.first().copied());
        let batch = emit.then(|| self.keep(store, bytes));
        let start = loaded.start.clone();
        let checkpoint = checkpoint.then(|| {
            let mut told = if plan.merges(shard) {
                self.mathematics.change(shard, &start, &state)
            } else {
                state.clone()
            };
            let (per_mille, first) = self.errs;
            // Sound machines draw nothing here, which keeps their seeds stable.
            if per_mille > 0
                && plan.chapter_of(step) >= first
                && self.rng.hit(per_mille)
                && let Some(byte) = told.last_mut()
            {
                // Well-formed, and wrong.
                *byte ^= 1;
            }
            let blob = self.keep(store, told);
            (blob, loss_micro(&blob))
        });
        self.shards.insert(shard, Shard { load, step: step + 1, start, state });
        Ok(Some(Input::Trained { shard, load, step, batch, checkpoint }))
    }

    /// Carries out a merge; `None` where an input is lost.
    fn merge(
        &mut self,
        store: &mut Store,
        plan: &RunPlan,
        job: &Output,
    ) -> Result<Option<Input>, String> {
        let Output::Merge { shard, step, from, start, ref parts } = *job else { return Ok(None) };
        let Some(read) = store.read(start.as_slice())? else { return Ok(None) };
        let Some(changes) = store.read(parts.hashes())? else { return Ok(None) };
        let begin =
            read.first().map_or_else(|| self.mathematics.initial(shard), |bytes| bytes.to_vec());
        if !self.mathematics.is_state(shard, from, &begin) {
            return Ok(Some(Input::Merged { shard, step, outcome: Merge::Refused(start) }));
        }

        let made = match parts {
            Parts::Branches(_) => self.mathematics.merge(shard, step, &begin, &changes),
            Parts::Means(_) => self.follow(plan, shard, from, begin, &changes),
        };
        let outcome = match made {
            Ok((state, mean)) => {
                Merge::Made { checkpoint: self.keep(store, state), mean: self.keep(store, mean) }
            }
            Err(bad) => Merge::Refused(parts.hashes().get(bad).copied()),
        };
        Ok(Some(Input::Merged { shard, step, outcome }))
    }

    /// The state after the chapters of these means, which begin at `from`, and the last of them.
    fn follow(
        &self,
        plan: &RunPlan,
        shard: ShardId,
        from: u64,
        begin: Vec<u8>,
        means: &[&[u8]],
    ) -> Result<(Vec<u8>, Vec<u8>), usize> {
        let mut state = begin;
        let mut last = Vec::new();
        for (chapter, (at, mean)) in (plan.chapter_of(from)..).zip(means.iter().enumerate()) {
            let end = plan.chapter_start(chapter + 1);
            (state, last) = self.mathematics.merge(shard, end, &state, &[mean]).map_err(|_| at)?;
        }
        Ok((state, last))
    }

    /// Refreshes a step; `None` where it is refused.
    fn refresh(
        &mut self,
        store: &mut Store,
        plan: &RunPlan,
        job: &Output,
    ) -> Result<Option<Input>, String> {
        let Output::Refresh { shard, load, step, ref inputs, feedback } = *job else {
            return Ok(None);
        };
        let Some(loaded) = self.loaded(shard, load, |done| plan.can_refresh(shard, done, step))
        else {
            return Ok(None);
        };
        let Some(inputs) = store.read(inputs)? else { return Ok(None) };
        let Some(table) = store.read(feedback.as_slice())? else { return Ok(None) };
        let bytes =
            self.mathematics.refresh(shard, step, &loaded.state, &inputs, table.first().copied());
        Ok(Some(Input::Refreshed { shard, load, step, batch: self.keep(store, bytes) }))
    }
}

/// Steps between two reports of the speed.
const STEPS: u64 = 32;

/// Share of the newest measurement in the reported speed, percent.
const NEWEST_PERCENT: u64 = 20;

/// A speed below a third of the last one is believed after this long, besides the longest step, microseconds.
const DROP_US: u64 = 1_000_000;

/// The speed of a trainer, measured as a real one measures it.
///
/// It is reported every few steps and smoothed, so that one slow step moves no shard.
#[derive(Debug, Default)]
pub(crate) struct Speedometer {
    steps: u64,
    /// Thousands of multiply-accumulates.
    work: u64,
    us: u64,
    longest_us: u64,
    /// The speed in millions of multiply-accumulates a second; 0 before the first report.
    reported: u64,
}

impl Speedometer {
    /// Whether there was no step since the last report.
    pub(crate) fn is_blank(&self) -> bool {
        self.steps == 0
    }

    /// Adds a step of `work` thousands of multiply-accumulates; returns the speed when a report is
    /// due.
    pub(crate) fn add(&mut self, work: u64, us: u64) -> Option<u64> {
        self.steps += 1;
        self.work += work;
        self.us += us;
        self.longest_us = self.longest_us.max(us);
        let measured = self.work * 1_000 / self.us.max(1);
        let has_dropped = self.us - self.longest_us >= DROP_US && measured < self.reported / 3;
        if self.steps < STEPS && !has_dropped {
            return None;
        }
        let reported = match self.reported {
            old if old == 0 || has_dropped => measured,
            old => (old * (100 - NEWEST_PERCENT) + measured * NEWEST_PERCENT) / 100,
        };
        *self = Self { reported, ..Self::default() };
        Some(reported.max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_due_now_and_then_and_follows_slowly() {
        let mut speedometer = Speedometer::default();
        let mut reports = |us| -> Vec<u64> {
            (0..2 * STEPS).filter_map(|_| speedometer.add(1_000, us)).collect()
        };
        assert_eq!(reports(10_000), [100, 100]);
        assert_eq!(reports(5_000), [120, 136]);
        assert!(speedometer.is_blank());
    }
}
