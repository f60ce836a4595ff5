//! The manifest of a set of files: its dimensions, and the hash of each piece of its content.
//!
//! The set's id is the manifest's hash, so every piece from a peer can be verified on arrival.
//!
//! The manifest includes the class names, because they give the labels their meaning.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{
    backbone_id::BackboneId,
    column::Column,
    frame::MAX_PHOTO_SIDE,
    label::targets::{MAX_TARGET_BYTES, Task},
    limits::set_bytes,
    shape::{Dims, SampleKind, Shape},
};

/// Bytes of a piece of the content; the last one may be shorter.
pub const PIECE: usize = 1 << 20;

/// Bytes of a manifest, at most.
pub const MAX_MANIFEST: usize = 16 << 20;

const FORMAT: u32 = 1;

/// Bytes in which the content states the length of a JPEG file.
pub(super) const LENGTH_BYTES: usize = size_of::<u32>();

/// The hash of a piece.
pub type PieceHash = [u8; 32];

/// The dimensions and pieces of a set. Its canonical bytes are its JSON, in this field order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    format: u32,
    channels: usize,
    height: usize,
    columns: usize,
    classes: usize,
    #[serde(default, skip_serializing_if = "Task::is_classification")]
    task: Task,
    /// The names of the classes, of the labels or of the number; empty if the classes are numbered.
    names: Vec<String>,
    train: u32,
    test: u32,
    /// The inputs of a table, each a byte of a sample; empty for images.
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "crate::column::json")]
    table: Vec<Column>,
    /// The backbone whose outputs the samples are, if they are features of photos.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    backbone: Option<BackboneId>,
    /// Whether the samples are photos for fine-tuning, which may be larger than others and stay on disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    photos: bool,
    /// The side at which the content has these photos, if they are enlarged when they are read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stored_side: Option<usize>,
    /// The bytes of all files, if the content has these photos as JPEG.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    jpeg_bytes: Option<u64>,
    /// BLAKE3 of each piece, in hexadecimal digits.
    pieces: Vec<String>,
}

impl Manifest {
    /// Still without its samples.
    pub(crate) fn of(dims: Dims, names: &[String], classes: usize) -> Self {
        Self {
            format: FORMAT,
            channels: dims.channels,
            height: dims.height,
            columns: dims.columns,
            classes,
            task: Task::Classification,
            names: names.to_vec(),
            train: 0,
            test: 0,
            table: Vec::new(),
            backbone: None,
            photos: false,
            stored_side: None,
            jpeg_bytes: None,
            pieces: Vec::new(),
        }
    }

    pub(crate) fn with_counts(self, [train, test]: [u32; 2]) -> Self {
        Self { train, test, ..self }
    }

    pub(crate) fn with_names(self, names: &[String]) -> Self {
        Self { classes: names.len(), names: names.to_vec(), ..self }
    }

    pub(crate) fn with_task(self, task: Task) -> Self {
        Self { task, ..self }
    }

    /// What is learnt of each sample.
    pub fn task(&self) -> Task {
        self.task
    }

    pub(crate) fn with_table(self, table: Vec<Column>) -> Self {
        Self { table, ..self }
    }

    pub(crate) fn with_backbone(self, backbone: Option<BackboneId>) -> Self {
        Self { backbone, ..self }
    }

    pub(crate) fn with_photos(self, photos: bool) -> Self {
        Self { photos, ..self }
    }

    pub(crate) fn with_stored_side(self, stored_side: Option<usize>) -> Self {
        Self { stored_side, ..self }
    }

    pub(crate) fn stored_side(&self) -> Option<usize> {
        self.stored_side
    }

    pub(crate) fn with_jpeg_bytes(self, jpeg_bytes: Option<u64>) -> Self {
        Self { jpeg_bytes, ..self }
    }

    pub(crate) fn jpeg_bytes(&self) -> Option<u64> {
        self.jpeg_bytes
    }

    /// The bound on a JPEG file. Even noise, or the tables of a tiny photo, take less.
    pub(crate) fn max_jpeg_len(&self) -> usize {
        2 * self.shape().values()
    }

    pub(crate) fn sample_count(&self) -> u64 {
        u64::from(self.train) + u64::from(self.test)
    }

    /// The bytes of a sample in the content, unless it is a JPEG file.
    pub(crate) fn stored_values(&self) -> usize {
        self.stored_side.map_or(self.shape().values(), |side| 3 * side * side)
    }

    /// The bytes of a sample's class, number or set of labels.
    pub(crate) fn label_width(&self) -> usize {
        self.task.width(self.classes)
    }

    /// The bytes of all labels, with which the content begins.
    pub(crate) fn labels_len(&self) -> u64 {
        self.sample_count() * self.label_width() as u64
    }

    /// The bytes before the samples: the labels, and the lengths of any JPEG files.
    pub(crate) fn header_len(&self) -> u64 {
        self.labels_len() + self.jpeg_bytes.map_or(0, |_| self.sample_count() * LENGTH_BYTES as u64)
    }

    pub(crate) fn with_pieces(self, pieces: Vec<String>) -> Self {
        Self { pieces, ..self }
    }

    /// The width of a sample; `None` unless the content has the pixels of images.
    pub fn image_width(&self) -> Option<usize> {
        let are_images = matches!(self.sample_kind(), SampleKind::Photos | SampleKind::Pixels);
        (are_images && self.jpeg_bytes.is_none())
            .then_some(self.stored_side.unwrap_or(self.columns))
    }

