//! `ffp2p up`: starts several `ffp2p join` processes on this host and shows them in one view.

mod event_merger;
mod nodes;

use std::path::Path;

use super::shared::{
    access::show_code,
    checks::thread_count,
    dry_run,
    error::CommandError,
    event_sinks::event_sinks,
    named_files::NamedFiles,
    page::serve_while_watched,
    run_notes::RunNotes,
    signals::Signals,
    start_checks::{CheckedNode, check_nodes},
};
use crate::{
    app::cli::{NodeArgs, UpArgs},
    env::Env,
    events::{EventSink, notes::note},
    job::{Job, Mode, PreparedJob, check_out},
    model::Which,
    node::{
        Control,
        joining::network::{check_identity, machine_identity, runtime},
    },
    spec::{Placement, Spec},
    store::kept::catalogue::Catalogue,
    system::{naming::run_name, pool::Pool},
    train::{
        advice::report_duration,
        config::{
            RunConfig,
            repeated::{entry_for, notes_on_earlier_run},
        },
        prepare::fine_tuning::advice::exposure_note,
    },
};
use event_merger::EventMerger;
use nodes::{Launch, Nodes, Output, store_of};

const MAX_NODES: usize = 64;

/// The exit code for a usage error.
const WRONG_INPUT: i32 = 2;

const DEFAULT_OUT: &str = "model.safetensors";

pub(super) fn run(args: UpArgs) -> Result<(), CommandError> {
    let env = Env::process();
    let UpArgs { nodes, node: mut args } = args;
    if !(1..=MAX_NODES).contains(&nodes) {
        return Err(CommandError::Usage(format!("--nodes {nodes}: choose 1 to {MAX_NODES}")));
    }
    args.threads = Some(thread_count(args.threads, nodes)?);
    // A wrong spec is reported once, here, not by every node.
    let job = args.job(args.spec.clone().read()?);
    let signals = if args.output.dry_run { None } else { Some(Signals::listen()?) };
    let network = check_flags(&job, &args, nodes)?;
    let Some(signals) = signals else { return run_dry(&args, &job) };

    let network = args.network.settle(network)?;
    show_code(&network.room, args.output.json)?;
    // Chosen once, so that a problem with it is reported once.
    args.network.rendezvous.clone_from(&network.rendezvous);
    let site = args.output.site(true)?;
    let mut sink =
        event_sinks(args.output.view(), &args.output, site.clone(), args.store.is_none())?;
    sink.expect_nodes();

    let runtime = runtime()?;
    sink.expect_within(job.time);
    // The ticket holds the run's place until the nodes have recorded it.
    let PreparedJob { config: given, run, scope, announcement, ticket: _ticket, .. } =
        runtime.block_on(async { job.prepare(env, Mode::Children(&network), &mut *sink) })?;
    let spec = run.spec.clone();
    if args.output.out.is_none() {
        check_default_out(&spec)?;
        args.output.out = Some(DEFAULT_OUT.into());
    }
    report_duration(env, &mut *sink, &run, Pool::default_threads(1));
    if let Some(exposure) = exposure_note(&spec) {
        note(&mut *sink, exposure);
    }
    if let Some(announced) = announcement {
        runtime.block_on(announced.end());
    }

    // --peer and private data ask for other machines.
    let is_apart = args.network.peer.is_empty() && spec.placement != Placement::Federated;
    if is_apart {
        args.name.get_or_insert(run_name(&machine_identity()?));
    }
    if let Some(name) = &args.name {
        sink.on_run_name(name);
    }

    let mut notes = RunNotes::new(sink, &args.output);
    if let Some(name) = &args.name {
        notes.invite(name);
    }
    notes.earlier_run(notes_on_earlier_run(&Catalogue::of(env), &entry_for(&given, &run, scope)));
    notes.machine_limit(&given, &run);
    notes.explain_score(&run);
    notes.judge_photos(&given, &run, Pool::default_threads(1));
    // The nodes read their own.
    drop(run);
    if args.output.dashboard.is_none() || args.output.has_page() {
        notes.replay(&args.output, &spec, args.store.is_none());
    }

    let flags = node_flags(&given, &spec, is_apart);
    let launch = Launch {
        args: &args,
        spec: flags,
        room: &network.room,
        prepared: notes.gauge().prepared(),
    };
    let has_trained = runtime.block_on(watch(&launch, nodes, &signals, Box::new(notes)))?;
    if let Some(site) = site
        && !args.output.json
    {
        // A finished run ends the command before anybody can open the address.
        let is_wanted = !has_trained || args.output.has_page();
        serve_while_watched(&site, &signals, is_wanted, "where you can try the model");
    }
    Ok(())
}

