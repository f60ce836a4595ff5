//! Fixtures of unit tests: peers, plans, messages, and one peer's knowledge.
//!
//! Rule: a scene uses only the entry points of a real run, so that it cannot reach impossible states.

use crate::fake::shell::done;
use crate::known::Known;
use crate::known::own::{BatchesView, JobStatus, JobsView, Phase};
use crate::outbox::{Outbox, Signal};
use crate::seal::parents_digest;
use crate::{
    BatchRun, BlobRef, Change, Checkpoint, Config, Hash, Heartbeat, Input, Lease, NodeId, Notice,
    Outcome, Output, OwnWork, Page, Piece, Placement, Receipt, Role, RunPlan, Scope, Score,
    ShardId, SideWork, Tally, Task, Term, Time, Unkeyed,
};

pub(crate) const ME: NodeId = NodeId([1; 32]);
pub(crate) const A: NodeId = NodeId([2; 32]);
pub(crate) const B: NodeId = NodeId([3; 32]);
pub(crate) const C: NodeId = NodeId([4; 32]);

/// A moment at which a peer that was started at 0 has listened long enough.
pub(crate) const SETTLED: u64 = 10_000;

/// The default speed.
pub(crate) const SPEED: u64 = 10;

/// A stack of layers with one shard each.
pub(crate) fn chain(layers: usize, steps: u64, chapter_steps: u64) -> RunPlan {
    RunPlan::example(&vec![1; layers], steps, chapter_steps)
}

/// `plan`, with owners of chapters.
pub(crate) fn by_chapter(plan: RunPlan) -> RunPlan {
    RunPlan { placement: Placement::AllLayers, ..plan }
}

/// `plan`, with merged branches.
pub(crate) fn merged(plan: RunPlan, branches: u16) -> RunPlan {
    RunPlan { branches, merged: true, ..by_chapter(plan) }
}

/// `plan`, with each peer training on data of its own.
pub(crate) fn private(plan: RunPlan) -> RunPlan {
    RunPlan { placement: Placement::Federated, ..plan }
}

/// `plan`, with the topmost layer as the feedback shard.
pub(crate) fn with_feedback(plan: RunPlan) -> RunPlan {
    RunPlan { feedback: true, ..plan }
}

pub(crate) fn shard_lease(shard: u16, term: u64, owner: NodeId, from: u64) -> Lease {
    Lease { task: Task::Shard(ShardId(shard)), term: Term(term), owner, from }
}

pub(crate) fn chapter_lease(plan: &RunPlan, chapter: u64, term: u64, owner: NodeId) -> Lease {
    let from = plan.chapter_start(chapter);
    Lease { task: Task::chapter(chapter), term: Term(term), owner, from }
}

pub(crate) fn branch_lease(plan: &RunPlan, task: (u64, u16), term: u64, owner: NodeId) -> Lease {
    let (chapter, branch) = task;
    Lease { task: Task::Branch { chapter, branch }, ..chapter_lease(plan, chapter, term, owner) }
}

/// A blob of one byte, named after the text.
pub(crate) fn blob(name: &str) -> BlobRef {
    BlobRef { hash: Hash::of(name.as_bytes()), size: 1 }
}

pub(crate) fn batch_blob(shard: u16, step: u64) -> BlobRef {
    blob(&format!("batch {shard} {step}"))
}

/// The one honest checkpoint of `shard` after `step` steps, as A trained it.
pub(crate) fn checkpoint(shard: u16, step: u64) -> Checkpoint {
    let blob = blob(&format!("checkpoint {shard} {step}"));
    Checkpoint { shard: ShardId(shard), step, blob, by: A, loss_micro: 0, basis: 0, from: 0 }
}

/// Another checkpoint of the same cell, which `by` says it trained.
pub(crate) fn other_checkpoint(shard: u16, step: u64, by: NodeId) -> Checkpoint {
    let blob = blob(&format!("other {shard} {step} {by}"));
    Checkpoint { blob, by, ..checkpoint(shard, step) }
}

/// The digest of a shard's parents in the first chapter.
pub(crate) fn from_start(shard: u16) -> u64 {
    (0..=shard).fold(0, |before, _| parents_digest(before, None))
}

