//! A set in a .tar or a .tar.gz, read in two passes: first the names, then the images.

use std::{
    cell::Cell,
    fs::File,
    io::{self, BufReader, Read},
    path::Path,
};

use super::{
    OnFile,
    archive::{Archive, Index, MAX_PATH, Node},
};
use crate::{
    contents::names::{is_ignored, is_photo},
    error::{DataError, unreadable},
    formats::gunzip::{MaybeGzip, TRAILING_BYTES},
    limits::{self, MAX_FILE},
    picture::ImageFlaw,
    source::remark::Remark,
    text::shown_bytes,
};

/// Twenty times the size of CIFAR-10 as small files.
const MAX_UNPACKED: u64 = 2 << 30;

const MAX_ENTRIES: usize = 3_000_000;

/// Bytes of one entry's long names and pax records, which the `tar` crate reads into memory without a limit.
const MAX_HEADER: u64 = 1 << 20;

/// The unpacked bytes; reading fails beyond either limit.
struct Input<'a> {
    inner: MaybeGzip<BufReader<File>>,
    position: u64,
    /// Of the file as it is stored.
    length: u64,
    /// The position by which the next entry's content must start.
    header_limit: &'a Cell<u64>,
}

impl Read for Input<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.position += count as u64;
        check_unpacked(self.position, self.length)?;
        if self.position > self.header_limit.get() {
            return refuse("a path or a record is too long");
        }
        Ok(count)
    }
}

/// Checks that an archive of `length` bytes may unpack to `unpacked`.
fn check_unpacked(unpacked: u64, length: u64) -> io::Result<()> {
    if unpacked > MAX_UNPACKED {
        return Err(limits::exceeded(format!(
            "it unpacks to more than {MAX_UNPACKED} bytes, where the limit of a tar archive is {} \
             GiB; unpack it, and name its folder",
            MAX_UNPACKED >> 30
        )));
    }
    if unpacked > limits::max_unpacked(length) {
        Err(limits::unpacks_too_far(length))
    } else {
        Ok(())
    }
}

/// It lists no further than so many images.
pub(super) fn open(path: &Path, mut max_images: usize) -> Result<Archive, DataError> {
    let length = path.metadata().map_err(unreadable(path))?.len();
    let mut index = Index::new();
    let has_trailing_bytes = scan(path, length, |position, entry| {
        let name = entry.path_bytes();
        let mut parts = name.split(|byte| *byte == b'/');
        if is_photo(&name) && !parts.any(|part| part != b"." && is_ignored(part)) {
            max_images -= 1;
        }
        add_entry(&mut index, position, entry).map(|()| max_images > 0)
    })?;
    let path = path.to_owned();
    Ok(Archive {
        index,
        unpack: Box::new(move |files, each| read(&path, files, each)),
        max_bytes: limits::max_unpacked(length).min(MAX_UNPACKED),
        remarks: Vec::from_iter(
            has_trailing_bytes.then(|| Remark::Other(TRAILING_BYTES.to_owned())),
        ),
    })
}

/// Visits the entries until `visit` returns false. Returns whether it saw bytes after the gzip stream.
fn scan(
    path: &Path,
    length: u64,
    mut visit: impl FnMut(usize, &mut tar::Entry<'_, Input<'_>>) -> io::Result<bool>,
) -> Result<bool, DataError> {
    let damaged = |source| DataError::Archive { file: path.to_owned(), source };
    // No archive unpacks to less than its own size.
    check_unpacked(length, length).map_err(damaged)?;
    let file = File::open(path).map(BufReader::new);
    let inner = file.and_then(MaybeGzip::new).map_err(unreadable(path))?;
    let header_limit = &Cell::new(MAX_HEADER);

    let mut archive = tar::Archive::new(Input { inner, position: 0, length, header_limit });
    for (position, entry) in archive.entries().map_err(damaged)?.enumerate() {
        let mut entry = entry.map_err(damaged)?;
        let size = stored_size(&mut entry).map_err(damaged)?;
        check_unpacked(size.saturating_add(entry.raw_file_position()), length).map_err(damaged)?;
        header_limit.set(size.saturating_add(entry.raw_file_position() + MAX_HEADER));
        if !visit(position, &mut entry).map_err(damaged)? {
            return Ok(false);
        }
    }

    // Only padding is left, but gzip has its checksum at the very end.
    header_limit.set(u64::MAX);
    let mut input = archive.into_inner();
    io::copy(&mut input, &mut io::sink()).map_err(damaged)?;
    Ok(input.inner.has_trailing_bytes())
}

