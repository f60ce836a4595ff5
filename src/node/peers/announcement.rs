//! Announces a run while its data are being read.
//!
//! Rule: an announcement is a courtesy. If it cannot be made, the run starts all the same.

use std::{sync::Arc, time::Duration};

use ffp2p_net::{BlobSource, Config, NoBlobs, RunInfo};
use tokio::{sync::oneshot, task::JoinHandle, time::timeout};

use crate::node::features::PhotoOwner;

/// A run that is ready sooner is never announced.
const DELAY: Duration = Duration::from_millis(300);

/// A node without work that stands in for the one that is being prepared, at the same address.
#[derive(Debug)]
pub(crate) struct Announcement {
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Announcement {
    /// Needs a Tokio runtime with a thread that the caller does not block.
    pub(crate) fn start(network: &Config, run: RunInfo) -> Self {
        Self::serving(network, run, None)
    }

    /// The same; with an `owner`, the node also deals out its photos.
    pub(crate) fn serving(network: &Config, run: RunInfo, owner: Option<Arc<PhotoOwner>>) -> Self {
        let blobs: Arc<dyn BlobSource> = match owner.clone() {
            Some(owner) => owner,
            None => Arc::new(NoBlobs),
        };
        let network = Config { run: Some(run), visits: true, ..network.clone() };
        let (stop, mut stopped) = oneshot::channel();
        let task = tokio::spawn(async move {
            if timeout(DELAY, &mut stopped).await.is_ok() {
                return;
            }
            match ffp2p_net::spawn(network, blobs).await {
                Ok((net, mut events)) => {
                    let serve = async {
                        match owner {
                            Some(owner) => owner.serve(&net, &mut events).await,
                            None => while events.recv().await.is_some() {},
                        }
                    };
                    tokio::select! {
                        _ = stopped => {}
                        () = serve => {}
                    }
                    net.shutdown().await;
                }
                Err(error) => tracing::debug!(%error, "the run is not announced"),
            }
        });
        Self { stop, task }
    }

    /// Ends it, and waits until its port is free.
    pub(crate) async fn end(self) {
        drop(self.stop);
        if let Err(error) = self.task.await {
            tracing::error!(%error, "the announcement failed");
        }
    }
}
