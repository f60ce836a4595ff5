//! `ffp2p runs`: lists live and saved runs, and removes saved ones.
//!
//! Rule: a run is removed only if the user names it and no process is using it.

use std::{collections::BTreeMap, time::SystemTime};

use super::{
    checks::check_id_prefix,
    error::CommandError,
    found::{Discovery, add_details, discover_runs, locked_as_json},
    runtime::runtime,
    summary::Summary,
};
use crate::{
    cli::{RunsArgs, RunsCommand},
    store::{Disk, KeptRun, StateDir, other_version},
    text::{duration, megabytes},
    view::line,
};

/// Stands for every run, or every data set, after `rm`.
pub(super) const ALL: &str = "all";

pub(super) fn run(args: RunsArgs) -> Result<(), CommandError> {
    let state = StateDir::of_user()?;
    let runs = state.runs();
    let Some(RunsCommand::Rm { ids }) = args.command else {
        if !args.kept {
            list_live(&args)?;
        }
        let unreadable = state.unreadable(&runs);
        if runs.is_empty() && unreadable.is_empty() && !args.json {
            line(&format!("no run is kept in {}", state.path().display()));
        }
        for folder in unreadable.iter().filter(|_| !args.json) {
            let version = Disk::stores(folder).iter().find_map(|store| other_version(store));
            let (folder, own) = (folder.display(), env!("CARGO_PKG_VERSION"));
            line(&match version {
                Some(version) => format!(
                    "the run in {folder} was written by {version}; this is ffp2p {own}, so open it with that version"
                ),
                None => format!("no run can be read in {folder}: its spec is missing or damaged"),
            });
        }
        runs.iter()
            .for_each(|run| line(&if args.json { saved_as_json(run) } else { saved_as_text(run) }));
        if runs.len() > 1 && !args.json {
            let size = megabytes(runs.iter().map(|run| run.bytes).sum());
            line(&format!(
                "{size} in total; `ffp2p runs rm ID` removes a run, `ffp2p runs rm all` every run"
            ));
        }
        return Ok(());
    };
    // All are checked before the first one is removed.
    let all = runs.iter().filter(|_| ids.iter().any(|id| id == ALL)).map(Ok);
    let named = ids.iter().filter(|id| *id != ALL).map(|id| find_saved(&runs, id)).chain(all);
    let named: BTreeMap<_, _> =
        named.collect::<Result<Vec<_>, _>>()?.into_iter().map(|run| (run.id(), run)).collect();
    if let Some(run) = named.values().find(|run| run.in_use) {
        let id = run.id().short();
        let text = format!("run {id} is in use: stop the process that trains it first");
        return Err(CommandError::Usage(text));
    }
    for run in named.into_values() {
        state.remove(run)?;
        if !args.json {
            line(&format!("removed run {}, {}", run.id().short(), megabytes(run.bytes)));
        }
    }
    Ok(())
}

fn list_live(args: &RunsArgs) -> Result<(), CommandError> {
    let network = args.network.visitor()?;
    let runtime = runtime()?;
    let Discovery { mut runs, locked } = runtime.block_on(discover_runs(&network))?;
    runtime.block_on(add_details(&mut runs, &network));
    if runs.is_empty() && locked.is_empty() && !args.json {
        line("no run is trained here now; start one with `ffp2p join`");
    }
    for run in runs {
        line(&if args.json { run.as_json() } else { run.in_words() });
    }
    for at in locked {
        let text = || match network.secret {
            Some(_) => format!("a node at {at} has another secret, or none"),
            None => format!("locked  at {at}; --secret asks for its secret"),
        };
        line(&if args.json { locked_as_json(&at) } else { text() });
    }
    Ok(())
}

/// The only run with this id prefix.
pub(super) fn find_saved<'a>(runs: &'a [KeptRun], id: &str) -> Result<&'a KeptRun, CommandError> {
    check_id_prefix(id)?;
    let mut found = runs.iter().filter(|run| run.id().to_string().starts_with(id));
    match (found.next(), found.next()) {
        (Some(run), None) => Ok(run),
        (Some(_), Some(_)) => Err(CommandError::Usage(format!(
            "{id}: several run ids begin with this; write more digits"
        ))),
        (None, _) => Err(CommandError::Usage(format!(
            "{id}: no run that is kept here has such an id; `ffp2p runs` lists them"
        ))),
    }
}

/// The saved steps of the slowest shard.
fn steps(run: &KeptRun) -> u64 {
    run.steps.iter().copied().min().unwrap_or(0)
}

/// Seconds since the last checkpoint, if any.
fn age(run: &KeptRun) -> Option<u64> {
    let age = SystemTime::now().duration_since(run.changed).map_or(0, |age| age.as_secs());
    (run.changed != SystemTime::UNIX_EPOCH).then_some(age)
}

fn saved_as_json(run: &KeptRun) -> String {
    let kept = serde_json::json!({
        "event": "kept",
        "run": run.id().to_string(),
        "data": run.spec.data,
        "layers": run.spec.network.layers,
        "step": steps(run),
        "steps": run.spec.network.steps,
        "complete": run.is_complete(),
        "in_use": run.in_use,
        "bytes": run.bytes,
        "seconds_old": age(run),
        "folder": run.folder.display().to_string(),
    });
    Summary::of(run).added_to(kept, Some(&run.spec))
}

pub(super) fn saved_as_text(run: &KeptRun) -> String {
    let progress = match (run.in_use, run.is_complete()) {
        (true, _) => "in use".to_owned(),
        (false, true) => "complete".to_owned(),
        (false, false) => format!("step {} of {}", steps(run), run.spec.network.steps),
    };
    let old = age(run).map_or_else(
        || "nothing trained".to_owned(),
        |age| format!("{} old", duration(age as f64)),
    );
    let data = format!("{:.30}  {}", run.spec.data, run.spec.network.layers);
    let (id, size) = (run.id().short(), megabytes(run.bytes));
    let summary = Summary::of(run);
    let name = summary.name.as_ref().map_or_else(String::new, |name| format!("  {name}"));
    let facts = summary.in_words(&run.spec);
    format!("{id}{name}  {data}  {facts}; {progress}, {size}, {old}, in {}", run.folder.display())
}
