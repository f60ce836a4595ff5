//! Adds photos or a table to a project. Folders and archives are read as `--data` reads them.
//!
//! Rule: nothing enters the project before every source has been read, so a refused one leaves no trace.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::Write as _,
    mem,
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file;
use serde::Serialize;
use tempfile::TempDir;

use super::{
    ProjectError,
    classes::{MAX_CLASSES, Mark, SPLITS, find},
    content::thumbnail_of,
    failed,
    folder::Project,
    names::{class_name, class_of_folder, visible},
    refused,
};
use crate::{
    cache::files::read_at_most,
    data::{
        FileHash, FoundImage, ImageFlaw, MAX_FILE, counted, documents_as_csv, holds_documents,
        holds_table, is_container, visit_images,
    },
    env::Env,
    system::pool::Pool,
    text::{folded, shown, shown_path, thousands},
};

/// The photos of a project, at most. Larger sets are for `--data`.
pub const MAX_PHOTOS: usize = 20_000;
/// Files that are decoded at a time.
const BATCH: usize = 8;

const LIST_APART: &str = "add a table alone; if it lists the labels of photos, put it into one folder or zip \
                          with them, and add that";

const REPLACED: &str =
    "they replace the earlier texts or table; to keep both, undo this and add all in one folder";

/// The result of adding files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Added {
    /// The number of new photos.
    pub photos: usize,
    /// What was left out, and why.
    pub remarks: Vec<String>,
}

/// Where a new photo goes in the project.
struct Destination {
    split: &'static str,
    class: String,
    name: String,
}

/// Photos that have been read, and wait in a temporary folder.
struct Incoming<'a> {
    project: &'a Project,
    folder: TempDir,
    pool: Pool,
    /// The file of each photo, old or new, by its folded name.
    names: BTreeMap<String, PathBuf>,
    batch: Vec<(Destination, Vec<u8>)>,
    accepted: Vec<Destination>,
    duplicates: usize,
    /// The first class of each new file, by its hash.
    classes: BTreeMap<FileHash, String>,
    /// The files that came for several classes.
    in_two_classes: BTreeSet<FileHash>,
    /// The first file that came for two classes, in words.
    first_conflict: String,
    /// The number of unusable images.
    unusable: usize,
    /// The flaw of the first unusable image.
    first_flaw: String,
    failure: Option<ProjectError>,
}

pub(crate) fn is_table(path: &Path) -> bool {
    path.extension().is_some_and(|ending| {
        ending.eq_ignore_ascii_case("csv") || ending.eq_ignore_ascii_case("tsv")
    })
}

