//! A set in a folder of the file system. Locations are canonical paths, so that link loops can be detected.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use super::{Address, Entry, Kind};
use crate::{
    contents::names::is_photo,
    error::{DataError, unreadable},
    formats::input::read_file,
    limits::{MAX_FILE, MAX_IMAGES, memory},
    picture::ImageFlaw,
};

/// The memory that finding the layout takes for a file, and the files between two checks of that.
const ENTRY_BYTES: u64 = 500;
const CHECKED_ENTRIES: usize = 4096;

/// A preview ends after so many photos, or so many entries of inner folders: of each, and of all.
pub(crate) const PREVIEW_PHOTOS: usize = 64;
const PREVIEW_FOLDER_ENTRIES: usize = 2000;
const PREVIEW_ENTRIES: usize = 20_000;

#[derive(Debug)]
pub(crate) struct Directory {
    pub(super) root: PathBuf,
    listed: RefCell<ListingCache>,
    is_preview: bool,
}

/// Detecting the layout lists each folder several times.
#[derive(Debug, Default)]
struct ListingCache {
    folders: BTreeMap<PathBuf, Vec<Entry>>,
    /// Folders and their entries; none is added beyond [`MAX_IMAGES`].
    count: usize,
    photos: usize,
}

impl Directory {
    pub(crate) fn open(path: &Path, is_preview: bool) -> Result<Self, DataError> {
        let root = fs::canonicalize(path).map_err(unreadable(path))?;
        Ok(Self { root, is_preview, listed: RefCell::default() })
    }

    pub(super) fn list(&self, folder: &PathBuf) -> Result<Vec<Entry>, DataError> {
        let mut listed = self.listed.borrow_mut();
        if let Some(entries) = listed.folders.get(folder) {
            return Ok(entries.clone());
        }

        let mut entries = Vec::new();
        for found in fs::read_dir(folder).map_err(unreadable(folder))? {
            let has_many =
                entries.len() >= PREVIEW_FOLDER_ENTRIES || listed.count >= PREVIEW_ENTRIES;
            if self.is_preview
                && (listed.photos >= PREVIEW_PHOTOS || (has_many && *folder != self.root))
            {
                break;
            }
            let found = found.map_err(unreadable(folder))?;
            let name = found.file_name().as_encoded_bytes().to_vec();
            let (location, kind) = kind(&found).map_err(unreadable(&found.path()))?;
            listed.photos +=
                usize::from(self.is_preview && is_photo(&name) && !name.starts_with(b"."));
            entries.push(Entry { name, location: Address::Path(location), kind });
            let count = listed.count + entries.len();
            if count.is_multiple_of(CHECKED_ENTRIES) {
                memory::require(count.min(MAX_IMAGES) as u64 * ENTRY_BYTES)
                    .map_err(unreadable(&self.root))?;
            }
            if entries.len() > MAX_IMAGES {
                let reason = format!("more than {MAX_IMAGES} files in one folder");
                return Err(DataError::Layout { set: folder.clone(), reason });
            }
        }

        entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        listed.count += entries.len().max(1);
        if listed.count <= MAX_IMAGES {
            listed.folders.insert(folder.clone(), entries.clone());
        }
        Ok(entries)
    }
}

/// The bytes of an image in the folder `root`.
pub(crate) fn read_image(
    file: &Path,
    root: &Path,
) -> Result<Result<Vec<u8>, ImageFlaw>, DataError> {
    Ok(match read_file(file, MAX_FILE) {
        // If the whole folder has gone, what was read so far is not the set.
        Err(DataError::Unreadable { source, .. })
            if source.kind() == io::ErrorKind::NotFound && root.is_dir() =>
        {
            Err(ImageFlaw::VANISHED)
        }
        // Other errors may pass, and a set must not depend on that.
        Err(DataError::Unreadable { source, .. })
            if source.kind() == io::ErrorKind::PermissionDenied =>
        {
            Err(ImageFlaw::UNREADABLE)
        }
        read => read?.ok_or(ImageFlaw::Heavy),
    })
}

/// The location and kind of an entry, after following links.
fn kind(found: &fs::DirEntry) -> io::Result<(PathBuf, Kind)> {
    let mut location = found.path();
    let mut kind = found.file_type()?;
    if kind.is_symlink() {
        // The link may be dangling, circular or inaccessible.
        let Ok((path, target)) = fs::canonicalize(&location).and_then(|path| {
            let target = fs::metadata(&path)?;
            Ok((path, target))
        }) else {
            return Ok((location, Kind::Dangling));
        };
        location = path;
        kind = target.file_type();
    }

    let kind = match (kind.is_dir(), kind.is_file()) {
        (true, _) => Kind::Folder,
        (_, true) => Kind::File,
        _ => Kind::Other,
    };
    Ok((location, kind))
}
