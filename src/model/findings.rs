//! What a comparison needs to know of a model: its scores by every metric of its task, and what `train` says about them.

use std::collections::BTreeMap;

use ndarray::Axis;
use serde::{Deserialize, Serialize};

use super::{
    MismatchError, Model,
    class_metrics::ClassAnswers,
    labels::labels_in,
    measured::scored_count,
    report::{
        classes::{ClassCounts, class_notes},
        diagnosis::ChanceWatch,
        quality::{baseline_in_words, coverage_warning},
    },
    scoring::score,
    split_score::{SplitScore, TestParts, scale_of, unit_of},
};
use crate::{
    data::Data,
    env::Env,
    events::{Note, RankMetric},
    ff::{Metric, Workers},
    text::shown,
};

/// Findings travel in a record of bounded size.
const MAX_TEXTS: usize = 4;
const MAX_TEXT_BYTES: usize = 600;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Findings {
    scores: BTreeMap<RankMetric, SplitScore>,
    warnings: Vec<String>,
    notes: Vec<String>,
}

impl Findings {
    /// Scores a model on the test samples of its own data set.
    pub(crate) fn of(
        env: &Env,
        model: &Model,
        data: &Data,
        parts: &TestParts,
        workers: &dyn Workers,
    ) -> Result<Self, MismatchError> {
        if model.spec.target().is_class() {
            Self::of_classes(env, model, data, parts, workers)
        } else {
            Self::of_values(env, model, data, parts, workers)
        }
    }

    pub(crate) fn new(
        scores: BTreeMap<RankMetric, SplitScore>,
        warnings: impl IntoIterator<Item = String>,
        notes: impl IntoIterator<Item = String>,
    ) -> Self {
        Self { scores, warnings: bounded(warnings), notes: bounded(notes) }
    }

    fn of_classes(
        env: &Env,
        model: &Model,
        data: &Data,
        parts: &TestParts,
        workers: &dyn Workers,
    ) -> Result<Self, MismatchError> {
        let spec = &model.spec;
        let labels = labels_in(spec, data)?;
        let known = Vec::from_iter(labels.iter().copied().map(Some));
        let mut answers = ClassAnswers::new(labels, spec.network.classes, scored_count(spec, data));
        let results = model.results_with_probabilities(
            env,
            data,
            &known,
            workers,
            &mut |_, _| (),
            &mut |samples, probabilities| answers.add(samples, probabilities),
        )?;
        answers.finish(results.mistakes().iter().map(|wrong| (wrong.sample, wrong.taken_for)));

        type Measure = fn(&ClassAnswers, &[usize]) -> Option<f64>;
        let measures: [(RankMetric, Measure); 5] = [
            (RankMetric::Accuracy, ClassAnswers::accuracy),
            (RankMetric::BalancedAccuracy, ClassAnswers::balanced_accuracy),
            (RankMetric::Auc, ClassAnswers::auc),
            (RankMetric::LogLoss, ClassAnswers::log_loss),
            (RankMetric::MacroF1, ClassAnswers::macro_f1),
        ];
        let scores = measures.map(|(metric, measure)| {
            let unit = unit_of(metric, 1.0);
            (metric, SplitScore::by(parts, known.len(), |it| Some(measure(&answers, it)? / unit)))
        });

        let counts = ClassCounts::of_results(&results, spec.network.classes);
        let warning =
            if counts.is_at_chance() { diagnose(env, model, data, workers) } else { None };
        let notes = if data.is_drawn() { Vec::new() } else { class_notes(spec, &counts) };
        let telling = notes.into_iter().filter(|note| !note.clone().into_headlines().is_empty());
        Ok(Self::new(scores.into(), warning.map(|it| it.message), telling.map(|it| it.message)))
    }

    fn of_values(
        env: &Env,
        model: &Model,
        data: &Data,
        parts: &TestParts,
        workers: &dyn Workers,
    ) -> Result<Self, MismatchError> {
        let spec = &model.spec;
        let measured = model.measure(env, data, workers, &mut |_, _| ())?;
        let subsets = parts.subsets(measured.values.nrows()).map(|samples| {
            let outputs = measured.outputs.select(Axis(0), &samples);
            let metrics =
                spec.target().metrics(&outputs, &measured.values.select(Axis(0), &samples));
            metrics.filter(|_| !samples.is_empty()).map(|found| found.metrics)
        });

        let mut scores = BTreeMap::new();
        for (metric, source) in [
            (RankMetric::R2, Metric::R2),
            (RankMetric::Mae, Metric::Mae),
            (RankMetric::Rmse, Metric::Rmse),
            (RankMetric::MicroF1, Metric::MicroF1),
            (RankMetric::MacroF1, Metric::MacroF1),
            (RankMetric::Map, Metric::Map),
        ] {
            if !RankMetric::all_of(spec.task()).contains(&metric) {
                continue;
            }
            let unit = unit_of(metric, scale_of(spec));
            // An error that has overflowed is missing, and must not rank as 0, the best.
            let missing = metric.is_lower_better().then_some(f64::NAN);
            let values = subsets
                .each_ref()
                .map(|found| found.as_ref()?.get(&source).map(|value| value / unit).or(missing));
            scores.insert(metric, SplitScore::of_subsets(values));
        }
        let metrics = &measured.metrics;
        Ok(Self::new(scores, coverage_warning(metrics), [baseline_in_words(metrics)]))
    }

    pub(crate) fn scores(&self) -> &BTreeMap<RankMetric, SplitScore> {
        &self.scores
    }

    pub(crate) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    pub(crate) fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Whether the texts of a peer's findings are within the bounds.
    pub(crate) fn is_bounded(&self) -> bool {
        [&self.warnings, &self.notes].into_iter().all(|texts| bounded(texts.clone()) == *texts)
    }
}

fn bounded(texts: impl IntoIterator<Item = String>) -> Vec<String> {
    let cut = |text: String| {
        let text = shown(&text);
        text[..text.floor_char_boundary(MAX_TEXT_BYTES)].to_owned()
    };
    texts.into_iter().take(MAX_TEXTS).map(cut).collect()
}

/// Why a model has learnt nothing. That takes a second pass, which watches its layers.
fn diagnose(env: &Env, model: &Model, data: &Data, workers: &dyn Workers) -> Option<Note> {
    let spec = &model.spec;
    if spec.form.is_fine_tuning() {
        return None;
    }
    let Ok((_, events)) = score(env, &mut &model.network, spec, data, spec.epochs, workers);
    let mut watch = ChanceWatch::new(spec);
    events.iter().find_map(|event| watch.warning(event))
}
