//! Audits: recomputing the chapters of other peers, and correcting false ones.
//!
//! Rule: only computation is proof. A correction names all its inputs, and every peer that can
//! recomputes the chapter before accepting it.

pub(crate) mod auditor;
mod case;
mod draw;
mod own_work;
mod receipts;
mod starts;
mod witnesses;

use crate::Hash;
pub(crate) use draw::is_drawn;

/// Adds the start of the next shard (`None` in the first chapter) to the digest of a result's parents.
pub(crate) fn parents_digest(before: u64, next: Option<Hash>) -> u64 {
    let next = next.map_or([0; 32], |hash| hash.0);
    Hash::of(&[&before.to_le_bytes()[..], &next].concat()).head()
}
