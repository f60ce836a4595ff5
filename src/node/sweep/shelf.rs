//! The checkpoints that a member holds: one set for each run, in a store of that run.
//!
//! Rule: a set is replaced only by a further one, and a run that the user kept before the sweep is never deleted. Other
//! commands use the same stores, so what a store holds now decides, not what this member has put there.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use ffp2p_proto::{Hash, requests::MachineKey};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{
    parcel::{LedgerBlob, Parcel, Set},
    plan::Plan,
};
use crate::{
    cache::{
        files::SHORT_HASH,
        owned_files::{self, OwnedFiles},
    },
    env::Env,
    model::Which,
    node::{lifecycle::content::Content, sharing::Spool},
    store::{
        Audience, Disk, Origin, StateDir, StoreError, StoreUser,
        kept::catalogue::{Catalogue, Entry, Role, Scope},
        ledger::read_ledger,
        read_blob, run_folder,
        seal::{SealedModel, StoredSeal},
    },
};

/// Unfinished sets that stay in memory for the peers that are fetching them, while the training goes on.
const MAX_LENT: usize = 2;

/// A kept run's store for checkpoints that other machines have computed, which `train` must not take for its own.
const FOREIGN_STORE: &str = "sweep";

/// Stands for the machines behind checkpoints whose provenance is lost.
const UNKNOWN_SOURCE: MachineKey = [0; 32];

/// What a store does not say of its set.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Provenance {
    digest: Hash,
    first: Option<Hash>,
    sources: Vec<MachineKey>,
}

/// Where the runs of a sweep have their stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Place {
    /// Among the user's kept runs. They come just before the sweep, which has this stamp, in the catalogue.
    Kept(u64),
    /// In subfolders of this one.
    Folder(PathBuf),
    /// In temporary files.
    Nowhere,
}

#[derive(Debug)]
struct Shelved {
    parcel: Parcel,
    files: Vec<Content>,
}

#[derive(Debug, Default)]
struct Contents {
    stored: BTreeMap<u16, Shelved>,
    /// The set of the run that is trained here, which may be further than its store.
    latest: Option<(u16, Arc<Set>)>,
    lent: VecDeque<Arc<Set>>,
    /// The runs whose stores this sweep has made.
    made: BTreeSet<u16>,
}

#[derive(Debug)]
pub(super) struct Shelf {
    env: Env,
    plan: Arc<Plan>,
    place: Place,
    machine: MachineKey,
    /// Who gets the runs; `None` unless the user shares this sweep.
    audience: Option<Audience>,
    contents: Mutex<Contents>,
    /// Held while a store is open, because a process can open it only once.
    writing: Mutex<()>,
}

impl Shelf {
    pub(super) fn new(
        env: &Env,
        plan: Arc<Plan>,
        place: Place,
        machine: MachineKey,
        audience: Option<Audience>,
    ) -> Self {
        Self {
            env: env.clone(),
            plan,
            place,
            machine,
            audience,
            contents: Mutex::default(),
            writing: Mutex::default(),
        }
    }

    /// The folder of a run's stores.
    fn folder(&self, run: u16) -> Option<PathBuf> {
        let id = self.plan.run_id(run);
        match &self.place {
            Place::Kept(_) => Some(StateDir::of(&self.env).ok()?.folder_of(&id.to_string())),
            Place::Folder(folder) => Some(folder.join(&id.to_string()[..SHORT_HASH])),
            Place::Nowhere => None,
        }
    }

    /// Refuses to share a run more widely than before.
    pub(super) fn check_guards(&self) -> Result<(), StoreError> {
        let Some(audience) = &self.audience else { return Ok(()) };
        for run in self.plan.numbers() {
            for store in self.folder(run).iter().flat_map(|folder| Disk::stores(folder)) {
                audience.check(&run_folder(&store, &self.plan.run_id(run).to_string()))?;
            }
        }
        Ok(())
    }

