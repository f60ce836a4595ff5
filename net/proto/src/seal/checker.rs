//! The duty to recompute results: one check at a time, when it is this peer's turn.
//!
//! A sample gets the pauses of the training first. Most other checks take turns with it, because a verdict is awaited.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use super::duty::{Duty, Reason};
use super::judgement::Work;
use super::receipt::{Depth, Outcome, Receipt, Scope};
use super::tally::ALL;
use super::turns;
use crate::known::Known;
use crate::known::own::ChecksView;
use crate::outbox::{Outbox, Signal};
use crate::placement::team::has_trainers_to_spare;
use crate::recent::Recent;
use crate::side_work::TimeShare;
use crate::turn::Turns;
use crate::{Audits, Hash, Notice, Output, Recomputed, ShardId, Time};

/// Ranking all workers costs more than most inputs, so unchanged duties are looked at only this often, ms.
const LOOK_MS: u64 = 100;

/// Checks that may fail from one start before an earlier one is used.
const MAX_FAILURES: u32 = 2;

/// Checks that this peer has set itself and not yet done, at most.
const MAX_OWN: usize = 8;

/// Beyond this many receipts, an idle machine's check gets one only if it finds a difference.
const MAX_IDLE_RECEIPTS: usize = 1024;

#[derive(Debug)]
struct Job {
    duty: Duty,
    work: Work,
    /// Its number in the shell; `None` while starts are missing.
    number: Option<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Checker {
    job: Option<Job>,
    /// The checks that were handed to the shell.
    begun: u64,
    due: Turns<Duty>,
    /// The duties whose turn has come, but whose work begins only after a pause.
    delayed: Turns<Duty>,
    own: BTreeSet<Scope>,
    next_look: Time,
    was_trained: bool,
    /// The failed checks, by the chapter at whose start they began.
    failures: Recent<u64, u32>,
    /// The first chapter that this peer may still check unasked.
    next_idle: u64,
    /// Whether other nodes use this machine's processor, so that idle time is not free.
    shares_processor: bool,
    has_told_deadlock: bool,
    time_share: TimeShare,
    counts: Audits,
}

impl Checker {
    pub(crate) fn share_processor(&mut self) {
        self.shares_processor = true;
    }

    /// This peer is to recompute `scope` itself.
    pub(crate) fn want(&mut self, scope: Scope) {
        if self.own.len() < MAX_OWN {
            self.own.insert(scope);
        }
    }

    /// The open duties of the ledger, and this peer's own.
    fn duties<'a>(&'a self, known: &'a Known) -> impl Iterator<Item = Duty> + 'a {
        let own = self.own.iter().map(|&scope| Duty { reason: Reason::Own, scope });
        known.open_duties().chain(own)
    }

    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        if !known.takes_work() {
            self.own.clear();
            return self.stop(out);
        }

        let due = BTreeSet::from_iter(self.duties(known).filter(|it| turns::is_due(it, known)));
        let is_trained = known.is_trained();
        let has_news =
            self.was_trained != is_trained || !self.due.waiting().eq(due.iter().copied());
        self.was_trained = is_trained;
        self.due.track(due, known.now());
        if self.job.as_ref().is_some_and(|job| !self.is_wanted(job, known)) {
            self.stop(out);
        }
        if !known.only_listens() && (has_news || known.now() >= self.next_look) {
            self.next_look = known.now().after(LOOK_MS);
            self.choose(known, out);
            self.report_deadlock(known, out);
        }
        self.begin(known, out);

        if self.has_job(Reason::Sample) {
            self.time_share.update(has_trainers_to_spare(known), known);
        }
    }

    fn has_job(&self, reason: Reason) -> bool {
        self.job.as_ref().is_some_and(|job| job.duty.reason == reason)
    }

    fn is_wanted(&self, job: &Job, known: &Known) -> bool {
        if job.duty.reason == Reason::Idle {
            return known.own().jobs().next().is_none() && known.own().sealed.is_none();
        }
        self.duties(known).any(|duty| duty == job.duty)
    }

