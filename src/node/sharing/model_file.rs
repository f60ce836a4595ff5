//! Fetches a run's initial model or backbone, which is always verified by its hash.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bytes::Bytes;
use ffp2p_net::{Event, NoBlobs, RunInfo};
use ffp2p_proto::{BlobRef, NodeId};
use tokio::time::timeout;

use crate::cache::SharingError;

/// The fetch fails after this long without a network event.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The file from a peer of the run.
pub(crate) async fn fetch_model(
    run: RunInfo,
    blob: BlobRef,
    network: ffp2p_net::Config,
) -> Result<Bytes, SharingError> {
    let config = ffp2p_net::Config { run: Some(run), visits: true, ..network };
    let (net, mut events) = ffp2p_net::spawn(config, Arc::new(NoBlobs)).await?;
    let mut peers = VecDeque::<NodeId>::new();
    let mut asked = None;
    let found = loop {
        if asked.is_none() {
            asked = peers.pop_front();
            if let Some(peer) = asked {
                net.fetch(blob, peer);
            }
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
