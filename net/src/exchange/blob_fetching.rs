//! Tracks blob downloads, part by part. Performs no I/O.
//!
//! Rule: memory grows with the bytes received, never with a claimed size. A part must have exactly
//! the requested length, and each fetch ends exactly once.

use std::collections::BTreeMap;

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Hash, NodeId};

use crate::error::FetchError;
use crate::wire::frames::Part;
use crate::wire::limits::{MAX_CHUNK, MAX_PARTS};

/// Maximum size of a blob, in bytes.
pub const MAX_BLOB: u64 = 1 << 30;

/// Maximum concurrent fetches, over all peers.
const MAX_RUNNING: usize = 1024;

/// Maximum parts in flight per blob.
const PARTS_PER_FETCH: usize = 4;

/// Target transfer time of a part.
const PART_MS: u64 = 25;
const MIN_PART_BYTES: u64 = 16 << 10;

/// Maximum parts in flight per peer.
const PARTS_PER_PEER: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WantedPart {
    fetch: u64,
    pub(crate) from: NodeId,
    pub(crate) part: Part,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// All bytes have arrived, but are not verified yet.
    Complete {
        blob: BlobRef,
        from: NodeId,
        bytes: Bytes,
    },
    Failed {
        hash: Hash,
        from: NodeId,
        reason: FetchError,
    },
}

impl Outcome {
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Complete { bytes, .. } => bytes.len(),
            Self::Failed { .. } => 0,
        }
    }
}

#[derive(Debug)]
struct Fetch {
    blob: BlobRef,
    from: NodeId,
    /// Maximum part size.
    part: u32,
    /// First byte that was never requested.
    next: u64,
    /// Offsets of the parts to retry.
    retries: Vec<u64>,
    retried: bool,
    /// Parts requested and not yet answered.
    in_flight: usize,
    /// Parts by offset.
    received: BTreeMap<u64, Bytes>,
    /// Bytes received.
    size: u64,
}

#[derive(Debug)]
pub(crate) struct Fetches {
    /// Bytes of one part, and of all parts in one request, at most.
    part: u32,
    /// The limit `part`, lowered to suit the measured speed of the link.
    link_part: u32,
    last: u64,
    running: BTreeMap<u64, Fetch>,
    /// Parts requested from each peer and not yet answered.
    requested: BTreeMap<NodeId, usize>,
}

impl Fetches {
    /// `part` is the maximum part size, in bytes.
    pub(crate) fn new(part: u64) -> Self {
        let part = part.clamp(1, MAX_CHUNK as u64) as u32;
        Self {
            part,
            link_part: part,
            last: 0,
            running: BTreeMap::new(),
            requested: BTreeMap::new(),
        }
    }

    /// On a weak link, heartbeats would wait behind large parts until their sender counts as gone.
    pub(crate) fn set_link(&mut self, bytes_per_ms: u64) {
        self.link_part =
            bytes_per_ms.saturating_mul(PART_MS).max(MIN_PART_BYTES).min(self.part.into()) as u32;
    }

    /// Starts a fetch. Returns its outcome at once if no request is needed.
    pub(crate) fn start(&mut self, blob: BlobRef, from: NodeId) -> Option<Outcome> {
        if blob.size > MAX_BLOB {
            return Some(Outcome::Failed {
                hash: blob.hash,
                from,
                reason: FetchError::TooLarge(blob.size),
            });
        }
        if blob.size == 0 {
            return Some(Outcome::Complete { blob, from, bytes: Bytes::new() });
        }
        if self.running.len() >= MAX_RUNNING {
            return Some(Outcome::Failed { hash: blob.hash, from, reason: FetchError::Busy });
        }

        self.last += 1;
        let fetch = Fetch {
            blob,
            from,
            part: self.link_part,
            next: 0,
            retries: Vec::new(),
            retried: false,
            in_flight: 0,
            received: BTreeMap::new(),
            size: 0,
        };
        self.running.insert(self.last, fetch);
        None
    }

    /// Packs the next parts from `from` into requests, and marks them as in flight.
    pub(crate) fn next_requests(&mut self, from: NodeId) -> Vec<Vec<WantedPart>> {
        let mut requests = Vec::<Vec<WantedPart>>::new();
        let mut room = 0;
        for wanted in self.next_parts(from) {
            match requests.last_mut() {
                Some(last) if wanted.part.len <= room && last.len() < MAX_PARTS => {
                    room -= wanted.part.len;
                    last.push(wanted);
                }
                _ => {
                    room = self.link_part.saturating_sub(wanted.part.len);
                    requests.push(vec![wanted]);
                }
            }
        }
        requests
    }

