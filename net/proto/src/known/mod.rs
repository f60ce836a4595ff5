//! A peer's knowledge of the run, of the others, and of itself.
//!
//! Rule: duties only read it. All changes come through `state`.

pub(crate) mod changes;
pub(crate) mod chapters;
pub(crate) mod checkpoints;
pub(crate) mod connectivity;
pub(crate) mod heartbeat;
mod leases;
mod ledger;
pub(crate) mod members;
pub(crate) mod own;
pub(crate) mod positions;
pub(crate) mod provenance;
pub(crate) mod results;
mod standing;
pub(crate) mod supply;
pub(crate) mod trust;

use std::collections::{BTreeMap, BTreeSet};

use crate::outbox::Outbox;
use crate::recent::Backoff;
use crate::seal::claims::Claims;
use crate::seal::ledger::Ledger;
use crate::{
    Checkpoint, Config, Lease, NodeId, Notice, Role, RunPlan, Score, ScorePart, ShardId, Task, Time,
};
use changes::Changes;
use checkpoints::Checkpoints;
use connectivity::Connectivity;
use leases::Leases;
use members::Members;
use own::{BatchesView, ChecksView, FitView, JobsView, Own, ScoringView};
use provenance::Provenance;
use trust::{Trust, delivery::GOOD_LINK, stalls::Awaited};

/// A peer without any input for this long was asleep, ms.
const AWAY_MS: u64 = 30_000;

#[derive(Debug)]
pub(crate) struct Known {
    me: NodeId,
    role: Role,
    /// Merging needs a trainer.
    can_merge: bool,
    plan: RunPlan,
    config: Config,
    started: Time,
    /// The time of the input being handled.
    now: Time,
    members: Members,
    leases: Leases,
    checkpoints: Checkpoints,
    changes: Changes,
    provenance: Provenance,
    ledger: Ledger,
    /// The ledger's digest, as of this version of it; 0 while it is empty.
    ledger_digest: (u64, u64),
    /// The digest of all discarded work.
    basis: u64,
    claims: Claims,
    /// Announced checkpoints that the ledger does not cover yet, with their holders.
    uncovered: Vec<(Checkpoint, NodeId)>,
    scores: BTreeMap<u64, Score>,
    /// The parts of the last score; `None` if the shell scores whole epochs only.
    score_parts: Option<BTreeMap<u8, ScorePart>>,
    has_test_samples: bool,
    /// Steps done of each shard, as its owner last said.
    progress: BTreeMap<ShardId, u64>,
    /// Counts changes of `progress` that can move a window.
    progress_updates: u64,
    trust: Trust,
    /// Peers that keep taking longer than they announce.
    benched: Backoff,
    connectivity: Connectivity,
    own: Own,
    /// Grows with every change of this peer that affects the assignment.
    own_version: u64,
    awaited: Awaited,
    /// Whether this peer has seen no training since it started or was last away.
    is_newcomer: bool,
    /// The step from which each shard would resume, as of the last update.
    starts: Vec<u64>,
    /// The first table that any shard could need, as of the last update.
    tables_from: u64,
}

/// Equal versions give equal assignments.
pub(crate) type Version = [u64; 5];

impl Known {
    pub(crate) fn new(me: NodeId, role: Role, plan: RunPlan, config: Config, now: Time) -> Self {
        Self {
            me,
            role,
            can_merge: role == Role::Worker,
            starts: vec![0; plan.shard_count()],
            ledger: Ledger::new(plan.clone()),
            plan,
            config,
            started: now,
            now,
            members: Members::default(),
            leases: Leases::default(),
            checkpoints: Checkpoints::default(),
            changes: Changes::default(),
            provenance: Provenance::default(),
            ledger_digest: (0, 0),
            basis: 0,
            claims: Claims::default(),
            uncovered: Vec::new(),
            scores: BTreeMap::new(),
            score_parts: None,
            has_test_samples: true,
            progress: BTreeMap::new(),
            progress_updates: 0,
            trust: Trust::default(),
            benched: Backoff::default(),
            connectivity: Connectivity::default(),
            own: Own::default(),
            own_version: 0,
            awaited: Awaited::new(now),
            is_newcomer: true,
            tables_from: 0,
        }
    }

