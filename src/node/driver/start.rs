//! Puts a node together, and restores its stored checkpoints.

use std::sync::Arc;

use ffp2p_proto::{Checkpoint, Config, Input, NodeId, Page, Role, State, Time};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

use super::{Node, REPLICA_ONLY};
use crate::{
    env::Env,
    events::EventSink,
    ff::NetworkSpec,
    model::shares_last_score,
    node::{
        blobs::{BlobStore, StoreEvent},
        completion::{Completion, TaskContext},
        description::{about_absent_data, about_data, as_demonstration, run_info},
        error::NodeError,
        joining::network::start_node,
        peers::{
            announcement::JobShare,
            bundles::Bundles,
            capacity::{Capacity, Seating},
            departure::Joiners,
            other_runs::OtherRuns,
            own_request::OwnRequest,
        },
        persistence::Persistence,
        quick_fit::Fitter,
        reporting::Reporter,
        sharing::Serving,
        shell::Shell,
        trainer::{ComputeGate, Reply, Trainer},
        types::{Fetched, Inputs, Launch, Settings},
    },
    spec::{
        Run, Spec,
        checkpoint::{change_len, checkpoints_len},
    },
    store::{Audience, Disk},
    system::{activity::Working, pool::Pool},
    train::{fault::InjectedFault, random_starts::RandomStarts, schedule::Schedule},
};

const REPLY_QUEUE: usize = 64;

const STORE_QUEUE: usize = 8;

const NO_FMA: &str = "this run is for processors without a fused multiply-add, as this machine has: \
     others can only keep replicas; begin it on a newer machine if there is one";

/// What the node's loop listens to.
struct Channels {
    events: mpsc::Receiver<ffp2p_net::Event>,
    answers: mpsc::Receiver<Vec<Reply>>,
    store_events: mpsc::Receiver<StoreEvent>,
}

/// What a node finds in its store, or is given, at its start.
struct Restored {
    ledgers: Vec<Page>,
    /// The checkpoints on its disk.
    stored: Vec<Checkpoint>,
    fetched: Vec<Checkpoint>,
}

impl Node {
    /// Starts the network and the trainer, and restores stored checkpoints. Needs a Tokio runtime.
    ///
    /// # Errors
    /// If the network or the store cannot be used, no peer could fetch a checkpoint of the spec, or the kept run was
    /// locked and `network` is not.
    pub async fn start(
        run: Run,
        network: ffp2p_net::Config,
        settings: Settings,
        sink: Box<dyn EventSink>,
    ) -> Result<Self, NodeError> {
        Self::launch(Env::process(), run.into(), network, settings, sink).await
    }

    /// Starts a node as [`Node::start`] does, but records no request for the run.
    pub(crate) async fn launch(
        env: &Env,
        launch: Launch,
        network: ffp2p_net::Config,
        settings: Settings,
        sink: Box<dyn EventSink>,
    ) -> Result<Self, NodeError> {
        // A node follows its control between steps, where it can hand its work over.
        let env = &env.uninterruptible();
        let spec = launch.inputs.spec();
        spec.check_fetchable(ffp2p_net::MAX_BLOB).map_err(NodeError::Spec)?;
        if let Some(disk) = &settings.disk {
            Audience::of(&network).enforce(disk, false)?;
        }

        let (mut node, restored) = Self::assemble(env, launch, network, settings, sink).await?;
        if !node.has_data() || !node.shell.spec.is_trainable_here() {
            node.handle([Input::Pause])?;
        }
        node.restore(restored)?;
        if node.has_data() {
            node.check_rounding();
        }
        Ok(node)
    }

