//! Files on their way from the browser into a project. They go to a temporary folder, piece by piece.
//!
//! Rule: an upload states its size first and cannot exceed it. Its folder goes when it is dropped.

use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

use tempfile::TempDir;

use crate::{
    commands::shared::error::CommandError,
    project::{MAX_PHOTOS, file_name},
    text::{shown, thousands},
};

const MAX_BYTES: u64 = 64 << 30;
/// Folders above a file, at most.
const MAX_DEPTH: usize = 32;
/// Files with these endings are sources of their own, unless they lie in a folder.
const CONTAINERS: [&str; 6] = [".zip", ".tar", ".tar.gz", ".tgz", ".csv", ".tsv"];

#[derive(Debug)]
pub(super) struct Upload {
    folder: TempDir,
    files_left: AtomicU64,
    bytes_left: AtomicU64,
}

fn take(left: &AtomicU64, amount: u64) -> Result<(), CommandError> {
    let taken =
        left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(amount));
    taken.map(drop).map_err(|_| {
        CommandError::Usage("more arrived than was announced; add the files again".to_owned())
    })
}

fn unwritable(error: std::io::Error) -> CommandError {
    CommandError::Failed(format!(
        "the files cannot be stored: {error}; check that the disk has room"
    ))
}

impl Upload {
    pub(super) fn begin(parent: &Path, files: u64, bytes: u64) -> Result<Self, CommandError> {
        if files > MAX_PHOTOS as u64 || bytes > MAX_BYTES {
            let (most, size) = (thousands(MAX_PHOTOS as u64), MAX_BYTES >> 30);
            return Err(CommandError::Usage(format!(
                "a project takes at most {most} files and {size} GiB; add fewer, or train with --data folder:PATH"
            )));
        }
        let folder = tempfile::tempdir_in(parent).map_err(unwritable)?;
        Ok(Self { folder, files_left: files.into(), bytes_left: bytes.into() })
    }

    /// Creates the file for a relative path with `/` between its parts.
    pub(super) fn create(&self, path: &str) -> Result<File, CommandError> {
        let parts: Vec<String> = path.split('/').map(file_name).collect();
        // `file_name` leaves nothing of `.` and `..`.
        if parts.len() > MAX_DEPTH || parts.iter().any(String::is_empty) {
            return Err(CommandError::Usage(format!(
                "{:.100} is no path inside a folder; rename it",
                shown(path)
            )));
        }
        take(&self.files_left, 1)?;
        let is_container =
            parts.len() == 1 && CONTAINERS.iter().any(|it| path.to_lowercase().ends_with(it));
        let mut file = self.folder.path().join(if is_container { "single" } else { "files" });
        file.extend(parts);
        file.parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| File::create(file))
            .map_err(unwritable)
    }

    pub(super) fn append(&self, file: &mut File, piece: &[u8]) -> Result<(), CommandError> {
        take(&self.bytes_left, piece.len() as u64)?;
        file.write_all(piece).map_err(unwritable)
    }

    /// Each archive or table, and the folder of all other files.
    pub(super) fn sources(&self) -> Vec<PathBuf> {
        let single =
            fs::read_dir(self.folder.path().join("single")).into_iter().flatten().flatten();
        let files = Some(self.folder.path().join("files")).filter(|it| it.exists());
        single.map(|it| it.path()).chain(files).collect()
    }

    /// A message without the temporary folder, which means nothing to the user.
    pub(super) fn without_folder(&self, message: &str) -> String {
        let [single, files] =
            ["single/", "files"].map(|it| self.folder.path().join(it).display().to_string());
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
        let sources = upload.sources();
        assert!(sources[0].ends_with("Set.ZIP") && sources[1].join("cat/.._a.png").exists());
        drop(upload);
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 0);
    }
}
