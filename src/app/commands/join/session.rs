//! The nodes of one `join`: their store, their notes, and the switch from one run to another.

use ffp2p_proto::Config;
use tokio::runtime::Runtime;

use super::{
    run_selection::{choose, select_real_run},
    running::{Recall, run_node},
    selected_run::{SelectedRun, Target, load},
};
use crate::{
    app::{
        cli::{JoinArgs, NodeArgs},
        commands::shared::{
            access::enforce_recorded_guards,
            backbone::{may_download, require_backbones_of_run},
            checks::{check_out, thread_count},
            error::CommandError,
            event_sinks::event_sinks,
            protocol_config::protocol_config,
            run_notes::RunNotes,
            signals::Signals,
        },
    },
    events::{
        EventSink,
        notes::{note, report_data},
    },
    model::FileKind,
    node::{
        Departure, Fits, Move, Network, Node, NodeError, Settings, SwitchPolicy,
        description::{aim, group_id, invitation::Invitation},
        invitation::{Invited, Member, folder_to_contribute},
        joining::{
            federated_tables::adopt_statistics,
            lan::private_seed,
            network::{
                defaults::{as_visitor, on_any_port},
                runtime::runtime,
            },
        },
    },
    store::{
        StoreUser, Untrained,
        kept::opening::{OpenStore, open_store},
    },
    train::{
        advice::{recipe::report_duration, tuning::exposure_note},
        config::{
            RunConfig, SpecArgsError,
            run_inputs::{cache_start_model, record_data_path, recorded_data_path},
            upgrades::record_start,
        },
    },
};

/// How often a node may switch to another run.
const MAX_MOVES: usize = 16;

/// The state that survives a switch to another run.
pub(super) struct Session {
    args: JoinArgs,
    given: RunConfig,
    network: Network,
    config: Config,
    threads: usize,
    signals: Signals,
    runtime: Runtime,
    moves: usize,
}

impl Session {
    pub(super) fn new(args: JoinArgs) -> Result<Self, CommandError> {
        let JoinArgs { node, limit_mbit, exit_when_done, stop_on_eof, .. } = args.clone();
        let NodeArgs { spec, network, keep, node_name, threads, .. } = node;
        let signals = Signals::listen()?;
        let threads = thread_count(threads, 1)?;
        let mut network = Network { limit_mbit, ..network.node()? };
        network.name = node_name.unwrap_or(network.name);
        network.check().map_err(NodeError::from)?;
        let config =
            Config { exit_when_done, audit_seed: private_seed(), ..protocol_config(&keep)? };
        if stop_on_eof {
            signals.stop_on_eof();
        }
        let runtime = runtime()?;
        let given = spec.read()?;
        Ok(Self { args, given, network, config, threads, signals, runtime, moves: 0 })
    }

    /// Joins what the flags or the network offer, and stays until it ends.
    pub(super) fn run(mut self) -> Result<(), CommandError> {
        let mut sink = self.sink()?;
        let mut visitor = as_visitor(self.network.clone());
        let Self { args, given, network, runtime, .. } = &self;
        let choice = match runtime.block_on(choose(args, given, &mut visitor, &mut *sink))? {
            Target::Run(choice) => choice,
            Target::Invitation(invitation) => {
                self.network.secret = visitor.secret;
                return self.contribute(invitation, sink);
            }
        };
        let mut selected =
            runtime.block_on(load(choice, args, given, network, &mut visitor, &mut *sink))?;
        self.prepare(&selected, visitor, &mut *sink)?;
        while let Some(departure) = self.train(&mut selected, sink, None)? {
            self.moves += 1;
            sink = self.sink()?;
            match departure {
                Departure::Move(to) => self.move_to(*to, &mut selected, &mut *sink),
                Departure::GiveWay { to, .. } => selected = self.give_way(&to, &mut *sink)?,
            }
        }
        Ok(())
    }

    fn sink(&self) -> Result<Box<dyn EventSink>, CommandError> {
        let JoinArgs { node, leave_on_eof, .. } = &self.args;
        event_sinks(&node.output, false, node.store.is_none() && !leave_on_eof)
    }

