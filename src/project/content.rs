//! What a project holds: classes with their photos, or a table.
//!
//! A photo's file name is unique in its project, and identifies it.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file;
use serde::Serialize;
use zip::{CompressionMethod, ZipWriter, write::SimpleFileOptions};

use super::{
    ProjectError,
    classes::{Class, MARK, MAX_CLASSES, Mark, SPLITS, find},
    failed,
    folder::{Project, Settings},
    names::{known, listed},
    refused,
    undo::{Act, CONTENT, record},
};
use crate::{
    backbone::pooled::is_features,
    data::{
        Data, DataError, Hints, ImageFlaw, Reading, Task, TextColumns, column_names, first_rows,
        png_file, preview, table_ending,
    },
    env::Env,
    store::outputs,
    text::shown_path,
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

/// A table as training would read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Table {
    /// The names of its columns.
    pub columns: Vec<String>,
    /// The column that is learnt, if one was chosen or found.
    pub label: Option<String>,
    /// What the label column holds, if that was chosen or found.
    pub task: Option<Task>,
    /// What was read and left out, or why it cannot be trained on with this label.
    pub found: String,
    /// The cells of its first rows.
    pub rows: Vec<Vec<String>>,
    /// The columns that the user has left out.
    pub(crate) ignored: Vec<String>,
}

const SHOWN_ROWS: usize = 5;

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    atomic_file::replace_with(to, |to| io::copy(&mut File::open(from)?, to).map(drop))
}

