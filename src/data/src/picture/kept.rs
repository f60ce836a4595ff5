//! Keeps what one decoding of a file gives, so that later stages need not read it again.
//!
//! Rule: whatever is kept gives the same bytes as the file.

use std::io;

use super::{
    BLOCK_SIDE, Decoded, ImageFlaw, Original, Picture,
    raster::{Raster, Target},
    tones::Tones,
};
use crate::{
    frame::Frame,
    limits::MAX_PIXELS,
    shape::Dims,
    store::journal::{Entry, Journal, Key, key_of},
};

/// Raise this when decoding changes.
const PIXEL_VERSION: u32 = 4;

/// What a journal keeps of a file.
#[derive(Clone, Copy)]
pub(crate) enum Product {
    /// Its small image.
    Preview(Target),
    /// All its pixels, or its block means.
    Decoded { by_means: bool },
    /// Its photo in one frame.
    Framed { frame: Frame, by_means: bool },
}

impl Product {
    /// Its key for the file with this name or hash.
    pub(crate) fn key(self, file: &[u8], tones: Tones) -> Key {
        let product = match self {
            Self::Preview(Target::AsIs) => "AsIs".to_owned(),
            Self::Preview(Target::Resized(side)) => format!("Resized({side})"),
            Self::Preview(Target::Photo(frame)) => format!("Photo({})", frame.key()),
            Self::Decoded { by_means } => by_means.to_string(),
            Self::Framed { frame, by_means } => format!("({}, {by_means})", frame.key()),
        };
        let tones = Tones { fast_decode: false, ..tones }.key();
        key_of(&[file, format!("{PIXEL_VERSION} {product} {tones}").as_bytes()])
    }
}

/// A file whose decoded pixels serve several targets.
pub(crate) struct OpenImage<'a> {
    bytes: &'a [u8],
    tones: Tones,
    /// In full, and as block means.
    decoded: [Option<Decoded>; 2],
}

impl<'a> OpenImage<'a> {
    pub(crate) fn new(bytes: &'a [u8], tones: Tones) -> Self {
        Self { bytes, tones, decoded: [None, None] }
    }

    fn decoded(&mut self, target: Target) -> Result<&Decoded, ImageFlaw> {
        let slot =
            |decoded: &Decoded| usize::from(decoded.original.takes_block_means(target, self.tones));
        let known = self
            .decoded
            .iter()
            .flatten()
            .next()
            .map(slot)
            .and_then(|slot| self.decoded[slot].take());
        let decoded = known.map_or_else(|| Decoded::new(self.bytes, target, self.tones), Ok)?;
        Ok(self.decoded[slot(&decoded)].insert(decoded))
    }

    pub(crate) fn picture(&mut self, target: Target) -> Result<Picture, ImageFlaw> {
        self.decoded(target)?.to_picture(target)
    }

    /// Stores the photo in each frame, and returns the bytes written. The decoded pixels serve any frame, so they are
    /// stored instead if they take little more room, or no more than `allowance`.
    pub(crate) fn keep(
        &mut self,
        hash: &[u8],
        frames: &[Frame],
        allowance: usize,
        journal: &Journal,
    ) -> io::Result<usize> {
        let tones = self.tones;
        let allowance =
            allowance.max(frames.iter().map(|frame| frame.values()).sum::<usize>() * 3 / 2);
        let mut is_stored = [false; 2];
        let mut written = 0;
        for &frame in frames {
            let target = Target::Photo(frame);
            let Ok(decoded @ Decoded { image, original }) = self.decoded(target) else { continue };
            let by_means = original.takes_block_means(target, tones);
            if image.pixels.len() > allowance {
                let Ok(Picture { pixels, .. }) = decoded.to_picture(target) else { continue };
                journal.put(Product::Framed { frame, by_means }.key(hash, tones), &(), &pixels)?;
                written += pixels.len();
            } else if !std::mem::replace(&mut is_stored[usize::from(by_means)], true) {
                journal.put(
                    Product::Decoded { by_means }.key(hash, tones),
                    &image.scale,
                    &image.pixels,
                )?;
                written += image.pixels.len();
            }
        }
        Ok(written)
    }
}

