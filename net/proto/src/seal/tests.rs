//! Tests of the ledger: its duties, its verdicts and its merging.

use super::checker::Checker;
use super::duty::Reason;
use super::ledger::Ledger;
use crate::testing::{A, B, C, ME, Scene, blob, by_chapter, chain, merged, receipt, signed};
use crate::{
    Claim, Comparison, Depth, NodeId, Outcome, Output, OwnWork, Receipt, RunPlan, Scope, Seal,
    ShardId, SoloLedger, Unkeyed,
};

fn plan() -> RunPlan {
    by_chapter(chain(2, 1_000, 10))
}

fn first_layer(chapter: u64) -> Scope {
    Scope { depth: Depth::FirstLayer, ..Scope::whole(chapter) }
}

/// A has trained the whole run, but for chapters 40 to 60, which are B's.
fn trained(plan: RunPlan) -> Ledger {
    let mut ledger = Ledger::new(plan.clone());
    for chapter in 0..plan.chapters() {
        ledger.note_result(if (40..=60).contains(&chapter) { B } else { A }, first_layer(chapter));
    }
    for shard in plan.shards() {
        ledger.cover(shard, plan.steps);
    }
    ledger
}

fn add(ledger: &mut Ledger, receipt: Receipt) {
    let number = ledger.counts().get(&receipt.checker).copied().unwrap_or(0);
    ledger.add(signed(Receipt { number, ..receipt }), &Unkeyed);
}

/// `checker` gets this result for B's chapter 60, of which B has said "right".
fn vote(checker: NodeId, found: &str, is_direct: bool) -> Receipt {
    let claim = Claim { shard: ShardId(0), branch: None, by: B, from: 1, hash: blob("right").hash };
    let comparison =
        Comparison { claim, found: blob(found).hash, starts: 0, is_direct, is_contested: false };
    let outcome = if comparison.differs() { Outcome::Unconfirmed } else { Outcome::Equal };
    Receipt { outcome, comparison: Some(comparison), ..receipt(checker, first_layer(60)) }
}

fn open(ledger: &mut Ledger) -> Vec<(Reason, u64)> {
    ledger.update_duties();
    ledger.duties().iter().map(|duty| (duty.reason, duty.scope.chapter)).collect()
}

fn holds(ledger: &Ledger) -> bool {
    let ends = vec![blob("end").hash];
    let seal = Seal { ends: ends.clone(), ledger: ledger.page_from(0), departed: [A, B].into() };
    assert!(!seal.holds(&ledger.plan, &[blob("other").hash], &Unkeyed));
    seal.holds(&ledger.plan, &ends, &Unkeyed)
}

#[test]
fn a_seal_needs_the_first_and_last_result_of_each_machine_from_another() {
    let mut ledger = trained(plan());
    let (first, last) = (Reason::First, Reason::Last);
    assert_eq!(open(&mut ledger), [(first(A), 0), (first(B), 40), (last(A), 99), (last(B), 60)]);
    for chapter in [0, 40, 60, 99] {
        assert!(!holds(&ledger));
        add(
            &mut ledger,
            Receipt { own_work: OwnWork::Included, ..receipt(A, first_layer(chapter)) },
        );
    }
    assert_eq!(open(&mut ledger), [(first(A), 0), (last(A), 99)]);

    add(&mut ledger, Receipt { own_work: OwnWork::Alone, ..receipt(A, first_layer(0)) });
    ledger.add(receipt(C, first_layer(99)), &Unkeyed);
    assert!(!holds(&ledger), "that receipt is not signed");
    add(&mut ledger, receipt(C, Scope { since: 90, ..Scope::whole(99) }));
    assert!(holds(&ledger));
}

