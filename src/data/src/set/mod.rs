//! An open data set.

pub(crate) mod arrays;
pub(crate) mod batches;
mod description;
pub(crate) mod features;
pub(crate) mod groups;
pub mod manifest;
pub(crate) mod photos;
mod pieces;
pub(crate) mod pooled;
pub(crate) mod sample_kind;
mod samples;

use std::{
    fmt, io,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use ndarray::Array2;

use crate::{
    column::{Column, ColumnRole},
    conventions::{Background, Conventions},
    digits::{CLASSES, Digits, VERSION, pen::SIDE},
    images::Images,
    label::{Label, targets::Task},
    probes::Cues,
    shape::{Dims, Shape},
    source::{PRIVATE, Source, hints::Hints, kind_of, reading::Reading, remark::Remark},
    split::{division::record::SplitPlan, order::Fingerprint},
    store::{
        records::{SampleStore, cache_size},
        rows::LostSampleError,
        texts::Texts,
    },
};
use features::FileHash;
use manifest::Manifest;
use photos::Originals;
use sample_kind::SampleKind;
pub use samples::Split;

/// An open data set; clones share its content.
#[derive(Clone)]
pub struct Data {
    content: Arc<Content>,
    conventions: Conventions,
    remarks: Arc<[Remark]>,
    column_roles: Arc<[ColumnRole]>,
    /// The file of each sample, if they were read from image files here.
    files: Arc<[FileHash]>,
    originals: Option<Arc<dyn Originals>>,
    groups: Arc<[u32]>,
    /// The fingerprints of the training rows of a table that was read here.
    row_fingerprints: Arc<[Fingerprint]>,
    test_rows: Option<Arc<TestRows>>,
    texts: Option<Arc<Texts>>,
    /// The median of the shorter sides of its image files.
    file_side: Option<usize>,
    /// The small images behind a set of features, if those were computed here.
    previews: Option<Arc<Self>>,
    /// The images from which its photos were resized.
    unresized: Option<Arc<Self>>,
    /// How a program has opened it.
    origin: Option<Arc<(Source, Reading)>>,
}

/// Where the test samples of a table stand.
pub(crate) struct TestRows {
    pub(crate) file: PathBuf,
    pub(crate) lines: Vec<usize>,
}

struct Content {
    kind: String,
    /// Computed on first use, because that reads all samples.
    id: OnceLock<String>,
    manifest: OnceLock<Manifest>,
    /// The classes' names, by label.
    names: Vec<String>,
    shape: Shape,
    /// Training, then test.
    splits: [Split; 2],
    /// The manifest of a set of files, without the hashes.
    outline: Option<Manifest>,
    cues: OnceLock<Cues>,
    background: OnceLock<Background>,
}

impl Data {
    fn new(kind: &str, shape: Shape, outline: Option<Manifest>, splits: [Split; 2]) -> Self {
        let names = match outline.as_ref().map(Manifest::names) {
            None | Some([]) => (0..shape.classes).map(|class| class.to_string()).collect(),
            Some(names) => names.to_vec(),
        };
        let content = Content {
            kind: kind.to_owned(),
            id: OnceLock::new(),
            manifest: OnceLock::new(),
            names,
            shape,
            splits,
            outline,
            background: OnceLock::new(),
            cues: OnceLock::new(),
        };
        Self {
            content: Arc::new(content),
            conventions: Conventions::default(),
            remarks: Arc::default(),
            column_roles: Arc::default(),
            files: Arc::default(),
            originals: None,
            groups: Arc::default(),
            row_fingerprints: Arc::default(),
            test_rows: None,
            texts: None,
            file_side: None,
            previews: None,
            unresized: None,
            origin: None,
        }
    }

    pub(crate) fn generated(train: u32, test: u32, seed: u64) -> Self {
        let shape = Shape::new([1, SIDE, SIDE], CLASSES, train, test);
        let split = |is_test, count| Split::generated(Digits { seed, is_test }, count);
        let data = Self::new("digits", shape, None, [split(false, train), split(true, test)]);
        data.content.id.get_or_init(|| format!("digits:{VERSION}:{train}+{test}:{seed}"));
        data
    }

    /// A set of images. Without `names`, the classes are numbered.
    pub(crate) fn of_images(
        kind: &str,
        dims: Dims,
        names: &[String],
        classes: usize,
        splits: [Split; 2],
    ) -> Self {
        Self::of_manifest(kind, Manifest::of(dims, names, classes), splits)
    }

    /// As [`Data::of_images`], for the rows of a table with these inputs.
    pub(crate) fn of_table(
        kind: &str,
        table: Vec<Column>,
        names: &[String],
        classes: usize,
        splits: [Split; 2],
    ) -> Self {
        let dims = Dims { height: 1, columns: table.len(), channels: 1 };
        Self::of_manifest(kind, Manifest::of(dims, names, classes).with_table(table), splits)
    }

    fn of_manifest(kind: &str, outline: Manifest, splits: [Split; 2]) -> Self {
        let stored_side = splits[0].stored_side().and(splits[1].stored_side());
        let jpeg_files = splits[0].as_jpeg().zip(splits[1].as_jpeg());
        let outline = outline
            .with_task(splits[0].task())
            .with_stored_side(stored_side)
            .with_jpeg_bytes(jpeg_files.map(|(train, test)| train.bytes() + test.bytes()))
            .with_counts(splits.each_ref().map(|split| split.count() as u32));
        Self::new(kind, outline.shape(), Some(outline), splits)
    }

    /// The set whose content is in `store`; `None` if that does not match the manifest.
    #[doc(hidden)]
    pub fn from_content(
        kind: &str,
        manifest: Manifest,
        store: SampleStore,
    ) -> io::Result<Option<Self>> {
        Ok(pieces::verified(&manifest, store)?
            .map(|splits| Self::from_stored(kind, manifest, splits)))
    }

    fn from_stored(kind: &str, manifest: Manifest, mut splits: [Split; 2]) -> Self {
        if manifest.stored_side().is_some() {
            splits = splits.map(|split| split.enlarged(manifest.shape().height));
        }
        let data = Self::of_manifest(kind, manifest.clone().with_pieces(Vec::new()), splits);
        data.content.manifest.get_or_init(|| manifest);
        data
    }

    fn outline(&self) -> Option<&Manifest> {
        self.content.outline.as_ref()
    }

    /// The word that its id begins with, such as `folder` or `csv`.
    pub fn kind(&self) -> &'static str {
        kind_of(&self.content.kind)
    }

    /// The manifest of a set of files; `None` for one that is generated.
    #[doc(hidden)]
    pub fn manifest(&self) -> Option<&Manifest> {
        let outline = self.outline()?;
        Some(self.content.manifest.get_or_init(|| pieces::hashed(outline, &self.content.splits)))
    }

    /// `len` bytes of piece `number` of the content, from `offset` on; `None` where there are fewer.
    #[doc(hidden)]
    pub fn piece(&self, number: usize, offset: usize, len: usize) -> Option<Vec<u8>> {
        let outline = self.outline()?;
        offset.checked_add(len).filter(|end| *end <= outline.piece_len(number))?;
        let start = outline.piece_range(number).start + offset as u64;
        let bytes = pieces::read(&self.content.splits, outline, start..start + len as u64);
        self.check().is_ok().then_some(bytes)
    }

    /// The inputs of a table, each a byte of a sample; empty for images.
    pub fn table(&self) -> &[Column] {
        self.outline().map_or(&[], Manifest::table)
    }

    /// What the samples are.
    pub fn sample_kind(&self) -> SampleKind {
        self.outline().map_or(SampleKind::Pixels, Manifest::sample_kind)
    }

    /// What is learnt of each sample. [`Split::labels`] has the classes, and [`Split::values`] the other targets.
    pub fn task(&self) -> Task {
        self.train_split().task()
    }

    /// Whether the samples can be shown as images, unlike rows of a table and features.
    pub fn are_images(&self) -> bool {
        matches!(self.sample_kind(), SampleKind::Pixels | SampleKind::Photos)
    }

    /// The dimensions and sizes of the set.
    pub fn shape(&self) -> Shape {
        self.content.shape
    }

    /// Names the content: equal ids on two machines mean equal bytes.
    pub fn id(&self) -> &str {
        // It hashes the manifest, so it does not depend on paths, file names or compression.
        self.content.id.get_or_init(|| {
            let manifest = self.manifest().map(Manifest::to_bytes).unwrap_or_default();
            format!("{}:{}", self.content.kind, blake3::hash(&manifest).to_hex())
        })
    }

    /// The names of the classes, by label: those of the folders, or the labels' numbers.
    /// A multilabel set has the names of its labels, and regression that of its column.
    pub fn names(&self) -> &[String] {
        &self.content.names
    }

    /// The remarks on its files.
    #[doc(hidden)]
    pub fn remarks(&self) -> &[Remark] {
        &self.remarks
    }

    /// Replaces the remarks.
    #[doc(hidden)]
    pub fn with_remarks(self, remarks: Vec<Remark>) -> Self {
        Self { remarks: remarks.into(), ..self }
    }

    /// Adds a remark, if there is one.
    #[doc(hidden)]
    pub fn with_remark(self, remark: Option<Remark>) -> Self {
        let remarks = self.remarks.iter().cloned().chain(remark).collect();
        Self { remarks, ..self }
    }

    pub(crate) fn opened_from(self, source: &Source, reading: &Reading) -> Self {
        Self { origin: Some(Arc::new((source.clone(), reading.clone()))), ..self }
    }

    /// Reads the files of [`Source::read`] again, if that may give another split.
    #[doc(hidden)]
    pub fn split_by(&self, split: SplitPlan) -> Option<Self> {
        if !self.is_held_out() || split == SplitPlan::default() {
            return None;
        }
        let (source, reading) = self.origin.as_deref()?;
        source.read_with(reading, &Hints { split, ..Hints::default() }, &mut |_, _| {}).ok()
    }

    /// How its files were understood; unknown for a set that was fetched.
    pub fn conventions(&self) -> &Conventions {
        &self.conventions
    }

    #[doc(hidden)]
    pub fn with_conventions(self, conventions: Conventions) -> Self {
        Self { conventions, ..self }
    }

    /// The properties in which the classes of images differ; none for tables and generated digits.
    #[doc(hidden)]
    pub fn cues(&self) -> Cues {
        let has_none = self.is_drawn() || self.sample_kind() != SampleKind::Pixels;
        *self.content.cues.get_or_init(|| if has_none { Cues::default() } else { self.find_cues() })
    }

    /// The background of the training images.
    #[doc(hidden)]
    pub fn background(&self) -> Background {
        match self.is_drawn() {
            true => Background::Dark(0),
            false if self.sample_kind() == SampleKind::Photos => Background::Varied,
            false => *self.content.background.get_or_init(|| self.examine(Background::of_set)),
        }
    }

    /// An id of the image dimensions, the class count and the class names. Sets with the same form can train
    /// one network together.
    pub fn form(&self, classes: usize) -> String {
        let Shape { height, channels, .. } = self.shape();
        let columns = self.shape().columns();
        let numbered = self.names().iter().enumerate().all(|(i, name)| *name == i.to_string());
        let names = if numbered {
            String::new()
        } else {
            format!(":{}", blake3::hash(self.content.names.join("/").as_bytes()))
        };
        let task = match self.task() {
            Task::Classification => String::new(),
            task @ (Task::Multilabel | Task::Regression) => format!(":{}", task.name()),
        };
        format!("{PRIVATE}{channels}x{height}x{columns}:{classes}{names}{task}")
    }

    /// A set with only these training samples, in this order.
    ///
    /// # Panics
    /// If there is no such sample.
    pub fn part(&self, samples: &[u32], threads: usize) -> Self {
        if self.is_drawn() {
            self.train(threads);
            self.test(threads);
        }
        let train = self.train_split().select(samples.iter().map(|sample| *sample as usize));
        self.with_splits("part", [train, self.test_split().clone()])
    }

    /// The samples to learn from.
    pub fn train_split(&self) -> &Split {
        &self.content.splits[0]
    }

    /// The samples to be scored on.
    pub fn test_split(&self) -> &Split {
        &self.content.splits[1]
    }

    /// The labels of [`Data::train_split`] as bytes. It is empty with more than 256 classes.
    pub fn train_labels(&self) -> &[u8] {
        self.train_split().byte_labels(self.shape().classes)
    }

    /// The labels of [`Data::test_split`] as bytes. It is empty with more than 256 classes.
    pub fn test_labels(&self) -> &[u8] {
        self.test_split().byte_labels(self.shape().classes)
    }

    /// All images to learn from, in memory; the first call draws generated ones on `threads` threads.
    pub fn train(&self, threads: usize) -> &Images {
        self.train_split().images(threads)
    }

    /// All images to be scored on, in memory, with [`Data::test_labels`].
    pub fn test(&self, threads: usize) -> (&Images, &[u8]) {
        (self.test_split().images(threads), self.test_labels())
    }

    /// Whether the images are generated, which takes a node some time when it begins.
    pub fn is_drawn(&self) -> bool {
        self.train_split().is_generated()
    }

    /// As [`crate::gather_in`] on the training samples, through the cache.
    #[doc(hidden)]
    pub fn train_batch(&self, samples: &[u32], threads: usize, old: Array2<f32>) -> Array2<f32> {
        self.train_split().batch(samples, threads, self.is_worth_caching(), old)
    }

    /// As [`crate::gather`] on the test samples, through the cache.
    #[doc(hidden)]
    pub fn test_batch(&self, samples: &[u32], threads: usize) -> Array2<f32> {
        self.test_split().batch(samples, threads, self.is_worth_caching(), Array2::default((0, 0)))
    }

    /// Tuning on a photo takes a thousand times as long as reading it.
    fn is_worth_caching(&self) -> bool {
        self.sample_kind() != SampleKind::Photos
    }

    /// The memory that its samples take outside the cache.
    #[doc(hidden)]
    pub fn loaded_bytes(&self) -> u64 {
        self.content.splits.iter().map(Split::loaded_bytes).sum()
    }

    /// The memory that its samples will still take when they are trained on.
    #[doc(hidden)]
    pub fn unloaded_bytes(&self) -> u64 {
        let shape = self.shape();
        let all = (u64::from(shape.train) + u64::from(shape.test)) * shape.values() as u64;

        let loaded = self.loaded_bytes();
        if self.is_drawn() {
            all - loaded
        } else if self.is_worth_caching() {
            (all - loaded).min(cache_size())
        } else {
            0
        }
    }

    /// Checks that every sample so far could be read.
    ///
    /// # Errors
    /// If the set is on disk, and that has failed.
    pub fn check(&self) -> Result<(), LostSampleError> {
        self.content.splits.iter().try_for_each(Split::check)
    }
}

/// One more than the largest label.
pub(crate) fn class_count(labels: &[impl Into<Label> + Copy]) -> usize {
    labels.iter().map(|label| usize::from((*label).into()) + 1).max().unwrap_or(0)
}

impl fmt::Debug for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Data").field("id", &self.id()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Source;

    #[test]
    fn images_are_drawn_when_asked_for_and_shared_by_clones() {
        let data = Source::Digits { train: 30, test: 20, seed: 3 }.open().unwrap();
        let undrawn = |split: &Split| split.loaded_bytes() == 0;
        assert_eq!((data.train_labels().len(), data.test_labels().len()), (30, 20));
        assert!(undrawn(&data.content.splits[0]) && undrawn(&data.content.splits[1]));
        let clone = data.clone();
        assert_eq!(clone.train(2).count(), 30);
        assert!(!undrawn(&data.content.splits[0]) && undrawn(&data.content.splits[1]));
        assert!(std::ptr::eq(data.train(1), clone.train(1)));
        assert_eq!(data.test(1).0.count(), data.test(1).1.len());
    }

    #[test]
    fn a_set_can_be_shared_between_threads() {
        fn shared<T: Send + Sync + Clone>() {}
        shared::<Data>();
    }
}