    pub(crate) fn me(&self) -> NodeId {
        self.me
    }

    pub(crate) fn can_merge(&self) -> bool {
        self.can_merge
    }

    pub(crate) fn disable_merging(&mut self) {
        self.can_merge = false;
    }

    pub(crate) fn role(&self) -> Role {
        self.role
    }

    pub(crate) fn plan(&self) -> &RunPlan {
        &self.plan
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) fn now(&self) -> Time {
        self.now
    }

    pub(crate) fn members(&self) -> &Members {
        &self.members
    }

    pub(crate) fn leases(&self) -> &Leases {
        &self.leases
    }

    /// The owner of a shard, where peers own shards.
    pub(crate) fn owner(&self, shard: ShardId) -> Option<NodeId> {
        self.leases.owner(Task::Shard(shard))
    }

    pub(crate) fn checkpoints(&self) -> &Checkpoints {
        &self.checkpoints
    }

    pub(crate) fn provenance(&self) -> &Provenance {
        &self.provenance
    }

    pub(crate) fn scores(&self) -> &BTreeMap<u64, Score> {
        &self.scores
    }

    pub(crate) fn own(&self) -> &Own {
        &self.own
    }

    /// The step from which `shard` would resume.
    pub(crate) fn start(&self, shard: ShardId) -> u64 {
        self.starts.get(shard.index()).copied().unwrap_or(0)
    }

    /// The first table that any shard could need.
    pub(crate) fn first_table(&self) -> u64 {
        self.tables_from
    }

    /// Whether this peer has just started and is still waiting to hear of others, or to learn its link's speed.
    pub(crate) fn only_listens(&self) -> bool {
        /// A first speed test may prolong the listening to this many periods.
        const MAX_PERIODS: u64 = 2;
        let awaits_link = self.own.is_testing_link && self.own.link.is_none();
        let periods = if awaits_link { MAX_PERIODS } else { 1 };
        self.now < self.started.after(self.config.listen_ms.saturating_mul(periods))
    }

    pub(crate) fn age_ms(&self) -> u64 {
        self.now.since(self.started)
    }

    /// Whether this peer is a worker that is not leaving, paused or faulty.
    pub(crate) fn takes_work(&self) -> bool {
        self.role == Role::Worker && self.own.leaving.is_none() && !self.own.paused
    }

    /// The role that this peer announces in its heartbeats.
    pub(crate) fn role_now(&self) -> Role {
        if self.own.paused { Role::Paused } else { self.role }
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.own.leaving.is_some()
    }

    pub(crate) fn version(&self) -> Version {
        let members = self.members.version();
        let leases = self.leases.version();
        [members, leases, self.own_version, self.connectivity.version(), self.trust.version()]
    }

    /// Changes when a message brings news for the duties. Anything that it misses waits for the next tick.
    pub(crate) fn revision(&self) -> impl PartialEq + use<> {
        let tables = [self.members.updates(), self.checkpoints.updates(), self.changes.updates()];
        let counts = [self.progress_updates, self.ledger.version()];
        (self.version(), tables, counts, self.scores.len())
    }

    pub(crate) fn set_now(&mut self, now: Time) {
        // A machine that slept has no view of its own any more.
        self.is_newcomer |= now.since(self.now) >= AWAY_MS;
        self.now = now;
    }

    /// Recomputes the derived knowledge, and forgets finished chapters.
    pub(crate) fn update(&mut self) {
        self.update_ledger();
        self.update_avoided();
        self.starts = self.start_points();
        if self.plan.is_by_chapter() {
            self.leases.close(self.open_chapters().start);
            self.close_changes();
        }
        self.detect_stalls();
    }

    pub(crate) fn set_first_table(&mut self, step: u64) {
        self.tables_from = step;
    }

