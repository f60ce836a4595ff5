//! What the held-out samples of a run's last steps decide for labels or a number: the calibration, and the weight of
//! the tuned model.
//!
//! Rule: it follows from the quick model's file and the top shard's last checkpoint, so all peers agree.

use ndarray::Array2;

use super::{
    quick_file::{quick_target, recorded_for_validation},
    weight::{least_squares_percent, weighted_mean},
};
use crate::{
    env::Env,
    ff::{ShardState, Target, Validation},
    spec::Spec,
};

/// The run's own network on the held-out samples.
struct Calibrated {
    target: Target,
    held_out: Validation,
}

impl Calibrated {
    /// Calibrates the run's target; `None` until `top` has answered all held-out samples.
    fn new(spec: &Spec, top: &ShardState) -> Option<Self> {
        let held_out = spec.network.validation(&top.statistics, spec.held_out().len())?;
        let (target, _) = spec.target().calibrated(&held_out)?;
        Some(Self { target, held_out })
    }

    fn outputs(&self) -> Array2<f32> {
        self.held_out.outputs(&self.target)
    }
}

fn quick_outputs(env: &Env, spec: &Spec) -> Option<Array2<f32>> {
    Some(recorded_for_validation(env, spec)?.rows(&Vec::from_iter(0..spec.held_out().len() as u32)))
}

pub(super) fn tuned_percent(env: &Env, spec: &Spec, top: &ShardState) -> Option<u8> {
    let tuned = Calibrated::new(spec, top)?;
    Some(least_squares_percent(
        &quick_outputs(env, spec)?,
        &tuned.outputs(),
        tuned.held_out.truth(),
    ))
}

/// The target of a result in which the quick model counts this much.
pub(in crate::model) fn result_target(
    env: &Env,
    spec: &Spec,
    top: &ShardState,
    quick_percent: u8,
) -> Target {
    let quick = quick_target(env, spec);
    let found = match quick_percent {
        0 => Calibrated::new(spec, top).map(|own| own.target),
        100 => quick.clone(),
        _ => Calibrated::new(spec, top).and_then(|own| {
            let mean = weighted_mean(own.outputs(), &quick_outputs(env, spec)?, quick_percent);
            Some(own.target.with_decision(&mean, own.held_out.truth()))
        }),
    };
    found.unwrap_or_else(|| spec.target().clone()).or_interval_of(quick.as_ref())
}
