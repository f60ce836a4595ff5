//! The frozen weights of a network with adapters. Its spec names their file, and no checkpoint or model contains them.

use std::sync::Arc;

use super::{error::FeaturesError, loaded_networks, weights::parse_cached};
use crate::{env::Env, spec::Spec};

/// Loads the frozen weights from the cache for this spec and all its clones, unless it has them or needs none.
pub(crate) fn attach_frozen(env: &Env, spec: &Spec) -> Result<(), FeaturesError> {
    let layers = &spec.network.layers;
    let (Some(id), Some(pretrained), None) =
        (spec.frozen_weights(), layers.pretrained(), layers.frozen())
    else {
        return Ok(());
    };
    let load = || {
        let regrouped =
            loaded_networks::find(env, id).and_then(|network| network.for_lora(pretrained));
        regrouped.map_or_else(|| parse_cached(env, pretrained, id), Ok).map(Arc::new)
    };
    // Rounding and packing them takes longer than many photos.
    layers.attach(env.loaded().frozen_weights.get_or_load(
        (id.weights(), pretrained.tuning),
        1,
        load,
    )?);
    Ok(())
}
