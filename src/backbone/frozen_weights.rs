//! The frozen weights of a network with adapters. Its spec names their file, and no checkpoint or model contains them.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{error::FeaturesError, loaded_networks, weights::parse_cached};
use crate::{
    data::BackboneId,
    ff::{FrozenNetwork, Pretrained},
    spec::Spec,
};

/// The weights that were used last. Rounding and packing them takes longer than many photos.
static LATEST: Mutex<Option<(BackboneId, Arc<FrozenNetwork>)>> = Mutex::new(None);

/// Loads them from the cache for this spec and all its clones, unless it has them or needs none.
pub(crate) fn attach_frozen(spec: &Spec) -> Result<(), FeaturesError> {
    let layers = &spec.network.layers;
    let (Some(id), Some(pretrained), None) =
        (spec.frozen_weights(), layers.pretrained(), layers.frozen())
    else {
        return Ok(());
    };
    layers.attach(frozen_network(id, pretrained)?);
    Ok(())
}

/// These weights as `pretrained` groups them.
fn frozen_network(
    id: &BackboneId,
    pretrained: Pretrained,
) -> Result<Arc<FrozenNetwork>, FeaturesError> {
    let weights = id.weights();
    let mut latest = LATEST.lock();
    let remembered = latest
        .take_if(|(loaded, network)| {
            *loaded == weights && network.pretrained().tuning == pretrained.tuning
        })
        .map(|(_, network)| network);
    let regrouped = || loaded_networks::find(id)?.for_lora(pretrained).map(Arc::new);
    let network = match remembered.or_else(regrouped) {
        Some(network) => network,
        None => parse_cached(pretrained, id)?.into(),
    };
    *latest = Some((weights, Arc::clone(&network)));
    Ok(network)
}
