//! Whether this peer audits, and which announced results it accepts.
//!
//! In placements without audits, results from peers without a lease are ignored.
//!
//! Rule: no announcement earns trust. A result of an unverified peer is accepted only if the peer holds
//! its lease, and if this peer can recompute and undo it. Where that is impossible, the lease has to
//! do. With audits switched off, every result is accepted.

use std::collections::BTreeMap;

use crate::known::Known;
use crate::outbox::{Outbox, Signal};
use crate::requests::MachineKey;
use crate::{
    AUDIT_ALL, Change, Checkpoint, Correction, Heartbeat, Lease, NodeId, Role, ShardId, Task,
};

/// Finished chapters whose starting checkpoints are kept, at most.
const MAX_HISTORY: u64 = 8;

/// The byte limit for the kept starts of finished chapters. One chapter's are always kept.
const HISTORY_BYTES: u64 = 64 << 20;

/// The evidence for and against a peer's results.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Record {
    /// Some of its work was recomputed with the same result, here or by a believed witness.
    is_verified: bool,
    /// Some of its work was recomputed here, with another result.
    has_failed: bool,
    /// It has announced a result under its own lease.
    is_active: bool,
    /// It has claimed a branch near this peer's progress, even if the claim did not count.
    has_claimed: bool,
    /// It held checkpoints when this peer met it.
    is_senior: bool,
    /// It was met before: falling silent and returning does not make it senior.
    was_met: bool,
    /// The machine that it has proved to be on.
    machine: Option<MachineKey>,
    /// Its verification comes from an earlier node of that machine.
    is_inherited: bool,
}

impl Known {
    /// Whether this peer has yet to see the run advance, and so takes its state from earlier peers.
    pub(crate) fn is_newcomer(&self) -> bool {
        self.is_newcomer
    }

    pub(crate) fn is_verified(&self, peer: NodeId) -> bool {
        self.record_of(peer).is_verified
    }

    pub(crate) fn has_failed(&self, peer: NodeId) -> bool {
        self.record_of(peer).has_failed
    }

    /// Whether `peer`, which may be this one, is known to have made a result.
    pub(crate) fn has_trained(&self, peer: NodeId) -> bool {
        let record = self.record_of(peer);
        if peer == self.me { self.own.has_trained } else { record.is_active || record.is_verified }
    }

    /// Whether results of `peer` were accepted only because they can be recomputed here.
    pub(crate) fn is_on_probation(&self, peer: NodeId) -> bool {
        let record = self.record_of(peer);
        peer != self.me && !record.is_verified && !record.is_senior
    }

    /// Work of `peer` was recomputed.
    pub(crate) fn note_verdict(&mut self, peer: NodeId, is_right: bool) {
        let record = self.trust.records.entry(peer);
        record.is_verified = is_right;
        record.has_failed = !is_right;
        record.is_inherited = false;
        if is_right {
            return;
        }

        let machine = record.machine;
        let records = &mut self.trust.records;
        let heirs =
            records.iter().filter(|(_, other)| other.is_inherited && other.machine == machine);
        for heir in Vec::from_iter(heirs.map(|(id, _)| *id)) {
            records.entry(heir).is_verified = false;
        }
    }

    /// A restarted worker inherits the verification of its machine's earlier node, until any node of that machine fails.
    pub(crate) fn note_machines(&mut self, connected: &BTreeMap<NodeId, MachineKey>) {
        let workers = self.workers().filter_map(|(id, _)| Some((id, *connected.get(&id)?)));
        for (worker, machine) in Vec::from_iter(workers) {
            let records = &mut self.trust.records;
            records.entry(worker).machine = Some(machine);

            let mut is_judged = false;
            let mut has_verified_predecessor = false;
            for (id, record) in records.iter().filter(|(_, record)| record.machine == Some(machine))
            {
                is_judged |= record.has_failed || (*id == worker && record.is_verified);
                has_verified_predecessor |= record.is_verified && !connected.contains_key(id);
            }
            if has_verified_predecessor && !is_judged {
                let record = records.entry(worker);
                record.is_verified = true;
                record.is_inherited = true;
            }
        }
    }

    fn record_of(&self, peer: NodeId) -> Record {
        self.trust.records.get(&peer).copied().unwrap_or_default()
    }

    /// Whether this peer can verify workers, or can follow workers that it verified before its pause.
    fn needs_proof(&self) -> bool {
        self.checks_others()
            && (self.can_audit() || self.workers().any(|(id, _)| self.is_verified(id)))
    }

