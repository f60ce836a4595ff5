//! The thread on which a member trains and checks runs, with the sequential reference.

use std::{
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use ffp2p_proto::{
    Hash, RunPlan,
    sweep::{Course, DONE, Transfer, Work},
};

use super::{
    checks::SelfCheck,
    copying::{accept, fetch_set},
    messages::TICK,
    outcome::{Curve, DIVERGED, Outcome, Statement},
    parcel::{Parcel, Set, permille},
    shared::Shared,
    stop::Stop,
    team,
};
use crate::{
    model::{Which, eval_event, main_score, score},
    node::JoinError,
    spec::Run,
    system::{activity::Working, pool::Pool},
    train::{
        schedule::Schedule,
        sequential::{Sequential, Watcher},
    },
};

/// The progress of a run is stored and offered at the end of a chapter, but not more often than this.
const STORE_INTERVAL: Duration = Duration::from_secs(5);

/// Works until the member is closed.
pub(super) fn run(shared: &Shared) {
    let pool = Pool::with(shared.options.threads, shared.options.nice);
    while !shared.is_closed() {
        shared.tidy();
        // Without a network, no other task scores the model that an earlier command has left.
        if shared.net().is_none()
            && let Some(transfer) = shared.next_transfer()
        {
            accept(shared, transfer, None);
        }
        let Some(work) = shared.take_work() else {
            thread::sleep(TICK);
            continue;
        };

        let _working = Working::new();
        let failure = perform(shared, &pool, work).err();
        shared.shelf.set_latest(None);
        shared.end_work(work, failure);
    }
}

fn perform(shared: &Shared, pool: &Pool, work: Work) -> Result<(), JoinError> {
    let number = work.run();
    let run = shared.run(number)?;
    let mut training = Training {
        shared,
        pool,
        number,
        plan: run.spec.run_plan(),
        run,
        origin: Parcel::default(),
        is_whole: true,
        asked: Instant::now(),
    };
    let mut ended = match work {
        Work::Probe(_) => return training.probe().map(drop).or_else(Stop::into_failure),
        Work::Audit(_) => training.train(None, false),
        Work::Team(_) => training.with_team(None),
        Work::Train(_) => training.furthest().and_then(|start| training.train(start, true)),
    };
    if matches!(ended, Err(Stop::WrongStart)) {
        shared.shelf.set_latest(None);
        shared.shelf.forget(number);
        (training.origin, training.is_whole) = (Parcel::default(), true);
        ended = training.train(None, true);
    }
    // A file that has vanished also looks like a divergence.
    training.run.data.check().map_err(|error| JoinError::Input(error.to_string()))?;

    let (checkpoints, outcome) = match ended {
        Ok(set) => {
            let outcome = shared.score(number, &set, pool)?;
            shared.keep(number, &set);
            (set.parcel.digest(&training.plan), outcome)
        }
        Err(Stop::Diverged(diverged)) => (DIVERGED, Outcome::diverged(&diverged.to_string())),
        Err(Stop::Faulty) => {
            shared.ban_self();
            return Ok(());
        }
        Err(stop) => return stop.into_failure(),
    };
    if let Err(stop) = training.make_checkable() {
        return stop.into_failure();
    }
    let Parcel { first, sources, curve, .. } = training.origin;
    shared.publish(
        number,
        Statement {
            run: shared.plan.run_id(number),
            parts: shared.plan.parts(number).digest(),
            machine_name: shared.options.name.clone(),
            first,
            checkpoints,
            sources: (!training.is_whole).then_some(sources),
            outcome,
            curve,
        },
    );
    Ok(())
}

struct Training<'a> {
    shared: &'a Shared,
    pool: &'a Pool,
    number: u16,
    run: Run,
    plan: RunPlan,
    /// What is known of the checkpoints so far.
    origin: Parcel,
    /// Whether all steps were made here, in one go.
    is_whole: bool,
    /// When the sweep was last asked how the work goes on.
    asked: Instant,
}

impl<'a> Training<'a> {
    fn sequential(&self) -> Result<Sequential, Stop> {
        let schedule = Schedule::new_in(&self.shared.env, &self.run, self.shared.options.threads);
        let schedule = schedule.map_err(|error| JoinError::Input(error.to_string()))?;
        Ok(Sequential::new(self.run.spec.clone(), schedule))
    }

