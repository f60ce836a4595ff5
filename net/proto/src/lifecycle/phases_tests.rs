//! Seeded days of several runs, with gaps, restarts, pauses and the leases on features; and single decisions.

use std::collections::BTreeSet;

use super::phases::{Demand, Lifecycle, Phase, Sighting, Stage, Standing, View};
use super::requests::{Request, Requests};
use super::seats::Crowd;
use crate::sim::Rng;
use crate::{Hash, NodeId, PieceLeases, Time};

const TICK_MS: u64 = 500;
const DIGITS: Hash = Hash([255; 32]);

fn sighting(id: Hash, stage: Stage, age_ms: u64) -> Sighting {
    Sighting {
        crowd: Crowd::default(),
        id,
        stage,
        demand: Demand { workers: 1, ..Demand::default() },
        age_ms,
        newcomer_ms: age_ms,
    }
}

struct Helper {
    id: NodeId,
    lifecycle: Lifecycle,
    cut_off_until: Time,
    is_paused: bool,
    has_seen_real_run: bool,
}

struct Room {
    rng: Rng,
    now: Time,
    helpers: Vec<Helper>,
    /// Each with its beginning.
    runs: Vec<(Hash, Stage, Time)>,
    stopped: BTreeSet<Hash>,
    has_faults: bool,
}

impl Room {
    fn view(&self, helper: &Helper) -> View {
        let own = helper.lifecycle.run();
        let is_cut_off = self.now < helper.cut_off_until;
        let is_complete =
            self.runs.iter().any(|(id, stage, _)| Some(*id) == own && *stage == Stage::Complete);
        let standing = match own {
            Some(id) if self.stopped.contains(&id) && !is_cut_off => Standing::Stopped,
            _ if is_complete => Standing::Complete,
            _ => Standing::Unfinished,
        };
        let runs = self.runs.iter().filter(|(id, ..)| {
            !is_cut_off && helper.lifecycle.is_looking() && !self.stopped.contains(id)
        });
        let runs = runs.map(|&(id, stage, began)| sighting(id, stage, self.now.since(began)));
        View { runs: runs.collect(), standing, is_paused: helper.is_paused, ..View::default() }
    }

    fn tick(&mut self) {
        self.now.0 += TICK_MS;
        for number in 0..self.helpers.len() {
            if self.has_faults {
                self.disturb(number);
            }
            let view = self.view(&self.helpers[number]);
            let helper = &mut self.helpers[number];
            let before = helper.lifecycle.phase();
            helper.lifecycle.observe(&view, self.now);
            match helper.lifecycle.phase() {
                Phase::Ended => panic!("a helper has exited"),
                Phase::ComputingFeatures(_) => assert!(!helper.is_paused),
                Phase::Fetching(id) | Phase::FetchingModel(id) => {
                    assert!(id != DIGITS || !helper.has_seen_real_run);
                    helper.has_seen_real_run |= id != DIGITS;
                    if self.now >= helper.cut_off_until && self.rng.hit(300) {
                        helper.lifecycle.succeeded(self.now);
                    }
                }
                Phase::Expecting(_) | Phase::Missing | Phase::Paused(_) => {
                    helper.has_seen_real_run = true;
                }
                Phase::Searching
                | Phase::Waiting
                | Phase::Standby(_)
                | Phase::Training(_)
                | Phase::Serving(_) => {}
            }
            let was_needed = matches!(before, Phase::Training(id) if id != DIGITS)
                && view.standing == Standing::Unfinished;
            assert!(!was_needed || helper.lifecycle.phase() == before, "it has left its work");
        }
    }

    fn disturb(&mut self, number: usize) {
        let helper = &mut self.helpers[number];
        match self.rng.below(400) {
            0..3 => helper.cut_off_until = Time(self.now.0 + self.rng.below(60_000)),
            3..7 => helper.is_paused = !helper.is_paused,
            7 => helper.lifecycle.failed(self.now),
            8 => {
                helper.lifecycle = Lifecycle::for_all_day(self.now);
                helper.has_seen_real_run = false;
            }
            _ => {}
        }
    }

    /// Deals out pieces until each has been computed, exactly once. Returns how many the helpers did.
    fn share_photos(&mut self, id: Hash) -> usize {
        self.runs.push((id, Stage::SharingPhotos, self.now));
        let mut leases = PieceLeases::new(5, 1);
        let mut open: Vec<Hash> = (0..=255).map(|byte| Hash([byte; 32])).collect();
        let mut done = BTreeSet::new();
        let mut by_helpers = 0;
        while let Some(own) =
            open.pop().or_else(|| leases.reclaim_queued().or_else(|| leases.straggler()))
        {
            leases.cancel(own);
            assert!(done.insert(own));
            self.tick();
            for helper in &self.helpers {
                match helper.lifecycle.phase() == Phase::ComputingFeatures(id) {
                    true => leases.admit(helper.id),
                    false => leases.remove(helper.id),
                }
                let piece = leases.leases().find(|(node, _)| *node == helper.id);
                if let Some((node, piece)) = piece.filter(|_| self.rng.hit(300)) {
                    assert!(leases.complete(node, piece, 8).is_some() && done.insert(piece));
                    by_helpers += 1;
                }
            }
            while open.pop_if(|piece| leases.lease(*piece)).is_some() {}
        }
        assert_eq!(done.len(), 256);
        self.runs.pop();
        by_helpers
    }

    /// Faults for a while; then all helpers must come to train the run.
    fn train(&mut self, id: Hash) {
        for _ in 0..self.rng.below(200) {
            self.tick();
        }
        self.has_faults = false;
        for _ in 0..400 {
            self.tick();
        }
        for helper in &self.helpers {
            assert_eq!(helper.lifecycle.phase(), Phase::Training(id));
        }
        self.has_faults = true;
    }
}

