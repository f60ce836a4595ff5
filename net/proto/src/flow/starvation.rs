//! Detects readers that lack batches or tables from steps that their source has already passed.
//!
//! Recomputing is expensive, so a shard rolls back only if the reader has waited and no holder delivers.

use std::collections::{BTreeMap, BTreeSet};

use super::flow_control::LONG_PATIENCE;
use crate::known::Known;
use crate::outbox::{Outbox, Signal};
use crate::{ShardId, Time};

/// Retries after which a shard rolls back for a reader whose batches nobody holds.
const PATIENCE: u64 = 3;

/// A shard, and a reader of it.
type Edge = (ShardId, ShardId);

/// A reader's wait for batches or tables.
#[derive(Clone, Copy, Debug)]
struct Wait {
    since: Time,
    /// The first step that it lacks.
    step: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Starvation {
    /// The readers that lack batches that this peer does not hold.
    lacking: BTreeMap<Edge, Wait>,
}

impl Starvation {
    /// As the feedback shard's owner, tracks how long an earlier table has been missing.
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        let Some(feedback) = known.plan().feedback_shard() else { return };
        if lacks_a_table(known) {
            // The table may be valid although it was refused here.
            out.signal(Signal::Retry(feedback));
        }

        let edge = (feedback, ShardId(0));
        let done = match known.own().job(feedback) {
            Some(job) if job.is_ready() => job.done,
            None if known.owner(feedback) == Some(known.me()) => known.plan().steps,
            _ => 0,
        };
        let lost = known
            .tables_needed()
            .find(|step| !known.holds(feedback, *step))
            .filter(|step| *step <= done);
        let Some(step) = lost else {
            self.lacking.remove(&edge);
            return;
        };

        let now = known.now();
        let wait = self.lacking.entry(edge).or_insert(Wait { since: now, step });
        if wait.step != step {
            *wait = Wait { since: now, step };
        } else if now.since(wait.since) >= LONG_PATIENCE * known.config().retry_ms {
            out.signal(Signal::Undelivered(feedback, step));
        }
    }

    /// The owner of a reader of `shard` asks from step `from` on.
    pub(crate) fn on_request(
        &mut self,
        (shard, reader): Edge,
        from: u64,
        known: &Known,
        out: &mut Outbox,
    ) {
        let edge = (shard, reader);
        let emitted = match known.own().job(shard) {
            Some(job) => job.emitted,
            None if known.owner(shard) == Some(known.me()) => known.plan().steps,
            None => 0,
        };
        let is_covered = known.covered(shard, from) >= emitted;
        if from >= emitted || (known.own().has_batch(shard, from) && is_covered) {
            self.lacking.remove(&edge);
            return;
        }

        let now = known.now();
        let wait = self.lacking.entry(edge).or_insert(Wait { since: now, step: from });
        if is_covered && wait.step != from {
            *wait = Wait { since: now, step: from };
        } else if now.since(wait.since) >= LONG_PATIENCE * known.config().retry_ms {
            out.signal(Signal::Undelivered(shard, from));
        }
    }

    /// The readers of `shard` will be fed again.
    pub(crate) fn forget(&mut self, shard: ShardId) {
        self.lacking.retain(|(starved, _), _| *starved != shard);
    }

    /// The shards that must roll back for a starving reader.
    pub(crate) fn view(&self, known: &Known) -> BTreeSet<ShardId> {
        let patience = PATIENCE * known.config().retry_ms;
        let starving = self.lacking.iter();
        let starving = starving.filter(|(_, wait)| known.now().since(wait.since) >= patience);
        starving.map(|((shard, _), _)| *shard).collect()
    }
}

