//! What a machine does while it is in a sweep: which run it trains, checks or joins, and which it keeps a copy of.
//!
//! To the [`Lifecycle`](super::phases::Lifecycle), a sweep is one run that any number of machines can help with.
//!
//! Rule: a lease is only a member's word that it is at work. Two members may take one run; one of them then yields.

mod claims;
mod copies;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use self::claims::Dispute;
pub use self::claims::{Claim, Claims, MAX_CLAIMS};
pub use self::copies::{Held, Transfer};
use super::requests::MachineKey;
use super::view::Seat;
use crate::{AUDIT_ALL, Hash, MAX_MEMBERS, NodeId, Time};

/// The most runs in a sweep.
pub const MAX_RUNS: usize = 256;

/// The progress of a complete run.
pub const DONE: u16 = 1000;

/// In each turn in which work stays untaken, twice as many idle members go for it.
const TURN_MS: u64 = 2000;

/// A run gets a second trainer once its first has had this long, plus twice what this machine would need.
const BACKUP_MS: u64 = 10_000;

/// A machine that does not know its own speed yet gives a trainer this long to make any progress.
const STALLED_MS: u64 = 120_000;

/// Joining a run takes seconds, so idle machines join only one that has this long to go.
const TEAM_MS: u64 = 15_000;

/// The pause before work or a copy that has failed is tried again.
const RETRY_MS: u64 = 10_000;

/// What the decisions need to know of a run.
#[derive(Clone, Copy, Debug)]
pub struct RunFacts {
    /// Its work, in any unit that all runs share.
    pub cost: u64,
    pub useful_workers: u16,
    /// Runs that differ only in their seed have the same group.
    pub group: u16,
}

#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub me: NodeId,
    pub machine: MachineKey,
    pub audit_percent: u64,
    pub audit_seed: u64,
    pub replicas: usize,
    /// Only so many models are kept, the best ones.
    pub kept_models: usize,
    /// Whether this machine wants all kept models.
    pub collects: bool,
}

/// Work on the run with this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    /// Trains it, from the furthest checkpoints that anybody holds.
    Train(u16),
    /// Trains it together with other members, as nodes.
    Team(u16),
    /// Trains it again from the start.
    Audit(u16),
    /// Trains its first chapter again.
    Probe(u16),
}

impl Work {
    pub fn run(self) -> u16 {
        let (Self::Train(run) | Self::Team(run) | Self::Audit(run) | Self::Probe(run)) = self;
        run
    }

    pub fn trains(self, run: u16) -> bool {
        self == Self::Train(run) || self == Self::Team(run)
    }
}

/// How the work in hand goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Course {
    GoOn,
    Yield,
    /// Go on as a [`Work::Team`], which idle members join.
    Share,
}

/// What a member says of itself. It names a machine by the [`short_key`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// Whether it has the data, and takes work.
    pub is_ready: bool,
    pub collects: bool,
    pub work: Option<Work>,
    /// The progress of that work, in thousandths.
    pub permille: u16,
    /// The progress of the checkpoints that it holds, by run.
    pub held: BTreeMap<u16, u16>,
    pub probed: Vec<u64>,
    pub banned: Vec<u64>,
}

pub fn short_key(key: &[u8; 32]) -> u64 {
    key[..8].iter().fold(0, |short, byte| short << 8 | u64::from(*byte))
}

#[derive(Debug)]
struct Peer {
    machine: MachineKey,
    status: Status,
    /// Its time on each run until it was last heard, so that taking one anew buys it no time.
    spent_ms: BTreeMap<u16, u64>,
    heard: Time,
    /// When its work last advanced.
    advanced: Time,
}

impl Peer {
    fn ms_on(&self, run: u16, now: Time) -> u64 {
        let is_on_it = self.status.work.is_some_and(|work| work.run() == run);
        let since_heard = if is_on_it { now.since(self.heard) } else { 0 };
        self.spent_ms.get(&run).unwrap_or(&0) + since_heard
    }
}

