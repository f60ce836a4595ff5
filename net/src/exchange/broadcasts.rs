//! A node's broadcasts. Each goes straight to every connected member, and by signed gossip only if a pair lacks a connection.
//!
//! A broadcast names its **audience**, the members that its sender reaches. A receiver that reaches another one asks the
//! sender to repeat it as gossip, and passes that on. While a link fails or recovers, a broadcast may come twice or not at all.
//!
//! A connection leaves the audience while a ping is unanswered, or after gossip has brought what the connection has
//! not. The audience is sent only when it has changed.
//!
//! Rule: an audience follows from connections and their pings, never from which copy of a message came first. Otherwise
//! relayed copies would hide the direct ones, and relaying would cause more of itself.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use ffp2p_proto::{Message, NodeId};
use libp2p::PeerId;
use libp2p::gossipsub::{self, MessageAcceptance, PublishError};
use tokio::time::Instant;

use crate::connection::peers::Peers;
use crate::connection::remote_nodes::RemoteNodes;
use crate::event::Event;
use crate::io::{NodeAddress, NodeIo};
use crate::wire::frames::direct::Note;
use crate::wire::heartbeats::{Audience, Broadcast, Heartbeats, Numbered};
use crate::wire::messages;
use crate::wire::node_id::{Slot, node_id};

/// The latest broadcasts, which peers can still ask for as gossip.
const MAX_KEPT: usize = 64;

/// While the members of a crowd connect, most lack another. Nothing is relayed for those that have come within this time.
const CONNECTING: Duration = Duration::from_secs(2);

/// What has come straight from an endpoint.
#[derive(Debug, Default)]
struct Heard {
    /// The slot and the number of the endpoint's latest broadcast.
    slot: Slot,
    number: u64,
    audience: Option<Audience>,
}

/// The outcome of a gossip message.
pub(crate) struct Relayed {
    pub(crate) acceptance: MessageAcceptance,
    /// Whether its source does not reach us, so that we may not reach it either.
    pub(crate) has_missed_us: bool,
}

impl Relayed {
    pub(crate) fn only(acceptance: MessageAcceptance) -> Self {
        Self { acceptance, has_missed_us: false }
    }
}

#[derive(Debug)]
pub(crate) struct Broadcasts {
    /// The key of our endpoint.
    key: NodeId,
    heartbeats: Heartbeats,
    number: u64,
    /// The audience that the members know; `None` if one may not.
    told: Option<Audience>,
    /// The latest broadcasts with their audiences, the oldest first.
    kept: VecDeque<Numbered>,
    /// What each connected endpoint has sent directly, by its key.
    heard: BTreeMap<NodeId, Heard>,
}

impl Broadcasts {
    pub(crate) fn new(key: NodeId) -> Self {
        let (heartbeats, kept, heard) = Default::default();
        Self { key, heartbeats, number: 0, told: None, kept, heard }
    }

    /// Makes the next broadcasts refer to no earlier one, because a member may lack it.
    pub(crate) fn start_over(&mut self) {
        self.heartbeats.start_over();
        self.told = None;
    }

    pub(crate) fn forget_disconnected(&mut self, remotes: &RemoteNodes) {
        self.heard.retain(|key, _| remotes.address(*key).is_some());
    }

    pub(crate) fn send(&mut self, io: &mut NodeIo<'_>, room: Room<'_>, broadcast: Broadcast) {
        let audience = room.audience();
        let is_told = self.told.as_ref() == Some(&audience);
        if !is_told {
            self.heartbeats.start_over();
            self.told = Some(audience.clone());
        }

        self.number += 1;
        let body = self.heartbeats.pack(broadcast);
        let news = (!is_told).then(|| audience.clone());
        let numbered = Numbered { number: self.number, audience: news, body };
        let bytes = match messages::encode_broadcast(&numbered) {
            Ok(bytes) => Bytes::from(bytes),
            Err(error) => {
                self.start_over();
                return tracing::error!("a broadcast is dropped: {error}");
            }
        };

        for member in room.remotes.members() {
            if !io.tell(member, Note::Broadcast(bytes.clone())) {
                self.start_over();
            }
        }
        if room.remotes.members().next().is_some() {
            io.counters.add_out(bytes.len());
        }

        if self.kept.len() == MAX_KEPT {
            self.kept.pop_front();
        }
        self.kept.push_back(Numbered { audience: Some(audience), ..numbered });
    }

