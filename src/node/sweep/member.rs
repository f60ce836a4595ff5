//! This machine's part in a sweep: a thread that trains, and tasks that talk to peers.

use std::{
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

use ffp2p_net::{Config, Handle, RunInfo};
use ffp2p_proto::phases::Standing;
use tokio::{sync::mpsc, time::sleep};

use super::{
    comparison::{Row, compare},
    copying, exchange,
    inputs::Inputs,
    messages::TICK,
    options::{MemberOptions, Purpose},
    plan::Plan,
    served::Served,
    shared::Shared,
    worker,
};
use crate::{
    env::Env,
    events::{Comparison, EventSink, RankMetric, checks::Sealing},
    model::{Model, Which},
    node::{
        JoinError, NodeError, OwnState, description::about_absent_data,
        joining::network::start_node,
    },
};

/// A member leaves a sweep that has been stopped for this long. It passes the news on meanwhile.
const STOP_DELAY: Duration = Duration::from_secs(3);

/// A member ends when it is dropped, and keeps what it has trained.
pub(crate) struct Member {
    pub(super) shared: Arc<Shared>,
    worker: Option<JoinHandle<()>>,
}

impl Member {
    /// Starts a member without a network. It takes work once it is [active](Self::set_active).
    pub(crate) fn alone(
        env: &Env,
        plan: Arc<Plan>,
        options: MemberOptions,
    ) -> Result<Self, JoinError> {
        let shared = Shared::new(env, plan, options, None);
        shared.settle();
        Self::with_worker(Arc::new(shared))
    }

    /// Starts a member on the network of `options`, on the caller's runtime.
    pub(crate) async fn start(
        env: &Env,
        plan: Arc<Plan>,
        options: MemberOptions,
    ) -> Result<Self, JoinError> {
        let Some((network, _)) = &options.network else { return Self::alone(env, plan, options) };
        options.shelf(env, &plan).check_guards()?;
        let visits = options.purpose == Purpose::Look;
        let data = (!visits).then(|| about_absent_data(plan.spec(0), None));
        let network =
            Config { run: Some(RunInfo { data, ..plan.info() }), visits, ..network.clone() };

        let served = Arc::new(Served::default());
        let (net, events) =
            start_node(env, network, Arc::clone(&served) as _).await.map_err(NodeError::from)?;
        let shared = Arc::new(Shared::new(env, plan, options, Some(net.clone())));
        served.serve(&shared);
        tokio::spawn(talk(Arc::clone(&shared), net, events));
        Self::with_worker(shared)
    }

    fn with_worker(shared: Arc<Shared>) -> Result<Self, JoinError> {
        let of_thread = Arc::clone(&shared);
        let worker = match shared.options.purpose {
            Purpose::Look => None,
            Purpose::Ask | Purpose::Help => {
                let builder = thread::Builder::new().name("train".to_owned());
                Some(builder.spawn(move || worker::run(&of_thread)).map_err(NodeError::NoThread)?)
            }
        };
        Ok(Self { shared, worker })
    }

    pub(crate) fn plan(&self) -> &Arc<Plan> {
        &self.shared.plan
    }

    pub(crate) fn net(&self) -> Option<&Handle> {
        self.shared.net()
    }

    pub(crate) fn set_inputs(&self, inputs: Inputs) {
        self.shared.set_inputs(Some(inputs));
    }

    /// Takes the warnings that each run's preparation has given.
    pub(crate) fn set_warnings(&self, warnings: Vec<Vec<String>>) {
        self.shared.state().warnings = warnings;
        self.shared.save();
    }

    /// Gets the inputs of all runs, unless they are here.
    pub(crate) async fn fetch_inputs(&self, sink: &mut dyn EventSink) -> Result<(), JoinError> {
        let Shared { env, plan, options, .. } = &*self.shared;
        if let Some((network, _)) =
            options.network.as_ref().filter(|_| self.shared.inputs().is_none())
        {
            self.set_inputs(Inputs::fetch(env, plan, network, options.may_download, sink).await?);
        }
        Ok(())
    }

    /// A member that is not active takes no work, but still serves what it has. It closes the data of a finished sweep.
    pub(crate) fn set_active(&self, is_active: bool) {
        self.shared.set_active(is_active);
        if !is_active && self.is_finished() {
            self.shared.set_inputs(None);
        }
    }

    /// Whether it has heard its peers.
    pub(crate) fn is_settled(&self) -> bool {
        self.shared.is_settled()
    }

    /// Whether it has ended by itself: the sweep was stopped, the job was cancelled, or its thread has failed.
    pub(crate) fn is_closed(&self) -> bool {
        self.shared.is_closed() || self.worker.as_ref().is_some_and(JoinHandle::is_finished)
    }

    /// Whether every run has a result.
    pub(crate) fn is_finished(&self) -> bool {
        self.shared.judged().sweep.is_finished()
    }

    /// Whether those results have also been checked.
    pub(crate) fn is_complete(&self) -> bool {
        let can_check = self.shared.inputs().is_some();
        let state = self.shared.judged();
        self.is_settled()
            && if can_check { state.sweep.is_complete() } else { state.sweep.is_finished() }
    }

    /// How many models are still on their way to or from this machine.
    pub(crate) fn undelivered(&self) -> usize {
        self.shared.state().sweep.undelivered()
    }

    /// Why this machine cannot go on, once its work has failed again and again.
    pub(crate) fn take_failure(&self) -> Option<JoinError> {
        self.shared.state().take_failure()
    }

    pub(crate) fn take_notes(&self) -> Vec<String> {
        self.shared.state().take_notes()
    }

    pub(crate) fn comparison(&self) -> Comparison {
        self.comparison_by(self.plan().metric())
    }

    pub(crate) fn comparison_by(&self, metric: RankMetric) -> Comparison {
        let plan = self.plan();
        // Asked first, so that the rows are no older than this answer.
        let is_complete = self.is_complete();
        let found = compare(&self.rows(), metric);
        let (sweep, name) = (Some(plan.id().to_string()), Some(plan.name().to_owned()));
        Comparison { sweep, name, complete: is_complete && found.complete, ..found }
    }

    pub(crate) fn rows(&self) -> Vec<Row> {
        self.shared.judged().rows(&self.shared.plan, &self.shared.options.name)
    }

    /// What the machine's lifecycle has to know.
    pub(crate) fn own_state(&self) -> OwnState {
        let progress = self.shared.progress();
        let standing = if self.is_finished() { Standing::Complete } else { Standing::Unfinished };
        OwnState {
            standing,
            progress,
            seat: self.shared.state().sweep.seat(),
            ..OwnState::default()
        }
    }

    /// The number of the best run so far.
    pub(crate) fn best(&self) -> Option<u16> {
        self.shared.judged().sweep.claims().ranking().first().copied()
    }

    /// The model of a run, if this machine holds it.
    pub(crate) fn local_model(
        &self,
        run: u16,
        which: Which,
    ) -> Option<Result<(Model, Sealing), JoinError>> {
        let shared = &self.shared;
        if shared.options.purpose == Purpose::Look {
            shared.shelf.restore(run, false, &[]);
        }
        let set = shared.read(run)?;
        let digest = set.parcel.digest(shared.plan.run_plan(run));
        let claimed = shared.judged().sweep.claims().result(run)?.model;
        (claimed == digest).then(|| Ok(shared.give_out(run, &set, which)?))
    }

    /// Makes sure that a later command finds the results and the model of this run.
    ///
    /// # Errors
    /// In words, if they would be lost with this member.
    pub(crate) fn persist(&self, run: u16) -> Result<(), String> {
        self.shared.persist(run)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.shared.close();
        if self.worker.take().is_some_and(|worker| worker.join().is_err()) {
            tracing::error!("the thread that trains the sweep's runs has failed");
        }
        self.shared.save();
    }
}

/// Talks to the peers until the member is closed, or the sweep is stopped or removed.
async fn talk(shared: Arc<Shared>, net: Handle, events: mpsc::Receiver<ffp2p_net::Event>) {
    let is_observer = shared.options.purpose == Purpose::Look;
    let ending = async {
        // The pauses are added up, because the clock also runs while the process is suspended.
        let mut stopped_for = Duration::ZERO;
        while !shared.is_closed() && !shared.is_removed() && stopped_for < STOP_DELAY {
            sleep(2 * TICK).await;
            let is_stopped = shared.env.requests().is_stopped(shared.plan.id());
            stopped_for = if is_stopped { stopped_for + 2 * TICK } else { Duration::ZERO };
        }
    };
    tokio::select! {
        () = exchange::run(Arc::clone(&shared), net.clone(), events) => {}
        () = copying::run(Arc::clone(&shared)), if !is_observer => {}
        () = ending => {}
    }
    shared.close();
    net.shutdown().await;
}
