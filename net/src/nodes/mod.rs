//! The nodes of one endpoint. They come and go with runs and downloads, and share its connections.

pub(crate) mod local_node;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ffp2p_proto::Hash;
use ffp2p_proto::seats::{Offer, Seats};
use futures::future::{FutureExt as _, select_all};
use libp2p::PeerId;
use libp2p::gossipsub::{self, MessageAcceptance};
use libp2p::request_response::{OutboundRequestId, ResponseChannel};
use tokio::time::Instant;

use self::local_node::{LocalNode, Wakeup};
use crate::access::machine::MachineId;
use crate::connection::peers::{Peer, Peers};
use crate::event::Event;
use crate::exchange::blob_serving::{self, ArchiveSource, Lookup, NoBlobs};
use crate::exchange::broadcasts::Relayed;
use crate::exchange::inbound::Sender;
use crate::exchange::run_requests::RunRequests;
use crate::io::{Io, behaviour};
use crate::wire::frames::direct::Note;
use crate::wire::frames::{Answer, Envelope, NO_RUN};
use crate::wire::messages::ListedNode;
use crate::wire::node_id::Slot;

/// A problem is reported only once, so a new node gets those of the recent past.
const MAX_PROBLEMS: usize = 16;
const MAX_PROBLEM_AGE: Duration = Duration::from_mins(10);

pub(crate) struct Nodes {
    all: BTreeMap<Slot, LocalNode>,
    machine: MachineId,
    requests: RunRequests,
    archive: ArchiveSource,
    problems: VecDeque<(Instant, Event)>,
    offer: Option<Offer>,
    /// Counts the changes of the offer and of the listed nodes.
    changes: u64,
}

impl Nodes {
    pub(crate) fn new(machine: MachineId, requests: RunRequests) -> Self {
        Self {
            all: BTreeMap::new(),
            machine,
            requests,
            archive: Arc::new(|_| Arc::new(NoBlobs)),
            problems: VecDeque::new(),
            offer: None,
            changes: 0,
        }
    }

    pub(crate) fn machine(&self) -> MachineId {
        self.machine
    }

    pub(crate) fn requests(&self) -> &RunRequests {
        &self.requests
    }

    /// A number that grows whenever the nodes or the requests change.
    pub(crate) fn revision(&self) -> u64 {
        self.changes + self.requests().revision()
    }

    pub(crate) fn listed(&self) -> Vec<ListedNode> {
        self.all.values().map(LocalNode::listed).collect()
    }

