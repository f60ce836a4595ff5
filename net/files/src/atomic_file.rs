//! Atomic writes: a file has its old content or all of the new.
//!
//! Rule: bytes go to a temporary name next to the target, reach the disk, and only then take the
//! target's place; the folder is synced, so that a power cut does not undo it. A failed write leaves
//! nothing behind: a full disk gets its room back.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use tempfile::NamedTempFile;

use crate::sync;

/// Bytes written at once by [`check_room`].
const PIECE: usize = 1 << 20;

/// Attempts at replacing a file that another program has open, and the pause between them.
const RENAME_TRIES: usize = 40;
const RENAME_PAUSE: Duration = Duration::from_millis(50);

/// Prefix and suffix of temporary files.
const PART: (&str, &str) = (".ffp2p-", ".part");

/// Whether this is the name of an unfinished or abandoned write.
pub fn is_part(name: &str) -> bool {
    name.starts_with(PART.0) && name.ends_with(PART.1)
}

/// Permissions of any new file, as far as the user's mask allows.
const ANY: u32 = 0o666;

/// Permissions of a file for its user alone.
const PRIVATE: u32 = 0o600;

/// Replaces the content of `path`. A link is replaced by the file.
///
/// # Errors
/// The system's error; the old content is still there then.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_with(path, |file| file.write_all(bytes))
}

/// As [`replace`], with the content that `fill` writes.
///
/// # Errors
/// The system's error, or that of `fill`; the old content is still there then.
pub fn replace_with(path: &Path, fill: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    write(path, ANY, fill)
}

/// As [`replace_with`]. The new file admits those whom the `old` one did, and at no moment anybody else.
pub(crate) fn replace_like(
    path: &Path,
    old: &fs::Metadata,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    write(path, PRIVATE, |file| {
        copy_access(old, file);
        fill(file)
    })
}

/// Gives `file` the owner, the group and the mode of `old`, as far as this user and the file system allow.
#[cfg(unix)]
fn copy_access(old: &fs::Metadata, file: &File) {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
    const OF_GROUP: u32 = 0o070;
    const OF_OTHERS: u32 = 0o007;

    let mut mode = old.mode() & 0o777;
    // Only root can give a file away.
    let owned = fchown(file, Some(old.uid()), Some(old.gid()));
    if owned.or_else(|_| fchown(file, None, Some(old.gid()))).is_err() {
        // The file has another group now, whose members were among the others.
        mode = mode & !OF_GROUP | (mode & OF_OTHERS) << 3;
    }
    // Some file systems have no modes.
    drop(file.set_permissions(fs::Permissions::from_mode(mode)));
}

/// Here a new file takes its permissions from its folder.
#[cfg(not(unix))]
fn copy_access(_: &fs::Metadata, _: &File) {}

/// Replaces the content of `path` with a file that only this user can read.
///
/// # Errors
/// The system's error; the old content is still there then.
pub fn replace_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write(path, PRIVATE, |file| file.write_all(bytes))
}

/// Creates a file that only this user can read, unless it exists.
///
/// # Errors
/// The system's error, with the kind `AlreadyExists` if another process was faster.
pub fn create_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = temporary(folder_of(path), PRIVATE)?;
    file.as_file_mut().write_all(bytes)?;
    sync::file(file.as_file())?;
    file.persist_noclobber(path).map(drop).map_err(|error| error.error)
}

fn write(path: &Path, mode: u32, fill: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let folder = folder_of(path);
    let mut file = temporary(folder, mode)?;
    // `NamedTempFile::write_all` would name the temporary file in an error.
    fill(file.as_file_mut())?;
    sync::file(file.as_file())?;

    let mut part = file.into_temp_path();
    // On Windows, `persist` fails from 260 characters on; the standard library has no such limit.
    rename(&part, path)?;
    part.disable_cleanup(true);
    sync::folder(folder)
}

/// As [`fs::rename`], and tries again for a moment while another program has either file open.
///
/// # Errors
/// The system's error.
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    retry(is_busy, RENAME_PAUSE, || fs::rename(&from, &to))
}

/// Windows refuses to rename while a virus scanner or a reader has either file open.
fn is_busy(error: &io::Error) -> bool {
    // ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION and ERROR_LOCK_VIOLATION.
    cfg!(windows) && matches!(error.raw_os_error(), Some(5 | 32 | 33))
}

