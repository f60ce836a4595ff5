//! Announces activation batches to their readers.
//!
//! The batches of one layer and step are announced together, so that a reader needs one message and one
//! fetch. Batches that are not due yet, or whose announcement was lost, follow the reader's next
//! request.
//!
//! Only the readers get an announcement, so broadcasts stay small, and a reader's request also provides back-pressure.
//! A batch is due if it will be read within half a window.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::batches::Batches;
use crate::known::Known;
use crate::known::own::BatchesView;
use crate::outbox::Outbox;
use crate::{Batch, Hash, MAX_BATCHES_PER_MESSAGE, Message, NodeId, ShardId};

#[derive(Debug, Default)]
pub(crate) struct Announcer {
    batches: Batches,
    /// The batches to announce, bounded by the shards of the layers and steps that the trainer has.
    unannounced: Vec<Batch>,
    /// Whether the published view is stale.
    changed: bool,
}

impl Announcer {
    /// Drops unneeded batches and announces new ones.
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        self.changed |= self.batches.forget(known, out);
        let made = std::mem::take(&mut self.unannounced);
        let (later, due): (Vec<Batch>, Vec<Batch>) =
            made.into_iter().partition(|batch| makes_sibling(batch, known));
        self.unannounced = later;

        let mut told: BTreeMap<NodeId, Vec<Batch>> = BTreeMap::new();
        for batch in due.into_iter().filter(|batch| self.batches.holds(batch)) {
            let readers = known.plan().readers(batch.shard).into_iter();
            let soon = readers.filter(|reader| reads_soon(*reader, batch.step, known));
            let owners: BTreeSet<NodeId> = soon.filter_map(|reader| known.owner(reader)).collect();
            for owner in owners {
                told.entry(owner).or_default().push(batch);
            }
        }

        for (reader, batches) in told {
            announce(reader, &batches, known, out);
        }
    }

    /// A job has made a batch, which is held.
    pub(crate) fn made(&mut self, batch: Batch, out: &mut Outbox) {
        self.changed = true;
        self.batches.put(batch, out);
        self.unannounced.push(batch);
    }

    /// `from` asks for the batches of `shards` for these steps.
    pub(crate) fn answer(
        &self,
        from: NodeId,
        shards: &BTreeSet<ShardId>,
        steps: &Range<u64>,
        known: &Known,
        out: &mut Outbox,
    ) {
        let held = shards
            .iter()
            .flat_map(|&shard| self.batches.of(shard, steps.clone()).take(MAX_BATCHES_PER_MESSAGE));
        let mut batches: Vec<Batch> = held.collect();
        batches.sort_by_key(|batch| batch.step);
        announce(from, &batches, known, out);
    }

    /// Drops all batches, because the work that made them was discarded.
    pub(crate) fn roll_back(&mut self, out: &mut Outbox) {
        self.changed = true;
        self.unannounced.clear();
        self.batches.clear(out);
    }

    pub(crate) fn lost(&mut self, hash: Hash, out: &mut Outbox) {
        self.changed = true;
        self.batches.lost(hash, out);
    }

    /// The held batches, if they changed since the last call.
    pub(crate) fn view(&mut self) -> Option<BatchesView> {
        let changed = std::mem::take(&mut self.changed);
        changed.then(|| BatchesView { runs: self.batches.runs(), bytes: self.batches.bytes() })
    }
}

/// Whether `reader` reaches `step` around its next request. It sends four per window.
fn reads_soon(reader: ShardId, step: u64, known: &Known) -> bool {
    step < known.need(reader).saturating_add(known.config().window / 2)
}

/// Whether the trainer has the same step of another shard of the layer.
fn makes_sibling(batch: &Batch, known: &Known) -> bool {
    let layer = known.plan().layer(batch.shard);
    let mut jobs = known.own().jobs().filter(|job| known.plan().layer(job.shard) == layer);
    jobs.any(|job| known.own().jobs.in_trainer.contains(&(job.load, batch.step)))
}

