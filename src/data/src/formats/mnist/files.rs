//! Finds the four files of a set such as MNIST by their names, as in `emnist-letters-test-labels-idx1-ubyte.gz`.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use crate::{
    error::DataError,
    summary::listed,
    text::{shown, shown_path},
};

/// Where torchvision and EMNIST's archive put the files.
const SUBFOLDERS: [&str; 2] = ["raw", "gzip"];

/// Entries of a folder that are looked at.
const MAX_ENTRIES: usize = 1000;

/// The starts of the four names, after that of the set. `test` and `imgs` mean the same as `t10k` and `images`.
const PARTS: [&str; 4] = ["train-images", "train-labels", "t10k-images", "t10k-labels"];

/// The forms of a file. Of two files with the same content, the earlier form is read.
const FORMS: [&str; 4] = ["idx3-ubyte", "idx1-ubyte", "idx2-int", "npz"];

/// Advice for a file where a folder should be.
const FOLDER: &str = "unpack it if it is an archive, and write mnist:DIR of the folder with the four \
                      files train-images-idx3-ubyte and so on, each packed with gzip or not";

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Part {
    /// What the four names begin with, such as `emnist-letters-`; empty for MNIST.
    set: String,
    /// Its index in [`PARTS`].
    index: usize,
    /// Its index in [`FORMS`].
    form: usize,
    path: PathBuf,
}

impl Part {
    fn of(path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_str()?.to_lowercase().replace(['.', '_'], "-");
        let name = name.replace("test-", "t10k-").replace("-imgs", "-images");
        let name = name.trim_end_matches("-gz");
        let form = FORMS.iter().position(|form| name.ends_with(form))?;
        let stem = name.strip_suffix(FORMS[form])?.strip_suffix('-')?;
        let index = PARTS.iter().position(|part| stem.ends_with(part))?;
        let set = stem.strip_suffix(PARTS[index])?.to_owned();
        Some(Self { set, index, form, path: path.to_owned() })
    }
}

/// The parts in a folder, sorted.
fn parts_in(dir: &Path) -> Vec<Part> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten().take(MAX_ENTRIES);
    let usual = ["-idx3-ubyte", ".idx3-ubyte", "-idx1-ubyte", ".idx1-ubyte"];
    // MNIST's own names are found among any number of other files.
    let usual = PARTS.iter().flat_map(|part| usual.map(|form| format!("{part}{form}")));
    let usual = usual.flat_map(|name| [dir.join(format!("{name}.gz")), dir.join(name)]);

    let mut parts = BTreeSet::new();
    for path in entries.map(|entry| entry.path()).chain(usual) {
        let is_hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes()[0] == b'.');
        if let Some(part) = Part::of(&path)
            && !is_hidden
            && path.is_file()
        {
            parts.insert(part);
        }
    }
    Vec::from_iter(parts)
}

/// The parts of the sets in a folder, or of the set that a file belongs to.
fn parts_at(path: &Path) -> Vec<Part> {
    if path.is_file() {
        let Some(named) = Part::of(path) else { return Vec::new() };
        let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
        let mut parts = parts_in(dir.unwrap_or(Path::new(".")));
        parts.retain(|part| part.set == named.set);
        return parts;
    }

    let dirs = [path.to_owned()].into_iter().chain(SUBFOLDERS.map(|name| path.join(name)));
    dirs.map(|dir| parts_in(&dir)).find(|parts| !parts.is_empty()).unwrap_or_default()
}

/// Whether this is such a set's folder, or one of its files.
pub(crate) fn is_set(path: &Path) -> bool {
    parts_at(path).iter().any(|part| part.index == 0)
}

/// Whether a file has the name of a set's part.
pub(crate) fn is_part(path: &Path) -> bool {
    Part::of(path).is_some()
}

/// The files of one set.
pub(super) struct SetFiles {
    set: String,
    /// The images and the labels to train on, then those to test on.
    paths: Vec<PathBuf>,
}

impl SetFiles {
    pub(super) fn find(path: &Path) -> Result<Self, DataError> {
        let parts = parts_at(path);
        if parts.is_empty() && !path.is_dir() {
            return Err(DataError::no_folder(path, FOLDER));
        }

        // The names of MNIST itself come first, and need no choice.
        let starts = Vec::from_iter(parts.iter().filter(|part| part.index == 0));
        let set = starts.first().map_or("", |part| &part.set);
        if !set.is_empty() && starts.iter().any(|part| part.set != set) {
            let sets = BTreeSet::from_iter(starts.iter().map(|part| part.set.trim_matches('-')));
            let sets = listed(sets.into_iter().map(|set| shown(set).into_owned()));
            let example = shown_path(&starts[0].path);
            let reason = format!(
                "it has the IDX files of several sets ({sets}); name a file of one, as in --data {example}"
            );
            return Err(DataError::refused(path, reason));
        }

        let mut paths = Vec::new();
        for (index, name) in PARTS.iter().enumerate() {
            let Some(part) = parts.iter().find(|part| part.set == set && part.index == index)
            else {
                let name = format!("{}{name}-{}", shown(set), FORMS[index % 2]);
                return Err(DataError::Missing {
                    dir: path.to_owned(),
                    names: format!("{name}.gz, {name}"),
                    way: "put the file there under such a name (`test` may stand for `t10k`), or use \
                          `digits`, which needs no files",
                });
            };
            paths.push(part.path.clone());
        }
        Ok(Self { set: set.to_owned(), paths })
    }

    /// The images and the labels to train on, and to test on.
    pub(super) fn splits(&self) -> [[&Path; 2]; 2] {
        [0, 2].map(|at| [&*self.paths[at], &*self.paths[at + 1]])
    }

    /// EMNIST stores each image column by column.
    pub(super) fn are_transposed(&self) -> bool {
        self.set.starts_with("emnist-")
    }

    /// EMNIST's list of the character that each label stands for.
    pub(super) fn mapping(&self) -> PathBuf {
        self.paths[0].with_file_name(format!("{}mapping.txt", self.set))
    }
}
