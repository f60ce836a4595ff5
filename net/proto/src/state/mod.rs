//! The state machine of one peer: its knowledge, its duties and their order.
//!
//! Rule: duties act on knowledge, not on particular messages, and do not call each other. They all run
//! after an input that brings news, and at every tick.

mod beats;
mod intake;

use std::collections::BTreeSet;

use self::beats::Beats;
use crate::flow::announcements::Announcer;
use crate::flow::flow_control::FlowControl;
use crate::flow::starvation::Starvation;
use crate::jobs::Jobs;
use crate::jobs::whole_chapters::WholeChapters;
use crate::known::Known;
use crate::lifecycle::completion::Completion;
use crate::lifecycle::shutdown::{may_stop, nobody_waits};
use crate::outbox::{Effect, Outbox};
use crate::placement::{Placer, pace, team};
use crate::replication::checkpoint_eviction;
use crate::replication::fetches::Fetcher;
use crate::seal::checker::Checker;
use crate::seal::sync::LedgerSync;
use crate::side_work::quick_fit::{FitCommand, FitNews, QuickFit};
use crate::side_work::scores::Scorer;
use crate::timers::Timers;
use crate::{
    BlobRef, Config, Input, Message, NodeId, Output, Pace, Role, RunPlan, ScorePart, Seal, Signer,
    Snapshot, Time, Unkeyed, WholeChapter,
};

/// One peer's view of a run, and its share in it.
///
/// A `State` does no IO. The program around it, the *shell*, drives it in this order:
///
/// 1. Create it with [`with_plan`](Self::with_plan).
/// 2. Turn on the optional behaviour that the shell supports, such as [`measure_link`](Self::measure_link),
///    [`share_last_score`](Self::share_last_score) and [`queue_short_steps`](Self::queue_short_steps).
/// 3. Pass what is already on disk to [`handle`](Self::handle), as [`Input::RestoredLedger`] and [`Input::Restored`].
/// 4. Call `handle` for every event, and carry out its outputs in order. The answer to an output is a later input.
/// 5. After each call, ask [`next_wakeup`](Self::next_wakeup), and pass [`Input::Wakeup`] at that time.
/// 6. Stop at [`Output::Finished`]. To get there before the run's end, pass [`Input::Leave`].
///
/// [`snapshot`](Self::snapshot) and the other methods that take `&self` may be called at any time.
#[derive(Debug)]
pub struct State {
    known: Known,
    placement: Placer,
    jobs: Jobs,
    whole_chapters: WholeChapters,
    starvation: Starvation,
    flow_control: FlowControl,
    announcer: Announcer,
    fetcher: Fetcher,
    scoring: Scorer,
    quick_fit: Option<QuickFit>,
    checker: Checker,
    ledger_sync: LedgerSync,
    signer: Box<dyn Signer>,
    /// The ledger's version and the number of its receipts, when it was last given to the shell to keep.
    kept_ledger: (u64, usize),
    /// The faulty machines that the user was told of.
    reported: BTreeSet<NodeId>,
    completion: Completion,
    timers: Timers,
    beats: Beats,
    out: Outbox,
    /// The outputs for the current input.
    outputs: Vec<Output>,
}

impl State {
    /// A peer that has just started, at `now`.
    pub fn with_plan(me: NodeId, role: Role, plan: RunPlan, mut config: Config, now: Time) -> Self {
        if plan.refreshed {
            // The next chapter is trained while the previous one is being read.
            config.window = config.window.max(plan.chapter_steps.saturating_mul(2));
        }
        Self {
            known: Known::new(me, role, plan, config, now),
            placement: Placer::default(),
            jobs: Jobs::default(),
            whole_chapters: WholeChapters::default(),
            starvation: Starvation::default(),
            flow_control: FlowControl::default(),
            announcer: Announcer::default(),
            fetcher: Fetcher::new(now),
            scoring: Scorer::default(),
            quick_fit: None,
            checker: Checker::default(),
            ledger_sync: LedgerSync::default(),
            signer: Box::new(Unkeyed),
            kept_ledger: (0, 0),
            reported: BTreeSet::new(),
            completion: Completion::default(),
            timers: Timers::new(now),
            beats: Beats::default(),
            out: Outbox::new(me),
            outputs: Vec::new(),
        }
    }

