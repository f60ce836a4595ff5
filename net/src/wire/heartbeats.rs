//! The form of a broadcast. Heartbeats repeat most of their lists. So they refer to the entries of the sender's last full one.
//!
//! Rule: a receiver that has missed the full heartbeat still learns that the sender is alive.

use std::collections::BTreeMap;

use ffp2p_proto::{Change, Checkpoint, Heartbeat, Lease, MAX_LIST, Message, NodeId};
use serde::{Deserialize, Serialize};

use crate::wire::limits::{KEY_HEAD, MAX_AUDIENCE};

/// Messages in one [bundle](crate::Handle::broadcast_bundle).
pub const MAX_BUNDLE: usize = 48;
/// Short heartbeats between two full ones.
const MAX_SHORT: u32 = 11;
/// The senders whose full heartbeats are kept. The one that was renewed longest ago gives way.
const MAX_SENDERS: usize = 256;

/// The endpoints that a sender reaches directly, each by the start of its key, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Audience(Vec<[u8; KEY_HEAD]>);

impl Audience {
    pub(crate) fn of(keys: impl Iterator<Item = NodeId>) -> Self {
        let mut heads: Vec<_> = keys.filter_map(|key| key.0.first_chunk().copied()).collect();
        heads.sort_unstable();
        Self(heads)
    }

