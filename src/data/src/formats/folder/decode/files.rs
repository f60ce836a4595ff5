//! Works through image files on all cores. A file is read only if nothing that was kept of it will do.

use std::{
    fs::Metadata,
    path::{Path, PathBuf},
    thread,
    time::{Duration, UNIX_EPOCH},
};

use crate::{
    error::DataError,
    file_type,
    formats::{
        folder::embedded::Shards,
        tree::{Address, OnFile, directory::read_image, tar_file, zip_file},
    },
    limits::threads::{BATCH, ParallelPass, cores, decoding_threads, map_on},
    picture::ImageFlaw,
    store::journal::{Key, key_of},
};

/// So many files are seldom in the system's cache. Further threads keep the cores busy while some wait for the disk.
const MANY_FILES: usize = 20_000;
const THREADS_PER_CORE: usize = 3;

/// FAT stores times in steps of two seconds.
const COARSE_TIME: Duration = Duration::from_secs(2);

pub(super) type FileBytes = Result<Vec<u8>, ImageFlaw>;

/// What is made of each file, by its row.
pub(super) trait Work: Sync {
    type Output: Send + Sync;

    fn without_file(&self, row: usize) -> Option<Self::Output>;

    fn with_file(&self, row: usize, bytes: &FileBytes) -> Self::Output;
}

/// The image files of a folder or an archive, by row.
pub(in crate::formats::folder) struct Files {
    root: PathBuf,
    shards: Option<Shards>,
    addresses: Vec<Address>,
    /// Each changes with its file. They are taken before any file is read.
    states: Vec<Key>,
    threads: usize,
}

/// The size and the times of a file, which change with its content. `None` if they cannot be relied on.
pub fn file_state(path: &Path) -> Option<Vec<u8>> {
    let file = path.metadata().ok()?;
    let modified = file.modified().ok()?;
    let time = modified.duration_since(UNIX_EPOCH).unwrap_or_else(|before| before.duration());
    // It may yet change again without getting another time.
    let is_unsettled =
        time.subsec_nanos() == 0 && modified.elapsed().is_ok_and(|age| age <= COARSE_TIME);
    let numbers = [file.len().into(), time.as_nanos(), change_mark(path, &file)];
    (!is_unsettled).then(|| numbers.map(u128::to_le_bytes).concat())
}

/// Programs can restore a file's time of modification, but not this one.
#[cfg(unix)]
fn change_mark(_: &Path, file: &Metadata) -> u128 {
    use std::os::unix::fs::MetadataExt as _;
    (file.ctime() as u128) << u64::BITS | file.ctime_nsec() as u128
}

/// Files from a zip may share size and time. Their numbers on the volume tell when one takes another's name.
#[cfg(windows)]
fn change_mark(path: &Path, file: &Metadata) -> u128 {
    use std::os::windows::fs::{MetadataExt as _, OpenOptionsExt as _};
    // Its content is not needed, so no access is asked for.
    let opened = std::fs::File::options().access_mode(0).open(path);
    let number = opened.and_then(winapi_util::file::information).map_or(0, |it| it.file_index());
    u128::from(file.creation_time()) << u64::BITS | u128::from(number)
}

#[cfg(not(any(unix, windows)))]
fn change_mark(_: &Path, _: &Metadata) -> u128 {
    0
}

