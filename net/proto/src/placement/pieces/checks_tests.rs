//! Seeded rounds with helpers that are honest, stall, frame others, or forge and vouch for each other's forgeries.

use super::*;
use crate::{AUDIT_ALL, PieceLeases, sim::Rng};

const PIECE_LEN: usize = 8;
/// What a photo takes on any machine. In a step, each helper delivers a piece at most.
const PHOTO_MS: u64 = 50;
const STEP_MS: u64 = PIECE_LEN as u64 * PHOTO_MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Honest,
    /// It makes its pieces, but checks nothing.
    Shirker,
    /// It contradicts whatever it checks.
    Framer,
    /// It confirms the forgeries of its kind.
    Colluder,
}

struct Room {
    helpers: Vec<Kind>,
    audit_percent: u64,
    steps: u64,
    /// The step from which colluders forge, and how many photos in all.
    forging: (u64, usize),
}

#[derive(Debug, Default)]
struct Outcome {
    photos: u64,
    audits: u64,
    cross_checks: u64,
    most_held: usize,
    expelled: BTreeSet<NodeId>,
    /// The rows that count in the end.
    sound: u64,
    forged: u64,
}

fn node(number: usize) -> NodeId {
    NodeId([number as u8; 32])
}

const TRUE: &[u8] = b"true";
const FORGED: &[u8] = b"forged";

impl Room {
    fn new(helpers: &[(Kind, usize)], steps: u64) -> Self {
        let helpers = helpers.iter().flat_map(|(kind, count)| vec![*kind; *count]).collect();
        Self { helpers, audit_percent: 5, steps, forging: (0, 0) }
    }

    fn run(&self, seed: u64) -> Outcome {
        let mut rng = Rng::new(seed, "checks");
        let leases = PieceLeases::new(self.audit_percent, seed);
        let mut checks = leases.checks();
        let mut outcome = Outcome::default();
        let mut forged = BTreeSet::new();
        let mut passed = Vec::new();
        for step in 0..self.steps {
            for (number, kind) in self.helpers.iter().enumerate() {
                if outcome.expelled.contains(&node(number)) {
                    continue;
                }
                let keys = [(); PIECE_LEN].map(|()| Hash::of(&rng.any().to_le_bytes()));
                if *kind == Kind::Colluder && step >= self.forging.0 {
                    forged.extend(keys.into_iter().take(self.forging.1 - forged.len()));
                }
                let row = |key| if forged.contains(&key) { FORGED } else { TRUE };
                let claims = keys.map(|key| Claim { key, input: &[], row: row(key) });
                let audited = leases.draw_audits(keys[0], PIECE_LEN, step == 0);
                checks.submit(node(number), &claims, &audited, Time((step + 1) * STEP_MS));
                outcome.photos += PIECE_LEN as u64;
            }
            self.cross_check(&mut checks, &forged, &mut outcome);
            if step + 1 == self.steps {
                checks.recall_from(|_| true);
            }
            while let own @ [_, ..] = &checks.take_own()[..] {
                for (key, _) in own {
                    outcome.audits += 1;
                    outcome.expelled.extend(checks.on_audited(*key, TRUE, 1000 * PHOTO_MS));
                }
            }
            let held = checks.helpers.values().map(|helper| helper.held.len());
            outcome.most_held = held.fold(outcome.most_held, usize::max);
            passed.extend(checks.take_passed());
        }
        assert!(!checks.is_open(), "seed {seed}");
        passed.retain(|(maker, _)| !outcome.expelled.contains(maker));
        for (_, row) in passed.into_iter().flat_map(|(_, rows)| rows) {
            *if row == TRUE { &mut outcome.sound } else { &mut outcome.forged } += 1;
        }
        outcome
    }

