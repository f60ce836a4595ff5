//! The side of a helper: it fetches the pieces that are leased to it, and serves their features.
//!
//! Rule: photos stay in memory, and only as long as their lease. Helping is a courtesy, so no failure of it is an error.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use ffp2p_net::{BlobSource, Config, Event, Handle};
use ffp2p_proto::{BlobRef, Hash, NodeId};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep},
};

use super::bulletins::{HelperState, OwnerState, POLL_INTERVAL, PieceResult, parse, post};
use crate::{
    backbone::{Backbone, missing_networks},
    data::{BackboneId, counted},
    events::{
        EventSink,
        notes::{WaitReporter, note, remind_during},
    },
    node::{
        description::preparation::Preparation,
        joining::network::defaults::on_any_port,
        peers::bulletins::read_bulletin,
        sharing::{Patience, fetch_weights},
    },
    system::{activity::Working, pool::Pool},
};

/// An owner that does not answer for this long is gone.
const SILENCE: Duration = Duration::from_secs(10);

#[derive(Debug)]
enum Progress {
    Fetching,
    Fetched(Bytes),
    Computing,
    Done { hash: Hash, features: Bytes },
}

/// The pieces that are leased to this machine.
#[derive(Debug, Default)]
struct Pieces(Mutex<BTreeMap<Hash, Progress>>);

impl BlobSource for Pieces {
    fn get(&self, wanted: &Hash) -> Option<Bytes> {
        self.0.lock().values().find_map(|progress| {
            let Progress::Done { hash, features } = progress else { return None };
            (hash == wanted).then(|| features.clone())
        })
    }
}

impl Pieces {
    /// Forgets the pieces whose lease has ended, and returns those that are to be fetched.
    fn renew(&self, leased: &[BlobRef]) -> Vec<BlobRef> {
        let mut pieces = self.0.lock();
        pieces.retain(|hash, _| leased.iter().any(|piece| piece.hash == *hash));
        let new: Vec<_> =
            leased.iter().copied().filter(|piece| !pieces.contains_key(&piece.hash)).collect();
        pieces.extend(new.iter().map(|piece| (piece.hash, Progress::Fetching)));
        new
    }

    fn advance(&self, piece: Hash, progress: Progress) {
        self.0.lock().entry(piece).and_modify(|before| *before = progress);
    }

    /// The first of these pieces that has arrived. It then counts as begun.
    fn begin(&self, leased: &[BlobRef]) -> Option<(Hash, Bytes)> {
        let mut pieces = self.0.lock();
        let (hash, pixels) = leased.iter().find_map(|piece| {
            let Progress::Fetched(pixels) = pieces.get(&piece.hash)? else { return None };
            Some((piece.hash, pixels.clone()))
        })?;
        pieces.insert(hash, Progress::Computing);
        Some((hash, pixels))
    }

    fn state(&self) -> HelperState {
        let result = |(piece, progress): (&Hash, &Progress)| {
            let Progress::Done { hash, .. } = progress else { return None };
            Some(PieceResult { piece: *piece, features: *hash })
        };
        HelperState { results: self.0.lock().iter().filter_map(result).collect() }
    }
}

