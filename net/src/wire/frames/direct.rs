//! The frames of the stream that each connection keeps open in each direction.
//!
//! Rule: a length is checked before allocating. A truncated or unknown frame ends the stream.

use std::io;

use bytes::Bytes;
use futures::AsyncRead;
use libp2p::StreamProtocol;

use super::{invalid, read_array, read_bytes};
use crate::wire::limits::MAX_MESSAGE;
use crate::wire::node_id::Slot;

pub(crate) const PROTOCOL: StreamProtocol = StreamProtocol::new("/ffp2p/14/tell");

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    Ping,
    Pong,
    /// From a node of one endpoint to a node of the other.
    Note {
        from: Slot,
        to: Slot,
        note: Note,
    },
    /// The encoded [`Resources`](crate::Resources) of the sender's machine.
    Resources(Bytes),
    /// An encoded [`Renewal`](crate::room::record::Renewal) of the room's code. Passing it back confirms it.
    NewCode(Bytes),
    /// The receiver's machine is no longer a member of the room.
    Removed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Note {
    /// An encoded message for this node alone.
    Message(Bytes),
    /// An encoded [`Numbered`](crate::wire::heartbeats::Numbered) broadcast.
    Broadcast(Bytes),
    /// Asks for the broadcast of this number as gossip, because a peer has missed it.
    Relay(u64),
}

impl Frame {
    pub(crate) fn append_to(&self, buffer: &mut Vec<u8>) {
        let (from, to, note) = match self {
            Self::Ping => return buffer.push(0),
            Self::Pong => return buffer.push(1),
            Self::Resources(bytes) => {
                buffer.push(5);
                return append_bytes(bytes, buffer);
            }
            Self::NewCode(bytes) => {
                buffer.push(6);
                return append_bytes(bytes, buffer);
            }
            Self::Removed => return buffer.push(7),
            Self::Note { from, to, note } => (from, to, note),
        };
        buffer.push(match note {
            Note::Message(_) => 2,
            Note::Broadcast(_) => 3,
            Note::Relay(_) => 4,
        });
        buffer.extend(from.0.to_be_bytes());
        buffer.extend(to.0.to_be_bytes());
        match note {
            Note::Message(bytes) | Note::Broadcast(bytes) => append_bytes(bytes, buffer),
            Note::Relay(number) => buffer.extend(number.to_be_bytes()),
        }
    }

    pub(crate) async fn read<T: AsyncRead + Unpin>(io: &mut T) -> io::Result<Self> {
        let tag = match read_array(io).await? {
            [0] => return Ok(Self::Ping),
            [1] => return Ok(Self::Pong),
            [tag @ 2..=4] => tag,
            [5] => return Ok(Self::Resources(read_bytes(io, MAX_MESSAGE).await?)),
            [6] => return Ok(Self::NewCode(read_bytes(io, MAX_MESSAGE).await?)),
            [7] => return Ok(Self::Removed),
            [other] => return Err(invalid(format!("unknown frame {other}"))),
        };

        let from = Slot(u32::from_be_bytes(read_array(io).await?));
        let to = Slot(u32::from_be_bytes(read_array(io).await?));
        let note = match tag {
            2 => Note::Message(read_bytes(io, MAX_MESSAGE).await?),
            3 => Note::Broadcast(read_bytes(io, MAX_MESSAGE).await?),
            _ => Note::Relay(u64::from_be_bytes(read_array(io).await?)),
        };
        Ok(Self::Note { from, to, note })
    }
}

fn append_bytes(bytes: &[u8], buffer: &mut Vec<u8>) {
    buffer.extend((bytes.len() as u32).to_be_bytes());
    buffer.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::pinned;

    fn note(note: Note) -> Frame {
        Frame::Note { from: Slot(1), to: Slot(2), note }
    }

    fn bytes_of(frame: &Frame) -> Vec<u8> {
        let mut bytes = Vec::new();
        frame.append_to(&mut bytes);
        bytes
    }

    #[tokio::test]
    async fn every_frame_is_pinned_and_read_only_if_whole() {
        let hello = || Bytes::from_static(b"hello");
        let frames = [
            ("ping", Frame::Ping),
            ("pong", Frame::Pong),
            ("message", note(Note::Message(hello()))),
            ("broadcast", note(Note::Broadcast(hello()))),
            ("relay", note(Note::Relay(7))),
            ("resources", Frame::Resources(hello())),
            ("new-code", Frame::NewCode(hello())),
            ("removed", Frame::Removed),
        ];
        for (_, frame) in &frames {
            let bytes = bytes_of(frame);
            assert_eq!(&Frame::read(&mut &bytes[..]).await.unwrap(), frame);
            for len in 0..bytes.len() {
                assert!(Frame::read(&mut &bytes[..len]).await.is_err());
            }
        }
        pinned::check("direct.txt", &frames.map(|(name, frame)| (name, bytes_of(&frame))));
    }

    #[tokio::test]
    async fn unknown_and_oversize_frames_are_refused() {
        assert!(Frame::read(&mut &[8; 40][..]).await.is_err());
        let large = bytes_of(&note(Note::Message(vec![0; MAX_MESSAGE + 1].into())));
        assert!(Frame::read(&mut &large[..]).await.is_err());
    }
}
