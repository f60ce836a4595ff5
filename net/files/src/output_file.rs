//! Output files that the user names.
//!
//! Rule: writes are atomic, follow links and keep a file's permissions. Checking a path changes nothing.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Read as _, Seek as _, Write as _},
    path::{Path, PathBuf},
};

use crate::{
    atomic_file::{self, folder_of},
    sync,
};

/// Earlier versions of one file that are kept, at most.
const MAX_BACKUPS: usize = 10_000;

/// Entries of a folder that are searched for links to a file, at most.
const MAX_SEARCHED: usize = 4_000_000;

/// Bytes of two files that are compared at once.
const PIECE: usize = 1 << 16;

/// Whether two paths lead to one file, by any spelling or link.
pub fn is_same(one: &Path, other: &Path) -> bool {
    identity(one).is_some_and(|one| identity(other) == Some(one))
        || real_path(one).is_some_and(|one| real_path(other) == Some(one))
}

/// The device and the number of an existing file, which all its names share.
#[cfg(unix)]
fn identity(path: &Path) -> Option<(u64, u64)> {
    use std::os::unix::fs::MetadataExt as _;
    fs::metadata(path).ok().map(|file| (file.dev(), file.ino()))
}

/// The standard library has no such number here. A write leaves the other hard links of a file as they are.
#[cfg(not(unix))]
fn identity(_: &Path) -> Option<(u64, u64)> {
    None
}

/// Whether an existing file lies below `folder`, or a link there leads to it.
pub fn is_within(file: &Path, folder: &Path) -> bool {
    let (Ok(file), Ok(folder)) = (fs::canonicalize(file), fs::canonicalize(folder)) else {
        return false;
    };
    let id = identity(&file);
    let mut followed = BTreeSet::from([folder.clone()]);
    let mut open = vec![folder];
    let mut searched = 0;
    while let Some(folder) = open.pop() {
        if file.starts_with(&folder) {
            return true;
        }

        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            searched += 1;
            if searched > MAX_SEARCHED {
                // It cannot be ruled out.
                return true;
            }
            let (path, Ok(kind)) = (entry.path(), entry.file_type()) else { continue };
            if kind.is_dir() {
                open.push(path);
            } else if id.is_some() && identity(&path) == id {
                return true;
            } else if kind.is_symlink()
                && let Ok(target) = fs::canonicalize(path)
                && followed.insert(target.clone())
            {
                open.push(target);
            }
        }
    }
    false
}

/// The canonical path of a file that need not exist yet.
fn real_path(path: &Path) -> Option<PathBuf> {
    let folder = fs::canonicalize(folder_of(path)).ok()?;
    fs::canonicalize(path).ok().or_else(|| Some(folder.join(path.file_name()?)))
}

/// Replaces the content of `path`; a link keeps pointing where it does.
///
/// # Errors
/// The system's error; the old content is still there then.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    replace_with(path, |file| file.write_all(bytes))
}

/// As [`replace`], with the content that `fill` writes.
pub fn replace_with(path: &Path, fill: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    replace_keeping(path, fill, || false).map(drop)
}

/// As [`replace_with`]. If that changes the file, and its old content `is_worth_keeping`, that stays under a
/// [backup name](backup_name), which is returned. No content is kept twice.
pub fn replace_keeping(
    path: &Path,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
    is_worth_keeping: impl FnOnce() -> bool,
) -> io::Result<Option<PathBuf>> {
    let path = behind_links(path)?;
    let mut backup = None;
    let write = |file: &mut File| {
        fill(file)?;
        // The file may have come or changed while `fill` was at work.
        let has_content = fs::metadata(&path).is_ok_and(|old| old.len() > 0);
        if has_content && !is_copy(file, &path) && is_worth_keeping() {
            // A full disk may show only here, and a failed write is to leave no backup.
            sync::file(file)?;
            backup = set_aside(&path, file)?;
        }
        Ok(())
    };

    match fs::metadata(&path) {
        Ok(old) if old.is_file() => atomic_file::replace_like(&path, &old, write)?,
        Ok(_) => return Err(no_file()),
        Err(_) => atomic_file::replace_with(&path, write)?,
    }
    Ok(backup)
}

