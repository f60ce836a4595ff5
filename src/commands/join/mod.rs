//! `ffp2p join`: runs one node until the run is complete or the user stops it.

mod run_selection;
mod selected_run;

use std::io::{BufRead as _, Read as _, Write as _};
use std::{io, ops::ControlFlow, thread};

use ffp2p_proto::{Config, NodeId};
use tokio::{runtime::Runtime, sync::mpsc};

use super::shared::{
    access::enforce_saved_guards,
    backbone::require_backbone,
    checks::{check_out, thread_count},
    error::CommandError,
    event_sinks::event_sinks,
    protocol_config::protocol_config,
    run_notes::RunNotes,
    signals::{CONTROL_CAPACITY, Signals},
};
use crate::{
    advice::{recipe::report_duration, tuning::exposure_note},
    cli::{JoinArgs, NodeArgs},
    config::{
        Given, SpecArgsError,
        run_inputs::{cache_start_model, record_data_path, recorded_data_path},
        upgrades::record_flags,
    },
    description::{aim, group_id},
    events::{
        EventSink,
        notes::{note, report_data},
    },
    model::FileKind,
    node::{
        Control, Departure, Ending, Fits, Freedom, Move, Network, Node, NodeError, Settings,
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
};
use run_selection::{select_real_run, select_run};
use selected_run::SelectedRun;

/// How often a node may switch to another run.
const MAX_MOVES: usize = 16;

pub(super) fn run(args: JoinArgs) -> Result<(), CommandError> {
    let JoinArgs { node, limit_mbit, exit_when_done, leave_on_eof, .. } = args.clone();
    let NodeArgs { spec, network, keep, output, node_name, store, threads: asked, .. } = node;
    let signals = Signals::listen()?;
    let threads = thread_count(asked, 1)?;
    let mut network = Network { limit_mbit, ..network.node()? };
    network.name = node_name.unwrap_or(network.name);
    network.check().map_err(NodeError::from)?;
    let config = Config { exit_when_done, audit_seed: private_seed(), ..protocol_config(&keep)? };
    let logs = store.is_none() && !leave_on_eof;
    let mut sink = event_sinks(&output, false, logs)?;
    let (runtime, given) = (runtime()?, spec.read()?);
    let mut visitor = as_visitor(network.clone());
    let mut selected =
        runtime.block_on(select_run(&args, &given, &network, &mut visitor, &mut *sink))?;
    let mut session = Session { args, given, network, config, threads, signals, runtime, moves: 0 };
    session.prepare(&selected, visitor, &mut *sink)?;
    while let Some(departure) = session.train(&mut selected, sink)? {
        session.moves += 1;
        sink = event_sinks(&output, false, logs)?;
        match departure {
            Departure::Move(to) => session.move_to(*to, &mut selected, &mut *sink),
            Departure::GiveWay { to, .. } => selected = session.give_way(&to, &mut *sink)?,
        }
    }
    Ok(())
}

/// The state that survives a switch to another run.
struct Session {
    args: JoinArgs,
    given: Given,
    network: Network,
    config: Config,
    threads: usize,
    signals: Signals,
    runtime: Runtime,
    moves: usize,
}

impl Session {
    /// Checks and reports a selected run. `visitor` has what the search has learnt.
    fn prepare(
        &mut self,
        selected: &SelectedRun,
        visitor: Network,
        sink: &mut dyn EventSink,
    ) -> Result<(), CommandError> {
        let (out, spec) = (self.args.node.output.out.as_deref(), &selected.run.spec);
        spec.check_fetchable(ffp2p_net::MAX_BLOB).map_err(SpecArgsError::Spec)?;
        if out.is_some_and(|out| FileKind::of(out).is_complete()) {
            require_backbone(spec, Some(&on_any_port(&visitor)))?;
        }
        (self.network.secret, self.network.run) = (visitor.secret, visitor.run);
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
    ) -> Result<Option<Departure>, CommandError> {
        let announcement = selected.announcement.take();
        let JoinArgs { ref node, exit_when_done, leave_on_eof, .. } = self.args;
        let (run, name, is_default_store) =
            (&selected.run, selected.name.clone(), node.store.is_none());
        let OpenStore { disk, durability } =
            open_store(node.store.as_deref(), &run.spec, StoreUser::Node, &mut *sink)?;
        disk.iter().try_for_each(|disk| {
            enforce_saved_guards(&mut self.network, disk, is_default_store || leave_on_eof)
        })?;
        record_flags(disk.as_ref().filter(|_| selected.is_new), &self.given);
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
        let freedom = self.freedom(selected, disk.is_none() || untrained.is_some());
        let config = Config { on_disk: disk.is_some(), ..self.config.clone() };
        let (threads, nice, out) = (self.threads, node.nice, node.output.out.clone());
        let settings = Settings { threads, nice, name, config, out, disk, durability };
        let departure = self.runtime.block_on(async {
            if let Some(announcement) = announcement {
                announcement.end().await;
            }
            let (run, network) = (run.clone(), self.network.clone());
            let mut started =
                Node::start_as(selected.is_demonstration, run, network, settings, sink).await?;
            if node.output.has_page() && !exit_when_done {
                started.report_final_confusion();
            }
            run_node(started, freedom, &self.signals, leave_on_eof).await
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
    fn freedom(&self, selected: &SelectedRun, is_untrained: bool) -> Freedom {
        let (own, given) = (selected.run.clone(), self.given.clone());
        let fits = Fits(Box::new(move |spec| {
            is_untrained && adopt_statistics(spec, &own, &given).is_some()
        }));
        let may_leave = self.moves < MAX_MOVES;
        Freedom {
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
        let (NodeArgs { output, store, .. }, spec) = (&self.args.node, &selected.run.spec);
        let mut notes = RunNotes::new(sink, output);
        notes.cached_data(spec);
        notes.explain_score(&selected.run);
        let data = self.given.data.clone().or_else(|| recorded_data_path(spec));
        notes.judge_photos(&Given { data, ..self.given.clone() }, &selected.run, self.threads);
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

async fn run_node(
    mut node: Node,
    freedom: Freedom,
    signals: &Signals,
    leave_on_eof: bool,
) -> Result<Option<Departure>, CommandError> {
    let (control, controls) = mpsc::channel(CONTROL_CAPACITY);
    let reading = leave_on_eof.then(|| {
        let (control, siblings) = (control.clone(), node.siblings());
        if std::env::var_os(HAS_SIBLINGS).is_some() {
            // Events have only the start of a key. If this fails, the others verify this node.
            let _ = writeln!(io::stderr(), "{SIBLING}{}", node.id().to_hex());
        }
        thread::spawn(move || wait_for_eof(&control, &siblings))
    });
    signals.watch(control);
    let ending = match node.run_or_leave(controls, freedom).await? {
        ControlFlow::Break(ending) => ending,
        ControlFlow::Continue(to) => {
            signals.unwatch();
            return Ok(Some(to));
        }
    };
    // The thread that reads standard input may still wait for it, and ends with the process.
    let read = reading.filter(thread::JoinHandle::is_finished).map(thread::JoinHandle::join);
    if read.is_some_and(|read| read.is_err()) {
        return Err(NodeError::Panicked("thread that reads standard input").into());
    }
    match ending {
        Ending::Done(_) => Ok(None),
        Ending::Interrupted if leave_on_eof => Err(CommandError::Abandoned),
        Ending::Interrupted => Err(CommandError::Interrupted),
    }
}

/// A node of `up` writes this and its key to standard error. `up` passes the line on to all its nodes.
pub(super) const SIBLING: &str = "sibling ";

/// The environment variable that `up` sets for its nodes.
pub(super) const HAS_SIBLINGS: &str = "FFP2P_HAS_SIBLINGS";

const MAX_LINE: u64 = 128;

/// The program that started this node is gone when standard input ends.
fn wait_for_eof(control: &mpsc::Sender<Control>, siblings: &mpsc::Sender<NodeId>) {
    let (mut input, mut line) = (io::stdin().lock(), Vec::new());
    while input.by_ref().take(MAX_LINE).read_until(b'\n', &mut line).is_ok_and(|read| read > 0) {
        let key = str::from_utf8(&line).ok().and_then(|it| it.trim_end().strip_prefix(SIBLING));
        if let Some(key) = key.and_then(ffp2p_proto::Hash::from_hex) {
            // Fails only once the node has ended.
            let _ = siblings.blocking_send(NodeId(key.0));
        }
        line.clear();
    }
    // The node may have ended meanwhile.
    let _ = control.blocking_send(Control::Abandon);
}
