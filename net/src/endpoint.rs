//! An endpoint: one key, one port, and one connection to each peer, for any number of nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use ffp2p_proto::NodeId;
use libp2p::identity::Keypair;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::Instant;

use crate::access::aborted_handshakes::AbortedHandshakes;
use crate::access::handshake::{Certified, Handshake};
use crate::address::Target;
use crate::config::Config;
use crate::connection::connections::Connections;
use crate::connection::dialer::Dialer;
use crate::connection::listening::Listening;
use crate::discovery::search_log::SearchLog;
use crate::discovery::{Discovery, load_address_book};
use crate::dispatch::{Arrival, Duties};
use crate::error::StartError;
use crate::event::Event;
use crate::event_loop;
use crate::event_loop::Order;
use crate::exchange::blob_serving::BlobSource;
use crate::exchange::presence_sender::PresenceSender;
use crate::exchange::run_requests::RunRequests;
use crate::handle::Handle;
use crate::io::Port;
use crate::io::limit::Limit;
use crate::io::outbox::{EVENT_QUEUE, Outbox};
use crate::io::{Io, behaviour};
use crate::nodes::Nodes;
use crate::nodes::local_node::{LocalNode, NodeParts};
use crate::paths::Paths;
use crate::room::handover::Handover;
use crate::wire::greeting::Greeting;
use crate::wire::limits::MAX_NODES;
use crate::wire::node_id::{Slot, node_id};

/// A started node, and its events.
pub type Started = (Handle, mpsc::Receiver<Event>);

/// A cloneable handle to an endpoint.
#[derive(Clone, Debug)]
pub struct Endpoint {
    key: NodeId,
    orders: mpsc::Sender<Order>,
    next_slot: Arc<AtomicU32>,
    room: Arc<Semaphore>,
    /// The maximum number of blob bytes per request.
    part: u64,
}

impl Endpoint {
    /// Listens and looks for peers, under a fresh key. `config.run` and `config.remembered` are ignored.
    pub async fn open(config: &Config, requests: RunRequests) -> Result<Self, StartError> {
        let given = config.targets()?;
        let pair = Keypair::generate_ed25519();
        let peer = pair.public().to_peer_id();
        let key = node_id(&peer)
            .ok_or_else(|| StartError::Setup("the new key has no node id".to_owned()))?;
        let greeting =
            Greeting { visits: config.visits, ..Greeting::new(&config.name, &config.swarm) };

        let certified = Certified::default();
        config.room.open()?;
        let handshake =
            Handshake::new(&pair, &config.machine, config.room.clone(), certified.clone())
                .map_err(|error| StartError::Setup(error.to_string()))?;
        let limit = Limit::new(config.limit_mbit);
        let mut swarm = behaviour::swarm(pair, &greeting, handshake, &limit)?;

        let discovery = Discovery::start(config, peer, &greeting).await?;
        let mut dialer = Dialer::new(peer);
        let now = Instant::now();
        dialer.begin_at(now + config.patience);
        for (text, target) in given {
            dialer.add_given(text, target, now);
        }

        let (listening, early) = Listening::open(&config.listen, &mut swarm).await?;
        let (sender, events) = mpsc::channel(EVENT_QUEUE);
        let duties = Duties {
            io: Io::new(swarm, Outbox::new(sender)),
            listening,
            dialer,
            connections: Connections::new(greeting),
            search: SearchLog::new(config.mdns, config.rendezvous.clone()),
            certified,
            handover: Handover::new(config.room.clone()),
            resources: config.resources,
            discovery,
            aborted: AbortedHandshakes::default(),
            paths: Paths::default(),
            nodes: Nodes::new(config.machine.id(), requests),
            presence: PresenceSender::default(),
            refused: BTreeMap::new(),
            settled: None,
        };

        let (orders, queue) = mpsc::channel(MAX_NODES);
        tokio::spawn(event_loop::run(duties, queue, events, early));
        let room = Arc::new(Semaphore::new(MAX_NODES));
        Ok(Self { key, orders, next_slot: Arc::default(), room, part: limit.part() })
    }

    /// Starts a node. Of `config`, only `run`, `visits`, `peers` and `remembered` count.
    pub async fn add_node(
        &self,
        config: Config,
        blobs: Arc<dyn BlobSource>,
    ) -> Result<Started, StartError> {
        self.start_node(config, blobs, async {}).await
    }

    /// Starts a node as [`Endpoint::add_node`] does, and closes the endpoint when that node ends.
    pub async fn into_node(
        self,
        config: Config,
        blobs: Arc<dyn BlobSource>,
    ) -> Result<Started, StartError> {
        self.start_node(config, blobs, self.clone().close()).await
    }

    async fn start_node(
        &self,
        config: Config,
        blobs: Arc<dyn BlobSource>,
        afterwards: impl Future<Output = ()> + Send + 'static,
    ) -> Result<Started, StartError> {
        let mut addresses = config.targets()?;
        let mut address_book = None;
        if let Some(path) = config.remembered {
            let book = address_book.insert(load_address_book(path).await?);
            addresses.extend(
                book.addresses().iter().map(|at| (at.to_string(), Target::Address(at.clone()))),
            );
        }

        let room = Arc::clone(&self.room)
            .try_acquire_owned()
            .map_err(|_| StartError::Setup(format!("{MAX_NODES} nodes are running already")))?;
        let order = self
            .orders
            .reserve()
            .await
            .map_err(|_| StartError::Setup("the network has ended".to_owned()))?;

        let slot = Slot(self.next_slot.fetch_add(1, Ordering::Relaxed));
        let (port, events) = Port::new(slot);
        let handle = Handle::start(slot.node(self.key), Arc::clone(&port.counters), |commands| {
            let (alive, ended) = oneshot::channel();
            let parts = NodeParts {
                run: config.run,
                visits: config.visits,
                blobs,
                address_book,
                port,
                commands,
                alive,
            };
            let node = LocalNode::new(parts, self.key, self.part);
            order.send(Order::Add(Box::new(Arrival { node, addresses })));
            tokio::spawn(async move {
                // Nothing is ever sent.
                let _ = ended.await;
                drop(room);
                afterwards.await;
            })
        });
        Ok((handle, events))
    }

    /// Ends the endpoint with all its nodes, and waits until its port is free. That takes seconds at most.
    pub async fn close(self) {
        // An error means that it has ended already.
        let _ = self.orders.send(Order::Close).await;
        self.orders.closed().await;
    }
}

/// Starts a node on an endpoint of its own: a fresh identity, listening, looking for peers.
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
    Endpoint::open(&config, RunRequests::default()).await?.into_node(config, blobs).await
}
