//! A set in a .zip. Its directory lists the names, so only the images that are needed are unpacked.

use std::{
    cell::RefCell,
    io::{self, Read as _},
    path::Path,
};

use zip::result::ZipError;

use super::{
    OnFile,
    archive::{Archive, Index, MAX_PATH, Node},
};
use crate::{
    error::DataError,
    formats::{
        input::open_file,
        zip_archive::{
            self, Archive as Zip,
            code_page::{CodePage, Words},
        },
    },
    limits::{self, MAX_FILE},
    picture::ImageFlaw,
    source::{hints::Hints, remark::Remark},
    text::shown,
};

/// Links that are followed. Each is unpacked and keeps its target in memory.
const MAX_LINKS: usize = 100_000;

/// The flag of an entry whose name is UTF-8.
const IS_UTF8: u16 = 1 << 11;

/// How names are read that the archive does not mark as UTF-8.
struct Names {
    page: CodePage,
    /// Whether those that are valid UTF-8 are so only by chance.
    are_all: bool,
}

pub(crate) fn open(path: &Path, hints: &Hints) -> Result<Archive, DataError> {
    let (file, length) = open_file(path)?;
    let mut archive = zip_archive::open(file).map_err(|error| damaged(path, error))?;
    let names = Names::guess(&archive, &hints.classes);
    let (index, links) =
        index(&mut archive, length, names.as_ref()).map_err(|error| damaged(path, error))?;
    let advice = "if they look wrong, unpack it and use the folder";
    let remarks = [
        names.map(|names| format!("in the zip, names are read as {} ({advice})", names.page.name)),
        (links > 0).then(|| "in the zip, links to its own files are followed".to_owned()),
    ];
    let archive = RefCell::new(archive);
    let path = path.to_owned();
    Ok(Archive {
        index,
        unpack: Box::new(move |files, each| read(&path, &archive, files, each)),
        max_bytes: limits::max_unpacked(length),
        remarks: remarks.into_iter().flatten().map(Remark::Other).collect(),
    })
}

impl Names {
    /// `None` if all names are UTF-8.
    fn guess(archive: &Zip, known: &[String]) -> Option<Self> {
        let mut all = Words::default();
        let mut invalid = Words::default();
        let mut has_invalid = false;
        let entries = (0..archive.len()).filter_map(|at| archive.by_index_data(at).ok());
        for entry in entries.filter(|entry| entry.flags().as_u16() & IS_UTF8 == 0) {
            all.add(entry.name_raw());
            if std::str::from_utf8(entry.name_raw()).is_err() {
                invalid.add(entry.name_raw());
                has_invalid = true;
            }
        }
        let are_all = !all.are_mostly_utf8();
        let words = if are_all { all } else { invalid };
        has_invalid.then(|| Self { page: words.code_page(known), are_all })
    }

    fn read(&self, name: &[u8], flags: u16) -> String {
        match std::str::from_utf8(name) {
            Ok(name) if !self.are_all || flags & IS_UTF8 != 0 => name.to_owned(),
            Ok(_) | Err(_) => self.page.decode(name).into_owned(),
        }
    }
}

/// `None` if the file has more than `most` bytes.
fn unpack(archive: &mut Zip, position: usize, most: u64) -> Result<Option<Vec<u8>>, ZipError> {
    let file = archive.by_index(position)?;
    let mut bytes = Vec::new();
    let size = file.size();
    if size > most {
        return Ok(None);
    }
    // The byte beyond the end makes the library compare the checksum.
    if file.take(size + 1).read_to_end(&mut bytes)? as u64 == size {
        Ok(Some(bytes))
    } else {
        Err(io::Error::other("a file does not have its stated size").into())
    }
}

/// Whether one file is to blame, rather than the disk, a password or a method of packing.
fn is_damage(error: &ZipError) -> bool {
    let ZipError::Io(error) = error else { return matches!(error, ZipError::InvalidArchive(_)) };
    error.raw_os_error().is_none() && error.kind() != io::ErrorKind::Unsupported
}

fn damaged(path: &Path, source: io::Error) -> DataError {
    DataError::Archive { file: path.to_owned(), source }
}

/// The entries by name, and the number of links among them.
fn index(archive: &mut Zip, length: u64, names: Option<&Names>) -> io::Result<(Index, usize)> {
    let mut index = Index::new();
    let mut total = 0_u64;
    let mut links = 0;
    for position in 0..archive.len() {
        let file = archive.by_index_data(position)?;
        let name = match names {
            Some(names) => names.read(file.name_raw(), file.flags().as_u16()),
            None => file.name()?.into_owned(),
        };
        // Some Windows programs separate folders with backslashes.
        let name = name.replace('\\', "/");
        let is_link = file.is_symlink();
        total = total.saturating_add(file.size());
        let added = match () {
            () if name.len() > MAX_PATH => return Err(io::Error::other("a path is too long")),
            () if total > limits::max_unpacked(length) => {
                return Err(limits::unpacks_too_far(length));
            }
            () if name.ends_with('/') => index.add_folder(name.as_bytes()).map(drop),
            () if is_link && links < MAX_LINKS => {
                links += 1;
                let target = unpack(archive, position, MAX_PATH as u64).ok().flatten();
                index.add_symlink(name.as_bytes(), &target.unwrap_or_default())
            }
            () if is_link => index.add(name.as_bytes(), Node::Other),
            () => index.add(name.as_bytes(), Node::File(position)),
        };
        added.map_err(|reason| io::Error::other(format!("{} {reason}", shown(&name))))?;
    }
    Ok((index, links))
}

/// As [`read`], for an archive that is not open.
pub(crate) fn read_entries(
    path: &Path,
    files: &[usize],
    each: &mut OnFile<'_>,
) -> Result<(), DataError> {
    let (file, _) = open_file(path)?;
    let archive = zip_archive::open(file).map_err(|error| damaged(path, error))?;
    read(path, &archive.into(), files, each)
}

/// A damaged file is passed on as a flaw, so that the others are still read.
fn read(
    path: &Path,
    archive: &RefCell<Zip>,
    files: &[usize],
    each: &mut OnFile<'_>,
) -> Result<(), DataError> {
    for (at, position) in files.iter().enumerate() {
        let bytes = match unpack(&mut archive.borrow_mut(), *position, MAX_FILE) {
            Ok(bytes) => bytes.ok_or(ImageFlaw::Heavy),
            Err(error) if is_damage(&error) => {
                Err(ImageFlaw::Damaged("it cannot be unpacked".to_owned()))
            }
            Err(ZipError::Io(error)) => return Err(damaged(path, error)),
            Err(error) => return Err(damaged(path, error.into())),
        };
        if !each(at, bytes.as_deref().map_err(ImageFlaw::clone)) {
            break;
        }
    }
    Ok(())
}
