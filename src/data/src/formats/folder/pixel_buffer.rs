//! Collects decoded images in any order, each directly in its row, so that no pixel is stored twice.

use std::{collections::BTreeSet, io};

use crate::{
    backbone_id::BackboneId,
    limits::{self, in_units, memory},
    picture::{ImageFlaw, Picture, tones::Seen},
    shape::Dims,
    source::remark::Remark,
    summary::counted,
};

#[derive(Debug, Default)]
pub(super) struct PixelBuffer {
    count: usize,
    /// The images of the larger split.
    split: usize,
    max_bytes: u64,
    /// Known after the first image.
    pub(super) dims: Option<Dims>,
    pub(super) pixels: Vec<u8>,
    /// The file hash of each decoded image.
    pub(super) hashes: Vec<Option<[u8; 32]>>,
    /// The shorter side of each file.
    pub(super) sides: Vec<usize>,
    /// The photos that are 1.4 times as long as wide, and twice.
    oblong: usize,
    narrow: usize,
    pub(super) rotated: usize,
    pub(super) seen: Seen,
    /// The rows of the images that have a single colour.
    pub(super) blank: BTreeSet<usize>,
    /// The number of unusable images, and the first of them.
    pub(super) unusable: usize,
    pub(super) first: Option<(usize, ImageFlaw)>,
    pub(super) abort: Option<Abort>,
}

/// A reason to stop decoding.
#[derive(Debug)]
pub(super) enum Abort {
    /// The images have several sizes, or are too large.
    NeedsResizing,
    /// The set exceeds this limit, or the machine's memory.
    TooLarge(io::Error),
}

/// Checks a split of `count` images.
pub(super) fn check_split(count: usize, dims: Dims) -> io::Result<()> {
    let way = "use fewer images, or smaller ones with --image-size";
    limits::check_split(count, dims.values(), &format!("images of {dims}"), way)
}

/// Images with fewer pixels may well have one colour.
const MIN_BLANK_AREA: usize = 64;

/// The shades of a blank image differ by no more.
const BLANK_SHADES: u8 = 2;

fn is_blank(dims: Dims, planes: &[u8]) -> bool {
    let area = dims.height * dims.columns;
    let is_even = |plane: &[u8]| plane.iter().all(|shade| shade.abs_diff(plane[0]) <= BLANK_SHADES);
    area >= MIN_BLANK_AREA && planes.chunks_exact(area).all(is_even)
}

impl PixelBuffer {
    pub(super) fn new(count: usize, split: usize, max_bytes: u64) -> Self {
        Self { count, split, max_bytes, hashes: vec![None; count], ..Self::default() }
    }

    /// Stores an image, or counts its flaw.
    pub(super) fn put(
        &mut self,
        row: usize,
        image: Result<(Picture, [u8; 32]), ImageFlaw>,
        is_resized: bool,
    ) {
        let (Picture { dims, pixels, shorter_side, longer_side, rotated, seen }, hash) = match image
        {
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
        self.sides.push(shorter_side);
        if shorter_side >= BackboneId::MIN_SIDE {
            self.oblong += usize::from(5 * longer_side >= 7 * shorter_side);
            self.narrow += usize::from(longer_side >= 2 * shorter_side);
        }
        self.seen.add(seen);
        self.blank.extend(is_blank(dims, &pixels).then_some(row));
        self.rotated += usize::from(rotated);
    }

    /// Allocates for images of these dimensions, and widens stored grey images to RGB. False if a limit is
    /// exceeded.
    pub(super) fn allocate(&mut self, dims: Dims) -> bool {
        if self.dims == Some(dims) {
            return true;
        }
        if self.abort.is_some() {
            return false;
        }
        if Dims::new(dims.height, dims.columns, dims.channels).is_none() {
            self.abort = Some(Abort::NeedsResizing);
            return false;
        }
        let grey = match self.zeroed(dims) {
            Ok(pixels) => std::mem::replace(&mut self.pixels, pixels),
            Err(error) => {
                self.abort = Some(Abort::TooLarge(error));
                return false;
            }
        };
        let old = self.dims.replace(dims).map_or(dims.values(), Dims::values);
        for (row, plane) in grey.chunks_exact(old).enumerate() {
            if self.hashes[row].is_some() {
                let planes = plane.repeat(dims.values() / old);
                self.pixels[row * dims.values()..][..dims.values()].copy_from_slice(&planes);
            }
        }
        true
    }

    /// Remarks on the images that were decoded. `path` names the one in a row.
    pub(super) fn remarks(&self, path: impl Fn(usize) -> String) -> impl Iterator<Item = Remark> {
        let rotated = (self.rotated > 0).then_some(Remark::Turned(self.rotated));
        let blank = self.blank.first().map(|first| {
            let images = counted(self.blank.len(), "blank image");
            format!("{images} of a single colour, such as {} (remove or convert those that should show something)", path(*first))
        });
        [self.shape_remark(), rotated, blank.map(Remark::Other)].into_iter().flatten()
    }

    /// Says so if many files are far from square.
    fn shape_remark(&self) -> Option<Remark> {
        let files = self.sides.len();
        if 2 * self.narrow > files {
            Some(Remark::Narrow)
        } else if 2 * self.oblong > files {
            Some(Remark::Oblong)
        } else {
            (10 * self.narrow > files).then_some(Remark::SomeNarrow)
        }
    }

    /// The median of the files' shorter sides.
    pub(super) fn usual_side(&mut self) -> Option<usize> {
        self.sides.sort_unstable();
        self.sides.get(self.sides.len() / 2).copied()
    }

    /// Room for both splits.
    fn zeroed(&self, dims: Dims) -> io::Result<Vec<u8>> {
        check_split(self.split, dims)?;
        let total = self.count.saturating_mul(dims.values());
        if total as u64 > self.max_bytes {
            return Err(limits::exceeded(format!(
                "its images take {}, where the limit that it may unpack to is {}; unpack it, and \
                 name its folder",
                in_units(total as u64),
                in_units(self.max_bytes)
            )));
        }
        memory::zeroed(total)
    }
}
