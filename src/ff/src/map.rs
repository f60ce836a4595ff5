//! Feature maps: their shape, and their layout in memory.

/// Channels x height x width of an image or a feature map. The units of a dense layer are the
/// channels of a single position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Map {
    /// Values per position: 1 for a grey image, 3 for colour.
    pub channels: usize,
    /// Rows.
    pub height: usize,
    /// Columns.
    pub width: usize,
}

impl Map {
    /// A map with a single position.
    #[must_use]
    pub fn flat(channels: usize) -> Self {
        Self { channels, height: 1, width: 1 }
    }

    /// A square in red, green and blue.
    pub(crate) const fn photo(side: usize) -> Self {
        Self { channels: 3, height: side, width: side }
    }

    /// Height x width.
    #[must_use]
    pub fn positions(self) -> usize {
        self.height.saturating_mul(self.width)
    }

    /// Limits height and width to `side`.
    pub(crate) fn within(self, side: usize) -> Self {
        Self { height: self.height.min(side), width: self.width.min(side), ..self }
    }

    /// Channels x height x width.
    #[must_use]
    pub fn values(self) -> usize {
        self.positions().saturating_mul(self.channels)
    }
}

/// The memory order of a map: group, row, column, channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) map: Map,
    /// Equal groups of channels: the planes of an image, or the shards of a layer.
    pub(crate) groups: usize,
}

impl Layout {
    /// A layout with a single group.
    pub(crate) fn of(map: Map) -> Self {
        Self { map, groups: 1 }
    }

    /// Channels per group.
    pub(crate) fn channels(self) -> usize {
        self.map.channels / self.groups
    }

    /// The offset of the `at`-th value in PyTorch's order (channel, row, column).
    pub(crate) fn offset(self, at: usize) -> usize {
        let positions = self.map.positions();
        let channels = self.channels();
        let channel = at / positions;
        let position = at % positions;
        ((channel / channels) * positions + position) * channels + channel % channels
    }
}
