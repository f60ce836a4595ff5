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
        let lacking = |step| known.whole_step(step).filter(|(shard, at)| !known.holds(*shard, *at));
        if self.step.take().is_some_and(|step| lacking(step).next().is_none()) {
            self.rests_until = known.now().after(REST_HEARTBEATS * known.heartbeat_interval_ms());
        }
        if known.now() >= self.rests_until && known.step_copiers().contains(&known.me()) {
            self.step = known.next_whole_step(known.me());
        }
        Some(self.step.and_then(|step| lacking(step).next()).into_iter().collect())
    }
}

fn falls_behind(known: &Known, chapter_ms: u64) -> bool {
    let plan = known.plan();
    let copy_ms = || known.catch_up_ms(known.me()).max(known.heartbeat_interval_ms());
    // When nobody trains, the latest step stays, and is the one to have.
    let goes_on = || known.workers().any(|(id, _)| is_training(known, id));
    plan.is_by_chapter()
        && !plan.is_private()
        && known.own().jobs().next().is_none()
        && !known.open_chapters().is_empty()
        && chapter_ms < copy_ms() / CHAPTERS
        && goes_on()
        && !is_in_team(known)
}
