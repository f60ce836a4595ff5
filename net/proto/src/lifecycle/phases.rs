//! What a machine does before, between and after runs. A shell reports what it sees, and carries out the [`Phase`].
//!
//! A helper on standby asks the members whether the run is complete. If all members leave, a helper that has left as
//! surplus resumes the run. The first search for a run lies outside this state machine, because only then is the user
//! present to answer prompts.
//!
//! Rule: silence ends nothing. A machine leaves a run only if that is complete, stopped, beyond its means or a
//! demonstration, if nobody is left to hand it over, if it is surplus there, or for another run that has a better claim on it.

use std::collections::VecDeque;

use super::view::MIN_WORKERS;
pub use super::view::{Demand, Seat, Sighting, Stage, Standing, View};
use crate::{Hash, Time};

/// Peers get this long to answer, so that a machine chooses among all runs.
const SEARCH_MS: u64 = 1500;

/// A run that is out of sight for this long counts as lost.
const LOST_MS: u64 = 6000;

/// How long a machine waits for the holders of a lost run while another run has work.
const ABANDON_MS: u64 = 20_000;

/// A run must stay stopped for this long: a request may still be on its way, and the news has to be passed on.
const CONFIRM_STOP_MS: u64 = 2000;

/// How long a machine stays for peers that lack the model while another run has work.
const MAX_LINGER_MS: u64 = 30_000;

/// The pause after a failure. It doubles with each further one.
const RETRY_MS: u64 = 5000;
const MAX_DOUBLINGS: u32 = 8;

/// How long a machine must have been spare before it moves. Speeds take a while to be measured.
const SPARE_MS: u64 = 8000;

/// Machines that could move take turns of this length, so that each sees whether the one before it has left.
///
/// In each turn in which a free seat stays free, a waiting helper passes half of those before it.
const TURN_MS: u64 = 3000;

/// A machine does not return this soon to a run in which it was spare.
const STAY_AWAY_MS: u64 = 600_000;

const MAX_REMEMBERED: usize = 256;

/// What a machine is to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Searching,
    /// No run has work.
    Waiting,
    /// A run is about to begin.
    Expecting(Hash),
    /// The run that was about to begin is out of sight.
    Missing,
    ComputingFeatures(Hash),
    /// It would compute features. Within a run, `State` keeps the pause.
    Paused(Hash),
    /// The run has all the machines that it can use.
    Standby(Hash),
    Fetching(Hash),
    /// The run is complete, so its data are not wanted.
    FetchingModel(Hash),
    Training(Hash),
    Serving(Hash),
    /// Its only run was stopped, or has failed.
    Ended,
}

/// A run that is passed over.
#[derive(Debug)]
struct Remembered {
    id: Hash,
    failures: u32,
    /// When to try the run again; `None` if this machine has done its part.
    retry_at: Option<Time>,
    /// When this machine left it for lack of work.
    left_at: Option<Time>,
}

/// The run in which this machine waits for a seat.
#[derive(Debug)]
struct Queued {
    id: Hash,
    /// The free seats there, and since when that number has not changed.
    free_seats: usize,
    since: Time,
}

/// The decisions of one `join`.
#[derive(Debug)]
pub struct Lifecycle {
    /// Whether it goes on to further runs.
    helps_all_day: bool,
    phase: Phase,
    entered: Time,
    /// When the run of this phase was last in sight.
    last_seen: Time,
    stopped_since: Option<Time>,
    /// Since when it could move to another run, and the workers of its own at that time.
    movable_since: Option<(Time, u16)>,
    surplus_since: Option<Time>,
    queued: Option<Queued>,
    /// When it began, or last chose a run. Whatever began earlier is no news.
    last_choice: Time,
    is_expecting: bool,
    is_in_demonstration: bool,
    has_seen_real_run: bool,
    remembered: VecDeque<Remembered>,
}

impl Lifecycle {
    pub fn for_one_run(now: Time) -> Self {
        Self {
            helps_all_day: false,
            phase: Phase::Searching,
            entered: now,
            last_seen: now,
            stopped_since: None,
            movable_since: None,
            surplus_since: None,
            queued: None,
            last_choice: now,
            is_expecting: false,
            is_in_demonstration: false,
            has_seen_real_run: false,
            remembered: VecDeque::new(),
        }
    }

    pub fn for_all_day(now: Time) -> Self {
        Self { helps_all_day: true, ..Self::for_one_run(now) }
    }

    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Whether other runs can change its phase. If not, a [`View`] needs none.
    pub fn is_looking(&self) -> bool {
        if let Phase::Training(_) = self.phase {
            return self.is_in_demonstration || self.helps_all_day;
        }
        self.helps_all_day || self.run().is_none()
    }

