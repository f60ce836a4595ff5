//! The pretrained networks that have been loaded from a cache. Features, tuning and the compact file all start from them.

use std::sync::Arc;

use super::error::FeaturesError;
use crate::{
    data::{BackboneId, memory::room},
    env::Env,
    ff::FrozenNetwork,
};

/// A backbone has two networks at most.
const MAX_NETWORKS: usize = 2;

/// The activations of a thread that computes features.
const THREAD_BYTES: u64 = 24 << 20;

/// All cores, as far as a quarter of the free memory allows.
pub(crate) fn feature_threads(env: &Env) -> usize {
    let most = room().map_or(usize::MAX, |room| (room / 4 / THREAD_BYTES) as usize);
    env.threads().min(most).max(1)
}

/// Fails unless there is memory for the networks that are not loaded yet.
pub(crate) fn check_memory(env: &Env, id: &BackboneId) -> Result<(), FeaturesError> {
    let sizes = Vec::from_iter(
        id.networks().filter(|network| find(env, network).is_none()).map(|network| network.size()),
    );
    let Some(largest) = sizes.iter().max() else { return Ok(()) };
    let threads = feature_threads(env) as u64;
    // A file stays in memory until its network is complete.
    let needed = sizes.iter().sum::<u64>() * 5 / 4 + largest + (threads + 1) * THREAD_BYTES;
    match room() {
        Some(room) if room < needed => Err(FeaturesError::NoMemory { needed, room }),
        _ => Ok(()),
    }
}

pub(super) fn find(env: &Env, id: &BackboneId) -> Option<Arc<FrozenNetwork>> {
    env.loaded().networks.get(&id.weights())
}

pub(super) fn find_or_load<E>(
    env: &Env,
    id: &BackboneId,
    load: impl FnOnce() -> Result<FrozenNetwork, E>,
) -> Result<Arc<FrozenNetwork>, E> {
    env.loaded().networks.get_or_load(id.weights(), MAX_NETWORKS, || load().map(Arc::new))
}
