//! One chapter that is to be recomputed: why, from which checkpoints, and with what verdict.
//!
//! A probe recomputes one layer, and only the suspect's branch if it has one. If that differs, the whole chapter is
//! recomputed, and this peer goes back to the true result.

use std::collections::BTreeMap;

use super::own_work::OwnWork;
use super::receipts::{Receipt, Receipts};
use super::starts::Starts;
use super::witnesses::Suspect;
use crate::known::Known;
use crate::message::Attestation;
use crate::outbox::{Outbox, Signal};
use crate::{BlobRef, Checkpoint, Correction, Hash, NodeId, Notice, Output, Recomputed, Time};

/// A suspect's chapter is recomputed after this long without news, finished or not, ms.
const STALLED_MS: u64 = 10_000;

/// A case waits this long for each missing start that some peer may still deliver, ms.
const FETCHING_MS: u64 = 300_000;

/// A statement of a peer that recomputing can prove.
#[derive(Debug)]
pub(super) enum Claim {
    /// It made this checkpoint of the first layer.
    Made(Checkpoint),
    /// The chapter's true result differs from the announced one.
    Corrected(Correction),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Right,
    Wrong,
    /// The whole chapter must be recomputed.
    Again,
}

/// What the shell was asked to recompute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Job {
    pub(super) request: Output,
    /// The only branch to recompute; `None` for all branches and their merge.
    pub(super) branch: Option<u16>,
}

#[derive(Debug)]
pub(super) struct Case {
    pub(super) chapter: u64,
    /// The time of the last news.
    pub(super) since: Time,
    /// Whether all layers are recomputed.
    pub(super) is_whole: bool,
    /// Whether there is evidence of a false result.
    pub(super) is_refuted: bool,
    /// The unverified peers whose first result is in this chapter.
    pub(super) suspects: BTreeMap<NodeId, Suspect>,
    /// The suspect whose branch is being recomputed.
    probed: Option<(NodeId, Suspect)>,
    pub(super) claim: Option<(NodeId, Claim)>,
    pub(super) starts: Starts,
    /// Whether the starts were given, and do not follow the accepted checkpoints.
    has_own_starts: bool,
    announced: Receipts,
    own: OwnWork,
    /// Whether somebody has another result, so that this peer's own work is in doubt, too.
    pub(super) is_disputed: bool,
    /// The own branches that the current job leaves out.
    pub(super) skipped: Vec<(u16, Vec<Hash>)>,
    /// The later chapter whose lost starts this one helps to rebuild.
    pub(super) leads_to: Option<u64>,
    /// Whether rebuilding its own starts has begun. That is tried once.
    pub(super) is_rebuilding: bool,
}

impl Case {
    pub(super) fn new(chapter: u64, now: Time) -> Self {
        Self {
            chapter,
            since: now,
            is_whole: false,
            is_refuted: false,
            suspects: BTreeMap::new(),
            probed: None,
            claim: None,
            starts: Starts::default(),
            has_own_starts: false,
            announced: Receipts::default(),
            own: OwnWork::default(),
            is_disputed: false,
            skipped: Vec::new(),
            leads_to: None,
            is_rebuilding: false,
        }
    }

    /// The chapter is recomputed from these checkpoints, which `holder` has.
    pub(super) fn start_from(&mut self, starts: &[Checkpoint], holder: NodeId, out: &mut Outbox) {
        self.has_own_starts = true;
        for start in starts {
            self.starts.set(*start, [holder], out);
        }
    }

    /// Records the chapter's news, and holds the starts that are here.
    pub(super) fn gather(&mut self, known: &Known, out: &mut Outbox) {
        let mut is_new = self.announced.gather(self.chapter, known);
        if self.trusts_own(known) {
            self.own.gather(self.chapter, known, out);
        }
        if !self.has_own_starts {
            let start = known.plan().chapter_start(self.chapter);
            for shard in known.plan().model_shards() {
                let Some(entry) = known.checkpoints().at(shard, start) else { continue };
                is_new |= self.starts.set(entry.checkpoint, entry.holders.iter().copied(), out);
            }
        }
        if is_new {
            self.since = known.now();
        }
    }

    fn trusts_own(&self, known: &Known) -> bool {
        !(self.is_refuted || self.is_disputed || self.claim.is_some() || known.checks_all())
    }

