//! Seeded sweeps in a room whose machines die, return, fall out of reach and lie, beside another user's run.

use std::collections::{BTreeMap, BTreeSet};

use ffp2p_proto::phases::{Demand, Lifecycle, Phase, Seat, Sighting, Stage, Standing, View};
use ffp2p_proto::requests::MachineKey;
use ffp2p_proto::seats::Crowd;
use ffp2p_proto::sim::Rng;
use ffp2p_proto::sweep::{Claim, Course, DONE, Held, Options, RunFacts, Sweep, Work};
use ffp2p_proto::{AUDIT_ALL, Hash, NodeId, Time};

use crate::support::seeds::chosen;

const TICK_MS: u64 = 250;
const SWEEP: Hash = Hash([1; 32]);
const OTHER_RUN: Hash = Hash([2; 32]);
const KEPT_MODELS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Lie {
    FirstChapter,
    Scores,
    Model,
    /// Says that the run has diverged after a true first chapter.
    Divergence,
    /// Gives a false model, and no first chapter to check.
    NoFirstChapter,
}

fn digest(what: &str, run: u16, lie: Option<Lie>) -> Hash {
    Hash::of(format!("{what} {run} {lie:?}").as_bytes())
}

fn true_merit(run: u16) -> i64 {
    i64::from(run) * 37 % 101
}

struct Machine {
    key: MachineKey,
    lifecycle: Lifecycle,
    options: Options,
    sweep: Sweep,
    /// The claims that it has fetched.
    seen: BTreeSet<u64>,
    lie: Option<Lie>,
    /// The progress of its work, and the machines that it builds on.
    progress: (u16, Option<Vec<MachineKey>>),
    away_until: Time,
    most_held: usize,
}

struct Room {
    rng: Rng,
    now: Time,
    runs: Vec<RunFacts>,
    machines: Vec<Machine>,
    /// Thousandths of a run that one machine trains in a tick.
    speed: u16,
    has_other_run: bool,
    trained: u64,
    resumed: usize,
    last_team: usize,
}

impl Room {
    fn new(seed: u64, machines: usize, runs: u16, audit_percent: u64) -> Self {
        let runs =
            (0..runs).map(|run| RunFacts { cost: 1 << 20, useful_workers: 4, group: run / 2 });
        let mut room = Self {
            rng: Rng::new(seed, "a sweep"),
            now: Time(0),
            runs: runs.collect(),
            machines: Vec::new(),
            speed: 20,
            has_other_run: false,
            trained: 0,
            resumed: 0,
            last_team: 0,
        };
        for number in 0..machines {
            let key = Hash::of(&[number as u8]).0;
            let options = Options {
                me: NodeId(key),
                machine: key,
                audit_percent,
                audit_seed: room.rng.below(u64::MAX),
                replicas: 2,
                kept_models: KEPT_MODELS,
                collects: number == 0,
            };
            room.machines.push(Machine {
                key,
                lifecycle: Lifecycle::for_all_day(Time(0)),
                options,
                sweep: Sweep::new(room.runs.clone(), options),
                seen: BTreeSet::new(),
                lie: None,
                progress: (0, None),
                away_until: Time(0),
                most_held: 0,
            });
        }
        room
    }

    fn present(&self) -> Vec<usize> {
        (0..self.machines.len()).filter(|at| self.machines[*at].away_until <= self.now).collect()
    }

    /// The machine loses all but its disk, or that too.
    fn crash(&mut self, at: usize, for_ms: u64, keeps_disk: bool) {
        let machine = &mut self.machines[at];
        let new = Sweep::new(self.runs.clone(), machine.options);
        let old = std::mem::replace(&mut machine.sweep, new);
        for run in (0..self.runs.len() as u16).filter(|_| keeps_disk) {
            machine.sweep.set_held(run, old.held(run).cloned());
            for claim in old.claims().of(run) {
                machine.sweep.claims_mut().add(run, claim.clone());
            }
        }
        machine.seen.clear();
        machine.lifecycle = Lifecycle::for_all_day(self.now);
        machine.away_until = Time(self.now.0.saturating_add(for_ms));
    }