    /// The node, and the checkpoints in its store.
    async fn assemble(
        env: &Env,
        Launch { inputs, is_demonstration, fetched, arrival }: Launch,
        network: ffp2p_net::Config,
        settings: Settings,
        sink: Box<dyn EventSink>,
    ) -> Result<(Self, Restored), NodeError> {
        let Settings { threads, nice, name, config, out, disk, durability } = settings;
        let spec = inputs.spec().clone();
        let plan = spec.run_plan();
        let about = describe(&inputs, is_demonstration);
        let info = run_info(&spec, &network, name, Some(about.clone()));
        let capacity = Capacity::new(info.id);
        let is_helper = env.requests().of(info.id).get(&network.machine.id().key()).is_none();
        let seating = Seating::new(plan.clone(), &config, !is_helper);
        let other_runs = OtherRuns::new(env, spec.clone(), about, info.id);

        let persistence = Persistence::new(disk.as_ref(), durability, plan.shard_count());
        let folder = disk.as_ref().map(|disk| disk.store().to_owned());
        let (store_sender, store_events) = mpsc::channel(STORE_QUEUE);
        let (store, restored) = open_store(disk, store_sender, fetched, &spec)?;

        let random_starts = inputs.run().map(random_starts).unwrap_or_default();
        let schedule = inputs.run().map(|run| Schedule::new_in(env, run, threads)).transpose()?;
        let schedule = schedule.map(|schedule| schedule.with_random_starts(random_starts.clone()));

        let source = Arc::clone(&store);
        let blobs = Serving::new(env, source, &spec, inputs.run(), arrival.clone());
        let exits = config.exit_when_done;
        let joiners = Joiners::new(if exits { blobs.demand() } else { None });
        let fetches = blobs.log();
        let name = network.name.clone();
        let (id, machine) = (info.id, network.machine.clone());
        let remembered = folder.as_ref().map(|folder| folder.join("peers"));
        let network = ffp2p_net::Config { run: Some(info), remembered, ..network };
        let (net, events) = start_node(env, network, Arc::new(blobs)).await?;

        let (sender, answers) = mpsc::channel(REPLY_QUEUE);
        let gate = Arc::new(ComputeGate::new(Pool::with(threads, nice)));
        let trainer =
            Trainer::start(env, schedule, Arc::clone(&gate), sender, plan.is_by_chapter())
                .map_err(NodeError::NoThread)?;

        let mut state = first_state(net.id(), machine.clone(), &inputs, config);
        let context = Arc::new(TaskContext {
            env: env.clone(),
            inputs,
            store: Arc::clone(&store),
            gate,
            folder,
            threads,
            nice,
        });
        let takes_helpers = !plan.is_private() && !is_demonstration;
        let own_request =
            (!is_helper).then(|| OwnRequest::new(env, &net, id, machine, takes_helpers));
        let job_share = JobShare::new(net.clone(), sink.gauge());
        let shell = Shell {
            bundles: Bundles::default(),
            fitter: Fitter::new(Arc::clone(&context), &mut state),
            completion: Completion::new(context, random_starts, out.clone(), durability, exits),
            other_runs,
            reporter: Reporter::new(sink, spec.clone(), net.id(), name),
            spec,
            out,
            net,
            trainer,
            store,
            persistence,
            fetches,
            arrival,
            diverged: None,
            rescued: None,
        };
        let channels = Channels { events, answers, store_events };
        let mut node =
            Self::from_parts(state, shell, joiners, capacity, seating, job_share, channels);
        node.own_request = own_request;
        Ok((node, restored))
    }

    fn from_parts(
        state: State,
        shell: Shell,
        joiners: Joiners,
        capacity: Capacity,
        seating: Seating,
        job_share: JobShare,
        Channels { events, answers, store_events }: Channels,
    ) -> Self {
        Self {
            state,
            job_share,
            shell,
            joiners,
            capacity,
            seating,
            is_wireless: ffp2p_net::is_wireless(),
            events,
            answers,
            store_events,
            started: Instant::now(),
            finished: false,
            fits: None,
            own_request: None,
            own_state: watch::Sender::default(),
            working: Some(Working::new()),
            departure: None,
            own_threads: None,
        }
    }