    pub(crate) fn has(&self, key: NodeId) -> bool {
        key.0.first_chunk().is_some_and(|head| self.0.binary_search(head).is_ok())
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.len() * KEY_HEAD
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Numbered {
    /// Grows with each broadcast of a node.
    pub(crate) number: u64,
    /// `None` if the audience is that of the last broadcast. Gossip always has it.
    pub(crate) audience: Option<Audience>,
    pub(crate) body: Broadcast,
}

impl Numbered {
    pub(crate) fn is_bounded(&self) -> bool {
        self.audience.as_ref().is_none_or(|it| it.0.len() <= MAX_AUDIENCE) && self.body.is_bounded()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Broadcast {
    Full(Message),
    Short(ShortHeartbeat),
    /// Small messages in one frame.
    Bundle(Vec<Message>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShortHeartbeat {
    /// The sequence number of the full heartbeat that this one refers to.
    base: u64,
    leases: Vec<Entry<Lease>>,
    held: Vec<Entry<Checkpoint>>,
    changes: Vec<Entry<Change>>,
    /// The heartbeat without its leases, held checkpoints and changes.
    rest: Heartbeat,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Entry<T> {
    /// Its position in the full heartbeat.
    Same(usize),
    New(T),
}

fn shorten<T: PartialEq>(list: &mut Vec<T>, base: &[T]) -> Vec<Entry<T>> {
    list.drain(..)
        .map(|item| base.iter().position(|old| *old == item).map_or(Entry::New(item), Entry::Same))
        .collect()
}

fn restore<T: Copy>(list: Vec<Entry<T>>, base: &[T]) -> Option<Vec<T>> {
    list.into_iter()
        .map(|entry| match entry {
            Entry::Same(at) => base.get(at).copied(),
            Entry::New(item) => Some(item),
        })
        .collect()
}

fn count_new<T>(list: &[Entry<T>]) -> usize {
    list.iter().filter(|entry| matches!(entry, Entry::New(_))).count()
}

impl Broadcast {
    fn is_bounded(&self) -> bool {
        match self {
            Self::Full(message) => message.is_bounded(),
            Self::Bundle(messages) => {
                messages.len() <= MAX_BUNDLE && messages.iter().all(Message::is_bounded)
            }
            Self::Short(ShortHeartbeat { leases, held, changes, rest, .. }) => {
                leases.len().max(held.len()).max(changes.len()) <= MAX_LIST
                    && Message::Heartbeat(rest.clone()).is_bounded()
            }
        }
    }
}

#[derive(Debug)]
struct Sent {
    heartbeat: Heartbeat,
    /// The short heartbeats since this full one, and the new entries in all of them.
    short: u32,
    new_entries: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    sent: Option<Sent>,
    /// Each sender's last full heartbeat, with the value of `count` at its arrival.
    received: BTreeMap<NodeId, (u64, Heartbeat)>,
    count: u64,
}

impl Heartbeats {
    /// Shortens a heartbeat, unless a full one is due.
    pub(crate) fn pack(&mut self, broadcast: Broadcast) -> Broadcast {
        let Broadcast::Full(Message::Heartbeat(heartbeat)) = &broadcast else { return broadcast };
        if let Some(sent) = &mut self.sent
            && sent.short < MAX_SHORT
        {
            let mut rest = heartbeat.clone();
            let leases = shorten(&mut rest.leases, &sent.heartbeat.leases);
            let held = shorten(&mut rest.held, &sent.heartbeat.held);
            let changes = shorten(&mut rest.changes, &sent.heartbeat.changes);
            sent.short += 1;
            sent.new_entries += count_new(&leases) + count_new(&held) + count_new(&changes);
            // Otherwise repeating the news has cost as much as a full heartbeat.
            if sent.new_entries < leases.len() + held.len() + changes.len() {
                return Broadcast::Short(ShortHeartbeat {
                    base: sent.heartbeat.seq,
                    leases,
                    held,
                    changes,
                    rest,
                });
            }
        }
        self.sent = Some(Sent { heartbeat: heartbeat.clone(), short: 0, new_entries: 0 });
        broadcast
    }

    /// Makes the next heartbeat a full one.
    pub(crate) fn start_over(&mut self) {
        self.sent = None;
    }

    pub(crate) fn unpack(&mut self, from: NodeId, broadcast: Broadcast) -> Vec<Message> {
        match broadcast {
            Broadcast::Bundle(messages) => messages,
            Broadcast::Full(message) => {
                if let Message::Heartbeat(heartbeat) = &message {
                    self.keep(from, heartbeat.clone());
                }
                vec![message]
            }
            Broadcast::Short(short) => {
                vec![self.complete(from, short).map_or(Message::Alive, Message::Heartbeat)]
            }
        }
    }

    fn keep(&mut self, from: NodeId, heartbeat: Heartbeat) {
        self.count += 1;
        self.received.insert(from, (self.count, heartbeat));
        if self.received.len() > MAX_SENDERS {
            let oldest = self.received.values().map(|(count, _)| *count).min();
            self.received.retain(|_, (count, _)| Some(*count) != oldest);
        }
    }

    fn complete(&self, from: NodeId, short: ShortHeartbeat) -> Option<Heartbeat> {
        let (_, base) = self.received.get(&from).filter(|(_, base)| base.seq == short.base)?;
        Some(Heartbeat {
            leases: restore(short.leases, &base.leases)?,
            held: restore(short.held, &base.held)?,
            changes: restore(short.changes, &base.changes)?,
            ..short.rest
        })
    }
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::{Task, Term};

    use super::*;
    use crate::wire::messages::{decode_broadcast, encode_broadcast};

    const SENDER: NodeId = NodeId([7; 32]);

    fn heartbeat(seq: u64) -> Message {
        let lease =
            |chapter| Lease { task: Task::chapter(chapter), term: Term(1), owner: SENDER, from: 0 };
        Message::Heartbeat(Heartbeat {
            seq,
            leases: (seq / 3..).take(40).map(lease).collect(),
            ..Heartbeat::default()
        })
    }

    #[test]
    fn heartbeats_come_back_whole_from_a_quarter_of_the_bytes() {
        let [mut sender, mut receiver] = <[Heartbeats; 2]>::default();
        let mut sent = 0;
        let mut plain = 0;
        for seq in 0..100 {
            if seq == 50 {
                sender.start_over();
            }
            let encode = |body| encode_broadcast(&Numbered { number: seq, audience: None, body });
            let bytes = encode(sender.pack(Broadcast::Full(heartbeat(seq)))).unwrap();
            let body = decode_broadcast(&bytes).unwrap().body;
            assert_eq!(receiver.unpack(SENDER, body), [heartbeat(seq)]);
            sent += bytes.len();
            plain += encode(Broadcast::Full(heartbeat(seq))).unwrap().len();
        }
        assert!(4 * sent < plain, "{sent} of {plain}");
    }

    #[test]
    fn a_lost_full_heartbeat_leaves_signs_of_life_until_the_next() {
        let [mut sender, mut receiver] = <[Heartbeats; 2]>::default();
        sender.pack(Broadcast::Full(heartbeat(0)));
        for seq in 1..30 {
            let expected = if seq <= MAX_SHORT.into() { Message::Alive } else { heartbeat(seq) };
            assert_eq!(
                receiver.unpack(SENDER, sender.pack(Broadcast::Full(heartbeat(seq)))),
                [expected]
            );
        }
    }
}
