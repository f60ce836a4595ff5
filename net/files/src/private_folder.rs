//! Folders and files for this user alone.
//!
//! Rule: only the user can read new files. A default folder must belong to the user and must not be a
//! link, which could redirect writes. A folder that the user names keeps its permissions and may be a
//! link.

use std::fs::{DirBuilder, File, OpenOptions, symlink_metadata};
use std::io::{Error, ErrorKind, Result};
use std::path::Path;

/// Makes `folder` and those above it; a new one is for this user only.
///
/// # Errors
/// The system's error.
pub fn create_private_folder(folder: &Path) -> Result<()> {
    let mut builder = DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(folder)
}

/// Makes a default folder, or makes an existing one private.
///
/// # Errors
/// The system's error; or the path is a link, no folder, or another user's.
pub fn claim_private_folder(folder: &Path) -> Result<()> {
    create_private_folder(folder)?;
    check_own_folder(folder)?;
    #[cfg(unix)]
    {
        let alone = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        std::fs::set_permissions(folder, alone)?;
    }
    Ok(())
}

/// Checks that this is a folder of this user's: another owner could replace its content.
///
/// # Errors
/// If it is not, or cannot be examined.
pub fn check_own_folder(folder: &Path) -> Result<()> {
    let found = symlink_metadata(folder)?;
    if found.is_symlink() {
        return Err(Error::new(ErrorKind::NotADirectory, "it is a link"));
    }
    if !found.is_dir() {
        return Err(Error::new(ErrorKind::NotADirectory, "it is not a folder"));
    }
    #[cfg(unix)]
    {
        let owner = std::os::unix::fs::MetadataExt::uid(&found);
        if owner != rustix::process::geteuid().as_raw() {
            let text = format!("it belongs to another user ({owner})");
            return Err(Error::new(ErrorKind::PermissionDenied, text));
        }
    }
    Ok(())
}

/// Opens a file to read and write, without truncating it. A new one is private.
///
/// # Errors
/// The system's error, also where a link is in the file's place.
pub fn open_private_file(path: &Path) -> Result<File> {
    open_private(path, OpenOptions::new().write(true))
}

/// As [`open_private_file`], in append mode, so that processes can write to it at the same time.
///
/// # Errors
/// If it cannot be opened.
pub fn append_to_private_file(path: &Path) -> Result<File> {
    open_private(path, OpenOptions::new().append(true))
}

fn open_private(path: &Path, options: &mut OpenOptions) -> Result<File> {
    options.read(true).create(true).truncate(false);
    #[cfg(unix)]
    {
        use std::os::unix::fs::OpenOptionsExt as _;
        options.mode(0o600).custom_flags(rustix::fs::OFlags::NOFOLLOW.bits() as i32);
    }
    options.open(path)
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::{PermissionsExt as _, chown, symlink};

    use super::*;

    fn mode(path: &Path) -> Option<u32> {
        Some(std::fs::metadata(path).ok()?.permissions().mode() & 0o777)
    }

    #[test]
    fn new_folders_are_for_their_user_alone() {
        let temp = tempfile::tempdir().unwrap();
        let deep = temp.path().join("one/two");
        create_private_folder(&deep).unwrap();
        create_private_folder(&deep).unwrap();
        for folder in [temp.path().join("one"), deep] {
            assert_eq!(mode(&folder), Some(0o700));
        }
    }

    #[test]
    fn a_folder_that_is_there_is_closed_where_the_program_chose_it() {
        let temp = tempfile::tempdir().unwrap();
        let open = temp.path().join("open");
        std::fs::create_dir(&open).unwrap();
        std::fs::set_permissions(&open, std::fs::Permissions::from_mode(0o755)).unwrap();
        create_private_folder(&open).unwrap();
        assert_eq!(mode(&open), Some(0o755));
        claim_private_folder(&open).unwrap();
        assert_eq!(mode(&open), Some(0o700));
        let link = temp.path().join("link");
        symlink(&open, &link).unwrap();
        assert_eq!(claim_private_folder(&link).unwrap_err().kind(), ErrorKind::NotADirectory);
    }

    /// Only root can make a folder somebody else's.
    #[test]
    fn a_folder_of_another_user_is_refused() {
        let temp = tempfile::tempdir().unwrap();
        let stranger = rustix::process::geteuid().as_raw() + 1;
        if chown(temp.path(), Some(stranger), None).is_ok() {
            let refused = claim_private_folder(temp.path()).unwrap_err();
            assert_eq!(refused.kind(), ErrorKind::PermissionDenied);
            assert!(refused.to_string().contains("another user"), "{refused}");
        }
    }

    #[test]
    fn files_are_for_their_user_alone_and_links_are_not_followed() {
        let temp = tempfile::tempdir().unwrap();
        let file = temp.path().join("file");
        let link = temp.path().join("link");
        open_private_file(&file).unwrap();
        assert_eq!(mode(&file), Some(0o600));
        std::fs::write(&file, b"content").unwrap();
        assert_eq!(open_private_file(&file).unwrap().metadata().unwrap().len(), 7);
        symlink(&file, &link).unwrap();
        assert!(open_private_file(&link).is_err());
    }
}