    /// Chooses the next job: the chapter, without the own branches that can be left out, or else the branch of a suspect.
    pub(super) fn begin(&mut self, known: &Known) -> Job {
        if !self.is_chapter_ready(known) {
            self.probed = self.ready_branch(known);
            return self.job(known);
        }
        self.is_whole = self.needs_all_layers(known);
        if self.trusts_own(known) {
            self.skipped = self.own.branches(self.shards(known), &self.starts);
        }
        self.job(known)
    }

    pub(super) fn end_job(&mut self) {
        self.probed = None;
        self.skipped.clear();
    }

    /// The store lost a blob.
    pub(super) fn lost(&mut self, hash: Hash, out: &mut Outbox) {
        self.starts.lost(hash, out);
        self.own.lost(hash, out);
    }

    pub(super) fn release(self, out: &mut Outbox) {
        self.starts.release(out);
        self.own.release(out);
    }

    fn needs_all_layers(&self, known: &Known) -> bool {
        self.is_whole || self.suspects.values().any(|suspect| suspect.is_above_first_layer(known))
    }

    /// The number of shards whose starts it needs.
    fn shards(&self, known: &Known) -> usize {
        shard_count(self.needs_all_layers(known), known)
    }

    /// The missing starts, each with a peer to ask. Suspects that wait for their witnesses count too: their starts may be
    /// gone when the turn comes here.
    pub(super) fn sources(&self, known: &Known) -> Vec<(BlobRef, NodeId)> {
        self.starts.sources(self.shards(known), known)
    }

    pub(super) fn has_starts(&self, known: &Known) -> bool {
        self.has_lowest_starts(self.shards(known))
    }

    fn has_lowest_starts(&self, shards: usize) -> bool {
        self.chapter == 0 || self.starts.held(shards).len() == shards
    }

    fn is_past(&self, known: &Known) -> bool {
        self.chapter < known.open_chapters().start
    }

    pub(super) fn has_due_suspects(&self) -> bool {
        self.suspects.values().any(|suspect| suspect.is_due)
    }

    /// Whether it has a job that can begin.
    pub(super) fn is_ready(&self, known: &Known) -> bool {
        self.is_chapter_ready(known) || self.ready_branch(known).is_some()
    }

    /// Whether all branches are to be recomputed, can be, and have something to be compared with.
    fn is_chapter_ready(&self, known: &Known) -> bool {
        let needs_chapter =
            self.suspects.values().any(|suspect| suspect.is_due && suspect.branch.is_none());
        if !self.is_whole && self.claim.is_none() && !needs_chapter {
            return false;
        }

        let has_waited = known.now().since(self.since) >= STALLED_MS;
        let is_due = self.is_refuted
            || self.claim.is_some()
            || self.leads_to.is_some()
            || self.announced.has_ends(self.shards(known))
            || (self.has_due_suspects() && (has_waited || self.is_past(known)))
            // A chapter that this peer missed still yields the start of the next one.
            || (known.checks_all() && self.is_past(known));
        is_due && self.has_starts(known)
    }

    /// A suspect whose branch falls to this peer, and whose starts are here. Other peers wait for the assigned ones.
    fn ready_branch(&self, known: &Known) -> Option<(NodeId, Suspect)> {
        if self.is_refuted {
            return None;
        }
        let ready = self.suspects.iter().filter(|(_, suspect)| {
            let shards = shard_count(suspect.is_above_first_layer(known), known);
            suspect.is_due && suspect.branch.is_some() && self.has_lowest_starts(shards)
        });
        let (peer, suspect) = ready.min_by_key(|(_, suspect)| !suspect.is_assigned)?;
        Some((*peer, *suspect))
    }

    /// Whether it can only be given up or rebuilt. A suspect's witnesses get their time first.
    pub(super) fn is_lost(&self, known: &Known) -> bool {
        self.suspects.values().all(|suspect| suspect.is_due) && self.has_expired(known)
    }

    /// Whether its missing parts will not come any more. A chapter in training never expires.
    fn has_expired(&self, known: &Known) -> bool {
        let waited = known.now().since(self.since);
        let can_expire = self.has_own_starts || self.is_past(known);
        can_expire
            && waited >= known.config().silent_ms
            && !self.is_ready(known)
            && (waited >= FETCHING_MS || self.sources(known).is_empty())
    }

