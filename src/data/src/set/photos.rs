//! Sets of photos for fine-tuning. They stay on disk, so that memory does not grow with their number.
//!
//! Rule: a sample that cannot be read is black, and [`Data::check`] fails from then on. Callers check before they
//! use a result.

use std::{
    fs::File,
    io::{self, Seek as _, SeekFrom, Write as _},
    sync::{Arc, OnceLock},
};

use ndarray::Array2;

use super::{
    Data, Pixels, Split,
    content_file::{ContentFile, Scanned},
    manifest::{Content, Manifest},
};
use crate::{
    frame::Frame,
    images::{Images, gather_in},
    limits::check_split,
    shape::Dims,
};

/// A sample of a set on disk could not be read.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the downscaled photos in the cache cannot be read any more ({0}); run the command again")]
pub struct LostSampleError(String);

/// The photos of one split.
pub(super) struct Stored {
    pub(super) file: Arc<ContentFile>,
    /// The number of its first sample in the file.
    first: usize,
    width: usize,
    failure: OnceLock<String>,
    /// All of them, if a caller has asked for that.
    pub(super) all: OnceLock<Images>,
}

impl Stored {
    pub(super) fn read(&self, samples: impl ExactSizeIterator<Item = usize>) -> Images {
        let mut pixels = vec![0; samples.len() * self.width];
        for (number, sample) in samples.zip(pixels.chunks_exact_mut(self.width)) {
            if let Err(error) = self.file.read_sample(self.first + number, sample) {
                self.failure.get_or_init(|| error.to_string());
                sample.fill(0);
            }
        }
        Images { width: self.width, pixels }
    }
}

impl Split {
    fn batch(&self, samples: &[u32], threads: usize, old: Array2<f32>) -> Array2<f32> {
        let Pixels::Stored(stored) = &self.pixels else {
            return gather_in(old, self.images(threads), samples);
        };
        let read = stored.read(samples.iter().map(|sample| *sample as usize));
        gather_in(old, &read, &(0..samples.len() as u32).collect::<Vec<_>>())
    }
}

impl Data {
    /// The photos in `file`, which has the content that the manifest describes. The caller compares the ids.
    ///
    /// # Errors
    /// If the file is too short, or a label has no class.
    #[doc(hidden)]
    pub fn of_file(kind: &str, manifest: Manifest, file: File) -> io::Result<Self> {
        let shape = manifest.shape();
        let Scanned { file, mut labels, pieces } = ContentFile::scan(file, shape)?;
        if super::class_count(&labels) > shape.classes {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a label has no class"));
        }
        let file = Arc::new(file);
        let test = labels.split_off(shape.train as usize);
        let splits = [(0, labels), (shape.train as usize, test)].map(|(first, labels)| {
            let file = Arc::clone(&file);
            let width = shape.values();
            let stored =
                Stored { file, first, width, failure: OnceLock::new(), all: OnceLock::new() };
            Split { labels, pixels: Pixels::Stored(stored) }
        });
        Ok(Self::of_manifest(kind, manifest.with_pieces(pieces), splits))
    }

    /// The same set, with the cues of the images from which it was made.
    #[doc(hidden)]
    pub fn with_cues_of(self, images: &Self) -> Self {
        self.content.cues.get_or_init(|| images.cues());
        self
    }

    /// As [`gather_in`] on the training images, without loading a set that is on disk.
    #[doc(hidden)]
    pub fn train_batch(&self, samples: &[u32], threads: usize, old: Array2<f32>) -> Array2<f32> {
        self.content.splits[0].batch(samples, threads, old)
    }

    /// The same for the test images.
    #[doc(hidden)]
    pub fn test_batch(&self, samples: &[u32], threads: usize) -> Array2<f32> {
        self.content.splits[1].batch(samples, threads, Array2::default((0, 0)))
    }

    /// Checks that every sample so far could be read.
    ///
    /// # Errors
    /// If the set is on disk, and that has failed.
    pub fn check(&self) -> Result<(), LostSampleError> {
        let failure = self.content.splits.iter().find_map(|split| match &split.pixels {
            Pixels::Stored(stored) => stored.failure.get(),
            Pixels::Loaded(_) | Pixels::Generated { .. } => None,
        });
        failure.map_or(Ok(()), |reason| Err(LostSampleError(reason.clone())))
    }
}

