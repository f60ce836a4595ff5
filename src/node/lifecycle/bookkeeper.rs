//! Keeps the catalogue and the requests of a running process in step, in both directions.
//!
//! So a withdrawal that arrives from a peer outlasts a restart, and one that was typed here reaches later peers.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use ffp2p_net::Config;
use ffp2p_proto::{Hash, delivery::MAX_WAIT_MS};
use parking_lot::Mutex;

use super::leftovers::{Leftovers, Occasion};
use crate::{
    env::Env,
    store::{
        Audience,
        kept::catalogue::{Catalogue, Entry, Index, Role},
    },
    system::{activity::Working, now_ms},
};

const INTERVAL: Duration = Duration::from_millis(500);

/// Data also expire while nothing changes. They are looked at after this many intervals.
const INTERVALS_PER_CLEANING: u32 = 10;

/// The latest runs that this machine has helped with, and as many others. Those that only a helper keeps have a bound of
/// their own, and are always followed.
const MAX_FOLLOWED: usize = 12;

/// What the followed runs were last worked out from.
#[derive(Debug, PartialEq, Eq)]
struct Synced {
    catalogue: Option<SystemTime>,
    requests: u64,
    room: Vec<Hash>,
}

#[derive(Debug)]
pub(crate) struct Bookkeeper {
    env: Env,
    network: Config,
    catalogue: Catalogue,
    synced: Mutex<Option<Synced>>,
    followed: Mutex<Arc<Index>>,
    is_helper: bool,
    leftovers: Mutex<Leftovers>,
}

impl Bookkeeper {
    pub(crate) fn new(env: &Env, network: &Config, is_helper: bool) -> Self {
        Self {
            env: env.clone(),
            network: network.clone(),
            catalogue: Catalogue::of(env),
            synced: Mutex::default(),
            followed: Mutex::default(),
            is_helper,
            leftovers: Mutex::new(Leftovers::new(is_helper)),
        }
    }

    /// A helper also stays awake while a model is awaited.
    pub(crate) async fn keep_syncing(self: Arc<Self>) {
        for round in (0..INTERVALS_PER_CLEANING).cycle() {
            let _awake = (self.is_helper && self.is_awaited()).then(Working::new);
            tokio::time::sleep(INTERVAL).await;
            let this = Arc::clone(&self);
            let work = move || {
                this.sync();
                if round == 0 {
                    this.erase(Occasion::Routine);
                }
            };
            if tokio::task::spawn_blocking(work).await.is_err() {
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

    /// Keeps this machine awake until the machine that asked for this run has its model.
    pub(super) fn await_delivery(&self, network_id: Hash) {
        for entry in self.followed().runs() {
            if entry.network_id == network_id && entry.awaited_until.is_none() {
                let until = now_ms() + MAX_WAIT_MS;
                self.catalogue.amend(entry, |entry| _ = entry.awaited_until.get_or_insert(until));
            }
        }
    }

    /// The latest runs that were shared in this swarm and room, as of the last [`Bookkeeper::sync`].
    pub(crate) fn followed(&self) -> Arc<Index> {
        Arc::clone(&self.followed.lock())
    }

    /// The followed runs that this machine has helped with, if it still has the secret that guarded them.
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

    /// Records that this machine has the run's model.
    pub(super) fn note_complete(&self, network_id: Hash) {
        for entry in self.followed().runs() {
            if entry.network_id == network_id && entry.percent < 100 {
                self.catalogue.amend(entry, |entry| entry.percent = 100);
            }
        }
    }

    pub(super) fn set_present_job(&self, job: Option<Hash>) {
        self.leftovers.lock().set_present_job(job);
    }

    /// Deletes the data of other people's jobs that no longer need them. Call it when the process begins and ends.
    pub(crate) fn erase_leftovers(&self) {
        self.set_present_job(None);
        self.sync();
        // A process that is killed records no progress.
        for entry in self.catalogue.read().runs() {
            let has_data = entry.borrows_data() && !entry.data.is_empty();
            if has_data && entry.percent < 100 && entry.is_finished(&self.catalogue.state()) {
                self.catalogue.amend(entry, |entry| entry.percent = 100);
            }
        }
        self.erase(Occasion::StartOrExit);
    }

    fn erase(&self, occasion: Occasion) {
        let occasion =
            if self.network.room.exit().is_some() { Occasion::LeftRoom } else { occasion };
        self.leftovers.lock().erase(&self.env, &self.catalogue.read(), occasion, now_ms());
    }

    /// Stands for the room's code and its former ones, as of the last [`Bookkeeper::sync`].
    pub(super) fn room(&self) -> Vec<Hash> {
        self.synced.lock().as_ref().map(|synced| synced.room.clone()).unwrap_or_default()
    }

    pub(crate) fn sync(&self) {
        let mut synced = self.synced.lock();
        let state = Some(Synced {
            catalogue: self.catalogue.changed(),
            requests: self.env.requests().revision(),
            room: self.network.room.marks(),
        });
        if *synced == state {
            return;
        }
        *synced = state;

        let mut followed = self.catalogue.read();
        let access = self.network.access_digests();
        followed.entries.retain(|entry| {
            entry.has_access_among(&access) && entry.scope.counts_on(&self.network)
        });
        let mut counts = [0; 2];
        followed.entries.retain(|entry| {
            let count = &mut counts[usize::from(entry.has_helped)];
            *count += 1;
            *count <= MAX_FOLLOWED || (entry.is_disposable && !entry.is_removed)
        });
        followed.entries.retain(|entry| !self.catalogue.had_allow_list(entry));

        for entry in &followed.entries {
            self.env.requests().pin(entry.network_id);
            self.catalogue.sync_requests(entry, self.env.requests());
            let requests = self.env.requests().of(entry.network_id);
            if requests.is_delivered() && !requests.awaits_model() && entry.awaited_until != Some(0)
            {
                self.catalogue.amend(entry, |entry| entry.awaited_until = Some(0));
            }
        }

        self.erase(Occasion::Routine);
        *self.followed.lock() = Arc::new(followed);
    }
}
