//! Flushes files and folders to the disk, where the file system can.
//!
//! Rule: a file system that cannot sync, as many shares, is no reason to fail. Every other error is one.

use std::{fs::File, io, path::Path};

/// Flushes a file's content and metadata.
///
/// # Errors
/// The system's error, unless it says that syncing is not supported.
pub fn file(file: &File) -> io::Result<()> {
    with_fallback(file.sync_all(), || plain_sync(file))
}

/// As [`file()`], without metadata that reading does not need.
///
/// # Errors
/// The system's error, unless it says that syncing is not supported.
pub fn data(file: &File) -> io::Result<()> {
    with_fallback(file.sync_data(), || plain_sync(file))
}

/// Flushes a folder's entries. Only Unix needs and allows that.
pub(crate) fn folder(folder: &Path) -> io::Result<()> {
    if !cfg!(unix) {
        return Ok(());
    }
    match File::open(folder) {
        // A folder for handing in work can be written, but not read.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        opened => file(&opened?),
    }
}

fn with_fallback(first: io::Result<()>, second: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    first
        .or_else(|error| if is_unsupported(&error) { second() } else { Err(error) })
        .or_else(|error| if is_unsupported(&error) { Ok(()) } else { Err(error) })
}

/// On macOS the standard library uses `F_FULLFSYNC`, which SMB shares refuse although they support `fsync`.
#[cfg(unix)]
fn plain_sync(file: &File) -> io::Result<()> {
    Ok(rustix::io::retry_on_intr(|| rustix::fs::fsync(file))?)
}

#[cfg(not(unix))]
fn plain_sync(_: &File) -> io::Result<()> {
    Ok(())
}

#[cfg(unix)]
fn is_unsupported(error: &io::Error) -> bool {
    use rustix::io::Errno;
    let codes = [Errno::NOTSUP, Errno::OPNOTSUPP, Errno::INVAL, Errno::NOSYS, Errno::NOTTY];
    Errno::from_io_error(error).is_some_and(|code| codes.contains(&code))
}

#[cfg(not(unix))]
fn is_unsupported(error: &io::Error) -> bool {
    // ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED, ERROR_INVALID_PARAMETER and ERROR_CALL_NOT_IMPLEMENTED.
    matches!(error.raw_os_error(), Some(1 | 50 | 87 | 120))
}

#[cfg(all(test, unix))]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn only_a_lack_of_support_is_tolerated() {
        let fails = |code: Errno| Err(code.into());
        for lack in [Errno::NOTSUP, Errno::INVAL, Errno::NOSYS, Errno::NOTTY] {
            with_fallback(fails(lack), || fails(lack)).unwrap();
            for real in [Errno::IO, Errno::NOSPC, Errno::DQUOT, Errno::ROFS] {
                assert!(with_fallback(fails(real), || Ok(())).is_err());
                assert!(with_fallback(fails(lack), || fails(real)).is_err());
            }
        }
    }

    /// The kernel answers EINVAL for both.
    #[cfg(target_os = "linux")]
    #[test]
    fn a_file_and_a_folder_that_cannot_be_synced_pass() {
        let null = File::open("/dev/null").unwrap();
        assert!(null.sync_all().is_err());
        file(&null).and(data(&null)).and(folder(Path::new("/proc"))).unwrap();
    }
}
