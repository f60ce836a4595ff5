//! Routes inputs and signals to the knowledge and to the duties that wait for them.

use std::collections::BTreeSet;

use super::State;
use crate::jobs::Answered;
use crate::outbox::Signal;
use crate::seal::ledger::MAX_PAGE;
use crate::{
    Hash, Heartbeat, Input, Lease, MAX_LIST, Message, NodeId, Notice, Output, Page, Receipt, Role,
    ShardId, speed_test_len,
};

const FALSE_BATCH: &str = "an activation batch of the wrong shape or with numbers out of range";

const FALSE_BYTES: &str = "bytes that do not have the hash they were asked for by";

impl State {
    pub(super) fn take_in(&mut self, input: Input) {
        let Self { known, jobs, out, .. } = self;
        match input {
            Input::Wakeup => {}
            Input::Connected(peer) => self.on_connected(peer),
            Input::Disconnected(peer) => {
                known.disconnected(peer);
                self.abandon_fetches(peer);
            }
            Input::Received { from, message } => self.on_message(from, message),
            Input::Loaded { load, ok, .. } => jobs.loaded(load, ok, known, out),
            Input::Trained { load, step, batch, checkpoint, .. } => {
                jobs.trained(Answered { load, step }, batch, checkpoint, known, out);
            }
            Input::Refreshed { load, step, batch, .. } => {
                jobs.refreshed(Answered { load, step }, batch, known, out);
            }
            Input::Refused { load, step, bad, .. } => {
                jobs.refused(Answered { load, step }, bad, known, out);
            }
            Input::Diverged { step } => self.on_diverged(step),
            Input::Merged { shard, step, outcome } => {
                jobs.merged(shard, step, outcome, known, out);
            }
            Input::Fetched { hash } => self.on_fetched(hash),
            Input::FetchFailed { hash, from, lied } => {
                known.note_failed_fetch(hash, from);
                self.on_fetch_failed(hash, from);
                if lied {
                    self.on_lie(from, FALSE_BYTES);
                }
            }
            Input::Lost { hash } => self.on_lost(hash),
            Input::Unusable { shard, step } => {
                known.unreadable(shard, step, out);
                known.revoke_completion(step);
            }
            Input::Checked { number, made } => {
                self.checker.checked(number, made.as_ref(), known, out)
            }
            Input::Assembled => self.completion.assembled(),
            Input::Evaluated(score, details) => self.scoring.scored(score, details, known, out),
            Input::Speed(speed) => {
                if known.set_speed(speed) {
                    self.timers.beat_now(known.now());
                }
            }
            Input::RestoredLedger(page) => {
                known.learn_page(*page, &*self.signer);
                // What was discarded or found before this start is no news.
                known.follow_discards(out);
                self.reported.clone_from(known.ledger().faulty());
            }
            Input::Restored(checkpoint) => known.restore(checkpoint, out),
            Input::Leave => {
                known.leave();
                self.timers.beat_now(known.now());
            }
            Input::Pause | Input::Resume => {
                known.pause(input == Input::Pause);
                self.timers.beat_now(known.now());
            }
        }
    }

    pub(super) fn on_signal(&mut self, signal: Signal) {
        let Self { known, out, .. } = self;
        match signal {
            Signal::Leases(leases) => self.merge_leases(self.known.me(), &leases),
            Signal::Made(checkpoint) => {
                // Stored before it is announced.
                known.made(checkpoint, out);
                out.broadcast(Message::Checkpoints(vec![checkpoint]));
            }
            Signal::MadeChange(change) => {
                known.made_change(change, out);
                out.broadcast(Message::Changes(vec![change]));
                known.retry_uncovered(out);
            }
            Signal::Merged(checkpoint, mean) => {
                known.made_change(mean, out);
                let accepted = known.checkpoints().at(checkpoint.shard, checkpoint.step);
                // A copy is announced with the next heartbeat, like a fetched one. Federated results can have rivals, which peers
                // must see soon.
                let is_copy = mean.by != known.me()
                    && accepted.is_some_and(|entry| entry.checkpoint == checkpoint);
                known.made(checkpoint, out);
                if !is_copy || known.plan().is_private() {
                    out.broadcast(Message::Merged { checkpoint, mean });
                }
            }
            Signal::DropChange(change) => known.drop_change(&change, out),
            Signal::FalseChange(hash) => known.refuse_change(hash, out),
            Signal::MadeBatch(batch) => self.announcer.made(batch, out),
            Signal::Ended(shard) => {
                let steps = known.plan().steps;
                known.note_progress(shard, steps);
                self.flow_control.request(shard, steps, known, out);
            }
            Signal::Restarted(shard) => self.starvation.forget(shard),
            Signal::AskLater(shard, step) => self.flow_control.ask_later(shard, step, known),
            Signal::AskAgain(shard) => self.flow_control.ask_again(shard),
            Signal::Unreadable(shard, step) => known.unreadable(shard, step, out),
            Signal::DropCheckpoint(shard, step) => known.drop_checkpoint(shard, step, out),
            Signal::FirstTable(step) => known.set_first_table(step),
            Signal::Undelivered(shard, step) => known.suspect_holders(shard, step),
            Signal::Straggler(peer) => known.bench(peer),
            Signal::Retry(shard) => known.retry(shard),
            Signal::Here(hash) => self.on_fetched(hash),
            Signal::Corrupt(hash) => self.on_lost(hash),
            Signal::FalseBatch(peer) => self.on_lie(peer, FALSE_BATCH),
            Signal::Recompute(scope) => self.checker.want(scope),
            Signal::Checked(receipt) => self.on_checked(receipt),
            Signal::Uncovered(holder) => self.ledger_sync.ask(holder, known, out),
            Signal::Scored(score) => known.learn_score(score, out),
            Signal::ScoredPart(part) => known.learn_score_part(part, out),
            Signal::Complete => known.complete(),
            Signal::Sealed => known.seal_model(),
        }
    }

