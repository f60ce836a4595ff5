//! The sweeps that this machine has asked for or helped with: their plans and results, in the user's state folder.
//!
//! Rule: a folder that cannot be written stops no sweep. Peers have the same records.

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use ffp2p_files::{atomic_file::replace_private, create_private_folder};
use ffp2p_proto::{Hash, requests::MachineKey};
use serde::{Deserialize, Serialize};

use super::{
    outcome::Record,
    plan::Plan,
    shelf::{Place, Provenance},
};
use crate::{
    cache::{
        files::{SHORT_HASH, read_small},
        owned_files::{self, OwnedFiles},
    },
    env::Env,
    store::{
        Audience, StoreError,
        kept::{
            catalogue::{Catalogue, Entry, Role, Scope},
            helped::{HelpedRuns, is_owed},
        },
    },
};

const PLAN: &str = "plan.json";
const RESULTS: &str = "results.json";
const MAX_FILE_BYTES: u64 = 64 << 20;

/// How many sweeps are remembered: of this machine's user, and of others.
const MAX_ASKED: usize = 64;
const MAX_HELPED: usize = 2;

/// All that a member knows besides the plan.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Results {
    pub(super) place: Place,
    pub(super) records: Vec<Record>,
    pub(super) banned: BTreeSet<MachineKey>,
    /// The runs whose stores this sweep has made, and so may delete.
    pub(super) made: BTreeSet<u16>,
    pub(super) provenance: Vec<Provenance>,
    /// For each run, the warnings of its preparation. They may name files and cells, so they stay on this machine.
    #[serde(default)]
    pub(super) warnings: Vec<Vec<String>>,
}

/// The folder of one sweep.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Saved(PathBuf);

fn root(env: &Env, is_asked: bool) -> Option<PathBuf> {
    let sweeps = env.runs_folder().ok()?.with_file_name("sweeps");
    Some(sweeps.join(if is_asked { "asked" } else { "helped" }))
}

impl Saved {
    /// The folder need not exist.
    pub(crate) fn of(env: &Env, id: Hash, is_asked: bool) -> Option<Self> {
        Some(Self(root(env, is_asked)?.join(&id.to_string()[..SHORT_HASH])))
    }

    /// The existing folders, the latest first.
    pub(crate) fn all(env: &Env, is_asked: bool) -> Vec<Self> {
        let folders = root(env, is_asked).into_iter().flat_map(fs::read_dir).flatten().flatten();
        let mut all = Vec::from_iter(folders.map(|folder| Self(folder.path())));
        all.retain(Self::exists);
        all.sort_by_cached_key(|it| {
            Reverse(it.0.join(PLAN).metadata().and_then(|it| it.modified()).ok())
        });
        all
    }

    /// This machine's folder of a sweep, if it has one.
    pub(crate) fn find(env: &Env, id: Hash) -> Option<Self> {
        [true, false]
            .into_iter()
            .filter_map(|is_asked| Self::of(env, id, is_asked))
            .find(Self::exists)
    }

    pub(crate) fn exists(&self) -> bool {
        self.0.join(PLAN).is_file()
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.0
    }

    pub(crate) fn plan(&self) -> Option<Arc<Plan>> {
        Plan::read(read_small(&self.0.join(PLAN), MAX_FILE_BYTES)?.into()).ok().map(Arc::new)
    }

    pub(super) fn results(&self) -> Option<Results> {
        serde_json::from_slice(&read_small(&self.0.join(RESULTS), MAX_FILE_BYTES)?).ok()
    }

    pub(super) fn write_plan(&self, plan: &Plan) -> io::Result<()> {
        create_private_folder(&self.0)?;
        replace_private(&self.0.join(PLAN), plan.file())
    }

    pub(super) fn write_results(&self, results: &Results) -> io::Result<()> {
        replace_private(&self.0.join(RESULTS), &serde_json::to_vec(results)?)
    }

    /// Records who gets the sweep, and refuses to share it more widely than before.
    pub(crate) fn enforce(&self, audience: &Audience) -> Result<(), StoreError> {
        audience.check(&self.0)?;
        // A folder that cannot be written keeps no sweep to resume.
        drop(audience.record(&self.0));
        Ok(())
    }

    /// Forgets the oldest sweeps of this machine's user. Their runs stay.
    pub(crate) fn prune_asked(env: &Env) {
        for old in Self::all(env, true).into_iter().skip(MAX_ASKED) {
            old.delete(env, false);
        }
    }

    /// Deletes the other sweeps that this machine has helped with, unless they are recent and fit into `room` bytes.
    /// Returns the room that is left.
    pub(crate) fn prune_helped(env: &Env, current: Hash, mut room: u64) -> u64 {
        let current = Self::of(env, current, false);
        let others = Self::all(env, false).into_iter().filter(|it| Some(it) != current.as_ref());
        for (count, old) in (2..).zip(others) {
            let bytes = old
                .plan()
                .map_or(u64::MAX, |plan| plan.checkpoint_bytes().saturating_add(plan.data_bytes()));
            match room.checked_sub(bytes).filter(|_| count <= MAX_HELPED) {
                Some(rest) => room = rest,
                None if old.is_owed(env) => room = room.saturating_sub(bytes),
                None => old.delete(env, true),
            }
        }
        room
    }

    /// Whether the machine that asked for this sweep has yet to fetch its result.
    fn is_owed(&self, env: &Env) -> bool {
        let Some(plan) = self.plan() else { return false };
        Catalogue::of(env).read().runs().any(|entry| entry.run == plan.id() && is_owed(env, entry))
    }

    /// Deletes the data sets that a helper has fetched for this sweep, unless another run needs them.
    pub(crate) fn erase_data(env: &Env, plan: &Plan) {
        let Some(helped) = HelpedRuns::of(env) else { return };
        for run in plan.runs() {
            let entry = Entry::new(&run.spec, Role::Helped, Scope::new(None, None));
            let quick = run.quick.map(|blob| blob.hash.to_string());
            let models = entry.models.iter().cloned().chain(quick).collect();
            helped.erase_inputs(&Entry { run: plan.id(), is_disposable: true, models, ..entry });
        }
    }

    /// With `is_helped`, its checkpoints and data sets go too.
    pub(crate) fn delete(&self, env: &Env, is_helped: bool) {
        let mut folders = vec![self.0.clone()];
        if is_helped {
            if let Some(plan) = self.plan() {
                Self::erase_data(env, &plan);
            }
            if let Some(Results { place: Place::Folder(folder), .. }) = self.results() {
                folders.push(folder);
            }
        }
        for folder in folders {
            if let Err(error) = OwnedFiles::find(&folder, owned_files::sweep).delete() {
                tracing::warn!(%error, "a file of an earlier sweep stays");
            }
        }
    }
}
