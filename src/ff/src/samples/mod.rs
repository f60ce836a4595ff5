//! The order of samples, their augmentation and their wrong labels.
//!
//! Rule: these depend on the spec, the epoch and the sample's index, never on its mini-batch or the
//! peer that trains it.

pub(crate) mod augment;
mod batch;
mod label;
mod negatives;
pub(crate) mod photo;
pub(crate) mod whitening;

pub use augment::augment;
pub use batch::{Batch, LayerInput};
pub use label::Label;
pub(crate) use label::widened;
pub use negatives::FeedbackTable;
pub use negatives::{epoch_order, negative_labels};
pub use whitening::whitening_filters;
