//! The order of the samples in an epoch, and their wrong labels or negative images.
//!
//! A wrong label is drawn from the softmax of the wrong classes' accumulated neutral logits, divided by the
//! temperature. With L layers, chapter c reads the table from the end of chapter c - L - `extra_lag`. Where the network
//! is often wrong, likely labels are thus often drawn as wrong, which weakens the goodness classifier.

use ndarray::Array2;

use super::hybrids::with_hybrids;
use crate::{
    rng::{Key, Purpose},
    shard::Fault,
    spec::{Negatives, NetworkSpec},
    variants::NegativeData,
};

/// A wrong label for each sample, or none without a negative pass. It comes from `table` if present
/// there, and is uniform otherwise. `samples` are data set indices, `labels` the true labels.
#[must_use]
pub fn negative_labels(
    spec: &NetworkSpec,
    epoch: u64,
    samples: &[u32],
    labels: &[u8],
    table: Option<&FeedbackTable>,
) -> Vec<u8> {
    let key = match spec.negatives {
        Negatives::Fixed => Key::new(spec.seed, Purpose::FixedNegative),
        Negatives::Random | Negatives::Adaptive => {
            Key { epoch, ..Key::new(spec.seed, Purpose::RandomNegative) }
        }
        Negatives::None => return Vec::new(),
    };
    let mut stream = key.stream();
    let wrong = samples.iter().zip(labels).map(|(&sample, &label)| {
        if let Some(wrong) = table.and_then(|table| table.wrong(sample, label)) {
            return wrong;
        }
        stream.at(u64::from(sample));
        let other = stream.below(spec.classes as u32 - 1) as u8;
        other + u8::from(other >= label)
    });
    wrong.collect()
}

/// The order of `n` samples in an epoch (Fisher and Yates, from the last to the first).
#[must_use]
pub fn epoch_order(seed: u64, epoch: u64, n: u32) -> Vec<u32> {
    let mut stream = Key { epoch, ..Key::new(seed, Purpose::Order) }.stream();
    let mut order: Vec<u32> = (0..n).collect();
    for last in (1..n).rev() {
        order.swap(last as usize, stream.below(last + 1) as usize);
    }
    order
}

/// The entry of a sample that has no wrong label yet.
const NONE: u8 = u8::MAX;

/// The state of the feedback shard: the latest wrong label of every training sample. It is drawn from the network's
/// predictions (Hinton 2022, ffnew.m).
///
/// Rule: readers use the table from a fixed number of chapters ago, so it does not matter which
/// peer is ahead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedbackTable {
    /// One byte a sample; 255 where none was drawn yet.
    labels: Vec<u8>,
    /// Steps done.
    step: u64,
}

impl FeedbackTable {
    /// The table of `samples` training samples before the first step.
    #[must_use]
    pub fn init(samples: usize) -> Self {
        Self { labels: vec![NONE; samples], step: 0 }
    }

    /// A table from its parts; `None` if an entry is not a valid class.
    #[must_use]
    pub fn from_parts(spec: &NetworkSpec, labels: Vec<u8>, step: u64) -> Option<Self> {
        let is_valid =
            labels.iter().all(|&label| label == NONE || usize::from(label) < spec.classes);
        is_valid.then_some(Self { labels, step })
    }

    /// The bytes, one a sample.
    #[must_use]
    pub fn labels(&self) -> &[u8] {
        &self.labels
    }

    /// Steps done.
    #[must_use]
    pub fn step(&self) -> u64 {
        self.step
    }

    /// A sample's wrong label, if one was drawn. A forged entry that equals `right` is ignored.
    pub(crate) fn wrong(&self, sample: u32, right: u8) -> Option<u8> {
        let label = self.labels.get(sample as usize).copied()?;
        (label != NONE && label != right).then_some(label)
    }

