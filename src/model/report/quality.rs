//! How good a model is, in words: its accuracy with a confidence interval, or the metrics of labels or a number.

use crate::{
    data::{counted, rounded},
    events::Event,
    ff::{Metric, MetricValues, Metrics},
    text::thousands,
};

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Quality {
    Accuracy(f64),
    Metrics(MetricValues),
}

/// The score of an epoch.
#[derive(Clone, Debug)]
pub(crate) struct EpochScore {
    pub(crate) epoch: u64,
    pub(crate) samples: u32,
    pub(crate) quality: Quality,
}

impl EpochScore {
    pub(crate) fn of_event(event: &Event) -> Option<Self> {
        if let Event::Eval { epoch, samples, softmax_accuracy, .. } = *event {
            return Some(Self { epoch, samples, quality: Quality::Accuracy(softmax_accuracy) });
        }
        let Event::Metrics { epoch, samples, metrics } = event else { return None };
        Some(Self { epoch: *epoch, samples: *samples, quality: Quality::Metrics(metrics.clone()) })
    }
}

impl Quality {
    /// The main figure, as in `93.1 %` or `R² 0.812`.
    pub(crate) fn main_metric(&self) -> String {
        match self {
            Self::Accuracy(share) => percent(Some(*share)),
            Self::Metrics(metrics) => metrics_in_words(metrics, 1),
        }
    }

    /// The main figure as a phrase, as in `93.1 % right`.
    pub(crate) fn in_short(&self) -> String {
        self.main_metric() + if matches!(self, Self::Accuracy(_)) { " right" } else { "" }
    }

    /// The figures in more detail, as in `accuracy 93.10 %`.
    pub(crate) fn precisely(&self) -> String {
        match self {
            Self::Accuracy(share) => format!("accuracy {:.2} %", 100.0 * share),
            Self::Metrics(metrics) => metrics_in_words(metrics, 2),
        }
    }

    /// The quality on so many test samples, with the confidence interval of an accuracy.
    pub(crate) fn in_words(&self, samples: u32) -> String {
        match self {
            Self::Accuracy(share) => short_accuracy(*share, samples),
            Self::Metrics(_) => self.precisely(),
        }
    }

    /// As [`Quality::in_words`], and names the number of test samples.
    pub(crate) fn with_samples(&self, samples: u32) -> String {
        match self {
            Self::Accuracy(share) => accuracy_in_words(*share, samples),
            Self::Metrics(_) => {
                format!("{} on {}", self.precisely(), counted(samples as usize, "test sample"))
            }
        }
    }
}

pub(crate) fn metric_name(metric: Metric) -> &'static str {
    match metric {
        Metric::R2 => "R²",
        Metric::Mae => "MAE",
        Metric::Rmse => "RMSE",
        Metric::Coverage => "in the 90 % interval",
        Metric::MicroF1 => "micro-F1",
        Metric::MacroF1 => "macro-F1",
        Metric::Map | _ => "mAP",
    }
}

pub(crate) fn metric_value(metric: Metric, value: f64) -> String {
    match metric {
        // Adding 0 turns -0 into 0.
        Metric::R2 => format!("{:.3}", (1000.0 * value).round() / 1000.0 + 0.0),
        Metric::Mae | Metric::Rmse => rounded(value),
        Metric::Coverage | Metric::MicroF1 | Metric::MacroF1 | Metric::Map | _ => {
            percent(Some(value))
        }
    }
}

/// The first `count` metrics, each with its name.
pub(crate) fn metrics_in_words(metrics: &MetricValues, count: usize) -> String {
    let named = metrics.iter().take(count).map(|(metric, value)| {
        format!("{} {}", metric_name(*metric), metric_value(*metric, *value))
    });
    Vec::from_iter(named).join(", ")
}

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

/// An accuracy with its confidence interval. It names both bounds, because they are far from symmetric near 100 %.
pub(crate) fn accuracy_in_words(share: f64, samples: u32) -> String {
    let [low, high] = wilson_interval(share, samples.into()).map(|share| 100.0 * share);
    format!(
        "{} on {} test samples (likely {low:.1} to {high:.1} %)",
        percent(Some(share)),
        thousands(samples.into())
    )
}

/// An accuracy with its confidence interval, without the number of samples.
pub(crate) fn short_accuracy(share: f64, samples: u32) -> String {
    let [low, high] = wilson_interval(share, samples.into()).map(|share| 100.0 * share);
    format!("{} right (likely {low:.1} to {high:.1})", percent(Some(share)))
}

/// How much of a score comes for free.
pub(crate) fn baseline_in_words(Metrics { metrics, baseline, .. }: &Metrics) -> String {
    let constant = format!("a constant answer has {}", metrics_in_words(baseline, 2));
    let Some(share) = metrics.get(&Metric::Coverage) else { return constant };
    format!("{constant}; the 90 % intervals cover {}", percent(Some(*share)))
}

/// Says if the 90 % intervals cover another share of the test samples, by more than chance explains.
pub(crate) fn coverage_warning(Metrics { samples, metrics, .. }: &Metrics) -> Option<String> {
    const PROMISE: f64 = 0.9;
    const TOLERANCE: f64 = 0.05;
    const STANDARD_ERRORS: f64 = 3.0;

    let share = *metrics.get(&Metric::Coverage)?;
    let error = (PROMISE * (1.0 - PROMISE) / f64::from(*samples)).sqrt();
    if (share - PROMISE).abs() <= TOLERANCE.max(STANDARD_ERRORS * error) {
        return None;
    }
    let effect = if share < PROMISE {
        "so they are too narrow for such samples (they may have drifted from the training samples, or related rows may need --group-by)"
    } else {
        "so they are wider than such samples need"
    };
    Some(format!("the 90 % intervals cover {} of the test samples, {effect}", percent(Some(share))))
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
