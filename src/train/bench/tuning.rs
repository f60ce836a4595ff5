//! The time that tuning would take, before its photos are read.

use std::time::Instant;

use crate::{
    backbone::{Backbone, Fallback, tunable_weights},
    data::{BackboneId, Frame},
    ff::Kernel,
    spec::tuning_effort,
};

/// Tuning and scoring, in forward passes of floats per photo and epoch.
fn passes() -> f64 {
    match Kernel::chosen() {
        Kernel::Avx512Vnni | Kernel::AvxVnni | Kernel::NeonDot => 1.4,
        Kernel::Plain => 10.0,
        Kernel::Avx2 | Kernel::Neon | _ => 2.1,
    }
}

/// The fastest of these rounds counts.
const ROUNDS: usize = 3;

/// Seconds on one thread; `None` if the weights are not in the cache.
pub(crate) fn tuning_seconds(
    weights: &BackboneId,
    photos: u32,
    side_of_files: usize,
) -> Option<f64> {
    let (side, epochs) = tuning_effort(side_of_files, photos);
    // Features of other networks say nothing about the one that is tuned.
    let first = weights.networks().find(|network| network.architecture().is_none());
    let weights = &first.unwrap_or_else(|| tunable_weights(Fallback::Allowed));
    let network = Backbone::cached(weights).ok()?;
    let id = weights.weights().with_stages(side);
    let blank = vec![0; Frame::whole(side).values()];
    let timed = |_| {
        let began = Instant::now();
        drop(network.features(&id, &[&blank[..]; 2]));
        began.elapsed().as_secs_f64() / 2.0
    };
    let forward = (0..ROUNDS).map(timed).fold(f64::INFINITY, f64::min);
    Some(passes() * forward * f64::from(photos) * epochs as f64)
}
