//! Caches and fetches a run's initial model, which is always verified by its hash.

use std::{collections::VecDeque, fs, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use ffp2p_files::{atomic_file::replace_private, create_private_folder};
use ffp2p_net::{Event, NoBlobs, RunInfo};
use ffp2p_proto::{BlobRef, Hash, NodeId};
use tokio::time::timeout;

use super::{cache::Cache, error::SharingError};

/// A sibling of the data set cache.
const FOLDER: &str = "models";

/// The fetch fails after this long without a network event.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

fn cache_path(blob: BlobRef) -> Option<PathBuf> {
    let data = Cache::of_user().ok()?;
    Some(data.path().parent()?.join(FOLDER).join(blob.hash.to_string()))
}

/// Caches the file, so that the run can resume without `--init`.
pub(crate) fn keep_model(blob: BlobRef, file: &[u8]) {
    let Some(cache_path) = cache_path(blob).filter(|_| kept_model(blob).is_none()) else { return };
    let folder = cache_path.parent().map_or(Ok(()), create_private_folder);
    if let Err(error) = folder.and_then(|()| replace_private(&cache_path, file)) {
        tracing::debug!(%error, "the model that the run begins with is not kept");
    }
}

/// The cached file, if it is intact.
pub(crate) fn kept_model(blob: BlobRef) -> Option<Bytes> {
    let file = fs::read(cache_path(blob)?).ok()?;
    (Hash::of(&file) == blob.hash).then(|| file.into())
}

/// The file from a peer of the run.
pub(crate) async fn fetch_model(
    run: RunInfo,
    blob: BlobRef,
    network: ffp2p_net::Config,
) -> Result<Bytes, SharingError> {
    let config = ffp2p_net::Config { run: Some(run), visits: true, ..network };
    let (net, mut events) = ffp2p_net::spawn(config, Arc::new(NoBlobs)).await?;
    let (mut peers, mut asked) = (VecDeque::<NodeId>::new(), None);
    let found = loop {
        if asked.is_none() {
            asked = peers.pop_front();
            asked.into_iter().for_each(|peer| net.fetch(blob, peer));
        }
        // A fetch in flight has its own timeouts.
        let patience = if asked.is_some() { Duration::MAX } else { IDLE_TIMEOUT };
        match timeout(patience, events.recv()).await {
            Err(_) => break Err(SharingError::NoModel(blob.hash.short())),
            Ok(None) => break Err(SharingError::Stopped),
            Ok(Some(Event::Connected(peer))) => peers.push_back(peer),
            Ok(Some(Event::Fetched { bytes, .. })) => break Ok(bytes),
            Ok(Some(Event::FetchFailed { .. })) => asked = None,
            Ok(Some(_)) => {}
        }
    };
    net.shutdown().await;
    found
}