#[test]
fn the_sample_is_its_share_of_the_chapters_and_spread_evenly() {
    for percent in [1, 5, 30, 75] {
        let mut ledger = Ledger::new(by_chapter(chain(2, 20_020, 10)));
        ledger.raise(percent, 0);
        let drawn = Vec::from_iter((0..2_002).filter(|chapter| ledger.is_drawn(*chapter)));
        assert_eq!(drawn.len() as u64, 20 * percent);
        assert!(
            drawn.array_windows().all(|[one, next]| next - one < 2 * 100_u64.div_ceil(percent))
        );
    }
}

#[test]
fn where_all_is_checked_no_trainer_passes_a_chapter_alone() {
    let mut ledger = trained(merged(chain(2, 10, 10), 2));
    ledger.raise(crate::AUDIT_ALL, 0);
    for (checker, is_open) in [(A, true), (A, true), (B, false)] {
        add(
            &mut ledger,
            Receipt { own_work: OwnWork::Included, ..receipt(checker, Scope::whole(0)) },
        );
        assert_eq!(open(&mut ledger).contains(&(Reason::Sample, 0)), is_open);
    }
}

#[test]
fn a_third_computation_decides() {
    for (votes, faulty, discarded) in [
        (vec![(A, "wrong")], None, None),
        (vec![(A, "wrong"), (C, "wrong")], Some(B), Some(40)),
        (vec![(A, "wrong"), (B, "wrong")], Some(B), Some(40)),
        (vec![(A, "wrong"), (C, "right")], None, None),
        (vec![(A, "wrong"), (C, "right"), (B, "right")], Some(A), Some(0)),
        (vec![(C, "wrong"), (C, "right")], Some(C), None),
    ] {
        let mut ledger = trained(plan());
        for &(checker, found) in &votes {
            add(&mut ledger, vote(checker, found, true));
        }
        assert_eq!(ledger.faulty().first().copied(), faulty, "{votes:?}");
        assert_eq!(ledger.take_discarded(), discarded, "{votes:?}");
        let is_disputed =
            open(&mut ledger).iter().any(|(why, _)| matches!(why, Reason::Dispute(_)));
        assert_eq!(is_disputed, faulty.is_none(), "{votes:?}");
    }
}

#[test]
fn a_repeated_dissent_discards_all_work_unless_the_maker_insists() {
    for (is_contested, discarded) in [(true, None), (false, Some(0))] {
        let mut ledger = trained(plan());
        let dissent = vote(A, "wrong", true);
        let comparison = dissent.comparison.map(|it| Comparison { is_contested, ..it });
        add(&mut ledger, dissent.clone());
        add(&mut ledger, Receipt { comparison, ..dissent });
        assert_eq!((ledger.take_discarded(), ledger.faulty().len()), (discarded, 0));
    }
}

#[test]
fn one_machines_word_discards_a_run_only_so_often() {
    for (keys, discards) in [([C, C], 4), ([A, C], 0)] {
        let mut ledger = trained(plan());
        for number in 0..20 {
            let dissent = vote(C, "wrong", true);
            let mut comparison = dissent.comparison.unwrap();
            comparison.claim.hash = blob(&format!("result {number}")).hash;
            for key in keys {
                let comparison = Some(comparison);
                add(&mut ledger, Receipt { machine: key.0, comparison, ..dissent.clone() });
            }
        }
        assert_eq!((ledger.tally().discards.len(), ledger.faulty().len()), (discards, 0));
    }
}

/// This peer has dissented from B's first result, with a receipt for each entry of `contested`.
fn after_dissents(contested: &[bool]) -> Scene {
    let mut scene = Scene::new(plan());
    for (number, &is_contested) in (0..).zip(contested) {
        let dissent = vote(ME, "wrong", true);
        let comparison = dissent.comparison.map(|it| Comparison { is_contested, ..it });
        let receipt = Receipt { number, scope: first_layer(0), comparison, ..dissent };
        scene.known.learn_receipt(signed(receipt), &Unkeyed);
    }
    scene
}

