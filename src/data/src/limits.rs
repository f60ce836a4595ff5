//! The limits that bound the memory of a data set.

/// Samples of a split.
pub(crate) const MAX_SAMPLES: usize = 1_000_000;

/// Values of a sample, over all channels: the widest input of a network.
pub(crate) const MAX_PIXELS: usize = 1 << 16;

/// Bytes of a split. Two fit a machine with 16 GB.
pub(crate) const MAX_BYTES: usize = 6 << 30;

/// Pixels of an image before resizing: enough for 64 megapixels.
pub(crate) const MAX_AREA: usize = 1 << 26;

/// Bytes of an image file.
pub const MAX_FILE: u64 = 64 << 20;

/// Folders of a set of images.
pub(crate) const MAX_FOLDERS: usize = 100_000;

/// A label is one byte.
pub(crate) const MAX_CLASSES: usize = 256;

/// Bytes that any file may unpack to.
const BASE_ALLOWANCE: u64 = 64 << 20;

/// The compression ratio beyond [`BASE_ALLOWANCE`]. Plain drawings reach about 100.
const MAX_RATIO: u64 = 256;

pub(crate) fn max_unpacked(length: u64) -> u64 {
    length.saturating_mul(MAX_RATIO).saturating_add(BASE_ALLOWANCE)
}
