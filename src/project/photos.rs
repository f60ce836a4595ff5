//! The classes and photos of a project. A photo's file name is unique in its project, and identifies it.

use std::{fs, io, path::PathBuf};

use ffp2p_files::atomic_file;
use serde::Serialize;

use super::{
    error::{ProjectError, failed, refused},
    folder::Project,
    names::{known, listed, unused},
};
use crate::data::{ImageFlaw, picture, png_file};

pub(super) const SPLITS: [&str; 2] = ["train", "test"];
/// A label is one byte.
pub(super) const MAX_CLASSES: usize = 256;
const THUMBNAIL: [usize; 3] = [3, 112, 112];

/// A class with its photos.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Class {
    /// Its name.
    pub name: String,
    /// The file names of its photos.
    pub photos: Vec<String>,
}

/// The central square of an image, as a small PNG file.
pub(super) fn thumbnail_of(file: &[u8]) -> Result<Vec<u8>, ImageFlaw> {
    png_file(THUMBNAIL, &picture(file, THUMBNAIL, None)?)
        .map_err(|error| ImageFlaw::Damaged(error.to_string()))
}

impl Project {
    pub(super) fn class_path(&self, split: &str, class: &str) -> PathBuf {
        self.photos_path().join(split).join(class)
    }

    pub(super) fn thumbnail_path(&self, photo: &str) -> PathBuf {
        self.path().join("thumbnails").join(format!("{photo}.png"))
    }

    pub(super) fn class_names(&self) -> Vec<String> {
        let mut names = SPLITS.map(|split| listed(&self.photos_path().join(split), true)).concat();
        names.sort();
        names.dedup();
        names
    }

    /// Each photo's name and file.
    pub(super) fn files(&self, class: &str) -> Vec<(String, PathBuf)> {
        let of_split = |split: &str| {
            let folder = self.class_path(split, class);
            listed(&folder, false).into_iter().map(move |name| (name.clone(), folder.join(name)))
        };
        SPLITS.into_iter().flat_map(of_split).collect()
    }

    /// Its classes, by name.
    #[must_use]
    pub fn classes(&self) -> Vec<Class> {
        let class = |name: String| Class {
            photos: self.files(&name).into_iter().map(|it| it.0).collect(),
            name,
        };
        self.class_names().into_iter().map(class).collect()
    }

    /// Adds an empty class, and returns its name.
    ///
    /// # Errors
    /// If the name is empty or taken.
    pub fn add_class(&self, name: &str) -> Result<String, ProjectError> {
        let others = self.class_names();
        if others.len() >= MAX_CLASSES {
            return refused(format!(
                "a project has at most {MAX_CLASSES} classes; remove one first"
            ));
        }
        let name = unused(name, others.iter())?;
        let folder = self.class_path(SPLITS[0], &name);
        fs::create_dir_all(&folder).map_err(failed(&folder))?;
        Ok(name)
    }

    /// Gives a class another name, and returns that.
    ///
    /// # Errors
    /// If there is no such class, or the name is empty or taken.
    pub fn rename_class(&self, class: &str, name: &str) -> Result<String, ProjectError> {
        let name = unused(name, self.class_names().iter().filter(|it| *it != class))?;
        self.each_folder(class, |split, folder| fs::rename(folder, self.class_path(split, &name)))?;
        Ok(name)
    }

    /// Deletes a class with its photos.
    ///
    /// # Errors
    /// If there is no such class.
    pub fn remove_class(&self, class: &str) -> Result<(), ProjectError> {
        self.each_folder(class, |_, folder| {
            listed(folder, false).iter().for_each(|photo| self.remove_thumbnail(photo));
            fs::remove_dir_all(folder)
        })
    }

    fn each_folder(
        &self,
        class: &str,
        change: impl Fn(&str, &PathBuf) -> io::Result<()>,
    ) -> Result<(), ProjectError> {
        known("class", class, &self.class_names())?;
        let folders = SPLITS.into_iter().map(|split| (split, self.class_path(split, class)));
        folders
            .filter(|it| it.1.exists())
            .try_for_each(|(split, it)| change(split, &it).map_err(failed(&it)))
    }

    /// The split and the file of a photo.
    fn locate(&self, photo: &str) -> Result<(&'static str, PathBuf), ProjectError> {
        let is_name = std::path::Path::new(photo).file_name().is_some_and(|it| it == photo);
        let classes = if is_name { self.class_names() } else { Vec::new() };
        let mut places = classes
            .iter()
            .flat_map(|class| SPLITS.map(|it| (it, self.class_path(it, class).join(photo))));
        let found = places.find(|(_, file)| file.is_file());
        found.ok_or_else(|| ProjectError::Unknown { kind: "photo", name: photo.to_owned() })
    }

    /// Moves a photo to another class.
    ///
    /// # Errors
    /// If there is no such photo or class.
    pub fn move_photo(&self, photo: &str, class: &str) -> Result<(), ProjectError> {
        known("class", class, &self.class_names())?;
        let (split, file) = self.locate(photo)?;
        let folder = self.class_path(split, class);
        let target = folder.join(photo);
        // Photos that were copied in by hand may share a name.
        if target != file && target.exists() {
            return Err(ProjectError::Taken(format!("{class}/{photo}")));
        }
        fs::create_dir_all(&folder).and_then(|()| fs::rename(file, target)).map_err(failed(&folder))
    }

    /// Deletes a photo.
    ///
    /// # Errors
    /// If there is no such photo.
    pub fn remove_photo(&self, photo: &str) -> Result<(), ProjectError> {
        let (_, file) = self.locate(photo)?;
        self.remove_thumbnail(photo);
        fs::remove_file(&file).map_err(failed(&file))
    }

    fn remove_thumbnail(&self, photo: &str) {
        // It may never have been made.
        let _ = fs::remove_file(self.thumbnail_path(photo));
    }

    /// A small PNG file that shows a photo.
    ///
    /// # Errors
    /// If there is no such photo, or it is damaged.
    pub fn thumbnail(&self, photo: &str) -> Result<Vec<u8>, ProjectError> {
        let (_, file) = self.locate(photo)?;
        let path = self.thumbnail_path(photo);
        if let Some(kept) = fs::read(&path).ok().filter(|it| !it.is_empty()) {
            return Ok(kept);
        }
        let made = thumbnail_of(&fs::read(&file).map_err(failed(&file))?)
            .or_else(|flaw| refused(format!("{photo} {flaw}")))?;
        // It is only a cache.
        let _ = fs::create_dir_all(atomic_file::folder_of(&path))
            .and_then(|()| atomic_file::replace(&path, &made));
        Ok(made)
    }
}
