//! Seeded days in an office: two users edit, abandon and stop runs, while helpers restart and clocks jump.
//!
//! Each machine decides from the requests that have reached it. The checks use what the users really did.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::phases::{Demand, Lifecycle, Phase, Seat, Sighting, Stage, Standing, View};
use super::requests::{MachineKey, Request, Requests, Status, next_stamp};
use super::seats::Crowd;
use super::selection::{Facts, Liveness, Selection, select};
use crate::sim::Rng;
use crate::{Hash, Time};

const TICK_MS: u64 = 500;
const USERS: usize = 2;
const MACHINES: usize = 8;
const USEFUL_WORKERS: u16 = 3;

fn key(machine: usize) -> MachineKey {
    [machine as u8; 32]
}

struct Run {
    user: usize,
    began: Time,
    work_left: u64,
    is_stopped: bool,
}

struct Machine {
    lifecycle: Lifecycle,
    /// The runs of a user's nodes.
    attends: BTreeSet<usize>,
    known: BTreeMap<usize, Arc<Requests>>,
    /// The runs on its disk. Only their requests survive a restart.
    stored: BTreeSet<usize>,
    clock_offset: u64,
    last_stamp: u64,
    cut_off_until: Time,
}

impl Machine {
    fn requests(&self, run: usize) -> Arc<Requests> {
        self.known.get(&run).cloned().unwrap_or_default()
    }

    fn learn(&mut self, run: usize, machine: MachineKey, request: Request) {
        Arc::make_mut(self.known.entry(run).or_default()).insert(machine, request);
    }

    fn is_in(&self, run: usize) -> bool {
        let (Phase::Training(id) | Phase::Serving(id)) = self.lifecycle.phase() else {
            return self.attends.contains(&run);
        };
        usize::from(id.0[0]) == run
    }
}

struct Office {
    rng: Rng,
    now: Time,
    machines: Vec<Machine>,
    runs: Vec<Run>,
}

impl Office {
    fn new(seed: u64) -> Self {
        let machine = |_| Machine {
            lifecycle: Lifecycle::for_all_day(Time(0)),
            attends: BTreeSet::new(),
            known: BTreeMap::new(),
            stored: BTreeSet::new(),
            clock_offset: 0,
            last_stamp: 0,
            cut_off_until: Time(0),
        };
        Self {
            rng: Rng::new(seed, "an office"),
            now: Time(0),
            machines: (0..MACHINES).map(machine).collect(),
            runs: Vec::new(),
        }
    }

    /// The user ends any earlier node, and types the command again.
    fn ask(&mut self, user: usize, work_left: u64) {
        self.machines[user].attends.clear();
        self.add(user, work_left);
    }

    /// The user types a command in a further terminal.
    fn add(&mut self, user: usize, work_left: u64) {
        let run = self.runs.len();
        self.runs.push(Run { user, began: self.now, work_left, is_stopped: false });
        let machine = &mut self.machines[user];
        let stamp = next_stamp(machine.last_stamp, self.now.0 + machine.clock_offset);
        machine.last_stamp = stamp;
        machine.learn(run, key(user), Request { stamp, ..Request::default() });
        machine.stored.insert(run);
        machine.attends.insert(run);
    }

    fn latest_of(&self, user: usize) -> Option<usize> {
        self.runs.iter().rposition(|run| run.user == user)
    }

    fn stop(&mut self, user: usize) {
        let Some(run) = self.latest_of(user) else { return };
        let machine = &mut self.machines[user];
        let request = machine.requests(run).get(&key(user)).cloned().unwrap();
        machine.learn(run, key(user), Request { status: Status::Withdrawn, ..request });
        machine.attends.remove(&run);
        self.runs[run].is_stopped = true;
    }

    fn disturb(&mut self) {
        let user = self.rng.below(USERS as u64) as usize;
        let helper = USERS + self.rng.below((MACHINES - USERS) as u64) as usize;
        let work = 1 + self.rng.below(600);
        match self.rng.below(300) {
            0..3 => self.ask(user, work),
            3 => self.add(user, work),
            4..6 => self.machines[user].attends.clear(),
            6 => self.stop(user),
            7..9 => self.machines[user].clock_offset = self.rng.below(7_200_000),
            9..12 => {
                self.machines[helper].cut_off_until = Time(self.now.0 + self.rng.below(40_000))
            }
            12..16 => self.restart(helper),
            16 => {
                for helper in USERS..MACHINES {
                    self.restart(helper);
                }
            }
            _ => {}
        }
    }

    fn restart(&mut self, helper: usize) {
        let Machine { lifecycle, known, stored, .. } = &mut self.machines[helper];
        *lifecycle = Lifecycle::for_all_day(self.now);
        known.retain(|run, _| stored.contains(run));
    }

