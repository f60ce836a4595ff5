//! Hands the files of a backbone from peer to peer, so that only one machine needs the internet.

use bytes::Bytes;
use ffp2p_net::{BlobSource, Config, RunInfo};
use ffp2p_proto::Hash;
use parking_lot::Mutex;

use super::{model_file::fetch_model, progress::Patience};
use crate::{
    backbone::{blob_of, cached_file, compact_blob, compact_file},
    cache::SharingError,
    data::BackboneId,
    env::Env,
    events::EventSink,
    spec::Spec,
};

/// A file is read or made on the first request, because most peers never need it.
#[derive(Debug)]
struct ServedFile {
    hash: Hash,
    network: BackboneId,
    read: fn(&Env, &BackboneId) -> Option<Bytes>,
    /// Locked meanwhile, so that requests that come together share the work.
    content: Mutex<Option<Bytes>>,
}

#[derive(Debug)]
pub(crate) struct ServedWeights {
    env: Env,
    files: Vec<ServedFile>,
}

impl ServedWeights {
    pub(crate) fn of(env: &Env, backbone: &BackboneId) -> Self {
        Self::from_networks(env, backbone.networks())
    }

    /// The networks that a run's result may need, and its quick model.
    pub(super) fn of_run(env: &Env, spec: &Spec) -> Self {
        let quick = spec.baseline().map(|baseline| baseline.file.clone());
        Self::from_networks(env, spec.networks_of_result().chain(quick))
    }

    pub(crate) fn from_networks(env: &Env, networks: impl Iterator<Item = BackboneId>) -> Self {
        let mut files = Vec::new();
        for network in networks {
            let mut add = |hash, read| {
                let content = Mutex::default();
                files.push(ServedFile { hash, network: network.clone(), read, content });
            };
            add(blob_of(&network).hash, cached_file);
            if let Some(blob) = compact_blob(&network) {
                add(blob.hash, compact_file);
            }
        }
        Self { env: env.clone(), files }
    }

    pub(super) fn contains(&self, hash: &Hash) -> bool {
        self.files.iter().any(|file| file.hash == *hash)
    }
}

impl BlobSource for ServedWeights {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        let file = self.files.iter().find(|file| file.hash == *hash)?;
        let mut content = file.content.lock();
        // A missing file is not remembered: this machine may get it later.
        if content.is_none() {
            *content = (file.read)(&self.env, &file.network);
        }
        content.clone()
    }
}

/// Fetches a network into the cache from the peers of `run`: in its compact form if they have that. Returns the file.
pub(crate) async fn fetch_network(
    env: &Env,
    run: &RunInfo,
    network: &BackboneId,
    visitor: &Config,
    patience: Patience,
    sink: &mut dyn EventSink,
) -> Result<Bytes, SharingError> {
    if let Some(blob) = compact_blob(network) {
        let patience =
            if patience == Patience::Endless { Patience::WhileOffered } else { patience };
        if let Ok(file) = fetch_model(env, run.clone(), blob, visitor, patience, sink).await {
            return Ok(file);
        }
    }
    fetch_model(env, run.clone(), blob_of(network), visitor, patience, sink).await
}

/// Fetches several networks into the cache. A failure shows when they are loaded.
pub(crate) async fn fetch_weights(
    env: &Env,
    run: &RunInfo,
    networks: &[BackboneId],
    visitor: &Config,
    patience: Patience,
    sink: &mut dyn EventSink,
) {
    for network in networks {
        drop(fetch_network(env, run, network, visitor, patience, sink).await);
    }
}
