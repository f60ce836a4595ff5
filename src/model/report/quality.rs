//! How good a model is, in words: its accuracy, or the metrics of labels or a number.

use super::accuracy::{accuracy_in_words, percent, short_accuracy};
use crate::{
    data::{counted, rounded},
    events::Event,
    ff::{Figure, Figures},
};

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Quality {
    Accuracy(f64),
    Figures(Figures),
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
        Some(Self { epoch: *epoch, samples: *samples, quality: Quality::Figures(metrics.clone()) })
    }
}

impl Quality {
    /// As in `93.1 %` or `R² 0.812`.
    pub(crate) fn main_figure(&self) -> String {
        match self {
            Self::Accuracy(share) => percent(Some(*share)),
            Self::Figures(figures) => figures_in_words(figures, 1),
        }
    }

    /// As in `93.1 % right`.
    pub(crate) fn in_short(&self) -> String {
        self.main_figure() + if matches!(self, Self::Accuracy(_)) { " right" } else { "" }
    }

    /// As in `accuracy 93.10 %`.
    pub(crate) fn precisely(&self) -> String {
        match self {
            Self::Accuracy(share) => format!("accuracy {:.2} %", 100.0 * share),
            Self::Figures(figures) => figures_in_words(figures, 2),
        }
    }

    /// For so many test samples.
    pub(crate) fn in_words(&self, samples: u32) -> String {
        match self {
            Self::Accuracy(share) => short_accuracy(*share, samples),
            Self::Figures(_) => self.precisely(),
        }
    }

    /// The same with their number.
    pub(crate) fn with_samples(&self, samples: u32) -> String {
        match self {
            Self::Accuracy(share) => accuracy_in_words(*share, samples),
            Self::Figures(_) => {
                format!("{} on {}", self.precisely(), counted(samples as usize, "test sample"))
            }
        }
    }
}

pub(crate) fn figure_name(figure: Figure) -> &'static str {
    match figure {
        Figure::R2 => "R²",
        Figure::Mae => "MAE",
        Figure::Rmse => "RMSE",
        Figure::Coverage => "in the 90 % interval",
        Figure::MicroF1 => "micro-F1",
        Figure::MacroF1 => "macro-F1",
        Figure::Map | _ => "mAP",
    }
}

pub(crate) fn figure_value(figure: Figure, value: f64) -> String {
    match figure {
        // Adding 0 turns -0 into 0.
        Figure::R2 => format!("{:.3}", (1000.0 * value).round() / 1000.0 + 0.0),
        Figure::Mae | Figure::Rmse => rounded(value),
        Figure::Coverage | Figure::MicroF1 | Figure::MacroF1 | Figure::Map | _ => {
            percent(Some(value))
        }
    }
}

/// The first `count` of them.
pub(crate) fn figures_in_words(figures: &Figures, count: usize) -> String {
    let named = |(figure, value): (&Figure, &f64)| {
        format!("{} {}", figure_name(*figure), figure_value(*figure, *value))
    };
    Vec::from_iter(figures.iter().take(count).map(named)).join(", ")
}
