//! The reasons why an image cannot be used.

use crate::{
    file_type::{AVIF, HEIC, LFS},
    limits::{MAX_AREA, MAX_FILE, MAX_JPEG_AREA},
};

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

    /// Under the rules of an earlier version.
    pub(crate) const HEIC: Self = Self::Format(HEIC.is);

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
