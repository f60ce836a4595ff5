//! The duty to recompute the work of other peers.
//!
//! Rule: the first result of every peer is recomputed, here or by a witness, and after that a private sample. Each
//! chapter that is drawn is checked, or counted as not checked.
//!
//! Other peers cause audits too, by disputes, corrections, and work from further ahead. A peer that causes a useless audit
//! waits for its next one, twice as long each time.

use std::collections::BTreeMap;

use super::case::{Case, Claim, Job, Verdict};
use super::is_drawn;
use super::witnesses::{Ring, Suspect};
use crate::known::Known;
use crate::known::own::AuditsView;
use crate::outbox::{Outbox, Signal};
use crate::placement::team::has_trainers_to_spare;
use crate::recent::{Backoff, Recent};
use crate::side_work::{AUDIT_ROUNDS, TimeShare};
use crate::{
    Audits, BlobRef, Checkpoint, Correction, Hash, Message, NodeId, Notice, Output, Recomputed,
    RunPlan, ShardId, Time,
};

/// Open cases beyond which no chapter is drawn.
const MAX_DRAWN: usize = 64;

/// Open cases beyond which nothing is accepted that would need another.
const MAX_CASES: usize = 2 * MAX_DRAWN;

/// Bytes of starts beyond which no chapter is drawn.
const MAX_HELD_BYTES: u64 = 256 << 20;

/// The last chapter is always checked if each peer's share of audits comes to this many chapters. All
/// peers wait for that check, so a short run cannot afford it.
const LAST_CHECK_CHAPTERS: u64 = 2;

/// With more open cases, the pauses of the training are too short for them.
const MAX_IDLE_CASES: usize = 4;

/// Interval for repeating our corrections to a peer that lacks them, ms.
const TELL_MS: u64 = 2_000;

#[derive(Debug, Default)]
pub(crate) struct Auditor {
    /// Chapters of the run as this peer knows it.
    cases: BTreeMap<u64, Case>,
    /// A chapter whose starts only its claimant vouches for.
    trial: Option<Case>,
    /// The next chapter to draw or pass over.
    next: u64,
    /// The job that the shell has not answered.
    under_way: Option<Job>,
    time_share: TimeShare,
    /// Chapters that were checked because they had two results.
    disputed: Recent<u64>,
    disputers: Backoff,
    claimants: Backoff,
    /// Unverified peers whose correction repeats a chapter from the store, which does not keep corrections.
    repeaters: Recent<NodeId>,
    /// The chapters that the store held at the start.
    restored: u64,
    /// When this peer last sent its corrections to each peer that lacks them.
    told: BTreeMap<NodeId, Time>,
    counts: Audits,
    /// Whether the user was told that others found this peer's work false.
    is_accused: bool,
}

impl Auditor {
    /// Draws chapters, and starts an audit whose inputs are here.
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        // A pause holds cases back, but the user must not wait for them at the run's end.
        let is_over = !known.can_audit() && known.own().complete.is_some();
        if known.can_audit() {
            self.draw(known);
        }
        for case in self.cases.values_mut() {
            case.gather(known, out);
        }
        self.follow_witnesses(known, out);

        let lost = self.cases.values().enumerate().filter(|(at, case)| {
            // With `--audit all`, each result is the next start.
            let follows = known.checks_all() && *at > 0 && case.chapter < self.next;
            is_over || (!follows && case.is_lost(known))
        });
        for chapter in lost.map(|(_, case)| case.chapter).collect::<Vec<u64>>() {
            if is_over || !self.rebuild_starts(chapter, known, out) {
                self.give_up(chapter, known, out);
            }
        }
        if let Some(trial) = self.trial.take_if(|trial| is_over || trial.is_lost(known)) {
            self.dismiss(trial, known, out);
        }