    /// Handles an input at `now`, and returns the commands to carry out, in order.
    ///
    /// Never fails: an invalid message is ignored, and its sender is blamed.
    pub fn handle(&mut self, input: Input, now: Time) -> Vec<Output> {
        self.known.set_now(now);
        let revision = self.known.revision();
        let is_for_duty = self.is_for_duty(&input);
        let is_message = matches!(input, Input::Received { .. });

        self.take_in(input);
        self.absorb();
        if self.known.revision() != revision {
            // Messages and the cost of settling both grow with the room, so a large room's news is settled in batches.
            self.timers.tick_soon(if is_message { self.known.members().round() - 1 } else { 0 });
        }
        if is_for_duty || now >= self.next_wakeup() {
            self.settle();
        } else if !self.timers.is_finished() && self.known.plan().is_by_chapter() {
            self.jobs.hand_out(&self.known, &mut self.out);
            self.absorb();
        }

        loop {
            // Settling costs more than a message, so it is done once for all of them.
            let said = self.out.take_loopback();
            if said.is_empty() {
                self.keep_ledger();
                return std::mem::take(&mut self.outputs);
            }
            for message in said {
                self.on_message(self.known.me(), message);
            }
            self.absorb();
            self.settle();
        }
    }

    /// Puts the ledger's changes before all other outputs, so that no stored checkpoint is ever uncovered.
    fn keep_ledger(&mut self) {
        let ledger = self.known.ledger();
        let (version, receipts) = self.kept_ledger;
        if version != ledger.version() {
            self.outputs.insert(0, Output::KeepLedger(Box::new(ledger.page_from(receipts))));
            self.kept_ledger = (ledger.version(), ledger.receipts().len());
        }
    }

    /// Whether `input` can give a duty work even if it adds no knowledge.
    fn is_for_duty(&self, input: &Input) -> bool {
        if let Input::Received { message, .. } = input {
            matches!(message, Message::Request { .. } | Message::Announce { .. } | Message::Call(_))
        } else if let Input::Trained { checkpoint: None, .. } = input {
            // Only its own job reads a step inside a branch.
            !self.known.plan().is_by_chapter()
        } else {
            !matches!(input, Input::Speed(_))
        }
    }

    /// When `handle(Input::Wakeup, …)` must be called next, at the latest.
    pub fn next_wakeup(&self) -> Time {
        self.timers.next()
    }