    fn next_parts(&mut self, from: NodeId) -> Vec<WantedPart> {
        let requested = self.requested.entry(from).or_default();
        let mut parts = Vec::new();
        for (&id, fetch) in self.running.iter_mut().filter(|(_, fetch)| fetch.from == from) {
            while *requested < PARTS_PER_PEER
                && let Some((offset, len)) = fetch.next_part()
            {
                *requested += 1;
                let part = Part { hash: fetch.blob.hash, offset, len };
                parts.push(WantedPart { fetch: id, from, part });
            }
        }
        if *requested == 0 {
            self.requested.remove(&from);
        }
        parts
    }

    /// Records a part. Returns the outcome if this ends the fetch.
    pub(crate) fn arrived(&mut self, wanted: &WantedPart, bytes: Bytes) -> Option<Outcome> {
        self.answered(wanted.from);
        let fetch = self.running.get_mut(&wanted.fetch)?;
        fetch.in_flight -= 1;

        if bytes.len() as u64 != u64::from(wanted.part.len) {
            return self.end(wanted.fetch, FetchError::WrongBytes);
        }

        let whole = fetch.take(wanted.part.offset, bytes)?;
        let fetch = self.running.remove(&wanted.fetch)?;
        Some(Outcome::Complete { blob: fetch.blob, from: fetch.from, bytes: whole })
    }

    /// Records a failed part. Returns the outcome if this ends the fetch.
    pub(crate) fn failed(&mut self, wanted: &WantedPart, reason: FetchError) -> Option<Outcome> {
        self.answered(wanted.from);
        let fetch = self.running.get_mut(&wanted.fetch)?;
        fetch.in_flight -= 1;

        let retries = matches!(reason, FetchError::Transfer(_) | FetchError::Busy);
        if !retries || fetch.retried {
            return self.end(wanted.fetch, reason);
        }
        fetch.retried = true;
        fetch.retries.push(wanted.part.offset);
        None
    }

    /// Ends every fetch from a peer that is gone.
    pub(crate) fn peer_gone(&mut self, from: NodeId) -> Vec<Outcome> {
        self.requested.remove(&from);
        let ids: Vec<u64> = self
            .running
            .iter()
            .filter_map(|(&id, fetch)| (fetch.from == from).then_some(id))
            .collect();
        ids.into_iter().filter_map(|id| self.end(id, FetchError::Disconnected)).collect()
    }

    fn end(&mut self, id: u64, reason: FetchError) -> Option<Outcome> {
        let fetch = self.running.remove(&id)?;
        Some(Outcome::Failed { hash: fetch.blob.hash, from: fetch.from, reason })
    }

    fn answered(&mut self, from: NodeId) {
        if let Some(requested) = self.requested.get_mut(&from) {
            *requested = requested.saturating_sub(1);
            if *requested == 0 {
                self.requested.remove(&from);
            }
        }
    }
}

impl Fetch {
    fn len_at(&self, offset: u64) -> u32 {
        let rest = self.blob.size.saturating_sub(offset);
        u32::try_from(rest.min(u64::from(self.part))).unwrap_or(0)
    }

    /// Offset and length of a part that may be requested now; it counts as requested.
    fn next_part(&mut self) -> Option<(u64, u32)> {
        if self.in_flight >= PARTS_PER_FETCH {
            return None;
        }
        let offset = match self.retries.pop() {
            Some(offset) => offset,
            None if self.next < self.blob.size => {
                let offset = self.next;
                self.next += u64::from(self.len_at(offset));
                offset
            }
            None => return None,
        };
        self.in_flight += 1;
        Some((offset, self.len_at(offset)))
    }

    /// Stores a part. Returns the blob once it is complete.
    fn take(&mut self, offset: u64, bytes: Bytes) -> Option<Bytes> {
        if bytes.len() as u64 == self.blob.size {
            return Some(bytes);
        }

        self.size += bytes.len() as u64;
        self.received.insert(offset, bytes);
        if self.size != self.blob.size {
            return None;
        }

        // Allocate once: a growing buffer would be copied several times.
        let mut whole = Vec::with_capacity(usize::try_from(self.size).unwrap_or(0));
        while let Some((_, part)) = self.received.pop_first() {
            whole.extend_from_slice(&part);
        }
        Some(whole.into())
    }
}

#[cfg(test)]
#[path = "blob_fetching_tests.rs"]
mod tests;