/// The photo of a file from what [`OpenImage::keep`] has stored, in three planes.
pub(crate) fn kept_photo(
    hash: &[u8],
    original: Original,
    frame: Frame,
    tones: Tones,
    journal: &Journal,
) -> Option<Vec<u8>> {
    let target = Target::Photo(frame);
    let by_means = original.takes_block_means(target, tones);
    let planes = match journal.get::<()>(Product::Framed { frame, by_means }.key(hash, tones)) {
        Some(entry) => entry.bytes,
        None => {
            let Entry { description: scale, bytes: pixels, .. } =
                journal.get(Product::Decoded { by_means }.key(hash, tones))?;
            let dims @ Dims { height, columns, channels } = original.dims;
            let fits = [1, BLOCK_SIDE].contains(&scale)
                && pixels.len() == height.div_ceil(scale) * columns.div_ceil(scale) * channels;
            if !fits {
                return None;
            }
            let decoded = Decoded { image: Raster { dims, scale, pixels }, original };
            decoded.to_picture(target).ok()?.pixels
        }
    };
    let photo = planes.repeat(3 / original.dims.channels);
    (photo.len() == frame.values()).then_some(photo)
}

impl Picture {
    /// Whether a stored description fits the pixels.
    pub(crate) fn is_sound(&self) -> bool {
        let Dims { height, columns, channels } = self.dims;
        let original = self.original.dims;
        [1, 3].contains(&channels)
            && original.channels == channels
            && [original.height, original.columns]
                .iter()
                .all(|side| (1..=MAX_PIXELS).contains(side))
            && Dims::new(height, columns, channels)
                .is_some_and(|dims| dims.values() == self.pixels.len())
    }

    /// What the file of this unchanged picture gives for another target; `None` if only the file can tell.
    pub(crate) fn resized(&self, target: Target) -> Option<Self> {
        let Self { dims, original, .. } = *self;
        let turns_last = matches!(target, Target::Photo(frame) if !frame.turns_first());
        if original.takes_block_means(target, Tones::default())
            || (turns_last && original.orientation.is_some())
        {
            return None;
        }
        let area = dims.height * dims.columns;
        let pixels =
            (0..area).flat_map(|at| self.pixels[at..].iter().step_by(area)).copied().collect();
        let upright = Decoded {
            image: Raster { dims, scale: 1, pixels },
            original: Original { orientation: None, ..original },
        };
        Some(Self { original, ..upright.to_picture(target).ok()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::picture::{decode_for, photo, photo_pair};

    #[test]
    fn products_keep_their_keys() {
        let frame = "Frame { side: 224, resized: 235, turn: First, is_squeezed: false }";
        let tones = "Tones { bits: None, window: None, ground: None, fast_decode: false }";
        for (product, text) in [
            (Product::Preview(Target::AsIs), "AsIs".to_owned()),
            (Product::Preview(Target::Resized(64)), "Resized(64)".to_owned()),
            (Product::Preview(Target::Photo(Frame::TIMM)), format!("Photo({frame})")),
            (Product::Decoded { by_means: true }, "true".to_owned()),
            (Product::Framed { frame: Frame::TIMM, by_means: false }, format!("({frame}, false)")),
        ] {
            let key = product.key(b"hash", Tones { fast_decode: true, ..Tones::default() });
            assert_eq!(key, key_of(&[b"hash", format!("4 {text} {tones}").as_bytes()]));
        }
    }

    #[test]
    fn whatever_is_kept_gives_the_bytes_of_the_file() {
        let pixels = Vec::from_iter((0..3 * 100 * 171).map(|at: u32| (at * 31 % 251) as u8));
        let png = crate::png_file([3, 100, 171], &pixels).unwrap();
        let jpeg = include_bytes!("../../../../tests/data/wide.jpg");
        let tones = Tones::default();
        // The smallest sides take a JPEG's block means.
        let frames = [Frame::whole(4), Frame::whole(30), Frame::whole(50).squeezed(true)];
        for (file, side, allowance) in
            [(&png[..], 64, 0), (&png, 64, usize::MAX), (jpeg, 64, 0), (jpeg, 3, usize::MAX)]
        {
            let journal = Journal::temporary(&std::env::temp_dir());
            let mut image = OpenImage::new(file, tones);
            let original = image.picture(Target::Resized(side)).unwrap().original;
            image.keep(b"hash", &frames, allowance, &journal).unwrap();
            let kept = |frame| kept_photo(b"hash", original, frame, tones, &journal);
            assert!(frames.iter().all(|frame| kept(*frame) == photo(file, tones, *frame).ok()));
            let pair = [frames[0], frames[2]];
            assert_eq!(photo_pair(file, tones, pair).unwrap().map(Some), pair.map(kept));
            assert_eq!(
                kept(Frame::TIMM),
                photo(file, tones, Frame::TIMM).ok().filter(|_| allowance > 0)
            );
        }
        let unchanged = decode_for(&png, Target::AsIs, tones).unwrap();
        for target in [Target::Resized(64), Target::Photo(Frame::TIMM)] {
            assert_eq!(
                unchanged.resized(target).unwrap().pixels,
                decode_for(&png, target, tones).unwrap().pixels
            );
        }
    }
}
