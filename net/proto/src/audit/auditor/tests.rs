//! Tests of the auditor.

use super::*;
use crate::{
    AUDIT_ALL, Checkpoint, Config, Correction, Output, Role, ShardId,
    audit::witnesses::Suspect,
    outbox::Signal,
    testing::{
        A, B, ME, Scene, by_chapter, chain, chapter_lease, checkpoint, from_start, other_checkpoint,
    },
};

/// ME checks everything; A has made the first chapter of two shards since it was drawn.
fn scene(role: Role) -> (Scene, Auditor) {
    let config = Config { audit_percent: AUDIT_ALL, ..Config::default() };
    let mut scene = Scene::with(role, by_chapter(chain(2, 40, 10)), config);
    scene.meet_all(&[A, B]);
    let auditor = with_first_chapter(&mut scene);
    (scene, auditor)
}

/// An auditor that has drawn the first chapter, which the verified peer A then makes.
fn with_first_chapter(scene: &mut Scene) -> Auditor {
    scene.known.note_verdict(A, true);
    scene.update();
    let mut auditor = Auditor::default();
    auditor.settle(&scene.known, &mut scene.out);
    scene.learn(A, ends_of(10).map(|end| Checkpoint { from: from_start(end.shard.0), ..end }));
    scene.update();
    auditor
}

fn ends_of(step: u64) -> [Checkpoint; 2] {
    [0, 1].map(|shard| checkpoint(shard, step))
}

/// The result of computing the first chapter: true, or with another second shard.
fn again(is_other: bool) -> Recomputed {
    let last = if is_other { other_checkpoint(1, 10, B) } else { checkpoint(1, 10) };
    Recomputed { ends: vec![checkpoint(0, 10).blob, last.blob], changes: Vec::new() }
}

/// Answers the requested audit with `made`, and returns the findings.
fn audit(scene: &mut Scene, auditor: &mut Auditor, made: Recomputed) -> Vec<Signal> {
    auditor.settle(&scene.known, &mut scene.out);
    let asked = scene.outputs();
    assert!(asked.contains(&Output::Audit { chapter: 0, starts: Vec::new() }), "{asked:?}");
    auditor.audited(0, Some(made), &scene.known, &mut scene.out);
    let is_finding =
        |signal: &Signal| !matches!(signal, Signal::Verdict(..) | Signal::Recomputed(_));
    scene.signals().into_iter().filter(is_finding).collect()
}

#[test]
fn an_equal_result_is_confirmed() {
    let (mut scene, mut auditor) = scene(Role::Worker);
    assert_eq!(audit(&mut scene, &mut auditor, again(false)), []);
    let view = auditor.view(&scene.known);
    assert_eq!(view.counts.checked, 1);
    assert!(scene.out.holds(checkpoint(0, 10).blob.hash), "the next audit starts from it");
    auditor.roll_back(0, &scene.known, &mut scene.out);
    assert!(!scene.out.holds(checkpoint(0, 10).blob.hash));
}

#[test]
fn a_false_result_from_true_starts_names_its_maker() {
    let (mut scene, mut auditor) = scene(Role::Worker);
    let signals = audit(&mut scene, &mut auditor, again(true));
    let [Signal::Corrected(found)] = &signals[..] else { panic!("{signals:?}") };
    assert_eq!((found.chapter, found.against), (0, Some(A)));
    assert_eq!((found.ends[0].by, found.ends[1].blob), (ME, other_checkpoint(1, 10, B).blob));
    assert!(scene.out.holds(found.ends[1].blob.hash), "it stands from now on");
}

#[test]
fn a_maker_with_other_starts_is_only_doubted() {
    let (mut scene, mut auditor) = scene(Role::Worker);
    scene.known.forget_peer(A);
    scene.learn(A, ends_of(10));
    let signals = audit(&mut scene, &mut auditor, again(true));
    assert_eq!(signals[0], Signal::Doubtful(A));
    assert!(matches!(&signals[1], Signal::Corrected(found) if found.against.is_none()));
}

/// The claim that the first chapter has another end.
fn claim() -> Correction {
    let ends = vec![checkpoint(0, 10), other_checkpoint(1, 10, B)];
    Correction { chapter: 0, starts: Vec::new(), ends, against: None }
}

