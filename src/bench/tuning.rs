//! The time that tuning would take, before its photos are read.

use std::time::Instant;

use crate::{
    data::{BackboneId, Frame},
    features::Backbone,
    spec::tuning_effort,
};

/// Tuning and scoring, in forward passes per photo and epoch.
const PASSES: f64 = 3.6;

/// The fastest of these rounds counts.
const ROUNDS: usize = 3;

/// Seconds on one thread; `None` if the weights are not in the cache.
pub(crate) fn tuning_seconds(
    weights: &BackboneId,
    photos: u32,
    side_of_files: usize,
) -> Option<f64> {
    let (side, epochs) = tuning_effort(side_of_files, photos);
    let (network, id) = (Backbone::cached(weights).ok()?, weights.weights().with_stages(side));
    let blank = vec![0; Frame::whole(side).values()];
    let timed = |_| {
        let began = Instant::now();
        drop(network.features(&id, &[&blank[..]; 2]));
        began.elapsed().as_secs_f64() / 2.0
    };
    let forward = (0..ROUNDS).map(timed).fold(f64::INFINITY, f64::min);
    Some(PASSES * forward * f64::from(photos) * epochs as f64)
}
