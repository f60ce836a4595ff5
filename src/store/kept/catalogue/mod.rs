//! The runs that this machine has asked for, helped with, finished or withdrawn, in the order of their stamps.
//!
//! The catalogue is one JSON file under a lock, because it is small and several processes write it.
//!
//! Rule: a stamp exceeds all earlier ones, whatever the clock says. A catalogue that cannot be written stops no run,
//! and a lost one is made again from the default stores.

mod entry;
mod solo;

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::SystemTime,
};

use ffp2p_files::{
    LockedFile, atomic_file::replace_private, claim_private_folder, open_private_file,
};
use ffp2p_net::{RunRequests, is_node_name};
use ffp2p_proto::{Hash, requests::next_stamp};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{requests::RequestFile, summary::Summary};
use crate::{
    env::Env,
    store::{
        Disk, Origin, StateDir,
        files::{lock_patiently, read_small},
        state_dir::{NEEDS_ALLOW_LIST, is_marked},
    },
    system::{now_ms, unix_ms},
};

pub(crate) use entry::{Command, Entry, Role, Scope, Storage};
pub(crate) use solo::{SoloJob, SoloListing};

const INDEX: &str = "index.json";
const MAX_INDEX_BYTES: u64 = 64 << 20;

/// The bound on entries that own nothing in the default folders. The others stay as long as their files.
const MAX_PAST_ENTRIES: usize = 64;

const MAX_PENDING: usize = 128;
const MAX_CHOICES: usize = 256;
const MAX_PREFETCHED: usize = 128;

/// A command that has not read its data yet, so that its run has no id.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Pending {
    pub(crate) stamp: u64,
    pub(crate) name: Option<String>,
    pub(crate) scope: Scope,
}

/// A data set that this machine fetches for another machine's job, before that has a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Prefetched {
    pub(crate) data: String,
    /// The id of the job's announcement.
    pub(crate) job: Hash,
}

/// The content of the catalogue, the latest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Index {
    last_stamp: u64,
    pub(crate) entries: Vec<Entry>,
    pub(crate) pending: Vec<Pending>,
    /// What `--time` chose, by a hash of the command.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    choices: Vec<(String, serde_json::Value)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    solo: Vec<SoloJob>,
    /// The stamp of the latest shared `predict`. It leads to no run, so it has no entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_prediction: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) prefetched: Vec<Prefetched>,
}

impl Index {
    /// The stamps that have a lock file.
    fn tickets(&self) -> impl Iterator<Item = u64> {
        self.pending
            .iter()
            .map(|pending| pending.stamp)
            .chain(self.solo.iter().map(|job| job.stamp))
    }

    fn next_stamp(&mut self) -> u64 {
        self.last_stamp = next_stamp(self.last_stamp, now_ms());
        self.last_stamp
    }

    /// A wrong clock distorts ages, but never their order.
    pub(crate) fn age_ms(&self, stamp: u64, now_ms: u64) -> u64 {
        now_ms.max(self.last_stamp).saturating_sub(stamp)
    }

    /// The entries of the runs that were not removed.
    pub(crate) fn runs(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| !entry.is_removed)
    }
}

/// Holds a command's place in the order. If it is dropped before the run is recorded, the command counts as never typed.
#[derive(Debug)]
pub(crate) struct Ticket {
    catalogue: Catalogue,
    stamp: u64,
    /// Shows that the command is still running.
    lock: Option<LockedFile>,
}

impl Ticket {
    pub(crate) fn stamp(&self) -> u64 {
        self.stamp
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.catalogue.update(|index| {
            self.lock = None;
            index.pending.retain(|pending| pending.stamp != self.stamp);
        });
    }
}

/// The catalogue's files. Without a home folder, it is always empty.
#[derive(Clone, Debug)]
pub(crate) struct Catalogue {
    runs: Option<PathBuf>,
}

impl Catalogue {
    pub(crate) fn of(env: &Env) -> Self {
        Self { runs: env.runs_folder().ok() }
    }

    #[cfg(test)]
    pub(crate) fn beside(state: &StateDir) -> Self {
        Self { runs: Some(state.path().to_owned()) }
    }

    pub(crate) fn state(&self) -> StateDir {
        StateDir::at(self.runs.clone().unwrap_or_default())
    }

    fn folder(&self) -> io::Result<PathBuf> {
        Ok(self.runs.as_ref().ok_or(io::ErrorKind::NotFound)?.with_file_name("catalogue"))
    }

    fn ticket_path(&self, stamp: u64) -> io::Result<PathBuf> {
        Ok(self.folder()?.join(format!("{stamp}.pending")))
    }

    fn requests_path(&self, network_id: Hash) -> io::Result<PathBuf> {
        Ok(self.folder()?.join(format!("{network_id}.requests")))
    }

    /// When any of its files was last replaced.
    pub(crate) fn changed(&self) -> Option<SystemTime> {
        self.folder().and_then(|folder| folder.metadata()?.modified()).ok()
    }

