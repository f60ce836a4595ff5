//! The user's state directory, where runs are stored by default.
//!
//! Each run has a folder, named by a prefix of its id, with one store per concurrent process. A
//! restarted process claims the free store with the most progress.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

use ffp2p_files::{check_own_folder, claim_private_folder};
use ffp2p_proto::{Checkpoint, Hash};

use super::{
    disk::Disk,
    error::StoreError,
    files::{BLOBS, io, lock_run, read_small, run_folder, write_atomic},
    origin::Origin,
};
use crate::{
    cache::{
        files::SHORT_HASH,
        owned_files::{self, OwnedFiles},
    },
    data::Source,
    env::Env,
    spec::Spec,
};

/// Digits of a run id that name its folder.
pub(super) const NAME: usize = SHORT_HASH;

/// Name prefix of nodes' stores.
const NODE: &str = "node";

/// The file that records the source of a run's data set.
const DATA: &str = "data";

const MAX_DATA_BYTES: u64 = 8 << 10;

/// The file with a run's events.
const LOG: &str = "events.jsonl";

/// The file with the summary of a run, for lists.
const SUMMARY: &str = "summary.json";

const MAX_SUMMARY_BYTES: u64 = 16 << 10;

/// Maximum concurrent stores per run.
const MAX_STORES: usize = 64;

/// The kind of process that uses a store. Nodes and the sequential reference never share one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreUser {
    /// A node.
    Node,
    /// Local training, without a network.
    Train,
}

/// The folder of a user's runs.
#[derive(Debug)]
pub struct StateDir(PathBuf);

/// A run in the state directory.
#[derive(Debug)]
pub struct KeptRun {
    /// Its spec.
    pub spec: Spec,
    /// Its folder.
    pub folder: PathBuf,
    /// The stores in it.
    pub stores: Vec<PathBuf>,
    /// The step of each shard's latest checkpoint in the readable stores.
    pub steps: Vec<u64>,
    /// Whether a process has locked one of the stores.
    pub in_use: bool,
    /// Bytes of all its files.
    pub bytes: u64,
    /// When the last checkpoint was written; the Unix epoch if there is none.
    pub changed: SystemTime,
}

impl KeptRun {
    /// Whether every shard's final checkpoint is stored.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.steps.iter().all(|step| *step >= self.spec.network.steps)
    }

    /// The run id.
    #[must_use]
    pub fn id(&self) -> Hash {
        self.spec.run_id()
    }

    /// Whether any of its stores belongs to a node rather than to local training.
    #[must_use]
    pub fn has_nodes(&self) -> bool {
        self.stores
            .iter()
            .filter_map(|store| store.file_name()?.to_str())
            .any(|name| name.starts_with(NODE))
    }

    /// When a process last started on it or stored a checkpoint.
    pub(crate) fn last_used(&self) -> SystemTime {
        self.last_opened().max(self.changed)
    }

    /// When a process last started on it.
    pub(crate) fn last_opened(&self) -> SystemTime {
        let origins = self.stores.iter().flat_map(|store| Origin::all(store));
        origins.map(|origin| origin.opened).fold(SystemTime::UNIX_EPOCH, SystemTime::max)
    }

    /// The file with its events, if there is one.
    #[must_use]
    pub fn log(&self) -> Option<PathBuf> {
        let log = self.folder.join(LOG);
        log.is_file().then_some(log)
    }

    /// The source of its data set, if that is local files.
    #[must_use]
    pub fn data(&self) -> Option<String> {
        String::from_utf8(read_small(&self.folder.join(DATA), MAX_DATA_BYTES)?).ok()
    }
}

impl StateDir {
    /// The folder of this user: `ffp2p/runs` in `$XDG_STATE_HOME` (`~/.local/state` by default).
    /// If its locks cannot be relied on, a folder on a local disk takes its place.
    ///
    /// # Errors
    /// If the user has no home.
    pub fn of_user() -> Result<Self, StoreError> {
        Self::of(Env::process())
    }

