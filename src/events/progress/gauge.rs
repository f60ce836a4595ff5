//! The one percentage of a job. Its stages, its node and its announcement share it, and views get it as `job` events.

use std::sync::Arc;

use ffp2p_proto::Hash;
use parking_lot::Mutex;

use crate::events::{JobState, Stage};

/// The highest percentage: only a model completes a job.
const MAX_PERCENT: u64 = 99;

/// The part of a job's bar that the stages before its run have filled. The run's steps fill the rest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Prepared {
    permille: u16,
}

impl Prepared {
    pub(crate) fn from_permille(permille: u16) -> Self {
        Self { permille: permille.min(999) }
    }

    pub(crate) fn from_fraction(fraction: f64) -> Self {
        Self::from_permille((1000.0 * fraction) as u16)
    }

    pub(crate) fn permille(self) -> u16 {
        self.permille
    }

    /// The percentage of the job that is done, given that of its steps.
    pub(crate) fn job_percent(self, percent_of_steps: u64) -> u64 {
        let before = u64::from(self.permille);
        (100 * before + (1000 - before) * percent_of_steps.min(100)) / 1000
    }
}

/// The percentage of all shards' steps that are done, rounded down.
pub(crate) fn percent_of_steps(shards: impl ExactSizeIterator<Item = u64>, steps: u64) -> u64 {
    let all = u128::from(steps) * shards.len() as u128;
    let done: u128 = shards.map(|done| u128::from(done.min(steps))).sum();
    (100 * done).checked_div(all).unwrap_or(0) as u64
}

#[derive(Debug, Default)]
struct Reading {
    state: JobState,
    prepared: Prepared,
    /// The announcement of another machine that the state comes from.
    followed: Option<Hash>,
}

/// How far one job has come. Clones share the reading.
#[derive(Clone, Debug, Default)]
#[expect(unnameable_types, reason = "only the sinks of this crate track a job")]
pub struct Gauge(Arc<Mutex<Reading>>);

impl Gauge {
    pub(crate) fn state(&self) -> JobState {
        self.0.lock().state.clone()
    }

    pub(crate) fn prepared(&self) -> Prepared {
        self.0.lock().prepared
    }

    pub(crate) fn set_name(&self, name: Option<String>) {
        self.0.lock().state.name = name;
    }

    pub(crate) fn set_stage(&self, stage: Option<Stage>) {
        self.0.lock().state.stage = stage;
    }

    pub(super) fn set_prepared(&self, prepared: Prepared) {
        let mut reading = self.0.lock();
        reading.prepared = prepared;
        reading.state.percent = prepared.job_percent(0);
    }

    /// Raises the prepared part to the figure of the run's other machines.
    pub(crate) fn raise_prepared(&self, prepared: Prepared) {
        let mut reading = self.0.lock();
        reading.prepared = reading.prepared.max(prepared);
    }

    /// Raises the percentage. It never goes back: reports may be out of date, and a takeover repeats a few steps.
    pub(crate) fn raise_percent(&self, percent: u64) {
        let state = &mut self.0.lock().state;
        state.percent = state.percent.max(percent.min(MAX_PERCENT));
    }

    /// Records that the preparation is over, and that `percent` of the whole job is done.
    pub(crate) fn on_training(&self, percent: u64) {
        self.set_stage(None);
        self.raise_percent(percent);
    }

    pub(super) fn on_steps(&self, percent_of_steps: u64) {
        self.on_training(self.prepared().job_percent(percent_of_steps));
    }

    /// Shows the job of another machine's `announcement`. That figure is not passed on to peers.
    pub(crate) fn follow(&self, announcement: Hash, mut state: JobState) {
        let mut reading = self.0.lock();
        if reading.followed.replace(announcement) == Some(announcement) {
            state.percent = state.percent.max(reading.state.percent);
        }
        reading.state = state;
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = Reading::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_steps_fill_what_the_preparation_has_left_and_never_go_back() {
        let gauge = Gauge::default();
        gauge.set_prepared(Prepared::from_permille(240));
        let shown = [0, 50, 45, 100].map(|steps| {
            gauge.on_steps(steps);
            gauge.state().percent
        });
        assert_eq!(shown, [24, 62, 62, 99]);
    }

    #[test]
    fn a_helper_carries_no_percentage_into_another_job() {
        let gauge = Gauge::default();
        let shown = [(b"cats", 40), (b"cats", 38), (b"dogs", 3)].map(|(job, percent)| {
            gauge.follow(Hash::of(job), JobState { percent, ..JobState::default() });
            gauge.state().percent
        });
        assert_eq!(shown, [40, 40, 3]);
        assert_eq!(gauge.prepared(), Prepared::default());
    }
}
