//! The transport between nodes: messages and blobs on their way.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use crate::sim::events::{Event, Moment};
use crate::sim::forecast;
use crate::sim::network::byzantine;
use crate::sim::network::cables::Cables;
use crate::sim::network::links::Links;
use crate::sim::scenario::{Scenario, Sent};
use crate::sim::stage::Stage;
use crate::{BlobRef, Hash, Input, Message, NodeId, speed_test_len};

/// The time after which a fetch that got no answer fails, ms.
const FETCH_TIMEOUT_MS: u64 = 2_000;

/// Peers to which a node forwards gossip; its source sends to all.
const GOSSIP_MESH: usize = 4;

/// The most connections of a node. Where there are more nodes, they forward all gossip.
const MAX_LINKS: usize = 64;

/// The links and their counters.
#[derive(Debug)]
pub(crate) struct Transport {
    pub(crate) links: Links,
    traffic: Traffic,
    /// Pairs of node and peer: the node believes in their link, but doubts that anything passes.
    doubted: BTreeSet<(usize, usize)>,
    /// The last request for blobs: from, to, and when.
    asked: Option<(usize, usize, Moment)>,
    messages: u64,
    blobs: u64,
}

impl Transport {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let links = Links::new(scenario);
        let traffic = Traffic::new(scenario);
        Self { links, traffic, doubted: BTreeSet::new(), asked: None, messages: 0, blobs: 0 }
    }

    pub(crate) fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// Messages sent, counted once for each receiver.
    pub(crate) fn messages(&self) -> u64 {
        self.messages
    }

    /// Blobs delivered.
    pub(crate) fn blobs(&self) -> u64 {
        self.blobs
    }

    /// The nodes that a gossiped message can reach, each with the path of nodes to it.
    fn paths(&self, stage: &Stage, from: usize) -> Vec<Vec<usize>> {
        let mut paths = Vec::new();
        let mut seen = vec![false; stage.nodes.len()];
        seen[from] = true;
        let mut unseen = stage.nodes.living().count().saturating_sub(1);
        let mut open = VecDeque::from([vec![from]]);
        while let Some(path) = open.pop_front() {
            let Some(&end) = path.last() else { continue };
            for (next, node) in stage.nodes.iter().enumerate() {
                if unseen == 0 {
                    break;
                }
                let passes = node.alive
                    && self.links.is_up(end, next)
                    && self.links.is_open(&stage.nodes, end, next);
                if passes && !std::mem::replace(&mut seen[next], true) {
                    unseen -= 1;
                    open.push_back(path.iter().copied().chain([next]).collect());
                }
            }
            if path.len() > 1 {
                paths.push(path);
            }
        }
        paths
    }

    /// Sends a message over each link. If its sender knows that this misses a node, gossip takes it to all that it can reach.
    pub(crate) fn broadcast(&mut self, stage: &mut Stage, node: usize, message: Message) {
        let called = if let Message::Call(called) = &message { &called[..] } else { &[] };
        let called = called.iter().filter_map(|id| stage.nodes.number(*id));
        // The ping that goes with a call is answered at once, unless the link is cut.
        let cut = called.filter(|peer| !self.links.can_connect(&stage.nodes, node, *peer));
        self.doubted.extend(cut.map(|peer| (node, peer)));

        let message = Rc::new(message);
        let mut paths = self.paths(stage, node);
        let is_relayed = paths.len() > MAX_LINKS
            || paths.iter().any(|path| {
                let to = path[path.len() - 1];
                path.len() > 2
                    && (!self.links.is_up(node, to) || self.doubted.contains(&(node, to)))
            });
        paths.retain(|path| is_relayed || path.len() == 2);

        let (size, copies) = if is_relayed {
            (forecast::gossip_bytes(&message), paths.len().min(GOSSIP_MESH) as u64)
        } else {
            (forecast::direct_bytes(&message), 1)
        };
        for path in paths {
            let to = path[path.len() - 1];
            self.traffic.gossip(stage, &mut self.links.cables, node, to, size, copies);
            self.transmit(stage, &path, &message);
        }
    }

    /// Sends a message to one peer, if there is a link to it.
    pub(crate) fn send(&mut self, stage: &mut Stage, node: usize, to: NodeId, message: Message) {
        let Some(to) = stage.nodes.number(to) else { return };
        if !self.links.is_up(node, to) {
            return;
        }
        let size = forecast::direct_bytes(&message);
        self.traffic.direct(stage, &mut self.links.cables, node, to, size);
        self.transmit(stage, &[node, to], &Rc::new(message));
    }

    /// Sends copies along a path of nodes.
    fn transmit(&mut self, stage: &mut Stage, path: &[usize], message: &Rc<Message>) {
        let [from, .., to] = *path else { return };
        let via = path[path.len() - 2];
        let machines: Vec<usize> = path.iter().map(|&node| stage.nodes[node].machine).collect();
        self.messages += 1;
        record(stage, || Sent::Message(Rc::clone(message)));
        for delay in self.links.cables.copies(&machines) {
            let message = Rc::clone(message);
            let at = stage.now().after_us(delay);
            stage.events.push(at, Event::Deliver { from, via, to, message });
        }
    }

    /// A copy of a message arrives over its last hop; returns the input for the decisions.
    pub(crate) fn deliver(
        &mut self,
        stage: &Stage,
        from: usize,
        via: usize,
        to: usize,
        message: &Message,
    ) -> Option<Input> {
        if !self.links.is_open(&stage.nodes, via, to) {
            return None;
        }
        if via == from && self.links.can_connect(&stage.nodes, from, to) {
            self.doubted.remove(&(to, from));
        } else {
            // A cut in one direction soon stalls a connection in both.
            self.doubted.insert((to, from));
        }
        Some(Input::Received { from: stage.nodes[from].id, message: message.clone() })
    }

    pub(crate) fn fetch(&mut self, stage: &mut Stage, node: usize, blob: BlobRef, from: NodeId) {
        let token = stage.nodes[node].begin_fetch(blob, from);
        let now = stage.now();
        let server = stage.nodes.number(from).filter(|at| self.links.is_up(node, *at));
        let Some(server) = server else {
            return stage.events.push(now.after(1), Event::GiveUp { node, token });
        };

        stage.events.push(now.after(FETCH_TIMEOUT_MS), Event::GiveUp { node, token });
        let here = stage.nodes[node].machine;
        let there = stage.nodes[server].machine;
        let at = now.after_us(self.links.cables.delay(here, there));
        // Simultaneous fetches from one peer share a request.
        let request = (node, server, now);
        if self.asked.replace(request) != Some(request) {
            let size = forecast::REQUEST_BYTES;
            self.traffic.direct(stage, &mut self.links.cables, node, server, size);
        }

        if !self.links.cables.loses() {
            let hash = blob.hash;
            stage.events.push(at, Event::Serve { node: server, asker: node, token, hash });
        } else if self.links.cables.resets() {
            stage.events.push(at, Event::GiveUp { node, token });
        }
    }

    /// Serves a blob. Serving an activation batch of private data fails the run.
    pub(crate) fn serve(
        &mut self,
        stage: &mut Stage,
        node: usize,
        asker: usize,
        token: u64,
        hash: Hash,
    ) -> Result<(), String> {
        if !self.links.can_connect(&stage.nodes, node, asker) {
            return Ok(());
        }
        if stage.facts.made.as_ref().is_some_and(|made| made.is_batch(&hash)) {
            return Err(format!("{} gives an activation batch away", stage.nodes[node].id));
        }

        let mut bytes = stage.nodes[node].store.get(&hash).cloned();
        if bytes.is_some() && stage.draws_loss() {
            stage.lose(node, hash);
            bytes = None;
        }
        bytes = bytes.or_else(|| Some(vec![0; speed_test_len(&hash)?]));
        byzantine::spoil_answer(stage, node, &mut bytes);
        if let Some(bytes) = &bytes {
            record(stage, || Sent::Blob(bytes.clone()));
        }

        let size = bytes.as_ref().map_or(0, |bytes| stage.nodes[node].trainer.name(bytes).size);
        let here = stage.nodes[node].machine;
        let there = stage.nodes[asker].machine;
        let at = self.links.cables.transfer(here, there, size, stage.now());
        stage.nodes[asker].expect_blob(token, at);
        self.traffic.blob(stage, node, asker, size);
        stage.events.push(at, Event::Answer { node: asker, from: node, token, bytes });
        Ok(())
    }

    /// A request was not answered in time; bytes that are under way are waited for. Returns the
    /// input for the decisions.
    pub(crate) fn give_up(&mut self, stage: &mut Stage, node: usize, token: u64) -> Option<Input> {
        match stage.nodes[node].blob_arrives(token) {
            Some(arrives) if arrives > stage.now() => {
                stage.events.push(arrives, Event::GiveUp { node, token });
                None
            }
            _ => stage.nodes[node].end_fetch(token, None),
        }
    }

    /// The answer to a request arrives; returns the input for the decisions.
    pub(crate) fn answer(
        &mut self,
        stage: &mut Stage,
        from: usize,
        node: usize,
        token: u64,
        bytes: Option<Vec<u8>>,
    ) -> Option<Input> {
        if !self.links.is_open(&stage.nodes, from, node) {
            return None;
        }
        self.blobs += u64::from(bytes.is_some());
        stage.nodes[node].end_fetch(token, bytes)
    }
}

