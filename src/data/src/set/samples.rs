//! The training or the test samples of a set, wherever they lie.
//!
//! Generated images are drawn on first use, so a peer without the input layer never pays for them.

use std::{
    fmt,
    ops::Range,
    sync::{Arc, OnceLock},
};

use ndarray::Array2;

use crate::{
    digits::Digits,
    frame::Frame,
    images::{Images, gather_in},
    label::{
        self, Label,
        targets::{Targets, Task},
    },
    limits::memory,
    picture::rescaled,
    split::Sample,
    store::{
        jpeg_rows::JpegRows,
        records::cache_size,
        rows::{ArrivingRows, LostSampleError, StoredRows},
    },
};

/// The training or the test samples of a set. They need not fit in memory.
#[derive(Clone)]
pub struct Split {
    labels: Vec<Label>,
    /// If set, all labels are 0.
    targets: Option<Arc<Targets>>,
    rows: Arc<Rows>,
}

enum Rows {
    Loaded(Images),
    Stored(StoredRows),
    Arriving {
        rows: ArrivingRows,
        images: OnceLock<Images>,
    },
    /// Small photos, which are enlarged whenever they are read.
    Enlarged {
        small: Split,
        from: Frame,
        to: Frame,
        images: OnceLock<Images>,
    },
    Jpeg {
        rows: JpegRows,
        images: OnceLock<Images>,
    },
    Generated {
        digits: Digits,
        images: OnceLock<Images>,
    },
}

impl Split {
    fn of(rows: Rows, labels: Vec<Label>) -> Self {
        Self { labels, targets: None, rows: rows.into() }
    }

    /// Gives the samples numbers or sets of labels, if there are any.
    pub(crate) fn with_targets(self, targets: Option<Targets>) -> Self {
        Self { targets: targets.map(Arc::new), ..self }
    }

    /// `other` has the same samples in another form.
    pub(super) fn with_targets_of(self, other: &Self) -> Self {
        Self { targets: other.targets.clone(), ..self }
    }

    pub(crate) fn targets(&self) -> Option<&Targets> {
        self.targets.as_deref()
    }

    pub(crate) fn task(&self) -> Task {
        self.targets().map_or(Task::Classification, Targets::task)
    }

    pub(crate) fn new(images: Images, labels: Vec<impl Into<Label>>) -> Self {
        Self::of(Rows::Loaded(images), labels.into_iter().map(Into::into).collect())
    }

    pub(crate) fn stored(rows: StoredRows, labels: Vec<Label>) -> Self {
        Self::of(Rows::Stored(rows), labels)
    }

