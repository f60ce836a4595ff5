//! Shares the thread pool between training and side work.
//!
//! Rule: only one of them computes at a time, so step times reflect the machine's speed. Side work runs while the trainer is
//! idle. If it is urgent, the two take turns.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use ffp2p_net::Activity;
use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::{
    ff::{Buffers, Mark, Task, Workers},
    system::pool::Pool,
};

/// One kind of side work: the scores, or the audits.
#[derive(Debug, Default)]
struct Lane {
    /// Jobs that have asked for a turn and are not finished.
    jobs: u32,
    is_urgent: bool,
    /// By how much it has had more time than the other lane.
    lead: Duration,
}

#[derive(Debug, Default)]
struct Turns {
    lanes: [Lane; 2],
    side_turn_since: Option<Instant>,
    is_training: bool,
    is_trainer_idle: bool,
    /// What is left of the trainer's turn, which is as long as the last side turn.
    owed: Duration,
    account: Account,
}

fn lane_of(activity: Activity) -> usize {
    usize::from(activity == Activity::Checking)
}

impl Turns {
    /// The lane whose turn is next; `None` if it is the trainer's.
    fn next(&self) -> Option<usize> {
        let ready = self.lanes.iter().enumerate().filter(|(_, lane)| {
            lane.jobs > 0 && (self.is_trainer_idle || (lane.is_urgent && self.owed.is_zero()))
        });
        ready.min_by_key(|(_, lane)| (!lane.is_urgent, lane.lead)).map(|(at, _)| at)
    }

    /// The lanes get equal time, not equal turns: an audit's turns are far longer.
    fn charge(&mut self, lane: usize, took: Duration) {
        let other = self.lanes[1 - lane].lead;
        self.lanes[1 - lane].lead = other.saturating_sub(took);
        self.lanes[lane].lead = took.saturating_sub(other);
        self.owed = took;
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
    /// Suppresses idle benchmarks during the quick model's fit, which has threads of its own.
    is_fitting: AtomicBool,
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
            is_fitting: AtomicBool::new(false),
        }
    }

    pub(crate) fn pause(&self, paused: bool) {
        self.paused.store(paused, Ordering::Relaxed);
    }

    pub(crate) fn set_fitting(&self, is_fitting: bool) {
        self.is_fitting.store(is_fitting, Ordering::Relaxed);
    }

    /// Whether the time is spare: the user does not need the machine, and no side work is under way.
    pub(crate) fn may_benchmark(&self) -> bool {
        let turns = self.turns.lock();
        !self.paused.load(Ordering::Relaxed)
            && !self.is_fitting.load(Ordering::Relaxed)
            && turns.lanes.iter().all(|lane| lane.jobs == 0)
    }

    /// The scratch memory. It must not be held while waiting for a turn.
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
        while turns.side_turn_since.is_some() || turns.next().is_some() {
            self.changed.wait(&mut turns);
        }
        turns.is_training = true;
        drop(turns);

        let begin = Instant::now();
        let made = work();

        let mut turns = self.turns.lock();
        turns.is_training = false;
        turns.account.switch(Activity::Waiting, Instant::now());
        turns.owed = turns.owed.saturating_sub(begin.elapsed());
        // Waking side work in vain would cost two context switches a step.
        let is_due = turns.next().is_some();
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

    /// Runs `wait`, and leaves the time to side work.
    pub(crate) fn idle<T>(&self, wait: impl FnOnce() -> T) -> T {
        self.leave();
        let found = wait();
        self.turns.lock().is_trainer_idle = false;
        found
    }

    /// Marks the trainer as idle, or as gone.
    pub(crate) fn leave(&self) {
        let mut turns = self.turns.lock();
        // After a panic, too: scoring must not wait for a thread that is gone.
        turns.is_training = false;
        turns.is_trainer_idle = true;
        drop(turns);
        self.changed.notify_all();
    }

    /// Sets whether scores, or audits, take turns with the training.
    pub(crate) fn set_urgent(&self, activity: Activity, is_urgent: bool) {
        let was_urgent =
            std::mem::replace(&mut self.turns.lock().lanes[lane_of(activity)].is_urgent, is_urgent);
        if was_urgent != is_urgent {
            self.changed.notify_all();
        }
    }

    /// Low-priority workers, for scoring and audits.
    pub(crate) fn scorer(&self, activity: Activity) -> Scorer<'_> {
        Scorer { gate: self, activity, has_turn: AtomicBool::new(false) }
    }

    /// Waits for a turn of scoring.
    fn begin_turn(&self, activity: Activity, is_first: bool) {
        let mut turns = self.turns.lock();
        let lane = lane_of(activity);
        turns.lanes[lane].jobs += u32::from(is_first);
        while turns.is_training || turns.side_turn_since.is_some() || turns.next() != Some(lane) {
            self.changed.wait(&mut turns);
        }
        turns.side_turn_since = Some(Instant::now());
        turns.account.switch(activity, Instant::now());
    }

    fn end_turn(&self, activity: Activity, is_last: bool) {
        let mut turns = self.turns.lock();
        turns.lanes[lane_of(activity)].jobs -= u32::from(is_last);
        if let Some(begun) = turns.side_turn_since.take() {
            turns.charge(lane_of(activity), begun.elapsed());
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

/// Where a node's time goes, from its first step on. The gate runs one activity at a time, so the times add up.
///
/// The network has threads of its own: on a busy processor it makes each activity take longer.
#[derive(Debug, Default)]
struct Account {
    /// `None` before the first step.
    current: Option<(Activity, Instant)>,
    spent: [Duration; Activity::ALL.len()],
}

impl Account {
    fn switch(&mut self, next: Activity, now: Instant) {
        if let Some((activity, since)) = self.current {
            self.spent[activity as usize] += now.saturating_duration_since(since);
        }
        if self.current.is_some() || next == Activity::Training {
            self.current = Some((next, now));
        }
    }

    /// The time of each of [`Activity::ALL`].
    fn spent(&mut self, now: Instant) -> Vec<Duration> {
        if let Some((activity, _)) = self.current {
            self.switch(activity, now);
        }
        self.spent.to_vec()
    }
}

#[cfg(test)]
#[path = "compute_gate_tests.rs"]
mod tests;

#[cfg(test)]
mod account_tests {
    use super::*;

    #[test]
    fn every_second_since_the_first_step_is_counted_once() {
        let mut account = Account::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (activity, second) in [
            (Activity::Merging, 0),
            (Activity::Training, 5),
            (Activity::Waiting, 8),
            (Activity::Training, 9),
        ] {
            account.switch(activity, at(second));
        }
        let seconds: Vec<u64> = account.spent(at(13)).iter().map(Duration::as_secs).collect();
        assert_eq!(seconds, [7, 0, 0, 0, 0, 1]);
    }
}
