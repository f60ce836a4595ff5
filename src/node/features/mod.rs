//! Machines that wait for a run compute the features of its photos, or a model's answers, if the machine that owns them allows it.
//!
//! They meet at the run's announcement. Each side posts its state and polls the other's, and pulls blobs by hash.
//!
//! Rule: a posted state is untrusted JSON. Reading checks every bound.

mod helper;
mod model;
mod owner;
mod pieces;
mod worker;

use std::time::Duration;

use bytes::Bytes;
use ffp2p_net::Handle;
use ffp2p_proto::{BlobRef, Hash, PieceLeases};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    backbone::{PieceFormat, Round, Task},
    data::BackboneId,
    ff::Rounding,
    spec::is_usable_extractor,
};

pub(crate) use helper::help;
pub(crate) use model::ServedModel;
pub(crate) use owner::PhotoOwner;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What the owner posts: the networks that it serves, the round's backbone and leases, its rounding, and any data set of a
/// tuning, which the future keepers fetch in advance.
#[derive(Clone, Debug, Deserialize, Serialize)]
struct OwnerState {
    /// The networks that the owner serves, as soon as it knows them.
    weights: Option<BackboneId>,
    /// The id of the data set that its run will have, if that is known already and the helper that reads it is to keep the set.
    photos: Option<String>,
    /// `None` until the owner has read its files. It changes from round to round, within the same networks.
    #[serde(rename = "backbone")]
    task: Option<Task>,
    rounding: Rounding,
    /// The backbone with which helpers are to measure their speed, and post it.
    timed: Option<BackboneId>,
    /// The leases of the helper that reads this state.
    leases: Vec<BlobRef>,
    has_ended: bool,
    /// The progress of the owner's whole job.
    #[serde(default)]
    permille: u16,
}

impl OwnerState {
    fn backbone(&self) -> Option<&BackboneId> {
        self.task.as_ref()?.backbone()
    }

    /// The well-formed pieces among the leases.
    fn pieces(&self, format: PieceFormat) -> Vec<BlobRef> {
        self.leases
            .iter()
            .copied()
            .filter(|piece| format.allows(piece.size))
            .take(PieceLeases::MAX_LEASES)
            .collect()
    }

    /// Whether this machine would compute the same features.
    fn is_compatible(&self) -> bool {
        self.backbone().into_iter().chain(&self.weights).chain(&self.timed).all(is_usable_extractor)
            && self.rounding == Rounding::measured()
    }
}

/// What a helper posts once it is ready.
/// What a helper posts: the hash of each finished piece and, for `--time`, its speed and its free space.
#[derive(Debug, Deserialize, Serialize)]
struct HelperState {
    /// The task to which the results belong.
    #[serde(rename = "backbone")]
    task: Task,
    results: Vec<PieceResult>,
}

#[derive(Debug, Deserialize, Serialize)]
struct PieceResult {
    piece: Hash,
    features: Hash,
}

impl HelperState {
    /// The features of a piece, if they are done. Their size follows from the piece, not from the helper's word.
    fn result_of(&self, piece: Hash, inputs: usize, round: &Round) -> Option<BlobRef> {
        if self.task != round.task {
            return None;
        }
        let result = self.results.iter().find(|result| result.piece == piece)?;
        Some(BlobRef { hash: result.features, size: (inputs * round.row_len) as u64 })
    }
}

fn post(net: &Handle, state: &impl Serialize) {
    net.post(encode(state));
}

fn encode(state: &impl Serialize) -> Bytes {
    serde_json::to_vec(state).unwrap_or_default().into()
}

fn parse<T: DeserializeOwned>(bulletin: Option<Bytes>) -> Option<T> {
    serde_json::from_slice(&bulletin?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_helper_takes_only_a_few_pieces_of_whole_photos() {
        let backbone = BackboneId::torchvision().with_stages(32);

        let taken = |size| {
            let lease = BlobRef { hash: Hash([255; 32]), size };
            let leases = vec![lease; 2 * PieceLeases::MAX_LEASES];
            let state = OwnerState {
                weights: None,
                photos: None,
                timed: None,
                task: None,
                rounding: Rounding::USUAL,
                leases,
                has_ended: false,
                permille: 0,
            };
            assert!(serde_json::to_vec(&state).unwrap().len() < ffp2p_net::MAX_BULLETIN);
            state.pieces(PieceFormat::new(&backbone)).len()
        };
        assert_eq!([3072, 0, 3073, 3072 << 20].map(taken), [PieceLeases::MAX_LEASES, 0, 0, 0]);
    }
}
