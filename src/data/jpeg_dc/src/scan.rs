//! A pass over the blocks of a JPEG.
//!
//! Rule: a scan counts if it ends with its last block, and every interval of it with its own.

use memchr::memchr;

use super::{
    component::Planes,
    huffman::{Bits, Codes, Skips},
};

/// Planes of an image, at most.
const MOST_PLANES: usize = 3;

/// What a scan has of a block.
#[derive(Debug)]
pub(super) enum Words {
    /// All of it.
    All(Codes, Skips),
    /// Its mean, or the upper bits of that.
    Mean(Codes),
    /// A lower bit of its mean.
    Bit,
}

/// A plane in a scan.
#[derive(Debug)]
pub(super) struct Turn {
    /// Its number among the planes.
    pub(super) plane: usize,
    pub(super) words: Words,
}

/// A scan that has means.
#[derive(Debug)]
pub(super) struct Scan {
    pub(super) turns: Vec<Turn>,
    /// Bits of the means that are left for later scans.
    pub(super) shift: u8,
    /// Parts of the image between two restarts; 0 if there are none.
    pub(super) interval: usize,
}

impl Scan {
    /// Reads the means from `at` on; returns where the next marker is.
    pub(super) fn read(&self, planes: &mut Planes, bytes: &[u8], mut at: usize) -> Option<usize> {
        // A plane that is alone comes block by block, without those that fill up the image.
        let alone = match self.turns.as_slice() {
            [turn] => Some(&planes.all[turn.plane]),
            _ => None,
        };
        let columns = alone.map_or(planes.columns, |plane| plane.columns);
        let count = columns * alone.map_or(planes.rows, |plane| plane.rows);
        let is_alone = alone.is_some();
        let interval = if self.interval == 0 { count } else { self.interval };
        let mut own = Vec::new();
        for (number, first) in (0..count).step_by(interval.max(1)).enumerate() {
            if number > 0 {
                let restart = [0xff, 0xd0 + ((number - 1) % 8) as u8];
                at += bytes.get(at..)?.starts_with(&restart).then_some(restart.len())?;
            }
            at = unstuffed(bytes, at, &mut own)?;
            let (mut bits, mut before) = (Bits::new(&own), [0; MOST_PLANES]);
            for part in first..(first + interval).min(count) {
                let (row, column) = (part / columns, part % columns);
                for (turn, before) in self.turns.iter().zip(&mut before) {
                    let plane = &mut planes.all[turn.plane];
                    let (across, down) = if is_alone { (1, 1) } else { (plane.across, plane.down) };
                    for row in row * down..(row + 1) * down {
                        let start = row * plane.stride + column * across;
                        for mean in &mut plane.means[start..start + across] {
                            self.block(&turn.words, &mut bits, before, mean)?;
                        }
                    }
                }
            }
            if !bits.is_at_end() {
                return None;
            }
        }
        Some(at)
    }

    /// Reads what the scan has of a block; `before` is the mean of the one before it.
    fn block(
        &self,
        words: &Words,
        bits: &mut Bits<'_>,
        before: &mut i32,
        mean: &mut i32,
    ) -> Option<()> {
        let (Words::All(codes, _) | Words::Mean(codes)) = words else {
            *mean |= i32::from(bits.bit()?) << self.shift;
            return Some(());
        };
        *before = before.wrapping_add(codes.difference(bits)?);
        *mean = *before << self.shift;
        if let Words::All(_, others) = words { others.skip(bits) } else { Some(()) }
    }
}

/// Puts the bytes from `at` up to the next marker into `own`, without what is stuffed between them; returns
/// where the marker is.
fn unstuffed(bytes: &[u8], mut at: usize, own: &mut Vec<u8>) -> Option<usize> {
    own.clear();
    loop {
        let rest = bytes.get(at..)?;
        let length = memchr(0xff, rest)?;
        own.extend_from_slice(&rest[..length]);
        at += length;
        if *rest.get(length + 1)? != 0 {
            own.extend([0; Bits::BEHIND]);
            return Some(at);
        }
        own.push(0xff);
        at += 2;
    }
}
