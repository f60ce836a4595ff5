//! The side of the machine with the photos: it posts the leases, serves the pieces and fetches their features.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use ffp2p_net::{BlobSource, Event, Handle, cut, index_of};
use ffp2p_proto::{
    BlobRef, Hash, NodeId, PieceLeases,
    transfer::keepers::{COPIES, rank},
};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::{HelperState, OwnerState, POLL_INTERVAL, encode, helper, model::ServedModel, parse};
use crate::{
    backbone::{Task, Team},
    cache::sets::hash_in,
    data::{BackboneId, counted},
    env::Env,
    events::{self, EventSink, NoteKind, notes::note, progress::Gauge},
    ff::Rounding,
    node::{
        peers::bulletins::{BulletinReader, News},
        sharing::{Fetched, ServedSet, ServedWeights},
    },
    text::thousands,
};

/// Peers beyond this many are called by their ids.
const MAX_NAMES: usize = 1024;

#[derive(Debug)]
pub(crate) struct PhotoOwner {
    env: Env,
    team: Team,
    /// For a job that applies a model.
    model: Option<ServedModel>,
    /// The served networks, which change if the photos get other networks than expected.
    weights: Mutex<Option<(BackboneId, Arc<ServedWeights>)>>,
    /// The served photos, with the id of their set, which changes if the folder is read again.
    photos: Mutex<Option<(String, Option<Arc<ServedSet>>)>>,
    names: Mutex<BTreeMap<NodeId, String>>,
    /// The peers that have asked for the data set.
    fetchers: Mutex<BTreeSet<NodeId>>,
}

#[derive(Debug, Default)]
struct Peer {
    /// The features that are on their way, by piece.
    fetching: BTreeMap<Hash, Incoming>,
    /// Whether the peer has posted a helper's state.
    is_helping: bool,
}

#[derive(Debug)]
struct Incoming {
    task: Task,
    features: BlobRef,
}

/// The connected peers. The limit on connections bounds their number.
type Peers = BTreeMap<NodeId, Peer>;

/// The helpers that will keep this set in the run, and so fetch it in advance.
fn keepers(set: &str, net: &Handle, peers: &Peers) -> Vec<NodeId> {
    let Some(set) = hash_in(set) else { return Vec::new() };
    let mut helpers = Vec::from_iter(net.machines());
    helpers.retain(|(node, _)| peers.get(node).is_some_and(|peer| peer.is_helping));
    helpers.sort_by_cached_key(|(_, machine)| rank(set, *machine));
    helpers.into_iter().map(|(node, _)| node).take(COPIES - 1).collect()
}

impl BlobSource for PhotoOwner {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        self.team
            .inputs(hash)
            .or_else(|| helper::link_test_blob(hash))
            .or_else(|| self.model.as_ref()?.get(hash))
            .or_else(|| self.served_weights()?.get(hash))
    }

    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        match self.served_photos(hash) {
            Some(set) => set.part(offset, len),
            None => cut(&self.get(hash)?, offset, len),
        }
    }

    fn image_width(&self, hash: &Hash) -> Option<usize> {
        match self.team.inputs(hash) {
            Some(_) => self.team.round()?.format.image_width(),
            None => self.served_photos(hash)?.image_width(),
        }
    }

    fn on_served(&self, hash: &Hash, to: NodeId) {
        if self.team.timed().is_some() && helper::link_test_blob(hash).is_none() {
            self.team.note_download();
        }
        let mut fetchers = self.fetchers.lock();
        if self.served_photos(hash).is_some() && fetchers.len() < MAX_NAMES {
            fetchers.insert(to);
        }
    }

    fn index(&self, file: BlobRef) -> Option<Bytes> {
        match self.served_photos(&file.hash) {
            Some(set) => Some(set.manifest_page(file)),
            None => index_of(file.size, |offset, len| self.part(&file.hash, offset, len)),
        }
    }
}

impl PhotoOwner {
    pub(crate) fn new(env: &Env, leases: PieceLeases) -> Self {
        Self {
            env: env.clone(),
            team: Team::new(leases),
            model: None,
            weights: Mutex::default(),
            photos: Mutex::default(),
            names: Mutex::default(),
            fetchers: Mutex::default(),
        }
    }

    pub(crate) fn with_model(self, model: ServedModel) -> Self {
        Self { model: Some(model), ..self }
    }

    fn served_weights(&self) -> Option<Arc<ServedWeights>> {
        let id = self.team.weights()?;
        let mut served = self.weights.lock();
        served.take_if(|(earlier, _)| *earlier != id);
        let (_, weights) =
            served.get_or_insert_with(|| (id.clone(), ServedWeights::of(&self.env, &id).into()));
        Some(Arc::clone(weights))
    }

    fn served_photos(&self, hash: &Hash) -> Option<Arc<ServedSet>> {
        let photos = self.team.photos()?;
        let mut served = self.photos.lock();
        served.take_if(|(earlier, _)| earlier != photos.id());
        let (_, set) = served
            .get_or_insert_with(|| (photos.id().to_owned(), ServedSet::new(&photos).map(Arc::new)));
        set.clone().filter(|set| set.hash() == *hash)
    }

    pub(crate) fn team(&self) -> &Team {
        &self.team
    }

