//! The endpoint of this process. Its searches, downloads and runs are nodes that share one port and one set of connections.
//!
//! A program that has not gone [`Online`] gets an endpoint for each node, so that it can run several networks.
//!
//! A command keeps its endpoint, and each run gets a new node on it. So connections outlive runs, while a helper that
//! returns is a newcomer without old leases. The library and the project page open an endpoint for each job, because
//! jobs may have different secrets.

use std::{sync::Arc, time::Duration};

use ffp2p_net::{BlobSource, Config, Endpoint, StartError, Started};
use ffp2p_proto::seats::Offer;
use tokio::sync::Mutex;

use super::{defaults::on_any_port, runtime::JobRuntime};
use crate::{
    env::Env,
    node::{JoinError, NodeError},
    store::kept::catalogue::{Catalogue, Entry, Ticket},
};

const STOP_POLL: Duration = Duration::from_millis(500);

static SHARED: Mutex<Option<Shared>> = Mutex::const_new(None);

struct Shared {
    config: Config,
    endpoint: Endpoint,
    offer: Option<Offer>,
}

/// Completes when `ffp2p stop` has withdrawn the last request for the run.
pub(crate) async fn until_stopped(env: &Env, run: ffp2p_proto::Hash) {
    while !env.requests().is_stopped(run) {
        tokio::time::sleep(STOP_POLL).await;
    }
}

/// Lists the run in the catalogue. If this machine `asks` for it, helpers learn of that.
pub(crate) fn record_run(
    env: &Env,
    catalogue: &Catalogue,
    entry: Entry,
    ticket: Option<Ticket>,
    network: &Config,
    asks: bool,
) -> Entry {
    let entry = catalogue.record(entry, ticket);
    if asks {
        env.requests().ask(
            entry.network_id,
            &network.machine,
            entry.stamp,
            network.allowed.as_ref(),
        );
    }
    catalogue.sync_requests(&entry, env.requests());
    entry
}

/// Whether this machine's own allow list, or that of the machine that asked for the run, limits who gets it.
pub(crate) fn is_restricted(env: &Env, network: &Config, run: ffp2p_proto::Hash) -> bool {
    network.allowed.is_some() || env.requests().of(run).binds(&network.machine.id().key())
}

/// The runtime of a command. Until it is dropped, the process has its endpoint.
#[derive(Debug)]
pub(crate) struct Online(JobRuntime);

impl Online {
    pub(crate) fn start(env: &Env, network: &Config) -> Result<Self, JoinError> {
        let runtime = JobRuntime::new()?;
        let endpoint = runtime.handle().block_on(open(env, network)).map_err(NodeError::from)?;
        *SHARED.blocking_lock() = Some(Shared { config: network.clone(), endpoint, offer: None });
        Ok(Self(runtime))
    }

    /// Peers learn of the offer with the next node.
    pub(crate) fn set_offer(&self, offer: Option<Offer>) {
        if let Some(shared) = SHARED.blocking_lock().as_mut() {
            shared.offer = offer;
        }
    }

    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.0.handle().block_on(work)
    }

    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.0.handle().spawn(work);
    }
}

impl Drop for Online {
    fn drop(&mut self) {
        let shared = SHARED.blocking_lock().take();
        if let Some(shared) = shared {
            self.block_on(shared.endpoint.close());
        }
    }
}

async fn open(env: &Env, network: &Config) -> Result<Endpoint, StartError> {
    Endpoint::open(network, env.requests().clone()).await
}

/// The only way to start a node.
pub(crate) async fn start_node(
    env: &Env,
    network: Config,
    blobs: Arc<dyn BlobSource>,
) -> Result<Started, StartError> {
    if let Some(endpoint) = shared_endpoint(env, &network).await? {
        let offer = SHARED.lock().await.as_ref().and_then(|shared| shared.offer);
        let (net, events) = endpoint.add_node(network, blobs).await?;
        net.set_offer(offer);
        return Ok((net, events));
    }

    let endpoint = match open(env, &network).await {
        // Another node of this program may hold the port that it has named.
        Err(_) if network.visits => open(env, &on_any_port(&network)).await,
        opened => opened,
    };
    endpoint?.into_node(network, blobs).await
}

async fn shared_endpoint(env: &Env, network: &Config) -> Result<Option<Endpoint>, StartError> {
    let mut shared = SHARED.lock().await;
    let Some(Shared { config, endpoint, .. }) =
        shared.as_mut().filter(|shared| shared.config.swarm == network.swarm)
    else {
        return Ok(None);
    };

    // The user has typed a secret since, and that is a part of every handshake.
    if network.secret.is_some() && network.secret != config.secret {
        endpoint.clone().close().await;
        *endpoint = open(env, &Config { secret: network.secret.clone(), ..config.clone() }).await?;
        config.secret.clone_from(&network.secret);
    }
    Ok((network.secret == config.secret).then(|| endpoint.clone()))
}