    fn read_file(&self) -> Index {
        let bytes =
            self.folder().ok().and_then(|folder| read_small(&folder.join(INDEX), MAX_INDEX_BYTES));
        let mut index: Index =
            bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        let names = index.entries.iter_mut().map(|entry| &mut entry.name);
        let names = names.chain(index.solo.iter_mut().map(|job| &mut job.state.name));
        for name in names.chain(index.pending.iter_mut().map(|pending| &mut pending.name)) {
            name.take_if(|name| !is_node_name(name));
        }
        index
    }

    pub(crate) fn read(&self) -> Index {
        self.with_unlisted_runs(self.read_file())
    }

    fn with_unlisted_runs(&self, mut index: Index) -> Index {
        let state = self.state();
        let listed = index.entries.iter().filter(|entry| entry.scope.storage == Storage::Default);
        let listed = listed.map(|entry| state.folder_of(&entry.run.to_string())).collect();
        index.entries.extend(unlisted_runs(&state, &listed));
        index.entries.sort_by_key(|entry| Reverse(entry.stamp));
        index.last_stamp =
            index.entries.iter().map(|entry| entry.stamp).fold(index.last_stamp, u64::max);
        index
    }

    /// The only way to change the index.
    fn update<T>(&self, change: impl FnOnce(&mut Index) -> T) -> T {
        let locked = self.folder().and_then(|folder| {
            claim_private_folder(&folder)?;
            let lock = lock_patiently(|| open_private_file(&folder.join("lock")));
            Ok((folder, lock))
        });

        let before = self.read_file();
        let mut index = self.with_unlisted_runs(before.clone());
        let result = change(&mut index);
        self.trim(&mut index, &before);
        if index != before {
            let written = locked.and_then(|(folder, _lock)| {
                replace_private(&folder.join(INDEX), &serde_json::to_vec(&index)?)
            });
            written.unwrap_or_else(|error| tracing::debug!(%error, "the catalogue is not written"));
        }
        result
    }

    /// Applies the bounds, and deletes the files of what has gone since `before`.
    fn trim(&self, index: &mut Index, before: &Index) {
        let mut past = 0;
        index.entries.retain(|entry| {
            let owns_files = !entry.is_removed
                && (entry.is_disposable || entry.scope.storage == Storage::Default);
            past += usize::from(!owns_files);
            owns_files || past <= MAX_PAST_ENTRIES
        });
        index.pending.truncate(MAX_PENDING);
        index.solo.truncate(MAX_PENDING);
        index.choices.truncate(MAX_CHOICES);

        let ids = before.entries.iter().map(|entry| entry.network_id);
        let ids = ids.filter(|id| index.entries.iter().all(|entry| entry.network_id != *id));
        let ended = before.tickets().filter(|stamp| index.tickets().all(|kept| kept != *stamp));
        let files =
            ids.map(|id| self.requests_path(id)).chain(ended.map(|stamp| self.ticket_path(stamp)));
        // What stays is harmless, and `ffp2p forget` deletes it.
        for file in files.flatten() {
            drop(fs::remove_file(file));
        }
    }

    /// Records that a command has asked for a run whose data are still to be read.
    pub(crate) fn begin(&self, name: Option<String>, scope: Scope) -> Ticket {
        self.update(|index| {
            let stamp = index.next_stamp();
            index.pending.retain(|earlier| {
                earlier.scope != scope || earlier.name != name || self.is_running(earlier)
            });
            index.pending.insert(0, Pending { stamp, name, scope });
            let lock = lock_patiently(|| open_private_file(&self.ticket_path(stamp)?));
            Ticket { catalogue: self.clone(), stamp, lock }
        })
    }

    /// Records a shared `predict`, and returns its place in the order.
    pub(crate) fn begin_prediction(&self) -> u64 {
        self.update(|index| {
            let stamp = index.next_stamp();
            index.last_prediction = Some(stamp);
            stamp
        })
    }

    pub(crate) fn is_running(&self, pending: &Pending) -> bool {
        self.is_locked(pending.stamp)
    }

    fn is_locked(&self, stamp: u64) -> bool {
        let path = self.ticket_path(stamp).ok().filter(|path| path.is_file());
        path.and_then(|path| fs::File::open(path).ok())
            .is_some_and(|file| LockedFile::try_lock(file).is_err())
    }

    /// Adds or renews an entry, in the place of its ticket or else as the latest. A run is disposable only if it is
    /// recorded before it has a store.
    pub(crate) fn record(&self, mut entry: Entry, ticket: Option<Ticket>) -> Entry {
        self.update(|index| {
            entry.stamp = ticket.as_ref().map_or_else(|| index.next_stamp(), Ticket::stamp);
            let earlier = index.entries.extract_if(.., |other| other.is_same(&entry)).last();
            match earlier.filter(|earlier| !earlier.is_removed) {
                Some(earlier) => entry.inherit(earlier),
                None => entry.is_disposable &= entry.stores(&self.state()).is_empty(),
            }
            if entry.role == Role::Asked {
                index.pending.retain(|other| {
                    other.stamp > entry.stamp
                        || (other.stamp < entry.stamp && self.is_running(other))
                });
            }
            let at = index.entries.partition_point(|other| other.stamp > entry.stamp);
            index.entries.insert(at, entry.clone());
        });
        entry
    }

