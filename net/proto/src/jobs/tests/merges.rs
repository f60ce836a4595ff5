//! Tests of merges: their turns, inputs and results.

use super::*;
use crate::testing::{
    A, B, ME, Scene, all_changes, blob, branch_lease, by_chapter, chain, change, checkpoint,
    heartbeat, merged, other_checkpoint, private,
};
use crate::{Config, Role, RunPlan};

#[path = "means.rs"]
mod means;

const S0: ShardId = ShardId(0);

/// The duty and its scene, which applies signals at once.
struct Bench {
    scene: Scene,
    merger: Merger,
}

impl Bench {
    fn new(plan: RunPlan) -> Self {
        Self::with(Role::Worker, plan)
    }

    /// A and B are here.
    fn with(role: Role, plan: RunPlan) -> Self {
        let mut scene = Scene::with(role, plan, Config::default());
        scene.meet_all(&[A, B]);
        scene.drain();
        Self { scene, merger: Merger::default() }
    }

    /// Runs the duty once.
    fn settle(&mut self) -> Vec<Output> {
        self.scene.update();
        self.scene.outputs();
        self.merger.settle(&self.scene.known, &mut self.scene.out);
        self.merger.follow(&self.scene.known, &mut self.scene.out);
        self.scene.outputs()
    }

    /// All means that lead to these checkpoints are said to be here.
    fn routes(&mut self, routes: &[(u16, u64)]) {
        let routes = routes.iter().map(|&(shard, step)| (ShardId(shard), step)).collect();
        self.scene.known.publish_routes(routes);
    }

    /// A has these means, and this peer has fetched them.
    fn fetch_means(&mut self, means: &[Change]) {
        self.scene.learn_changes(A, means.iter().copied());
        for mean in means {
            self.scene.known.fetched_change(mean.blob.hash, &mut self.scene.out);
        }
    }

    /// The blobs that are wanted, with the peers that have them.
    fn wanted(&mut self) -> Vec<(BlobRef, NodeId)> {
        self.settle();
        self.merger.wanted(&self.scene.known)
    }

    /// Answers the merge of this cell, and returns the signals.
    fn answer(&mut self, (shard, step): (u16, u64), outcome: Merge) -> Vec<Signal> {
        let Self { scene: Scene { known, out, .. }, merger } = self;
        merger.merged(ShardId(shard), step, outcome, known, out);
        let (_, signals) = out.drain();
        for signal in &signals {
            if let Signal::Merged(checkpoint, mean) = *signal {
                known.made_change(mean, out);
                known.made(checkpoint, out);
            } else if let Signal::FalseChange(hash) = *signal {
                known.refuse_change(hash, out);
            } else if let Signal::Unreadable(shard, step) = *signal {
                known.unreadable(shard, step, out);
            }
        }
        signals
    }

    fn holds<const N: usize>(&self, blobs: [BlobRef; N]) -> [bool; N] {
        blobs.map(|blob| self.scene.out.holds(blob.hash))
    }

    /// Drops all changes and these checkpoints.
    fn give_up(&mut self, checkpoints: &[(u16, u64)]) {
        let Scene { known, out, .. } = &mut self.scene;
        let held: Vec<Change> = known.changes().held_by(ME).collect();
        for change in &held {
            known.drop_change(change, out);
        }
        for &(shard, step) in checkpoints {
            known.drop_checkpoint(ShardId(shard), step, out);
        }
    }
}

/// Four chapters of two shards, each cut into two branches.
fn plan() -> RunPlan {
    merged(chain(2, 40, 10), 2)
}

fn own(chapter: u64, shard: u16, branch: u16) -> Change {
    Change { by: ME, ..change(chapter, shard, Some(branch)) }
}

fn merge(shard: u16, step: u64, start: Option<Checkpoint>, changes: &[Change]) -> Output {
    let parts = Parts::Branches(changes.iter().map(|change| change.blob.hash).collect());
    let from = start.map_or(0, |start| start.step);
    let start = start.map(|start| start.blob.hash);
    Output::Merge { shard: ShardId(shard), step, from, start, parts }
}

/// The one honest outcome.
fn outcome(shard: u16, step: u64) -> Merge {
    let mean = change(plan().chapter_ending(step), shard, None).blob;
    Merge::Made { checkpoint: checkpoint(shard, step).blob, mean }
}

