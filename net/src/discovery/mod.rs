//! Peer discovery: mDNS, the rendezvous folder and the address book, plus a report of the search.
//!
//! Discovered addresses go to the dialer, which decides when to try them.

pub(crate) mod address_book;
pub(crate) mod announcer;
pub(crate) mod multicast;
pub(crate) mod querier;
pub(crate) mod rendezvous;
pub(crate) mod rendezvous_task;
pub(crate) mod report;
pub(crate) mod search_log;

use std::io;
use std::path::PathBuf;

use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use crate::config::Config;
use crate::connection::peers::Peers;
use crate::discovery::address_book::AddressBook;
use crate::discovery::announcer::Announcer;
use crate::discovery::querier::{Querier, pause_among};
use crate::discovery::rendezvous::Entry;
use crate::discovery::rendezvous_task::RendezvousTask;
use crate::error::StartError;
use crate::io::Io;
use crate::wire::greeting::Greeting;

#[derive(Debug)]
pub(crate) struct Discovery {
    announcer: Option<Announcer>,
    querier: Option<Querier>,
    neighbours: Option<RendezvousTask>,
}

impl Discovery {
    /// Starts the mechanisms that `config` enables.
    pub(crate) async fn start(
        config: &Config,
        peer: PeerId,
        greeting: &Greeting,
    ) -> Result<Self, StartError> {
        let neighbours = match &config.rendezvous {
            Some(folder) => Some(RendezvousTask::start(folder, peer, greeting.clone()).await?),
            None => None,
        };
        Ok(Self {
            announcer: config.mdns.then(|| Announcer::open(peer, Instant::now())),
            querier: config.mdns.then(|| Querier::new(Instant::now())),
            neighbours,
        })
    }

    /// Publishes our listen addresses in the rendezvous folder.
    pub(crate) fn listening(&self, here: Vec<Multiaddr>) {
        if let Some(neighbours) = &self.neighbours {
            neighbours.listening(here);
        }
    }

    /// Sends the announcements and queries that are due. Of connected nodes, the one with the smallest id asks.
    pub(crate) fn multicast(&mut self, io: &Io, peers: &Peers, now: Instant) {
        let pause = pause_among(peers.count());
        if let Some(announcer) = &mut self.announcer {
            announcer.announce(io.swarm.listeners(), pause, now);
        }
        let mut staying = peers.greeted().filter(|(_, peer)| !peer.is_visitor());
        if let Some(querier) = &mut self.querier
            && staying.all(|(id, _)| id > io.swarm.local_peer_id())
        {
            querier.ask(pause, now);
        }
    }

    /// Waits for the next scan of the rendezvous folder; `None` if there will be none.
    pub(crate) async fn neighbours(&mut self) -> Option<Vec<Entry>> {
        match &mut self.neighbours {
            Some(neighbours) => neighbours.seen().await,
            None => None,
        }
    }

    pub(crate) fn unreachable(&self, peer: PeerId) {
        if let Some(neighbours) = &self.neighbours {
            neighbours.unreachable(peer);
        }
    }

    /// Removes this node's rendezvous file.
    pub(crate) async fn stop(&mut self) {
        if let Some(neighbours) = self.neighbours.take() {
            neighbours.stop().await;
        }
    }
}

pub(crate) async fn load_address_book(path: PathBuf) -> Result<AddressBook, StartError> {
    let file = path.clone();
    let loaded = tokio::task::spawn_blocking(move || AddressBook::load(file)).await;
    let loaded = loaded.unwrap_or_else(|error| Err(io::Error::other(error)));
    loaded.map_err(|source| StartError::Storage { path, source })
}
