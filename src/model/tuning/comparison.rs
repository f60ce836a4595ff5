//! The choice between a tuned model and the quick one.
//!
//! Rule: it follows from the quick model's trial and the top shard's last checkpoint, so all peers choose alike. No test photo takes part.

use std::fmt;

use ndarray::{Axis, Slice};

use super::quick_file::quick_trial;
use crate::{
    data::{Label, counted, label},
    events::{Note, Topic},
    ff::{Answers, Fit, HeldOut, ShardState},
    spec::Spec,
};

/// With this many held-out photos the quick model has to lead by a standard error, because a smaller lead is mostly chance.
/// With fewer, the tuned one has to, unless the baseline grants it a margin.
const MANY_HELD_OUT: usize = 60;

/// One of the two models of a tuning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Which {
    /// The one that the comparison favours, and until then the quick one.
    Best,
    Quick,
    Tuned,
}

/// How both models did on the held-out photos.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Comparison {
    photos: usize,
    quick_correct: usize,
    tuned_correct: usize,
    pub(in crate::model) tuned_wins: bool,
}

/// The tuned model's answers for the held-out photos, and their calibration. `None` until `top` has answered them all.
pub(in crate::model) fn tuned_trial(spec: &Spec, top: &ShardState) -> Option<(HeldOut, Fit)> {
    let labels = spec.baseline()?.labels.clone();
    let mut logits = spec.network.validation_logits(&top.statistics)?;
    // The last step is filled up with repeated photos.
    logits.slice_axis_inplace(Axis(0), Slice::from(..labels.len()));
    let answers = HeldOut::new(&Answers::probabilities(&spec.network, &logits), labels);
    let fit = Fit::of(std::slice::from_ref(&answers), spec.is_balanced());
    Some((answers, fit))
}

impl Comparison {
    /// `None` unless both models have answered all held-out photos.
    pub(crate) fn of(spec: &Spec, top: &ShardState) -> Option<Self> {
        let baseline = spec.baseline()?;
        let photos = baseline.labels.len();
        let (tuned, fit) = tuned_trial(spec, top)?;
        let quick = quick_trial(spec)?;
        let is_balanced = spec.is_balanced();
        let sizes = label::class_sizes(baseline.labels.iter().copied());
        let weight = |label: &Label| match is_balanced {
            true => 1.0 / sizes[usize::from(*label)] as f64,
            false => 1.0,
        };
        let pairs = quick.errors.iter().zip(tuned.errors(fit)).zip(&baseline.labels);
        let gains: Vec<f64> = pairs
            .map(|((quick, tuned), label)| weight(label) * (f64::from(*quick) - f64::from(tuned)))
            .collect();
        let tuned_correct = tuned.correct();
        // On so few photos, better probabilities alone prove little.
        let may_win = photos >= MANY_HELD_OUT || tuned_correct > quick.correct;
        let is_close = quick
            .margin
            .is_some_and(|margin| quick.correct.saturating_sub(tuned_correct) <= margin);
        let tuned_wins = is_close || may_win && favours_tuned(&gains);

        Some(Self { photos, quick_correct: quick.correct, tuned_correct, tuned_wins })
    }
}

/// Whether so many validation photos are too few to tell which model is better.
pub(crate) fn leaves_choice_open(photos: usize) -> bool {
    photos < MANY_HELD_OUT
}

/// `gains` has, for each photo, how much smaller the tuned model's error is.
fn favours_tuned(gains: &[f64]) -> bool {
    let sum: f64 = gains.iter().sum();
    // Without a difference between the models, each sign is as likely as the other, and this is the sum's deviation.
    let deviation = gains.iter().map(|gain| gain * gain).sum::<f64>().sqrt();
    sum > if gains.len() < MANY_HELD_OUT { deviation } else { -deviation }
}

impl Comparison {
    pub(crate) fn note(self) -> Note {
        let winner = if self.tuned_wins { "tuned model" } else { "quick model" };
        Note::new(self.to_string()).headline(Topic::Chosen, winner)
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { quick_correct, tuned_correct, .. } = self;
        let result = match self.tuned_wins {
            true => "the result is the tuned model",
            false if leaves_choice_open(self.photos) => "the result is the quick model",
            false => "the result is the quick model, because tuning was not clearly better",
        };
        let photos = counted(self.photos, "validation photo");
        write!(
            f,
            "{result}: of {photos}, tuned got {tuned_correct} right and quick {quick_correct}"
        )?;
        if leaves_choice_open(self.photos) {
            return f.write_str(". So few cannot decide, and the choice is open: write both with `ffp2p export --which tuned --out FILE` and `--which quick`, and compare them with `ffp2p eval FILE --data MORE_PHOTOS`");
        }
        let is_behind = self.tuned_wins && tuned_correct < quick_correct;
        f.write_str(if is_behind { ", which is within chance" } else { "" })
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