/// Gives the file at `path` a backup name, before the `new` one takes its place.
fn set_aside(path: &Path, new: &File) -> io::Result<Option<PathBuf>> {
    if let Ok(old) = File::open(path)
        && backup_names(path).take_while(|name| name.exists()).any(|name| is_copy(&old, &name))
    {
        return Ok(None);
    }

    let backup = backup_name(path)?;
    // A second name takes no room, and the file never goes missing. Not all file systems have links.
    match fs::hard_link(path, &backup) {
        Ok(()) => {}
        // Several nodes may write one file at once.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return set_aside(path, new),
        Err(_) => atomic_file::rename(path, &backup)?,
    }
    // Another of those nodes has replaced the file meanwhile.
    if is_copy(new, &backup) {
        return fs::remove_file(backup).map(|()| None);
    }
    Ok(Some(backup))
}

/// Whether the file at `path` has the bytes of `file`.
fn is_copy(mut file: &File, path: &Path) -> bool {
    let mut compare = || {
        // Opening a pipe would block.
        let found = fs::metadata(path)?;
        if !found.is_file() || found.len() != file.metadata()?.len() {
            return io::Result::Ok(false);
        }

        let mut other = File::open(path)?;
        let (mut ours, mut theirs) = (vec![0; PIECE], vec![0; PIECE]);
        file.rewind()?;
        loop {
            let count = file.read(&mut ours)?;
            other.read_exact(&mut theirs[..count])?;
            if count == 0 || ours[..count] != theirs[..count] {
                return Ok(count == 0);
            }
        }
    };
    compare().unwrap_or(false)
}

/// Creates a file that is written bit by bit, such as a log. It may be a pipe or a device. Earlier content stays under
/// a [backup name](backup_name).
///
/// # Errors
/// The system's error.
pub fn begin(path: &Path) -> io::Result<File> {
    if !fs::metadata(path).is_ok_and(|old| old.is_file() && old.len() > 0) {
        return File::create(path);
    }

    // Opening the path again could empty the backup, to which a link such as /dev/stdout still leads.
    let mut opened = Err(no_file());
    let open = |file: &mut File| {
        opened = file.try_clone();
        Ok(())
    };
    replace_keeping(path, open, || true)?;
    opened
}

fn no_file() -> io::Error {
    io::Error::other("it exists and is no file")
}

/// Tests whether [`replace`] could put a file of `size` bytes at `path` now; nothing is changed.
///
/// # Errors
/// The reason why not: the system's error, now or later.
pub fn check(path: &Path, size: u64) -> io::Result<()> {
    let path = behind_links(path)?;
    match fs::metadata(&path) {
        Ok(found) if !found.is_file() => return Err(no_file()),
        Ok(found) if found.permissions().readonly() => {
            return Err(io::Error::other("it exists and is write-protected"));
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(_) | Err(_) => {}
    }
    atomic_file::check_room(&path, size)
}

/// A free name for the old content of a file: `FILE.old`, then `FILE.old2` and so on.
///
/// # Errors
/// If all are taken.
pub fn backup_name(path: &Path) -> io::Result<PathBuf> {
    let free = backup_names(path).find(|name| fs::symlink_metadata(name).is_err());
    free.ok_or_else(|| io::Error::other("there are too many old copies of it; delete some"))
}

fn backup_names(path: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=MAX_BACKUPS).map(|number| {
        path.with_added_extension(if number == 1 {
            "old".to_owned()
        } else {
            format!("old{number}")
        })
    })
}

