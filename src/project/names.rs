//! The names of projects, classes and photos.
//!
//! Rule: an existing name is accepted only from a folder's listing, so no name leads outside that folder.

use std::{fs, path::Path};

use super::{ProjectError, refused};
pub(super) use crate::system::file_names::{class_folder, class_of_folder, file_name};
use crate::text::folded;

/// The characters of a class's name, at most.
const MAX_LETTERS: usize = 255;

/// A class's name as it was typed, without the spaces around it.
pub(super) fn class_name(text: &str) -> Result<String, ProjectError> {
    match text.trim() {
        "" => refused("give the class a name"),
        name if name.chars().count() > MAX_LETTERS => {
            refused(format!("give the class a name of at most {MAX_LETTERS} characters"))
        }
        name => Ok(name.to_owned()),
    }
}

/// How the name of a contributor's photo begins.
const CONTRIBUTED: &str = "from-";
/// The hexadecimal digits of a contributor's id.
const CONTRIBUTOR_DIGITS: usize = 16;

pub(super) fn is_contributor_id(id: &str) -> bool {
    id.len() == CONTRIBUTOR_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit())
}

pub(super) fn contributed_name(contributor: &str, photo: &str, ending: &str) -> String {
    format!("{CONTRIBUTED}{contributor}-{photo}{ending}")
}

/// The id of the contributor of a photo; `None` for the host's own.
pub(super) fn contributor_of(photo: &str) -> Option<&str> {
    let (id, _) = photo.strip_prefix(CONTRIBUTED)?.split_once('-')?;
    is_contributor_id(id).then_some(id)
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
    if others.any(|other| folded(other) == folded(&name)) {
        Err(ProjectError::Taken(name))
    } else {
        Ok(name)
    }
}

/// More than there can be names in use.
const MAX_NUMBER: usize = 100_000;

/// The first of "name", "name 2", "name 3" that `attempt` does not find taken.
pub(super) fn numbered<T>(
    name: &str,
    attempt: impl Fn(&str) -> Result<T, ProjectError>,
) -> Result<T, ProjectError> {
    let names = (1..MAX_NUMBER)
        .map(|number| if number == 1 { name.to_owned() } else { format!("{name} {number}") });
    let found = names
        .map(|name| attempt(&name))
        .find(|result| !matches!(result, Err(ProjectError::Taken(_))));
    found.unwrap_or_else(|| Err(ProjectError::Taken(name.to_owned())))
}

/// The visible folders, or files, in a folder, sorted; empty if it cannot be read.
pub(super) fn listed(folder: &Path, folders: bool) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let entries = entries.filter(|entry| {
        entry.file_type().is_ok_and(|kind| if folders { kind.is_dir() } else { kind.is_file() })
    });
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<_> = names.filter(|name| !name.starts_with('.')).collect();
    names.sort();
    names
}

/// Fails unless `names` has this one.
pub(super) fn known(kind: &'static str, name: &str, names: &[String]) -> Result<(), ProjectError> {
    if !names.iter().any(|known| known == name) {
        return Err(ProjectError::Unknown { kind, name: name.to_owned() });
    }
    Ok(())
}