#[test]
fn a_claim_is_computed_and_a_false_one_falls_back_on_its_author() {
    for (made, is_right) in [(again(true), true), (again(false), false)] {
        let (mut scene, mut auditor) = scene(Role::Worker);
        auditor.claimed(B, claim(), &scene.known, &mut scene.out);
        let signals = audit(&mut scene, &mut auditor, made);
        let expected =
            if is_right { signals.len() == 1 } else { signals == [Signal::FalseClaim(B)] };
        assert!(expected, "{signals:?}");
        assert_eq!(matches!(signals[0], Signal::Corrected(_)), is_right);
    }
}

#[test]
fn a_lost_start_is_fetched_again() {
    let (mut scene, mut auditor) = scene(Role::Worker);
    let starts = ends_of(10).into();
    let ends = ends_of(20).into();
    let claim = Correction { chapter: 1, starts, ends, against: None };
    auditor.claimed(B, claim, &scene.known, &mut scene.out);
    let start = checkpoint(0, 10).blob;
    let is_wanted = |auditor: &Auditor, scene: &Scene| {
        let sources = auditor.view(&scene.known).sources;
        (sources.iter().any(|(blob, _)| *blob == start), scene.out.holds(start.hash))
    };
    auditor.fetched(start.hash, scene.known.now(), &mut scene.out);
    assert_eq!(is_wanted(&auditor, &scene), (false, true));
    auditor.lost(start.hash, &mut scene.out);
    assert_eq!(is_wanted(&auditor, &scene), (true, false));
}

#[test]
fn an_observer_follows_the_workers_and_ignores_malformed_claims() {
    let (mut scene, mut auditor) = scene(Role::Observer);
    let other = Correction { chapter: 7, ..claim() };
    auditor.claimed(B, other, &scene.known, &mut scene.out);
    assert_eq!(scene.signals(), []);
    auditor.claimed(B, claim(), &scene.known, &mut scene.out);
    assert_eq!(scene.signals(), [], "A can compute it, and has not gone over to it");
    scene.known.depart(A);
    auditor.claimed(B, claim(), &scene.known, &mut scene.out);
    assert_eq!(scene.signals(), [Signal::Believed(claim())]);
}

#[test]
fn a_paused_peer_counts_its_open_cases_as_unchecked_at_the_end() {
    let (mut scene, mut auditor) = scene(Role::Worker);
    assert!(auditor.view(&scene.known).is_open);
    scene.known.pause(true);
    scene.known.complete();
    auditor.settle(&scene.known, &mut scene.out);
    assert!(!auditor.view(&scene.known).is_open, "its user would wait for ever");
    assert_eq!(auditor.view(&scene.known).counts.unchecked, 1);
}

#[test]
fn a_true_chapter_repeated_as_a_correction_undoes_nothing() {
    let (mut scene, mut auditor) = scene(Role::Worker);
    let replay = Correction { ends: ends_of(10).into(), ..claim() };
    auditor.claimed(B, replay, &scene.known, &mut scene.out);
    assert_eq!(audit(&mut scene, &mut auditor, again(false)), []);
}

#[test]
fn a_claim_with_a_false_size_releases_no_start() {
    let (mut scene, mut auditor) = scene(Role::Worker);
    audit(&mut scene, &mut auditor, again(false));
    let mut starts = ends_of(10).to_vec();
    starts[0].blob.size += 1;
    let claim = Correction { chapter: 1, starts, ends: ends_of(20).into(), against: None };
    auditor.claimed(B, claim, &scene.known, &mut scene.out);
    assert!(scene.out.holds(checkpoint(0, 10).blob.hash));
}

/// ME has begun to check the first chapter of A, which it drew.
fn drawn(chapters: u64) -> (Scene, Auditor) {
    let config = Config { audit_percent: 100, ..Config::default() };
    let mut scene = Scene::with(Role::Worker, by_chapter(chain(2, 10 * chapters, 10)), config);
    scene.wait(2_000);
    scene.meet_all(&[A]);
    let mut auditor = with_first_chapter(&mut scene);
    auditor.settle(&scene.known, &mut scene.out);
    assert!(scene.outputs().contains(&Output::Audit { chapter: 0, starts: Vec::new() }));
    (scene, auditor)
}

