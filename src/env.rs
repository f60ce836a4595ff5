//! What a job uses besides its settings: threads, the cache, the catalogue's folder, the requests for runs, and its control.
//!
//! Rule: inner functions take an [`Env`] as an argument. Only commands and released functions ask for [`Env::process`].

use std::{
    any::Any,
    io,
    num::NonZeroUsize,
    path::{Path, PathBuf},
    sync::{Arc, LazyLock, OnceLock},
    thread,
    time::{Duration, Instant, SystemTime},
};

use bytes::Bytes;
#[cfg(feature = "net")]
use ffp2p_net::RunRequests;
use ffp2p_proto::Hash;
use parking_lot::Mutex;

pub(crate) use crate::data::Cancelled;
use crate::{
    data::{BackboneId, Data},
    ff::{FrozenNetwork, Tuning},
    system::{
        control::{CONTROL_POLL, JobControl},
        folders,
        pool::Pool,
    },
};

/// The cache folders of jobs that the process remembers.
const MAX_JOB_CACHES: usize = 256;

static PROCESS: LazyLock<Env> = LazyLock::new(Env::default);

/// The resources of one job. Its clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Env {
    /// Unset for all cores.
    max_threads: Arc<OnceLock<usize>>,
    /// `None` for the user's cache.
    cache_folder: Option<Arc<Path>>,
    loaded: Arc<Loaded>,
    /// The caches of the jobs that the process has begun, the latest first. Empty for a job.
    job_caches: Arc<Mutex<Vec<PathBuf>>>,
    #[cfg(feature = "net")]
    requests: RunRequests,
    /// The data sets that were read last, by what was asked for. `None` unless many runs are prepared in a row.
    recent_data: Option<Arc<Recent<String, Data>>>,
    control: JobControl,
    /// A command handles signals itself, so its preparation does not follow the control.
    is_interruptible: bool,
}

impl Env {
    /// The environment of a command, and of every released function that is not part of a `Job`.
    pub(crate) fn process() -> &'static Self {
        &PROCESS
    }

    /// The environment of a program's job. Without a `cache`, the job shares the user's cache and what is loaded from it.
    #[cfg(any(feature = "net", test))]
    pub(crate) fn for_job(
        max_threads: Option<usize>,
        cache: Option<&Path>,
        control: &JobControl,
    ) -> Self {
        let process = Self::process();
        if let Some(cache) = cache {
            let mut job_caches = process.job_caches.lock();
            job_caches.retain(|other| other != cache);
            job_caches.insert(0, cache.to_owned());
            job_caches.truncate(MAX_JOB_CACHES);
        }

        Self {
            max_threads: Arc::new(max_threads.map(OnceLock::from).unwrap_or_default()),
            cache_folder: cache.map(Arc::from),
            loaded: if cache.is_some() { Arc::default() } else { Arc::clone(&process.loaded) },
            job_caches: Arc::default(),
            control: control.child(),
            ..process.clone()
        }
    }

    /// A copy whose work pauses or ends at each [`Env::check`].
    pub(crate) fn interruptible(&self) -> Self {
        Self { is_interruptible: true, ..self.clone() }
    }

    /// A copy for a run, which looks at its control between steps, where it can save its work.
    pub(crate) fn uninterruptible(&self) -> Self {
        Self { is_interruptible: false, ..self.clone() }
    }

    /// A copy that reads a file only once for several runs.
    pub(crate) fn remembering_data(&self) -> Self {
        Self { recent_data: Some(Arc::default()), ..self.clone() }
    }

    pub(crate) fn recent_data(&self) -> Option<&Recent<String, Data>> {
        self.recent_data.as_deref()
    }

    /// Applies a command's `--threads`. Only the first call counts.
    #[cfg(feature = "cli")]
    pub(crate) fn limit_threads(&self, threads: usize) {
        self.max_threads.get_or_init(|| threads);
    }

    /// The number of threads that may compute at once.
    pub(crate) fn threads(&self) -> usize {
        let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
        self.max_threads.get().map_or(cores, |&limit| limit.clamp(1, cores))
    }

    /// A new pool of [`Env::threads`] threads.
    pub(crate) fn pool(&self) -> Pool {
        Pool::new(self.threads())
    }

    /// The job's own cache, or else the user's.
    pub(crate) fn cache_folder(&self) -> io::Result<PathBuf> {
        match &self.cache_folder {
            Some(folder) => Ok(folder.to_path_buf()),
            None => folders::home_cache(),
        }
    }

    /// The folder of this host's kept runs, beside which the catalogue lies.
    pub(crate) fn runs_folder(&self) -> io::Result<PathBuf> {
        folders::runs()
    }

    /// The caches of the process's jobs, the latest first. The models that those jobs returned still need their networks.
    pub(crate) fn job_caches(&self) -> Vec<PathBuf> {
        self.job_caches.lock().clone()
    }

    pub(crate) fn loaded(&self) -> &Loaded {
        &self.loaded
    }

    /// Who has asked for which run. All nodes of a process share this knowledge.
    #[cfg(feature = "net")]
    pub(crate) fn requests(&self) -> &RunRequests {
        &self.requests
    }

    pub(crate) fn control(&self) -> &JobControl {
        &self.control
    }

    /// Whether the job is paused. A cancellation ends the pause.
    pub(crate) fn is_paused(&self) -> bool {
        self.control.is_paused() && !self.control.is_cancelled()
    }

    /// If the work is interruptible, blocks during a pause, and fails once the job is cancelled. Long work calls it
    /// wherever its files are in order.
    pub(crate) fn check(&self) -> Result<(), Cancelled> {
        if self.is_interruptible && !self.control.wait_to_continue() {
            return Err(Cancelled);
        }
        Ok(())
    }

    /// A sleep that a cancellation ends early.
    pub(crate) fn sleep(&self, duration: Duration) -> Result<(), Cancelled> {
        let began = Instant::now();
        while let Some(left) = duration.checked_sub(began.elapsed()) {
            self.check()?;
            thread::sleep(left.min(CONTROL_POLL));
        }
        Ok(())
    }
}

