//! Lists the files of a folder, a zip or a tar, without the hidden ones.

use std::{
    cell::Cell,
    collections::VecDeque,
    fs::{self, File},
    io::{self, BufReader, Read, Seek},
    ops::ControlFlow,
    path::Path,
};

use crate::{
    file_type::{self, TAR},
    formats::{
        gunzip::MaybeGzip,
        zip_archive::{self, Archive},
    },
    limits::{self, MAX_SAMPLES},
};

/// Entries of the folder itself that are looked at.
const MAX_ENTRIES: usize = 2 * MAX_SAMPLES;

/// Entries of all folders in it, and how deep those may lie. Links may form loops.
const MAX_INNER: usize = 20_000;
const MAX_DEPTH: usize = 6;

/// Bytes of a tar that are looked through.
const MAX_TAR: u64 = 2 << 30;

/// Bytes before the content of a file in a tar. The library holds its long names in memory.
const MAX_TAR_HEADERS: u64 = 1 << 20;

/// A file in a folder or an archive.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    /// Its path in there, with `/` between the parts.
    pub(crate) name: String,
    /// Its number in an archive.
    pub(crate) index: Option<usize>,
}

type OnMember<'a> = dyn FnMut(Member) -> ControlFlow<()> + 'a;

impl Member {
    /// Appends up to `count` of its bytes.
    pub(crate) fn read(&self, container: &Path, count: u64, bytes: &mut Vec<u8>) -> io::Result<()> {
        self.open(container, |input| input.take(count).read_to_end(bytes).map(drop))
    }

    /// What `read` makes of its content.
    pub(crate) fn open<T>(
        &self,
        container: &Path,
        mut read: impl FnMut(&mut dyn Read) -> io::Result<T>,
    ) -> io::Result<T> {
        match self.index {
            None => read(&mut File::open(container.join(&self.name))?),
            Some(index) if is_tar(container) => {
                let mut result = Err(io::ErrorKind::UnexpectedEof.into());
                visit_tar(container, &mut |member, content| {
                    if member.index != Some(index) {
                        return ControlFlow::Continue(());
                    }
                    result = read(content);
                    ControlFlow::Break(())
                })?;
                result
            }
            Some(index) => read(&mut zip_archive::open(File::open(container)?)?.by_index(index)?),
        }
    }
}

/// The first bytes of a file, unpacked if it is gzip; none if it cannot be read.
pub(super) fn start(file: &Path, count: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    let input = File::open(file).and_then(|file| MaybeGzip::new(BufReader::new(file)));
    // What was read before an error still tells the type.
    drop(input.and_then(|input| input.take(count).read_to_end(&mut bytes)));
    bytes
}

/// Whether this is a tar, packed or not.
pub(super) fn is_tar(path: &Path) -> bool {
    path.is_file()
        && file_type::of(&start(path, file_type::START)).is_some_and(|form| form.is == TAR)
}

/// Visits the files of a folder, the outer ones first, or of an archive. Anything else has none.
///
/// Fails if a tar is damaged, after the files before the damage.
pub(crate) fn walk(path: &Path, each: &mut OnMember<'_>) -> io::Result<()> {
    // Reading a pipe would use up its content.
    if !path.is_file() {
        walk_folder(path, MAX_INNER, each);
    } else if is_tar(path) {
        visit_tar(path, &mut |member, _| each(member))?;
    } else if start(path, 2) == b"PK"
        && let Ok(zip) = File::open(path).and_then(zip_archive::open)
    {
        walk_zip(&zip, each);
    }
    Ok(())
}

/// As [`walk`], for a folder whose inner files are all wanted.
pub(crate) fn walk_all(path: &Path, each: &mut OnMember<'_>) -> io::Result<()> {
    if path.is_file() {
        return walk(path, each);
    }
    walk_folder(path, MAX_ENTRIES, each);
    Ok(())
}

