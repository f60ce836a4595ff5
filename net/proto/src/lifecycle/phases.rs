//! What a machine does before, between and after runs. A shell reports what it sees, and carries out the [`Phase`].
//!
//! Rule: silence ends nothing. A machine leaves a run only if that is complete, stopped, beyond its means or a
//! demonstration, if nobody is left to hand it over, or for another run that has a better claim on it.

use std::collections::VecDeque;
use std::sync::Arc;

use super::requests::Requests;
use crate::{Hash, NodeId, Pace, Time};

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
const TURN_MS: u64 = 3000;

/// A machine does not return this soon to a run in which it was spare.
const STAY_AWAY_MS: u64 = 600_000;

/// Any run has use for a second machine, which takes over if the first leaves.
const MIN_WORKERS: u16 = 2;

const MAX_REMEMBERED: usize = 256;

/// How far a run has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Its first machine still reads the data. The run will have another id.
    Reading,
    /// The same, and others may compute features.
    SharingPhotos,
    /// An unfinished run on digits that nobody asked for.
    Demonstration,
    Unfinished,
    Complete,
    /// This machine has left it unfinished, for a newer run or by a restart, and nobody is in it.
    Postponed,
}

/// Who wants a run, and how many machines it has.
#[derive(Clone, Debug, Default)]
pub struct Demand {
    pub requests: Arc<Requests>,
    /// Whether a machine that has asked for it is in it.
    pub is_attended: bool,
    pub workers: u16,
    /// More than these gain it no speed.
    pub useful_workers: u16,
}

impl Demand {
    fn capacity(&self) -> u16 {
        self.useful_workers.max(MIN_WORKERS)
    }

    fn room(&self) -> u16 {
        self.capacity().saturating_sub(self.workers)
    }
}

/// This machine among the workers of its run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seat {
    /// How many of them are to move before it.
    pub turn: u16,
    /// Whether the placement gives it no work.
    pub is_idle: bool,
}

impl Seat {
    /// Idle workers move first. `None` if `me` is no worker.
    pub fn among(paces: &[Pace], me: NodeId) -> Option<Self> {
        let order = |pace: &Pace| (pace.idle.is_none(), pace.peer);
        let own = paces.iter().find(|pace| pace.peer == me)?;
        let turn = paces.iter().filter(|other| order(other) < order(own)).count() as u16;
        Some(Self { turn, is_idle: own.idle.is_some() })
    }
}

/// A run that this machine could join.
#[derive(Clone, Debug)]
pub struct Sighting {
    pub id: Hash,
    pub stage: Stage,
    pub demand: Demand,
    /// How long its oldest member has been in it.
    pub age_ms: u64,
    /// The same for its newest member.
    pub newcomer_ms: u64,
}

/// The state of the run that this machine is in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Standing {
    #[default]
    Unfinished,
    /// All requests for it are withdrawn, or this machine's user has removed it.
    Stopped,
    /// This machine came only for the model, and no peer has that any more.
    Stranded,
    /// This machine has the model, and a peer still lacks it.
    Needed,
    Complete,
}

/// What a machine knows at one moment.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// Without the runs that are stopped.
    pub runs: Vec<Sighting>,
    pub standing: Standing,
    pub is_paused: bool,
    /// That of the run that this machine is in.
    pub demand: Demand,
    /// `None` unless it is a worker there.
    pub seat: Option<Seat>,
}

impl View {
    fn coming(&self) -> Option<&Sighting> {
        self.runs.iter().find(|run| matches!(run.stage, Stage::Reading | Stage::SharingPhotos))
    }

    fn is_superseded(&self, run: &Sighting) -> bool {
        let real = self.runs.iter().filter(|other| other.stage != Stage::Demonstration);
        let mut all = real.map(|other| &other.demand).chain([&self.demand]);
        all.any(|other| run.demand.requests.is_superseded_by(&other.requests))
    }

