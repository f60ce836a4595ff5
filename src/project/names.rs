//! The names of projects, classes and photos, which are also file names.
//!
//! Rule: a new name is valid on Linux, macOS and Windows. An existing name is accepted only from a folder's listing,
//! so no name leads outside that folder.

use std::{fs, path::Path};

use super::error::{ProjectError, refused};
use crate::text::{acts, composed, folded};

/// Leaves room for suffixes within the 255 bytes of a file name.
const MAX_BYTES: usize = 150;
/// Device names of Windows.
const RESERVED: &str = "con prn aux nul com1 com2 com3 com4 com5 com6 com7 com8 com9 lpt1 lpt2 lpt3 lpt4 lpt5 lpt6 lpt7 lpt8 lpt9";

/// One component of a path, with `_` for forbidden characters. A long name keeps its end, which has the extension.
pub(crate) fn file_name(text: &str) -> String {
    let is_forbidden = |letter: char| acts(letter) || r#"/\:*?"<>|"#.contains(letter);
    let name = composed(text).replace(is_forbidden, "_");
    let start = name.char_indices().map(|(at, _)| at).find(|at| name.len() - at <= MAX_BYTES);
    let name = name[start.unwrap_or(0)..].trim_start().trim_end_matches(['.', ' ']);
    let stem = folded(name.split('.').next().unwrap_or_default());
    if RESERVED.split(' ').any(|it| it == stem) { format!("_{name}") } else { name.to_owned() }
}

/// A name that is not hidden from the readers of data sets.
pub(super) fn visible(text: &str) -> Result<String, ProjectError> {
    match file_name(text.trim_start_matches(['.', ' '])) {
        name if name.is_empty() || name.starts_with('.') => {
            refused("give a name with a letter or a digit")
        }
        name => Ok(name),
    }
}

/// A name that none of `others` has, even on a file system that ignores case.
pub(super) fn unused<'a>(
    text: &str,
    mut others: impl Iterator<Item = &'a String>,
) -> Result<String, ProjectError> {
    let name = visible(text)?;
    if others.any(|it| folded(it) == folded(&name)) {
        Err(ProjectError::Taken(name))
    } else {
        Ok(name)
    }
}

/// The visible folders, or files, in a folder, sorted; empty if it cannot be read.
pub(super) fn listed(folder: &Path, folders: bool) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let entries = entries.filter(|it| {
        it.file_type().is_ok_and(|it| if folders { it.is_dir() } else { it.is_file() })
    });
    let names = entries.filter_map(|it| it.file_name().into_string().ok());
    let mut names: Vec<_> = names.filter(|name| !name.starts_with('.')).collect();
    names.sort();
    names
}

/// Fails unless `names` has this one.
pub(super) fn known(kind: &'static str, name: &str, names: &[String]) -> Result<(), ProjectError> {
    let is_known = names.iter().any(|it| it == name);
    is_known.then_some(()).ok_or_else(|| ProjectError::Unknown { kind, name: name.to_owned() })
}