    fn on_connected(&mut self, peer: NodeId) {
        self.known.connected(peer);
        let heartbeat = self.heartbeat();
        self.out.send(peer, heartbeat);
        for spans in self.known.provenance().merged_spans(self.known.plan()).chunks(MAX_LIST) {
            self.out.send(peer, Message::Provenance(spans.to_vec()));
        }
    }

    pub(super) fn on_message(&mut self, from: NodeId, message: Message) {
        let Self { known, out, .. } = self;
        if !message.is_bounded() {
            return known.blame(from, "a message with a list longer than any honest one", out);
        }
        if message.largest_blob() > known.plan().most_bytes {
            return known.blame(from, "more bytes than anything in this run has", out);
        }
        let is_other = from != known.me() && message != Message::Goodbye;
        // Receipts are signed, and a barred peer may have the one that ends a dispute.
        let is_evidence = matches!(
            message,
            Message::Receipt(_) | Message::LedgerWanted(_) | Message::Ledger { .. }
        );
        if is_other && !known.admit(from) && !is_evidence {
            return;
        }

        let has_results = message.has_results();
        if has_results {
            known.note_announcement(from);
        }
        let version = known.ledger().version();

        match message {
            Message::Heartbeat(heartbeat) => self.on_heartbeat(from, heartbeat),
            Message::Leases(leases) => self.merge_leases(from, &leases),
            Message::Checkpoints(list) => {
                for checkpoint in list {
                    known.learn_from(checkpoint, from, out);
                }
            }
            Message::Changes(list) => {
                for change in list {
                    known.learn_change(change, from, out);
                }
            }
            Message::Merged { checkpoint, mean } => {
                known.learn_from(checkpoint, from, out);
                known.learn_change(mean, from, out);
            }
            Message::Score(_) | Message::ScorePart(_) | Message::Request { .. }
                if known.is_forked(from) => {}
            Message::Score(score) => known.learn_score(score, out),
            Message::ScorePart(part) => known.learn_score_part(part, out),
            Message::Goodbye => {
                if let Some(role) = known.depart(from) {
                    self.on_gone(from, role, true);
                }
            }
            Message::Request { seq, reader, shards, from: step, until } => {
                if known.is_new_request(from, seq) {
                    self.on_request(from, reader, &shards, step, until);
                }
            }
            Message::Announce { basis, .. } if basis != known.basis() => {}
            Message::Announce { mut batches, .. } => {
                batches.retain(|batch| known.accepts_batches(batch.shard, from));
                known.announces(from, |shard| batches.iter().any(|batch| batch.shard == shard));
                self.jobs.announced(from, &batches, known, out);
            }
            Message::Provenance(spans) => {
                let others = known.learn_merged_branches(spans, from);
                known.learn_provenance(others);
            }
            Message::Receipt(receipt) => {
                known.learn_receipt(*receipt, &*self.signer);
                self.follow_verdicts();
            }
            Message::LedgerWanted(counts) => self.ledger_sync.answer(from, counts, known, out),
            Message::Ledger { page, digest } => self.on_ledger(from, *page, digest),
            Message::Call(called) => self.on_call(called),
            Message::Alive | Message::Posted => {}
        }
        if has_results || version != self.known.ledger().version() {
            self.known.retry_uncovered(&mut self.out);
        }
    }

    fn on_heartbeat(&mut self, from: NodeId, mut heartbeat: Heartbeat) {
        let Some(is_new) = self.known.on_heartbeat(from, &mut heartbeat) else { return };
        if is_new {
            self.out.notify(Notice::PeerJoined { peer: from, role: heartbeat.role });
            // A broadcast for each newcomer would cost N² of them at a joint start.
            let answer = self.heartbeat();
            self.out.send(from, answer);
        }

        self.merge_leases(from, &std::mem::take(&mut heartbeat.leases));
        let digest = heartbeat.ledger;
        self.known.learn_status(from, heartbeat, &mut self.out);
        self.ledger_sync.compare(from, digest, &self.known, &mut self.out);
    }

    /// Merges leases from a peer, or from this peer's own claims and hand-overs.
    fn merge_leases(&mut self, from: NodeId, leases: &[Lease]) {
        for &lease in leases {
            if self.known.merge_lease(lease, from, &mut self.out) {
                self.jobs.on_lease(lease, &self.known, &mut self.out);
            }
        }
    }

