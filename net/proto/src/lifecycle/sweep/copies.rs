//! Which checkpoints of a sweep a member fetches, and which it deletes.
//!
//! Rule: a member holds the best models, and the progress of the runs that it trains or backs up. Nothing else stays.

use super::claims::Dispute;
use super::{DONE, RETRY_MS, Status, Sweep, Work};
use crate::requests::MachineKey;
use crate::{Hash, NodeId, Time};

/// A run in training is copied at most this often, and not before it has been trained this long.
const REPLICA_MS: u64 = 10_000;

/// A helper holds the progress of at most this many unfinished runs.
const MAX_UNFINISHED: usize = 4;

/// This machine's checkpoints of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    pub permille: u16,
    /// The digest of the checkpoints.
    pub digest: Hash,
    /// The known machines that have computed them.
    pub sources: Vec<MachineKey>,
}

/// Checkpoints that are to be fetched. A model is then scored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    pub run: u16,
    pub from: NodeId,
    /// A mere replica gives way on a slow link.
    pub is_urgent: bool,
}

impl Sweep {
    pub fn set_held(&mut self, run: u16, held: Option<Held>) {
        match held {
            Some(held) => self.held.insert(run, held),
            None => self.held.remove(&run),
        };
    }

    pub fn held(&self, run: u16) -> Option<&Held> {
        self.held.get(&run)
    }

    pub fn held_permille(&self, run: u16) -> u16 {
        self.held.get(&run).map_or(0, |held| held.permille)
    }

    /// Whether this machine has a model of the run that a claim names.
    pub fn holds_model(&self, run: u16) -> bool {
        let held = self.held.get(&run).filter(|held| held.permille == DONE);
        held.is_some_and(|held| self.claims.of(run).iter().any(|claim| claim.model == held.digest))
    }

    /// The runs whose models are kept, the best first.
    pub fn kept(&self) -> Vec<u16> {
        let mut ranking = self.claims.ranking();
        ranking.truncate(self.options.kept_models);
        ranking
    }

    /// The peer with the furthest checkpoints of a run, and their progress. Members differ in their choice among equals.
    pub fn holder(&self, run: u16, now: Time) -> Option<(u16, NodeId)> {
        let holders = self.peers().filter(|(id, _)| !self.is_resting(run, *id, now));
        let held = holders.filter_map(|(id, peer)| Some((*peer.status.held.get(&run)?, id)));
        held.max_by_key(|(permille, id)| (*permille, id.0[0] ^ self.options.me.0[0]))
    }

    pub(super) fn is_offered(&self, run: u16, now: Time) -> bool {
        self.holder(run, now).is_some_and(|(permille, _)| permille == DONE)
    }

    /// Whether this machine is among the first `count` that lack a run, in an order that differs from run to run.
    fn backs_up(&self, run: u16, count: usize, lacks: impl Fn(&Status) -> bool) -> bool {
        let order = |id: NodeId, collects: bool| {
            (!collects, Hash::of(&[&id.0[..], &run.to_le_bytes()].concat()))
        };
        let own = order(self.options.me, false);
        let rivals = self.statuses().filter(|(_, status)| status.is_ready && lacks(status));
        // Those that collect get every model anyway, so they count first.
        let is_model = self.claims.result(run).is_some();
        rivals.filter(|(id, status)| order(*id, is_model && status.collects) < own).count() < count
    }

