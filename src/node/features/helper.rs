//! The side of a helper: it fetches the pieces that are leased to it, and serves their features.
//! Meanwhile it fetches what the run will need.
//!
//! Rule: helping is a courtesy, so no failure of it is an error.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use ffp2p_net::{Config, Event, Handle};
use ffp2p_proto::{Hash, NodeId};
use tokio::{
    sync::{mpsc, watch},
    task::{JoinSet, spawn_blocking},
    time::{Instant, sleep},
};

use super::{
    OwnerState, POLL_INTERVAL, model, parse,
    pieces::Pieces,
    post,
    worker::{Work, Worker},
};
use crate::{
    backbone::{Backbone, Extractor, HelperSpeed, Task, missing_networks},
    cache::files::scratch_folder,
    data::{BackboneId, disk_room, memory},
    env::Env,
    events::{
        EventSink,
        notes::{note, remind_during},
        progress::Gauge,
    },
    node::{
        description::preparation::Preparation,
        joining::network::start_node,
        peers::bulletins::read_bulletin,
        sharing::{Patience, fetch_weights, prefetch_set},
    },
    store::kept::catalogue::{Catalogue, Prefetched},
    system::pool::Pool,
};

/// An owner from which nothing arrives for this long is gone.
const SILENCE: Duration = Duration::from_secs(10);

/// Computes features or answers for a job until it has them all. Returns false if the connection was lost first.
/// `prefetched` names the data set that it fetches in advance, as a keeper.
pub(crate) async fn help(
    env: &Env,
    network: &Config,
    preparation: &Preparation,
    pool: &Arc<Pool>,
    space: u64,
    prefetched: &mut Option<String>,
    sink: &mut dyn EventSink,
) -> bool {
    let owner = preparation.announcer;
    let network = Config { run: Some(preparation.as_helper()), visits: true, ..network.clone() };
    let pieces = Arc::new(Pieces::default());
    let Ok((net, events)) = start_node(env, network.clone(), Arc::<Pieces>::clone(&pieces)).await
    else {
        return false;
    };

    let (sender, states) = watch::channel(None);
    let mut tasks = JoinSet::new();
    let leaving = until_gone(events, owner);
    let fetching = Arc::clone(&pieces).keep_fetching(net.clone(), owner);
    let following = follow(net.clone(), owner, Arc::clone(&pieces), sender, sink.gauge());
    tasks.spawn(async {
        tokio::select! {
            () = leaving => false,
            () = fetching => false,
            has_ended = following => has_ended,
        }
    });

    let space = space.min(disk_room(&scratch_folder(env)));
    let mut helper = Helper { env, preparation, network: &network, space, states };
    let loaded = helper.load(&net, pool, sink).await;
    let is_unable = loaded.is_err();
    match loaded {
        Ok(None) => {}
        Ok(Some(work)) => {
            let worker = Worker::new(env, work, Arc::clone(pool), pieces);
            tokio::join!(
                worker.run(&net, helper.states.clone(), sink),
                helper.prefetch_photos(prefetched)
            );
        }
        Err(why) => note(
            sink,
            format!("this machine cannot help with the {}: {why}", preparation.results_noun()),
        ),
    }
    net.shutdown().await;
    is_unable || matches!(tasks.join_next().await, Some(Ok(true)))
}

/// Gets the inputs that the owner's states name.
struct Helper<'a> {
    env: &'a Env,
    preparation: &'a Preparation,
    network: &'a Config,
    /// The bytes that the run may take on the disk.
    space: u64,
    states: watch::Receiver<Option<OwnerState>>,
}

