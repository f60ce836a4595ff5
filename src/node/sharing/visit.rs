//! A node that only asks and fetches, and so needs no events.

use std::{collections::BTreeSet, sync::Arc};

use ffp2p_net::{BlobSource, Config, Handle, RunInfo, StartError};
use ffp2p_proto::{Hash, NodeId, requests::MachineKey};

use super::incoming::Incoming;
use crate::{env::Env, node::joining::network::endpoint::start_node};

/// A visiting node. It ends when it is dropped; [`Visit::end`] also waits until it has.
#[derive(Clone, Debug)]
pub(crate) struct Visit {
    net: Handle,
    run: Option<Hash>,
    /// This machine, unless the visit borrows a node.
    machine: Option<MachineKey>,
    incoming: Arc<Incoming>,
}

impl Visit {
    pub(crate) async fn start(
        env: &Env,
        network: &Config,
        run: RunInfo,
    ) -> Result<Self, StartError> {
        Self::start_with(env, network, run, Arc::default()).await
    }

    /// Starts a visit whose unfinished download can be read from `incoming`.
    pub(super) async fn start_with(
        env: &Env,
        network: &Config,
        run: RunInfo,
        incoming: Arc<Incoming>,
    ) -> Result<Self, StartError> {
        let id = Some(run.id);
        let config = Config { run: Some(run), visits: true, ..network.clone() };
        let (net, _) =
            start_node(env, config, Arc::clone(&incoming) as Arc<dyn BlobSource>).await?;
        Ok(Self { net, run: id, machine: Some(network.machine.id().key()), incoming })
    }

    /// Uses the connections of a member of `run`.
    pub(crate) fn from_member(net: Handle, run: Hash) -> Self {
        Self { net, run: Some(run), machine: None, incoming: Arc::default() }
    }

    /// Uses a node without a run, whose requests go to the archives of its peers.
    pub(crate) fn to_archives(net: Handle) -> Self {
        Self { net, run: None, machine: None, incoming: Arc::default() }
    }

    pub(crate) fn net(&self) -> &Handle {
        &self.net
    }

    /// The peers that answer our requests for files; `None` once the network has ended.
    pub(super) async fn sources(&self) -> Option<BTreeSet<NodeId>> {
        if self.run.is_none() {
            return Some(self.net.endpoints().await?.iter().map(|peer| peer.key).collect());
        }
        let peers = self.net.peers().await?.into_iter();
        Some(peers.filter(|(_, run)| *run == self.run).map(|(peer, _)| peer).collect())
    }

    pub(super) fn machine(&self) -> Option<MachineKey> {
        self.machine
    }

    pub(super) fn incoming(&self) -> &Incoming {
        &self.incoming
    }

    pub(crate) async fn end(self) {
        self.net.shutdown().await;
    }
}