    /// Finds the furthest checkpoints of a run on disk. `is_ours` tells whether this sweep may delete them.
    pub(super) fn restore(&self, run: u16, is_ours: bool, known: &[Provenance]) -> Option<Parcel> {
        let spec = self.plan.spec(run);
        let plan = self.plan.run_plan(run);
        let folder = self.folder(run).filter(|folder| folder.is_dir())?;
        if is_ours {
            self.contents.lock().made.insert(run);
        }

        let _writing = self.writing.lock();
        let sets = Disk::stores(&folder).into_iter().filter_map(|store| {
            let mut listed = Disk::listed(&store, spec).unwrap_or_default();
            let seal = StoredSeal::of(spec, &[&store]);
            if !seal.lets_resume(listed.iter().map(|(checkpoint, _)| checkpoint)) {
                listed.clear();
            }
            let all = Parcel {
                checkpoints: listed.iter().map(|(it, _)| *it).collect(),
                ..Parcel::default()
            };
            let step = all.step(plan);
            let earliest = plan.chapter_start(plan.chapter_ending(step));
            listed.retain(|(it, _)| match Some(it.shard) == plan.feedback_shard() {
                true => plan.tables_from(earliest).chain([step]).any(|needed| needed == it.step),
                false => it.step == step || (it.step == earliest && step < plan.steps),
            });
            let ledger = match seal.model() {
                Some(sealed) => Some(sealed.seal.ledger.clone()),
                None => read_ledger(&run_folder(&store, &spec.run_id().to_string())).ok()?,
            };
            let is_own = matches!(self.place, Place::Kept(_)) && !store.ends_with(FOREIGN_STORE);
            Some(((step, is_own), listed, ledger))
        });
        let furthest = sets.filter(|(it, ..)| it.0 > 0).max_by_key(|(it, ..)| *it);
        let ((_, is_own), listed, ledger) = furthest?;

        let files = listed.iter().map(|(it, blobs)| blobs.join(it.blob.hash.to_string()));
        let files = files.map(Content::Stored).collect();
        let checkpoints = listed.into_iter().map(|(checkpoint, _)| checkpoint).collect();
        let ledger = ledger.as_ref().map(LedgerBlob::of);
        let mut parcel = Parcel { checkpoints, ledger, ..Parcel::default() };
        // A sweep stores no model before its checks, so `train` has finished this one.
        if parcel.lacks_seal(plan) {
            parcel.ledger = None;
        }
        let digest = parcel.digest(plan);
        if let Some(known) = known.iter().find(|known| known.digest == digest) {
            parcel.first = known.first;
            parcel.sources.clone_from(&known.sources);
        } else if !is_own {
            parcel.add_source(UNKNOWN_SOURCE);
        }
        self.contents.lock().stored.insert(run, Shelved { parcel: parcel.clone(), files });
        Some(parcel)
    }

    pub(super) fn provenance(&self) -> Vec<Provenance> {
        let contents = self.contents.lock();
        let all = contents.stored.iter().map(|(run, Shelved { parcel, .. })| Provenance {
            digest: parcel.digest(self.plan.run_plan(*run)),
            first: parcel.first,
            sources: parcel.sources.clone(),
        });
        all.collect()
    }

    /// Offers the progress of this machine's own run to peers; `None` ends that.
    pub(super) fn set_latest(&self, latest: Option<(u16, Arc<Set>)>) {
        let mut contents = self.contents.lock();
        if latest.is_none() {
            contents.lent.clear();
        }
        contents.latest = latest;
    }

    /// Replaces the set of a run. If its store fails, the set goes to temporary files, and the error is returned.
    pub(super) fn keep(&self, run: u16, set: &Set) -> Result<(), StoreError> {
        let _writing = self.writing.lock();
        let written = self.write(run, set);
        let files = match &written {
            Ok(Some(blobs)) => {
                let names = set.parcel.checkpoints.iter().map(|it| it.blob.hash.to_string());
                names.map(|name| Content::Stored(blobs.join(name))).collect()
            }
            Ok(None) | Err(_) => {
                let spools = set.blobs.iter().map(|bytes| Spool::temporary(bytes.to_vec()));
                spools.map(Content::Temporary).collect()
            }
        };
        self.contents.lock().stored.insert(run, Shelved { parcel: set.parcel.clone(), files });
        written.map(drop)
    }

