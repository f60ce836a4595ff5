//! An open data set.
//!
//! Generated images are drawn on first use, so a peer without the input layer never pays for them.

pub(crate) mod arrays;
pub mod assembly;
pub(crate) mod batches;
mod content_file;
pub(crate) mod features;
pub(crate) mod groups;
mod legacy_id;
pub mod manifest;
pub(crate) mod photos;
pub(crate) mod pooled;
pub(crate) mod sample_kind;

use std::{
    fmt,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use crate::{
    column::Column,
    conventions::{Background, Conventions},
    digits::{CLASSES, Digits, VERSION, pen::SIDE},
    images::Images,
    probes::{Cues, examples},
    shape::{Dims, Shape},
    source::{PRIVATE, Source, hints::Hints, reading::Reading, remark::Remark},
    split::{division::record::SplitPlan, order::Fingerprint},
    summary,
};
use features::FileHash;
use manifest::{Content as Pieces, Manifest, PIECE};
use sample_kind::SampleKind;

/// An open data set; clones share its content.
#[derive(Clone)]
pub struct Data {
    content: Arc<Content>,
    conventions: Conventions,
    remarks: Arc<[Remark]>,
    /// The file of each sample, if they were read from image files here.
    files: Arc<[FileHash]>,
    groups: Arc<[u32]>,
    /// Those of the training rows of a table that was read here.
    row_fingerprints: Arc<[Fingerprint]>,
    test_rows: Option<Arc<TestRows>>,
    /// The median of the shorter sides of its image files.
    file_side: Option<usize>,
    /// The small images behind a set of features, if those were computed here.
    previews: Option<Arc<Self>>,
    /// How a program has opened it.
    origin: Option<Arc<(Source, Reading)>>,
}

/// Where the test samples of a table stand.
pub(crate) struct TestRows {
    pub(crate) file: PathBuf,
    pub(crate) lines: Vec<usize>,
}

struct Content {
    id: String,
    /// The classes' names, by label.
    names: Vec<String>,
    shape: Shape,
    /// Training, then test.
    splits: [Split; 2],
    /// The manifest of a set of files.
    manifest: Option<Manifest>,
    cues: OnceLock<Cues>,
}

impl Data {
    fn new(id: String, shape: Shape, manifest: Option<Manifest>, splits: [Split; 2]) -> Self {
        let names = match manifest.as_ref().map(Manifest::names) {
            None | Some([]) => (0..shape.classes).map(|class| class.to_string()).collect(),
            Some(names) => names.to_vec(),
        };
        let content = Content { id, names, shape, splits, manifest, cues: OnceLock::new() };
        Self {
            content: Arc::new(content),
            conventions: Conventions::default(),
            remarks: Arc::default(),
            files: Arc::default(),
            groups: Arc::default(),
            row_fingerprints: Arc::default(),
            test_rows: None,
            file_side: None,
            previews: None,
            origin: None,
        }
    }

    pub(crate) fn generated(train: u32, test: u32, seed: u64) -> Self {
        let shape = Shape::new([1, SIDE, SIDE], CLASSES, train, test);
        let split = |is_test, count| Split::generated(Digits { seed, is_test }, count);
        let id = format!("digits:{VERSION}:{train}+{test}:{seed}");
        Self::new(id, shape, None, [split(false, train), split(true, test)])
    }

    /// A set of images. Without `names`, the classes are numbered.
    pub(crate) fn of_images(
        kind: &str,
        dims: Dims,
        names: &[String],
        classes: usize,
        splits: [Split; 2],
    ) -> Self {
        Self::of_manifest(kind, Manifest::of(dims, names, classes, &pieces(&splits)), splits)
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
        Self::of_manifest(
            kind,
            Manifest::of(dims, names, classes, &pieces(&splits)).with_table(table),
            splits,
        )
    }

    /// The id hashes the manifest, so it does not depend on paths, file names or compression.
    fn of_manifest(kind: &str, manifest: Manifest, splits: [Split; 2]) -> Self {
        let id = format!("{kind}:{}", blake3::hash(&manifest.to_bytes()).to_hex());
        Self::new(id, manifest.shape(), Some(manifest), splits)
    }

    /// The manifest of a set of files; `None` for one that is generated.
    #[doc(hidden)]
    pub fn manifest(&self) -> Option<&Manifest> {
        self.content.manifest.as_ref()
    }

    /// `len` bytes of piece `number` of the content, from `offset` on; `None` where there are fewer.
    #[doc(hidden)]
    pub fn piece(&self, number: usize, offset: usize, len: usize) -> Option<Vec<u8>> {
        if let Pixels::Stored(stored) = &self.content.splits[0].pixels {
            let most = self.manifest()?.piece_len(number);
            offset.checked_add(len).filter(|end| *end <= most)?;
            let mut bytes = vec![0; len];
            return stored.file.read(number * PIECE + offset, &mut bytes).ok().map(|()| bytes);
        }
        let mut bytes = Vec::new();
        let mut to_skip = offset;
        for part in pieces(&self.content.splits).piece(number) {
            let rest = part.get(to_skip..).unwrap_or_default();
            to_skip = to_skip.saturating_sub(part.len());
            bytes.extend_from_slice(&rest[..rest.len().min(len - bytes.len())]);
        }
        (to_skip == 0 && bytes.len() == len).then_some(bytes)
    }

    /// The inputs of a table, each a byte of a sample; empty for images.
    pub fn table(&self) -> &[Column] {
        self.manifest().map_or(&[], Manifest::table)
    }

    /// What the samples are.
    pub fn sample_kind(&self) -> SampleKind {
        self.manifest().map_or(SampleKind::Pixels, Manifest::sample_kind)
    }

    /// Whether the samples can be shown as images, unlike rows of a table and features.
    #[doc(hidden)]
    pub fn are_images(&self) -> bool {
        matches!(self.sample_kind(), SampleKind::Pixels | SampleKind::Photos)
    }

    /// The dimensions and sizes of the set.
    pub fn shape(&self) -> Shape {
        self.content.shape
    }

    /// Names the content: equal ids on two machines mean equal bytes.
    pub fn id(&self) -> &str {
        &self.content.id
    }

    /// The names of the classes, by label: those of the folders, or the labels' numbers.
    pub fn names(&self) -> &[String] {
        &self.content.names
    }

    /// A one-line summary of the files that were read and left out; `None` for a generated set.
    pub fn found(&self) -> Option<String> {
        let Content { names, shape, .. } = &*self.content;
        (!self.is_drawn()).then(|| {
            let remarks: Vec<String> = self.remarks.iter().map(Remark::to_string).collect();
            summary::describe(shape, self.table(), self.sample_kind(), names, &remarks)
        })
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
        let may_differ = self.is_held_out() && split != SplitPlan::default();
        let (source, reading) = self.origin.as_deref().filter(|_| may_differ)?;
        source.read_with(reading, &Hints { split, ..Hints::default() }, &mut |_, _| {}).ok()
    }

    /// How its files were understood; unknown for a set that was fetched.
    #[doc(hidden)]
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
        *self.content.cues.get_or_init(|| match has_none {
            true => Cues::default(),
            false => Cues::of(self.shape().dims(), &examples(self.train(1), self.train_labels())),
        })
    }

    /// The background of the training images.
    #[doc(hidden)]
    pub fn background(&self) -> Background {
        match self.is_drawn() {
            true => Background::Dark(0),
            false if self.sample_kind() == SampleKind::Photos => Background::Varied,
            false => Background::of_set(
                self.shape().dims(),
                &examples(self.train(1), self.train_labels()),
            ),
        }
    }

    /// An id of the image dimensions, the class count and the class names. Sets with the same form can train
    /// one network together.
    pub fn form(&self, classes: usize) -> String {
        let Shape { height, channels, .. } = self.shape();
        let columns = self.shape().columns();
        let numbered = self.names().iter().enumerate().all(|(i, name)| *name == i.to_string());
        let names = match numbered {
            true => String::new(),
            false => format!(":{}", blake3::hash(self.content.names.join("/").as_bytes())),
        };
        format!("{PRIVATE}{channels}x{height}x{columns}:{classes}{names}")
    }

    /// The same set with these of its training samples only, in this order.
    ///
    /// # Panics
    /// If there is no such sample.
    pub fn part(&self, samples: &[u32], threads: usize) -> Self {
        let Content { splits: [_, test], .. } = &*self.content;
        let images = self.train(threads);
        let of = |images: &Images, samples: &[u32]| {
            let rows = samples.iter().flat_map(|&sample| images.row(sample as usize));
            Images { width: images.width, pixels: rows.copied().collect() }
        };
        let labels = self.train_labels();
        let labels = samples.iter().map(|&sample| labels[sample as usize]).collect();
        let train = Split::new(of(images, samples), labels);
        let all: Vec<u32> = (0..self.shape().test).collect();
        let test = Split::new(of(test.images(threads), &all), test.labels().to_vec());
        self.with_splits("part", [train, test])
    }

    /// The labels to learn from, one for each sample.
    pub fn train_labels(&self) -> &[u8] {
        self.content.splits[0].labels()
    }

    /// The images to learn from; the first call draws generated ones on `threads` threads.
    pub fn train(&self, threads: usize) -> &Images {
        self.content.splits[0].images(threads)
    }

    /// Whether the images are generated, which takes a node some time when it begins.
    pub fn is_drawn(&self) -> bool {
        matches!(self.content.splits[0].pixels, Pixels::Generated { .. })
    }

    /// The labels to be scored on, one for each sample.
    pub fn test_labels(&self) -> &[u8] {
        self.content.splits[1].labels()
    }

    /// The images and labels to be scored on; the first call draws generated images on `threads`
    /// threads.
    pub fn test(&self, threads: usize) -> (&Images, &[u8]) {
        (self.content.splits[1].images(threads), self.content.splits[1].labels())
    }
}