    /// Sets this peer's speed, ignoring changes within 10 %. Returns whether others should hear of it at once.
    pub(crate) fn set_speed(&mut self, speed: u64) -> bool {
        let before = self.own.speed;
        let low = before.saturating_mul(9) / 10;
        let high = before.saturating_mul(11) / 10;
        if (low..=high).contains(&speed) && before > 0 {
            return false;
        }
        self.own.speed = speed;
        self.own_version += 1;
        before == 0 || (1..before / 2).contains(&speed)
    }

    /// Sets this peer's link, ignoring changes within a half. Returns whether others should hear of it at once.
    pub(crate) fn set_link(&mut self, link: Option<u64>) -> bool {
        let is_near =
            link.zip(self.own.link).is_some_and(|(new, old)| new.abs_diff(old) <= new.min(old) / 2);
        let stays_good = link.min(self.own.link) >= Some(GOOD_LINK);
        !is_near && std::mem::replace(&mut self.own.link, link) != link && !stays_good
    }

    /// The link of this peer or of another, in bytes per ms.
    pub(crate) fn link_of(&self, id: NodeId) -> Option<u64> {
        if id == self.me { self.own.link } else { self.members.get(id)?.link }
    }

    pub(crate) fn set_wireless(&mut self, is_wireless: bool) {
        self.own.is_wireless = is_wireless;
    }

    pub(crate) fn is_linked(&self, peer: NodeId) -> bool {
        self.connectivity.is_linked(peer)
    }

    pub(crate) fn expect_branch_bytes(&mut self, bytes: u64) {
        self.own.expected_branch_bytes = bytes;
    }

    pub(crate) fn set_downloading(&mut self, is_downloading: bool) {
        self.own.is_downloading = is_downloading;
    }

    pub(crate) fn publish_link_test(&mut self, is_running: bool) {
        self.own.is_testing_link = is_running;
    }

    pub(crate) fn publish_whole_chapter(&mut self, is_busy: bool) {
        self.own.has_whole_chapter = is_busy;
    }

    pub(crate) fn publish_backup(&mut self, backup: Option<Task>) {
        self.own.backup = backup;
    }

    /// Ignores the leases of `peer` for a while.
    pub(crate) fn bench(&mut self, peer: NodeId) {
        self.benched.pause(peer, self.now);
    }

    pub(crate) fn leave(&mut self) {
        self.own.leaving.get_or_insert(self.now);
        self.own_version += 1;
    }

    pub(crate) fn pause(&mut self, pauses: bool) {
        let is_faulty = self.ledger.is_faulty(self.me);
        self.own.paused = (pauses || is_faulty) && self.role == Role::Worker;
        self.own_version += 1;
    }

    /// This peer holds the whole model from now on.
    pub(crate) fn complete(&mut self) {
        self.own.complete.get_or_insert(self.now);
    }

    /// That model has its seal from now on.
    pub(crate) fn seal_model(&mut self) {
        self.own.sealed.get_or_insert(self.now);
    }

    pub(crate) fn publish_jobs(&mut self, jobs: JobsView) {
        self.own.jobs = jobs;
    }

    pub(crate) fn publish_batches(&mut self, batches: BatchesView) {
        self.own.batches = batches;
    }

    pub(crate) fn publish_lacking(&mut self, lacking: BTreeMap<ShardId, Time>) {
        self.own.lacking = lacking;
    }

    pub(crate) fn publish_moves(&mut self, moves: BTreeSet<(ShardId, u64)>) {
        self.own.moves = moves;
    }

    pub(crate) fn publish_starving(&mut self, starving: BTreeSet<ShardId>) {
        self.own.starving = starving;
    }

    pub(crate) fn publish_routes(&mut self, routes: BTreeSet<(ShardId, u64)>) {
        self.own.routes = routes;
    }

    pub(crate) fn publish_checks(&mut self, checks: ChecksView) {
        self.own.checks = checks;
    }

    pub(crate) fn publish_check_starts(&mut self, starts: BTreeSet<(ShardId, u64)>) {
        self.own.check_starts = starts;
    }

    pub(crate) fn publish_fit(&mut self, fit: FitView) {
        self.own.fit = fit;
    }

