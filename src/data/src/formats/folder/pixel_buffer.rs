//! The pixels of a set while its images come in, in any order.
//!
//! Rule: every image goes to its row as soon as it is decoded, so no pixel is kept twice. What it will
//! take is compared with the bounds before there is room for it.

use crate::{
    limits::MAX_BYTES,
    picture::{ImageFlaw, Picture},
    shape::Dims,
};

/// The images so far.
#[derive(Debug, Default)]
pub(super) struct PixelBuffer {
    /// Images in all.
    count: usize,
    /// The most bytes that they may take.
    max_bytes: u64,
    /// The order of their pixels, once one is there.
    pub(super) dims: Option<Dims>,
    pub(super) pixels: Vec<u8>,
    /// The hash of the bytes of each image that is there.
    pub(super) hashes: Vec<Option<[u8; 32]>>,
    /// The images that were turned upright.
    pub(super) rotated: usize,
    /// The most bits that a 16-bit image needs.
    pub(super) bits: Option<u8>,
    /// The images that cannot be used, and the first of them.
    pub(super) unusable: usize,
    pub(super) first: Option<(usize, ImageFlaw)>,
    /// Why no further image is needed.
    pub(super) abort: Option<Abort>,
}

/// Why a set cannot be read on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Abort {
    /// The images have several sizes, or are too large.
    NeedsResizing,
    /// They take too much room.
    TooLarge,
}

impl PixelBuffer {
    /// Nothing yet of `count` images, which may take `max_bytes` bytes.
    pub(super) fn new(count: usize, max_bytes: u64) -> Self {
        Self { count, max_bytes, hashes: vec![None; count], ..Self::default() }
    }

    /// An image, or why it cannot be used; `is_resized` says whether all images are of one size in any case.
    pub(super) fn put(
        &mut self,
        row: usize,
        image: Result<(Picture, [u8; 32]), ImageFlaw>,
        is_resized: bool,
    ) {
        let (Picture { dims, pixels, rotated, bits }, hash) = match image {
            Ok(image) => image,
            Err(ImageFlaw::Large { .. }) if !is_resized => {
                return self.abort = Some(Abort::NeedsResizing);
            }
            Err(flaw) => {
                self.unusable += 1;
                if self.first.as_ref().is_none_or(|(first, _)| row < *first) {
                    self.first = Some((row, flaw));
                }
                return;
            }
        };
        let own = self.dims.unwrap_or(dims);
        if (own.height, own.columns) != (dims.height, dims.columns) {
            return self.abort = Some(Abort::NeedsResizing);
        }
        let channels = own.channels.max(dims.channels);
        if !self.allocate(Dims { channels, ..own }) {
            return;
        }
        let planes = pixels.repeat(channels / dims.channels);
        self.pixels[row * planes.len()..][..planes.len()].copy_from_slice(&planes);
        self.hashes[row] = Some(hash);
        self.bits = self.bits.max(bits);
        self.rotated += usize::from(rotated);
    }

    /// Makes room for images of this frame, and colour ones of the grey ones that are there. Whether there
    /// is room.
    pub(super) fn allocate(&mut self, dims: Dims) -> bool {
        if self.dims == Some(dims) {
            return true;
        }
        let total = self.count.saturating_mul(dims.values());
        // A half has so many at most; two have twice as many.
        if total > 2 * MAX_BYTES || total as u64 > self.max_bytes {
            self.abort = Some(Abort::TooLarge);
            return false;
        }
        if Dims::new(dims.height, dims.columns, dims.channels).is_none() {
            self.abort = Some(Abort::NeedsResizing);
            return false;
        }
        // Pages that nobody writes to take no memory.
        let grey = std::mem::replace(&mut self.pixels, vec![0; total]);
        let old = self.dims.replace(dims).map_or(dims.values(), Dims::values);
        for (row, plane) in grey.chunks_exact(old).enumerate() {
            if self.hashes[row].is_some() {
                let planes = plane.repeat(dims.values() / old);
                self.pixels[row * dims.values()..][..dims.values()].copy_from_slice(&planes);
            }
        }
        true
    }
}
