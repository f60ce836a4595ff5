//! Gets a file from the Hugging Face hub, or from the cache of its clients.
//!
//! Rule: only a file with the expected hash is handed on, and the bytes of an interrupted download are kept.

mod environment;
mod failure;
pub(crate) mod notes;
mod partial_file;
mod proxy;
mod request;
#[cfg(test)]
mod tests;
mod transfer;

use std::{io, path::Path, time::Duration};

use bytes::Bytes;

use self::{environment::Environment, partial_file::PartialFile, transfer::Transfer};
use super::hub_file::HubFile;
use crate::cache::models;
pub(crate) use failure::{DownloadError, Progress};

/// The hub, or the mirror that the user's variables name.
pub(crate) struct Hub {
    environment: Environment,
    /// Tests do not wait.
    sleep: fn(Duration),
}

impl Hub {
    pub(crate) fn of_user() -> Self {
        Self { environment: Environment::of_process(), sleep: std::thread::sleep }
    }

    /// The endpoint's host and port, without any password.
    pub(crate) fn host(&self) -> Result<String, DownloadError> {
        Ok(failure::host_of(&self.environment.endpoint()?))
    }

    /// The variable that forbids downloads, if one does.
    pub(crate) fn forbidden_by(&self) -> Option<&'static str> {
        self.environment.offline()
    }

    /// The file, if one of the hub's own clients has downloaded it.
    pub(crate) fn cached_by_client(&self, file: &HubFile) -> Option<Bytes> {
        let repository = format!("models--{}", file.repository.replace('/', "--"));
        let snapshots = self.environment.cache()?.join(repository).join("snapshots");
        let mut snapshots = snapshots.read_dir().ok()?.flatten();
        snapshots
            .find_map(|snapshot| models::read_verified(&snapshot.path().join(file.name), file.blob))
    }

    /// Downloads the file into the user's cache of models.
    pub(crate) fn download(
        &self,
        file: &HubFile,
        watch: &mut dyn FnMut(Progress),
    ) -> Result<(), DownloadError> {
        let target = models::model_path(&file.blob.hash.to_string())?;
        self.download_to(file, &target, |bytes| models::keep_model(file.blob, bytes), watch)
    }

    /// `keep` writes the verified bytes to `target`, where other processes find them.
    fn download_to(
        &self,
        file: &HubFile,
        target: &Path,
        keep: impl FnOnce(&[u8]) -> io::Result<()>,
        watch: &mut dyn FnMut(Progress),
    ) -> Result<(), DownloadError> {
        let waiting = || watch(Progress::OtherProcess);
        let mut partial = PartialFile::claim(target, self.sleep, waiting)?;
        if models::read_verified(target, file.blob).is_none() {
            keep(&Transfer::new(&self.environment, file, &mut partial, watch).run(self.sleep)?)?;
        }
        Ok(partial.clear()?)
    }
}