    pub(crate) fn of(env: &Env) -> Result<Self, StoreError> {
        env.runs_folder().map(Self).map_err(|error| StoreError::NoHome(error.to_string()))
    }

    /// A state directory at `path`.
    #[must_use]
    pub fn at(path: PathBuf) -> Self {
        Self(path)
    }

    /// The path of the folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The file with the identity of this machine, next to the folder.
    #[must_use]
    pub fn identity(&self) -> PathBuf {
        self.0.with_file_name("identity")
    }

    fn folder(&self, spec: &Spec) -> PathBuf {
        self.folder_of(&spec.run_id().to_string())
    }

    pub(crate) fn folder_of(&self, run: &str) -> PathBuf {
        self.0.join(run.chars().take(NAME).collect::<String>())
    }

    /// The path of a run's event log. Its folder exists only if the run is stored.
    #[must_use]
    pub fn log(&self, run: &str) -> PathBuf {
        self.folder_of(run).join(LOG)
    }

    /// Creates the folder of a run's stores.
    pub(crate) fn claim_folder(&self, spec: &Spec) -> Result<PathBuf, StoreError> {
        let run = self.folder(spec);
        for folder in [&self.0, &run] {
            claim_private_folder(folder).map_err(io(folder))?;
        }
        Ok(run)
    }

    /// Names the folder of a run's stores after the spec that has [replaced](Origin::replace_spec) its own.
    #[cfg(feature = "net")]
    pub(crate) fn move_run(&self, old: &Spec, new: &Spec) -> Result<(), StoreError> {
        let folder = self.folder(new);
        ffp2p_files::atomic_file::rename(self.folder(old), &folder).map_err(io(&folder))
    }

    /// Records the source of a kept run's data set, for resuming.
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn note_data(&self, spec: &Spec, data: &Source) -> Result<(), StoreError> {
        write_atomic(&self.folder(spec).join(DATA), data.to_string().as_bytes())
    }

    /// The source that [`StateDir::note_data`] has noted.
    #[cfg(feature = "net")]
    pub(crate) fn data_of(&self, spec: &Spec) -> Option<String> {
        String::from_utf8(read_small(&self.folder(spec).join(DATA), MAX_DATA_BYTES)?).ok()
    }

    /// The summary of the run with this id, if one is kept.
    pub(crate) fn summary(&self, run: &str) -> Option<Vec<u8>> {
        read_small(&self.folder_of(run).join(SUMMARY), MAX_SUMMARY_BYTES)
    }

    /// Replaces the summary of a run that has a folder here.
    pub(crate) fn note_summary(&self, run: &str, summary: &[u8]) -> Result<(), StoreError> {
        let folder = self.folder_of(run);
        check_own_folder(&folder).map_err(io(&folder))?;
        write_atomic(&folder.join(SUMMARY), summary)
    }

    /// Opens the run's free store with the most progress.
    ///
    /// # Errors
    /// If it cannot be made or read, or too many are in use.
    pub fn claim(&self, spec: &Spec, user: StoreUser) -> Result<Disk, StoreError> {
        self.claim_in(Env::process(), spec, user)
    }

    pub(crate) fn claim_in(
        &self,
        env: &Env,
        spec: &Spec,
        user: StoreUser,
    ) -> Result<Disk, StoreError> {
        let run = self.claim_folder(spec)?;
        let name = match user {
            StoreUser::Node => NODE,
            StoreUser::Train => "train",
        };

        let _run_lock = lock_run(&run);
        let mut stores: Vec<_> =
            (1..=MAX_STORES).map(|number| run.join(format!("{name}-{number}"))).collect();
        if stores[1..].iter().any(|store| store.exists()) {
            stores.sort_by_cached_key(|store| Reverse(progress(store)));
        }
        for store in stores {
            match Disk::open_in(env, &store, spec) {
                Err(StoreError::InUse(_)) => {}
                opened => return opened,
            }
        }
        Err(StoreError::Full(MAX_STORES))
    }

