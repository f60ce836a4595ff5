//! The manifest of a set of files: its dimensions, and the hash of each piece of its content.
//!
//! The set's id is the manifest's hash, so every piece from a peer can be verified on arrival.

use serde::{Deserialize, Serialize};

use super::sample_kind::SampleKind;
use crate::{
    backbone_id::BackboneId,
    column::Column,
    frame::MAX_PHOTO_SIDE,
    limits::{MAX_BYTES, MAX_CLASSES, MAX_SAMPLES},
    shape::{Dims, Shape},
};

/// Bytes of a piece of the content; the last one may be shorter.
pub const PIECE: usize = 1 << 20;

/// Bytes of a manifest, at most.
pub const MAX_MANIFEST: usize = 1 << 20;

const FORMAT: u32 = 1;

/// The hash of a piece.
pub type PieceHash = [u8; 32];

/// The dimensions and pieces of a set. Its canonical bytes are its JSON, in this field order.
///
/// The content is the training labels, the test labels, the training pixels and the test pixels.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    format: u32,
    channels: usize,
    height: usize,
    columns: usize,
    classes: usize,
    /// Class names; empty if the classes are numbered.
    names: Vec<String>,
    train: u32,
    test: u32,
    /// The inputs of a table, each a byte of a sample; empty for images.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    table: Vec<Column>,
    /// The backbone whose outputs the samples are, if they are features of photos.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    backbone: Option<BackboneId>,
    /// Whether the samples are photos for fine-tuning, which may be larger than others and stay on disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    photos: bool,
    /// BLAKE3 of each piece, in hexadecimal digits.
    pieces: Vec<String>,
}

impl Manifest {
    pub(crate) fn of(dims: Dims, names: &[String], classes: usize, content: &Content<'_>) -> Self {
        let mut pieces = Vec::new();
        for number in 0..content.len().div_ceil(PIECE) {
            let mut hasher = blake3::Hasher::new();
            for part in content.piece(number) {
                hasher.update(part);
            }
            pieces.push(hasher.finalize().to_hex().to_string());
        }
        let Content([train_labels, test_labels, ..]) = content;
        Self {
            format: FORMAT,
            channels: dims.channels,
            height: dims.height,
            columns: dims.columns,
            classes,
            names: names.to_vec(),
            train: train_labels.len() as u32,
            test: test_labels.len() as u32,
            table: Vec::new(),
            backbone: None,
            photos: false,
            pieces,
        }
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

    pub(crate) fn with_pieces(self, pieces: Vec<String>) -> Self {
        Self { pieces, ..self }
    }

    /// The width of a sample; `None` unless the samples are images.
    #[doc(hidden)]
    pub fn image_width(&self) -> Option<usize> {
        matches!(self.sample_kind(), SampleKind::Photos | SampleKind::Pixels)
            .then_some(self.columns)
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
        let split = |samples: u32| {
            let samples = samples as usize;
            samples <= MAX_SAMPLES && samples * dims.values() <= MAX_BYTES
        };
        let sound = read.format == FORMAT
            && [1, 3].contains(&read.channels)
            && (1..=MAX_CLASSES).contains(&read.classes)
            && (read.names.is_empty() || read.names.len() == read.classes)
            && read.train > 0
            && (read.table.is_empty() || read.table.len() == dims.values())
            && read.table.iter().all(Column::is_sound)
            && read.backbone.iter().all(BackboneId::is_sound)
            && [read.train, read.test].into_iter().all(split)
            && read.pieces.len() == read.content_len().div_ceil(PIECE)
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
    pub fn content_len(&self) -> usize {
        (self.train as usize + self.test as usize)
            * (1 + self.channels * self.height * self.columns)
    }

    /// The hash of each piece, in order.
    pub fn hashes(&self) -> impl Iterator<Item = PieceHash> {
        let hash = |text: &String| blake3::Hash::from_hex(text).ok().map(PieceHash::from);
        self.pieces.iter().filter_map(hash)
    }

    /// Bytes of piece `number`.
    pub fn piece_len(&self, number: usize) -> usize {
        self.content_len().saturating_sub(number * PIECE).min(PIECE)
    }
}

/// The content of a set, in the order of its pieces.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Content<'a>(pub(crate) [&'a [u8]; 4]);

impl<'a> Content<'a> {
    fn len(&self) -> usize {
        self.0.iter().map(|part| part.len()).sum()
    }

    /// The parts that piece `number` is made of.
    pub(crate) fn piece(&self, number: usize) -> Vec<&'a [u8]> {
        let from = number * PIECE;
        let until = (number + 1) * PIECE;
        let mut begin = 0;
        let parts = self.0.iter().map(|part| {
            let start = begin;
            let end = begin + part.len();
            begin = end;
            let cut = |at: usize| at.clamp(start, end) - start;
            &part[cut(from)..cut(until)]
        });
        parts.filter(|part| !part.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(train: usize, test: usize) -> (Manifest, Vec<u8>) {
        let part = |bytes: usize, seed: usize| -> Vec<u8> {
            (0..bytes).map(|n| ((n * 7 + seed) % 251) as u8).collect()
        };
        let parts = [part(train, 1), part(test, 2), part(train * 6, 3), part(test * 6, 4)];
        let content = Content(parts.each_ref().map(Vec::as_slice));
        let names = ["cat".to_owned(), "dog".to_owned()];
        (Manifest::of(Dims::new(2, 1, 3).unwrap(), &names, 2, &content), parts.concat())
    }

    #[test]
    fn pieces_cover_the_content_once_and_in_order() {
        for (train, test) in [(1, 0), (10, 3), (200_000, 0), (160_000, 150_000)] {
            let (manifest, all) = manifest(train, test);
            assert_eq!(manifest.content_len(), all.len());
            let hashes: Vec<_> = manifest.hashes().collect();
            let expected: Vec<_> =
                all.chunks(PIECE).map(|piece| PieceHash::from(blake3::hash(piece))).collect();
            assert_eq!(hashes, expected);
            let lengths: Vec<_> = (0..hashes.len()).map(|n| manifest.piece_len(n)).collect();
            assert_eq!(lengths, all.chunks(PIECE).map(<[u8]>::len).collect::<Vec<_>>());
            assert_eq!(Manifest::read(&manifest.to_bytes()), Some(manifest));
        }
    }

    #[test]
    fn a_manifest_out_of_bounds_is_refused() {
        let (good, _) = manifest(300_000, 10);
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
        assert_eq!(changed(|manifest| manifest.classes = 0), None);
        assert_eq!(changed(|manifest| manifest.classes = 257), None);
        assert_eq!(changed(|manifest| manifest.names.truncate(1)), None);
        assert_eq!(changed(|manifest| manifest.train = 0), None);
        assert_eq!(changed(|manifest| manifest.test = u32::MAX), None);
        assert_eq!(changed(|manifest| manifest.pieces.truncate(1)), None);
        assert_eq!(changed(|manifest| manifest.pieces.truncate(0)), None);
        assert_eq!(changed(|manifest| manifest.pieces[0] = "x".repeat(64)), None);
        for bytes in [&b""[..], b"{}", b"null", &[b' '; MAX_MANIFEST + 1]] {
            assert_eq!(Manifest::read(bytes), None);
        }
    }
}
