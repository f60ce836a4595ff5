//! A folder or an archive, as what looks for images sees it.
//!
//! Rule: both answer the same questions, so that a folder and its archive are the same set.

use std::path::Path;

use crate::{error::DataError, picture::ImageFlaw};

/// The kinds of things under a name.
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

/// An entry of a folder.
#[derive(Clone, Debug)]
pub(super) struct Entry<S> {
    pub(super) name: Vec<u8>,
    pub(super) location: S,
    pub(super) kind: Kind,
}

/// The use of each image's bytes, which are missing where there are too many of them. Whether it wants more.
pub(super) type OnFile<'a> = dyn FnMut(usize, Result<&[u8], ImageFlaw>) -> bool + 'a;

/// A folder or an archive.
pub(super) trait FileTree {
    /// The place of a file or a folder, links followed.
    type Location: Clone;

    /// The folder or the archive, as it was named.
    fn path(&self) -> &Path;

    /// Its outermost folder.
    fn root(&self) -> Self::Location;

    /// The entries of a folder, sorted by name.
    ///
    /// # Errors
    /// If it cannot be read, or holds too much.
    fn list(&self, folder: &Self::Location) -> Result<Vec<Entry<Self::Location>>, DataError>;

    /// Whether a folder is the other one, or has it somewhere in it.
    fn is_loop(&self, target: &Self::Location, folder: &Self::Location) -> bool;

    /// Hands the bytes of the given files to `each`, with their places in the list, in any order.
    ///
    /// # Errors
    /// If a file cannot be read.
    fn read(&self, files: &[&Self::Location], each: &mut OnFile<'_>) -> Result<(), DataError>;

    /// The most bytes that the images may take.
    fn max_bytes(&self) -> u64;

    /// Remarks on the archive.
    fn remark(&self) -> Option<String>;

    /// An error about the arrangement of the set.
    fn layout_error(&self, reason: String) -> DataError {
        DataError::Layout { set: self.path().to_owned(), reason }
    }
}
