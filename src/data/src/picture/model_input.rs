//! Prepares an image file for prediction, with the pixels that it would have in the training set.

use super::{
    ImageFlaw, bicubic, decode, decode_for,
    kept::OpenImage,
    raster::{Raster, Target},
    tones::Tones,
};
use crate::{frame::Frame, limits::MAX_FILE, shape::Dims};

/// Weights of red, green and blue in the brightness of a pixel, in thousandths (ITU-R BT.601).
const BRIGHTNESS: [u32; 3] = [299, 587, 114];

/// Decodes a file to the model's dimensions. For a square input it is cropped and resized.
///
/// # Errors
/// If it is not an image, or differs in size from an input that is not square.
pub fn picture(
    bytes: &[u8],
    [channels, height, columns]: [usize; 3],
    tones: Tones,
) -> Result<Vec<u8>, ImageFlaw> {
    check_length(bytes)?;
    let found = decode(bytes, (height == columns).then_some(height), tones)?;
    let Dims { height: rows, columns: width, channels: planes } = found.dims;
    if (rows, width) != (height, columns) {
        return Err(ImageFlaw::Size { found: found.dims.to_string(), wanted: (columns, height) });
    }
    Ok(match (planes, channels) {
        (3, 1) => grey(&found.pixels),
        _ => found.pixels.repeat(channels / planes),
    })
}

/// Three square planes, in the tones that show this one image.
///
/// # Errors
/// If it is not an image.
pub fn preview(bytes: &[u8], side: usize) -> Result<Vec<u8>, ImageFlaw> {
    check_length(bytes)?;
    let mut found = decode(bytes, Some(side), Tones::default())?;
    let tones = found.original.seen.tones();
    if tones != Tones::default() {
        found = decode(bytes, Some(side), tones)?;
    }
    Ok(found.pixels.repeat(3 / found.dims.channels))
}

/// Decodes a file to the input of a pretrained network: three square planes.
///
/// # Errors
/// If it is not an image.
pub fn photo(bytes: &[u8], tones: Tones, frame: Frame) -> Result<Vec<u8>, ImageFlaw> {
    check_length(bytes)?;
    let found = decode_for(bytes, Target::Photo(frame), tones)?;
    Ok(found.pixels.repeat(3 / found.dims.channels))
}

/// As [`photo`] for each frame, with one decoding.
///
/// # Errors
/// If it is not an image.
pub fn photo_pair(
    bytes: &[u8],
    tones: Tones,
    frames: [Frame; 2],
) -> Result<[Vec<u8>; 2], ImageFlaw> {
    check_length(bytes)?;
    let mut image = OpenImage::new(bytes, tones);
    let [first, second] = frames.map(|frame| image.picture(Target::Photo(frame)));
    Ok([first?, second?].map(|found| found.pixels.repeat(3 / found.dims.channels)))
}

/// The shorter side of an image file, in pixels.
pub fn shorter_side(bytes: &[u8]) -> Option<usize> {
    decode(bytes, Some(1), Tones::default()).ok().map(|found| found.original.shorter_side())
}

/// As [`photo`], for the planes of an image in memory.
pub(crate) fn enlarged(dims: Dims, planes: &[u8], frame: Frame) -> Vec<u8> {
    let mut resized = Vec::new();
    for plane in planes.chunks_exact(dims.height * dims.columns) {
        let plane = Raster { dims: Dims { channels: 1, ..dims }, scale: 1, pixels: plane.to_vec() };
        let (_, pixels) = bicubic::square(&plane, [0, 0], frame);
        resized.extend(pixels);
    }
    resized.repeat(3 / dims.channels)
}

/// A photo in the square of `from`, resized to that of `to`.
pub fn rescaled(photo: &[u8], from: Frame, to: Frame) -> Vec<u8> {
    enlarged(Dims { height: from.side(), columns: from.side(), channels: 3 }, photo, to)
}

fn check_length(file: &[u8]) -> Result<(), ImageFlaw> {
    if file.len() as u64 > MAX_FILE { Err(ImageFlaw::Heavy) } else { Ok(()) }
}

/// The brightness of three planes.
fn grey(planes: &[u8]) -> Vec<u8> {
    let size = planes.len() / BRIGHTNESS.len();
    let mut grey = Vec::with_capacity(size);
    for at in 0..size {
        let mut sum = 0;
        for (plane, weight) in BRIGHTNESS.into_iter().enumerate() {
            sum += u32::from(planes[plane * size + at]) * weight;
        }
        grey.push(((sum + 500) / 1000) as u8);
    }
    grey
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::png;

    #[test]
    fn images_of_any_size_are_fitted_to_the_model() {
        let red = png(30, 20, &[255, 0, 0]);
        assert_eq!(picture(&red, [1, 4, 4], Tones::default()).unwrap(), [76; 16]);
        let planes = picture(&red, [3, 4, 4], Tones::default()).unwrap();
        assert_eq!(planes, [[255; 16], [0; 16], [0; 16]].concat());
        assert_eq!(picture(&red, [3, 20, 30], Tones::default()).unwrap().len(), 3 * 600);
        let said = picture(&red, [3, 30, 20], Tones::default()).unwrap_err().to_string();
        assert!(said.contains("30 x 20") && said.contains("20 x 30"), "{said}");
        assert!(picture(b"text", [3, 4, 4], Tones::default()).is_err());
    }
}