        if known.can_audit() {
            self.drop_own(known, out);
            self.begin(known, out);
            self.tell(known, out);
        }
        if self.under_way.is_some() {
            let has_backlog = self.cases.len() > MAX_IDLE_CASES;
            self.time_share.update(has_backlog || self.can_leave_training(known), known);
        }
    }

    /// Recomputes the lost starts of `chapter` from the last checkpoints that are held here, if its
    /// verdict is needed. Returns whether that is under way.
    fn rebuild_starts(&mut self, chapter: u64, known: &Known, out: &mut Outbox) -> bool {
        let is_under_way =
            self.cases.range(..chapter).any(|(_, case)| case.leads_to >= Some(chapter));
        let case = self.case(chapter, known);
        if !case.needs_rebuilding(known) {
            return false;
        }
        if std::mem::replace(&mut case.is_rebuilding, true) {
            return is_under_way;
        }

        let from = (0..chapter)
            .rfind(|at| {
                known.held_at(known.plan().chapter_start(*at)).is_some()
                    || self.cases.get(at).is_some_and(|case| case.leads_to.is_some())
            })
            .unwrap_or(0);
        let first = self.case(from, known);
        first.is_whole = true;
        first.leads_to = first.leads_to.max(Some(chapter));
        first.gather(known, out);
        true
    }

    fn case(&mut self, chapter: u64, known: &Known) -> &mut Case {
        self.cases.entry(chapter).or_insert_with(|| Case::new(chapter, known.now()))
    }

    fn is_full(&self) -> bool {
        self.cases.len() >= MAX_CASES
    }

    /// The store held the run up to `chapter` when this peer started.
    pub(crate) fn restored(&mut self, chapter: u64) {
        self.next = self.next.max(chapter);
        self.restored = self.restored.max(chapter);
    }

    fn draw(&mut self, known: &Known) {
        if !known.audits_enabled() || (known.only_listens() && known.own().complete.is_none()) {
            return;
        }

        let near = known.near_chapters();
        if known.is_newcomer() && !known.checks_all() {
            self.next = self.next.max(near.start);
        }
        while self.next < near.end && known.can_begin(self.next) {
            let chapter = self.next;
            if is_chosen(chapter, known) {
                let sizes = self.cases.values().map(|case| case.starts.bytes());
                let held = sizes.fold(0, u64::saturating_add);
                if self.cases.len() < MAX_DRAWN && held < MAX_HELD_BYTES {
                    self.case(chapter, known).is_whole = true;
                } else if known.checks_all() {
                    return;
                } else {
                    self.counts.unchecked += 1;
                }
            }
            self.next += 1;
        }
    }

    /// Drops the chapters that this peer trained alone.
    fn drop_own(&mut self, known: &Known, out: &mut Outbox) {
        let own = self.cases.values().filter(|case| {
            let next = case.chapter + 1;
            let leads_on = self
                .cases
                .get(&next)
                .map_or(next < self.next, |next| next.is_whole && next.has_starts(known));
            case.is_own(known)
                && (!known.checks_all() || leads_on || next == known.plan().chapters())
        });
        for chapter in Vec::from_iter(own.map(|case| case.chapter)) {
            if let Some(case) = self.cases.remove(&chapter) {
                case.release(out);
            }
        }
    }

    /// Starts the most pressing case that is ready.
    fn begin(&mut self, known: &Known, out: &mut Outbox) {
        if self.under_way.is_some() {
            return;
        }
        let ready = self.all().filter(|case| case.is_ready(known));
        let first = ready.min_by_key(|case| !case.has_due_suspects() && case.claim.is_none());
        let Some(case) = first else { return };
        let job = case.begin(known);
        self.time_share = TimeShare::begin(AUDIT_ROUNDS, known);
        out.push(job.request.clone());
        self.under_way = Some(job);
    }

    /// Whether the current job should take only idle time. It should not if an urgent audit waits behind it.
    pub(crate) fn yields_to_training(&self, known: &Known) -> bool {
        self.under_way.is_some()
            && self.are_all_random(known)
            && !self.time_share.takes_turns(known)
    }

    /// Whether the current job is a random audit, and the run has enough trainers without this peer. Even in the pauses, an
    /// audit delays each branch a little, and all of them would wait for that at every merge.
    fn can_leave_training(&self, known: &Known) -> bool {
        let Some(Job { request: Output::Audit { chapter, .. }, .. }) = &self.under_way else {
            return false;
        };
        self.cases.get(chapter).is_some_and(Case::is_only_drawn)
            && !known.checks_all()
            && has_trainers_to_spare(known)
    }

    fn are_all_random(&self, known: &Known) -> bool {
        self.trial.is_none() && self.cases.values().all(Case::is_only_drawn) && !known.checks_all()
    }

    /// The own branches that the current job leaves out.
    pub(crate) fn own_branches(&self) -> Vec<(u16, Vec<Hash>)> {
        self.cases.values().flat_map(|case| case.skipped.clone()).collect()
    }

    /// The one branch that the current job needs.
    pub(crate) fn audited_branch(&self) -> Option<u16> {
        self.under_way.as_ref()?.branch
    }

    /// A chapter was recomputed, if it could be; its checkpoints are in the store.
    pub(crate) fn audited(
        &mut self,
        chapter: u64,
        made: Option<Recomputed>,
        known: &Known,
        out: &mut Outbox,
    ) {
        let job = self.under_way.take();
        let is_of_branch = job.as_ref().is_some_and(|job| job.branch.is_some());
        let made = made.unwrap_or_default();
        let is_computed = !made.ends.is_empty() || (is_of_branch && !made.changes.is_empty());
        out.hold_all(made.ends.iter().map(|blob| blob.hash));

        // A case that changed meanwhile is recomputed again.
        if let Some(case) = self.cases.get(&chapter)
            && job == Some(case.job(known))
        {
            if !is_computed || !case.is_valid(known) {
                self.give_up(chapter, known, out);
            } else if is_of_branch {
                self.judge_branch(chapter, &made, known, out);
            } else {
                self.judge(chapter, &made, known, out);
            }
        } else if let Some(trial) = self.trial.take_if(|trial| job == Some(trial.job(known))) {
            if is_computed
                && trial.is_valid(known)
                && trial.judge_claim(&made, known, out) == Verdict::Right
            {
                self.count(&trial, known);
                trial.release(out);
            } else {
                self.dismiss(trial, known, out);
            }
        }

        for case in self.all() {
            case.end_job();
        }
        for blob in &made.ends {
            // The next chapter's case may need it when no peer has it any more.
            self.fetched(blob.hash, known.now(), out);
            out.release(blob.hash);
        }
    }

    fn judge(&mut self, chapter: u64, made: &Recomputed, known: &Known, out: &mut Outbox) {
        let Some(mut case) = self.cases.remove(&chapter) else { return };
        let verdict = case.judge(made, known, out);
        if verdict == Verdict::Again {
            self.cases.insert(chapter, case);
            return;
        }

        self.count(&case, known);
        if verdict == Verdict::Right && case.is_whole {
            let next = chapter + 1;
            let is_next = next == self.next && next < known.plan().chapters();
            let is_awaited = case.leads_to.is_some_and(|last| {
                self.cases.range(next..=last).any(|(_, later)| later.needs_rebuilding(known))
            });
            if is_awaited || (known.checks_all() && (is_next || self.cases.contains_key(&next))) {
                self.next += u64::from(is_next);
                let following = self.case(next, known);
                following.is_whole = true;
                following.leads_to =
                    following.leads_to.max(case.leads_to).filter(|last| *last > next);
                following.start_from(&case.checkpoints(made, known), known.me(), out);
            }
        }
        case.release(out);
    }

    fn judge_branch(&mut self, chapter: u64, made: &Recomputed, known: &Known, out: &mut Outbox) {
        let Some(mut case) = self.cases.remove(&chapter) else { return };
        if case.judge_branch(made, known, out) == Verdict::Right {
            self.counts.probed += 1;
        }
        if case.is_needless() {
            case.release(out);
        } else {
            self.cases.insert(chapter, case);
        }
    }

    fn count(&mut self, case: &Case, known: &Known) {
        if case.is_whole {
            self.counts.checked += 1;
            self.counts.last |= case.chapter + 1 == known.plan().chapters();
        } else {
            self.counts.probed += 1;
        }
    }

    fn give_up(&mut self, chapter: u64, known: &Known, out: &mut Outbox) {
        let Some(case) = self.cases.remove(&chapter) else { return };
        self.counts.unchecked += 1;
        if case.is_refuted {
            out.notify(Notice::Uncorrected { chapter });
        }
        self.dismiss(case, known, out);
    }

    /// Closes a case that led nowhere.
    fn dismiss(&mut self, case: Case, known: &Known, out: &mut Outbox) {
        if let Some((peer, _)) = case.claim {
            self.claimants.pause(peer, known.now());
        }
        case.release(out);
    }

    /// Rolls back to the end of `chapter`, so that later chapters are drawn again.
    pub(crate) fn roll_back(&mut self, chapter: u64, known: &Known, out: &mut Outbox) {
        self.next = self.next.min(chapter + 1);
        self.counts.last &= chapter + 1 == known.plan().chapters();
        self.disputed.retain(|disputed| *disputed < chapter);
        for case in self.cases.split_off(&chapter).into_values().chain(self.trial.take()) {
            case.release(out);
        }
    }

    fn all(&mut self) -> impl Iterator<Item = &mut Case> {
        self.cases.values_mut().chain(&mut self.trial)
    }

    pub(crate) fn fetched(&mut self, hash: Hash, now: Time, out: &mut Outbox) {
        for case in self.all() {
            if case.starts.fetched(hash, out) {
                case.since = now;
            }
        }
    }

    pub(crate) fn not_delivered(&mut self, hash: Hash, holder: NodeId) {
        for case in self.all() {
            case.starts.not_delivered(hash, holder);
        }
    }

    pub(crate) fn lost(&mut self, hash: Hash, out: &mut Outbox) {
        for case in self.all() {
            case.lost(hash, out);
        }
    }

    /// The missing starts. Random checks ask a peer for one chapter at a time, or they would fill a weak link.
    fn sources(&self, known: &Known) -> Vec<(BlobRef, NodeId)> {
        let mut all: Vec<(BlobRef, NodeId)> = Vec::new();
        for case in self.trial.iter().chain(self.cases.values()) {
            let mut sources = case.sources(known);
            if case.is_only_drawn() && !known.checks_all() {
                sources.retain(|(_, peer)| all.iter().all(|(_, asked)| asked != peer));
            }
            all.append(&mut sources);
        }
        all
    }

    pub(crate) fn view(&self, known: &Known) -> AuditsView {
        let is_urgent = self.under_way.is_some() && !self.are_all_random(known);
        let claim = self.trial.as_ref().and_then(|trial| trial.claim.as_ref());
        AuditsView {
            sources: self.sources(known),
            is_open: !self.cases.is_empty(),
            is_long: self.under_way.is_some()
                && self.time_share.is_long()
                && (!is_urgent || self.can_leave_training(known)),
            is_urgent,
            has_suspects: self.has_suspects(),
            is_checking_correction: claim.is_some_and(|(peer, _)| known.is_verified(*peer)),
            is_full: self.is_full(),
            counts: self.counts,
        }
    }

    /// `from` has another result of a chapter: recomputing shows which is wrong.
    pub(crate) fn dispute(&mut self, chapter: u64, from: NodeId, known: &Known) {
        if !known.can_audit() || self.is_full() {
            return;
        }
        if from != known.me() {
            if self.disputers.is_paused(from, known.now()) || !self.disputed.insert(chapter) {
                return;
            }
            self.disputers.pause(from, known.now());
        }
        let case = self.case(chapter, known);
        case.is_whole = true;
        case.is_disputed = true;
    }

    /// `from` holds these checkpoints. If it is unverified, and ahead or waiting to have a correction believed, its
    /// latest work is probed.
    pub(crate) fn offered(
        &mut self,
        from: NodeId,
        held: &[Checkpoint],
        known: &Known,
        out: &mut Outbox,
    ) {
        if !known.audits_enabled()
            || !known.can_audit()
            || known.is_verified(from)
            || !self.may_try(from, known)
        {
            return;
        }

        let plan = known.plan();
        let is_repeater = self.repeaters.contains(&from);
        let mut valid = held.to_vec();
        if is_repeater {
            for checkpoint in &mut valid {
                checkpoint.basis = known.corrections().basis(checkpoint.step);
            }
        }
        valid.retain(|checkpoint| {
            plan.has_checkpoint(checkpoint.shard, checkpoint.step)
                && plan.layer(checkpoint.shard) == 0
                && known.corrections().agrees(checkpoint)
        });

        for end in &valid {
            let chapter = plan.chapter_ending(end.step);
            let is_ahead = known.checkpoints().latest_step(end.shard) < end.step;
            if end.by == from
                && (is_repeater || is_ahead)
                && let Some(starts) = first_layer_starts(&valid, chapter, plan)
            {
                let case = self.trial.insert(Case::new(chapter, known.now()));
                case.start_from(&starts, from, out);
                case.claim = Some((from, Claim::Made(*end)));
                return;
            }
        }
    }

    fn may_try(&self, peer: NodeId, known: &Known) -> bool {
        self.trial.is_none() && !self.claimants.is_paused(peer, known.now())
    }

    /// `from` claims that a chapter has a different result.
    pub(crate) fn claimed(
        &mut self,
        from: NodeId,
        claim: Correction,
        known: &Known,
        out: &mut Outbox,
    ) {
        if !known.is_correction(&claim) {
            return;
        }

        let chapter = claim.chapter;
        let corrections = known.corrections();
        if claim.against == Some(known.me()) && !std::mem::replace(&mut self.is_accused, true) {
            out.notify(Notice::Accused { by: from, chapter });
        }

        // Anybody can repeat a true result, and taking it as a correction discards all later work.
        let is_replay = known.audits_enabled()
            && !known.is_verified(from)
            && claim.ends.iter().all(|end| corrections.has_seen(end));
        let is_of_use = !corrections.contains(&claim)
            && corrections.has_room(chapter)
            && claim.starts.iter().all(|start| corrections.agrees(start));
        if !is_of_use {
            return;
        }

        if !known.can_audit() {
            // Workers adopt it if it is true; a few may never do so.
            if known.most_follow(from, claim.against) {
                out.signal(Signal::Believed(claim));
            }
            return;
        }

        if is_replay {
            if chapter < self.restored {
                self.repeaters.insert(from);
            }
            return;
        }
        if self.is_full() || self.claimants.is_paused(from, known.now()) {
            return;
        }

        let case = if claim.starts.iter().all(|start| corrections.has_seen(start)) {
            let mut claims = self.cases.values().filter_map(|case| case.claim.as_ref());
            if claims.any(|(peer, _)| *peer == from) {
                return;
            }
            self.case(chapter, known)
        } else if self.trial.is_none() {
            let trial = self.trial.insert(Case::new(chapter, known.now()));
            trial.start_from(&[], from, out);
            trial
        } else {
            return;
        };

        let is_first = case.claim.is_none();
        for start in &claim.starts {
            case.starts.set(*start, [from], out);
        }
        if is_first {
            case.is_whole = true;
            case.claim = Some((from, Claim::Corrected(claim)));
        }
    }

    /// Sends this peer's corrections to the peers with another basis.
    fn tell(&mut self, known: &Known, out: &mut Outbox) {
        self.told.retain(|id, _| {
            known.members().get(*id).is_some_and(|member| member.basis != known.basis())
        });
        if known.corrections().iter().next().is_none() {
            return;
        }

        let others = known
            .members()
            .iter()
            .filter(|(_, member)| member.heard && member.basis != known.basis());
        for (id, _) in others {
            if self.told.get(&id).is_none_or(|at| known.now().since(*at) >= TELL_MS) {
                self.told.insert(id, known.now());
                for correction in known.corrections().iter() {
                    out.send(id, Message::Corrected(correction.clone()));
                }
            }
        }
    }

    /// A result of an unverified peer was accepted. Undoing its earliest one undoes all later ones.
    pub(crate) fn unverified(
        &mut self,
        peer: NodeId,
        shard: ShardId,
        chapter: u64,
        known: &Known,
        out: &mut Outbox,
    ) {
        // A later result may verify an honest peer long before lost starts are rebuilt.
        let mut earlier = self.cases.range(..=chapter);
        if earlier.any(|(_, case)| case.suspects.contains_key(&peer) && !case.is_rebuilding) {
            return;
        }
        let case = self.case(chapter, known);
        case.suspects.entry(peer).or_insert_with(|| Suspect::new(peer, shard, chapter, known));
        case.gather(known, out);
    }

    /// Clears the suspects that are attested, and marks those that fall to this peer.
    fn follow_witnesses(&mut self, known: &Known, out: &mut Outbox) {
        if !self.has_suspects() {
            return;
        }
        let believed = known.believed_attestations();
        let ring = Ring::of(known);
        for case in self.cases.values_mut() {
            case.clear_suspects(&believed, known, out);
            for (peer, suspect) in &mut case.suspects {
                let is_contradicted = believed
                    .iter()
                    .any(|said| suspect.is_contradicted_by(*peer, case.chapter, said));
                suspect.is_due |= is_contradicted || suspect.has_turn(*peer, &ring, known);
            }
        }

        let needless = self.cases.values().filter(|case| case.is_needless());
        for chapter in Vec::from_iter(needless.map(|case| case.chapter)) {
            if let Some(case) = self.cases.remove(&chapter) {
                case.release(out);
            }
        }
        self.choose_first_witness(&ring, known);
    }

    /// A peer that is nobody's witness has to verify one witness itself, from which the chain can begin.
    fn choose_first_witness(&mut self, ring: &Ring, known: &Known) {
        if self.cases.values().any(Case::has_due_suspects)
            || known.workers().any(|(id, _)| known.is_verified(id))
        {
            return;
        }
        let suspects = self.cases.values_mut().flat_map(|case| &mut case.suspects);
        let witnesses = suspects.filter(|(peer, _)| !known.attestations_of(**peer).is_empty());
        let cheapest = witnesses.min_by_key(|(peer, suspect)| {
            (suspect.branch.is_none(), suspect.shard, ring.place(**peer))
        });
        if let Some((_, suspect)) = cheapest {
            suspect.is_due = true;
        }
    }

    fn has_suspects(&self) -> bool {
        self.cases.values().any(|case| !case.suspects.is_empty())
    }

    /// Whether the run rests on work of an unverified peer whose verdict is still to come.
    pub(crate) fn is_probing(&self, known: &Known) -> bool {
        self.cases.values().any(|case| case.is_probing(known))
    }
}

fn is_chosen(chapter: u64, known: &Known) -> bool {
    let chapters = known.plan().chapters();
    let percent = known.config().audit_percent;
    // The others together do `others` times this peer's work.
    let others = (known.workers().count() as u64).max(1);
    let is_long = chapters.saturating_mul(percent) >= 100 * LAST_CHECK_CHAPTERS * (others + 1);
    let was_lied_to = known.basis() != 0;
    (chapter + 1 == chapters && (is_long || was_lied_to))
        || is_drawn(known.config().audit_seed, chapter, percent, others)
}

/// The checkpoints among `offered` from which the first layer begins `chapter`; `None` if one is missing.
fn first_layer_starts(
    offered: &[Checkpoint],
    chapter: u64,
    plan: &RunPlan,
) -> Option<Vec<Checkpoint>> {
    let step = plan.chapter_start(chapter);
    if step == 0 {
        return Some(Vec::new());
    }
    plan.shards_of(0)
        .map(|shard| {
            offered.iter().find(|start| (start.shard, start.step) == (shard, step)).copied()
        })
        .collect()
}

#[cfg(test)]
mod tests;
