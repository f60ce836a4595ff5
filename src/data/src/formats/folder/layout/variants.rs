//! Masks and other variants of the photos, which are neither classes nor examples.

use std::collections::BTreeSet;

use super::name;
use crate::{
    contents::names::{is_image, without_ending},
    formats::tree::{Entry, Kind},
    text::{has_word, words},
};

/// Names of the photos themselves, where variants lie beside them.
const ORIGINALS: &str = "color colour rgb original originals orig raw image images img imgs photos";

/// Words that mark a variant. The first list has those that are never a kind of photo.
const MASKS: &str = "mask masks seg segmentation segmentations segmented gt groundtruth truth annotation annotations";
const COPIES: &str = "gray grey grayscale greyscale thumb thumbs thumbnail thumbnails overlay depth resized \
                      augmented cropped";

const SEPARATORS: [char; 4] = ['_', '-', '.', ' '];

fn is_marker(word: &str) -> bool {
    has_word(MASKS, word) || has_word(COPIES, word)
}

/// The folder of the photos themselves, and the folders beside it that are named like their variants.
pub(super) fn folders(entries: &[Entry]) -> Option<(&Entry, Vec<&Entry>)> {
    let original = super::folders(entries).find(|folder| has_word(ORIGINALS, &name(folder)))?;
    let variants: Vec<_> = super::folders(entries)
        .filter(|folder| words(&name(folder)).iter().any(|word| is_marker(word)))
        .collect();
    (!variants.is_empty()).then_some((original, variants))
}

/// The photo that a file shows.
pub(super) struct Photo {
    /// Without the ending and the marker.
    pub(super) name: String,
    /// Whether the file is marked as a variant.
    is_marked: bool,
}

pub(super) fn photo_of(file: &Entry) -> Photo {
    let name = name(file);
    let mut parts: Vec<&str> = without_ending(&name).split(SEPARATORS).collect();
    let marker = parts.iter().position(|part| is_marker(part.trim_end_matches(char::is_numeric)));
    match marker {
        Some(0) => drop(parts.remove(0)),
        // A photo may have several, as in `7_mask_1`.
        Some(at) if parts.len() - at <= 2 => parts.truncate(at),
        Some(_) | None => {}
    }
    parts.retain(|part| !has_word(ORIGINALS, part));
    Photo { name: parts.join("_"), is_marked: marker.is_some() }
}

pub(super) fn images(entries: &[Entry]) -> impl Iterator<Item = &Entry> {
    entries.iter().filter(|entry| entry.kind == Kind::File && is_image(&entry.name))
}

/// The names of those entries of a folder that are variants of its other entries.
pub(in crate::formats::folder) fn among(entries: &[Entry]) -> BTreeSet<Vec<u8>> {
    let files: Vec<_> = images(entries).map(|file| (file, photo_of(file))).collect();
    let unmarked = files.iter().filter(|(_, photo)| !photo.is_marked);
    let photos: BTreeSet<&String> = unmarked.map(|(_, photo)| &photo.name).collect();
    let of_photos =
        files.iter().filter(|(_, photo)| photo.is_marked && photos.contains(&photo.name));
    let beside_original = folders(entries).into_iter().flat_map(|(_, variants)| variants);
    let beside_files = super::folders(entries)
        .filter(|folder| !photos.is_empty() && has_word("masks thumbs thumbnails", &name(folder)));
    let variants = of_photos.map(|(file, _)| *file).chain(beside_original).chain(beside_files);
    variants.map(|entry| entry.name.clone()).collect()
}