    /// One step of the feedback shard: draws each sample's wrong label from its logits (B x
    /// classes). `samples` are data set indices, `labels` the true labels.
    ///
    /// # Errors
    /// If a logit is not finite; then nothing is drawn.
    pub fn learn(
        &mut self,
        spec: &NetworkSpec,
        samples: &[u32],
        labels: &[u8],
        logits: &Array2<f32>,
    ) -> Result<(), Fault> {
        if !logits.iter().all(|x| x.is_finite()) {
            return Err(Fault::Head);
        }

        let epoch = self.step / spec.steps_per_epoch;
        let mut stream = Key { epoch, ..Key::new(spec.seed, Purpose::AdaptiveNegative) }.stream();
        for ((&sample, &label), logits) in samples.iter().zip(labels).zip(logits.outer_iter()) {
            stream.at(u64::from(sample));
            let logits = logits.iter().map(|x| x / spec.negative_temperature);
            let wrong = draw(logits, label, stream.unit());
            if let Some(entry) = self.labels.get_mut(sample as usize) {
                *entry = wrong;
            }
        }
        self.step += 1;
        Ok(())
    }
}

/// The wrong class at `at` (0 to 1) of the softmax over the wrong classes.
fn draw(logits: impl Iterator<Item = f32> + Clone, right: u8, at: f32) -> u8 {
    let wrong = logits.enumerate().filter(|(class, _)| *class != usize::from(right));
    let top = wrong.clone().fold(f32::NEG_INFINITY, |top, (_, x)| if x > top { x } else { top });
    let weight = |x: f32| libm::expf(x - top);
    let total = wrong.clone().fold(0.0, |sum, (_, x)| sum + weight(x));
    let mut left = at * total;
    let mut last = NONE;
    for (class, x) in wrong {
        last = class as u8;
        left -= weight(x);
        if left < 0.0 {
            break;
        }
    }
    last
}