#[test]
fn the_maker_of_the_named_branch_merges() {
    let mut bench = Bench::new(plan());
    bench.scene.make_changes([own(0, 0, 0), own(0, 1, 0)]);
    assert_eq!(bench.wanted(), [], "the others are not made");
    bench.scene.learn_changes(A, [0, 1].map(|shard| change(0, shard, Some(1))));
    let other = change(0, 0, Some(1));
    assert_eq!(bench.wanted(), [(other.blob, A)], "of shard 1, A merges");
    assert_eq!(bench.settle(), []);
    bench.scene.known.fetched_change(other.blob.hash, &mut bench.scene.out);
    assert_eq!(bench.settle(), [merge(0, 10, None, &all_changes(0, 0, 2))]);
    assert_eq!((bench.settle(), bench.wanted()), (vec![], vec![]), "once");
}

#[test]
fn the_merger_fetches_changes_before_the_last_is_made() {
    let mut bench = Bench::new(plan());
    bench.scene.learn_changes(A, [0, 1].map(|shard| change(0, shard, Some(1))));
    assert_eq!(bench.wanted(), []);
    bench.scene.lease(&[branch_lease(&plan(), (0, 0), 1, ME)]);
    assert_eq!(bench.wanted(), [(change(0, 0, Some(1)).blob, A)], "of shard 1, A merges");
    bench.scene.learn(B, [checkpoint(0, 10)]);
    assert_eq!(bench.wanted(), [], "B was faster");
}

#[test]
fn an_overdue_merge_passes_to_the_holders_of_the_start() {
    let mut bench = Bench::new(plan());
    bench.scene.learn_changes(A, all_changes(0, 0, 2));
    assert_eq!(bench.wanted(), []);
    bench.scene.wait(bench.scene.known.config().silent_ms - 1);
    assert_eq!(bench.wanted(), []);
    bench.scene.wait(1);
    let all = all_changes(0, 0, 2).into_iter().map(|change| (change.blob, A));
    assert_eq!(bench.wanted(), all.collect::<Vec<_>>());
    bench.scene.learn(A, [checkpoint(0, 10)]);
    assert_eq!(bench.wanted(), [], "somebody did");
}

#[test]
fn a_merger_gets_the_time_that_the_smallest_change_suggests() {
    for (sizes, extra_ms) in
        [([4_000_000; 2], 8_000), ([1_000_000, 900_000_000], 2_000), ([900_000_000; 2], 60_000)]
    {
        let mut bench = Bench::new(plan());
        let mut changes = all_changes(0, 0, 2);
        for (change, size) in changes.iter_mut().zip(sizes) {
            change.blob.size = size;
        }
        bench.scene.learn_changes(A, changes);
        assert_eq!(bench.wanted(), []);
        bench.scene.wait(bench.scene.known.config().silent_ms + extra_ms - 1);
        assert_eq!(bench.wanted(), []);
        bench.scene.wait(1);
        assert_eq!(bench.wanted().len(), 2);
    }
}

#[test]
fn a_merge_that_is_overdue_twice_passes_to_all() {
    let mut bench = Bench::new(plan());
    bench.scene.learn(A, [checkpoint(0, 10)]);
    bench.scene.learn_changes(A, [change(1, 0, Some(0))]);
    bench.scene.learn_changes(B, [change(1, 0, Some(1))]);
    assert_eq!(bench.wanted(), []);
    bench.scene.wait(2 * bench.scene.known.config().silent_ms - 1);
    assert_eq!(bench.wanted(), [], "A could be about to");
    bench.scene.wait(1);
    let parts = [(change(1, 0, Some(0)).blob, A), (change(1, 0, Some(1)).blob, B)];
    assert_eq!(bench.wanted(), [&[(checkpoint(0, 10).blob, A)][..], &parts].concat());
    bench.scene.hold([checkpoint(0, 10)]);
    assert_eq!(bench.wanted(), parts);
}

#[test]
fn the_merge_of_a_departed_peer_passes_on_at_once() {
    let mut bench = Bench::new(plan());
    bench.scene.learn_changes(B, all_changes(0, 0, 2));
    assert_eq!(bench.wanted(), []);
    bench.scene.known.depart(A);
    assert_eq!(bench.wanted().len(), 2);
    bench.scene.known.leave();
    assert_eq!(bench.wanted(), [], "nobody waits for a leaving peer");
}

#[test]
fn a_peer_with_all_changes_merges_out_of_turn() {
    let mut bench = Bench::new(plan());
    bench.scene.make_changes(all_changes(0, 0, 2));
    assert_eq!(bench.settle(), [merge(0, 10, None, &all_changes(0, 0, 2))]);
}

