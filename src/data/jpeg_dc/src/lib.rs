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

use component::Components;
use huffman::{AcSkipper, Huffman};
use scan::{Coding, Scan, ScanComponent};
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
    let (mut tables, mut components, mut at) = (Tables::default(), None, b"\xff\xd8".len());
    loop {
        let Segment { marker, content, next } = segment(bytes, at)?;
        at = next;
        match marker {
            0xc0..=0xc2 if components.is_none() => {
                components =
                    Some(Components::read(content).filter(|it| it.height * it.width <= max_area)?)
            }
            0xc4 => tables.codes(content)?,
            // Another kind of frame, a second one, or a late word about its height.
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
    /// Takes note of the first step of each table in a segment.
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

    /// Takes note of the codes in a segment.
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

    /// The scan with this header, if it has means. Makes room for those.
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