    pub(crate) fn takes_word_of(&self, peer: NodeId) -> bool {
        let record = self.record_of(peer);
        !self.audits_enabled()
            || record.is_verified
            || (record.is_senior && self.is_newcomer)
            || (record.is_active && !self.needs_proof())
    }

    pub(in crate::known) fn accepts_checkpoint(
        &self,
        checkpoint: &Checkpoint,
        holder: NodeId,
    ) -> bool {
        let Checkpoint { shard, step, by, .. } = *checkpoint;
        if self.takes_word_of(holder) || self.corrections.has_seen(checkpoint) {
            return true;
        }
        // A second result is only disputed, but in a federated run it could replace the first.
        if let Some(known) = self.checkpoints.at(shard, step)
            && (known.checkpoint.blob == checkpoint.blob || !self.plan.is_private())
        {
            return true;
        }

        let chapter = self.plan.chapter_ending(step);
        let is_owner = by == holder && self.owns(holder, shard, chapter);
        if !self.needs_proof() {
            // Two federated groups must agree on one end, since each would train a different one.
            let ends_run = step == self.plan.steps && !self.plan.is_private();
            let takes_part = is_owner || self.record_of(holder).is_senior;
            let is_conceded =
                ends_run && self.trust.contradicted.contains(&(holder, checkpoint.blob.hash));
            let is_model_of_claimant = ends_run && self.takes_model_from(holder);
            return is_conceded
                || is_model_of_claimant
                || (takes_part && (!ends_run || self.has_start(shard, chapter)));
        }

        let is_whole = checkpoint.from != 0
            && self.plan.tasks_of(chapter).all(|task| self.leases.owner(task) == Some(holder));
        let has_trained = !self.plan.merged
            || is_whole
            || self.branch_changes(chapter, shard).any(|entry| entry.change.by == holder);
        is_owner && has_trained && self.can_undo(holder, shard, chapter)
    }

    /// Whether this peer accepts the final model from `peer` without the chapters before it. A paused peer cannot catch
    /// up by an audit, so it would otherwise wait forever for chapters whose leases it had ignored.
    fn takes_model_from(&self, peer: NodeId) -> bool {
        let record = self.record_of(peer);
        self.own.paused && record.has_claimed && !record.has_failed
    }

    pub(in crate::known) fn accepts_change(&self, change: &Change, holder: NodeId) -> bool {
        let Change { shard, chapter, branch, by, .. } = *change;
        if self.takes_word_of(holder) || self.changes.at(chapter, shard, branch).is_some() {
            return true;
        }
        let Some(branch) = branch else {
            // A mean counts only if it leads to the accepted checkpoint.
            return self.checkpoints.at(shard, self.plan.chapter_start(chapter + 1)).is_some();
        };
        let is_owner =
            by == holder && self.leases.owner(Task::Branch { chapter, branch }) == Some(by);
        is_owner && (!self.needs_proof() || self.can_undo(holder, shard, chapter))
    }

    /// Whether activation batches of `shard` are read from `peer`: its owner, or a former one.
    pub(crate) fn accepts_batches(&self, shard: ShardId, peer: NodeId) -> bool {
        peer == self.me
            || self.takes_word_of(peer)
            || self.owner(shard) == Some(peer)
            || self.record_of(peer).is_senior
    }

    /// An unverified peer may win a race for a free branch, but cannot take one from a live owner.
    pub(in crate::known) fn accepts_lease(&self, lease: Lease) -> bool {
        if lease.owner == self.me || !self.needs_proof() || self.takes_word_of(lease.owner) {
            return true;
        }
        let fences = self
            .leases
            .get(lease.task)
            .is_some_and(|old| old.owner != lease.owner && old.term < lease.term);
        let is_theft = fences && self.is_taken(lease.task);
        !is_theft && !self.record_of(lease.owner).has_failed
    }

    fn owns(&self, peer: NodeId, shard: ShardId, chapter: u64) -> bool {
        let mut tasks = self.plan.tasks_of(chapter).chain([Task::Shard(shard)]);
        tasks.any(|task| self.leases.owner(task) == Some(peer))
    }

    fn has_start(&self, shard: ShardId, chapter: u64) -> bool {
        chapter == 0 || self.checkpoints.at(shard, self.plan.chapter_start(chapter)).is_some()
    }

    fn can_recompute(&self, shard: ShardId, chapter: u64) -> bool {
        self.can_audit()
            && self.has_start(shard, chapter)
            && self.near_chapters().contains(&chapter)
    }

