//! Reads the DC coefficients of a scan. Each restart interval must end exactly with its last block.

use memchr::memchr;

use super::{
    component::Components,
    huffman::{AcSkipper, Bits, Huffman},
};

const MAX_COMPONENTS: usize = 3;

/// The part of each block that a scan holds.
#[derive(Debug)]
pub(super) enum Coding {
    /// All coefficients.
    All(Huffman, AcSkipper),
    /// The DC coefficient, or its upper bits.
    Mean(Huffman),
    /// A refinement bit of the DC coefficient.
    Bit,
}

#[derive(Debug)]
pub(super) struct ScanComponent {
    pub(super) component: usize,
    pub(super) coding: Coding,
}

#[derive(Debug)]
pub(super) struct Scan {
    pub(super) members: Vec<ScanComponent>,
    /// Bits of the means that are left for later scans.
    pub(super) shift: u8,
    /// MCUs per restart interval; 0 for no restarts.
    pub(super) interval: usize,
}

impl Scan {
    /// Reads the scan that starts at `at`, and returns the offset of the next marker.
    pub(super) fn read(
        &self,
        components: &mut Components,
        bytes: &[u8],
        mut at: usize,
    ) -> Option<usize> {
        // A non-interleaved scan has no padding blocks.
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
            let mut bits = Bits::new(&payload);
            let mut predictor = [0; MAX_COMPONENTS];
            for mcu in first..(first + interval).min(count) {
                let row = mcu / columns;
                let column = mcu % columns;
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

/// Copies the data up to the next marker without stuffed zeros, and returns the marker's offset.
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
