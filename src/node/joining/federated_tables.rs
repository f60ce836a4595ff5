//! Federated runs on tables. Their spec has the column statistics of one machine, so equal flags give a different
//! run on each; the others read their tables with that machine's statistics and classes, and join it.

use super::{discovery::FoundRun, search::discover_runs};
use crate::{
    env::Env,
    node::JoinError,
    spec::{Placement, Run, Spec, shape_of},
    train::config::{RunConfig, run_inputs::on_given_data},
};

fn has_private_tables(spec: &Spec) -> bool {
    spec.placement == Placement::Federated && !spec.form.table.is_empty()
}

/// The run of `spec` on this machine's table, if it differs from `own` only by its columns' statistics
/// and by further classes.
pub(crate) fn adopt_statistics(
    env: &Env,
    spec: &Spec,
    own: &Run,
    given: &RunConfig,
) -> Option<Run> {
    let is_alike = has_private_tables(spec)
        && has_private_tables(&own.spec)
        && spec.has_classes_of(&own.spec)
        && spec.form.has_conventions_of(&own.spec.form);
    if !is_alike {
        return None;
    }

    // The caller checks for a cancellation.
    let run = on_given_data(env, spec, own, given, &mut |_: &_| ()).ok()??;
    let shape = given.init.as_ref().map(|_| shape_of(&own.spec)).unwrap_or_default();
    let typed = given.settings.clone().or(shape).build(&run.data).ok()?;
    (Spec { start: own.spec.start.clone(), ..typed } == *spec).then_some(run)
}

/// Searches before starting a node, so that this machine's own statistics are not announced needlessly.
pub(crate) async fn find_federated_run(
    env: &Env,
    own: &Run,
    given: &RunConfig,
    network: &ffp2p_net::Config,
) -> Result<Option<(FoundRun, Run)>, JoinError> {
    if !has_private_tables(&own.spec) {
        return Ok(None);
    }

    let mut runs = discover_runs(env, network).await?.runs;
    runs.sort_by_key(|run| (run.id != own.spec.run_id(), run.id));
    for found in runs {
        let Ok(spec) = &found.spec else { continue };
        if let Some(run) = adopt_statistics(env, spec, own, given) {
            return Ok(Some((found, run)));
        }
        // A cancelled reading must not pass for a table that does not fit.
        env.check()?;
    }
    Ok(None)
}