/// Passes on the name and the content of a wanted file, or of those in a folder or an archive, which is read only once.
pub(crate) fn read_each(
    path: &Path,
    is_wanted: fn(&str) -> bool,
    each: &mut dyn FnMut(&str, &mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if path.is_file() && is_wanted(&name) {
        return each(&name, &mut File::open(path)?);
    }
    let mut result = Ok(());
    let mut visit = |member: &Member, read: &mut dyn FnMut() -> io::Result<()>| {
        if is_wanted(&member.name) {
            result = read();
        }
        if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    if is_tar(path) {
        visit_tar(path, &mut |member, content| {
            visit(&member, &mut || each(&member.name, content))
        })?;
    } else {
        let mut zip = path.is_file().then(|| zip_archive::open(File::open(path)?)).transpose()?;
        walk_all(path, &mut |member| {
            visit(&member, &mut || match zip.as_mut().zip(member.index) {
                Some((zip, index)) => each(&member.name, &mut zip.by_index(index)?),
                None => member.open(path, |content| each(&member.name, content)),
            })
        })?;
    }
    result
}

/// A reader that ends with an error when its allowance is used up.
struct Allowed<'a, R> {
    input: R,
    allowance: &'a Cell<u64>,
}

impl<R: Read> Read for Allowed<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        let left = self.allowance.get().checked_sub(count as u64);
        self.allowance.set(left.ok_or_else(|| io::Error::other("a name is too long"))?);
        Ok(count)
    }
}

type OnContent<'a> = dyn FnMut(Member, &mut dyn Read) -> ControlFlow<()> + 'a;

fn visit_tar(path: &Path, each: &mut OnContent<'_>) -> io::Result<()> {
    let file = File::open(path)?;
    let allowance = Cell::new(MAX_TAR_HEADERS);
    let most = limits::max_unpacked(file.metadata()?.len()).min(MAX_TAR);
    let input = MaybeGzip::new(BufReader::new(file))?.take(most);
    let mut archive = tar::Archive::new(Allowed { input, allowance: &allowance });
    for (index, entry) in archive.entries()?.take(MAX_ENTRIES).enumerate() {
        let mut entry = entry?;
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let size = entry.size();
        let kind = entry.header().entry_type();
        // A sparse file has holes of any size.
        if kind.is_gnu_sparse() {
            return Err(io::Error::other("it has a sparse file"));
        }
        allowance.set(size.saturating_add(MAX_TAR_HEADERS));
        let member = Member { name: name.trim_start_matches("./").to_owned(), index: Some(index) };
        let mut content = (&mut entry).take(size);
        if kind.is_file()
            && !name.split('/').any(is_hidden)
            && each(member, &mut content).is_break()
        {
            return Ok(());
        }
        io::copy(&mut content, &mut io::sink())?;
        if content.limit() > 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(())
}

pub(crate) fn walk_zip(zip: &Archive<impl Read + Seek>, each: &mut OnMember<'_>) {
    for index in 0..zip.len().min(MAX_ENTRIES) {
        let Ok(entry) = zip.by_index_data(index) else { continue };
        let name = String::from_utf8_lossy(entry.name_raw()).replace('\\', "/");
        let is_shown = !name.ends_with('/') && !name.split('/').any(is_hidden);
        if is_shown && each(Member { name, index: Some(index) }).is_break() {
            return;
        }
    }
}

fn walk_folder(path: &Path, max_inner: usize, each: &mut OnMember<'_>) {
    let mut folders = VecDeque::from([(String::new(), 0)]);
    let mut inner = 0;
    while let Some((folder, depth)) = folders.pop_front() {
        let entries = fs::read_dir(path.join(&folder)).into_iter().flatten().flatten();
        for entry in entries.take(MAX_ENTRIES) {
            inner += usize::from(depth > 0);
            if inner > max_inner {
                return;
            }
            let name = entry.file_name().to_string_lossy().into_owned();
            if is_hidden(&name) {
                continue;
            }
            let name = format!("{folder}{name}");
            if entry.path().is_dir() {
                if depth < MAX_DEPTH && folders.len() < max_inner {
                    folders.push_back((name + "/", depth + 1));
                }
            } else if entry.path().is_file() && each(Member { name, index: None }).is_break() {
                return;
            }
        }
    }
}

/// Excel keeps a file `~$NAME` beside an open workbook.
fn is_hidden(name: &str) -> bool {
    name != "." && name.starts_with('.') || name.starts_with("~$") || name == "__MACOSX"
}