#[test]
fn a_long_drawn_audit_yields_to_training_unless_its_peer_takes_a_new_branch() {
    let (mut scene, mut auditor) = drawn(16);
    let mut state = |scene: &mut Scene| {
        auditor.settle(&scene.known, &mut scene.out);
        (auditor.view(&scene.known).is_long, auditor.yields_to_training(&scene.known))
    };
    for (step, is_long) in [(20, false), (130, false), (140, true)] {
        scene.hold(ends_of(step));
        scene.update();
        assert_eq!(state(&mut scene), (is_long, true), "{step}");
    }
    scene.lease(&[chapter_lease(scene.known.plan(), 14, 1, scene.known.me())]);
    assert_eq!(state(&mut scene), (true, false));
}

#[test]
fn a_drawn_audit_is_long_at_once_if_the_run_has_trainers_to_spare() {
    for (trainers, is_long) in [(4, false), (9, true)] {
        let (mut scene, mut auditor) = drawn(16);
        for number in 1..=trainers {
            let peer = NodeId([10 + number; 32]);
            scene.meet_all(&[peer]);
            scene.lease(&[chapter_lease(scene.known.plan(), number.into(), 1, peer)]);
        }
        auditor.settle(&scene.known, &mut scene.out);
        assert_eq!(auditor.view(&scene.known).is_long, is_long, "{trainers}");
    }
}

#[test]
fn an_audit_gets_its_share_back_when_a_verdict_is_urgent_or_its_peer_is_alone() {
    type Cause = fn(&mut Scene, &mut Auditor);
    let causes: [Cause; 4] = [
        |scene, auditor| auditor.unverified(B, ShardId(0), 1, &scene.known, &mut scene.out),
        |scene, auditor| auditor.dispute(1, A, &scene.known),
        |scene, auditor| {
            let ends = [0, 1].map(|shard| other_checkpoint(shard, 10, A)).into();
            let claim = Correction { chapter: 0, starts: Vec::new(), ends, against: None };
            auditor.claimed(A, claim, &scene.known, &mut scene.out);
        },
        |scene, _| assert!(scene.known.depart(A).is_some()),
    ];
    for (number, cause) in causes.into_iter().enumerate() {
        let (mut scene, mut auditor) = drawn(16);
        cause(&mut scene, &mut auditor);
        assert!(!auditor.yields_to_training(&scene.known), "{number}");
    }
}

#[test]
fn an_own_branch_is_left_out_until_something_is_wrong() {
    use crate::testing::{change, merged};
    let config = Config { audit_percent: 100, ..Config::default() };
    let mut scene = Scene::with(Role::Worker, merged(by_chapter(chain(2, 40, 10)), 2), config);
    scene.meet_all(&[A]);
    scene.known.note_verdict(A, true);
    scene.wait(2_000);
    scene.meet_all(&[A]);
    scene.update();
    let mut auditor = Auditor::default();
    let made = |branch, by| {
        [0, 1].map(|at| crate::Change { by, from: from_start(at), ..change(0, at, Some(branch)) })
    };
    scene.make_changes(made(1, ME));
    scene.learn_changes(A, made(0, A));
    auditor.settle(&scene.known, &mut scene.out);
    scene.learn(A, ends_of(10));
    scene.update();
    let own = made(1, ME).map(|change| change.blob.hash).to_vec();
    let changes =
        [made(0, A), made(1, ME)].concat().iter().map(|change| change.blob.hash).collect();
    let false_end = Recomputed { changes, ..again(true) };
    auditor.settle(&scene.known, &mut scene.out);
    assert_eq!(auditor.own_branches(), [(1, own)]);
    auditor.audited(0, Some(false_end.clone()), &scene.known, &mut scene.out);
    assert!(!scene.signals().iter().any(|signal| matches!(signal, Signal::Corrected(_))));
    auditor.settle(&scene.known, &mut scene.out);
    assert_eq!(auditor.own_branches(), []);
    auditor.audited(0, Some(false_end), &scene.known, &mut scene.out);
    assert!(scene.signals().iter().any(|signal| matches!(signal, Signal::Corrected(_))));
}

