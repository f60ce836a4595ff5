//! Repeats a job's reading if photos are deleted, moved or edited meanwhile. Their features stay cached.
//!
//! Rule: the set is read anew, not patched, so the same command later finds the same run.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    path::Path,
    time::SystemTime,
};

use super::{fallback::MayBeCancelled, work::Work};
use crate::{
    backbone::FeaturesError,
    data::{Source, counted, image_paths, listed_names},
    system::pool::Pool,
    train::config::SpecArgsError,
};

/// The readings of one job, if each loses a photo that it needs.
const MAX_READINGS: usize = 8;

/// The files that a thread looks up at a time. The threads mostly wait for the disk.
const BATCH: usize = 4096;
const MAX_THREADS: usize = 4;

/// An error that may mean that a photo was not found again.
pub(crate) trait ReadError: MayBeCancelled {
    fn is_lost_photo(&self) -> bool;
}

impl ReadError for FeaturesError {
    fn is_lost_photo(&self) -> bool {
        matches!(self, Self::Changed(_))
    }
}

impl ReadError for SpecArgsError {
    fn is_lost_photo(&self) -> bool {
        matches!(self, Self::Features(error) if error.is_lost_photo())
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileState {
    len: u64,
    modified: Option<SystemTime>,
}

/// The photos of a folder at one moment. It is empty for an archive. Paths compare faster as strings.
struct Listing(BTreeMap<OsString, FileState>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Vanished,
    Moved,
    Edited,
}

impl Listing {
    fn of(folder: &Path) -> Self {
        let paths = image_paths(folder).unwrap_or_default();
        let batches = Vec::from_iter(paths.chunks(BATCH));
        let pool = Pool::new(batches.len().clamp(1, MAX_THREADS));
        let states = pool.map(&batches, |batch| {
            Vec::from_iter(batch.iter().filter_map(|path| {
                let file = folder.join(path).metadata().ok()?;
                let state = FileState { len: file.len(), modified: file.modified().ok() };
                Some((path.as_os_str().to_owned(), state))
            }))
        });
        drop(paths);
        Self(states.into_iter().flatten().collect())
    }

    /// New photos are no change: they wait for the next job.
    fn changes(&self, later: &Self) -> BTreeMap<Change, Vec<String>> {
        let arrived = later.0.iter().filter(|(path, _)| !self.0.contains_key(*path));
        let arrived: BTreeSet<_> =
            arrived.map(|(path, state)| (Path::new(path).file_name(), state)).collect();
        let mut changes = BTreeMap::<_, Vec<_>>::new();
        for (path, state) in &self.0 {
            let change = match later.0.get(path) {
                Some(now) if now == state => continue,
                Some(_) => Change::Edited,
                None if arrived.contains(&(Path::new(path).file_name(), state)) => Change::Moved,
                None => Change::Vanished,
            };
            changes.entry(change).or_default().push(path.display().to_string());
        }
        changes
    }
}

impl Change {
    fn verb(self) -> &'static str {
        match self {
            Self::Vanished => "vanished",
            Self::Moved => "moved",
            Self::Edited => "changed",
        }
    }
}

/// The result of `read` for the photos as they are at its end. Notes name those that have changed.
pub(crate) fn following_changes<'a, T, E: ReadError>(
    work: &mut dyn Work<'a>,
    source: &Source,
    read: impl FnMut(&mut dyn Work<'a>) -> Result<T, E>,
) -> Result<T, E> {
    repeat_reading(work, source, true, read)
}

/// [`following_changes`] for the files of an existing run, where a complete reading is kept whatever has changed since.
pub(crate) fn surviving_changes<'a, T, E: ReadError>(
    work: &mut dyn Work<'a>,
    source: &Source,
    read: impl FnMut(&mut dyn Work<'a>) -> Result<T, E>,
) -> Result<T, E> {
    repeat_reading(work, source, false, read)
}

fn repeat_reading<'a, T, E: ReadError>(
    work: &mut dyn Work<'a>,
    source: &Source,
    mut may_discard: bool,
    mut read: impl FnMut(&mut dyn Work<'a>) -> Result<T, E>,
) -> Result<T, E> {
    let Source::Folder { path } = source else { return read(work) };
    let mut before = Listing::of(path);
    let mut readings = 0;
    loop {
        let result = read(work);
        if result.as_ref().is_err_and(E::is_cancelled) {
            return result;
        }
        readings += 1;

        let after = Listing::of(path);
        let changes = before.changes(&after);
        let is_stale = match &result {
            // An unplugged disk is no reason to give up a complete set.
            Ok(_) => may_discard && !changes.is_empty() && !after.0.is_empty(),
            Err(error) => error.is_lost_photo() || !changes.is_empty(),
        };
        let repeats = is_stale && readings < MAX_READINGS;

        for (change, names) in changes {
            let outcome = match change {
                Change::Vanished if repeats => ", and will be left out",
                Change::Moved | Change::Edited if repeats => ", and will be read again",
                _ if result.is_ok() => ", but what was already read is used",
                Change::Vanished | Change::Moved | Change::Edited => "",
            };
            let count = counted(names.len(), "photo");
            let message = format!(
                "{count} {} during the job{outcome}: {}",
                change.verb(),
                listed_names(&names)
            );
            work.note(message);
        }

        if !repeats {
            return result;
        }
        // Somebody who keeps sorting photos must not hold the job up.
        may_discard &= result.is_err();
        before = after;
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{
        env::Env,
        train::prepare::{Compute, forecast::JobKind, session::Session},
    };

    /// The readings of a folder that loses a photo during each.
    fn readings(result: fn() -> Result<(), FeaturesError>) -> usize {
        let folder = tempfile::tempdir().unwrap();
        let photo = |number: usize| folder.path().join(format!("{number}.png"));
        for number in 0..2 * MAX_READINGS {
            fs::write(photo(number), "x").unwrap();
        }
        let mut count = 0;
        let mut sink = |_: &_| ();
        let mut work = Compute::in_session(
            Session::new(Env::process(), &mut sink),
            JobKind { has_network: false, run: None },
        );
        let outcome =
            following_changes(&mut work, &Source::Folder { path: folder.path().into() }, |_| {
                fs::remove_file(photo(count)).unwrap();
                count += 1;
                result()
            });
        assert_eq!(outcome.is_ok(), result().is_ok());
        count
    }

    #[test]
    fn a_folder_that_never_settles_is_not_read_for_ever() {
        assert_eq!(readings(|| Ok(())), 2);
        assert_eq!(
            readings(|| Err(FeaturesError::Changed(std::path::PathBuf::new()))),
            MAX_READINGS
        );
    }
}