impl Project {
    /// Copies images, folders and archives into the project, or one table or folder of texts. Without `class`, their folders, a list
    /// among them or their names give the classes.
    ///
    /// # Errors
    /// If a source cannot be read, has too many photos, or has no usable one. The project is unchanged then.
    pub fn add(&self, sources: &[PathBuf], class: Option<&str>) -> Result<Added, ProjectError> {
        if let [table] = sources
            && table.is_file()
            && holds_table(table)
        {
            return self.set_table(table).map(|()| Added::default());
        }
        if let [folder] = sources
            && class.is_none()
            && holds_documents(folder)
        {
            let (table, mut remarks) = documents_as_csv(folder)?;
            if self.has_table() {
                remarks.push(REPLACED.to_owned());
            }
            let file = tempfile::NamedTempFile::new_in(self.path()).map_err(failed(self.path()))?;
            fs::write(&file, table).map_err(failed(self.path()))?;
            return self.set_table(file.path()).map(|()| Added { photos: 0, remarks });
        }

        if self.has_table() {
            return refused("this project has a table; make a new project for photos");
        }
        if class.is_none()
            && let Some(list) = sources.iter().find(|source| is_table(source))
        {
            return refused(format!("{}: {LIST_APART}", shown_path(list)));
        }

        let mut incoming = Incoming::new(Env::process(), self)?;
        let mut remarks = Vec::new();
        for source in sources {
            let room = MAX_PHOTOS.saturating_sub(incoming.names.len() + incoming.batch.len());
            let mut each = |found: FoundImage<'_>, file: Result<&[u8], ImageFlaw>| {
                let name = String::from_utf8_lossy(found.name);
                let of_folder = found.class.map(class_of_folder);
                incoming.offer(
                    class.or(of_folder.as_deref()).unwrap_or_default(),
                    found.is_test,
                    &name,
                    file,
                );
            };
            if is_container(source) {
                remarks.extend(visit_images(source, class.is_none(), room, &mut each)?);
            } else if class.is_none() || room == 0 {
                let advice =
                    if room == 0 { "the project is full" } else { "add single photos to a class" };
                return refused(format!("{}: {advice}", shown_path(source)));
            } else {
                let file = read_at_most(source, MAX_FILE + 1)
                    .or_else(|error| refused(format!("{}: {error}", shown_path(source))))?;
                let name = source.file_name().unwrap_or_default().as_encoded_bytes();
                each(FoundImage { class: None, is_test: false, name }, Ok(&file));
            }
        }
        incoming.commit(remarks, class.is_none())
    }

    /// Makes the missing classes, and returns the folder of each. Where folders named them, the
    /// empty classes of a new project go.
    fn make_classes<'a>(
        &self,
        names: impl Iterator<Item = &'a String>,
        by_folders: bool,
    ) -> Result<BTreeMap<&'a String, String>, ProjectError> {
        let names = names.collect::<BTreeSet<_>>();
        let old = self.marks();
        let is_new = by_folders && old.iter().all(|class| self.is_empty_class(class));
        let (mut marks, unused): (Vec<_>, Vec<_>) = old
            .iter()
            .cloned()
            .partition(|class| !is_new || names.iter().any(|name| find(&old, name) == Some(class)));
        let kept = marks.len();
        let mut folders = BTreeMap::new();
        let count = kept + names.iter().filter(|name| find(&marks, name).is_none()).count();
        if count > MAX_CLASSES {
            return refused(format!(
                "that makes {} classes; add at most {MAX_CLASSES}",
                thousands(count as u64)
            ));
        }

        for name in names {
            if find(&marks, name).is_none() {
                marks.push(Mark::new(name, &marks)?);
            }
            folders.extend(find(&marks, name).map(|mark| (name, mark.folder.clone())));
        }

        self.before_change();
        for class in &unused {
            for split in SPLITS {
                let folder = self.class_path(split, &class.folder);
                if folder.exists() {
                    fs::remove_dir_all(&folder).map_err(failed(&folder))?;
                }
            }
        }
        for mark in &marks[kept..] {
            self.write_mark(&mark.folder, mark)?;
        }
        Ok(folders)
    }

    fn is_empty_class(&self, class: &Mark) -> bool {
        let folders =
            SPLITS.iter().flat_map(|split| fs::read_dir(self.class_path(split, &class.folder)));
        folders
            .flatten()
            .flatten()
            .all(|entry| entry.file_name().as_encoded_bytes().starts_with(b"."))
    }

    /// Moves the photos and their thumbnails out of `staged`, and notes each new file in `moved`.
    fn move_in(
        &self,
        staged: &Path,
        photos: &[Destination],
        folders: &BTreeMap<&String, String>,
        moved: &mut Vec<PathBuf>,
    ) -> Result<(), ProjectError> {
        for (number, Destination { split, class, name }) in photos.iter().enumerate() {
            let photo = self.class_path(split, &folders[class]).join(name);
            for (from, to) in [(".small", self.thumbnail_path(name)), ("", photo)] {
                let folder = atomic_file::folder_of(&to);
                fs::create_dir_all(folder)
                    .and_then(|()| {
                        atomic_file::rename(staged.join(from).join(number.to_string()), &to)
                    })
                    .map_err(failed(folder))?;
                moved.push(to);
            }
        }
        Ok(())
    }

    /// Undoes a part of an upload, as far as the disk allows. `before` are the classes that there were.
    fn take_back(&self, moved: &[PathBuf], before: &[Mark]) {
        for file in moved {
            drop(fs::remove_file(file));
        }

        let now = self.marks();
        for class in &now {
            if !before.contains(class) && self.files(&class.folder).is_empty() {
                for split in SPLITS {
                    drop(fs::remove_dir_all(self.class_path(split, &class.folder)));
                }
            }
        }
        for lost in before.iter().filter(|class| !now.contains(class)) {
            drop(self.write_mark(&lost.folder, lost));
        }
    }
}

impl<'a> Incoming<'a> {
    fn new(env: &Env, project: &'a Project) -> Result<Self, ProjectError> {
        let folder = tempfile::Builder::new().prefix(".incoming-").tempdir_in(project.path());
        let folder = folder.map_err(failed(project.path()))?;
        fs::create_dir(folder.path().join(".small")).map_err(failed(folder.path()))?;
        let files = project.class_folders().into_iter().flat_map(|class| project.files(&class));
        Ok(Self {
            project,
            folder,
            pool: Pool::new(env.threads().min(BATCH)),
            names: files.map(|(name, file)| (folded(&name), file)).collect(),
            batch: Vec::new(),
            accepted: Vec::new(),
            duplicates: 0,
            classes: BTreeMap::new(),
            in_two_classes: BTreeSet::new(),
            first_conflict: String::new(),
            unusable: 0,
            first_flaw: String::new(),
            failure: None,
        })
    }

