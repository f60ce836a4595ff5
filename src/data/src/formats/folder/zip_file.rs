//! A set in a .zip. Its directory lists the names, so only the images that are needed are unpacked.

use std::{
    cell::RefCell,
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use super::{
    archive_index::{Index, MAX_PATH, Node},
    file_tree::{Entry, FileTree, OnFile},
};
use crate::{
    error::{DataError, unreadable},
    formats::zip_archive::{self, Archive},
    limits::{self, MAX_FILE},
    picture::ImageFlaw,
    text::shown,
};

pub(super) struct ZipFile<'a> {
    path: &'a Path,
    archive: RefCell<Archive>,
    index: Index,
    max_unpacked: u64,
}

impl<'a> ZipFile<'a> {
    pub(super) fn open(path: &'a Path) -> Result<Self, DataError> {
        let file = File::open(path).map_err(unreadable(path))?;
        let length = file.metadata().map_err(unreadable(path))?.len();
        let mut archive = zip_archive::open(file).map_err(|it| damaged(path, it))?;
        let index = index(&mut archive, length).map_err(|it| damaged(path, it))?;
        let max_unpacked = limits::max_unpacked(length);
        Ok(Self { path, archive: RefCell::new(archive), index, max_unpacked })
    }

    /// `None` if the file is too large.
    fn unpack(&self, position: usize) -> io::Result<Option<Vec<u8>>> {
        let mut archive = self.archive.borrow_mut();
        let (file, mut bytes) = (archive.by_index(position)?, Vec::new());
        let size = file.size();
        if size > MAX_FILE {
            return Ok(None);
        }
        // The byte beyond the end makes the library compare the checksum.
        match file.take(size + 1).read_to_end(&mut bytes)? as u64 == size {
            true => Ok(Some(bytes)),
            false => Err(io::Error::other("a file does not have its stated size")),
        }
    }
}

fn damaged(path: &Path, source: io::Error) -> DataError {
    DataError::Archive { file: path.to_owned(), source }
}

fn index(archive: &mut Archive, length: u64) -> io::Result<Index> {
    let (mut index, mut total) = (Index::new(), 0_u64);
    for position in 0..archive.len() {
        let file = archive.by_index_raw(position)?;
        // Some Windows programs separate folders with backslashes.
        let name = file.name()?.replace('\\', "/");
        total = total.saturating_add(file.size());
        let added = match () {
            () if name.len() > MAX_PATH => return Err(io::Error::other("a path is too long")),
            () if total > limits::max_unpacked(length) => {
                return Err(limits::unpacks_too_far(length));
            }
            () if name.ends_with('/') => index.add_folder(name.as_bytes()).map(drop),
            () if file.is_symlink() => index.add(name.as_bytes(), Node::Other),
            () => index.add(name.as_bytes(), Node::File(position)),
        };
        added.map_err(|reason| io::Error::other(format!("{} {reason}", shown(&name))))?;
    }
    Ok(index)
}

impl FileTree for ZipFile<'_> {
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
        for (at, position) in files.iter().enumerate() {
            let bytes = self.unpack(**position).map_err(|it| damaged(self.path, it))?;
            if !each(at, bytes.as_deref().ok_or(ImageFlaw::Heavy)) {
                break;
            }
        }
        Ok(())
    }

    fn max_bytes(&self) -> u64 {
        self.max_unpacked
    }

    fn remark(&self) -> Option<String> {
        None
    }
}
