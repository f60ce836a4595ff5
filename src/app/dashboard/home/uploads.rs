//! Files on their way from the browser into a project, or into sorted folders. They go to a temporary folder, piece by piece.
//!
//! Rule: an upload states its size first and cannot exceed it. Its folder goes when it is dropped.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

use parking_lot::Mutex;
use tempfile::TempDir;

use ffp2p_files::atomic_file;

use super::PageError;
use crate::{
    model::{Model, Prediction, Sorter},
    project::{MAX_PHOTOS, is_table, write_zip},
    system::file_names::{class_folder, file_name, is_hidden},
    text::{shown, thousands},
};

const MAX_BYTES: u64 = 64 << 30;
/// Folders above a file, at most.
const MAX_DEPTH: usize = 32;
/// Files with these endings are sources of their own, unless they lie in a folder.
const CONTAINERS: [&str; 17] = [
    ".zip", ".tar", ".gz", ".tgz", ".csv", ".tsv", ".xlsx", ".xlsm", ".xls", ".xlsb", ".ods",
    ".jsonl", ".ndjson", ".json", ".arff", ".tab", ".parquet",
];
/// The folder for loose files whose name was taken.
const SAME: &str = "same";

#[derive(Debug)]
pub(super) struct Upload {
    folder: TempDir,
    files_left: AtomicU64,
    bytes_left: AtomicU64,
    /// `None` until the first photo is sorted.
    sorter: Mutex<Option<Sorter>>,
}

/// Takes `amount` from an announced size, and returns how much was left before.
fn take(left: &AtomicU64, amount: u64) -> Result<u64, PageError> {
    let taken =
        left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(amount));
    taken.map_err(|_| {
        PageError::Usage("more arrived than was announced; add the files again".to_owned())
    })
}

fn unwritable(error: io::Error) -> PageError {
    PageError::Failed(format!("the files cannot be stored: {error}; check that the disk has room"))
}

fn create_with_folders(file: &Path) -> io::Result<File> {
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder)?;
    }
    File::create_new(file)
}

impl Upload {
    pub(super) fn begin(parent: &Path, files: u64, bytes: u64) -> Result<Self, PageError> {
        if files > MAX_PHOTOS as u64 || bytes > MAX_BYTES {
            let most = thousands(MAX_PHOTOS as u64);
            let size = MAX_BYTES >> 30;
            return Err(PageError::Usage(format!(
                "a project takes at most {most} files and {size} GiB; add fewer, or train with --data folder:PATH"
            )));
        }
        let folder = tempfile::tempdir_in(parent).map_err(unwritable)?;
        Ok(Self {
            folder,
            files_left: files.into(),
            bytes_left: bytes.into(),
            sorter: Mutex::default(),
        })
    }

