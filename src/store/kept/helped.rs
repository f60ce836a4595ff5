//! Bounds what a helper keeps of other people's runs: stores, data sets and the models that came with them.
//!
//! Rule: only what a disposable or removed entry names is deleted, and never what another run needs.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::catalogue::{Catalogue, Entry, Index, Storage};
use crate::{
    cache::{
        Cache,
        models::{model_path, remove_if_ours},
        owned_files::{self, OwnedFiles},
    },
    env::Env,
    store::{
        StoreError,
        files::{io, lock_store},
    },
};

pub(crate) const MAX_RUNS: usize = 10;

/// The files of other people's runs on this machine.
#[derive(Debug)]
pub(crate) struct HelpedRuns {
    env: Env,
    catalogue: Catalogue,
    cache: Cache,
}

impl HelpedRuns {
    pub(crate) fn of(env: &Env) -> Option<Self> {
        Some(Self { env: env.clone(), catalogue: Catalogue::of(env), cache: Cache::of(env).ok()? })
    }

    /// Deletes until the runs other than `current` take at most `room` bytes, the oldest first. Data sets go before any
    /// model, because they can be fetched again. Returns the runs that are gone.
    pub(crate) fn prune(&self, current: &Entry, mut room: u64) -> Vec<Entry> {
        let index = self.catalogue.read();
        let mut kept = Vec::new();
        let mut removed = Vec::new();
        for entry in index.runs().filter(|entry| entry.is_disposable && !entry.is_same(current)) {
            let models = models(&self.env, entry).filter_map(|path| fs::metadata(path).ok());
            let bytes = self.store(entry).map_or(0, |files| files.bytes())
                + models.map(|file| file.len()).sum::<u64>();
            let fits = kept.len() + 1 < MAX_RUNS && bytes <= room;
            if fits || !self.remove(entry) {
                room = room.saturating_sub(bytes);
                kept.push(entry);
            } else {
                removed.push(entry.clone());
            }
        }

        let own = index.runs().filter(|entry| !entry.is_disposable).chain([current]);
        let mut counted: Vec<&String> = own.map(|entry| &entry.data).collect();
        for entry in kept {
            if counted.contains(&&entry.data) {
                continue;
            }
            let Some(set) = self.data(entry) else { continue };
            counted.push(&entry.data);
            match room.checked_sub(set.bytes()) {
                Some(rest) => room = rest,
                None => log_failure(set.delete()),
            }
        }
        removed
    }

    /// Deletes the data set of a disposable run, unless another run that `needs_data` has it too.
    pub(crate) fn erase_data(
        &self,
        entry: &Entry,
        index: &Index,
        needs_data: impl Fn(&Entry) -> bool,
    ) {
        let is_shared =
            others(index, entry).any(|other| other.data == entry.data && needs_data(other));
        if entry.is_disposable
            && !is_shared
            && let Some(set) = self.data(entry)
        {
            log_failure(set.delete());
        }
    }

    /// Deletes what the cache holds for this run alone. The user's own data sets and initial models stay.
    pub(crate) fn erase_inputs(&self, entry: &Entry) {
        let index = self.catalogue.read();
        self.erase_data(entry, &index, |_| true);
        let needed: Vec<_> =
            others(&index, entry).flat_map(|entry| models(&self.env, entry)).collect();

        // A run in another store may still be training.
        let has_ended =
            entry.scope.storage == Storage::Default || entry.is_finished(&self.catalogue.state());
        let unused = entry
            .models
            .iter()
            .filter(|name| entry.is_disposable || (has_ended && entry.is_of_quick_model(name)));
        for path in
            unused.filter_map(|name| path_of(&self.env, name)).filter(|path| !needed.contains(path))
        {
            log_failure(remove_if_ours(&path));
        }
    }

    /// Deletes the checkpoints of a run.
    fn delete_store(&self, entry: &Entry) -> Result<(), StoreError> {
        let state = self.catalogue.state();
        match &entry.scope.storage {
            Storage::Default => state.run(entry.run).map_or(Ok(()), |run| state.remove(&run)),
            Storage::Folder(folder) if !entry.stores(&state).is_empty() => {
                let _lock = lock_store(Path::new(folder))?;
                self.store(entry)
                    .map_or(Ok(()), |files| files.delete())
                    .map_err(io(Path::new(folder)))
            }
            Storage::Folder(_) | Storage::Memory => Ok(()),
        }
    }