    /// Trains a chapter, or the rest of it. Returns how the work goes on.
    fn chapter(
        &mut self,
        sequential: &mut Sequential,
        chapter: u64,
        watcher: &mut (dyn Watcher + Send),
    ) -> Result<Course, Stop> {
        let mut course = Course::GoOn;
        let Self { shared, pool, plan, asked, .. } = self;
        let mut proceed = |steps: &[u64]| {
            if asked.elapsed() >= TICK {
                *asked = Instant::now();
                let done = steps.iter().sum::<u64>() / steps.len() as u64;
                course = shared.advance(permille(done, plan.steps).min(DONE - 1));
            }
            course != Course::Yield
        };
        let trained =
            pool.inside(|| sequential.watched_chapter(chapter, *pool, &mut proceed, watcher));
        Ok(if trained.map_err(Stop::Diverged)?.is_some() { course } else { Course::Yield })
    }

    /// Trains the first chapter, and returns the digest of its checkpoints.
    fn probe(&mut self) -> Result<Hash, Stop> {
        let mut sequential = self.sequential()?;
        let first = match self.chapter(&mut sequential, 0, &mut ()) {
            Ok(_) if sequential.step() != Some(self.plan.chapter_start(1)) => {
                return Err(Stop::Yielded);
            }
            Ok(_) => Set::new(sequential.checkpoints(), &self.origin).parcel.digest(&self.plan),
            Err(Stop::Diverged(_)) => DIVERGED,
            Err(stop) => return Err(stop),
        };
        self.run.data.check().map_err(|error| JoinError::Input(error.to_string()))?;
        self.shared.state().found_first(self.number, first);
        Ok(first)
    }

    /// Gives this machine's first result a first chapter. Without one, peers would train the whole run to check it.
    fn make_checkable(&mut self) -> Result<(), Stop> {
        let can_be_probed = self.shared.state().sweep.claims().can_be_probed();
        if self.origin.first.is_none() && self.shared.net().is_some() && !can_be_probed {
            // The probe's time must not count as that of the run.
            self.shared.advance(DONE);
            self.origin.first = Some(self.probe()?);
        }
        Ok(())
    }

    /// The furthest checkpoints of the run, from this machine or from a peer.
    fn furthest(&self) -> Result<Option<Set>, Stop> {
        let (shared, run) = (self.shared, self.number);
        let state = shared.state();
        let own = state.sweep.held(run).filter(|held| state.may_resume(run, held));
        let own = own.map_or(0, |held| held.permille);
        let holder = state.sweep.holder(run, shared.now()).filter(|(theirs, _)| *theirs > own);
        drop(state);

        if let Some((_, from)) = holder {
            let transfer = Transfer { run, from, is_urgent: true };
            let fetched = shared.block_on(fetch_set(shared, transfer)).ok_or(Stop::Yielded)?;
            shared.state().sweep.end_transfer(transfer, fetched.is_none(), shared.now());
            if fetched.is_some() {
                return Ok(fetched);
            }
        }
        Ok(shared.shelf.read(run).filter(|_| own > 0))
    }

    /// Resumes from `start`, unless its first chapter is false or its bytes are no checkpoints.
    fn resume(&mut self, start: Option<Set>) -> Result<(Sequential, SelfCheck<'a>), Stop> {
        let mut sequential = self.sequential()?;
        let mut starts = Vec::new();
        if let Some(mut start) = start
            && self.trusts(&mut start.parcel)?
            && sequential.resume(&start.checkpoints()) > 0
        {
            starts = start.checkpoints();
            self.origin = start.parcel;
            self.is_whole = false;
        }
        let step = sequential.step().unwrap_or(0);
        Ok((sequential, SelfCheck::new(self.shared, &self.run, step, &self.origin, starts)))
    }

    fn trusts(&mut self, start: &mut Parcel) -> Result<bool, Stop> {
        if !start.is_foreign_to(self.shared.options.machine.id().key()) {
            return Ok(true);
        } else if self.shared.options.audit_percent > 0 {
            return Ok(start.first == Some(self.probe()?));
        }
        // A machine signs only a first chapter that it has computed.
        start.first = None;
        Ok(true)
    }

