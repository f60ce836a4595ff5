//! A model's score on two halves of the test samples: one to choose among models, and one to report.
//!
//! Rule: related samples are in one half. Scores are whole millionths, so that they compare exactly.

use std::collections::{BTreeMap, BTreeSet};

use ffp2p_proto::Hash;
use serde::{Deserialize, Serialize};

use super::report::quality::{EpochScore, Quality};
use crate::{
    data::{Data, Task, label::class_sizes},
    events::{Event, RankMetric},
    ff::{Metric, MetricValues, NumberScale},
    spec::Spec,
};

/// A class is rare if the largest has more than this many times its samples.
const RARE: usize = 2;

/// The sets of samples that are scored: the validation half, the test half, and the first without each of its parts.
const SUBSETS: usize = 2 + VALIDATION_PARTS;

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
        let dealt = Self::dealt(&groups, &order);
        if data.task() != Task::Classification || dealt.mix_classes(data) {
            return dealt;
        }

        // Chance has put a rare class into one half. Dealt by class, the rarest first, it gets into both.
        let labels = data.test_split().labels();
        let sizes = class_sizes(labels.iter().copied());
        order.sort_by_key(|group| {
            labels.get(*group as usize).map(|label| (sizes[usize::from(*label)], *label))
        });
        Self::dealt(&groups, &order)
    }

    /// `groups` has one for each sample, and `order` each of them once.
    fn dealt(groups: &[u32], order: &[u32]) -> Self {
        let letter =
            |turn: usize| b'a' + (turn % 2 * VALIDATION_PARTS + turn / 2 % VALIDATION_PARTS) as u8;
        let letters = BTreeMap::from_iter(order.iter().zip((0..).map(letter)));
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

    pub(super) fn subsets(&self, count: usize) -> [Vec<usize>; SUBSETS] {
        std::array::from_fn(|subset| match subset {
            0 => self.samples(count, |part| part.is_some()),
            1 => self.samples(count, |part| part.is_none()),
            _ => self.samples(count, |part| part.is_some_and(|it| it + 2 != subset)),
        })
    }

    /// Whether each half has samples of two classes, without which there is no AUC.
    fn mix_classes(&self, data: &Data) -> bool {
        let labels = data.test_split().labels();
        let [validation, test, ..] = self.subsets(labels.len());
        [validation, test].iter().all(|half| half.iter().any(|at| labels[*at] != labels[half[0]]))
    }

    /// The metric that ranks runs on these data, unless the user names one.
    ///
    /// Accuracy hardly counts rare classes. If one class has most samples, many models answer nothing else, and only
    /// their probabilities tell them apart.
    pub(crate) fn usual_metric(&self, data: &Data) -> RankMetric {
        if data.task() != Task::Classification {
            return RankMetric::main_of(data.task());
        }
        let sizes = class_sizes(data.train_split().labels().iter().copied());
        let largest = sizes.iter().copied().max().unwrap_or(0);
        let others = sizes.iter().sum::<usize>() - largest;

        if largest > RARE * others {
            if self.mix_classes(data) { RankMetric::Auc } else { RankMetric::LogLoss }
        } else if sizes.iter().any(|size| *size > 0 && largest > RARE * size) {
            RankMetric::BalancedAccuracy
        } else {
            RankMetric::Accuracy
        }
    }

    /// Refuses a metric that these data do not have. The error says what to change.
    pub(crate) fn check_metric(&self, metric: RankMetric, data: &Data) -> Result<(), String> {
        metric.check_for(data.task())?;
        if metric == RankMetric::Auc && !self.mix_classes(data) {
            let text = "the AUC cannot rank these runs: half of the test samples are all of one class; raise --test-share, or give --metric log-loss";
            return Err(text.to_owned());
        }
        Ok(())
    }
}

/// A score in millionths of its metric's [unit](unit_of), so a higher one is always better.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SplitScore {
    pub(crate) validation: i64,
    pub(crate) test: i64,
    /// The validation score without each part.
    pub(crate) without_part: [i64; VALIDATION_PARTS],
}

impl SplitScore {
    /// `score` is the score of some of the first `count` samples.
    pub(super) fn by(
        parts: &TestParts,
        count: usize,
        score: impl Fn(&[usize]) -> Option<f64>,
    ) -> Self {
        Self::of_subsets(parts.subsets(count).map(|samples| score(&samples)))
    }

    /// A score that is undefined counts as 0.
    pub(super) fn of_subsets(scores: [Option<f64>; SUBSETS]) -> Self {
        let [validation, test, without_part @ ..] = scores.map(|it| it.map_or(0, millionths));
        Self { validation, test, without_part }
    }

    /// The score of a run whose numbers have the scale `from`, in the unit of a run with the scale `to`.
    pub(crate) fn rescaled(&self, metric: RankMetric, from: f64, to: f64) -> Self {
        let factor = unit_of(metric, from) / unit_of(metric, to);
        let convert = |value: i64| (value as f64 * factor).round() as i64;
        Self {
            validation: convert(self.validation),
            test: convert(self.test),
            without_part: self.without_part.map(convert),
        }
    }
}

/// The size of the numbers that a run predicts; 1 for other tasks.
pub(crate) fn scale_of(spec: &Spec) -> f64 {
    spec.target().as_number().map_or(1.0, NumberScale::unit)
}

/// What a score of 1 stands for. Errors are negative, and follow the scale of the numbers, so that millionths suit any.
pub(crate) fn unit_of(metric: RankMetric, scale: f64) -> f64 {
    let size = if matches!(metric, RankMetric::Mae | RankMetric::Rmse) { scale } else { 1.0 };
    if metric.is_lower_better() { -size } else { size }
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
