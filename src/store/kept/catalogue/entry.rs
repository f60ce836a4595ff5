//! What the catalogue knows of one run in one store.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use ffp2p_proto::Hash;
use serde::{Deserialize, Serialize};

use crate::{
    backbone::initial_weights,
    cache::models,
    data::Source,
    model::baseline_names,
    spec::Spec,
    store::{Disk, Origin, StateDir, files::RUNS, kept::opening::NONE},
};

/// How this machine came to a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Role {
    /// Its user described or named it.
    Asked,
    /// A plain `join` found it at once.
    Joined,
    Helped,
}

/// Where a command keeps its checkpoints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Storage {
    Default,
    Folder(String),
    Memory,
}

impl Storage {
    pub(crate) fn from_flag(store: Option<&Path>) -> Self {
        match store {
            None => Self::Default,
            Some(none) if none == Path::new(NONE) => Self::Memory,
            Some(folder) => {
                let folder = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
                Self::Folder(folder.to_string_lossy().into_owned())
            }
        }
    }
}

/// A command's store, and where it meets its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Scope {
    pub(crate) storage: Storage,
    /// The swarm and the rendezvous folder; `None` without a network.
    venue: Option<String>,
}

fn venue(network: &ffp2p_net::Config) -> String {
    let folder = network.rendezvous.clone().unwrap_or_default();
    format!("{} {}", network.swarm, folder.display())
}

impl Scope {
    pub(super) fn is_shared(&self) -> bool {
        self.venue.is_some()
    }

    pub(crate) fn new(store: Option<&Path>, network: Option<&ffp2p_net::Config>) -> Self {
        Self { storage: Storage::from_flag(store), venue: network.map(venue) }
    }

    /// Whether a command on `network` can mean such a run. One with a `--store` of its own counts only where it was shared.
    pub(crate) fn counts_on(&self, network: &ffp2p_net::Config) -> bool {
        self.storage == Storage::Default || self.venue == Some(venue(network))
    }

    pub(crate) fn shares_store_with(&self, other: &Self) -> bool {
        self.storage == other.storage
            && (self.storage != Storage::Memory || self.venue == other.venue)
    }
}

/// What was typed for a run, and what its data were.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Command {
    pub(crate) flags: Vec<String>,
    pub(crate) samples: Option<u64>,
    /// The first names of the classes.
    pub(crate) classes: String,
    pub(crate) epochs: u64,
    /// The hash of the initial model.
    pub(crate) start: Option<String>,
}

