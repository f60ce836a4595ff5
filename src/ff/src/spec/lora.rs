//! What LoRA changes in a spec: when adapters learn, the last fit of the joint head, and the settings that it rules out.
//!
//! The last fit consists of steps, because a ridge regression afterwards would need every photo's features on one
//! machine. The heads do not start from the quick model, which reads another network and other blocks, and has seen the
//! validation set.

use std::ops::Range;

use super::{Encoding, NetworkSpec, Precision};
use crate::backbone::Fidelity;
use crate::limits::SpecError;
use crate::map::Map;
use crate::ops::Op;
use crate::optimizer::{Optimizer, Rule};

/// The last fit takes an epoch, but at most one of this many parts of a run.
const MIN_PARTS: u64 = 4;

impl NetworkSpec {
    /// The update rule of the operations below a head; `None` while they are frozen. Adapters wait for half of the
    /// warm-up, because the gradient of an untrained head would distort good features (Kumar et al. 2022).
    pub(crate) fn layer_rule(&self, layer: usize, step: u64, batch: usize) -> Option<Rule> {
        if !self.layers.has_adapters() {
            return Some(self.rule(layer, step, batch));
        }
        let steps = self.adapter_steps();
        let learns = steps.contains(&step) && self.ops(layer).iter().any(Op::has_adapter);
        learns.then(|| self.rule_since(steps.start, layer, step, batch))
    }

    /// Whether the optimiser keeps nothing between steps, so that changes and checkpoints have only weights.
    pub(crate) fn is_stateless(&self) -> bool {
        self.layers.has_adapters() && self.optimizer == Optimizer::Muon
    }

    /// The factor on the mean of a chapter's changes: the outer learning rate.
    /// It makes up for the few consecutive steps of each branch.
    pub(crate) fn outer_step(&self) -> f32 {
        match self.branches {
            _ if !self.is_stateless() => 1.0,
            ..4 => 1.0,
            4..8 => 1.5,
            8.. => 2.0,
        }
    }

    /// The steps in which LoRA adapters learn. Before and after them, only heads do.
    #[doc(hidden)]
    #[must_use]
    pub fn adapter_steps(&self) -> Range<u64> {
        let end = self.last_fit().start;
        (f64::from(self.warmup) * end as f64 / 2.0) as u64..end
    }

    /// The steps in which only the joint head of a network with adapters learns, on photos that are not augmented.
    #[doc(hidden)]
    #[must_use]
    pub fn last_fit(&self) -> Range<u64> {
        let end = self.learning_steps();
        let steps = if self.layers.tuning().has_joint_head {
            self.steps_per_epoch.min(end / MIN_PARTS)
        } else {
            0
        };
        end - steps..end
    }

    pub(crate) fn fidelity(&self) -> Fidelity {
        if self.layers.products() == Precision::I8 { Fidelity::Fast } else { Fidelity::Precise }
    }

    pub(super) fn check_adapters(&self) -> Result<(), SpecError> {
        let Some(pretrained) = self.layers.pretrained().filter(|network| network.uses_lora())
        else {
            return Ok(());
        };
        let Map { height, width, .. } = self.layers.map(0);
        let is_readable = height == width && pretrained.sides().contains(&height);
        let wrong = [
            (
                "layers",
                "a transformer reads squares of whole patches, 32 to 448 pixels a side",
                !is_readable,
            ),
            (
                "wire",
                "a transformer's outputs are signed; choose f32",
                self.encoding != Encoding::F32,
            ),
            (
                "products",
                "a transformer's weights are rounded; choose i8",
                self.layers.products() != Precision::I8,
            ),
            (
                "optimizer",
                "adapters learn with muon or adam; leave it out",
                self.optimizer == Optimizer::Sgd,
            ),
            ("head", "a transformer has linear heads; leave it out", !self.head.is_linear()),
            ("dropout", "a transformer has none; leave it out", self.dropout != 0.0),
        ];
        SpecError::check_all(&wrong)
    }
}
