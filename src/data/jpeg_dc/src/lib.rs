//! Decodes a JPEG at an eighth of its size: one pixel per block of 8 x 8.
//!
//! A block's DC coefficient is its mean, so no inverse DCT is needed.
//!
//! With this decoder, two cores read, hash and downscale 200 photos of 12 megapixels to 224 pixels in 3 s. Pillow's
//! draft mode is about as fast, at 30 ms a photo on one core.
//!
//! Rule: the output determines the ids of data sets, and must not change.

mod component;
mod huffman;
mod scan;

use memchr::memchr;

use component::Components;
use huffman::{AcSkipper, Huffman};
use scan::{Coding, Scan, ScanComponent};

/// The side of a block, in pixels.
pub const BLOCK_SIDE: usize = component::SIDE;

/// A JPEG at an eighth of its size.
#[derive(Debug)]
pub struct BlockMeans {
    /// The channels (1 or 3), height and width of the full-size image.
    pub shape: [usize; 3],
    /// One grey or RGB pixel for each block, row by row.
    pub pixels: Vec<u8>,
}

/// Tables of a kind that a file may define.
const TABLES: usize = 4;

/// The state that the segments before a scan define.
#[derive(Debug, Default)]
struct Tables<'a> {
    /// The DC step of each quantisation table.
    steps: [Option<i32>; TABLES],
    /// The DC and AC Huffman tables.
    codes: [[Option<&'a [u8]>; TABLES]; 2],
    /// MCUs per restart interval; 0 for no restarts.
    interval: usize,
}

/// Decodes a baseline or progressive JPEG in grey or YCbCr. `None` if it is unusual or damaged, or has more
/// than `max_area` pixels.
pub fn decode(bytes: &[u8], max_area: usize) -> Option<BlockMeans> {
    let mut tables = Tables::default();
    let mut components = None;
    let mut at = b"\xff\xd8".len();
    loop {
        let Segment { marker, content, next } = segment(bytes, at)?;
        at = next;
        match marker {
            0xc0..=0xc2 if components.is_none() => {
                components = Some(
                    Components::read(content)
                        .filter(|frame| frame.height * frame.width <= max_area)?,
                )
            }
            0xc4 => tables.codes(content)?,
            // An unsupported or second frame, or a DNL segment.
            0xc0..=0xcf | 0xdc => return None,
            0xda => {
                let components = components.as_mut()?;
                if let Some(scan) = tables.scan(components, content)? {
                    at = scan.read(components, bytes, at)?;
                }
            }
            0xdb => tables.steps(content)?,
            0xdd => tables.interval = usize::from(u16::from_be_bytes(content.try_into().ok()?)),
            0xd9 => break,
            _ => {}
        }
    }
    let components = components?;
    let shape = [components.all.len(), components.height, components.width];
    Some(BlockMeans { shape, pixels: components.pixels()? })
}

impl<'a> Tables<'a> {
    /// Reads a DQT segment.
    fn steps(&mut self, mut content: &[u8]) -> Option<()> {
        while let Some((&selector, rest)) = content.split_first() {
            let (step, length) = match selector >> 4 {
                0 => (i32::from(*rest.first()?), 64),
                1 => (i32::from(u16::from_be_bytes(*rest.first_chunk()?)), 128),
                _ => return None,
            };
            *self.steps.get_mut(usize::from(selector & 15))? = Some(step);
            content = rest.get(length..)?;
        }
        Some(())
    }

    /// Reads a DHT segment.
    fn codes(&mut self, mut content: &'a [u8]) -> Option<()> {
        while let Some((&selector, rest)) = content.split_first() {
            let values: usize = rest.get(..16)?.iter().map(|&count| usize::from(count)).sum();
            let (definition, behind) = rest.split_at_checked(16 + values)?;
            let kind = self.codes.get_mut(usize::from(selector >> 4))?;
            *kind.get_mut(usize::from(selector & 15))? = Some(definition);
            content = behind;
        }
        Some(())
    }

    /// Reads a scan header and allocates its components. `Some(None)` for a scan without DC coefficients.
    fn scan(&self, components: &mut Components, header: &[u8]) -> Option<Option<Scan>> {
        let (&count, rest) = header.split_first()?;
        let (own, rest) = rest.split_at_checked(2 * usize::from(count))?;
        let &[first, last, shifts] = rest else { return None };
        if first > 0 {
            return Some(None);
        }

        let [means, others] = &self.codes;
        let codes = |kind: &[Option<&[u8]>; TABLES], table: u8| {
            Huffman::new((*kind.get(usize::from(table))?)?)
        };
        let member = |&[id, tables]: &[u8; 2]| {
            let number = components.all.iter().position(|component| component.id == id)?;
            let coding = match (shifts >> 4, last) {
                (0, 63) => Coding::All(
                    codes(means, tables >> 4)?,
                    AcSkipper::new(codes(others, tables & 15)?),
                ),
                (0, 0) => Coding::Mean(codes(means, tables >> 4)?),
                (_, 0) => Coding::Bit,
                _ => return None,
            };
            let component = &mut components.all[number];
            if !matches!(coding, Coding::Bit) {
                component.step = (*self.steps.get(component.table)?)?;
                component.means.resize(component.stride * components.rows * component.down, 0);
            }
            (!component.means.is_empty()).then_some(ScanComponent { component: number, coding })
        };
        let members = own.as_chunks::<2>().0.iter().map(member).collect::<Option<Vec<_>>>()?;
        let is_usual = !members.is_empty() && members.len() <= components.all.len();
        is_usual.then_some(Some(Scan { members, shift: shifts & 15, interval: self.interval }))
    }
}

/// A segment of a JPEG.
#[derive(Debug)]
pub struct Segment<'a> {
    /// The byte after 0xff.
    pub marker: u8,
    /// The bytes after the length field.
    pub content: &'a [u8],
    /// The offset of its end.
    pub next: usize,
}

/// The next segment at or after `at`, skipping scan data; `None` if the file is truncated.
pub fn segment(bytes: &[u8], mut at: usize) -> Option<Segment<'_>> {
    loop {
        at += memchr(0xff, bytes.get(at..)?)?;
        at += bytes[at..].iter().position(|&byte| byte != 0xff)? + 1;
        match bytes[at - 1] {
            // A stuffed byte, or a marker without a segment.
            0x00 | 0x01 | 0xd0..=0xd8 => {}
            marker @ 0xd9 => return Some(Segment { marker, content: &[], next: at }),
            marker => {
                let length =
                    usize::from(u16::from_be_bytes(*bytes.get(at..)?.first_chunk()?)).max(2);
                let content = bytes.get(at + 2..at + length)?;
                return Some(Segment { marker, content, next: at + length });
            }
        }
    }
}
