//! The saved runs that `join` can resume when no peer trains them, as after a power cut.

use std::time::Duration;

use super::{candidates::Candidates, discovery::FoundRun};
use crate::{
    data::{Data, PRIVATE, Source, kind_of},
    env::Env,
    node::JoinError,
    spec::{Spec, typed_settings},
    store::{
        Audience, KeptRun, Origin, StateDir,
        kept::{
            listing::{kept_as_text, kept_runs},
            requests::{had_allow_list, is_stopped},
            summary::Summary,
        },
    },
};

/// An older run is resumed only if the user names it.
const MAX_AGE: Duration = Duration::from_hours(30 * 24);

/// Whether this is the demonstration, which starts only when it is asked for.
fn is_default(spec: &Spec) -> bool {
    let is_on_digits = Source::of_id(&spec.data) == Some(Source::DIGITS);
    is_on_digits && spec.start.is_none() && typed_settings(spec, None).is_empty()
}

fn is_resumable(run: &KeptRun) -> bool {
    run.has_nodes()
        && !run.in_use
        && !run.is_complete()
        && run.spec.is_trainable_here()
        && !is_stopped(run)
        && !had_allow_list(run)
        && !is_default(&run.spec)
        && !run.last_used().elapsed().is_ok_and(|age| age > MAX_AGE)
}

/// Recent unfinished runs that this machine can train, the latest first, except stopped and replaced ones, those of
/// other rooms, and the default run. If one is this machine's latest request among them, only that run is returned.
pub(crate) fn resumable_runs(env: &Env, network: &ffp2p_net::Config) -> Vec<KeptRun> {
    let mut runs: Vec<_> = kept_runs(env).into_iter().filter(is_resumable).collect();
    let audience = Audience::of(network);
    runs.retain(|run| !audience.is_foreign(run));
    let mut all = Candidates::new(env, network);
    all.add_recorded();
    runs.retain(|run| !all.is_replaced(run.id()));

    all.retain(|candidate| runs.iter().any(|run| Some(run.id()) == candidate.run));
    if let Ok(Some(own)) = all.select(None)
        && own.is_own()
    {
        runs.retain(|run| Some(run.id()) == own.run);
    }
    runs
}

/// The kept run with this name or id prefix.
pub(crate) fn kept_by_name(env: &Env, network: &ffp2p_net::Config, asked: &str) -> Option<KeptRun> {
    let mut all = Candidates::new(env, network);
    all.add_recorded();
    StateDir::of(env).ok()?.run(all.select(Some(asked)).ok()??.run?)
}

pub(crate) fn several_unfinished(env: &Env, runs: &[KeptRun]) -> JoinError {
    let list: Vec<_> = runs.iter().map(|run| kept_as_text(env, run)).collect();
    JoinError::Several(format!(
        "nobody trains here now, but several unfinished runs are kept; resume one with --run ID, or wait \
         for another with --wait:\n{}",
        list.join("\n")
    ))
}

pub(crate) fn as_found(env: &Env, run: &KeptRun) -> FoundRun {
    FoundRun::from_spec(run.spec.clone(), run.id(), Summary::of(env, run))
}

/// The `--test-share` that was typed for a kept run, if any.
pub(crate) fn kept_test_shares(run: &KeptRun) -> Vec<f64> {
    let flags =
        run.stores.iter().flat_map(|store| Origin::all(store)).filter_map(|origin| origin.flags);
    let share = flags.flatten().skip_while(|flag| flag != "--test-share").nth(1);
    share.and_then(|share| share.parse().ok()).into_iter().collect()
}

/// Reads a saved run's data set from its recorded path.
///
/// # Errors
/// If it has moved or changed.
pub(crate) fn kept_data(
    run: &KeptRun,
    read: impl FnOnce(&str) -> Result<Data, JoinError>,
) -> Result<Data, JoinError> {
    let data_id = &run.spec.data;
    let source = run.data();
    match source.as_deref().map(read) {
        Some(Ok(data)) if data.has_id(data_id) || data_id.starts_with(PRIVATE) => return Ok(data),
        Some(Err(error)) if error.is_cancelled() => return Err(error),
        _ => {}
    }

    let id = run.id().short();
    let source = source.map_or_else(String::new, |source| format!(", which was {source}"));
    let kind = kind_of(data_id);
    let kind = if kind == "private" { "folder" } else { kind };
    Err(JoinError::Input(format!(
        "run {id} is kept here, but not its data set{source}: name that with --run {id} --data {kind}:PATH"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::StartName;

    #[test]
    fn a_run_on_other_data_or_from_a_model_is_not_the_default_one() {
        let default = Spec::builder().build(&Data::open("digits").unwrap()).unwrap();
        assert!(is_default(&default));
        let start = Some(StartName { file: "ab".to_owned(), size: 1 });
        assert!(!is_default(&Spec { start, ..default.clone() }));
        assert!(!is_default(&Spec { data: "mnist:v1:ab".to_owned(), ..default }));
    }
}
