//! The bounds of sets that are read from files, and the order of their pixels.
//!
//! Rule: no file can demand more memory than these bounds.

/// The most samples of a half.
pub(crate) const MAX_SAMPLES: usize = 1_000_000;

/// The most pixels of an image, planes together: the widest input that a network may have.
pub(crate) const MAX_PIXELS: usize = 1 << 16;

/// The most pixels of a half: two of them fit a machine with 16 GB.
pub(crate) const MAX_BYTES: usize = 6 << 30;

/// The most pixels of an image that is made smaller, planes aside: those of a camera with 64 megapixels.
pub(crate) const MAX_AREA: usize = 1 << 26;

/// The most bytes of an image file.
pub const MOST_FILE: u64 = 64 << 20;

/// Folders of a set of images.
pub(crate) const MAX_FOLDERS: usize = 100_000;

/// The most classes: as many as a label's byte can tell apart.
pub(crate) const MAX_CLASSES: usize = 256;

/// Unpacked size that any file may have, bytes.
const BASE_ALLOWANCE: u64 = 64 << 20;

/// How many times its own bytes a file may unpack to, beyond [`BASE_ALLOWANCE`]. Plain drawings come to
/// about 100; only a file that was made to fill memory goes beyond.
const MAX_RATIO: u64 = 256;

/// The most bytes that a packed file of `length` bytes may unpack to.
pub(crate) fn max_unpacked(length: u64) -> u64 {
    length.saturating_mul(MAX_RATIO).saturating_add(BASE_ALLOWANCE)
}
