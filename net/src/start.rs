//! Starts a node from a [`Config`]. All configuration errors surface here, before the event loop runs.

use std::sync::Arc;

use libp2p::identity::Keypair;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::access::aborted_handshakes::AbortedHandshakes;
use crate::access::handshake::Handshake;
use crate::access::same_identity::SameIdentity;
use crate::config::Config;
use crate::connection::connections::Connections;
use crate::connection::dialer::Dialer;
use crate::connection::listening::Listening;
use crate::discovery::Discovery;
use crate::discovery::search_log::SearchLog;
use crate::dispatch::Duties;
use crate::error::StartError;
use crate::event::Event;
use crate::event_loop;
use crate::exchange::blob_serving::{BlobSource, NoBlobs};
use crate::exchange::broadcasts::Broadcasts;
use crate::exchange::inbound::Inbound;
use crate::exchange::outbound::Outbound;
use crate::exchange::request_relay::RequestRelay;
use crate::handle::Handle;
use crate::io::counters::Counters;
use crate::io::limit::Limit;
use crate::io::outbox::{EVENT_QUEUE, Outbox};
use crate::io::{Io, behaviour};
use crate::paths::Paths;
use crate::wire::greeting::Greeting;
use crate::wire::node_id;

/// Starts a node: a fresh identity, listening, looking for peers.
///
/// The caller must read the events. Otherwise messages are dropped, and eventually the network stalls.
///
/// ```
/// use ffp2p_net::{Config, Event, Listen, NoBlobs, spawn};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let listen = Listen::At(vec!["127.0.0.1:0".parse()?]);
/// let config = Config { listen, mdns: false, ..Config::default() };
/// let (node, mut events) = spawn(config, std::sync::Arc::new(NoBlobs)).await?;
/// let Some(Event::Listening(addresses)) = events.recv().await else { panic!("not listening") };
/// assert!(addresses[0].ip().is_loopback());
/// node.shutdown().await;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// When something in `config` cannot be used; the error says what to do.
pub async fn spawn(
    config: Config,
    blobs: Arc<dyn BlobSource>,
) -> Result<(Handle, mpsc::Receiver<Event>), StartError> {
    start(config, blobs, behaviour::USUAL_QUERIES).await
}

/// Starts a node that only searches, and only for seconds.
pub(crate) async fn spawn_searcher(
    config: Config,
) -> Result<(Handle, mpsc::Receiver<Event>), StartError> {
    start(config, Arc::new(NoBlobs), behaviour::SEARCH_QUERIES).await
}

async fn start(
    config: Config,
    blobs: Arc<dyn BlobSource>,
    queries: behaviour::Queries,
) -> Result<(Handle, mpsc::Receiver<Event>), StartError> {
    let given = config.targets()?;
    let key = Keypair::generate_ed25519();
    let peer = key.public().to_peer_id();
    let own = node_id::node_id(&peer)
        .ok_or_else(|| StartError::Setup("the new key has no node id".to_owned()))?;
    let run = config.run.as_ref().map(|run| run.id);
    let visits = config.visits;
    let greeting = Greeting { visits, ..Greeting::new(&config.name, &config.swarm, run) };
    let same_identity = SameIdentity::default();
    let secret = config.secret.as_ref();
    let allowed = config.allowed.clone();
    let handshake = Handshake::new(&key, &config.machine, secret, allowed, same_identity.clone())
        .map_err(|error| StartError::Setup(error.to_string()))?;
    let limit = Limit::new(config.limit_mbit);
    let (mut swarm, mdns_error) =
        behaviour::swarm(key, &greeting, handshake, config.mdns.then_some(queries), &limit)?;
    let discovery = Discovery::start(&config, peer, &greeting).await?;
    let mut dialer = Dialer::new(peer);
    let now = Instant::now();
    let mdns = config.mdns.then(|| mdns_error.map_or(Ok(()), Err));
    dialer.begin_at(now + config.patience);
    given.into_iter().for_each(|(text, target)| dialer.add_given(text, target, now));
    discovery.remembered().for_each(|address| dialer.add_remembered(address.clone(), now));
    let (listening, early) = Listening::open(&config.listen, &mut swarm).await?;
    let (sender, events) = mpsc::channel(EVENT_QUEUE);
    let counters = Arc::new(Counters::default());
    let io = Io::new(swarm, Outbox::new(sender), Arc::clone(&counters));
    let duties = Duties {
        io,
        listening,
        dialer,
        broadcasts: Broadcasts::new(own, behaviour::topic(&greeting)),
        connections: Connections::new(greeting),
        search: SearchLog::new(mdns, config.rendezvous, run.is_some(), now),
        same_identity,
        inbound: Inbound::new(config.run, blobs),
        outbound: Outbound::new(run, limit.part()),
        relay: RequestRelay::default(),
        discovery,
        aborted: AbortedHandshakes::default(),
        paths: Paths::default(),
    };
    let start = |commands| tokio::spawn(event_loop::run(duties, commands, early));
    Ok((Handle::start(own, counters, start), events))
}