    /// Takes part in each training of an invitation that has this machine's photos.
    fn contribute(
        mut self,
        invitation: Invitation,
        mut sink: Box<dyn EventSink>,
    ) -> Result<(), CommandError> {
        let host = invitation.host_name.clone();
        let folder = folder_to_contribute(&self.given)?;
        let connecting = Member::connect(invitation, self.network.clone(), folder, may_download);
        let mut member = self.runtime.block_on(connecting)?;
        let mut has_trained = false;
        // Each node ends with its run, so that this machine is free for the next.
        let is_once = std::mem::replace(&mut self.args.exit_when_done, true);
        self.config.exit_when_done = true;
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
            let mut selected = SelectedRun {
                run,
                name: Some(name),
                is_new: false,
                is_demonstration: false,
                announcement: None,
            };
            self.prepare(&selected, as_visitor(network), &mut *sink)?;
            let ending = self.train(&mut selected, sink, Some(Box::pin(member.withdrawal())));
            let is_withdrawn =
                matches!(ending, Err(CommandError::Interrupted)) && !self.signals.was_stopped();
            if !is_withdrawn && (ending.is_err() || is_once || self.signals.was_stopped()) {
                self.runtime.block_on(member.leave());
                return ending.map(drop);
            }
            self.signals.unwatch();
            sink = self.sink()?;
            has_trained |= !is_withdrawn;
            if is_withdrawn {
                note(&mut *sink, format!("{host} has stopped this training"));
            }
        }
        self.runtime.block_on(member.leave());
        let ended = format!("the invitation of {host} has ended");
        if !has_trained {
            let text = format!("{ended} before a training with this machine; ask for a new one");
            return Err(CommandError::NothingYet(text));
        }
        note(&mut *sink, ended);
        Ok(())
    }

    /// Checks and reports a selected run. `visitor` has what the search has learnt.
    fn prepare(
        &mut self,
        selected: &SelectedRun,
        visitor: Network,
        sink: &mut dyn EventSink,
    ) -> Result<(), CommandError> {
        let out = self.args.node.output.out.as_deref();
        let spec = &selected.run.spec;
        spec.check_fetchable(ffp2p_net::MAX_BLOB).map_err(SpecArgsError::Spec)?;
        if out.is_some_and(|out| FileKind::of(out).is_complete()) {
            require_backbones_of_run(spec, &on_any_port(&visitor))?;
        }
        self.network.secret = visitor.secret;
        self.network.run = visitor.run;
        if let Some(name) = selected.name.as_ref().filter(|_| self.args.apart) {
            aim(&mut self.network, group_id(spec, name));
        }
        check_out(out, spec)?;
        report_data(sink, &selected.run.data);
        if selected.is_new && !self.args.leave_on_eof {
            report_duration(sink, &selected.run, self.threads);
        }
        // A newcomer that has fetched the photos needs no warning.
        let is_owner = selected.announcement.is_some() || self.given.data.is_some();
        let exposure =
            exposure_note(spec, &self.network).filter(|_| is_owner && !self.args.leave_on_eof);
        exposure.into_iter().for_each(|message| note(sink, message));
        Ok(())
    }

    fn move_to(&mut self, to: Move, selected: &mut SelectedRun, sink: &mut dyn EventSink) {
        let Move { spec, id, name } = to;
        if id != spec.run_id() {
            aim(&mut self.network, id);
        }
        if let Some(adopted) = adopt_statistics(&spec, &selected.run, &self.given) {
            selected.run = adopted;
        }
        selected.name = name.or(selected.name.take());
        selected.is_demonstration = false;
        let called = selected.name.clone().unwrap_or_else(|| id.short());
        note(sink, format!("joining run {called}, which has the same settings"));
    }

    fn give_way(
        &mut self,
        to: &str,
        sink: &mut dyn EventSink,
    ) -> Result<SelectedRun, CommandError> {
        note(sink, format!("somebody has started {to}: the demonstration on digits gives way"));
        self.network.run = None;
        let mut visitor = as_visitor(self.network.clone());
        let selection = select_real_run(&self.args, &self.given, &self.network, &mut visitor, sink);
        let selected = self.runtime.block_on(selection)?;
        self.prepare(&selected, visitor, sink)?;
        Ok(selected)
    }

    /// Runs a node until it ends or must switch runs.
    fn train(
        &mut self,
        selected: &mut SelectedRun,
        mut sink: Box<dyn EventSink>,
        recall: Option<Recall>,
    ) -> Result<Option<Departure>, CommandError> {
        let announcement = selected.announcement.take();
        let JoinArgs { ref node, exit_when_done, leave_on_eof, .. } = self.args;
        let run = &selected.run;
        let name = selected.name.clone();
        let is_default_store = node.store.is_none();
        let OpenStore { disk, durability } =
            open_store(node.store.as_deref(), &run.spec, StoreUser::Node, &mut *sink)?;
        disk.iter().try_for_each(|disk| {
            enforce_recorded_guards(&mut self.network, disk, is_default_store || leave_on_eof)
        })?;
        record_start(disk.as_ref().filter(|_| selected.is_new), &self.given, run);
        if is_default_store && disk.is_some() {
            record_data_path(&run.spec, self.given.data.as_deref());
            cache_start_model(run);
        }
        name.iter().for_each(|name| sink.on_run_name(name));
        // `up` prints these notes once for all its nodes.
        if !leave_on_eof {
            sink = self.with_notes(sink, selected, disk.is_some());
        }
        let untrained = disk.as_ref().and_then(Untrained::of);
        let switch_policy = self.switch_policy(selected, disk.is_none() || untrained.is_some());
        let config = Config { on_disk: disk.is_some(), ..self.config.clone() };
        let settings = Settings {
            threads: self.threads,
            nice: node.nice,
            name,
            config,
            out: node.output.out.clone(),
            disk,
            durability,
        };
        let departure = self.runtime.block_on(async {
            if let Some(announcement) = announcement {
                announcement.end().await;
            }
            let run = run.clone();
            let network = self.network.clone();
            let mut started =
                Node::start_as(selected.is_demonstration, run, network, settings, sink).await?;
            if node.output.has_page() && !exit_when_done {
                started.report_final_confusion();
            }
            run_node(started, switch_policy, &self.signals, &self.args, recall).await
        })?;
        let abandoned = untrained.filter(|_| match &departure {
            Some(Departure::Move(to)) => to.spec != run.spec,
            Some(Departure::GiveWay { is_complete, .. }) => !is_complete,
            None => false,
        });
        if let Some(Err(error)) = abandoned.map(|run| run.discard(is_default_store)) {
            tracing::debug!(%error, "a run that was given up stays on disk");
        }
        Ok(departure)
    }

    /// The runs that the node may switch to. Work that was stored before it started is never abandoned.
    fn switch_policy(&self, selected: &SelectedRun, is_untrained: bool) -> SwitchPolicy {
        let own = selected.run.clone();
        let given = self.given.clone();
        let fits = Fits(Box::new(move |spec| {
            is_untrained && adopt_statistics(spec, &own, &given).is_some()
        }));
        let may_leave = self.moves < MAX_MOVES;
        SwitchPolicy {
            fits: (may_leave && self.network.run.is_none()).then_some(fits),
            gives_way: may_leave && selected.is_demonstration,
        }
    }

    fn with_notes(
        &self,
        sink: Box<dyn EventSink>,
        selected: &SelectedRun,
        on_disk: bool,
    ) -> Box<dyn EventSink> {
        let NodeArgs { output, store, .. } = &self.args.node;
        let spec = &selected.run.spec;
        let mut notes = RunNotes::new(sink, output);
        notes.cached_data(spec);
        notes.explain_score(&selected.run);
        notes.watch_private_data(spec);
        let data = self.given.data.clone().or_else(|| recorded_data_path(spec));
        notes.judge_photos(&RunConfig { data, ..self.given.clone() }, &selected.run, self.threads);
        if selected.is_new && self.moves == 0 {
            notes.started(spec, selected.name.as_deref());
            notes.machine_limit(&self.given, &selected.run);
        }
        if !self.args.exit_when_done {
            notes.stays(on_disk || output.out.is_some());
        } else if output.has_page() {
            notes.replay(output, spec, store.is_none() && on_disk);
        }
        Box::new(notes)
    }
}