    /// Adds a run of a sweep just before the sweep's `stamp`, so that the sweep stays this machine's latest request.
    pub(crate) fn record_before(&self, entry: Entry, stamp: u64) {
        let entry = Entry { stamp: stamp.saturating_sub(2), ..entry };
        self.update(|index| {
            index.entries.retain(|other| !other.is_same(&entry));
            let at = index.entries.partition_point(|other| other.stamp > entry.stamp);
            index.entries.insert(at, entry);
        });
    }

    pub(crate) fn choice<T: DeserializeOwned>(&self, command: Hash) -> Option<T> {
        let (_, choice) =
            self.read_file().choices.into_iter().find(|(of, _)| *of == command.to_string())?;
        serde_json::from_value(choice).ok()
    }

    pub(crate) fn record_choice(&self, command: Hash, choice: &impl Serialize) {
        self.update(|index| {
            index.choices.insert(0, (command.to_string(), serde_json::json!(choice)))
        });
    }

    /// Returns false if the list is full. The set must then not be fetched, because nothing would delete it.
    pub(crate) fn record_prefetch(&self, set: Prefetched) -> bool {
        self.update(|index| {
            index.prefetched.retain(|earlier| earlier.data != set.data);
            let has_room = index.prefetched.len() < MAX_PREFETCHED;
            index.prefetched.extend(has_room.then_some(set));
            has_room
        })
    }

    pub(crate) fn forget_prefetch(&self, set: &Prefetched) {
        self.update(|index| index.prefetched.retain(|other| other != set));
    }

    /// Changes the recorded state of a run.
    pub(crate) fn amend(&self, entry: &Entry, change: impl FnOnce(&mut Entry)) {
        self.update(|index| {
            index.entries.iter_mut().find(|other| other.is_same(entry)).map(change)
        });
    }

    /// Removes an entry whose files are gone, and which has nothing to pass on.
    pub(crate) fn forget(&self, entry: &Entry) {
        self.update(|index| index.entries.retain(|other| !other.is_same(entry)));
    }

    fn request_files(&self, entry: &Entry) -> Vec<RequestFile> {
        let stores = entry.stores(&self.state());
        let in_stores = stores.iter().map(|store| RequestFile::in_folder(&entry.folder_in(store)));
        in_stores.chain(self.requests_path(entry.network_id).map(RequestFile::at)).collect()
    }

    pub(crate) fn has_requests(&self, entry: &Entry) -> bool {
        self.request_files(entry).iter().any(|file| file.id().is_some())
    }

    /// Whether an earlier version has limited the run to a list of machines. A room may have others.
    pub(crate) fn had_allow_list(&self, entry: &Entry) -> bool {
        let stores = entry.stores(&self.state());
        stores.iter().any(|store| is_marked(&entry.folder_in(store).join(NEEDS_ALLOW_LIST)))
            || self.request_files(entry).iter().any(RequestFile::has_allow_list)
    }

    /// Adds the signed requests that are kept for a run to `requests`.
    pub(crate) fn load_requests(&self, entry: &Entry, requests: &RunRequests) {
        for file in self.request_files(entry) {
            file.load(requests);
        }
    }

    /// Loads a run's kept requests, and then saves what `requests` knows beyond them.
    pub(crate) fn sync_requests(&self, entry: &Entry, requests: &RunRequests) {
        self.load_requests(entry, requests);
        for file in self.request_files(entry) {
            file.save(entry.network_id, requests);
        }
    }
}

/// The file with which version 0.5.0 marked a helper's run.
const HELPED: &str = "helped";

/// Makes entries for stored runs that the catalogue lacks: those of earlier versions, and of programs.
fn unlisted_runs(state: &StateDir, listed: &BTreeSet<PathBuf>) -> Vec<Entry> {
    let folders =
        fs::read_dir(state.path()).into_iter().flatten().flatten().map(|entry| entry.path());
    folders
        .filter(|folder| !listed.contains(folder))
        .filter_map(|folder| import(state, &folder))
        .collect()
}

fn import(state: &StateDir, folder: &Path) -> Option<Entry> {
    let origins: Vec<_> =
        Disk::stores(folder).iter().flat_map(|store| Origin::all(store)).collect();
    let latest = origins.iter().max_by_key(|origin| origin.opened)?;
    let flags = origins.iter().find_map(|origin| origin.flags.clone());
    let is_disposable = flags.is_none() && folder.join(HELPED).is_file();
    let role = if is_disposable { Role::Helped } else { Role::Asked };
    let entry = Entry::new(&latest.spec, role, Scope::new(None, None));
    let run = entry.run.to_string();
    let shared_as = origins
        .iter()
        .find_map(|origin| RequestFile::in_folder(&entry.folder_in(&origin.store)).id());
    (state.folder_of(&run) == folder).then_some(Entry {
        network_id: shared_as.unwrap_or(entry.run),
        name: Summary::stored(state, &run).and_then(|summary| summary.name),
        stamp: unix_ms(latest.opened),
        command: flags.map(|flags| Command::new(&latest.spec, flags, None)),
        is_disposable,
        ..entry
    })
}

#[cfg(test)]
mod tests;
