//! A downscaled photo as the JPEG file from which its features are computed, framed with its length.
//!
//! Rule: a machine that works alone takes the same detour as a helper, so both compute the same features.

use crate::{
    backbone::text::record,
    data::{Frame, decode_jpeg_photo, encode_jpeg_photo},
};

pub(crate) fn encode(photo: &[u8], side: usize) -> Vec<u8> {
    record::from_bytes(&encode_jpeg_photo(photo, side).unwrap_or_default())
}

/// The record may come from a peer. Anything but a photo of this side is black.
pub(crate) fn decode(record: &[u8], side: usize) -> Vec<u8> {
    decode_jpeg_photo(record::body(record), side)
        .unwrap_or_else(|| vec![0; Frame::whole(side).values()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::{Tones, photo};

    #[test]
    fn a_photo_survives_any_padding_and_other_bytes_are_black() {
        let file = include_bytes!("../../../tests/data/wide.jpg");
        for side in 96..104 {
            let photo = photo(file, Tones::default(), Frame::whole(side)).unwrap();
            let record = encode(&photo, side);
            let errors = photo.iter().zip(decode(&record, side)).map(|(a, b)| a.abs_diff(b));
            assert!(errors.map(usize::from).sum::<usize>() < 3 * photo.len(), "{side}");
            assert!(record.len() < photo.len() / 3);
            for wrong in [&[][..], &record[..record.len() / 2], &encode(&[9; 3 * 64], 8)] {
                assert_eq!(decode(wrong, side), vec![0; photo.len()]);
            }
        }
    }
}