    fn restore(
        &mut self,
        Restored { ledgers, stored, fetched }: Restored,
    ) -> Result<(), NodeError> {
        self.handle(ledgers.into_iter().map(|page| Input::RestoredLedger(Box::new(page))))?;
        for checkpoint in &fetched {
            self.shell.store.keep(*checkpoint);
        }
        let restored = [stored, fetched].concat();
        self.shell.restore(&restored);
        for checkpoint in restored {
            // Forged checkpoints may share a blob, which is removed with the first of them.
            if self.shell.store.has(&checkpoint.blob.hash) {
                self.handle([Input::Restored(checkpoint)])?;
            }
        }
        Ok(())
    }

    /// Tells the user if the processor rounds differently from the run's, or from most.
    fn check_rounding(&mut self) {
        let spec = &self.shell.spec;
        if !spec.is_trainable_here() {
            self.shell.reporter.note(REPLICA_ONLY);
            self.shell.trainer.pause(true);
        } else if !spec.rounding.is_usual() {
            self.shell.reporter.note(NO_FMA);
        }
    }
}

fn branch_results_len(network: &NetworkSpec) -> u64 {
    if !network.is_merged() {
        return checkpoints_len(network);
    }
    network.shards().into_iter().map(|shard| change_len(network, shard) as u64).sum()
}

/// In a merged run every node needs the first state of every shard, and most need it several times.
fn random_starts(run: &Run) -> RandomStarts {
    let network = &run.spec.network;
    let is_needed =
        run.start.is_none() && run.spec.placement.is_by_chapter() && network.is_merged();
    if is_needed { RandomStarts::of(network) } else { RandomStarts::default() }
}

fn describe(inputs: &Inputs, is_demonstration: bool) -> ffp2p_net::AboutData {
    let about = match inputs {
        Inputs::Whole(run) => about_data(run),
        Inputs::ModelOnly { spec, samples } => about_absent_data(spec, *samples),
    };
    if is_demonstration { as_demonstration(about) } else { about }
}

/// The node's store, and its checkpoints: those on the disk, and those that were `fetched`.
fn open_store(
    disk: Option<Disk>,
    events: mpsc::Sender<StoreEvent>,
    Fetched { checkpoints, ledger }: Fetched,
    spec: &Spec,
) -> Result<(Arc<BlobStore>, Restored), NodeError> {
    let own = disk.as_ref().map_or(Ok(None), Disk::ledger)?;
    let ledgers = own.into_iter().chain(ledger).collect();
    let (store, stored) = BlobStore::open(disk, events)?;
    let mut fetched = Vec::new();
    for (checkpoint, bytes) in checkpoints {
        store.insert(checkpoint.blob.hash, bytes);
        fetched.push(checkpoint);
    }
    store.make_room_for(spec, false);
    Ok((Arc::new(store), Restored { ledgers, stored, fetched }))
}

fn first_state(me: NodeId, machine: ffp2p_net::Machine, inputs: &Inputs, config: Config) -> State {
    // A check needs the data.
    let audit_percent = inputs.run().map_or(0, |_| config.audit_percent);
    let config = Config { audit_percent, ..config };
    let mut state = State::with_plan(me, Role::Worker, inputs.spec().run_plan(), config, Time(0));
    state.sign_with(Box::new(ffp2p_net::ReceiptKey(Some(machine))));
    let Some(run) = inputs.run() else {
        state.disable_merging();
        state.skip_scores();
        return state;
    };
    state.queue_short_steps();
    if InjectedFault::of_process().is_none() {
        state.allow_whole_chapters();
    }
    state.measure_link(branch_results_len(&run.spec.network));
    if shares_last_score(&run.spec, run.data.shape().test) {
        state.share_last_score();
    }
    if run.data.shape().test == 0 {
        state.skip_scores();
    }
    state
}
