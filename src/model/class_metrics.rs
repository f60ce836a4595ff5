//! The metrics of a classifier on any subset of its test samples.
//!
//! Rule: they are defined as in scikit-learn. A class without samples in the subset does not count.

use ndarray::Array2;

use crate::data::Label;

/// A classifier's answers for the test samples.
pub(super) struct ClassAnswers {
    labels: Vec<Label>,
    answers: Vec<Label>,
    /// The probability of each sample's true class.
    of_truth: Vec<f32>,
    /// For each class, its probability for each of the first samples, in rising order.
    ranked: Vec<Vec<(f32, u32)>>,
    ranked_samples: usize,
}

/// How often a class is the truth, the answer, and both.
#[derive(Clone, Copy, Default)]
struct Counts {
    tested: u32,
    answered: u32,
    found: u32,
}

fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (sum, count) = values.fold((0.0, 0), |(sum, count), value| (sum + value, count + 1));
    (count > 0).then(|| sum / f64::from(count))
}

impl ClassAnswers {
    /// Only the first `ranked_samples` count for the AUC, which needs all their probabilities at once.
    pub(super) fn new(labels: Vec<Label>, classes: usize, ranked_samples: usize) -> Self {
        Self {
            answers: labels.clone(),
            of_truth: vec![0.0; labels.len()],
            ranked: vec![Vec::new(); classes],
            labels,
            ranked_samples,
        }
    }

    pub(super) fn add(&mut self, samples: &[u32], probabilities: &Array2<f32>) {
        for (&sample, row) in samples.iter().zip(probabilities.rows()) {
            let at = sample as usize;
            self.of_truth[at] = row[usize::from(self.labels[at])];
            if at < self.ranked_samples {
                for (ranked, probability) in self.ranked.iter_mut().zip(row) {
                    ranked.push((*probability, sample));
                }
            }
        }
    }

    /// Takes the wrong answers, each with its sample, once all probabilities are added.
    pub(super) fn finish(&mut self, mistakes: impl Iterator<Item = (u32, Label)>) {
        for (sample, answer) in mistakes {
            self.answers[sample as usize] = answer;
        }
        for ranked in &mut self.ranked {
            ranked.sort_unstable_by(|(one, _), (other, _)| one.total_cmp(other));
        }
    }

    fn counts(&self, samples: &[usize]) -> Vec<Counts> {
        let mut counts = vec![Counts::default(); self.ranked.len()];
        for &sample in samples {
            let (label, answer) = (self.labels[sample], self.answers[sample]);
            counts[usize::from(label)].tested += 1;
            counts[usize::from(label)].found += u32::from(label == answer);
            counts[usize::from(answer)].answered += 1;
        }
        counts
    }

    pub(super) fn accuracy(&self, samples: &[usize]) -> Option<f64> {
        mean(samples.iter().map(|&at| f64::from(self.labels[at] == self.answers[at])))
    }

    pub(super) fn balanced_accuracy(&self, samples: &[usize]) -> Option<f64> {
        let tested = self.counts(samples).into_iter().filter(|class| class.tested > 0);
        mean(tested.map(|class| f64::from(class.found) / f64::from(class.tested)))
    }

    pub(super) fn macro_f1(&self, samples: &[usize]) -> Option<f64> {
        let named = self.counts(samples).into_iter().filter(|it| it.tested + it.answered > 0);
        mean(named.map(|it| 2.0 * f64::from(it.found) / f64::from(it.tested + it.answered)))
    }

    pub(super) fn log_loss(&self, samples: &[usize]) -> Option<f64> {
        mean(samples.iter().map(|&at| -f64::from(self.of_truth[at].max(f32::EPSILON)).ln()))
    }

    pub(super) fn auc(&self, samples: &[usize]) -> Option<f64> {
        let mut is_in = vec![false; self.labels.len()];
        for &sample in samples {
            is_in[sample] = true;
        }
        mean((0..self.ranked.len()).filter_map(|class| self.auc_of(class, &is_in)))
    }

    /// The chance that a sample of the class ranks above another. A tie counts half.
    fn auc_of(&self, class: usize, is_in: &[bool]) -> Option<f64> {
        let (mut own, mut others, mut wins) = (0.0, 0.0, 0.0);
        for tied in self.ranked[class].chunk_by(|(one, _), (other, _)| one == other) {
            let (mut tied_own, mut tied_others) = (0.0, 0.0);
            for &(_, sample) in tied {
                if !is_in[sample as usize] {
                    continue;
                }
                if usize::from(self.labels[sample as usize]) == class {
                    tied_own += 1.0;
                } else {
                    tied_others += 1.0;
                }
            }
            wins += tied_own * (others + tied_others / 2.0);
            own += tied_own;
            others += tied_others;
        }
        (own * others > 0.0).then(|| wins / (own * others))
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn the_metrics_have_their_definitions() {
        let of_second = [0.1, 0.4, 0.4, 0.8, 0.6];
        let mut found = ClassAnswers::new(vec![0, 0, 1, 1, 0], 3, 5);
        for (sample, share) in (0..).zip(of_second) {
            found.add(&[sample], &array![[1.0 - share, share, 0.0]]);
        }
        found.finish([(2, 0), (4, 1)].into_iter());

        let all = [0, 1, 2, 3, 4];
        let likelihood: f64 = 0.9 * 0.6 * 0.4 * 0.8 * 0.4;
        for (value, expected) in [
            (found.accuracy(&all), 0.6),
            (found.balanced_accuracy(&all), 7.0 / 12.0),
            (found.macro_f1(&all), 7.0 / 12.0),
            (found.log_loss(&all), -likelihood.ln() / 5.0),
            (found.auc(&all), 4.5 / 6.0),
            (found.auc(&[0, 3]), 1.0),
        ] {
            assert!((value.unwrap() - expected).abs() < 1e-6, "{value:?} {expected}");
        }
        assert_eq!(found.auc(&[0, 1]), None);
    }
}