/// The work in hand.
#[derive(Clone, Copy, Debug)]
struct Lease {
    work: Work,
    permille: u16,
    /// The first progress that was reported, and its time.
    start: Option<(u16, Time)>,
    /// Whether the run had a result already, of which only the model was lost.
    is_repeat: bool,
    /// Whether the table waited for this work, as a check of another machine.
    is_check: bool,
}

/// One member's knowledge and decisions.
#[derive(Debug)]
pub struct Sweep {
    options: Options,
    runs: Vec<RunFacts>,
    claims: Claims,
    peers: BTreeMap<NodeId, Peer>,
    is_ready: bool,
    lease: Option<Lease>,
    held: BTreeMap<u16, Held>,
    /// The cost and the time of the latest training here.
    pace: Option<(u128, u64)>,
    /// Since when it has left work to other idle members.
    deferred_since: Option<Time>,
    /// The audits that are owed, in hundredths.
    audit_credit: u64,
    /// Until when a run is left alone: on this machine, or as a copy from a peer.
    resting: BTreeMap<(u16, NodeId), Time>,
    /// When each run was last copied.
    copied: BTreeMap<u16, Time>,
}

impl Sweep {
    /// `runs` has at most [`MAX_RUNS`].
    pub fn new(runs: Vec<RunFacts>, options: Options) -> Self {
        Self {
            claims: Claims::new(options.machine, runs.iter().map(|run| run.group).collect()),
            options,
            runs,
            peers: BTreeMap::new(),
            is_ready: false,
            lease: None,
            held: BTreeMap::new(),
            pace: None,
            deferred_since: None,
            audit_credit: options.audit_seed % 100,
            resting: BTreeMap::new(),
            copied: BTreeMap::new(),
        }
    }

    pub fn claims(&self) -> &Claims {
        &self.claims
    }

    pub fn claims_mut(&mut self) -> &mut Claims {
        &mut self.claims
    }

    pub fn set_ready(&mut self, is_ready: bool) {
        self.is_ready = is_ready && !self.claims.banned().contains(&self.options.machine);
    }

    /// Takes a peer's untrusted status. The claims that it knows must have been added before.
    pub fn set_peer(&mut self, id: NodeId, machine: MachineKey, mut status: Status, now: Time) {
        let count = self.runs.len() as u16;
        status.work.take_if(|work| work.run() >= count);
        status.held.retain(|run, permille| *run < count && *permille <= DONE);
        status.permille = status.permille.min(DONE);
        if status.banned.contains(&short_key(&machine)) {
            self.claims.ban(machine);
        }

        let old = self.peers.remove(&id);
        let stalled = old
            .as_ref()
            .filter(|old| old.status.work == status.work && old.status.permille >= status.permille);
        let advanced = stalled.map_or(now, |old| old.advanced);
        let last_run = old.as_ref().and_then(|old| {
            let run = old.status.work?.run();
            Some((run, old.ms_on(run, now)))
        });
        let mut spent_ms = old.map(|old| old.spent_ms).unwrap_or_default();
        spent_ms.extend(last_run);
        if self.peers.len() < MAX_MEMBERS {
            self.peers.insert(id, Peer { machine, status, spent_ms, heard: now, advanced });
        }
    }

    pub fn remove_peer(&mut self, id: NodeId) {
        self.peers.remove(&id);
        self.resting.retain(|(_, peer), _| *peer != id);
    }

    /// The peers that are not banned.
    fn peers(&self) -> impl Iterator<Item = (NodeId, &Peer)> {
        let all = self.peers.iter().map(|(id, peer)| (*id, peer));
        all.filter(|(_, peer)| !self.claims.banned().contains(&peer.machine))
    }

    pub fn statuses(&self) -> impl Iterator<Item = (NodeId, &Status)> {
        self.peers().map(|(id, peer)| (id, &peer.status))
    }

