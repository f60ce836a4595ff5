//! The hub as the user's variables describe it, and the download of a file whose hash is known.

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use ffp2p_proto::Hash;

use super::{
    environment::Environment,
    failure::{self, DownloadError, Progress},
    partial_file::PartialFile,
    transfer::{Transfer, Wanted},
};
use crate::{backbone::hub_file::HubFile, cache::models};

/// The hub, or the mirror that the user's variables name.
pub(crate) struct Hub {
    pub(super) environment: Environment,
    /// Tests do not wait.
    pub(super) sleep: fn(Duration),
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

    /// Where the hub's own clients keep a repository.
    pub(super) fn client_folder(&self, repository: &str) -> Option<PathBuf> {
        Some(self.environment.cache()?.join(format!("models--{}", repository.replace('/', "--"))))
    }

    /// The file, if one of the hub's own clients has downloaded it.
    pub(crate) fn cached_by_client(&self, file: &HubFile) -> Option<Bytes> {
        let snapshots = self.client_folder(file.repository)?.join("snapshots");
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
    pub(super) fn download_to(
        &self,
        file: &HubFile,
        target: &Path,
        keep: impl FnOnce(&[u8]) -> io::Result<()>,
        watch: &mut dyn FnMut(Progress),
    ) -> Result<(), DownloadError> {
        let waiting = || watch(Progress::OtherProcess);
        let mut partial = PartialFile::claim(target, self.sleep, waiting)?;
        if models::read_verified(target, file.blob).is_none() {
            let HubFile { repository, revision, name, blob, .. } = *file;
            let wanted =
                Wanted { repository, revision, name, size: blob.size, range: 0..blob.size };
            let verify = |partial: &mut PartialFile| {
                Ok(Some(partial.read(blob.size)?).filter(|bytes| Hash::of(bytes) == blob.hash))
            };
            keep(
                &Transfer::new(&self.environment, &wanted, &mut partial, watch)
                    .run(self.sleep, verify)?,
            )?;
        }
        Ok(partial.clear()?)
    }
}
