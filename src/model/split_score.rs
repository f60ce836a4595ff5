//! A model's main score on two halves of the test samples: one to choose among models, and one to report.
//!
//! Rule: related samples are in one half. Scores are whole millionths, so that they compare exactly.

use std::collections::{BTreeMap, BTreeSet};

use ffp2p_proto::Hash;
use ndarray::Axis;
use serde::{Deserialize, Serialize};

use super::{
    MismatchError, Model,
    labels::labels_in,
    report::quality::{EpochScore, Quality},
};
use crate::{
    data::Data,
    env::Env,
    events::Event,
    ff::{Metric, MetricValues, Workers},
    spec::Spec,
};

/// The parts of each half. Leaving out one part at a time tells how much a score depends on its samples.
pub(crate) const VALIDATION_PARTS: usize = 10;

/// A letter for the part of each test sample. Those from `a` to `j` are the validation half.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) struct TestParts {
    letters: String,
    digest: Hash,
    halves: [u32; 2],
}

impl From<String> for TestParts {
    fn from(letters: String) -> Self {
        let validation =
            letters.bytes().filter(|letter| validation_part(*letter).is_some()).count();
        let halves = [validation as u32, (letters.len() - validation) as u32];
        Self { digest: Hash::of(letters.as_bytes()), letters, halves }
    }
}

impl From<TestParts> for String {
    fn from(parts: TestParts) -> Self {
        parts.letters
    }
}

fn validation_part(letter: u8) -> Option<usize> {
    letter.checked_sub(b'a').map(usize::from).filter(|part| *part < VALIDATION_PARTS)
}

impl TestParts {
    /// Deals the groups of related samples out to the halves in turn, in an order that looks random.
    pub(crate) fn of(data: &Data) -> Self {
        let shape = data.shape();
        let known =
            data.groups().get(shape.train as usize..).filter(|it| it.len() == shape.test as usize);
        // A group goes by its first sample, so that its number does not matter.
        let mut firsts = BTreeMap::new();
        let groups = (0..shape.test).map(|sample| {
            known.map_or(sample, |groups| *firsts.entry(groups[sample as usize]).or_insert(sample))
        });
        let groups = Vec::from_iter(groups);

        let mut order = Vec::from_iter(BTreeSet::from_iter(groups.iter().copied()));
        order.sort_by_cached_key(|group| Hash::of(&group.to_le_bytes()));
        let letter =
            |turn: usize| b'a' + (turn % 2 * VALIDATION_PARTS + turn / 2 % VALIDATION_PARTS) as u8;
        let letters = BTreeMap::from_iter(order.into_iter().zip((0..).map(letter)));
        String::from_iter(groups.iter().map(|group| char::from(letters[group]))).into()
    }

    pub(crate) fn digest(&self) -> Hash {
        self.digest
    }

    /// The numbers of validation samples, and of the others.
    pub(crate) fn halves(&self) -> [u32; 2] {
        self.halves
    }

    /// The samples below `count` whose validation part, if they have one, `is_in`.
    fn samples(&self, count: usize, is_in: impl Fn(Option<usize>) -> bool) -> Vec<usize> {
        let parts = self.letters.bytes().take(count).map(validation_part).enumerate();
        parts.filter(|(_, part)| is_in(*part)).map(|(sample, _)| sample).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SplitScore {
    pub(crate) validation: i64,
    pub(crate) test: i64,
    /// The validation score without each part.
    pub(crate) without_part: [i64; VALIDATION_PARTS],
}

impl SplitScore {
    /// Scores a model on the test samples of its own data set.
    pub(crate) fn of(
        env: &Env,
        model: &Model,
        data: &Data,
        parts: &TestParts,
        workers: &dyn Workers,
    ) -> Result<Self, MismatchError> {
        let target = model.spec.target();
        if target.is_class() {
            let labels = Vec::from_iter(labels_in(&model.spec, data)?.into_iter().map(Some));
            let mistakes = model.results(env, data, &labels, workers, &mut |_, _| ())?.mistakes();
            let wrong = BTreeSet::from_iter(mistakes.iter().map(|it| it.sample as usize));
            return Ok(Self::by(parts, labels.len(), |samples| {
                let right = samples.iter().filter(|sample| !wrong.contains(sample)).count();
                Some(right as f64 / samples.len() as f64)
            }));
        }

        let measured = model.measure(env, data, workers, &mut |_, _| ())?;
        Ok(Self::by(parts, measured.values.nrows(), |samples| {
            let outputs = measured.outputs.select(Axis(0), samples);
            main_metric(
                &target.metrics(&outputs, &measured.values.select(Axis(0), samples))?.metrics,
            )
        }))
    }

    /// `score` is the main score of some of the first `count` samples.
    fn by(parts: &TestParts, count: usize, score: impl Fn(&[usize]) -> Option<f64>) -> Self {
        let of = |is_in: &dyn Fn(Option<usize>) -> bool| {
            let samples = parts.samples(count, is_in);
            if samples.is_empty() { 0 } else { score(&samples).map_or(0, millionths) }
        };
        Self {
            validation: of(&|part| part.is_some()),
            test: of(&|part| part.is_none()),
            without_part: std::array::from_fn(|out| of(&|part| part.is_some_and(|it| it != out))),
        }
    }
}

/// The name of the main score. A higher one is better.
pub(crate) fn metric_of(spec: &Spec) -> &'static str {
    match spec.target() {
        target if target.is_class() => "accuracy",
        target if target.as_number().is_some() => "r2",
        _ => "micro_f1",
    }
}

fn main_metric(metrics: &MetricValues) -> Option<f64> {
    metrics.get(&Metric::R2).or(metrics.get(&Metric::MicroF1)).copied()
}

/// The epoch and the main score of an event that has them.
pub(crate) fn main_score(event: &Event) -> Option<(u64, i64)> {
    let EpochScore { epoch, quality, .. } = EpochScore::of_event(event)?;
    let value = match quality {
        Quality::Accuracy(share) => share,
        Quality::Metrics(metrics) => main_metric(&metrics)?,
    };
    Some((epoch, millionths(value)))
}

/// A value that is not a number is the worst.
fn millionths(value: f64) -> i64 {
    if value.is_nan() { i64::MIN } else { (value * 1e6).round() as i64 }
}

pub(crate) fn from_millionths(millionths: i64) -> f64 {
    millionths as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_halves_are_equal_and_part_no_group() {
        let data = Data::open("digits:20+200").unwrap();
        assert_eq!(TestParts::of(&data).halves(), [100, 100]);

        let parts = TestParts::of(&data.with_groups((0..220).map(|sample| sample / 4).collect()));
        assert_eq!(parts.halves(), [100, 100]);
        assert!(parts.letters.as_bytes().chunks(4).all(|group| group == [group[0]; 4]));
    }

    #[test]
    fn each_half_is_scored_alone() {
        let parts = TestParts::from("abkk".to_owned());
        let share = |samples: &[usize]| Some(samples.iter().sum::<usize>() as f64);
        let found = SplitScore::by(&parts, 4, share);
        assert_eq!((found.validation, found.test), (1_000_000, 5_000_000));
        assert_eq!(found.without_part[..3], [1_000_000, 0, 1_000_000]);
    }
}
