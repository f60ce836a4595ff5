//! A run's ledger and seal, as files beside its checkpoints.
//!
//! Rule: a store with a ledger has a finished model only once it has the seal too. Stores of `train`, and those from
//! before seals, have neither file.

use std::path::Path;

use ffp2p_proto::{Checkpoint, Hash, Page, Seal};
use serde::{Deserialize, Serialize};

use super::{
    error::StoreError,
    files::{io, quarantine_unless, read_small, write_atomic},
};
use crate::spec::checkpoint::NO_NODE;

const LEDGER: &str = "ledger.json";
const SEAL: &str = "seal.json";

/// The largest ledger or seal that is read, in bytes. That is enough for checks of 100,000 chapters.
pub(crate) const MAX_SEAL_BYTES: u64 = 256 << 20;

/// A seal, with the model that its checkpoints make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SealedModel {
    pub(crate) model: Hash,
    pub(crate) seal: Seal,
}

impl SealedModel {
    /// The seal in a run's folder. Nothing in it is verified.
    pub(crate) fn read(run: &Path) -> Option<Self> {
        Self::from_bytes(&read_small(&run.join(SEAL), MAX_SEAL_BYTES)?)
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    #[cfg(feature = "net")]
    pub(crate) fn write(&self, run: &Path) -> Result<(), StoreError> {
        write(&run.join(SEAL), self)
    }
}

/// The ledger in a run's folder. To go on without a damaged one would waive its open checks.
#[cfg(feature = "net")]
pub(crate) fn read_ledger(run: &Path) -> Result<Option<Page>, StoreError> {
    if !has_ledger(run) {
        return Ok(None);
    }
    let path = run.join(LEDGER);
    let bytes = read_small(&path, MAX_SEAL_BYTES).unwrap_or_default();
    serde_json::from_slice(&bytes).map(Some).map_err(|error| StoreError::Database {
        path,
        reason: format!("the record of the run's checks is damaged ({error})"),
    })
}

/// The final checkpoints that the seal in a run's folder names; none without a seal.
pub(super) fn sealed_ends(run: &Path) -> Vec<Hash> {
    SealedModel::read(run).map(|it| it.seal.ends).unwrap_or_default()
}

/// Whether the nodes that trained these checkpoints, in this run's folder, have no seal for them.
pub(crate) fn lacks_seal<'a>(run: &Path, stored: impl Iterator<Item = &'a Checkpoint>) -> bool {
    let mut trained = stored.filter(|checkpoint| checkpoint.by != NO_NODE).peekable();
    if trained.peek().is_none() || !has_ledger(run) {
        return false;
    }
    let sealed = sealed_ends(run);
    !trained.any(|checkpoint| sealed.contains(&checkpoint.blob.hash))
}

pub(super) fn write_ledger(run: &Path, ledger: &Page) -> Result<(), StoreError> {
    write(&run.join(LEDGER), ledger)
}

/// Whether nodes have trained in this run's folder, so that its model needs a seal.
pub(crate) fn has_ledger(run: &Path) -> bool {
    run.join(LEDGER).is_file()
}

fn write(path: &Path, content: &impl Serialize) -> Result<(), StoreError> {
    quarantine_unless(path, std::fs::Metadata::is_file)?;
    let bytes = serde_json::to_vec(content).map_err(|error| io(path)(error.into()))?;
    write_atomic(path, &bytes)
}