/// Whether a local shard has waited a while for a table that nobody holds.
fn lacks_a_table(known: &Known) -> bool {
    let patience = PATIENCE * known.config().retry_ms;
    let own = known.own();
    own.shard_jobs().any(|job| {
        let since = own.lacking.get(&job.shard);
        let is_long = since.is_some_and(|since| known.now().since(*since) >= patience);
        job.is_ready() && is_long && known.lacks_table(job.shard, job.next)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known::own::JobStatus;
    use crate::known::own::Phase;
    use crate::testing::{
        A, B, ME, Scene, chain, checkpoint, heartbeat, job, run_of, shard_lease, with_feedback,
    };
    use crate::{Config, Heartbeat, Role};

    const RETRY_MS: u64 = 500;
    const EDGE: Edge = (ShardId(0), ShardId(1));

    /// ME has emitted 20 batches of its shard. A owns the reader, and B is also here.
    fn read_by_a() -> (Scene, Starvation) {
        let config = Config { retry_ms: RETRY_MS, ..Config::default() };
        let mut scene = Scene::with(Role::Worker, chain(2, 100, 10), config);
        scene.meet_all(&[A, B]);
        scene.lease(&[shard_lease(0, 1, ME, 0), shard_lease(1, 1, A, 0)]);
        scene.work([job(0, 20)]);
        scene.drain();
        (scene, Starvation::default())
    }

    /// A requests batches from step `from`.
    fn asks(scene: &mut Scene, starvation: &mut Starvation, from: u64) -> Vec<Signal> {
        starvation.on_request(EDGE, from, &scene.known, &mut scene.out);
        scene.signals()
    }

    #[test]
    fn a_reader_starves_on_batches_that_nobody_holds() {
        let (mut scene, mut starvation) = read_by_a();
        scene.keep(&[run_of(0, 15, 20)]);
        assert_eq!(asks(&mut scene, &mut starvation, 12), []);
        scene.wait(PATIENCE * RETRY_MS - 1);
        assert!(starvation.view(&scene.known).is_empty());
        asks(&mut scene, &mut starvation, 13);
        scene.wait(1);
        assert_eq!(starvation.view(&scene.known), BTreeSet::from([ShardId(0)]));
        asks(&mut scene, &mut starvation, 15);
        assert!(starvation.view(&scene.known).is_empty(), "it is fed again");
    }

    #[test]
    fn waiting_for_future_batches_is_not_starvation() {
        let (mut scene, mut starvation) = read_by_a();
        asks(&mut scene, &mut starvation, 20);
        scene.wait(60_000);
        assert!(starvation.view(&scene.known).is_empty());
    }

    #[test]
    fn a_hole_further_on_starves_a_reader_as_well() {
        let (mut scene, mut starvation) = read_by_a();
        scene.keep(&[run_of(0, 10, 12), run_of(0, 14, 20)]);
        asks(&mut scene, &mut starvation, 10);
        scene.wait(PATIENCE * RETRY_MS);
        assert!(starvation.view(&scene.known).contains(&ShardId(0)));
    }

    #[test]
    fn a_shard_that_was_finished_or_taken_up_again_feeds_its_readers() {
        let (mut scene, mut starvation) = read_by_a();
        scene.work([]);
        asks(&mut scene, &mut starvation, 99);
        scene.wait(PATIENCE * RETRY_MS);
        assert!(starvation.view(&scene.known).contains(&ShardId(0)), "it was finished here");
        starvation.forget(ShardId(1));
        assert!(!starvation.view(&scene.known).is_empty());
        starvation.forget(ShardId(0));
        assert!(starvation.view(&scene.known).is_empty());
        scene.lease(&[shard_lease(0, 2, B, 0)]);
        asks(&mut scene, &mut starvation, 0);
        scene.wait(PATIENCE * RETRY_MS);
        assert!(starvation.view(&scene.known).is_empty(), "it is B's to feed them");
    }

    #[test]
    fn a_holder_that_never_delivers_is_reported() {
        let (mut scene, mut starvation) = read_by_a();
        scene.hear(B, Heartbeat { batches: vec![run_of(0, 0, 20)], ..heartbeat() });
        assert_eq!(asks(&mut scene, &mut starvation, 5), []);
        scene.wait(LONG_PATIENCE * RETRY_MS - 1);
        assert_eq!(asks(&mut scene, &mut starvation, 6), [], "it continues: B delivers");
        scene.wait(LONG_PATIENCE * RETRY_MS - 1);
        assert_eq!(asks(&mut scene, &mut starvation, 6), []);
        scene.wait(1);
        assert_eq!(asks(&mut scene, &mut starvation, 6), [Signal::Undelivered(ShardId(0), 6)]);
    }

    /// ME owns the feedback shard and has done 20 steps of it; A owns the lowest, is at step 35 and
    /// says that it holds these tables.
    fn feeds_a(tables: &[u64]) -> (Scene, Starvation) {
        let config = Config { retry_ms: RETRY_MS, ..Config::default() };
        let mut scene = Scene::with(Role::Worker, with_feedback(chain(3, 100, 10)), config);
        scene.meet_all(&[A]);
        scene.lease(&[shard_lease(0, 1, A, 0), shard_lease(2, 1, ME, 0)]);
        let held = tables.iter().map(|step| checkpoint(2, *step)).collect();
        let progress = vec![(ShardId(0), 35)];
        scene.hear(A, Heartbeat { progress, held, ..heartbeat() });
        scene.work([job(2, 20)]);
        scene.update();
        scene.drain();
        (scene, Starvation::default())
    }

    fn settles(scene: &mut Scene, starvation: &mut Starvation) -> Vec<Signal> {
        starvation.settle(&scene.known, &mut scene.out);
        scene.signals()
    }

    #[test]
    fn a_table_that_was_left_behind_and_is_gone_is_made_again() {
        let (mut scene, mut starvation) = feeds_a(&[]);
        assert_eq!(settles(&mut scene, &mut starvation), []);
        scene.wait(PATIENCE * RETRY_MS);
        assert_eq!(starvation.view(&scene.known), BTreeSet::from([ShardId(2)]));
        scene.hold([checkpoint(2, 20)]);
        scene.update();
        assert_eq!(settles(&mut scene, &mut starvation), []);
        assert!(starvation.view(&scene.known).is_empty(), "it is here again");
    }

    #[test]
    fn a_table_that_somebody_says_it_holds_and_that_does_not_come_is_not_believed_in() {
        let (mut scene, mut starvation) = feeds_a(&[20, 30]);
        assert_eq!(settles(&mut scene, &mut starvation), []);
        scene.wait(LONG_PATIENCE * RETRY_MS);
        assert_eq!(settles(&mut scene, &mut starvation), [Signal::Undelivered(ShardId(2), 20)]);
        scene.hold([checkpoint(2, 20)]);
        scene.work([job(2, 30)]);
        scene.update();
        assert_eq!(settles(&mut scene, &mut starvation), [], "the next one has its own time");
        scene.work([]);
        scene.wait(LONG_PATIENCE * RETRY_MS);
        let undelivered = [Signal::Undelivered(ShardId(2), 30)];
        assert_eq!(settles(&mut scene, &mut starvation), undelivered, "the shard has ended");
    }

    #[test]
    fn a_table_that_was_refused_is_tried_again_when_a_shard_has_waited_for_it() {
        let (mut scene, mut starvation) = feeds_a(&[]);
        scene.lease(&[shard_lease(0, 2, ME, 0), shard_lease(2, 2, A, 0)]);
        scene.work([job(0, 30)]);
        scene.update();
        assert_eq!(settles(&mut scene, &mut starvation), [], "it has only just begun to wait");
        let lacking = [(ShardId(0), scene.known.now())];
        scene.known.publish_lacking(lacking.into_iter().collect());
        scene.wait(PATIENCE * RETRY_MS - 1);
        assert_eq!(settles(&mut scene, &mut starvation), []);
        scene.wait(1);
        assert_eq!(settles(&mut scene, &mut starvation), [Signal::Retry(ShardId(2))]);
        scene.work([JobStatus { phase: Phase::Loading(None), ..job(0, 30) }]);
        assert_eq!(settles(&mut scene, &mut starvation), [], "it does not train");
        scene.work([job(0, 30)]);
        scene.learn(A, [checkpoint(2, 20)]);
        assert_eq!(settles(&mut scene, &mut starvation), [], "A has it");
    }

    #[test]
    fn a_run_without_a_feedback_shard_lacks_no_table() {
        let (mut scene, mut starvation) = read_by_a();
        let lacking = [(ShardId(0), scene.known.now())];
        scene.known.publish_lacking(lacking.into_iter().collect());
        scene.wait(60_000);
        assert_eq!(settles(&mut scene, &mut starvation), []);
        assert!(starvation.view(&scene.known).is_empty());
    }
}