    /// Takes the most pressing duty whose turn has come. Of running checks, only an idle one gives way to it.
    fn choose(&mut self, known: &Known, out: &mut Outbox) {
        let is_idle = self.has_job(Reason::Idle);
        if !is_idle && self.job.as_ref().is_some_and(|job| job.number.is_some()) {
            return;
        }

        let peers = LazyCell::new(|| turns::candidates(known));
        let mut ready = Vec::from_iter(
            self.due
                .waiting()
                .filter_map(|duty| Some((duty, turns::turn_ms(&duty, &peers, known)?))),
        );
        // Peers would all begin with the same sample, so each prefers those at which its turn is early.
        ready.sort_by_key(|&(duty, turn_ms)| (duty.reason == Reason::Sample).then_some(turn_ms));
        let mut delayed = Vec::new();
        let mut next = None;
        for (duty, turn_ms) in ready {
            let Some(job) = self.job_for(duty, turn_ms, known) else { continue };
            // A detour waits, because the starts and results may only be late. A repeated dissent waits, because the
            // maker's turn may have come at the same moment.
            if job.work.is_detour(&duty) || turns::is_repeat(&duty, known) {
                delayed.push(duty);
                if self.delayed.turn(duty, known.now(), known.config().silent_ms) == 0 {
                    continue;
                }
            }
            next = Some(job);
            break;
        }
        self.delayed.track(delayed, known.now());

        let can_go_on = self.job.as_ref().is_some_and(|job| {
            job.number.is_some() || Work::with_starts(job.work.scope, known).is_some()
        });
        if next.is_none() && is_idle && can_go_on {
            return;
        }
        self.stop(out);
        self.job = next.or_else(|| self.idle_job(known));
    }

    fn job_for(&self, duty: Duty, turn_ms: u64, known: &Known) -> Option<Job> {
        let is_taken = self.job.as_ref().is_some_and(|job| job.duty == duty);
        if self.due.turn(duty, known.now(), 1) < turn_ms && !is_taken {
            return None;
        }

        let is_spoiled = |since| self.failures.get(&since).is_some_and(|it| *it >= MAX_FAILURES);
        Some(Job { duty, work: Work::of(&duty, is_spoiled, known)?, number: None })
    }

    /// The earliest chapter that a spare peer can still check.
    fn idle_job(&mut self, known: &Known) -> Option<Job> {
        let plan = known.plan();
        let is_free = !self.shares_processor
            && known.history_steps() > 0
            && !known.is_trained()
            && turns::is_spare(known.me(), known);
        if !is_free {
            return None;
        }

        let peers = turns::candidates(known);
        let end = known.ledger().finished_chapters();
        let kept = end.saturating_sub(plan.chapter_of(known.history_steps()));
        (self.next_idle.max(kept)..end).find_map(|chapter| {
            let scope = Scope::whole(chapter);
            let duty = Duty { reason: Reason::Idle, scope };
            let is_open = known.ledger().passes(scope).next().is_none()
                && known.claims().has_all(scope, plan)
                && turns::is_due(&duty, known)
                && turns::volunteers(chapter, &peers, known);
            let work = Work::with_starts(scope, known).filter(|_| is_open)?;
            self.next_idle = chapter + 1;
            Some(Job { duty, work, number: None })
        })
    }

    /// Hands the job to the shell once its starts are here.
    fn begin(&mut self, known: &Known, out: &mut Outbox) {
        let Some(job @ Job { number: None, .. }) = &mut self.job else { return };
        let Work { scope, starts } = job.work.clone();
        if !starts.iter().all(|start| {
            known.held(start.shard, start.step).is_some_and(|it| it.blob == start.blob)
        }) {
            return;
        }

        self.begun += 1;
        job.number = Some(self.begun);
        self.time_share = TimeShare::for_sample(scope.chapter, known);
        out.hold_all(starts.iter().map(|start| start.blob.hash));
        out.push(Output::Check { number: self.begun, scope, starts });
    }

    fn stop(&mut self, out: &mut Outbox) {
        if let Some(Job { work, number: Some(_), .. }) = self.job.take() {
            out.push(Output::StopCheck);
            out.release_all(work.starts.iter().map(|start| start.blob.hash));
        }
    }

