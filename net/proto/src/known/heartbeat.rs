//! Writes and reads heartbeats.
//!
//! Heartbeats carry full state. Deltas would save little, because most of a heartbeat's cost is the wake-up.
//!
//! Rule: a heartbeat is self-contained, so that the next one makes up for any lost message.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Known;
use super::members::Calls;
use crate::outbox::Outbox;
use crate::{
    Audits, BatchRun, Checkpoint, Heartbeat, Kept, MAX_LIST, NodeId, Piece, SideWork, Time,
};

/// Checkpoints per heartbeat: more than there are shards.
const MAX_HELD: usize = MAX_LIST / 2;

/// Leases per heartbeat: enough for all shards, or for the nearest chapters.
const MAX_LEASES: usize = MAX_LIST / 2;

/// Scores per heartbeat.
const MAX_SCORES: usize = 8;

/// Runs of batches per heartbeat and shard.
const MAX_RUNS: usize = 3;

/// The order in which a heartbeat lists checkpoints, since it may lack room for all.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    NewestOfShard,
    Table,
    ForCopier,
    Older,
}

impl Known {
    /// Updates the member `from`. Returns whether it is new; `None` if the heartbeat is stale.
    pub(crate) fn on_heartbeat(&mut self, from: NodeId, heartbeat: &mut Heartbeat) -> Option<bool> {
        heartbeat.batches.retain(|run| run.from < run.until && run.until <= self.plan.steps);
        self.members.heartbeat(from, heartbeat, self.now, &self.config)
    }

    /// Learns the progress, blobs and scores in a heartbeat.
    pub(crate) fn learn_status(&mut self, from: NodeId, heartbeat: Heartbeat, out: &mut Outbox) {
        for &(shard, done) in &heartbeat.progress {
            let is_its = self.owner(shard) == Some(from) || self.plan.is_by_chapter();
            if is_its && self.plan.has(shard) && heartbeat.basis == self.basis() {
                self.note_progress(shard, done);
            }
        }

        // Forgetting a new result would stall the run until the next heartbeat.
        if !self.members.has_just_announced(from, self.now) {
            self.checkpoints.replace(from, &heartbeat.held, heartbeat.held.len() < MAX_HELD);
            self.forget_unlisted_changes(from, &heartbeat.changes);
        }

        // The ledger covers a merged checkpoint through its changes, and each checkpoint through the one before it.
        for change in heartbeat.changes {
            self.learn_change(change, from, out);
        }
        let mut held = heartbeat.held;
        held.sort_by_key(|checkpoint| checkpoint.step);
        for checkpoint in held {
            self.learn_from(checkpoint, from, out);
        }

        if heartbeat.basis == self.basis() {
            for score in heartbeat.scores {
                self.learn_score(score, out);
            }
            let is_training = heartbeat.progress.iter().any(|(_, done)| *done < self.plan.steps);
            self.is_newcomer &= !is_training || self.only_listens();
        }
    }

    pub(crate) fn note_announcement(&mut self, from: NodeId) {
        self.members.note_announcement(from, self.now);
    }

    /// Another peer has called `peer`.
    pub(crate) fn reported(&mut self, peer: NodeId) {
        self.members.reported(peer, self.is_linked(peer), self.now, &self.config);
    }

    pub(crate) fn take_calls(&mut self) -> Calls {
        self.members.take_calls(self.me, self.now, &self.config)
    }

    /// When the next member is called or times out, unless it is heard.
    pub(crate) fn next_silence(&self) -> Option<Time> {
        let call = self.members.next_call(self.me, &self.config);
        call.into_iter().chain(self.members.next_expiry()).min()
    }

    pub(crate) fn heartbeat_interval_ms(&self) -> u64 {
        self.config.heartbeat_interval_ms(self.members.iter().count())
    }

