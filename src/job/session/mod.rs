//! The nodes of one `join`, from run to run. A `Follower` says which run is next, and a `Frontend` deals with the user.

mod finished_elsewhere;
mod frontend;
mod records;
mod selected_run;
mod sweeps;
mod training;

use std::{ops::ControlFlow, sync::Arc};

use ffp2p_proto::{Config, phases::Lifecycle};

use super::{Job, check_out};
use crate::{
    env::Env,
    events::{
        EventSink, Note, NoteKind, Topic,
        notes::{note, report_data},
    },
    model::{FileKind, Which},
    node::{
        Departure, Finished, JoinError, Move, Network,
        description::{Invitation, aim, group_id},
        invitation::{Invited, Member, folder_to_contribute},
        joining::{
            loading::{adopt_statistics, check_memory},
            network::{Online, as_visitor},
        },
        lifecycle::{
            archive::Archive,
            bookkeeper::Bookkeeper,
            follower::{Follower, Resources},
        },
        sweep::Member as SweepMember,
    },
    store::kept::catalogue::{Catalogue, Entry, Role, Storage},
    train::{
        advice::report_duration,
        config::{RunConfig, SpecArgsError},
        prepare::fine_tuning::advice::exposure_note,
    },
};
use selected_run::{Loader, SelectedRun};

pub(crate) use frontend::{Cause, Frontend, NodeFacts, Recall, SessionError};
pub(crate) use selected_run::{Choice, Target};

/// Whether the session goes on to another run, and with which sink.
type Next = ControlFlow<(), Box<dyn EventSink>>;

/// The settings of a session that hold for all its runs.
pub(crate) struct SessionOptions {
    /// The job that the flags describe. Its name, store and output file also apply to a run that is joined.
    pub(crate) job: Job,
    /// The name or id of the only run to join.
    pub(crate) run: Option<String>,
    /// Whether it starts no run of its own.
    pub(crate) waits: bool,
    /// Whether it goes on from run to run.
    pub(crate) helps_all_day: bool,
    /// The bytes that other people's runs may take on disk.
    pub(crate) helper_space: u64,
    pub(crate) threads: usize,
    pub(crate) nice: bool,
    /// Whether a named run meets only machines that give the same name.
    pub(crate) is_apart: bool,
    /// Whether another process has started this one, and tells the user about the run.
    pub(crate) has_parent: bool,
    pub(crate) has_page: bool,
    pub(crate) may_download: fn(&str) -> bool,
}

/// The state that survives a switch to another run.
pub(crate) struct Session<F> {
    env: Env,
    options: SessionOptions,
    given: RunConfig,
    network: Network,
    config: Config,
    /// The sweeps that this machine has left, and still serves. They need the runtime to end.
    sweeps: Vec<SweepMember>,
    runtime: Online,
    /// Dropped after the runtime, so that the page outlasts the endpoint.
    frontend: F,
    catalogue: Catalogue,
    /// How this machine has come to its present run.
    role: Role,
    /// The catalogue's entry for the latest node.
    entry: Option<Entry>,
    /// How often a node has been replaced without a change of settings.
    moves: usize,
    follower: Follower,
    /// As in the options, until an invitation is accepted.
    helps_all_day: bool,
}

