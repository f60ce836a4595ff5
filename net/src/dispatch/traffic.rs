//! Routes what connected peers send: frames, requests and gossip.

use libp2p::gossipsub::{self, MessageAcceptance};
use libp2p::{PeerId, request_response};
use tokio::time::Instant;

use super::Duties;
use crate::exchange::broadcasts::Relayed;
use crate::exchange::inbound::Sender;
use crate::wire::frames::direct::Frame;
use crate::wire::frames::{Answer, Envelope, RequestKind};
use crate::wire::messages::decode_presence;

impl Duties {
    pub(super) fn on_frame(&mut self, id: PeerId, frame: Frame) {
        let now = Instant::now();
        self.connections.heard(&id, now);
        match frame {
            Frame::Ping => _ = self.io.send(&id, Frame::Pong),
            Frame::Pong => {
                let Some(round_trip) = self.connections.on_pong(&id, now) else { return };
                self.nodes.iter_mut().for_each(|node| node.on_ping(&mut self.io, &id, round_trip));
            }
            Frame::Note { from, to, note } => {
                let peers = self.connections.peers();
                if let Some(peer) = peers.get(&id).filter(|_| !self.refused.contains_key(&id)) {
                    self.nodes.on_note(
                        &mut self.io,
                        peers,
                        id,
                        Sender { peer, slot: from },
                        to,
                        note,
                    );
                }
            }
        }
    }

    pub(super) fn on_requests(&mut self, event: request_response::Event<Envelope, Answer>) {
        use request_response::{Event, Message};
        if let Event::Message { peer, .. } = &event {
            self.connections.heard(peer, Instant::now());
        }
        match event {
            Event::Message { peer, message: Message::Request { request, channel, .. }, .. } => {
                let peers = self.connections.peers();
                if let RequestKind::Presence(bytes) = &request.request.kind {
                    self.on_presence(&peer, bytes);
                    self.io.respond(channel, Answer::Ack);
                } else if let Some(peer) =
                    peers.get(&peer).filter(|_| !self.refused.contains_key(&peer))
                {
                    self.nodes.on_request(&mut self.io, peers, peer, request, channel);
                }
            }
            Event::Message {
                peer, message: Message::Response { request_id, response }, ..
            } => {
                if self.presence.on_answer(&peer, request_id) {
                    self.send_presence();
                } else if let Some(node) = self.nodes.awaiting(request_id) {
                    let listed = node.on_answer(&mut self.io, request_id, response);
                    self.on_peers_listed(listed);
                }
            }
            Event::OutboundFailure { peer, request_id, error, .. } => {
                self.presence.on_failure(&peer, request_id);
                if let Some(node) = self.nodes.awaiting(request_id) {
                    node.on_failure(&mut self.io, request_id, &error);
                }
            }
            Event::InboundFailure { peer, error, .. } => {
                tracing::debug!(%peer, "a request was not answered: {error}");
            }
            Event::ResponseSent { .. } => {}
        }
    }

    fn on_presence(&mut self, id: &PeerId, bytes: &[u8]) {
        match decode_presence(bytes) {
            Ok(presence) => self.connections.set_presence(id, presence),
            Err(error) => return tracing::debug!(peer = %id, "its presence is refused: {error}"),
        }
        if let Some(peer) = self.connections.peers().get(id) {
            self.nodes.take_records(peer, |_| true);
        }
        self.settled = None;
    }

    pub(super) fn on_gossip(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message { propagation_source: from, message_id, message } => {
                self.connections.heard(&from, Instant::now());
                let peers = self.connections.peers();
                let Relayed { acceptance, has_missed_us } =
                    match peers.get(&from).filter(|_| !self.refused.contains_key(&from)) {
                        Some(peer) => self.nodes.on_gossip(&mut self.io, peers, peer, &message),
                        None => Relayed::only(MessageAcceptance::Ignore),
                    };
                let gossip = &mut self.io.swarm.behaviour_mut().gossip;
                gossip.report_message_validation_result(&message_id, &from, acceptance);
                if let Some(source) = message.source.filter(|_| has_missed_us) {
                    self.connections.doubt(&self.io, &source, Instant::now());
                }
            }
            gossipsub::Event::Subscribed { peer_id, topic, .. } => {
                self.connections.set_subscribed(&peer_id, topic, true);
                self.settled = None;
            }
            gossipsub::Event::Unsubscribed { peer_id, topic } => {
                self.connections.set_subscribed(&peer_id, topic, false);
            }
            gossipsub::Event::GossipsubNotSupported { .. } | gossipsub::Event::SlowPeer { .. } => {}
        }
    }
}
