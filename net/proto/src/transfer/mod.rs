//! Decides which bytes of a large file are requested from whom.
//!
//! A file is verified in pieces, and requested in much smaller blocks. A block that has arrived is kept when its sender
//! vanishes, so a gap costs only what was on its way.
//!
//! Each machine takes the pieces in an order of its own.
//!
//! Rule: a peer is banned only for a false piece that it sent alone. After the first false piece, each has one sender.

pub mod keepers;
pub mod pixel_compression;
#[cfg(test)]
mod tests;
mod window;

use std::collections::BTreeMap;

use self::window::BaseDelay;
pub use self::window::Window;
use crate::{Hash, NodeId, Time};

/// Bytes of a piece. The last one may be shorter.
pub const PIECE: u64 = 1 << 20;

/// Bytes of a block. The blocks of a piece are the bits of a `u64`.
pub const BLOCK: u64 = PIECE / 64;

/// Requests in flight, over all holders.
const MAX_REQUESTS: usize = 8;

/// The pieces that can be urgent at once. A reader asks again for what it still lacks.
const MAX_URGENT: usize = 1024;

/// An urgent request may have this many blocks, however small the window is.
const URGENT_BLOCKS: u32 = 2;

/// Beyond this many bans the oldest is lifted. Pieces are verified all the same.
const MAX_BANNED: usize = 1024;

/// How long a holder rests after a failure.
const RETRY_MS: u64 = 1000;

/// Consecutive bytes of one piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Request {
    pub from: NodeId,
    pub offset: u64,
    pub len: u64,
    sent: Time,
}

impl Request {
    fn piece(&self) -> usize {
        (self.offset / PIECE) as usize
    }

    fn blocks(&self) -> u64 {
        blocks_at(self.offset, self.len)
    }
}

/// A bit for each block that these bytes of one piece touch.
fn blocks_at(offset: u64, len: u64) -> u64 {
    blocks_for(offset % BLOCK + len) << (offset % PIECE / BLOCK)
}

