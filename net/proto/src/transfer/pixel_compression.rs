//! Lossless compression of images in transit: each byte is predicted from its neighbours, and the residuals are deflated.
//!
//! The bytes need not begin or end with a row. A wrong width only makes the result larger.

use std::num::NonZeroU16;

use super::BLOCK;

/// Compresses images whose channels are separate planes.
#[must_use]
pub fn compress(pixels: &[u8], image_width: NonZeroU16) -> Vec<u8> {
    let vertical = differences(pixels, image_width.get().into());
    fdeflate::compress_to_vec(&differences(&vertical, 1))
}

/// Undoes [`compress`]. `None` if the bytes are damaged, or hold more than `max_len` pixels.
#[must_use]
pub fn decompress(bytes: &[u8], image_width: NonZeroU16, max_len: usize) -> Option<Vec<u8>> {
    // Each block has its own Huffman tables, so thousands of empty ones would be slow to read.
    let is_one_block = matches!(bytes, [_, _, block_header, ..] if block_header & 1 == 1);
    if !is_one_block {
        return None;
    }
    let mut pixels = fdeflate::decompress_to_vec_bounded(bytes, max_len).ok()?;

    let mut left = 0_u8;
    for pixel in &mut pixels {
        left = left.wrapping_add(*pixel);
        *pixel = left;
    }

    let mut above: &[u8] = &[];
    for row in pixels.chunks_mut(image_width.get().into()) {
        for (pixel, above) in row.iter_mut().zip(above) {
            *pixel = pixel.wrapping_add(*above);
        }
        above = row;
    }
    Some(pixels)
}

/// Compresses each [`BLOCK`] on its own, so that `compressed` can keep it for other requests. That gets the block's offset.
pub fn compress_blocks(
    pixels: &[u8],
    mut compressed: impl FnMut(u64, &[u8]) -> Vec<u8>,
) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (offset, block) in (0..).step_by(BLOCK as usize).zip(pixels.chunks(BLOCK as usize)) {
        let block = compressed(offset, block);
        bytes.extend((block.len() as u16).to_be_bytes());
        bytes.extend(block);
    }
    bytes
}

/// Undoes [`compress_blocks`]. `None` if the bytes are damaged, or hold more than `max_len` pixels.
#[must_use]
pub fn decompress_blocks(
    mut bytes: &[u8],
    image_width: NonZeroU16,
    max_len: usize,
) -> Option<Vec<u8>> {
    let mut pixels = Vec::new();
    for _ in 0..max_len.div_ceil(BLOCK as usize) {
        let Some((len, rest)) = bytes.split_first_chunk() else { break };
        let (block, rest) = rest.split_at_checked(u16::from_be_bytes(*len).into())?;
        pixels.extend(decompress(block, image_width, max_len - pixels.len())?);
        bytes = rest;
    }
    bytes.is_empty().then_some(pixels)
}

/// Each value minus the one `distance` before it.
fn differences(values: &[u8], distance: usize) -> Vec<u8> {
    let (first, rest) = values.split_at(distance.min(values.len()));
    let mut differences = first.to_vec();
    differences.extend(rest.iter().zip(values).map(|(value, before)| value.wrapping_sub(*before)));
    differences
}

#[cfg(test)]
mod tests {
    use super::*;

    fn noise(seed: usize, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut bytes);
        bytes
    }

    #[test]
    fn any_bytes_come_back_within_their_own_length() {
        for len in (0..40).chain([1023, 1024, 1025, 33_792]) {
            for image_width in [1, 7, 140, u16::MAX].into_iter().filter_map(NonZeroU16::new) {
                for pixels in [noise(len, len), vec![9; len]] {
                    let bytes = compress(&pixels, image_width);
                    assert_eq!(
                        decompress(&bytes, image_width, len),
                        Some(pixels),
                        "{len} {image_width}"
                    );
                    assert!(len == 0 || decompress(&bytes, image_width, len - 1).is_none());
                }
            }
        }
    }

    #[test]
    fn a_valid_stream_of_several_blocks_is_refused() {
        let one = compress(&[7; 9], NonZeroU16::MIN);
        let empty_block = [0, 0, 0, 0xff, 0xff];
        let two = [&one[..2], &empty_block, &one[2..]].concat();
        assert!(fdeflate::decompress_to_vec(&two).is_ok());
        assert_eq!(decompress(&two, NonZeroU16::MIN, 9), None);
    }

    #[test]
    fn a_smooth_image_shrinks_and_damage_is_noticed() {
        let image_width = NonZeroU16::new(64).unwrap();
        let pixels: Vec<u8> = (0..4096_u32).map(|at| ((at % 64) * (at / 64) / 16) as u8).collect();
        let bytes = compress(&pixels, image_width);
        assert!(2 * bytes.len() < pixels.len(), "{}", bytes.len());
        for at in (0..bytes.len()).step_by(7) {
            assert_eq!(decompress(&bytes[..at], image_width, pixels.len()), None);
            let damaged = [&bytes[..at], &noise(at, 64)].concat();
            assert_eq!(decompress(&damaged, image_width, pixels.len()), None);
        }
    }
}
