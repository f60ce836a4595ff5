//! The classes of a project: their names, their order, and the ids that outlast a rename.
//!
//! A hidden file in a class's folder holds these. A folder without one is a class of its own name.

use std::{fs, path::PathBuf};

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use super::{
    error::{ProjectError, failed, refused},
    folder::{Project, now},
    names::{class_folder, class_name, listed},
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
    made: u64,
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

impl Project {
    pub(super) fn class_path(&self, split: &str, folder: &str) -> PathBuf {
        self.photos_path().join(split).join(folder)
    }

    pub(super) fn class_folders(&self) -> Vec<String> {
        let mut names = SPLITS.map(|split| listed(&self.photos_path().join(split), true)).concat();
        names.sort();
        names.dedup();
        names
    }

    /// The classes in the order in which they were made.
    pub(super) fn marks(&self) -> Vec<Mark> {
        let mut marks: Vec<Mark> = Vec::new();
        for folder in self.class_folders() {
            let file = fs::read(self.class_path(SPLITS[0], &folder).join(MARK)).unwrap_or_default();
            // Folders may have been copied or renamed by hand.
            let kept = serde_json::from_slice::<Mark>(&file).ok();
            let kept = kept.filter(|kept| marks.iter().all(|earlier| earlier.id != kept.id));
            marks.push(match kept {
                Some(kept) if kept.folder == folder => kept,
                Some(kept) => Mark { name: folder.clone(), folder, ..kept },
                None => Mark { made: 0, id: folder.clone(), name: folder.clone(), folder },
            });
        }
        marks.sort();
        marks
    }

    pub(super) fn mark(&self, class: &str) -> Result<Mark, ProjectError> {
        let found = find(&self.marks(), class).cloned();
        found.ok_or_else(|| ProjectError::Unknown { kind: "class", name: class.to_owned() })
    }

    /// Writes a class's mark into `folder`, which is created if necessary.
    pub(super) fn write_mark(&self, folder: &str, mark: &Mark) -> Result<(), ProjectError> {
        let folder = self.class_path(SPLITS[0], folder);
        let bytes = serde_json::json!(mark);
        fs::create_dir_all(&folder)
            .and_then(|()| atomic_file::replace(&folder.join(MARK), bytes.to_string().as_bytes()))
            .map_err(failed(&folder))
    }

    /// Its classes, in the order in which they were made.
    #[must_use]
    pub fn classes(&self) -> Vec<Class> {
        let mut classes = self.classes_without_photos();
        for class in &mut classes {
            class.photos = self.files(&class.folder).into_iter().map(|(name, _)| name).collect();
        }
        classes
    }

    /// Its classes without their photos, which are slow to list.
    pub(crate) fn classes_without_photos(&self) -> Vec<Class> {
        self.marks()
            .into_iter()
            .map(|Mark { id, name, folder, .. }| Class { photos: Vec::new(), name, id, folder })
            .collect()
    }

    /// The present name of the class with this [`Class::id`].
    ///
    /// # Errors
    /// If it was deleted.
    pub fn class_with_id(&self, id: &str) -> Result<String, ProjectError> {
        match self.marks().into_iter().find(|mark| mark.id == id) {
            Some(mark) => Ok(mark.name),
            None => refused("that class was deleted; choose another"),
        }
    }

    /// Adds an empty class, and returns its name.
    ///
    /// # Errors
    /// If the name is empty or taken.
    pub fn add_class(&self, name: &str) -> Result<String, ProjectError> {
        let others = self.marks();
        if others.len() >= MAX_CLASSES {
            return refused(format!(
                "a project has at most {MAX_CLASSES} classes; remove one first"
            ));
        }
        let mark = Mark::new(name, &others)?;
        self.before_change();
        self.write_mark(&mark.folder, &mark)?;
        Ok(mark.name)
    }

    /// Gives a class another name, also in the model, and returns the new name.
    ///
    /// # Errors
    /// If there is no such class, or the name is empty or taken.
    pub fn rename_class(&self, class: &str, name: &str) -> Result<String, ProjectError> {
        let old = self.mark(class)?;
        let new = old.renamed(name, &self.marks())?;
        self.before_change();
        self.write_mark(&old.folder, &new)?;
        for split in SPLITS {
            let folder = self.class_path(split, &old.folder);
            if folder.exists() {
                atomic_file::rename(&folder, self.class_path(split, &new.folder))
                    .map_err(failed(&folder))?;
            }
        }
        // Reading the model brings the names in its file up to date.
        drop(self.trained());
        Ok(new.name)
    }
}
