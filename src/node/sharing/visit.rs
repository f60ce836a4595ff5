//! A node that only asks and fetches, and so needs no events.

use std::sync::Arc;

use ffp2p_net::{BlobSource, Config, Handle, RunInfo, StartError};
use ffp2p_proto::Hash;

use super::incoming::Incoming;

/// It ends when it is dropped; [`Visit::end`] also waits until its port is free.
#[derive(Clone, Debug)]
pub(crate) struct Visit {
    net: Handle,
    run: Option<Hash>,
    incoming: Arc<Incoming>,
}

impl Visit {
    pub(crate) async fn start(network: &Config, run: Option<RunInfo>) -> Result<Self, StartError> {
        let id = run.as_ref().map(|run| run.id);
        let incoming = Arc::<Incoming>::default();
        let config = Config { run, visits: true, ..network.clone() };
        let (net, mut events) =
            ffp2p_net::spawn(config, Arc::clone(&incoming) as Arc<dyn BlobSource>).await?;
        tokio::spawn(async move { while events.recv().await.is_some() {} });
        Ok(Self { net, run: id, incoming })
    }

    /// Uses the connections of a member of `run`.
    pub(crate) fn from_member(net: Handle, run: Hash) -> Self {
        Self { net, run: Some(run), incoming: Arc::default() }
    }

    pub(crate) fn net(&self) -> &Handle {
        &self.net
    }

    /// Whether a peer of this run answers our requests for files. Without a run, they go to its archive.
    pub(super) fn is_served_by(&self, run: Option<Hash>) -> bool {
        self.run.is_none() || self.run == run
    }

    pub(super) fn incoming(&self) -> &Incoming {
        &self.incoming
    }

    pub(crate) async fn end(self) {
        self.net.shutdown().await;
    }
}