    /// This peer's knowledge now.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot::of(&self.known)
    }

    /// The seal of the model of the last [`Notice::Complete`](crate::Notice::Complete), unless that was retracted.
    pub fn seal(&self) -> Option<Seal> {
        self.known.seal()
    }

    /// Runs each duty once.
    ///
    /// A duty only reads [`Known`]. It queues its effects, and publishes a view of itself. [`Self::absorb`] applies
    /// the queued effects, so that the next duty sees them. A duty therefore runs after the duties whose results it
    /// reads. What it needs from a later duty reaches it in the next round.
    fn settle(&mut self) {
        self.timers.tick(self.known.now());
        if self.timers.is_finished() {
            return;
        }

        // The knowledge comes first, so that no duty counts on a peer that is gone, or on an outdated start.
        for (peer, role) in self.known.expire() {
            self.on_gone(peer, role, false);
        }
        self.absorb();
        let link = self.fetcher.test_link(&self.known, &mut self.out);
        self.known.publish_link_test(self.fetcher.is_testing_link());
        if self.known.set_link(link) {
            self.timers.beat_now(self.known.now());
        }
        self.known.update();
        self.known.publish_check_starts(self.checker.starts(&self.known));

        // The jobs decide which checkpoints are still needed, and which batches to request.
        self.settle_training();
        checkpoint_eviction::settle(&self.known, &mut self.out);
        self.absorb();
        self.flow_control.settle(&self.known, &mut self.out);
        self.known.publish_lacking(self.flow_control.view());
        self.absorb();

        // Jobs, checks and the fit have to name the blobs that they lack before the fetcher ranks them.
        let had_long_side_work = self.known.has_long_side_work(self.known.me());
        self.checker.settle(&self.known, &mut self.out);
        self.known.publish_checks(self.checker.view(&self.known));
        self.absorb();
        self.settle_fit();
        self.fetcher.settle(&self.known, &mut self.out);
        self.known.publish_routes(self.fetcher.routes());
        self.absorb();
        // The fetcher has chosen the checkpoints that are rebuilt from means instead.
        self.jobs.follow_means(&self.known, &mut self.out);
        self.absorb();

        // The announcer drops the batches that nobody needs, which makes room for further steps.
        self.announcer.settle(&self.known, &mut self.out);
        self.absorb();
        self.jobs.hand_out(&self.known, &mut self.out);
        self.absorb();

        // A peer's turn to score depends on its jobs, check and fit.
        self.scoring.settle(&self.known, &mut self.out);
        self.known.publish_scoring(self.scoring.view(&self.known));
        let has_long_side_work = self.known.has_long_side_work(self.known.me());
        // Until the others know, they leave branches to this peer, or take its own.
        if has_long_side_work != had_long_side_work {
            self.timers.beat_now(self.known.now());
        }
        self.absorb();

        // Completion waits for all other work. The heartbeat comes last, to tell the outcome of the whole round.
        self.completion.settle(&self.known, &mut self.out);
        self.absorb();
        self.finish();
    }

    /// Decides what this peer trains: first its leases, and then the jobs that carry them out.
    fn settle_training(&mut self) {
        // A whole chapter replaces all leases and jobs.
        if self.whole_chapters.settle(&self.known, &mut self.out) {
            self.jobs.roll_back(0, &self.known, &mut self.out);
            self.absorb();
        }
        self.known.publish_whole_chapter(self.whole_chapters.is_busy());
        if self.whole_chapters.is_busy() {
            return;
        }

        // Branches that are over must be closed first, or this peer would seem too busy for another.
        if self.known.plan().is_by_chapter() {
            self.jobs.follow(&self.known, &mut self.out);
            self.absorb();
        }
        self.placement.settle(&self.known, &mut self.out);
        self.known.publish_backup(self.placement.backup());
        self.known.publish_moves(self.placement.view());
        self.absorb();

        // A job rolls back if its reader starves.
        self.starvation.settle(&self.known, &mut self.out);
        self.known.publish_starving(self.starvation.view(&self.known));
        self.absorb();
        self.jobs.settle(&self.known, &mut self.out);
        self.absorb();
    }

    fn settle_fit(&mut self) {
        let Some(fit) = &mut self.quick_fit else { return };
        fit.settle(&self.known);
        self.known.publish_fit(fit.view(&self.known));
    }

    /// Stops if this peer may, or else sends a heartbeat that is due and plans the next tick.
    fn finish(&mut self) {
        if may_stop(&self.known, self.completion.is_done()) {
            self.timers.finish();
            self.outputs.push(Output::Broadcast(Message::Goodbye));
            self.outputs.push(Output::Finished);
            return;
        }

        let own = self.known.own();
        let is_by_chapter = self.known.plan().is_by_chapter();
        let is_at_rest = (self.completion.is_done() || (own.paused && is_by_chapter))
            && !self.known.is_leaving();
        // The end of a branch's shard is an input, and until then no other work can begin.
        let is_busy = is_by_chapter && !own.jobs.in_trainer.is_empty();

        let config = self.known.config();
        let slow_ms = if is_at_rest {
            Some(config.quiet_interval_ms(self.known.members().iter().count()))
        } else if is_busy {
            Some(config.longest_working_interval_ms())
        } else {
            None
        };
        self.beat(slow_ms);
        if is_at_rest || is_busy {
            self.timers.skip_ticks(self.known.next_silence());
        }
    }

    /// Publishes the views that have changed.
    fn publish(&mut self) {
        if let Some(jobs) = self.jobs.view() {
            self.known.publish_jobs(jobs);
        }
        if let Some(batches) = self.announcer.view() {
            self.known.publish_batches(batches);
        }
    }

    /// Applies the queued effects in order, including the ones that they cause, and then publishes the changed views.
    fn absorb(&mut self) {
        while let Some(effect) = self.out.next() {
            match effect {
                Effect::Output(output) => self.outputs.push(output),
                Effect::Signal(signal) => self.on_signal(signal),
                Effect::Heartbeat(first) => {
                    self.publish();
                    let heartbeat = self.heartbeat();
                    for to in first {
                        self.out.send(to, heartbeat.clone());
                    }
                    self.out.broadcast(heartbeat);
                }
            }
        }
        self.publish();
    }

    fn heartbeat(&mut self) -> Message {
        Message::Heartbeat(self.known.heartbeat(self.timers.next_heartbeat()))
    }
}

/// What a shell may tell or ask besides inputs and outputs. A shell that uses none of it still works.
impl State {
    /// Whether every peer that wants the model has it.
    pub fn all_have_model(&self) -> bool {
        nobody_waits(&self.known)
    }

    /// For a shell without a trainer: checkpoints are fetched whole, and never made from changes.
    pub fn disable_merging(&mut self) {
        self.known.disable_merging();
    }

    /// From now on [`Output::Evaluate`] may ask for a part of the last score. All peers must have the same test samples.
    pub fn share_last_score(&mut self) {
        self.known.share_last_score();
    }

