//! Audits: chapters that others trained are computed again, and what follows where they are false.
//!
//! Rule: nobody's word counts against a computation. Who finds a chapter false says so with all that it
//! takes to compute it, and each peer does before it believes it.

pub(crate) mod auditor;
mod case;
mod draw;
mod receipts;
mod starts;

use crate::Hash;

/// The digest of the checkpoints from which the shards of a chapter are trained, one after the other: that
/// of those `before`, and the next one; none for the first chapter.
pub(crate) fn trained_from(before: u64, next: Option<Hash>) -> u64 {
    let next = next.map_or([0; 32], |hash| hash.0);
    Hash::of(&[&before.to_le_bytes()[..], &next].concat()).head()
}
