//! What the thread and the tasks of a member share, and the steps that change it.
//!
//! Rule: nothing slow happens under the lock of the state.

use std::{
    collections::BTreeSet,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::{Handle, Progress};
use ffp2p_proto::{
    Hash, NodeId, Time,
    requests::MachineKey,
    sweep::{Course, DONE, Held, Options, Status, Sweep, Transfer, Work, short_key},
};
use parking_lot::{Mutex, MutexGuard};
use tokio::{runtime, time::sleep};

use super::{
    inputs::Inputs,
    messages::{Bulletin, TICK},
    options::{MemberOptions, Purpose},
    outcome::{Outcome, Record, Statement},
    parcel::Set,
    plan::Plan,
    saved::{Results, Saved},
    shelf::Shelf,
    state::State,
};
use crate::{
    env::Env,
    events::checks::{Checks, FAULTY_HERE, Sealing},
    model::{Findings, Model, ModelError, Which},
    node::JoinError,
    spec::Run,
    system::{pool::Pool, private_seed},
    text::shown_path,
};

/// New results reach the disk at most this often, unless they are this machine's own.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);

/// How long a faulty machine waits for its peers to hear of that.
const NEWS_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Shared {
    pub(super) env: Env,
    pub(super) plan: Arc<Plan>,
    pub(super) options: MemberOptions,
    pub(super) me: NodeId,
    pub(super) shelf: Shelf,
    /// The quick model that was served last.
    pub(super) quick_file: Mutex<Option<(Hash, Bytes)>>,
    net: Option<(Handle, runtime::Handle)>,
    inputs: Mutex<Option<Arc<Inputs>>>,
    state: Mutex<State>,
    /// Held while a run's checkpoints are replaced, on the shelf and in the state.
    keeping: Mutex<()>,
    /// When the results were last written, and their revision.
    saved: Mutex<(Instant, u64)>,
    is_on_disk: bool,
    is_active: AtomicBool,
    is_settled: AtomicBool,
    is_closed: AtomicBool,
    began: Instant,
}

impl Shared {
    pub(super) fn new(
        env: &Env,
        plan: Arc<Plan>,
        options: MemberOptions,
        net: Option<Handle>,
    ) -> Self {
        let machine = options.machine.id().key();
        let me = net.as_ref().map_or(NodeId(machine), Handle::id);
        let sweep = Sweep::new(
            plan.facts(),
            Options {
                me,
                machine,
                audit_percent: options.audit_percent,
                audit_seed: private_seed(),
                replicas: options.network.as_ref().map_or(0, |(_, protocol)| protocol.replicas),
                kept_models: plan.kept_models(),
                collects: options.purpose == Purpose::Ask,
            },
        );
        let mut shared = Self {
            env: env.uninterruptible(),
            shelf: options.shelf(env, &plan),
            plan,
            options,
            me,
            quick_file: Mutex::default(),
            net: net.map(|net| (net, runtime::Handle::current())),
            inputs: Mutex::default(),
            state: Mutex::new(State::new(sweep)),
            keeping: Mutex::default(),
            saved: Mutex::new((Instant::now(), u64::MAX)),
            is_on_disk: false,
            is_active: AtomicBool::new(false),
            is_settled: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
            began: Instant::now(),
        };
        shared.restore();
        shared
    }

    /// Reads the results and finds the checkpoints that the disk has. The user's earlier sweeps count too.
    fn restore(&mut self) {
        let MemberOptions { purpose, saved, .. } = &self.options;
        let Some(saved) = saved else { return };
        let own = saved.results();
        let earlier =
            if *purpose == Purpose::Ask { Saved::all(&self.env, true) } else { Vec::new() };
        let earlier = earlier.iter().filter(|other| *other != saved).filter_map(Saved::results);

        let mut made = BTreeSet::new();
        let mut provenance = Vec::new();
        for (is_own, results) in
            own.into_iter().map(|it| (true, it)).chain(earlier.map(|it| (false, it)))
        {
            // A machine that was banned from an earlier sweep may have been repaired.
            for machine in results.banned.into_iter().filter(|_| is_own) {
                self.state().sweep.claims_mut().ban(machine);
            }
            for record in results.records {
                self.add_record(record);
            }
            provenance.extend(results.provenance);
            if is_own {
                made = results.made;
                self.state().warnings = results.warnings;
            }
        }
        if *purpose == Purpose::Look {
            return;
        }

        for run in self.plan.numbers() {
            let is_ours = *purpose == Purpose::Help || made.contains(&run);
            if let Some(parcel) = self.shelf.restore(run, is_ours, &provenance) {
                self.state().sweep.set_held(run, Some(parcel.held(self.plan.run_plan(run))));
            }
        }
        match saved.write_plan(&self.plan) {
            Ok(()) => self.is_on_disk = true,
            Err(error) => self
                .state()
                .note(format!("the results of this sweep are not kept on disk: {error}")),
        }
        self.save();
    }

    /// A failure stops no sweep, and the next write has all results again.
    pub(super) fn save(&self) {
        if let Err(error) = self.write_results() {
            tracing::debug!(%error, "the results of a sweep are not kept yet");
        }
    }

    /// Tries again to write what a full or busy disk has refused: the model of this run, the plan and the results.
    pub(super) fn persist(&self, run: u16) -> Result<(), String> {
        let _keeping = self.keeping.lock();
        if self.shelf.is_temporary(run)
            && let Some(set) = self.shelf.read(run)
        {
            self.shelf.keep(run, &set).map_err(|error| error.to_string())?;
        }

        let saved = self.options.saved.as_ref().ok_or("this user has no folder for sweeps")?;
        let plan = if self.is_on_disk { Ok(()) } else { saved.write_plan(&self.plan) };
        plan.and_then(|()| self.write_results())
            .map_err(|error| format!("{}: {error}", shown_path(saved.folder())))
    }

    /// The stored set of a run. If it is gone, the sweep fetches or trains it again.
    pub(super) fn read(&self, run: u16) -> Option<Set> {
        let _keeping = self.keeping.lock();
        let set = self.shelf.read(run);
        if set.is_none() {
            self.state().sweep.set_held(run, None);
        }
        set
    }

    fn write_results(&self) -> io::Result<()> {
        let Some(saved) =
            self.options.saved.as_ref().filter(|_| self.options.purpose != Purpose::Look)
        else {
            return Ok(());
        };
        let mut last = self.saved.lock();
        let state = self.state();
        let (records, banned) = (state.records(), state.sweep.claims().banned().clone());
        let warnings = state.warnings.clone();
        *last = (Instant::now(), state.revision());
        drop(state);

        let results = Results {
            place: self.options.place.clone(),
            records,
            banned,
            made: self.shelf.made(),
            provenance: self.shelf.provenance(),
            warnings,
        };
        saved.write_results(&results)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// The state. A member that only looks goes by the verdicts of the others, once it has heard them.
    pub(super) fn judged(&self) -> MutexGuard<'_, State> {
        let mut state = self.state();
        if self.options.purpose == Purpose::Look && self.is_settled() {
            state.sweep.adopt_bans();
        }
        state
    }

    pub(super) fn now(&self) -> Time {
        Time(self.began.elapsed().as_millis() as u64)
    }

    pub(super) fn net(&self) -> Option<&Handle> {
        self.net.as_ref().map(|(net, _)| net)
    }

    pub(super) fn inputs(&self) -> Option<Arc<Inputs>> {
        self.inputs.lock().clone()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Relaxed) || self.env.control().is_cancelled()
    }

    pub(super) fn close(&self) {
        self.is_closed.store(true, Relaxed);
    }

    /// Whether its folder has been deleted: by `ffp2p runs rm`, or to make room.
    pub(super) fn is_removed(&self) -> bool {
        self.is_on_disk && self.options.saved.as_ref().is_some_and(|saved| !saved.exists())
    }

    pub(super) fn set_inputs(&self, inputs: Option<Inputs>) {
        *self.inputs.lock() = inputs.map(Arc::new);
    }

    pub(super) fn set_active(&self, is_active: bool) {
        self.is_active.store(is_active, Relaxed);
    }

    pub(super) fn is_settled(&self) -> bool {
        self.is_settled.load(Relaxed)
    }

    pub(super) fn settle(&self) {
        self.is_settled.store(true, Relaxed);
    }

    /// The state, after it has learnt whether this machine takes work now.
    fn ready(&self) -> MutexGuard<'_, State> {
        let is_ready = self.is_active.load(Relaxed)
            && self.is_settled.load(Relaxed)
            && self.inputs().is_some()
            && !self.env.is_paused()
            && !self.is_closed();
        let mut state = self.state();
        state.sweep.set_ready(is_ready);
        state
    }

    /// Waits on the worker's thread for work on the network; `None` if the member is closed first.
    pub(super) fn block_on<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let (_, runtime) = self.net.as_ref()?;
        runtime.block_on(async {
            let closing = async {
                while !self.is_closed() {
                    sleep(TICK).await;
                }
            };
            tokio::select! {
                result = work => Some(result),
                () = closing => None,
            }
        })
    }

    pub(super) fn add_record(&self, record: Record) {
        let opened = record.open(&self.plan);
        self.state().add_record(record, opened);
    }

    pub(super) fn set_peer(&self, id: NodeId, machine: MachineKey, bulletin: Bulletin) {
        self.state().set_peer(id, machine, bulletin, self.now());
    }

    pub(super) fn bulletin(&self) -> Bulletin {
        self.ready().bulletin(&self.options.name)
    }

    pub(super) fn progress(&self) -> Progress {
        self.state().progress(&self.plan)
    }

    pub(super) fn take_work(&self) -> Option<Work> {
        self.ready().sweep.take_work(self.now())
    }

    pub(super) fn advance(&self, permille: u16) -> Course {
        self.tidy();
        self.ready().sweep.advance(permille, self.now())
    }

    pub(super) fn end_work(&self, work: Work, failure: Option<JoinError>) {
        let run = work.run();
        let stored = self.shelf.lend(run).map(|it| it.held(self.plan.run_plan(run)));
        let mut state = self.state();
        state.sweep.set_held(run, stored);
        state.end_work(failure, self.now());
    }

    pub(super) fn next_transfer(&self) -> Option<Transfer> {
        self.inputs().filter(|_| !self.env.is_paused())?;
        self.state().sweep.next_transfer(self.now())
    }

    /// Deletes surplus checkpoints, and saves new results.
    pub(super) fn tidy(&self) {
        let surplus = self.state().sweep.surplus();
        for run in surplus {
            self.state().sweep.set_held(run, None);
            self.shelf.remove(run, || self.has_other_sweep(run));
        }
        let (at, revision) = *self.saved.lock();
        if at.elapsed() >= SAVE_INTERVAL && revision != self.state().revision() {
            self.save();
        }
    }

    /// Whether another sweep of this user has this run too, and so its store.
    fn has_other_sweep(&self, run: u16) -> bool {
        let MemberOptions { purpose, saved, .. } = &self.options;
        if *purpose != Purpose::Ask {
            return false;
        }
        let others =
            Saved::all(&self.env, true).into_iter().filter(|it| Some(it) != saved.as_ref());
        let id = self.plan.run_id(run);
        others.filter_map(|other| other.plan()).any(|plan| plan.number_of(id).is_some())
    }

    pub(super) fn run(&self, run: u16) -> Result<Run, JoinError> {
        let inputs = self.inputs().unwrap_or_default();
        inputs.run(&self.env, &self.plan.runs()[usize::from(run)])
    }

    /// The model of a set, as the user gets it.
    pub(super) fn give_out(
        &self,
        run: u16,
        set: &Set,
        which: Which,
    ) -> Result<(Model, Sealing), ModelError> {
        let plan = self.plan.run_plan(run);
        let checks = set.parcel.seal(plan).map(|seal| Checks::of(&seal, plan));
        let model = set.assemble(&self.env, self.plan.spec(run), which)?;
        Ok((model, checks.map_or(Sealing::Absent, Sealing::Sealed)))
    }

    /// This machine has failed its own check. If it has asked for the sweep, it could not judge the others' results either,
    /// so its command fails once they have heard.
    pub(super) fn ban_self(&self) {
        let machine = self.options.machine.id().key();
        self.state().ban_self(machine);
        self.save();
        if self.options.purpose != Purpose::Ask {
            return self.state().note(FAULTY_HERE.to_owned());
        }

        let has_heard = |status: &Status| status.banned.contains(&short_key(&machine));
        let began = Instant::now();
        while !self.state().sweep.statuses().all(|(_, status)| has_heard(status))
            && began.elapsed() < NEWS_TIMEOUT
        {
            std::thread::sleep(TICK);
        }
        self.state().fail(JoinError::Peer(FAULTY_HERE.to_owned()));
    }

    /// Scores the last checkpoints of a run.
    pub(super) fn score(&self, run: u16, set: &Set, pool: &Pool) -> Result<Outcome, JoinError> {
        let Run { data, .. } = self.run(run)?;
        let model = set.assemble(&self.env, self.plan.spec(run), Which::Best)?;
        let findings =
            pool.inside(|| Findings::of(&self.env, &model, &data, self.plan.parts(run), pool));
        let findings = findings.map_err(|error| JoinError::Input(error.to_string()))?;
        data.check().map_err(|error| JoinError::Input(error.to_string()))?;
        Ok(Outcome::done(&model, findings))
    }

    /// Whether these checkpoints are of a run whose model has arrived meanwhile.
    fn is_overtaken(&self, run: u16, held: &Held) -> bool {
        held.permille < DONE && self.state().sweep.holds_model(run)
    }

    pub(super) fn keep(&self, run: u16, set: &Set) {
        let _keeping = self.keeping.lock();
        let held = set.parcel.held(self.plan.run_plan(run));
        if self.is_overtaken(run, &held) {
            return;
        }

        let written = self.shelf.keep(run, set);
        self.save();
        let mut state = self.state();
        state.sweep.set_held(run, Some(held));
        if let Err(error) = written {
            state.note_once(format!("{error}; such checkpoints last only until this command ends"));
        }
    }

    /// Keeps a fetched set if it is still wanted.
    pub(super) fn keep_copy(&self, run: u16, set: &Set) -> bool {
        let is_wanted = self.state().wants(run, &set.parcel.held(self.plan.run_plan(run)));
        if is_wanted {
            self.keep(run, set);
        }
        is_wanted
    }

    /// Offers the progress of this machine's run to its peers.
    pub(super) fn offer(&self, run: u16, set: Arc<Set>) {
        let held = set.parcel.held(self.plan.run_plan(run));
        let _keeping = self.keeping.lock();
        if self.is_overtaken(run, &held) {
            return;
        }
        self.shelf.set_latest(Some((run, set)));
        self.state().sweep.set_held(run, Some(held));
    }

    /// Signs a result. A teammate's claim that says the same is enough.
    pub(super) fn publish(&self, run: u16, statement: Statement) {
        let mut state = self.state();
        state.sweep.advance(DONE, self.now());
        let scores = statement.outcome.digest(self.plan.metric());
        state.found_scores(run, statement.checkpoints, scores);
        let is_known = state.sweep.claims().result(run).is_some_and(|it| it.scores == scores);
        drop(state);
        if !is_known || statement.sources.is_none() {
            self.add_record(Record::sign(&statement, &self.options.machine));
            self.save();
        }
    }
}
