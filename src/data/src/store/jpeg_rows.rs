//! Photos that are kept as JPEG files, and decoded whenever they are read.
//!
//! Rule: as in a store, a photo that cannot be read is black, and `check` fails from then on.
//!
//! Rule: their bytes name the set, so encoder and decoder use only integers, and their results must never change.

use std::{
    io,
    ops::Range,
    sync::{Arc, OnceLock},
};

use jpeg_encoder::{ColorType, Encoder, SamplingFactor};

use super::{
    records::SampleStore,
    rows::{ArrivingRows, LostSampleError, StoredRows},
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
        let file =
            encode_jpeg_photo(photo, self.frame.side()).ok_or(io::ErrorKind::InvalidInput)?;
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

/// Chroma is not subsampled.
const QUALITY: u8 = 92;

/// Encodes three square planes, without chroma subsampling.
pub fn encode_jpeg_photo(photo: &[u8], side: usize) -> Option<Vec<u8>> {
    let area = side * side;
    let (red, rest) = photo.split_at_checked(area)?;
    let (green, blue) = rest.split_at_checked(area)?;
    let pixels = red.iter().zip(green).zip(blue).map(|((red, green), blue)| [*red, *green, *blue]);
    let side = u16::try_from(side).ok()?;
    let mut file = Vec::new();
    let mut encoder = Encoder::new(&mut file, QUALITY);
    encoder.set_sampling_factor(SamplingFactor::R_4_4_4);
    encoder.encode(Vec::from_iter(pixels).as_flattened(), side, side, ColorType::Rgb).ok()?;
    Some(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Frame, Tones};

    const SIDE: usize = 98;

    fn photo() -> Vec<u8> {
        let file = include_bytes!("../../../../tests/data/wide.jpg");
        crate::photo(file, Tones::default(), Frame::whole(SIDE)).unwrap()
    }

    #[test]
    fn a_photo_shrinks_and_hardly_changes() {
        let photo = photo();
        let file = encode_jpeg_photo(&photo, SIDE).unwrap();
        let decoded = photo_of_side(&file, SIDE).unwrap();
        let errors = photo.iter().zip(&decoded).map(|(a, b)| usize::from(a.abs_diff(*b)));
        assert!(errors.sum::<usize>() < 3 * photo.len());
        assert!(file.len() < photo.len() / 3, "{}", file.len());
    }

    #[test]
    fn files_and_pixels_are_the_same_on_every_machine() {
        let file = encode_jpeg_photo(&photo(), SIDE).unwrap();
        let hashes =
            [&file, &photo_of_side(&file, SIDE).unwrap()].map(|bytes| blake3::hash(bytes).to_hex());
        assert_eq!(
            hashes.each_ref().map(|hash| &hash[..16]),
            ["a4098ffa648f7395", "1c5b43f4a0876799"]
        );
    }

    #[test]
    fn other_sizes_and_torn_files_are_refused() {
        let file = encode_jpeg_photo(&photo(), SIDE).unwrap();
        assert_eq!([SIDE - 1, SIDE + 1].map(|side| photo_of_side(&file, side)), [None, None]);
        assert_eq!(photo_of_side(&crate::png_file([3, SIDE, SIDE], &photo()).unwrap(), SIDE), None);
        assert!((0..file.len()).step_by(97).all(|len| photo_of_side(&file[..len], SIDE).is_none()));
    }
}