/// Computes features for a run in preparation until it has them all. Returns false if the connection was lost first.
pub(crate) async fn help(
    network: &Config,
    preparation: &Preparation,
    pool: &Arc<Pool>,
    sink: &mut dyn EventSink,
) -> bool {
    let owner = preparation.announcer;
    let run = preparation.as_helper();
    let network = Config { run: Some(run.clone()), visits: true, ..on_any_port(network) };
    let pieces = Arc::new(Pieces::default());
    let Ok((net, events)) = ffp2p_net::spawn(network.clone(), Arc::<Pieces>::clone(&pieces)).await
    else {
        return false;
    };
    let (sender, mut states) = watch::channel(None);
    let mut tasks = JoinSet::new();
    let receiving = receive(events, owner, Arc::clone(&pieces));
    let following = follow(net.clone(), owner, sender);
    tasks.spawn(async {
        tokio::select! {
            () = receiving => false,
            has_ended = following => has_ended,
        }
    });
    let first_state = async { states.wait_for(Option::is_some).await.ok()?.clone() };
    let offer = remind_during(first_state, format!("{preparation}; waiting for it"), sink)
        .await
        .and_then(|state| Some((state.backbone.clone()?, state.is_compatible())));
    let mut is_unable = offer.is_some();
    match offer {
        None => {}
        Some((_, false)) => note(
            sink,
            "this machine cannot help with the photos: it rounds differently, or needs a newer ffp2p",
        ),
        Some((id, true)) => {
            fetch_weights(&run, &missing_networks(&id), &network, Patience::WhileOffered, sink)
                .await;
            match Backbone::cached(&id) {
                Ok(backbone) => {
                    is_unable = false;
                    let worker = Arc::new(Worker { id, backbone, pool: Arc::clone(pool), pieces });
                    let photos = worker.run(&net, owner, states, sink).await;
                    note(
                        sink,
                        format!(
                            "this machine computed the features of {}",
                            counted(photos, "photo")
                        ),
                    );
                }
                Err(error) => {
                    note(sink, format!("this machine cannot help with the photos: {error}"))
                }
            }
        }
    }
    net.shutdown().await;
    is_unable || matches!(tasks.join_next().await, Some(Ok(true)))
}

/// Takes the pieces that arrive, until the owner leaves.
async fn receive(mut events: mpsc::Receiver<Event>, owner: NodeId, pieces: Arc<Pieces>) {
    while let Some(event) = events.recv().await
        && event != Event::Disconnected(owner)
    {
        if let Event::Fetched { blob, bytes } = event {
            pieces.advance(blob.hash, Progress::Fetched(bytes));
        } else if let Event::FetchFailed { hash, .. } = event {
            // It is asked for again as long as it is leased.
            pieces.0.lock().remove(&hash);
        }
    }
}

/// Passes on the owner's states from the beginning of the work. Returns whether it saw the end.
async fn follow(net: Handle, owner: NodeId, states: watch::Sender<Option<OwnerState>>) -> bool {
    let mut last_answer = Instant::now();
    while last_answer.elapsed() < SILENCE {
        if let Some(state) = parse::<OwnerState>(read_bulletin(&net, owner).await) {
            last_answer = Instant::now();
            if state.has_ended {
                return true;
            }
            if state.backbone.is_some() {
                states.send_replace(Some(state));
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}

struct Worker {
    id: BackboneId,
    backbone: Arc<Backbone>,
    pool: Arc<Pool>,
    pieces: Arc<Pieces>,
}

impl Worker {
    /// Returns the number of photos that it has computed.
    async fn run(
        self: Arc<Self>,
        net: &Handle,
        owner: NodeId,
        mut states: watch::Receiver<Option<OwnerState>>,
        sink: &mut dyn EventSink,
    ) -> usize {
        let mut computing = JoinSet::new();
        let mut photos = 0;
        let mut has_begun = false;
        let mut notes = WaitReporter::default();
        let _working = Working::new();
        loop {
            let leased = states
                .borrow_and_update()
                .as_ref()
                .map(|state| state.pieces_of(net.id(), &self.id))
                .unwrap_or_default();
            self.pieces.renew(&leased).into_iter().for_each(|piece| net.fetch(piece, owner));
            post(net, &self.pieces.state());
            if computing.is_empty()
                && let Some((piece, pixels)) = self.pieces.begin(&leased)
            {
                has_begun = true;
                let worker = Arc::clone(&self);
                computing.spawn_blocking(move || worker.compute(piece, &pixels));
            }
            notes.update(
                sink,
                has_begun.then(|| "computing the features of some of its photos".to_owned()),
            );
            tokio::select! {
                changed = states.changed() => if changed.is_err() {
                    return photos;
                },
                Some(Ok(count)) = computing.join_next() => photos += count,
            }
        }
    }

    fn compute(&self, piece: Hash, pixels: &[u8]) -> usize {
        let photos: Vec<&[u8]> = pixels.chunks_exact(self.id.frame().values()).collect();
        let features =
            self.pool.inside(|| self.backbone.features_on(&self.pool, &self.id, &photos));
        self.pieces.advance(
            piece,
            Progress::Done { hash: Hash::of(&features), features: features.into() },
        );
        photos.len()
    }
}