    pub(crate) fn from_samples(rows: &StoredRows, samples: &[Sample<'_>]) -> Self {
        Self::stored(
            rows.select(samples.iter().map(|sample| sample.row)),
            samples.iter().map(|sample| sample.label).collect(),
        )
    }

    pub(super) fn arriving(rows: ArrivingRows, labels: Vec<Label>) -> Self {
        Self::of(Rows::Arriving { rows, images: OnceLock::new() }, labels)
    }

    pub(super) fn jpeg(rows: JpegRows, labels: Vec<Label>) -> Self {
        Self::of(Rows::Jpeg { rows, images: OnceLock::new() }, labels)
    }

    pub(super) fn as_jpeg(&self) -> Option<&JpegRows> {
        if let Rows::Jpeg { rows, .. } = &*self.rows { Some(rows) } else { None }
    }

    /// Makes the photos have this side when they are read.
    pub(super) fn enlarged(self, side: usize) -> Self {
        let from = Frame::whole((self.width() / 3).isqrt());
        let labels = self.labels.clone();
        let targets = self.targets.clone();
        let rows =
            Rows::Enlarged { small: self, from, to: Frame::whole(side), images: OnceLock::new() };
        Self { targets, ..Self::of(rows, labels) }
    }

    /// The side of its photos before they are enlarged.
    pub(super) fn stored_side(&self) -> Option<usize> {
        if let Rows::Enlarged { from, .. } = &*self.rows { Some(from.side()) } else { None }
    }

    /// The samples as the content of a set has them, whose photos have `stored_side`.
    pub(super) fn as_stored(&self, stored_side: Option<usize>) -> &Self {
        if let (Rows::Enlarged { small, .. }, Some(_)) = (&*self.rows, stored_side) {
            small
        } else {
            self
        }
    }

    /// If the set is still being downloaded, these samples come first.
    #[doc(hidden)]
    pub fn prioritize(&self, samples: &[usize]) {
        match &*self.rows {
            Rows::Arriving { rows, .. } => rows.prioritize(samples),
            Rows::Jpeg { rows, .. } => rows.prioritize(samples),
            Rows::Enlarged { small, .. } => small.prioritize(samples),
            Rows::Loaded(_) | Rows::Stored(_) | Rows::Generated { .. } => {}
        }
    }

    pub(crate) fn generated(digits: Digits, count: u32) -> Self {
        Self::of(
            Rows::Generated { digits, images: OnceLock::new() },
            label::widened(&digits.labels(count)),
        )
    }

    /// The number of samples.
    pub fn count(&self) -> usize {
        self.labels.len()
    }

    /// The class of each sample. All are 0 unless the task is classification.
    pub fn labels(&self) -> &[Label] {
        &self.labels
    }

    /// A row for each of these samples: its number for regression, or 0 or 1 for each label of a multilabel set.
    /// For classification, there are no columns.
    ///
    /// # Panics
    /// If there is no such sample.
    pub fn values(&self, samples: impl ExactSizeIterator<Item = usize>) -> Array2<f64> {
        match self.targets() {
            Some(targets) => targets.values(samples),
            None => Array2::zeros((samples.len(), 0)),
        }
    }

    /// All its classes, numbers or sets of labels, as they are stored.
    #[doc(hidden)]
    pub fn label_bytes(&self, classes: usize) -> Vec<u8> {
        self.label_bytes_of(0..self.count(), classes)
    }

    pub(super) fn label_bytes_of(&self, samples: Range<usize>, classes: usize) -> Vec<u8> {
        match self.targets() {
            Some(targets) => targets.bytes(samples).to_vec(),
            None => label::to_bytes(&self.labels[samples], classes),
        }
    }

    /// The samples with these numbers. Afterwards, [`Data::check`](crate::Data::check) tells whether all could be read.
    ///
    /// # Panics
    /// If there is no such sample.
    pub fn read(
        &self,
        samples: impl IntoIterator<Item = usize, IntoIter: ExactSizeIterator>,
    ) -> Images {
        match &*self.rows {
            Rows::Stored(rows) if !rows.is_cached() => return rows.read(samples.into_iter()),
            Rows::Arriving { rows, .. } => return rows.read(&Vec::from_iter(samples)),
            Rows::Jpeg { rows, .. } => return rows.read(&Vec::from_iter(samples)),
            Rows::Enlarged { small, from, to, .. } => {
                let photos = Vec::from_iter(
                    small.read(samples).rows().map(|photo| rescaled(photo, *from, *to)),
                );
                return Images { width: to.values(), pixels: photos.concat() };
            }
            Rows::Stored(_) | Rows::Loaded(_) | Rows::Generated { .. } => {}
        }

        let all = self.images(1);
        let samples = samples.into_iter();
        let mut pixels = Vec::with_capacity(samples.len() * all.width);
        for sample in samples {
            pixels.extend_from_slice(all.row(sample));
        }
        Images { width: all.width, pixels }
    }

    /// The first samples, up to `most`.
    pub fn first(&self, most: usize) -> Images {
        self.read(0..self.count().min(most))
    }

    fn on_disk(&self) -> Option<&StoredRows> {
        if let Rows::Stored(rows) = &*self.rows { Some(rows) } else { None }
    }

    /// A copy that is ready for one pass in their order.
    pub(super) fn for_pass(&self) -> Self {
        // For shorter samples, a read of their own costs more than their bytes.
        const SHORT: usize = 512;
        let uncached =
            self.on_disk().filter(|rows| rows.width() >= SHORT || rows.cached().is_none());
        let beyond_memory =
            uncached.filter(|rows| memory::room().is_some_and(|room| rows.bytes() > room));
        match beyond_memory.and_then(|rows| rows.in_sorted_runs(cache_size() as usize)) {
            Some(rows) => Self::stored(rows, self.labels.clone()).with_targets_of(self),
            None => self.clone(),
        }
    }

    pub(super) fn is_generated(&self) -> bool {
        matches!(*self.rows, Rows::Generated { .. })
    }

    pub(crate) fn width(&self) -> usize {
        match &*self.rows {
            Rows::Stored(rows) => rows.width(),
            Rows::Arriving { rows, .. } => rows.width(),
            Rows::Jpeg { rows, .. } => rows.width(),
            Rows::Enlarged { to, .. } => to.values(),
            Rows::Loaded(_) | Rows::Generated { .. } => self.images(1).width,
        }
    }

    /// All samples in memory.
    pub(super) fn images(&self, threads: usize) -> &Images {
        match &*self.rows {
            Rows::Loaded(images) => images,
            Rows::Stored(rows) => rows.all(),
            Rows::Arriving { images, .. }
            | Rows::Enlarged { images, .. }
            | Rows::Jpeg { images, .. } => images.get_or_init(|| self.read(0..self.count())),
            Rows::Generated { digits, images } => {
                images.get_or_init(|| digits.images(self.count() as u32, threads))
            }
        }
    }

    pub(super) fn batch(
        &self,
        samples: &[u32],
        threads: usize,
        may_cache: bool,
        old: Array2<f32>,
    ) -> Array2<f32> {
        let is_in_memory = match &*self.rows {
            Rows::Stored(rows) => may_cache && rows.cached().is_some(),
            Rows::Arriving { .. } | Rows::Enlarged { .. } | Rows::Jpeg { .. } => false,
            Rows::Loaded(_) | Rows::Generated { .. } => true,
        };
        if is_in_memory {
            return gather_in(old, self.images(threads), samples);
        }
        let read = self.read(samples.iter().map(|sample| *sample as usize));
        gather_in(old, &read, &Vec::from_iter(0..samples.len() as u32))
    }

    pub(super) fn select(&self, samples: impl ExactSizeIterator<Item = usize> + Clone) -> Self {
        let labels = samples.clone().map(|sample| self.labels[sample]).collect();
        let targets = self.targets().map(|targets| targets.select(samples.clone()));
        if let Some(rows) = self.as_jpeg().and_then(|rows| rows.select(samples.clone())) {
            return Self::jpeg(rows, labels).with_targets(targets);
        }
        let selected = match self.on_disk() {
            Some(rows) => Self::stored(rows.select(samples), labels),
            None => Self::new(self.read(samples), labels),
        };
        selected.with_targets(targets)
    }

    /// `other` is of the same set.
    pub(super) fn followed_by(&self, other: &Self) -> Self {
        let labels = [self.labels(), other.labels()].concat();
        let targets =
            self.targets().zip(other.targets()).map(|(own, others)| own.followed_by(others));
        if let Some((own, others)) = self.on_disk().zip(other.on_disk()) {
            return Self::stored(own.followed_by(others), labels).with_targets(targets);
        }
        let pixels = [&self.images(1).pixels[..], &other.images(1).pixels].concat();
        Self::new(Images { width: self.width(), pixels }, labels).with_targets(targets)
    }

    pub(super) fn with_labels(&self, labels: Vec<Label>) -> Self {
        Self { labels, targets: None, rows: Arc::clone(&self.rows) }
    }

    /// The memory that its samples take outside the cache.
    pub(super) fn loaded_bytes(&self) -> u64 {
        let loaded = match &*self.rows {
            Rows::Loaded(images) => Some(images),
            Rows::Generated { images, .. }
            | Rows::Arriving { images, .. }
            | Rows::Enlarged { images, .. }
            | Rows::Jpeg { images, .. } => images.get(),
            Rows::Stored(_) => None,
        };
        loaded.map_or(0, |images| images.pixels.len() as u64)
    }

    pub(super) fn check(&self) -> Result<(), LostSampleError> {
        match &*self.rows {
            Rows::Stored(rows) => rows.check(),
            Rows::Arriving { rows, .. } => rows.check(),
            Rows::Jpeg { rows, .. } => rows.check(),
            Rows::Enlarged { small, .. } => small.check(),
            Rows::Loaded(_) | Rows::Generated { .. } => Ok(()),
        }
    }
}

impl PartialEq for Split {
    fn eq(&self, other: &Self) -> bool {
        self.labels == other.labels
            && self.targets == other.targets
            && (0..self.count()).all(|sample| self.read([sample]) == other.read([sample]))
    }
}

impl fmt::Debug for Split {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Split({} samples)", self.count())
    }
}
