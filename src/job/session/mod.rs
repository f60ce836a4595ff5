//! The nodes of one `join`, from run to run. Its `Follower` says which run is next.

mod contributing;
mod finished_elsewhere;
mod records;
pub(crate) mod selected_run;
mod training;

use std::{ops::ControlFlow, sync::Arc};

use ffp2p_proto::{Config, phases::Lifecycle};

use self::selected_run::{Choice, SelectedRun, Target, load};
use crate::app::commands::join::run_selection::{choose, helps_all_day};
use crate::{
    app::{
        awake::stay_awake_while_busy,
        cli::{JoinArgs, NodeArgs},
        commands::shared::{
            backbone::require_backbones_of_run, checks::thread_count, error::CommandError,
            event_sinks::event_sinks, protocol_config::protocol_config, signals::Signals,
        },
        dashboard::Site,
        view,
    },
    env::Env,
    events::{
        EventSink, NoteKind,
        notes::{note, report_data},
    },
    job::check_out,
    model::{FileKind, Which},
    node::{
        Departure, Finished, Move, Network, NodeError,
        description::{aim, group_id},
        joining::{
            federated_tables::adopt_statistics,
            network::{defaults::as_visitor, endpoint::Online},
        },
        lifecycle::{
            archive::Archive,
            bookkeeper::Bookkeeper,
            follower::{Follower, Resources},
            memory::check_memory,
        },
    },
    store::kept::catalogue::{Catalogue, Entry, Role, Storage},
    system::entropy::private_seed,
    train::{
        advice::report_duration,
        config::{RunConfig, SpecArgsError},
        pipeline::fine_tuning::advice::exposure_note,
    },
};

/// Whether the session goes on to another run, and with which sink.
type Next = ControlFlow<(), Box<dyn EventSink>>;

/// The state that survives a switch to another run.
pub(crate) struct Session {
    args: JoinArgs,
    given: RunConfig,
    network: Network,
    config: Config,
    threads: usize,
    signals: Signals,
    runtime: Online,
    site: Option<Arc<Site>>,
    catalogue: Catalogue,
    /// How this machine has come to its present run.
    role: Role,
    /// That of its latest node.
    entry: Option<Entry>,
    moves: usize,
    follower: Follower,
    helps_all_day: bool,
}

impl Session {
    pub(crate) fn new(args: JoinArgs) -> Result<Self, CommandError> {
        let JoinArgs { node, limit_mbit, exit_when_done, stop_on_eof, .. } = args.clone();
        let NodeArgs { spec, network, keep, node_name, threads, nice, .. } = node;
        let signals = Signals::listen_as_node()?;
        let threads = thread_count(threads, 1)?;
        let mut network = Network { limit_mbit, ..network.node()? };
        network.name = node_name.unwrap_or(network.name);
        network.check().map_err(NodeError::from)?;
        let config =
            Config { exit_when_done, audit_seed: private_seed(), ..protocol_config(&keep)? };
        if stop_on_eof {
            signals.stop_on_eof();
        }
        let given = spec.read()?;
        let site = args.node.output.site(false)?;
        let runtime = Online::start(Env::process(), &network)?;
        let role = match (args.wait, helps_all_day(&args, &given)) {
            (true, _) => Role::Helped,
            (false, true) => Role::Joined,
            (false, false) => Role::Asked,
        };
        let helps_all_day = helps_all_day(&args, &given);
        let lifecycle = if helps_all_day { Lifecycle::for_all_day } else { Lifecycle::for_one_run };
        let space = if role == Role::Asked { u64::MAX } else { u64::from(args.helper_space) << 20 };
        let mut follower = Follower::new(
            Env::process(),
            lifecycle,
            args.run.as_deref(),
            Some(Resources { threads, nice, space }),
        );
        if helps_all_day {
            runtime.set_offer(follower.make_offer(network.machine.id().key()));
        }
        Ok(Self {
            args,
            given,
            network,
            config,
            threads,
            signals,
            runtime,
            site,
            catalogue: Catalogue::of(Env::process()),
            role,
            entry: None,
            moves: 0,
            follower,
            helps_all_day,
        })
    }

    fn follow_one_run(&mut self) {
        self.helps_all_day = false;
        self.role = Role::Asked;
        self.runtime.set_offer(None);
        self.follower = Follower::new(Env::process(), Lifecycle::for_one_run, None, None);
    }

