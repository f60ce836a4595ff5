//! How a kept run was started: by which version, with which flags, and when.

use std::{
    path::{Path, PathBuf},
    time::SystemTime,
};

use ffp2p_files::atomic_file;

use super::{
    disk::{Disk, VERSION, specs},
    error::StoreError,
    files::{FORMAT, PREVIOUS_FORMAT, RUNS, io, lock_run, lock_store, read_small, write_atomic},
};
use crate::{
    cache::owned_files::{self, OwnedFiles},
    spec::{ForeignSpecError, MAX_SPEC_BYTES, Spec, migrate_flags},
    text::shown,
};

/// The file with the flags that were typed, as a JSON list.
const FLAGS: &str = "flags.json";

/// Size limit for the flags and version files.
const MAX_BYTES: u64 = 16 << 10;

/// A run in a store, and how it was started.
#[derive(Debug)]
pub(crate) struct Origin {
    pub(crate) spec: Spec,
    pub(crate) store: PathBuf,
    /// The version that began it; `None` before 0.2.0.
    pub(crate) version: Option<String>,
    /// The flags that described it last; `None` if it was only joined.
    pub(crate) flags: Option<Vec<String>>,
    /// When it came into this store.
    pub(crate) begun: SystemTime,
    /// When a process last opened it to train.
    pub(crate) opened: SystemTime,
}

impl Origin {
    /// Lists a store's runs without locking it.
    pub(crate) fn all(store: &Path) -> Vec<Self> {
        let origins = specs(store).into_iter().flatten().map(|(run, spec)| {
            let flags = read_small(&run.join(FLAGS), MAX_BYTES);
            let written = |file| {
                run.join(file)
                    .metadata()
                    .and_then(|found| found.modified())
                    .unwrap_or(SystemTime::UNIX_EPOCH)
            };
            Self {
                spec,
                store: store.to_owned(),
                version: text(&run.join(VERSION)),
                flags: flags
                    .and_then(|flags| serde_json::from_slice::<Vec<String>>(&flags).ok())
                    .map(|flags| migrate_flags(&flags)),
                begun: written(VERSION),
                opened: written("spec.json"),
            }
        });
        origins.collect()
    }

    pub(crate) fn record(disk: &Disk, flags: &[String]) -> Result<(), StoreError> {
        let flags = serde_json::json!(flags).to_string();
        write_atomic(&disk.blobs().with_file_name(FLAGS), flags.as_bytes())
    }

    pub(crate) fn is_of_other_version(&self) -> bool {
        self.version.as_deref() != Some(env!("CARGO_PKG_VERSION"))
    }

    /// Hands its checkpoints, flags and locks to the run of `spec`, which has the same network.
    pub(crate) fn replace_spec(&self, spec: &Spec) -> Result<(), StoreError> {
        let _lock = lock_store(&self.store)?;
        let new = self.store.join(RUNS).join(spec.run_id().to_string());
        for (run, _) in specs(&self.store)?.iter().filter(|(_, found)| *found == self.spec) {
            // If the process ends between these steps, opening the store renames the folder.
            write_atomic(&run.join("spec.json"), &spec.canonical())?;
            atomic_file::rename(run, &new).map_err(io(&new))?;
        }
        Ok(())
    }

    /// Whether this store has the whole model. It is locked for a moment.
    pub(crate) fn is_complete(&self) -> bool {
        let _run_lock = self.store.parent().and_then(lock_run);
        let mut runs = Disk::runs_in_store(&self.store).into_iter().flatten();
        let kept = runs.find(|run| run.spec == self.spec).and_then(|run| run.checkpoints);
        let plan = self.spec.run_plan();
        plan.model_shards().all(|shard| {
            kept.iter()
                .flatten()
                .any(|checkpoint| (checkpoint.shard, checkpoint.step) == (shard, plan.steps))
        })
    }
}

/// A run's folder in a store that had no checkpoints when it was opened.
#[derive(Debug)]
pub(crate) struct Untrained {
    store: PathBuf,
    run: PathBuf,
}

impl Untrained {
    pub(crate) fn of(disk: &Disk) -> Option<Self> {
        let store = disk.store().to_owned();
        let run = disk.blobs().parent()?.to_owned();
        disk.blobs().read_dir().ok()?.next().is_none().then_some(Self { store, run })
    }

    /// Removes a run that was abandoned at startup, so that it is not resumed. In the state
    /// directory (`is_default`), removing the last store also removes the run's folder.
    pub(crate) fn discard(self, is_default: bool) -> std::io::Result<()> {
        let folder = match self.store.parent() {
            Some(folder) if is_default => folder,
            _ => return OwnedFiles::find(&self.run, owned_files::run_in_store).delete(),
        };
        let _run_lock = lock_run(folder);
        OwnedFiles::find(&self.store, owned_files::store).delete()?;
        let has_stores = folder.read_dir()?.flatten().any(|entry| entry.path().is_dir());
        if has_stores { Ok(()) } else { OwnedFiles::find(folder, owned_files::run).delete() }
    }
}

/// Describes the version that wrote an unreadable store; `None` if nothing suggests another version.
pub(crate) fn other_version(store: &Path) -> Option<String> {
    let run = store
        .join(RUNS)
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
        .next()
        .map(|entry| entry.path());
    let version = run.as_ref().and_then(|run| text(&run.join(VERSION)));
    let version = version.filter(|version| version != env!("CARGO_PKG_VERSION"));
    let spec = run.and_then(|run| read_small(&run.join("spec.json"), MAX_SPEC_BYTES as u64));
    let format = text(&store.join("format"))
        .filter(|format| ![FORMAT, PREVIOUS_FORMAT].contains(&format.as_str()));
    let format = match (format, spec.map(|bytes| Spec::from_file(&bytes))) {
        (Some(format), _) => format!("store format {}", format.strip_prefix("ffp2p store ")?),
        (None, Some(Err(ForeignSpecError::Format(number)))) => format!("spec format {number}"),
        (None, Some(_)) if version.is_some() => "settings that this version cannot read".to_owned(),
        _ => return None,
    };

    let version =
        version.map_or("another version of ffp2p".to_owned(), |number| format!("ffp2p {number}"));
    Some(shown(&format!("{version} ({format})")).into_owned())
}

fn text(file: &Path) -> Option<String> {
    Some(String::from_utf8(read_small(file, MAX_BYTES)?).ok()?.trim().to_owned())
}
