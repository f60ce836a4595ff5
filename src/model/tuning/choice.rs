//! The choice of one model, for tunings with the defaults of version 0.6 or with `--layers`.

use super::quick_file::QuickTrial;
use crate::ff::{Fit, HeldOut};

/// With this many held-out photos the quick model has to lead by a standard error, because a smaller lead is mostly chance.
/// With fewer, the tuned one has to, unless the baseline grants it a margin.
pub(super) const MANY_HELD_OUT: usize = 60;

/// `weights` has one for each held-out photo.
pub(super) fn tuned_wins(quick: &QuickTrial, tuned: &HeldOut, fit: Fit, weights: &[f64]) -> bool {
    let pairs = quick.errors.iter().zip(tuned.errors(fit)).zip(weights);
    let gains: Vec<f64> = pairs
        .map(|((quick, tuned), weight)| weight * (f64::from(*quick) - f64::from(tuned)))
        .collect();
    // On so few photos, better probabilities alone prove little.
    let may_win = weights.len() >= MANY_HELD_OUT || tuned.correct() > quick.correct;
    let is_close =
        quick.margin.is_some_and(|margin| quick.correct.saturating_sub(tuned.correct()) <= margin);
    is_close || may_win && favours_tuned(&gains)
}

/// `gains` has, for each photo, how much smaller the tuned model's error is.
fn favours_tuned(gains: &[f64]) -> bool {
    let sum: f64 = gains.iter().sum();
    // Without a difference between the models, each sign is as likely as the other, and this is the sum's deviation.
    let deviation = gains.iter().map(|gain| gain * gain).sum::<f64>().sqrt();
    sum > if gains.len() < MANY_HELD_OUT { deviation } else { -deviation }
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
