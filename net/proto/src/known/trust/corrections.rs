//! The accepted corrections of false chapters.
//!
//! Rule: work built on a false result is false. Every result therefore carries its *basis*, the digest
//! of the corrections before it, and is accepted only if that matches. A correction undoes later ones.

use std::collections::BTreeMap;

use crate::{Checkpoint, Correction, Hash, ShardId};

/// Corrections that a run can have; each keeps a checkpoint of every shard as evidence.
pub(crate) const MAX_CORRECTIONS: usize = 8;

/// Checkpoints whose hashes are remembered, at most.
const MAX_SEEN: usize = 1 << 14;

#[derive(Debug, Default)]
pub(crate) struct Corrections {
    /// The corrections, in the order of their chapters.
    list: Vec<Taken>,
    /// The hashes of the checkpoints that were believed, by step and shard.
    seen: BTreeMap<(u64, ShardId), Hash>,
}

/// An accepted correction.
#[derive(Debug)]
struct Taken {
    correction: Correction,
    /// Steps at the end of its chapter.
    end: u64,
    /// The basis from the end of its chapter on.
    basis: u64,
    /// The starts that are held so that others can verify it; empty unless it was computed here.
    evidence: Vec<Hash>,
}

impl Corrections {
    /// The digest of the corrections up to `step`; 0 for none.
    pub(crate) fn basis(&self, step: u64) -> u64 {
        let before = self.list.iter().rev().find(|taken| taken.end <= step);
        before.map_or(0, |taken| taken.basis)
    }

