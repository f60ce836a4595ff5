//! The first layer of a chapter, trained alone to verify a peer.
//!
//! No layer depends on a higher one, so the bytes equal those from training the whole chapter.

use std::ops::Range;

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash};

use super::Sequential;
use crate::{
    checkpoint::{decode, encode},
    ff::Workers,
};

impl Sequential {
    /// Trains the first layer from `starts`. Returns its checkpoints and the hashes of its branches'
    /// changes, or nothing if a start is unreadable, numbers overflow or `proceed` returns false.
    pub(crate) fn first_layer(
        mut self,
        chapter: u64,
        starts: &[(Checkpoint, Bytes)],
        workers: &dyn Workers,
        proceed: &dyn Fn() -> bool,
    ) -> Option<(Vec<Vec<u8>>, Vec<Hash>)> {
        let spec = &self.spec.network.clone();
        let shards = &spec.shards()[..spec.shards_per_layer];
        let steps = self.chapter_steps(chapter);
        let mut states = self.network.replace_shards(Vec::new());
        states.truncate(shards.len());
        for ((state, shard), (_, bytes)) in states.iter_mut().zip(shards).zip(starts) {
            *state = decode(bytes, spec, *shard, steps.start).ok()?;
        }
        drop(self.network.replace_shards(states));
        self.changes = Some(Vec::new());
        let train = |run: &mut Self, mut steps: Range<u64>| {
            steps.all(|step| proceed() && run.train_layer(0, step, None, workers).is_ok())
        };
        let is_complete = if spec.is_merged() {
            self.branches(chapter, |run, steps| Ok(train(run, steps))).ok()?
        } else {
            train(&mut self, steps.clone()) && self.check_states(steps.end).is_ok()
        };
        let changes = self.changes.filter(|_| is_complete)?;
        let ends = self.network.shards().iter().zip(shards);
        Some((ends.map(|(end, shard)| encode(end, spec, *shard)).collect(), changes))
    }
}
