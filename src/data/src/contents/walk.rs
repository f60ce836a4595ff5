//! Lists the files of a folder or a zip, without the hidden ones.

use std::{
    collections::VecDeque,
    fs::{self, File},
    io::{self, BufReader, Read, Seek},
    ops::ControlFlow,
    path::Path,
};

use zip::ZipArchive;

use crate::limits::MAX_SAMPLES;

/// Entries of the folder itself that are looked at.
const MAX_ENTRIES: usize = 2 * MAX_SAMPLES;

/// Entries of all folders in it, and how deep those may lie. Links may form loops.
const MAX_INNER: usize = 20_000;
const MAX_DEPTH: usize = 6;

/// A file in a folder or a zip.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    /// Its path in there, with `/` between the parts.
    pub(crate) name: String,
    /// Its number in a zip.
    pub(crate) index: Option<usize>,
}

type OnMember<'a> = dyn FnMut(Member) -> ControlFlow<()> + 'a;

impl Member {
    /// Its first bytes; none if it cannot be read.
    pub(super) fn start(&self, container: &Path, count: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut read = |input: &mut dyn Read| input.take(count).read_to_end(&mut bytes);
        drop(match self.index {
            Some(at) => open_zip(container).and_then(|mut zip| read(&mut zip.by_index(at)?)),
            None => File::open(container.join(&self.name)).and_then(|mut file| read(&mut file)),
        });
        bytes
    }
}

pub(crate) fn open_zip(path: &Path) -> io::Result<ZipArchive<BufReader<File>>> {
    Ok(ZipArchive::new(BufReader::new(File::open(path)?))?)
}

/// Visits the files of a folder, the outer ones first, or of a zip. Anything else has none.
pub(crate) fn walk(path: &Path, each: &mut OnMember<'_>) {
    let mut signature = [0; 2];
    // Reading a pipe would use up its content.
    if !path.is_file() {
        walk_folder(path, each);
    } else if File::open(path).and_then(|mut file| file.read_exact(&mut signature)).is_ok()
        && signature == *b"PK"
        && let Ok(zip) = open_zip(path)
    {
        walk_zip(&zip, each);
    }
}

pub(crate) fn walk_zip(zip: &ZipArchive<impl Read + Seek>, each: &mut OnMember<'_>) {
    for index in 0..zip.len().min(MAX_ENTRIES) {
        let Ok(entry) = zip.by_index_data(index) else { continue };
        let name = String::from_utf8_lossy(entry.name_raw()).replace('\\', "/");
        let is_shown = !name.ends_with('/') && !name.split('/').any(is_hidden);
        if is_shown && each(Member { name, index: Some(index) }).is_break() {
            return;
        }
    }
}

fn walk_folder(path: &Path, each: &mut OnMember<'_>) {
    let (mut folders, mut inner) = (VecDeque::from([(String::new(), 0)]), 0);
    while let Some((folder, depth)) = folders.pop_front() {
        let entries = fs::read_dir(path.join(&folder)).into_iter().flatten().flatten();
        for entry in entries.take(MAX_ENTRIES) {
            inner += usize::from(depth > 0);
            if inner > MAX_INNER {
                return;
            }
            let name = entry.file_name().to_string_lossy().into_owned();
            if is_hidden(&name) {
                continue;
            }
            let name = format!("{folder}{name}");
            if entry.path().is_dir() {
                if depth < MAX_DEPTH && folders.len() < MAX_INNER {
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
