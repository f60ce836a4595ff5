//! The node's event loop. It feeds inputs to [`State::handle`] and executes the outputs in order.
//!
//! Rule: slow work (training, scoring, disk writes) runs off the loop, and is joined at shutdown.

use std::{collections::VecDeque, fmt, ops::ControlFlow, sync::Arc, time::Duration};

use ffp2p_net::BlobSource;
use ffp2p_proto::{Checkpoint, Input, Message, Output, Role, State, Time};
use tokio::{
    sync::mpsc,
    task::JoinError,
    time::{Instant, Interval, MissedTickBehavior, interval, sleep_until},
};

use super::{
    blobs::{BlobStore, StoreEvent},
    completion::Completion,
    error::NodeError,
    peers::capacity::Capacity,
    peers::joiners::Joiners,
    peers::other_runs::{Answer, Fits, Move, OtherRuns},
    persistence::Persistence,
    reporting::{Reporter, is_alone, warning},
    shell::Shell,
    trainer::{ComputeGate, Reply, Trainer},
    types::{Control, Ending, Settings},
};
use crate::{
    description::{about_data, run_info},
    events::{EventSink, PROGRESS},
    model::Model,
    pool::Pool,
    schedule::Schedule,
    sharing::Serving,
    spec::Run,
};

const REPLY_QUEUE: usize = 64;

const STORE_QUEUE: usize = 8;

/// How long a node counts as new: enough to find its peers, and too short to lose much work.
const JOIN_WINDOW: Duration = Duration::from_secs(30);

/// After this long a node stays with its peers: in another group it would have to trust strangers' work.
const SETTLED: Duration = Duration::from_secs(5);

/// Shown in the run that other machines move to.
const OTHER_TABLE: &str = "another machine started with these flags and its own table; it joins this run, or says why not";

const REPLICA_ONLY: &str = "this machine's processor rounds differently from those that train this run: it keeps \
     copies and gets the model, and trains nothing";

const NO_FMA: &str = "this run is for processors without a fused multiply-add, as this machine has: \
     others can only keep copies; begin it on a newer machine if there is one";

/// A running node.
///
/// One node is a run on its own; others that can reach it share the work.
///
/// ```
/// use ffp2p::{
///     data::Data,
///     events::Event,
///     node::{Ending, Listen, Network, Node, Settings},
///     spec::Spec,
/// };
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let data = Data::open("digits:200+50")?;
/// let run = Spec::builder().layers([784, 32]).epochs(1).batch_size(20).check(data)?;
/// let listen = Listen::At(vec!["127.0.0.1:0".parse()?]);
/// let network = Network { listen, mdns: false, ..Network::default() };
/// let sink = Box::new(|event: &Event| println!("{}", event.to_json()));
/// let node = Node::start(run, network, Settings::default(), sink).await?;
/// let (_control, controls) = tokio::sync::mpsc::channel(1);
/// assert!(matches!(node.run(controls).await?, Ending::Done(_)));
/// # Ok(())
/// # }
/// ```
pub struct Node {
    state: State,
    shell: Shell,
    capacity: Capacity,
    joiners: Joiners,
    events: mpsc::Receiver<ffp2p_net::Event>,
    answers: mpsc::Receiver<Reply>,
    store_events: mpsc::Receiver<StoreEvent>,
    started: Instant,
    finished: bool,
    /// `None` for a node that never moves to another run.
    fits: Option<Fits>,
    moves: Option<Move>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.shell.net.id()).finish_non_exhaustive()
    }
}