    /// Runs until the network ends.
    pub(crate) async fn serve(
        &self,
        net: &Handle,
        events: &mut mpsc::Receiver<Event>,
        gauge: &Gauge,
    ) {
        let mut peers = Peers::new();
        let mut reader = BulletinReader::new(net.clone(), POLL_INTERVAL);
        while let Some(news) = reader.next(events).await {
            match news {
                News::Event(event) => self.on_event(&mut peers, *event),
                News::Round => self.post(net, &peers, gauge),
                News::Bulletin(node, bytes) => {
                    let Some(peer) = peers.get_mut(&node) else { continue };
                    if let Some(state) = parse(bytes.clone()) {
                        self.on_state(net, node, peer, &state);
                    } else if let Some(speed) = parse(bytes) {
                        self.team.note_speed(node, speed);
                    }
                }
            }
        }
    }

    /// Each helper reads only its own leases, so the traffic grows no faster than the team.
    fn post(&self, net: &Handle, peers: &Peers, gauge: &Gauge) {
        let common = self.state(gauge);
        let mut states = BTreeMap::new();
        for (helper, piece) in self.team.leases() {
            states.entry(helper).or_insert_with(|| common.clone()).leases.push(piece);
        }
        if let Some(photos) = self.team.photos() {
            for keeper in keepers(photos.id(), net, peers) {
                let state = states.entry(keeper).or_insert_with(|| common.clone());
                state.photos = Some(photos.id().to_owned());
            }
        }
        net.post_each(
            encode(&common),
            states.iter().map(|(helper, state)| (*helper, encode(state))).collect(),
        );
    }

    fn state(&self, gauge: &Gauge) -> OwnerState {
        static ROUNDING: OnceLock<Rounding> = OnceLock::new();
        OwnerState {
            weights: self.team.weights(),
            photos: None,
            task: self.team.round().map(|round| round.task),
            rounding: *ROUNDING.get_or_init(Rounding::measured),
            timed: self.team.timed(),
            leases: Vec::new(),
            has_ended: self.team.tally().is_some(),
            permille: gauge.prepared().permille(),
        }
    }

    fn on_state(&self, net: &Handle, node: NodeId, peer: &mut Peer, state: &HelperState) {
        let Some(round) = self.team.round() else { return };
        self.team.admit(node);
        peer.is_helping = true;
        for (_, piece) in self.team.leases().into_iter().filter(|(helper, _)| *helper == node) {
            if !peer.fetching.contains_key(&piece.hash)
                && let Some(inputs) = self.team.count_in(&piece.hash)
                && let Some(features) = state.result_of(piece.hash, inputs, &round)
            {
                peer.fetching.insert(piece.hash, Incoming { task: round.task.clone(), features });
                net.fetch(features, node);
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events do not concern features")]
    fn on_event(&self, peers: &mut Peers, event: Event) {
        match event {
            Event::Greeted { peer, name } => {
                let mut names = self.names.lock();
                if names.len() < MAX_NAMES {
                    names.insert(peer, name);
                }
            }
            Event::Connected(node) => drop(peers.insert(node, Peer::default())),
            Event::Disconnected(node) => {
                peers.remove(&node);
                self.team.remove(node);
            }
            Event::Fetched { blob, bytes } => {
                for (node, peer) in peers {
                    for (piece, incoming) in
                        peer.fetching.iter().filter(|(_, incoming)| incoming.features == blob)
                    {
                        self.team.deliver(*node, &incoming.task, *piece, bytes.clone());
                    }
                    peer.fetching.retain(|_, incoming| incoming.features != blob);
                }
            }
            Event::FetchFailed { hash, from, .. } => {
                if let Some(peer) = peers.get_mut(&from) {
                    peer.fetching.retain(|_, incoming| incoming.features.hash != hash);
                }
            }
            _ => {}
        }
    }

    /// Tells the user who has fetched the photos, and who has computed what.
    pub(crate) fn report(&self, sink: &mut dyn EventSink) {
        let names = self.names.lock().clone();
        let name = |node: &NodeId| names.get(node).cloned().unwrap_or_else(|| node.to_string());
        let fetchers: BTreeSet<String> = self.fetchers.lock().iter().map(name).collect();
        for by in fetchers {
            sink.on_event(&events::Event::Fetched { by, what: Fetched::Data.name().to_owned() });
        }
        let Some((tally, round)) = self.team.tally().zip(self.team.round()) else {
            return sink.on_note(NoteKind::Routine, "there were no features to compute");
        };
        let noun = round.format.noun();
        let results = round.task.results_noun();
        let mut shares =
            format!("this machine computed the {results} of {}", counted(tally.own, noun));
        for (helper, photos) in &tally.helpers {
            shares += &format!(", {} those of {}", name(helper), thousands(*photos as u64));
        }
        if tally.audited > 0 {
            shares += &format!("; it checked {} of the others", counted(tally.audited, noun));
        }
        if tally.cross_checked > 0 {
            shares += &format!(", and helpers checked {}", thousands(tally.cross_checked as u64));
        }
        sink.on_note(NoteKind::Routine, &shares);
        for helper in tally.expelled.iter().map(name) {
            note(
                sink,
                format!("{helper} sent wrong {results}, so all its {noun}s were computed again"),
            );
        }
    }
}