    pub(crate) fn heartbeat(&self, seq: u64) -> Heartbeat {
        let runs = self.own.batches.runs.iter().flat_map(|(&shard, runs)| {
            let runs = runs.iter().take(MAX_RUNS);
            runs.map(move |run| BatchRun { shard, from: run.start, until: run.end })
        });
        let side_work =
            SideWork { piece: self.own_piece(), is_long: self.has_long_side_work(self.me) };
        Heartbeat {
            seq,
            role: self.role_now(),
            leaving: self.is_leaving(),
            complete: self.own.sealed.is_some()
                && !self.own.checks.is_open
                && !self.own.fit.is_open,
            basis: self.basis(),
            ledger: self.ledger_digest(),
            speed: self.own.speed,
            link: self.own.link,
            is_wireless: self.own.is_wireless,
            leases: self.leases.iter().take(MAX_LEASES).copied().collect(),
            progress: self.own_progress(),
            held: self.listed_checkpoints(),
            changes: self.listed_changes(),
            batches: runs.collect(),
            scores: self.scores.values().rev().take(MAX_SCORES).copied().collect(),
            side_work,
            is_checking: self.own.checks.is_checking,
            fit: self.own.fit.files,
            kept: self.kept(),
            avoids: self.avoids(),
            audits: self.own.checks.counts,
        }
    }

    /// This peer's piece of side work. The fit goes before a score, and a score before an audit.
    pub(crate) fn own_piece(&self) -> Option<Piece> {
        match self.own.scoring.evaluating {
            Some(piece) if !self.own.fit.is_computing => Some(piece),
            _ => self.fit_or_audit(),
        }
    }

    /// This peer's piece of side work, not counting scores.
    pub(crate) fn fit_or_audit(&self) -> Option<Piece> {
        if self.own.fit.is_computing {
            return Some(Piece::Fit);
        }
        self.own.checks.is_long.then_some(Piece::Audit)
    }

    /// A heartbeat without the counts that change with every step or check.
    pub(crate) fn status(&self) -> Heartbeat {
        let mut status = self.heartbeat(0);
        status.progress.clear();
        status.kept.batches = 0;
        status.ledger = 0;
        status.audits = Audits::default();
        status
    }

    pub(crate) fn kept(&self) -> Kept {
        let sizes = self.checkpoints.held_by(self.me).map(|held| held.blob.size);
        let checkpoints = sizes.fold(0, u64::saturating_add);
        Kept {
            batches: self.own.batches.bytes.saturating_add(self.own.jobs.bytes),
            checkpoints,
            on_disk: self.config.on_disk,
            full: checkpoints >= self.config.copy_bytes,
        }
    }

