//! `ffp2p export`: writes a model file from a peer, a store or another model file.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use ffp2p_net::BlobSource;
use ffp2p_proto::{Checkpoint, NodeId, Role, ShardId, Snapshot, Span};

use super::{
    checks::{check_id_prefix, check_out, check_run, check_writable, choose_run, load_model},
    error::CommandError,
    found::find_run,
    keeping::note,
    kept::saved_runs,
    observer::Observer,
    runs::saved_as_text,
    runtime::runtime,
    summary::Summary,
};
use crate::{
    atomic_file,
    cli::ExportArgs,
    events::{Event, EventSink},
    export::{Format, Model},
    sequential::NO_NODE,
    spec::Spec,
    store::{Disk, KeptRun, read_blob},
    text::{shown_path, thousands},
    view,
};

/// How long peers get to announce their checkpoints.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(4);

/// How long `--now` listens before it chooses a step.
const LISTEN_TIME: Duration = Duration::from_secs(2);

const ELSEWHERE: &str =
    "`ffp2p runs` lists the runs, --run ID takes one, and --store DIR reads another folder";

pub(super) fn run(args: ExportArgs) -> Result<(), CommandError> {
    check_args(&args)?;
    let mut sink = view::for_stdout(args.json);
    let model = match (&args.model, &args.store) {
        (Some(file), _) => load_model(file)?,
        (None, Some(dir)) => from_store(dir, &args, &mut *sink)?,
        (None, None) => from_anywhere(&args, &mut *sink)?,
    };
    model.save_as(&args.out, args.format.unwrap_or_else(|| Format::of(&args.out)))?;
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
    if args.trained_by.as_deref().is_some_and(|path| atomic_file::are_one(path, &args.out)) {
        let text = "--trained-by: this is the file of --out; name another";
        return Err(CommandError::Usage(text.to_owned()));
    }
    args.run.as_deref().map_or(Ok(()), check_run)
}

/// `dir` is a store, or a folder of stores as written by `up --store`.
fn from_store(
    dir: &Path,
    args: &ExportArgs,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    let (stores, mut runs) = (Disk::stores(dir), BTreeMap::new());
    for store in &stores {
        runs.extend(Disk::runs(store)?.into_iter().map(|spec| (spec.run_id(), spec)));
    }
    let runs: Vec<_> = runs.into_iter().collect();
    let (id, spec) = choose_run(runs, |(id, _)| (id.to_string(), None), args.run.as_deref())?;
    let model = assemble(&spec, &stores, args)?;
    // Scripts read a single object here.
    if !args.json {
        note(sink, format!("run {} as kept in {}", id.short(), shown_path(dir)));
    }
    Ok(model)
}

/// Assembles the final model, or with `--now` the latest complete step. One replica of each shard is read.
fn assemble(spec: &Spec, stores: &[PathBuf], args: &ExportArgs) -> Result<Model, CommandError> {
    check_out(Some(&args.out), spec)?;
    let (plan, mut copies) = (spec.plan(), BTreeMap::<_, Vec<_>>::new());
    for store in stores {
        for (it, blobs) in Disk::listed(store, spec)? {
            copies.entry((it.step, it.shard)).or_default().push((it, blobs));
        }
    }
    let at = |shard: ShardId, step: u64| {
        let mut copies = copies.get(&(step, shard))?.iter();
        copies.find_map(|(it, blobs)| read_blob(blobs, it.blob.hash, it.blob.size).ok()?)
    };
    let read_all = |step: u64| {
        let shards = plan.model_shards().map(|shard| Some((shard, at(shard, step)?)));
        Some((step, shards.collect::<Option<BTreeMap<_, _>>>()?))
    };
    let mut steps = copies.keys().rev().filter(|(_, shard)| shard.0 == 0).map(|(step, _)| *step);
    let (step, mut blobs) =
        steps.find_map(read_all).unwrap_or((spec.network.steps, BTreeMap::new()));
    if step < spec.network.steps && !args.now {
        return Err(CommandError::NothingYet(unfinished_message(&[step], spec.network.steps)));
    }
    // The map removes replicas. Checkpoints of `train` name no node.
    let trained: BTreeMap<(ShardId, u64), NodeId> = copies
        .values()
        .flatten()
        .filter(|(it, _)| it.by != NO_NODE && plan.model_shards().any(|shard| shard == it.shard))
        .map(|(it, _)| ((it.shard, plan.chapter_ending(it.step)), it.by))
        .collect();
    let span = |((shard, chapter), by)| Span { shard, first: chapter, last: chapter, by };
    let provenance = trained.into_iter().map(span).collect();
    // If no step is complete, the error must name the shard that is really missing.
    let get = |shard| blobs.remove(&shard).or_else(|| at(shard, step));
    Ok(Model::assemble(spec, step, provenance, get)?)
}