    /// Verifies the suspects that are attested, except those that this peer is to recompute itself.
    pub(super) fn clear_suspects(
        &mut self,
        believed: &[Attestation],
        known: &Known,
        out: &mut Outbox,
    ) {
        let has_expired = self.has_expired(known);
        self.suspects.retain(|&peer, suspect| {
            let is_probed = self.probed.is_some_and(|(probed, _)| probed == peer);
            if is_probed || (suspect.is_assigned && !has_expired) || known.has_failed(peer) {
                return true;
            }
            let is_cleared =
                believed.iter().any(|said| suspect.is_cleared_by(peer, self.chapter, said));
            if is_cleared {
                out.signal(Signal::Verdict(peer, true));
            }
            !is_cleared
        });
    }

    /// Whether its suspects were its only reason, and are cleared.
    pub(super) fn is_needless(&self) -> bool {
        self.suspects.is_empty() && !self.is_whole && self.claim.is_none()
    }

    /// Whether it lacks starts, and giving it up could leave a forgery in the model.
    pub(super) fn needs_rebuilding(&self, known: &Known) -> bool {
        let needs_verdict = self.is_refuted
            || self.suspects.keys().any(|peer| known.is_on_probation(*peer))
            || self.claim.as_ref().is_some_and(|(peer, _)| known.is_verified(*peer));
        needs_verdict && !self.has_starts(known)
    }

    /// Whether a verdict on an unverified peer can be expected.
    pub(super) fn is_probing(&self, known: &Known) -> bool {
        !self.suspects.is_empty()
            && (self.has_starts(known) || known.now().since(self.since) < FETCHING_MS)
    }

    /// Whether it has no claim or dispute, and no suspect that falls to this peer.
    pub(super) fn is_only_drawn(&self) -> bool {
        !self.has_due_suspects() && self.claim.is_none() && !self.is_refuted && !self.is_disputed
    }

    /// Whether all of it is this peer's own work.
    pub(super) fn is_own(&self, known: &Known) -> bool {
        self.claim.is_none()
            && self.leads_to.is_none()
            && self.announced.has_ends(known.plan().shard_count())
            && self.announced.is_all_from(known.me())
    }

    /// The current job.
    pub(super) fn job(&self, known: &Known) -> Job {
        let (has_all_layers, branch) = match self.probed {
            Some((_, suspect)) => (suspect.is_above_first_layer(known), suspect.branch),
            None => (self.needs_all_layers(known), None),
        };
        let starts = self.starts.held(shard_count(has_all_layers, known));
        let starts = starts.iter().map(|start| start.blob.hash).collect();
        let chapter = self.chapter;
        let request = if has_all_layers {
            Output::Audit { chapter, starts }
        } else {
            Output::Probe { chapter, starts }
        };
        Job { request, branch }
    }

    pub(super) fn checkpoints(&self, made: &Recomputed, known: &Known) -> Vec<Checkpoint> {
        let step = known.plan().chapter_start(self.chapter + 1);
        let by = known.me();
        let basis = known.corrections().basis(step);
        let ends = known.plan().model_shards().zip(&made.ends);
        ends.map(|(shard, &blob)| {
            let loss_micro = self.announced.loss_micro(shard);
            Checkpoint { shard, step, blob, by, loss_micro, basis, from: 0 }
        })
        .collect()
    }

    /// Whether the starts are consistent with everything that this peer has accepted.
    pub(super) fn is_valid(&self, known: &Known) -> bool {
        self.starts.held(self.shards(known)).iter().all(|start| known.corrections().agrees(start))
    }

    /// Judges the claim alone. Its starts are the claimant's word, so it says nothing of other peers.
    pub(super) fn judge_claim(
        &self,
        made: &Recomputed,
        known: &Known,
        out: &mut Outbox,
    ) -> Verdict {
        match &self.claim {
            Some((peer, Claim::Made(end))) if made.ends.contains(&end.blob) => {
                out.signal(Signal::Verdict(*peer, true));
            }
            _ if self.upholds_correction(made, known, out) => self.correct(made, None, known, out),
            _ => return Verdict::Wrong,
        }
        Verdict::Right
    }

    /// Whether a claimed correction is true. A false one excludes its author.
    fn upholds_correction(&self, made: &Recomputed, known: &Known, out: &mut Outbox) -> bool {
        let Some((peer, Claim::Corrected(claim))) = &self.claim else { return false };
        let starts = self.starts.held(usize::MAX);
        let held = starts.iter().map(|start| start.blob.hash);
        let claimed = claim.starts.iter().map(|start| start.blob.hash);
        if !held.eq(claimed) {
            return false;
        }
        let is_true = claim.ends_with(&self.checkpoints(made, known));
        if !is_true {
            out.signal(Signal::FalseClaim(*peer));
        }
        is_true
    }