    /// Joins what the flags or the network offer, and stays until it ends.
    pub(crate) fn run(mut self) -> Result<(), CommandError> {
        stay_awake_while_busy();
        let mut sink = self.sink()?;
        if Env::process().is_paused() {
            note(&mut *sink, "this machine is paused: it trains nothing until `ffp2p resume`");
        }
        let mut visitor = as_visitor(self.network.clone());
        let target =
            self.runtime.block_on(choose(&self.args, &self.given, &mut visitor, &mut *sink))?;
        self.network.secret = visitor.secret;
        let books = Arc::new(Bookkeeper::new(Env::process(), &self.network));
        self.runtime.spawn(Arc::clone(&books).keep_syncing(self.is_helper()));
        if self.is_helper() {
            self.follower.serve(Archive::open(Env::process(), &self.network, books));
        }
        if self.helps_all_day {
            self.follower.resume_from(&self.scope());
        }
        let mut first = match target {
            Target::Invitation(invitation) => return self.contribute(invitation, sink),
            Target::Run(choice) => {
                choice.live().is_none_or(|run| self.follower.takes_seat(run)).then_some(choice)
            }
            Target::Later(preparation) => {
                preparation.iter().for_each(|preparation| self.follower.expect(preparation));
                None
            }
        };
        while !self.follower.has_ended() {
            self.network.run = None;
            let is_first = first.is_some();
            let choice = first.take().map_or_else(|| self.wait_for_run(&mut *sink), Ok)?;
            sink = match self.take_part(choice, sink) {
                Ok(ControlFlow::Break(())) => return Ok(()),
                Ok(ControlFlow::Continue(sink)) => sink,
                Err(error) if self.outlives(&error, is_first) => {
                    self.signals.unwatch();
                    // Other errors may name this machine's files.
                    let is_declined = matches!(error, CommandError::Declined(_));
                    self.follower.failed(is_declined.then(|| error.to_string()));
                    let mut sink = self.sink()?;
                    note(&mut *sink, format!("this machine cannot help with this run: {error}"));
                    sink
                }
                Err(error) => return Err(error),
            };
            if self.role == Role::Joined {
                self.role = Role::Helped;
            }
        }
        Err(CommandError::Interrupted)
    }

    fn wait_for_run(&mut self, sink: &mut dyn EventSink) -> Result<Choice, CommandError> {
        let visitor = as_visitor(self.network.clone());
        Ok(Choice::on_network(self.runtime.block_on(self.follower.next_run(&visitor, sink))?))
    }

    /// Whether a helper goes on to the next run after this error. If it cannot join the run that it found at once, its
    /// user is still there to read why.
    fn outlives(&self, error: &CommandError, is_first: bool) -> bool {
        let is_of_run =
            matches!(error, CommandError::Declined(_) | CommandError::Node(NodeError::Diverged(_)));
        let is_of_machine = matches!(
            error,
            CommandError::Interrupted
                | CommandError::Dashboard(_)
                | CommandError::Node(NodeError::Network(_) | NodeError::Store(_))
        );
        self.helps_all_day
            && !self.signals.was_stopped()
            && (is_of_run || !is_first && !is_of_machine)
    }

    fn take_part(
        &mut self,
        choice: Choice,
        mut sink: Box<dyn EventSink>,
    ) -> Result<Next, CommandError> {
        let Some(mut selected) = self.load(choice, &mut *sink)? else {
            return Ok(ControlFlow::Continue(sink));
        };
        while let Some(departure) = self.train(&mut selected, sink, None)? {
            sink = self.sink()?;
            match departure {
                Departure::Move(to) => self.move_to(*to, &mut selected, &mut *sink),
                // The follower is still in the run, so the node has left because a helper has its model.
                Departure::Recalled(_)
                    if self.follower.run() == self.entry.as_ref().map(|entry| entry.network_id) =>
                {
                    self.moves += 1
                }
                Departure::Recalled(finished) => {
                    self.leave(&selected, finished, &mut *sink);
                    return Ok(ControlFlow::Continue(sink));
                }
            }
        }
        Ok(ControlFlow::Break(()))
    }

    /// `None` if the run was stopped or given up meanwhile.
    fn load(
        &mut self,
        choice: Choice,
        sink: &mut dyn EventSink,
    ) -> Result<Option<SelectedRun>, CommandError> {
        let watcher = as_visitor(self.network.clone());
        let mut visitor = watcher.clone();
        let live = choice.live().inspect(|run| self.follower.choose(run)).map(|run| run.id);
        if let Some(found) = choice.live() {
            self.make_room(found, sink)?;
        }
        let loaded = self.runtime.block_on(async {
            tokio::select! {
                loaded = load(choice, &self.args, &self.given, &self.network, &mut visitor, sink) => Some(loaded),
                () = self.follower.watch_fetching(&watcher), if live.is_some() => None,
            }
        });
        let Some(selected) = loaded.transpose()? else {
            if live.is_some_and(|id| Env::process().requests().is_stopped(id)) {
                note(sink, "the run was stopped");
            } else if live != self.follower.run() {
                note(sink, "the run's machines are gone, and another run has work");
            }
            return Ok(None);
        };
        selected.flags.iter().for_each(|flags| self.given.clone_from(flags));
        if selected.is_new {
            check_memory(selected.inputs.spec(), 0)?;
        }
        self.prepare(&selected, visitor, sink)?;
        Ok(Some(selected))
    }

