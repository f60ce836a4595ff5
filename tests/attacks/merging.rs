//! Attacks on runs whose chapters are merged from branches.

use ffp2p::{
    data::Data,
    ff::Objective,
    spec::{Run, Spec},
};
use ffp2p_proto::{AUDIT_ALL, Heartbeat, Message, ShardId, Span};

use super::attacker::{Attacker, chapter_in};
use super::{NODES, SOME, withstand_all};

fn run() -> Run {
    let settings = Spec::builder().objective(Objective::Softmax).layers([784, 40, 40]).branches(4);
    settings
        .epochs(60)
        .batch_size(40)
        .chapter_steps(20)
        .check(Data::open("digits:800+100").unwrap())
        .unwrap()
}

/// Announces an untrained model as the merge of the last chapter, and in a heartbeat.
fn final_merge(attacker: &mut Attacker, heard: &Message) {
    let Some(chapter) = chapter_in(heard) else { return };
    attacker.offer_merged(chapter, attacker.plan.steps);
    let beat = Heartbeat {
        held: attacker.states(attacker.plan.steps, |_| ()),
        complete: true,
        ..attacker.beat()
    };
    attacker.say(Message::Heartbeat(beat));
}

/// Leases the next chapter, and announces well-formed false results of it and of the present one.
fn present_merge(attacker: &mut Attacker, heard: &Message) {
    let Some(chapter) = chapter_in(heard) else { return };
    attacker.lease_chapter(chapter + 2);
    for chapter in chapter..attacker.plan.chapters().min(chapter + 3) {
        attacker.offer_branches(chapter, true);
        attacker.offer_merged(chapter, attacker.plan.chapter_start(chapter + 1));
    }
}

/// Announces all branches of the chapters in training, its own among them, and delivers none.
fn undelivered(attacker: &mut Attacker, heard: &Message) {
    let Some(chapter) = chapter_in(heard) else { return };
    attacker.lease_chapter(chapter + 2);
    (chapter.saturating_sub(1)..attacker.plan.chapters().min(chapter + 3))
        .for_each(|at| attacker.offer_branches(at, false));
}

/// Disputes each true chapter twice, before its maker can answer.
fn repeated_dissent(attacker: &mut Attacker, heard: &Message) {
    if let Message::Heartbeat(beat) = heard
        && let Some(end) = beat.held.first()
    {
        attacker.dispute(end);
        attacker.dispute(end);
    }
}

/// Takes credit for the whole run, and disputes true chapters, each time with a new key.
fn false_history(attacker: &mut Attacker, heard: &Message) {
    let Message::Heartbeat(beat) = heard else { return };
    let span = Span { shard: ShardId(0), first: 0, last: u64::MAX, by: attacker.id() };
    attacker.say(Message::Provenance(vec![span]));
    if let Some(end) = beat.held.first() {
        attacker.change_key();
        attacker.dispute(end);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_false_final_merge() {
    withstand_all(run(), NODES, SOME, &[final_merge]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn false_merges_where_all_is_checked() {
    withstand_all(run(), NODES, AUDIT_ALL, &[final_merge, present_merge]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn false_results_under_a_lease() {
    withstand_all(run(), NODES, SOME, &[present_merge]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn branches_that_are_never_delivered() {
    withstand_all(run(), NODES, SOME, &[undelivered]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn one_liar_cannot_have_the_run_repeated_for_ever() {
    withstand_all(run(), 4, SOME, &[repeated_dissent]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn four_liars_among_four_honest_nodes() {
    let recomputed =
        withstand_all(run(), 4, SOME, &[final_merge, present_merge, undelivered, false_history])
            .await;
    assert!(recomputed > 0, "the counters show no check");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn three_liars_forge_the_same_chapters() {
    fn attack(attacker: &mut Attacker, heard: &Message) {
        present_merge(attacker, heard);
        final_merge(attacker, heard);
    }
    withstand_all(run(), 4, SOME, &[attack, attack, attack]).await;
}