/// Writes a zip of these files, each under its name. Photos are compressed already, so they are only stored.
pub(crate) fn write_zip(path: &Path, files: Vec<(String, PathBuf)>) -> io::Result<()> {
    outputs::write(Env::process(), path, outputs::Content::Archive, |file| {
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
        let mut zip = ZipWriter::new(file);
        for (name, source) in files {
            zip.start_file(name, options)?;
            io::copy(&mut File::open(source)?, &mut zip)?;
        }
        Ok(zip.finish().map(drop)?)
    })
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
        let guest = self.contributor_name(&found.name);
        let act = Act::MovedPhoto { photo: found.name, from: found.class, to, guest };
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
        let guest = self.contributor_name(&name);
        record(
            Env::process(),
            self.path(),
            &Act::RemovedPhoto { photo: name, class, guest },
            |step| {
                fs::create_dir(step.join(split))?;
                atomic_file::rename(file, step.join(split).join(photo))
            },
        )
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

    pub(super) fn set_table(&self, file: &Path) -> Result<(), ProjectError> {
        if self.classes().iter().any(|class| !class.photos.is_empty()) {
            return refused("this project has photos; make a new project for a table");
        }
        if column_names(file)?.len() < 2 {
            return refused(format!(
                "{}: it has only one column; separate the cells with commas",
                shown_path(file)
            ));
        }

        let settings = self.settings()?;
        let path = self.table_path();
        self.before_change();
        let replaced = path.exists();
        // Earlier steps bring photos back, which cannot be beside a table.
        if replaced || !self.steps().is_empty() {
            let act = Act::SetTable {
                replaced,
                label: settings.label.clone(),
                task: settings.task,
                ignored: settings.ignored.clone(),
            };
            record(Env::process(), self.path(), &act, |step| {
                if replaced { copy(&path, &step.join(CONTENT)) } else { Ok(()) }
            })?;
        }
        self.save_settings(&Settings { label: None, task: None, ignored: Vec::new(), ..settings })?;
        copy(file, &path).map_err(failed(&path))
    }

    /// Puts an earlier table, or none, in place of the present one.
    pub(super) fn restore_table(
        &self,
        table: Option<PathBuf>,
        label: Option<String>,
        task: Option<Task>,
        ignored: Vec<String>,
    ) -> Result<(), ProjectError> {
        self.save_settings(&Settings { label, task, ignored, ..self.settings()? })?;
        let path = self.table_path();
        match table {
            Some(table) => atomic_file::rename(table, &path).map_err(failed(&path)),
            None if path.exists() => fs::remove_file(&path).map_err(failed(&path)),
            None => Ok(()),
        }
    }

    /// The table as training reads it: with dates, ramps and free text.
    pub(super) fn read_table(&self) -> Result<Data, DataError> {
        let hints = Hints {
            is_detailed: true,
            text: TextColumns::Detected,
            task: self.task(),
            ignored: self.ignored_for_flag(),
            ..Hints::default()
        };
        self.source().read_with(&Reading::default(), &hints, &mut |_, _| {})
    }

    /// Reads its table; `None` for a project of photos.
    #[must_use]
    pub fn table(&self) -> Option<Table> {
        if !self.has_table() {
            return None;
        }

        let path = self.table_path();
        let columns = column_names(&path).unwrap_or_default();
        let rows = first_rows(&path, SHOWN_ROWS).unwrap_or_default();
        let ignored = self.ignored();
        Some(match self.read_table() {
            Ok(data) => {
                let label = data.conventions().label().map(str::to_owned);
                Table {
                    columns,
                    label,
                    task: Some(data.task()),
                    found: data.found().unwrap_or_default(),
                    rows,
                    ignored,
                }
            }
            Err(error) => {
                let label = self.settings().ok().and_then(|settings| settings.label);
                Table { columns, label, task: self.task(), found: error.to_string(), rows, ignored }
            }
        })
    }

    /// Chooses the column that is learnt. What another column holds is found from its cells.
    ///
    /// # Errors
    /// If the table has no such column.
    pub fn set_label(&self, column: &str) -> Result<(), ProjectError> {
        known("column", column, &column_names(&self.table_path())?)?;
        self.before_change();
        let mut settings = self.settings()?;
        settings.ignored.retain(|name| name != column);
        let task = if settings.label.as_deref() == Some(column) { settings.task } else { None };
        self.save_settings(&Settings { label: Some(column.to_owned()), task, ..settings })
    }

    /// What the label column holds, if the user chose it.
    pub(super) fn task(&self) -> Option<Task> {
        if self.has_table() { self.settings().ok()?.task } else { None }
    }

    /// Chooses what the label column holds.
    pub(crate) fn set_task(&self, task: Task) -> Result<(), ProjectError> {
        let Some(table) = self.table() else {
            return refused("only a table can hold several labels or a number; add one first");
        };
        self.before_change();
        let settings = self.settings()?;
        // The choice is about the column that is shown, and another task might find another one.
        let label = settings.label.clone().or(table.label.filter(|it| table.columns.contains(it)));
        self.save_settings(&Settings { label, task: Some(task), ..settings })
    }

    /// The columns that the user has left out.
    pub(super) fn ignored(&self) -> Vec<String> {
        if self.has_table() { self.settings().unwrap_or_default().ignored } else { Vec::new() }
    }

    /// The columns that are left out, as `--ignore` takes them. A comma would split a name there, and a leading dash would
    /// begin a flag, so both are escaped.
    pub(super) fn ignored_for_flag(&self) -> Vec<String> {
        let escaped = self.ignored().into_iter().map(|name| name.replace(',', "%2C"));
        escaped
            .map(|name| if name.starts_with('-') { name.replacen('-', "%2D", 1) } else { name })
            .collect()
    }

    /// Leaves a column out of the training, or takes it in again.
    pub(crate) fn set_ignored(&self, column: &str, is_ignored: bool) -> Result<(), ProjectError> {
        let Some(Table { columns, label, .. }) = self.table() else {
            return refused("only a table has columns; add one first");
        };
        known("column", column, &columns)?;
        if is_ignored && label.as_deref() == Some(column) {
            return refused("that is the column to learn; choose another one to learn first");
        }

        self.before_change();
        let settings = self.settings()?;
        let mut ignored = columns;
        ignored.retain(
            |name| if name == column { is_ignored } else { settings.ignored.contains(name) },
        );
        self.save_settings(&Settings { ignored, ..settings })
    }

    /// Writes `train/CLASS/` and perhaps `test/CLASS/`, or the table. Photos that stayed on other machines are left out.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write_zip(&self, path: &Path) -> Result<(), ProjectError> {
        let mut files =
            vec![(format!("table.{}", table_ending(&self.table_path())), self.table_path())];
        files.retain(|(_, table)| table.exists());
        for class in self.class_folders() {
            for split in SPLITS {
                let folder = self.class_path(split, &class);
                for name in listed(&folder, false).iter().filter(|name| !is_features(name)) {
                    files.push((format!("{split}/{class}/{name}"), folder.join(name)));
                }
            }
        }
        write_zip(path, files).map_err(failed(path))
    }
}
