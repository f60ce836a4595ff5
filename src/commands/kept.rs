//! The runs that are kept on this machine, for `join`: after a power cut nobody trains them any more.
//!
//! Rule: without being asked to, only a run is continued of which there is no doubt: the only unfinished
//! one of late that is not the default run, which goes on anyhow.

use std::time::{Duration, SystemTime};

use super::{
    error::CommandError,
    found::FoundRun,
    runs::{find_saved, saved_as_text},
    summary::Summary,
};
use crate::{
    data::{Data, DataError, PRIVATE, Source, kind_of},
    spec::{Spec, typed_settings},
    store::{KeptRun, Origin, StateDir},
};

/// Age of a run that is forgotten, and only continued by who names it.
const LATELY: Duration = Duration::from_secs(30 * 24 * 3600);

/// The runs that are kept here; none where there is no home.
pub(super) fn saved_runs() -> Vec<KeptRun> {
    StateDir::of_user().map(|state| state.runs()).unwrap_or_default()
}

/// Whether it is the run that `join` starts where nobody trains and nothing is kept.
fn is_default(spec: &Spec) -> bool {
    let is_on_digits = Source::of_id(&spec.data) == Some(Source::DIGITS);
    is_on_digits && spec.start.is_none() && typed_settings(spec, None).is_empty()
}

/// The unfinished runs that the nodes of this machine trained of late, the latest first, without the default
/// run and without those that only others can train.
pub(super) fn resumable_runs() -> Vec<KeptRun> {
    let is_late = |at: SystemTime| at.elapsed().is_ok_and(|age| age > LATELY);
    let goes_on = |run: &KeptRun| {
        let is_open = !run.in_use && !run.is_complete() && run.spec.is_trainable_here();
        run.has_nodes() && is_open && !is_default(&run.spec) && !is_late(run.last_used())
    };
    saved_runs().into_iter().filter(goes_on).collect()
}

/// The run that is kept here and whose id begins so.
pub(super) fn saved_by_id(id: &str) -> Option<KeptRun> {
    let runs = saved_runs();
    let id = find_saved(&runs, id).ok()?.id();
    runs.into_iter().find(|run| run.id() == id)
}

/// The runs in lines, for who has to choose.
pub(super) fn several_unfinished(runs: &[KeptRun]) -> CommandError {
    let list: Vec<_> = runs.iter().map(saved_as_text).collect();
    CommandError::Usage(format!(
        "nobody trains here now, but several unfinished runs are kept; resume one with --run ID, or start \
         the default run with --new:\n{}",
        list.join("\n")
    ))
}

/// The same as a run that peers describe.
pub(super) fn as_found(run: &KeptRun) -> FoundRun {
    FoundRun {
        id: run.id(),
        spec: Ok(run.spec.clone()),
        about: None,
        is_locked: false,
        summary: Summary::of(run),
    }
}

/// The `--test-share` that was typed for a kept run, if any.
pub(super) fn saved_test_shares(run: &KeptRun) -> Vec<f64> {
    let flags = run.stores.iter().flat_map(|store| Origin::all(store)).filter_map(|it| it.flags);
    let share = flags.flatten().skip_while(|flag| flag != "--test-share").nth(1);
    share.and_then(|share| share.parse().ok()).into_iter().collect()
}

/// The data set of a kept run, which `read` opens where it was.
///
/// # Errors
/// What to name, if it is not there any more.
pub(super) fn saved_data(
    run: &KeptRun,
    read: impl FnOnce(&str) -> Result<Data, DataError>,
) -> Result<Data, CommandError> {
    let Spec { data: id, .. } = &run.spec;
    let is_it = |data: &Data| data.has_id(id) || id.starts_with(PRIVATE);
    let was = run.data();
    let found = was.as_deref().and_then(|was| read(was).ok()).filter(is_it);
    found.ok_or_else(|| {
        let was = was.map_or_else(String::new, |was| format!(", which was {was}"));
        let (kind, id) = (kind_of(id), run.id().short());
        let kind = if kind == "private" { "folder" } else { kind };
        CommandError::Usage(format!(
            "run {id} is kept here, but not its data set{was}: name that with --run {id} --data {kind}:PATH"
        ))
    })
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
