//! The Exif orientation of a photo.

use image::{DynamicImage, GrayImage, RgbImage, metadata::Orientation};

use super::raster::{ImageFlaw, Raster, damaged};
use crate::shape::Dims;

/// The tag of the orientation.
const ORIENTATION: u16 = 0x0112;

/// The transformation that an Exif block asks for, if any.
///
/// `Orientation::from_exif_chunk` would miss values stored as BYTE or LONG, and change the ids of such sets.
pub(super) fn orientation(block: &[u8]) -> Option<Orientation> {
    let directory = number(block, 4, 4)?;
    let mut entries = (0..number(block, directory, 2)?).map(|index| directory + 2 + 12 * index);
    let entry = entries.find(|entry| number(block, *entry, 2) == Some(ORIENTATION.into()))?;
    let length = match (number(block, entry + 2, 2)?, number(block, entry + 4, 4)?) {
        (1, 1) => 1,
        (3, 1) => 2,
        (4, 1) => 4,
        _ => return None,
    };
    let value = u8::try_from(number(block, entry + 8, length)?).ok()?;
    Orientation::from_exif(value).filter(|orientation| *orientation != Orientation::NoTransforms)
}

/// The number of `length` bytes at `at`, in the byte order of the block.
fn number(block: &[u8], at: usize, length: usize) -> Option<usize> {
    let bytes = block.get(at..)?.get(..length)?.iter();
    let append = |number: usize, byte: &u8| number << 8 | usize::from(*byte);
    match block.get(..4)? {
        b"MM\0*" => Some(bytes.fold(0, append)),
        b"II*\0" => Some(bytes.rfold(0, append)),
        _ => None,
    }
}

/// Rotates or mirrors each plane in place, and returns the new dimensions.
pub(super) fn apply(orientation: Orientation, dims: Dims, pixels: &mut [u8]) -> Dims {
    let mut upright = dims;
    for plane in pixels.chunks_exact_mut(dims.height * dims.columns) {
        let mut image = GrayImage::new(dims.columns as u32, dims.height as u32);
        image.copy_from_slice(plane);
        let mut image = DynamicImage::from(image);
        image.apply_orientation(orientation);
        plane.copy_from_slice(image.as_bytes());
        upright.height = image.height() as usize;
        upright.columns = image.width() as usize;
    }
    upright
}

/// Rotates or mirrors a raster. Its partial blocks may then come first, so this also returns the pixels that they
/// lack at the left and at the top.
pub(super) fn upright(
    orientation: Orientation,
    Raster { dims, scale, pixels }: Raster,
) -> Result<(Raster, [usize; 2]), ImageFlaw> {
    let [across, down] = [dims.columns, dims.height].map(|length| length.div_ceil(scale) as u32);
    let image = match dims.channels {
        1 => GrayImage::from_raw(across, down, pixels).map(DynamicImage::from),
        _ => RgbImage::from_raw(across, down, pixels).map(DynamicImage::from),
    };
    let mut image = image.ok_or_else(|| damaged("too few pixels"))?;
    image.apply_orientation(orientation);
    let (is_transposed, [from_right, from_bottom]) = match orientation {
        Orientation::NoTransforms => (false, [false, false]),
        Orientation::FlipHorizontal => (false, [true, false]),
        Orientation::Rotate180 => (false, [true, true]),
        Orientation::FlipVertical => (false, [false, true]),
        Orientation::Rotate90FlipH => (true, [false, false]),
        Orientation::Rotate90 => (true, [true, false]),
        Orientation::Rotate270FlipH => (true, [true, true]),
        Orientation::Rotate270 => (true, [false, true]),
    };

    let dims = if is_transposed {
        Dims { height: dims.columns, columns: dims.height, ..dims }
    } else {
        dims
    };
    let margins =
        [(dims.columns, from_right), (dims.height, from_bottom)].map(|(length, is_reversed)| {
            usize::from(is_reversed) * (length.next_multiple_of(scale) - length)
        });
    Ok((Raster { dims, scale, pixels: image.into_bytes() }, margins))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A block that says `value`, and something else before it.
    pub(crate) fn block(big_endian: bool, value: u16) -> Vec<u8> {
        let short = |n: u16| if big_endian { n.to_be_bytes() } else { n.to_le_bytes() };
        let long = |n: u32| if big_endian { n.to_be_bytes() } else { n.to_le_bytes() };
        let mut bytes = if big_endian { b"MM\0*".to_vec() } else { b"II*\0".to_vec() };
        bytes.extend(long(8));
        bytes.extend(short(2));
        for (tag, value) in [(0x0100, 7), (ORIENTATION, value)] {
            bytes.extend([short(tag), short(3)].concat());
            bytes.extend(long(1));
            bytes.extend([short(value), short(0)].concat());
        }
        bytes
    }

    pub(crate) fn oriented(value: u16, dims: Dims, pixels: &[u8]) -> (Dims, Vec<u8>) {
        let mut pixels = pixels.to_vec();
        let found = orientation(&block(value > 4, value));
        (found.map_or(dims, |orientation| apply(orientation, dims, &mut pixels)), pixels)
    }

    #[test]
    fn a_long_value_is_read_and_a_truncated_or_invalid_one_is_not() {
        let long = b"MM\0*\0\0\0\x08\0\x01\x01\x12\0\x04\0\0\0\x01\0\0\0\x06";
        assert_eq!(orientation(long), Some(Orientation::Rotate90));
        assert!((0..long.len()).all(|end| orientation(&long[..end]).is_none()));
        assert_eq!([0, 9, 262].map(|value| orientation(&block(true, value))), [None; 3]);
    }

    #[test]
    fn pixels_turn_as_the_standard_says() {
        // 1 2 3
        // 4 5 6, as an image of two planes.
        let dims = Dims { height: 2, columns: 3, channels: 2 };
        let pixels = [1, 2, 3, 4, 5, 6, 11, 12, 13, 14, 15, 16];
        for (number, rotated) in [
            (1, [1, 2, 3, 4, 5, 6]),
            (2, [3, 2, 1, 6, 5, 4]),
            (3, [6, 5, 4, 3, 2, 1]),
            (4, [4, 5, 6, 1, 2, 3]),
            (5, [1, 4, 2, 5, 3, 6]),
            (6, [4, 1, 5, 2, 6, 3]),
            (7, [6, 3, 5, 2, 4, 1]),
            (8, [3, 6, 2, 5, 1, 4]),
        ] {
            let (Dims { height, columns, .. }, found) = oriented(number, dims, &pixels);
            let second = rotated.map(|pixel| pixel + 10);
            assert_eq!(found, [rotated, second].concat(), "{number}");
            assert_eq!((height, columns), if number < 5 { (2, 3) } else { (3, 2) });
        }
    }
}
