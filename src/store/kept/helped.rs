//! Bounds what a helper keeps of other people's runs: stores, data sets and the models that came with them.
//!
//! Rule: only what a disposable or removed entry names, or a borrowed data set, is deleted, and never what another run needs. A finished
//! model stays until the machine that asked for it has it, or has withdrawn it.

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

/// Whether this machine keeps the finished model for one that has yet to fetch it.
pub(crate) fn is_owed(env: &Env, entry: &Entry) -> bool {
    is_owed_in(&Catalogue::of(env), env, entry)
}

fn is_owed_in(catalogue: &Catalogue, env: &Env, entry: &Entry) -> bool {
    if !entry.is_disposable || !entry.has_helped || entry.awaited_until == Some(0) {
        return false;
    }
    catalogue.load_requests(entry, env.requests());
    (env.requests().of(entry.network_id).awaits_model() || catalogue.had_allow_list(entry))
        && entry.is_finished(&catalogue.state())
}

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

    /// The runs other than `current` whose models must stay, with their bytes.
    pub(crate) fn owed(&self, current: &Entry) -> Vec<(Entry, u64)> {
        let index = self.catalogue.read();
        let owed =
            others(&index, current).filter(|entry| is_owed_in(&self.catalogue, &self.env, entry));
        owed.map(|entry| (entry.clone(), self.bytes(entry))).collect()
    }

    /// The size of a run without its data set.
    fn bytes(&self, entry: &Entry) -> u64 {
        let models = models(&self.env, entry).filter_map(|path| fs::metadata(path).ok());
        self.store(entry).map_or(0, |files| files.bytes())
            + models.map(|file| file.len()).sum::<u64>()
    }

    /// Deletes until the runs other than `current` take at most `room` bytes, the oldest first. Data sets go before any
    /// model, because they can be fetched again. Returns the runs that are gone.
    pub(crate) fn prune(&self, current: &Entry, mut room: u64) -> Vec<Entry> {
        let index = self.catalogue.read();
        let owed = self.owed(current);
        room = room.saturating_sub(owed.iter().map(|(_, bytes)| bytes).sum());
        let mut kept = Vec::from_iter(owed.iter().map(|(entry, _)| entry));
        let mut removed = Vec::new();
        for entry in index.runs().filter(|entry| entry.is_disposable && !entry.is_same(current)) {
            if owed.iter().any(|(other, _)| other.is_same(entry)) {
                continue;
            }
            let bytes = self.bytes(entry);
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
            let Some(set) = self.data(&entry.data) else { continue };
            counted.push(&entry.data);
            match room.checked_sub(set.bytes()) {
                Some(rest) => room = rest,
                None => log_failure(set.delete()),
            }
        }
        removed
    }

    /// Deletes a fetched data set or its unfinished download. Returns whether it is gone.
    pub(crate) fn erase_set(&self, id: &str) -> bool {
        let Some(set) = self.data(id) else { return true };
        let deleted = set.delete();
        let is_gone = deleted.is_ok();
        log_failure(deleted);
        is_gone
    }

    /// Deletes what the cache holds for this run alone. The user's own data sets and initial models stay.
    pub(crate) fn erase_inputs(&self, entry: &Entry) {
        let index = self.catalogue.read();
        if entry.borrows_data() && others(&index, entry).all(|other| other.data != entry.data) {
            self.erase_set(&entry.data);
        }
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

    fn data(&self, id: &str) -> Option<OwnedFiles> {
        Some(OwnedFiles::find(&self.cache.folder(id)?, owned_files::data_set))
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
    fn a_finished_model_stays_until_its_owner_has_it() {
        let folder = tempfile::tempdir().unwrap();
        let (helped, entries) = help(folder.path(), Some(Path::new("none")), 4);
        let (finished, current) = (&entries[1], &entries[3]);
        let network_id = ffp2p_proto::Hash::of(folder.path().as_os_str().as_encoded_bytes());
        helped.catalogue.amend(finished, |entry| {
            *entry = Entry { network_id, percent: 100, has_helped: true, ..entry.clone() };
        });
        let [owner, colleague] = [(); 2].map(|()| ffp2p_net::Machine::new());
        let requests = helped.env.requests();
        requests.ask(network_id, &owner, 1, "laptop");
        assert_eq!(helped.owed(current).len(), 1);
        requests.stop(network_id, &colleague);
        assert_eq!(helped.owed(current).len(), 1);
        requests.confirm_delivery(network_id, &owner);
        assert_eq!(helped.owed(current).len(), 0);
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