    fn exchange(&mut self) {
        let present = self.present();
        for from in 0..self.machines.len() {
            let Machine { key, sweep, .. } = &self.machines[from];
            let (key, status) = (*key, sweep.status());
            let mut claims = Vec::new();
            for run in 0..self.runs.len() as u16 {
                claims.extend(sweep.claims().of(run).iter().map(|claim| (run, claim.clone())));
            }
            for to in (0..self.machines.len()).filter(|to| *to != from) {
                let is_heard = self.rng.hit(700);
                let Machine { sweep, seen, .. } = &mut self.machines[to];
                if !present.contains(&from) || !present.contains(&to) {
                    sweep.remove_peer(NodeId(key));
                } else if is_heard {
                    for (run, claim) in &claims {
                        if seen.insert(claim.id) {
                            sweep.claims_mut().add(*run, claim.clone());
                        }
                    }
                    sweep.set_peer(NodeId(key), key, status.clone(), self.now);
                }
            }
        }
    }

    fn count_in(&self, id: Hash) -> u16 {
        let is_in = |at: &usize| self.machines[*at].lifecycle.run() == Some(id);
        self.present().iter().filter(|at| is_in(at)).count() as u16
    }

    fn view(&self, at: usize) -> View {
        let Machine { lifecycle, sweep, .. } = &self.machines[at];
        let demand = |id| Demand {
            is_attended: true,
            workers: self.count_in(id) + u16::from(id == OTHER_RUN),
            useful_workers: if id == SWEEP { 64 } else { 8 },
            is_divisible: id == SWEEP,
            ..Demand::default()
        };
        let sighting = |id| Sighting {
            id,
            stage: Stage::Unfinished,
            demand: demand(id),
            crowd: Crowd::default(),
            age_ms: 0,
            newcomer_ms: 0,
        };
        let other = (self.has_other_run && at > 0).then_some(OTHER_RUN);
        let is_in_sweep = lifecycle.run() == Some(SWEEP);
        let is_done = is_in_sweep && sweep.is_finished();
        View {
            runs: [SWEEP].into_iter().chain(other).map(sighting).collect(),
            standing: if is_done { Standing::Complete } else { Standing::Unfinished },
            demand: lifecycle.run().map(demand).unwrap_or_default(),
            seat: if is_in_sweep { sweep.seat() } else { Some(Seat::default()) },
            ..View::default()
        }
    }

    fn held_by(&self, peer: NodeId, run: u16) -> Option<Held> {
        self.machines.iter().find(|it| it.key == peer.0)?.sweep.held(run).cloned()
    }

    fn copy(&mut self, at: usize) {
        let Some(transfer) = self.machines[at].sweep.next_transfer(self.now) else { return };
        let held = self.held_by(transfer.from, transfer.run);
        let sweep = &mut self.machines[at].sweep;
        let is_claimed = |held: &Held| {
            sweep.claims().of(transfer.run).iter().any(|claim| claim.model == held.digest)
        };
        let held = held.filter(|held| held.permille < DONE || is_claimed(held));
        sweep.end_transfer(transfer, held.is_none(), self.now);
        let Some(held) = held else { return };
        if held.permille == DONE {
            sweep.claims_mut().found_scores(transfer.run, held.digest, Hash::of(&held.digest.0));
        }
        sweep.set_held(transfer.run, Some(held));
    }

    fn begin(&mut self, at: usize, work: Work) {
        let sweep = &self.machines[at].sweep;
        let theirs = sweep.holder(work.run(), self.now);
        let theirs = theirs.and_then(|(_, peer)| self.held_by(peer, work.run()));
        let furthest = theirs.into_iter().chain(sweep.held(work.run()).cloned());
        let start = furthest.filter(|held| held.permille < DONE).max_by_key(|held| held.permille);
        let start = start.filter(|_| work.trains(work.run()));
        self.resumed += usize::from(start.is_some() && work == Work::Train(work.run()));
        self.machines[at].progress = start.map_or((0, None), |it| (it.permille, Some(it.sources)));
    }