    /// `from` requests the batches of `shards` for `reader`.
    fn on_request(
        &mut self,
        from: NodeId,
        reader: ShardId,
        shards: &[ShardId],
        step: u64,
        until: u64,
    ) {
        let Self { known, starvation, out, .. } = self;
        let inputs = known.plan().inputs(reader);
        let shards: BTreeSet<ShardId> =
            shards.iter().copied().filter(|shard| inputs.contains(shard)).collect();

        if known.owner(reader) == Some(from) && !shards.is_empty() {
            known.note_progress(reader, step);
            for &shard in &shards {
                starvation.on_request((shard, reader), step, known, out);
            }
        }
        self.announcer.answer(from, &shards, &(step..until), known, out);
    }

    pub(super) fn on_gone(&mut self, peer: NodeId, role: Role, goodbye: bool) {
        if !goodbye {
            self.placement.timed_out(peer, &self.known);
        }
        self.known.forget_peer(peer);
        self.abandon_fetches(peer);
        self.out.notify(Notice::PeerLeft { peer, role, goodbye });
    }

    fn on_checked(&mut self, receipt: Receipt) {
        let receipt = receipt.signed(self.known.plan().run, &*self.signer);
        self.out.broadcast(Message::Receipt(Box::new(receipt.clone())));
        self.known.learn_receipt(receipt, &*self.signer);
        self.follow_verdicts();
    }

    fn on_ledger(&mut self, from: NodeId, page: Page, digest: u64) {
        let before = self.known.ledger().receipts().len();
        let is_full = page.receipts.len() == MAX_PAGE;
        self.known.learn_page(page, &*self.signer);
        self.follow_verdicts();
        let has_more = is_full && self.known.ledger().receipts().len() > before;
        self.ledger_sync.answered(from, digest, has_more, &self.known, &mut self.out);
    }

    /// Reports the machines that the ledger has just proved wrong, and rolls back the work that it has discarded.
    fn follow_verdicts(&mut self) {
        let Self { known, out, .. } = self;
        for machine in Vec::from_iter(known.ledger().faulty() - &self.reported) {
            self.reported.insert(machine);
            out.notify(Notice::Faulty(machine));
            known.pause(known.own().paused);
            self.timers.beat_now(known.now());
        }

        let Some(chapter) = known.follow_discards(out) else { return };
        self.jobs.roll_back(chapter, known, out);
        self.announcer.roll_back(out);
        self.scoring.roll_back();
        self.checker.roll_back(chapter, out);
        self.ledger_sync.roll_back();
        out.notify(Notice::Discarded { chapter });
        self.timers.beat_now(known.now());
    }

    fn on_fetched(&mut self, hash: Hash) {
        // A speed test does not make up for results that a peer withholds.
        if let Some(sender) = self.fetcher.sender_of(hash)
            && speed_test_len(&hash).is_none()
        {
            self.known.note_delivery(sender);
        }

        self.fetcher.fetched(hash, self.known.now());
        self.jobs.fetched(hash, &mut self.out);
        self.known.fetched(hash, &mut self.out);
        self.known.fetched_change(hash, &mut self.out);
        if let Some(fit) = &mut self.quick_fit {
            fit.fetched(hash, &mut self.out);
        }

        if !self.out.holds(hash) {
            self.out.push(Output::Drop(hash));
        }
    }

    fn on_fetch_failed(&mut self, hash: Hash, from: NodeId) {
        self.fetcher.failed(hash, from, self.known.now());
        self.jobs.not_delivered(hash, from);
        if let Some(fit) = &mut self.quick_fit {
            fit.not_delivered(hash, from, &self.known);
        }
        self.known.not_delivered(hash, from);
        self.known.lose_change(hash, from, &mut self.out);
    }

    fn abandon_fetches(&mut self, peer: NodeId) {
        for hash in self.fetcher.asked_of(peer) {
            self.on_fetch_failed(hash, peer);
        }
    }

    /// Forgets a blob that the store lost, so that it is fetched or computed again.
    fn on_lost(&mut self, hash: Hash) {
        let Self { known, out, .. } = self;
        self.jobs.lost(hash, known, out);
        self.whole_chapters.lost(hash, out);
        self.announcer.lost(hash, out);
        known.lose_change(hash, known.me(), out);
        let steps = known.lost(hash, out);
        self.scoring.lost(hash, &steps, known, out);
        self.checker.lost(hash, out);
    }

    /// Ends the run after an overflow, unless another peer's result may be the cause.
    fn on_diverged(&mut self, step: u64) {
        if !self.known.distrust_start(step, &mut self.out) && !self.known.awaits_verdict() {
            self.out.push(Output::Diverged);
        }
    }

    /// Counts a false blob, and excludes a repeat offender.
    fn on_lie(&mut self, peer: NodeId, reason: &'static str) {
        if !self.known.lied(peer, reason, &mut self.out) {
            return;
        }
        if let Some(role) = self.known.depart(peer) {
            self.on_gone(peer, role, false);
        }
        for hash in self.jobs.announced_by(peer) {
            self.on_fetch_failed(hash, peer);
        }
    }
}
