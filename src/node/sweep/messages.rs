//! What the members of a sweep tell and ask one another.

use std::time::Duration;

use ffp2p_net::Handle;
use ffp2p_proto::{
    BlobRef, NodeId,
    sweep::{Status, short_key},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::time::timeout;

use super::outcome::{Curve, MAX_RECORD_BYTES};

pub(super) const TICK: Duration = Duration::from_millis(100);

pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Bulletin {
    pub(super) name: String,
    pub(super) status: Status,
    pub(super) records: Vec<u64>,
    /// The curve of the run that it trains.
    pub(super) curve: Curve,
}

impl Bulletin {
    /// Whether the others must hear of this one at once. Progress and the records of others can wait.
    pub(super) fn is_news_after(&self, old: &Self) -> bool {
        let essence = |Self { status, .. }: &Self| {
            let mut status = Status { permille: 0, ..status.clone() };
            status.held.retain(|_, permille| *permille == ffp2p_proto::sweep::DONE);
            status
        };
        essence(self) != essence(old)
    }
}

/// What a member is asked besides blobs. It travels as the index of a file whose hash is a mark.
#[derive(Clone, Copy, Debug)]
pub(super) enum Question {
    Record(u64),
    Parcel(u16),
}

const RECORD_MARK: [u8; 32] = [1; 32];
const PARCEL_MARK: [u8; 32] = [2; 32];

impl Question {
    pub(super) fn of(file: BlobRef) -> Option<Self> {
        match (file.hash.0, file.size) {
            (PARCEL_MARK, run) => Some(Self::Parcel(run.try_into().ok()?)),
            (hash, 0) if hash[8..] == RECORD_MARK[8..] => Some(Self::Record(short_key(&hash))),
            _ => None,
        }
    }

    fn file(self) -> BlobRef {
        let (hash, size) = match self {
            Self::Parcel(run) => (PARCEL_MARK, run.into()),
            Self::Record(id) => {
                let mut hash = RECORD_MARK;
                hash[..8].copy_from_slice(&id.to_be_bytes());
                (hash, 0)
            }
        };
        BlobRef { hash: ffp2p_proto::Hash(hash), size }
    }

    pub(super) async fn ask<T: DeserializeOwned>(self, net: &Handle, peer: NodeId) -> Option<T> {
        let bytes = timeout(ANSWER_TIMEOUT, net.fetch_index(peer, self.file())).await.ok()?.ok()?;
        let is_too_long = matches!(self, Self::Record(_)) && bytes.len() > MAX_RECORD_BYTES;
        serde_json::from_slice(&bytes).ok().filter(|_| !is_too_long)
    }
}