/// Records what is sent, where the scenario asks for it.
fn record(stage: &Stage, sent: impl FnOnce() -> Sent) {
    if let Some(tap) = &stage.scenario.tap {
        tap.borrow_mut().push(sent());
    }
}

/// The bytes that have passed, and what passing them on has cost both ends.
///
/// Counted only where the run is predicted; a checked run pays nothing for its messages.
#[derive(Debug)]
pub(crate) struct Traffic {
    /// Bytes in and out, by machine.
    bytes: Vec<u64>,
    /// The time of all machines together, microseconds.
    us: u64,
}

impl Traffic {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        Self { bytes: vec![0; scenario.machines.len()], us: 0 }
    }

    pub(crate) fn bytes(&self) -> &[u64] {
        &self.bytes
    }

    pub(crate) fn us(&self) -> u64 {
        self.us
    }

    /// Counts `size` bytes of gossip that reach a node in several copies, and that it passes on to as
    /// many others, its sender aside.
    pub(crate) fn gossip(
        &mut self,
        stage: &mut Stage,
        cables: &mut Cables,
        from: usize,
        to: usize,
        size: u64,
        copies: u64,
    ) {
        let more = copies.saturating_sub(1);
        occupy(stage, cables, from, to, size * (1 + more));
        self.charge(stage, from, size, 0, 1);
        self.charge(stage, to, size * (1 + 2 * more), 1, 2 * more);
    }

    /// Counts `size` bytes that reach the one node to which they were sent.
    pub(crate) fn direct(
        &mut self,
        stage: &mut Stage,
        cables: &mut Cables,
        from: usize,
        to: usize,
        size: u64,
    ) {
        occupy(stage, cables, from, to, size);
        for end in [from, to] {
            self.charge(stage, end, size, 1, 0);
        }
    }

    /// Counts a blob of `size` bytes, whose time on the cables was counted before.
    pub(crate) fn blob(&mut self, stage: &mut Stage, from: usize, to: usize, size: u64) {
        for end in [from, to] {
            self.charge(stage, end, size, 0, 0);
        }
    }

    /// A node sends or receives `size` bytes, in these messages and copies of messages.
    fn charge(&mut self, stage: &mut Stage, node: usize, size: u64, messages: u64, copies: u64) {
        if stage.is_predicted() {
            let node = &mut stage.nodes[node];
            self.bytes[node.machine] += size;
            self.us += node.trainer.steal(size, messages, copies);
        }
    }
}

/// Occupies the cables of two nodes with `size` bytes.
fn occupy(stage: &Stage, cables: &mut Cables, from: usize, to: usize, size: u64) {
    if stage.is_predicted() {
        let here = stage.nodes[from].machine;
        let there = stage.nodes[to].machine;
        cables.occupy(here, there, size, stage.now());
    }
}
