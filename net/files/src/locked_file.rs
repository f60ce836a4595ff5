//! Exclusive file locks between processes.
//!
//! Rule: a lock ends when it is dropped. Closing the file is not enough: a child process that another thread is
//! starting has a copy of every descriptor until it runs its program, and would keep the lock for that long.

use std::{
    fs::{File, TryLockError},
    io,
    ops::{Deref, DerefMut},
};

/// A file that is locked until this is dropped or the process exits.
#[derive(Debug)]
pub struct LockedFile(File);

#[expect(clippy::disallowed_methods, reason = "all other code locks files through this type")]
impl LockedFile {
    /// Locks `file`, and waits for as long as somebody else holds it.
    ///
    /// # Errors
    /// If the file system has no locks.
    pub fn lock(file: File) -> io::Result<Self> {
        file.lock().map(|()| Self(file))
    }

    /// Locks `file` without waiting.
    ///
    /// # Errors
    /// If somebody else holds it, or the file system has no locks.
    pub fn try_lock(file: File) -> Result<Self, TryLockError> {
        file.try_lock().map(|()| Self(file))
    }
}

impl Deref for LockedFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

impl DerefMut for LockedFile {
    fn deref_mut(&mut self) -> &mut File {
        &mut self.0
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        // If this fails, the lock still ends when the last descriptor is closed.
        let _ = self.0.unlock();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_exclusive_until_it_is_dropped() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lock = LockedFile::lock(file.reopen().unwrap()).unwrap();
        // A refused attempt must not release the holder's lock.
        for _ in 0..2 {
            let refused = LockedFile::try_lock(file.reopen().unwrap());
            assert!(matches!(refused, Err(TryLockError::WouldBlock)));
        }
        drop(lock);
        LockedFile::try_lock(file.reopen().unwrap()).unwrap();
    }

    #[cfg(unix)]
    #[test]
    fn a_child_with_the_descriptor_does_not_keep_the_lock() {
        use std::process::{Command, Stdio};
        let file = tempfile::NamedTempFile::new().unwrap();
        let lock = LockedFile::try_lock(file.reopen().unwrap()).unwrap();
        let inherited = lock.try_clone().unwrap();
        let mut child =
            Command::new("cat").stdin(Stdio::piped()).stdout(inherited).spawn().unwrap();
        drop(lock);
        let again = LockedFile::try_lock(file.reopen().unwrap());
        // This closes the child's input, which ends it.
        assert!(child.wait().unwrap().success());
        again.unwrap();
    }
}
