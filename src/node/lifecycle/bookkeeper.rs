//! Keeps the catalogue and the requests of a running process in step, in both directions.
//!
//! So a withdrawal that arrives from a peer outlasts a restart, and one that was typed here reaches later peers.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use ffp2p_net::Config;
use ffp2p_proto::{
    Hash,
    delivery::{Delivery, MAX_WAIT_MS},
};
use parking_lot::Mutex;

use crate::{
    env::Env,
    store::{
        Audience,
        kept::{
            catalogue::{Catalogue, Entry, Index, Role},
            helped::HelpedRuns,
        },
    },
    system::{activity::Working, now_ms},
};

const INTERVAL: Duration = Duration::from_millis(500);

/// The latest runs that this machine has helped with, and as many others.
const MAX_FOLLOWED: usize = 12;

#[derive(Debug)]
pub(crate) struct Bookkeeper {
    env: Env,
    network: Config,
    catalogue: Catalogue,
    /// The catalogue's last change and the revision of the requests, when they were last in step.
    synced: Mutex<Option<(Option<SystemTime>, u64)>>,
    followed: Mutex<Arc<Index>>,
}

impl Bookkeeper {
    pub(crate) fn new(env: &Env, network: &Config) -> Self {
        Self {
            env: env.clone(),
            network: network.clone(),
            catalogue: Catalogue::of(env),
            synced: Mutex::default(),
            followed: Mutex::default(),
        }
    }

    /// A helper also stays awake while a model is awaited.
    pub(crate) async fn keep_syncing(self: Arc<Self>, is_helper: bool) {
        loop {
            let _awake = (is_helper && self.is_awaited()).then(Working::new);
            tokio::time::sleep(INTERVAL).await;
            let this = Arc::clone(&self);
            if tokio::task::spawn_blocking(move || this.sync()).await.is_err() {
                return;
            }
        }
    }

    /// Whether another machine is expected to come for a model.
    fn is_awaited(&self) -> bool {
        let now = now_ms();
        self.followed().runs().any(|entry| {
            entry.awaited_until.is_some_and(|until| (now..=now + MAX_WAIT_MS).contains(&until))
                && entry.role != Role::Asked
                && !self.env.requests().is_stopped(entry.network_id)
        })
    }

    pub(super) fn record_delivery(&self, network_id: Hash, delivery: Delivery) {
        let followed = self.followed();
        for entry in followed
            .runs()
            .filter(|entry| entry.network_id == network_id && entry.awaited_until != Some(0))
        {
            self.catalogue.amend(entry, |entry| match delivery {
                Delivery::Awaited => _ = entry.awaited_until.get_or_insert(now_ms() + MAX_WAIT_MS),
                Delivery::Done => entry.awaited_until = Some(0),
            });
        }
    }

    /// The latest runs that were shared in this swarm and room, as of the last [`Bookkeeper::sync`].
    pub(crate) fn followed(&self) -> Arc<Index> {
        Arc::clone(&self.followed.lock())
    }

    /// The followed runs that this machine has helped with, if it still has the secret and the allow list that guarded them.
    pub(crate) fn helped(&self) -> Vec<Entry> {
        let followed = self.followed();
        followed
            .runs()
            .filter(|entry| entry.has_helped && self.has_guards_of(entry))
            .cloned()
            .collect()
    }

    fn has_guards_of(&self, entry: &Entry) -> bool {
        let state = self.catalogue.state();
        let audience = Audience::of(&self.network);
        entry.stores(&state).iter().all(|store| audience.check(&entry.folder_in(store)).is_ok())
    }

    /// Whether the run was stopped, and this machine keeps it only as a helper.
    fn is_withdrawn(&self, entry: &Entry) -> bool {
        entry.is_disposable && self.env.requests().is_stopped(entry.network_id)
    }

    pub(crate) fn sync(&self) {
        let mut synced = self.synced.lock();
        let state = (self.catalogue.changed(), self.env.requests().revision());
        if synced.replace(state) == Some(state) {
            return;
        }

        let whole = self.catalogue.read();
        let mut followed = whole.clone();
        let access = Vec::from_iter(self.network.access_digests().iter().map(Hash::to_string));
        followed.entries.retain(|entry| {
            entry.access.as_ref().is_some_and(|own| access.contains(own))
                && entry.scope.counts_on(&self.network)
        });
        let mut counts = [0; 2];
        followed.entries.retain(|entry| {
            let count = &mut counts[usize::from(entry.has_helped)];
            *count += 1;
            *count <= MAX_FOLLOWED
        });

        for entry in &followed.entries {
            self.env.requests().pin(entry.network_id);
            self.catalogue.sync_requests(entry, self.env.requests());
        }

        for entry in
            followed.runs().filter(|entry| self.is_withdrawn(entry) && !entry.data.is_empty())
        {
            if let Some(helped) = HelpedRuns::of(&self.env) {
                helped.erase_data(entry, &whole, |other| !self.is_withdrawn(other));
            }
            self.catalogue.amend(entry, |entry| entry.data.clear());
        }
        *self.followed.lock() = Arc::new(followed);
    }
}