    fn train(&mut self, at: usize) {
        if let Some(work) = self.machines[at].sweep.take_work(self.now) {
            self.begin(at, work);
        }
        let Some(work) = self.machines[at].sweep.status().work else { return };
        let run = work.run();
        let is_teammate = |it: &&Machine| it.sweep.status().work == Some(Work::Team(run));
        let team = self.machines.iter().filter(is_teammate).count();
        if team > 0 && self.machines[at].progress.0 < DONE * 9 / 10 {
            self.last_team = team;
        }

        let Machine { key, sweep, lie, progress: (permille, sources), .. } = &mut self.machines[at];
        let first = digest("first", run, lie.filter(|lie| *lie == Lie::FirstChapter));
        if work == Work::Probe(run) {
            sweep.claims_mut().found_first(run, first);
            return sweep.end_work(false, self.now);
        }
        let course = sweep.advance(*permille, self.now);
        if course == Course::Yield {
            return sweep.end_work(false, self.now);
        } else if course == Course::Share {
            sweep.open_team();
        }

        self.trained += u64::from(self.speed);
        *permille = (*permille + self.speed * team.max(1) as u16).min(DONE);
        let model = digest("model", run, lie.filter(|lie| *lie != Lie::Scores));
        let all_sources = sources.iter().flatten().chain([&*key]).copied().collect();
        if *permille == DONE || work == Work::Train(run) {
            sweep.set_held(
                run,
                Some(Held { permille: *permille, digest: model, sources: all_sources }),
            );
        }
        if *permille == DONE {
            let is_boast = *lie == Some(Lie::Scores);
            let scores = if is_boast { digest("scores", run, *lie) } else { Hash::of(&model.0) };
            let merit = Some(true_merit(run) + if lie.is_some() { 1000 } else { 0 });
            let merit = merit.filter(|_| *lie != Some(Lie::Divergence));
            let first = (*lie != Some(Lie::NoFirstChapter)).then_some(first);
            let id = self.rng.below(u64::MAX);
            let sources = sources.clone();
            sweep.advance(DONE, self.now);
            sweep
                .claims_mut()
                .add(run, Claim { id, by: *key, first, model, scores, merit, sources });
            sweep.end_work(false, self.now);
        }
    }

    fn tick(&mut self) {
        self.now.0 += TICK_MS;
        self.exchange();
        for at in self.present() {
            let view = self.view(at);
            let Machine { lifecycle, sweep, .. } = &mut self.machines[at];
            lifecycle.observe(&view, self.now);
            lifecycle.succeeded(self.now);
            let phase = lifecycle.phase();
            sweep.set_ready([Phase::Training(SWEEP), Phase::Serving(SWEEP)].contains(&phase));

            self.train(at);
            self.copy(at);
            let Machine { sweep, most_held, .. } = &mut self.machines[at];
            for run in sweep.surplus() {
                sweep.set_held(run, None);
            }
            *most_held = sweep.status().held.len().max(*most_held);
        }
    }

    /// Returns the time until the machine has the full table.
    fn complete(&mut self, at: usize, seed: u64) -> u64 {
        let began = self.now;
        while !self.machines[at].sweep.is_complete() {
            self.tick();
            assert!(self.now.since(began) < 3_600_000, "seed {seed}: the sweep does not end");
        }
        self.now.since(began)
    }

    fn assert_true_results(&self, at: usize, seed: u64) {
        let sweep = &self.machines[at].sweep;
        for run in 0..self.runs.len() as u16 {
            let result = sweep.claims().result(run).expect("a result");
            let expected = (digest("model", run, None), Some(true_merit(run)));
            assert_eq!((result.model, result.merit), expected, "seed {seed}, run {run}");
        }
    }
}