    /// Delivers a broadcast that has come over its sender's connection.
    pub(crate) fn on_direct(
        &mut self,
        io: &mut NodeIo<'_>,
        room: Room<'_>,
        sender: &NodeAddress,
        key: NodeId,
        bytes: &[u8],
    ) {
        let from = sender.slot.node(key);
        let Numbered { number, audience, body } = match messages::decode_broadcast(bytes) {
            Ok(numbered) => numbered,
            Err(error) => return tracing::debug!(%from, "a broadcast is refused: {error}"),
        };

        let heard = self.heard.entry(key).or_default();
        *heard = Heard { slot: sender.slot, number, audience: audience.or(heard.audience.take()) };
        if room.has_settled(from) && heard.audience.as_ref().is_some_and(|it| room.misses(it, key))
        {
            io.tell(sender, Note::Relay(number));
        }
        self.deliver(io, from, body, bytes.len());
    }

    /// Repeats one of our broadcasts as gossip, once, however many ask.
    pub(crate) fn on_relay_request(&mut self, io: &mut NodeIo<'_>, room: Room<'_>, number: u64) {
        let at = self.kept.iter().position(|kept| kept.number == number);
        let Some(numbered) = at.and_then(|at| self.kept.remove(at)) else { return };
        let Some(topic) = room.remotes.topic() else { return };

        // Gossip may lose the heartbeat that a short one refers to.
        self.heartbeats.start_over();

        let Ok(bytes) = messages::encode_broadcast(&numbered) else { return };
        let bytes = [&io.slot.0.to_be_bytes()[..], &bytes].concat();
        let len = bytes.len();
        match io.endpoint.swarm.behaviour_mut().gossip.publish(topic.clone(), bytes) {
            Ok(_) => io.counters.add_out(len),
            Err(PublishError::NoPeersSubscribedToTopic) => {}
            Err(error) => tracing::warn!("a broadcast is not relayed: {error}"),
        }
    }

    /// Delivers gossip that has not come directly. gossipsub has checked its signature.
    pub(crate) fn on_gossip(
        &mut self,
        io: &mut NodeIo<'_>,
        room: Room<'_>,
        message: &gossipsub::Message,
    ) -> Relayed {
        let Some((key, slot, Numbered { number, audience: Some(audience), body })) = read(message)
        else {
            return Relayed::only(MessageAcceptance::Reject);
        };

        let is_new = self.heard.get(&key).is_none_or(|it| it.slot != slot || it.number < number);
        if is_new {
            self.deliver(io, slot.node(key), body, message.data.len());
        }

        let mut acceptance = MessageAcceptance::Ignore;
        if room.misses(&audience, key) {
            io.counters.add_passed_on();
            acceptance = MessageAcceptance::Accept;
        }
        Relayed { acceptance, has_missed_us: is_new && !audience.has(self.key) }
    }

    fn deliver(&mut self, io: &mut NodeIo<'_>, from: NodeId, body: Broadcast, len: usize) {
        io.counters.add_gossip_in(len);
        for message in self.heartbeats.unpack(from, body) {
            io.emit(Event::Received { from, message });
        }
    }
}

/// The endpoints of the peers that a message calls, because they have fallen silent.
pub(crate) fn called(remotes: &RemoteNodes, message: &Message) -> Vec<PeerId> {
    let Message::Call(called) = message else { return Vec::new() };
    called.iter().filter_map(|node| Some(remotes.member(*node)?.peer)).collect()
}

