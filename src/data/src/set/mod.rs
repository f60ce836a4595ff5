//! An open data set.

pub(crate) mod arrays;
pub(crate) mod batches;
pub(crate) mod features;
pub mod manifest;
mod pieces;
mod samples;

use std::{
    collections::BTreeSet,
    fmt, io,
    panic::RefUnwindSafe,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use ndarray::Array2;

use crate::{
    column::{Column, ColumnRole},
    conventions::{Background, Conventions},
    digits::{CLASSES, Digits, VERSION, pen::SIDE},
    error::DataError,
    frame::Frame,
    images::Images,
    label::{
        Label,
        targets::{Targets, Task},
    },
    limits::{memory, threads},
    picture::enlarged,
    probes::{Cues, MAX_EXAMPLES, examples},
    shape::{Dims, SampleKind, Shape, spans},
    source::{PRIVATE, Source, hints::Hints, kind_of, reading::Reading, remark::Remark},
    split::{
        FileHash, Fingerprint, Sample,
        division::record::SplitPlan,
        fingerprint,
        folds::{Folds, LEARNT, folds, folds_in_time},
    },
    store::{
        jpeg_rows::{JpegRows, JpegWriter},
        records::{SampleStore, cache_size},
        rows::{ArrivingContent, LostSampleError, StoredRows},
        texts::Texts,
    },
    summary::{counted, describe_set, found_line, listed_names, rounded},
};
use manifest::Manifest;

pub use samples::Split;

/// Images that are enlarged at a time.
const BATCH: usize = 32;

/// Labels that the probes examine. Of more, some stand for all.
const MAX_LABELS: usize = 16;

/// So many test samples hardly have the same target by chance.
const MIN_CONSTANT: usize = 10;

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
    target_cues: OnceLock<Cues>,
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
            target_cues: OnceLock::new(),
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
        let splits = [(false, train), (true, test)]
            .map(|(is_test, count)| Split::generated(Digits { seed, is_test }, count));
        let data = Self::new("digits", shape, None, splits);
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

    /// Whether this is its [`Data::id`].
    pub fn has_id(&self, id: &str) -> bool {
        self.id() == id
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

    /// The [`cues`](Self::cues), and those that show only among images with nearly the same number, or the same label.
    #[doc(hidden)]
    pub fn target_cues(&self) -> Cues {
        *self.content.target_cues.get_or_init(|| self.cues().or(self.find_target_cues()))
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

    /// All images to learn from, in memory; the first call draws generated ones on `threads` threads.
    pub fn train(&self, threads: usize) -> &Images {
        self.train_split().images(threads)
    }

    /// All images to be scored on, in memory.
    pub fn test(&self, threads: usize) -> &Images {
        self.test_split().images(threads)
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

    /// A one-line summary of the files that were read and left out; `None` for a generated set.
    pub fn found(&self) -> Option<String> {
        (!self.is_drawn()).then(|| self.describe(Some(self.sample_kind())))
    }

    /// The summary of photos whose size is still open.
    #[doc(hidden)]
    pub fn found_without_size(&self) -> String {
        self.describe(None)
    }

    /// As in "10 classes", "48 labels" or "the number `price`".
    #[doc(hidden)]
    pub fn target_in_words(&self) -> String {
        let names = self.names();
        match self.task() {
            Task::Classification => counted(names.len(), "class"),
            Task::Multilabel => counted(names.len(), "label"),
            Task::Regression => format!("the number `{}`", listed_names(names)),
        }
    }

    /// Names the number or the labels that do not vary in the training split.
    pub(crate) fn constant_target_remark(&self) -> Option<Remark> {
        let targets = self.train_split().targets()?;
        let names = self.names().iter().enumerate();
        let constant = names.filter(|(output, _)| targets.is_constant(*output));
        let constant = Vec::from_iter(constant.map(|(_, name)| name.clone()));
        if constant.is_empty() {
            return None;
        }

        let found = if self.task() == Task::Regression {
            let target = self.target_in_words();
            format!("{target} is the same in all training samples, so the model cannot learn it")
        } else {
            let labels = listed_names(&constant);
            format!(
                "some labels ({labels}) are on all training samples or on none, \
                 so the model cannot learn them"
            )
        };
        Some(Remark::Doubt(format!("{found} (add samples that differ)")))
    }

    /// Warns of a test split whose samples all have the same target.
    pub(crate) fn constant_test_remark(&self, test_only: bool) -> Option<Remark> {
        let test = self.test_split();
        let is_constant = match test.targets() {
            Some(targets) => (0..self.names().len()).all(|output| targets.is_constant(output)),
            // An evaluation may well be of one class.
            None => {
                !test_only && !self.is_drawn() && test.labels().array_windows().all(|[a, b]| a == b)
            }
        };
        let text = "all test samples have the same target, so the score says little (if that is a placeholder, remove it)";
        (is_constant && test.count() >= MIN_CONSTANT).then(|| Remark::Doubt(text.to_owned()))
    }

    fn describe(&self, kind: Option<SampleKind>) -> String {
        let shape = &self.shape();
        let target = self.target_in_words();
        let all = self.content.splits.iter().filter_map(Split::targets);
        let learnt = match self.task() {
            Task::Classification => {
                return describe_set(shape, self.table(), kind, self.names(), self.remarks());
            }
            Task::Multilabel => {
                let labels: u64 = all.map(Targets::label_count).sum();
                let mean = labels as f64 / self.sample_count().max(1) as f64;
                format!("{target} (multilabel), {mean:.1} a sample: {}", listed_names(self.names()))
            }
            Task::Regression => {
                let (mut least, mut most) = (f64::INFINITY, f64::NEG_INFINITY);
                for number in all.flat_map(Targets::numbers) {
                    least = least.min(number);
                    most = most.max(number);
                }
                let [least, most] = [least, most].map(rounded);
                format!("{target} (regression), from {least} to {most}")
            }
        };
        found_line(shape, self.table(), kind, &learnt, self.remarks())
    }

    /// A number for each training sample, then for each test photo, that related samples share. A
    /// cross-validation should keep those together. Empty unless the files were read here.
    pub fn groups(&self) -> &[u32] {
        &self.groups
    }

    #[doc(hidden)]
    pub fn with_groups(self, groups: Vec<u32>) -> Self {
        Self { groups: groups.into(), ..self }
    }

    /// The folds of a cross-validation on the training split.
    #[doc(hidden)]
    pub fn folds(&self, count: usize) -> Folds {
        let labels = self.train_split().labels();
        match self.groups.get(..labels.len()) {
            Some(ranks) if self.conventions.details().declared.clock().is_some() => {
                folds_in_time(ranks, count).unwrap_or_else(|| folds(labels, ranks, count))
            }
            Some(groups) => folds(labels, groups, count),
            None => self.ungrouped_folds(count),
        }
    }

    /// Folds that part the groups, where those are too few. They still hold out nothing that an initial model has learnt.
    #[doc(hidden)]
    pub fn ungrouped_folds(&self, count: usize) -> Folds {
        let labels = self.train_split().labels();
        let own = (0..labels.len())
            .map(|at| if self.groups.get(at) == Some(&LEARNT) { LEARNT } else { at as u32 });
        folds(labels, &Vec::from_iter(own), count)
    }

    /// The set whose folds hold out nothing that the initial model has learnt, nor what belongs with that.
    /// `None` if its record cannot tell.
    #[doc(hidden)]
    pub fn with_learnt_samples_kept(&self) -> Option<Self> {
        let learnt =
            self.conventions.details().split.as_ref()?.learnt_before(&self.fingerprints())?;
        let mut groups = self.groups.get(..self.train_split().count())?.to_vec();
        let kept = BTreeSet::from_iter(
            groups.iter().zip(learnt).filter_map(|(group, is_learnt)| is_learnt.then_some(*group)),
        );
        for group in groups.iter_mut().filter(|group| kept.contains(group)) {
            *group = LEARNT;
        }
        Some(self.clone().with_groups(groups))
    }

    /// The number of training samples that [`Data::folds`] may hold out.
    #[doc(hidden)]
    pub fn foldable_count(&self) -> usize {
        let count = self.train_split().count();
        count - self.groups.iter().take(count).filter(|group| **group == LEARNT).count()
    }

    /// Why a cross-validation on [`Data::folds`] may score too high.
    #[doc(hidden)]
    pub fn fold_warning(&self) -> Option<&Remark> {
        self.remarks.iter().find(|remark| matches!(remark, Remark::OneSeries(_)))
    }

    /// Whether its test samples were held out, because its files have no test split.
    pub fn is_held_out(&self) -> bool {
        self.remarks.iter().any(|remark| {
            matches!(
                remark,
                Remark::HeldOutImages
                    | Remark::HeldOutRows
                    | Remark::HeldOutSamples
                    | Remark::HeldOutLatest(_)
            )
        })
    }

    /// The fingerprints of the training samples, in order. Empty unless image files or a table were read here.
    #[doc(hidden)]
    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        let files =
            self.files.iter().take(self.train_split().labels().len()).map(|file| fingerprint(file));
        files.chain(self.row_fingerprints.iter().copied()).collect()
    }

    pub(crate) fn with_column_roles(self, roles: Vec<ColumnRole>) -> Self {
        Self { column_roles: roles.into(), ..self }
    }

    /// The roles of all columns, if a table was read here.
    #[doc(hidden)]
    pub fn column_roles(&self) -> &[ColumnRole] {
        &self.column_roles
    }

    pub(crate) fn with_test_rows(self, rows: TestRows) -> Self {
        Self { test_rows: Some(rows.into()), ..self }
    }

    /// The file and the line of a test sample, if a table was read here.
    pub fn test_row(&self, sample: usize) -> Option<(&Path, usize)> {
        let rows = self.test_rows.as_ref()?;
        Some((&rows.file, *rows.lines.get(sample)?))
    }

    pub(crate) fn with_row_fingerprints(self, train: Vec<Fingerprint>) -> Self {
        Self { row_fingerprints: train.into(), ..self }
    }

    /// Appends the test samples to the training samples, and keeps the test split.
    #[doc(hidden)]
    pub fn with_all_for_training(&self) -> Self {
        let splits = [self.train_split().followed_by(self.test_split()), self.test_split().clone()];
        Self { content: self.with_splits("part", splits).content, ..self.clone() }
    }

    /// Moves the test samples to the end of the training samples.
    pub(crate) fn without_test_split(mut self) -> io::Result<Self> {
        let count = self.sample_count();
        memory::require(self.loaded_bytes())?;
        let splits =
            [self.train_split().followed_by(self.test_split()), self.test_split().select(0..0)];
        self.content = self.with_splits(self.kind(), splits).content;
        // The rows of a test table have no groups yet.
        let last = self.groups.iter().copied().max().unwrap_or(0);
        let unused = (1..).map(|step| last.wrapping_add(step));
        self.groups = self.groups.iter().copied().chain(unused).take(count).collect();
        self.test_rows = None;
        self.conventions.edit(|details| {
            details.split = Some(details.split.take().unwrap_or_default().with_share(0.0).into());
        });
        Ok(self)
    }

    /// A set of the same form with other samples.
    fn with_splits(&self, kind: &str, splits: [Split; 2]) -> Self {
        let shape = self.shape();
        let manifest = Manifest::of(shape.dims(), self.names(), shape.classes)
            .with_table(self.table().to_vec())
            .with_backbone(self.backbone().cloned())
            .with_photos(self.sample_kind() == SampleKind::Photos);
        Self::of_manifest(kind, manifest, splits).with_conventions(self.conventions.clone())
    }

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
            let photos = threads::map_on(threads, batch.len(), |at| {
                enlarged(self.shape().dims(), &self.sample(batch[at]), frame)
            });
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

    fn with_rows(&self, outline: Manifest, rows: &StoredRows) -> Self {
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
        self.content.target_cues.get_or_init(|| images.target_cues());
        self
    }

    fn find_cues(&self) -> Cues {
        let mut cues = Cues::default();
        for labels in self.partitions() {
            cues = cues.or(self.examine_by(&labels, Cues::of));
        }
        cues
    }

    fn find_target_cues(&self) -> Cues {
        let train = self.train_split();
        let (Some(targets), SampleKind::Pixels, 1..) =
            (train.targets(), self.sample_kind(), train.count())
        else {
            return Cues::default();
        };
        let samples = spans(train.count(), train.count().min(MAX_EXAMPLES));
        let samples = Vec::from_iter(samples.map(|span| span.start)).into_iter();
        let images = train.read(samples.clone());
        let images = Vec::from_iter(images.rows());
        Cues::of_targets(self.shape().dims(), &images, &targets.values(samples))
    }

    /// What `probe` finds in some training images of each class.
    pub(crate) fn examine<T>(&self, probe: impl FnOnce(Dims, &[Vec<&[u8]>]) -> T) -> T {
        self.examine_by(self.train_split().labels(), probe)
    }

    fn examine_by<T>(&self, labels: &[Label], probe: impl FnOnce(Dims, &[Vec<&[u8]>]) -> T) -> T {
        let train = self.train_split();
        let classes = Vec::from_iter(examples(labels).into_iter().map(|class| train.read(class)));
        probe(
            self.shape().dims(),
            &Vec::from_iter(classes.iter().map(|class| class.rows().collect())),
        )
    }

    /// The classes of the training samples. For a number and for each label, those above the mean are one class.
    fn partitions(&self) -> Vec<Vec<Label>> {
        let train = self.train_split();
        let Some(targets) = train.targets() else { return vec![train.labels().to_vec()] };
        let outputs = self.names().len();

        let mut partitions = Vec::new();
        for column in (0..outputs).step_by(outputs.div_ceil(MAX_LABELS).max(1)) {
            let values = Vec::from_iter(targets.column(column));
            let mean = values.iter().sum::<f64>() / values.len() as f64;
            partitions.push(values.iter().map(|value| Label::from(*value > mean)).collect());
        }
        partitions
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

/// The groups of the samples of both splits. `groups` has an id for each row.
pub(crate) fn sample_groups(splits: &[Vec<Sample<'_>>; 2], groups: &[usize]) -> Vec<u32> {
    splits.iter().flatten().map(|sample| groups[sample.row] as u32).collect()
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_drawn_when_asked_for_and_shared_by_clones() {
        let data = Source::Digits { train: 30, test: 20, seed: 3 }.open().unwrap();
        let undrawn = |split: &Split| split.loaded_bytes() == 0;
        assert_eq!((data.train_split().labels().len(), data.test_split().labels().len()), (30, 20));
        assert!(undrawn(&data.content.splits[0]) && undrawn(&data.content.splits[1]));
        let clone = data.clone();
        assert_eq!(clone.train(2).count(), 30);
        assert!(!undrawn(&data.content.splits[0]) && undrawn(&data.content.splits[1]));
        assert!(std::ptr::eq(data.train(1), clone.train(1)));
        assert_eq!(data.test(1).count(), data.test_split().labels().len());
    }

    #[test]
    fn a_set_can_be_shared_between_threads() {
        fn shared<T: Send + Sync + Clone>() {}
        shared::<Data>();
    }
}
