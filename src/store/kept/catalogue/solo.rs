//! The jobs of `train`. They have no node to ask, so other commands see and stop them through the catalogue.

use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread::{self, JoinHandle},
};

use ffp2p_files::{LockedFile, open_private_file};
use ffp2p_proto::Hash;
use serde::{Deserialize, Serialize};

use super::{Catalogue, Role};
use crate::{
    events::{JobState, PROGRESS, progress::Gauge, reports::Report},
    store::{
        files::lock_patiently,
        kept::choice::{is_meant, run_label},
    },
    system::now_ms,
};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SoloJob {
    pub(super) stamp: u64,
    pub(crate) state: JobState,
    /// `None` before the training.
    run: Option<String>,
    is_stopped: bool,
}

impl SoloJob {
    pub(crate) fn run(&self) -> Option<Hash> {
        Hash::from_hex(self.run.as_ref()?)
    }

    pub(crate) fn age_seconds(&self) -> u64 {
        now_ms().saturating_sub(self.stamp) / 1000
    }

    pub(crate) fn label(&self) -> String {
        let name = self.state.name.as_deref();
        self.run()
            .map_or_else(|| name.unwrap_or("a new run").to_owned(), |run| run_label(name, run))
    }

    pub(crate) fn in_words(&self) -> String {
        let JobState { percent, stage, .. } = self.state;
        let stage = stage.map(|stage| format!("; now {stage}")).unwrap_or_default();
        format!("{}: on this machine alone, {percent} % of the job is done{stage}", self.label())
    }

    pub(crate) fn as_json(&self) -> String {
        Report::Solo { run: self.run.clone(), job: self.state.clone() }.to_json()
    }
}

/// Keeps a job's record current, and removes it when it is dropped.
#[derive(Debug)]
pub(crate) struct SoloListing {
    catalogue: Catalogue,
    stamp: u64,
    /// Shows that the command is still running.
    lock: Option<LockedFile>,
    /// The thread ends when the sender is dropped.
    updater: Option<(mpsc::SyncSender<()>, JoinHandle<()>)>,
}

impl SoloListing {
    pub(crate) fn set_run(&self, run: Hash) {
        self.catalogue.amend_solo(self.stamp, |job| job.run = Some(run.to_string()));
    }
}

impl Drop for SoloListing {
    fn drop(&mut self) {
        if let Some((end, thread)) = self.updater.take() {
            drop(end);
            drop(thread.join());
        }
        self.catalogue.update(|index| {
            self.lock = None;
            index.solo.retain(|job| job.stamp != self.stamp);
        });
    }
}

impl Catalogue {
    /// Lists the job of `gauge`, and calls `stop` if another command asks for that.
    pub(crate) fn list_solo(
        &self,
        gauge: Gauge,
        stop: impl FnOnce() + Send + 'static,
    ) -> SoloListing {
        let (stamp, lock) = self.update(|index| {
            let stamp = index.next_stamp();
            index.solo.retain(|job| self.is_locked(job.stamp));
            index.solo.insert(0, SoloJob { stamp, ..SoloJob::default() });
            (stamp, lock_patiently(|| open_private_file(&self.ticket_path(stamp)?)))
        });
        let catalogue = self.clone();
        let (end, ended) = mpsc::sync_channel(0);
        let thread = thread::Builder::new().spawn(move || {
            while ended.recv_timeout(PROGRESS) == Err(RecvTimeoutError::Timeout) {
                match catalogue.read_file().solo.iter().find(|job| job.stamp == stamp) {
                    Some(job) if job.is_stopped => return stop(),
                    Some(job) if job.state != gauge.state() => {
                        catalogue.amend_solo(stamp, |job| job.state = gauge.state());
                    }
                    Some(_) | None => {}
                }
            }
        });
        let updater = thread.ok().map(|thread| (end, thread));
        SoloListing { catalogue: self.clone(), stamp, lock, updater }
    }

    /// The running ones with this name or id prefix, the latest first.
    pub(crate) fn solo_jobs(&self, asked: Option<&str>) -> Vec<SoloJob> {
        let mut jobs = self.read_file().solo;
        jobs.retain(|job| {
            let id = job.run.as_deref().unwrap_or_default();
            is_meant(id, job.state.name.as_deref(), asked) && !self.has_ended(job)
        });
        jobs
    }

    /// Whether this machine has started no shared job since this one.
    pub(crate) fn is_latest(&self, job: &SoloJob) -> bool {
        let index = self.read();
        let asked = index.runs().filter(|entry| entry.role == Role::Asked);
        let started = asked.map(|entry| (entry.stamp, &entry.scope));
        let pending = index.pending.iter().map(|pending| (pending.stamp, &pending.scope));
        index.last_prediction < Some(job.stamp)
            && started.chain(pending).all(|(stamp, scope)| stamp < job.stamp || !scope.is_shared())
    }

    pub(crate) fn ask_to_stop(&self, job: &SoloJob) {
        self.amend_solo(job.stamp, |job| job.is_stopped = true);
    }

    pub(crate) fn has_ended(&self, job: &SoloJob) -> bool {
        !self.is_locked(job.stamp)
    }

    fn amend_solo(&self, stamp: u64, change: impl FnOnce(&mut SoloJob)) {
        self.update(|index| index.solo.iter_mut().find(|job| job.stamp == stamp).map(change));
    }
}