    fn is_abandoned(&self, run: &Sighting) -> bool {
        !run.demand.is_attended && self.is_superseded(run)
    }
}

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
    /// `None` if this machine has done its part.
    retry_at: Option<Time>,
    /// When this machine left it for lack of work.
    left_at: Option<Time>,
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

    /// Takes a run that the user, or a first search, has chosen.
    pub fn choose(&mut self, id: Hash, stage: Stage, now: Time) {
        self.is_in_demonstration = stage == Stage::Demonstration;
        self.has_seen_real_run |= !self.is_in_demonstration;
        self.is_expecting = matches!(stage, Stage::Reading | Stage::SharingPhotos);
        if self.is_expecting {
            return self.enter(Phase::Expecting(id), now);
        }
        self.last_choice = now;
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

    /// To be called a few times a second.
    pub fn observe(&mut self, view: &View, now: Time) {
        self.stopped_since =
            (view.standing == Standing::Stopped).then(|| self.stopped_since.unwrap_or(now));
        let is_stopped = self.stopped_since.is_some_and(|at| now.since(at) >= CONFIRM_STOP_MS);
        let in_sight = |id: Hash| view.runs.iter().any(|run| run.id == id);
        let is_complete =
            |id: Hash| view.runs.iter().any(|run| run.id == id && run.stage == Stage::Complete);
        match self.phase {
            Phase::Ended => {}
            Phase::Searching if now.since(self.entered) < SEARCH_MS => {}
            _ if is_stopped && self.run().is_some() => self.leave(now),
            Phase::Fetching(id) if is_complete(id) => self.enter(Phase::FetchingModel(id), now),
            Phase::Fetching(id) | Phase::FetchingModel(id) if in_sight(id) => self.last_seen = now,
            Phase::Fetching(_) | Phase::FetchingModel(_) => {
                if self.helps_all_day && now.since(self.last_seen) >= ABANDON_MS {
                    self.take_work(view, now);
                }
            }
            Phase::Training(id) => self.train(id, view, now),
            Phase::Serving(id) => self.serve(id, view, now),
            Phase::ComputingFeatures(id) if in_sight(id) && !view.is_paused => self.last_seen = now,
            Phase::ComputingFeatures(id) | Phase::Paused(id) | Phase::Expecting(id) => {
                let is_lost = now.since(self.last_seen) >= LOST_MS;
                self.wait(if is_lost { Phase::Missing } else { Phase::Expecting(id) }, view, now);
            }
            Phase::Missing => self.wait(Phase::Missing, view, now),
            Phase::Searching | Phase::Waiting => self.wait(Phase::Waiting, view, now),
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
        } else if self.helps_all_day && now.since(self.last_seen) >= ABANDON_MS {
            self.failed(now);
        }
    }

    fn consider_moving(&mut self, id: Hash, view: &View, now: Time) {
        let open = view.runs.iter().filter(|run| self.rank(run, view, now).is_some());
        let delays = open.filter_map(|run| Some((self.delay_of_move(run, view, now)?, run)));
        let best = delays.min_by_key(|(delay, run)| {
            (*delay, view.is_superseded(run), run.demand.workers, run.id)
        });
        self.movable_since
            .take_if(|(_, workers)| best.is_none() || *workers != view.demand.workers);
        let Some((delay, run)) = best else { return };
        let (since, _) = *self.movable_since.get_or_insert((now, view.demand.workers));
        if now.since(since) >= delay {
            let left = self.remember(id);
            left.retry_at = Some(now);
            left.left_at = view.seat.is_some_and(|seat| seat.is_idle).then_some(now);
            self.choose(run.id, run.stage, now);
        }
    }

    /// How long this machine waits before it leaves its unfinished run for `other`; `None` if it stays.
    fn delay_of_move(&self, other: &Sighting, view: &View, now: Time) -> Option<u64> {
        let own = &view.demand;
        let is_newer = own.requests.is_superseded_by(&other.demand.requests);
        if is_newer && !own.is_attended {
            return matches!(other.stage, Stage::Unfinished | Stage::Complete).then_some(0);
        }
        let left_at = self
            .remembered
            .iter()
            .find(|known| known.id == other.id)
            .and_then(|known| known.left_at);
        let was_spare_there = left_at.is_some_and(|at| now.since(at) < STAY_AWAY_MS);
        if other.stage != Stage::Unfinished || was_spare_there || view.is_abandoned(other) {
            return None;
        }
        let seat = view.seat?;
        let (staying, wait_ms) = match (is_newer, seat.is_idle) {
            (true, _) => (0, 0),
            (false, true) => (MIN_WORKERS, SPARE_MS),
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
            (
                view.is_abandoned(run),
                *rank,
                is_full,
                view.is_superseded(run),
                run.demand.workers,
                run.id,
            )
        });
        let Some((_, run)) = best else { return false };
        self.choose(run.id, run.stage, now);
        if run.stage == Stage::SharingPhotos {
            self.phase = Phase::ComputingFeatures(run.id);
        }
        true
    }

    /// The lowest comes first; `None` if the run has nothing for this machine.
    fn rank(&self, run: &Sighting, view: &View, now: Time) -> Option<u8> {
        let known = self.remembered.iter().find(|known| known.id == run.id);
        let is_resting = known.and_then(|known| known.retry_at).is_some_and(|at| now < at);
        if is_resting || self.run() == Some(run.id) {
            return None;
        }
        let is_done = known.is_some_and(|known| known.retry_at.is_none());
        match run.stage {
            // Even one that was complete here: its machines lack what this one has kept.
            Stage::Unfinished => Some(0),
            Stage::SharingPhotos => (!is_done && !view.is_paused).then_some(1),
            // A short run is complete before anybody can join. Its model should be here all the same.
            Stage::Complete => {
                let age_ms = if self.is_expecting { run.newcomer_ms } else { run.age_ms };
                (!is_done && age_ms <= now.since(self.last_choice)).then_some(2)
            }
            Stage::Postponed => view.coming().is_none().then_some(3),
            Stage::Demonstration => (!self.has_seen_real_run && self.run().is_none()).then_some(4),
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
