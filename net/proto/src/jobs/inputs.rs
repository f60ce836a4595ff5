//! The activation batches that a shard's job reads.
//!
//! Rule: the first hash announced for a shard and step wins, until it fails to arrive or to decode.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::outbox::Outbox;
use crate::{Batch, BlobRef, Hash, NodeId, ShardId};

/// Peers remembered as holders of one batch.
const MAX_HOLDERS: usize = 4;

/// A reader fetches so many steps ahead, and more as long as they fit these bytes. A whole window of large batches at
/// once would stop training on both machines, as after a shard has moved.
const PREFETCH_STEPS: u64 = 4;
const PREFETCH_BYTES: u64 = 4 << 20;

#[derive(Clone, Debug)]
struct Input {
    blob: BlobRef,
    /// The peers that announced it.
    holders: Vec<NodeId>,
    /// Whether it is in the local store, held.
    here: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Inputs {
    /// The shards that it reads from.
    from: Vec<ShardId>,
    /// The announced batches, by step and by the position of their shard in `from`.
    steps: BTreeMap<u64, Vec<Option<Input>>>,
}

/// The origin of a batch that could not be read.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Refusal {
    /// The peers that announced it.
    pub(super) senders: Vec<NodeId>,
    pub(super) is_own: bool,
}

impl Inputs {
    pub(super) fn new(from: Vec<ShardId>) -> Self {
        Self { from, steps: BTreeMap::new() }
    }

    /// Records the announced batches whose steps are in `room`.
    pub(super) fn announce(
        &mut self,
        sender: NodeId,
        me: NodeId,
        batches: &[Batch],
        room: &Range<u64>,
        out: &mut Outbox,
    ) {
        for &Batch { shard, step, blob } in
            batches.iter().filter(|batch| room.contains(&batch.step))
        {
            let Some(position) = self.from.iter().position(|&input| input == shard) else {
                continue;
            };
            // A batch that this peer announced to itself may have been dropped since.
            if sender == me && !out.holds(blob.hash) {
                continue;
            }

            let inputs = self.steps.entry(step).or_insert_with(|| vec![None; self.from.len()]);
            let Some(input) = inputs.get_mut(position) else { continue };
            let input = input.get_or_insert(Input { blob, holders: Vec::new(), here: false });
            if input.blob != blob || input.here {
                continue;
            }
            if out.holds(blob.hash) {
                out.hold(blob.hash);
                input.here = true;
            } else if sender != me
                && input.holders.len() < MAX_HOLDERS
                && !input.holders.contains(&sender)
            {
                input.holders.push(sender);
            }
        }
    }

    pub(super) fn fetched(&mut self, hash: Hash, out: &mut Outbox) {
        for input in self.steps.values_mut().flatten().flatten() {
            if input.blob.hash == hash && !input.here {
                input.here = true;
                out.hold(hash);
            }
        }
    }

    pub(super) fn not_delivered(&mut self, hash: Hash, from: NodeId) {
        for entry in self.steps.values_mut().flatten() {
            let Some(input) = entry else { continue };
            if input.blob.hash == hash && !input.here {
                input.holders.retain(|holder| *holder != from);
                if input.holders.is_empty() {
                    *entry = None;
                }
            }
        }
    }

    /// The store lost a blob. Returns the steps that read it.
    pub(super) fn lost(&mut self, hash: Hash, out: &mut Outbox) -> Vec<u64> {
        let mut lost = Vec::new();
        for (&step, inputs) in &mut self.steps {
            for entry in inputs {
                let Some(input) = entry else { continue };
                if !input.here || input.blob.hash != hash {
                    continue;
                }
                lost.push(step);
                input.here = false;
                if input.holders.is_empty() {
                    *entry = None;
                }
                out.release(hash);
            }
        }
        lost
    }

    /// Forgets an input that did not decode.
    pub(super) fn refuse(&mut self, step: u64, bad: Hash, out: &mut Outbox) -> Refusal {
        let mut refusal = Refusal::default();
        for entry in self.steps.get_mut(&step).into_iter().flatten() {
            let Some(input) = entry.take_if(|input| input.blob.hash == bad) else { continue };
            if input.here {
                out.release(bad);
            }
            refusal.is_own |= input.holders.is_empty();
            refusal.senders.extend(input.holders);
        }
        refusal
    }

    /// Forgets the inputs of the steps below `until`.
    pub(super) fn discard(&mut self, until: u64, out: &mut Outbox) {
        let kept = self.steps.split_off(&until);
        let read = std::mem::replace(&mut self.steps, kept);
        let here = read.into_values().flatten().flatten().filter(|input| input.here);
        out.release_all(here.map(|input| input.blob.hash));
    }

    /// The inputs of `step`, if all of them are here.
    pub(super) fn here(&self, step: u64) -> Option<Vec<Hash>> {
        if self.from.is_empty() {
            return Some(Vec::new());
        }
        let mut hashes = Vec::new();
        for input in self.steps.get(&step)? {
            hashes.push(input.as_ref().filter(|input| input.here)?.blob.hash);
        }
        Some(hashes)
    }