    /// Trains to the end. Progress that `is_shared` is stored, and offered to peers.
    fn train(&mut self, mut start: Option<Set>, is_shared: bool) -> Result<Set, Stop> {
        // A model needs no schedule, and its store may lack the tables that only a resumption needs.
        if let Some(set) = start.take_if(|it| it.parcel.step(&self.plan) == self.plan.steps) {
            if set.assemble(&self.shared.env, &self.run.spec, Which::Tuned).is_ok() {
                self.origin = Parcel { first: None, ..set.parcel.clone() };
                self.origin.add_source(self.shared.options.machine.id().key());
                self.is_whole = false;
                return Ok(Set { parcel: self.origin.clone(), ..set });
            }
            self.shared.shelf.forget(self.number);
        }

        let (mut sequential, mut checks) = self.resume(start)?;
        self.origin.add_source(self.shared.options.machine.id().key());
        self.shared.advance(permille(sequential.step().unwrap_or(0), self.plan.steps));
        let mut stored = Instant::now();
        let mut took = Duration::ZERO;
        let mut latest = None;
        let mut course = Course::GoOn;
        while let Some(from) = sequential.step() {
            let began = Instant::now();
            // A team would have to reach back to check this machine's last chapter, so that is checked here first.
            let ends_turn = course == Course::Share && self.shared.net().is_some();
            let is_last = ends_turn || self.plan.chapter_end(from) == self.plan.steps;
            let is_stored = stored.elapsed() + took >= STORE_INTERVAL;
            checks.begin(&sequential, is_last, is_stored);
            course = self.checked_chapter(&mut sequential, &mut checks, from)?;
            took = began.elapsed();
            let is_long = is_stored || stored.elapsed() >= STORE_INTERVAL;
            if course != Course::Yield && from > 0 && !is_last && !is_long {
                continue;
            }

            // The next turn is better off with an older set that it can check cheaply.
            let lacks_starts = |step| step < self.plan.steps && !checks.has_starts(step);
            let keeps_latest = course == Course::Yield
                && latest.is_some()
                && sequential.step().is_some_and(lacks_starts);
            if !keeps_latest && let Some(set) = self.set_of(&sequential, &checks, from) {
                if set.parcel.lacks_seal(&self.plan) {
                    return Err(Stop::WrongStart);
                } else if sequential.step() == Some(self.plan.steps) {
                    return Ok(set);
                }
                latest = is_shared.then(|| Arc::new(set));
            }
            if let Some(set) = &latest {
                // Most runs are short, and only their end is worth the disk.
                if course == Course::Yield || ends_turn || is_long {
                    self.shared.keep(self.number, set);
                }
                self.shared.offer(self.number, Arc::clone(set));
            }
            stored = Instant::now();
            if course == Course::Yield {
                break;
            } else if ends_turn {
                drop((sequential, checks));
                self.shared.state().sweep.open_team();
                return self.with_team(latest);
            }
        }
        Err(Stop::Yielded)
    }

    /// Trains the chapter that goes on at step `from`, scores it and does the check that is due.
    fn checked_chapter(
        &mut self,
        sequential: &mut Sequential,
        checks: &mut SelfCheck<'_>,
        from: u64,
    ) -> Result<Course, Stop> {
        let course = self.chapter(sequential, self.plan.chapter_of(from), checks);
        if from == 0 && matches!(course, Err(Stop::Diverged(_))) {
            self.origin.first = Some(DIVERGED);
        }
        let course = course?;
        let end = self.plan.chapter_end(from);
        if sequential.step() == Some(end) {
            self.score_epochs(sequential, end);
        }

        let Self { shared, pool, .. } = *self;
        let can_wait = end < self.plan.steps;
        let proceed = || !(shared.is_closed() || (can_wait && shared.env.is_paused()));
        match pool.inside(move || checks.end(sequential, pool, &proceed)) {
            Ok(()) => Ok(course),
            // The check stays open in the ledger. Only a model must not be stored that way.
            Err(Stop::Yielded) if can_wait => Ok(Course::Yield),
            Err(stop) => Err(stop),
        }
    }

    /// The present checkpoints, after a chapter that went on at step `from`; `None` if the run cannot resume here.
    fn set_of(
        &mut self,
        sequential: &Sequential,
        checks: &SelfCheck<'_>,
        from: u64,
    ) -> Option<Set> {
        let step = sequential.step().filter(|step| *step > 0)?;
        let mut checkpoints = sequential.checkpoints();
        if step < self.plan.steps {
            checks.add_starts(&mut checkpoints, step);
        }
        self.origin.ledger = Some(checks.ledger());
        let mut set = Set::new(checkpoints, &self.origin);
        if from == 0 && step == self.plan.chapter_start(1) {
            set.parcel.first = Some(set.parcel.digest(&self.plan));
            self.origin.first = set.parcel.first;
        }
        Some(set)
    }

    fn score_epochs(&mut self, sequential: &Sequential, step: u64) {
        let Run { spec, data, .. } = &self.run;
        for epoch in self.plan.epochs_ending(step).filter(|it| Curve::has_point(*it, spec.epochs)) {
            let Ok((found, _)) =
                score(&self.shared.env, &mut sequential.network(), spec, data, epoch, self.pool);
            if let Some((epoch, value)) = main_score(&eval_event(spec, &found)) {
                self.origin.curve.push(epoch, value);
            }
        }
        self.shared.state().curve = self.origin.curve.clone();
    }

    fn with_team(&mut self, start: Option<Arc<Set>>) -> Result<Set, Stop> {
        self.is_whole = false;
        let set = team::train(self.shared, self.number, &self.run, start.as_deref(), &self.origin)?;
        self.origin = set.parcel.clone();
        Ok(set)
    }
}
