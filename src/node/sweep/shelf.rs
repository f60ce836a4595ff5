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
use ffp2p_proto::{
    Checkpoint, Hash, RunPlan,
    requests::MachineKey,
    sweep::{DONE, Held},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{outcome::Curve, plan::Plan};
use crate::store::ledger::lacks_seal;
use crate::{
    cache::{
        files::SHORT_HASH,
        owned_files::{self, OwnedFiles},
    },
    env::Env,
    node::{lifecycle::content::Content, sharing::Spool},
    store::{
        Audience, Disk, Origin, StateDir, StoreError, StoreUser,
        kept::catalogue::{Catalogue, Entry, Role, Scope},
        read_blob, run_folder,
    },
};

/// Unfinished sets that stay in memory for the peers that are fetching them, while the training goes on.
const MAX_LENT: usize = 2;

/// The most checkpoints in a set: one for each shard, and the tables of adaptive negatives.
const MAX_CHECKPOINTS: usize = 4096;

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

/// A run's checkpoints at one step, without their bytes, and what is known of their origin.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Parcel {
    pub(super) checkpoints: Vec<Checkpoint>,
    /// The digest of the checkpoints after the first chapter.
    pub(super) first: Option<Hash>,
    pub(super) sources: Vec<MachineKey>,
    pub(super) curve: Curve,
}

impl Parcel {
    /// A full list loses its oldest machine, so that a sender cannot keep itself out by filling it.
    pub(super) fn add_source(&mut self, machine: MachineKey) {
        self.sources.retain(|source| *source != machine);
        if self.sources.len() >= MAX_SOURCES {
            self.sources.remove(0);
        }
        self.sources.push(machine);
    }

    pub(super) fn is_foreign_to(&self, machine: MachineKey) -> bool {
        self.sources.iter().any(|source| *source != machine)
    }

    /// The checkpoints of the model's shards, at the furthest step that has them all.
    fn model(&self, plan: &RunPlan) -> Vec<Checkpoint> {
        let steps = BTreeSet::from_iter(self.checkpoints.iter().map(|checkpoint| checkpoint.step));
        let complete = steps.into_iter().rev().find_map(|step| {
            let find =
                |shard| self.checkpoints.iter().find(|it| (it.shard, it.step) == (shard, step));
            plan.model_shards().map(|shard| find(shard).copied()).collect::<Option<_>>()
        });
        complete.unwrap_or_default()
    }

    pub(super) fn step(&self, plan: &RunPlan) -> u64 {
        self.model(plan).first().map_or(0, |checkpoint| checkpoint.step)
    }

    pub(super) fn digest(&self, plan: &RunPlan) -> Hash {
        Hash::of(&Vec::from_iter(self.model(plan).iter().flat_map(|it| it.blob.hash.0)))
    }

    pub(super) fn held(&self, plan: &RunPlan) -> Held {
        let permille = permille(self.step(plan), plan.steps);
        Held { permille, digest: self.digest(plan), sources: self.sources.clone() }
    }

    /// Whether an untrusted parcel is no larger than a set of this run.
    pub(super) fn fits(&self, plan: &RunPlan) -> bool {
        let of_model = self.checkpoints.iter().filter(|it| Some(it.shard) != plan.feedback_shard());
        let tables = plan.feedback_lag().map_or(0, |lag| lag as usize + 1);
        let count = plan.model_shards().count();
        of_model.count() == count
            && self.checkpoints.len() <= MAX_CHECKPOINTS.min(count + tables)
            && self.checkpoints.iter().all(|it| it.blob.size <= plan.most_bytes)
            && (1..=plan.steps).contains(&self.step(plan))
            && self.sources.len() <= MAX_SOURCES
    }
}

/// The most machines that a set names as its origin.
const MAX_SOURCES: usize = 64;

/// Only the last step gives [`DONE`], and only none gives 0.
pub(super) fn permille(step: u64, steps: u64) -> u16 {
    let exact = u128::from(step.min(steps)) * u128::from(DONE) / u128::from(steps.max(1));
    (exact as u16).max(u16::from(step > 0))
}

/// A parcel with the bytes of its checkpoints, in their order.
#[derive(Clone, Debug, Default)]
pub(super) struct Set {
    pub(super) parcel: Parcel,
    pub(super) blobs: Vec<Bytes>,
}

impl Set {
    pub(super) fn new(checkpoints: Vec<(Checkpoint, Bytes)>, origin: &Parcel) -> Self {
        let (checkpoints, blobs) = checkpoints.into_iter().unzip();
        Self { parcel: Parcel { checkpoints, ..origin.clone() }, blobs }
    }

    pub(super) fn checkpoints(&self) -> Vec<(Checkpoint, Bytes)> {
        self.parcel.checkpoints.iter().copied().zip(self.blobs.iter().cloned()).collect()
    }

    pub(super) fn blob(&self, hash: &Hash) -> Option<&Bytes> {
        self.blobs.get(self.parcel.checkpoints.iter().position(|it| it.blob.hash == *hash)?)
    }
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
        let sets = Disk::stores(&folder).into_iter().map(|store| {
            let mut listed = Disk::listed(&store, spec).unwrap_or_default();
            let of_run = run_folder(&store, &spec.run_id().to_string());
            if lacks_seal(&of_run, listed.iter().map(|(checkpoint, _)| checkpoint)) {
                listed.clear();
            }
            let all = Parcel {
                checkpoints: listed.iter().map(|(it, _)| *it).collect(),
                ..Parcel::default()
            };
            let step = all.step(plan);
            listed.retain(|(it, _)| match Some(it.shard) == plan.feedback_shard() {
                true => plan.tables_from(step).chain([step]).any(|needed| needed == it.step),
                false => it.step == step,
            });
            let is_own = matches!(self.place, Place::Kept(_)) && !store.ends_with(FOREIGN_STORE);
            ((step, is_own), listed)
        });
        let ((_, is_own), listed) = sets.filter(|(it, _)| it.0 > 0).max_by_key(|(it, _)| *it)?;

        let files = listed.iter().map(|(it, blobs)| blobs.join(it.blob.hash.to_string()));
        let files = files.map(Content::Stored).collect();
        let checkpoints = listed.into_iter().map(|(checkpoint, _)| checkpoint).collect();
        let mut parcel = Parcel { checkpoints, ..Parcel::default() };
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
        if let Some(blob) = lent.iter().find_map(|set| set.blob(hash)) {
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