fn retry(
    is_busy: impl Fn(&io::Error) -> bool,
    pause: Duration,
    mut attempt: impl FnMut() -> io::Result<()>,
) -> io::Result<()> {
    for _ in 1..RENAME_TRIES {
        match attempt() {
            Err(error) if is_busy(&error) => std::thread::sleep(pause),
            done => return done,
        }
    }
    attempt()
}

/// Checks whether [`replace`] could put a file of `size` bytes at `path` now, by writing that many bytes
/// next to it and removing them again.
///
/// # Errors
/// The system's error.
pub fn check_room(path: &Path, size: u64) -> io::Result<()> {
    let mut file = temporary(folder_of(path), ANY)?;
    let zeros = vec![0; PIECE];
    let mut left = size;
    while left > 0 {
        let now = left.min(PIECE as u64);
        file.as_file_mut().write_all(&zeros[..now as usize])?;
        left -= now;
    }
    sync::data(file.as_file())
}

/// The folder that a file is in, also where its path names none.
pub fn folder_of(path: &Path) -> &Path {
    let folder = path.parent().filter(|folder| !folder.is_empty());
    folder.unwrap_or(Path::new("."))
}

/// A new file in `folder` that is removed with its handle. Its name is short, however long the
/// target's, and no other process has it.
#[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix has modes"))]
fn temporary(folder: &Path, mode: u32) -> io::Result<NamedTempFile> {
    let mut options = File::options();
    options.read(true).write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    // Unlike `tempfile_in`, this does not mark the file as temporary on Windows, which a rename would keep.
    tempfile::Builder::new()
        .prefix(PART.0)
        .suffix(PART.1)
        .make_in(folder, |path| options.open(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_new_content_replaces_the_old_and_nothing_else_is_left() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        for text in ["old", "new"] {
            replace(&path, text.as_bytes()).unwrap();
        }
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_failed_write_leaves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("taken");
        fs::create_dir(&path).unwrap();
        assert!(replace(&path, b"bytes").is_err());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        let error = replace(&folder.path().join("none/file"), b"bytes").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
        assert!(!error.to_string().contains(PART.1), "{error}");
    }

    #[test]
    fn a_busy_file_is_tried_again_but_not_for_ever() {
        let tries = |is_busy: bool, failures: usize| {
            let mut count = 0;
            let attempt = || {
                count += 1;
                if count > failures { Ok(()) } else { Err(io::Error::other("in use")) }
            };
            (retry(|_| is_busy, Duration::ZERO, attempt).is_ok(), count)
        };
        assert_eq!(tries(true, 3), (true, 4));
        assert_eq!(tries(true, usize::MAX), (false, RENAME_TRIES));
        assert_eq!(tries(false, 3), (false, 1));
    }

    #[test]
    fn a_path_may_be_longer_than_260_characters() {
        let temp = tempfile::tempdir().unwrap();
        let folder = temp.path().join("x".repeat(200)).join("y".repeat(200));
        fs::create_dir_all(&folder).unwrap();
        replace(&folder.join("file"), b"bytes").unwrap();
        assert_eq!(fs::read(folder.join("file")).unwrap(), b"bytes");
    }

    #[test]
    fn a_name_of_any_length_can_be_written() {
        let folder = tempfile::tempdir().unwrap();
        replace(&folder.path().join("x".repeat(255)), b"bytes").unwrap();
        assert!(replace(&folder.path().join("x".repeat(256)), b"bytes").is_err());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn room_is_looked_for_without_a_trace() {
        let folder = tempfile::tempdir().unwrap();
        check_room(&folder.path().join("file"), PIECE as u64 + 7).unwrap();
        assert!(check_room(&folder.path().join("none/file"), 0).is_err());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_file_that_is_not_whole_yet_is_known_by_its_name() {
        let folder = tempfile::tempdir().unwrap();
        let file = temporary(folder.path(), ANY).unwrap();
        let name = file.path().file_name().unwrap().to_str().unwrap();
        assert!(is_part(name) && !is_part("model.safetensors"), "{name}");
    }

    #[cfg(unix)]
    #[test]
    fn the_permissions_are_those_of_any_new_file() {
        use std::os::unix::fs::PermissionsExt as _;
        let folder = tempfile::tempdir().unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode();
        let ours = folder.path().join("ours");
        let other = folder.path().join("other");
        replace(&ours, b"bytes").unwrap();
        fs::write(&other, b"bytes").unwrap();
        assert_eq!(mode(&ours), mode(&other));
    }
}