#[test]
fn a_chapter_is_merged_into_the_checkpoint_that_it_began_with() {
    let mut bench = Bench::new(plan());
    bench.scene.make_changes(all_changes(1, 0, 2));
    assert_eq!(bench.settle(), [], "that does not exist");
    bench.scene.learn(A, [checkpoint(0, 10)]);
    assert_eq!(bench.settle(), [], "it is not here");
    bench.scene.hold([checkpoint(0, 10)]);
    let start = Some(checkpoint(0, 10));
    assert_eq!(bench.settle(), [merge(0, 20, start, &all_changes(1, 0, 2))]);
}

#[test]
fn chapters_far_ahead_are_not_merged_yet() {
    let mut bench = Bench::new(merged(chain(2, 60, 10), 2));
    bench.scene.hold([10, 30].map(|step| checkpoint(0, step)));
    bench.scene.make_changes(all_changes(3, 0, 2));
    assert_eq!(bench.settle(), [], "the first chapter is open");
    bench.scene.hold([checkpoint(1, 10)]);
    let start = Some(checkpoint(0, 30));
    assert_eq!(bench.settle(), [merge(0, 40, start, &all_changes(3, 0, 2))]);
}

#[test]
fn the_checkpoint_and_the_mean_carry_the_mean_loss() {
    let mut bench = Bench::new(plan());
    let losses = [10, 21].into_iter().zip(all_changes(0, 0, 2));
    bench.scene.make_changes(losses.map(|(loss_micro, change)| Change { loss_micro, ..change }));
    bench.settle();
    let by = ME;
    let loss_micro = 15;
    let mean = Change { by, loss_micro, ..change(0, 0, None) };
    let made = Checkpoint { by, loss_micro, ..checkpoint(0, 10) };
    let signals = bench.answer((0, 10), outcome(0, 10));
    assert_eq!(signals, [Signal::Merged(made, mean)]);
    assert!(bench.scene.known.holds(S0, 10) && bench.scene.known.has_change(0, S0, None));
    assert_eq!(bench.settle(), []);
}

#[test]
fn losses_that_somebody_claims_are_never_too_large_to_add() {
    let mut bench = Bench::new(plan());
    let claims = |change| Change { loss_micro: u64::MAX, ..change };
    bench.scene.make_changes(all_changes(0, 0, 2).into_iter().map(claims));
    bench.settle();
    let signals = bench.answer((0, 10), outcome(0, 10));
    let loss_micro = u64::MAX / 2;
    let made = Checkpoint { by: ME, loss_micro, ..checkpoint(0, 10) };
    assert!(matches!(signals[..], [Signal::Merged(merged, _)] if merged == made));
}

#[test]
fn inputs_are_held_until_the_answer_and_results_after_it() {
    let mut bench = Bench::new(plan());
    bench.scene.hold([checkpoint(0, 10)]);
    bench.scene.make_changes(all_changes(1, 0, 2));
    bench.settle();
    bench.give_up(&[(0, 10)]);
    let [a, b] = [0, 1].map(|branch| change(1, 0, Some(branch)).blob);
    let reads = [checkpoint(0, 10).blob, a, b];
    let made = [checkpoint(0, 20).blob, change(1, 0, None).blob];
    assert_eq!((bench.holds(reads), bench.holds(made)), ([true; 3], [false; 2]));
    bench.answer((0, 20), outcome(0, 20));
    assert_eq!((bench.holds(reads), bench.holds(made)), ([false; 3], [true; 2]));
    bench.give_up(&[(0, 20)]);
    assert_eq!(bench.holds(made), [false; 2]);
}

fn recompute(chapter: u64) -> Signal {
    Signal::Recompute(Scope::of(chapter, S0, None, &plan()))
}

#[test]
fn a_local_merge_overrides_a_claimed_checkpoint() {
    let mut bench = Bench::new(plan());
    bench.scene.make_changes(all_changes(0, 0, 2));
    bench.settle();
    bench.scene.learn(B, [other_checkpoint(0, 10, B)]);
    bench.answer((0, 10), outcome(0, 10));
    let accepted = bench.scene.known.checkpoints().at(S0, 10).map(|entry| entry.checkpoint);
    assert_eq!(accepted, Some(Checkpoint { by: ME, ..checkpoint(0, 10) }));
    assert_eq!(bench.scene.signals(), [recompute(0)], "a check shows who is right");
    let signals = bench.answer((0, 10), outcome(0, 10));
    assert_eq!(signals, [], "it was not asked again");
}