/// The pauses of `silent_ms` until this peer begins a check; `None` if it does not within a hundred.
fn pauses_until_check(mut scene: Scene) -> Option<u64> {
    let mut checker = Checker::default();
    (0..100).find(|_| {
        scene.update();
        checker.settle(&scene.known, &mut scene.out);
        scene.wait(scene.known.config().silent_ms);
        scene.outputs().iter().any(|output| matches!(output, Output::Check { .. }))
    })
}

#[test]
fn a_dissent_is_repeated_only_after_a_pause_even_if_no_turn_comes_earlier() {
    assert_eq!(pauses_until_check(after_dissents(&[false])), Some(1));
}

#[test]
fn a_dissent_that_deferred_to_its_maker_is_repeated_if_the_maker_leaves() {
    assert_eq!(pauses_until_check(after_dissents(&[false, true])), Some(1));

    let mut with_maker = after_dissents(&[false, true]);
    with_maker.meet_all(&[B]);
    assert_eq!(pauses_until_check(with_maker), None);
}

#[test]
fn a_receipt_vouches_only_for_the_machines_that_it_names() {
    let mut ledger = trained(plan());
    let scope = Scope { since: 0, ..Scope::whole(99) };
    add(&mut ledger, Receipt { makers: vec![A.head()], ..receipt(C, scope) });
    assert_eq!(open(&mut ledger), [(Reason::First(B), 40), (Reason::Last(B), 60)]);
}

#[test]
fn a_machine_has_one_vote_however_many_nodes_it_starts() {
    let on = |machine: NodeId, checker, found| Receipt {
        machine: machine.0,
        ..vote(checker, found, true)
    };
    for (votes, faulty) in [
        ([on(A, A, "wrong"), on(A, C, "wrong"), on(B, B, "right")], None),
        ([on(A, A, "wrong"), on(B, C, "right"), on(B, B, "right")], None),
        ([on(A, A, "wrong"), on(A, C, "wrong"), on(A, B, "right")], Some(B)),
    ] {
        let mut ledger = trained(plan());
        for vote in votes {
            add(&mut ledger, vote);
        }
        assert_eq!(ledger.faulty().first().copied(), faulty);
    }
}

#[test]
fn a_backlog_holds_back_only_new_chapters() {
    let mut ledger = Ledger::new(plan());
    ledger.raise(crate::AUDIT_ALL, 0);
    for shard in plan().shards() {
        ledger.cover(shard, 200);
    }
    ledger.update_duties();
    assert_eq!([0, 19, 20].map(|chapter| ledger.holds_back(chapter)), [false, false, true]);

    // The other shards may catch up with one that has run ahead.
    ledger.cover(ShardId(0), 250);
    assert_eq!([20, 24, 25].map(|chapter| ledger.holds_back(chapter)), [false, false, true]);
}

#[test]
fn a_result_from_other_inputs_is_done_again_and_nobody_is_named() {
    let mut ledger = trained(plan());
    add(&mut ledger, vote(A, "wrong", false));
    assert_eq!(ledger.take_discarded(), None);
    add(&mut ledger, vote(C, "wrong", false));
    assert_eq!((ledger.take_discarded(), ledger.faulty().len()), (Some(60), 0));

    let tally = ledger.tally();
    assert_eq!((tally.covered(ShardId(0)), tally.basis(59)), (600, 0));
    assert_ne!(tally.basis(60), 0);
    let last = tally.account(B).map(|account| (account.last.since, account.last.chapter));
    assert_eq!(last, Some((40, 59)), "its last result that stays is unknown");
}

#[test]
fn one_wrong_input_counts_once_however_many_results_it_spoils() {
    let mut ledger = trained(plan());
    for chapter in [60, 59] {
        for checker in [A, C] {
            let dissent = vote(checker, "wrong", false);
            let mut comparison = dissent.comparison.unwrap();
            comparison.claim.hash = blob(&format!("chapter {chapter}")).hash;
            let scope = first_layer(chapter);
            add(&mut ledger, Receipt { scope, comparison: Some(comparison), ..dissent });
        }
    }
    assert_eq!((ledger.take_discarded(), ledger.faulty().len()), (Some(59), 0));
}

