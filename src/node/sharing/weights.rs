//! Hands the files of a backbone from peer to peer, so that only one machine needs the internet.

use std::sync::OnceLock;

use bytes::Bytes;
use ffp2p_net::{BlobSource, Config, RunInfo};
use ffp2p_proto::Hash;

use super::{model_file::fetch_model, progress::Patience};
use crate::{
    backbone::{blob_of, cached_file},
    data::BackboneId,
    events::EventSink,
    spec::Spec,
};

/// A file is read from the cache on the first request, because most peers never need it.
#[derive(Debug, Default)]
pub(crate) struct ServedWeights(Vec<(BackboneId, OnceLock<Bytes>)>);

impl ServedWeights {
    pub(crate) fn of(backbone: &BackboneId) -> Self {
        Self(backbone.networks().map(|network| (network, OnceLock::new())).collect())
    }

    /// Those that a run's result may need, and its quick model.
    pub(super) fn of_run(spec: &Spec) -> Self {
        let quick = spec.baseline().map(|baseline| baseline.file.clone());
        Self(spec.networks_of_result().chain(quick).map(|file| (file, OnceLock::new())).collect())
    }

    pub(super) fn contains(&self, hash: &Hash) -> bool {
        self.0.iter().any(|(network, _)| blob_of(network).hash == *hash)
    }
}

impl BlobSource for ServedWeights {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        let (network, kept) = self.0.iter().find(|(network, _)| blob_of(network).hash == *hash)?;
        if let Some(file) = kept.get() {
            return Some(file.clone());
        }
        // A missing file is not remembered: this machine may get it later.
        let file = cached_file(network)?;
        Some(kept.get_or_init(|| file).clone())
    }
}

/// Fetches these networks into the cache from the peers of `run`. A failure shows when they are loaded.
pub(crate) async fn fetch_weights(
    run: &RunInfo,
    networks: &[BackboneId],
    visitor: &Config,
    patience: Patience,
    sink: &mut dyn EventSink,
) {
    for blob in networks.iter().map(blob_of) {
        drop(fetch_model(run.clone(), blob, visitor, patience, sink).await);
    }
}
