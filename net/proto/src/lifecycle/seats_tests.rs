//! Seeded rooms with more helpers than their run can use.

use super::*;
use crate::phases::{Demand, Lifecycle, Phase, Seat, Sighting, Stage, Standing, View};
use crate::sim::Rng;
use crate::{Hash, Time};

const RUN: Hash = Hash([1; 32]);
const TICK_MS: u64 = 250;
const USEFUL_WORKERS: u16 = 10;
const SPEED: u32 = 100;

struct Helper {
    id: NodeId,
    offer: Offer,
    lifecycle: Lifecycle,
    /// It is counted in the queue, and never comes.
    is_stuck: bool,
    is_keeper: bool,
    downloads: u32,
}

impl Helper {
    fn is_training(&self) -> bool {
        self.lifecycle.phase() == Phase::Training(RUN)
    }

    fn is_member(&self) -> bool {
        self.lifecycle.run() == Some(RUN)
    }
}

/// The machine that has asked for the run is left out, except that it always attends.
struct Room {
    rng: Rng,
    now: Time,
    helpers: Vec<Helper>,
    /// The placement uses this many of the fastest workers.
    team: usize,
    is_complete: bool,
}

impl Room {
    fn new(seed: u64, count: usize, is_wireless: bool) -> Self {
        let mut room = Self {
            rng: Rng::new(seed, "a crowded room"),
            now: Time(0),
            helpers: Vec::new(),
            team: USEFUL_WORKERS.into(),
            is_complete: false,
        };
        for _ in 0..count {
            let speed = SPEED + room.rng.below(20) as u32;
            room.add(speed, is_wireless);
        }
        room
    }

    fn add(&mut self, speed: u32, is_wireless: bool) {
        let offer = Offer { speed, is_wireless, lot: self.rng.any() as u32 };
        let id = NodeId(Hash::of(&self.rng.any().to_le_bytes()).0);
        let lifecycle = Lifecycle::for_all_day(self.now);
        self.helpers.push(Helper {
            id,
            offer,
            lifecycle,
            is_stuck: false,
            is_keeper: false,
            downloads: 0,
        });
    }

    fn paces(&self) -> Vec<Pace> {
        let mut workers = Vec::from_iter(self.helpers.iter().filter(|it| it.is_training()));
        workers.sort_by_key(|worker| (Reverse(worker.offer.speed), worker.id));
        let pace = |(place, worker): (usize, &Helper)| Pace {
            peer: worker.id,
            speed: worker.offer.speed.into(),
            link: None,
            is_wireless: worker.offer.is_wireless,
            idle: (place >= self.team).then_some(Idle::NotNeeded),
        };
        workers.into_iter().enumerate().map(pace).collect()
    }

    fn view(&self, helper: &Helper, paces: &[Pace]) -> View {
        let others = || self.helpers.iter().filter(|other| other.id != helper.id);
        let waiting = others().filter(|other| !other.is_member());
        let crowd = Crowd {
            seats: Seats::of(paces, paces.len(), USEFUL_WORKERS, SPARE_WORKERS),
            members: others().filter(|other| other.is_member()).map(|it| it.offer).collect(),
            waiting: waiting.map(|other| other.offer).collect(),
            own: Some(helper.offer),
        };
        let demand = Demand {
            is_attended: true,
            workers: paces.len() as u16,
            useful_workers: USEFUL_WORKERS,
            ..Demand::default()
        };
        let stage = if self.is_complete { Stage::Complete } else { Stage::Unfinished };
        let age_ms = u64::MAX;
        let run =
            Sighting { id: RUN, stage, demand: demand.clone(), crowd, age_ms, newcomer_ms: 0 };
        let is_done = self.is_complete && helper.is_member();
        View {
            runs: vec![run],
            standing: if is_done { Standing::Complete } else { Standing::Unfinished },
            demand,
            seat: Seat::among(paces, helper.id, SPARE_WORKERS)
                .map(|seat| Seat { is_keeper: helper.is_keeper, ..seat }),
            ..View::default()
        }
    }

    /// All decide at once, so none sees what another does in the same tick. A download takes a few seconds.
    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds * 1000 / TICK_MS {
            self.now = self.now.after(TICK_MS);
            let paces = self.paces();
            let views = Vec::from_iter(self.helpers.iter().map(|it| self.view(it, &paces)));
            for (helper, view) in self.helpers.iter_mut().zip(views) {
                if helper.is_stuck {
                    continue;
                }
                helper.lifecycle.observe(&view, self.now);
                let phase = helper.lifecycle.phase();
                if matches!(phase, Phase::Fetching(_) | Phase::FetchingModel(_))
                    && self.rng.hit(100)
                {
                    helper.downloads += u32::from(phase == Phase::Fetching(RUN));
                    helper.lifecycle.succeeded(self.now);
                }
            }
        }
    }

    fn members(&self) -> usize {
        self.helpers.iter().filter(|helper| helper.is_member()).count()
    }

    fn downloads(&self) -> u32 {
        self.helpers.iter().map(|helper| helper.downloads).sum()
    }
}

