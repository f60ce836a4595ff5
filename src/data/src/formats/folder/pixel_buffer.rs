//! The pixels of a set while its images come in, in any order.
//!
//! Rule: every image goes to its row as soon as it is decoded, so no pixel is kept twice. What it will
//! take is compared with the bounds before there is room for it.

use crate::{
    limits::MOST_BYTES,
    picture::{ImageFlaw, Picture},
    shape::Frame,
};

/// The images so far.
#[derive(Debug, Default)]
pub(super) struct Canvas {
    /// Images in all.
    count: usize,
    /// The most bytes that they may take.
    room: u64,
    /// The order of their pixels, once one is there.
    pub(super) frame: Option<Frame>,
    pub(super) pixels: Vec<u8>,
    /// The hash of the bytes of each image that is there.
    pub(super) hashes: Vec<Option<[u8; 32]>>,
    /// The images that were turned upright.
    pub(super) turned: usize,
    /// The most bits that a 16-bit image needs.
    pub(super) bits: Option<u8>,
    /// The images that cannot be used, and the first of them.
    pub(super) flawed: usize,
    pub(super) first: Option<(usize, ImageFlaw)>,
    /// Why no further image is needed.
    pub(super) end: Option<End>,
}

/// Why a set cannot be read on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The images have several sizes, or are too large.
    Sizes,
    /// They take too much room.
    Full,
}

impl Canvas {
    /// Nothing yet of `count` images, which may take `room` bytes.
    pub(super) fn new(count: usize, room: u64) -> Self {
        Self { count, room, hashes: vec![None; count], ..Self::default() }
    }

    /// An image, or why it cannot be used; `fits` says whether all images are of one size in any case.
    pub(super) fn put(
        &mut self,
        row: usize,
        image: Result<(Picture, [u8; 32]), ImageFlaw>,
        fits: bool,
    ) {
        let (Picture { frame, pixels, turned, bits }, hash) = match image {
            Ok(image) => image,
            Err(ImageFlaw::Large { .. }) if !fits => return self.end = Some(End::Sizes),
            Err(flaw) => {
                self.flawed += 1;
                if self.first.as_ref().is_none_or(|(first, _)| row < *first) {
                    self.first = Some((row, flaw));
                }
                return;
            }
        };
        let own = self.frame.unwrap_or(frame);
        if (own.height, own.columns) != (frame.height, frame.columns) {
            return self.end = Some(End::Sizes);
        }
        let channels = own.channels.max(frame.channels);
        if !self.prepare(Frame { channels, ..own }) {
            return;
        }
        let planes = pixels.repeat(channels / frame.channels);
        self.pixels[row * planes.len()..][..planes.len()].copy_from_slice(&planes);
        self.hashes[row] = Some(hash);
        self.bits = self.bits.max(bits);
        self.turned += usize::from(turned);
    }

    /// Makes room for images of this frame, and colour ones of the grey ones that are there. Whether there
    /// is room.
    pub(super) fn prepare(&mut self, frame: Frame) -> bool {
        if self.frame == Some(frame) {
            return true;
        }
        let total = self.count.saturating_mul(frame.width());
        // A half has so many at most; two have twice as many.
        if total > 2 * MOST_BYTES || total as u64 > self.room {
            self.end = Some(End::Full);
            return false;
        }
        if Frame::new(frame.height, frame.columns, frame.channels).is_none() {
            self.end = Some(End::Sizes);
            return false;
        }
        // Pages that nobody writes to take no memory.
        let grey = std::mem::replace(&mut self.pixels, vec![0; total]);
        let old = self.frame.replace(frame).map_or(frame.width(), Frame::width);
        for (row, plane) in grey.chunks_exact(old).enumerate() {
            if self.hashes[row].is_some() {
                let planes = plane.repeat(frame.width() / old);
                self.pixels[row * frame.width()..][..frame.width()].copy_from_slice(&planes);
            }
        }
        true
    }
}