impl<F: Frontend> Session<F> {
    /// Opens the endpoint of this process.
    pub(crate) fn new(
        env: &Env,
        frontend: F,
        options: SessionOptions,
        given: RunConfig,
        network: Network,
        config: Config,
    ) -> Result<Self, JoinError> {
        let runtime = Online::start(env, &network)?;

        let SessionOptions { waits, helps_all_day, threads, nice, .. } = options;
        let role = match (waits, helps_all_day) {
            (true, _) => Role::Helped,
            (false, true) => Role::Joined,
            (false, false) => Role::Asked,
        };
        let lifecycle = if helps_all_day { Lifecycle::for_all_day } else { Lifecycle::for_one_run };
        let space = if role == Role::Asked { u64::MAX } else { options.helper_space };
        let resources = Resources { threads, nice, space };
        let mut follower = Follower::new(env, lifecycle, options.run.as_deref(), Some(resources));
        if helps_all_day {
            runtime.set_offer(follower.make_offer(network.machine.id().key()));
        }

        Ok(Self {
            env: env.clone(),
            options,
            given,
            network,
            config,
            sweeps: Vec::new(),
            runtime,
            frontend,
            catalogue: Catalogue::of(env),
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
        self.follower = Follower::new(&self.env, Lifecycle::for_one_run, None, None);
    }

    /// Joins what the flags or the network offer, and stays until it ends.
    pub(crate) fn run(mut self) -> Result<(), F::Error> {
        let mut sink = self.frontend.sink()?;
        if self.env.is_paused() {
            note(&mut *sink, "this machine is paused: it trains nothing until `ffp2p resume`");
        }
        let mut visitor = as_visitor(self.network.clone());
        let target =
            self.runtime.block_on(self.frontend.choose(&self.given, &mut visitor, &mut *sink))?;

        let books = Arc::new(Bookkeeper::new(&self.env, &self.network, self.is_helper()));
        books.erase_leftovers();
        let at_exit = Arc::clone(&books);
        self.frontend.before_exit(Box::new(move || at_exit.erase_leftovers()));
        let ending = self.follow(target, &books, sink);
        books.erase_leftovers();
        ending
    }

    /// Takes part in the first run, and in those that follow it.
    fn follow(
        &mut self,
        target: Target,
        books: &Arc<Bookkeeper>,
        mut sink: Box<dyn EventSink>,
    ) -> Result<(), F::Error> {
        self.runtime.spawn(Arc::clone(books).keep_syncing());
        if self.is_helper() {
            self.follower.serve(Archive::open(&self.env, Arc::clone(books)));
        }
        if self.helps_all_day {
            self.follower.resume_from(&self.scope());
            self.resume_sweeps(&books.helped());
        }

        let is_idle = matches!(target, Target::Later(None));
        let mut first = None;
        match target {
            Target::Invitation(invitation) => return self.contribute(invitation, sink),
            Target::Run(choice) => {
                if choice.live().is_none_or(|run| self.follower.takes_seat(run)) {
                    first = Some(choice);
                }
            }
            Target::Later(Some(preparation)) => self.follower.expect(&preparation),
            Target::Later(None) => {}
        }

        // It is offered only to a user who has found nothing else to do.
        let mut offers_demonstration = is_idle && self.frontend.offers_demonstration();
        while !self.follower.has_ended() {
            self.network.run = None;
            let is_first = first.is_some();
            let choice = match first.take() {
                Some(choice) => choice,
                None => self.wait_for_run(offers_demonstration, &mut *sink)?,
            };
            offers_demonstration = false;
            sink = match self.take_part(choice, sink) {
                Ok(ControlFlow::Break(())) => return Ok(()),
                Ok(ControlFlow::Continue(sink)) => sink,
                Err(error) if self.outlives(F::cause(&error), is_first) => {
                    self.frontend.unwatch();
                    // Other errors may name this machine's files.
                    let is_declined = F::cause(&error) == Cause::Declined;
                    self.follower.failed(is_declined.then(|| error.to_string()));
                    let mut sink = self.frontend.sink()?;
                    note(&mut *sink, format!("this machine cannot help with this run: {error}"));
                    sink
                }
                Err(error) => return Err(error),
            };
            if self.role == Role::Joined {
                self.role = Role::Helped;
            }
        }
        Err(SessionError::Interrupted.into())
    }

    fn wait_for_run(
        &mut self,
        offers_demonstration: bool,
        sink: &mut dyn EventSink,
    ) -> Result<Choice, F::Error> {
        let visitor = as_visitor(self.network.clone());
        if offers_demonstration {
            let offer = "there is no job yet; press Enter to train a demo on generated digits";
            note(sink, Note::about(Topic::Next, offer));
        }

        let demanded = async {
            loop {
                self.frontend.until_enter(&visitor).await?;
                if offers_demonstration {
                    return Ok(Choice::Demonstration);
                }
            }
        };
        self.runtime.block_on(async {
            tokio::select! {
                found = self.follower.next_run(&visitor, sink) => Ok(Choice::on_network(found?)),
                choice = demanded => choice,
            }
        })
    }

    /// Whether a helper goes on to the next run after an error. If it cannot join the run that it found at once, its
    /// user is still there to read why.
    fn outlives(&self, cause: Cause, is_first: bool) -> bool {
        let goes_on = match cause {
            Cause::Declined | Cause::Diverged => true,
            Cause::Interrupted | Cause::Machine => false,
            Cause::Other => !is_first,
        };
        self.helps_all_day && !self.frontend.was_stopped() && goes_on
    }

    /// Loads the run and trains it, with one node after another.
    fn take_part(
        &mut self,
        choice: Choice,
        mut sink: Box<dyn EventSink>,
    ) -> Result<Next, F::Error> {
        if let Some(sweep) = choice.live().filter(|found| found.sweep.is_some()) {
            return self.help_with_sweep(sweep, sink);
        }
        let Some(mut selected) = self.load(choice, &mut *sink)? else {
            return Ok(ControlFlow::Continue(sink));
        };
        while let Some(departure) = self.train(&mut selected, sink, None)? {
            sink = self.frontend.sink()?;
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

    /// Gets the inputs of the run. `None` if it was stopped or given up meanwhile.
    fn load(
        &mut self,
        choice: Choice,
        sink: &mut dyn EventSink,
    ) -> Result<Option<SelectedRun>, F::Error> {
        let watcher = as_visitor(self.network.clone());
        let mut visitor = watcher.clone();
        let live = choice.live().map(|run| run.id);
        if let Some(found) = choice.live() {
            self.follower.choose(found);
            self.make_room(found, sink)?;
        }

        let loader = Loader {
            env: &self.env,
            options: &self.options,
            given: &self.given,
            network: &self.network,
        };
        let loaded = self.runtime.block_on(async {
            tokio::select! {
                loaded = loader.load(choice, &mut visitor, sink) => Some(loaded),
                () = self.follower.watch_fetching(&watcher), if live.is_some() => None,
            }
        });
        let Some(selected) = loaded.transpose()? else {
            if live.is_some_and(|id| self.env.requests().is_stopped(id)) {
                note(sink, "the run was stopped");
            } else if live != self.follower.run() {
                note(sink, "the run's machines are gone, and another run has work");
            }
            return Ok(None);
        };

        if let Some(flags) = &selected.flags {
            self.given.clone_from(flags);
        }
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
        if selected.is_demonstration {
            if !self.env.requests().is_stopped(entry.network_id) {
                note(
                    sink,
                    format!("somebody has started {next}: the demonstration on digits gives way"),
                );
            }
        } else if let Some(finished) = finished {
            self.follower.archive(&entry, selected.inputs.spec(), *finished);
            if !self.follower.is_withdrawn(entry.network_id) {
                let id = entry.run.short();
                let text = format!(
                    "going on to {next}; `ffp2p export --run {id}` still gives the last model"
                );
                note(sink, text);
            }
        } else if let Some(text) =
            self.follower.moved_on(&entry, entry.scope.storage != Storage::Memory)
        {
            note(sink, text);
        }
    }

    /// Checks and reports a selected run. `visitor` has what the search has learnt.
    fn prepare(
        &mut self,
        selected: &SelectedRun,
        visitor: Network,
        sink: &mut dyn EventSink,
    ) -> Result<(), F::Error> {
        let out = self.options.job.out.as_deref();
        let spec = selected.inputs.spec();
        spec.check_fetchable(ffp2p_net::MAX_BLOB)
            .map_err(|error| JoinError::Spec(SpecArgsError::Spec(error)))?;
        if out.is_some_and(|out| FileKind::of(out).is_complete()) {
            self.frontend.require_backbones(spec, &visitor)?;
        }

        self.network.run = visitor.run;
        if self.options.is_apart
            && let Some(name) = &selected.name
        {
            aim(&mut self.network, group_id(spec, name));
        }
        check_out(out, spec, Which::Best)?;

        let Some(run) = selected.inputs.run() else { return Ok(()) };
        if !selected.is_new {
            report_data(sink, &run.data);
        } else if !self.options.has_parent {
            report_duration(&self.env, sink, run, self.options.threads);
        }

        // A newcomer that has fetched the photos needs no warning.
        let is_owner = selected.announcement.is_some() || self.given.data.is_some();
        let job = Job { config: self.given.clone(), ..self.options.job.clone() };
        let was_warned = selected.is_new && job.shares_features();
        if is_owner
            && !was_warned
            && !self.options.has_parent
            && let Some(exposure) = exposure_note(spec)
        {
            note(sink, exposure.with_kind(NoteKind::Exposure));
        }
        Ok(())
    }

    /// Aims the next node at another run with the same settings.
    fn move_to(&mut self, to: Move, selected: &mut SelectedRun, sink: &mut dyn EventSink) {
        self.moves += 1;
        let Move { spec, id, name } = to;
        if id != spec.run_id() {
            aim(&mut self.network, id);
        }
        if let Some(own) = selected.inputs.run()
            && let Some(adopted) = adopt_statistics(&self.env, &spec, own, &self.given)
        {
            selected.inputs = adopted.into();
        }
        selected.name = name.or(selected.name.take());
        selected.is_demonstration = false;

        let called = selected.name.clone().unwrap_or_else(|| id.short());
        note(sink, format!("joining run {called}, which has the same settings"));
    }

    /// Takes part in each training of an invitation that has this machine's photos.
    fn contribute(
        &mut self,
        invitation: Invitation,
        mut sink: Box<dyn EventSink>,
    ) -> Result<(), F::Error> {
        let host = invitation.host_name.clone();
        let folder = folder_to_contribute(&self.given)?;
        let connecting = Member::connect(
            &self.env,
            invitation,
            self.network.clone(),
            folder,
            self.options.may_download,
        );
        let mut member = self.runtime.block_on(connecting)?;
        self.follow_one_run();

        let mut has_trained = false;
        // Each node ends with its run, so that this machine is free for the next.
        let is_once = std::mem::replace(&mut self.config.exit_when_done, true);
        loop {
            let Some(invited) = self.runtime.block_on(member.next_training(&mut *sink))? else {
                if !is_once && self.runtime.block_on(member.rejoin(&mut *sink))? {
                    continue;
                }
                break;
            };
            let Invited { run, name, network, given } = invited;
            self.network = network.clone();
            self.given = given;
            let mut selected = SelectedRun::joined(run.into(), Some(name));
            self.prepare(&selected, as_visitor(network), &mut *sink)?;

            let ending = self.train(&mut selected, sink, Some(Box::pin(member.withdrawal())));
            let is_withdrawn =
                ending.as_ref().is_err_and(|error| F::cause(error) == Cause::Interrupted)
                    && !self.frontend.was_stopped();
            if !is_withdrawn && (ending.is_err() || is_once || self.frontend.was_stopped()) {
                self.runtime.block_on(member.leave());
                return ending.map(drop);
            }

            self.frontend.unwatch();
            sink = self.frontend.sink()?;
            has_trained |= !is_withdrawn;
            if is_withdrawn {
                note(&mut *sink, format!("{host} has stopped this training"));
            }
        }

        self.runtime.block_on(member.leave());
        let ended = format!("the invitation of {host} has ended");
        if !has_trained {
            let text = format!("{ended} before a training with this machine; ask for a new one");
            return Err(JoinError::NoRun(text).into());
        }
        note(&mut *sink, ended);
        Ok(())
    }
}