    /// The shell has done a check, or has failed.
    pub(crate) fn checked(
        &mut self,
        number: u64,
        made: Option<&Recomputed>,
        known: &Known,
        out: &mut Outbox,
    ) {
        let job = self.job.take_if(|job| job.number == Some(number));
        let Some(Job { duty, work, .. }) = job else { return };
        out.release_all(work.starts.iter().map(|start| start.blob.hash));
        let Some(made) = made else {
            *self.failures.entry(work.scope.since) += 1;
            self.counts.unchecked += 1;
            self.next_look = known.now().after(known.config().retry_ms);
            return;
        };

        self.next_look = known.now();
        // If this check was a detour, its pause must not count for the repeat that may follow.
        self.delayed = Turns::default();
        self.own.retain(|scope| !work.scope.includes(*scope) && *scope != duty.scope);
        if work.scope.depth == Depth::AllLayers {
            self.counts.checked += 1;
        } else {
            self.counts.probed += 1;
        }

        let (outcome, comparison) = work.judge(&duty, made, known);
        let ledger = known.ledger();
        let is_extra = duty.reason == Reason::Idle && outcome == Outcome::Equal;
        if is_extra && ledger.receipts().len() >= MAX_IDLE_RECEIPTS {
            return;
        }
        let confirms = |other: &Duty| *other == duty || work.confirms(other, known);
        let receipt =
            ledger.next_receipt(known.me(), work.scope, turns::own_work(&duty, known), confirms);
        out.signal(Signal::Checked(Receipt { outcome, comparison, ..receipt }));
    }

    fn report_deadlock(&mut self, known: &Known, out: &mut Outbox) {
        let deadlock = self.due.waiting().find(|duty| turns::is_deadlocked(duty, known));
        if let Some(duty) = deadlock
            && !self.has_told_deadlock
        {
            out.notify(Notice::Undecided { chapter: duty.scope.chapter });
        }
        self.has_told_deadlock = deadlock.is_some();
    }

    /// The results of `chapter` and of all later ones are void.
    pub(crate) fn roll_back(&mut self, chapter: u64, out: &mut Outbox) {
        self.stop(out);
        self.own.retain(|scope| scope.chapter < chapter);
        self.next_idle = self.next_idle.min(chapter);
        self.failures = Recent::default();
        self.due = Turns::default();
    }

    /// The store lost a blob.
    pub(crate) fn lost(&mut self, hash: Hash, out: &mut Outbox) {
        let mut starts = self.job.iter().flat_map(|job| &job.work.starts);
        if starts.any(|start| start.blob.hash == hash) {
            self.stop(out);
        }
    }

    /// Whether the current check should get only the time in which there is nothing to train.
    pub(crate) fn yields_to_training(&self, known: &Known) -> bool {
        self.job.as_ref().is_some_and(|job| match job.duty.reason {
            Reason::Idle => true,
            Reason::Sample => {
                known.ledger().tally().percent(job.duty.scope.chapter) < ALL
                    && self.due.waiting().all(|duty| duty.reason == Reason::Sample)
                    && !self.time_share.takes_turns(known)
            }
            // Where batches stream between machines, one that is slowed by a check would slow all.
            Reason::First(_) => !known.plan().is_by_chapter() && known.workers().next().is_some(),
            Reason::Dispute(_) | Reason::Own | Reason::Last(_) => false,
        })
    }

    /// The checkpoints that open checks begin with. If a first result or a disputed one proves wrong, the run resumes there.
    pub(crate) fn starts(&self, known: &Known) -> BTreeSet<(ShardId, u64)> {
        let duties = self.duties(known).map(|duty| {
            let may_resume = matches!(duty.reason, Reason::First(_) | Reason::Dispute(_));
            let depth = if may_resume { Depth::AllLayers } else { duty.scope.depth };
            let lag = if may_resume { known.plan().feedback_lag().unwrap_or(0) } else { 0 };
            Scope { chapter: duty.scope.chapter + lag, depth, branch: None, ..duty.scope }
        });
        let scopes = BTreeSet::from_iter(duties.chain(self.job.iter().map(|job| job.work.scope)));
        scopes.into_iter().flat_map(|scope| scope.starts(known.plan())).collect()
    }

    pub(crate) fn view(&self, known: &Known) -> ChecksView {
        let job = self.job.as_ref();
        let is_running = job.is_some_and(|job| job.number.is_some());
        let starts = job.into_iter().flat_map(|job| &job.work.starts);
        ChecksView {
            wanted: starts.filter(|_| !is_running).map(|start| (start.shard, start.step)).collect(),
            is_open: self.duties(known).next().is_some(),
            is_checking: job.is_some_and(|job| job.duty.reason != Reason::Idle),
            is_urgent: job.is_some() && !self.yields_to_training(known),
            is_long: is_running && self.has_job(Reason::Sample) && self.time_share.is_long(),
            counts: self.counts,
        }
    }
}