    /// What the samples are.
    pub fn sample_kind(&self) -> SampleKind {
        if self.photos {
            SampleKind::Photos
        } else if !self.table.is_empty() {
            SampleKind::Table
        } else if self.backbone.is_some() {
            SampleKind::Features
        } else {
            SampleKind::Pixels
        }
    }

    fn dims(&self) -> Option<Dims> {
        let Self { channels, height, columns, .. } = *self;
        if !self.photos {
            return Dims::new(height, columns, channels);
        }
        let is_photo = channels == 3
            && height == columns
            && (BackboneId::MIN_SIDE..=MAX_PHOTO_SIDE).contains(&height)
            && self.table.is_empty()
            && self.backbone.is_none();
        is_photo.then_some(Dims { height, columns, channels })
    }

    pub(crate) fn backbone(&self) -> Option<&BackboneId> {
        self.backbone.as_ref()
    }

    /// Parses an untrusted manifest; `None` if it is invalid or exceeds a limit.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        if bytes.len() > MAX_MANIFEST {
            return None;
        }
        let read: Self = serde_json::from_slice(bytes).ok()?;
        let dims = read.dims()?;
        let sound = read.format == FORMAT
            && [1, 3].contains(&read.channels)
            && (1..=read.task.max_outputs()).contains(&read.classes)
            && (read.task.is_classification()
                || (!read.names.is_empty() && read.labels_len() <= MAX_TARGET_BYTES))
            && (read.names.is_empty() || read.names.len() == read.classes)
            && read.train > 0
            && read.stored_side.is_none_or(|side| read.photos && (1..read.height).contains(&side))
            && (read.table.is_empty() || read.table.len() == dims.values())
            && read.table.iter().all(Column::is_sound)
            && read.backbone.iter().all(BackboneId::is_sound)
            && set_bytes(read.train.saturating_add(read.test) as usize, dims.values()).is_ok()
            && read.jpeg_bytes.is_none_or(|bytes| {
                let most = read.sample_count() * read.max_jpeg_len() as u64;
                read.photos && read.stored_side.is_none() && bytes <= most
            })
            && read.pieces.len() == read.piece_count()
            && read.hashes().count() == read.pieces.len();
        sound.then_some(read)
    }

    /// The canonical bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    pub(crate) fn shape(&self) -> Shape {
        let Self { channels, height, columns, classes, train, test, .. } = *self;
        Shape::new([channels, height, columns], classes, train, test)
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    pub(crate) fn table(&self) -> &[Column] {
        &self.table
    }

    /// Bytes of the content.
    pub fn content_len(&self) -> u64 {
        let samples = self.jpeg_bytes.unwrap_or(self.sample_count() * self.stored_values() as u64);
        self.header_len() + samples
    }

    pub(crate) fn piece_count(&self) -> usize {
        self.content_len().div_ceil(PIECE as u64) as usize
    }

    pub(crate) fn piece_range(&self, number: usize) -> Range<u64> {
        let start = (number as u64).saturating_mul(PIECE as u64).min(self.content_len());
        start..self.content_len().min(start + PIECE as u64)
    }

    /// The hash of each piece, in order.
    pub fn hashes(&self) -> impl Iterator<Item = PieceHash> {
        self.pieces.iter().filter_map(|text| blake3::Hash::from_hex(text).ok().map(PieceHash::from))
    }

    /// Bytes of piece `number`.
    pub fn piece_len(&self, number: usize) -> usize {
        let Range { start, end } = self.piece_range(number);
        (end - start) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_out_of_bounds_is_refused() {
        let good = Manifest::of(Dims::new(2, 1, 3).unwrap(), &["cat".into(), "dog".into()], 2)
            .with_counts([300_000, 10])
            .with_pieces(vec!["0".repeat(64); 3]);
        let changed = |change: fn(&mut Manifest)| {
            let mut bad = good.clone();
            change(&mut bad);
            Manifest::read(&bad.to_bytes())
        };
        assert!(changed(|_| {}).is_some());
        assert_eq!(changed(|manifest| manifest.format = 2), None);
        assert_eq!(changed(|manifest| manifest.channels = 2), None);
        assert_eq!(changed(|manifest| manifest.channels = usize::MAX), None);
        assert_eq!(
            changed(|manifest| (manifest.height, manifest.columns) = (1 << 40, 1 << 40)),
            None
        );
        assert_eq!(changed(|manifest| manifest.height = 0), None);
        assert_eq!(changed(|manifest| manifest.photos = true), None);
        assert_eq!(changed(|manifest| manifest.jpeg_bytes = Some(1 << 20)), None);
        assert_eq!(changed(|manifest| manifest.jpeg_bytes = Some(u64::MAX)), None);
        assert_eq!(changed(|manifest| manifest.classes = 0), None);
        assert_eq!(changed(|manifest| manifest.task = Task::Regression), None);
        assert!(changed(|manifest| manifest.task = Task::Multilabel).is_some());
        assert_eq!(
            changed(|manifest| (manifest.classes, manifest.names) = (10_001, Vec::new())),
            None
        );
        assert_eq!(changed(|manifest| manifest.names.truncate(1)), None);
        assert_eq!(changed(|manifest| manifest.train = 0), None);
        assert_eq!(changed(|manifest| manifest.test = u32::MAX), None);
        assert_eq!(changed(|manifest| manifest.pieces.truncate(1)), None);
        assert_eq!(changed(|manifest| manifest.pieces.clear()), None);
        assert_eq!(changed(|manifest| manifest.pieces[0] = "x".repeat(64)), None);
        for bytes in [&b""[..], b"{}", b"null", &vec![b' '; MAX_MANIFEST + 1]] {
            assert_eq!(Manifest::read(bytes), None);
        }
    }
}
