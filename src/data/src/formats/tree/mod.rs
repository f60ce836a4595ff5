//! The files of a folder, a zip or a tar behind one interface, so that all three give the same set.

pub(crate) mod archive;
pub(crate) mod directory;
pub(crate) mod tar_file;
pub(crate) mod zip_file;

use std::{
    path::{Path, PathBuf},
    rc::Rc,
};

use crate::{
    contents::names::Medium,
    error::{DataError, expect_type},
    file_type,
    picture::ImageFlaw,
    source::{hints::Hints, remark::Remark},
};
use archive::{Archive, Index};
use directory::{Directory, PREVIEW_PHOTOS, read_image};

pub(crate) struct FileTree {
    /// As it was named.
    path: PathBuf,
    storage: Rc<Storage>,
    medium: Medium,
}

enum Storage {
    Directory(Directory),
    Archive(Archive),
}

impl FileTree {
    pub(crate) fn open(path: &Path, medium: Medium, hints: &Hints) -> Result<Self, DataError> {
        Self::new(path, medium, hints, false)
    }

    /// Enough of its files to tell what it holds, however large it is.
    pub(crate) fn preview(path: &Path) -> Result<Self, DataError> {
        Self::new(path, Medium::AllFiles, &Hints::default(), true)
    }

    fn new(
        path: &Path,
        medium: Medium,
        hints: &Hints,
        is_preview: bool,
    ) -> Result<Self, DataError> {
        let storage = if path.is_dir() {
            Storage::Directory(Directory::open(path, is_preview)?)
        } else if file_type::is_zip(path) {
            Storage::Archive(zip_file::open(path, hints)?)
        } else {
            if !file_type::is_tar(path) {
                expect_type(path, &[file_type::GZIP])?;
            }
            Storage::Archive(tar_file::open(
                path,
                if is_preview { PREVIEW_PHOTOS } else { usize::MAX },
            )?)
        };
        Ok(Self { path: path.to_owned(), storage: storage.into(), medium })
    }

    pub(crate) fn from_archive(path: &Path, archive: Archive, medium: Medium) -> Self {
        Self { path: path.to_owned(), storage: Storage::Archive(archive).into(), medium }
    }

    /// This tree, with another kind of file as its samples.
    pub(crate) fn with_medium(&self, medium: Medium) -> Self {
        Self { path: self.path.clone(), storage: Rc::clone(&self.storage), medium }
    }

    pub(crate) fn medium(&self) -> Medium {
        self.medium
    }

    /// What a message calls a sample.
    pub(crate) fn noun(&self) -> &'static str {
        self.medium.noun()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn archive(&self) -> Option<&Archive> {
        match &*self.storage {
            Storage::Archive(archive) => Some(archive),
            Storage::Directory(_) => None,
        }
    }

    pub(crate) fn root(&self) -> Address {
        match &*self.storage {
            Storage::Directory(directory) => Address::Path(directory.root.clone()),
            Storage::Archive(_) => Address::Entry(Index::ROOT),
        }
    }

    /// The entries of a folder, sorted by name.
    pub(crate) fn list(&self, folder: &Address) -> Result<Vec<Entry>, DataError> {
        match (&*self.storage, folder) {
            (Storage::Directory(directory), Address::Path(path)) => directory.list(path),
            (Storage::Archive(archive), Address::Entry(folder)) => Ok(archive.index.list(*folder)),
            _ => Ok(Vec::new()),
        }
    }

    /// Passes the files to `each`, in any order. One that cannot be read does not stop the rest.
    pub(crate) fn read(&self, files: &[&Address], each: &mut OnFile<'_>) -> Result<(), DataError> {
        if let Some(archive) = self.archive() {
            let positions = Vec::from_iter(files.iter().filter_map(|file| file.position()));
            return (archive.unpack)(&positions, each);
        }

        for (at, file) in files.iter().enumerate() {
            if let Address::Path(path) = file
                && !each(
                    at,
                    read_image(path, &self.path)
                        .unwrap_or(Err(ImageFlaw::UNREADABLE))
                        .as_deref()
                        .map_err(Clone::clone),
                )
            {
                break;
            }
        }
        Ok(())
    }

    /// The bytes that an archive may unpack to, which also bound its decoded images.
    pub(crate) fn max_bytes(&self) -> u64 {
        self.archive().map_or(u64::MAX, |archive| archive.max_bytes)
    }

    pub(crate) fn remarks(&self) -> Vec<Remark> {
        self.archive().map(|archive| archive.remarks.clone()).unwrap_or_default()
    }

    /// An error whose `reason` also says what to do.
    pub(crate) fn choice_error(&self, reason: String) -> DataError {
        DataError::refused(&self.path, reason)
    }

    pub(crate) fn layout_error(&self, reason: String) -> DataError {
        DataError::Layout { set: self.path.clone(), reason }
    }
}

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

/// An entry of a folder or an archive.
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
