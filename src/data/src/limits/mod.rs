//! The limits of a data set.

pub mod memory;
pub(crate) mod threads;

use std::io;

use crate::text::thousands;

/// Samples of a set, and so rows of a table.
pub(crate) const MAX_SET_SAMPLES: usize = 20_000_000;

/// Bytes of a set's samples. The hashes of their pieces fit a manifest.
const MAX_SET_BYTES: u64 = 200 << 30;

/// Image files of a split.
pub(crate) const MAX_IMAGES: usize = 2_000_000;

/// Samples of a split of arrays, which is read into memory.
pub(crate) const MAX_SAMPLES: usize = 1_000_000;

/// Values of a sample, over all channels: the widest input of a network.
pub(crate) const MAX_PIXELS: usize = 1 << 16;

/// Bytes of a split of arrays. Two fit a machine with 16 GB.
pub(crate) const MAX_BYTES: usize = 6 << 30;

/// Pixels of an image before resizing: enough for 64 megapixels.
pub(crate) const MAX_AREA: usize = 1 << 26;

/// Pixels of a JPEG that is decoded at an eighth of its size: enough for the 200 megapixels of phones.
pub(crate) const MAX_JPEG_AREA: usize = 1 << 28;

/// Bytes of an image file.
pub const MAX_FILE: u64 = 64 << 20;

/// Folders of a set of images.
pub(crate) const MAX_FOLDERS: usize = 100_000;

/// Bytes that any file may unpack to.
const BASE_ALLOWANCE: u64 = 64 << 20;

/// The compression ratio beyond [`BASE_ALLOWANCE`]. Plain drawings reach about 100.
const MAX_RATIO: u64 = 256;

pub(crate) fn max_unpacked(length: u64) -> u64 {
    length.saturating_mul(MAX_RATIO).saturating_add(BASE_ALLOWANCE)
}

/// Names the limit of [`max_unpacked`] for a file of this length.
pub(crate) fn unpacks_too_far(length: u64) -> io::Error {
    exceeded(format!(
        "it unpacks to more than {} bytes, where the limit is {} MiB plus {MAX_RATIO} times its \
         packed size; store it without compression",
        max_unpacked(length),
        BASE_ALLOWANCE >> 20
    ))
}

pub(crate) fn too_many_entries(most: usize) -> io::Error {
    exceeded(format!(
        "it has more than {} files and folders, the limit of such an archive; pack a part of the set",
        thousands(most as u64)
    ))
}

/// An error whose text names a limit and the way out, and so needs no further advice.
pub(crate) fn exceeded(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, text)
}

/// Whether an error comes from [`exceeded`] or from [`memory`].
pub(crate) fn is_exceeded(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, OutOfMemory};
    error.get_ref().is_some() && matches!(error.kind(), FileTooLarge | OutOfMemory)
}

/// Checks a split of arrays with `count` samples of `width` bytes. `noun` names samples, and `way` is advice.
pub(crate) fn check_split(count: usize, width: usize, noun: &str, way: &str) -> io::Result<()> {
    let samples = thousands(count as u64);
    let bytes = (count as u64).saturating_mul(width as u64);
    let reason = if count > MAX_SAMPLES {
        format!("{samples} {noun} in a split, where the limit is {}", thousands(MAX_SAMPLES as u64))
    } else if bytes > MAX_BYTES as u64 {
        let size = in_units(bytes);
        let most = MAX_BYTES >> 30;
        format!("{samples} {noun} in a split take {size}, where the limit is {most} GiB")
    } else {
        return Ok(());
    };
    Err(exceeded(format!("{reason}; {way}")))
}

/// The bytes of a set of `count` samples, unless that exceeds a limit.
pub(crate) fn set_bytes(count: usize, width: usize) -> io::Result<u64> {
    let samples = thousands(count as u64);
    let bytes = (count as u64).saturating_mul(width as u64);
    let reason = if count > MAX_SET_SAMPLES {
        format!("{samples} samples, where the limit is {}", thousands(MAX_SET_SAMPLES as u64))
    } else if bytes > MAX_SET_BYTES {
        format!(
            "{samples} samples take {}, where the limit is {} GiB",
            in_units(bytes),
            MAX_SET_BYTES >> 30
        )
    } else {
        return Ok(bytes);
    };
    Err(exceeded(format!("{reason}; use fewer or smaller ones")))
}

/// Rounded up, so that a size above a limit never reads as the limit.
pub(crate) fn in_units(bytes: u64) -> String {
    match bytes {
        ..0x4000_0000 => format!("{} MiB", bytes.div_ceil(1 << 20)),
        _ => format!("{:.1} GiB", (bytes as f64 / f64::from(1 << 30) * 10.0).ceil() / 10.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_may_reach_each_limit_but_not_pass_it() {
        let check = |count, width| {
            check_split(count, width, "rows", "cut").map_err(|error| error.to_string())
        };
        assert_eq!([check(MAX_SAMPLES, 784), check(98_304, MAX_PIXELS)], [Ok(()), Ok(())]);
        let many = "1,000,001 rows in a split, where the limit is 1,000,000; cut";
        assert_eq!(check(MAX_SAMPLES + 1, 1).unwrap_err(), many);
        let large = "98,305 rows in a split take 6.1 GiB, where the limit is 6 GiB; cut";
        assert_eq!(check(98_305, MAX_PIXELS).unwrap_err(), large);
    }
}