/// The size of an entry's content. Refuses sparse files that the `tar` crate would read wrongly or slowly.
fn stored_size(entry: &mut tar::Entry<'_, Input<'_>>) -> io::Result<u64> {
    let size = entry.header().entry_size()?;
    let mut has_holes = entry.header().entry_type().is_gnu_sparse()
        && entry.header().as_gnu().is_some_and(tar::GnuHeader::is_extended);
    for record in entry.pax_extensions()?.into_iter().flatten().flatten() {
        has_holes |= record.key_bytes().starts_with(b"GNU.sparse.");
        // Only files beyond every limit have a size that does not fit the header.
        if record.key_bytes() == b"size" && record.value().map(str::parse) != Ok(Ok(size)) {
            let size = shown_bytes(record.value_bytes());
            return refuse(format!("a file is too long ({size} bytes)"));
        }
    }
    if has_holes { refuse("a file has holes: pack it without --sparse") } else { Ok(size) }
}

fn add_entry(
    index: &mut Index,
    position: usize,
    entry: &tar::Entry<'_, Input<'_>>,
) -> io::Result<()> {
    let path = entry.path_bytes();
    let target = entry.link_name_bytes().unwrap_or_default();
    if path.len().max(target.len()) > MAX_PATH {
        return refuse("a path is too long");
    }

    let kind = entry.header().entry_type();
    let is_folder = kind.is_dir() || kind.as_byte() == b'D' || path.ends_with(b"/");
    let is_file = kind.is_file() || kind.is_contiguous() || kind.is_gnu_sparse();
    let added = match () {
        () if position >= MAX_ENTRIES => return Err(limits::too_many_entries(MAX_ENTRIES)),
        // Global records and volume labels describe the archive itself.
        () if kind.is_pax_global_extensions() || kind.as_byte() == b'V' => Ok(()),
        () if kind.is_symlink() => index.add_symlink(&path, &target),
        () if kind.is_hard_link() => index.add_hard_link(&path, &target),
        () if is_folder => index.add_folder(&path).map(drop),
        () if is_file => index.add(&path, Node::File(position)),
        () => index.add(&path, Node::Other),
    };
    added.or_else(|reason| refuse(format!("{} {reason}", shown_bytes(&path))))
}

fn refuse<T>(reason: impl Into<String>) -> io::Result<T> {
    Err(io::Error::other(reason.into()))
}

/// What `read` makes of one entry, of any size.
pub(crate) fn stream<T>(
    path: &Path,
    wanted: usize,
    mut read: impl FnMut(&mut dyn Read) -> io::Result<T>,
) -> io::Result<T> {
    let mut result = Err(io::ErrorKind::UnexpectedEof.into());
    let scanned = scan(path, path.metadata()?.len(), |position, entry| {
        if position == wanted {
            result = read(entry);
        }
        Ok(position < wanted)
    });
    scanned.map_err(io::Error::other).and(result)
}

pub(crate) fn read(path: &Path, files: &[usize], each: &mut OnFile<'_>) -> Result<(), DataError> {
    let length = path.metadata().map_err(unreadable(path))?.len();
    // Through links, one entry can be several images.
    let mut pending: Vec<(usize, usize)> = files.iter().copied().zip(0..).collect();
    pending.sort_unstable_by(|a, b| b.cmp(a));
    let mut bytes = Vec::new();
    scan(path, length, |position, entry| {
        let is_too_large = entry.size() > MAX_FILE;
        if !is_too_large && pending.last().is_some_and(|(next, _)| *next == position) {
            bytes.resize(entry.size() as usize, 0);
            entry.read_exact(&mut bytes)?;
        }
        while let Some((_, image)) = pending.pop_if(|(next, _)| *next == position) {
            if !each(image, if is_too_large { Err(ImageFlaw::Heavy) } else { Ok(&bytes) }) {
                pending.clear();
            }
        }
        Ok(!pending.is_empty())
    })?;

    if pending.is_empty() {
        return Ok(());
    }
    let source = io::Error::other("it changed while it was read");
    Err(DataError::Archive { file: path.to_owned(), source })
}
