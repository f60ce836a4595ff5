//! What is learnt of each sample, and how numbers and sets of labels are stored.
//!
//! Rule: a number takes 8 bytes in little-endian order. A set has a bit for each label, the lowest bit first.

use std::ops::Range;

use ndarray::Array2;
use serde::{Deserialize, Serialize};

use super::MAX_CLASSES;

/// The labels of a multilabel set, at most.
pub const MAX_LABELS: usize = 1_000;

/// The bytes of all targets of a set, at most. They stay in memory.
pub(crate) const MAX_TARGET_BYTES: u64 = 1 << 30;

/// What a model learns to tell of each sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Task {
    /// One of several classes.
    #[default]
    Classification,
    /// A set of labels, which may be empty.
    Multilabel,
    /// A number.
    Regression,
}

impl Task {
    pub(crate) fn is_classification(&self) -> bool {
        *self == Self::Classification
    }

    /// As `--task` takes it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Classification => "classification",
            Self::Multilabel => "multilabel",
            Self::Regression => "regression",
        }
    }

    /// The bound on the classes, labels or numbers of a set.
    pub(crate) fn max_outputs(self) -> usize {
        match self {
            Self::Classification => MAX_CLASSES,
            Self::Multilabel => MAX_LABELS,
            Self::Regression => 1,
        }
    }

    /// The stored bytes of a sample's class, labels or number.
    pub(crate) fn width(self, outputs: usize) -> usize {
        match self {
            Self::Classification => super::width(outputs),
            Self::Multilabel => outputs.div_ceil(8),
            Self::Regression => size_of::<f64>(),
        }
    }
}

/// The number or the set of labels of each sample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Targets {
    /// Never classification.
    task: Task,
    /// The number of labels, or 1 for a number.
    outputs: usize,
    bytes: Vec<u8>,
}

impl Targets {
    pub(crate) fn of_numbers(numbers: impl IntoIterator<Item = f64>) -> Self {
        let bytes = numbers.into_iter().flat_map(f64::to_le_bytes).collect();
        Self { task: Task::Regression, outputs: 1, bytes }
    }

    /// Each set has the numbers of its labels, which are below `labels`.
    pub(crate) fn of_sets(
        labels: usize,
        sets: impl IntoIterator<Item = impl IntoIterator<Item = usize>>,
    ) -> Self {
        let mut all = Self { task: Task::Multilabel, outputs: labels, bytes: Vec::new() };
        for set in sets {
            let start = all.bytes.len();
            all.bytes.resize(start + all.width(), 0);
            for label in set {
                all.bytes[start + label / 8] |= 1 << (label % 8);
            }
        }
        all
    }

    /// Reads untrusted bytes; `None` if a number is not finite, or a bit has no label.
    pub(crate) fn parse(task: Task, outputs: usize, bytes: &[u8]) -> Option<Self> {
        let all = Self { task, outputs, bytes: bytes.to_vec() };
        let is_sound = match task {
            Task::Classification => false,
            Task::Multilabel => bytes
                .chunks(all.width())
                .all(|set| (outputs..8 * set.len()).all(|spare| !has_bit(set, spare))),
            Task::Regression => all.numbers().all(f64::is_finite),
        };
        is_sound.then_some(all)
    }

    pub(crate) fn task(&self) -> Task {
        self.task
    }

    fn width(&self) -> usize {
        self.task.width(self.outputs)
    }

    /// The stored form of these samples.
    pub(crate) fn bytes(&self, samples: Range<usize>) -> &[u8] {
        &self.bytes[samples.start * self.width()..samples.end * self.width()]
    }

    fn of_sample(&self, sample: usize) -> &[u8] {
        self.bytes(sample..sample + 1)
    }

    /// The number of each sample; none for sets of labels.
    pub(crate) fn numbers(&self) -> impl Iterator<Item = f64> {
        let bytes = if self.task == Task::Regression { &self.bytes[..] } else { &[] };
        let (numbers, _) = bytes.as_chunks();
        numbers.iter().copied().map(f64::from_le_bytes)
    }

    /// The labels of all sets together.
    pub(crate) fn label_count(&self) -> u64 {
        self.bytes.iter().map(|byte| u64::from(byte.count_ones())).sum()
    }

    /// The number of a sample, or 0 or 1 for a label.
    fn value(&self, sample: usize, output: usize) -> f64 {
        let bytes = self.of_sample(sample);
        match bytes.first_chunk() {
            Some(number) if self.task == Task::Regression => f64::from_le_bytes(*number),
            _ => f64::from(has_bit(bytes, output)),
        }
    }

    /// A row for each of these samples, and a column for each output.
    pub(crate) fn values(&self, samples: impl ExactSizeIterator<Item = usize>) -> Array2<f64> {
        let samples = Vec::from_iter(samples);
        let shape = (samples.len(), self.outputs);
        Array2::from_shape_fn(shape, |(row, output)| self.value(samples[row], output))
    }

    /// The values of all samples for one output.
    pub(crate) fn column(&self, output: usize) -> impl Iterator<Item = f64> {
        let samples = self.bytes.len().checked_div(self.width()).unwrap_or(0);
        (0..samples).map(move |sample| self.value(sample, output))
    }

    /// Whether there are samples, and all have the same value for this output.
    pub(crate) fn is_constant(&self, output: usize) -> bool {
        let mut values = self.column(output);
        values.next().is_some_and(|first| values.all(|value| value == first))
    }

    pub(crate) fn select(&self, samples: impl Iterator<Item = usize>) -> Self {
        let bytes = samples.flat_map(|sample| self.of_sample(sample)).copied().collect();
        Self { bytes, ..*self }
    }

    /// `other` is of the same set.
    pub(crate) fn followed_by(&self, other: &Self) -> Self {
        Self { bytes: [&self.bytes[..], &other.bytes].concat(), ..*self }
    }
}

fn has_bit(set: &[u8], label: usize) -> bool {
    set[label / 8] >> (label % 8) & 1 == 1
}
