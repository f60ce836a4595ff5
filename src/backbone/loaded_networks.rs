//! The pretrained networks that this process has loaded. Features, tuning and the compact file all start from them.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::{data::BackboneId, ff::FrozenNetwork};

/// A backbone has two networks at most.
const MAX_NETWORKS: usize = 2;

/// The latest first. Locked during a load, so that two threads do not both do it.
static LOADED: Mutex<Vec<(BackboneId, Arc<FrozenNetwork>)>> = Mutex::new(Vec::new());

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
