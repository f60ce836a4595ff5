//! A peer that trains very short chapters alone hands each to its trainer as a whole.
//!
//! Encoding, announcing and merging every branch would take a third of its time. Others see a lease on all branches, and then
//! checkpoints that name their parents. They check those like any result.
//!
//! Federated runs never hand over whole chapters.

use crate::known::Known;
use crate::outbox::{Outbox, Signal};
use crate::placement::branch_claims::lease;

use crate::placement::team::trains_alone;
use crate::seal::parents_digest;
use crate::{BlobRef, Checkpoint, Hash, Message};

/// A chapter for the trainer. The shell answers with [`State::on_whole_chapter`](crate::State::on_whole_chapter).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WholeChapter {
    /// The chapter, from 0.
    pub chapter: u64,
    /// The checkpoint of each shard at its start, and then the tables that are still to be read.
    pub starts: Vec<Checkpoint>,
}

impl WholeChapter {
    /// Longer chapters hardly notice the cost of their branches, whose small changes make cheaper replicas.
    pub const MAX_MS: u64 = 60;
}

#[derive(Debug, Default)]
pub(crate) struct WholeChapters {
    is_enabled: bool,
    /// The chapter in the trainer, with the basis when it began.
    under_way: Option<(WholeChapter, u64)>,
    is_taken: bool,
}

impl WholeChapters {
    pub(crate) fn enable(&mut self) {
        self.is_enabled = true;
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.under_way.is_some()
    }

    /// Begins a whole chapter if this peer should. Returns whether it did; that chapter replaces all other jobs.
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) -> bool {
        let plan = known.plan();
        let is_short = known.chapter_ms().is_some_and(|ms| ms <= WholeChapter::MAX_MS);
        if !self.is_enabled || self.is_busy() || !is_short || known.only_listens() {
            return false;
        }

        let Some(chapter) = known.open_chapters().next() else { return false };
        let Some(starts) = held_starts(chapter, known) else { return false };
        let others_train = known
            .leases()
            .iter()
            .any(|lease| lease.owner != known.me() && known.is_taken(lease.task));
        if others_train || !trains_alone(known) || known.ledger().holds_back(chapter) {
            return false;
        }

        let leases = Vec::from_iter(plan.tasks_of(chapter).map(|task| lease(known, task)));
        out.signal(Signal::Leases(leases.clone()));
        out.broadcast(Message::Leases(leases));
        out.hold_all(starts.iter().map(|start| start.blob.hash));
        self.under_way = Some((WholeChapter { chapter, starts }, known.basis()));
        self.is_taken = false;
        true
    }

    pub(crate) fn take(&mut self) -> Option<WholeChapter> {
        let (job, _) = self.under_way.as_ref()?;
        if std::mem::replace(&mut self.is_taken, true) { None } else { Some(job.clone()) }
    }

    /// Releases a lost start, so that it can be fetched or made again. The chapter then fails, or counts for nothing.
    pub(crate) fn lost(&mut self, hash: Hash, out: &mut Outbox) {
        let Some((job, _)) = &mut self.under_way else { return };
        for start in job.starts.iter_mut().filter(|start| start.blob.hash == hash) {
            out.release(std::mem::replace(&mut start.blob.hash, Hash([0; 32])));
        }
    }

    /// Announces the ends of the chapter. After a failure the branches take over for good, because they can tell its cause.
    pub(crate) fn trained(&mut self, ends: &[(BlobRef, u64)], known: &Known, out: &mut Outbox) {
        let Some((WholeChapter { chapter, starts }, begun_on)) = self.under_way.take() else {
            return;
        };
        self.is_enabled &= !ends.is_empty();
        let is_valid = begun_on == known.basis()
            && starts.iter().all(|start| {
                let accepted = known.checkpoints().at(start.shard, start.step);
                accepted.is_some_and(|entry| entry.checkpoint.blob == start.blob)
            });

        let step = known.plan().chapter_start(chapter + 1);
        let basis = known.basis_at(step);
        let mut from = 0;
        for ((shard, start), &(blob, loss_micro)) in known.plan().shards().zip(&starts).zip(ends) {
            from = parents_digest(from, Some(start.blob.hash));
            out.hold(blob.hash);
            if is_valid {
                out.signal(Signal::Made(Checkpoint {
                    shard,
                    step,
                    blob,
                    by: known.me(),
                    loss_micro,
                    basis,
                    from,
                }));
            } else {
                out.release(blob.hash);
            }
        }
        out.release_all(starts.iter().map(|start| start.blob.hash));
    }
}

/// The starts of a chapter, if all are here. `None` also in the last chapters of a run with tables, which make none.
fn held_starts(chapter: u64, known: &Known) -> Option<Vec<Checkpoint>> {
    let plan = known.plan();
    let start = plan.chapter_start(chapter);
    if plan.shards().any(|shard| start >= plan.end(shard)) {
        return None;
    }
    known.whole_step(start).map(|(shard, step)| known.held(shard, step)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, Scene, blob, branch_lease, chain, checkpoint, merged};

    /// ME has the end of the first chapter.
    fn scene() -> (Scene, WholeChapters) {
        let mut scene = Scene::new(merged(chain(2, 100, 10), 2));
        scene.known.set_speed(1 << 30);
        scene.hold([checkpoint(0, 10), checkpoint(1, 10)]);
        scene.update();
        (scene, WholeChapters { is_enabled: true, ..WholeChapters::default() })
    }

    #[test]
    fn a_lone_peer_trains_a_short_chapter_at_once_and_names_its_parents() {
        let (mut scene, mut whole) = scene();
        assert!(whole.settle(&scene.known, &mut scene.out));
        assert_eq!(whole.take().map(|job| job.chapter), Some(1));
        assert_eq!(whole.take(), None);
        scene.drain();
        whole.trained(&[(blob("a"), 0), (blob("b"), 0)], &scene.known, &mut scene.out);
        let is_end = |signal: &&Signal| matches!(signal, Signal::Made(end) if end.step == 20 && end.from != 0);
        assert_eq!(scene.signals().iter().filter(is_end).count(), 2);
    }

    #[test]
    fn another_peers_lease_or_a_failure_leaves_the_chapter_to_the_branches() {
        let (mut scene, mut whole) = scene();
        scene.meet_all(&[A]);
        scene.lease(&[branch_lease(scene.known.plan(), (1, 0), 1, A)]);
        assert!(!whole.settle(&scene.known, &mut scene.out));
        scene.known.depart(A);
        assert!(whole.settle(&scene.known, &mut scene.out));
        whole.trained(&[], &scene.known, &mut scene.out);
        assert!(!whole.settle(&scene.known, &mut scene.out));
    }

    #[test]
    fn a_result_from_a_start_that_has_been_rejected_is_dropped() {
        let (mut scene, mut whole) = scene();
        whole.settle(&scene.known, &mut scene.out);
        scene.known.unreadable(crate::ShardId(0), 10, &mut scene.out);
        scene.drain();
        whole.trained(&[(blob("a"), 0), (blob("b"), 0)], &scene.known, &mut scene.out);
        assert!(scene.signals().is_empty() && !scene.out.holds(blob("a").hash));
    }
}