    /// Returns the folder of the blobs, unless the set has no store, or that holds a further one.
    fn write(&self, run: u16, set: &Set) -> Result<Option<PathBuf>, StoreError> {
        let spec = self.plan.spec(run);
        let Some(folder) = self.folder(run) else { return Ok(None) };
        let is_new = !folder.is_dir();
        if is_new {
            self.contents.lock().made.insert(run);
        }
        let is_foreign = set.parcel.is_foreign_to(self.machine);
        let disk = if let Place::Kept(stamp) = self.place {
            if is_new {
                Catalogue::of(&self.env).record_before(self.entry(run), stamp);
            }
            let state = StateDir::of(&self.env)?;
            if is_foreign {
                Disk::open_in(&self.env, &state.claim_folder(spec)?.join(FOREIGN_STORE), spec)?
            } else {
                state.claim_in(&self.env, spec, StoreUser::Train)?
            }
        } else {
            Disk::open_in(&self.env, &folder, spec)?
        };
        if let Some(audience) = &self.audience {
            audience.enforce(&disk, false)?;
        }

        let step = set.parcel.step(self.plan.run_plan(run));
        if self.step_in(run, disk.store()) > step {
            return Ok(None);
        }
        // The ledger comes first: after a kill, final checkpoints without one would pass for those of `train`.
        if let Some(ledger) = set.parcel.ledger() {
            disk.replace_ledger(ledger)?;
        }
        if let Some(seal) = set.parcel.seal(self.plan.run_plan(run))
            && let Ok(model) = set.assemble(&self.env, spec, Which::Best)
        {
            SealedModel { model: model.hash(), seal }.write(disk.store(), spec)?;
        }
        disk.replace(&set.checkpoints())?;
        if !is_foreign && self.step_in(run, &folder.join(FOREIGN_STORE)) <= step {
            self.remove_foreign(run);
        }
        Ok(Some(disk.blobs().to_owned()))
    }

    /// The furthest step of which a store has all checkpoints now.
    fn step_in(&self, run: u16, store: &Path) -> u64 {
        let listed = Disk::listed_while_in_use(store, self.plan.spec(run));
        let checkpoints = listed.into_iter().map(|(checkpoint, _)| checkpoint).collect();
        Parcel { checkpoints, ..Parcel::default() }.step(self.plan.run_plan(run))
    }

    /// Whether the set of a run lasts only as long as this process.
    pub(super) fn is_temporary(&self, run: u16) -> bool {
        let contents = self.contents.lock();
        let mut files = contents.stored.get(&run).into_iter().flat_map(|shelved| &shelved.files);
        files.any(|file| matches!(file, Content::Temporary(_)))
    }

    fn entry(&self, run: u16) -> Entry {
        Entry::new(self.plan.spec(run), Role::Asked, Scope::new(None, None))
    }

    /// Gives up the set of a run. `has_other_sweep` tells whether its files must stay for another sweep of this user.
    pub(super) fn remove(&self, run: u16, has_other_sweep: impl FnOnce() -> bool) {
        let _writing = self.writing.lock();
        let mut contents = self.contents.lock();
        contents.stored.remove(&run);
        let is_made = contents.made.remove(&run);
        drop(contents);

        let is_kept = matches!(self.place, Place::Kept(_));
        let Some(folder) = self.folder(run) else { return };
        if !is_made || has_other_sweep() {
            return;
        } else if is_kept && self.has_other_user(run) {
            return self.remove_foreign(run);
        }
        let layout = if is_kept { owned_files::run } else { owned_files::store };
        match OwnedFiles::find(&folder, layout).delete() {
            Ok(()) if is_kept => Catalogue::of(&self.env).forget(&self.entry(run)),
            Ok(()) => {}
            Err(error) => tracing::warn!(%error, "the checkpoints of a run stay"),
        }
    }

    /// Whether another command trains this kept run, or has done so.
    fn has_other_user(&self, run: u16) -> bool {
        let kept = Catalogue::of(&self.env).state().run(self.plan.run_id(run));
        kept.is_some_and(|kept| {
            let mut origins = kept.stores.iter().flat_map(|store| Origin::all(store));
            kept.in_use || kept.log().is_some() || origins.any(|origin| origin.flags.is_some())
        })
    }

    fn remove_foreign(&self, run: u16) {
        let folder = self.folder(run).filter(|_| matches!(self.place, Place::Kept(_)));
        if let Some(store) = folder.map(|it| it.join(FOREIGN_STORE)).filter(|it| it.is_dir())
            && let Err(error) = OwnedFiles::find(&store, owned_files::store).delete()
        {
            tracing::warn!(%error, "the checkpoints of a run stay");
        }
    }

    pub(super) fn made(&self) -> BTreeSet<u16> {
        self.contents.lock().made.clone()
    }

    /// Stops offering a set that is of no use. Its files stay.
    pub(super) fn forget(&self, run: u16) {
        self.contents.lock().stored.remove(&run);
    }

