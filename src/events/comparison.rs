//! The comparison of runs, as events carry it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::RankMetric;

/// Runs side by side. Half of the test samples, the validation half, ranks them; the other half only reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Comparison {
    /// The sweep's id; null for kept runs.
    pub sweep: Option<String>,
    /// The sweep's name; null likewise.
    pub name: Option<String>,
    /// Whether every run has ended, and the checks are done.
    pub complete: bool,
    /// The metric of all scores: `accuracy`, `balanced_accuracy`, `auc`, `r2`, `micro_f1`, `macro_f1` or `map`, where higher is better, or `log_loss`, `mae` or `rmse`.
    pub metric: RankMetric,
    /// The metric of the curves: `accuracy`, `r2` or `micro_f1`. Null in a log of version 0.8, where it is `metric`.
    #[serde(default)]
    pub curve_metric: Option<RankMetric>,
    /// The settings that differ.
    pub varied: Vec<String>,
    /// The samples of the validation half.
    pub validation_samples: u32,
    /// The samples of the test half.
    pub test_samples: u32,
    /// False if the runs have different numbers of samples, so that their scores compare only roughly.
    pub same_samples: bool,
    /// The id of the best run in the first group; null if no run has a model.
    pub best: Option<String>,
    /// The runs that differ only in their seed, the best group first.
    pub groups: Vec<ComparedGroup>,
    /// All runs, in the order of their settings.
    pub runs: Vec<ComparedRun>,
    /// The warnings of the runs, each once and with the runs that have it, and those about the comparison.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// Further sentences: about the best run, about groups with the same model, and about the noise.
    #[serde(default)]
    pub notes: Vec<String>,
}

/// Runs that differ only in their seed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ComparedGroup {
    /// The values of the settings that differ, by flag, without the seed.
    pub settings: BTreeMap<String, String>,
    /// The ids of its runs, the best first.
    pub runs: Vec<String>,
    /// How many of them have a score.
    pub scored: usize,
    /// Their mean score on the validation half, or null.
    pub validation: Option<f64>,
    /// The standard deviation of those scores; null for fewer than two.
    pub spread: Option<f64>,
    /// Their mean score on the test half, or null.
    pub test: Option<f64>,
    /// Whether chance explains its distance from the first group: by the samples, the seeds and the number of groups.
    pub within_noise: bool,
    /// If an earlier group has the very same models and scores, the id of its best run; otherwise null.
    #[serde(default)]
    pub same_model_as: Option<String>,
}

/// One run of a comparison.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ComparedRun {
    /// The run id.
    pub run: String,
    /// The values of the settings that differ, by flag.
    pub settings: BTreeMap<String, String>,
    /// `waiting`, `training`, `done`, `diverged`, or `disputed` while two machines report different results.
    pub state: String,
    /// Its progress.
    pub percent: u16,
    /// The names of the machines that train it, or of the one that has reported its result.
    pub machines: Vec<String>,
    /// The model's hash, or null.
    pub model: Option<String>,
    /// Its score on the validation half, or null.
    pub validation: Option<f64>,
    /// Its score on the test half, or null.
    pub test: Option<f64>,
    /// Its scores on the test half by all metrics of its task.
    #[serde(default)]
    pub test_scores: BTreeMap<RankMetric, f64>,
    /// The warnings that `train` gives for it. Only the machine that has read the files has those about the data.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// What `train` notes about its score, such as the classes that it misses.
    #[serde(default)]
    pub notes: Vec<String>,
    /// Why it has diverged, or null.
    pub reason: Option<String>,
    /// Up to 48 epochs, each with the score that `train` reports for it.
    pub curve: Vec<(u64, f64)>,
}

/// As in `lr=0.003 seed=2`.
pub(crate) fn settings_in_words(settings: &BTreeMap<String, String>) -> String {
    Vec::from_iter(settings.iter().map(|(flag, value)| format!("{flag}={value}"))).join(" ")
}

impl Comparison {
    /// As in `sweep pets: 7 of 12 runs have ended`.
    pub(crate) fn progress_in_words(&self) -> String {
        let name = self.name.as_ref().map(|name| format!("sweep {name}: ")).unwrap_or_default();
        let ended = self.runs.iter().filter(|run| run.percent == 100).count();
        format!("{name}{ended} of {} runs have ended", self.runs.len())
    }
}

impl ComparedRun {
    /// The first digits of its id, and its settings.
    pub(crate) fn label(&self) -> String {
        let id: String = self.run.chars().take(8).collect();
        format!("{id} {}", settings_in_words(&self.settings)).trim_end().to_owned()
    }

    /// Its label and its result.
    pub(crate) fn in_words(&self, metric: RankMetric) -> String {
        let result = match (self.test, &self.reason) {
            (Some(test), _) => {
                format!(
                    "{} {} on samples that chose nothing",
                    metric.title(),
                    metric.in_words(test)
                )
            }
            (None, Some(reason)) => reason.clone(),
            (None, None) => self.state.clone(),
        };
        format!("{}: {result}", self.label())
    }
}