impl Files {
    pub(in crate::formats::folder) fn new(
        root: &Path,
        addresses: Vec<Address>,
        threads: usize,
    ) -> Self {
        let may_oversubscribe =
            addresses.len() >= MANY_FILES && root.is_dir() && threads >= cores();
        let threads = if may_oversubscribe { THREADS_PER_CORE * threads } else { threads };
        let threads = decoding_threads(threads);
        let unique = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos().to_le_bytes();
        let state = |path: &Path| file_state(path).unwrap_or_else(|| unique.to_vec());
        let shards = addresses.first().and_then(Address::position).and_then(|_| Shards::find(root));
        let of_archive = shards.as_ref().map_or_else(
            || state(root),
            |shards| {
                // Without this byte, the cache may have the photos of another column of these files.
                let column = [1];
                key_of(&[&Vec::from_iter(shards.paths().flat_map(state).chain(column))])
                    .to_le_bytes()
                    .to_vec()
            },
        );
        let states = map_on(threads, addresses.len(), |row| match &addresses[row] {
            Address::Path(path) => key_of(&[path.as_os_str().as_encoded_bytes(), &state(path)]),
            Address::Entry(position) => key_of(&[&position.to_le_bytes(), &of_archive]),
        });
        Self { root: root.to_owned(), shards, addresses, states, threads }
    }

    pub(in crate::formats::folder) fn root(&self) -> &Path {
        &self.root
    }

    pub(super) fn count(&self) -> usize {
        self.addresses.len()
    }

    pub(super) fn state(&self, row: usize) -> [u8; size_of::<Key>()] {
        self.states[row].to_le_bytes()
    }

    /// The error for a file that cannot be decoded in the free memory.
    pub(super) fn no_memory(&self) -> DataError {
        DataError::Image {
            set: self.root.clone(),
            name: "an image".to_owned(),
            flaw: ImageFlaw::NO_MEMORY,
            more: 0,
        }
    }

    /// Passes each result to `each`, with its position in `rows`, as long as that returns true.
    pub(super) fn visit<W: Work>(
        &self,
        rows: &[usize],
        work: &W,
        each: &mut dyn FnMut(usize, W::Output) -> bool,
    ) -> Result<(), DataError> {
        let mut packed = Vec::new();
        let size = BATCH * self.threads;
        for (number, batch) in rows.chunks(size).enumerate() {
            let result =
                |at: usize| match (work.without_file(batch[at]), &self.addresses[batch[at]]) {
                    (None, Address::Path(path)) => {
                        Ok(Some(work.with_file(batch[at], &read_image(path, &self.root)?)))
                    }
                    (kept, _) => Ok::<_, DataError>(kept),
                };
            for (at, result) in (number * size..).zip(map_on(self.threads, batch.len(), result)) {
                let Some(output) = result? else {
                    packed.push(at);
                    continue;
                };
                if !each(at, output) {
                    return Ok(());
                }
            }
        }
        let packed_rows = Vec::from_iter(packed.iter().map(|at| rows[*at]));
        self.visit_packed(&packed_rows, work, &mut |at, output| each(packed[at], output))
    }

    fn visit_packed<W: Work>(
        &self,
        rows: &[usize],
        work: &W,
        each: &mut dyn FnMut(usize, W::Output) -> bool,
    ) -> Result<(), DataError> {
        let result = |(at, bytes): &(usize, FileBytes)| work.with_file(rows[*at], bytes);
        let mut pass_on = |done: Vec<_>| done.into_iter().all(|((at, _), output)| each(at, output));
        thread::scope(|scope| {
            let mut pass = ParallelPass::new(scope, self.threads, &result);
            let mut goes_on = true;
            self.unpack(rows, &mut |at, bytes| {
                let len = bytes.as_ref().map_or(0, |bytes| bytes.len());
                goes_on = pass_on(pass.push((at, bytes.map(<[u8]>::to_vec)), len));
                goes_on
            })?;
            if goes_on {
                pass_on(pass.drain());
            }
            Ok(())
        })
    }

    fn unpack(&self, rows: &[usize], each: &mut OnFile<'_>) -> Result<(), DataError> {
        let positions =
            Vec::from_iter(rows.iter().filter_map(|row| self.addresses[*row].position()));
        if positions.is_empty() {
            Ok(())
        } else if let Some(shards) = &self.shards {
            shards.read(&positions, each)
        } else if file_type::is_zip(&self.root) {
            zip_file::read_entries(&self.root, &positions, each)
        } else {
            tar_file::read(&self.root, &positions, each)
        }
    }
}
