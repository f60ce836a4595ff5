//! One class for each sample: the softmax and its cross-entropy.

use ndarray::Array2;

use crate::numerics::matrix::flat_mut;
use crate::numerics::reductions::{argmax, sum};
use crate::onnx::{Attribute, OnnxGraph, OnnxValue};
use crate::samples::Label;

pub(crate) struct Outcome {
    /// The mean loss of a sample.
    pub(crate) loss: f32,
    /// The mean loss against the smoothed labels, which is what a step minimises.
    pub(crate) smoothed_loss: f32,
    /// Samples whose largest logit was the label's; 0 unless the target is a class.
    pub(crate) correct: u32,
}

/// Turns logits (B x classes) into gradients of the log-likelihood: smoothed one-hot label
/// minus softmax.
///
/// With smoothing S, the target is 1 - S for the label, plus S / classes for each class.
pub(super) fn gradients(logits: &mut Array2<f32>, labels: &[Label], smoothing: f32) -> Outcome {
    let classes = logits.ncols();
    let share = smoothing / classes as f32;
    let mut loss = 0.0f64;
    let mut of_smoothing = 0.0f64;
    let mut correct = 0;
    for (row, &label) in flat_mut(logits).chunks_exact_mut(classes).zip(labels) {
        let label = usize::from(label);
        let best = argmax(row);
        correct += u32::from(best == label);
        let top = row[best];
        let own = row[label];
        if smoothing > 0.0 {
            of_smoothing += f64::from(smoothing * own - share * sum(row));
        }
        let mut total = 0.0;
        for x in row.iter_mut() {
            *x = libm::expf(*x - top);
            total += *x;
        }
        loss += f64::from(libm::logf(total) - (own - top));
        for x in row.iter_mut() {
            *x = -(*x / total);
        }
        if smoothing > 0.0 {
            row.iter_mut().for_each(|x| *x += share);
        }
        row[label] += 1.0 - smoothing;
    }
    let [loss, smoothed_loss] =
        [loss, loss + of_smoothing].map(|all| (all / labels.len() as f64) as f32);
    Outcome { loss, smoothed_loss, correct }
}

pub(super) fn probabilities(mut logits: Array2<f32>) -> Array2<f32> {
    for mut row in logits.rows_mut() {
        let most = row.iter().copied().fold(f32::NEG_INFINITY, f32::max);
        let power = |x: &f32| libm::exp(f64::from(x - most));
        let sum: f64 = row.iter().map(power).sum();
        row.mapv_inplace(|x| (power(&x) / sum) as f32);
    }
    logits
}

pub(super) fn write_probabilities(graph: &mut impl OnnxGraph, logits: &OnnxValue) -> OnnxValue {
    graph.op_with("Softmax", &[logits], [("axis", Attribute::Int(1))])
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn gradients_are_the_gradient_of_the_log_likelihood() {
        let logits = array![[0.3f32, -1.2, 2.0], [40.0, 0.0, -900.0]];
        let labels = [1, 0];
        let loss =
            |logits: &Array2<f32>| f64::from(gradients(&mut logits.clone(), &labels, 0.0).loss);
        let mut exact = logits.clone();
        let outcome = gradients(&mut exact, &labels, 0.0);
        assert_eq!(outcome.correct, 1);
        for k in 0..3 {
            let mut more = logits.clone();
            let mut less = logits.clone();
            more[[0, k]] += 1e-2;
            less[[0, k]] -= 1e-2;
            let slope = (loss(&more) - loss(&less)) / 2e-2;
            let expected = -f64::from(exact[[0, k]]) / 2.0;
            assert!((slope - expected).abs() < 1e-4, "{slope} {expected}");
        }
        assert!(exact.iter().all(|x| x.is_finite()));
        let mut smooth = logits.clone();
        gradients(&mut smooth, &labels, 0.3);
        let label = |row: usize, k: usize| f32::from(u8::from(usize::from(labels[row]) == k));
        for ((row, k), x) in smooth.indexed_iter() {
            let expected = exact[[row, k]] + 0.1 - 0.3 * label(row, k);
            assert!((x - expected).abs() < 1e-6, "{x} {expected}");
        }
    }
}