    /// Judges the suspect whose branch was recomputed.
    pub(super) fn judge_branch(
        &mut self,
        made: &Recomputed,
        known: &Known,
        out: &mut Outbox,
    ) -> Verdict {
        let Some((peer, suspect)) = self.probed else { return Verdict::Again };
        let branch = suspect.branch.unwrap_or(0);
        // A shell may have trained all branches.
        let changes = match made.ends.len() {
            0 => &made.changes,
            shards => made.changes.chunks(shards).nth(branch.into()).unwrap_or_default(),
        };
        let wrong = self.announced.wrong_in_branch(branch, changes);
        if wrong.is_empty()
            && let Some(attestation) = suspect.attestation(peer, self.chapter)
            && changes.get(attestation.shard.index()) == Some(&attestation.hash)
        {
            self.suspects.remove(&peer);
            out.signal(Signal::Verdict(peer, true));
            out.signal(Signal::Attested(attestation));
            return Verdict::Right;
        }

        fail_makers(&wrong, known, out);
        self.refute(known)
    }

    /// A probe has found a difference, which only the whole chapter can correct.
    fn refute(&mut self, known: &Known) -> Verdict {
        self.is_whole = true;
        self.is_refuted = true;
        self.since = known.now();
        Verdict::Again
    }

    pub(super) fn judge(&mut self, made: &Recomputed, known: &Known, out: &mut Outbox) -> Verdict {
        let found = self.announced.compare(made);
        let ends = self.checkpoints(made, known);
        let is_wrong =
            !found.wrong.is_empty() || !ends.iter().all(|end| known.corrections().agrees(end));

        // An accusation rests on nothing but what was computed for it.
        if !self.skipped.is_empty() && (is_wrong || !self.trusts_own(known)) {
            self.is_disputed = true;
            self.since = known.now();
            return Verdict::Again;
        }
        fail_makers(&found.wrong, known, out);
        if is_wrong && !self.is_whole {
            return self.refute(known);
        }

        for &peer in &found.right {
            if found.wrong.iter().all(|receipt| receipt.by != peer) {
                out.signal(Signal::Verdict(peer, true));
            }
        }
        if self.upholds_correction(made, known, out) || is_wrong {
            self.correct(made, found.wrong.first(), known, out);
            return Verdict::Wrong;
        }

        for (&peer, suspect) in self.suspects.iter().filter(|(peer, _)| found.right.contains(peer))
        {
            if let Some(attestation) = suspect.attestation(peer, self.chapter) {
                out.signal(Signal::Attested(attestation));
            }
        }
        out.signal(Signal::Recomputed(ends));
        Verdict::Right
    }

    fn correct(&self, made: &Recomputed, cause: Option<&Receipt>, known: &Known, out: &mut Outbox) {
        let chapter = self.chapter;
        if !known.corrections().has_room(chapter) {
            return out.notify(Notice::Uncorrected { chapter });
        }

        // Only its own announcement counts against a peer.
        let cause = cause.filter(|receipt| receipt.by == receipt.announcer);
        let against = cause
            .filter(|receipt| receipt.from == self.starts.digest(receipt.shard))
            .map(|receipt| receipt.by);
        if let (Some(cause), None) = (cause, against) {
            out.signal(Signal::Doubtful(cause.by));
        }

        // The starts stay held, so that others can recompute the chapter.
        let starts = self.starts.held(usize::MAX);
        let ends = self.checkpoints(made, known);
        out.hold_all(starts.iter().chain(&ends).map(|checkpoint| checkpoint.blob.hash));
        out.signal(Signal::Corrected(Correction { chapter, starts, ends, against }));
    }
}

/// The number of shards in all layers, or in the first.
fn shard_count(has_all_layers: bool, known: &Known) -> usize {
    if has_all_layers { known.plan().shard_count() } else { known.plan().shards_of(0).len() }
}

/// Reports the unverified makers of false results. A verified peer may have trained from a false start, so it is only doubted.
fn fail_makers(wrong: &[Receipt], known: &Known, out: &mut Outbox) {
    for receipt in wrong {
        if receipt.by == receipt.announcer && !known.is_verified(receipt.by) {
            out.signal(Signal::Verdict(receipt.by, false));
        }
    }
}
