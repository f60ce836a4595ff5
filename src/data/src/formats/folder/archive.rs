//! A set in a zip or a tar: the names are listed in memory, and files are unpacked when they are read.

use std::path::Path;

use super::{
    archive_index::Index,
    file_tree::{Entry, FileTree, OnFile},
};
use crate::{error::DataError, source::remark::Remark};

/// Passes on the files at these positions among the entries, as [`FileTree::read`] does.
type Unpack<'a> = dyn Fn(&[&usize], &mut OnFile<'_>) -> Result<(), DataError> + 'a;

pub(super) struct Archive<'a> {
    pub(super) path: &'a Path,
    pub(super) index: Index,
    pub(super) unpack: Box<Unpack<'a>>,
    pub(super) max_bytes: u64,
    pub(super) remark: Option<Remark>,
}

impl FileTree for Archive<'_> {
    type Location = usize;

    fn path(&self) -> &Path {
        self.path
    }

    fn root(&self) -> usize {
        Index::ROOT
    }

    fn list(&self, folder: &usize) -> Result<Vec<Entry<usize>>, DataError> {
        Ok(self.index.list(*folder))
    }

    fn is_loop(&self, _: &usize, _: &usize) -> bool {
        false
    }

    fn read(&self, files: &[&usize], each: &mut OnFile<'_>) -> Result<(), DataError> {
        (self.unpack)(files, each)
    }

    fn max_bytes(&self) -> u64 {
        self.max_bytes
    }

    fn remark(&self) -> Option<Remark> {
        self.remark.clone()
    }
}
