//! Tests of who fits the quick model, and whose result stands.

use super::*;
use crate::Config;
use crate::testing::{A, B, Scene, blob, by_chapter, chain, checkpoint, heartbeat};
use crate::{Heartbeat, Scope, SideWork};

struct Peer {
    scene: Scene,
    fit: QuickFit,
}

fn with_inputs() -> FitFiles {
    FitFiles { inputs: Some(blob("inputs")), ..FitFiles::default() }
}

fn made(name: &str) -> FitFiles {
    FitFiles { result: Some(blob(name)), is_computed: true, ..with_inputs() }
}

impl Peer {
    fn new(audit_percent: u64, audit_seed: u64) -> Self {
        let config = Config { audit_percent, audit_seed, ..Config::default() };
        Self {
            scene: Scene::with(Role::Worker, by_chapter(chain(2, 100, 10)), config),
            fit: QuickFit::new(blob("inputs")),
        }
    }

    fn hear(&mut self, from: NodeId, fit: FitFiles, piece: Option<Piece>) {
        let side_work = SideWork { piece, is_long: piece.is_some() };
        self.scene.meet(from, Heartbeat { fit, side_work, ..heartbeat() });
    }

    fn settle(&mut self) -> FitView {
        self.fit.settle(&self.scene.known);
        let view = self.fit.view(&self.scene.known);
        self.scene.known.publish_fit(view);
        view
    }

    /// Runs the duty with a shell that gets every file, and computes the result called "true".
    fn run(&mut self) -> FitFiles {
        for _ in 0..8 {
            if let Some((file, _)) = self.settle().source {
                self.fit.fetched(file.hash, &mut self.scene.out);
            }
            let news = match self.fit.take_command() {
                Some(FitCommand::Compute) => FitNews::Computed(blob("true")),
                Some(FitCommand::Adopt(file)) if file == blob("nonsense") => FitNews::Malformed,
                Some(FitCommand::Adopt(file)) => FitNews::Adopted(file),
                Some(FitCommand::ReportMissing) | None => continue,
            };
            self.fit.on_news(news, &self.scene.known, &mut self.scene.out);
        }
        self.settle().files
    }

    fn end_training(&mut self) {
        self.scene.hold([checkpoint(0, 100), checkpoint(1, 100)]);
    }
}

#[test]
fn a_helper_copies_the_inputs_and_fits_when_the_first_machine_dies() {
    let mut peer = Peer::new(1, 0);
    peer.hear(A, with_inputs(), Some(Piece::Fit));
    assert_eq!(peer.run(), with_inputs());
    peer.scene.known.depart(A);
    assert_eq!(peer.run(), made("true"));
}

#[test]
fn a_lease_that_never_ends_costs_one_turn_after_the_training() {
    let mut peer = Peer::new(1, 0);
    peer.hear(A, with_inputs(), Some(Piece::Fit));
    peer.run();
    peer.scene.wait(3_600_000);
    peer.end_training();
    assert_eq!(peer.run(), with_inputs());
    peer.scene.wait(Config::default().score_ms);
    assert_eq!(peer.run(), made("true"));
}

#[test]
fn a_false_result_falls_to_a_dispute_or_to_the_end_of_the_run() {
    let causes: [fn(&mut Peer); 2] = [|peer| peer.hear(B, made("true"), None), Peer::end_training];
    for cause in causes {
        let mut peer = Peer::new(1, 0);
        peer.hear(A, made("false"), None);
        assert_eq!(peer.run().result, Some(blob("false")));
        cause(&mut peer);
        assert!(peer.settle().is_open);
        assert_eq!(peer.run(), made("true"));
        assert!(!peer.settle().is_open && !peer.scene.out.holds(blob("false").hash));
    }
}

#[test]
fn a_checked_maker_is_audited_as_often_as_asked() {
    let audits = |percent| {
        let is_audited = |seed: &u64| {
            let mut peer = Peer::new(percent, *seed);
            peer.hear(A, made("true"), None);
            peer.end_training();
            peer.scene.pass(Scope::whole(9));
            peer.run().is_computed
        };
        (0..200).filter(is_audited).count()
    };
    assert_eq!([audits(0), audits(crate::AUDIT_ALL)], [0, 200]);
    assert!((25..55).contains(&audits(20)));
}

#[test]
fn the_machine_with_the_photos_takes_no_other_result() {
    let mut peer = Peer::new(0, 0);
    peer.fit.on_news(FitNews::Inputs { are_own: true }, &peer.scene.known, &mut peer.scene.out);
    peer.hear(A, made("false"), None);
    assert_eq!(peer.run(), made("true"));
}

#[test]
fn nonsense_and_withheld_files_do_not_keep_the_true_result_away() {
    for is_withheld in [false, true] {
        let mut peer = Peer::new(0, 0);
        peer.hear(A, made("nonsense"), None);
        if is_withheld {
            assert_eq!(peer.settle().source, Some((blob("nonsense"), A)));
            peer.fit.not_delivered(blob("nonsense").hash, A, &peer.scene.known);
        }
        assert_eq!(peer.run().result, None);
        peer.hear(B, made("true"), None);
        assert_eq!(peer.run().result, Some(blob("true")));
        assert!(!peer.scene.out.holds(blob("nonsense").hash));
    }
}

#[test]
fn a_weak_link_carries_the_photos_first_and_then_one_copy_at_a_time() {
    let large = BlobRef { size: 4 << 20, ..blob("true") };
    let files = FitFiles { result: Some(large), ..made("true") };
    let mut peer = Peer::new(0, 0);
    peer.scene.known.set_link(Some(400));
    peer.hear(A, files, None);
    let before = NodeId([0; 32]);
    peer.hear(before, FitFiles::default(), None);
    assert_eq!(peer.run().result, None);
    peer.hear(before, files, None);
    peer.scene.known.set_downloading(true);
    assert_eq!(peer.run().result, None);
    peer.scene.known.set_downloading(false);
    assert_eq!(peer.run().result, Some(large));
}

#[test]
fn a_peer_without_any_source_says_so_once() {
    let mut peer = Peer::new(1, 0);
    peer.end_training();
    for command in [None, Some(FitCommand::ReportMissing), None] {
        peer.scene.wait(STRANDED_MS);
        assert!(peer.settle().is_open);
        assert_eq!(peer.fit.take_command(), command);
    }
}

#[test]
fn a_result_that_never_arrives_holds_nothing_up() {
    let mut peer = Peer::new(1, 0);
    peer.hear(A, FitFiles { inputs: None, ..made("false") }, None);
    assert_eq!(peer.settle().source, Some((blob("false"), A)));
    peer.hear(B, made("true"), None);
    assert_eq!(peer.settle().source, Some((blob("inputs"), B)));
    assert_eq!(peer.run(), made("true"));
}
