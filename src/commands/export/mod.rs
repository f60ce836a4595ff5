//! `ffp2p export`: writes a model file from a peer, a store or another model file.

mod from_peers;
mod from_store;

use std::{cmp::Reverse, time::SystemTime};

use super::shared::{
    backbone::require_backbone,
    checks::{check_writable, load_model},
    error::CommandError,
    network::{
        run_search::{await_run, find_run, until_real_run},
        runtime::runtime,
    },
    output::progress_notes::note,
    run_choice::{check_id_prefix, check_run, choose_run},
    storage::{
        run_summary::Summary,
        saved_runs::{saved_as_text, saved_runs},
    },
};
use crate::{
    cli::ExportArgs,
    events::{Event, EventSink},
    model::{FileKind, Model},
    store::KeptRun,
    view,
};
use ffp2p_files::output_file;
use from_peers::from_lan;
use from_store::{assemble, from_store, unfinished_message};

const ELSEWHERE: &str =
    "`ffp2p runs` lists the runs, --run ID takes one, and --store DIR reads another folder";

pub(super) fn run(args: ExportArgs) -> Result<(), CommandError> {
    check_args(&args)?;
    let mut sink = view::for_stdout(args.json);
    let mut network = None;
    let model = match (&args.model, &args.store) {
        (Some(file), _) => load_model(file)?,
        (None, Some(dir)) => from_store(dir, &args, &mut *sink)?,
        (None, None) => from_anywhere(&args, network.insert(args.network.visitor()?), &mut *sink)?,
    };
    let format = args.format.unwrap_or_else(|| FileKind::of(&args.out));
    if format.is_complete() {
        require_backbone(&model.spec, network.as_ref())?;
    }
    model.write(&args.out, format)?;
    args.trained_by.iter().try_for_each(|path| model.save_trained_by(path))?;
    let (file, model) = (args.out.display().to_string(), model.hash().to_string());
    sink.on_event(&Event::Saved { file, model: model.clone() });
    if !args.json {
        note(&mut *sink, format!("model {model}"));
    }
    Ok(())
}

fn check_args(args: &ExportArgs) -> Result<(), CommandError> {
    check_writable("--out", &args.out)?;
    args.trained_by.iter().try_for_each(|path| check_writable("--trained-by", path))?;
    if args.trained_by.as_deref().is_some_and(|path| output_file::is_same(path, &args.out)) {
        let text = "--trained-by: this is the file of --out; name another";
        return Err(CommandError::Usage(text.to_owned()));
    }
    args.run.as_deref().map_or(Ok(()), check_run)
}

/// The model of the run on the network, or why there is no such run.
async fn from_network(
    args: &ExportArgs,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Result<Model, String>, CommandError> {
    let asked = args.run.as_deref();
    loop {
        let found = match args.wait {
            true => await_run(network, asked, sink).await,
            false => find_run(network, asked).await,
        };
        let run = match found {
            Err(CommandError::NothingYet(reason)) => return Ok(Err(reason)),
            found => found?,
        };
        let may_give_way = args.wait && asked.is_none() && run.is_demonstration();
        tokio::select! {
            model = from_lan(run.spec()?, network.clone(), args, sink) => return model.map(Ok),
            () = until_real_run(network), if may_give_way => {}
        }
    }
}

/// Tries the network, then the saved runs.
fn from_anywhere(
    args: &ExportArgs,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    let (runtime, began) = (runtime()?, SystemTime::now());
    let search_error = match runtime.block_on(from_network(args, network, sink))? {
        Ok(model) => return Ok(model),
        Err(reason) => reason,
    };
    let kept = saved_runs();
    let nothing =
        |why: String| CommandError::NothingYet(format!("{search_error}\n{why}; {ELSEWHERE}"));
    let run = latest(kept, args.run.as_deref())?.ok_or_else(|| {
        nothing(match args.run.as_deref() {
            Some(asked) => {
                format!("no run that is kept here is called {asked}, or begins with that")
            }
            None => "no complete run is kept here".to_owned(),
        })
    })?;
    if let Some(why) = objection(&run, args, began) {
        return Err(nothing(why));
    }
    let which = if args.run.is_some() {
        "the kept run"
    } else {
        "the latest kept run (--run takes another)"
    };
    note(sink, format!("exporting {which}: {}", saved_as_text(&run)));
    assemble(&run.spec, &run.stores, args)
}

/// The most recently used run that matches `asked`, even if unfinished: an older model could be mistaken for its
/// result.
fn latest(runs: Vec<KeptRun>, asked: Option<&str>) -> Result<Option<KeptRun>, CommandError> {
    let (named, mut others): (Vec<_>, Vec<_>) = runs
        .into_iter()
        .partition(|run| asked.is_none() || Summary::of(run).name.as_deref() == asked);
    let digits = asked.filter(|asked| named.is_empty() && check_id_prefix(asked).is_ok());
    others.retain(|run| digits.is_some_and(|digits| run.id().to_string().starts_with(digits)));
    if others.is_empty() {
        return Ok(named.into_iter().min_by_key(|run| Reverse(run.last_used())));
    }
    choose_run(others, |run| (run.id().to_string(), None), digits).map(Some)
}

/// The reason not to export this saved run, if any. `began` is the command's start time.
fn objection(run: &KeptRun, args: &ExportArgs, began: SystemTime) -> Option<String> {
    let (id, network) = (run.id().short(), &args.network);
    let means_live = !network.peer.is_empty()
        || network.swarm != ffp2p_net::Config::default().swarm
        || args.wait && run.changed < began;
    let has_model = run.is_complete() || args.now && run.steps.iter().all(|step| *step > 0);
    if run.in_use {
        Some(format!(
            "a process is training run {id}: give its --rendezvous or --peer, and --now or --wait"
        ))
    } else if means_live && args.run.is_none() {
        Some(format!(
            "--wait, --peer and --swarm mean a run on the network; --run {id} takes the latest kept one"
        ))
    } else if has_model {
        None
    } else {
        Some(format!(
            "run {id} is not complete here: {}",
            unfinished_message(&run.steps, run.spec.network.steps)
        ))
    }
}
