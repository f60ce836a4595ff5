//! The JPEG files in which downscaled photos are kept and sent.
//!
//! Rule: their bytes name the set, so encoder and decoder use only integers, and their results must never change.

use jpeg_encoder::{ColorType, Encoder, SamplingFactor};

const QUALITY: u8 = 92;

/// Encodes three square planes, without chroma subsampling.
pub fn encode_jpeg_photo(photo: &[u8], side: usize) -> Option<Vec<u8>> {
    let area = side * side;
    let (red, rest) = photo.split_at_checked(area)?;
    let (green, blue) = rest.split_at_checked(area)?;
    let pixels = red.iter().zip(green).zip(blue).map(|((red, green), blue)| [*red, *green, *blue]);
    let side = u16::try_from(side).ok()?;
    let mut file = Vec::new();
    let mut encoder = Encoder::new(&mut file, QUALITY);
    encoder.set_sampling_factor(SamplingFactor::R_4_4_4);
    encoder.encode(Vec::from_iter(pixels).as_flattened(), side, side, ColorType::Rgb).ok()?;
    Some(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Frame, Tones, picture::photo_of_side};

    const SIDE: usize = 98;

    fn photo() -> Vec<u8> {
        let file = include_bytes!("../../../../tests/data/wide.jpg");
        crate::photo(file, Tones::default(), Frame::whole(SIDE)).unwrap()
    }

    #[test]
    fn a_photo_shrinks_and_hardly_changes() {
        let photo = photo();
        let file = encode_jpeg_photo(&photo, SIDE).unwrap();
        let decoded = photo_of_side(&file, SIDE).unwrap();
        let errors = photo.iter().zip(&decoded).map(|(a, b)| usize::from(a.abs_diff(*b)));
        assert!(errors.sum::<usize>() < 3 * photo.len());
        assert!(file.len() < photo.len() / 3, "{}", file.len());
    }

    #[test]
    fn files_and_pixels_are_the_same_on_every_machine() {
        let file = encode_jpeg_photo(&photo(), SIDE).unwrap();
        let hashes =
            [&file, &photo_of_side(&file, SIDE).unwrap()].map(|bytes| blake3::hash(bytes).to_hex());
        assert_eq!(
            hashes.each_ref().map(|hash| &hash[..16]),
            ["a4098ffa648f7395", "1c5b43f4a0876799"]
        );
    }

    #[test]
    fn other_sizes_and_torn_files_are_refused() {
        let file = encode_jpeg_photo(&photo(), SIDE).unwrap();
        assert_eq!([SIDE - 1, SIDE + 1].map(|side| photo_of_side(&file, side)), [None, None]);
        assert_eq!(photo_of_side(&crate::png_file([3, SIDE, SIDE], &photo()).unwrap(), SIDE), None);
        assert!((0..file.len()).step_by(97).all(|len| photo_of_side(&file[..len], SIDE).is_none()));
    }
}