    fn can_undo(&self, maker: NodeId, shard: ShardId, chapter: u64) -> bool {
        let has_room = self.corrections.has_room(chapter) && !self.own.audits.is_full;
        has_room && !self.record_of(maker).has_failed && self.can_recompute(shard, chapter)
    }

    /// Whether a verified peer passes on a stranger's merge, or one of branches that never came here. Nothing else
    /// would lead to a check of it, and that peer's own verdict may come after this one has left.
    pub(in crate::known) fn is_relayed_merge(
        &self,
        checkpoint: &Checkpoint,
        holder: NodeId,
    ) -> bool {
        let Checkpoint { shard, step, by, .. } = *checkpoint;
        let chapter = self.plan.chapter_ending(step);
        by != holder
            && by != self.me
            && self.is_verified(holder)
            && (self.is_on_probation(by) || self.branch_changes(chapter, shard).next().is_none())
    }

    /// A verified peer may have merged a stranger's branch that this one has refused or missed. It is checked here too,
    /// because that peer's verdict may come after this one has left.
    pub(in crate::known) fn note_relayed_branch(
        &mut self,
        change: &Change,
        holder: NodeId,
        out: &mut Outbox,
    ) {
        let Change { shard, chapter, branch, by, blob, .. } = *change;
        if branch.is_some()
            && self.is_on_probation(by)
            && self.is_verified(holder)
            && self.changes.at(chapter, shard, branch).is_none_or(|known| known.change.blob != blob)
            && self.audits_enabled()
            && self.can_audit()
            && self.has_start(shard, chapter)
            && self.trust.relayed.insert((chapter, shard, branch))
        {
            out.signal(Signal::Unverified(by, shard, chapter));
        }
    }

    /// A result that `maker` trained was accepted from `holder`.
    pub(in crate::known) fn note_result(
        &mut self,
        maker: NodeId,
        holder: NodeId,
        shard: ShardId,
        chapter: u64,
        out: &mut Outbox,
    ) {
        if maker == holder {
            self.trust.note_work(maker);
        }
        // A result that this peer has already dropped may come back.
        let is_echo = maker == self.me && self.is_verified(holder);
        if !self.audits_enabled() || holder == self.me || is_echo {
            return;
        }

        if maker == holder && self.owns(maker, shard, chapter) {
            self.trust.records.entry(maker).is_active = true;
        }

        let record = self.record_of(maker);
        // It was met in mid-chapter. Its next first layer is cheaper to check.
        let can_wait = record.is_senior && self.plan.layer(shard) > 0;
        if !record.is_verified && !can_wait && self.can_recompute(shard, chapter) {
            out.signal(Signal::Unverified(maker, shard, chapter));
        }
    }

    /// Records a peer's own claim. In a federated run it makes the peer active: even the loser of the race may make the winning result.
    pub(in crate::known) fn note_lease(&mut self, lease: Lease, from: NodeId) {
        if lease.owner != from {
            return;
        }
        if self.plan.is_private() {
            self.trust.records.entry(from).is_active = true;
        } else if lease.task.in_chapter().is_some_and(|at| self.near_chapters().contains(&at)) {
            self.trust.records.entry(from).has_claimed = true;
        }
    }

    /// The first heartbeat of `peer`.
    pub(in crate::known) fn note_arrival(&mut self, peer: NodeId, heartbeat: &Heartbeat) {
        // A peer that does not train loses sight of the run with the last worker.
        self.is_newcomer |= !self.takes_work() && self.workers().all(|(id, _)| id == peer);
        let was_met = std::mem::replace(&mut self.trust.records.entry(peer).was_met, true);
        if !heartbeat.held.is_empty() && (self.is_newcomer || !(was_met || self.needs_proof())) {
            self.trust.records.entry(peer).is_senior = true;
        }
    }

    /// `trainer` trains `chapter`. A newcomer now sees where the run is, and forgets hearsay from far
    /// ahead. If that hearsay was true, it catches up by verifying one of its makers. A peer that cannot
    /// verify takes a forgotten model back once the trainer has adopted it too.
    pub(in crate::known) fn note_training(
        &mut self,
        trainer: NodeId,
        chapter: u64,
        out: &mut Outbox,
    ) {
        self.own.has_trained |= trainer == self.me;
        if !self.is_newcomer {
            return;
        }
        self.is_newcomer = self.only_listens();
        if !self.checks_others() {
            return;
        }

        let far = chapter.saturating_add(self.plan.shard_count() as u64 + 2);
        let step = self.plan.chapter_start(far);
        let all = self.plan.shards().flat_map(|shard| self.checkpoints.of(shard));
        let tellers = all.filter(|entry| entry.checkpoint.step > step).map(|entry| entry.announcer);
        let tellers: Vec<NodeId> = tellers.collect();
        if tellers.is_empty() || tellers.iter().any(|id| *id == self.me || self.is_verified(*id)) {
            return;
        }

        for id in tellers {
            self.trust.records.entry(id).is_senior = false;
        }
        for shard in self.plan.shards() {
            if let Some(end) = self.checkpoints.at(shard, self.plan.steps) {
                self.trust.contradicted.insert((trainer, end.checkpoint.blob.hash));
            }
        }
        self.forget_from(far, out);
    }

