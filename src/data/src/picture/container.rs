//! Strips metadata and trailing bytes from PNG and JPEG files.
//!
//! The decoders are strict, and would refuse damaged metadata that libpng and libjpeg ignore.

use ffp2p_jpeg_dc::{Segment, segment};

use super::raster::ImageFlaw;

pub(super) const PNG: &[u8] = b"\x89PNG\r\n\x1a\n";

pub(super) const JPEG: &[u8] = &[0xff, 0xd8];

const END: &[u8] = b"\0\0\0\0IEND\xaeB`\x82";

/// Bytes of a chunk's length, type and CRC.
const CHUNK: usize = 12;

/// The colour type of PNGs with a palette.
const INDEXED: u8 = 3;

/// Each scan costs a pass over the image. libjpeg-turbo suggests the same limit.
pub(super) const MAX_SCANS: usize = 500;

#[derive(Debug)]
pub(super) struct Stripped {
    pub(super) image: Vec<u8>,
    /// Empty if the file has no Exif block.
    pub(super) exif: Vec<u8>,
}

fn damaged<T>(reason: &str) -> Result<T, ImageFlaw> {
    Err(ImageFlaw::Damaged(reason.to_owned()))
}

/// Keeps the chunks up to the last IDAT; as in Pillow, the rest may be missing. Refuses a malformed palette,
/// on which the decoder would panic.
pub(super) fn png(bytes: &[u8]) -> Result<Stripped, ImageFlaw> {
    let mut found = Stripped { image: PNG.to_vec(), exif: Vec::new() };
    let mut rest = &bytes[PNG.len()..];
    let mut colour = 0;
    let mut pixels = false;
    let mut behind = false;
    while let Some((length, kind)) = chunk(rest)
        && let Some((whole, after)) = rest.split_at_checked(CHUNK + length)
    {
        rest = after;
        let content = &whole[8..8 + length];
        match &kind {
            b"IEND" => break,
            b"eXIf" if sum(&whole[4..8 + length]) == whole[8 + length..] => {
                found.exif = exif(content).to_vec();
            }
            b"IDAT" if !behind => {
                pixels = true;
                found.image.extend_from_slice(whole);
            }
            _ if pixels => behind = true,
            b"PLTE" if length % 3 != 0 && colour == INDEXED => {
                return damaged("its palette ends within a colour");
            }
            // A capital letter marks a critical chunk. A palette matters only in indexed images.
            [b'A'..=b'Z', ..] | b"tRNS" if kind != *b"PLTE" || colour == INDEXED => {
                if kind == *b"IHDR" {
                    colour = content.get(9).copied().unwrap_or_default();
                }
                found.image.extend_from_slice(whole);
            }
            _ => {}
        }
    }
    found.image.extend_from_slice(END);
    Ok(found)
}

/// Length and kind of the chunk that comes next.
fn chunk(rest: &[u8]) -> Option<(usize, [u8; 4])> {
    let length = rest.get(..4)?;
    let kind = rest.get(4..8)?;
    let length = u32::from_be_bytes(length.try_into().ok()?);
    // The caller checks the length against the file.
    Some((usize::try_from(length).ok()?.min(usize::MAX / 2), kind.try_into().ok()?))
}

/// The CRC of a chunk's type and content.
fn sum(bytes: &[u8]) -> [u8; 4] {
    let mut sum = flate2::Crc::new();
    sum.update(bytes);
    sum.sum().to_be_bytes()
}

pub(super) fn exif(content: &[u8]) -> &[u8] {
    content.trim_prefix(b"Exif\0\0")
}

/// Marks a motion-JPEG frame, for which the decoder supplies missing Huffman tables.
const MOTION_JPEG: &[u8] = b"\xff\xe0\0\x07AVI1\0";

/// Keeps the tables and scans. Requires the end marker, because the decoder would fill in a few lost bytes.
pub(super) fn jpeg(bytes: &[u8]) -> Result<Stripped, ImageFlaw> {
    let mut block = None;
    let mut at = JPEG.len();
    let mut scans = 0;
    let mut image = [JPEG, MOTION_JPEG].concat();
    let mut is_in_scan = false;
    while let Some(Segment { marker, content, next }) = segment(bytes, at) {
        let start = next - if marker == 0xd9 { 2 } else { 4 + content.len() };
        if is_in_scan {
            image.extend_from_slice(&bytes[at..start]);
        }
        // Adobe's segment tells the colour space.
        if marker < 0xe0 || (marker == 0xee && content.starts_with(b"Adobe")) {
            image.extend_from_slice(&bytes[start..next]);
        }
        at = next;
        is_in_scan = marker == 0xda;
        match marker {
            0xd9 => return Ok(Stripped { image, exif: block.unwrap_or_default() }),
            0xda => scans += 1,
            0xe1 if content.starts_with(b"Exif\0\0") && block.is_none() => {
                block = Some(exif(content).to_vec());
            }
            _ => {}
        }
        if scans > MAX_SCANS {
            return damaged(&format!("more than {MAX_SCANS} scans"));
        }
    }
    damaged("no end marker")
}
