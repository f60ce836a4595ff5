//! Image files in a folder, a .zip, a .tar or a .tar.gz: `CLASS/`, or `train/CLASS/` and `test/CLASS/`, or
//! with their labels in a list or in their names.

mod decode;
pub(crate) mod embedded;
pub(crate) mod file_names;
mod labels;
pub(crate) mod layout;
pub(crate) mod listing;
mod samples;
pub(crate) mod walk;

use std::{
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use super::{
    parquet::{ParquetFile, is_parquet_file},
    table::Expected,
    tree::{Address, FileTree},
};
use crate::{
    cancelled::TryWatch,
    contents::names::Medium,
    error::DataError,
    file_type,
    picture::ImageFlaw,
    set::Data,
    source::{hints::Hints, reading::Reading, remark::Remark},
    store::workspace::Workspace,
    text::path_from_bytes,
};
use embedded::Shards;
use listing::{Inventory, ListedFile, OnImage, OnListed};

pub use decode::{files::file_state, holds_any_file};
pub(crate) use labels::inventory;

fn open_tree(path: &Path, hints: &Hints) -> Result<FileTree, DataError> {
    match Shards::find(path) {
        Some(shards) => shards.into_tree(hints),
        None => FileTree::open(path, Medium::Images, hints),
    }
}

pub(super) fn read(
    path: &Path,
    reading: &Reading,
    hints: &Hints,
    workspace: &Workspace,
    watch: &mut TryWatch<'_>,
) -> Result<Data, DataError> {
    let listed = samples::list(open_tree(path, hints)?, reading, hints, workspace.threads)?;
    samples::load(listed, reading, hints, workspace, watch)
}

/// Whether the path is a folder, an archive or a Parquet file.
pub fn is_container(path: &Path) -> bool {
    path.is_dir()
        || is_parquet_file(path)
        || matches!(file_type::of_file(path).is, file_type::GZIP | file_type::TAR | file_type::ZIP)
}

/// An image file in a folder or an archive.
#[derive(Clone, Copy, Debug)]
pub struct FoundImage<'a> {
    /// The name of its class, if classes were asked for.
    pub class: Option<&'a str>,
    /// Whether it lies in a test split.
    pub is_test: bool,
    /// Its path below its class.
    pub name: &'a [u8],
}

/// Receives an image and its bytes.
type OnFound<'a> = dyn FnMut(FoundImage<'_>, Result<&[u8], ImageFlaw>) + 'a;

/// Visits the images in a folder or an archive, with the classes that training would give them if `by_class` is set.
/// Returns remarks on the layout and on the other files.
///
/// # Errors
/// If it cannot be read, or has more than `most` images. The limit is checked before any image is read.
pub fn visit_images(
    path: &Path,
    by_class: bool,
    most: usize,
    each: &mut OnFound<'_>,
) -> Result<Vec<String>, DataError> {
    let tree = &open_tree(path, &Hints::default())?;
    let (classes, [train, test], remarks) = if by_class {
        let found = inventory(tree, true, &Hints::default())?;
        if found.target.is_some() {
            let reason = "its list has numbers, where a project needs classes; train on it with --data folder:PATH";
            return Err(tree.choice_error(reason.to_owned()));
        }
        let remarks = Vec::from_iter(found.all_remarks().iter().map(Remark::to_string));
        (found.classes, found.splits, remarks)
    } else {
        let (images, left) = walk::all_files(tree)?;
        (Vec::new(), [images, Vec::new()], left.remark().into_iter().collect())
    };

    let images: Vec<_> = train.iter().chain(&test).collect();
    if images.len() > most {
        let is = "too large for a project";
        let way = "add fewer images, or train on it with --data folder:PATH";
        return Err(DataError::Form {
            path: tree.path().to_owned(),
            form: file_type::Form { is, way },
        });
    }

    let locations: Vec<_> = images.iter().map(|image| &image.location).collect();
    tree.read(&locations, &mut |at, bytes| {
        let class = classes.get(images[at].class).map(String::as_str);
        each(FoundImage { class, is_test: at >= train.len(), name: &images[at].name }, bytes);
        true
    })?;
    Ok(remarks)
}

/// Visits all images in a folder or an archive, and returns a remark on the other files. `None` if `path` is
/// neither.
pub fn images_below(
    path: &Path,
    each: &mut OnImage<'_>,
) -> Option<Result<Option<String>, DataError>> {
    is_container(path).then(|| {
        let images = ImageList::open(path)?;
        images.read(&mut |path, bytes| {
            each(path, bytes);
            true
        })?;
        Ok(images.remark())
    })
}