impl Pool {
    /// The number of cores, divided among `nodes` nodes.
    #[must_use]
    pub fn default_threads(nodes: usize) -> usize {
        (Env::process().threads() / nodes.max(1)).max(1)
    }
}

/// What has been read from one cache. Each list has the latest entry first.
#[derive(Default)]
pub(crate) struct Loaded {
    /// The model files that the disk could not take.
    pub(crate) files_in_memory: Mutex<Vec<(Hash, Bytes)>>,
    pub(crate) verified_files: Mutex<Vec<VerifiedFile>>,
    pub(crate) networks: Recent<BackboneId, FrozenNetwork>,
    /// The frozen weights of a network with adapters.
    pub(crate) frozen_weights: Recent<(BackboneId, Tuning), FrozenNetwork>,
    /// A `Backbone` or a `TextEncoder`, whose types belong to a higher layer.
    pub(crate) backbone: Recent<BackboneId, dyn Any + Send + Sync>,
    pub(crate) text_encoder: Recent<BackboneId, dyn Any + Send + Sync>,
}

impl std::fmt::Debug for Loaded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Loaded").finish_non_exhaustive()
    }
}

/// A model file on disk whose hash was right.
pub(crate) struct VerifiedFile {
    pub(crate) hash: Hash,
    pub(crate) path: PathBuf,
    pub(crate) modified: SystemTime,
}

/// The values that were used last.
pub(crate) struct Recent<K, V: ?Sized>(Mutex<Vec<(K, Arc<V>)>>);

impl<K, V: ?Sized> std::fmt::Debug for Recent<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recent").finish_non_exhaustive()
    }
}

impl<K, V: ?Sized> Default for Recent<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: PartialEq, V: ?Sized> Recent<K, V> {
    pub(crate) fn get(&self, key: &K) -> Option<Arc<V>> {
        self.0.lock().iter().find(|(other, _)| other == key).map(|(_, value)| Arc::clone(value))
    }

    /// The value of `key`, which is loaded if need be. At most `capacity` values are kept.
    pub(crate) fn get_or_load<E>(
        &self,
        key: K,
        capacity: usize,
        load: impl FnOnce() -> Result<Arc<V>, E>,
    ) -> Result<Arc<V>, E> {
        // The lock is held during a load, so that two threads do not both load.
        let mut values = self.0.lock();
        let found =
            values.iter().position(|(other, _)| *other == key).map(|at| values.remove(at).1);

        // Frees the memory that the load needs.
        values.truncate(capacity - 1);
        let value = match found {
            Some(value) => value,
            None => load()?,
        };
        values.insert(0, (key, Arc::clone(&value)));
        Ok(value)
    }
}

impl<K: PartialEq> Recent<K, dyn Any + Send + Sync> {
    /// As [`Recent::get_or_load`], for a list that keeps one value, always of the type `V`.
    pub(crate) fn latest_or_load<V: Any + Send + Sync, E>(
        &self,
        key: K,
        load: impl FnOnce() -> Result<V, E>,
    ) -> Result<Arc<V>, E> {
        let value = self.get_or_load(key, 1, || Ok(Arc::new(load()?)))?;
        Ok(value.downcast().expect("each list holds one type"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cancellation_ends_a_paused_sleep() {
        let control = JobControl::new();
        let env = Env::for_job(None, None, &control).interruptible();
        control.pause();
        assert!(env.is_paused());

        control.cancel();
        assert_eq!(env.sleep(Duration::MAX), Err(Cancelled));
        assert_eq!(env.uninterruptible().check(), Ok(()));
    }

    #[test]
    fn only_jobs_with_the_users_cache_share_what_is_loaded() {
        let loaded = |cache| Env::for_job(None, cache, &JobControl::new()).loaded;
        assert!(Arc::ptr_eq(&loaded(None), &Env::process().loaded));
        assert!(!Arc::ptr_eq(&loaded(None), &loaded(Some(Path::new("own")))));
    }
}