    pub(crate) fn publish_scoring(&mut self, scoring: ScoringView) {
        self.own.scoring = scoring;
    }

    /// Merges a lease that `from` has sent. Returns whether it is the new winner.
    pub(crate) fn merge_lease(&mut self, lease: Lease, from: NodeId, out: &mut Outbox) -> bool {
        let is_task = match lease.task {
            Task::Shard(shard) => !self.plan.is_by_chapter() && self.plan.has(shard),
            Task::Branch { chapter, branch } => {
                self.plan.is_by_chapter()
                    && chapter < self.plan.chapters()
                    && branch < self.plan.branches_of(chapter)
            }
        };

        if !is_task {
            return false;
        }
        if !self.may_lease(lease, from) || !self.leases.merge(lease) {
            return false;
        }

        if let Task::Shard(shard) = lease.task {
            self.progress.insert(shard, lease.from.min(self.plan.steps));
        }
        if lease.owner != self.me {
            self.members.admit_by_hearsay(lease.owner, self.now, &self.config);
        }
        if self.plan.feedback_shard().is_none_or(|feedback| lease.task != Task::Shard(feedback)) {
            out.notify(Notice::Owner(lease));
        }
        true
    }

    /// The owner of `shard` says how many steps of it are done.
    pub(crate) fn note_progress(&mut self, shard: ShardId, done: u64) {
        let done = done.min(self.plan.steps);
        let has_moved = self.progress.insert(shard, done) != Some(done);
        self.progress_updates += u64::from(has_moved && !self.plan.is_by_chapter());
    }

    /// Adds or renews a member. Returns false if its messages must be ignored.
    pub(crate) fn admit(&mut self, peer: NodeId) -> bool {
        !self.trust.is_excluded(peer) && self.members.admit(peer, self.now, &self.config).is_some()
    }

    pub(crate) fn is_new_request(&mut self, peer: NodeId, seq: u64) -> bool {
        peer == self.me || self.members.is_new_request(peer, seq)
    }

    pub(crate) fn disconnected(&mut self, peer: NodeId) {
        self.connectivity.unlink(peer);
        self.members.disconnected(peer, self.now, &self.config);
    }

    pub(crate) fn connected(&mut self, peer: NodeId) {
        self.connectivity.link(peer);
        self.trust.clear_suspicion(peer);
    }

    /// Removes `peer` permanently. Returns its role if it was a member.
    pub(crate) fn depart(&mut self, peer: NodeId) -> Option<Role> {
        self.members.depart(peer)
    }

    pub(crate) fn expire(&mut self) -> Vec<(NodeId, Role)> {
        self.members.expire(self.now)
    }

    pub(crate) fn forget_peer(&mut self, peer: NodeId) {
        self.checkpoints.forget_peer(peer);
        self.changes.forget_peer(peer);
        self.trust.clear_suspicion(peer);
        // Otherwise the run would seem to stand still while lost chapters are trained again.
        if self.plan.is_by_chapter() && self.takes_work() && self.own.complete.is_none() {
            let starts = self.start_points();
            let in_progress = self.plan.chapter_steps.saturating_mul(starts.len() as u64);
            for (shard, start) in self.plan.shards().zip(starts) {
                let most = start.saturating_add(in_progress);
                self.progress.entry(shard).and_modify(|done| *done = most.min(*done));
            }
        }
    }

    pub(crate) fn blame(&mut self, peer: NodeId, reason: &'static str, out: &mut Outbox) {
        self.trust.blame(peer, reason, out);
    }

    /// Counts a false blob. Returns whether `peer` is now excluded.
    pub(crate) fn lied(&mut self, peer: NodeId, reason: &'static str, out: &mut Outbox) -> bool {
        self.trust.lied(peer, reason, out)
    }

    /// A fresh announcement of batches clears the suspicion against `from`.
    pub(crate) fn announces(&mut self, from: NodeId, shards: impl Fn(ShardId) -> bool) {
        self.trust.trust_batches(from, shards);
    }
}

#[cfg(test)]
#[path = "tests/known.rs"]
mod tests;