/// The paths that [`images_below`] would visit, relative to the folder. `None` if that cannot be listed.
pub fn image_paths(folder: &Path) -> Option<Vec<PathBuf>> {
    let tree = open_tree(folder, &Hints::default()).ok()?;
    let (images, _) = walk::all_files_with_variants(&tree).ok()?;
    Some(images.iter().map(|image| path_from_bytes(&image.name)).collect())
}

/// A hash of the paths, sizes and modification times of the files, and of their labels.
pub(super) fn stamp(path: &Path, reading: &Reading, hints: &Hints) -> Option<String> {
    let mut all = blake3::Hasher::new();
    if path.is_dir() {
        let found = inventory(&open_tree(path, hints).ok()?, reading.test_only, hints).ok()?;
        for image in found.splits.iter().flatten() {
            let Address::Path(file) = &image.location else { return None };
            add_file(&mut all, file)?;
        }
        // A list can change the labels and the split of the same files.
        let labels =
            found.splits.map(|images| images.iter().map(|image| image.class).collect::<Vec<_>>());
        let Inventory { classes, prefixes, has_test_split, columns, .. } = found;
        let remarks = Vec::from_iter(found.remarks.iter().map(Remark::to_string));
        let rest = format!(
            "({labels:?}, {classes:?}, {prefixes:?}, {has_test_split}, {columns:?}, {remarks:?})"
        );
        all.update(rest.as_bytes());
        if let Some(target) = found.target {
            all.update(format!("{target:?}").as_bytes());
        }
    } else {
        add_file(&mut all, &path.canonicalize().ok()?)?;
        // The key of the cache does not tell `--task classification` from no task.
        if hints.insists_on_classes() && !hints.are_classes {
            all.update(b"classification");
        }
    }
    Some(all.finalize().to_hex().to_string())
}

fn add_file(all: &mut blake3::Hasher, path: &Path) -> Option<()> {
    let file = path.metadata().ok()?;
    let changed = file.modified().ok()?.duration_since(UNIX_EPOCH).ok()?.as_nanos();
    all.update(format!("{path:?} {} {changed}", file.len()).as_bytes());
    Some(())
}

#[cfg(test)]
fn open(
    path: &Path,
    reading: &Reading,
    hints: &Hints,
    watch: &mut TryWatch<'_>,
) -> Result<Data, DataError> {
    read(path, reading, hints, &Workspace::default(), watch)
}

/// All images of a folder, an archive or a Parquet file, whatever their labels.
///
/// They are listed once, and can be read several times.
#[expect(missing_debug_implementations, reason = "an archive holds a closure")]
pub struct ImageList {
    shards: Option<Shards>,
    /// `None` for a Parquet file.
    tree: Option<FileTree>,
    images: Vec<ListedFile>,
    remark: Option<String>,
}

impl ImageList {
    /// Fails if `path` cannot be listed.
    pub fn open(path: &Path) -> Result<Self, DataError> {
        let shards = Shards::find(path);
        let column = shards.as_ref().and_then(Shards::photo_remark);
        if shards.is_some() && !path.is_dir() {
            return Ok(Self { shards, tree: None, images: Vec::new(), remark: column });
        }
        let tree = FileTree::open(path, Medium::Images, &Hints::default())?;
        // With the masks, which some runs have among their samples.
        let (images, mut left) = walk::all_files_with_variants(&tree)?;
        left.forget_containers(shards.iter().flat_map(Shards::paths).count());
        let remark =
            column.into_iter().chain(left.remark()).reduce(|one, other| one + "; " + &other);
        Ok(Self { shards, tree: Some(tree), images, remark })
    }

    /// The number of images. A damaged Parquet file counts as one.
    pub fn count(&self) -> usize {
        let shards = self.shards.iter().flat_map(Shards::paths);
        let rows = shards.map(|path| {
            ParquetFile::open(path, &Expected::default()).map_or(1, |file| file.rows())
        });
        rows.fold(self.images.len(), usize::saturating_add)
    }

    /// A remark on the other files, and on other columns of photos.
    pub fn remark(&self) -> Option<String> {
        self.remark.clone()
    }

    /// Passes on the images, always in the same order. Fails if an archive is damaged.
    pub fn read(&self, each: &mut OnListed<'_>) -> Result<(), DataError> {
        if let Some(shards) = &self.shards
            && !shards.visit(each)
        {
            return Ok(());
        }
        let Some(tree) = &self.tree else { return Ok(()) };
        let locations = Vec::from_iter(self.images.iter().map(|image| &image.location));
        tree.read(&locations, &mut |at, bytes| {
            each(tree.path().join(path_from_bytes(&self.images[at].name)), bytes)
        })
    }
}

#[cfg(test)]
mod tests;
