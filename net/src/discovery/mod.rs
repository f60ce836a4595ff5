//! Peer discovery: mDNS, the rendezvous folder and the address book, plus a report of the search.
//!
//! Discovered addresses go to the dialer, which decides when to try them.

pub(crate) mod address_book;
pub(crate) mod mdns;
mod mdns_packet;
pub(crate) mod multicast;
pub(crate) mod rendezvous;
pub(crate) mod rendezvous_task;
pub(crate) mod report;
pub(crate) mod search_log;

use std::io;
use std::path::PathBuf;

use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use crate::address;
use crate::config::Config;
use crate::discovery::address_book::AddressBook;
use crate::discovery::mdns::{Mdns, Sighting};
use crate::discovery::rendezvous::Entry;
use crate::discovery::rendezvous_task::RendezvousTask;
use crate::error::StartError;
use crate::wire::greeting::Greeting;

/// What a mechanism has found.
pub(crate) enum News {
    Heard(Vec<Sighting>),
    /// A scan of the rendezvous folder.
    Neighbours(Vec<Entry>),
}

#[derive(Debug)]
pub(crate) struct Discovery {
    mdns: Option<Mdns>,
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
        Ok(Self { mdns: config.mdns.then(|| Mdns::new(peer)), neighbours })
    }

    /// Publishes our listen addresses.
    pub(crate) fn listening(&mut self, here: Vec<Multiaddr>) {
        if let Some(mdns) = &mut self.mdns {
            mdns.listening(here.iter().filter_map(address::socket).collect());
        }
        if let Some(neighbours) = &self.neighbours {
            neighbours.listening(here);
        }
    }

    /// Sends the multicasts that are due, and returns the addresses that are no longer announced.
    pub(crate) fn on_tick(&mut self, peers: usize, now: Instant) -> Vec<Sighting> {
        self.mdns.as_mut().map(|mdns| mdns.on_tick(peers, now)).unwrap_or_default()
    }

    /// Waits for news; `None` if there will be none.
    pub(crate) async fn news(&mut self) -> Option<News> {
        let heard = async { Some(self.mdns.as_mut()?.heard().await) };
        let scanned = async { self.neighbours.as_mut()?.seen().await };
        tokio::select! {
            Some(heard) = heard => Some(News::Heard(heard)),
            Some(entries) = scanned => Some(News::Neighbours(entries)),
            else => None,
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