    pub fn status(&self) -> Status {
        Status {
            is_ready: self.is_ready,
            collects: self.options.collects,
            work: self.lease.map(|lease| lease.work),
            permille: self.lease.map_or(0, |lease| lease.permille),
            held: self.held.iter().map(|(run, held)| (*run, held.permille)).collect(),
            probed: self.claims.probed().iter().take(MAX_MEMBERS).map(short_key).collect(),
            banned: self.claims.banned().iter().take(MAX_MEMBERS).map(short_key).collect(),
        }
    }

    /// For a machine that only looks, and so cannot compute: bans whom most of the other members have banned.
    pub fn adopt_bans(&mut self) {
        let authors = self.numbers().flat_map(|run| self.claims.of(run)).map(|claim| claim.by);
        let has_verdict = |author: &MachineKey| {
            let others = self.peers.values().filter(|peer| peer.machine != *author);
            let accusers =
                others.clone().filter(|it| it.status.banned.contains(&short_key(author)));
            2 * accusers.count() > others.count()
        };
        for author in Vec::from_iter(authors.filter(has_verdict)) {
            self.claims.ban(author);
        }
    }

    fn numbers(&self) -> std::ops::Range<u16> {
        0..self.runs.len() as u16
    }

    /// The members that take work, this one included, in an order that all agree on.
    fn workers(&self) -> Vec<(NodeId, MachineKey, Option<Work>)> {
        let ready = self.peers().filter(|(_, peer)| peer.status.is_ready);
        let mut all = Vec::from_iter(ready.map(|(id, peer)| (id, peer.machine, peer.status.work)));
        if self.is_ready {
            all.push((self.options.me, self.options.machine, self.lease.map(|lease| lease.work)));
        }
        all.sort_by_key(|(id, ..)| *id);
        all
    }

    pub fn worker_count(&self) -> u16 {
        self.workers().len() as u16
    }

    /// This machine's seat, for the lifecycle. Idle members move to another job first.
    pub fn seat(&self) -> Option<Seat> {
        let mut workers = self.workers();
        workers.sort_by_key(|(id, _, work)| (work.is_some(), *id));
        let turn = workers.iter().position(|(id, ..)| *id == self.options.me)? as u16;
        Some(Seat { turn, is_idle: self.lease.is_none(), ..Seat::default() })
    }

    /// Whether every run has a result.
    pub fn is_finished(&self) -> bool {
        self.numbers().all(|run| self.claims.result(run).is_some())
    }

    /// Whether the results are all there and have been checked, as far as this machine waits for that.
    pub fn is_complete(&self) -> bool {
        let best = self.claims.ranking().first().copied().filter(|_| self.options.collects);
        self.is_finished()
            && self.checks().is_empty()
            && (self.options.audit_percent < AUDIT_ALL || self.unverified().is_empty())
            && best.is_none_or(|best| self.holds_model(best) && self.claims.is_scored(best))
    }

    /// Takes the next piece of work, if there is any for this machine.
    pub fn take_work(&mut self, now: Time) -> Option<Work> {
        if !self.is_ready || self.lease.is_some() {
            return None;
        }
        let work = self.choose(now)?;
        self.deferred_since = None;
        let is_repeat = !self.claims.of(work.run()).is_empty();
        let is_check = self.is_check(work);
        self.lease = Some(Lease { work, permille: 0, start: None, is_repeat, is_check });
        Some(work)
    }