    /// All kept runs, most recently changed first. Unreadable stores are skipped with a warning.
    #[must_use]
    pub fn runs(&self) -> Vec<KeptRun> {
        let mut runs: Vec<KeptRun> =
            folders(&self.0).into_iter().filter_map(|folder| read(&folder)).collect();
        runs.sort_by(|a, b| b.changed.cmp(&a.changed).then_with(|| a.id().cmp(&b.id())));
        runs
    }

    /// The kept run with this id.
    #[cfg(feature = "net")]
    pub(crate) fn run(&self, id: Hash) -> Option<KeptRun> {
        read(&self.folder_of(&id.to_string()))
    }

    /// The run folders that are missing from `runs`.
    pub(crate) fn unreadable(&self, runs: &[KeptRun]) -> Vec<PathBuf> {
        let mut unreadable = folders(&self.0);
        unreadable.retain(|folder| {
            let name = folder.file_name().unwrap_or_default().to_string_lossy();
            if owned_files::runs(&name, folder).is_none()
                || runs.iter().any(|run| run.folder == *folder)
            {
                return false;
            }
            // A removed run leaves its folder behind if the user has put files there.
            let files = OwnedFiles::find(folder, owned_files::run);
            !files.is_empty() || files.foreign().is_empty()
        });
        unreadable
    }

    /// Deletes a run's folder, except for files in it that ffp2p did not write.
    ///
    /// # Errors
    /// If the run is in use, or a file cannot be removed.
    pub fn remove(&self, run: &KeptRun) -> Result<(), StoreError> {
        if run.in_use {
            return Err(StoreError::InUse(run.folder.clone()));
        }
        OwnedFiles::find(&run.folder, owned_files::run).delete().map_err(io(&run.folder))
    }
}

/// The steps that a free store has, summed over the shards.
fn progress(store: &Path) -> u64 {
    let runs = Disk::runs_in_store(store).unwrap_or_default().into_iter();
    let checkpoints = runs.filter_map(|run| run.checkpoints).flatten();
    latest_steps(checkpoints).into_values().fold(0, u64::saturating_add)
}

/// The step of each shard's latest checkpoint.
fn latest_steps(checkpoints: impl IntoIterator<Item = Checkpoint>) -> BTreeMap<usize, u64> {
    let mut latest = BTreeMap::new();
    for Checkpoint { shard, step, .. } in checkpoints {
        latest.entry(shard.0.into()).and_modify(|most| *most = step.max(*most)).or_insert(step);
    }
    latest
}

fn read(folder: &Path) -> Option<KeptRun> {
    let _run_lock = lock_run(folder);
    let stores = folders(folder);
    let mut found: Option<(Spec, Vec<Checkpoint>)> = None;
    let mut in_use = false;
    for store in &stores {
        let runs = Disk::runs_in_store(store).unwrap_or_else(|error| {
            // Foreign folders are not our concern, and `ffp2p runs` reports other formats itself.
            if !matches!(error, StoreError::Missing(_) | StoreError::Format { .. }) {
                tracing::warn!(%error, "a store is left out");
            }
            Vec::new()
        });
        for run in runs {
            in_use |= run.checkpoints.is_none();
            let (_, all) = found.get_or_insert((run.spec, Vec::new()));
            all.extend(run.checkpoints.into_iter().flatten());
        }
    }

    let (spec, checkpoints) = found?;
    let latest = latest_steps(checkpoints);
    let shards = 0..spec.network.shards().len();
    let steps = shards.map(|shard| latest.get(&shard).copied().unwrap_or(0)).collect();
    let (bytes, changed) = size(folder);
    Some(KeptRun { spec, folder: folder.to_owned(), stores, steps, in_use, bytes, changed })
}

/// The folders in a folder, sorted, without links; empty if it cannot be read.
fn folders(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut folders: Vec<_> = folders.map(|entry| entry.path()).collect();
    folders.sort();
    folders
}