/// The one honest change of a branch of `chapter` in `shard`, or the mean, as A made it.
pub(crate) fn change(chapter: u64, shard: u16, branch: Option<u16>) -> Change {
    let blob = blob(&format!("change {chapter} {shard} {branch:?}"));
    Change { shard: ShardId(shard), chapter, branch, blob, by: A, loss_micro: 0, basis: 0, from: 0 }
}

pub(crate) fn other_change(chapter: u64, shard: u16, branch: Option<u16>, by: NodeId) -> Change {
    let blob = blob(&format!("other change {chapter} {shard} {branch:?} {by}"));
    Change { blob, by, ..change(chapter, shard, branch) }
}

/// The changes of all `branches` of `chapter` in `shard`.
pub(crate) fn all_changes(chapter: u64, shard: u16, branches: u16) -> Vec<Change> {
    (0..branches).map(|branch| change(chapter, shard, Some(branch))).collect()
}

/// The first receipt of `checker`, which has found equal bytes in the work of others. It is not signed.
pub(crate) fn receipt(checker: NodeId, scope: Scope) -> Receipt {
    Receipt {
        checker,
        machine: checker.0,
        number: 0,
        scope,
        basis: 0,
        outcome: Outcome::Equal,
        comparison: None,
        makers: Vec::from_iter([ME, A, B, C].map(|id| id.head())),
        own_work: OwnWork::Absent,
        signature: Vec::new(),
    }
}

pub(crate) fn signed(receipt: Receipt) -> Receipt {
    receipt.signed(Hash([0; 32]), &Unkeyed)
}

/// A ledger that covers the whole run, so that any checkpoint is accepted.
pub(crate) fn covering(plan: &RunPlan) -> Page {
    let tally = Tally { covered: vec![plan.steps; plan.shard_count()], ..Tally::default() };
    Page { tally, receipts: Vec::new() }
}

pub(crate) fn run_of(shard: u16, from: u64, until: u64) -> BatchRun {
    BatchRun { shard: ShardId(shard), from, until }
}

pub(crate) fn scoring(epoch: u64) -> SideWork {
    SideWork { piece: Some(Piece::Score(epoch)), is_long: false }
}

pub(crate) fn score(epoch: u64) -> Score {
    Score { epoch, samples: 10, softmax_correct: 7, other_correct: 8 }
}

/// The heartbeat of a worker that has and knows nothing. A scene gives it its number.
pub(crate) fn heartbeat() -> Heartbeat {
    Heartbeat { speed: SPEED, ..Heartbeat::default() }
}

/// The job of an own shard that the trainer has at `done`, with no step in flight.
pub(crate) fn job(shard: u16, done: u64) -> JobStatus {
    let task = Task::Shard(ShardId(shard));
    let shard = ShardId(shard);
    let phase = Phase::Ready;
    let load = u64::from(shard.0) + 1;
    JobStatus { task, shard, phase, load, done, next: done, emitted: done, next_refresh: done }
}

/// The job of an own chapter that is at `shard`, and at `done` in it.
pub(crate) fn branch_job(chapter: u64, shard: u16, done: u64) -> JobStatus {
    JobStatus { task: Task::chapter(chapter), load: chapter + 1, ..job(shard, done) }
}

#[derive(Debug)]
pub(crate) struct Scene {
    pub(crate) known: Known,
    pub(crate) out: Outbox,
    beats: u64,
}

impl Scene {
    /// ME, a lone worker of known speed that has finished listening.
    pub(crate) fn new(plan: RunPlan) -> Self {
        Self::with(Role::Worker, plan, Config::default())
    }

    pub(crate) fn with(role: Role, plan: RunPlan, config: Config) -> Self {
        let page = covering(&plan);
        let mut known = Known::new(ME, role, plan, config, Time(0));
        known.learn_page(page, &Unkeyed);
        known.set_speed(SPEED);
        let mut scene = Self { known, out: Outbox::new(ME), beats: 0 };
        scene.at(SETTLED);
        scene
    }

    /// Sets the time.
    pub(crate) fn at(&mut self, ms: u64) {
        self.known.set_now(Time(ms));
    }

    pub(crate) fn wait(&mut self, ms: u64) {
        self.known.set_now(self.known.now().after(ms));
    }

