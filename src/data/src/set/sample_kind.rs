//! What the samples of a set are.

/// What the samples of a set are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SampleKind {
    /// Small images, which a network reads as they are.
    Pixels,
    /// Rows of a table, with a byte for each input.
    Table,
    /// What a frozen backbone has computed from photos.
    Features,
    /// Photos for fine-tuning, which are resized as pretrained networks expect it and stay on disk.
    Photos,
}
