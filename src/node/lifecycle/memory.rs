//! Declines a run that does not fit this machine's memory. A failed allocation in mid-run would abort the process.

use crate::{
    data::memory::room,
    ff::{Encoding, encoded_len},
    node::JoinError,
    spec::{Spec, checkpoint::checkpoints_len},
};

/// The stacks of a node's threads, its network and its database.
const BASE_BYTES: u64 = 48 << 20;

/// Weights and optimiser state are held for training, merging, an audit and scoring, and in the cache of blobs.
const CHECKPOINT_COPIES: u64 = 8;

/// A step holds its activations as floats, before pooling, and with their gradients.
const ACTIVATION_COPIES: u64 = 64;

/// Those between a transformer's groups are floats already. A group holds this many for each of its blocks.
const TOKEN_COPIES: u64 = 15;

/// A file of frozen weights, and the forms in which they are multiplied.
const FROZEN_COPIES: u64 = 3;

/// An estimate of a node's peak, without its data set.
fn needed(spec: &Spec) -> u64 {
    let network = &spec.network;
    let activations: u64 =
        network.shards().into_iter().map(|shard| encoded_len(network, shard) as u64).sum();
    let frozen = spec.frozen_weights().map_or(0, |weights| weights.size());
    let holds_floats = network.encoding == Encoding::F32;
    let encoder = network.layers.pretrained().and_then(|pretrained| pretrained.encoder());
    let activation_copies = match (encoder, holds_floats) {
        // One group trains at a time.
        (Some(encoder), _) => {
            TOKEN_COPIES * encoder.blocks_of(1, network.layers.tuning()).len() as u64
                / network.depth() as u64
        }
        (None, true) => ACTIVATION_COPIES / 4,
        (None, false) => ACTIVATION_COPIES,
    };
    let parts = [
        (checkpoints_len(network), CHECKPOINT_COPIES),
        (activations, activation_copies),
        (frozen, FROZEN_COPIES),
    ];
    parts
        .into_iter()
        .map(|(bytes, copies)| bytes.saturating_mul(copies))
        .fold(BASE_BYTES, u64::saturating_add)
}

/// `data_bytes` are those of the data set that are still to be loaded.
pub(crate) fn check_memory(spec: &Spec, data_bytes: u64) -> Result<(), JoinError> {
    let needed = needed(spec).saturating_add(data_bytes);
    match room() {
        Some(room) if room < needed => Err(JoinError::NoMemory { needed, room }),
        Some(_) | None => Ok(()),
    }
}