    /// Whether results need more than their sender's word.
    pub(crate) fn audits_enabled(&self) -> bool {
        self.config.audit_percent > 0
    }

    pub(crate) fn checks_all(&self) -> bool {
        self.config.audit_percent == AUDIT_ALL
    }

    /// Whether a chapter can be recomputed from its starts alone, without private data or tables.
    pub(in crate::known) fn has_audits(&self) -> bool {
        let plan = &self.plan;
        plan.is_by_chapter() && !plan.is_private() && plan.feedback_shard().is_none()
    }

    /// Whether audits are both enabled and possible.
    pub(crate) fn checks_others(&self) -> bool {
        self.audits_enabled() && self.has_audits()
    }

    /// Whether this peer can recompute chapters. A machine that rounds differently is paused.
    pub(crate) fn can_audit(&self) -> bool {
        self.has_audits() && self.role == Role::Worker && !self.own.paused
    }

    /// Steps for which a used checkpoint is kept, in case its successor proves false.
    pub(crate) fn history_steps(&self) -> u64 {
        let is_over = self.own.complete.is_some() && !self.own.audits.is_open;
        if is_over || !self.checks_others() {
            return 0;
        }
        let chapter = self.plan.most_bytes.saturating_mul(self.plan.shard_count() as u64);
        let chapters = HISTORY_BYTES / chapter.max(1);
        chapters.clamp(1, MAX_HISTORY).saturating_mul(self.plan.chapter_steps)
    }

