//! A member's checks of the run that it trains, which give that run its seal.

use bytes::Bytes;
use ffp2p_net::ReceiptKey;
use ffp2p_proto::{Checkpoint, Depth, Hash, NodeId, RunPlan, Scope, ShardId, SoloLedger};
use parking_lot::Mutex;

use super::{
    parcel::{LedgerBlob, Parcel},
    shared::Shared,
    stop::Stop,
};
use crate::{
    ff::{Change, ShardState},
    node::JoinError,
    spec::{Run, checkpoint::encode_change},
    system::pool::Pool,
    train::{
        fault::InjectedFault,
        recompute::{Bench, Results, recompute},
        schedule::Schedule,
        sequential::{Sequential, Watcher},
    },
};

type Checkpoints = Vec<(Checkpoint, Bytes)>;

pub(super) struct SelfCheck<'a> {
    shared: &'a Shared,
    run: Run,
    plan: RunPlan,
    key: ReceiptKey,
    ledger: SoloLedger,
    /// The step at which this machine resumed the run, or 0.
    began: u64,
    /// The work to recompute after the current chapter.
    due: Option<Scope>,
    /// The checkpoints from which a check of the current chapter begins, here or after a resumption.
    starts: Checkpoints,
    /// The changes that the current chapter has made within `due`.
    changes: Results,
    injected: Option<InjectedFault>,
}

impl<'a> SelfCheck<'a> {
    /// Goes on at `step`, from a set with these checkpoints.
    pub(super) fn new(
        shared: &'a Shared,
        run: &Run,
        step: u64,
        origin: &Parcel,
        starts: Checkpoints,
    ) -> Self {
        let (machine, plan) = (&shared.options.machine, run.spec.run_plan());
        let key = ReceiptKey(Some(machine.clone()));
        let (me, percent) = (NodeId(machine.id().key()), shared.options.audit_percent);
        Self {
            ledger: SoloLedger::new(plan.clone(), me, origin.ledger(), step, percent, &key),
            shared,
            run: run.clone(),
            plan,
            key,
            began: step,
            due: None,
            starts,
            changes: Results::new(),
            injected: InjectedFault::of_process(),
        }
    }

    /// Prepares for the chapter that `sequential` trains next. It `is_last` on this machine, or `may_be_last`.
    pub(super) fn begin(&mut self, sequential: &Sequential, is_last: bool, may_be_last: bool) {
        let step = sequential.step().unwrap_or(0);
        let chapter = self.plan.chapter_of(step);
        self.due = self.ledger.due(chapter, is_last);
        self.changes.clear();
        if step == self.began {
            return;
        }

        self.starts.clear();
        if self.due.is_some() || may_be_last {
            self.starts = self.starts_among(sequential.checkpoints(), chapter);
        }
    }

    /// Enters the training up to the present step of `sequential`, and checks it if a chapter has ended and that is due.
    pub(super) fn end(
        &mut self,
        sequential: &Sequential,
        pool: &Pool,
        proceed: &dyn Fn() -> bool,
    ) -> Result<(), Stop> {
        let Some(step) = sequential.step().filter(|step| *step > self.began) else { return Ok(()) };
        self.ledger.trained(step);
        let Some(due) = self.due.filter(|due| step == self.plan.chapter_start(due.chapter + 1))
        else {
            return Ok(());
        };

        let mut scope = due;
        let mut found = self.recompute(scope, pool, proceed)?;
        if found.is_none() && due.since > 0 {
            // The set has come without the starts. Later chapters read tables, which only all layers make.
            let depth =
                if self.plan.feedback_shard().is_some() { Depth::AllLayers } else { due.depth };
            scope = Scope { since: 0, depth, branch: None, ..due };
            found = self.recompute(scope, pool, proceed)?;
        }
        // A file that has vanished also looks like a mismatch.
        self.run.data.check().map_err(|error| JoinError::Input(error.to_string()))?;
        if !self.run.spec.gets_known_answer() {
            return Err(Stop::Faulty);
        } else if !found.is_some_and(|found| self.has_made(found, scope, sequential)) {
            let is_all_own = self.plan.chapter_start(scope.since) >= self.began;
            return Err(if is_all_own { Stop::Faulty } else { Stop::WrongStart });
        }
        self.ledger.passed(scope, &self.key);
        self.due = None;
        Ok(())
    }

