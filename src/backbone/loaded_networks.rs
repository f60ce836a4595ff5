//! The pretrained networks that have been loaded from a cache. Features, tuning and the compact file all start from them.

use std::sync::Arc;

use parking_lot::Mutex;

use super::error::FeaturesError;
use crate::{
    data::{BackboneId, memory::room},
    ff::FrozenNetwork,
    system::{context::Context, pool::Pool},
};

/// A backbone has two networks at most.
const MAX_NETWORKS: usize = 2;

/// The values of one type that were used last, the latest first.
struct Recent<K, V>(Mutex<Vec<(K, Arc<V>)>>);

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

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
    let recent = Context::current().state::<Recent<BackboneId, FrozenNetwork>>();
    recent.0.lock().iter().find(|(id, _)| *id == weights).map(|(_, network)| Arc::clone(network))
}

pub(super) fn find_or_load<E>(
    id: &BackboneId,
    load: impl FnOnce() -> Result<FrozenNetwork, E>,
) -> Result<Arc<FrozenNetwork>, E> {
    recent_or_load(id.weights(), MAX_NETWORKS, load)
}

/// Keeps the latest `capacity` values for each pair of types.
pub(super) fn recent_or_load<K: PartialEq + Send + 'static, V: Send + Sync + 'static, E>(
    key: K,
    capacity: usize,
    load: impl FnOnce() -> Result<V, E>,
) -> Result<Arc<V>, E> {
    let recent = Context::current().state::<Recent<K, V>>();
    // Locked during a load, so that two threads do not both do it.
    let mut values = recent.0.lock();
    let found = values.iter().position(|(other, _)| *other == key).map(|at| values.remove(at).1);
    // Frees the memory that the load needs.
    values.truncate(capacity - 1);
    let value = match found {
        Some(value) => value,
        None => Arc::new(load()?),
    };
    values.insert(0, (key, Arc::clone(&value)));
    Ok(value)
}