    /// Says why the node has left its run, and keeps the model for other machines.
    fn leave(
        &mut self,
        selected: &SelectedRun,
        finished: Option<Box<Finished>>,
        sink: &mut dyn EventSink,
    ) {
        let Some(entry) = self.entry.take() else { return };
        let next = self.follower.next_in_words();
        let message = match finished {
            _ if selected.is_demonstration => (!Env::process()
                .requests()
                .is_stopped(entry.network_id))
            .then(|| format!("somebody has started {next}: the demonstration on digits gives way")),
            Some(finished) => {
                self.follower.archive(&entry, selected.inputs.spec(), *finished);
                let id = entry.run.short();
                (!self.follower.is_withdrawn(entry.network_id)).then(|| {
                    format!(
                        "going on to {next}; `ffp2p export --run {id}` still gives the last model"
                    )
                })
            }
            None => self.follower.moved_on(&entry, entry.scope.storage != Storage::Memory),
        };
        message.into_iter().for_each(|message| note(sink, message));
    }

    fn sink(&self) -> Result<Box<dyn EventSink>, CommandError> {
        let JoinArgs { node, leave_on_eof, .. } = &self.args;
        let view =
            if *leave_on_eof && node.output.json { view::for_parent() } else { node.output.view() };
        let sink = event_sinks(
            view,
            &node.output,
            self.site.clone(),
            node.store.is_none() && !leave_on_eof,
        )?;
        sink.expect_nodes();
        sink.expect_within(node.time.limit);
        let is_for_page = *leave_on_eof && self.args.chosen.is_none();
        Ok(Box::new(sink.with_review(is_for_page)))
    }

    /// Checks and reports a selected run. `visitor` has what the search has learnt.
    fn prepare(
        &mut self,
        selected: &SelectedRun,
        visitor: Network,
        sink: &mut dyn EventSink,
    ) -> Result<(), CommandError> {
        let out = self.args.node.output.out.as_deref();
        let spec = selected.inputs.spec();
        spec.check_fetchable(ffp2p_net::MAX_BLOB).map_err(SpecArgsError::Spec)?;
        if out.is_some_and(|out| FileKind::of(out).is_complete()) {
            require_backbones_of_run(spec, &visitor)?;
        }
        self.network.secret = visitor.secret;
        self.network.run = visitor.run;
        if let Some(name) = selected.name.as_ref().filter(|_| self.args.apart) {
            aim(&mut self.network, group_id(spec, name));
        }
        check_out(out, spec, Which::Best)?;
        let Some(run) = selected.inputs.run() else { return Ok(()) };
        if !selected.is_new {
            report_data(sink, &run.data);
        } else if !self.args.leave_on_eof {
            report_duration(Env::process(), sink, run, self.threads);
        }
        // A newcomer that has fetched the photos needs no warning.
        let is_owner = selected.announcement.is_some() || self.given.data.is_some();
        let was_warned =
            selected.is_new && self.args.job(&self.given).shares_features(Env::process());
        let exposure = exposure_note(spec, &self.network)
            .filter(|_| is_owner && !was_warned && !self.args.leave_on_eof);
        exposure
            .into_iter()
            .for_each(|exposure| note(sink, exposure.with_kind(NoteKind::Exposure)));
        Ok(())
    }

    fn move_to(&mut self, to: Move, selected: &mut SelectedRun, sink: &mut dyn EventSink) {
        self.moves += 1;
        let Move { spec, id, name } = to;
        if id != spec.run_id() {
            aim(&mut self.network, id);
        }
        if let Some(adopted) = selected
            .inputs
            .run()
            .and_then(|own| adopt_statistics(Env::process(), &spec, own, &self.given))
        {
            selected.inputs = adopted.into();
        }
        selected.name = name.or(selected.name.take());
        selected.is_demonstration = false;
        let called = selected.name.clone().unwrap_or_else(|| id.short());
        note(sink, format!("joining run {called}, which has the same settings"));
    }
}