    /// Creates the file for a relative path with `/` between its parts. It never replaces an earlier one.
    pub(super) fn create(&self, path: &str) -> Result<File, PageError> {
        let mut parts: Vec<&str> = path.split('/').collect();
        let name = parts.pop().map(file_name).unwrap_or_default();
        // A folder may name a class, which keeps every character.
        let folders = parts
            .into_iter()
            .map(|part| if is_hidden(part) { file_name(part) } else { class_folder(part) });
        let parts: Vec<String> = folders.chain([name.clone()]).collect();
        // `file_name` leaves nothing of `.` and `..`.
        if parts.len() > MAX_DEPTH || parts.iter().any(String::is_empty) {
            return Err(PageError::Usage(format!(
                "{:.100} is no path inside a folder; rename it",
                shown(path)
            )));
        }

        let number = take(&self.files_left, 1)?.to_string();
        let is_container = parts.len() == 1
            && CONTAINERS.iter().any(|ending| path.to_lowercase().ends_with(ending));
        let mut file = self.folder.path().join(if is_container { "single" } else { "files" });
        // A photo keeps its name in a folder of its own, so that the project knows it when it comes again.
        let second = match &parts[..parts.len() - 1] {
            [] if is_container => file.join(format!("{number} {name}")),
            [] => self.folder.path().join(SAME).join(number).join(&name),
            folders => file.join(folders.join("/")).join(format!("({number})")).join(&name),
        };
        file.extend(&parts);

        match create_with_folders(&file) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                create_with_folders(&second)
            }
            created => created,
        }
        .map_err(unwritable)
    }

    pub(super) fn append(&self, file: &mut File, piece: &[u8]) -> Result<(), PageError> {
        take(&self.bytes_left, piece.len() as u64)?;
        file.write_all(piece).map_err(unwritable)
    }

    /// Puts a photo into the folder for its answer. Returns whether that is the one for unsure answers.
    pub(super) fn sort(
        &self,
        model: &Model,
        path: &str,
        file: &[u8],
        prediction: &Prediction,
    ) -> Result<bool, PageError> {
        take(&self.files_left, 1)?;
        take(&self.bytes_left, file.len() as u64)?;
        let mut slot = self.sorter.lock();
        let sorter = match &mut *slot {
            Some(sorter) => sorter,
            None => slot.insert(
                Sorter::open(model, &self.folder.path().join("sorted")).map_err(unwritable)?,
            ),
        };
        sorter.place(&self.source(path), file, prediction).map_err(unwritable)?;
        Ok(sorter.folder_for(prediction) == Sorter::UNSURE)
    }

    /// The path under which a photo is sorted. The browser's path means nothing on this machine, so it only gives the name.
    fn source(&self, path: &str) -> PathBuf {
        self.folder.path().join(file_name(path.rsplit('/').next().unwrap_or_default()))
    }

    /// Moves a sorted photo to the class that the user has chosen.
    pub(super) fn correct(&self, path: &str, file: &[u8], class: &str) -> Result<(), PageError> {
        if let Some(sorter) = self.sorter.lock().as_mut() {
            sorter.correct(&self.source(path), file, class).map_err(unwritable)?;
        }
        Ok(())
    }

    /// Writes the sorted photos as a zip of folders.
    pub(super) fn write_sorted(&self, path: &Path) -> Result<(), PageError> {
        let files = self.sorter.lock().as_ref().map(Sorter::files).unwrap_or_default();
        write_zip(path, files).map_err(unwritable)
    }

    /// Each archive or table, and the folders of all other files. Loose photos count only for a class.
    /// A table that comes with other files moves to them, because it may list their labels.
    pub(super) fn sources(&self, has_class: bool) -> Vec<PathBuf> {
        let files = self.folder.path().join("files");
        let has_files = files.exists();
        let mut sources = Vec::new();
        for entry in fs::read_dir(self.folder.path().join("single")).into_iter().flatten().flatten()
        {
            let path = entry.path();
            let has_moved = has_files
                && is_table(&path)
                && atomic_file::rename(&path, files.join(entry.file_name())).is_ok();
            if !has_moved {
                sources.push(path);
            }
        }

        if has_files {
            sources.push(files);
        }
        let same = self.folder.path().join(SAME);
        if has_class && same.exists() {
            sources.push(same);
        }
        sources
    }

    /// A message without the temporary folder, which means nothing to the user.
    pub(super) fn without_folder(&self, message: &str) -> String {
        let [single, files] =
            ["single/", "files"].map(|name| self.folder.path().join(name).display().to_string());
        message.replace(&single, "").replace(&files, "these files")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upload_stays_in_its_folder_and_within_its_size() {
        let parent = tempfile::tempdir().unwrap();
        assert!(Upload::begin(parent.path(), 100_000, 1).is_err());
        let upload = Upload::begin(parent.path(), 2, 5).unwrap();
        for path in ["../a.png", "/a.png", "a/./b.png", "a/.. /b.png", "", &"a/".repeat(40)] {
            assert!(upload.create(path).is_err(), "{path}");
        }
        let mut file = upload.create("cat/..\\a.png").unwrap();
        assert!(
            upload.append(&mut file, b"four").is_ok() && upload.append(&mut file, b"more").is_err()
        );
        assert!(upload.create("Set.ZIP").is_ok() && upload.create("third.png").is_err());
        let sources = upload.sources(true);
        assert!(sources[0].ends_with("Set.ZIP") && sources[1].join("cat/.._a.png").exists());
        drop(upload);
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_list_that_is_dropped_with_photos_gives_their_classes() {
        let parent = tempfile::tempdir().unwrap();
        let projects = crate::project::Projects::at(parent.path().join("projects")).unwrap();
        let upload = Upload::begin(parent.path(), 5, 10_000).unwrap();
        let put =
            |path: &str, bytes: &[u8]| upload.append(&mut upload.create(path).unwrap(), bytes);
        put("labels.csv", b"id,label\n0,cat\n1,dog\n2,cat\n3,dog\n").unwrap();
        for at in 0..4 {
            let png = crate::data::png_file([1, 8, 8], &[at; 64]).unwrap();
            put(&format!("train/{at}.png"), &png).unwrap();
        }
        let project = projects.create("pets").unwrap();
        assert_eq!(project.add(&upload.sources(false), None).unwrap().photos, 4);
        assert!(project.classes().into_iter().map(|class| class.name).eq(["cat", "dog"]));
    }

    #[test]
    fn files_of_one_name_all_arrive() {
        let parent = tempfile::tempdir().unwrap();
        let projects = crate::project::Projects::at(parent.path().join("projects")).unwrap();
        let loose = ["a.png"; 4];
        let sorted = ["Who?/a.png", "Who?/a.png", "b/a:.png", "b/a?.png"];
        for (paths, class, names) in
            [(loose, Some("x"), &["x"][..]), (sorted, None, &["Who?", "b"])]
        {
            let upload = Upload::begin(parent.path(), 4, 10_000).unwrap();
            for (shade, path) in (0..).zip(paths) {
                let png = crate::data::png_file([1, 8, 8], &[shade; 64]).unwrap();
                upload.append(&mut upload.create(path).unwrap(), &png).unwrap();
            }
            let project = projects.create(names[0]).unwrap();
            assert_eq!(project.add(&upload.sources(class.is_some()), class).unwrap().photos, 4);
            assert_eq!(
                project.classes().into_iter().map(|class| class.name).collect::<Vec<_>>(),
                names
            );
        }
    }
}
