//! Photos that are kept as JPEG files, and decoded whenever they are read.
//!
//! Rule: as in a store, a photo that cannot be read is black, and `check` fails from then on.

use std::{
    io,
    ops::Range,
    sync::{Arc, OnceLock},
};

use super::{
    arriving::ArrivingRows,
    jpeg_photo,
    records::SampleStore,
    rows::{LostSampleError, StoredRows},
};
use crate::{frame::Frame, images::Images, limits::set_bytes, picture::photo_of_side};

/// Collects the files of a set, in any order.
#[derive(Debug)]
pub struct JpegWriter {
    pub(crate) files: StoredRows,
    pub(crate) frame: Frame,
}

impl JpegWriter {
    /// The size of a typical photo's file, for estimates.
    pub fn usual_len(frame: Frame) -> usize {
        frame.values() / 6
    }

    /// Room for `count` photos. Fails if their pixels exceed a limit, or their files are likely to exceed the disk.
    pub fn new(store: SampleStore, count: usize, frame: Frame) -> io::Result<Self> {
        set_bytes(count, frame.values())?;
        Ok(Self { files: StoredRows::new(store, count, Self::usual_len(frame))?, frame })
    }

    /// Encodes and stores a sample's photo. Fails if the disk is full.
    pub fn put(&mut self, sample: usize, photo: &[u8]) -> io::Result<()> {
        let file = jpeg_photo::encode_jpeg_photo(photo, self.frame.side())
            .ok_or(io::ErrorKind::InvalidInput)?;
        self.files.put(&[sample], &file)
    }
}

enum Files {
    Stored(StoredRows),
    Arriving(ArrivingRows),
}

pub(crate) struct JpegRows {
    files: Files,
    /// Where each file would begin if they followed each other, and where the last would end.
    bounds: Vec<u64>,
    frame: Frame,
    /// Shared with all selections.
    failure: Arc<OnceLock<String>>,
}

impl JpegRows {
    pub(crate) fn stored(files: StoredRows, side: usize) -> Self {
        let bounds = bounds(0, files.record_lens());
        Self::new(Files::Stored(files), bounds, side)
    }

    pub(crate) fn arriving(files: ArrivingRows, side: usize) -> Self {
        let bounds = bounds(0, files.record_lens());
        Self::new(Files::Arriving(files), bounds, side)
    }

    fn new(files: Files, bounds: Vec<u64>, side: usize) -> Self {
        Self { files, bounds, frame: Frame::whole(side), failure: Arc::default() }
    }

    /// The values of a decoded photo.
    pub(crate) fn width(&self) -> usize {
        self.frame.values()
    }

    pub(crate) fn file_len(&self, sample: usize) -> u64 {
        self.bounds[sample + 1] - self.bounds[sample]
    }

    /// The bytes of all files.
    pub(crate) fn bytes(&self) -> u64 {
        self.bounds.last().copied().unwrap_or(0)
    }

    fn file(&self, sample: usize) -> Vec<u8> {
        match &self.files {
            Files::Stored(files) => files.record(sample),
            Files::Arriving(files) => files.record(sample),
        }
    }

    /// A range of the files, taken one after another. It must lie within [`JpegRows::bytes`].
    pub(crate) fn content(&self, Range { start, end }: Range<u64>) -> Vec<u8> {
        let first = self.bounds.partition_point(|bound| *bound <= start) - 1;
        let last = self.bounds.partition_point(|bound| *bound < end);
        let files = Vec::from_iter((first..last).map(|sample| self.file(sample))).concat();
        files[(start - self.bounds[first]) as usize..][..(end - start) as usize].to_vec()
    }

    pub(crate) fn prioritize(&self, samples: &[usize]) {
        if let Files::Arriving(files) = &self.files {
            files.prioritize(samples);
        }
    }

    pub(crate) fn read(&self, samples: &[usize]) -> Images {
        self.prioritize(samples);
        let mut pixels = Vec::with_capacity(samples.len() * self.width());
        for sample in samples {
            pixels.extend(photo_of_side(&self.file(*sample), self.frame.side()).unwrap_or_else(
                || {
                    self.failure.get_or_init(|| "a photo is damaged".to_owned());
                    vec![0; self.width()]
                },
            ));
        }
        Images { width: self.width(), pixels }
    }

    /// `None` while they arrive.
    pub(crate) fn select(&self, samples: impl Iterator<Item = usize>) -> Option<Self> {
        let Files::Stored(files) = &self.files else { return None };
        let selected = Self::stored(files.select(samples), self.frame.side());
        Some(Self { failure: Arc::clone(&self.failure), ..selected })
    }

    pub(crate) fn check(&self) -> Result<(), LostSampleError> {
        match &self.files {
            Files::Stored(files) => files.check()?,
            Files::Arriving(files) => files.check()?,
        }
        LostSampleError::check(&self.failure)
    }
}

/// The offsets of consecutive records from `start` on, and the end of the last.
pub(crate) fn bounds(start: u64, lens: impl Iterator<Item = usize>) -> Vec<u64> {
    let ends = lens.scan(start, |end, len| {
        *end += len as u64;
        Some(*end)
    });
    std::iter::once(start).chain(ends).collect()
}
