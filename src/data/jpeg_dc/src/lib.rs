//! JPEGs at an eighth of their size: a pixel for each block of 8 x 8.
//!
//! A JPEG stores the mean of each block apart from everything else about it. Who wants a small image of a
//! photograph needs nothing but these means, and is spared most of the work.
//!
//! Rule: the pixels are the exact means, in whole numbers and rounded once. Whatever is unusual or wrong
//! gives `None`: then the whole image is decoded, and that decides.

mod component;
mod huffman;
mod scan;
mod segment;

use component::Planes;
use huffman::{Codes, Skips};
use scan::{Scan, Turn, Words};
pub use segment::{Segment, segment};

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

/// What the segments before a scan say.
#[derive(Debug, Default)]
struct Tables<'a> {
    /// The step of the mean, by table.
    steps: [Option<i32>; TABLES],
    /// The definitions of the codes for means, and for other coefficients.
    codes: [[Option<&'a [u8]>; TABLES]; 2],
    /// Parts between two restarts; 0 if there are none.
    interval: usize,
}

/// The image, in grey or in RGB; `None` if it has to be decoded whole.
pub fn decode(bytes: &[u8], max_area: usize) -> Option<BlockMeans> {
    let (mut tables, mut planes, mut at) = (Tables::default(), None, b"\xff\xd8".len());
    loop {
        let Segment { marker, content, next } = segment(bytes, at)?;
        at = next;
        match marker {
            0xc0..=0xc2 if planes.is_none() => {
                planes = Some(Planes::read(content).filter(|it| it.height * it.width <= max_area)?)
            }
            0xc4 => tables.codes(content)?,
            // Another kind of frame, a second one, or a late word about its height.
            0xc0..=0xcf | 0xdc => return None,
            0xda => {
                let planes = planes.as_mut()?;
                if let Some(scan) = tables.scan(planes, content)? {
                    at = scan.read(planes, bytes, at)?;
                }
            }
            0xdb => tables.steps(content)?,
            0xdd => tables.interval = usize::from(u16::from_be_bytes(content.try_into().ok()?)),
            0xd9 => break,
            _ => {}
        }
    }
    let planes = planes?;
    let shape = [planes.all.len(), planes.height, planes.width];
    Some(BlockMeans { shape, pixels: planes.pixels()? })
}

impl<'a> Tables<'a> {
    /// Takes note of the first step of each table in a segment.
    fn steps(&mut self, mut content: &[u8]) -> Option<()> {
        while let Some((&about, rest)) = content.split_first() {
            let (step, length) = match about >> 4 {
                0 => (i32::from(*rest.first()?), 64),
                1 => (i32::from(u16::from_be_bytes(*rest.first_chunk()?)), 128),
                _ => return None,
            };
            *self.steps.get_mut(usize::from(about & 15))? = Some(step);
            content = rest.get(length..)?;
        }
        Some(())
    }

    /// Takes note of the codes in a segment.
    fn codes(&mut self, mut content: &'a [u8]) -> Option<()> {
        while let Some((&about, rest)) = content.split_first() {
            let values: usize = rest.get(..16)?.iter().map(|&count| usize::from(count)).sum();
            let (definition, behind) = rest.split_at_checked(16 + values)?;
            let kind = self.codes.get_mut(usize::from(about >> 4))?;
            *kind.get_mut(usize::from(about & 15))? = Some(definition);
            content = behind;
        }
        Some(())
    }

    /// The scan with this header, if it has means. Makes room for those.
    fn scan(&self, planes: &mut Planes, header: &[u8]) -> Option<Option<Scan>> {
        let (&count, rest) = header.split_first()?;
        let (own, rest) = rest.split_at_checked(2 * usize::from(count))?;
        let &[first, last, shifts] = rest else { return None };
        if first > 0 {
            return Some(None);
        }
        let [means, others] = &self.codes;
        let codes = |kind: &[Option<&[u8]>; TABLES], table: u8| {
            Codes::new((*kind.get(usize::from(table))?)?)
        };
        let turn = |&[id, tables]: &[u8; 2]| {
            let number = planes.all.iter().position(|plane| plane.id == id)?;
            let words = match (shifts >> 4, last) {
                (0, 63) => {
                    Words::All(codes(means, tables >> 4)?, Skips::new(codes(others, tables & 15)?))
                }
                (0, 0) => Words::Mean(codes(means, tables >> 4)?),
                (_, 0) => Words::Bit,
                _ => return None,
            };
            let plane = &mut planes.all[number];
            if !matches!(words, Words::Bit) {
                plane.step = (*self.steps.get(plane.table)?)?;
                plane.means.resize(plane.stride * planes.rows * plane.down, 0);
            }
            (!plane.means.is_empty()).then_some(Turn { plane: number, words })
        };
        let turns = own.as_chunks::<2>().0.iter().map(turn).collect::<Option<Vec<_>>>()?;
        let is_usual = !turns.is_empty() && turns.len() <= planes.all.len();
        is_usual.then_some(Some(Scan { turns, shift: shifts & 15, interval: self.interval }))
    }
}