    /// Whether `holder` tells `peer` anything of the run.
    fn serves(&self, holder: usize, peer: usize, run: usize) -> bool {
        [holder, peer].iter().all(|at| self.now >= self.machines[*at].cut_off_until)
            && self.machines[holder].stored.contains(&run)
    }

    fn exchange(&mut self, holder: usize, peer: usize) {
        for run in self.machines[holder].stored.clone() {
            let is_served = self.serves(holder, peer, run);
            for (machine, request) in
                self.machines[holder].requests(run).iter().filter(|_| is_served)
            {
                self.machines[peer].learn(run, *machine, request.clone());
            }
        }
    }

    fn members(&self, run: usize, seen_by: usize) -> Vec<usize> {
        let is_seen = |at: &usize| *at == seen_by || self.serves(*at, seen_by, run);
        (0..MACHINES).filter(|at| self.machines[*at].is_in(run)).filter(is_seen).collect()
    }

    fn demand(&self, run: usize, seen_by: usize) -> Demand {
        let members = self.members(run, seen_by);
        Demand {
            requests: self.machines[seen_by].requests(run),
            is_attended: members.contains(&self.runs[run].user),
            workers: members.len() as u16,
            useful_workers: USEFUL_WORKERS,
            is_divisible: false,
        }
    }

    fn view(&self, helper: usize) -> View {
        let machine = &self.machines[helper];
        let sighting = |(at, run): (usize, &Run)| Sighting {
            id: Hash([at as u8; 32]),
            stage: match run.work_left {
                0 => Stage::Complete,
                _ if machine.stored.contains(&at) && self.members(at, helper).is_empty() => {
                    Stage::Postponed
                }
                _ => Stage::Unfinished,
            },
            demand: self.demand(at, helper),
            crowd: Crowd::default(),
            age_ms: self.now.since(run.began),
            newcomer_ms: 0,
        };
        let runs = self.runs.iter().enumerate().map(sighting);
        let runs = runs.filter(|run| run.demand.workers > 0 || run.stage == Stage::Postponed);
        let runs = runs.filter(|run| !run.demand.requests.is_stopped());
        let view = View { runs: runs.collect(), ..View::default() };
        let Some(own) = machine.lifecycle.run().map(|id| id.0[0].into()) else { return view };
        let standing = match (machine.requests(own).is_stopped(), self.runs[own].work_left) {
            (true, _) => Standing::Stopped,
            (false, 0) => Standing::Complete,
            (false, _) => Standing::Unfinished,
        };
        let turn = self.members(own, helper).iter().position(|at| *at == helper);
        let seat = turn.map(|turn| Seat { turn: turn as u16, ..Seat::default() });
        View { standing, seat, demand: self.demand(own, helper), ..view }
    }

    fn tick(&mut self) {
        self.now.0 += TICK_MS;
        for holder in 0..MACHINES {
            for peer in 0..MACHINES {
                self.exchange(holder, peer);
            }
        }
        // All decide at once, so none sees what another does in this tick.
        let views: Vec<View> = (USERS..MACHINES).map(|helper| self.view(helper)).collect();
        for (machine, view) in self.machines[USERS..].iter_mut().zip(views) {
            machine.lifecycle.observe(&view, self.now);
            let phase = machine.lifecycle.phase();
            let (Phase::Fetching(id) | Phase::FetchingModel(id)) = phase else { continue };
            let Some(run) = view.runs.iter().find(|run| run.id == id) else { continue };
            assert!(
                run.stage != Stage::Complete || phase == Phase::FetchingModel(id),
                "it fetches data for nothing"
            );
            if self.rng.hit(400) {
                machine.stored.insert(id.0[0].into());
                machine.lifecycle.succeeded(self.now);
            }
        }
        for (at, run) in self.runs.iter_mut().enumerate() {
            let workers = self.machines.iter().filter(|machine| machine.is_in(at)).count();
            run.work_left = run.work_left.saturating_sub(workers as u64);
        }
    }

    /// The runs that an `export` on this machine finds, and the one that it takes.
    fn export(&self, machine: usize) -> (Vec<usize>, Option<usize>) {
        let is_found = |run: &usize| {
            self.machines[machine].known.contains_key(run)
                && (0..MACHINES).any(|holder| self.serves(holder, machine, *run))
        };
        let found: Vec<usize> = (0..self.runs.len()).filter(is_found).collect();
        let facts = |&run: &usize| {
            let Demand { requests, is_attended, workers, .. } = self.demand(run, machine);
            let by_timer = self.now.since(self.runs[run].began);
            let by_clock = self.now.0.saturating_sub(requests.iter().next().unwrap().1.stamp);
            Facts {
                asked: requests.get(&key(machine)).map(|request| request.stamp),
                joined: None,
                requests,
                liveness: match (workers, self.runs[run].work_left) {
                    (0, _) => Liveness::Stored,
                    (_, 0) => Liveness::Complete,
                    _ => Liveness::Working,
                },
                is_attended,
                is_demonstration: false,
                age_ms: by_timer.min(by_clock)..=by_timer.max(by_clock),
            }
        };
        let all: Vec<Facts> = found.iter().map(facts).collect();
        let Selection::One(at) = select(&Vec::from_iter(&all)) else { return (found, None) };
        let taken = found[at];
        (found, Some(taken))
    }