/// One more than the largest label.
pub(crate) fn class_count(labels: &[u8]) -> usize {
    labels.iter().max().map_or(0, |label| usize::from(*label) + 1)
}

fn pieces<'a>([train, test]: &'a [Split; 2]) -> Pieces<'a> {
    // Only sets of files have pieces, so nothing is drawn here.
    let pixels = |split: &'a Split| split.images(1).pixels.as_slice();
    Pieces([train.labels(), test.labels(), pixels(train), pixels(test)])
}

impl fmt::Debug for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Data").field("id", &self.content.id).finish_non_exhaustive()
    }
}

/// The training or the test samples of a set.
pub(crate) struct Split {
    labels: Vec<u8>,
    pixels: Pixels,
}

enum Pixels {
    Loaded(Images),
    Stored(photos::Stored),
    Generated { digits: Digits, images: OnceLock<Images> },
}

impl Split {
    pub(crate) fn new(images: Images, labels: Vec<u8>) -> Self {
        Self { labels, pixels: Pixels::Loaded(images) }
    }

    /// The first `count` generated digits, whose images are drawn when they are asked for.
    pub(crate) fn generated(digits: Digits, count: u32) -> Self {
        let pixels = Pixels::Generated { digits, images: OnceLock::new() };
        Self { labels: digits.labels(count), pixels }
    }

    pub(crate) fn labels(&self) -> &[u8] {
        &self.labels
    }

    pub(crate) fn images(&self, threads: usize) -> &Images {
        match &self.pixels {
            Pixels::Loaded(images) => images,
            Pixels::Stored(stored) => stored.all.get_or_init(|| stored.read(0..self.labels.len())),
            Pixels::Generated { digits, images } => {
                images.get_or_init(|| digits.images(self.labels.len() as u32, threads))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Source;

    #[test]
    fn images_are_drawn_when_asked_for_and_shared_by_clones() {
        let data = Source::Digits { train: 30, test: 20, seed: 3 }.open().unwrap();
        let undrawn = |split: &Split| match &split.pixels {
            Pixels::Generated { images, .. } => images.get().is_none(),
            Pixels::Loaded(_) | Pixels::Stored(_) => false,
        };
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