#[test]
fn one_machine_cannot_convict_a_maker_that_insists() {
    for (second, is_contested, faulty) in [(A, true, None), (C, true, Some(B)), (A, false, Some(B))]
    {
        let mut ledger = trained(plan());
        for basis in [0, 1] {
            for (checker, is_contested) in [(A, false), (second, is_contested)] {
                let dissent = vote(checker, "wrong", false);
                let comparison = dissent.comparison.map(|it| Comparison { is_contested, ..it });
                add(&mut ledger, Receipt { basis, comparison, ..dissent });
            }
        }
        assert_eq!(ledger.faulty().first().copied(), faulty);
    }
}

#[test]
fn a_store_without_a_ledger_waives_no_sample_of_the_room() {
    let mut ledger = trained(plan());
    ledger.raise(5, 0);
    ledger.inherit(ShardId(0), 900);
    assert!((0..20).any(|chapter| ledger.is_drawn(chapter)));
}

#[test]
fn machines_that_take_turns_check_their_ends_and_the_one_before() {
    let plan = merged(chain(2, 1_000, 10), 2);
    let ends = vec![blob("end").hash];
    let mut page = None;
    let mut checks = Vec::new();
    for (me, chapters) in [(A, 0..30), (B, 30..60), (B, 60..100)] {
        let step = plan.chapter_start(chapters.start);
        let mut ledger = SoloLedger::new(plan.clone(), me, page, step, 2, &Unkeyed);
        for chapter in chapters {
            let scope = ledger.due(chapter, chapter == 99);
            ledger.trained(plan.chapter_start(chapter + 1));
            assert!(!Seal::new(ends.clone(), ledger.page()).holds(&plan, &ends, &Unkeyed));
            if let Some(scope) = scope {
                ledger.passed(scope, &Unkeyed);
                checks.push((scope.since, scope.chapter));
            }
        }
        page = Some(ledger.page());
    }
    assert!(
        [(0, 0), (29, 30), (59, 60), (99, 99)].iter().all(|it| checks.contains(it)),
        "{checks:?}"
    );
    assert_eq!(checks.len(), 6, "with two samples: {checks:?}");
    assert!(Seal::new(ends.clone(), page.unwrap()).holds(&plan, &ends, &Unkeyed));
}

#[test]
fn the_checks_of_a_faulty_machine_no_longer_count() {
    let mut ledger = trained(plan());
    add(&mut ledger, receipt(C, Scope { since: 0, ..Scope::whole(99) }));
    assert!(holds(&ledger));
    add(&mut ledger, Receipt { outcome: Outcome::WrongAnswer, ..receipt(C, first_layer(3)) });
    assert!(!holds(&ledger) && ledger.is_faulty(C));
}

#[test]
fn ledgers_agree_whatever_order_their_receipts_came_in() {
    let votes = [vote(A, "wrong", true), vote(C, "wrong", true), vote(ME, "right", true)];
    let digests = [[0, 1, 2], [2, 1, 0], [1, 2, 0]].map(|order| {
        let mut ledger = trained(plan());
        for at in order {
            add(&mut ledger, votes[at].clone());
        }
        let mut copy = Ledger::new(plan());
        copy.merge(ledger.page_from(0), &Unkeyed);
        assert_eq!((copy.tally(), copy.digest()), (ledger.tally(), ledger.digest()));
        ledger.digest()
    });
    assert_eq!(digests, [digests[0]; 3]);
}

#[test]
fn a_tally_without_its_receipts_discards_nothing() {
    let mut liar = trained(plan());
    for checker in [A, C] {
        add(&mut liar, vote(checker, "wrong", true));
    }
    let mut page = liar.page_from(0);
    page.receipts.pop();
    let mut ledger = trained(plan());
    ledger.merge(page, &Unkeyed);
    assert_eq!((ledger.take_discarded(), ledger.faulty().len()), (None, 0));
}