#[test]
fn every_run_of_a_standing_sweep_is_finished() {
    for seed in chosen("every_run_of_a_standing_sweep_is_finished", 100) {
        let mut room = Room::new(seed, 6, 20, 5);
        room.speed = 8;
        for _ in 0..400 {
            let at = room.rng.below(6) as usize;
            let away_ms = room.rng.below(40_000);
            match room.rng.below(120) {
                0 => room.crash(at, away_ms, true),
                1 => room.crash(at, away_ms, false),
                2 => room.machines[at].away_until = Time(room.now.0 + away_ms),
                _ => {}
            }
            room.tick();
        }
        room.crash(0, u64::MAX, false);
        room.complete(1, seed);
        room.assert_true_results(1, seed);

        for _ in 0..400 {
            room.tick();
        }
        let best = room.machines[1].sweep.claims().ranking()[0];
        assert!(room.machines[1..].iter().any(|it| it.sweep.holds_model(best)), "seed {seed}");
    }
}

#[test]
fn a_dead_machines_run_resumes_from_its_replica() {
    let mut room = Room::new(0, 4, 8, 0);
    room.speed = 2;
    for _ in 0..250 {
        room.tick();
    }
    room.crash(2, u64::MAX, false);
    room.complete(0, 0);
    assert!(room.resumed > 0);
    assert!(room.trained < 8 * 1000 + 200, "{}", room.trained);
}

#[test]
fn a_room_trains_each_run_about_once_and_holds_few_models() {
    for seed in chosen("a_room_trains_each_run_about_once", 10) {
        let mut room = Room::new(seed, 16, 64, 0);
        let ms = room.complete(0, seed);
        assert!(ms < 4 * 12_500 * 13 / 10 + 5000, "seed {seed}: {ms} ms");
        assert!(room.trained < 64 * 1100, "seed {seed}: {}", room.trained);
        assert!(room.machines.iter().all(|it| it.most_held <= KEPT_MODELS + 5), "seed {seed}");
    }
}

#[test]
fn a_liar_is_banned_and_its_runs_are_trained_again() {
    for seed in chosen("a_liar_in_a_sweep_is_banned", 40) {
        for (lie, audit_percent) in [
            (Lie::FirstChapter, 5),
            (Lie::Scores, 5),
            (Lie::Divergence, 5),
            (Lie::NoFirstChapter, 5),
            (Lie::Model, AUDIT_ALL),
        ] {
            let mut room = Room::new(seed, 4, 12, audit_percent);
            room.machines[2].lie = Some(lie);
            room.machines[2].options.audit_percent = 0;
            room.crash(2, 0, false);
            room.complete(0, seed);
            room.assert_true_results(0, seed);
            let banned = room.machines[0].sweep.claims().banned();
            assert!(banned.iter().eq([&room.machines[2].key]), "seed {seed}, {lie:?}");
        }
    }
}

#[test]
fn idle_machines_join_a_long_last_run() {
    let mut room = Room::new(0, 6, 7, 0);
    room.speed = 2;
    let ms = room.complete(0, 0);
    assert_eq!(room.last_team, 4);
    assert!(ms < 125_000 * 14 / 10, "{ms} ms");
}

#[test]
fn another_users_run_gets_its_share_of_the_room() {
    for seed in chosen("another_users_run_gets_its_share", 10) {
        let mut room = Room::new(seed, 9, 200, 5);
        let mut shares = BTreeMap::new();
        for tick in 0..480 {
            room.has_other_run = tick >= 40;
            room.tick();
            shares.insert(tick, [SWEEP, OTHER_RUN].map(|id| room.count_in(id)));
        }
        assert_eq!(shares[&39], [9, 0], "seed {seed}");
        assert_eq!((shares[&300], shares[&479]), ([5, 4], [5, 4]), "seed {seed}");
    }
}
