//! All images of a folder, an archive or a Parquet file, whatever their labels.

use std::path::Path;

use super::{
    embedded::Shards,
    listing::{ListedFile, OnListed},
    walk,
};
use crate::{
    compat::Behaviour,
    contents::medium::Medium,
    error::DataError,
    formats::{parquet::ParquetFile, tree::FileTree},
    source::hints::Hints,
    text::path_from_bytes,
};

/// It is listed once, and can be read several times.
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
        if shards.is_some() && !path.is_dir() {
            return Ok(Self { shards, tree: None, images: Vec::new(), remark: None });
        }
        let tree = FileTree::open(path, Medium::Images, &Hints::default())?;
        // With the masks, which some runs have among their samples.
        let behaviour = Behaviour { skips_variants: false, ..Behaviour::default() };
        let (images, mut left) = walk::all_files(&tree, behaviour)?;
        left.forget_containers(shards.iter().flat_map(Shards::paths).count());
        Ok(Self { shards, tree: Some(tree), images, remark: left.remark() })
    }

    /// The number of images. A damaged Parquet file counts as one.
    pub fn count(&self) -> usize {
        let shards = self.shards.iter().flat_map(Shards::paths);
        let rows = shards.map(|path| ParquetFile::open(path).map_or(1, |file| file.rows()));
        rows.fold(self.images.len(), usize::saturating_add)
    }

    /// A remark on the other files.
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