impl Node {
    /// Starts the network and the trainer, and restores stored checkpoints. Needs a Tokio runtime.
    ///
    /// # Errors
    /// If the network or the store cannot be used.
    pub async fn start(
        checked: Run,
        network: ffp2p_net::Config,
        settings: Settings,
        sink: Box<dyn EventSink>,
    ) -> Result<Self, NodeError> {
        let Settings { threads, nice, name, config, out, disk, durability } = settings;
        let warning = warning(&checked, &network);
        let (plan, about) = (checked.spec.plan(), about_data(&checked));
        let persistence = Persistence::new(disk.as_ref(), durability, plan.shard_count());
        let run = run_info(&checked.spec, &network, name, Some(about.clone()));
        let capacity = Capacity::new(run.id);
        let remembered = disk.as_ref().map(|disk| disk.store().join("peers"));
        let network = ffp2p_net::Config { run: Some(run), remembered, ..network };
        let name = network.name.clone();
        let (store_sender, store_events) = mpsc::channel(STORE_QUEUE);
        let (store, restored) = BlobStore::open(disk, store_sender)?;
        let store = Arc::new(store);
        let schedule = Schedule::new(&checked, threads)?;
        let own = Arc::clone(&store) as Arc<dyn BlobSource>;
        let blobs = Arc::new(Serving::new(own, &checked));
        let joiners = Joiners::new(blobs.demand().filter(|_| config.exit_when_done));
        let (net, events) = ffp2p_net::spawn(network, blobs).await?;
        let (sender, answers) = mpsc::channel(REPLY_QUEUE);
        let gate = Arc::new(ComputeGate::new(Pool::with(threads, nice)));
        let trainer = Trainer::start(schedule, Arc::clone(&gate), sender, plan.is_by_chapter())
            .map_err(NodeError::NoThread)?;
        let spec = checked.spec.clone();
        let state = State::new(net.id(), Role::Worker, plan, config, Time(0));
        let shell = Shell {
            completion: Completion::new(checked, out.clone(), durability, Arc::clone(&store), gate),
            other_runs: OtherRuns::new(spec.clone(), about),
            reporter: Reporter::new(sink, spec.clone(), net.id(), name, warning),
            spec,
            out,
            net,
            trainer,
            store,
            persistence,
            diverged: None,
            rescued: None,
        };
        let (started, finished) = (Instant::now(), false);
        let mut node = Self {
            state,
            shell,
            joiners,
            capacity,
            events,
            answers,
            store_events,
            started,
            finished,
            fits: None,
            moves: None,
        };
        node.restore(restored)?;
        node.check_rounding()?;
        Ok(node)
    }

    /// Reports the final model's confusion matrix, even if another node scored it.
    pub(crate) fn report_final_confusion(&mut self) {
        self.shell.completion.want_confusion();
    }

    /// Runs until the run is complete or the node is stopped.
    ///
    /// # Errors
    /// If a part of the node stops working or panics, or the model cannot be written.
    pub async fn run(mut self, controls: mpsc::Receiver<Control>) -> Result<Ending, NodeError> {
        self.work_and_close(controls).await?;
        self.shell.ending(&self.state)
    }

    /// As [`Node::run`], but returns the model itself; `None` if the node was stopped before it had one.
    ///
    /// # Errors
    /// As [`Node::run`].
    pub async fn train(
        mut self,
        controls: mpsc::Receiver<Control>,
    ) -> Result<Option<Model>, NodeError> {
        self.work_and_close(controls).await?;
        self.shell.ending(&self.state)?;
        Ok(self.shell.completion.read_model(self.state.snapshot().provenance).transpose()?)
    }

    /// As [`Node::run`], but with `fits` the node ends early if it meets another run that its flags describe.
    pub(crate) async fn run_or_move(
        mut self,
        controls: mpsc::Receiver<Control>,
        fits: Option<Fits>,
    ) -> Result<ControlFlow<Ending, Move>, NodeError> {
        self.fits = fits;
        self.work_and_close(controls).await?;
        match self.moves.take() {
            Some(to) => Ok(ControlFlow::Continue(to)),
            None => self.shell.ending(&self.state).map(ControlFlow::Break),
        }
    }

    async fn work_and_close(&mut self, controls: mpsc::Receiver<Control>) -> Result<(), NodeError> {
        let worked = self.work(controls).await;
        self.report_progress();
        self.shell.net.clone().shutdown().await;
        // Unblocks a trainer that is waiting to send a reply.
        self.answers.close();
        let closed = self.shell.close().await;
        while let Ok(event) = self.store_events.try_recv() {
            // Lost blobs no longer matter, but write failures do.
            self.shell.on_store_event(event);
        }
        closed.and(worked)
    }

    async fn work(&mut self, mut controls: mpsc::Receiver<Control>) -> Result<(), NodeError> {
        let (mut progress, mut asked) = (ticks(), 0);
        while !self.finished || self.shell.completion.is_assembling() {
            let wakeup = self.started + Duration::from_millis(self.state.next_wakeup().0);
            tokio::select! {
                Some(control) = controls.recv() => {
                    asked += u32::from(control == Control::Stop);
                    if asked > 1 {
                        break;
                    }
                    self.on_control(control)?;
                }
                answer = self.answers.recv() => {
                    let answer = answer.ok_or(NodeError::Stopped("trainer"))?;
                    let inputs = self.shell.on_trainer(answer);
                    self.handle(inputs)?;
                }
                event = self.events.recv() => {
                    let event = event.ok_or(NodeError::Stopped("network"))?;
                    self.capacity.on_network(&event);
                    self.joiners.on_network(&event);
                    let input = self.shell.on_network(event);
                    self.handle(input)?;
                }
                Some(event) = self.store_events.recv() => {
                    let input = self.shell.on_store_event(event);
                    self.handle(input)?;
                }
                Some(found) = self.shell.completion.next() => {
                    let inputs = self.shell.on_task_results(found)?;
                    self.handle(inputs)?;
                }
                Some(answer) = self.shell.other_runs.next() => self.on_other_run(answer)?,
                () = sleep_until(wakeup) => self.handle([Input::Wakeup])?,
                _ = progress.tick() => self.on_tick()?,
            }
        }
        Ok(())
    }