/// Makes a set of photos with the labels and splits of a set of small images.
#[derive(Debug)]
pub struct PhotoWriter<'a> {
    images: &'a Data,
    dims: Dims,
    file: File,
}

impl<'a> PhotoWriter<'a> {
    /// Starts with an empty file.
    ///
    /// # Errors
    /// If the set would exceed a limit, or the file cannot be written.
    pub fn new(images: &'a Data, frame: Frame, mut file: File) -> io::Result<Self> {
        let dims = Dims { height: frame.side(), columns: frame.side(), channels: 3 };
        let count = images.shape().train.max(images.shape().test) as usize;
        let way = "use fewer photos, or smaller ones with --image-size";
        check_split(count, dims.values(), &format!("photos of {dims}"), way)?;
        file.write_all(&[images.train_labels(), images.test_labels()].concat())?;
        Ok(Self { images, dims, file })
    }

    /// Writes a sample. Test samples are numbered after the training samples.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn put(&mut self, number: usize, photo: &[u8]) -> io::Result<()> {
        let labels = self.images.train_labels().len() + self.images.test_labels().len();
        self.file.seek(SeekFrom::Start((labels + number * self.dims.values()) as u64))?;
        self.file.write_all(photo)
    }

    /// The set, once every sample was written.
    ///
    /// # Errors
    /// If the file cannot be read back.
    pub fn finish(self) -> io::Result<Data> {
        let Self { images, dims, file } = self;
        let labels = Content([images.train_labels(), images.test_labels(), &[], &[]]);
        let manifest = Manifest::of(dims, images.names(), images.shape().classes, &labels);
        Data::of_file(images.derived_kind(), manifest.with_photos(true), file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::set::assembly::Assembly;

    fn photos(file: File) -> (Data, Data) {
        let images = Data::open("digits:90+10").unwrap();
        let frame = Frame::whole(64);
        let mut writer = PhotoWriter::new(&images, frame, file).unwrap();
        for number in (0..100).rev() {
            writer.put(number, &vec![number as u8; frame.values()]).unwrap();
        }
        (writer.finish().unwrap(), images)
    }

    #[test]
    fn a_set_on_disk_equals_the_one_that_its_pieces_give() {
        let (data, images) = photos(tempfile::tempfile().unwrap());
        let manifest = Manifest::read(&data.manifest().unwrap().to_bytes()).unwrap();
        let mut assembly = Assembly::new(&manifest);
        for number in 0..2 {
            assert!(assembly.push(&data.piece(number, 0, manifest.piece_len(number)).unwrap()));
        }
        assert_eq!(data.piece(1, 1, manifest.piece_len(1)), None);
        let loaded = assembly.finish("npz").unwrap();
        assert_eq!((loaded.id(), data.test_labels()), (data.id(), images.test_labels()));
        let batch = |data: &Data| data.train_batch(&[89, 3], 1, Array2::default((0, 0)));
        assert_eq!((batch(&data), batch(&data)[[1, 7]]), (batch(&loaded), 3.0 / 255.0));
        assert_eq!(data.test_batch(&[9], 1), loaded.test_batch(&[9], 1));
        assert_eq!(data.test(1).0.row(2), loaded.test(1).0.row(2));
        assert!(data.check().is_ok() && data.sample_kind() == crate::SampleKind::Photos);
    }

    #[test]
    fn a_changed_or_shortened_file_is_noticed() {
        for length in [None, Some(5000)] {
            let mut file = tempfile::tempfile().unwrap();
            let (data, _) = photos(file.try_clone().unwrap());
            file.seek(SeekFrom::End(-1)).and_then(|_| file.write_all(&[0])).unwrap();
            length.into_iter().for_each(|length| file.set_len(length).unwrap());
            assert_eq!(data.test_batch(&[9], 1).sum(), 0.0);
            assert!(data.check().is_err());
        }
    }
}
