//! A set in a zip or a tar: the names are listed in memory, and files are unpacked when they are read.

use std::collections::BTreeMap;

use super::{Address, Entry, Kind, OnFile};
use crate::{error::DataError, limits::MAX_FOLDERS, source::remark::Remark};

/// Passes on the files at these positions among the entries, in any order.
type Unpack = dyn Fn(&[usize], &mut OnFile<'_>) -> Result<(), DataError>;

pub(crate) struct Archive {
    pub(crate) index: Index,
    pub(crate) unpack: Box<Unpack>,
    pub(crate) max_bytes: u64,
    pub(crate) remarks: Vec<Remark>,
}

/// The longest path in an archive. In bytes, as on Linux.
pub(crate) const MAX_PATH: usize = 4096;

#[derive(Debug)]
pub(crate) enum Node {
    /// An index into the folders.
    Folder(usize),
    /// The position of a file among the archive's entries.
    File(usize),
    /// The target's path from the root.
    Link(Vec<u8>),
    /// A device or a pipe.
    Other,
}

/// The folders and files of an archive, by name.
/// A later entry replaces an earlier one of the same name. A link is followed only if it points directly at a
/// file in the archive, as when `tar` stores hard-linked duplicates.
#[derive(Debug)]
pub(crate) struct Index {
    folders: Vec<BTreeMap<Vec<u8>, Node>>,
}

impl Index {
    pub(crate) const ROOT: usize = 0;

    pub(crate) fn new() -> Self {
        Self { folders: vec![BTreeMap::new()] }
    }

    /// Creates a folder and its parents. An error completes the sentence "PATH ...".
    pub(crate) fn add_folder(&mut self, path: &[u8]) -> Result<usize, &'static str> {
        let mut folder = Self::ROOT;
        for name in components(path) {
            let next = self.folders.len();
            folder = match self.folders[folder].entry(name.to_vec()).or_insert(Node::Folder(next)) {
                _ if name == b".." => return Err("has .. in it"),
                Node::Folder(MAX_FOLDERS) => return Err("is past the limit of 100,000 folders"),
                Node::Folder(inner) => *inner,
                Node::File(_) | Node::Link(_) | Node::Other => {
                    return Err("is inside a file or a link");
                }
            };
            if folder == next {
                self.folders.push(BTreeMap::new());
            }
        }
        Ok(folder)
    }

    /// As [`Index::add_folder`], for any other entry.
    pub(crate) fn add(&mut self, path: &[u8], node: Node) -> Result<(), &'static str> {
        let (parent, name) = split_name(path);
        if matches!(name, b"" | b"." | b"..") {
            return Err("is not a file name");
        }
        let folder = self.add_folder(parent)?;
        match self.folders[folder].insert(name.to_vec(), node) {
            Some(Node::Folder(_)) => Err("was a folder earlier in the archive"),
            _ => Ok(()),
        }
    }

    /// A hard link names a file that precedes it.
    pub(crate) fn add_hard_link(&mut self, path: &[u8], target: &[u8]) -> Result<(), &'static str> {
        self.add(path, self.file_at(target).map_or(Node::Link(Vec::new()), Node::File))
    }

    /// A symbolic link is resolved when its folder is listed, because its target may come later.
    pub(crate) fn add_symlink(&mut self, path: &[u8], target: &[u8]) -> Result<(), &'static str> {
        let (parent, _) = split_name(path);
        let inside = (!target.starts_with(b"/")).then(|| [parent, target].concat());
        self.add(path, Node::Link(inside.unwrap_or_default()))
    }

    pub(crate) fn list(&self, folder: usize) -> Vec<Entry> {
        let mut entries = Vec::with_capacity(self.folders[folder].len());
        for (name, node) in &self.folders[folder] {
            let (kind, location) = match node {
                Node::Folder(inner) => (Kind::Folder, *inner),
                Node::File(position) => (Kind::File, *position),
                Node::Link(target) => self
                    .file_at(target)
                    .map_or((Kind::UnfollowedLink, 0), |position| (Kind::File, position)),
                Node::Other => (Kind::Other, 0),
            };
            entries.push(Entry { name: name.clone(), location: Address::Entry(location), kind });
        }
        entries
    }

    fn file_at(&self, path: &[u8]) -> Option<usize> {
        let (parent, name) = split_name(path);
        let mut folder = Self::ROOT;
        let mut ancestors = Vec::new();
        for name in components(parent) {
            match self.folders[folder].get(name) {
                Some(Node::Folder(inner)) => ancestors.push(std::mem::replace(&mut folder, *inner)),
                None if name == b".." => folder = ancestors.pop()?,
                _ => return None,
            }
        }
        let Node::File(position) = self.folders[folder].get(name)? else { return None };
        Some(*position)
    }
}

fn components(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|&byte| byte == b'/').filter(|name| !matches!(*name, b"" | b"."))
}

/// The parent, with its final slash, and the name.
fn split_name(path: &[u8]) -> (&[u8], &[u8]) {
    path.split_at(memchr::memrchr(b'/', path).map_or(0, |slash| slash + 1))
}
