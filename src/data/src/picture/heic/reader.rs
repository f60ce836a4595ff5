//! Reads the numbers and boxes that a HEIC file is made of. Past the end, every read gives `None`.

/// The type of a box, an item or a reference.
pub(super) type Kind = [u8; 4];

/// A photo has a few for each tile.
const MAX_BOXES: usize = 1 << 14;

#[derive(Clone, Copy, Debug)]
pub(super) struct Reader<'a> {
    bytes: &'a [u8],
    /// In bits.
    position: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, position: 0 }
    }

    pub(super) fn rest(&self) -> &'a [u8] {
        self.bytes.get(self.position / 8..).unwrap_or_default()
    }

    pub(super) fn skip(&mut self, bits: usize) -> Option<()> {
        self.position = self.position.checked_add(bits)?;
        (self.position.div_ceil(8) <= self.bytes.len()).then_some(())
    }

    pub(super) fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        let bytes = self.rest().get(..count)?;
        self.skip(count * 8).map(|()| bytes)
    }

    pub(super) fn flag(&mut self) -> Option<bool> {
        let bit = self.rest().first()? & (0x80 >> (self.position % 8));
        self.skip(1).map(|()| bit != 0)
    }

    pub(super) fn number(&mut self, bits: usize) -> Option<usize> {
        (0..bits)
            .try_fold(0_usize, |high, _| Some(high.checked_mul(2)? + usize::from(self.flag()?)))
    }

    /// A number of up to 32 bits in the exponential Golomb code.
    pub(super) fn golomb(&mut self) -> Option<usize> {
        let zeros = (0..32).find(|_| self.flag() == Some(true))?;
        Some((1 << zeros) - 1 + self.number(zeros)?)
    }

    pub(super) fn skip_golombs(&mut self, count: usize) -> Option<()> {
        (0..count).try_for_each(|_| self.golomb().map(drop))
    }

    /// Bytes that follow their count.
    pub(super) fn counted(&mut self, bits: usize) -> Option<&'a [u8]> {
        let count = self.number(bits)?;
        self.bytes(count)
    }

    pub(super) fn kind(&mut self) -> Option<Kind> {
        self.bytes(4)?.try_into().ok()
    }

    /// Reads the version and flags of a box, and returns the bits of its ids, which doubled in version `since`.
    pub(super) fn id_bits(&mut self, since: usize) -> Option<usize> {
        Some(if self.number(32)? >> 24 < since { 16 } else { 32 })
    }

    /// The boxes up to the first that is not whole, since some phones append other data.
    pub(super) fn boxes(mut self) -> impl Iterator<Item = (Kind, Self)> {
        let next = move || {
            let (size, kind) = (self.number(32)?, self.kind()?);
            let length = match size {
                0 => self.rest().len(),
                1 => self.number(64)?.checked_sub(16)?,
                _ => size.checked_sub(8)?,
            };
            Some((kind, Self::new(self.bytes(length)?)))
        };
        std::iter::from_fn(next).take(MAX_BOXES)
    }

    pub(super) fn child(self, wanted: &Kind) -> Option<Self> {
        self.boxes().find_map(|(kind, content)| (kind == *wanted).then_some(content))
    }
}
