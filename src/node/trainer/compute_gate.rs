//! Time-slices the thread pool between training and scoring.
//!
//! Rule: only one of them computes at a time, so step times reflect the machine's speed. Scoring
//! gets all idle time, but only a small share while there is training to do.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use ffp2p_net::Activity;
use ffp2p_proto::TRAINING_PARTS;
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::account::Account;
use crate::{
    ff::{Buffers, Mark, Task, Workers},
    system::pool::Pool,
};

/// Maximum credit that scoring can accumulate, in seconds. Bounds a step's delay.
const MAX_CREDIT: f64 = 0.1;

/// Minimum wait in seconds while training is idle and sends no notifications.
const MIN_WAIT: f64 = 0.001;

/// Wait timeout in seconds while training is active.
const NOTIFIED_WAIT: f64 = 1.0;

#[derive(Debug, Default)]
struct Turns {
    scoring_since: Option<Instant>,
    is_training: bool,
    /// Whether scoring waits for its turn.
    is_waiting: bool,
    /// Whether scoring has the same priority as training.
    is_urgent: bool,
    /// Whether an audit gets only the time that training and scores leave.
    audit_yields: bool,
    /// When training became idle.
    idle: Option<Instant>,
    /// Scoring's time budget in seconds; negative when overdrawn.
    credit: f64,
    /// The scores that have asked for a turn and are not finished.
    scores: u32,
    /// The same for audits.
    audits: u32,
    /// Seconds by which scores have had more time than audits, while both were active.
    lead: f64,
    account: Account,
}

impl Turns {
    fn active(&mut self, activity: Activity) -> &mut u32 {
        if activity == Activity::Checking { &mut self.audits } else { &mut self.scores }
    }

    fn are_both_active(&self) -> bool {
        self.scores > 0 && self.audits > 0
    }

    fn trained(&mut self, seconds: f64) {
        if self.audit_yields && self.scores == 0 {
            return;
        }
        let parts = if self.is_urgent { 1.0 } else { TRAINING_PARTS as f64 };
        self.idled(seconds / parts);
    }

    fn idled(&mut self, seconds: f64) {
        self.credit = (self.credit + seconds).min(MAX_CREDIT);
    }

    fn scored(&mut self, activity: Activity, seconds: f64) {
        self.credit -= seconds;
        let own = if activity == Activity::Checking { -seconds } else { seconds };
        self.lead =
            if self.are_both_active() && !self.audit_yields { self.lead + own } else { 0.0 };
    }

    /// Scores and audits get equal time, not equal turns: an audit's turns are far longer.
    fn is_next(&self, activity: Activity) -> bool {
        let is_audit_next = self.lead > 0.0 && !self.audit_yields;
        !self.are_both_active() || (activity == Activity::Checking) == is_audit_next
    }

    /// Seconds until scoring may run, after `idled` seconds of idleness. It may run at zero or below.
    fn wait(&self, idled: f64) -> f64 {
        -self.credit - idled
    }

    fn wait_now(&self) -> f64 {
        self.wait(self.idle.map_or(0.0, |since| since.elapsed().as_secs_f64()))
    }
}

/// The training threads, which training and scoring share.
#[derive(Debug)]
pub(crate) struct ComputeGate {
    pool: Pool,
    turns: Mutex<Turns>,
    changed: Condvar,
    /// Training and audits never compute at once, so they share their scratch memory.
    buffers: Mutex<Buffers>,
    /// Suppresses idle benchmarks while the user needs the machine.
    paused: AtomicBool,
}

impl ComputeGate {
    pub(crate) fn new(pool: Pool) -> Self {
        let turns = Mutex::new(Turns::default());
        Self {
            pool,
            turns,
            changed: Condvar::new(),
            buffers: Mutex::default(),
            paused: AtomicBool::new(false),
        }
    }

    pub(crate) fn pause(&self, paused: bool) {
        self.paused.store(paused, Ordering::Relaxed);
    }

    /// Whether the time is spare: the user does not need the machine, and no score or audit is under way.
    pub(crate) fn may_benchmark(&self) -> bool {
        let turns = self.turns.lock();
        !self.paused.load(Ordering::Relaxed) && turns.scores + turns.audits == 0
    }

