//! Image files in a folder, a .tar or a .tar.gz: `CLASS/`, or `train/CLASS/` and `test/CLASS/`.

mod archive;
mod archive_index;
mod decode;
mod directory;
mod file_names;
mod file_tree;
mod layout;
mod pixel_buffer;
mod samples;
mod walk;

use std::{path::Path, time::UNIX_EPOCH};

use crate::{
    error::{DataError, expect_type},
    file_type,
    picture::ImageFlaw,
    set::Data,
    source::{
        hints::Hints,
        reading::{Reading, Watch},
    },
    text::{shown_bytes, shown_path},
};
use archive::Archive;
use directory::Directory;
use file_tree::FileTree;
use walk::inventory;

pub(super) fn open(
    path: &Path,
    reading: &Reading,
    hints: &Hints,
    watch: &mut Watch<'_>,
) -> Result<Data, DataError> {
    if path.is_dir() {
        return samples::load(&Directory::open(path)?, reading, hints, watch);
    }
    expect_type(path, &[file_type::GZIP, file_type::TAR])?;
    samples::load(&Archive::open(path)?, reading, hints, watch)
}

/// Gets the path and the bytes of an image.
type OnImage<'a> = dyn FnMut(String, Result<&[u8], ImageFlaw>) + 'a;

/// Visits all images in a folder or an archive, and returns a remark on the other files. `None` if `path` is
/// neither.
pub fn images_below(
    path: &Path,
    each: &mut OnImage<'_>,
) -> Option<Result<Option<String>, DataError>> {
    if path.is_dir() {
        return Some(Directory::open(path).and_then(|directory| read_all(&directory, 1, each)));
    }
    let is_archive = matches!(file_type::of_file(path).is, file_type::GZIP | file_type::TAR);
    is_archive.then(|| read_all(&Archive::open(path)?, usize::MAX, each))
}

/// An archive is one batch. A folder is read file by file, so that an unreadable file does not stop the rest.
fn read_all<T: FileTree>(
    tree: &T,
    batch_size: usize,
    each: &mut OnImage<'_>,
) -> Result<Option<String>, DataError> {
    let (images, remark) = walk::all_images(tree)?;
    let prefix = shown_path(&tree.path().join(""));
    let read = |images: &[walk::Image<T::Location>]| {
        let locations: Vec<_> = images.iter().map(|image| &image.location).collect();
        tree.read(&locations, &mut |at, bytes| {
            each(format!("{prefix}{}", shown_bytes(&images[at].name)), bytes);
            true
        })
    };
    images.chunks(batch_size).map(read).reduce(Result::and).transpose().map(|_| remark)
}

/// Raise this when decoding changes, to invalidate cached sets.
const PIXEL_VERSION: u32 = 3;

/// A cache key from the paths, sizes and modification times of the files.
pub(super) fn stamp(path: &Path, reading: &Reading, hints: &Hints) -> Option<String> {
    let mut all = blake3::Hasher::new();
    all.update(format!("{PIXEL_VERSION} {reading:?}").as_bytes());
    let mut add = |path: &Path| {
        let file = path.metadata().ok()?;
        let changed = file.modified().ok()?.duration_since(UNIX_EPOCH).ok()?.as_nanos();
        all.update(format!("{path:?} {} {changed}", file.len()).as_bytes());
        Some(())
    };
    if path.is_dir() {
        let found = inventory(&Directory::open(path).ok()?, reading.test_only, hints).ok()?;
        found.splits.iter().flatten().try_for_each(|image| add(&image.location))?;
        let rest = (found.classes, found.prefixes, found.has_test_split, found.remarks);
        all.update(format!("{rest:?}").as_bytes());
    } else {
        add(&path.canonicalize().ok()?)?;
    }
    Some(all.finalize().to_hex().to_string())
}

#[cfg(test)]
mod tests;