    /// Whether this list has every correction of a peer with this basis.
    pub(crate) fn includes(&self, basis: u64) -> bool {
        basis == 0 || self.list.iter().any(|taken| taken.basis == basis)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Correction> {
        self.list.iter().map(|taken| &taken.correction)
    }

    /// Whether a correction with the same result was accepted.
    pub(crate) fn contains(&self, correction: &Correction) -> bool {
        self.iter()
            .any(|taken| taken.chapter == correction.chapter && taken.ends_with(&correction.ends))
    }

    pub(crate) fn has_room(&self, chapter: u64) -> bool {
        self.iter().filter(|correction| correction.chapter < chapter).count() < MAX_CORRECTIONS
    }

    /// Accepts a correction that ends at step `end`. Returns the evidence of the corrections that it undoes.
    pub(crate) fn add(&mut self, correction: Correction, end: u64, computed: bool) -> Vec<Hash> {
        let stays =
            self.list.partition_point(|taken| taken.correction.chapter < correction.chapter);
        let undone = self.list.split_off(stays);
        let mut bytes = self.basis(end).to_le_bytes().to_vec();
        bytes.extend(correction.chapter.to_le_bytes());
        for checkpoint in &correction.ends {
            bytes.extend(checkpoint.blob.hash.0);
        }
        let basis = Hash::of(&bytes).head().max(1);
        let starts = correction.starts.iter().map(|start| start.blob.hash);
        let evidence = if computed { starts.collect() } else { Vec::new() };
        self.list.push(Taken { correction, end, basis, evidence });
        self.forget_from(end);
        undone.into_iter().flat_map(|taken| taken.evidence).collect()
    }

    /// The store lost a blob. Returns how often it was held as evidence.
    pub(crate) fn lost(&mut self, hash: Hash) -> usize {
        self.list
            .iter_mut()
            .map(|taken| taken.evidence.extract_if(.., |held| *held == hash).count())
            .sum()
    }

    pub(crate) fn saw(&mut self, checkpoint: &Checkpoint) {
        self.seen.insert((checkpoint.step, checkpoint.shard), checkpoint.blob.hash);
        if self.seen.len() > MAX_SEEN {
            self.seen.pop_first();
        }
    }

    /// Forgets the checkpoints that were believed from `step` on.
    pub(crate) fn forget_from(&mut self, step: u64) {
        drop(self.seen.split_off(&(step, ShardId(0))));
    }

    /// Whether `checkpoint` is the last one that was believed or recomputed for its cell.
    pub(crate) fn has_seen(&self, checkpoint: &Checkpoint) -> bool {
        self.seen.get(&(checkpoint.step, checkpoint.shard)) == Some(&checkpoint.blob.hash)
    }

    /// Whether `checkpoint` is consistent with everything accepted so far.
    pub(crate) fn agrees(&self, checkpoint: &Checkpoint) -> bool {
        let seen = self.seen.get(&(checkpoint.step, checkpoint.shard));
        checkpoint.basis == self.basis(checkpoint.step)
            && seen.is_none_or(|hash| *hash == checkpoint.blob.hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, checkpoint, other_checkpoint};

    fn correction(chapter: u64, by: crate::NodeId) -> Correction {
        let step = 10 * (chapter + 1);
        let starts = if chapter > 0 { vec![checkpoint(0, 10 * chapter)] } else { Vec::new() };
        Correction { chapter, starts, ends: vec![other_checkpoint(0, step, by)], against: None }
    }

    #[test]
    fn a_basis_is_that_of_all_corrections_up_to_a_step() {
        let mut one = Corrections::default();
        assert_eq!(one.basis(100), 0);
        assert!(one.add(correction(1, A), 20, true).is_empty());
        let first = one.basis(20);
        assert_eq!((one.basis(19), one.basis(100)), (0, first));
        assert_ne!(first, 0);
        one.add(correction(4, A), 50, true);
        assert!(one.basis(49) == first && one.basis(50) != first);
        assert!([0, first, one.basis(50)].iter().all(|basis| one.includes(*basis)));
        let mut other = Corrections::default();
        other.add(correction(4, A), 50, true);
        assert_ne!(other.basis(50), one.basis(50), "it rests on another one");
        assert!(!one.includes(other.basis(50)));
        assert_eq!(
            other.add(correction(1, A), 20, true),
            [checkpoint(0, 40).blob.hash],
            "an earlier one undoes it"
        );
        assert_eq!(other.basis(100), first);
        assert!(
            other.contains(&correction(1, A)) && !other.contains(&correction(1, crate::testing::B))
        );
    }

    #[test]
    fn evidence_is_held_once_if_it_was_computed_and_is_not_lost() {
        for (computed, is_lost) in [(false, false), (true, false), (true, true)] {
            let mut corrections = Corrections::default();
            corrections.add(correction(4, A), 50, computed);
            let lost = if is_lost { corrections.lost(checkpoint(0, 40).blob.hash) } else { 0 };
            let held = corrections.add(correction(1, A), 20, true);
            assert_eq!(
                (lost, held.len()),
                (usize::from(is_lost), usize::from(computed && !is_lost))
            );
        }
    }

    #[test]
    fn accepted_hashes_are_remembered_until_a_correction() {
        let mut corrections = Corrections::default();
        for step in [10, 20] {
            corrections.saw(&checkpoint(0, step));
        }
        assert!(corrections.agrees(&checkpoint(0, 20)) && corrections.agrees(&checkpoint(0, 30)));
        assert!(!corrections.agrees(&other_checkpoint(0, 20, A)));
        corrections.add(correction(1, A), 20, true);
        assert!(corrections.agrees(&checkpoint(0, 10)));
        assert!(!corrections.agrees(&checkpoint(0, 20)), "it rests on no correction");
        let basis = corrections.basis(20);
        assert!(corrections.agrees(&Checkpoint { basis, ..other_checkpoint(0, 20, A) }));
    }

    #[test]
    fn a_run_has_so_many_corrections() {
        let mut corrections = Corrections::default();
        for chapter in 0..MAX_CORRECTIONS as u64 {
            assert!(corrections.has_room(chapter));
            corrections.add(correction(chapter, A), 10 * (chapter + 1), true);
        }
        assert!(!corrections.has_room(100) && corrections.has_room(3));
    }
}