#[test]
fn a_federated_merge_loses_to_a_smaller_peers() {
    let mut bench = Bench::new(private(plan()));
    bench.scene.make_changes(all_changes(0, 0, 2));
    bench.settle();
    let other = other_checkpoint(0, 10, NodeId([0; 32]));
    bench.scene.learn(B, [other]);
    assert_eq!(bench.answer((0, 10), outcome(0, 10)), []);
    let accepted = bench.scene.known.checkpoints().at(S0, 10).map(|entry| entry.checkpoint);
    assert_eq!(accepted, Some(other));
}

#[test]
fn an_invalid_change_is_made_again() {
    let mut bench = Bench::new(plan());
    bench.scene.make_changes(all_changes(0, 0, 2));
    bench.settle();
    let bad = change(0, 0, Some(1)).blob;
    let signals = bench.answer((0, 10), Merge::Refused(Some(bad.hash)));
    assert_eq!(signals, [Signal::FalseChange(bad.hash)]);
    assert_eq!(bench.holds([change(0, 0, Some(0)).blob, bad]), [true, false]);
    assert!(!bench.scene.known.is_all_changed(0, S0) && bench.settle().is_empty());
}

#[test]
fn a_start_that_is_no_checkpoint_is_not_believed() {
    let mut bench = Bench::new(plan());
    bench.scene.hold([checkpoint(0, 10)]);
    bench.scene.make_changes(all_changes(1, 0, 2));
    bench.settle();
    let start = checkpoint(0, 10).blob;
    let signals = bench.answer((0, 20), Merge::Refused(Some(start.hash)));
    assert_eq!(signals, [Signal::Unreadable(S0, 10)]);
    assert_eq!(bench.holds([start, change(1, 0, Some(0)).blob]), [false, true]);
    assert_eq!(bench.settle(), []);
}

#[test]
fn a_merge_that_lost_a_blob_is_done_when_that_is_here_again() {
    let mut bench = Bench::new(plan());
    bench.scene.hold([checkpoint(0, 10)]);
    bench.scene.make_changes(all_changes(1, 0, 2));
    bench.scene.learn_changes(A, all_changes(1, 0, 2));
    bench.settle();
    let lost = change(1, 0, Some(1)).blob;
    let Bench { scene: Scene { known, out, .. }, merger } = &mut bench;
    merger.lost(lost.hash, out);
    known.lose_change(lost.hash, ME, out);
    assert_eq!(bench.holds([lost]), [false]);
    assert_eq!(bench.answer((0, 20), Merge::Refused(None)), []);
    assert_eq!(bench.settle(), []);
    bench.scene.known.fetched_change(lost.hash, &mut bench.scene.out);
    assert_eq!(bench.settle().len(), 1);
    bench.answer((0, 20), outcome(0, 20));
    bench.give_up(&[(0, 10), (0, 20)]);
    let others = [checkpoint(0, 10).blob, change(1, 0, Some(0)).blob];
    assert_eq!((bench.holds([lost]), bench.holds(others)), ([false], [false; 2]));
}

#[test]
fn a_lost_blob_that_is_not_read_changes_nothing() {
    let mut bench = Bench::new(plan());
    bench.scene.make_changes(all_changes(0, 0, 2));
    bench.settle();
    bench.merger.lost(blob("nothing").hash, &mut bench.scene.out);
    bench.give_up(&[]);
    assert_eq!(bench.holds([0, 1].map(|branch| change(0, 0, Some(branch)).blob)), [true; 2]);
}

#[test]
fn observers_do_not_merge() {
    for (role, merges) in [(Role::Worker, 1), (Role::Observer, 0), (Role::Onlooker, 0)] {
        let mut bench = Bench::with(role, plan());
        bench.scene.learn_changes(A, all_changes(0, 0, 2));
        bench.scene.learn_changes(A, all_changes(0, 1, 2));
        for change in all_changes(0, 0, 2) {
            bench.scene.known.fetched_change(change.blob.hash, &mut bench.scene.out);
        }
        assert_eq!(bench.settle().len(), merges, "{role:?}");
        bench.scene.wait(bench.scene.known.config().silent_ms);
        assert_eq!(bench.wanted().len(), 2 * merges, "{role:?}");
    }
}

#[test]
fn where_checkpoints_are_trained_nothing_is_merged() {
    let mut bench = Bench::new(by_chapter(chain(2, 40, 10)));
    bench.scene.meet(A, heartbeat());
    bench.scene.make_changes([change(0, 0, Some(0)), change(0, 0, None)]);
    assert_eq!((bench.settle(), bench.wanted()), (vec![], vec![]));
}
