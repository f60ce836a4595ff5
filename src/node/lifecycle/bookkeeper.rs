//! Keeps the catalogue and the requests of a running process in step, in both directions.
//!
//! So a withdrawal that arrives from a peer outlasts a restart, and one that was typed here reaches later peers.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use ffp2p_net::Config;
use parking_lot::Mutex;

use crate::{
    node::joining::network::endpoint::requests,
    store::kept::{
        catalogue::{Catalogue, Entry, Index},
        helped::HelpedRuns,
    },
};

const INTERVAL: Duration = Duration::from_millis(500);

/// The latest runs that this machine has helped with, and as many others.
const MAX_FOLLOWED: usize = 12;

#[derive(Debug)]
pub(crate) struct Bookkeeper {
    network: Config,
    access: String,
    catalogue: Catalogue,
    /// The catalogue's last change and the revision of the requests, when they were last in step.
    synced: Mutex<Option<(Option<SystemTime>, u64)>>,
    followed: Mutex<Arc<Index>>,
}

impl Bookkeeper {
    pub(crate) fn new(network: &Config) -> Self {
        Self {
            network: network.clone(),
            access: network.access_digest().to_string(),
            catalogue: Catalogue::of_user(),
            synced: Mutex::default(),
            followed: Mutex::default(),
        }
    }

    pub(crate) async fn keep_syncing(self: Arc<Self>) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let this = Arc::clone(&self);
            if tokio::task::spawn_blocking(move || this.sync()).await.is_err() {
                return;
            }
        }
    }

    /// The latest runs that were shared in this swarm and with this secret, as of the last [`Bookkeeper::sync`].
    pub(crate) fn followed(&self) -> Arc<Index> {
        Arc::clone(&self.followed.lock())
    }

    pub(crate) fn sync(&self) {
        let mut synced = self.synced.lock();
        let state = (self.catalogue.changed(), requests().revision());
        if synced.replace(state) == Some(state) {
            return;
        }
        let whole = self.catalogue.read();
        let mut followed = whole.clone();
        followed.entries.retain(|entry| {
            entry.access.as_ref() == Some(&self.access) && entry.scope.counts_on(&self.network)
        });
        let mut counts = [0; 2];
        followed.entries.retain(|entry| {
            let count = &mut counts[usize::from(entry.has_helped)];
            *count += 1;
            *count <= MAX_FOLLOWED
        });
        for entry in &followed.entries {
            requests().pin(entry.network_id);
            self.catalogue.sync_requests(entry, requests());
        }
        let is_withdrawn =
            |entry: &Entry| entry.is_disposable && requests().is_stopped(entry.network_id);
        for entry in followed.runs().filter(|entry| is_withdrawn(entry) && !entry.data.is_empty()) {
            HelpedRuns::of_user()
                .iter()
                .for_each(|helped| helped.erase_data(entry, &whole, |other| !is_withdrawn(other)));
            self.catalogue.amend(entry, |entry| entry.data.clear());
        }
        *self.followed.lock() = Arc::new(followed);
    }
}
