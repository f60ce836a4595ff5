//! Bounds what a machine that helps all day keeps of other people's runs.
//!
//! Rule: only a marked run is removed, and never one whose settings were typed here.

use std::{cmp::Reverse, fs};

use crate::{
    cache::Cache,
    store::{Disk, KeptRun, Origin, StateDir, files::write_atomic},
};

const MARK: &str = "helped";

const MAX_RUNS: usize = 10;

/// Of those runs and their data sets. The latest two runs stay even if they are larger.
const MAX_BYTES: u64 = 4 << 30;
const MIN_RUNS: usize = 2;

/// Says whether the run of a store in the state directory may be removed one day.
pub(crate) fn mark(disk: &Disk, is_removable: bool) {
    // The mark covers the whole run, and another store of it may hold the user's own work.
    if is_removable && disk.store().parent().is_some_and(|run| Disk::stores(run).len() > 1) {
        return;
    }
    let path = disk.store().with_file_name(MARK);
    // Without a mark the run stays.
    let _ = if is_removable { write_atomic(&path, b"").ok() } else { fs::remove_file(path).ok() };
}

fn is_removable(run: &KeptRun) -> bool {
    let mut origins = run.stores.iter().flat_map(|store| Origin::all(store));
    run.folder.join(MARK).is_file() && origins.all(|origin| origin.flags.is_none())
}

/// Removes the oldest marked runs beyond the bounds, with the data sets that no other run needs. Returns them.
pub(crate) fn prune(state: &StateDir, cache: &Cache) -> Vec<KeptRun> {
    let sets = cache.list();
    let set_of = |run: &KeptRun| {
        let folder = cache.folder(&run.spec.data)?;
        sets.iter().find(|set| set.folder == folder)
    };
    let (mut helped, mut staying): (Vec<_>, Vec<_>) =
        state.runs().into_iter().partition(is_removable);
    helped.sort_by_cached_key(|run| Reverse(run.last_used()));
    let mut removed = Vec::new();
    let mut bytes = 0;
    for (number, run) in helped.into_iter().enumerate() {
        let is_shared = staying.iter().any(|other| other.spec.data == run.spec.data);
        let set = set_of(&run).filter(|_| !is_shared);
        bytes += run.bytes + set.map_or(0, |set| set.bytes);
        let fits = number < MIN_RUNS || number < MAX_RUNS && bytes <= MAX_BYTES;
        if fits || state.remove(&run).is_err() {
            staying.push(run);
        } else {
            drop(set.map(|set| cache.remove(&set.name)));
            removed.push(run);
        }
    }
    removed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{data::Data, spec::Spec, store::StoreUser};

    #[test]
    fn a_run_that_was_here_before_is_not_marked() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateDir::at(folder.path().join("runs"));
        let spec = Spec::builder().build(&Data::open("digits:200+20").unwrap()).unwrap();
        drop(state.claim(&spec, StoreUser::Train).unwrap());
        mark(&state.claim(&spec, StoreUser::Node).unwrap(), true);
        assert!(!is_removable(&state.runs()[0]));
    }

    #[test]
    fn only_the_runs_of_others_are_removed_and_only_beyond_the_bound() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateDir::at(folder.path().join("runs"));
        let data = Data::open("digits:200+20").unwrap();
        for seed in 0..MAX_RUNS as u64 + 4 {
            let spec = Spec::builder().seed(seed).build(&data).unwrap();
            let disk = state.claim(&spec, StoreUser::Node).unwrap();
            mark(&disk, seed > 0);
            if seed == 1 {
                Origin::record(&disk, &[]).unwrap();
            }
        }
        let removed = prune(&state, &Cache::at(folder.path().join("cache")));
        assert!(removed.iter().all(|run| run.spec.network.seed > 1 && !run.folder.exists()));
        assert_eq!((removed.len(), state.runs().len()), (2, MAX_RUNS + 2));
    }
}