/// A bit for each block of the first `len` bytes of a piece.
fn blocks_for(len: u64) -> u64 {
    u64::MAX.unbounded_shr(64 - len.div_ceil(BLOCK) as u32)
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Senders {
    #[default]
    None,
    One(NodeId),
    Several,
}

#[derive(Clone, Copy, Debug, Default)]
struct Piece {
    received: u64,
    requested: u64,
    urgent: u64,
    senders: Senders,
}

impl Piece {
    fn unrequested_urgent(&self) -> u64 {
        self.urgent & !(self.received | self.requested)
    }
}

#[derive(Debug, Default)]
struct Holder {
    /// A bit for each piece.
    missing: Vec<u8>,
    /// How long its answers take, smoothed.
    answer_ms: u64,
    base_delay: BaseDelay,
    rests_until: Option<Time>,
}

impl Holder {
    fn has(&self, piece: usize) -> bool {
        self.missing.get(piece / 8).is_none_or(|bits| bits >> (piece % 8) & 1 == 0)
    }
}

/// The state of one download.
#[derive(Debug)]
pub struct Schedule {
    len: u64,
    pieces: Vec<Piece>,
    /// The unverified pieces, in the order in which they are requested.
    wanted: Vec<usize>,
    /// The pieces with blocks that somebody waits for, the oldest first.
    urgent: Vec<usize>,
    /// The peers that have pieces. The limit on connections bounds their number.
    holders: BTreeMap<NodeId, Holder>,
    banned: Vec<NodeId>,
    in_flight: Vec<Request>,
    window: Window,
    has_seen_false_piece: bool,
    /// Whether only the blocks that somebody waits for are requested.
    is_on_demand: bool,
}

impl Schedule {
    /// A download of `len` bytes. Each node has an order of its own, so that nodes which start together can trade pieces.
    pub fn new(len: u64, me: NodeId) -> Self {
        let count = len.div_ceil(PIECE) as usize;
        let mut wanted: Vec<usize> = (0..count).collect();
        wanted.sort_by_cached_key(|piece| Hash::of(&[&me.0[..], &piece.to_le_bytes()].concat()));
        Self {
            len,
            pieces: vec![Piece::default(); count],
            wanted,
            urgent: Vec::new(),
            holders: BTreeMap::new(),
            banned: Vec::new(),
            in_flight: Vec::new(),
            window: Window::default(),
            has_seen_false_piece: false,
            is_on_demand: false,
        }
    }

    pub fn set_on_demand(&mut self, is_on_demand: bool) {
        self.is_on_demand = is_on_demand;
    }

    pub fn is_on_demand(&self) -> bool {
        self.is_on_demand
    }

    /// Whether it needs nothing from any peer for now.
    pub fn is_idle(&self) -> bool {
        self.is_on_demand && self.urgent.is_empty()
    }

    /// The number of unverified pieces here.
    pub fn lacking(&self) -> usize {
        self.wanted.len()
    }

    /// The number of pieces that a peer lacks, as far as it has told.
    pub fn lacking_at(&self, peer: NodeId) -> usize {
        let Some(holder) = self.holders.get(&peer) else { return self.pieces.len() };
        holder.missing.iter().map(|bits| bits.count_ones() as usize).sum()
    }

    pub fn piece_len(&self, piece: usize) -> u64 {
        (self.len - piece as u64 * PIECE).min(PIECE)
    }

    /// Takes what an earlier process left of a piece that is not whole. Blocks that never arrived are zeros.
    pub fn resume(&mut self, piece: usize, content: &[u8]) {
        let mut received = 0;
        for block in content.chunks(BLOCK as usize).rev() {
            let is_written = block != &[0; BLOCK as usize][..block.len()];
            received = received << 1 | u64::from(is_written);
        }
        if received != 0 && received != blocks_for(self.piece_len(piece)) {
            self.pieces[piece] = Piece { received, senders: Senders::Several, ..Piece::default() };
        }
    }

    /// Learns which pieces a peer lacks.
    pub fn set_holder(&mut self, peer: NodeId, missing: &[u8]) {
        if !self.banned.contains(&peer) {
            let len = missing.len().min(self.pieces.len().div_ceil(8));
            self.holders.entry(peer).or_default().missing = missing[..len].to_vec();
        }
    }

    pub fn retain_holders(&mut self, mut keeps: impl FnMut(NodeId) -> bool) {
        self.holders.retain(|peer, _| keeps(*peer));
    }

    /// The number of peers that have a piece which is still wanted.
    pub fn holders(&self) -> usize {
        self.holders
            .values()
            .filter(|holder| self.wanted.iter().any(|piece| holder.has(*piece)))
            .count()
    }

    /// The bytes that are here, verified or not.
    pub fn received(&self) -> u64 {
        let lacking = self.wanted.iter().map(|&piece| {
            let here = u64::from(self.pieces[piece].received.count_ones()) * BLOCK;
            self.piece_len(piece).saturating_sub(here)
        });
        self.len - lacking.sum::<u64>()
    }

    /// A bit for each unverified piece, for the [`Schedule::set_holder`] of peers.
    pub fn missing(&self) -> Vec<u8> {
        let mut bits = vec![0; self.pieces.len().div_ceil(8)];
        for piece in &self.wanted {
            bits[piece / 8] |= 1 << (piece % 8);
        }
        bits
    }

    /// Whether these bytes lie in one verified piece, and so may be passed on.
    pub fn is_verified(&self, offset: u64, len: u64) -> bool {
        offset < self.len
            && len <= PIECE - offset % PIECE
            && !self.wanted.contains(&((offset / PIECE) as usize))
    }

    /// Requests these bytes of one piece before all others, and without regard for the window. Returns whether they
    /// are here already, verified or not.
    pub fn prioritize(&mut self, offset: u64, len: u64) -> bool {
        let number = (offset / PIECE) as usize;
        let lacking = blocks_at(offset, len) & !self.pieces[number].received;
        if lacking == 0 || self.is_verified(offset, len) {
            return true;
        }
        self.pieces[number].urgent |= lacking;
        if self.urgent.len() < MAX_URGENT && !self.urgent.contains(&number) {
            self.urgent.push(number);
        }
        false
    }

    /// The fastest peer that has the whole file.
    pub fn whole_holder(&self) -> Option<NodeId> {
        let whole = self.holders.iter().filter(|(_, holder)| holder.missing.is_empty());
        whole.min_by_key(|(_, holder)| holder.answer_ms).map(|(peer, _)| *peer)
    }

    pub fn is_done(&self) -> bool {
        self.wanted.is_empty()
    }

    /// The next request, if there is room. Each must end in [`Schedule::arrived`] or [`Schedule::failed`].
    pub fn next_request(&mut self, now: Time) -> Option<Request> {
        let bytes: u64 = self.in_flight.iter().map(|request| request.len).sum();
        if self.in_flight.len() >= MAX_REQUESTS {
            return None;
        }

        self.urgent
            .retain(|number| self.pieces[*number].urgent & !self.pieces[*number].received != 0);
        let mut urgent = self.urgent.clone();
        urgent.retain(|number| self.pieces[*number].unrequested_urgent() != 0);
        let has_room = !self.is_on_demand && bytes < self.window.bytes();
        let (from, number) = match self.choose(&urgent, now) {
            Some(choice) => choice,
            None if has_room => self.choose(&self.wanted, now)?,
            None => return None,
        };

        let piece_len = self.piece_len(number);
        let piece = &mut self.pieces[number];
        if piece.senders != Senders::One(from) {
            if self.has_seen_false_piece {
                piece.received = 0;
            }
            let is_untouched = piece.received | piece.requested == 0;
            piece.senders = if is_untouched { Senders::One(from) } else { Senders::Several };
        }

        let (free, most) = match piece.unrequested_urgent() {
            0 => (
                blocks_for(piece_len) & !(piece.received | piece.requested),
                self.window.blocks_per_request(),
            ),
            urgent => (urgent, self.window.blocks_per_request().max(URGENT_BLOCKS)),
        };

        let first = free.trailing_zeros();
        let count = (free >> first).trailing_ones().min(most);
        let start = u64::from(first) * BLOCK;
        let len = (u64::from(count) * BLOCK).min(piece_len - start);
        let request = Request { from, offset: number as u64 * PIECE + start, len, sent: now };
        piece.requested |= request.blocks();
        self.in_flight.push(request);
        Some(request)
    }

    /// The holder that should answer soonest, and the first of these pieces that it can send.
    fn choose(&self, pieces: &[usize], now: Time) -> Option<(NodeId, usize)> {
        let mut ready: Vec<_> = self
            .holders
            .iter()
            .filter(|(_, holder)| holder.rests_until.is_none_or(|until| now >= until))
            .collect();
        ready.sort_by_cached_key(|(peer, holder)| {
            let queued = self.in_flight.iter().filter(|request| request.from == **peer).count();
            // A holder gets one request until it has answered.
            let is_on_trial = holder.answer_ms == 0 && queued > 0;
            (is_on_trial, (queued as u64 + 1) * holder.answer_ms)
        });
        ready.into_iter().find_map(|(&peer, holder)| {
            let number = pieces
                .iter()
                .find(|&&number| holder.has(number) && self.is_open_to(number, peer))?;
            Some((peer, *number))
        })
    }

    fn is_open_to(&self, number: usize, peer: NodeId) -> bool {
        let Piece { received, requested, senders, .. } = self.pieces[number];
        let is_taken = match senders {
            Senders::One(sender) if sender == peer => false,
            Senders::One(sender) if requested == 0 => {
                self.holders.get(&sender).is_some_and(|holder| holder.has(number))
            }
            Senders::None | Senders::One(_) | Senders::Several => requested != 0,
        };
        received | requested != blocks_for(self.piece_len(number))
            && !(is_taken && self.has_seen_false_piece)
    }

    /// Records an answered request. Returns its piece if that is now whole, and must get its [`Schedule::verdict`].
    pub fn arrived(&mut self, request: Request, now: Time) -> Option<usize> {
        let took_ms = now.since(request.sent);
        self.end(request, took_ms);
        if let Some(holder) = self.holders.get_mut(&request.from) {
            self.window.answered(request.len, holder.base_delay.observe(took_ms, now));
        }
        let number = request.piece();
        self.pieces[number].received |= request.blocks();
        (self.pieces[number].received == blocks_for(self.piece_len(number))).then_some(number)
    }

    pub fn failed(&mut self, request: Request, now: Time) {
        self.end(request, now.since(request.sent) + RETRY_MS);
        self.window.failed();
        if let Some(holder) = self.holders.get_mut(&request.from) {
            holder.rests_until = Some(Time(now.0 + RETRY_MS));
        }
        // Another holder may take the piece over.
        self.pieces[request.piece()].senders = Senders::Several;
    }

    fn end(&mut self, request: Request, took_ms: u64) {
        self.in_flight.retain(|other| *other != request);
        self.pieces[request.piece()].requested &= !request.blocks();
        if let Some(holder) = self.holders.get_mut(&request.from) {
            holder.answer_ms = holder.answer_ms.midpoint(took_ms).max(1);
        }
    }

    /// Learns whether a whole piece is right.
    pub fn verdict(&mut self, number: usize, is_right: bool) {
        let piece = std::mem::take(&mut self.pieces[number]);
        if is_right {
            return self.wanted.retain(|wanted| *wanted != number);
        }
        self.has_seen_false_piece = true;
        if let Senders::One(liar) = piece.senders {
            self.holders.remove(&liar);
            self.banned.insert(0, liar);
            self.banned.truncate(MAX_BANNED);
        }
    }
}
