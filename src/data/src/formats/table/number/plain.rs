//! The numbers that most cells hold: digits, perhaps with a minus and one decimal mark.

use super::Mark;

/// So many digits, and their power of ten, are exact as floats. Their quotient is then rounded correctly.
const EXACT_DIGITS: usize = 15;

const POWERS: [f64; EXACT_DIGITS + 1] =
    [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15];

#[derive(Clone, Copy, Debug)]
pub(super) struct Plain {
    /// The value if its mark is decimal.
    pub(super) value: f64,
    pub(super) mark: Option<Mark>,
    /// The value if its mark separates thousands, where it can.
    pub(super) grouped: Option<f64>,
}

impl Plain {
    /// Gives what `Numeral` gives, or nothing.
    #[inline]
    pub(super) fn of(cell: &str) -> Option<Self> {
        let digits = cell.strip_prefix('-').unwrap_or(cell).as_bytes();
        let mut whole = 0_u64;
        let mut mark_at = None;
        for (at, byte) in digits.iter().enumerate() {
            match byte {
                b'0'..=b'9' => whole = whole.wrapping_mul(10).wrapping_add(u64::from(byte - b'0')),
                b'.' | b',' if mark_at.is_none() && at > 0 && at + 1 < digits.len() => {
                    mark_at = Some(at)
                }
                _ => return None,
            }
        }
        let mark = mark_at.map(|at| if digits[at] == b'.' { Mark::Point } else { Mark::Comma });
        let places = mark_at.map_or(0, |at| digits.len() - at - 1);
        let whole = if digits.len() < cell.len() { -(whole as f64) } else { whole as f64 };
        let value = match digits.len() {
            1..=EXACT_DIGITS => whole / POWERS[places],
            _ => cell.parse().ok().filter(|number: &f64| number.is_finite())?,
        };
        let is_grouped = places == 3 && digits.len() <= 7 && digits[0] != b'0';
        Some(Self { value, mark, grouped: is_grouped.then_some(whole) })
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Numeral, *};
    use crate::digits::random::Stream;

    #[test]
    fn plain_numbers_have_the_bits_that_the_general_reader_gives() {
        let mut random = Stream::new(1, 0, 0);
        for _ in 0..50_000 {
            let length = 1 + random.below(22);
            let mut cell: String = (0..length).map(|_| random.below(10).to_string()).collect();
            cell.insert_str(random.below(length + 1), ["", ".", ","][random.below(3)]);
            cell.insert_str(0, ["", "-"][random.below(2)]);
            let Some(plain) = Plain::of(&cell) else { continue };
            let mark = plain.mark.unwrap_or(Mark::Point);
            let read = |mark| Numeral::of(&cell).unwrap().value(mark).map(f64::to_bits);
            assert_eq!(read(mark), Some(plain.value.to_bits()), "{cell}");
            let other = if plain.mark.is_some() { plain.grouped } else { Some(plain.value) };
            assert_eq!(read(mark.other()), other.map(f64::to_bits), "{cell}");
        }
    }
}