    pub fn next_transfer(&self, now: Time) -> Option<Transfer> {
        let copy = |run, is_urgent| {
            let (permille, from) = self.holder(run, now)?;
            (permille > self.held_permille(run)).then_some(Transfer { run, from, is_urgent })
        };
        let is_lacking = |run: &u16| !self.holds_model(*run) && self.is_offered(*run, now);

        // A model from this machine's own disk has yet to be scored.
        let best = self.kept().first().copied().filter(|_| self.options.collects);
        if let Some(run) = best.filter(|run| self.holds_model(*run) && !self.claims.is_scored(*run))
        {
            return Some(Transfer { run, from: self.options.me, is_urgent: true });
        }

        let disputed =
            self.numbers().filter(|run| self.claims.dispute(*run) == Some(Dispute::Scores));
        if let Some(copy) = disputed.filter(is_lacking).find_map(|run| copy(run, true)) {
            return Some(copy);
        }

        for (rank, run) in self.kept().into_iter().enumerate().filter(|(_, run)| is_lacking(run)) {
            let lacks = |status: &Status| status.held.get(&run) != Some(&DONE);
            let holders = self.statuses().filter(|(_, status)| !lacks(status)).count();
            let missing = self.options.replicas.saturating_add(1).saturating_sub(holders);
            if self.options.collects || (self.is_ready && self.backs_up(run, missing, lacks)) {
                return copy(run, self.options.collects && (rank == 0 || self.is_finished()));
            }
        }

        let mut training = self.peers().filter_map(|(_, peer)| match peer.status.work? {
            Work::Train(run) if peer.ms_on(run, now) >= REPLICA_MS => Some(run),
            Work::Train(_) | Work::Team(_) | Work::Audit(_) | Work::Probe(_) => None,
        });
        training.find_map(|run| {
            let is_other = |status: &Status| status.work != Some(Work::Train(run));
            let has_room =
                self.held.contains_key(&run) || self.unfinished().count() < MAX_UNFINISHED;
            let is_wanted = self.is_ready
                && has_room
                && self.claims.of(run).is_empty()
                && self.lease.is_none_or(|lease| lease.work.run() != run)
                && self.copied.get(&run).is_none_or(|at| now.since(*at) >= REPLICA_MS)
                && self.backs_up(run, self.options.replicas.min(1), is_other);
            copy(run, false).filter(|_| is_wanted)
        })
    }

    /// Learns how a copy has gone.
    pub fn end_transfer(
        &mut self,
        Transfer { run, from, .. }: Transfer,
        has_failed: bool,
        now: Time,
    ) {
        if has_failed {
            self.resting.insert((run, from), Time(now.0 + RETRY_MS));
        } else {
            self.copied.insert(run, now);
        }
    }

    /// The runs whose model this machine had before the sweep, and that no claim names. They have only to be scored.
    pub(super) fn unclaimed(&self) -> impl Iterator<Item = u16> {
        let own =
            self.held.iter().filter(|(_, held)| held.permille == DONE && held.sources.is_empty());
        own.map(|(run, _)| *run)
            .filter(|run| !self.holds_model(*run) && !self.claims.is_verified(*run))
    }

    /// The runs of which this machine holds a part.
    fn unfinished(&self) -> impl Iterator<Item = u16> {
        self.held.iter().filter(|(_, held)| held.permille < DONE).map(|(run, _)| *run)
    }

    /// The runs whose checkpoints this machine is to delete.
    pub fn surplus(&self) -> Vec<u16> {
        let kept = self.kept();
        let is_surplus = |run: u16, held: &Held| match self.claims.result(run) {
            Some(result) if held.permille == DONE => {
                result.model != held.digest || !kept.contains(&run)
            }
            Some(_) => true,
            None if self.holds_model(run) => false,
            None => held.sources.iter().any(|source| self.claims.banned().contains(source)),
        };
        let mut runs = Vec::new();
        for (run, held) in &self.held {
            if is_surplus(*run, held) {
                runs.push(*run);
            }
        }

        let mut unfinished = Vec::from_iter(self.unfinished().filter(|run| !runs.contains(run)));
        unfinished.sort_by_key(|run| std::cmp::Reverse(self.held_permille(*run)));
        runs.extend(unfinished.into_iter().skip(MAX_UNFINISHED));
        runs.retain(|run| self.lease.is_none_or(|lease| lease.work.run() != *run));
        runs.retain(|run| self.unclaimed().all(|unclaimed| unclaimed != *run));
        runs
    }

    /// The kept models that this machine still has to fetch, or that others still need from it.
    pub fn undelivered(&self) -> usize {
        let is_undelivered = |run: &u16| {
            if !self.holds_model(*run) {
                return self.options.collects;
            }
            let has_it = |status: &Status| status.held.get(run) == Some(&DONE);
            let ready = || self.statuses().map(|(_, status)| status).filter(|it| it.is_ready);
            let is_only_copy = ready().next().is_some() && !ready().any(has_it);
            (self.options.replicas > 0 && is_only_copy)
                || ready().any(|status| status.collects && !has_it(status))
        };
        self.kept().iter().filter(|run| is_undelivered(run)).count()
    }
}
