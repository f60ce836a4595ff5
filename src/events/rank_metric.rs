//! The metrics by which runs can be ranked.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{
    data::{Task, rounded},
    spec::name_of,
};

/// A metric that ranks the runs of a sweep. Each is defined as in scikit-learn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RankMetric {
    /// The share of right answers.
    Accuracy,
    /// The mean of the classes' recalls.
    BalancedAccuracy,
    /// The area under the ROC curve: the mean over the classes, each against the rest.
    Auc,
    /// The mean negative logarithm of the true class's probability. Lower is better.
    LogLoss,
    /// The coefficient of determination.
    R2,
    /// The mean absolute error. Lower is better.
    Mae,
    /// The root mean squared error. Lower is better.
    Rmse,
    /// The F1 score of all labels together.
    MicroF1,
    /// The mean of the F1 scores of the classes or labels.
    MacroF1,
    /// The mean of the labels' average precisions.
    Map,
}

impl RankMetric {
    const TASKS: [Task; 3] = [Task::Classification, Task::Regression, Task::Multilabel];

    /// The metrics of a task. The first is its main one, which `train` reports.
    pub(crate) fn all_of(task: Task) -> &'static [Self] {
        match task {
            Task::Regression => &[Self::R2, Self::Mae, Self::Rmse],
            Task::Multilabel => &[Self::MicroF1, Self::MacroF1, Self::Map],
            Task::Classification | _ => {
                &[Self::Accuracy, Self::BalancedAccuracy, Self::Auc, Self::LogLoss, Self::MacroF1]
            }
        }
    }

    pub(crate) fn main_of(task: Task) -> Self {
        Self::all_of(task)[0]
    }

    pub(crate) fn is_main(self) -> bool {
        Self::TASKS.into_iter().any(|task| Self::main_of(task) == self)
    }

    pub(crate) fn is_lower_better(self) -> bool {
        matches!(self, Self::LogLoss | Self::Mae | Self::Rmse)
    }

    /// Refuses a metric of another task. The error says which ones fit.
    pub(crate) fn check_for(self, task: Task) -> Result<(), String> {
        let fitting = Self::all_of(task);
        if fitting.contains(&self) {
            return Ok(());
        }
        Err(format!("--metric {self}: the task is {}; choose {}", name_of(&task), listed(fitting)))
    }

    /// Its name in a sentence.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Accuracy => "accuracy",
            Self::BalancedAccuracy => "balanced accuracy",
            Self::Auc => "AUC",
            Self::LogLoss => "log loss",
            Self::R2 => "R²",
            Self::Mae => "MAE",
            Self::Rmse => "RMSE",
            Self::MicroF1 => "micro-F1",
            Self::MacroF1 => "macro-F1",
            Self::Map => "mAP",
        }
    }

    /// A score, as in `93.10 %` or `0.812`.
    pub(crate) fn in_words(self, score: f64) -> String {
        match self {
            Self::R2 => format!("{score:.3}"),
            Self::Auc | Self::LogLoss => format!("{score:.4}"),
            Self::Mae | Self::Rmse => rounded(score),
            Self::Accuracy | Self::BalancedAccuracy | Self::MicroF1 | Self::MacroF1 | Self::Map => {
                format!("{:.2} %", 100.0 * score)
            }
        }
    }
}

fn listed(metrics: &[RankMetric]) -> String {
    Vec::from_iter(metrics.iter().map(RankMetric::to_string)).join(", ")
}

/// As `--metric` takes it.
impl fmt::Display for RankMetric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&name_of(self).replace('_', "-"))
    }
}

/// Takes the names of `--metric`, those of JSON, and those of scikit-learn's scorers.
impl FromStr for RankMetric {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let typed = text.to_lowercase().replace('_', "-");
        let name = match typed.as_str() {
            "roc-auc" | "roc-auc-ovr" => "auc",
            "neg-log-loss" => "log-loss",
            "neg-mean-absolute-error" => "mae",
            "neg-root-mean-squared-error" => "rmse",
            "f1-macro" => "macro-f1",
            "f1-micro" => "micro-f1",
            other => other,
        };

        let [classes, number, labels] = Self::TASKS.map(Self::all_of);
        let mut all = classes.iter().chain(number).chain(labels).copied();
        all.find(|metric| metric.to_string() == name).ok_or_else(|| {
            let [classes, number, labels] = [classes, number, labels].map(listed);
            format!(
                "choose {classes} for classes; {number} for a number; {labels} for several labels"
            )
        })
    }
}
