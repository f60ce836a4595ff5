//! Messages to one member. They may be lost, and invalid ones are dropped.

use ffp2p_proto::{Message, NodeId};

use crate::connection::remote_nodes::RemoteNodes;
use crate::event::Event;
use crate::io::node_io::NodeIo;
use crate::wire::frames::direct::Note;
use crate::wire::limits::MAX_MESSAGE;
use crate::wire::messages;

pub(crate) fn send(io: &NodeIo<'_>, remotes: &RemoteNodes, to: NodeId, message: &Message) {
    let Some(address) = remotes.member(to) else {
        return tracing::debug!(peer = %to, "a message is dropped: not connected");
    };
    let bytes = match messages::encode(message, MAX_MESSAGE) {
        Ok(bytes) => bytes,
        Err(error) => return tracing::error!(peer = %to, "a message is dropped: {error}"),
    };
    let len = bytes.len();
    if !io.tell(&address, Note::Message(bytes.into())) {
        return tracing::debug!(peer = %to, "a message is dropped: the peer is behind");
    }
    io.counters.add_to(to, len);
}

pub(crate) fn receive(io: &mut NodeIo<'_>, from: NodeId, bytes: &[u8]) {
    match messages::decode(bytes) {
        Ok(message) => {
            io.counters.add_from(from, bytes.len());
            io.emit(Event::Received { from, message });
        }
        Err(error) => tracing::debug!(peer = %from, "a message is refused: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{Io, node_io::Port};
    use crate::wire::node_id::Slot;

    #[tokio::test]
    async fn a_message_is_delivered_unless_it_cannot_be_read() {
        let (mut io, _) = Io::for_tests();
        let (mut port, mut events) = Port::new(Slot(0));
        let from = NodeId([1; 32]);
        for bytes in [b"?".to_vec(), messages::encode(&Message::Goodbye, MAX_MESSAGE).unwrap()] {
            receive(&mut port.on(&mut io), from, &bytes);
        }
        assert_eq!(events.try_recv(), Ok(Event::Received { from, message: Message::Goodbye }));
        assert!(events.try_recv().is_err());
    }
}
