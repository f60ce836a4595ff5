//! Finds the image that a cell of a list names: with or without its ending, and with any part of its folders.
//!
//! Rule: a cell whose folder exists names an image only there.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    contents::names::without_ending,
    formats::folder::listing::ListedFile,
    label::splits::Split,
    text::{folded, percent_decoded},
};

/// Folders above a file that tell it from others of its name.
const MAX_FOLDERS: usize = 3;
/// Images of one name that are compared. More are ambiguous.
const MAX_ALIKE: usize = 16;

pub(super) enum Match {
    None,
    One(usize),
    /// Two images that fit equally well.
    Several(usize, usize),
}

/// What speaks for an image as the one that a cell names, the strongest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    has_whole_path: bool,
    is_below_list: bool,
    is_in_split: bool,
    is_in_no_split: bool,
    /// Both to the letter, also in case.
    has_name: bool,
    has_stem: bool,
}

pub(super) struct Finder<'a> {
    pub(super) paths: &'a [Path],
    /// The images by each of their [`keys`].
    images: BTreeMap<String, Vec<usize>>,
    /// The ends of the paths of their folders.
    folders: BTreeSet<String>,
    /// The images by their [`uploaded_name`].
    uploads: BTreeMap<String, Vec<usize>>,
}

/// What remains of a name after Label Studio has replaced or dropped its spaces and signs.
fn uploaded_name(file: &str) -> String {
    without_ending(file).replace(|sign: char| !sign.is_alphanumeric() && sign != '-', "")
}

/// The name after the eight hexadecimal digits that Label Studio puts before an upload.
fn without_upload_prefix(file: &str) -> Option<&str> {
    let (prefix, name) = file.split_once('-')?;
    (prefix.len() == 8 && prefix.bytes().all(|digit| digit.is_ascii_hexdigit())).then_some(name)
}

/// The path in a cell. Label Studio writes local files as `/data/local-files/?d=my%20photos/1.jpg`.
fn path_in(cell: &str) -> String {
    let path = match cell.split_once("/local-files/?d=") {
        Some((_, escaped)) => percent_decoded(escaped),
        None => cell.into(),
    };
    path.replace('\\', "/")
}

/// The folders of a key; `None` if it is only a name.
fn folders_of(key: &str) -> Option<&str> {
    key.rsplit_once('/').map(|(folders, _)| folders)
}

/// The ends of a path without its ending, from the shortest. Spreadsheets drop the zeros before a number.
fn keys(path: &Path) -> Vec<String> {
    let stem = without_ending(&path.folded[path.parent().len()..]);
    let is_number = !stem.is_empty() && stem.bytes().all(|byte| byte.is_ascii_digit());
    let zeros = if is_number {
        stem[..stem.len() - 1].bytes().take_while(|digit| *digit == b'0').count()
    } else {
        0
    };
    let mut keys = vec![stem[zeros..].to_owned()];
    for folder in
        path.folders().rev().filter(|folder| !matches!(*folder, "" | ".")).take(MAX_FOLDERS)
    {
        keys.push(format!("{folder}/{}", keys[keys.len() - 1]));
    }
    keys
}

impl<'a> Finder<'a> {
    pub(super) fn new(paths: &'a [Path]) -> Self {
        let mut images = BTreeMap::<String, Vec<usize>>::new();
        let mut uploads = BTreeMap::<String, Vec<usize>>::new();
        for (at, path) in paths.iter().enumerate() {
            for key in keys(path) {
                images.entry(key).or_default().push(at);
            }
            uploads.entry(uploaded_name(path.file())).or_default().push(at);
        }
        let folders = images.keys().filter_map(|key| folders_of(key)).map(str::to_owned).collect();
        Self { paths, images, folders, uploads }
    }

    /// The images that share the longest end with `path`, and the number of folders in that end.
    fn longest_end(&self, path: &Path) -> Option<(usize, &Vec<usize>)> {
        let keys = keys(path);
        keys.iter().enumerate().rev().find_map(|(depth, key)| Some((depth, self.images.get(key)?)))
    }

