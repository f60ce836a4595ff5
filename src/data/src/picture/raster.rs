//! The output of the decoders, the limits on its size, and the reasons why an image cannot be used.

use crate::{
    file_type::{AVIF, HEIC, LFS},
    frame::Frame,
    limits::{MAX_AREA, MAX_FILE, MAX_JPEG_AREA, MAX_PIXELS, memory},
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

/// The reason why an image cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImageFlaw {
    /// Its format is not supported.
    #[error("is {0}{way}", way = advice_for(.0))]
    Format(&'static str),
    /// Its colours cannot be converted.
    #[error("is {0}, neither grey nor RGB; save it as grey or RGB")]
    Colours(&'static str),
    /// It is empty or too large.
    #[error(
        "is {columns} x {height} pixels, where width x height may be 1 to {MAX_AREA}, or in an ordinary JPEG {MAX_JPEG_AREA}; scale it down"
    )]
    Large {
        /// Its width.
        columns: usize,
        /// Its height.
        height: usize,
    },
    /// It differs in size from a model's input that is not square.
    #[error("is {found}, where the model sees {} x {}; scale it to that", wanted.0, wanted.1)]
    Size {
        /// Its dimensions.
        found: String,
        /// The model's width and height.
        wanted: (usize, usize),
    },
    /// The file is too large.
    #[error("has more than {MAX_FILE} bytes; scale it down")]
    Heavy,
    /// The decoder gave up.
    #[error("is cut or damaged ({0}); replace it with a fresh copy")]
    Damaged(String),
}

const TOO_LARGE_HERE: &str =
    "too large for the free memory; close other programs, or scale it down";
const GONE: &str = "no longer there";
const LOCKED: &str = "not readable; check its permissions and its disk";
const UNUSUAL: &str = "a kind of HEIC that is not read, such as monochrome, transparent or 4:2:2; export it as JPEG or PNG";

impl ImageFlaw {
    /// The file was deleted after it had been listed. The released enum cannot get a variant for that.
    pub(crate) const VANISHED: Self = Self::Format(GONE);

    pub(crate) const UNREADABLE: Self = Self::Format(LOCKED);

    #[cfg(feature = "heic")]
    pub(super) const UNUSUAL_HEIC: Self = Self::Format(UNUSUAL);

    /// This ends a reading, because a set must not depend on the machine.
    pub(crate) const NO_MEMORY: Self = Self::Format(TOO_LARGE_HERE);
}

/// The rest of the sentence about a file of this kind.
fn advice_for(kind: &str) -> String {
    match [AVIF, HEIC, LFS].iter().find(|form| form.is == kind) {
        Some(form) => format!("; {}", form.way),
        None if [GONE, LOCKED, TOO_LARGE_HERE, UNUSUAL].contains(&kind) => String::new(),
        None => ", no PNG, JPEG, WebP, GIF or BMP; convert it to one of these".to_owned(),
    }
}
