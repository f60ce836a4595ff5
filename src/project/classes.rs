//! The classes of a project: their names, their order, and the ids that outlast a rename.
//!
//! A hidden file in a class's folder holds these. A folder without one is a class of its own name.

use serde::{Deserialize, Serialize};

use super::{
    ProjectError,
    folder::now,
    names::{class_folder, class_name},
};
use crate::text::{folded, position};

pub(super) const SPLITS: [&str; 2] = ["train", "test"];
/// Contributors send their labels as bytes.
pub(super) const MAX_CLASSES: usize = crate::data::BYTE_CLASSES;
/// The hidden file in a class's folder that holds its [`Mark`].
pub(super) const MARK: &str = ".class.json";

/// A class with its photos.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Class {
    /// Its name.
    pub name: String,
    /// The file names of its photos.
    pub photos: Vec<String>,
    /// Identifies it in its project, also after a rename.
    pub id: String,
    /// The name of its folder, which is what `--data` calls it.
    pub folder: String,
}

/// A class without its photos.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(super) struct Mark {
    /// Orders the classes.
    pub(super) made: u64,
    pub(super) id: String,
    pub(super) name: String,
    pub(super) folder: String,
}

impl Mark {
    /// A class that comes after `others`.
    pub(super) fn new(name: &str, others: &[Self]) -> Result<Self, ProjectError> {
        let made = others.iter().map(|other| other.made.saturating_add(1)).fold(now(), u64::max);
        // No folder has a slash in its name, so no unmarked class has this id.
        let id = format!("/{made}");
        Self { made, id, name: String::new(), folder: String::new() }.renamed(name, others)
    }

    /// This class under a name that none of `others` has, even on a file system that ignores case.
    pub(super) fn renamed(&self, name: &str, others: &[Self]) -> Result<Self, ProjectError> {
        let name = class_name(name)?;
        let folder = class_folder(&name);
        for other in others.iter().filter(|other| other.id != self.id) {
            if folded(&other.name) == folded(&name) || folded(&other.folder) == folded(&folder) {
                return Err(ProjectError::Taken(name));
            }
        }
        Ok(Self { name, folder, ..self.clone() })
    }
}

/// The class that a user means by this name.
pub(super) fn find<'a>(marks: &'a [Mark], name: &str) -> Option<&'a Mark> {
    let names: Vec<_> = marks.iter().map(|mark| mark.name.clone()).collect();
    position(&names, name).map(|at| &marks[at])
}
