//! The format of a spec, and the bounds on its numbers.

/// Raise this when the same spec would train another model.
pub(super) const SPEC_FORMAT: u32 = 3;

// These bounds keep an untrusted spec from exhausting memory.
pub(crate) const MAX_SPEC_BYTES: usize = 8 << 20;
pub(super) const MAX_WEIGHTS: usize = 1 << 30;
pub(super) const MAX_EPOCHS: u64 = 100_000;
pub(super) const MAX_EPOCH_STEPS: u64 = 1 << 32;

/// Nodes keep a table of negatives for each chapter of lag.
pub(super) const MAX_EXTRA_LAG: u16 = 32;