/// B prepared images, followed by their negatives; `None` if those are the same images with wrong labels.
pub(crate) fn with_negative_images(
    spec: &NetworkSpec,
    step: u64,
    images: &Array2<f32>,
) -> Option<Array2<f32>> {
    match spec.layers.contrast().negative_data {
        NegativeData::WrongLabels => None,
        NegativeData::Hybrids => Some(with_hybrids(spec, step, images)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(negatives: Negatives) -> NetworkSpec {
        NetworkSpec { negatives, ..NetworkSpec::hinton(vec![20, 8], 10) }
    }

    #[test]
    fn negatives_are_wrong_and_even() {
        let samples: Vec<u32> = (0..9000).collect();
        for label in [0, 4, 9] {
            let labels = vec![label; samples.len()];
            for kind in [Negatives::Fixed, Negatives::Random] {
                let mut counts = [0; 10];
                for wrong in negative_labels(&spec(kind), 3, &samples, &labels, None) {
                    counts[usize::from(wrong)] += 1;
                }
                let right = usize::from(label);
                assert_eq!(counts[right], 0);
                let even = |k: usize| (850..1150).contains(&counts[k]);
                assert!((0..10).all(|k| k == right || even(k)), "{counts:?}");
            }
        }
        let wide = NetworkSpec { classes: 256, ..spec(Negatives::Random) };
        let wrong = negative_labels(&wide, 0, &samples, &vec![255; samples.len()], None);
        assert!(wrong.iter().all(|&label| label != 255));
    }

    #[test]
    fn negatives_belong_to_the_sample() {
        let labels = [1; 100];
        let samples: Vec<u32> = (0..100).collect();
        let fixed = spec(Negatives::Fixed);
        let random = spec(Negatives::Random);
        let whole = negative_labels(&random, 2, &samples, &labels, None);
        assert_eq!(
            negative_labels(&random, 2, &samples[40..60], &labels[40..60], None),
            whole[40..60]
        );
        assert_ne!(negative_labels(&random, 3, &samples, &labels, None), whole);
        assert_eq!(
            negative_labels(&fixed, 2, &samples, &labels, None),
            negative_labels(&fixed, 3, &samples, &labels, None)
        );
    }

    #[test]
    fn an_epoch_visits_every_sample_once() {
        for n in [0, 1, 2, 1000] {
            let mut order = epoch_order(5, 1, n);
            order.sort_unstable();
            assert_eq!(order, (0..n).collect::<Vec<u32>>());
        }
        assert_ne!(epoch_order(5, 1, 100), epoch_order(5, 2, 100));
        assert_ne!(epoch_order(5, 1, 100), epoch_order(6, 1, 100));
    }
}

#[cfg(test)]
mod feedback_tests {
    use ndarray::array;

    use super::*;
    use crate::Negatives;

    fn spec() -> NetworkSpec {
        NetworkSpec { negatives: Negatives::Adaptive, ..NetworkSpec::hinton(vec![20, 8], 4) }
    }

    #[test]
    fn wrong_classes_are_drawn_by_their_probability() {
        let logits = array![[3.0f32, 1.0, 0.0, -40.0]];
        let logits = logits.broadcast((8_000, 4)).unwrap().to_owned();
        let samples: Vec<u32> = (0..8_000).collect();
        let mut table = FeedbackTable::init(8_000);
        table.learn(&spec(), &samples, &[0; 8_000], &logits).unwrap();
        let count = |class| table.labels().iter().filter(|label| **label == class).count();
        let expected = 8_000.0 / (1.0 + (-1.0f64).exp());
        assert_eq!((count(0), count(3), count(NONE)), (0, 0, 0));
        assert!((count(1) as f64 - expected).abs() < 150.0, "{}", count(1));
    }

    #[test]
    fn a_high_temperature_draws_wrong_classes_alike() {
        let logits = array![[3.0f32, 4.0, 0.0, -4.0]].broadcast((6_000, 4)).unwrap().to_owned();
        let samples: Vec<u32> = (0..6_000).collect();
        let counts = |negative_temperature| {
            let spec = NetworkSpec { negative_temperature, ..spec() };
            let mut table = FeedbackTable::init(6_000);
            table.learn(&spec, &samples, &[0; 6_000], &logits).unwrap();
            [1, 2, 3].map(|class| table.labels().iter().filter(|label| **label == class).count())
        };
        assert!(counts(1e4).iter().all(|count| (1_850..2_150).contains(count)));
        let total: f64 = [4.0, 0.0, -4.0].map(|x: f64| (x / 4.0).exp()).iter().sum();
        for (count, x) in counts(4.0).into_iter().zip([4.0f64, 0.0, -4.0]) {
            assert!((count as f64 - 6_000.0 * (x / 4.0).exp() / total).abs() < 150.0, "{count}");
        }
    }

    #[test]
    fn a_draw_belongs_to_sample_and_epoch() {
        let logits = Array2::zeros((4, 4));
        let draw = |samples: &[u32], steps: u64| {
            let mut table = FeedbackTable { labels: vec![NONE; 50], step: steps };
            table.learn(&spec(), samples, &[1; 4], &logits).unwrap();
            table.labels
        };
        let one = draw(&[7, 8, 9, 10], 0);
        let other = draw(&[10, 30, 31, 32], 0);
        assert_eq!(one[10], other[10]);
        let entries = |step| draw(&[7, 8, 9, 10], step)[7..11].to_vec();
        assert!((1..9).any(|epoch| entries(epoch) != entries(0)));
        assert!(
            one.iter().enumerate().all(|(at, &label)| (label == NONE) != (7..11).contains(&at))
        );
    }

    #[test]
    fn true_and_invalid_labels_are_not_returned() {
        let table = FeedbackTable::from_parts(&spec(), vec![2, NONE, 0], 5).unwrap();
        let given = [table.wrong(0, 1), table.wrong(0, 2), table.wrong(1, 0), table.wrong(9, 0)];
        assert_eq!(given, [Some(2), None, None, None]);
        assert!(FeedbackTable::from_parts(&spec(), vec![4], 5).is_none());
    }

    #[test]
    fn logits_that_are_not_finite_still_give_a_wrong_class() {
        for bad in [f32::NAN, f32::INFINITY, f32::NEG_INFINITY] {
            let wrong = draw([bad; 4].into_iter(), 3, 0.5);
            assert!(wrong < 3, "{bad}: {wrong}");
            let mut table = FeedbackTable::init(2);
            let refused = table.learn(&spec(), &[0, 1], &[0, 1], &array![[0.0; 4], [bad; 4]]);
            assert_eq!((refused, table), (Err(Fault::Head), FeedbackTable::init(2)));
        }
    }
}