/// A folder's total size, and the time of its newest blob. Other files change whenever a store is listed.
fn size(folder: &Path) -> (u64, SystemTime) {
    let mut bytes = 0;
    let mut newest = SystemTime::UNIX_EPOCH;
    let mut open = vec![folder.to_owned()];
    while let Some(folder) = open.pop() {
        open.extend(folders(&folder));
        let is_blobs = folder.file_name().is_some_and(|name| name == BLOBS);
        let files = fs::read_dir(&folder).into_iter().flatten().flatten();
        for found in files.filter_map(|entry| entry.metadata().ok()).filter(fs::Metadata::is_file) {
            bytes += found.len();
            if is_blobs && let Ok(written) = found.modified() {
                newest = newest.max(written);
            }
        }
    }
    (bytes, newest)
}

/// The run's folder in this store, and then in its other stores: those of a state directory, or with `siblings` all adjacent ones.
#[cfg(feature = "net")]
pub(super) fn run_folders(disk: &Disk, siblings: bool) -> Vec<PathBuf> {
    let own = disk.run().to_owned();
    let id = own.file_name().and_then(|id| id.to_str()).unwrap_or_default().to_owned();

    let mut folders = vec![own];
    // A state directory names the folder of a run's stores by the beginning of its id.
    if let Some(folder) = disk.store().parent()
        && (siblings || id.get(..NAME).is_some_and(|name| folder.ends_with(name)))
    {
        folders.extend(Disk::stores(folder).iter().map(|store| run_folder(store, &id)));
    }
    folders
}

impl KeptRun {
    /// The run's folder in each of its stores.
    pub(crate) fn folders(&self) -> impl Iterator<Item = PathBuf> {
        let id = self.id().to_string();
        self.stores.iter().map(move |store| run_folder(store, &id))
    }
}

/// Marks a run that admitted only listed machines. No room is known to be that small.
pub(super) const NEEDS_ALLOW_LIST: &str = "needs-allow-list";

/// A marker that cannot be examined counts as present.
pub(super) fn is_marked(marker: &Path) -> bool {
    marker.try_exists().unwrap_or_else(|error| error.kind() != std::io::ErrorKind::NotADirectory)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::store::disk_tests::{checkpoint, spec};

    #[test]
    fn each_node_has_a_store_and_the_run_is_all_of_them() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateDir::at(folder.path().join("runs"));
        assert!(state.runs().is_empty());
        let spec = spec();
        let one = state.claim(&spec, StoreUser::Node).unwrap();
        let two = state.claim(&spec, StoreUser::Node).unwrap();
        let alone = state.claim(&spec, StoreUser::Train).unwrap();
        assert!(one.store() != two.store() && two.store() != alone.store());
        let early = Bytes::from_static(b"early");
        let late = Bytes::from_static(b"late");
        one.keep(&checkpoint(4, &early), &early).unwrap();
        two.keep(&checkpoint(8, &late), &late).unwrap();
        let furthest = two.store().to_owned();
        drop((one, alone));
        let kept = &state.runs()[0];
        assert_eq!((kept.id(), kept.stores.len(), kept.in_use), (spec.run_id(), 3, true));
        assert_eq!((kept.steps[0], kept.is_complete()), (4, false));
        assert!(matches!(state.remove(kept), Err(StoreError::InUse(_))));
        drop(two);
        let kept = &state.runs()[0];
        assert_eq!((kept.steps[0], kept.in_use), (8, false));
        assert!(kept.bytes > 9);
        // Listing does not change the modification time.
        let changed = kept.changed;
        assert_eq!(state.runs()[0].changed, changed);
        // A restarted node finds its work.
        let again = state.claim(&spec, StoreUser::Node).unwrap();
        assert_eq!(again.store(), furthest);
        assert_eq!(again.checkpoints().unwrap().len(), 1);
        drop(again);
        state.remove(&state.runs()[0]).unwrap();
        assert!(state.runs().is_empty());
    }

    #[test]
    fn unrelated_files_are_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateDir::at(folder.path().to_owned());
        fs::create_dir_all(folder.path().join("something/else")).unwrap();
        fs::write(folder.path().join("file"), b"file").unwrap();
        assert!(state.runs().is_empty());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }
}