    /// Lets two minutes pass without a fault, and returns the number of machines in each run.
    fn settle(&mut self) -> Vec<usize> {
        for _ in 0..240 {
            self.tick();
        }
        let count = |run| self.machines.iter().filter(|machine| machine.is_in(run)).count();
        (0..self.runs.len()).map(count).collect()
    }
}

#[test]
fn an_export_gives_the_run_that_is_meant() {
    let mut exports_by_others = 0;
    for seed in 0..40 {
        let mut office = Office::new(seed);
        for _ in 0..800 {
            office.disturb();
            office.tick();
            let machine = office.rng.below(MACHINES as u64) as usize;
            let (found, taken) = office.export(machine);
            if let Some(latest) = office.latest_of(machine) {
                assert_eq!(taken, Some(latest), "seed {seed}");
            } else if let Some(taken) = taken {
                let of_user =
                    found.iter().filter(|run| office.runs[**run].user == office.runs[taken].user);
                let is_attended = office.machines[office.runs[taken].user].attends.contains(&taken);
                assert!(
                    is_attended || of_user.max() == Some(&taken),
                    "seed {seed}: an abandoned run"
                );
                exports_by_others += 1;
            }
        }
        for (members, run) in office.settle().into_iter().zip(&office.runs) {
            assert!(!run.is_stopped || members == 0, "seed {seed}: a stopped run is served");
        }
    }
    assert!(exports_by_others > 1000, "{exports_by_others}");
}

#[test]
fn a_standing_request_whose_data_survive_is_finished() {
    let mut resumed = 0;
    for seed in 0..40 {
        let mut office = Office::new(seed);
        for _ in 0..400 {
            office.disturb();
            office.tick();
        }
        for machine in &mut office.machines {
            machine.attends.clear();
        }
        for helper in USERS..MACHINES {
            office.restart(helper);
        }
        let is_owed = |office: &Office, at: usize| {
            let survives =
                office.machines[USERS..].iter().any(|helper| helper.stored.contains(&at));
            survives && !office.runs[at].is_stopped && office.runs[at].work_left > 0
        };
        let owed =
            |office: &Office| (0..office.runs.len()).filter(|at| is_owed(office, *at)).count();
        resumed += owed(&office);
        // One machine finishes a run within three such rounds.
        for _ in 0..3 * owed(&office) {
            office.settle();
        }
        assert_eq!(owed(&office), 0, "seed {seed}");
    }
    assert!(resumed > 20, "{resumed}");
}

#[test]
fn helpers_follow_an_edit_and_the_spare_ones_go_to_a_second_user() {
    for seed in 0..20 {
        let mut office = Office::new(seed);
        office.machines[0].clock_offset = 7_200_000;
        office.ask(0, u64::MAX);
        assert_eq!(office.settle(), [7]);
        office.machines[0].clock_offset = 0;
        office.ask(0, u64::MAX);
        assert_eq!(office.settle(), [0, 7]);
        office.ask(1, u64::MAX);
        let shares = office.settle();
        assert!(shares[1..].iter().all(|share| *share >= USEFUL_WORKERS.into()), "{shares:?}");
        let places = |office: &Office| {
            Vec::from_iter(office.machines.iter().map(|machine| machine.lifecycle.run()))
        };
        let before = places(&office);
        office.settle();
        assert_eq!(places(&office), before, "seed {seed}");
    }
}

#[test]
fn one_users_jobs_get_the_helpers_in_the_order_of_their_start() {
    for seed in 0..20 {
        let mut office = Office::new(seed);
        for _ in 0..3 {
            office.add(0, u64::MAX);
            for _ in 0..office.rng.below(100) {
                office.tick();
            }
        }
        // Only the helpers that a job cannot use go on to the next.
        let full = usize::from(USEFUL_WORKERS);
        let shares = office.settle();
        assert!(shares[0] >= full && shares[1] >= full, "seed {seed}: {shares:?}");

        // With two helpers, one job at a time has them.
        for helper in USERS + 2..MACHINES {
            office.machines[helper].cut_off_until = Time(u64::MAX);
            office.restart(helper);
            office.machines[helper].stored.clear();
        }
        assert_eq!(office.settle(), [3, 1, 1], "seed {seed}");
        office.machines[0].attends.remove(&0);
        assert_eq!(office.settle(), [0, 3, 1], "seed {seed}: its command has ended");
        office.runs[1].work_left = 0;
        assert_eq!(office.settle(), [0, 1, 3], "seed {seed}");
        office.runs[2].work_left = 0;
        assert_eq!(office.settle(), [2, 1, 1], "seed {seed}");
    }
}