    fn choose(&mut self, now: Time) -> Option<Work> {
        let me = self.options.me;
        let is_possible = |work: &Work| !self.is_resting(work.run(), me, now);
        let workers = self.workers();
        let waiting = self.waiting(now);
        let shuffled = self.in_own_order(waiting.clone());
        let checks = self.checks();

        // While there is much left to do, an audit delays nobody.
        let audit = self.audit().filter(|_| waiting.len() > workers.len());
        let witnessed = checks.iter().filter(|(author, _)| self.is_witness(author, &workers));
        let duties = self.unclaimed().map(Work::Train).chain(self.disputes(now));
        let duties = duties.chain(witnessed.map(|(_, work)| *work));

        // Each run has one member that takes it first, so that members seldom collide.
        let place = workers.iter().position(|(id, ..)| *id == me)?;
        let is_own =
            |run: &&u16| self.held.contains_key(run) || usize::from(**run) % workers.len() == place;
        let own = shuffled.iter().filter(is_own).map(|run| Work::Train(*run));
        if let Some(work) = duties.chain(audit).chain(own).find(is_possible) {
            return Some(work);
        }

        // Idle members that know of each other count their places in one list.
        let idle = workers.iter().filter(|(.., work)| work.is_none()).count();
        let others = if idle > 1 { &waiting } else { &shuffled };
        let others = others.iter().rev().map(|run| Work::Train(*run));
        let checks = checks.iter().map(|(_, work)| *work);
        let checks = checks.filter(|work| !self.is_under_way(*work, now));
        let backups = self.overdue(now).map(Work::Train);
        let seats = self.team_seats().filter(|_| self.may_team_up());
        let open = others.chain(checks).chain(backups).chain(seats);
        let open = Vec::from_iter(open.filter(is_possible));
        let audit = self.audit().filter(is_possible);
        if open.is_empty() {
            self.deferred_since = None;
            return audit;
        }

        let before = workers[..place].iter().filter(|(.., work)| work.is_none()).count();
        let turns = now.since(*self.deferred_since.get_or_insert(now)) / TURN_MS;
        open.get(before >> turns.min(8)).copied().or(audit)
    }

    /// Members that come free at once have not yet heard of each other, so each takes equal runs in an order of its own.
    fn in_own_order(&self, mut runs: Vec<u16>) -> Vec<u16> {
        runs.sort_by_cached_key(|run| {
            let lot = Hash::of(&[&self.options.me.0[..], &run.to_le_bytes()].concat());
            (Reverse(self.runs[usize::from(*run)].cost), lot)
        });
        runs
    }

    fn is_resting(&self, run: u16, peer: NodeId, now: Time) -> bool {
        self.resting.get(&(run, peer)).is_some_and(|until| now < *until)
    }

    fn trainers(&self, run: u16) -> impl Iterator<Item = (NodeId, &Peer)> {
        self.peers().filter(move |(_, peer)| peer.status.work.is_some_and(|work| work.trains(run)))
    }

    /// The runs without a claim, and the kept models that are lost, the longest run first.
    fn needed(&self, now: Time) -> Vec<u16> {
        let mut runs = Vec::from_iter(self.numbers().filter(|run| self.claims.of(*run).is_empty()));
        // Once all results are there, only the best model is worth a helper's time.
        let wanted = if runs.is_empty() && !self.options.collects { 1 } else { MAX_RUNS };
        let kept = self.kept().into_iter().take(wanted);
        runs.extend(kept.filter(|run| !self.holds_model(*run) && !self.is_offered(*run, now)));
        runs.sort_by_key(|run| (Reverse(self.runs[usize::from(*run)].cost), *run));
        runs
    }

    /// The needed runs that nobody trains.
    fn waiting(&self, now: Time) -> Vec<u16> {
        let own = self.lease.map(|lease| lease.work.run());
        let mut runs = self.needed(now);
        runs.retain(|run| Some(*run) != own && self.trainers(*run).next().is_none());
        runs
    }

    fn is_late(&self, run: u16, peer: &Peer, now: Time) -> bool {
        let Some((cost, ms)) = self.pace else { return now.since(peer.advanced) >= STALLED_MS };
        let own_ms = u128::from(self.runs[usize::from(run)].cost) * u128::from(ms) / cost;
        u128::from(peer.ms_on(run, now)) >= own_ms.saturating_mul(2) + u128::from(BACKUP_MS)
    }

    /// The needed runs whose trainers are all late.
    fn overdue(&self, now: Time) -> impl Iterator<Item = u16> {
        self.needed(now).into_iter().filter(move |run| {
            self.trainers(*run).next().is_some()
                && self.trainers(*run).all(|(_, peer)| self.is_late(*run, peer, now))
        })
    }