    /// The run whose [`Standing`] matters.
    pub fn run(&self) -> Option<Hash> {
        let (Phase::Fetching(id)
        | Phase::FetchingModel(id)
        | Phase::Training(id)
        | Phase::Serving(id)) = self.phase
        else {
            return None;
        };
        Some(id)
    }

    /// The run in which it waits for a seat.
    pub fn standby(&self) -> Option<Hash> {
        if let Phase::Standby(id) = self.phase { Some(id) } else { None }
    }

    /// Takes a run that the user, or a first search, has chosen.
    pub fn choose(&mut self, id: Hash, stage: Stage, now: Time) {
        self.is_in_demonstration = stage == Stage::Demonstration;
        self.has_seen_real_run |= !self.is_in_demonstration;
        self.is_expecting = matches!(stage, Stage::Reading | Stage::SharingPhotos);
        if self.is_expecting {
            return self.enter(Phase::Expecting(id), now);
        }
        self.last_choice = now;
        self.queued = None;
        self.enter(
            if stage == Stage::Complete { Phase::FetchingModel(id) } else { Phase::Fetching(id) },
            now,
        );
    }

    /// The inputs are fetched, or there are no more features to compute.
    pub fn succeeded(&mut self, now: Time) {
        if let Phase::Fetching(id) | Phase::FetchingModel(id) = self.phase {
            self.enter(Phase::Training(id), now);
        } else if let Phase::ComputingFeatures(id) = self.phase {
            self.remember(id).retry_at = None;
            self.enter(Phase::Expecting(id), now);
        }
    }

    /// The work of this phase cannot be done now.
    pub fn failed(&mut self, now: Time) {
        if let Phase::ComputingFeatures(id) = self.phase {
            self.remember(id).retry_at = Some(Time(now.0 + RETRY_MS));
            self.enter(Phase::Expecting(id), now);
        } else if let Some(id) = self.run() {
            let run = self.remember(id);
            run.retry_at = Some(Time(now.0 + (RETRY_MS << run.failures)));
            run.failures = (run.failures + 1).min(MAX_DOUBLINGS);
            self.leave(now);
        }
    }

    /// Moves on to the phase that `view` calls for. Call it a few times a second.
    pub fn observe(&mut self, view: &View, now: Time) {
        self.stopped_since =
            (view.standing == Standing::Stopped).then(|| self.stopped_since.unwrap_or(now));
        let is_stopped = self.stopped_since.is_some_and(|at| now.since(at) >= CONFIRM_STOP_MS);
        match self.phase {
            Phase::Ended => {}
            Phase::Searching if now.since(self.entered) < SEARCH_MS => {}
            _ if is_stopped && self.run().is_some() => self.leave(now),
            Phase::Fetching(id) if view.sees_complete(id) => {
                self.enter(Phase::FetchingModel(id), now)
            }
            Phase::Fetching(id) | Phase::FetchingModel(id) if view.sees(id) => self.last_seen = now,
            Phase::Fetching(_) | Phase::FetchingModel(_) => {
                if self.helps_all_day && now.since(self.last_seen) >= ABANDON_MS {
                    self.take_work(view, now);
                }
            }
            Phase::Training(id) => self.train(id, view, now),
            Phase::Serving(id) => self.serve(id, view, now),
            Phase::ComputingFeatures(id) if !view.is_paused && self.has_turn(id, view, now) => {
                self.last_seen = now
            }
            Phase::ComputingFeatures(id) | Phase::Paused(id) | Phase::Expecting(id) => {
                let is_lost = now.since(self.last_seen) >= LOST_MS;
                self.wait(if is_lost { Phase::Missing } else { Phase::Expecting(id) }, view, now);
            }
            Phase::Missing => self.wait(Phase::Missing, view, now),
            Phase::Standby(_) if now.since(self.last_seen) < LOST_MS => {
                self.wait(self.phase, view, now);
            }
            Phase::Searching | Phase::Waiting | Phase::Standby(_) => {
                self.wait(Phase::Waiting, view, now)
            }
        }
    }

    fn train(&mut self, id: Hash, view: &View, now: Time) {
        if matches!(view.standing, Standing::Needed | Standing::Complete) {
            self.remember(id).retry_at = None;
            self.enter(Phase::Serving(id), now);
        } else if self.is_in_demonstration {
            self.wait(self.phase, view, now);
        } else if self.helps_all_day && view.standing != Standing::Stranded {
            self.last_seen = now;
            self.consider_moving(id, view, now);
            self.consider_standby(id, view, now);
        } else if self.helps_all_day && now.since(self.last_seen) >= ABANDON_MS {
            self.failed(now);
        }
    }