    /// The stored set of a run, if all its bytes are right.
    pub(super) fn read(&self, run: u16) -> Option<Set> {
        let mut contents = self.contents.lock();
        let Shelved { parcel, files } = contents.stored.get_mut(&run)?;
        let blobs = parcel.checkpoints.iter().zip(files).map(|(checkpoint, file)| match file {
            Content::Stored(path) => {
                let read = |blobs: &Path| {
                    read_blob(blobs, checkpoint.blob.hash, checkpoint.blob.size).ok()?
                };
                read(path.parent()?).or_else(|| {
                    // Another command may have put the same bytes into another store, and removed this one.
                    let blobs = self.blobs_with(run, checkpoint.blob.hash)?;
                    *path = blobs.join(checkpoint.blob.hash.to_string());
                    read(&blobs)
                })
            }
            Content::Temporary(spool) => spool.read(0, checkpoint.blob.size).ok().map(Bytes::from),
        });
        let set = blobs.collect::<Option<_>>().map(|blobs| Set { blobs, parcel: parcel.clone() });
        if set.is_none() {
            contents.stored.remove(&run);
        }
        set
    }

    /// The folder of the blobs of any store of the run that has this checkpoint.
    fn blobs_with(&self, run: u16, hash: Hash) -> Option<PathBuf> {
        let stores = Disk::stores(&self.folder(run)?);
        let mut listed =
            stores.iter().flat_map(|store| Disk::listed_while_in_use(store, self.plan.spec(run)));
        listed.find(|(checkpoint, _)| checkpoint.blob.hash == hash).map(|(_, blobs)| blobs)
    }

    /// The furthest parcel of a run, for a peer that is about to fetch its checkpoints.
    pub(super) fn lend(&self, run: u16) -> Option<Parcel> {
        let Contents { stored, latest, lent, .. } = &mut *self.contents.lock();
        let shelved = stored.get(&run).map(|shelved| &shelved.parcel);
        let plan = self.plan.run_plan(run);
        let further = latest.as_ref().filter(|(number, set)| {
            *number == run && shelved.is_none_or(|it| it.step(plan) <= set.parcel.step(plan))
        });
        let Some((_, set)) = further else { return shelved.cloned() };

        if lent.iter().all(|other| !Arc::ptr_eq(other, set)) {
            lent.push_front(Arc::clone(set));
            lent.truncate(MAX_LENT);
        }
        Some(set.parcel.clone())
    }

    pub(super) fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        let Contents { stored, lent, .. } = &mut *self.contents.lock();
        let mut parcels =
            lent.iter().map(|set| &set.parcel).chain(stored.values().map(|it| &it.parcel));
        let ledger = parcels.find_map(|parcel| parcel.ledger_bytes(hash));
        if let Some(blob) = ledger.or_else(|| lent.iter().find_map(|set| set.blob(hash))) {
            return ffp2p_net::cut(blob, offset, len);
        }
        stored.values_mut().find_map(|Shelved { parcel, files }| {
            let at = parcel.checkpoints.iter().position(|it| it.blob.hash == *hash)?;
            files[at].part(offset, len)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data::Data,
        node::sweep::plan::tests::plan,
        spec::Run,
        system::pool::Pool,
        train::{schedule::Schedule, sequential::Sequential},
    };

    /// The sets of the first run after its first chapter, and after its last.
    fn first_and_last(plan: &Plan) -> [Set; 2] {
        let spec = plan.spec(0).clone();
        let run =
            Run { spec: spec.clone(), data: Data::open("digits:200+40").unwrap(), start: None };
        let mut training = Sequential::new(spec, Schedule::new(&run, 1).unwrap());
        let sets = (0..plan.run_plan(0).chapters()).map(|chapter| {
            training.chapter(chapter, &Pool::new(1)).unwrap();
            Set::new(training.checkpoints(), &Parcel::default())
        });
        let mut sets = Vec::from_iter(sets);
        [sets.remove(0), sets.pop().unwrap()]
    }

    #[test]
    fn a_sweep_that_is_behind_leaves_a_finished_model_alone() {
        let folder = tempfile::tempdir().unwrap();
        let plan = Arc::new(plan(1, u64::MAX));
        let place = Place::Folder(folder.path().to_owned());
        let shelf = || Shelf::new(Env::process(), Arc::clone(&plan), place.clone(), [1; 32], None);
        let [first, last] = first_and_last(&plan);

        let (behind, ahead) = (shelf(), shelf());
        behind.keep(0, &first).unwrap();
        ahead.keep(0, &last).unwrap();
        behind.keep(0, &first).unwrap();
        assert_eq!(behind.read(0).unwrap().blobs, first.blobs);
        assert_eq!(ahead.read(0).unwrap().blobs, last.blobs);

        behind.remove(0, || true);
        let restored = shelf().restore(0, false, &[]).unwrap();
        assert_eq!(restored.checkpoints, last.parcel.checkpoints);
    }
}