    /// Pauses the node if its processor rounds differently from the run's.
    fn check_rounding(&mut self) -> Result<(), NodeError> {
        let spec = &self.shell.spec;
        if !spec.is_trainable_here() {
            self.shell.reporter.note(REPLICA_ONLY);
            self.shell.trainer.pause(true);
            return self.handle([Input::Pause]);
        }
        if !spec.rounding.is_usual() {
            self.shell.reporter.note(NO_FMA);
        }
        Ok(())
    }

    fn on_control(&mut self, control: Control) -> Result<(), NodeError> {
        if control == Control::Resume && !self.shell.spec.is_trainable_here() {
            self.shell.reporter.note(REPLICA_ONLY);
            return Ok(());
        }
        let input = match control {
            Control::Stop | Control::Abandon => {
                let note = "leaving: handing over shards; press Ctrl-C again to stop at once";
                if self.shell.completion.model().is_none() {
                    self.shell.reporter.note(note);
                }
                self.fits = None;
                Input::Leave
            }
            Control::Pause => Input::Pause,
            Control::Resume => Input::Resume,
        };
        self.shell.trainer.pause(input == Input::Pause);
        self.handle([input])?;
        self.shell.reporter.pauses(&self.state.snapshot());
        Ok(())
    }

    fn on_other_run(&mut self, answer: Result<Answer, JoinError>) -> Result<(), NodeError> {
        let Shell { completion, other_runs, store, net, .. } = &self.shell;
        let is_new = self.started.elapsed() < JOIN_WINDOW;
        let loses_little = match is_alone(&self.state.snapshot()) {
            true => is_new || store.is_durable(),
            false if self.shell.spec.plan().is_private() => is_new,
            false => self.started.elapsed() < SETTLED,
        };
        let is_training = completion.model().is_none() && !completion.is_assembling();
        let fits = self.fits.as_ref().filter(|_| loses_little && is_training);
        self.moves = fits.and_then(|fits| other_runs.better(answer.as_ref().ok()?, fits, is_new));
        if fits
            .zip(answer.as_ref().ok())
            .is_some_and(|(fits, it)| other_runs.will_join_us(it, fits))
        {
            self.shell.reporter.note(OTHER_TABLE);
            return Ok(());
        }
        if self.moves.is_none() {
            return self.shell.on_answer(answer);
        }
        net.broadcast(Message::Goodbye);
        self.finished = true;
        Ok(())
    }

    fn on_tick(&mut self) -> Result<(), NodeError> {
        self.report_progress();
        // Only a newcomer gives way: peers may lie about their age.
        if self.started.elapsed() < JOIN_WINDOW {
            self.capacity.ask(&self.shell.net);
            if self.capacity.is_full() {
                self.shell.net.broadcast(Message::Goodbye);
                return Err(NodeError::Full);
            }
        }
        let may_end = self.joiners.release() && self.shell.completion.model().is_some();
        self.handle(may_end.then_some(Input::Assembled))
    }

    fn report_progress(&mut self) {
        let progress = self.shell.reporter.progress(&self.state.snapshot());
        self.shell.net.describe(progress);
        self.shell.reporter.traffic(self.shell.net.traffic(), self.shell.net.links());
    }

    fn restore(&mut self, restored: Vec<Checkpoint>) -> Result<(), NodeError> {
        self.shell.restore(&restored);
        for checkpoint in restored {
            // Forged checkpoints may share a blob, which is removed with the first of them.
            if self.shell.store.has(&checkpoint.blob.hash) {
                self.handle([Input::Restored(checkpoint)])?;
            }
        }
        Ok(())
    }

    /// The state machine's clock.
    fn now(&self) -> Time {
        Time(self.started.elapsed().as_millis() as u64)
    }

    /// Feeds inputs to the state machine, along with any that its outputs produce immediately.
    fn handle(&mut self, inputs: impl IntoIterator<Item = Input>) -> Result<(), NodeError> {
        let mut inputs = VecDeque::from_iter(inputs);
        while let Some(input) = inputs.pop_front() {
            // The state machine does not know about joining machines, and would stop the node.
            if input == Input::Assembled && self.joiners.hold() {
                continue;
            }
            let now = self.now();
            for output in self.state.handle(input, now) {
                self.finished |= matches!(output, Output::Finished);
                inputs.extend(self.shell.execute(output, &self.state)?);
            }
        }
        Ok(())
    }
}

/// The times at which progress is reported.
fn ticks() -> Interval {
    let mut ticks = interval(PROGRESS);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

#[cfg(test)]
#[path = "driver_tests.rs"]
mod tests;