    /// The peer that announced each input of `step` first; `None` if it was here already.
    pub(super) fn senders(&self, step: u64) -> impl Iterator<Item = Option<NodeId>> + '_ {
        let inputs = self.steps.get(&step).into_iter().flatten().flatten();
        inputs.map(|input| input.holders.first().copied())
    }

    /// The shards whose batches of `step` were not announced.
    pub(super) fn missing(&self, step: u64) -> Vec<ShardId> {
        let Some(inputs) = self.steps.get(&step) else { return self.from.clone() };
        let missing = self.from.iter().zip(inputs).filter(|(_, input)| input.is_none());
        missing.map(|(shard, _)| *shard).collect()
    }

    /// The batches that were announced and are not here, each with a peer that has it.
    fn announced(&self) -> impl Iterator<Item = (u64, BlobRef, NodeId)> + '_ {
        let inputs = self.steps.iter();
        let inputs = inputs
            .flat_map(|(&step, of_step)| of_step.iter().flatten().map(move |input| (step, input)));
        let lacking = inputs.filter(|(_, input)| !input.here);
        lacking.filter_map(|(step, input)| Some((step, input.blob, *input.holders.first()?)))
    }

    /// The announced batches that a reader at step `next` fetches now.
    pub(super) fn to_fetch(&self, next: u64) -> impl Iterator<Item = (u64, BlobRef, NodeId)> + '_ {
        self.announced().filter(move |(step, blob, _)| {
            let step_bytes = blob.size.saturating_mul(self.from.len() as u64).max(1);
            step.saturating_sub(next) < PREFETCH_STEPS.max(PREFETCH_BYTES / step_bytes)
        })
    }

    pub(super) fn announced_by(&self, peer: NodeId) -> impl Iterator<Item = Hash> + '_ {
        let inputs = self.steps.values().flatten().flatten();
        inputs.filter(move |input| input.holders.contains(&peer)).map(|input| input.blob.hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId([1; 32]);
    const A: NodeId = NodeId([2; 32]);
    const B: NodeId = NodeId([3; 32]);

    fn batch(shard: u16, step: u64) -> Batch {
        let hash = Hash::of(&[shard as u8, step as u8]);
        Batch { shard: ShardId(shard), step, blob: BlobRef { hash, size: 2 } }
    }

    fn inputs() -> (Inputs, Outbox) {
        (Inputs::new(vec![ShardId(0), ShardId(1)]), Outbox::new(ME))
    }

    #[test]
    fn a_step_can_be_read_when_all_of_it_is_here() {
        let (mut inputs, mut out) = inputs();
        let all = [batch(0, 3), batch(1, 3), batch(0, 9), batch(7, 3)];
        inputs.announce(A, ME, &all, &(3..9), &mut out);
        assert_eq!(inputs.announced().count(), 2, "one is too far ahead, one nobody reads");
        assert_eq!((inputs.missing(3).len(), inputs.missing(4).len()), (0, 2));
        inputs.fetched(all[0].blob.hash, &mut out);
        assert_eq!(inputs.here(3), None);
        inputs.fetched(all[1].blob.hash, &mut out);
        assert_eq!(inputs.here(3), Some(vec![all[0].blob.hash, all[1].blob.hash]));
        inputs.discard(4, &mut out);
        assert!(!out.holds(all[0].blob.hash), "what was read is not held any more");
        assert_eq!(Inputs::new(Vec::new()).here(0), Some(Vec::new()), "the lowest read nothing");
    }

    #[test]
    fn large_batches_are_fetched_only_a_few_steps_ahead() {
        for (size, steps) in [(2, 30), (256 << 10, 8), (u64::MAX, 4)] {
            let (mut inputs, mut out) = inputs();
            let mut all = Vec::from_iter((10..40).map(|step| batch(0, step)));
            for batch in &mut all {
                batch.blob.size = size;
            }
            inputs.announce(A, ME, &all, &(10..40), &mut out);
            assert!(inputs.to_fetch(10).map(|(step, ..)| step).eq(10..10 + steps));
        }
    }

    #[test]
    fn the_first_announcement_wins_until_nobody_delivers_it() {
        let (mut inputs, mut out) = inputs();
        let one = batch(0, 3);
        let other = Batch { blob: batch(5, 5).blob, ..batch(0, 3) };
        inputs.announce(A, ME, &[one], &(0..9), &mut out);
        inputs.announce(B, ME, &[other], &(0..9), &mut out);
        assert_eq!(inputs.announced().collect::<Vec<_>>(), [(3, one.blob, A)]);
        inputs.not_delivered(one.blob.hash, B);
        assert_eq!(inputs.announced_by(A).count(), 1);
        inputs.not_delivered(one.blob.hash, A);
        inputs.announce(B, ME, &[other], &(0..9), &mut out);
        assert_eq!(inputs.announced().collect::<Vec<_>>(), [(3, other.blob, B)]);
    }

    #[test]
    fn local_batches_are_read_in_place() {
        let (mut inputs, mut out) = inputs();
        let own = batch(1, 3);
        inputs.announce(ME, ME, &[own], &(0..9), &mut out);
        assert_eq!(inputs.missing(3).len(), 2, "it is forgotten already");
        out.hold(own.blob.hash);
        inputs.announce(ME, ME, &[own], &(0..9), &mut out);
        out.release(own.blob.hash);
        assert!(out.holds(own.blob.hash), "the reader holds it, too");
        let refusal = inputs.refuse(3, own.blob.hash, &mut out);
        assert_eq!(refusal, Refusal { senders: Vec::new(), is_own: true });
        assert!(!out.holds(own.blob.hash));
    }

    #[test]
    fn a_lost_or_false_batch_is_asked_for_again() {
        let (mut inputs, mut out) = inputs();
        let input = batch(0, 3);
        inputs.announce(A, ME, &[input], &(0..9), &mut out);
        inputs.announce(B, ME, &[input], &(0..9), &mut out);
        inputs.fetched(input.blob.hash, &mut out);
        assert_eq!(inputs.lost(input.blob.hash, &mut out), [3]);
        assert_eq!(inputs.announced().count(), 1);
        let refusal = inputs.refuse(3, input.blob.hash, &mut out);
        assert_eq!(refusal, Refusal { senders: vec![A, B], is_own: false });
        assert_eq!(inputs.missing(3), [ShardId(0), ShardId(1)]);
    }
}
