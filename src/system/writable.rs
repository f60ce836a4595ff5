//! Whether a folder could be made and written to.
//!
//! Rule: asking leaves nothing behind.

use std::{
    io::{self, ErrorKind},
    path::{Path, absolute},
};

use ffp2p_files::atomic_file::{check_room, folder_of};

/// Fails if `folder` could not be created, or could take no file.
pub(crate) fn check_folder(folder: &Path) -> io::Result<()> {
    let folder = absolute(folder)?;
    let mut missing = Vec::new();
    for above in folder.ancestors() {
        if !exists(above)? {
            missing.extend(above.file_name());
            continue;
        }
        if !above.is_dir() {
            return Err(io::Error::new(ErrorKind::NotADirectory, "it is not a folder"));
        }
        // A file system judges only the names within a folder that exists.
        for name in missing {
            exists(&above.join(name))?;
        }
        return check_room(&above.join("file"), 0);
    }
    Err(ErrorKind::NotFound.into())
}

/// A link to nothing exists too.
fn exists(path: &Path) -> io::Result<bool> {
    match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        found => found.map(|_| true),
    }
}

/// Whether the folder of `file` is missing, but will be there once the `created` one is.
pub(crate) fn is_made_with(file: &Path, created: Option<&Path>) -> bool {
    let (Ok(own), Some(Ok(created))) = (absolute(folder_of(file)), created.map(absolute)) else {
        return false;
    };
    !own.exists() && created.starts_with(own)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_check_of_a_folder_agrees_with_its_creation() {
        let temp = tempfile::tempdir().unwrap();
        fs::write(temp.path().join("file"), "").unwrap();
        let long = format!("new/{}", "x".repeat(300));
        let folders = [".", "new/deep", "file", "file/below", &long].map(|at| temp.path().join(at));
        let checked = folders.each_ref().map(|folder| check_folder(folder).is_ok());
        assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 1);
        assert_eq!(checked, folders.map(|folder| fs::create_dir_all(folder).is_ok()));
    }

    #[test]
    fn a_new_folder_brings_only_those_above_it() {
        let files = ["new/a.csv", "./new/deep/a.csv", "new/other/a.csv", "a.csv"];
        let made = files.map(|file| is_made_with(file.as_ref(), Some("new/deep".as_ref())));
        assert_eq!(made, [true, true, false, false]);
    }
}
