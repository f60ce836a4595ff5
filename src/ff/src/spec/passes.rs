//! What a variant of Forward-Forward means for a network's passes, and which other settings it rules out.

use std::ops::Range;

use super::{LabelEmbedding, Negatives, NetworkSpec, Objective};
use crate::limits::SpecError;

impl NetworkSpec {
    /// Whether labels are written into the input, so that goodness can classify.
    #[must_use]
    pub fn embeds_labels(&self) -> bool {
        self.objective == Objective::Goodness && !self.layers.contrast().is_unsupervised()
    }

    /// The passes of a mini-batch. With hybrids there is no neutral one, and the heads read the positive one.
    #[must_use]
    pub fn passes(&self) -> usize {
        if self.layers.contrast().is_unsupervised() { 2 } else { self.objective.passes() }
    }

    /// The rows of a step's outputs that the head of the goodness objective reads.
    pub(crate) fn head_rows(&self, batch: usize) -> Range<usize> {
        if self.embeds_labels() { 2 * batch..3 * batch } else { 0..batch }
    }

    /// Refuses a variant that does not suit the other settings.
    pub(crate) fn check_variant(&self) -> Result<(), SpecError> {
        const NO_LABELS: &str = "with hybrids, the layers see no label; leave it out";
        const IMAGES: &str = "hybrids are made of images; leave it out";
        let contrast = self.layers.contrast();
        contrast.check(self.objective)?;

        let [height, width] = contrast.image_size;
        if !contrast.is_unsupervised() {
            SpecError::check_all(&[("negative_data", IMAGES, height > 0 || width > 0)])?;
        } else {
            let is_image = height > 1
                && width > 1
                && self.layers.map(0).values().is_multiple_of(height.saturating_mul(width));
            SpecError::check_all(&[
                ("negative_data", IMAGES, !is_image),
                ("batch_size", "a hybrid is made of two images; choose more", self.batch_size < 2),
                ("negatives", NO_LABELS, self.negatives != Negatives::None),
                ("label_embedding", NO_LABELS, self.label_embedding != LabelEmbedding::None),
                ("label_strength", NO_LABELS, self.label_strength != 0.0),
            ])?;
        }

        if !contrast.goodness_head {
            return Ok(());
        }
        let are_plain = self.layers.is_convolutional() && !self.layers.has_stages();
        let is_narrow =
            self.shards().into_iter().any(|shard| self.output(shard).channels < self.classes);
        SpecError::check_all(&[
            ("goodness_head", "it is for classes; leave it out", !self.target().is_class()),
            ("goodness_head", "it needs convolutions, as --recipe images has them", !are_plain),
            ("head", "a goodness head has no hidden layer; leave it out", !self.head.is_linear()),
            (
                "goodness_head",
                "each shard needs a channel for each class; choose wider --layers",
                is_narrow,
            ),
        ])
    }
}
