//! The last steps of a run may answer held-out samples instead of learning.
//!
//! The top shard keeps the answers among its statistics. So they are audited and recovered as weights are, and a
//! peer that has only the checkpoints knows how good the model is.

use std::ops::Range;

use ndarray::{Array2, Axis, Slice};

use super::{NetworkSpec, Shard};
use crate::numerics::matrix::matrix;
use crate::target::{Truth, Validation};

impl NetworkSpec {
    /// The steps before the validation.
    #[must_use]
    pub fn learning_steps(&self) -> u64 {
        self.steps.saturating_sub(self.layers.validation_steps().into())
    }

    /// The statistics that hold the answers. Each step has a 1, its logits, and the right outputs unless the target is a
    /// class. The mean over a chapter's branches divides all alike.
    pub(super) fn validation_range(&self, shard: Shard) -> Range<usize> {
        let start = 2 * self.variances(shard).count();
        let steps = if shard == self.top_shard() { self.layers.validation_steps() } else { 0 };
        start..start + usize::from(steps) * self.validation_step_len()
    }

    fn validation_step_len(&self) -> usize {
        let parts = if self.target().is_class() { 1 } else { 2 };
        1 + parts * self.batch_size * self.classes
    }

    pub(crate) fn record_validation(
        &self,
        shard: Shard,
        step: u64,
        logits: &Array2<f32>,
        truth: Truth<'_>,
        statistics: &mut [f32],
    ) {
        let mut by_step =
            statistics[self.validation_range(shard)].chunks_exact_mut(self.validation_step_len());
        if let Some([weight, to @ ..]) = by_step.nth((step - self.learning_steps()) as usize) {
            *weight = 1.0;
            for (to, value) in to.iter_mut().zip(logits.iter().chain(&truth.outputs)) {
                *to = *value;
            }
        }
    }

    /// The logits of the held-out samples, from the top shard's statistics. `None` unless all are there.
    #[doc(hidden)]
    #[must_use]
    pub fn validation_logits(&self, statistics: &[f32]) -> Option<Array2<f32>> {
        self.validation_part(statistics, 0)
    }

    /// The first `samples` held-out answers for labels or a number, with their right outputs, from the top shard's statistics.
    #[doc(hidden)]
    #[must_use]
    pub fn validation(&self, statistics: &[f32], samples: usize) -> Option<Validation> {
        let part = |part: usize| {
            let mut all =
                self.validation_part(statistics, part).filter(|all| all.nrows() >= samples)?;
            // The last step is filled up with repeated samples.
            all.slice_axis_inplace(Axis(0), Slice::from(..samples));
            Some(all)
        };
        Some(Validation::new(self, &part(0)?, part(1)?))
    }

    fn validation_part(&self, statistics: &[f32], part: usize) -> Option<Array2<f32>> {
        let len = self.batch_size * self.classes;
        let by_step = statistics
            .get(self.validation_range(self.top_shard()))?
            .chunks_exact(self.validation_step_len());
        let logits: Vec<f32> = by_step
            .flat_map(|step| step[1 + part * len..].iter().take(len).map(|logit| logit / step[0]))
            .collect();
        let is_complete = !logits.is_empty() && logits.iter().all(|logit| logit.is_finite());
        is_complete.then(|| matrix(&logits, self.classes).to_owned())
    }
}