/// Tries the network, then the saved runs.
fn from_anywhere(args: &ExportArgs, sink: &mut dyn EventSink) -> Result<Model, CommandError> {
    let mut network = args.network.visitor()?;
    let (runtime, began) = (runtime()?, SystemTime::now());
    let search_error = match runtime.block_on(find_run(&mut network, args.run.as_deref())) {
        Ok(run) => return runtime.block_on(from_lan(run.spec()?, network, args, sink)),
        Err(CommandError::NothingYet(reason)) => reason,
        Err(error) => return Err(error),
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

/// Joins as an observer until every shard's last checkpoint is here.
async fn from_lan(
    spec: &Spec,
    network: ffp2p_net::Config,
    args: &ExportArgs,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    check_out(Some(&args.out), spec)?;
    note(sink, format!("found run {}", spec.run_id().short()));
    let mut observer = Observer::join(spec, Role::Observer, network).await?;
    let complete = loop {
        if let Some(complete) = observer.step().await? {
            break complete;
        }
        let furthest = observer.snapshot().furthest;
        if args.now && !furthest.is_empty() && observer.elapsed() > LISTEN_TIME {
            return partial_model(observer, spec, furthest, sink).await;
        }
        let missing = missing(spec, &observer.snapshot()).filter(|_| !args.wait);
        if let Some(missing) = missing.filter(|_| observer.elapsed() > ANNOUNCE_TIMEOUT) {
            observer.leave().await;
            return Err(CommandError::NothingYet(missing));
        }
    };
    let provenance = observer.snapshot().provenance;
    let get = |shard: ShardId| observer.store().get(&complete.get(usize::from(shard.0))?.blob.hash);
    let model = Model::assemble(spec, spec.network.steps, provenance, get)?;
    observer.leave().await;
    Ok(model)
}

async fn partial_model(
    mut observer: Observer,
    spec: &Spec,
    furthest: Vec<(Checkpoint, Vec<NodeId>)>,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    let (step, steps) = (furthest.first().map_or(0, |(it, _)| it.step), spec.network.steps);
    note(sink, format!("this is the model after step {} of {}", thousands(step), thousands(steps)));
    let (provenance, mut found) =
        (observer.snapshot().provenance, observer.gather(furthest).await?);
    observer.leave().await;
    Ok(Model::assemble(spec, step, provenance, |shard| found.remove(&shard))?)
}

/// The error message, if the run is unfinished.
fn missing(spec: &Spec, snapshot: &Snapshot) -> Option<String> {
    let (steps, shards) = (spec.network.steps, &snapshot.shards);
    let is_open = shards.iter().any(|shard| shard.checkpoint.is_none_or(|(step, _)| step < steps));
    let done: Vec<u64> = shards.iter().map(|shard| shard.done).collect();
    is_open.then(|| format!("{}, and --wait waits for the end", unfinished_message(&done, steps)))
}

/// `done` has the steps of each shard.
fn unfinished_message(done: &[u64], steps: u64) -> String {
    let sum: u128 = done.iter().map(|done| u128::from(*done)).sum();
    let percent = (100 * sum).checked_div(u128::from(steps) * done.len() as u128).unwrap_or(0);
    format!("the run is {} % done; --now exports the model as it is", percent.min(99))
}
