//! How much the tuned model and the quick one each count in a run's result.
//!
//! Rule: it follows from the quick model's file and the top shard's last checkpoint, so all peers agree. No test photo takes part.

use std::fmt;

use ndarray::{Array2, Axis, Slice};

use super::{
    quick_file::{QuickTrial, quick_target, quick_trial, recorded_for_validation},
    weight::{Evidence, least_squares_percent, tuned_percent, weighted_mean},
};
use crate::{
    data::{Label, counted, label},
    env::Env,
    events::{Note, Topic},
    ff::{Answers, Fit, HeldOut, ShardState, Target, Validation},
    spec::Spec,
};

/// A model of a tuning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Which {
    /// The run's result, and until then the quick model.
    Best,
    Quick,
    Tuned,
}

/// How both models did on the held-out photos.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Comparison {
    photos: usize,
    /// The right answers of the quick and of the tuned model; only for classes.
    correct: Option<[usize; 2]>,
    is_averaged: bool,
    /// The tuned model's share of the result. The quick model has the rest.
    tuned_percent: u8,
    /// The temperature that calibrates the tuned model.
    temperature: f32,
}

/// The tuned model's answers for the held-out photos, and their calibration. `None` until `top` has answered them all.
pub(in crate::model) fn tuned_trial(spec: &Spec, top: &ShardState) -> Option<(HeldOut, Fit)> {
    if !spec.target().is_class() {
        return None;
    }
    let labels = spec.baseline()?.labels.clone();
    let mut logits = spec.network.validation_logits(&top.statistics)?;
    // The last step is filled up with repeated photos.
    logits.slice_axis_inplace(Axis(0), Slice::from(..labels.len()));
    let answers = HeldOut::new(&Answers::probabilities(&spec.network, &logits), labels);
    let fit = Fit::of(std::slice::from_ref(&answers), spec.is_balanced());
    Some((answers, fit))
}

impl Comparison {
    /// Compares the models; `None` unless both models have answered all held-out photos.
    pub(crate) fn of(env: &Env, spec: &Spec, top: &ShardState) -> Option<Self> {
        let baseline = spec.baseline()?;
        let photos = baseline.labels.len();
        if !spec.target().is_class() {
            let tuned_percent = percent_by_error(env, spec, top)?;
            return Some(Self {
                photos,
                correct: None,
                is_averaged: true,
                tuned_percent,
                temperature: 1.0,
            });
        }

        let (tuned, fit) = tuned_trial(spec, top)?;
        let quick = quick_trial(env, spec)?;
        let tuned_percent = if baseline.is_averaged {
            weigh_tuned(env, spec, &tuned.calibrated(fit.hundredths))?
        } else if tuned_wins(&quick, &tuned, fit, &photo_weights(spec, &baseline.labels)) {
            100
        } else {
            0
        };

        Some(Self {
            photos,
            correct: Some([quick.correct, tuned.correct()]),
            is_averaged: baseline.is_averaged,
            tuned_percent,
            temperature: f32::from(fit.hundredths) / 100.0,
        })
    }

    pub(in crate::model) fn quick_percent(self) -> u8 {
        100 - self.tuned_percent
    }

    pub(in crate::model) fn temperature(self) -> f32 {
        self.temperature
    }

    pub(crate) fn note(self) -> Note {
        let result = match self.tuned_percent {
            0 => "quick model",
            100 => "tuned model",
            _ => "both models",
        };
        Note::new(self.to_string()).headline(Topic::Chosen, result)
    }
}

/// The tuned model's percentage of the mean, given its probabilities for the held-out photos.
fn weigh_tuned(env: &Env, spec: &Spec, tuned: &Array2<f64>) -> Option<u8> {
    let labels = &spec.baseline()?.labels;
    let quick = recorded_for_validation(env, spec)?.rows(&Vec::from_iter(0..labels.len() as u32));
    let weights = photo_weights(spec, labels);
    let mean_weight = weights.iter().sum::<f64>() / weights.len() as f64;
    let evidence = labels.iter().enumerate().map(|(photo, label)| Evidence {
        quick: quick[[photo, usize::from(*label)]].into(),
        tuned: tuned[[photo, usize::from(*label)]],
        importance: weights[photo] / mean_weight,
    });
    Some(tuned_percent(&Vec::from_iter(evidence)))
}

