//! The output of the decoders, and the limits on its size.

use super::flaw::ImageFlaw;
use crate::{
    frame::Frame,
    limits::{MAX_AREA, MAX_PIXELS, memory},
    shape::Dims,
};

/// For the pixels, and for a copy or the coefficients of a progressive JPEG.
const BYTES_PER_PIXEL: u64 = 12;

#[derive(Clone, Debug)]
pub(super) struct Raster {
    pub(super) dims: Dims,
    /// Each stored pixel is the mean of `scale` x `scale` pixels, fewer at the right and bottom edges.
    pub(super) scale: usize,
    /// With interleaved channels.
    pub(super) pixels: Vec<u8>,
}

/// The use of an image, which determines its size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    AsIs,
    /// A square of this side.
    Resized(usize),
    /// The input of a backbone.
    Photo(Frame),
}

impl Target {
    /// The limit on values for an unchanged image, and on pixels for a resized one.
    pub(super) fn most(self) -> usize {
        match self {
            Self::AsIs => MAX_PIXELS,
            Self::Resized(_) | Self::Photo(_) => MAX_AREA,
        }
    }

    /// As [`Target::check_size`], and that there is memory to decode it.
    pub(super) fn check(
        self,
        height: usize,
        columns: usize,
        channels: usize,
    ) -> Result<Dims, ImageFlaw> {
        let dims = self.check_size(height, columns, channels)?;
        memory::require((height * columns) as u64 * BYTES_PER_PIXEL)
            .map_err(|_| ImageFlaw::NO_MEMORY)?;
        Ok(dims)
    }

    pub(super) fn check_size(
        self,
        height: usize,
        columns: usize,
        channels: usize,
    ) -> Result<Dims, ImageFlaw> {
        let large = || ImageFlaw::Large { columns, height };
        let area = height.checked_mul(columns).ok_or_else(large)?;
        match self {
            Self::AsIs => Dims::new(height, columns, channels).ok_or_else(large),
            Self::Resized(_) | Self::Photo(_) if (1..=MAX_AREA).contains(&area) => {
                Ok(Dims { height, columns, channels })
            }
            Self::Resized(_) | Self::Photo(_) => Err(large()),
        }
    }
}

pub(super) fn damaged(error: impl std::fmt::Display) -> ImageFlaw {
    ImageFlaw::Damaged(error.to_string())
}