    /// Whether `claim` has the shards and steps of a chapter of this run.
    pub(crate) fn is_correction(&self, claim: &Correction) -> bool {
        let Correction { chapter, starts, ends, .. } = claim;
        if !self.has_audits() || *chapter >= self.plan.chapters() {
            return false;
        }
        let start = self.plan.chapter_start(*chapter);
        let end = self.plan.chapter_start(chapter + 1);
        let are_of = |list: &[Checkpoint], step| {
            let cells = self.plan.model_shards().map(|shard| (shard, step));
            cells.eq(list.iter().map(|checkpoint| (checkpoint.shard, checkpoint.step)))
        };
        let begins = if start == 0 { starts.is_empty() } else { are_of(starts, start) };
        begins && are_of(ends, end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{
        A, B, Scene, by_chapter, chain, chapter_lease, checkpoint, heartbeat, merged,
    };
    use crate::{Config, Span};

    fn scene() -> Scene {
        let config = Config { audit_percent: 5, ..Config::default() };
        Scene::with(Role::Worker, by_chapter(chain(1, 400, 10)), config)
    }

    fn latest(scene: &Scene) -> Option<u64> {
        scene.known.checkpoints().latest(ShardId(0)).map(|latest| latest.checkpoint.step)
    }

    fn training() -> Heartbeat {
        Heartbeat { progress: vec![(ShardId(0), 5)], ..heartbeat() }
    }

    #[test]
    fn an_unverified_result_needs_its_lease_and_is_checked() {
        let mut scene = scene();
        scene.meet_all(&[A]);
        scene.learn(A, [checkpoint(0, 10)]);
        assert_eq!(latest(&scene), None);
        scene.lease(&[0, 39].map(|chapter| chapter_lease(scene.known.plan(), chapter, 1, A)));
        scene.learn(A, [checkpoint(0, 10), checkpoint(0, 400)]);
        assert_eq!(latest(&scene), Some(10));
        assert_eq!(scene.signals(), [Signal::Unverified(A, ShardId(0), 0)]);
    }

    #[test]
    fn a_newcomer_forgets_a_model_that_a_training_peer_contradicts() {
        let mut scene = scene();
        let boast = Heartbeat { held: vec![checkpoint(0, 400)], ..heartbeat() };
        scene.meet(A, boast.clone());
        assert_eq!(latest(&scene), Some(400));
        scene.meet(B, training());
        scene.hear(A, boast);
        assert_eq!(latest(&scene), None);
    }

    #[test]
    fn an_observer_takes_the_model_back_once_the_trainer_has_it_too() {
        let mut scene = Scene::with(
            Role::Observer,
            by_chapter(chain(1, 400, 10)),
            scene().known.config().clone(),
        );
        let finished = Heartbeat { held: vec![checkpoint(0, 400)], ..heartbeat() };
        scene.meet(A, finished.clone());
        scene.meet(B, training());
        scene.hear(A, finished.clone());
        assert_eq!(latest(&scene), None);
        let forged = Checkpoint { blob: checkpoint(0, 1).blob, ..checkpoint(0, 400) };
        scene.learn(B, [forged]);
        assert_eq!(latest(&scene), None);
        scene.hear(B, finished);
        assert_eq!(latest(&scene), Some(400));
    }

    #[test]
    fn only_a_paused_peer_takes_the_model_of_a_former_claimant() {
        let mut scene = scene();
        scene.meet_all(&[A, B]);
        for (chapter, claimant) in [(0, A), (39, B)] {
            let lease = chapter_lease(scene.known.plan(), chapter, 1, claimant);
            scene.known.merge_lease(lease, claimant, &mut scene.out);
        }
        scene.learn(A, [checkpoint(0, 400)]);
        assert_eq!(latest(&scene), None);

        scene.known.pause(true);
        scene.learn(B, [checkpoint(0, 400)]);
        assert_eq!(latest(&scene), None, "B has claimed nothing near");
        scene.learn(A, [checkpoint(0, 400)]);
        assert_eq!(latest(&scene), Some(400));
    }

    #[test]
    fn a_strangers_branch_is_checked_if_a_verified_peer_has_taken_it() {
        let plan = merged(chain(1, 400, 10), 2);
        let mut scene = Scene::with(Role::Worker, plan, scene().known.config().clone());
        scene.meet_all(&[A, B]);
        scene.known.note_verdict(A, true);
        let mut announce = |holder, by, version| {
            let blob = checkpoint(0, version).blob;
            let change = Change {
                shard: ShardId(0),
                chapter: 0,
                branch: Some(0),
                blob,
                by,
                loss_micro: 0,
                basis: 0,
                from: 0,
            };
            scene.known.learn_change(change, holder, &mut scene.out);
            scene.signals()
        };
        assert_eq!(announce(A, A, 1), []);
        assert_eq!(announce(B, B, 2), []);
        assert_eq!(announce(A, B, 2), [Signal::Unverified(B, ShardId(0), 0)]);
        assert_eq!(announce(A, B, 3), [], "one check covers all versions");
    }

    #[test]
    fn a_restarted_machine_stays_verified_unless_it_has_failed() {
        let takes_model = |was_right, connected: &[(NodeId, MachineKey)]| {
            let mut scene = scene();
            scene.meet(A, training());
            scene.known.note_machines(&[(A, [1; 32])].into());
            scene.known.note_verdict(A, was_right);
            let finished = Heartbeat { held: vec![checkpoint(0, 400)], ..heartbeat() };
            scene.meet(B, finished.clone());
            scene.known.note_machines(&connected.iter().copied().collect());
            scene.hear(B, finished);
            scene.known.note_verdict(A, false);
            assert!(!scene.known.is_verified(B), "a late verdict reaches the heir");
            latest(&scene) == Some(400)
        };
        assert!(takes_model(true, &[(B, [1; 32])]));
        assert!(!takes_model(false, &[(B, [1; 32])]));
        assert!(!takes_model(true, &[(B, [2; 32])]), "another machine");
        assert!(!takes_model(true, &[(A, [1; 32]), (B, [1; 32])]), "a second node");
    }

    #[test]
    fn batches_are_read_only_from_their_owner() {
        let mut scene = Scene::with(Role::Worker, chain(2, 40, 10), scene().known.config().clone());
        scene.meet_all(&[A, B]);
        scene.lease(&[crate::testing::shard_lease(0, 1, A, 0)]);
        assert_eq!([A, B].map(|peer| scene.known.accepts_batches(ShardId(0), peer)), [true, false]);
    }

    #[test]
    fn no_peer_gets_credit_for_future_chapters() {
        let mut scene = scene();
        scene.meet(B, training());
        scene.known.learn_provenance(vec![Span { shard: ShardId(0), first: 0, last: 39, by: A }]);
        assert_eq!(scene.known.provenance().spans(), []);
    }
}