    fn consider_moving(&mut self, id: Hash, view: &View, now: Time) {
        let open = view.runs.iter().filter(|run| self.rank(run, view, now).is_some());
        let delays = open.filter_map(|run| Some((self.delay_of_move(run, view, now)?, run)));
        let best = delays.min_by_key(|(delay, run)| (*delay, view.precedence(run)));
        self.movable_since
            .take_if(|(_, workers)| best.is_none() || *workers != view.demand.workers);

        let Some((delay, run)) = best else { return };
        let (since, _) = *self.movable_since.get_or_insert((now, view.demand.workers));
        if now.since(since) >= delay {
            let left = self.remember(id);
            left.retry_at = Some(now);
            left.left_at = view.seat.is_some_and(|seat| seat.is_idle).then_some(now);
            // All helpers of an abandoned run move at once, and so must queue.
            if view.demand.is_attended || self.takes_seat(run, now) {
                self.choose(run.id, run.stage, now);
            }
        }
    }

    /// Leaves a run in which this machine is surplus, but only while a machine that has asked for the run is in it. Otherwise
    /// the helpers may hold the only copies of its data.
    fn consider_standby(&mut self, id: Hash, view: &View, now: Time) {
        let is_surplus = self.phase == Phase::Training(id)
            && view.demand.is_attended
            && view.seat.is_some_and(|seat| seat.is_surplus && !seat.is_keeper);
        self.surplus_since = is_surplus.then(|| self.surplus_since.unwrap_or(now));
        if self.surplus_since.is_some_and(|since| now.since(since) >= SPARE_MS) {
            let left = self.remember(id);
            left.retry_at = Some(now);
            left.left_at = Some(now);
            self.queued = Some(Queued { id, free_seats: 0, since: now });
            self.enter(Phase::Standby(id), now);
        }
    }

    fn was_spare_in(&self, run: Hash, now: Time) -> bool {
        let known = self.remembered.iter().find(|known| known.id == run);
        known.and_then(|known| known.left_at).is_some_and(|at| now.since(at) < STAY_AWAY_MS)
    }

    fn free_seats(&self, run: &Sighting, now: Time) -> usize {
        run.crowd.free_seats(self.was_spare_in(run.id, now))
    }

    /// Whether a run has a seat for this machine. With each turn in which nobody enters, it passes half of the machines before it.
    fn has_seat(&self, run: &Sighting, now: Time) -> bool {
        if !self.helps_all_day || run.stage != Stage::Unfinished {
            return true;
        }
        let free_seats = self.free_seats(run, now);
        let queued =
            self.queued.as_ref().filter(|it| (it.id, it.free_seats) == (run.id, free_seats));
        let turns = queued.map_or(0, |queued| now.since(queued.since) / TURN_MS);
        run.crowd.place() >> turns.min(MAX_DOUBLINGS.into()) < free_seats
    }

    /// Whether this machine may enter a run now. If not, it goes on standby.
    pub fn takes_seat(&mut self, run: &Sighting, now: Time) -> bool {
        let has_seat = self.has_seat(run, now);
        if !has_seat {
            self.stand_by(run, now);
        }
        has_seat
    }

    fn stand_by(&mut self, run: &Sighting, now: Time) {
        let free_seats = self.free_seats(run, now);
        if self.queued.as_ref().is_none_or(|it| (it.id, it.free_seats) != (run.id, free_seats)) {
            self.queued = Some(Queued { id: run.id, free_seats, since: now });
        }
        self.has_seen_real_run = true;
        self.is_in_demonstration = false;
        self.enter(Phase::Standby(run.id), now);
    }

    /// How long this machine waits before it leaves its unfinished run for `other`; `None` if it stays.
    fn delay_of_move(&self, other: &Sighting, view: &View, now: Time) -> Option<u64> {
        let own = &view.demand;
        let is_behind = own.claim().is_behind(other.demand.claim());
        if own.claim().yields_to(other.demand.claim()) {
            return (other.stage != Stage::Postponed).then_some(0);
        }
        if self.is_held_back(other, view, now) {
            return None;
        }
        if is_behind && other.stage == Stage::SharingPhotos {
            return Some(0);
        }
        let wants_it = !self.was_spare_in(other.id, now) && self.free_seats(other, now) > 0;
        if other.stage != Stage::Unfinished || !wants_it || view.is_abandoned(other) {
            return None;
        }

        let seat = view.seat.filter(|seat| own.is_attended || !seat.is_keeper)?;
        let (staying, wait_ms) = match (is_behind, seat.is_idle) {
            (true, _) => (0, 0),
            (false, true) => (MIN_WORKERS, SPARE_MS),
            (false, false) if own.is_divisible && !other.demand.claim().is_behind(own.claim()) => {
                (own.workers.saturating_add(other.demand.workers).div_ceil(2), SPARE_MS)
            }
            (false, false) => (own.capacity(), SPARE_MS),
        };
        let movers = own.workers.saturating_sub(staying).min(other.demand.room());
        let turns = seat.turn.saturating_sub(movers.checked_sub(1)?);
        Some(wait_ms + TURN_MS * u64::from(turns))
    }

