//! Quantisation of changes: each row holds integer multiples of its own power of two.
//!
//! Rule: quantised rows encode losslessly, and quantising is idempotent. Both hold because
//! multiplying by a power of two is exact.

use crate::numerics::reductions::{all, byte, largest, nearest};
use crate::numerics::simd::vectorized;
use crate::spec::Delta;

/// The range in which squares stay finite.
const EXPONENTS: std::ops::RangeInclusive<i32> = -60..=60;

/// The exponent of a row of zeros.
const ZEROS: i8 = i8::MIN;

/// The contents of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowKind {
    /// Changes and first moments, which have signs.
    Signed,
    /// Second moments, whose roots are sent.
    Squares,
}

/// The largest weight allowed, 2^60. Up to here, a chapter's change can still be encoded.
const LARGEST: f32 = (1u64 << 60) as f32;

impl RowKind {
    /// Whether a checkpoint may hold these numbers.
    #[must_use]
    pub fn allows(self, numbers: &[f32]) -> bool {
        vectorized!(match self {
            Self::Signed => all(numbers, |x| x.abs() <= LARGEST),
            Self::Squares => all(numbers, |x| (0.0..=f32::MAX).contains(&x)),
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Grid {
    /// The largest multiple of changes and first moments, which have signs.
    signed: f32,
    /// The largest multiple of the roots of second moments.
    unsigned: f32,
    /// Multiples in a byte.
    per_byte: usize,
}

impl Grid {
    /// `None` for the exact encoding.
    pub(super) fn of(delta: Delta) -> Option<Self> {
        match delta {
            Delta::F32 => None,
            Delta::U8 => Some(Self { signed: 127.0, unsigned: 255.0, per_byte: 1 }),
            Delta::U4 => Some(Self { signed: 7.0, unsigned: 15.0, per_byte: 2 }),
        }
    }

    pub(super) fn round(self, row: &mut [f32], kind: RowKind) {
        vectorized!(match kind {
            RowKind::Signed => self.round_to_nearest(row),
            RowKind::Squares => self.round_up(row),
        });
    }

    #[inline(always)]
    fn round_to_nearest(self, row: &mut [f32]) {
        let (step, inverse) = powers(exponent(largest(row), self.signed));
        let most = self.signed;
        row.iter_mut().for_each(|x| *x = nearest((*x * inverse).clamp(-most, most)) * step);
    }

    /// Rounds the roots of second moments up, because smaller ones would cause larger steps.
    #[inline(always)]
    fn round_up(self, row: &mut [f32]) {
        row.iter_mut().for_each(|x| *x = x.sqrt());
        let (step, inverse) = powers(exponent(largest(row), self.unsigned));
        for x in row {
            let root = (*x * inverse).ceil() * step;
            *x = root * root;
        }
    }

    /// Appends a row that is on this grid: its exponent, then its multiples.
    #[inline(always)]
    fn put(self, row: &[f32], kind: RowKind, bytes: &mut Vec<u8>) {
        match kind {
            RowKind::Signed => self.pack(row, self.signed, |x| x, bytes),
            RowKind::Squares => self.pack(row, self.unsigned, f32::sqrt, bytes),
        }
    }

    /// `value` must keep the order of magnitudes.
    #[inline(always)]
    fn pack(self, row: &[f32], top: f32, value: impl Fn(f32) -> f32, bytes: &mut Vec<u8>) {
        let exponent = exponent(value(largest(row)), top);
        let (_, inverse) = powers(exponent);
        bytes.push(exponent.to_le_bytes()[0]);
        let start = bytes.len();
        bytes.resize(start + row.len().div_ceil(self.per_byte), 0);
        let bytes = &mut bytes[start..];
        let multiple = |x: &f32| byte(value(*x) * inverse);
        if self.per_byte == 1 {
            return bytes.iter_mut().zip(row).for_each(|(to, x)| *to = multiple(x));
        }
        let (pairs, odd) = row.as_chunks();
        for (to, [low, high]) in bytes.iter_mut().zip(pairs) {
            *to = multiple(high) << 4 | multiple(low) & 15;
        }
        bytes.last_mut().into_iter().zip(odd).for_each(|(to, low)| *to = multiple(low) & 15);
    }

    /// Decodes onto the end of `row`. Returns false if the bytes are invalid.
    #[inline(always)]
    fn read(self, bytes: &[u8], width: usize, kind: RowKind, row: &mut Vec<f32>) -> bool {
        let [exponent, bytes @ ..] = bytes else { return false };
        let exponent = i8::from_le_bytes([*exponent]);
        let (step, _) = powers(exponent);
        let is_zeros = exponent == ZEROS && bytes.iter().all(|byte| *byte == 0);
        if !is_zeros && !EXPONENTS.contains(&i32::from(exponent)) {
            return false;
        }
        let first = row.len();
        row.resize(first + width, 0.0);
        let row = &mut row[first..];
        let square = |multiple: u8| (f32::from(multiple) * step) * (f32::from(multiple) * step);
        // Moving a half byte to the top and back extends its sign.
        let spare = 8 - 8 / self.per_byte;
        let signed = |multiple: u8| f32::from((multiple << spare).cast_signed() >> spare) * step;
        let is_padded = match kind {
            RowKind::Signed => self.unpack(bytes, row, signed),
            RowKind::Squares => self.unpack(bytes, row, square),
        };
        let reach = self.reach(kind, step);
        is_padded && all(row, |x| x.abs() <= reach)
    }

    /// Fills `row` with the value of each multiple. Returns false if an unused half byte is not zero.
    #[inline(always)]
    fn unpack(self, bytes: &[u8], row: &mut [f32], value: impl Fn(u8) -> f32) -> bool {
        if self.per_byte == 1 {
            row.iter_mut().zip(bytes).for_each(|(x, byte)| *x = value(*byte));
            return true;
        }
        let (pairs, odd) = row.as_chunks_mut();
        for (pair, byte) in pairs.iter_mut().zip(bytes) {
            *pair = [value(byte & 15), value(byte >> 4)];
        }
        let ([x], Some(byte)) = (odd, bytes.last()) else { return true };
        *x = value(byte & 15);
        byte >> 4 == 0
    }

    /// The largest value that a row can hold.
    fn reach(self, kind: RowKind, step: f32) -> f32 {
        match kind {
            RowKind::Signed => self.signed * step,
            RowKind::Squares => (self.unsigned * step) * (self.unsigned * step),
        }
    }
}

impl Delta {
    /// Bytes of a row of `width` numbers.
    #[must_use]
    pub fn row_len(self, width: usize) -> usize {
        Grid::of(self).map_or(4 * width, |grid| 1 + width.div_ceil(grid.per_byte))
    }

    /// Adds a decoded row to `sums`.
    #[doc(hidden)]
    pub fn add_row(sums: &mut [f32], row: &[f32]) {
        vectorized!(sums.iter_mut().zip(row).for_each(|(sum, term)| *sum += term));
    }

    /// Multiplies a row by `factor`, and quantises it.
    pub fn scale_row(self, row: &mut [f32], factor: f32, kind: RowKind) {
        vectorized!(row.iter_mut().for_each(|x| *x *= factor));
        if let Some(grid) = Grid::of(self) {
            grid.round(row, kind);
        }
    }

    /// Encodes a row. This is lossless if the row is already quantised.
    pub fn put_row(self, row: &[f32], kind: RowKind, bytes: &mut Vec<u8>) {
        match Grid::of(self) {
            Some(grid) => vectorized!(grid.put(row, kind, bytes)),
            None => bytes.extend(row.iter().flat_map(|x| x.to_le_bytes())),
        }
    }

    /// Decodes `width` numbers onto the end of `row`. Returns false if the bytes are invalid.
    #[must_use]
    pub fn read_row(self, bytes: &[u8], width: usize, kind: RowKind, row: &mut Vec<f32>) -> bool {
        if bytes.len() != self.row_len(width) {
            return false;
        }
        if let Some(grid) = Grid::of(self) {
            return vectorized!(grid.read(bytes, width, kind, row));
        }
        let first = row.len();
        let (words, _) = bytes.as_chunks();
        row.extend(words.iter().map(|word| f32::from_le_bytes(*word)));
        let least = if kind == RowKind::Signed { f32::MIN } else { 0.0 };
        vectorized!(all(&row[first..], |x| (least..=f32::MAX).contains(&x)))
    }
}

/// The smallest e with `top` x 2^e >= `most`, or [`ZEROS`] for a negligible row.
fn exponent(most: f32, top: f32) -> i8 {
    let bits = (most / top).to_bits();
    let floor = (bits >> 23) as i32 - 127;
    let exponent = floor + i32::from(bits & 0x007f_ffff != 0);
    let &least = EXPONENTS.start();
    let &greatest = EXPONENTS.end();
    let exponent = exponent.clamp(least, greatest);
    // A row whose maximum is at most half a step counts as zeros.
    if most * powers(exponent as i8).1 > 0.5 { exponent as i8 } else { ZEROS }
}

/// Two to the power of an exponent, and one over that; zeros for [`ZEROS`].
fn powers(exponent: i8) -> (f32, f32) {
    if exponent == ZEROS {
        return (0.0, 0.0);
    }
    let power = |exponent: i32| f32::from_bits(((exponent + 127) as u32) << 23);
    (power(i32::from(exponent)), power(-i32::from(exponent)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::{Key, Purpose};

    /// Rows of all magnitudes, some of them zeros, with a sign or without.
    fn rows(kind: RowKind) -> Vec<Vec<f32>> {
        let mut stream = Key::new(7, Purpose::Data).stream();
        let mut row = |width: i32, exponent: i32| {
            let size = libm::ldexpf(1.0, exponent);
            let number = |_| size * stream.normal();
            let signed: Vec<f32> = (0..width).map(number).collect();
            if kind == RowKind::Signed { signed } else { signed.iter().map(|x| x * x).collect() }
        };
        let sizes = [(1, 0), (7, -9), (40, 3), (33, -30), (16, 20), (5, -70), (9, 30)];
        let mut rows: Vec<Vec<f32>> = sizes.map(|(width, at)| row(width, at)).to_vec();
        rows.extend([vec![0.0; 6], Vec::new(), vec![0.0, 1.0, 0.0]]);
        rows
    }

    #[test]
    fn quantised_rows_are_stable_and_encode_losslessly() {
        for delta in [Delta::U8, Delta::U4] {
            let grid = Grid::of(delta).unwrap();
            for kind in [RowKind::Signed, RowKind::Squares] {
                for mut row in rows(kind) {
                    let before = row.clone();
                    grid.round(&mut row, kind);
                    let most = largest(&before);
                    let error = before.iter().zip(&row).map(|(x, y)| (x - y).abs());
                    let allowed = most * if delta == Delta::U8 { 0.02 } else { 0.3 } + 1e-20;
                    assert!(error.clone().all(|error| error <= allowed), "{before:?} {row:?}");
                    let mut again = row.clone();
                    grid.round(&mut again, kind);
                    assert_eq!(again, row, "{delta:?} {kind:?}");
                    let mut bytes = Vec::new();
                    delta.put_row(&row, kind, &mut bytes);
                    assert_eq!(bytes.len(), delta.row_len(row.len()));
                    let mut read = Vec::new();
                    assert!(delta.read_row(&bytes, row.len(), kind, &mut read));
                    assert_eq!(read, row);
                }
            }
        }
    }

    #[test]
    fn second_moments_do_not_shrink() {
        for mut row in rows(RowKind::Squares) {
            let before = row.clone();
            Grid::of(Delta::U8).unwrap().round(&mut row, RowKind::Squares);
            let is_zero = row.iter().all(|x| *x == 0.0);
            assert!(is_zero || before.iter().zip(&row).all(|(x, y)| *y >= *x * 0.999_999));
        }
    }

    #[test]
    fn invalid_rows_are_refused() {
        let read = |delta: Delta, bytes: &[u8], width, kind| {
            delta.read_row(bytes, width, kind, &mut Vec::new())
        };
        let signed = RowKind::Signed;
        let squares = RowKind::Squares;
        assert!(read(Delta::U8, &[0, 1, 255], 2, signed));
        assert!(!read(Delta::U8, &[0, 1], 2, signed) && !read(Delta::U8, &[0, 1, 2, 3], 2, signed));
        assert!(!read(Delta::U8, &[100, 1, 2], 2, signed), "its power of two is too large");
        assert!(!read(Delta::U8, &[0, 128, 2], 2, signed), "-128 is out of range");
        assert!(read(Delta::U8, &[0, 128, 2], 2, squares));
        assert!(
            read(Delta::U8, &[128, 0, 0], 2, signed) && !read(Delta::U8, &[128, 1, 0], 2, signed)
        );
        assert!(read(Delta::U4, &[0, 0x17, 0x0f], 3, signed));
        assert!(!read(Delta::U4, &[0, 0x18, 0x0f], 3, signed), "-8 is out of range");
        assert!(!read(Delta::U4, &[0, 0x17, 0x1f], 3, signed), "the padding is not zero");
        let [nan, negative] = [f32::NAN, -1.0].map(f32::to_le_bytes);
        assert!(!read(Delta::F32, &nan, 1, signed) && !read(Delta::F32, &negative, 1, squares));
        assert!(read(Delta::F32, &negative, 1, signed));
    }
}
