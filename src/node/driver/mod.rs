//! The node's event loop. It feeds inputs to [`State::handle`] and executes the outputs in order.
//!
//! Rule: slow work (training, scoring, disk writes) runs off the loop. Shutdown waits for all writes.

mod own_threads;
mod start;
#[cfg(test)]
mod tests;

use std::{collections::VecDeque, fmt, ops::ControlFlow, time::Duration};

use ffp2p_proto::{Input, Message, Output, Snapshot, State, Time, phases::Standing};
use tokio::{
    sync::{mpsc, watch},
    task::JoinError,
    time::{Instant, Interval, MissedTickBehavior, interval, sleep_until},
};

use super::{
    blobs::StoreEvent,
    error::NodeError,
    peers::{
        announcement::JobShare,
        capacity::{Capacity, Seating},
        departure::{
            Departure, Dismissal, Finished, Fits, JOIN_WINDOW, Joiners, NodeStatus, OwnState,
        },
        other_runs::{Answer, Reaction},
        own_request::OwnRequest,
    },
    reporting::is_alone,
    shell::Shell,
    trainer::Reply,
    types::{Control, Ending},
};
use crate::{
    events::{Note, PROGRESS, Topic},
    model::{Model, eval_event},
    store::kept::summary::Summary,
    system::activity::Working,
};

/// Shown in the run that other machines move to.
const OTHER_TABLE: &str = "another machine started with these flags and its own table; it joins this run, or says why not";

const REPLICA_ONLY: &str = "this machine's processor rounds differently from those that train this run: it keeps \
     replicas and gets the model, and trains nothing";

const WITHDRAWN: &str =
    "this run was withdrawn, so this machine no longer serves its data or its model";

const STOPPED: &str =
    "this run was stopped with `ffp2p stop`; the command that started it resumes it";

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
    seating: Seating,
    is_wireless: bool,
    joiners: Joiners,
    job_share: JobShare,
    events: mpsc::Receiver<ffp2p_net::Event>,
    answers: mpsc::Receiver<Vec<Reply>>,
    store_events: mpsc::Receiver<StoreEvent>,
    started: Instant,
    finished: bool,
    /// The runs that the node may move to.
    fits: Option<Fits>,
    /// `None` on a helper.
    own_request: Option<OwnRequest>,
    own_state: watch::Sender<OwnState>,
    /// Keeps the machine awake until the run is complete.
    working: Option<Working>,
    departure: Option<Departure>,
    /// `None` if the node runs on its caller's runtime. The last field, so that it outlives the others.
    own_threads: Option<own_threads::OwnThreads>,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.shell.net.id()).finish_non_exhaustive()
    }
}

impl Node {
    /// Reports the final model's confusion matrix, even if another node scored it.
    pub(crate) fn report_final_confusion(&mut self) {
        self.shell.completion.want_confusion();
    }

    pub(crate) fn net(&self) -> &ffp2p_net::Handle {
        &self.shell.net
    }

    pub(crate) fn own_state(&self) -> watch::Receiver<OwnState> {
        self.own_state.subscribe()
    }

    /// Other nodes use this machine's processor too, so this one checks nothing unasked, and saves memory.
    pub(crate) fn share_processor(&mut self) {
        self.state.share_processor();
        self.shell.store.make_room_for(&self.shell.spec, true);
    }

    /// Runs until the run is complete or the node is stopped.
    ///
    /// # Errors
    /// If a part of the node stops working or panics, or the model cannot be written.
    pub async fn run(self, controls: mpsc::Receiver<Control>) -> Result<Ending, NodeError> {
        self.run_to_end(controls, |node| node.shell.ending(&node.state)).await
    }

    /// As [`Node::run`], but returns the model itself; `None` if the node was stopped before it had one.
    ///
    /// # Errors
    /// As [`Node::run`].
    pub async fn train(
        self,
        controls: mpsc::Receiver<Control>,
    ) -> Result<Option<Model>, NodeError> {
        self.run_to_end(controls, |node| {
            node.shell.ending(&node.state)?;
            Ok(node.shell.completion.read_model(node.state.snapshot().provenance).transpose()?)
        })
        .await
    }

    /// As [`Node::train`], without a channel for requests.
    ///
    /// # Errors
    /// As [`Node::run`], and if its job is cancelled.
    pub async fn finish(self) -> Result<Model, NodeError> {
        let (_control, controls) = mpsc::channel(1);
        self.train(controls).await?.ok_or(NodeError::Cancelled)
    }