impl Command {
    pub(crate) fn new(spec: &Spec, flags: Vec<String>, samples: Option<u64>) -> Self {
        Self {
            flags,
            samples,
            classes: crate::data::listed_names(&spec.form.names(spec.network.classes)),
            epochs: spec.epochs,
            start: spec.start.as_ref().map(|start| start.file.clone()),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Entry {
    #[serde(with = "hex")]
    pub(crate) run: Hash,
    /// It differs from `run` for the group of an `up`.
    #[serde(with = "hex")]
    pub(crate) network_id: Hash,
    pub(crate) name: Option<String>,
    pub(crate) stamp: u64,
    pub(crate) role: Role,
    pub(crate) scope: Scope,
    /// The [digest](ffp2p_net::Config::access_digest) of the network on which it was shared.
    pub(crate) access: Option<String>,
    pub(crate) command: Option<Command>,
    /// Its progress when this machine left it.
    pub(crate) percent: u8,
    /// Whether a helper was in it, and so may offer its model.
    pub(crate) has_helped: bool,
    /// Whether only a helper has put it here, so that it may be deleted to make room.
    pub(crate) is_disposable: bool,
    /// Whether its data set comes from another machine, and is not the user's own.
    #[serde(default)]
    pub(crate) has_borrowed_data: bool,
    /// The entry of a removed run stays, to pass its withdrawal on.
    pub(crate) is_removed: bool,
    /// The ids of the other machines that were seen in it.
    pub(crate) members: BTreeSet<String>,
    /// The id of its data set.
    pub(crate) data: String,
    /// The hashes of its quick model and its initial model.
    pub(crate) models: Vec<String>,
    /// Until this time, in ms since 1970, a helper stays awake for the machine that asked for the model. 0 once that has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) awaited_until: Option<u64>,
}

impl Entry {
    /// Whether it was shared on a network that has one of these digests.
    #[cfg(feature = "net")]
    pub(crate) fn has_access_among(&self, digests: &[Hash]) -> bool {
        self.access.as_deref().and_then(Hash::from_hex).is_some_and(|own| digests.contains(&own))
    }

    pub(crate) fn new(spec: &Spec, role: Role, scope: Scope) -> Self {
        let start = if initial_weights(spec).is_none() { spec.start.as_ref() } else { None };
        let models = baseline_names(spec).chain(start.and_then(|start| Some(start.blob()?.hash)));
        let run = spec.run_id();
        Self {
            run,
            network_id: run,
            name: None,
            stamp: 0,
            role,
            scope,
            access: None,
            command: None,
            percent: 0,
            has_helped: false,
            is_disposable: false,
            has_borrowed_data: false,
            is_removed: false,
            members: BTreeSet::new(),
            awaited_until: None,
            data: spec.data.clone(),
            models: models.map(|name| name.to_string()).collect(),
        }
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.run == other.run && self.scope.shares_store_with(&other.scope)
    }

    /// Whether this one of its `models` is surely not the initial one, which would be the last.
    pub(crate) fn is_of_quick_model(&self, name: &str) -> bool {
        self.models.last().is_some_and(|last| last != name)
            || name == models::name(self.run).to_string()
            || self.command.as_ref().is_some_and(|command| command.start.as_deref() != Some(name))
    }

    /// Whether its data set is deleted once the run no longer needs it. Earlier versions recorded that only for helpers.
    pub(crate) fn borrows_data(&self) -> bool {
        self.has_borrowed_data || self.is_disposable
    }

    /// Whether it is the run on digits that a `join` has offered for lack of another.
    pub(crate) fn is_demonstration(&self) -> bool {
        self.role == Role::Helped
            && !self.has_helped
            && Source::of_id(&self.data) == Some(Source::DIGITS)
    }

    pub(crate) fn label(&self) -> String {
        crate::store::kept::choice::run_label(self.name.as_deref(), self.run)
    }

    /// Its folder in one of its stores.
    pub(crate) fn folder_in(&self, store: &Path) -> PathBuf {
        store.join(RUNS).join(self.run.to_string())
    }

    /// The stores that have it.
    pub(crate) fn stores(&self, state: &StateDir) -> Vec<PathBuf> {
        let mut stores = match &self.scope.storage {
            Storage::Default => Disk::stores(&state.folder_of(&self.run.to_string())),
            Storage::Folder(folder) => Disk::stores(Path::new(folder)),
            Storage::Memory => Vec::new(),
        };
        stores.retain(|store| self.folder_in(store).is_dir());
        stores
    }

    pub(crate) fn origins(&self, state: &StateDir) -> Vec<Origin> {
        let all = self.stores(state).into_iter().flat_map(|store| Origin::all(&store));
        all.filter(|origin| origin.spec.run_id() == self.run).collect()
    }

    /// A process that is killed records no progress, so its stores are asked too.
    pub(crate) fn is_finished(&self, state: &StateDir) -> bool {
        self.percent == 100 || self.origins(state).iter().any(Origin::is_complete)
    }

    /// Keeps what an earlier entry of the run knew. Helping with one's own run leaves it one's own.
    pub(super) fn inherit(&mut self, earlier: Self) {
        let earlier_borrows = earlier.borrows_data();
        if (self.role != Role::Asked && earlier.role == Role::Asked)
            || (self.role == Role::Helped && earlier.role == Role::Joined)
        {
            self.role = earlier.role;
            self.stamp = earlier.stamp;
        }
        if self.access.is_none() {
            self.access = earlier.access;
            self.network_id = earlier.network_id;
        }
        self.name = self.name.take().or(earlier.name);
        self.command = self.command.take().or(earlier.command);
        self.percent = earlier.percent;
        self.has_helped |= earlier.has_helped;
        self.is_disposable &= earlier.is_disposable;
        self.has_borrowed_data &= earlier_borrows;
        self.members = earlier.members;
        self.awaited_until = earlier.awaited_until;
    }
}

mod hex {
    use ffp2p_proto::Hash;
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    pub(super) fn serialize<S: Serializer>(hash: &Hash, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(hash)
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Hash, D::Error> {
        Hash::from_hex(&String::deserialize(from)?).ok_or_else(|| D::Error::custom("not a hash"))
    }
}
