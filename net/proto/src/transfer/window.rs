//! How many bytes of a transfer may be on their way.
//!
//! As in LEDBAT, the window grows while answers come nearly as fast as on an idle link, and shrinks when they queue.
//! Heartbeats and a running training therefore wait little behind a transfer.

use super::{BLOCK, PIECE};

const MIN_BYTES: u64 = 2 * BLOCK;
const MAX_BYTES: u64 = 4 * PIECE;

/// The delay that a transfer may add.
const TARGET_MS: u64 = 100;

#[derive(Debug)]
pub(super) struct Window {
    bytes: u64,
    /// The fastest answer so far.
    base_ms: u64,
}

impl Window {
    pub(super) fn new() -> Self {
        Self { bytes: MIN_BYTES, base_ms: u64::MAX }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Several requests share the window, so that the link stays busy between them.
    pub(super) fn blocks_per_request(&self) -> u32 {
        (self.bytes / 4 / BLOCK).max(1) as u32
    }

    pub(super) fn answered(&mut self, len: u64, took_ms: u64) {
        self.base_ms = self.base_ms.min(took_ms);
        let bytes = match took_ms - self.base_ms <= TARGET_MS {
            true => self.bytes + len / 2,
            false => self.bytes.saturating_sub(len / 2),
        };
        self.bytes = bytes.clamp(MIN_BYTES, MAX_BYTES);
    }

    pub(super) fn failed(&mut self) {
        self.bytes = (self.bytes / 2).max(MIN_BYTES);
    }
}
