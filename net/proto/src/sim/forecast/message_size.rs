//! The typical size of messages on the network.
//!
//! Hashes and keys make up most of a message, so a fixed size per entry is close enough for a forecast.

use crate::Message;

// Encoded bytes of list entries, with numbers as large as they are in mid-run.
pub(crate) const LEASE: usize = 38;
const CHECKPOINT: usize = 80;
const CHANGE: usize = 88;
const BATCH: usize = 41;
const BATCH_RUN: usize = 7;
const PROGRESS: usize = 4;
const SCORE: usize = 10;
const SPAN: usize = 35;
const KEY: usize = 32;

/// Bytes of a heartbeat with empty lists.
pub(crate) const HEARTBEAT: usize = 29;

/// Bytes around a gossiped message: its source, number, topic, key and signature.
pub(crate) const GOSSIP: u64 = 250;

/// Bytes around a message to one peer, and of its receipt.
const DIRECT: u64 = 70;

/// Bytes of a request for a blob, and around its answer.
pub(crate) const REQUEST: u64 = 130;

/// Bytes of a message to all, as it goes to one peer.
pub(crate) fn gossip(message: &Message) -> u64 {
    GOSSIP + encoded_size(message)
}

/// Bytes of a message to one peer.
pub(crate) fn direct(message: &Message) -> u64 {
    DIRECT + encoded_size(message)
}

/// Bytes of a message itself. The small constants are the message's tag, the lengths of its lists and its plain numbers.
fn encoded_size(message: &Message) -> u64 {
    let bytes = match message {
        Message::Heartbeat(beat) => {
            HEARTBEAT
                + beat.leases.len() * LEASE
                + beat.progress.len() * PROGRESS
                + beat.held.len() * CHECKPOINT
                + beat.changes.len() * CHANGE
                + beat.batches.len() * BATCH_RUN
                + beat.scores.len() * SCORE
                + beat.avoids.len() * KEY
        }
        Message::Leases(list) => 2 + list.len() * LEASE,
        Message::Checkpoints(list) => 2 + list.len() * CHECKPOINT,
        Message::Changes(list) => 2 + list.len() * CHANGE,
        Message::Merged { .. } => 1 + CHECKPOINT + CHANGE,
        Message::Score(_) => 1 + SCORE,
        Message::Goodbye => 1,
        Message::Request { shards, .. } => 12 + shards.len(),
        Message::Announce(list) => 2 + list.len() * BATCH,
        Message::Provenance(list) => 2 + list.len() * SPAN,
        Message::Corrected(correction) => {
            5 + KEY + (correction.starts.len() + correction.ends.len()) * CHECKPOINT
        }
    };
    bytes as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gossip_has_more_around_it_than_a_message_to_one_peer() {
        assert_eq!((gossip(&Message::Goodbye), direct(&Message::Goodbye)), (251, 71));
    }
}
