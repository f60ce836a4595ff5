//! Audits: recomputing the chapters of other peers, and correcting false ones.
//!
//! A random audit covers a whole chapter, because a single branch would leave the merge unchecked.
//!
//! Rule: only computation is proof. A correction names all its inputs, and every peer that can
//! recomputes the chapter before accepting it.

pub(crate) mod auditor;
mod case;
mod own_work;
mod receipts;
mod starts;
mod witnesses;

use crate::Hash;

/// Adds the start of the next shard (`None` in the first chapter) to the digest of a result's parents.
pub(crate) fn parents_digest(before: u64, next: Option<Hash>) -> u64 {
    let next = next.map_or([0; 32], |hash| hash.0);
    Hash::of(&[&before.to_le_bytes()[..], &next].concat()).head()
}

/// Draws privately whether a chapter is checked, with a chance of `percent` / `others` percent, however small that is.
pub(crate) fn is_drawn(seed: u64, chapter: u64, percent: u64, others: u64) -> bool {
    let draw = Hash::of(&[seed.to_le_bytes(), chapter.to_le_bytes()].concat()).head();
    draw % 100 * others + draw / 100 % others < percent
}

#[cfg(test)]
mod tests {
    use super::is_drawn;

    #[test]
    fn peers_together_check_their_share_however_many_they_are() {
        for others in [1, 3, 7, 63] {
            let drawn = |seed| (0..4_000).filter(move |at| is_drawn(seed, *at, 5, others));
            let count = (0..others).flat_map(drawn).count();
            assert!((150..250).contains(&count), "{count} with {others} others");
            assert!(drawn(1).ne(drawn(2)));
        }
        assert!((0..100).all(|at| is_drawn(3, at, 100, 1) && !is_drawn(3, at, 0, 1)));
    }
}
