//! What the decoder does not tell of a sequence parameter set (ITU-T H.265, 7.3.2.2).
//!
//! An iPhone states the coding of its colours only there, behind many fields of varying length.

use super::{colours::Coding, reader::Reader};

const PROFILE_BITS: usize = 88;
const LEVEL_BITS: usize = 8;

/// The code of an aspect ratio that is spelled out.
const OTHER_RATIO: usize = 255;

#[derive(Clone, Copy, Debug)]
pub(super) struct Sequence {
    /// The coded pixels, with the padding.
    pub(super) area: usize,
    /// Whether luma and chroma have the same number of bits.
    pub(super) has_one_depth: bool,
    pub(super) coding: Coding,
}

impl Sequence {
    pub(super) fn read(payload: &[u8]) -> Option<Self> {
        let bits = &mut Reader::new(payload);
        let sublayers = (bits.number(8)? >> 1) & 7;
        skip_profiles(bits, sublayers)?;
        let (_id, chroma_format) = (bits.golomb()?, bits.golomb()?);
        bits.skip(usize::from(chroma_format == 3))?;
        let area = bits.golomb()?.checked_mul(bits.golomb()?)?;
        let margins = if bits.flag()? { 4 } else { 0 };
        bits.skip_golombs(margins)?;
        let (luma_depth, chroma_depth) = (bits.golomb()?, bits.golomb()?);
        let order_bits = bits.golomb()? + 4;
        let buffers = if bits.flag()? { sublayers + 1 } else { 1 };
        // The sizes of buffers and of blocks.
        bits.skip_golombs(3 * buffers + 6)?;
        let is_scaled = bits.flag()?;
        if is_scaled && bits.flag()? {
            skip_scaling_lists(bits)?;
        }
        let (_tools, has_raw_blocks) = (bits.number(2)?, bits.flag()?);
        if has_raw_blocks {
            bits.skip(8)?;
            bits.skip_golombs(2)?;
            bits.skip(1)?;
        }
        skip_references(bits, order_bits)?;
        let (_tools, has_usability) = (bits.number(2)?, bits.flag()?);
        let coding = if has_usability { coding(bits)? } else { Coding::UNSPECIFIED };
        Some(Self { area, has_one_depth: luma_depth == chroma_depth, coding })
    }
}

fn skip_profiles(bits: &mut Reader<'_>, sublayers: usize) -> Option<()> {
    bits.skip(PROFILE_BITS + LEVEL_BITS)?;
    let mut further = if sublayers == 0 { 0 } else { 2 * (8 - sublayers) };
    for _ in 0..sublayers {
        further += bits.number(1)? * PROFILE_BITS + bits.number(1)? * LEVEL_BITS;
    }
    bits.skip(further)
}

fn skip_scaling_lists(bits: &mut Reader<'_>) -> Option<()> {
    for (lists, length) in [(6, 16), (6, 64), (6, 65), (2, 65)] {
        for _ in 0..lists {
            let is_spelled_out = bits.flag()?;
            bits.skip_golombs(if is_spelled_out { length } else { 1 })?;
        }
    }
    Some(())
}

/// The sets of reference pictures, which encoders of films also write for a single picture.
fn skip_references(bits: &mut Reader<'_>, order_bits: usize) -> Option<()> {
    let mut pictures = 0;
    for set in 0..bits.golomb()? {
        let is_predicted = set > 0 && bits.flag()?;
        if is_predicted {
            let _sign_and_distance = (bits.flag()?, bits.golomb()?);
            for _ in 0..=std::mem::take(&mut pictures) {
                let is_used = bits.flag()?;
                pictures += usize::from(is_used || bits.flag()?);
            }
        } else {
            pictures = bits.golomb()? + bits.golomb()?;
            for _ in 0..pictures {
                let _distance_and_use = (bits.golomb()?, bits.flag()?);
            }
        }
    }
    let long_term = if bits.flag()? { bits.golomb()? } else { 0 };
    bits.skip(long_term.checked_mul(order_bits + 1)?)
}

/// From the video usability information (E.2.1).
fn coding(bits: &mut Reader<'_>) -> Option<Coding> {
    if bits.flag()? && bits.number(8)? == OTHER_RATIO {
        bits.skip(32)?;
    }
    let overscan_bits = bits.number(1)?;
    bits.skip(overscan_bits)?;
    if !bits.flag()? {
        return Some(Coding::UNSPECIFIED);
    }
    let (_format, is_full_range) = (bits.number(3)?, bits.flag()?);
    let matrix = if bits.flag()? { bits.number(24)? & 0xff } else { Coding::UNSPECIFIED.matrix };
    Some(Coding { matrix, is_full_range })
}
