//! An entry of a folder or an archive.

use std::path::PathBuf;

use crate::picture::ImageFlaw;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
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
pub(crate) struct Entry {
    pub(crate) name: Vec<u8>,
    pub(crate) location: Address,
    pub(crate) kind: Kind,
}

/// Where a file or a folder is, after following links.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Address {
    Path(PathBuf),
    /// Its position among the entries of an archive.
    Entry(usize),
}

impl Address {
    pub(crate) fn position(&self) -> Option<usize> {
        match self {
            Self::Entry(position) => Some(*position),
            Self::Path(_) => None,
        }
    }

    /// Whether this is `folder` or one of its ancestors.
    pub(crate) fn contains(&self, folder: &Self) -> bool {
        matches!((self, folder), (Self::Path(outer), Self::Path(inner)) if inner.starts_with(outer))
    }
}

/// Receives a file's index and its bytes, unless it is too large. Returns whether to continue.
pub(crate) type OnFile<'a> = dyn FnMut(usize, Result<&[u8], ImageFlaw>) -> bool + 'a;