    /// `from` connects and sends a heartbeat.
    pub(crate) fn meet(&mut self, from: NodeId, said: Heartbeat) {
        self.known.connected(from);
        self.hear(from, said);
    }

    /// Workers that have nothing are connected.
    pub(crate) fn meet_all(&mut self, peers: &[NodeId]) {
        for &peer in peers {
            self.meet(peer, heartbeat());
        }
    }

    /// `from` sends a heartbeat.
    pub(crate) fn hear(&mut self, from: NodeId, said: Heartbeat) {
        self.beats += 1;
        let mut said = Heartbeat { seq: self.beats, ..said };
        if self.known.on_heartbeat(from, &mut said).is_some() {
            self.lease(&std::mem::take(&mut said.leases));
            self.known.learn_status(from, said, &mut self.out);
        }
    }

    /// The owners announce these leases.
    pub(crate) fn lease(&mut self, leases: &[Lease]) {
        for &lease in leases {
            self.known.merge_lease(lease, lease.owner, &mut self.out);
        }
    }

    /// This peer holds these checkpoints.
    pub(crate) fn hold(&mut self, checkpoints: impl IntoIterator<Item = Checkpoint>) {
        for checkpoint in checkpoints {
            self.known.restore(checkpoint, &mut self.out);
        }
    }

    /// `from` holds these checkpoints.
    pub(crate) fn learn(
        &mut self,
        from: NodeId,
        checkpoints: impl IntoIterator<Item = Checkpoint>,
    ) {
        for checkpoint in checkpoints {
            self.known.learn_from(checkpoint, from, &mut self.out);
        }
    }

    /// `from` holds these changes.
    pub(crate) fn learn_changes(
        &mut self,
        from: NodeId,
        changes: impl IntoIterator<Item = Change>,
    ) {
        for change in changes {
            self.known.learn_change(change, from, &mut self.out);
        }
    }

    /// This peer has made these changes.
    pub(crate) fn make_changes(&mut self, changes: impl IntoIterator<Item = Change>) {
        for change in changes {
            self.out.hold(change.blob.hash);
            self.known.made_change(change, &mut self.out);
        }
    }

    /// B has recomputed `scope`, with equal bytes.
    pub(crate) fn pass(&mut self, scope: Scope) {
        let number = self.known.ledger().counts().get(&B).copied().unwrap_or(0);
        let receipt = signed(Receipt { number, ..receipt(B, scope) });
        self.known.learn_receipt(receipt, &Unkeyed);
    }

    /// This peer has these jobs and no others.
    pub(crate) fn work(&mut self, jobs: impl IntoIterator<Item = JobStatus>) {
        let jobs = jobs.into_iter().map(|job| (job.task, job)).collect();
        self.known.publish_jobs(JobsView { jobs, ..JobsView::default() });
    }

    /// This peer holds these batches of its own making and no others.
    pub(crate) fn keep(&mut self, runs: &[BatchRun]) {
        let mut view = BatchesView::default();
        for run in runs {
            view.runs.entry(run.shard).or_default().push(run.from..run.until);
            view.bytes += run.until - run.from;
        }
        self.known.publish_batches(view);
    }

    /// Updates the derived knowledge, as before the duties run.
    pub(crate) fn update(&mut self) {
        self.known.update();
    }

    /// The content of the outbox since the last time.
    pub(crate) fn drain(&mut self) -> (Vec<Output>, Vec<Signal>) {
        self.out.drain()
    }

    pub(crate) fn outputs(&mut self) -> Vec<Output> {
        self.drain().0
    }

    pub(crate) fn signals(&mut self) -> Vec<Signal> {
        self.drain().1
    }

    /// The peers that have been blamed since the last time.
    pub(crate) fn blamed(&mut self) -> Vec<NodeId> {
        blamed(&self.outputs())
    }
}

pub(crate) fn blamed(outputs: &[Output]) -> Vec<NodeId> {
    let blamed = |output: &Output| {
        if let Output::Notify(Notice::Blame { peer, .. }) = output { Some(*peer) } else { None }
    };
    outputs.iter().filter_map(blamed).collect()
}

/// The shell's answer on success. Merges stay unanswered, so that a test can choose their outcome.
pub(crate) fn answer(output: &Output) -> Option<Input> {
    done(output).filter(|answer| !matches!(answer, Input::Merged { .. }))
}
