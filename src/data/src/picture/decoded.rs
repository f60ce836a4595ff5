//! Keeps the photos that the first reading has decoded, so that later stages only resize them.
//!
//! Rule: a kept photo gives the same bytes as its file. What does not fit is decoded again.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

use super::{
    Decoded, ImageFlaw, Picture, min_side_for_block_means, model_input::photo, raster::Target,
    tones::Tones,
};
use crate::{frame::Frame, limits::memory};

const MAX_BYTES: u64 = 1 << 30;
/// Where the free memory is unknown.
const MODEST_BYTES: u64 = 128 << 20;
/// The budget is at most the free memory divided by this.
const MEMORY_PARTS: u64 = 16;
/// Smaller images decode in no time.
const MIN_SIDE: usize = 64;

#[derive(Debug, Default)]
struct Kept {
    room: usize,
    photos: BTreeMap<[u8; 32], (Tones, Arc<Decoded>)>,
}

/// Decoded photos by the hashes of their files. The default has no room.
#[derive(Debug, Default)]
pub struct DecodedPhotos(Mutex<Kept>);

impl DecodedPhotos {
    /// With a modest share of this machine's memory.
    pub fn with_room() -> Self {
        let room = memory::room().map_or(MODEST_BYTES, |free| MAX_BYTES.min(free / MEMORY_PARTS));
        Self(Mutex::new(Kept { room: room as usize, photos: BTreeMap::new() }))
    }

    /// Decodes an image, as a square of `side` pixels if given, and keeps it if there is room.
    pub(crate) fn decode(
        &self,
        file: &[u8],
        hash: [u8; 32],
        side: Option<usize>,
        tones: Tones,
    ) -> Result<Picture, ImageFlaw> {
        let target = side.map_or(Target::AsIs, Target::Resized);
        let decoded = Decoded::new(file, target, tones)?;
        let picture = decoded.to_picture(target)?;
        let mut kept = self.0.lock();
        let room = kept.room.checked_sub(decoded.image.pixels.len());
        if let Some(room) = room.filter(|_| picture.shorter_side >= MIN_SIDE) {
            let earlier = kept.photos.insert(hash, (tones, decoded.into()));
            kept.room = room + earlier.map_or(0, |(_, earlier)| earlier.image.pixels.len());
        }
        Ok(picture)
    }

    /// As [`photo`].
    ///
    /// # Errors
    /// If it is not an image.
    pub fn photo(&self, file: &[u8], tones: Tones, frame: Frame) -> Result<Vec<u8>, ImageFlaw> {
        let target = Target::Photo(frame);
        let suits = |(own_tones, decoded): &(Tones, Arc<Decoded>)| {
            let dims = decoded.image.dims;
            let wants_means = decoded.is_jpeg
                && dims.height.min(dims.columns) >= min_side_for_block_means(target);
            *own_tones == tones && wants_means == (decoded.image.scale > 1)
        };
        let hash = blake3::hash(file);
        let kept = self.0.lock().photos.get(hash.as_bytes()).cloned();
        let Some((_, decoded)) = kept.filter(suits) else { return photo(file, tones, frame) };
        let picture = decoded.to_picture(target)?;
        Ok(picture.pixels.repeat(3 / picture.dims.channels))
    }

    /// Gives the memory back.
    pub fn clear(&self) {
        *self.0.lock() = Kept::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kept_photo_gives_the_bytes_of_its_file() {
        let pixels = Vec::from_iter((0..3 * 130 * 171).map(|at: u32| (at * 31 % 251) as u8));
        let png = crate::png_file([3, 130, 171], &pixels).unwrap();
        let jpeg = include_bytes!("../../../../tests/data/wide.jpg");
        let tones = Tones::default();
        // The smallest sides take a JPEG's block means.
        for (file, side) in [(&png[..], 64), (jpeg, 64), (jpeg, 3)] {
            let kept = DecodedPhotos::with_room();
            kept.decode(file, *blake3::hash(file).as_bytes(), Some(side), tones).unwrap();
            assert_eq!(kept.0.lock().photos.len(), 1);
            for frame in [Frame::whole(4), Frame::TIMM, Frame::whole(50).squeezed(true)] {
                assert_eq!(kept.photo(file, tones, frame), photo(file, tones, frame));
            }
        }
    }
}
