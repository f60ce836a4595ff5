//! The initial model of a run that does not start from random weights.
//!
//! Rule: the spec contains the hash of the model's file, so equal specs still train equal models.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Hash};
use serde::{Deserialize, Serialize};

use crate::ff::{Network, Shard, ShardState};

/// Maximum size of the file, which every joining peer fetches.
const MAX_BYTES: u64 = 1 << 30;

/// A model's file, as a spec names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StartName {
    /// BLAKE3 of the file, in hexadecimal digits.
    pub file: String,
    /// Its length in bytes.
    pub size: u64,
}

impl StartName {
    pub(crate) fn of(file: &[u8]) -> Self {
        Self { file: Hash::of(file).to_string(), size: file.len() as u64 }
    }

    /// The file as a blob; `None` if its hash or size is invalid.
    pub(crate) fn blob(&self) -> Option<BlobRef> {
        let hash = Hash::from_hex(&self.file).filter(|hash| hash.to_string() == self.file)?;
        (1..=MAX_BYTES).contains(&self.size).then_some(BlobRef { hash, size: self.size })
    }
}

/// The initial model of a run.
#[derive(Clone)]
pub struct Start {
    /// Its file, served to joining peers.
    pub(crate) file: Bytes,
    /// The run's network with its weights.
    pub(crate) network: Arc<Network>,
}

impl fmt::Debug for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Start").field("size", &self.file.len()).finish_non_exhaustive()
    }
}

impl Start {
    /// The state of a shard before the first step.
    pub(crate) fn state(&self, shard: Shard) -> Option<ShardState> {
        let position = self.network.spec().shards().iter().position(|listed| *listed == shard)?;
        self.network.shards().get(position).cloned()
    }
}
