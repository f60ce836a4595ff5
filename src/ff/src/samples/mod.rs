//! Labels, and the order of samples, their augmentation and their wrong labels.
//!
//! Rule: these depend on the spec, the epoch and the sample's index, never on its mini-batch or the
//! peer that trains it. Only a hybrid depends on its step.

pub(crate) mod augment;
mod batch;
pub(crate) mod hybrids;
mod negatives;
pub(crate) mod photo;
pub(crate) mod whitening;

pub use augment::augment;
pub use batch::{Batch, LayerInput};
pub(crate) use negatives::with_negative_images;
pub use negatives::{FeedbackTable, epoch_order, negative_labels};
pub use whitening::whitening_filters;

/// The number of a class, from 0.
pub type Label = u16;

pub(crate) fn widened(labels: &[u8]) -> Vec<Label> {
    labels.iter().copied().map(Label::from).collect()
}