    /// The free seats of all teams, those of the smallest teams first.
    fn team_seats(&self) -> impl Iterator<Item = Work> {
        let mut seats = Vec::new();
        for run in self.numbers().filter(|run| self.claims.of(*run).is_empty()) {
            let team = Some(Work::Team(run));
            let size = self.peers().filter(|(_, peer)| peer.status.work == team).count() as u16;
            if size > 0 {
                let free = size..self.runs[usize::from(run)].useful_workers;
                seats.extend(free.map(|seat| (seat, run)));
            }
        }
        seats.sort_unstable();
        seats.into_iter().map(|(_, run)| Work::Team(run))
    }

    fn disputes(&self, now: Time) -> impl Iterator<Item = Work> {
        self.numbers().filter_map(move |run| match self.claims.dispute(run)? {
            Dispute::FirstChapter => Some(Work::Probe(run)),
            // A copy of the model settles it.
            Dispute::Scores if !self.holds_model(run) && self.is_offered(run, now) => None,
            Dispute::Scores | Dispute::Model => Some(Work::Audit(run)),
        })
    }

    /// A team admits every member, so there is none while one of them is banned.
    fn may_team_up(&self) -> bool {
        self.peers.values().all(|peer| self.claims.may_build_on(&peer.machine))
    }

    /// The checks that the table waits for, each with the machine that it checks.
    fn checks(&self) -> Vec<(MachineKey, Work)> {
        if self.options.audit_percent == 0 {
            return Vec::new();
        }
        let mut checks = self.unprobed();
        // A divergence leaves no model to score, so it takes a second machine's word.
        for run in self.numbers() {
            if let [Claim { by, merit: None, .. }] = self.claims.of(run)
                && *by != self.options.machine
            {
                checks.push((*by, Work::Audit(run)));
            }
        }
        checks
    }

    fn is_check(&self, work: Work) -> bool {
        self.checks().iter().any(|(_, check)| *check == work)
    }

    /// Whether a peer does this work, and is not late with it.
    fn is_under_way(&self, work: Work, now: Time) -> bool {
        let mut peers = self.peers().filter(|(_, peer)| peer.status.work == Some(work));
        peers.any(|(_, peer)| !self.is_late(work.run(), peer, now))
    }

    /// The machines of which nothing has been checked, each with its cheapest check.
    fn unprobed(&self) -> Vec<(MachineKey, Work)> {
        let mut found = BTreeMap::new();
        for run in self.numbers() {
            for claim in self.claims.of(run) {
                let check = found.entry(claim.by).or_insert(Work::Audit(run));
                if claim.first.is_some() && matches!(check, Work::Audit(_)) {
                    *check = Work::Probe(run);
                }
            }
        }
        found.retain(|author, _| {
            let key = short_key(author);
            let mut witnesses = self.peers().filter(|(_, peer)| peer.machine != *author);
            let is_accused = self.peers().any(|(_, peer)| peer.status.banned.contains(&key));
            let is_attested = witnesses.any(|(_, peer)| peer.status.probed.contains(&key));
            let is_probed =
                *author == self.options.machine || self.claims.probed().contains(author);
            !is_probed && (is_accused || !is_attested)
        });
        found.into_iter().collect()
    }

    /// Whether this is the next machine after `author`.
    fn is_witness(
        &self,
        author: &MachineKey,
        workers: &[(NodeId, MachineKey, Option<Work>)],
    ) -> bool {
        let others = workers.iter().filter(|(_, machine, _)| machine != author);
        let next = others.min_by_key(|(_, machine, _)| (machine < author, *machine));
        next.is_some_and(|(id, ..)| *id == self.options.me)
    }

    /// The results that other machines have contributed to.
    fn unverified(&self) -> Vec<u16> {
        let is_foreign = |claim: &Claim| {
            let mut machines = claim.sources.iter().flatten().chain([&claim.by]);
            machines.any(|machine| *machine != self.options.machine)
        };
        let runs = self.numbers().filter(|run| !self.claims.is_verified(*run));
        runs.filter(|run| self.claims.result(*run).is_some_and(is_foreign)).collect()
    }