    /// The checkpoints for a heartbeat: each shard's newest, then tables, then whole steps that are being copied, then the rest.
    fn listed_checkpoints(&self) -> Vec<Checkpoint> {
        let mut newest = BTreeMap::new();
        for Checkpoint { shard, step, .. } in self.checkpoints.held_by(self.me) {
            let known = newest.entry(shard).or_insert(step);
            *known = step.max(*known);
        }
        let is_crowded = self.checkpoints.held_by(self.me).count() > MAX_HELD;
        let copied = if is_crowded { self.steps_for_copiers() } else { BTreeSet::new() };

        let mut held: Vec<Checkpoint> = self.checkpoints.held_by(self.me).collect();
        held.sort_by_key(|&Checkpoint { shard, step, .. }| {
            let priority = if self.plan.feedback_shard() == Some(shard) {
                Priority::Table
            } else if newest.get(&shard) == Some(&step) {
                Priority::NewestOfShard
            } else if copied.contains(&step) {
                Priority::ForCopier
            } else {
                Priority::Older
            };
            (priority, Reverse(step))
        });
        held.truncate(MAX_HELD);
        held
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known::own::ScoringView;
    use crate::testing::*;
    use crate::{Config, Role, RunPlan, Score, ShardId};

    fn progress_of(scene: &Scene, shard: u16) -> u64 {
        scene.known.position(ShardId(shard))
    }

    #[test]
    fn a_heartbeat_describes_its_sender() {
        let mut scene = Scene::new(chain(2, 40, 10));
        let leases = [shard_lease(0, 1, ME, 0), shard_lease(1, 1, A, 0)];
        scene.lease(&leases);
        scene.work([job(0, 13)]);
        scene.hold([checkpoint(0, 10)]);
        scene.learn(A, [checkpoint(1, 10)]);
        scene.keep(&[run_of(0, 2, 13)]);
        scene.known.publish_scoring(ScoringView {
            evaluating: Some(Piece::Score(1)),
            ..ScoringView::default()
        });
        let said = scene.known.heartbeat(7);
        assert_eq!((said.seq, said.role, said.speed), (7, Role::Worker, SPEED));
        assert_eq!((said.leases, said.progress), (leases.to_vec(), vec![(ShardId(0), 13)]));
        assert_eq!((said.held, said.batches), (vec![checkpoint(0, 10)], vec![run_of(0, 2, 13)]));
        assert_eq!((said.side_work, said.leaving, said.complete), (scoring(1), false, false));
        let kept = Kept { batches: 11, checkpoints: 1, on_disk: false, full: false };
        assert_eq!((said.kept, said.avoids), (kept, vec![]));
        scene.known.leave();
        scene.known.complete();
        assert!(!scene.known.heartbeat(8).complete, "the seal is missing");
        scene.known.seal_model();
        let said = scene.known.heartbeat(8);
        assert!(said.leaving && said.complete);
    }

    #[test]
    fn a_heartbeat_stays_small() {
        let mut scene = Scene::new(RunPlan { epoch_steps: 1, ..chain(2, 40, 10) });
        scene.keep(&(0..9).map(|at| run_of(0, 4 * at, 4 * at + 2)).collect::<Vec<_>>());
        for epoch in 1..=20 {
            scene.known.learn_score(score(epoch), &mut scene.out);
        }
        let said = scene.known.heartbeat(1);
        assert_eq!(said.batches, [run_of(0, 0, 2), run_of(0, 4, 6), run_of(0, 8, 10)]);
        let epochs: Vec<u64> = said.scores.iter().map(|score| score.epoch).collect();
        assert_eq!(epochs, [20, 19, 18, 17, 16, 15, 14, 13]);
    }

    #[test]
    fn leases_far_ahead_silence_nobody() {
        let plan = merged(chain(2, 4_000, 10), 4);
        let mut scene = Scene::new(plan.clone());
        let cells = (0..100).flat_map(|chapter| (0..4).map(move |branch| (chapter, branch)));
        let leases: Vec<_> = cells.map(|cell| branch_lease(&plan, cell, 1, A)).collect();
        scene.lease(&leases);
        assert_eq!(scene.known.heartbeat(1).leases, leases[..MAX_LEASES]);
    }

    #[test]
    fn tables_do_not_crowd_out_the_newest_checkpoints() {
        let mut scene = Scene::new(with_feedback(chain(3, 1_000, 1)));
        let tables = (1..=200).map(|step| checkpoint(2, step));
        scene.hold(tables.chain([checkpoint(0, 6), checkpoint(0, 7), checkpoint(1, 5)]));
        let held = scene.known.heartbeat(1).held;
        let told: Vec<_> =
            held.iter().map(|checkpoint| (checkpoint.shard.0, checkpoint.step)).collect();
        assert_eq!(told[..3], [(0, 7), (1, 5), (2, 200)]);
        assert_eq!(told.len(), MAX_HELD);
        assert!(!told.contains(&(0, 6)), "{told:?}");
    }

    #[test]
    fn impossible_values_are_clipped() {
        let mut scene = Scene::new(chain(2, 40, 10));
        let batches = vec![run_of(0, 5, 5), run_of(0, 7, 3), run_of(0, 30, 41), run_of(0, 30, 40)];
        scene.meet(A, Heartbeat { speed: u64::MAX, batches, ..heartbeat() });
        let member =
            scene.known.members().get(A).map(|member| (member.speed, member.batches.clone()));
        assert_eq!(member, Some((crate::known::members::MAX_SPEED, vec![run_of(0, 30, 40)])));
    }

    #[test]
    fn the_owner_of_a_shard_is_believed_how_far_it_is_and_nobody_else() {
        let mut scene = Scene::new(chain(2, 40, 10));
        scene.lease(&[shard_lease(0, 1, A, 0)]);
        let says =
            |done| Heartbeat { progress: vec![(ShardId(0), done), (ShardId(9), 5)], ..heartbeat() };
        scene.meet(B, says(30));
        assert_eq!(progress_of(&scene, 0), 0);
        scene.meet(A, says(12));
        assert_eq!(progress_of(&scene, 0), 12);
        scene.meet(A, says(u64::MAX));
        assert_eq!(progress_of(&scene, 0), 40, "there is no step after the last");
        assert_eq!(progress_of(&scene, 9), 0);
    }

    #[test]
    fn where_peers_own_chapters_anybody_may_be_at_any_shard() {
        let mut scene = Scene::new(by_chapter(chain(2, 40, 10)));
        scene.meet(A, Heartbeat { progress: vec![(ShardId(1), 12)], ..heartbeat() });
        assert_eq!(progress_of(&scene, 1), 12);
    }

    #[test]
    fn a_heartbeat_withdraws_dropped_checkpoints() {
        let mut scene = Scene::new(chain(2, 40, 10));
        let holds = |held: &[Checkpoint]| Heartbeat { held: held.to_vec(), ..heartbeat() };
        scene.meet(A, holds(&[checkpoint(0, 10), checkpoint(0, 20)]));
        scene.meet(B, holds(&[checkpoint(0, 10)]));
        scene.meet(A, holds(&[checkpoint(0, 20)]));
        let holders = |step| {
            let entry = scene.known.checkpoints().at(ShardId(0), step);
            entry.map_or(vec![], |entry| entry.holders.iter().copied().collect())
        };
        assert_eq!((holders(10), holders(20)), (vec![B], vec![A]));
    }

    #[test]
    fn a_heartbeat_without_room_for_more_takes_back_nothing_older() {
        let mut scene = Scene::new(chain(1, 1_000, 1));
        scene.hold([checkpoint(0, 1)]);
        let mut says = |steps: std::ops::RangeInclusive<u64>| {
            let held = steps.rev().map(|step| checkpoint(0, step)).collect();
            scene.meet(A, Heartbeat { held, ..heartbeat() });
            let entry = scene.known.checkpoints().at(ShardId(0), 1);
            entry.is_some_and(|entry| entry.holders.contains(&A))
        };
        assert!(says(1..=1));
        assert!(says(2..=MAX_HELD as u64 + 1), "there was no room for it");
        assert!(!says(3..=MAX_HELD as u64 + 1), "there would be");
    }

    #[test]
    fn scores_come_with_heartbeats_and_an_overtaken_one_says_nothing() {
        let mut scene = Scene::new(chain(2, 40, 10));
        let mut said = Heartbeat { seq: 9, scores: vec![score(1)], ..heartbeat() };
        assert_eq!(scene.known.on_heartbeat(A, &mut said), Some(true));
        scene.known.learn_status(A, said.clone(), &mut scene.out);
        assert!(scene.known.scores().values().eq([&score(1)]));
        said.seq = 8;
        assert_eq!(scene.known.on_heartbeat(A, &mut said), None);
        assert_eq!(said.scores, [Score { ..score(1) }]);
    }

    #[test]
    fn replicas_go_to_peers_with_room() {
        let full = Heartbeat { kept: Kept { full: true, ..Kept::default() }, ..heartbeat() };
        let config = Config { copy_bytes: 2, replicas: 2, ..Config::default() };
        let mut scene = Scene::with(Role::Worker, chain(2, 40, 10), config.clone());
        assert_eq!(scene.known.wanted_holders(), 1, "nobody else is here");
        scene.meet_all(&[A, C]);
        scene.meet(B, Heartbeat { role: Role::Observer, ..heartbeat() });
        assert_eq!(scene.known.replica_hosts().collect::<Vec<_>>(), [A, C, ME]);
        assert_eq!(scene.known.wanted_holders(), 3);
        scene.hold([checkpoint(0, 10), checkpoint(0, 20)]);
        assert!(scene.known.kept().full);
        scene.meet(A, full.clone());
        assert_eq!(scene.known.replica_hosts().collect::<Vec<_>>(), [C]);
        scene.meet(C, full);
        assert_eq!(scene.known.wanted_holders(), 1, "its maker keeps it");
        let onlooker = Scene::with(Role::Onlooker, chain(2, 40, 10), config);
        assert_eq!(onlooker.known.replica_hosts().count(), 0);
    }

    #[test]
    fn among_many_each_says_less_often_how_it_is() {
        let mut scene = Scene::new(chain(2, 40, 10));
        let among_few = scene.known.heartbeat_interval_ms();
        for byte in 10..15 {
            scene.meet(NodeId([byte; 32]), heartbeat());
        }
        assert!(scene.known.heartbeat_interval_ms() > among_few);
    }
}
