//! What a machine sees of the runs on its network, and of its own.

use std::sync::Arc;

use super::queue::Claim;
use super::requests::Requests;
use super::seats::{Crowd, is_surplus};
use crate::{Hash, NodeId, Pace};

/// Any run has use for a second machine, which takes over if the first leaves.
pub(super) const MIN_WORKERS: u16 = 2;

/// How far a run has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Its first machine still reads the data. The run will have another id.
    Reading,
    /// Its first machine still reads photos, and others may compute their features.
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
    /// The number of workers beyond which the run gains no speed.
    pub useful_workers: u16,
    /// Whether it is a sweep, which could use every machine and so has to leave some to others.
    pub is_divisible: bool,
}

impl Demand {
    pub fn claim(&self) -> Claim<'_> {
        Claim { requests: &self.requests, is_attended: self.is_attended }
    }

    pub(super) fn capacity(&self) -> u16 {
        self.useful_workers.max(MIN_WORKERS)
    }

    pub(super) fn room(&self) -> u16 {
        self.capacity().saturating_sub(self.workers)
    }
}

/// This machine among the workers of its run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seat {
    /// How many workers are to move before it.
    pub turn: u16,
    /// Whether the placement gives it no work.
    pub is_idle: bool,
    /// Whether the run has enough spare workers without it.
    pub is_surplus: bool,
    /// Whether it has or copies all data, in a run where only a few workers do.
    pub is_keeper: bool,
}

impl Seat {
    /// The seat of `me` among these workers, of which idle ones move first. `None` if `me` is no worker.
    pub fn among(paces: &[Pace], me: NodeId, spare_workers: u16) -> Option<Self> {
        let order = |pace: &Pace| (pace.idle.is_none(), pace.peer);
        let own = paces.iter().find(|pace| pace.peer == me)?;
        let turn = paces.iter().filter(|other| order(other) < order(own)).count() as u16;
        let is_surplus = is_surplus(paces, me, spare_workers);
        Some(Self { turn, is_idle: own.idle.is_some(), is_surplus, is_keeper: false })
    }
}

/// A run that this machine could join.
#[derive(Clone, Debug)]
pub struct Sighting {
    pub id: Hash,
    pub stage: Stage,
    pub demand: Demand,
    pub crowd: Crowd,
    /// How long its oldest member has been in it.
    pub age_ms: u64,
    /// How long its newest member has been in it.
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
    /// The runs in sight, except stopped ones.
    pub runs: Vec<Sighting>,
    pub standing: Standing,
    pub is_paused: bool,
    /// The demand for the run that this machine is in.
    pub demand: Demand,
    /// This machine's seat in its run; `None` unless it is a worker there.
    pub seat: Option<Seat>,
}

impl View {
    pub(super) fn sees(&self, id: Hash) -> bool {
        self.runs.iter().any(|run| run.id == id)
    }

    pub(super) fn sees_complete(&self, id: Hash) -> bool {
        self.runs.iter().any(|run| run.id == id && run.stage == Stage::Complete)
    }

    pub(super) fn coming(&self) -> Option<&Sighting> {
        self.runs.iter().find(|run| matches!(run.stage, Stage::Reading | Stage::SharingPhotos))
    }

    /// Whether the run's command has ended, and its machine has gone on to another job.
    pub(super) fn is_abandoned(&self, run: &Sighting) -> bool {
        let real = self.runs.iter().filter(|other| other.stage != Stage::Demonstration);
        let mut all = real.map(|other| &other.demand).chain([&self.demand]);
        all.any(|other| run.demand.claim().yields_to(other.claim()))
    }

    /// The unfinished jobs in sight that come before the one with this demand.
    pub(super) fn ahead_of(&self, demand: &Demand) -> impl Iterator<Item = &Sighting> {
        self.runs.iter().filter(|other| {
            !matches!(other.stage, Stage::Demonstration | Stage::Complete)
                && demand.claim().is_behind(other.demand.claim())
        })
    }

    /// Among runs that need a machine equally, the lowest gets it: each machine's first job, and of those the one with
    /// the fewest workers.
    pub(super) fn precedence(&self, run: &Sighting) -> (usize, u16, u64, Hash) {
        let Sighting { demand, id, .. } = run;
        (self.ahead_of(demand).count(), demand.workers, demand.claim().start(), *id)
    }
}