/// The file that a link leads to, or the path itself.
fn behind_links(path: &Path) -> io::Result<PathBuf> {
    if path.file_name().is_none() || path.as_os_str().as_encoded_bytes().ends_with(b"/") {
        return Err(io::Error::other("it names no file"));
    }

    let is_link = match fs::symlink_metadata(path) {
        Ok(found) => found.is_symlink(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => false,
        Err(error) => return Err(error),
    };
    if !is_link {
        return Ok(path.to_owned());
    }

    fs::canonicalize(path).map_err(|error| {
        if error.kind() == io::ErrorKind::NotFound {
            io::Error::other("it is a link to a file that does not exist")
        } else {
            error
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_file_has_many_names() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        assert!(is_same(&at("new"), &at("./new")) && !is_same(&at("new"), &at("old")));
        fs::write(at("old"), b"old").unwrap();
        assert!(is_same(&at("old"), &at(".").join("old")) && !is_same(&at("new"), &at("old")));
    }

    #[test]
    fn old_content_is_kept_once_and_only_by_a_write_that_succeeds() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let write = |text: &str| {
            replace_keeping(&at("a.csv"), |file| file.write_all(text.as_bytes()), || true).unwrap()
        };
        let backups = ["", "one", "one", "two", "one", "two", "six", "ten"].map(write);
        let [first, second, third] = ["a.csv.old", "a.csv.old2", "a.csv.old3"].map(at).map(Some);
        assert_eq!(backups, [None, None, None, first, second, None, None, third]);

        assert!(replace_keeping(&at("a.csv"), |_| Err(no_file()), || true).is_err());
        let names = ["a.csv", "a.csv.old", "a.csv.old2", "a.csv.old3"];
        let contents = names.map(|name| fs::read_to_string(at(name)).unwrap());
        assert_eq!(contents, ["ten", "one", "two", "six"]);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), names.len());
    }

    #[test]
    fn two_writers_of_one_content_keep_only_what_was_there_before() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("model");
        fs::write(&path, "old").unwrap();
        let fill = |file: &mut File| file.write_all(b"new");
        let overtaken = || replace_keeping(&path, fill, || true).unwrap().is_some();
        assert_eq!(replace_keeping(&path, fill, overtaken).unwrap(), None);
        assert_eq!(fs::read(folder.path().join("model.old")).unwrap(), b"old");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }

    #[cfg(unix)]
    #[test]
    fn a_file_keeps_its_mode() {
        use std::os::unix::fs::PermissionsExt as _;
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        let mode = || fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        for wanted in [0o600, 0o640, 0o666, 0o755] {
            fs::write(&path, b"old").unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(wanted)).unwrap();
            replace(&path, b"new").unwrap();
            assert_eq!(mode(), wanted);
            begin(&path).unwrap();
            assert_eq!((mode(), fs::read(&path).unwrap().len()), (wanted, 0));
        }
        assert_eq!(fs::read(folder.path().join("file.old")).unwrap(), b"new");
    }

    #[cfg(unix)]
    #[test]
    fn a_folder_holds_what_its_links_lead_to() {
        use std::os::unix::fs::symlink;
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        for name in ["data/deep", "more"] {
            fs::create_dir_all(at(name)).unwrap();
        }
        let files = ["data/deep/own", "soft", "hard", "more/far", "apart"];
        for name in files {
            fs::write(at(name), b"same").unwrap();
        }
        symlink(at("soft"), at("data/deep/a")).unwrap();
        fs::hard_link(at("hard"), at("data/deep/b")).unwrap();
        symlink(at("more"), at("data/c")).unwrap();
        symlink(at("data"), at("data/deep/circle")).unwrap();

        let found = files.map(|name| is_within(&at(name), &at("data")));
        assert_eq!(found, [true, true, true, true, false]);
        assert!(is_same(&at("hard"), &at("data/deep/b")) && !is_same(&at("hard"), &at("soft")));
    }

    #[test]
    fn a_file_that_cannot_be_written_is_found_out_without_a_trace() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        check(&at("new"), 3_000_000).unwrap();
        fs::write(at("old"), b"old").unwrap();
        check(&at("old"), 10).unwrap();
        assert_eq!(fs::read(at("old")).unwrap(), b"old");
        let longest = "x".repeat(255);
        check(&at(&longest), 10).unwrap();
        replace(&at(&longest), b"bytes").unwrap();
        let mut fixed = fs::metadata(at("old")).unwrap().permissions();
        fixed.set_readonly(true);
        fs::set_permissions(at("old"), fixed).unwrap();
        for wrong in ["old", "none/new", "old/new", "new/", "..", &"x".repeat(256)] {
            assert!(check(&at(wrong), 10).is_err(), "{wrong}");
        }
        assert!(check(Path::new(""), 10).is_err());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }

    #[cfg(unix)]
    #[test]
    fn a_link_to_nothing_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let link = folder.path().join("link");
        std::os::unix::fs::symlink(folder.path().join("file"), &link).unwrap();
        for failed in [check(&link, 10), replace(&link, b"bytes")] {
            assert!(failed.unwrap_err().to_string().contains("does not exist"));
        }
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[cfg(unix)]
    #[test]
    fn a_link_stays_a_link() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        let link = folder.path().join("link");
        fs::write(&file, b"old").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        replace(&link, b"new").unwrap();
        assert!(link.is_symlink());
        assert_eq!(fs::read(&file).unwrap(), b"new");
    }
}