/// B forges chapter 2, and ME fetches the forgery. A, which alone held that chapter's starts, leaves.
/// Returns an auditor that has not heard of any of this.
fn without_starts() -> (Scene, Auditor) {
    let config = Config { audit_percent: 1, ..Config::default() };
    let mut scene = Scene::with(Role::Worker, by_chapter(chain(2, 40, 10)), config);
    scene.meet_all(&[A, B]);
    scene.known.note_verdict(A, true);
    scene.learn(A, ends_of(20));
    scene.update();
    scene.lease(&[chapter_lease(scene.known.plan(), 2, 1, B)]);
    let forged = [0, 1].map(|shard| other_checkpoint(shard, 30, B));
    scene.learn(B, forged);
    assert!(scene.signals().contains(&Signal::Unverified(B, ShardId(0), 2)));
    for end in &forged {
        scene.known.fetched(end.blob.hash, &mut scene.out);
    }
    scene.known.depart(A);
    scene.known.forget_peer(A);
    scene.update();
    (scene, Auditor::default())
}

/// Waits and answers audits until none is open. Returns the audited chapters and the corrected one.
fn audit_to_the_end(
    scene: &mut Scene,
    auditor: &mut Auditor,
    answer: impl Fn(&mut Scene, u64) -> Option<Recomputed>,
) -> (Vec<u64>, Option<u64>) {
    let mut audited = Vec::new();
    let mut corrected = None;
    for _ in 0..8 {
        scene.wait(scene.known.config().silent_ms);
        auditor.settle(&scene.known, &mut scene.out);
        for output in scene.outputs() {
            let Output::Audit { chapter, starts } = output else { continue };
            let true_starts = ends_of(10 * chapter).map(|start| start.blob.hash);
            assert!(chapter == 0 || starts == true_starts);
            audited.push(chapter);
            let made = answer(scene, chapter);
            auditor.audited(chapter, made, &scene.known, &mut scene.out);
        }
        for signal in scene.signals() {
            if let Signal::Corrected(found) = signal {
                corrected = Some(found.chapter);
            }
        }
        if !auditor.view(&scene.known).is_open {
            return (audited, corrected);
        }
    }
    panic!("the audits do not end: {audited:?}");
}

fn true_ends(_: &mut Scene, chapter: u64) -> Option<Recomputed> {
    let ends = ends_of(10 * (chapter + 1)).map(|end| end.blob).into();
    Some(Recomputed { ends, changes: Vec::new() })
}

#[test]
fn a_forged_first_result_is_undone_when_its_starts_are_gone() {
    for (held, audited) in [(None, vec![0, 1, 2]), (Some(10), vec![1, 2])] {
        let (mut scene, mut auditor) = without_starts();
        scene.hold(held.into_iter().flat_map(ends_of));
        auditor.unverified(B, ShardId(0), 2, &scene.known, &mut scene.out);
        assert_eq!(audit_to_the_end(&mut scene, &mut auditor, true_ends), (audited, Some(2)));
    }
}

#[test]
fn only_a_verified_peers_correction_is_checked_when_its_starts_are_gone() {
    for (claimant, expected) in [(A, (vec![0, 1, 2], Some(2))), (B, (Vec::new(), None))] {
        let (mut scene, mut auditor) = without_starts();
        let starts = ends_of(20);
        let ends = ends_of(30).into();
        let claim = Correction { chapter: 2, starts: starts.into(), ends, against: None };
        auditor.claimed(claimant, claim, &scene.known, &mut scene.out);
        for start in &starts {
            auditor.not_delivered(start.blob.hash, claimant);
        }
        assert_eq!(audit_to_the_end(&mut scene, &mut auditor, true_ends), expected);
    }
}

#[test]
fn rebuilding_starts_ends_when_it_fails_or_the_peer_is_verified() {
    let verify = |scene: &mut Scene, chapter| {
        scene.known.note_verdict(B, true);
        true_ends(scene, chapter)
    };
    for answer in [verify, |_: &mut Scene, _| None] {
        let (mut scene, mut auditor) = without_starts();
        auditor.unverified(B, ShardId(0), 2, &scene.known, &mut scene.out);
        assert_eq!(audit_to_the_end(&mut scene, &mut auditor, answer), (vec![0], None));
    }
}

#[test]
fn another_lost_case_extends_the_rebuilding_that_is_under_way() {
    let (mut scene, mut auditor) = without_starts();
    auditor.case(1, &scene.known).leads_to = Some(2);
    let suspect = Suspect::new(B, ShardId(0), 3, &scene.known);
    auditor.case(3, &scene.known).suspects.insert(B, suspect);
    assert!(auditor.rebuild_starts(3, &scene.known, &mut scene.out));
    let open = Vec::from_iter(auditor.cases.values().map(|case| (case.chapter, case.leads_to)));
    assert_eq!(open, [(1, Some(3)), (3, None)]);
}
