//! What every decoder gives, and what it may be given.
//!
//! Rule: measures are compared with their bounds before there is room for the pixels.

use super::flaw::ImageFlaw;
use crate::{
    limits::{MAX_AREA, MAX_PIXELS},
    shape::Dims,
};

/// An image as its decoder gives it.
#[derive(Debug)]
pub(super) struct Raster {
    pub(super) dims: Dims,
    /// Pixels, each way, that a stored one is the mean of; there may be fewer at the right and the lower edge.
    pub(super) scale: usize,
    /// The stored pixels, their channels side by side.
    pub(super) pixels: Vec<u8>,
}

/// The size that an image may have.
#[derive(Clone, Copy, Debug)]
pub(super) enum Target {
    /// It is used as it is.
    AsIs,
    /// It becomes a square of this side, pixels.
    Resized(usize),
}

impl Target {
    /// The most pixels, planes together where it is used as it is.
    pub(super) fn most(self) -> usize {
        match self {
            Self::AsIs => MAX_PIXELS,
            Self::Resized(_) => MAX_AREA,
        }
    }

    /// A frame within bounds.
    pub(super) fn check(
        self,
        height: usize,
        columns: usize,
        channels: usize,
    ) -> Result<Dims, ImageFlaw> {
        let large = || ImageFlaw::Large { columns, height };
        let area = height.checked_mul(columns).ok_or_else(large)?;
        match self {
            Self::AsIs => Dims::new(height, columns, channels).ok_or_else(large),
            Self::Resized(_) if (1..=MAX_AREA).contains(&area) => {
                Ok(Dims { height, columns, channels })
            }
            Self::Resized(_) => Err(large()),
        }
    }
}

/// The decoder gave up.
pub(super) fn damaged(error: impl std::fmt::Display) -> ImageFlaw {
    ImageFlaw::Damaged(error.to_string())
}

/// The pixels as they look on white paper, without their alpha channel.
pub(super) fn on_white(pixels: &[u8], channels: usize) -> Vec<u8> {
    let white = u16::from(u8::MAX);
    let mut all = Vec::with_capacity(pixels.len() / (channels + 1) * channels);
    for pixel in pixels.chunks_exact(channels + 1) {
        let alpha = u16::from(pixel[channels]);
        let mixed = |&ink: &u8| (u16::from(ink) * alpha + white * (white - alpha) + 127) / white;
        all.extend(pixel[..channels].iter().map(|ink| mixed(ink) as u8));
    }
    all
}
