//! Broadcasts over gossipsub. A message is relayed only if it is valid and some peer may have missed it.

use ffp2p_proto::NodeId;
use libp2p::gossipsub::{self, MessageAcceptance, PublishError, TopicHash};

use crate::event::Event;
use crate::io::node_io::NodeIo;
use crate::wire::heartbeats::{Broadcast, Heartbeats};
use crate::wire::messages;
use crate::wire::node_id::{Slot, node_id};

/// Sends a message to every peer of the run. `audience` is the digest of those that hear us directly.
pub(crate) fn publish(io: &mut NodeIo<'_>, topic: TopicHash, audience: u64, message: &Broadcast) {
    let bytes = match messages::encode_broadcast(audience, message) {
        Ok(bytes) => [&io.slot.0.to_be_bytes()[..], &bytes].concat(),
        Err(error) => return tracing::error!("a broadcast is dropped: {error}"),
    };
    let len = bytes.len();
    match io.endpoint.swarm.behaviour_mut().gossip.publish(topic, bytes) {
        Ok(_) => io.counters.add_out(len),
        Err(PublishError::NoPeersSubscribedToTopic) => {}
        Err(error) => tracing::warn!("a broadcast is dropped: {error}"),
    }
}

/// Delivers a broadcast, and returns whether gossipsub is to relay it.
pub(crate) fn receive(
    io: &mut NodeIo<'_>,
    heartbeats: &mut Heartbeats,
    own_audience: u64,
    message: &gossipsub::Message,
) -> MessageAcceptance {
    let Some((from, bytes)) = split_sender(message) else { return MessageAcceptance::Reject };
    match messages::decode_broadcast(bytes) {
        Ok((audience, decoded)) => {
            io.counters.add_gossip_in(message.data.len());
            for message in heartbeats.unpack(from, decoded) {
                io.emit(Event::Received { from, message });
            }
            if audience == own_audience {
                return MessageAcceptance::Ignore;
            }
            io.counters.add_passed_on();
            MessageAcceptance::Accept
        }
        Err(error) => {
            tracing::debug!(%from, "a broadcast is refused: {error}");
            MessageAcceptance::Reject
        }
    }
}

fn split_sender(message: &gossipsub::Message) -> Option<(NodeId, &[u8])> {
    let (slot, rest) = message.data.split_first_chunk()?;
    Some((Slot(u32::from_be_bytes(*slot)).node(node_id(message.source.as_ref()?)?), rest))
}