fn announce(to: NodeId, batches: &[Batch], known: &Known, out: &mut Outbox) {
    for batches in batches.chunks(MAX_BATCHES_PER_MESSAGE) {
        out.send(to, Message::Announce { basis: known.basis(), batches: batches.to_vec() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known::own::JobsView;
    use crate::testing::{A, ME, Scene, batch_blob, checkpoint, heartbeat, job, shard_lease};
    use crate::{Config, Heartbeat, Output, Role, RunPlan};

    /// ME owns the two lower shards, and `upper` their readers.
    fn two_layers(upper: [NodeId; 2], window: u64) -> (Scene, Announcer) {
        let config = Config { window, ..Config::default() };
        let mut scene = Scene::with(Role::Worker, RunPlan::example(&[2, 2], 200, 50), config);
        scene.meet_all(&[A]);
        let owners = [ME, ME, upper[0], upper[1]].into_iter().zip(0..);
        for (owner, shard) in owners {
            scene.lease(&[shard_lease(shard, 1, owner, 0)]);
        }
        scene.work([job(0, 0), job(1, 0)]);
        scene.update();
        scene.drain();
        (scene, Announcer::default())
    }

    fn batch(shard: u16, step: u64) -> Batch {
        Batch { shard: ShardId(shard), step, blob: batch_blob(shard, step) }
    }

    fn make(announcer: &mut Announcer, scene: &mut Scene, cells: &[(u16, u64)]) {
        for &(shard, step) in cells {
            scene.out.hold(batch_blob(shard, step).hash);
            announcer.made(batch(shard, step), &mut scene.out);
        }
    }

    /// The trainer has that step of these shards.
    fn in_trainer(scene: &mut Scene, shards: &[u16], step: u64) {
        let jobs = [job(0, step), job(1, step)];
        let steps = jobs.iter().filter(|job| shards.contains(&job.shard.0));
        let in_trainer = steps.map(|job| (job.load, step)).collect();
        let jobs = jobs.iter().map(|job| (job.task, *job)).collect();
        scene.known.publish_jobs(JobsView { jobs, in_trainer, ..JobsView::default() });
    }

    fn cells(message: &Message) -> Vec<(u16, u64)> {
        let Message::Announce { batches, .. } = message else { return Vec::new() };
        batches.iter().map(|batch| (batch.shard.0, batch.step)).collect()
    }

    /// Announced batches, and the peers that were told.
    fn announced(scene: &mut Scene) -> Vec<(NodeId, Vec<(u16, u64)>)> {
        let to = |output: Output| {
            let Output::Send { to, message } = output else { return None };
            Some((to, cells(&message)))
        };
        scene.outputs().into_iter().filter_map(to).collect()
    }

    #[test]
    fn a_layers_step_is_announced_once() {
        let (mut scene, mut announcer) = two_layers([A, A], 32);
        in_trainer(&mut scene, &[1], 0);
        make(&mut announcer, &mut scene, &[(0, 0)]);
        announcer.settle(&scene.known, &mut scene.out);
        assert_eq!(announced(&mut scene), [], "its sibling is about to be made");
        in_trainer(&mut scene, &[], 0);
        make(&mut announcer, &mut scene, &[(1, 0)]);
        announcer.settle(&scene.known, &mut scene.out);
        assert_eq!(announced(&mut scene), [(A, vec![(0, 0), (1, 0)])]);
        announcer.settle(&scene.known, &mut scene.out);
        assert_eq!(announced(&mut scene), []);
    }

    #[test]
    fn later_batches_are_announced_on_request() {
        let (mut scene, mut announcer) = two_layers([A, A], 2);
        make(&mut announcer, &mut scene, &[(0, 0), (1, 0), (0, 1), (1, 1)]);
        announcer.settle(&scene.known, &mut scene.out);
        let first = [(A, vec![(0, 0), (1, 0)])];
        assert_eq!(announced(&mut scene), first, "step 1 is half a window away");
        let shards = BTreeSet::from([ShardId(0), ShardId(1)]);
        announcer.answer(A, &shards, &(1..3), &scene.known, &mut scene.out);
        assert_eq!(announced(&mut scene), [(A, vec![(0, 1), (1, 1)])]);
    }

    #[test]
    fn an_answer_comes_step_by_step_in_messages_that_keep_their_bound() {
        let (mut scene, mut announcer) = two_layers([A, A], 32);
        let all = (0..100).flat_map(|step| [(0, step), (1, step)]);
        make(&mut announcer, &mut scene, &all.collect::<Vec<_>>());
        let shards = BTreeSet::from([ShardId(0), ShardId(1)]);
        announcer.answer(A, &shards, &(10..200), &scene.known, &mut scene.out);
        let answers = announced(&mut scene);
        assert_eq!(answers.iter().map(|(_, batches)| batches.len()).collect::<Vec<_>>(), [64, 64]);
        assert_eq!(answers[0].1[..3], [(0, 10), (1, 10), (0, 11)]);
        assert_eq!(answers[1].1.last(), Some(&(1, 73)), "the rest is asked for later");
        let backwards = Range { start: 150, end: 20 };
        announcer.answer(A, &shards, &backwards, &scene.known, &mut scene.out);
        announcer.answer(A, &BTreeSet::new(), &(0..200), &scene.known, &mut scene.out);
        assert_eq!(announced(&mut scene), []);
    }

    #[test]
    fn each_owner_of_a_reader_hears_of_a_batch_and_this_peer_does_by_itself() {
        let (mut scene, mut announcer) = two_layers([A, ME], 32);
        make(&mut announcer, &mut scene, &[(0, 0)]);
        announcer.settle(&scene.known, &mut scene.out);
        assert_eq!(announced(&mut scene), [(A, vec![(0, 0)])]);
        let said = scene.out.take_loopback();
        assert_eq!(said.iter().map(cells).collect::<Vec<_>>(), [[(0, 0)]]);
    }

    #[test]
    fn a_lost_batch_is_not_announced() {
        let (mut scene, mut announcer) = two_layers([A, A], 32);
        in_trainer(&mut scene, &[1], 0);
        make(&mut announcer, &mut scene, &[(0, 0)]);
        announcer.settle(&scene.known, &mut scene.out);
        announcer.lost(batch_blob(0, 0).hash, &mut scene.out);
        assert_eq!(scene.outputs(), [Output::Drop(batch_blob(0, 0).hash)]);
        in_trainer(&mut scene, &[], 0);
        announcer.settle(&scene.known, &mut scene.out);
        announcer.answer(A, &BTreeSet::from([ShardId(0)]), &(0..9), &scene.known, &mut scene.out);
        assert_eq!(announced(&mut scene), []);
    }

    #[test]
    fn held_batches_are_published_when_they_change() {
        let (mut scene, mut announcer) = two_layers([A, A], 32);
        assert!(announcer.view().is_none());
        make(&mut announcer, &mut scene, &[(0, 0), (0, 1), (0, 5)]);
        let view = announcer.view().unwrap_or_default();
        assert_eq!((view.runs[&ShardId(0)].clone(), view.bytes), (vec![0..2, 5..6], 3));
        assert!(announcer.view().is_none());
        announcer.lost(batch_blob(0, 0).hash, &mut scene.out);
        let view = announcer.view().unwrap_or_default();
        assert_eq!((view.runs[&ShardId(0)].clone(), view.bytes), (vec![1..2, 5..6], 2));
        scene.hold([2, 3].map(|shard| checkpoint(shard, 50)));
        let progress = vec![(ShardId(2), 60), (ShardId(3), 60)];
        let held = [2, 3].map(|shard| checkpoint(shard, 50)).to_vec();
        scene.hear(A, Heartbeat { progress, held, ..heartbeat() });
        scene.update();
        announcer.settle(&scene.known, &mut scene.out);
        let view = announcer.view().map(|view| (view.runs.len(), view.bytes));
        assert_eq!(view, Some((0, 0)), "nobody needs them any more");
    }
}