fn photo_weights(spec: &Spec, labels: &[Label]) -> Vec<f64> {
    if !spec.is_balanced() {
        return vec![1.0; labels.len()];
    }
    let sizes = label::class_sizes(labels.iter().copied());
    labels.iter().map(|label| 1.0 / sizes[usize::from(*label)] as f64).collect()
}

/// Whether so many validation photos are too few to tell which model is better.
pub(crate) fn leaves_choice_open(photos: usize) -> bool {
    photos < MANY_HELD_OUT
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let result = match self.tuned_percent {
            100 => "the result is the tuned model",
            0 if leaves_choice_open(self.photos) => "the result is the quick model",
            0 => "the result is the quick model, because tuning was not clearly better",
            percent => &format!(
                "the result is the mean of both models, in which the tuned one counts {percent} %"
            ),
        };

        let photos = counted(self.photos, "validation photo");
        let Some([quick_correct, tuned_correct]) = self.correct else {
            return write!(f, "{result}, by their errors on {photos}");
        };

        write!(
            f,
            "{result}: of {photos}, tuned got {tuned_correct} right and quick {quick_correct}"
        )?;
        if leaves_choice_open(self.photos) && !self.is_averaged {
            return f.write_str(". So few cannot decide, and the choice is open: write both with `ffp2p export --which tuned --out FILE` and `--which quick`, and compare them with `ffp2p eval FILE --data MORE_PHOTOS`");
        }
        let is_behind = self.tuned_percent == 100 && tuned_correct < quick_correct;
        f.write_str(if is_behind { ", which is within chance" } else { "" })
    }
}

/// With this many held-out photos the quick model has to lead by a standard error, because a smaller lead is mostly chance.
/// With fewer, the tuned one has to, unless the baseline grants it a margin.
pub(super) const MANY_HELD_OUT: usize = 60;

/// Chooses one model, for stored tunings whose result is no mean of both. `weights` has one for each held-out photo.
pub(super) fn tuned_wins(quick: &QuickTrial, tuned: &HeldOut, fit: Fit, weights: &[f64]) -> bool {
    let pairs = quick.errors.iter().zip(tuned.errors(fit)).zip(weights);
    let gains: Vec<f64> = pairs
        .map(|((quick, tuned), weight)| weight * (f64::from(*quick) - f64::from(tuned)))
        .collect();
    // On so few photos, better probabilities alone prove little.
    let may_win = weights.len() >= MANY_HELD_OUT || tuned.correct() > quick.correct;
    let is_close =
        quick.margin.is_some_and(|margin| quick.correct.saturating_sub(tuned.correct()) <= margin);
    is_close || (may_win && favours_tuned(&gains))
}

/// `gains` has, for each photo, how much smaller the tuned model's error is.
fn favours_tuned(gains: &[f64]) -> bool {
    let sum: f64 = gains.iter().sum();
    // Without a difference between the models, each sign is as likely as the other, and this is the sum's deviation.
    let deviation = gains.iter().map(|gain| gain * gain).sum::<f64>().sqrt();
    sum > if gains.len() < MANY_HELD_OUT { deviation } else { -deviation }
}

/// The run's own network on the held-out samples of its last steps. For labels or a number, these samples decide the
/// calibration and the weight of the tuned model.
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

pub(super) fn percent_by_error(env: &Env, spec: &Spec, top: &ShardState) -> Option<u8> {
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
    let target = found.unwrap_or_else(|| spec.target().clone()).or_interval_of(quick.as_ref());
    match spec.named_settings().calibration_limit {
        Some(limit) => target.no_surer_than(&limit),
        None => target,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_less_likely_winner_needs_a_clear_lead() {
        let tuned_wins = |won, lost, tied| {
            favours_tuned(&[vec![1.0; won], vec![-1.0; lost], vec![0.0; tied]].concat())
        };
        assert!(tuned_wins(13, 7, 10) && tuned_wins(1, 0, 100) && tuned_wins(8, 12, 100));
        assert!(!tuned_wins(12, 8, 10) && !tuned_wins(7, 13, 100) && !tuned_wins(0, 0, 100));
    }
}
