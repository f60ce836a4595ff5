//! The number of a class, and how labels and splits are recognised in tables and in lists of files.

pub(crate) mod collector;
pub(crate) mod columns;
pub(crate) mod doubts;
pub(crate) mod joined;
pub(crate) mod names;
pub(crate) mod splits;
pub(crate) mod targets;
pub(crate) mod vocabulary;

/// The number of a class, from 0.
pub type Label = u16;

/// The classes of a data set and of a model, at most.
pub const MAX_CLASSES: usize = 10_000;

/// With up to this many classes, a stored label is one byte. With more it is two, in little-endian order.
pub const BYTE_CLASSES: usize = 1 << u8::BITS;

/// The bytes of a stored label.
pub fn width(classes: usize) -> usize {
    if classes <= BYTE_CLASSES { 1 } else { size_of::<Label>() }
}

/// Labels as they are stored.
pub fn to_bytes(labels: &[Label], classes: usize) -> Vec<u8> {
    labels.iter().flat_map(|label| label.to_le_bytes().into_iter().take(width(classes))).collect()
}

/// The inverse of [`to_bytes`].
pub fn from_bytes(bytes: &[u8], classes: usize) -> Vec<Label> {
    if classes <= BYTE_CLASSES {
        return widened(bytes);
    }
    let (pairs, _) = bytes.as_chunks();
    pairs.iter().copied().map(Label::from_le_bytes).collect()
}

pub(crate) fn widened(labels: &[u8]) -> Vec<Label> {
    labels.iter().copied().map(Label::from).collect()
}

/// The labels as single bytes; empty if there are too many classes for that.
pub fn narrowed(labels: &[Label], classes: usize) -> Vec<u8> {
    if classes <= BYTE_CLASSES { to_bytes(labels, classes) } else { Vec::new() }
}

/// How often each label occurs, up to the largest.
pub fn class_sizes(labels: impl IntoIterator<Item = Label>) -> Vec<usize> {
    let mut sizes = Vec::new();
    for label in labels.into_iter().map(usize::from) {
        if label >= sizes.len() {
            sizes.resize(label + 1, 0);
        }
        sizes[label] += 1;
    }
    sizes
}
