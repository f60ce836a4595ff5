//! Samples of 16 bits as bytes.
//!
//! Microscopes and industrial cameras store 10 or 12 bits in 16, so the upper byte alone is nearly black. The bits in
//! use are found for a whole set, never for one image: a dark image has to stay dark.

/// The bits that are in use, and the largest sample so far.
#[derive(Clone, Copy, Debug)]
pub(super) struct Depth {
    bits: u8,
    peak: Option<u16>,
}

impl Depth {
    /// All 16 bits, unless fewer are given.
    pub(super) fn new(bits: Option<u8>) -> Self {
        Self { bits: bits.unwrap_or(16).clamp(8, 16), peak: None }
    }

    /// The even number of bits that the samples so far need; `None` if there were none.
    pub(super) fn needed(self) -> Option<u8> {
        self.peak.map(|peak| (16 - peak.leading_zeros() as u8).next_multiple_of(2).max(8))
    }

    /// Pixels of `samples` values each, of which the first `colours` are scaled; transparency uses all bits.
    pub(super) fn narrow(
        &mut self,
        values: impl Iterator<Item = u16>,
        colours: usize,
        samples: usize,
    ) -> Vec<u8> {
        let byte = |(value, channel): (u16, usize)| {
            if channel >= colours {
                return (value >> 8) as u8;
            }
            self.peak = self.peak.max(Some(value));
            u8::try_from(value >> (self.bits - 8)).unwrap_or(u8::MAX)
        };
        values.zip((0..samples).cycle()).map(byte).collect()
    }
}
