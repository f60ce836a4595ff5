//! Deletes other people's data sets from this disk once their jobs no longer need them.
//!
//! Rule: a set stays while any job could still be trained from it here, and a set of this machine's own runs always.

use std::collections::{BTreeMap, BTreeSet};

use ffp2p_proto::Hash;

use crate::{
    env::Env,
    node::sweep::Saved,
    store::kept::{
        catalogue::{Catalogue, Entry, Index, Storage},
        helped::HelpedRuns,
    },
};

/// The limit covers a long weekend. An older run was probably finished without this machine.
pub(crate) const MAX_RESUMED_AGE_MS: u64 = 4 * 24 * 3_600_000;

/// A user often starts another run on the same data soon after, which then need not be fetched again.
const GRACE_MS: u64 = 3_600_000;

/// What a job's data are still good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    Training,
    /// The job is unfinished, but this machine will not resume it by itself.
    GivenUp,
    Complete,
    Stopped,
}

/// When the cleaning takes place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    /// The process is in the middle of its day.
    Routine,
    /// The process begins or ends, so nobody would be there to delete the data later.
    StartOrExit,
    /// The machine is no longer in the room whose jobs it has helped with.
    LeftRoom,
}

#[derive(Debug)]
pub(super) struct Leftovers {
    /// Only a helper knows which job it is in, so other processes leave unfinished ones alone while they run.
    is_helper: bool,
    /// The job that this machine works on, or waits for.
    present: Option<Hash>,
    /// Since when each job has not needed its data, in ms since 1970.
    unneeded_since: BTreeMap<Hash, u64>,
}

impl Leftovers {
    pub(super) fn new(is_helper: bool) -> Self {
        Self { is_helper, present: None, unneeded_since: BTreeMap::new() }
    }

    pub(super) fn set_present_job(&mut self, job: Option<Hash>) {
        self.present = job;
    }

    fn is_due(&mut self, job: Hash, need: Need, occasion: Occasion, now_ms: u64) -> bool {
        let may_be_present = !self.is_helper && occasion == Occasion::Routine;
        if need == Need::Training || (need == Need::GivenUp && may_be_present) {
            self.unneeded_since.remove(&job);
            return false;
        }
        let since = *self.unneeded_since.entry(job).or_insert(now_ms);
        // A clock that is set back must not prolong the stay.
        need == Need::Stopped
            || occasion == Occasion::StartOrExit
            || now_ms.abs_diff(since) >= GRACE_MS
    }

    fn need_of(&self, env: &Env, index: &Index, entry: &Entry, now_ms: u64) -> Need {
        let requests = env.requests().of(entry.network_id);
        let is_corrected = |new: &Entry| {
            new.name == entry.name && requests.is_superseded_by(&env.requests().of(new.network_id))
        };
        if requests.is_stopped() {
            Need::Stopped
        } else if entry.percent == 100 || requests.is_delivered() {
            Need::Complete
        } else if self.present == Some(entry.network_id) {
            Need::Training
        } else if entry.scope.storage == Storage::Memory
            || index.age_ms(entry.stamp, now_ms) >= MAX_RESUMED_AGE_MS
            || index.runs().any(is_corrected)
            || Catalogue::of(env).had_allow_list(entry)
        {
            Need::GivenUp
        } else {
            Need::Training
        }
    }

    pub(super) fn erase(&mut self, env: &Env, index: &Index, occasion: Occasion, now_ms: u64) {
        let mut due = Vec::new();
        let mut kept = Vec::new();
        for entry in index.runs().filter(|entry| !entry.data.is_empty()) {
            let need = if !entry.borrows_data() {
                Need::Training
            } else if occasion == Occasion::LeftRoom {
                Need::Stopped
            } else {
                self.need_of(env, index, entry, now_ms)
            };
            let list = if self.is_due(entry.network_id, need, occasion, now_ms) {
                &mut due
            } else {
                &mut kept
            };
            list.push(entry);
        }

        let mut needed = BTreeSet::new();
        let mut due_prefetched = Vec::new();
        for set in &index.prefetched {
            let need = if env.requests().is_stopped(set.job) || occasion == Occasion::LeftRoom {
                Need::Stopped
            } else if self.present == Some(set.job) {
                needed.insert(set.data.clone());
                Need::Training
            } else {
                Need::GivenUp
            };
            if self.is_due(set.job, need, occasion, now_ms) {
                due_prefetched.push(set);
            }
        }

        let jobs = kept
            .iter()
            .map(|entry| entry.network_id)
            .chain(index.prefetched.iter().map(|set| set.job));
        let jobs = BTreeSet::from_iter(jobs.chain(due.iter().map(|entry| entry.network_id)));
        self.unneeded_since.retain(|job, _| jobs.contains(job));
        let is_any_due = !due.is_empty() || !due_prefetched.is_empty();
        let Some(helped) = HelpedRuns::of(env).filter(|_| is_any_due) else { return };

        needed.extend(kept.into_iter().flat_map(|entry| data_sets(env, entry)));
        let erase = |set: &String| needed.contains(set) || helped.erase_set(set);
        let catalogue = Catalogue::of(env);
        for entry in due {
            let left = data_sets(env, entry).iter().filter(|set| !erase(set)).count();
            // Until this machine has left the job, a download may write further pieces.
            if left == 0 && self.present != Some(entry.network_id) {
                catalogue.amend(entry, |recorded| {
                    if recorded == entry {
                        recorded.data.clear();
                    }
                });
            }
        }
        for set in due_prefetched {
            if erase(&set.data) && self.present != Some(set.job) {
                catalogue.forget_prefetch(set);
            }
        }
    }
}

/// The runs of a sweep may have several.
fn data_sets(env: &Env, entry: &Entry) -> BTreeSet<String> {
    let mut sets = BTreeSet::from([entry.data.clone()]);
    if let Some(plan) = Saved::of(env, entry.run, false).and_then(|saved| saved.plan()) {
        sets.extend(plan.runs().iter().map(|run| run.spec.data.clone()));
    }
    sets
}

#[cfg(test)]
mod tests {
    use super::{Need::*, Occasion::*, *};

    const JOB: Hash = Hash([1; 32]);

    #[test]
    fn data_go_an_hour_after_their_last_use_or_with_the_process_or_at_once_when_stopped() {
        let mut helper = Leftovers::new(true);
        assert!(!helper.is_due(JOB, Training, StartOrExit, 0));
        assert!(!helper.is_due(JOB, Complete, Routine, GRACE_MS));
        assert!(!helper.is_due(JOB, Complete, Routine, 2 * GRACE_MS - 1));
        assert!(helper.is_due(JOB, Complete, Routine, 2 * GRACE_MS));

        assert!(!helper.is_due(JOB, Training, Routine, 3 * GRACE_MS), "the job is back");
        assert!(!helper.is_due(JOB, GivenUp, Routine, 3 * GRACE_MS));
        assert!(helper.is_due(JOB, GivenUp, StartOrExit, 3 * GRACE_MS));
        assert!(helper.is_due(JOB, Stopped, Routine, 3 * GRACE_MS));

        let mut guest = Leftovers::new(false);
        assert!(
            !guest.is_due(JOB, GivenUp, Routine, 0)
                && !guest.is_due(JOB, GivenUp, Routine, GRACE_MS)
        );
        assert!(guest.is_due(JOB, GivenUp, StartOrExit, GRACE_MS));
    }
}
