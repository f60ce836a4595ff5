//! Logit adjustment (Menon et al. 2021): training is told how common each class is, so the weights do not learn that.
//!
//! Rule: only training uses the priors. Inference and exports are those of any other model.

use ndarray::Array2;

use super::NetworkSpec;
use crate::samples::Label;

/// Label smoothing shrinks the logits, so the whole prior would overshoot.
const STRENGTH: f32 = 0.7;

impl NetworkSpec {
    /// Turns logit adjustment on, for a training set with these labels.
    pub fn adjust_logits_for(&mut self, labels: &[Label]) {
        let mut sizes = vec![0; self.classes];
        for label in labels {
            if let Some(size) = sizes.get_mut(usize::from(*label)) {
                *size += 1;
            }
        }
        self.layers.class_sizes = sizes;
    }

    /// Whether training adjusts the logits for the sizes of the classes.
    #[must_use]
    pub fn adjusts_logits(&self) -> bool {
        !self.layers.class_sizes.is_empty()
    }

    /// For each class, its size divided by that of the largest. It is 1 without adjustment, and for a class without samples,
    /// which must not be favoured.
    fn relative_sizes(&self) -> Vec<f32> {
        let sizes = &self.layers.class_sizes;
        let largest = sizes.iter().copied().max().unwrap_or(1) as f32;
        let relative = (0..self.classes).map(|class| match sizes.get(class) {
            Some(&size) if size > 0 => size as f32 / largest,
            _ => 1.0,
        });
        relative.collect()
    }

    /// What a head adds to its logits in training: samples x classes.
    pub(crate) fn prior_logits(&self, samples: usize) -> Array2<f32> {
        let logits: Vec<f32> =
            self.relative_sizes().into_iter().map(|size| STRENGTH * libm::logf(size)).collect();
        Array2::from_shape_fn((samples, self.classes), |(_, class)| logits[class])
    }

    /// What a regression adds to its one-hot targets, so that all classes have the same mean target.
    pub(crate) fn target_offsets(&self) -> Vec<f32> {
        let sizes = self.relative_sizes();
        let present = sizes.iter().zip(&self.layers.class_sizes).filter(|(_, size)| **size > 0);
        let total = present.map(|(size, _)| size).sum::<f32>().max(1.0);
        sizes.iter().map(|size| (1.0 - size) / total).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rare_classes_are_lifted_and_absent_ones_are_not() {
        let mut spec = NetworkSpec::hinton(vec![4, 4], 3);
        assert_eq!(spec.prior_logits(2), Array2::<f32>::zeros((2, 3)));
        assert_eq!(spec.target_offsets(), [0.0; 3]);
        spec.adjust_logits_for(&[0, 0, 0, 0, 1]);
        assert_eq!(spec.target_offsets(), [0.0, 0.6, 0.0]);
        assert_eq!(spec.prior_logits(1).mapv(f32::round), ndarray::array![[0.0, -1.0, 0.0]]);
    }
}