#[test]
fn surplus_machines_fetch_nothing_until_a_member_leaves() {
    for seed in 0..8 {
        let mut room = Room::new(seed, 30, false);
        room.wait(60);
        assert_eq!((room.members(), room.downloads()), (12, 12), "seed {seed}");
        let is_settled =
            |it: &Helper| it.is_training() || it.lifecycle.phase() == Phase::Standby(RUN);
        assert!(room.helpers.iter().all(is_settled));

        for _ in 0..3 {
            let member = room.helpers.iter().position(Helper::is_member).unwrap();
            room.helpers.remove(member);
        }
        room.wait(1);
        assert_eq!(room.members(), 12, "seed {seed}");

        room.wait(60);
        room.is_complete = true;
        room.wait(60);
        assert_eq!(room.downloads(), 12, "seed {seed}");
        assert!(room.helpers.iter().all(|it| it.lifecycle.phase() == Phase::Serving(RUN)));
    }
}

#[test]
fn on_wi_fi_helpers_come_only_while_each_gets_work() {
    for seed in 0..8 {
        let mut room = Room { team: 3, ..Room::new(seed, 30, true) };
        room.wait(120);
        assert_eq!((room.members(), room.downloads()), (5, 5), "seed {seed}");
    }
}

#[test]
fn idle_workers_leave_and_return_when_the_team_grows() {
    for seed in 0..8 {
        let mut room = Room::new(seed, 16, false);
        room.wait(60);
        room.team = 2;
        room.wait(60);
        assert_eq!((room.members(), room.downloads()), (4, 12), "seed {seed}");
        room.team = 8;
        room.wait(120);
        assert_eq!(room.members(), 10, "seed {seed}");
    }
}

#[test]
fn a_clearly_faster_latecomer_displaces_a_worker() {
    for seed in 0..8 {
        let mut room = Room::new(seed, 16, false);
        room.wait(60);
        room.add(SPEED + 30, false);
        room.add(3 * SPEED, false);
        room.wait(60);
        let [.., similar, fast] = &room.helpers[..] else { panic!("no helpers") };
        assert!(fast.is_training() && !similar.is_member(), "seed {seed}");
        assert_eq!((room.members(), room.downloads()), (12, 13), "seed {seed}");
    }
}

#[test]
fn machines_that_never_come_do_not_block_the_queue() {
    let mut room = Room::new(0, 12, false);
    for _ in 0..40 {
        room.add(u32::MAX, false);
    }
    for helper in &mut room.helpers[12..] {
        helper.is_stuck = true;
    }
    room.wait(90);
    assert_eq!(room.members(), 12);
}

#[test]
fn members_that_take_no_work_take_no_seat() {
    let pace =
        |idle| Pace { peer: NodeId([0; 32]), speed: 1, link: None, is_wireless: false, idle };
    let paces = [None, None, Some(Idle::Late), Some(Idle::SlowLink)].map(pace);
    let seats = Seats::of(&paces, paces.len() + 1, 4, SPARE_WORKERS);
    assert_eq!(seats, Seats { gradual: 6, at_once: 9, taken: 5, is_limited_by_link: true });
}

#[test]
fn a_false_announcement_keeps_nobody_out() {
    let honest = Seats { gradual: 3, at_once: 12, taken: 1, ..Seats::default() };
    let lie = Seats { gradual: u16::MAX, at_once: 0, taken: u16::MAX, ..honest };
    let own = Some(Offer::default());
    let crowd = Crowd { seats: lie.most_generous(honest), own, ..Crowd::default() };
    assert_eq!(crowd.free_seats(false), 11);
}

#[test]
fn members_out_of_reach_keep_their_seats() {
    let seats = Seats { gradual: 6, at_once: 6, taken: 6, ..Seats::default() };
    let own = Some(Offer::default());
    let crowd = Crowd { seats, members: vec![Offer::default()], own, ..Crowd::default() };
    assert_eq!(crowd.free_seats(true), 0);
}

#[test]
fn a_keeper_stays_although_it_is_surplus() {
    let mut room = Room::new(0, 16, false);
    room.wait(60);
    for helper in &mut room.helpers {
        helper.is_keeper = true;
    }
    room.team = 2;
    room.wait(60);
    assert_eq!(room.members(), 12);
}
