//! An accuracy, with how far it can be trusted.

use crate::text::thousands;

pub(crate) fn percent(share: Option<f64>) -> String {
    share.map_or_else(|| "-".to_owned(), |share| format!("{:.1} %", 100.0 * share))
}

/// The 95 % confidence interval of a share.
fn wilson_interval(share: f64, samples: f64) -> [f64; 2] {
    const Z: f64 = 1.96;
    let centre = share * samples + Z * Z / 2.0;
    let radius = Z * (samples * share * (1.0 - share) + Z * Z / 4.0).sqrt();
    [centre - radius, centre + radius].map(|bound| bound.max(0.0) / (samples + Z * Z))
}

/// It names both bounds, because they are far from symmetric near 100 %.
pub(crate) fn accuracy_in_words(share: f64, samples: u32) -> String {
    let [low, high] = wilson_interval(share, samples.into()).map(|share| 100.0 * share);
    format!(
        "{} on {} test samples (likely {low:.1} to {high:.1} %)",
        percent(Some(share)),
        thousands(samples.into())
    )
}

/// The same without the number of samples.
pub(crate) fn short_accuracy(share: f64, samples: u32) -> String {
    let [low, high] = wilson_interval(share, samples.into()).map(|share| 100.0 * share);
    format!("{} right (likely {low:.1} to {high:.1})", percent(Some(share)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_score_has_its_interval() {
        assert_eq!(
            accuracy_in_words(10.0 / 12.0, 12),
            "83.3 % on 12 test samples (likely 55.2 to 95.3 %)"
        );
    }
}