    /// The images that `named` may be. `beside` is its path from the folder of the list.
    fn candidates(&self, named: &Path, beside: &Path) -> Option<&Vec<usize>> {
        let least = keys(named)
            .iter()
            .rposition(|key| folders_of(key).is_some_and(|folder| self.folders.contains(folder)))
            .unwrap_or(0);
        let ends = [beside, named].into_iter().filter_map(|path| self.longest_end(path));
        match ends.max_by_key(|(depth, _)| *depth) {
            Some((depth, images)) => (depth >= least).then_some(images),
            None => self.uploads.get(&uploaded_name(without_upload_prefix(named.file())?)),
        }
    }

    /// `split` is the split that the list, or the cell's row, is about.
    pub(super) fn find(&self, cell: &str, list: &Path, split: Option<Split>) -> Match {
        let named = Path::new(path_in(cell));
        let beside = Path::new(format!("{}{}", list.parent(), named.text));
        let Some(images) = self.candidates(&named, &beside) else { return Match::None };
        if images.len() > MAX_ALIKE {
            return Match::Several(images[0], images[1]);
        }

        // The images of two splits often have the same numbers.
        let in_path = named.split().or(list.split());
        let mut fitting = Vec::new();
        for &at in images {
            let path = &self.paths[at];
            let may_be = match (path.split(), in_path) {
                (Some(own), Some(in_path)) => own == in_path,
                (Some(Split::Test), None) => split != Some(Split::Train),
                _ => true,
            };
            if !may_be {
                continue;
            }
            let fit = Fit {
                has_whole_path: path.folded == beside.folded,
                is_below_list: path.folded.starts_with(list.parent()),
                is_in_split: path.split() == split.or(Some(Split::Train)),
                is_in_no_split: path.split().is_none(),
                has_name: path.file() == named.file(),
                has_stem: without_ending(path.file()) == without_ending(named.file()),
            };
            fitting.push((fit, at));
        }

        fitting.sort_unstable();
        match fitting[..] {
            [] => Match::None,
            [.., (second, one), (best, other)] if second == best => Match::Several(one, other),
            [.., (_, at)] => Match::One(at),
        }
    }
}

/// The path of a file, without the folders around the whole set.
pub(super) struct Path {
    /// As it is written.
    pub(super) text: String,
    /// For comparisons.
    pub(super) folded: String,
    split: Option<Split>,
}

impl Path {
    pub(super) fn new(text: String) -> Self {
        // The innermost folder counts, as in `train_and_test/test/`.
        let split = text.rsplit('/').skip(1).find_map(Split::of);
        Self { folded: folded(&text), split, text }
    }

    /// The paths of images and lists. A folder and an archive that wraps it give the same.
    pub(super) fn below_common(
        images: &[ListedFile],
        lists: &[ListedFile],
    ) -> (Vec<Self>, Vec<Self>) {
        let start = common_folder(images.iter().chain(lists).map(|file| &file.name[..])).len();
        let path =
            |file: &ListedFile| Self::new(String::from_utf8_lossy(&file.name[start..]).into());
        (images.iter().map(path).collect(), lists.iter().map(path).collect())
    }

    /// The split that its folders name.
    pub(super) fn split(&self) -> Option<Split> {
        self.split
    }

    pub(super) fn file(&self) -> &str {
        self.text.rsplit('/').next().unwrap_or_default()
    }

    /// Its folder with the final slash, folded.
    pub(super) fn parent(&self) -> &str {
        &self.folded[..self.folded.rfind('/').map_or(0, |at| at + 1)]
    }

    /// Its folders, folded, from the outermost.
    pub(super) fn folders(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.parent().split_terminator('/')
    }
}

/// The deepest folder that holds all of these, with its final slash.
pub(super) fn common_folder<'a>(paths: impl Iterator<Item = &'a [u8]>) -> &'a [u8] {
    let shared = paths
        .reduce(|all, path| &all[..all.iter().zip(path).take_while(|(a, b)| a == b).count()])
        .unwrap_or_default();
    &shared[..memchr::memrchr(b'/', shared).map_or(0, |at| at + 1)]
}
