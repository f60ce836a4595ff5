//! Replicas for a peer that takes no work, and cannot follow every chapter: its link is weak, or chapters are very short.

use crate::known::Known;
use crate::placement::team::{is_in_team, is_training};
use crate::{ShardId, Time};

/// A peer falls behind if this many chapters pass while it fetches the model, or between two heartbeats.
const CHAPTERS: u64 = 4;

/// Heartbeats until the holders have heard of a copy, and have said which step they keep next.
const REST_HEARTBEATS: u64 = 3;

#[derive(Debug, Default)]
pub(super) struct StepCopies {
    step: Option<u64>,
    rests_until: Time,
}

impl StepCopies {
    /// The checkpoints to fetch now; `None` if this peer follows every chapter.
    pub(super) fn due(&mut self, known: &Known, chapter_ms: u64) -> Option<Vec<(ShardId, u64)>> {
        if !falls_behind(known, chapter_ms) {
            self.step = None;
            return None;
        }
        if self.step.take().is_some_and(|step| first_lacking(known, step).is_none()) {
            self.rests_until = known.now().after(REST_HEARTBEATS * known.heartbeat_interval_ms());
        }
        if known.now() >= self.rests_until && known.step_copiers().contains(&known.me()) {
            self.step = known.next_whole_step(known.me());
        }
        Some(self.step.and_then(|step| first_lacking(known, step)).into_iter().collect())
    }
}

/// The first cell of a whole step that this peer does not hold.
fn first_lacking(known: &Known, step: u64) -> Option<(ShardId, u64)> {
    known.whole_step(step).find(|&(shard, at)| !known.holds(shard, at))
}

fn falls_behind(known: &Known, chapter_ms: u64) -> bool {
    let plan = known.plan();
    plan.is_by_chapter()
        && !plan.is_private()
        && known.own().jobs().next().is_none()
        && !known.open_chapters().is_empty()
        && chapter_ms < known.catch_up_ms(known.me()).max(known.heartbeat_interval_ms()) / CHAPTERS
        // When nobody trains, the latest step stays, and is the one to have.
        && known.workers().any(|(id, _)| is_training(known, id))
        && !is_in_team(known)
}
