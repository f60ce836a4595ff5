//! Finds the image that a cell of a list names: with or without its ending, and with any part of its folders.

use std::collections::BTreeMap;

use super::words::{Path, Role};
use crate::formats::folder::file_names::without_ending;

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

pub(super) struct Finder<'a> {
    pub(super) paths: &'a [Path],
    /// The images by each of their [`keys`].
    images: BTreeMap<String, Vec<usize>>,
}

/// The ends of a path without its ending, from the shortest. Spreadsheets drop the zeros before a number.
fn keys(path: &Path) -> Vec<String> {
    let stem = without_ending(&path.folded[path.parent().len()..]);
    let is_number = !stem.is_empty() && stem.bytes().all(|it| it.is_ascii_digit());
    let zeros = if is_number {
        stem[..stem.len() - 1].bytes().take_while(|it| *it == b'0').count()
    } else {
        0
    };
    let mut keys = vec![stem[zeros..].to_owned()];
    for folder in path.folders().rev().filter(|it| !matches!(*it, "" | ".")).take(MAX_FOLDERS) {
        keys.push(format!("{folder}/{}", keys[keys.len() - 1]));
    }
    keys
}

impl<'a> Finder<'a> {
    pub(super) fn new(paths: &'a [Path]) -> Self {
        let mut images = BTreeMap::<String, Vec<usize>>::new();
        for (at, path) in paths.iter().enumerate() {
            keys(path).into_iter().for_each(|key| images.entry(key).or_default().push(at));
        }
        Self { paths, images }
    }

    /// `role` is the split that the list, or the cell's row, is about.
    pub(super) fn find(&self, cell: &str, list: &Path, role: Option<Role>) -> Match {
        let named = Path::new(cell.replace('\\', "/"));
        let beside = Path::new(format!("{}{}", list.parent(), named.text));
        let candidates = |path: &Path| {
            keys(path)
                .iter()
                .rev()
                .find_map(|key| Some((key.matches('/').count(), self.images.get(key)?)))
        };
        let found = [candidates(&beside), candidates(&named)].into_iter().flatten();
        let Some((_, images)) = found.max_by_key(|it| it.0) else { return Match::None };
        if images.len() > MAX_ALIKE {
            return Match::Several(images[0], images[1]);
        }
        // The images of two splits often have the same numbers.
        let split = named.role().or(list.role());
        let may_be = |at: &&usize| match (self.paths[**at].role(), split) {
            (Some(own), Some(split)) => own == split,
            (Some(Role::Test), None) => role != Some(Role::Train),
            _ => true,
        };
        let fit = |at: usize| {
            let path = &self.paths[at];
            (
                path.folded == beside.folded,
                path.folded.starts_with(list.parent()),
                path.role() == role.or(Some(Role::Train)),
                path.role().is_none(),
                path.file() == named.file(),
                without_ending(path.file()) == without_ending(named.file()),
            )
        };
        let mut fitting: Vec<_> = images.iter().filter(may_be).map(|at| (fit(*at), *at)).collect();
        fitting.sort_unstable();
        match fitting[..] {
            [] => Match::None,
            [.., (second, one), (best, other)] if second == best => Match::Several(one, other),
            [.., (_, at)] => Match::One(at),
        }
    }
}