    pub(crate) fn get_mut(&mut self, slot: Slot) -> Option<&mut LocalNode> {
        self.all.get_mut(&slot)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut LocalNode> {
        self.all.values_mut()
    }

    pub(crate) fn awaiting(&mut self, request: OutboundRequestId) -> Option<&mut LocalNode> {
        self.iter_mut().find(|node| node.awaits(request))
    }

    pub(crate) fn has_room(&self) -> bool {
        self.all.values().all(LocalNode::has_room)
    }

    pub(crate) fn set_archive(&mut self, archive: ArchiveSource) {
        self.archive = archive;
    }

    pub(crate) fn offer(&self) -> Option<Offer> {
        self.offer
    }

    pub(crate) fn set_offer(&mut self, offer: Option<Offer>) {
        self.changes += u64::from(self.offer != offer);
        self.offer = offer;
    }

    pub(crate) fn set_seats(&mut self, slot: Slot, seats: Option<Seats>) {
        let has_changed = self.get_mut(slot).is_some_and(|node| node.set_seats(seats));
        self.changes += u64::from(has_changed);
    }

    /// Waits for the next wakeup of any node. Cancel-safe.
    pub(crate) async fn next_wakeup(&mut self) -> (Slot, Wakeup) {
        if self.all.is_empty() {
            return std::future::pending().await;
        }
        let each = self
            .all
            .iter_mut()
            .map(|(slot, node)| Box::pin(node.next_wakeup().map(|wakeup| (*slot, wakeup))));
        select_all(each).await.0
    }

    pub(crate) fn add(&mut self, io: &mut Io, peers: &Peers, mut node: LocalNode) {
        if let Some(run) = node.listed().run {
            // Other runs may have displaced its requests since the peers sent them.
            self.requests().pin(run);
            for (_, peer) in peers.greeted() {
                self.take_records(peer, |other| other == run);
            }
            if let Err(error) = io.swarm.behaviour_mut().gossip.subscribe(&behaviour::topic(run)) {
                tracing::error!("no broadcasts will be received: {error}");
            }
        }

        self.problems.retain(|(at, _)| at.elapsed() < MAX_PROBLEM_AGE);
        for (_, problem) in self.problems.iter().rev() {
            node.emit(problem.clone());
        }
        self.all.insert(node.listed().slot, node);
        self.changes += 1;
    }

    /// Removes the nodes that have left. Returns whether one of them was no visitor.
    pub(crate) fn remove_departed(&mut self, io: &mut Io) -> bool {
        let departed: Vec<_> =
            self.all.values().filter(|node| node.has_left()).map(LocalNode::listed).collect();
        for node in &departed {
            self.all.remove(&node.slot);
        }
        self.changes += departed.len() as u64;

        for run in departed.iter().filter_map(|node| node.run) {
            if self.all.values().all(|node| node.listed().run != Some(run)) {
                io.swarm.behaviour_mut().gossip.unsubscribe(&behaviour::topic(run));
            }
        }

        let has_run_ended = departed.iter().any(|node| !node.visits);
        if has_run_ended {
            self.problems.clear();
        }
        has_run_ended
    }

    pub(crate) fn forget_problems(&mut self) {
        self.problems.clear();
    }

    /// Passes an event of the endpoint on to all nodes.
    pub(crate) fn emit(&mut self, event: Event) {
        for node in self.iter_mut() {
            node.emit(event.clone());
        }
        if matches!(
            event,
            Event::Refused { .. } | Event::KeptOut { .. } | Event::CopiedIdentity { .. }
        ) {
            self.problems.push_front((Instant::now(), event));
            self.problems.truncate(MAX_PROBLEMS);
        }
    }

    /// Merges the requests in a peer's presence.
    pub(crate) fn take_records(&self, peer: &Peer, is_wanted: impl Fn(Hash) -> bool) {
        for (run, records) in peer.presence().into_iter().flat_map(|presence| &presence.records) {
            if is_wanted(*run) {
                self.requests().merge(*run, records);
            }
        }
    }

    /// Updates each node's view of its peers. Call it after any change of the nodes, the peers or the requests.
    pub(crate) fn update(&mut self, io: &mut Io, peers: &Peers) {
        for node in self.all.values_mut() {
            if let Some(run) = node.listed().run {
                self.requests.pin(run);
            }
            node.update(io, peers);
        }
    }

    pub(crate) fn on_request(
        &mut self,
        io: &mut Io,
        peers: &Peers,
        peer: &Peer,
        Envelope { from, to, request }: Envelope,
        channel: ResponseChannel<Answer>,
    ) {
        if request.run == NO_RUN {
            let Ok(lookup) = Lookup::try_from(request.kind) else {
                return io.respond(channel, Answer::OtherRun);
            };
            let archive = (self.archive)(peer.machine());
            return blob_serving::serve(&archive, io, lookup, peer.key(), Arc::default(), channel);
        }

        match self.all.get_mut(&to) {
            Some(node) => node.on_request(io, peers, Sender { peer, slot: from }, request, channel),
            None => io.respond(channel, Answer::OtherRun),
        }
    }

    pub(crate) fn on_note(
        &mut self,
        io: &mut Io,
        peers: &Peers,
        id: PeerId,
        sender: Sender<'_>,
        to: Slot,
        note: Note,
    ) {
        if let Some(node) = self.all.get_mut(&to) {
            node.on_note(io, peers, id, sender, note);
        }
    }

    /// Delivers the gossip that `neighbour` has sent or relayed.
    pub(crate) fn on_gossip(
        &mut self,
        io: &mut Io,
        peers: &Peers,
        message: &gossipsub::Message,
    ) -> Relayed {
        let mut relayed = Relayed::only(MessageAcceptance::Ignore);
        for node in self.all.values_mut() {
            if node.remotes().topic() == Some(&message.topic) {
                relayed = node.on_gossip(io, peers, message);
            }
        }
        relayed
    }
}
