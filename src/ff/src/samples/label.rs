//! The class of a sample.

/// The number of a class, from 0.
pub type Label = u16;

pub(crate) fn widened(labels: &[u8]) -> Vec<Label> {
    labels.iter().copied().map(Label::from).collect()
}