    fn offer(&mut self, class: &str, is_test: bool, path: &str, file: Result<&[u8], ImageFlaw>) {
        let name = path.rsplit('/').next().unwrap_or_default();
        match (class_name(class), visible(name), file) {
            (Ok(class), Ok(name), Ok(file)) => {
                self.batch.push((
                    Destination { split: SPLITS[usize::from(is_test)], class, name },
                    file.to_vec(),
                ));
            }
            (Err(error), ..) | (_, Err(error), _) => self.failure = Some(error),
            (.., Err(flaw)) => self.leave_out(name, &flaw),
        }
        if self.batch.len() == BATCH {
            self.flush();
        }
    }

    fn leave_out(&mut self, name: &str, flaw: &ImageFlaw) {
        if self.unusable == 0 {
            self.first_flaw = format!("{} {flaw}", shown(name));
        }
        self.unusable += 1;
    }

    fn flush(&mut self) {
        let batch = mem::take(&mut self.batch);
        if self.failure.is_some() {
            return;
        }
        let thumbnails = self.pool.map(&batch, |(_, file)| thumbnail_of(file));
        for ((to, file), thumbnail) in batch.into_iter().zip(thumbnails) {
            match thumbnail {
                Ok(thumbnail) => {
                    self.failure = self.failure.take().or(self.stage(to, &file, &thumbnail).err())
                }
                Err(flaw) => self.leave_out(&to.name, &flaw),
            }
        }
    }

    fn note_class(&mut self, file: FileHash, to: &Destination) {
        let first = self.classes.entry(file).or_insert_with(|| to.class.clone());
        if *first != to.class && self.in_two_classes.insert(file) && self.in_two_classes.len() == 1
        {
            self.first_conflict = format!(
                "{} came for {} and for {}; check where it belongs",
                shown(&to.name),
                shown(first),
                shown(&to.class)
            );
        }
    }

    /// Writes a photo under a free name, unless the project has it under this one.
    fn stage(
        &mut self,
        mut to: Destination,
        file: &[u8],
        thumbnail: &[u8],
    ) -> Result<(), ProjectError> {
        let hash = blake3::hash(file);
        self.note_class(*hash.as_bytes(), &to);

        let (stem, ending) = to.name.rsplit_once('.').unwrap_or((&to.name, "jpg"));
        // Cameras reuse names, so a second candidate comes from the content.
        let candidates =
            [format!("{stem}.{ending}"), format!("{stem}-{}.{ending}", &hash.to_hex()[..12])];
        let is_here = candidates
            .iter()
            .filter_map(|name| self.names.get(&folded(name)))
            .any(|path| fs::read(path).is_ok_and(|content| content == file));
        let free = candidates.iter().find(|name| !self.names.contains_key(&folded(name)));
        let (Some(name), false) = (free, is_here) else {
            self.duplicates += 1;
            return Ok(());
        };

        to.name = name.clone();
        // A number keeps the path short, however long the names are.
        let number = self.accepted.len().to_string();
        let path = self.folder.path().join(&number);
        File::create_new(&path)
            .and_then(|mut to| to.write_all(file).and_then(|()| ffp2p_files::sync::file(&to)))
            .and_then(|()| fs::write(self.folder.path().join(".small").join(number), thumbnail))
            .map_err(failed(&path))?;
        self.names.insert(folded(name), path);
        self.accepted.push(to);
        Ok(())
    }

    /// Moves the photos into the project.
    fn commit(mut self, mut remarks: Vec<String>, by_folders: bool) -> Result<Added, ProjectError> {
        self.flush();
        if let Some(error) = self.failure {
            return Err(error);
        }

        if self.unusable > 0 {
            remarks.push(format!(
                "{} left out: {}",
                counted(self.unusable, "image"),
                self.first_flaw
            ));
        }
        if self.duplicates > 0 {
            remarks.push(format!("{} here already", counted(self.duplicates, "photo")));
        }
        if !self.in_two_classes.is_empty() {
            let photos = counted(self.in_two_classes.len(), "photo");
            remarks.push(format!("{photos} in two classes: {}", self.first_conflict));
        }
        if self.accepted.is_empty() && self.duplicates == 0 {
            remarks.insert(0, "no photo was added".to_owned());
            return refused(remarks.join("; "));
        }

        let project = self.project;
        let before = project.marks();
        let mut moved = Vec::new();
        let entered = project
            .make_classes(self.accepted.iter().map(|photo| &photo.class), by_folders)
            .and_then(|folders| {
                project.move_in(self.folder.path(), &self.accepted, &folders, &mut moved)
            });
        entered.inspect_err(|_| project.take_back(&moved, &before))?;
        Ok(Added { photos: self.accepted.len(), remarks })
    }
}
