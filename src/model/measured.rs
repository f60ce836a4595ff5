//! A model's answers for test samples, if it predicts labels or a number.

use ffp2p_proto::Score;
use ndarray::{Array2, Axis};

use super::{labels::MismatchError, results::probabilities, tuning::weight::weighted_mean};
use crate::{
    data::Data,
    events::Event,
    ff::{Answers, Metric, MetricValues, Metrics, Target},
    spec::Spec,
};

/// Average precision needs all answers at once. Beyond this many, only the first samples are scored, whose order is random.
pub(super) const MAX_OUTPUTS: usize = 1 << 24;
/// The points of an event.
const MAX_POINTS: usize = 500;
/// Marks a [`Score`] whose two counts are the bits of floats. Those are positive, so neither exceeds its `samples`.
const HAS_FLOATS: u32 = 1 << 31;

/// The test samples of a set that are scored.
pub(super) fn scored_count(spec: &Spec, data: &Data) -> usize {
    data.test_split().count().min(MAX_OUTPUTS / spec.network.classes)
}

/// Gathers the outputs for blocks of samples.
pub(super) struct OutputRows<'a> {
    spec: &'a Spec,
    rows: Array2<f32>,
}

impl<'a> OutputRows<'a> {
    pub(super) fn new(spec: &'a Spec) -> Self {
        Self { spec, rows: Array2::zeros((0, spec.network.classes)) }
    }

    /// `quick` has the outputs and the percentage of any quick member.
    pub(super) fn add(&mut self, answers: &Answers, quick: Option<(Array2<f32>, u8)>) {
        let mut outputs = probabilities(self.spec, &answers.softmax);
        if let Some((of_quick, percent)) = quick {
            outputs = weighted_mean(outputs, &of_quick, percent);
        }
        self.rows.append(Axis(0), outputs.view()).expect("both have a column for each output");
    }

    pub(super) fn measure(self, values: Array2<f64>) -> Result<Measured, MismatchError> {
        Measured::new(self.spec.target(), self.rows, values)
    }
}

/// The outputs for the first test samples of a set, and their true values.
#[derive(Debug)]
pub(crate) struct Measured {
    target: Target,
    pub(crate) outputs: Array2<f32>,
    pub(crate) values: Array2<f64>,
    pub(crate) metrics: Metrics,
}

impl Measured {
    fn new(
        target: &Target,
        outputs: Array2<f32>,
        values: Array2<f64>,
    ) -> Result<Self, MismatchError> {
        let metrics = target.metrics(&outputs, &values).ok_or(MismatchError::HasClasses)?;
        Ok(Self { target: target.clone(), outputs, values, metrics })
    }

    /// The true and the predicted value of up to `most` samples; none for labels.
    pub(crate) fn points(&self, most: usize) -> Vec<[f64; 2]> {
        let Some(scale) = self.target.as_number() else { return Vec::new() };
        let points = self
            .values
            .iter()
            .zip(&self.outputs)
            .map(|(value, output)| [*value, scale.estimate(*output).value]);
        points
            .step_by(self.values.len().div_ceil(most).max(1))
            .filter(|[_, answer]| answer.is_finite())
            .collect()
    }

    /// The samples whose answers are wrong, each with its error, the largest first.
    pub(crate) fn largest_errors(&self) -> Vec<(usize, f64)> {
        let errors = self.target.errors(&self.outputs, &self.values);
        let mut wrong =
            Vec::from_iter(errors.into_iter().enumerate().filter(|(_, error)| *error > 0.0));
        wrong.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        wrong
    }

    pub(super) fn final_event(&self) -> Event {
        Event::FinalMetrics { test: self.metrics.clone(), points: self.points(MAX_POINTS) }
    }

    /// The first two metrics, as peers share them. The released message has room only for counts.
    pub(super) fn to_score(&self, epoch: u64) -> Score {
        let Metrics { samples, metrics, .. } = &self.metrics;
        let [softmax_correct, other_correct] =
            shared_metrics(&self.target).map(|(metric, origin, unit)| {
                let value = metrics.get(&metric).map_or(f64::NAN, |value| (value - origin) / unit);
                (value as f32).abs().to_bits()
            });
        Score { epoch, samples: samples | HAS_FLOATS, softmax_correct, other_correct }
    }
}

/// The metrics that peers share, each with the origin and the unit that make it a positive float of moderate size.
fn shared_metrics(target: &Target) -> [(Metric, f64, f64); 2] {
    match target.as_number() {
        Some(scale) => [(Metric::R2, 1.0, -1.0), (Metric::Mae, 0.0, scale.unit())],
        None => [(Metric::MicroF1, 0.0, 1.0), (Metric::MacroF1, 0.0, 1.0)],
    }
}

/// The inverse of [`Measured::to_score`].
pub(super) fn metrics_event(target: &Target, score: &Score) -> Event {
    let shared =
        shared_metrics(target).into_iter().zip([score.softmax_correct, score.other_correct]);
    let metrics = shared.map(|((metric, origin, unit), bits)| {
        (metric, origin + unit * f64::from(f32::from_bits(bits)))
    });
    let metrics = MetricValues::from_iter(metrics.filter(|(_, value)| value.is_finite()));
    Event::Metrics { epoch: score.epoch, samples: score.samples & !HAS_FLOATS, metrics }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;
    use crate::ff::NumberScale;

    #[test]
    fn a_score_carries_a_negative_r2_and_a_huge_error() {
        let values = array![[1e50], [2e50], [4e50]];
        let target = Target::Number(NumberScale::fit(&values));
        let outputs = target.encode(&array![[4e50], [2e50], [1e50]]);
        let measured = Measured::new(&target, outputs, values).unwrap();
        let score = measured.to_score(7);
        assert!(score.softmax_correct.max(score.other_correct) <= score.samples);
        let Event::Metrics { epoch: 7, samples: 3, metrics } = metrics_event(&target, &score)
        else {
            panic!()
        };
        assert!(metrics[&Metric::R2] < -2.0 && metrics.len() == 2);
        for (metric, value) in metrics {
            assert!((value / measured.metrics.metrics[&metric] - 1.0).abs() < 1e-6);
        }
    }
}