#[test]
fn helpers_follow_every_run_of_a_day() {
    for seed in 0..40 {
        let helper = |byte| Helper {
            id: NodeId([byte; 32]),
            lifecycle: Lifecycle::for_all_day(Time(0)),
            cut_off_until: Time(0),
            is_paused: false,
            has_seen_real_run: false,
        };
        let mut room = Room {
            rng: Rng::new(seed, "a day"),
            now: Time(0),
            helpers: (0..6).map(helper).collect(),
            runs: vec![(DIGITS, Stage::Demonstration, Time(0))],
            stopped: BTreeSet::new(),
            has_faults: true,
        };
        let mut by_helpers = 0;
        for number in 1..=4 {
            for _ in 0..room.rng.below(100) {
                room.tick();
            }
            by_helpers += room.share_photos(Hash([100 + number; 32]));
            let id = Hash([number; 32]);
            room.runs.push((id, Stage::Unfinished, room.now));
            room.train(id);
            if room.rng.hit(500) {
                room.stopped.insert(id);
                if room.rng.hit(500) {
                    continue;
                }
                for _ in 0..100 {
                    room.tick();
                }
                room.stopped.remove(&id);
                room.train(id);
            }
            room.runs.last_mut().unwrap().1 = Stage::Complete;
        }
        assert!(by_helpers > 0, "seed {seed}");
    }
}

const FIRST: Hash = Hash([1; 32]);
const SECOND: Hash = Hash([2; 32]);

/// The phase after a minute of this view, which begins at `minute`.
fn after(lifecycle: &mut Lifecycle, minute: u64, runs: &[Sighting], standing: Standing) -> Phase {
    let view = View { runs: runs.to_vec(), standing, ..View::default() };
    for second in 0..60 {
        lifecycle.observe(&view, Time(1000 * (60 * minute + second)));
    }
    lifecycle.phase()
}

#[test]
fn a_node_for_one_run_takes_no_other() {
    let other = [sighting(SECOND, Stage::Unfinished, 0)];
    let mut node = Lifecycle::for_one_run(Time(0));
    node.choose(FIRST, Stage::Unfinished, Time(0));
    assert_eq!(after(&mut node, 0, &other, Standing::Unfinished), Phase::Fetching(FIRST));
    node.succeeded(Time(60_000));
    assert_eq!(after(&mut node, 1, &other, Standing::Complete), Phase::Serving(FIRST));
    assert_eq!(after(&mut node, 2, &other, Standing::Stopped), Phase::Ended);
}

#[test]
fn neither_digits_nor_an_old_run_stand_in_for_a_lost_one() {
    let old =
        [sighting(DIGITS, Stage::Demonstration, 0), sighting(SECOND, Stage::Complete, 1 << 30)];
    let mut node = Lifecycle::for_one_run(Time(0));
    node.choose(Hash([9; 32]), Stage::Reading, Time(0));
    assert_eq!(after(&mut node, 0, &old, Standing::Unfinished), Phase::Missing);
    let short = [old[0].clone(), old[1].clone(), sighting(FIRST, Stage::Complete, 900)];
    assert_eq!(after(&mut node, 1, &short, Standing::Unfinished), Phase::FetchingModel(FIRST));
}

#[test]
fn a_helper_gives_up_a_lost_transfer_only_for_other_work() {
    let mut helper = Lifecycle::for_all_day(Time(0));
    helper.choose(FIRST, Stage::Unfinished, Time(0));
    assert_eq!(after(&mut helper, 0, &[], Standing::Unfinished), Phase::Fetching(FIRST));
    let other = [sighting(SECOND, Stage::Unfinished, 0)];
    assert_eq!(after(&mut helper, 1, &other, Standing::Unfinished), Phase::Fetching(SECOND));
}

/// A job that one machine has started at `stamp`, and whose command still runs.
fn job(id: Hash, stage: Stage, stamp: u64) -> Sighting {
    let mut requests = Requests::default();
    requests.insert([0; 32], Request { stamp, ..Request::default() });
    let demand = Demand { requests: requests.into(), is_attended: true, ..Demand::default() };
    Sighting { demand, ..sighting(id, stage, 0) }
}

#[test]
fn a_shared_prediction_has_its_place_in_the_order() {
    for (stamp, expected) in [(1, Phase::ComputingFeatures(FIRST)), (9, Phase::Fetching(SECOND))] {
        let jobs = [job(FIRST, Stage::SharingPhotos, stamp), job(SECOND, Stage::Unfinished, 5)];
        let mut helper = Lifecycle::for_all_day(Time(0));
        assert_eq!(after(&mut helper, 0, &jobs, Standing::Unfinished), expected);
    }
}

#[test]
fn a_sweep_shares_no_helpers_with_a_later_job_of_its_machine() {
    for (stamp, stays) in [(1, true), (9, false)] {
        let sweep = job(FIRST, Stage::Unfinished, stamp).demand;
        let view = View {
            runs: vec![job(SECOND, Stage::Unfinished, 5)],
            demand: Demand { workers: 8, useful_workers: 64, is_divisible: true, ..sweep },
            seat: Some(super::phases::Seat::default()),
            ..View::default()
        };
        let mut helper = Lifecycle::for_all_day(Time(0));
        helper.choose(FIRST, Stage::Unfinished, Time(0));
        helper.succeeded(Time(0));
        (0..60).for_each(|second| helper.observe(&view, Time(1000 * second)));
        assert_eq!(helper.phase() == Phase::Training(FIRST), stays);
    }
}
