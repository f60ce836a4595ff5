//! The memory that a run needs, estimated before it begins.

use crate::{
    data::BackboneId,
    ff::{Encoding, LinearProbe, NetworkSpec, encoded_len},
    spec::{ActivationKind, Run, Spec, checkpoint::checkpoints_len},
};

/// The stacks of a node's threads, its network and its database.
const BASE_BYTES: u64 = 48 << 20;

/// Weights and optimiser state are held for training, merging, an audit and scoring, and in the cache of blobs.
const CHECKPOINT_COPIES: u64 = 8;

/// Without peers, weights and optimiser state are held for training, the start of a chapter, its change, and the store.
const CHECKPOINT_COPIES_ALONE: u64 = 5;

/// A batch is gathered, augmented and prepared, and its logits have priors and gradients.
const BATCH_COPIES: u64 = 4;

/// The orders of two epochs, and the record of the samples that the model has seen.
const SAMPLE_BYTES: u64 = 32;

/// The stack and the scratch memory of a training thread.
const THREAD_BYTES: u64 = 3 << 20;

/// A step holds its activations as floats, before pooling, and with their gradients.
const ACTIVATION_COPIES: u64 = 64;

/// The activations between a transformer's groups are floats already. A group holds this many copies for each of its blocks.
const TOKEN_COPIES: u64 = 15;

/// A file of frozen weights, and the forms in which they are multiplied.
const FROZEN_COPIES: u64 = 3;

fn sum(parts: &[(u64, u64)]) -> u64 {
    parts.iter().map(|(bytes, copies)| bytes.saturating_mul(*copies)).fold(0, u64::saturating_add)
}

fn floats(rows: usize, columns: usize) -> u64 {
    (rows as u64).saturating_mul(columns as u64).saturating_mul(size_of::<f32>() as u64)
}

fn activation_bytes(network: &NetworkSpec) -> u64 {
    network.shards().into_iter().map(|shard| encoded_len(network, shard) as u64).sum()
}

fn step_bytes(network: &NetworkSpec) -> u64 {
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

    let batch = floats(network.batch_size, network.layers.map(0).values() + network.classes);
    sum(&[(activation_bytes(network), activation_copies), (batch, BATCH_COPIES)])
}

/// The bytes of batches that a branch should keep in memory. Convolutions do so much work for each byte that theirs may spill.
pub(crate) fn branch_batches_len(spec: &Spec) -> u64 {
    let network = &spec.network;
    if !spec.placement.is_by_chapter() || network.layers.is_convolutional() {
        return 0;
    }
    let largest = network.shards().into_iter().map(|shard| encoded_len(network, shard)).max();
    // A layer's batches are freed only as the last shard above reads them.
    let shards = 2 * network.shards_per_layer as u64 - 1;
    let steps = spec.chapter_steps.div_ceil(network.branches.into());
    (largest.unwrap_or(0) as u64).saturating_mul(shards).saturating_mul(steps)
}

/// A node's peak, without its data set.
pub(crate) fn needed_by_node(spec: &Spec) -> u64 {
    let frozen = spec.frozen_weights().map_or(0, |weights| weights.size());
    sum(&[
        (BASE_BYTES, 1),
        (checkpoints_len(&spec.network), CHECKPOINT_COPIES),
        (step_bytes(&spec.network), 1),
        (frozen, FROZEN_COPIES),
    ])
}

/// A lower bound on a node's peak, for a tuning that has no spec yet.
pub(super) fn least_for_tuning(network: &BackboneId) -> u64 {
    sum(&[(BASE_BYTES, 1), (network.size(), FROZEN_COPIES)])
}

/// What training alone adds to a process that has read the data and loaded the pretrained network.
pub(super) fn needed_alone(Run { spec, data, .. }: &Run, threads: usize, trainings: u64) -> u64 {
    let network = &spec.network;
    let kept_steps =
        if spec.activations == ActivationKind::Refreshed { spec.chapter_steps } else { 0 };
    let probed = if spec.named_settings().probe_init {
        data.train_split().count().min(LinearProbe::MAX_SAMPLES)
    } else {
        0
    };
    let training = sum(&[
        (checkpoints_len(network), CHECKPOINT_COPIES_ALONE),
        (step_bytes(network), 1),
        (floats(1, network.inference_values(data.test_split().count())), 1),
        (activation_bytes(network), kept_steps),
        (floats(probed, probed + data.shape().values() + network.classes), BATCH_COPIES),
    ]);

    sum(&[
        (BASE_BYTES / 2, 1),
        (THREAD_BYTES, threads as u64),
        (training, trainings),
        (SAMPLE_BYTES, data.sample_count() as u64),
        (data.unloaded_bytes(), 1),
    ])
}