    fn recompute(
        &self,
        scope: Scope,
        pool: &Pool,
        proceed: &dyn Fn() -> bool,
    ) -> Result<Option<Results>, Stop> {
        let schedule = Schedule::new_in(&self.shared.env, &self.run, 1);
        let schedule = schedule.map_err(|error| JoinError::Input(error.to_string()))?;
        let buffers = Mutex::default();
        let bench = Bench { workers: pool, buffers: &|| buffers.lock(), proceed };
        let found = recompute(&self.run.spec, schedule, scope, self.starts.clone(), bench);
        if found.is_none() && !proceed() { Err(Stop::Yielded) } else { Ok(found) }
    }

    /// Whether the training has given these results: the changes of one branch, or else the chapter's ends.
    fn has_made(&self, mut found: Results, scope: Scope, sequential: &Sequential) -> bool {
        found.retain(|(_, branch, _)| *branch == scope.branch);
        if scope.branch.is_some() {
            return found == self.changes;
        }
        let mut ends = sequential.checkpoints();
        ends.retain(|(end, _)| Some(end.step) == sequential.step());
        let made = Vec::from_iter(ends.iter().map(|(end, _)| (end.shard, None, end.blob.hash)));
        found.iter().all(|result| made.contains(result))
    }

    pub(super) fn ledger(&self) -> LedgerBlob {
        LedgerBlob::of(&self.ledger.page())
    }

    /// Whether the next turn could check the chapter before `step` without going back to the run's start.
    pub(super) fn has_starts(&self, step: u64) -> bool {
        let mut wanted = self.start_cells(self.plan.chapter_ending(step)).into_iter();
        wanted.all(|cell| self.starts.iter().any(|(start, _)| (start.shard, start.step) == cell))
    }

    /// The shards and steps from which a check of `chapter` begins.
    fn start_cells(&self, chapter: u64) -> Vec<(ShardId, u64)> {
        let depth = self.due.map_or(Depth::FirstLayer, |open| open.depth);
        Scope { depth, ..Scope::whole(chapter) }.starts(&self.plan)
    }

    fn starts_among(&self, mut checkpoints: Checkpoints, chapter: u64) -> Checkpoints {
        let wanted = self.start_cells(chapter);
        checkpoints.retain(|(it, _)| wanted.contains(&(it.shard, it.step)));
        checkpoints
    }

    /// Adds to an unfinished set what the next turn needs to check its last chapter, as far as that is at hand.
    pub(super) fn add_starts(&self, set: &mut Checkpoints, step: u64) {
        let mut starts = self.starts_among(self.starts.clone(), self.plan.chapter_ending(step));
        starts.retain(|(start, _)| set.iter().all(|(it, _)| it.blob != start.blob));
        set.extend(starts);
    }
}

impl Watcher for SelfCheck<'_> {
    fn trained(&mut self, state: &mut ShardState) {
        if let Some(injected) = &mut self.injected {
            injected.spoil(state);
        }
    }

    fn changed(&mut self, id: ShardId, branch: u16, change: &Change) {
        let Some(due) = self.due.filter(|due| due.branch == Some(branch)) else { return };
        if due.shards(due.chapter, &self.plan).any(|shard| shard == id) {
            let network = &self.run.spec.network;
            let step = self.plan.branch_steps(due.chapter, branch).end;
            let end = self.plan.chapter_start(due.chapter + 1);
            let bytes =
                encode_change(change, network, network.shards()[usize::from(id.0)], step, end);
            self.changes.push((id, Some(branch), Hash::of(&bytes)));
        }
    }
}