    /// The audit that is owed. Every second one goes to the leader, whose model the user gets.
    fn audit(&self) -> Option<Work> {
        if self.audit_credit < 100 && self.options.audit_percent < AUDIT_ALL {
            return None;
        }
        let runs = self.unverified();
        let draw = [self.options.audit_seed, runs.len() as u64].map(u64::to_le_bytes).concat();
        let draw = short_key(&Hash::of(&draw).0);
        let leader = self.claims.ranking().first().copied();
        let leader = leader.filter(|run| draw.is_multiple_of(2) && runs.contains(run));
        let any = (draw / 2).checked_rem(runs.len() as u64).map(|at| runs[at as usize]);
        leader.or(any).map(Work::Audit)
    }

    /// Learns how far the work in hand has come, and says how it goes on.
    pub fn advance(&mut self, permille: u16, now: Time) -> Course {
        let Some(lease) = &mut self.lease else { return Course::Yield };
        lease.permille = permille;
        let (first, since) = *lease.start.get_or_insert((permille, now));
        let Lease { work, is_repeat, is_check, .. } = *lease;
        let run = work.run();
        // A repeat goes on although a peer offers the model, because that peer may never deliver it.
        let is_wanted = self.claims.of(run).is_empty()
            || (is_repeat && !self.holds_model(run) && self.kept().contains(&run));
        let is_settled = is_check && work == Work::Audit(run) && !self.is_check(work);
        if !self.is_ready || is_settled || (work.trains(run) && !is_wanted) {
            return Course::Yield;
        }
        if work == Work::Team(run) {
            // Members that joined at once may be too many. The one that has brought the checkpoints stays.
            let before = self
                .trainers(run)
                .filter(|(id, peer)| *id > self.options.me || peer.status.held.contains_key(&run));
            let is_full = before.count() >= self.runs[usize::from(run)].useful_workers.into();
            return if is_full && !self.held.contains_key(&run) {
                Course::Yield
            } else {
                Course::GoOn
            };
        } else if work != Work::Train(run) {
            return Course::GoOn;
        }

        // Progress is compared in tenths, because news of the other's is a little old.
        let is_ahead = |(id, peer): (NodeId, &Peer)| {
            !self.is_late(run, peer, now)
                && (peer.status.permille / 100, id) > (permille / 100, self.options.me)
        };
        if self.trainers(run).any(is_ahead) {
            return Course::Yield;
        }

        let done = u64::from(permille.saturating_sub(first));
        let left_ms = (now.since(since) * u64::from(DONE - permille.min(DONE))).checked_div(done);
        let is_worth_it =
            left_ms >= Some(TEAM_MS) && self.runs[usize::from(run)].useful_workers > 1;
        let has_idle = self.workers().iter().any(|(.., work)| work.is_none());
        if is_worth_it && has_idle && self.may_team_up() && self.waiting(now).is_empty() {
            return Course::Share;
        }
        Course::GoOn
    }

    /// Follows [`Course::Share`].
    pub fn open_team(&mut self) {
        if let Some(lease) = &mut self.lease {
            lease.work = Work::Team(lease.work.run());
        }
    }

    /// Ends the work in hand, whose results must have been added.
    pub fn end_work(&mut self, has_failed: bool, now: Time) {
        let Some(Lease { work, permille, start, .. }) = self.lease.take() else { return };
        if has_failed {
            self.resting.insert((work.run(), self.options.me), Time(now.0 + RETRY_MS));
        }
        let Some((first, since)) = start.filter(|(first, _)| permille == DONE && *first < DONE)
        else {
            return;
        };
        match work {
            Work::Train(run) => {
                let cost = u128::from(self.runs[usize::from(run)].cost) * u128::from(DONE - first);
                self.pace = Some(((cost / u128::from(DONE)).max(1), now.since(since)));
                self.audit_credit = self.audit_credit.saturating_add(self.options.audit_percent);
            }
            Work::Audit(_) => self.audit_credit = self.audit_credit.saturating_sub(100),
            Work::Team(_) | Work::Probe(_) => {}
        }
    }
}
