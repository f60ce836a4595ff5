//! Finds and describes the runs in the user's state folder.

use std::{path::Path, time::SystemTime};

use super::{
    KeptError, catalogue::Role, choice::check_id_prefix, requests::is_stopped, summary::Summary,
};
use crate::{
    env::Env,
    events::reports::Report,
    store::{Disk, KeptRun, StateDir, other_version},
    text::{duration, megabytes},
};

/// Empty if the user has no home folder.
pub(crate) fn kept_runs(env: &Env) -> Vec<KeptRun> {
    StateDir::of(env).map(|state| state.runs()).unwrap_or_default()
}

/// The only run with this id prefix.
pub(crate) fn find_kept<'a>(runs: &'a [KeptRun], id: &str) -> Result<&'a KeptRun, KeptError> {
    find_by_id(runs, |run| run.id(), id)
}

/// The only one of `runs` whose id has this prefix.
pub(crate) fn find_by_id<T>(
    runs: impl IntoIterator<Item = T>,
    id_of: impl Fn(&T) -> ffp2p_proto::Hash,
    id: &str,
) -> Result<T, KeptError> {
    check_id_prefix(id)?;
    let mut found = runs.into_iter().filter(|run| id_of(run).to_string().starts_with(id));
    match (found.next(), found.next()) {
        (Some(run), None) => Ok(run),
        (Some(_), Some(_)) => Err(KeptError::Invalid(format!(
            "{id}: several run ids begin with this; write more digits"
        ))),
        (None, _) => Err(KeptError::Invalid(format!(
            "{id}: no run that is kept here has such an id; `ffp2p runs` lists them"
        ))),
    }
}

/// The saved steps of the slowest shard.
pub(crate) fn steps(run: &KeptRun) -> u64 {
    run.steps.iter().copied().min().unwrap_or(0)
}

/// Seconds since the last checkpoint, if any.
pub(crate) fn age(run: &KeptRun) -> Option<u64> {
    let age = SystemTime::now().duration_since(run.changed).map_or(0, |age| age.as_secs());
    (run.changed != SystemTime::UNIX_EPOCH).then_some(age)
}

pub(crate) fn kept_as_json(env: &Env, run: &KeptRun, role: Role) -> String {
    let report = Report::Kept {
        run: run.id().to_string(),
        data: run.spec.data.clone(),
        layers: run.spec.network.layers.clone(),
        step: steps(run),
        steps: run.spec.network.steps,
        complete: run.is_complete(),
        asked: role == Role::Asked,
        stopped: is_stopped(run),
        in_use: run.in_use,
        bytes: run.bytes,
        seconds_old: age(run),
        folder: run.folder.display().to_string(),
        facts: Summary::of(env, run).facts(Some(&run.spec)),
    };
    report.to_json()
}

pub(crate) fn kept_as_text(env: &Env, run: &KeptRun) -> String {
    let progress = match (run.in_use, run.is_complete()) {
        (true, _) => "in use".to_owned(),
        (false, true) if is_stopped(run) => "complete, and withdrawn".to_owned(),
        (false, true) => "complete".to_owned(),
        (false, false) if is_stopped(run) => {
            format!("stopped at step {} of {}", steps(run), run.spec.network.steps)
        }
        (false, false) => format!("step {} of {}", steps(run), run.spec.network.steps),
    };
    let old = age(run).map_or_else(
        || "nothing trained".to_owned(),
        |age| format!("{} old", duration(age as f64)),
    );
    let data = format!("{:.30}  {}", run.spec.data, run.spec.network.layers);
    let id = run.id().short();
    let size = megabytes(run.bytes);
    let summary = Summary::of(env, run);
    let name = summary.name.as_ref().map_or_else(String::new, |name| format!("  {name}"));
    let facts = summary.in_words(&run.spec);
    format!("{id}{name}  {data}  {facts}; {progress}, {size}, {old}, in {}", run.folder.display())
}

/// Why a folder among the runs holds none.
pub(crate) fn unreadable_as_text(folder: &Path) -> String {
    let version = Disk::stores(folder).iter().find_map(|store| other_version(store));
    let folder = folder.display();
    let own = env!("CARGO_PKG_VERSION");
    match version {
        Some(version) => format!(
            "the run in {folder} was written by {version}; this is ffp2p {own}, so open it with that version"
        ),
        None => format!("no run can be read in {folder}: its spec is missing or damaged"),
    }
}
