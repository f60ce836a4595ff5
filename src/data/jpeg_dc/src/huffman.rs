//! Huffman decoding (ITU-T T.81, annexes C and F). Invalid or missing bits give `None`.

/// Bits of the longest code.
const LONGEST: u32 = 16;

/// Index bits of the table that skips AC coefficients.
const LOOKAHEAD: u32 = 12;

/// Valid bits in a window, at least.
const WINDOW: u32 = 57;

/// Coefficients of a block.
const BLOCK: u32 = 64;

/// A restart interval: its unstuffed bytes, followed by [`Bits::PADDING`] zeros.
#[derive(Debug)]
pub(super) struct Bits<'a> {
    bytes: &'a [u8],
    /// Bits that were read.
    at: usize,
}

impl<'a> Bits<'a> {
    /// Bytes that a window may extend beyond the data.
    pub(super) const PADDING: usize = 8;

    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0 }
    }

    /// The next [`WINDOW`] bits, most significant first.
    fn window(&self) -> Option<u64> {
        let next = self.bytes.get(self.at / 8..)?.first_chunk()?;
        Some(u64::from_be_bytes(*next) << (self.at % 8))
    }

    pub(super) fn bit(&mut self) -> Option<bool> {
        let window = self.window()?;
        self.at += 1;
        Some(window >> 63 == 1)
    }

    /// Whether only the fill bits of the last byte are left.
    pub(super) fn is_at_end(&self) -> bool {
        self.at.div_ceil(8) + Self::PADDING == self.bytes.len()
    }
}

/// A lookup table from the next `longest` bits to `length << 8
///
/// symbol`; 0 marks an invalid code.
#[derive(Debug)]
pub(super) struct Huffman {
    words: Vec<u16>,
    longest: u32,
}

impl Huffman {
    /// Builds the table from a DHT entry: the number of codes of each length, then the symbols.
    pub(super) fn new(definition: &[u8]) -> Option<Self> {
        let (counts, mut values) = definition.split_at_checked(LONGEST as usize)?;
        let longest = counts.iter().rposition(|&count| count > 0)? as u32 + 1;
        let mut words = Vec::with_capacity(1 << longest);
        for (&count, length) in counts.iter().zip(1..=longest) {
            let own;
            (own, values) = values.split_at_checked(usize::from(count))?;
            for &value in own {
                // Canonical codes are consecutive.
                let end = words.len() + (1 << (longest - length));
                if end > 1 << longest {
                    return None;
                }
                words.resize(end, (length as u16) << 8 | u16::from(value));
            }
        }
        words.resize(1 << longest, 0);
        Some(Self { words, longest })
    }

    /// The first symbol in a window, and its code length.
    fn first(&self, window: u64) -> Option<(u32, u32)> {
        let found = u32::from(self.words[(window >> (64 - self.longest)) as usize]);
        (found != 0).then_some((found & 0xff, found >> 8))
    }

    /// Decodes a DC difference.
    pub(super) fn difference(&self, bits: &mut Bits<'_>) -> Option<i32> {
        let window = bits.window()?;
        let (size, length) = self.first(window)?;
        if size >= LONGEST {
            return None;
        }
        bits.at += (length + size) as usize;
        let number = (window << length >> 32 >> (32 - size)) as i32;
        // A leading 0 bit means negative.
        let is_negative = size > 0 && number >> (size - 1) == 0;
        Some(if is_negative { number + 1 - (1 << size) } else { number })
    }
}

/// A run of AC coefficients to skip.
#[derive(Clone, Copy, Debug, Default)]
struct Step {
    /// Its length, which may exceed the lookahead.
    bits: u8,
    coefficients: u8,
    /// Whether it includes the end-of-block code.
    is_end: bool,
}

/// Skips AC coefficients, several per lookup.
#[derive(Debug)]
pub(super) struct AcSkipper {
    codes: Huffman,
    steps: Vec<Step>,
}

impl AcSkipper {
    pub(super) fn new(codes: Huffman) -> Self {
        let steps =
            (0..1_u64 << LOOKAHEAD).map(|bits| steps(&codes, bits << (64 - LOOKAHEAD))).collect();
        Self { codes, steps }
    }