    fn cross_check(&self, checks: &mut PieceChecks, forged: &BTreeSet<Hash>, out: &mut Outcome) {
        let assigned = checks
            .assigned()
            .into_iter()
            .flat_map(|(checker, inputs)| inputs.into_iter().map(move |(key, _)| (checker, key)));
        for (checker, key) in Vec::from_iter(assigned) {
            assert!(checks.helpers[&checker].is_verified && checks.open[&key].maker != checker);
            checks.on_leased(key);
            let row = match self.helpers[usize::from(checker.0[0])] {
                Kind::Shirker => continue,
                Kind::Framer => FORGED,
                Kind::Colluder if forged.contains(&key) => FORGED,
                Kind::Colluder | Kind::Honest => TRUE,
            };
            out.cross_checks += u64::from(checks.on_checked(checker, key, row));
        }
    }
}

#[test]
fn the_owner_audits_a_small_room_alone_and_a_large_one_for_half_of_its_time() {
    for (helpers, seed) in [3, 9, 15, 31, 63].into_iter().zip(0..) {
        let room = Room::new(&[(Kind::Honest, helpers)], 400);
        let Outcome { photos, audits, cross_checks, sound, expelled, .. } = room.run(seed);
        assert!(sound == photos && expelled.is_empty());
        assert_eq!(cross_checks == 0, helpers < 10, "{helpers}");
        assert!(audits * PHOTO_MS < room.steps * STEP_MS * 6 / 10, "{helpers}: {audits}");
        let permille = 1000 * (audits + cross_checks) / photos;
        assert!((44..58).contains(&permille), "{helpers}: {permille}");
    }
}

#[test]
fn with_all_audits_the_owner_does_them_alone() {
    for audit_percent in [0, AUDIT_ALL] {
        let outcome = Room { audit_percent, ..Room::new(&[(Kind::Honest, 31)], 40) }.run(1);
        assert_eq!((outcome.cross_checks, outcome.sound), (0, outcome.photos));
        assert_eq!(outcome.audits == outcome.photos, audit_percent == AUDIT_ALL);
        assert_eq!(outcome.audits == 0, audit_percent == 0);
    }
}

#[test]
fn keys_that_lie_from_their_first_result_are_all_found_however_many_vouch() {
    for seed in 0..40 {
        let liars = 1 + seed as usize;
        let helpers = [(Kind::Colluder, liars), (Kind::Honest, seed as usize % 3 * 10)];
        let outcome = Room { forging: (0, usize::MAX), ..Room::new(&helpers, 5) }.run(seed);
        assert!(outcome.expelled.iter().copied().eq((0..liars).map(node)), "seed {seed}");
        assert_eq!(outcome.forged, 0, "seed {seed}");
    }
}

#[test]
fn keys_that_begin_honestly_and_then_forge_everything_are_all_found() {
    for seed in 0..20 {
        let helpers = [(Kind::Colluder, 30), (Kind::Honest, seed as usize % 2)];
        let outcome = Room { forging: (40, usize::MAX), ..Room::new(&helpers, 90) }.run(seed);
        assert!(outcome.cross_checks > 0 && outcome.forged == 0, "seed {seed}: {outcome:?}");
    }
}

#[test]
fn a_few_wrong_results_of_one_helper_escape_no_more_often_in_a_large_room() {
    let room =
        Room { forging: (30, 16), ..Room::new(&[(Kind::Colluder, 1), (Kind::Honest, 30)], 32) };
    let escapes = (0..200).filter(|seed| room.run(*seed).expelled.is_empty()).count() / 2;
    // An owner that audits 5 % by itself misses 16 photos in 44 % of all rounds. Three standard errors are 10 points.
    assert!(escapes <= 54, "{escapes}");
}

#[test]
fn a_checker_can_neither_frame_a_helper_nor_hold_its_results_up() {
    for seed in 0..5 {
        let framed = Room::new(&[(Kind::Framer, 2), (Kind::Honest, 29)], 60).run(seed);
        assert!(!framed.expelled.is_empty(), "seed {seed}");
        assert!(framed.expelled.iter().all(|liar| *liar < node(2)), "seed {seed}");

        let shirked = Room::new(&[(Kind::Shirker, 10), (Kind::Honest, 21)], 200).run(seed);
        assert_eq!((shirked.sound, shirked.most_held), (shirked.photos, MAX_HELD_RESULTS + 1));
    }
}