impl Helper<'_> {
    /// The owner's work; `None` if it has none after all. An error says why this machine cannot help.
    async fn load(
        &mut self,
        net: &Handle,
        pool: &Arc<Pool>,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Work>, String> {
        if !self.preparation.is_prediction() {
            return self.load_backbone(net, pool, sink).await;
        }
        let state = self.wait_for(|state| state.task.is_some(), sink).await?;
        let Some(Task::Answers { model, is_fast }) = state.and_then(|state| state.task) else {
            return Ok(None);
        };

        let job = self.preparation.as_helper();
        let loaded = model::load(self.env, &job, model, is_fast, self.network, sink).await;
        Ok(Some(Work::for_answers(self.env, loaded.map_err(|error| error.to_string())?, model)))
    }

    async fn load_backbone(
        &mut self,
        net: &Handle,
        pool: &Arc<Pool>,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Work>, String> {
        // The networks are known while the owner still reads its files.
        let Some(weights) = self.fetch_named(|state| state.weights.as_ref(), sink).await? else {
            return Ok(None);
        };
        let env = self.env.clone();
        // Loading takes seconds, and the result is remembered.
        drop(spawn_blocking(move || Extractor::cached(&env, &weights)).await);
        let next =
            self.fetch_named(|state| state.timed.as_ref().or(state.backbone()), sink).await?;
        let is_timed = self.states.borrow().as_ref().is_some_and(|state| state.timed.is_some());
        if is_timed && let Some(timed) = next {
            let owner = self.preparation.announcer;
            let speed = measure_speed(self.env, net, owner, timed, Arc::clone(pool), self.space);
            post(net, &speed.await);
        }

        let Some(id) = self.fetch_named(OwnerState::backbone, sink).await? else {
            return Ok(None);
        };
        Work::for_features(self.env, &id).map(Some).map_err(|error| error.to_string())
    }

    /// The owner's first state that `is_ready`; `None` if the owner has gone before that.
    async fn wait_for(
        &mut self,
        is_ready: impl Fn(&OwnerState) -> bool,
        sink: &mut dyn EventSink,
    ) -> Result<Option<OwnerState>, String> {
        let waiting = async {
            self.states.wait_for(|state| state.as_ref().is_some_and(&is_ready)).await.ok()?.clone()
        };
        let reminder = format!("{}; waiting for it", self.preparation);
        let state = remind_during(waiting, reminder, sink).await;
        if state.as_ref().is_some_and(|state| !state.is_compatible()) {
            return Err("it rounds differently, or needs a newer ffp2p".to_owned());
        }
        Ok(state)
    }

    /// Waits until the owner names these networks, and fetches them.
    async fn fetch_named(
        &mut self,
        named: fn(&OwnerState) -> Option<&BackboneId>,
        sink: &mut dyn EventSink,
    ) -> Result<Option<BackboneId>, String> {
        let Some(state) = self.wait_for(|state| named(state).is_some(), sink).await? else {
            return Ok(None);
        };
        let missing = named(&state).map(|id| missing_networks(self.env, id)).unwrap_or_default();
        let run = self.preparation.as_helper();
        fetch_weights(self.env, &run, &missing, self.network, Patience::WhileOffered, sink).await;
        Ok(named(&state).cloned())
    }

    async fn prefetch_photos(&self, fetched: &mut Option<String>) {
        let named = |state: &Option<OwnerState>| state.as_ref()?.photos.clone();
        let mut states = self.states.clone();
        *fetched = None;
        // The owner names another set if its photos have changed, and none if other helpers are to keep them.
        while let Ok(id) =
            states.wait_for(|state| named(state) != *fetched).await.map(|it| named(&it))
        {
            fetched.clone_from(&id);
            let Some(id) = id else { continue };
            let set = Prefetched { data: id.clone(), job: self.preparation.id };
            if !Catalogue::of(self.env).record_prefetch(set) {
                *fetched = None;
                return;
            }
            let is_replaced =
                async { states.wait_for(|state| named(state) != *fetched).await.is_ok() };
            tokio::select! {
                () = prefetch_set(self.env, &id, self.space, self.preparation.as_helper(), self.network) => return,
                true = is_replaced => {}
            }
        }
    }
}

async fn until_gone(mut events: mpsc::Receiver<Event>, owner: NodeId) {
    while events.recv().await.is_some_and(|event| event != Event::Disconnected(owner)) {}
}

/// Passes on the owner's states. Returns whether it saw the end.
async fn follow(
    net: Handle,
    owner: NodeId,
    pieces: Arc<Pieces>,
    states: watch::Sender<Option<OwnerState>>,
    gauge: Gauge,
) -> bool {
    let mut last_answer = Instant::now();
    while last_answer.elapsed() < SILENCE || pieces.has_received_within(SILENCE) {
        if let Some(state) = parse::<OwnerState>(read_bulletin(&net, owner).await) {
            last_answer = Instant::now();
            gauge.raise_percent(u64::from(state.permille) / 10);
            if state.has_ended {
                return true;
            }
            states.send_replace(Some(state));
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}

const LINK_TEST_BYTES: u32 = 128 << 10;
const LINK_TEST_ROUNDS: u32 = 64;
const LINK_TEST_TIME: Duration = Duration::from_secs(1);

/// The hash of a blob of ones. Released owners serve no other, such as the zeros of a run's speed tests.
const LINK_TEST_HASH: &str = "246283d298de53912c39d32bbf2e4d8025497ecc49deaeecc2b7d322cec09305";

/// The blob that the owner serves so that helpers can time their links.
pub(super) fn link_test_blob(hash: &Hash) -> Option<Bytes> {
    (Hash::from_hex(LINK_TEST_HASH)? == *hash).then(|| vec![1; LINK_TEST_BYTES as usize].into())
}

/// Times this machine's processor and link, and states its room, for an owner that plans by `--time`.
async fn measure_speed(
    env: &Env,
    net: &Handle,
    owner: NodeId,
    id: BackboneId,
    pool: Arc<Pool>,
    space: u64,
) -> Option<HelperSpeed> {
    let env = env.clone();
    let timed =
        move || Some(Backbone::cached_in(&env, &id).ok()?.steady_seconds_per_photo(&pool, &id));
    let seconds_per_photo = spawn_blocking(timed).await.ok()??;

    let began = Instant::now();
    let mut rounds = 0;
    while rounds < LINK_TEST_ROUNDS && began.elapsed() < LINK_TEST_TIME {
        net.fetch_part(owner, Hash::from_hex(LINK_TEST_HASH)?, 0, LINK_TEST_BYTES).await.ok()?;
        rounds += 1;
    }
    let bytes_per_second = f64::from(rounds * LINK_TEST_BYTES) / began.elapsed().as_secs_f64();
    Some(HelperSpeed {
        seconds_per_photo,
        bytes_per_second,
        disk_bytes: Some(space),
        memory_bytes: memory::room(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_blob_has_its_hash() {
        let hash = Hash::from_hex(LINK_TEST_HASH).unwrap();
        assert_eq!(Hash::of(&link_test_blob(&hash).unwrap()), hash);
    }
}