fn read(message: &gossipsub::Message) -> Option<(NodeId, Slot, Numbered)> {
    let key = node_id(message.source.as_ref()?)?;
    let (slot, bytes) = message.data.split_first_chunk()?;
    let numbered = messages::decode_broadcast(bytes)
        .inspect_err(|error| tracing::debug!(from = %key, "gossip is refused: {error}"));
    Some((key, Slot(u32::from_be_bytes(*slot)), numbered.ok()?))
}

/// A run's members and their connections, at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Room<'a> {
    pub(crate) remotes: &'a RemoteNodes,
    pub(crate) peers: &'a Peers,
    pub(crate) now: Instant,
}

impl Room<'_> {
    fn audience(self) -> Audience {
        let reached = self.remotes.endpoints_of_members();
        let keys =
            reached.filter(|(_, id, _)| !self.peers.is_in_doubt(id, self.now)).map(|(key, ..)| key);
        Audience::of(keys.collect::<BTreeSet<_>>().into_iter())
    }

    fn is_past_connecting(self, since: Instant) -> bool {
        !self.peers.is_crowd() || self.now >= since + CONNECTING
    }

    fn has_settled(self, node: NodeId) -> bool {
        self.is_past_connecting(self.remotes.since(node).unwrap_or(self.now))
    }

    /// Whether we reach a member that is not in the audience of `sender`.
    fn misses(self, audience: &Audience, sender: NodeId) -> bool {
        self.remotes.endpoints_of_members().any(|(key, id, since)| {
            key != sender
                && !audience.has(key)
                && self.is_past_connecting(since)
                && self.peers.is_responsive(id, self.now)
        })
    }
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::Hash;

    use super::*;
    use crate::io::{Io, Port};
    use crate::wire::greeting::Greeting;

    fn key(number: u8) -> NodeId {
        NodeId([number; 32])
    }

    /// Members with the keys 1 to `count`.
    fn members(count: u8, now: Instant) -> (RemoteNodes, Peers, Vec<PeerId>) {
        let run = Some(Hash([7; 32]));
        let at = "/ip4/10.0.0.7/tcp/1".parse().unwrap();
        let mut peers = Peers::new(Greeting::new("own", "lab"));
        let ids = (1..=count).map(|key| peers.add_for_tests(key, &at, run, false, now)).collect();
        let mut remotes = RemoteNodes::new(run, now);
        remotes.update(&mut Port::new(Slot(0)).0.on(&mut Io::for_tests().0), &peers, now);
        (remotes, peers, ids)
    }

    #[tokio::test]
    async fn silence_keeps_a_member_in_the_audience_and_an_unanswered_ping_does_not() {
        let start = Instant::now();
        let (remotes, mut peers, ids) = members(3, start);
        let now = start + Duration::from_secs(60);
        let without_third = Audience::of([key(2)].into_iter());
        let room = Room { remotes: &remotes, peers: &peers, now };
        assert_eq!(room.audience(), Audience::of((1..=3).map(key)));
        assert!(room.misses(&without_third, key(1)));
        assert!(!room.misses(&Audience::of((2..=3).map(key)), key(1)));

        peers.pulse(&ids[2]).unwrap().ping(now);
        let room = Room { remotes: &remotes, peers: &peers, now };
        assert_eq!(room.audience(), Audience::of((1..=2).map(key)));
        let room = Room { now: now + Duration::from_secs(1), ..room };
        assert!(!room.misses(&without_third, key(1)), "we do not reach it either");
    }

    #[tokio::test]
    async fn nothing_is_relayed_while_a_crowd_connects() {
        let start = Instant::now();
        let (remotes, peers, _) = members(20, start);
        let few = Audience::of((2..=10).map(key));
        let misses = |now| Room { remotes: &remotes, peers: &peers, now }.misses(&few, key(1));
        assert_eq!([start, start + CONNECTING].map(misses), [false, true]);
    }
}
