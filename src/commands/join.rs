//! `ffp2p join`: one node, until the run is complete or the user stops it.
//!
//! Rule: everything that can be wrong with the flags is refused before the node is started.

use std::{
    hash::{BuildHasher as _, RandomState},
    io,
    ops::ControlFlow,
    thread,
};

use ffp2p_proto::Config;
use tokio::{runtime::Runtime, sync::mpsc};

use super::{
    checks::{check_out, thread_count},
    decisions::protocol_config,
    door::keep_guarded,
    entry::{Entry, enter},
    error::CommandError,
    federating::adopt,
    keeping::{OpenStore, keep_start, note, note_data, open_store, report_found},
    network::visiting,
    outlook::report_duration,
    remarks::Remarks,
    resuming::note_flags,
    runtime::runtime,
    signals::{CONTROLS, Signals},
    watched::event_sinks,
};
use crate::{
    about::{aim, group_id},
    cli::{JoinArgs, NodeArgs},
    config::Given,
    events::EventSink,
    node::{Control, Ending, Fits, Move, Network, Node, NodeError, Settings},
    store::{StoreUser, Untrained},
};

/// Times that a node starts again in another run that its flags describe.
const MAX_MOVES: usize = 16;

pub(super) fn run(args: JoinArgs) -> Result<(), CommandError> {
    let JoinArgs { node, limit_mbit, exit_when_done, leave_on_eof, apart, .. } = args.clone();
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
    let mut visitor = visiting(network.clone());
    let mut entry = runtime.block_on(enter(&args, &given, &mut visitor, &mut *sink))?;
    (network.secret, network.run) = (visitor.secret, visitor.run);
    if let Some(name) = entry.name.as_ref().filter(|_| apart) {
        aim(&mut network, group_id(&entry.checked.spec, name));
    }
    check_out(output.out.as_deref(), &entry.checked.spec)?;
    report_found(&mut *sink, &entry.checked.data);
    if entry.is_new && !leave_on_eof {
        report_duration(&mut *sink, &entry.checked, threads);
    }
    let mut joining = Joining { args, given, network, config, threads, signals, runtime, moves: 0 };
    while let Some(Move { spec, id, name }) = joining.train(&entry, sink)? {
        joining.moves += 1;
        if id != spec.run_id() {
            aim(&mut joining.network, id);
        }
        entry.checked = adopt(&spec, &entry.checked, &joining.given).unwrap_or(entry.checked);
        entry.name = name.or(entry.name);
        sink = event_sinks(&output, false, logs)?;
        let called = entry.name.clone().unwrap_or_else(|| id.short());
        note(&mut *sink, format!("joining run {called}, which has the same settings"));
    }
    Ok(())
}

/// What stays the same when the node starts again in another run.
struct Joining {
    args: JoinArgs,
    given: Given,
    network: Network,
    config: Config,
    threads: usize,
    signals: Signals,
    runtime: Runtime,
    moves: usize,
}

impl Joining {
    /// Runs a node to its end, or until it is to move.
    fn train(
        &mut self,
        entry: &Entry,
        mut sink: Box<dyn EventSink>,
    ) -> Result<Option<Move>, CommandError> {
        let JoinArgs { ref node, exit_when_done, leave_on_eof, .. } = self.args;
        let (checked, name, keeps) = (&entry.checked, entry.name.clone(), node.store.is_none());
        let OpenStore { disk, durability } =
            open_store(node.store.as_deref(), &checked.spec, StoreUser::Node, &mut *sink)?;
        disk.iter()
            .try_for_each(|disk| keep_guarded(&mut self.network, disk, keeps || leave_on_eof))?;
        note_flags(disk.as_ref().filter(|_| entry.is_new), &self.given);
        if keeps && disk.is_some() {
            note_data(&checked.spec, self.given.data.as_deref());
            keep_start(checked);
        }
        name.iter().for_each(|name| sink.on_run_name(name));
        // Otherwise the program that started this node says these things once for all.
        if !leave_on_eof {
            sink = self.with_remarks(sink, entry, disk.is_some());
        }
        let untrained = disk.as_ref().and_then(Untrained::of);
        let fits = self.fits(entry, disk.is_none() || untrained.is_some());
        let config = Config { on_disk: disk.is_some(), ..self.config.clone() };
        let (threads, nice, out) = (self.threads, node.nice, node.output.out.clone());
        let settings = Settings { threads, nice, name, config, out, disk, durability };
        let moves = self.runtime.block_on(async {
            let mut started =
                Node::start(checked.clone(), self.network.clone(), settings, sink).await?;
            if node.output.has_page() && !exit_when_done {
                started.report_final_confusion();
            }
            run_node(started, fits, &self.signals, leave_on_eof).await
        })?;
        let given_up =
            untrained.filter(|_| moves.as_ref().is_some_and(|to| to.spec != checked.spec));
        if let Some(Err(error)) = given_up.map(|run| run.discard(keeps)) {
            tracing::debug!(%error, "a run that was given up stays on disk");
        }
        Ok(moves)
    }

    /// Which runs the node may move to; `None` if it was sent to this very one. Stored work is never given up.
    fn fits(&self, entry: &Entry, is_untrained: bool) -> Option<Fits> {
        let (own, given) = (entry.checked.clone(), self.given.clone());
        let fits = Fits(Box::new(move |spec| is_untrained && adopt(spec, &own, &given).is_some()));
        (self.network.run.is_none() && self.moves < MAX_MOVES).then_some(fits)
    }

    fn with_remarks(
        &self,
        sink: Box<dyn EventSink>,
        entry: &Entry,
        on_disk: bool,
    ) -> Box<dyn EventSink> {
        let (NodeArgs { output, store, .. }, spec) = (&self.args.node, &entry.checked.spec);
        let mut remarks = Remarks::new(sink, output);
        remarks.cached_data(spec);
        if entry.is_new && self.moves == 0 {
            remarks.started(spec, entry.name.as_deref());
        }
        if !self.args.exit_when_done {
            remarks.stays(on_disk || output.out.is_some());
        } else if output.has_page() {
            remarks.replay(output, spec, store.is_none() && on_disk);
        }
        Box::new(remarks)
    }
}

/// The keys of a new state are random, and nobody else learns them.
fn private_seed() -> u64 {
    RandomState::new().hash_one(())
}

/// Runs the node until it ends or is told to.
async fn run_node(
    node: Node,
    fits: Option<Fits>,
    signals: &Signals,
    leave_on_eof: bool,
) -> Result<Option<Move>, CommandError> {
    let (control, controls) = mpsc::channel(CONTROLS);
    let reading = leave_on_eof.then(|| {
        let control = control.clone();
        thread::spawn(move || wait_for_eof(&control))
    });
    signals.watch(control);
    let ending = match node.run_or_move(controls, fits).await? {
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

/// The program that started this node is gone when standard input ends.
fn wait_for_eof(control: &mpsc::Sender<Control>) {
    let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
    // The node may have ended meanwhile.
    let _ = control.blocking_send(Control::Abandon);
}
