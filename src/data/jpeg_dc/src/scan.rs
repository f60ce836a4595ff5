//! A pass over the blocks of a JPEG.
//!
//! Rule: a scan counts if it ends with its last block, and every interval of it with its own.

use memchr::memchr;

use super::{
    component::Components,
    huffman::{AcSkipper, Bits, Huffman},
};

/// Planes of an image, at most.
const MAX_COMPONENTS: usize = 3;

/// What a scan has of a block.
#[derive(Debug)]
pub(super) enum Coding {
    /// All of it.
    All(Huffman, AcSkipper),
    /// Its mean, or the upper bits of that.
    Mean(Huffman),
    /// A lower bit of its mean.
    Bit,
}

/// A plane in a scan.
#[derive(Debug)]
pub(super) struct ScanComponent {
    /// Its number among the planes.
    pub(super) component: usize,
    pub(super) coding: Coding,
}

/// A scan that has means.
#[derive(Debug)]
pub(super) struct Scan {
    pub(super) members: Vec<ScanComponent>,
    /// Bits of the means that are left for later scans.
    pub(super) shift: u8,
    /// Parts of the image between two restarts; 0 if there are none.
    pub(super) interval: usize,
}

impl Scan {
    /// Reads the means from `at` on; returns where the next marker is.
    pub(super) fn read(
        &self,
        components: &mut Components,
        bytes: &[u8],
        mut at: usize,
    ) -> Option<usize> {
        // A plane that is alone comes block by block, without those that fill up the image.
        let alone = match self.members.as_slice() {
            [member] => Some(&components.all[member.component]),
            _ => None,
        };
        let columns = alone.map_or(components.columns, |component| component.columns);
        let count = columns * alone.map_or(components.rows, |component| component.rows);
        let is_alone = alone.is_some();
        let interval = if self.interval == 0 { count } else { self.interval };
        let mut payload = Vec::new();
        for (number, first) in (0..count).step_by(interval.max(1)).enumerate() {
            if number > 0 {
                let restart = [0xff, 0xd0 + ((number - 1) % 8) as u8];
                at += bytes.get(at..)?.starts_with(&restart).then_some(restart.len())?;
            }
            at = unstuffed(bytes, at, &mut payload)?;
            let (mut bits, mut predictor) = (Bits::new(&payload), [0; MAX_COMPONENTS]);
            for mcu in first..(first + interval).min(count) {
                let (row, column) = (mcu / columns, mcu % columns);
                for (member, predictor) in self.members.iter().zip(&mut predictor) {
                    let component = &mut components.all[member.component];
                    let (across, down) =
                        if is_alone { (1, 1) } else { (component.across, component.down) };
                    for row in row * down..(row + 1) * down {
                        let start = row * component.stride + column * across;
                        for mean in &mut component.means[start..start + across] {
                            self.block(&member.coding, &mut bits, predictor, mean)?;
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

    /// Reads what the scan has of a block; `predictor` is the mean of the one before it.
    fn block(
        &self,
        coding: &Coding,
        bits: &mut Bits<'_>,
        predictor: &mut i32,
        mean: &mut i32,
    ) -> Option<()> {
        let (Coding::All(codes, _) | Coding::Mean(codes)) = coding else {
            *mean |= i32::from(bits.bit()?) << self.shift;
            return Some(());
        };
        *predictor = predictor.wrapping_add(codes.difference(bits)?);
        *mean = *predictor << self.shift;
        if let Coding::All(_, others) = coding { others.skip(bits) } else { Some(()) }
    }
}

/// Puts the bytes from `at` up to the next marker into `payload`, without what is stuffed between them; returns
/// where the marker is.
fn unstuffed(bytes: &[u8], mut at: usize, payload: &mut Vec<u8>) -> Option<usize> {
    payload.clear();
    loop {
        let rest = bytes.get(at..)?;
        let length = memchr(0xff, rest)?;
        payload.extend_from_slice(&rest[..length]);
        at += length;
        if *rest.get(length + 1)? != 0 {
            payload.extend([0; Bits::PADDING]);
            return Some(at);
        }
        payload.push(0xff);
        at += 2;
    }
}
