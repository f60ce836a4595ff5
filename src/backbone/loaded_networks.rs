//! The pretrained networks that this process has loaded. Features, tuning and the compact file all start from them.

use std::sync::Arc;

use parking_lot::Mutex;

use super::error::FeaturesError;
use crate::{
    data::{BackboneId, memory::room},
    ff::FrozenNetwork,
    system::pool::Pool,
};

/// A backbone has two networks at most.
const MAX_NETWORKS: usize = 2;

/// The latest first. Locked during a load, so that two threads do not both do it.
static LOADED: Mutex<Vec<(BackboneId, Arc<FrozenNetwork>)>> = Mutex::new(Vec::new());

/// The activations of a thread that computes features.
const THREAD_BYTES: u64 = 24 << 20;

/// All cores, as far as a quarter of the free memory allows.
pub(crate) fn feature_threads() -> usize {
    let most = room().map_or(usize::MAX, |room| (room / 4 / THREAD_BYTES) as usize);
    Pool::default_threads(1).min(most).max(1)
}

/// Fails unless there is memory for the networks that are not loaded yet.
pub(crate) fn check_memory(id: &BackboneId) -> Result<(), FeaturesError> {
    let sizes = Vec::from_iter(
        id.networks().filter(|network| find(network).is_none()).map(|network| network.size()),
    );
    let Some(largest) = sizes.iter().max() else { return Ok(()) };
    let threads = feature_threads() as u64;
    // A file stays in memory until its network is complete.
    let needed = sizes.iter().sum::<u64>() * 5 / 4 + largest + (threads + 1) * THREAD_BYTES;
    room()
        .filter(|room| *room < needed)
        .map_or(Ok(()), |room| Err(FeaturesError::NoMemory { needed, room }))
}

pub(super) fn find(id: &BackboneId) -> Option<Arc<FrozenNetwork>> {
    let weights = id.weights();
    LOADED.lock().iter().find(|(id, _)| *id == weights).map(|(_, network)| Arc::clone(network))
}

pub(super) fn find_or_load<E>(
    id: &BackboneId,
    load: impl FnOnce() -> Result<FrozenNetwork, E>,
) -> Result<Arc<FrozenNetwork>, E> {
    let weights = id.weights();
    let mut loaded = LOADED.lock();
    let network = match loaded.iter().position(|(id, _)| *id == weights) {
        Some(at) => loaded.remove(at).1,
        None => load()?.into(),
    };
    loaded.insert(0, (weights, Arc::clone(&network)));
    loaded.truncate(MAX_NETWORKS);
    Ok(network)
}
