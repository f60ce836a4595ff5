//! The time that tuning would take, before its photos are read.

use std::time::Instant;

use crate::{
    backbone::Backbone,
    data::{BackboneId, Frame},
    ff::{Kernel, Pretrained},
    spec::tuning_effort,
};

/// Tuning and scoring, in frozen forward passes per photo and epoch. Those of a ResNet use floats.
fn passes(pretrained: &Pretrained) -> f64 {
    match Kernel::chosen() {
        _ if pretrained.has_adapters => 2.1,
        Kernel::Avx512Vnni | Kernel::AvxVnni | Kernel::NeonDot => 1.4,
        Kernel::Plain => 10.0,
        Kernel::Avx2 | Kernel::Neon | _ => 2.1,
    }
}

/// The fastest of these rounds counts.
const ROUNDS: usize = 3;

/// Seconds on one thread for the last of these networks; `None` if they are not in the cache.
pub(crate) fn tuning_seconds(
    weights: &BackboneId,
    photos: u32,
    side_of_files: usize,
) -> Option<f64> {
    let backbone = Backbone::cached(weights).ok()?;
    let network = backbone.frozen().last()?;
    let pretrained = network.pretrained().for_tuning()?;
    let (side, epochs) = tuning_effort(pretrained, side_of_files, photos);
    let blank = vec![0; Frame::whole(side).values()];
    let timed = |_| {
        let began = Instant::now();
        drop(network.features(&[&blank[..]; 2], side));
        began.elapsed().as_secs_f64() / 2.0
    };
    let forward = (0..ROUNDS).map(timed).fold(f64::INFINITY, f64::min);
    Some(passes(pretrained) * forward * f64::from(photos) * epochs as f64)
}
