//! Work beside the training: the quick model's fit, and scores. Peers take its pieces from one queue.
//!
//! A piece is long once it has waited for too many chapters, or behind too many others. Among nine or more trainers
//! every sampled check is long, if the others suffice for the run. All other checks alternate
//! with the training. Side work does not count towards a peer's measured speed.
//!
//! Rule: scores and sampled checks get the time in which no cell is ready. A peer whose piece proves long takes no new
//! branch until that is done, because every merge would wait for a branch at half speed. Only a peer that cannot step
//! aside takes turns. The fit comes first, and its peer takes no branch meanwhile.

pub(crate) mod queue;
pub(crate) mod quick_fit;
pub(crate) mod scores;

use crate::Task;
use crate::known::Known;

/// The rounds of the pipeline for which a piece is left to the pauses of the training. The user waits for a score. A check
/// can wait longer, and pauses cost nothing.
pub(crate) const SCORE_ROUNDS: u64 = 1;
const SAMPLE_ROUNDS: u64 = 2;

/// How much time a running score or sampled check gets beside the training.
///
/// Rule: a long piece waits only for the branches that its peer already has. So no other peer can starve it.
#[derive(Debug, Default)]
pub(crate) struct TimeShare {
    /// The last chapter in which the piece counts as short.
    deadline: u64,
    is_long: bool,
    /// The latest task that this peer had before the piece proved long.
    latest_task: Option<Task>,
}

impl TimeShare {
    pub(crate) fn begin(rounds: u64, known: &Known) -> Self {
        let deadline = known.open_chapters().start + rounds * round_chapters(known);
        Self { deadline, ..Self::default() }
    }

    /// For the check of a sampled chapter. The seal waits for it, so near the run's end it is long at once.
    pub(crate) fn for_sample(chapter: u64, known: &Known) -> Self {
        let rounds = SAMPLE_ROUNDS * round_chapters(known);
        let deadline = (chapter + rounds).min(known.plan().chapters().saturating_sub(rounds));
        Self { deadline, ..Self::default() }
    }

    /// Notes whether the piece has proved long. A backlog shows at once that the pauses are too short.
    pub(crate) fn update(&mut self, has_backlog: bool, known: &Known) {
        if !self.is_long {
            self.is_long = has_backlog || known.open_chapters().start > self.deadline;
            self.latest_task = latest_task(known);
        }
    }

    /// Whether the piece needs more than the pauses of the training, so that its peer should take no new branch.
    pub(crate) fn is_long(&self) -> bool {
        self.is_long
    }

    /// Whether the piece takes turns with the training, because its peer trains on. A lone peer has no pauses at all.
    pub(crate) fn takes_turns(&self, known: &Known) -> bool {
        if known.workers().next().is_none() {
            return true;
        }
        self.is_long && (!known.plan().is_by_chapter() || latest_task(known) > self.latest_task)
    }
}

/// The chapters in one round of the pipeline.
fn round_chapters(known: &Known) -> u64 {
    if known.plan().is_by_chapter() { known.plan().shard_count() as u64 } else { 0 }
}

/// This peer's highest task. Backups have no lease, and whole chapters no job, so both count.
fn latest_task(known: &Known) -> Option<Task> {
    let leased = known.leases().of(known.me()).map(|lease| lease.task);
    leased.chain(known.own().jobs().map(|job| job.task)).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, ME, Scene, by_chapter, chain, chapter_lease};

    fn long_share(scene: &mut Scene) -> TimeShare {
        scene.meet_all(&[A]);
        let mut share = TimeShare::begin(SCORE_ROUNDS, &scene.known);
        share.update(false, &scene.known);
        assert!(!share.is_long() && !share.takes_turns(&scene.known));
        share.update(true, &scene.known);
        assert!(share.is_long());
        share
    }

    #[test]
    fn a_long_piece_takes_turns_only_with_a_new_branch() {
        let plan = by_chapter(chain(2, 100, 10));
        let mut scene = Scene::new(plan.clone());
        scene.lease(&[chapter_lease(&plan, 0, 1, ME)]);
        let mut share = long_share(&mut scene);
        assert!(!share.takes_turns(&scene.known));
        scene.lease(&[chapter_lease(&plan, 1, 1, ME)]);
        share.update(false, &scene.known);
        assert!(share.takes_turns(&scene.known));
    }

    #[test]
    fn the_owner_of_a_shard_cannot_step_aside() {
        let mut scene = Scene::new(chain(2, 100, 10));
        assert!(long_share(&mut scene).takes_turns(&scene.known));
    }
}