    /// Must not be held while waiting for a turn.
    pub(crate) fn buffers(&self) -> MutexGuard<'_, Buffers> {
        self.buffers.lock()
    }

    /// Frees the scratch memory, unless it is in use.
    pub(crate) fn free_buffers(&self) {
        if let Some(mut buffers) = self.buffers.try_lock() {
            *buffers = Buffers::default();
        }
    }

    pub(crate) fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Runs training work, after any scoring turn that is active or due.
    pub(crate) fn train<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut turns = self.turns.lock();
        while turns.scoring_since.is_some() || (turns.is_waiting && turns.wait_now() <= 0.0) {
            self.changed.wait(&mut turns);
        }
        turns.is_training = true;
        drop(turns);
        let begin = Instant::now();
        let made = work();
        let mut turns = self.turns.lock();
        turns.is_training = false;
        turns.account.switch(Activity::Waiting, Instant::now());
        turns.trained(begin.elapsed().as_secs_f64());
        // Waking a scorer that has no credit would cost two context switches a step.
        let is_due = turns.is_waiting && turns.wait_now() <= 0.0;
        drop(turns);
        if is_due {
            self.changed.notify_all();
        }
        made
    }

    /// Charges the trainer's time to `activity` from now on.
    pub(crate) fn set_activity(&self, activity: Activity) {
        self.turns.lock().account.switch(activity, Instant::now());
    }

    /// The time of each of [`Activity::ALL`].
    pub(crate) fn spent(&self) -> Vec<Duration> {
        self.turns.lock().account.spent(Instant::now())
    }

    /// Runs `wait`, and credits the time to scoring.
    pub(crate) fn idle<T>(&self, wait: impl FnOnce() -> T) -> T {
        self.turns.lock().idle = Some(Instant::now());
        self.changed.notify_all();
        let found = wait();
        let mut turns = self.turns.lock();
        if let Some(since) = turns.idle.take() {
            turns.idled(since.elapsed().as_secs_f64());
        }
        found
    }

    /// Marks training as finished for good.
    pub(crate) fn leave(&self) {
        let mut turns = self.turns.lock();
        // After a panic, too: scoring must not wait for a thread that is gone.
        turns.is_training = false;
        turns.idle = Some(Instant::now());
        drop(turns);
        self.changed.notify_all();
    }

    /// Gives scoring equal priority, when many epochs await their scores.
    pub(crate) fn hurry(&self, is_urgent: bool) {
        self.turns.lock().is_urgent = is_urgent;
    }

    /// Sets whether the current audit gets only idle time.
    pub(crate) fn set_audit_yields(&self, yields: bool) {
        self.turns.lock().audit_yields = yields;
    }

    /// Low-priority workers, for scoring and audits.
    pub(crate) fn scorer(&self, activity: Activity) -> Scorer<'_> {
        Scorer { gate: self, activity, has_turn: AtomicBool::new(false) }
    }

    /// Waits for a turn of scoring.
    fn begin_turn(&self, activity: Activity, is_first: bool) {
        let mut turns = self.turns.lock();
        *turns.active(activity) += u32::from(is_first);
        loop {
            turns.is_waiting = true;
            let wait = turns.wait_now();
            let is_free = !turns.is_training && turns.scoring_since.is_none();
            if wait <= 0.0 && is_free && turns.is_next(activity) {
                break;
            }
            // Idle training sends no notifications, so wait for the credit to accrue.
            let accrues = turns.idle.is_some() && turns.is_next(activity);
            let wait = if accrues { wait.max(MIN_WAIT) } else { NOTIFIED_WAIT };
            let wait = Duration::from_secs_f64(wait);
            self.changed.wait_for(&mut turns, wait);
        }
        turns.is_waiting = false;
        turns.scoring_since = Some(Instant::now());
        turns.account.switch(activity, Instant::now());
    }

    fn end_turn(&self, activity: Activity, is_last: bool) {
        let mut turns = self.turns.lock();
        *turns.active(activity) -= u32::from(is_last);
        if let Some(begun) = turns.scoring_since.take() {
            turns.scored(activity, begun.elapsed().as_secs_f64());
            turns.account.switch(Activity::Waiting, Instant::now());
        }
        drop(turns);
        self.changed.notify_all();
    }
}

/// The thread pool, used only during scoring turns.
#[derive(Debug)]
pub(crate) struct Scorer<'a> {
    gate: &'a ComputeGate,
    activity: Activity,
    has_turn: AtomicBool,
}

impl Scorer<'_> {
    /// See [`ComputeGate::buffers`].
    pub(crate) fn buffers(&self) -> MutexGuard<'_, Buffers> {
        self.gate.buffers()
    }
}

impl Workers for Scorer<'_> {
    fn mark(&self, mark: Mark) {
        self.gate.pool.mark(mark);
    }

    fn turn(&self) {
        let has_turn = self.has_turn.swap(true, Ordering::Relaxed);
        if has_turn {
            self.gate.end_turn(self.activity, false);
        }
        self.gate.begin_turn(self.activity, !has_turn);
    }

    fn count(&self) -> usize {
        self.gate.pool.count()
    }

    fn run<'a>(&self, tasks: Vec<Task<'a>>) {
        self.gate.pool.run(tasks);
    }
}

impl Drop for Scorer<'_> {
    fn drop(&mut self) {
        if *self.has_turn.get_mut() {
            self.gate.end_turn(self.activity, true);
        }
    }
}

#[cfg(test)]
#[path = "compute_gate_tests.rs"]
mod tests;
