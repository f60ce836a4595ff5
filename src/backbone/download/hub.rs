//! The hub as the user's variables describe it.

use std::{path::PathBuf, time::Duration};

use bytes::Bytes;

use super::{
    environment::Environment,
    failure::{self, DownloadError},
};
use crate::{
    backbone::{encoders::tensor_index::WEIGHTS, hub_file::HubFile, weights::missing_networks},
    cache::models,
    data::BackboneId,
    env::{Cancelled, Env},
    events::report_parts::Download,
    spec::{HubName, origin_of},
};

/// The megabytes that are downloaded of the documented encoders. Only the hub knows the size of others.
const MEGABYTES: [(&str, u64); 6] = [
    ("google/siglip-base-patch16-224", 372),
    ("google/vit-base-patch16-224", 346),
    ("facebook/dinov2-base", 346),
    ("facebook/dinov2-large", 1218),
    ("sentence-transformers/all-MiniLM-L6-v2", 90),
    ("sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2", 470),
];

/// The hub, or the mirror that the user's variables name.
pub(crate) struct Hub {
    pub(super) env: Env,
    pub(super) environment: Environment,
    /// Tests do not wait.
    pub(super) sleep: fn(&Env, Duration) -> Result<(), Cancelled>,
}

impl Hub {
    pub(crate) fn of(env: &Env) -> Self {
        Self { env: env.clone(), environment: Environment::of_process(), sleep: Env::sleep }
    }

    pub(super) fn wait(&self, duration: Duration) -> Result<(), Cancelled> {
        (self.sleep)(&self.env, duration)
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
    fn client_folder(&self, repository: &str) -> Option<PathBuf> {
        Some(self.environment.cache()?.join(format!("models--{}", repository.replace('/', "--"))))
    }

    /// Where the hub's clients keep this revision, and the name with its commit.
    pub(super) fn client_snapshot(&self, name: &HubName) -> Option<(PathBuf, HubName)> {
        let folder = self.client_folder(name.repository())?;
        let commit = std::fs::read_to_string(folder.join("refs").join(name.revision()));
        let origin = name.at(commit.as_deref().map_or(name.revision(), str::trim))?;
        Some((folder.join("snapshots").join(origin.revision()), origin))
    }

    /// The download of a repository, unless the hub's clients have it. The hub is not asked.
    pub(crate) fn download_of(&self, name: &HubName) -> Option<Download> {
        let is_here =
            self.client_snapshot(name).is_some_and(|(folder, _)| folder.join(WEIGHTS).exists());
        let known = MEGABYTES.iter().find(|(repository, _)| *repository == name.repository());
        let bytes = known.map(|(_, megabytes)| megabytes * 1_000_000);
        (!is_here).then(|| Download { name: name.repository().to_owned(), bytes })
    }

    /// The downloads of the networks of a backbone that the cache lacks.
    pub(crate) fn downloads_for(&self, id: &BackboneId) -> Vec<Download> {
        let missing = missing_networks(&self.env, id);
        missing.iter().filter_map(|network| self.download_of_network(network)).collect()
    }

    fn download_of_network(&self, network: &BackboneId) -> Option<Download> {
        let name = match (origin_of(network), HubFile::of(network)) {
            (Some(origin), _) => return self.download_of(&origin),
            (None, Some(file)) if self.cached_by_client(&file).is_some() => return None,
            (None, Some(file)) => file.repository,
            (None, None) => network.hash(),
        };
        Some(Download { name: name.to_owned(), bytes: Some(network.size()) })
    }

    /// The file, if one of the hub's own clients has downloaded it.
    pub(crate) fn cached_by_client(&self, file: &HubFile) -> Option<Bytes> {
        let snapshots = self.client_folder(file.repository)?.join("snapshots");
        let mut snapshots = snapshots.read_dir().ok()?.flatten();
        snapshots.find_map(|snapshot| {
            models::read_verified(&self.env, &snapshot.path().join(file.name), file.blob)
        })
    }
}
