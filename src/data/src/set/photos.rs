//! The samples of a set of images as photos for a pretrained network.

use std::{panic::RefUnwindSafe, sync::Arc};

use super::{Data, Split, manifest::Manifest, pieces};
use crate::{
    error::DataError,
    frame::Frame,
    label::Label,
    limits::threads,
    picture::enlarged,
    shape::Dims,
    store::{
        arriving::ArrivingContent,
        jpeg_rows::{JpegRows, JpegWriter},
        rows::StoredRows,
    },
};

/// Images that are enlarged at a time.
const BATCH: usize = 32;

/// Gets the number of a sample and its photo, and returns whether to go on.
pub(crate) type OnPhoto<'a> = dyn FnMut(usize, Vec<u8>) -> bool + 'a;

/// The image files of a set.
pub(crate) trait Originals: Send + Sync + RefUnwindSafe {
    fn each_photo(
        &self,
        samples: &[usize],
        frame: Frame,
        each: &mut OnPhoto<'_>,
    ) -> Result<(), DataError>;

    fn is_turned(&self, sample: usize) -> bool;
}

impl Data {
    pub(crate) fn with_originals(self, originals: impl Originals + 'static) -> Self {
        Self { originals: Some(Arc::new(originals)), ..self }
    }

    /// Forgets the image files, so that photos are enlarged from the set's own pixels.
    #[doc(hidden)]
    pub fn without_originals(self) -> Self {
        Self { originals: None, unresized: None, ..self }
    }

    /// Keeps the images from which the photos were resized, for a network that reads another size.
    #[doc(hidden)]
    pub fn with_unresized(self, images: Option<Self>) -> Self {
        Self { unresized: images.map(Arc::new), ..self }
    }

    #[doc(hidden)]
    pub fn unresized(&self) -> Option<&Self> {
        self.unresized.as_deref()
    }

    /// Whether its photos come from files.
    #[doc(hidden)]
    pub fn has_originals(&self) -> bool {
        self.originals.is_some()
    }

    /// Whether the file of a sample asks to be rotated or mirrored.
    #[doc(hidden)]
    pub fn is_turned(&self, sample: usize) -> bool {
        self.originals.as_ref().is_some_and(|originals| originals.is_turned(sample))
    }

    /// The number of all samples. Test samples are numbered after the training samples.
    pub fn sample_count(&self) -> usize {
        self.train_split().count() + self.test_split().count()
    }

    /// The bytes of a sample, numbered as in [`Data::sample_count`].
    ///
    /// # Panics
    /// If there is no such sample.
    pub fn sample(&self, number: usize) -> Vec<u8> {
        match number.checked_sub(self.train_split().count()) {
            Some(tested) => self.test_split().read([tested]).pixels,
            None => self.train_split().read([number]).pixels,
        }
    }

    /// Passes on the photos of these samples, in any order. It ends early at a file that has changed.
    #[doc(hidden)]
    pub fn each_photo(
        &self,
        samples: &[usize],
        frame: Frame,
        threads: usize,
        each: &mut OnPhoto<'_>,
    ) -> Result<(), DataError> {
        if let Some(originals) = &self.originals {
            return originals.each_photo(samples, frame, each);
        }
        for batch in samples.chunks(BATCH) {
            let photo = |at: usize| enlarged(self.shape().dims(), &self.sample(batch[at]), frame);
            let photos = threads::map_on(threads, batch.len(), photo, &mut |_| {});
            if self.check().is_err()
                || !batch.iter().zip(photos).all(|(sample, photo)| each(*sample, photo))
            {
                break;
            }
        }
        Ok(())
    }

    /// Replaces the samples by photos for fine-tuning. Smaller ones are enlarged when they are read.
    #[doc(hidden)]
    pub fn with_photos(&self, frame: Frame, photos: &StoredRows) -> Self {
        self.with_rows(self.photo_outline(frame), photos)
    }

    /// Replaces the samples by JPEG files, which are decoded when they are read.
    #[doc(hidden)]
    pub fn with_jpeg_photos(&self, JpegWriter { files, frame }: &JpegWriter) -> Self {
        self.with_samples(self.photo_outline(*frame), files, |files, labels| {
            Split::jpeg(JpegRows::stored(files, frame.side()), labels)
        })
    }

    fn photo_outline(&self, frame: Frame) -> Manifest {
        let dims = Dims { height: frame.side(), columns: frame.side(), channels: 3 };
        Manifest::of(dims, self.names(), self.shape().classes).with_photos(true)
    }

    /// The bytes of its photos, if they are kept as JPEG files.
    #[doc(hidden)]
    pub fn jpeg_bytes(&self) -> Option<u64> {
        self.outline()?.jpeg_bytes()
    }

    /// Whether its photos are stored at less than their size.
    #[doc(hidden)]
    pub fn has_compact_photos(&self) -> bool {
        self.outline().is_some_and(|outline| outline.stored_side().is_some())
    }

    /// A set that can be trained on while it is downloaded. Waits for its labels; `None` if they are wrong, or never come.
    #[doc(hidden)]
    pub fn from_arriving(
        kind: &str,
        manifest: Manifest,
        content: &Arc<dyn ArrivingContent>,
    ) -> Option<Self> {
        pieces::arriving(&manifest, content).map(|splits| Self::from_stored(kind, manifest, splits))
    }

    pub(super) fn with_rows(&self, outline: Manifest, rows: &StoredRows) -> Self {
        let shape = outline.shape();
        let is_compact = rows.width() < shape.values();
        self.with_samples(outline, rows, |rows, labels| {
            let stored = Split::stored(rows, labels);
            if is_compact { stored.enlarged(shape.height) } else { stored }
        })
    }

    fn with_samples(
        &self,
        outline: Manifest,
        rows: &StoredRows,
        to_split: impl Fn(StoredRows, Vec<Label>) -> Split,
    ) -> Self {
        let parts = [(0, self.train_split()), (self.train_split().count(), self.test_split())];
        let splits = parts.map(|(first, split)| {
            to_split(rows.select(first..first + split.count()), split.labels().to_vec())
                .with_targets_of(split)
        });
        // Generated digits then count as plain arrays.
        let kind = if self.is_drawn() { "npz" } else { self.kind() };
        Self::of_manifest(kind, outline, splits).with_origin(self)
    }

    /// Takes over the cues of the images from which this set was made.
    #[doc(hidden)]
    pub fn with_cues_of(self, images: &Self) -> Self {
        self.content.cues.get_or_init(|| images.cues());
        self
    }
}
