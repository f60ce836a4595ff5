//! The photos of a project. A photo's file name is unique in its project, and identifies it.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file;

use super::{
    classes::{Mark, SPLITS},
    error::{ProjectError, failed, refused},
    folder::Project,
    names::listed,
    undo::{Act, record},
};
use crate::{
    backbone::pooled::is_features,
    data::{ImageFlaw, png_file, preview},
    env::Env,
};

/// The sides of thumbnails.
const THUMBNAIL: usize = 112;
const LARGE_THUMBNAIL: usize = 448;

/// Where a photo is.
pub(super) struct Location {
    class: Mark,
    split: &'static str,
    name: String,
    pub(super) file: PathBuf,
}

/// The central square of an image, as a small PNG file.
pub(super) fn thumbnail_of(file: &[u8]) -> Result<Vec<u8>, ImageFlaw> {
    square_of(file, THUMBNAIL)
}

fn square_of(file: &[u8], side: usize) -> Result<Vec<u8>, ImageFlaw> {
    png_file([3, side, side], &preview(file, side)?)
        .map_err(|error| ImageFlaw::Damaged(error.to_string()))
}

impl Project {
    pub(super) fn thumbnail_path(&self, photo: &str) -> PathBuf {
        self.path().join("thumbnails").join(format!("{photo}.png"))
    }

    /// The name and the file of each photo in a class's folders.
    pub(super) fn files(&self, class: &str) -> Vec<(String, PathBuf)> {
        let mut files = Vec::new();
        for split in SPLITS {
            let folder = self.class_path(split, class);
            files.extend(
                listed(&folder, false).into_iter().map(|name| (name.clone(), folder.join(name))),
            );
        }
        files
    }

    /// Deletes a class with its photos. [`Project::undo`] brings them back.
    ///
    /// # Errors
    /// If there is no such class.
    pub fn remove_class(&self, class: &str) -> Result<(), ProjectError> {
        let class = self.mark(class)?;
        self.before_change();
        for (photo, _) in self.files(&class.folder) {
            self.remove_thumbnail(&photo);
        }

        // The training folder identifies the class, so it goes last.
        let folders = SPLITS.map(|split| (split, self.class_path(split, &class.folder)));
        let mut folders = folders.into_iter().rev().filter(|(_, folder)| folder.exists());
        record(Env::process(), self.path(), &Act::RemovedClass { class }, |step| {
            folders.try_for_each(|(split, folder)| atomic_file::rename(folder, step.join(split)))
        })
    }

    pub(super) fn locate_in(&self, class: Mark, photo: &str) -> Option<Location> {
        if Path::new(photo).file_name().is_none_or(|name| name != photo) || photo.starts_with('.') {
            return None;
        }
        let files = SPLITS.map(|split| (split, self.class_path(split, &class.folder).join(photo)));
        let (split, file) = files.into_iter().find(|(_, file)| file.is_file())?;
        Some(Location { class, split, name: photo.to_owned(), file })
    }

    /// Photos that were copied in by hand may share a name; `within` chooses the class then.
    fn locate(&self, photo: &str, within: Option<&str>) -> Result<Location, ProjectError> {
        let mut classes =
            self.marks().into_iter().filter(|class| within.is_none_or(|id| class.id == id));
        let found = classes.find_map(|class| self.locate_in(class, photo));
        found.ok_or_else(|| ProjectError::Unknown { kind: "photo", name: photo.to_owned() })
    }

    /// The path that a photo would have in another class.
    pub(super) fn free_path(
        &self,
        photo: &Location,
        class: &Mark,
    ) -> Result<PathBuf, ProjectError> {
        let folder = self.class_path(photo.split, &class.folder);
        if folder.join(&photo.name).exists() {
            return Err(ProjectError::Taken(format!("{}/{}", class.name, photo.name)));
        }
        fs::create_dir_all(&folder).map_err(failed(&folder))?;
        Ok(folder.join(&photo.name))
    }

    /// Moves a photo to another class. [`Project::undo`] moves it back.
    ///
    /// # Errors
    /// If there is no such photo or class.
    pub fn move_photo(&self, photo: &str, class: &str) -> Result<(), ProjectError> {
        self.move_photo_of(None, photo, class)
    }

    /// Moves a photo, if it is in the class with the id `within`.
    pub(crate) fn move_photo_of(
        &self,
        within: Option<&str>,
        photo: &str,
        class: &str,
    ) -> Result<(), ProjectError> {
        let to = self.mark(class)?;
        let found = self.locate(photo, within)?;
        if to == found.class {
            return Ok(());
        }
        self.before_change();
        let target = self.free_path(&found, &to)?;
        let act = Act::MovedPhoto { photo: found.name, from: found.class, to };
        record(Env::process(), self.path(), &act, |_| atomic_file::rename(found.file, target))
    }

    /// Deletes a photo. [`Project::undo`] brings it back.
    ///
    /// # Errors
    /// If there is no such photo.
    pub fn remove_photo(&self, photo: &str) -> Result<(), ProjectError> {
        self.remove_photo_of(None, photo)
    }

    /// Deletes a photo, if it is in the class with the id `within`.
    pub(crate) fn remove_photo_of(
        &self,
        within: Option<&str>,
        photo: &str,
    ) -> Result<(), ProjectError> {
        let Location { class, split, name, file } = self.locate(photo, within)?;
        self.before_change();
        self.remove_thumbnail(photo);
        record(Env::process(), self.path(), &Act::RemovedPhoto { photo: name, class }, |step| {
            fs::create_dir(step.join(split))?;
            atomic_file::rename(file, step.join(split).join(photo))
        })
    }

    pub(super) fn remove_thumbnail(&self, photo: &str) {
        // It may never have been made.
        let _ = fs::remove_file(self.thumbnail_path(photo));
    }

    /// A small PNG file that shows a photo.
    ///
    /// # Errors
    /// If there is no such photo, or it is damaged.
    pub fn thumbnail(&self, photo: &str) -> Result<Vec<u8>, ProjectError> {
        let file = self.locate(photo, None)?.file;
        if is_features(photo) {
            return refused("this photo stayed on its machine; look at it there");
        }
        let path = self.thumbnail_path(photo);
        if let Ok(kept) = fs::read(&path)
            && !kept.is_empty()
        {
            return Ok(kept);
        }
        let made = thumbnail_of(&fs::read(&file).map_err(failed(&file))?)
            .or_else(|flaw| refused(format!("{photo} {flaw}")))?;
        // It is only a cache.
        let _ = self.keep_thumbnail(photo, &made);
        Ok(made)
    }

    /// A thumbnail of four times the usual side, which is not kept.
    pub(crate) fn large_thumbnail(&self, photo: &str) -> Result<Vec<u8>, ProjectError> {
        let file = self.locate(photo, None)?.file;
        square_of(&fs::read(&file).map_err(failed(&file))?, LARGE_THUMBNAIL)
            .or_else(|flaw| refused(format!("{photo} {flaw}")))
    }

    /// A thumbnail is only a cache, so it is not synced.
    pub(super) fn keep_thumbnail(&self, photo: &str, png: &[u8]) -> io::Result<()> {
        let folder = self.path().join("thumbnails");
        fs::create_dir_all(&folder)?;
        let part = tempfile::NamedTempFile::new_in(folder)?.into_temp_path();
        fs::write(&part, png)?;
        atomic_file::rename(&part, self.thumbnail_path(photo))
    }
}