    /// As [`Node::run`], but the node ends early if it meets a run that `fits`, or when `recalled` completes.
    pub(crate) async fn run_or_leave(
        mut self,
        controls: mpsc::Receiver<Control>,
        fits: Option<Fits>,
        recalled: impl Future<Output = Dismissal>,
    ) -> Result<ControlFlow<Ending, Departure>, NodeError> {
        self.fits = fits;
        self.work_and_close(controls, recalled).await?;
        match self.departure.take() {
            Some(Departure::Recalled(_)) => {
                Ok(ControlFlow::Continue(Departure::Recalled(self.finished_run())))
            }
            Some(departure) => Ok(ControlFlow::Continue(departure)),
            None => self.shell.ending(&self.state).map(ControlFlow::Break),
        }
    }

    fn finished_run(&self) -> Option<Box<Finished>> {
        let snapshot = self.state.snapshot();
        let mut summary = Summary::default();
        for score in &snapshot.scores {
            summary.apply(&eval_event(&self.shell.spec, score));
        }
        let checkpoints = self.shell.completion.read_checkpoints()?;
        let seal = self.shell.completion.sealed_model()?;
        Some(Box::new(Finished { checkpoints, provenance: snapshot.provenance, seal, summary }))
    }

    fn on_dismissal(&mut self, Dismissal { is_stopped, is_last }: Dismissal) {
        if is_stopped {
            let text = if self.shell.completion.model().is_some() { WITHDRAWN } else { STOPPED };
            self.shell.reporter.note(Note::about(Topic::Stopped, text));
        }
        self.depart(if is_last { None } else { Some(Departure::Recalled(None)) });
    }

    /// Leaves without handing anything over.
    fn depart(&mut self, departure: Option<Departure>) {
        self.shell.net.broadcast(Message::Goodbye);
        self.departure = departure;
        self.finished = true;
    }

    fn has_data(&self) -> bool {
        self.shell.completion.data().is_some()
    }

    /// Whether the node has or copies all photos of a tuning. Most helpers fetch only those that they read.
    fn is_keeper(&self) -> bool {
        self.shell.spec.streams_photos()
            && self
                .shell
                .arrival
                .upgrade()
                .is_none_or(|arrival| arrival.unfinished().is_none() || arrival.is_copying())
    }

    fn publish_state(&mut self) {
        let standing = match self.shell.completion.model() {
            None if !self.has_data() && is_alone(&self.state.snapshot()) => Standing::Stranded,
            None => Standing::Unfinished,
            Some(_) if self.state.all_have_model() => Standing::Complete,
            Some(_) => Standing::Needed,
        };
        self.working = (standing == Standing::Unfinished).then(Working::new);
        let is_durable = self.shell.store.is_durable();
        self.own_state.send_modify(|state| *state = OwnState { standing, is_durable, ..*state });

        let Some(request) = &mut self.own_request else { return };
        let Shell { completion, out, reporter, .. } = &mut self.shell;
        if completion.model().is_some() {
            let is_written = out.is_some() || completion.is_about_to_end();
            request.complete(is_durable || (is_written && completion.unsaved().is_none()));
        } else if let Some(note) = request.take_note() {
            reporter.note(note);
        }
    }