    /// Returns whether the run is gone.
    fn remove(&self, entry: &Entry) -> bool {
        // An earlier version records nothing in the catalogue.
        let was_typed =
            entry.origins(&self.catalogue.state()).iter().any(|origin| origin.flags.is_some());
        let is_gone = !was_typed && self.delete_store(entry).is_ok();
        if is_gone {
            self.erase_inputs(entry);
            self.catalogue.forget(entry);
        }
        is_gone
    }

    fn store(&self, entry: &Entry) -> Option<OwnedFiles> {
        Some(match &entry.scope.storage {
            Storage::Default => OwnedFiles::find(
                &self.catalogue.state().folder_of(&entry.run.to_string()),
                owned_files::run,
            ),
            Storage::Folder(folder) => {
                OwnedFiles::find(&entry.folder_in(Path::new(folder)), owned_files::run_in_store)
            }
            Storage::Memory => return None,
        })
    }

    fn data(&self, entry: &Entry) -> Option<OwnedFiles> {
        Some(OwnedFiles::find(&self.cache.folder(&entry.data)?, owned_files::data_set))
    }
}

fn models(env: &Env, entry: &Entry) -> impl Iterator<Item = PathBuf> {
    entry.models.iter().filter_map(|name| path_of(env, name))
}

fn path_of(env: &Env, model: &str) -> Option<PathBuf> {
    ffp2p_proto::Hash::from_hex(model).and_then(|_| model_path(env, model).ok())
}

fn others<'a>(index: &'a Index, entry: &Entry) -> impl Iterator<Item = &'a Entry> {
    index.runs().filter(|other| !other.is_same(entry))
}

fn log_failure(deleted: std::io::Result<()>) {
    deleted.unwrap_or_else(|error| tracing::warn!(%error, "a file of another machine's run stays"));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data::Data,
        spec::Spec,
        store::{
            Disk, Origin, StateDir, StoreUser,
            kept::catalogue::{Role, Scope},
        },
    };

    const SET_BYTES: u64 = 100 << 20;

    /// The first of these runs is the user's own.
    fn help(folder: &Path, store: Option<&Path>, count: usize) -> (HelpedRuns, Vec<Entry>) {
        let state = StateDir::at(folder.join("runs"));
        let helped = HelpedRuns {
            env: Env::process().clone(),
            catalogue: Catalogue::beside(&state),
            cache: Cache::at(folder.join("data")),
        };
        let data = Data::open("digits:200+20").unwrap();
        let add = |seed: usize| {
            let spec = Spec::builder().seed(seed as u64).build(&data).unwrap();
            let entry = Entry::new(&spec, Role::Helped, Scope::new(store, None));
            let entry =
                Entry { is_disposable: seed > 0, data: format!("csv:{}", entry.run), ..entry };
            let entry = helped.catalogue.record(entry, None);
            match &entry.scope.storage {
                Storage::Default => drop(state.claim(&spec, StoreUser::Node).unwrap()),
                Storage::Folder(folder) => drop(Disk::open(Path::new(folder), &spec).unwrap()),
                Storage::Memory => {}
            }
            fs::File::create(helped.cache.partial_path(&entry.data).unwrap())
                .unwrap()
                .set_len(SET_BYTES)
                .unwrap();
            entry
        };
        let entries = (0..count).map(add).collect();
        (helped, entries)
    }

    #[test]
    fn the_bounds_hold_with_every_kind_of_store() {
        let named = tempfile::tempdir().unwrap();
        for store in [None, Some(named.path()), Some(Path::new("none"))] {
            let folder = tempfile::tempdir().unwrap();
            let (helped, entries) = help(folder.path(), store, MAX_RUNS + 3);
            let current = entries.last().unwrap();
            let removed = helped.prune(current, u64::MAX);
            assert!(removed.iter().rev().eq(&entries[1..3]));
            assert!(removed.iter().all(|entry| entry.stores(&helped.catalogue.state()).is_empty()));
            assert_eq!(helped.cache.list().len(), MAX_RUNS + 1);
            assert_eq!(helped.prune(current, 3 * SET_BYTES - 1), []);
            assert_eq!(helped.cache.list().len(), 4, "the user's, the current one and two more");
        }
    }

    #[test]
    fn a_run_whose_settings_were_typed_here_stays() {
        let folder = tempfile::tempdir().unwrap();
        let (helped, entries) = help(folder.path(), None, 4);
        let state = helped.catalogue.state();
        let typed = state.run(entries[1].run).unwrap().spec;
        Origin::record(&state.claim(&typed, StoreUser::Train).unwrap(), &[]).unwrap();
        assert_eq!(helped.prune(&entries[3], 0), entries[2..3]);
        assert_eq!(state.runs().len(), 3);
    }
}