    /// Skips the rest of a block.
    pub(super) fn skip(&self, bits: &mut Bits<'_>) -> Option<()> {
        let mut coefficient = 1;
        let mut window = bits.window()?;
        let mut used = 0;
        loop {
            let mut step = self.steps[(window >> (64 - LOOKAHEAD)) as usize];
            // A full block has no end-of-block code, so the run may reach into the next block.
            if step.bits == 0
                || coefficient + u32::from(step.coefficients) + u32::from(step.is_end) > BLOCK
            {
                step = one(&self.codes, window)?;
            }
            used += u32::from(step.bits);
            coefficient += u32::from(step.coefficients);
            if step.is_end || coefficient >= BLOCK {
                bits.at += used as usize;
                return (coefficient <= BLOCK).then_some(());
            }
            window <<= step.bits;
            if used > WINDOW - LONGEST {
                bits.at += used as usize;
                window = bits.window()?;
                used = 0;
            }
        }
    }
}

/// The coefficient that a window begins with, and the zeros before it.
fn one(codes: &Huffman, window: u64) -> Option<Step> {
    let (value, length) = codes.first(window)?;
    let zeros = value >> 4;
    let size = value & 15;
    let is_end = value == 0;
    // Only ZRL and EOB have size 0.
    if size == 0 && !is_end && zeros != 15 {
        return None;
    }
    let coefficients = if is_end { 0 } else { zeros + 1 };
    Some(Step { bits: (length + size) as u8, coefficients: coefficients as u8, is_end })
}

/// The coefficients whose code words lie in the upper [`LOOKAHEAD`] bits of a window.
fn steps(codes: &Huffman, window: u64) -> Step {
    let mut all = Step::default();
    while u32::from(all.bits) < LOOKAHEAD && !all.is_end {
        let rest = window << all.bits;
        let word = codes.first(rest).map_or(LONGEST, |(_, length)| length);
        if u32::from(all.bits) + word > LOOKAHEAD {
            break;
        }
        let Some(next) = one(codes, rest) else {
            break;
        };
        let coefficients = all.coefficients + next.coefficients;
        if u32::from(coefficients) >= BLOCK {
            break;
        }
        all = Step { bits: all.bits + next.bits, coefficients, is_end: next.is_end };
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Codes of 1 to 16 bits, including EOB and ZRL.
    const DEFINITION: [u8; 16 + 10] = [
        1, 1, 1, 1, 1, 1, 1, 0, 1, 0, 0, 1, 0, 0, 0, 1, // how many
        0x01, 0x11, 0x02, 0x31, 0x41, 0x00, 0xf0, 0x2a, 0xe3, 0xff,
    ];

    #[test]
    fn several_coefficients_at_a_time_are_the_same_as_one_by_one() {
        let skips = AcSkipper::new(Huffman::new(&DEFINITION).unwrap());
        let mut random = blake3::Hasher::new().finalize_xof();
        let mut ends = 0;
        let mut full = 0;
        for _ in 0..20_000 {
            let mut bytes = [0; 200];
            random.fill(&mut bytes);
            let mut slow = Bits::new(&bytes);
            let mut coefficient = 1;
            let expected = loop {
                let Some(step) = slow.window().and_then(|window| one(&skips.codes, window)) else {
                    break None;
                };
                slow.at += usize::from(step.bits);
                coefficient += u32::from(step.coefficients);
                if step.is_end || coefficient >= BLOCK {
                    ends += u32::from(step.is_end);
                    full += u32::from(coefficient == BLOCK);
                    break (coefficient <= BLOCK).then_some(slow.at);
                }
            };
            let mut bits = Bits::new(&bytes);
            assert_eq!(skips.skip(&mut bits).map(|()| bits.at), expected);
        }
        assert!(ends > 100 && full > 100, "{ends} {full}");
    }

    #[test]
    fn an_overfull_table_is_refused() {
        let definition = |counts: [u8; 3]| [&counts[..], &[0; 13], &[1, 2, 3, 4]].concat();
        assert!(Huffman::new(&definition([1, 1, 2])).is_some());
        assert!(Huffman::new(&definition([2, 1, 0])).is_none(), "two words of a bit leave no room");
        assert!(Huffman::new(&definition([0, 0, 5])).is_none(), "a value is missing");
        assert!(Huffman::new(&definition([0, 0, 0])).is_none());
    }

    #[test]
    fn a_difference_has_its_sign_in_the_first_bit() {
        let codes = Huffman::new(&DEFINITION).unwrap();
        // Code 0 means size 1, 110 size 2, and 10 an invalid size.
        for (byte, expected) in [
            (0b0000_0000, Some(-1)),
            (0b0100_0000, Some(1)),
            (0b1100_0000, Some(-3)),
            (0b1100_1000, Some(-2)),
            (0b1101_1000, Some(3)),
            (0b1000_0000, None),
        ] {
            let bytes = [byte, 0, 0, 0, 0, 0, 0, 0];
            assert_eq!(codes.difference(&mut Bits::new(&bytes)), expected);
        }
    }
}