    async fn work_and_close(
        &mut self,
        controls: mpsc::Receiver<Control>,
        recalled: impl Future<Output = Dismissal>,
    ) -> Result<(), NodeError> {
        let worked = self.work(controls, recalled).await;
        self.report_progress(&self.state.snapshot());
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

    async fn work(
        &mut self,
        mut controls: mpsc::Receiver<Control>,
        recalled: impl Future<Output = Dismissal>,
    ) -> Result<(), NodeError> {
        // The network's first event has the addresses for `ready`, which no other report may overtake.
        let listening = self.events.recv().await;
        self.on_network(listening)?;

        let mut recalled = std::pin::pin!(recalled);
        let mut progress = ticks();
        let mut stop_requests = 0;
        // A new timer in each round would wake the network's thread.
        let mut timer = std::pin::pin!(sleep_until(self.started));
        while !self.finished || self.shell.completion.is_assembling() {
            let wakeup = self.started + Duration::from_millis(self.state.next_wakeup().0);
            let wakeup = self.shell.bundles.due().map_or(wakeup, |due| due.min(wakeup));
            if timer.deadline() != wakeup {
                timer.as_mut().reset(wakeup);
            }

            tokio::select! {
                Some(control) = controls.recv() => {
                    stop_requests += u32::from(control == Control::Stop);
                    if stop_requests > 1 {
                        break;
                    }
                    self.on_control(control)?;
                }
                dismissal = &mut recalled, if !self.finished => self.on_dismissal(dismissal),
                answers = self.answers.recv() => {
                    for answer in answers.ok_or(NodeError::Stopped("trainer"))? {
                        let inputs = self.shell.on_trainer(answer, &mut self.state);
                        self.handle(inputs)?;
                    }
                }
                event = self.events.recv() => self.on_network(event)?,
                Some(event) = self.store_events.recv() => {
                    let input = self.shell.on_store_event(event);
                    self.handle(input)?;
                }
                Some(found) = self.shell.completion.next() => {
                    let inputs = self.shell.on_task_results(found)?;
                    self.handle(inputs)?;
                    self.publish_state();
                }
                Some(outcome) = self.shell.fitter.next() => {
                    let input = self.shell.on_fit_outcome(outcome, &mut self.state)?;
                    self.handle([input.unwrap_or(Input::Wakeup)])?;
                }
                Some(answer) = self.shell.other_runs.next() => self.on_other_run(answer)?,
                () = &mut timer => {
                    self.shell.bundles.flush(&self.shell.net);
                    self.handle([Input::Wakeup])?;
                }
                _ = progress.tick() => self.on_tick()?,
            }
            self.shell.reporter.awaits(self.state.awaited());
            self.shell.trainer.set_audit_yields(self.state.check_yields_to_training());
        }
        Ok(())
    }

    fn on_network(&mut self, event: Option<ffp2p_net::Event>) -> Result<(), NodeError> {
        let event = event.ok_or(NodeError::Stopped("network"))?;
        self.capacity.on_network(&event);
        self.joiners.on_network(&event);
        self.job_share.on_network(&event);
        self.shell.fitter.on_network(&event);
        let input = self.shell.on_network(event);
        self.handle(input)
    }

    fn on_control(&mut self, control: Control) -> Result<(), NodeError> {
        if control == Control::Resume && !self.has_data() {
            return Ok(());
        }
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
                self.own_state.send_modify(|state| state.is_leaving = true);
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
        let Shell { completion, other_runs, store, spec, .. } = &self.shell;
        let status = NodeStatus {
            age: self.started.elapsed(),
            is_alone: is_alone(&self.state.snapshot()),
            is_durable: store.is_durable(),
            has_private_data: spec.run_plan().is_private(),
            is_training: self.has_data()
                && completion.model().is_none()
                && !completion.is_assembling(),
        };
        match answer.as_ref().map(|answer| other_runs.reaction(answer, self.fits.as_ref(), status))
        {
            Ok(Reaction::Leave(departure)) => self.depart(Some(departure)),
            Ok(Reaction::Describe) if !status.is_training => {}
            Ok(Reaction::ExpectPeer) => self.shell.reporter.note(OTHER_TABLE),
            Ok(Reaction::Describe) | Err(_) => return self.shell.on_answer(answer),
        }
        Ok(())
    }

    fn on_tick(&mut self) -> Result<(), NodeError> {
        let snapshot = self.state.snapshot();
        self.report_progress(&snapshot);
        self.publish_state();
        self.shell.bundles.enable(self.state.trains_alone());

        let arrival = self.shell.arrival.upgrade();
        self.state.set_downloading(arrival.as_ref().is_some_and(|arrival| arrival.is_copying()));
        if let Some(arrival) = arrival
            && arrival.unfinished().is_some()
        {
            let steps = self.shell.spec.network.steps;
            arrival.set_trained(snapshot.shards.iter().all(|shard| shard.done >= steps));
        }

        // Only a newcomer gives way: peers may lie about their age.
        if self.started.elapsed() < JOIN_WINDOW {
            self.capacity.ask(&self.shell.net);
            if self.capacity.is_full() {
                self.shell.net.broadcast(Message::Goodbye);
                return Err(NodeError::Full);
            }
        }

        if self.joiners.release() && self.shell.completion.model().is_some() {
            self.handle([Input::Assembled])?;
        }
        Ok(())
    }

    fn report_progress(&mut self, snapshot: &Snapshot) {
        self.job_share.update();
        let progress = self.shell.reporter.progress(snapshot);
        // Peers must not take a node that fetches the model for one that has work to give.
        let permille = if self.has_data() { progress.permille } else { 1000 };
        self.shell.net.describe(ffp2p_net::Progress { permille, ..progress });

        // The nodes of one host do not use its Wi-Fi.
        self.state.set_wireless(self.is_wireless && self.shell.net.has_met_other_host());
        let paces = self.state.paces();
        if let Some(own) = paces.iter().find(|pace| pace.peer == self.shell.net.id())
            && let Some(link) = own.link
        {
            self.shell.net.set_link(link);
        }

        let seat =
            self.seating.update(&self.shell.net, &paces, snapshot.peers.len(), self.is_keeper());
        let prepared = self.job_share.prepared();
        self.own_state
            .send_modify(|state| *state = OwnState { progress, prepared, seat, ..*state });

        self.shell.reporter.set_spans_hosts(self.shell.net.has_met_other_host());
        self.shell.reporter.paces(&paces);
        self.shell.reporter.time(self.shell.trainer.spent());
        self.shell.store.expire();
        self.shell.net.set_contribution(self.shell.reporter.contribution());
        self.shell.report_fetches();
        self.shell.reporter.traffic(self.shell.net.traffic(), self.shell.net.links());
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
            self.shell.take_commands(&mut self.state)?;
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
