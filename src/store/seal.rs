//! A run's seal, as a file beside its checkpoints, and what it lets a store give out.
//!
//! Rule: once a store has a ledger, the work of nodes counts as a model only with a seal that holds. Stores of `train`,
//! and those from before seals, have neither file.

use std::path::{Path, PathBuf};

use ffp2p_proto::{Checkpoint, Hash, Seal};
use serde::{Deserialize, Serialize};

use super::{
    files::{read_small, run_folder},
    ledger::{MAX_LEDGER_BYTES, has_ledger, read_ledger},
};
use crate::spec::{Spec, checkpoint::NO_NODE};

const SEAL: &str = "seal.json";

/// A seal, with the model that its checkpoints make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SealedModel {
    pub(crate) model: Hash,
    pub(crate) seal: Seal,
}

impl SealedModel {
    /// The seal in these untrusted bytes, if it holds.
    pub(crate) fn open(bytes: &[u8], spec: &Spec) -> Option<Self> {
        serde_json::from_slice(bytes).ok().filter(|sealed: &Self| holds(&sealed.seal, spec))
    }

    #[cfg(feature = "net")]
    pub(crate) fn write(&self, store: &Path, spec: &Spec) -> Result<(), super::StoreError> {
        use super::files::{io, quarantine_unless, write_atomic};

        let path = folder_of(store, spec).join(SEAL);
        quarantine_unless(&path, std::fs::Metadata::is_file)?;
        write_atomic(&path, &serde_json::to_vec(self).map_err(|error| io(&path)(error.into()))?)
    }
}

#[cfg(feature = "net")]
fn holds(seal: &Seal, spec: &Spec) -> bool {
    seal.holds(&spec.run_plan(), &seal.ends, &ffp2p_net::ReceiptKey::default())
}

/// The keys that sign receipts belong to the network. Without it, a seal can only come from this machine's own store.
#[cfg(not(feature = "net"))]
fn holds(_: &Seal, _: &Spec) -> bool {
    true
}

fn folder_of(store: &Path, spec: &Spec) -> PathBuf {
    run_folder(store, &spec.run_id().to_string())
}

/// What some stores of a run have of its seal.
#[derive(Debug)]
pub(crate) enum StoredSeal {
    /// None has a ledger.
    Unneeded,
    Missing,
    Holds(Box<SealedModel>),
}

impl StoredSeal {
    /// Takes the first seal that holds, unless a later verdict has discarded its work.
    pub(crate) fn of(spec: &Spec, stores: &[impl AsRef<Path>]) -> Self {
        let folders = Vec::from_iter(stores.iter().map(|store| folder_of(store.as_ref(), spec)));
        let ledgers = Vec::from_iter(folders.iter().filter_map(|run| read_ledger(run).ok()?));
        for run in &folders {
            if let Some(bytes) = read_small(&run.join(SEAL), MAX_LEDGER_BYTES)
                && let Some(sealed) = SealedModel::open(&bytes, spec)
                && let discards = &sealed.seal.ledger.tally.discards
                && ledgers.iter().all(|ledger| ledger.tally.discards.is_subset(discards))
            {
                return Self::Holds(Box::new(sealed));
            }
        }
        if folders.iter().any(|run| has_ledger(run)) { Self::Missing } else { Self::Unneeded }
    }

    /// Whether these bytes of a node may be part of a finished model.
    pub(crate) fn admits_blob(&self, hash: Hash) -> bool {
        match self {
            Self::Unneeded => true,
            Self::Missing => false,
            Self::Holds(sealed) => sealed.seal.ends.contains(&hash),
        }
    }

    /// Whether this checkpoint may be part of a finished model.
    pub(crate) fn admits(&self, checkpoint: &Checkpoint) -> bool {
        checkpoint.by == NO_NODE || self.admits_blob(checkpoint.blob.hash)
    }

    /// Whether a training without checks may go on from these checkpoints: no node has made any, or their model is sealed.
    pub(crate) fn lets_resume<'a>(&self, stored: impl Iterator<Item = &'a Checkpoint>) -> bool {
        let mut of_nodes = stored.filter(|checkpoint| checkpoint.by != NO_NODE).peekable();
        of_nodes.peek().is_none() || of_nodes.any(|made| self.admits_blob(made.blob.hash))
    }

    #[cfg(feature = "net")]
    pub(crate) fn model(&self) -> Option<&SealedModel> {
        if let Self::Holds(sealed) = self { Some(sealed) } else { None }
    }
}
