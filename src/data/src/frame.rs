//! The square of a photo that a pretrained network sees.

/// The side of the square of [`Frame::TIMM`], and the largest that a ResNet reads.
pub const PHOTO_SIDE: usize = 224;

/// The largest side of any frame.
pub const MAX_PHOTO_SIDE: usize = 448;

/// When a photo gets its Exif orientation. The crop is not symmetric, so the order matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Turn {
    /// Before it is resized and cropped.
    First,
    /// After that, as in version 0.2.0, whose runs name such features in their data ids.
    Last,
}

/// A photo is resized by its shorter side, and cropped to a central square; or it is squeezed into the square.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame {
    side: usize,
    resized: usize,
    turn: Turn,
    is_squeezed: bool,
}

impl Frame {
    /// timm's preprocessing for the first backbone, whose square keeps 95 % of the shorter side.
    pub const TIMM: Self =
        Self { side: PHOTO_SIDE, resized: 235, turn: Turn::First, is_squeezed: false };

    /// A square of `side` pixels over the whole shorter side.
    pub fn whole(side: usize) -> Self {
        Self { side, resized: side, turn: Turn::First, is_squeezed: false }
    }

    /// This frame with another [`Turn`].
    #[must_use]
    pub fn turned(self, turn: Turn) -> Self {
        Self { turn, ..self }
    }

    /// Sets whether the square holds all of a photo.
    #[must_use]
    pub fn squeezed(self, is_squeezed: bool) -> Self {
        Self { is_squeezed, ..self }
    }

    /// Whether the longer side is resized to the square, too.
    pub fn is_squeezed(self) -> bool {
        self.is_squeezed
    }

    /// The side of the square.
    pub fn side(self) -> usize {
        self.side
    }

    /// The shorter side before cropping.
    pub fn resized(self) -> usize {
        self.resized
    }

    /// The values of its three planes.
    pub fn values(self) -> usize {
        3 * self.side * self.side
    }

    /// Its text in the key of a cache, which never changes.
    #[doc(hidden)]
    pub fn key(&self) -> String {
        let Self { side, resized, turn, is_squeezed } = self;
        let turn = match turn {
            Turn::First => "First",
            Turn::Last => "Last",
        };
        format!(
            "Frame {{ side: {side}, resized: {resized}, turn: {turn}, is_squeezed: {is_squeezed} }}"
        )
    }

    pub(crate) fn turns_first(self) -> bool {
        self.turn == Turn::First
    }
}
