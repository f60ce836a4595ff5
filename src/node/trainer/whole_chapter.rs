//! Trains a whole chapter as `train` does, and keeps the network for the next one.

use std::time::Instant;

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash};

use super::{commands::BranchEnd, speed::Speed};
use crate::{
    env::Env,
    ff::Workers,
    train::{schedule::Schedule, sequential::Sequential},
};

pub(super) struct ChapterTrainer {
    sequential: Sequential,
    /// The checkpoints of its present state.
    state: Vec<Hash>,
}

impl ChapterTrainer {
    pub(super) fn new(env: &Env, schedule: &Schedule) -> Option<Self> {
        let run = schedule.run();
        let schedule = Schedule::new_in(env, &run, 1).ok()?;
        Some(Self { sequential: Sequential::new(run.spec, schedule), state: Vec::new() })
    }

    /// Trains a chapter, and returns its checkpoints; `None` if a start is unreadable, or the training diverges.
    pub(super) fn train(
        &mut self,
        schedule: &Schedule,
        chapter: u64,
        starts: &[(Checkpoint, Bytes)],
        speed: &mut Speed,
        workers: &dyn Workers,
    ) -> Option<Vec<BranchEnd>> {
        let plan = schedule.run_plan();
        let loaded = std::mem::take(&mut self.state);
        let is_loaded = !loaded.is_empty()
            && loaded.into_iter().eq(starts.iter().map(|(start, _)| start.blob.hash));
        if !is_loaded && self.sequential.resume(starts) != plan.chapter_start(chapter) {
            return None;
        }

        let network = schedule.network();
        let macs =
            Vec::from_iter(network.shards().into_iter().map(|shard| network.step_macs(shard)));
        let mut before = vec![plan.chapter_start(chapter); macs.len()];
        let mut began = Instant::now();
        let mut time_step = |done: &[u64]| {
            // The first step of a branch would count the copying of the weights, which no other peer's speed does.
            let mut work = 0;
            for ((done, before), macs) in done.iter().zip(&before).zip(&macs) {
                if done > before && !plan.ends_branch(*before) {
                    work += macs;
                }
            }
            if work > 0 {
                speed.trained(work, began);
            }
            before.copy_from_slice(done);
            began = Instant::now();
            true
        };

        let losses = self.sequential.chapter_while(chapter, workers, &mut time_step).ok()??;
        let ends = self.sequential.checkpoints();
        self.state.extend(ends.iter().map(|(end, _)| end.blob.hash));
        let new = ends.into_iter().filter(|(end, _)| end.step == plan.chapter_start(chapter + 1));
        // A table has no loss.
        let with_losses = new.zip(losses.into_iter().chain([0.0]));
        Some(
            with_losses
                .map(|((end, bytes), loss)| BranchEnd::new((end.blob, bytes), loss))
                .collect(),
        )
    }
}
