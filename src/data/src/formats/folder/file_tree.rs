//! The interface shared by folders and archives, so that both give the same set.

use std::path::{Path, PathBuf};

use crate::{error::DataError, picture::ImageFlaw, source::remark::Remark};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Folder,
    File,
    /// A link that leads nowhere.
    Dangling,
    /// A link in an archive that does not point directly at a file in it.
    UnfollowedLink,
    /// A device, a pipe, a socket.
    Other,
}

#[derive(Clone, Debug)]
pub(super) struct Entry<S> {
    pub(super) name: Vec<u8>,
    pub(super) location: S,
    pub(super) kind: Kind,
}

/// Where a file can be read without its tree.
pub(super) enum Address {
    Path(PathBuf),
    /// Its position among the entries of an archive.
    Entry(usize),
}

impl From<PathBuf> for Address {
    fn from(path: PathBuf) -> Self {
        Self::Path(path)
    }
}

impl From<usize> for Address {
    fn from(position: usize) -> Self {
        Self::Entry(position)
    }
}

/// Receives a file's index and its bytes, unless it is too large. Returns whether to continue.
pub(super) type OnFile<'a> = dyn FnMut(usize, Result<&[u8], ImageFlaw>) -> bool + 'a;

pub(super) trait FileTree {
    /// Identifies a file or a folder, after following links.
    type Location: Clone + Ord + Into<Address>;

    /// The folder or the archive, as it was named.
    fn path(&self) -> &Path;

    fn root(&self) -> Self::Location;

    /// The entries of a folder, sorted by name.
    fn list(&self, folder: &Self::Location) -> Result<Vec<Entry<Self::Location>>, DataError>;

    /// Whether `target` is `folder` or one of its ancestors.
    fn is_loop(&self, target: &Self::Location, folder: &Self::Location) -> bool;

    /// Passes the files to `each`, in any order.
    fn read(&self, files: &[&Self::Location], each: &mut OnFile<'_>) -> Result<(), DataError>;

    /// The bytes that an archive may unpack to, which also bound its decoded images.
    fn max_bytes(&self) -> u64;

    fn remark(&self) -> Option<Remark>;

    /// An error whose `reason` also says what to do.
    fn choice_error(&self, reason: String) -> DataError {
        DataError::Table { file: self.path().to_owned(), place: String::new(), reason }
    }

    fn layout_error(&self, reason: String) -> DataError {
        DataError::Layout { set: self.path().to_owned(), reason }
    }
}
