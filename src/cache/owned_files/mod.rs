//! Tells ffp2p's own files from everything else in its folders, and deletes only those.
//!
//! Rule: a file is ours only if the layout of its folder says so. A file of unknown origin stays,
//! with the folders around it. No link is followed or deleted.

pub(crate) mod layouts;
pub(super) mod receipts;

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file::is_part;

/// What ffp2p keeps under a name.
pub(crate) enum Kind {
    File,
    Folder(Layout),
    /// A file, or a folder with everything in it.
    Whole,
}

/// Says what an entry of a folder is, from its name and its path; `None` if it is not ours.
pub(crate) type Layout = fn(&str, &Path) -> Option<Kind>;

/// The content of a folder, sorted by origin.
#[derive(Debug, Default)]
pub(crate) struct OwnedFiles {
    /// What is deleted outright.
    own: Vec<PathBuf>,
    /// What is deleted once it is empty, inner folders first.
    folders: Vec<PathBuf>,
    foreign: Vec<PathBuf>,
}

impl OwnedFiles {
    pub(crate) fn find(folder: &Path, layout: Layout) -> Self {
        let mut files = Self::default();
        files.add_folder(folder, layout);
        files.foreign.sort();
        files
    }

    /// The same for one entry of a folder with this layout.
    pub(crate) fn at(path: &Path, layout: Layout) -> Self {
        let mut files = Self::default();
        let file_type = path.symlink_metadata().map(|found| found.file_type());
        files.add_entry(path.to_owned(), file_type, layout);
        files
    }

    /// The recursion ends because no layout contains itself.
    fn add_folder(&mut self, folder: &Path, layout: Layout) {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            self.add_entry(entry.path(), entry.file_type(), layout);
        }
        self.folders.push(folder.to_owned());
    }

    fn add_entry(&mut self, path: PathBuf, file_type: io::Result<fs::FileType>, layout: Layout) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let kind = if is_part(&name) { Some(Kind::File) } else { layout(&name, &path) };
        match (kind, file_type) {
            (Some(Kind::File), Ok(found)) if found.is_file() => self.own.push(path),
            (Some(Kind::Whole), Ok(found)) if !found.is_symlink() => self.own.push(path),
            (Some(Kind::Folder(inner)), Ok(found)) if found.is_dir() => {
                self.add_folder(&path, inner)
            }
            _ => self.foreign.push(path),
        }
    }

    /// Whether there is no file of ours.
    pub(crate) fn is_empty(&self) -> bool {
        self.own.is_empty()
    }

    /// The files and folders that ffp2p is not known to have written.
    pub(crate) fn foreign(&self) -> &[PathBuf] {
        &self.foreign
    }

    /// Deletes our files, and the folders that this leaves empty.
    pub(crate) fn delete(&self) -> io::Result<()> {
        for path in &self.own {
            let deleted =
                if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
            match deleted {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        for folder in self.folders.iter().filter(|folder| !folder.is_symlink()) {
            match fs::remove_dir(folder) {
                // Unread files of ours may be left in it.
                Err(_) if folder.exists() => drop(fs::read_dir(folder)?),
                _ => {}
            }
        }
        Ok(())
    }

    /// The size of our files.
    pub(crate) fn bytes(&self) -> u64 {
        let mut bytes = 0u64;
        let mut open = self.own.clone();
        while let Some(path) = open.pop() {
            match fs::symlink_metadata(&path) {
                Ok(found) if found.is_dir() => {
                    let entries = fs::read_dir(path).into_iter().flatten().flatten();
                    open.extend(entries.map(|entry| entry.path()));
                }
                found => bytes = bytes.saturating_add(found.map_or(0, |found| found.len())),
            }
        }
        bytes
    }

    /// Whether `path` is one of our files or folders.
    pub(crate) fn contains(&self, path: &Path) -> bool {
        self.own.iter().chain(&self.folders).any(|own| own == path)
    }
}
