//! The time that tuning would take, before its photos are read.

use crate::{
    backbone::{Backbone, least_resolution},
    data::BackboneId,
    env::{Cancelled, Env},
    events::Stage,
    ff::{Kernel, Pretrained},
    model::OodDetector,
    spec::{Run, Spec, pretrained_of, tuning_effort},
    system::pool::Pool,
    train::prepare::{
        fallback::UnlessCancelled as _, forecast::macs, session::Session, work::Work,
    },
};

/// Tuning and scoring, in frozen forward passes per photo and epoch. Those of a ResNet use floats.
pub(crate) fn passes(pretrained: Pretrained) -> f64 {
    match Kernel::chosen() {
        _ if pretrained.uses_lora() => 2.4,
        Kernel::Avx512Vnni | Kernel::AvxVnni | Kernel::NeonDot => 1.4,
        Kernel::Plain => 10.0,
        Kernel::Avx512 | Kernel::Avx2 | Kernel::Neon | _ => 2.1,
    }
}

/// The side and the epochs without flags.
fn usual_effort(pretrained: Pretrained, photos: u32, side_of_files: usize) -> (usize, u64) {
    let mut settings = Spec::builder();
    if pretrained.uses_lora() && pretrained.described().is_none() {
        settings.resolution = least_resolution(photos);
    }
    tuning_effort(&settings, pretrained, side_of_files, photos)
}

/// Seconds on one thread for a photo's features of `other`, from the speed of a backbone that is here.
pub(super) fn feature_seconds(env: &Env, other: &BackboneId, at_hand: &BackboneId) -> Option<f64> {
    let seconds = Backbone::cached_in(env, at_hand).ok()?.seconds_per_photo(&Pool::new(1), at_hand);
    Some(seconds * macs(other) / macs(at_hand))
}

/// Seconds on one thread for a whole tuning of the last network of `weights`.
pub(crate) fn tuning_seconds(
    env: &Env,
    weights: &BackboneId,
    at_hand: &BackboneId,
    photos: u32,
    side_of_files: usize,
) -> Option<f64> {
    let network = weights.networks().last()?;
    let pretrained = pretrained_of(&network).for_tuning()?;
    let (side, epochs) = usual_effort(pretrained, photos, side_of_files);
    let forward = feature_seconds(env, &network.weights().with_side(side), at_hand)?;
    Some(passes(pretrained) * forward * f64::from(photos) * epochs as f64)
}

/// The last score of a photo, in frozen forward passes. It uses floats.
pub(crate) const SCORING_PASSES: f64 = 1.6;

/// The photos that a run's steps see.
fn photos_seen(spec: &Spec) -> f64 {
    spec.network.steps as f64 * spec.network.batch_size as f64
}

/// Seconds for a run with LoRA, from forward passes: timing its steps would delay every machine by seconds.
pub(crate) fn lora_seconds(env: &Env, Run { spec, data, .. }: &Run, pool: &Pool) -> Option<f64> {
    let weights = spec.frozen_weights()?;
    let pretrained = spec.network.layers.pretrained()?;
    let network = Backbone::cached_in(env, weights).ok()?;
    let id = weights.clone().with_side(spec.form.height);
    let scoring = SCORING_PASSES * f64::from(data.shape().test);
    let forward = network.seconds_per_photo(pool, &id);
    Some(forward * (passes(pretrained) * photos_seen(spec) + scoring))
}

/// Forecasts the stages that use the tuned network, which has been loaded.
pub(in crate::train::prepare) fn forecast(
    work: &mut dyn Work<'_>,
    Run { spec, data, .. }: &Run,
    weights: &BackboneId,
) -> Result<(), Cancelled> {
    let Some(pretrained) = spec.network.layers.pretrained() else { return Ok(()) };
    let side = spec.form.height;
    // If the network cannot be loaded, the stage that needs it says so.
    let Ok(timed) = work.seconds_per_photo(&weights.clone().with_side(side)).unless_cancelled()?
    else {
        return Ok(());
    };

    let Session { progress, shared_stages, .. } = work.session_mut();
    // By now this machine may be sending the weights to its helpers, which inflates that time severalfold.
    let forward = shared_stages.max_forward_seconds(side).map_or(timed, |most| timed.min(most));
    let profiled = OodDetector::MAX_COMPUTED_PHOTOS.min(data.shape().train as usize);
    progress.forecast(
        Stage::Profile,
        forward * (profiled * OodDetector::SIDE.pow(2)) as f64 / side.pow(2) as f64,
    );

    let tuning = passes(pretrained) * forward * photos_seen(spec);
    let scoring = SCORING_PASSES * forward * f64::from(data.shape().test);
    for (stage, seconds) in [(Stage::FineTune, tuning), (Stage::Evaluate, scoring)] {
        progress.forecast(stage, seconds);
        shared_stages.add(stage, seconds);
    }
    progress.forecast(Stage::Review, scoring);
    Ok(())
}