    fn serve(&mut self, id: Hash, view: &View, now: Time) {
        match view.standing {
            // An audit has found a false chapter.
            Standing::Unfinished | Standing::Stranded => self.enter(Phase::Training(id), now),
            Standing::Stopped => {}
            _ if !self.helps_all_day || now.since(self.entered) < SEARCH_MS => {}
            Standing::Needed if now.since(self.entered) < MAX_LINGER_MS => {}
            Standing::Needed | Standing::Complete => _ = self.take_work(view, now),
        }
    }

    /// Takes work, or else expects a run that is about to begin, or else stays `idle`.
    fn wait(&mut self, idle: Phase, view: &View, now: Time) {
        let coming = view.coming();
        self.has_seen_real_run |= coming.is_some();
        if self.take_work(view, now) {
            return;
        }
        let Some(coming) = coming else {
            self.phase = idle;
            return;
        };
        self.choose(coming.id, coming.stage, now);
        if view.is_paused && coming.stage == Stage::SharingPhotos {
            self.phase = Phase::Paused(coming.id);
        }
    }

    /// Turns to the run that needs this machine most. Returns whether there is one.
    fn take_work(&mut self, view: &View, now: Time) -> bool {
        let ranked = view.runs.iter().filter_map(|run| Some((self.rank(run, view, now)?, run)));
        let best = ranked.min_by_key(|(rank, run)| {
            let is_full = run.demand.room() == 0;
            let is_held_back = self.is_held_back(run, view, now);
            (view.is_abandoned(run), is_held_back, *rank, is_full, view.precedence(run))
        });
        let Some((_, run)) = best else { return false };
        if !self.takes_seat(run, now) {
            return true;
        }
        self.choose(run.id, run.stage, now);
        if run.stage == Stage::SharingPhotos {
            self.phase = Phase::ComputingFeatures(run.id);
        }
        true
    }

    /// Whether a job that comes before this one can use this machine.
    fn is_held_back(&self, run: &Sighting, view: &View, now: Time) -> bool {
        view.ahead_of(&run.demand).any(|first| {
            matches!(first.stage, Stage::Unfinished | Stage::SharingPhotos)
                && first.demand.room() > 0
                && self.has_seat(first, now)
                && self.rank(first, view, now).is_some()
        })
    }

    /// Whether a job is in sight, and none holds it back.
    fn has_turn(&self, id: Hash, view: &View, now: Time) -> bool {
        view.runs.iter().any(|run| run.id == id && !self.is_held_back(run, view, now))
    }

    /// The priority of a run, the lowest first; `None` if the run has nothing for this machine.
    fn rank(&self, run: &Sighting, view: &View, now: Time) -> Option<u8> {
        let known = self.remembered.iter().find(|known| known.id == run.id);
        let is_resting = known.and_then(|known| known.retry_at).is_some_and(|at| now < at);
        if is_resting || self.run() == Some(run.id) {
            return None;
        }
        let is_done = known.is_some_and(|known| known.retry_at.is_none());
        match run.stage {
            // Even one that was complete here: its machines lack what this one has kept.
            Stage::Unfinished => Some(if self.has_seat(run, now) { 0 } else { 4 }),
            Stage::SharingPhotos => (!is_done && !view.is_paused).then_some(1),
            // A short run is complete before anybody can join. Its model should be here all the same.
            Stage::Complete => {
                let age_ms = if self.is_expecting { run.newcomer_ms } else { run.age_ms };
                let was_awaited = self.queued.as_ref().is_some_and(|queued| queued.id == run.id);
                (was_awaited || (!is_done && age_ms <= now.since(self.last_choice))).then_some(2)
            }
            Stage::Postponed => view.coming().is_none().then_some(3),
            Stage::Demonstration => (!self.has_seen_real_run && self.run().is_none()).then_some(5),
            Stage::Reading => None,
        }
    }

    fn leave(&mut self, now: Time) {
        self.is_in_demonstration = false;
        self.enter(if self.helps_all_day { Phase::Searching } else { Phase::Ended }, now);
    }

    fn enter(&mut self, phase: Phase, now: Time) {
        self.phase = phase;
        self.entered = now;
        self.last_seen = now;
        self.stopped_since = None;
        self.movable_since = None;
        self.surplus_since = None;
    }

    fn remember(&mut self, id: Hash) -> &mut Remembered {
        let at = self.remembered.iter().position(|known| known.id == id).unwrap_or_else(|| {
            self.remembered.push_front(Remembered {
                id,
                failures: 0,
                retry_at: None,
                left_at: None,
            });
            self.remembered.truncate(MAX_REMEMBERED);
            0
        });
        &mut self.remembered[at]
    }
}