    /// The parts of the last score that have arrived.
    pub fn score_parts(&self) -> impl Iterator<Item = &ScorePart> {
        self.known.score_parts().into_iter().flat_map(|parts| parts.values())
    }

    /// For a peer without test samples: it scores no epoch, and waits for no score.
    pub fn skip_scores(&mut self) {
        self.known.skip_scores();
    }

    /// Hands more than [`MAX_TRAIN_IN_FLIGHT`](crate::MAX_TRAIN_IN_FLIGHT) steps of a branch to the trainer if they
    /// are short, so that it can answer several at once.
    pub fn queue_short_steps(&mut self) {
        self.jobs.queue_short_steps(self.known.plan());
    }

    /// From now on, times fetches and announces the speed of the link, so that work is not placed behind a slow one.
    ///
    /// `branch_bytes` is the expected size of all results of a branch. The shell must serve the blobs that
    /// [`speed_test_len`](crate::speed_test_len) knows.
    pub fn measure_link(&mut self, branch_bytes: u64) {
        self.known.expect_branch_bytes(branch_bytes);
        // Streams of activations would hide the link's speed, and their placement does not use it.
        if self.known.plan().is_by_chapter() {
            self.fetcher.measure_link();
        }
    }

    /// Whether this peer reaches the others by Wi-Fi. All such peers share one channel, so each further trainer slows the others.
    pub fn set_wireless(&mut self, is_wireless: bool) {
        self.known.set_wireless(is_wireless);
    }

    /// The speeds of all workers, and why some are idle.
    pub fn paces(&self) -> Vec<Pace> {
        pace::paces(&self.known)
    }

    /// From now on receipts are signed and verified with this key. Call it before any input.
    pub fn sign_with(&mut self, signer: Box<dyn Signer>) {
        self.signer = signer;
    }

    /// Other nodes use this machine's processor too, so this one checks nothing unasked.
    pub fn share_processor(&mut self) {
        self.checker.share_processor();
    }

    /// Whether the current check should get only the time in which there is nothing to train.
    /// The answer can change with every input.
    pub fn check_yields_to_training(&self) -> bool {
        self.checker.yields_to_training(&self.known)
    }

    /// The run is complete only with a quick model, which peers fit from the file `inputs`.
    pub fn expect_fit(&mut self, inputs: BlobRef) {
        let fit = self.quick_fit.insert(QuickFit::new(inputs));
        self.known.publish_fit(fit.view(&self.known));
    }

    /// The next command for the quick model's fit. Call it after each input.
    pub fn take_fit_command(&mut self) -> Option<FitCommand> {
        self.quick_fit.as_mut()?.take_command()
    }

    /// Tells of the quick model's files. The resulting outputs come with those of the next input.
    pub fn on_fit(&mut self, news: FitNews) {
        let Some(fit) = &mut self.quick_fit else { return };
        fit.on_news(news, &self.known, &mut self.out);
        self.known.publish_fit(fit.view(&self.known));
        self.timers.beat_now(self.known.now());
    }

    /// Whether `peer` has the quick model or can make it, if the run needs one.
    pub fn has_fit_files(&self, peer: NodeId) -> bool {
        self.quick_fit.is_none() || self.known.fit_files_of(peer).suffice()
    }

    /// Whether this peer's data set is still arriving.
    pub fn set_downloading(&mut self, is_downloading: bool) {
        self.known.set_downloading(is_downloading);
    }

    /// Whether this peer trains alone, so that no other waits for the news of each result.
    pub fn trains_alone(&self) -> bool {
        team::trains_alone(&self.known)
    }

    /// From now on the shell calls [`Self::take_whole_chapter`] after each input.
    pub fn allow_whole_chapters(&mut self) {
        self.whole_chapters.enable();
    }

    /// The chapter that the trainer is to train as a whole, once.
    pub fn take_whole_chapter(&mut self) -> Option<WholeChapter> {
        self.whole_chapters.take()
    }

    /// Answers [`Self::take_whole_chapter`]. `ends` has each shard's checkpoint, which is in the store, with its mean
    /// loss in millionths, and is empty after a failure. A wakeup must follow.
    pub fn on_whole_chapter(&mut self, ends: &[(BlobRef, u64)]) {
        self.whole_chapters.trained(ends, &self.known, &mut self.out);
    }

    /// The peer whose work this one waits for, if it has nothing to train.
    pub fn awaited(&self) -> Option<NodeId> {
        self.known.awaited()
    }
}

#[cfg(test)]
mod tests;
