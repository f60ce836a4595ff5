//! The files of a folder, a zip or a tar behind one interface, so that all three give the same set.

pub(crate) mod archive;
pub(crate) mod archive_index;
pub(crate) mod directory;
mod entry;
pub(crate) mod tar_file;
pub(crate) mod zip_file;

use std::path::{Path, PathBuf};

use crate::{
    error::{DataError, expect_type},
    file_type,
    source::{hints::Hints, remark::Remark},
};
use archive::Archive;
use archive_index::Index;
use directory::{Directory, read_image};
pub(crate) use entry::{Address, Entry, Kind, OnFile};

pub(crate) struct FileTree {
    /// As it was named.
    path: PathBuf,
    storage: Storage,
}

enum Storage {
    Directory(Directory),
    Archive(Archive),
}

impl FileTree {
    pub(crate) fn open(path: &Path, hints: &Hints) -> Result<Self, DataError> {
        let storage = if path.is_dir() {
            Storage::Directory(Directory::open(path)?)
        } else if file_type::of_file(path).is == file_type::ZIP {
            Storage::Archive(zip_file::open(path, hints)?)
        } else {
            expect_type(path, &[file_type::GZIP, file_type::TAR])?;
            Storage::Archive(tar_file::open(path)?)
        };
        Ok(Self { path: path.to_owned(), storage })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn archive(&self) -> Option<&Archive> {
        match &self.storage {
            Storage::Archive(archive) => Some(archive),
            Storage::Directory(_) => None,
        }
    }

    pub(crate) fn root(&self) -> Address {
        match &self.storage {
            Storage::Directory(directory) => Address::Path(directory.root.clone()),
            Storage::Archive(_) => Address::Entry(Index::ROOT),
        }
    }

    /// The entries of a folder, sorted by name.
    pub(crate) fn list(&self, folder: &Address) -> Result<Vec<Entry>, DataError> {
        match (&self.storage, folder) {
            (Storage::Directory(directory), Address::Path(path)) => directory.list(path),
            (Storage::Archive(archive), Address::Entry(folder)) => Ok(archive.index.list(*folder)),
            _ => Ok(Vec::new()),
        }
    }

    /// Passes the files to `each`, in any order.
    pub(crate) fn read(&self, files: &[&Address], each: &mut OnFile<'_>) -> Result<(), DataError> {
        if let Some(archive) = self.archive() {
            let positions = Vec::from_iter(files.iter().filter_map(|file| file.position()));
            return (archive.unpack)(&positions, each);
        }
        for (at, file) in files.iter().enumerate() {
            if let Address::Path(path) = file
                && !each(at, read_image(path, &self.path)?.as_deref().map_err(Clone::clone))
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

    pub(crate) fn remark(&self) -> Option<Remark> {
        self.archive()?.remark.clone()
    }

    /// An error whose `reason` also says what to do.
    pub(crate) fn choice_error(&self, reason: String) -> DataError {
        DataError::Table { file: self.path.clone(), place: String::new(), reason }
    }

    pub(crate) fn layout_error(&self, reason: String) -> DataError {
        DataError::Layout { set: self.path.clone(), reason }
    }
}