/// Returns the draft of the nodes' network.
fn check_flags(
    job: &Job,
    args: &NodeArgs,
    nodes: usize,
) -> Result<ffp2p_net::Config, CommandError> {
    let stores = Vec::from_iter((0..nodes).filter_map(|number| store_of(args, number)));
    let CheckedNode { network, .. } = check_nodes(job, args, &stores)?;
    if args.output.out.is_none() {
        let files = NamedFiles::of_training([job], &args.spec, &args.output);
        files.writes("--out", [DEFAULT_OUT]).check()?;
    }
    Ok(network)
}

fn run_dry(args: &NodeArgs, job: &Job) -> Result<(), CommandError> {
    check_identity()?;
    dry_run::run(job, &args.output, job.budget(Env::process(), false), |spec| {
        dry_run::check_for_node(job, spec)?;
        if job.out.is_none() { check_default_out(spec) } else { Ok(()) }
    })
}

/// The flags that make each node choose this run.
fn node_flags(given: &RunConfig, spec: &Spec, is_apart: bool) -> Vec<String> {
    let mut flags = given.to_flags();
    flags.push(format!("--chosen={}", spec.run_id()));
    if is_apart {
        flags.push("--apart".to_owned());
    }
    flags
}

/// The user did not name the default file, so a failure is not a usage error.
fn check_default_out(spec: &Spec) -> Result<(), CommandError> {
    check_out(Some(Path::new(DEFAULT_OUT)), spec, Which::Best)
        .map_err(|error| CommandError::Failed(error.to_string()))
}

fn obey(control: Control, stops: u32, nodes: &mut Nodes) {
    match control {
        Control::Pause | Control::Resume => nodes.pause(control == Control::Pause),
        Control::Stop | Control::Abandon => {
            nodes.leave();
            if stops > 1 {
                nodes.kill();
            }
        }
    }
}

/// Starts the nodes and shows their events until the last one has ended. Returns whether any was left work to do.
async fn watch(
    launch: &Launch<'_>,
    count: usize,
    signals: &Signals,
    sink: Box<dyn EventSink>,
) -> Result<bool, CommandError> {
    let mut nodes = Nodes::start(launch, count)?;
    let mut controls = signals.controls();
    let mut merged = EventMerger::new(sink, launch.args.output.out.as_deref());
    let mut running = count;
    let mut stops = 0u32;
    // Nodes that were told to leave, as all are by `ffp2p stop`.
    let mut interrupted = 0;
    let mut failed = None;

    while running > 0 {
        let output = tokio::select! {
            output = nodes.next() => output,
            Some(control) = controls.recv() => {
                stops += u32::from(matches!(control, Control::Stop | Control::Abandon));
                obey(control, stops, &mut nodes);
                continue;
            }
        };
        match output {
            Some(Output::Event(number, event)) => merged.show_from(number, *event),
            Some(Output::Note(note)) => merged.note(note),
            Some(Output::Line(line)) => merged.forward_stderr(line),
            Some(Output::Ended(number)) => {
                running -= 1;
                if running > 0 {
                    merged.show_left(number);
                }
                let end = nodes.end(number);
                let code = end.and_then(|end| end.code());
                if code == Some(CommandError::Interrupted.exit_code().into()) {
                    interrupted += 1;
                    // Before the run, each node has its own announcement, and `ffp2p stop` withdraws only one.
                    if !merged.has_begun() {
                        stops += 1;
                        nodes.kill();
                    }
                } else if stops == 0
                    && let Some(end) = end
                {
                    merged.note(format!("node {number} of this host ended early ({end})").into());
                }
                failed = failed.or(end);
                if code == Some(WRONG_INPUT) {
                    nodes.leave();
                }
            }
            None => {
                let text = "the output of a node was not read: its reader panicked";
                return Err(CommandError::Failed(text.to_owned()));
            }
        }
    }

    let has_trained = merged.has_trained();
    match (merged.finish()?, stops, failed.and_then(|end| end.code())) {
        (_, _, Some(WRONG_INPUT)) => {
            Err(CommandError::Usage("a node could not be started; see above".to_owned()))
        }
        (true, _, _) => Ok(has_trained),
        (false, 1.., _) => Err(CommandError::Interrupted),
        (false, 0, _) if interrupted == count => Err(CommandError::Interrupted),
        (false, 0, _) => {
            let text = "the nodes stopped before the run was complete";
            Err(CommandError::Failed(text.to_owned()))
        }
    }
}
