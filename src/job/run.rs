//! Finds the run that a job's settings describe: within its time, with the best networks that can be had, or as it was begun.

use std::path::Path;

use super::networks::NetworkFetcher;
use crate::{
    backbone::{Fallback, FeaturesError},
    compat::earlier_runs::EarlierRuns,
    env::Env,
    events::{EventSink, notes::DataNotes},
    node::{JoinError, joining::backbone::NetworkSource},
    spec::Run,
    train::{
        config::{RunConfig, SpecArgsError},
        prepare::{Compute, Request, budget, budget::Budget, prepare, read_and_show},
    },
};

/// The run that the flags describe, unless they began another one that `store` holds; and those flags with what `--time` has
/// chosen. `chosen` is the run of `up`, for one of its nodes.
pub(super) fn prepare_run(
    env: &Env,
    config: RunConfig,
    budget: Option<Budget>,
    store: Option<&Path>,
    chosen: Option<&str>,
    source: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(RunConfig, Run), JoinError> {
    let mut config = config.with_target_in_data()?;
    if chosen.is_some() {
        // `up` has told of the data.
        let run = resume_or_prepare(env, &config, store, chosen, None, source, sink)?;
        return Ok((config, run));
    }

    let notes = DataNotes::default();
    if config.names_new_network(env) && config.init.is_none() {
        // The stages cannot begin before its download.
        let request = Request::new(&config, Fallback::Refused).map_err(SpecArgsError::Data)?;
        read_and_show(&request, &mut Compute::new(env, &request, sink).with_notes(Some(&notes)))?;
    }
    if let Some(budget) = budget {
        config = fit_to_budget(env, &config, &notes, budget, source, sink)?;
    }

    let run = resume_or_prepare(env, &config, store, None, Some(&notes), source, sink)?;
    notes.end(sink, &run.data);
    Ok((config, run))
}

/// The flags of `config`, with those that `--time` chooses.
fn fit_to_budget(
    env: &Env,
    config: &RunConfig,
    notes: &DataNotes,
    budget: Budget,
    source: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<RunConfig, SpecArgsError> {
    let mut networks = NetworkFetcher::for_budget(env, config, source);
    if config.has_table() {
        networks.get_named(sink)?;
    }

    let request = Request::new(config, Fallback::Refused)?;
    let mut work = Compute::new(env, &request, sink)
        .with_help(&mut networks, source.team)
        .with_notes(Some(notes));
    budget::fit_to_budget(&request, &mut work, budget)
}

/// The run in `store` that these flags have begun, or else the one that they give today.
fn resume_or_prepare(
    env: &Env,
    config: &RunConfig,
    store: Option<&Path>,
    chosen: Option<&str>,
    notes: Option<&DataNotes>,
    source: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    // A node of `up` may have a new store beside those that hold the run.
    let store = if chosen.is_some() { store.and_then(Path::parent) } else { store };
    let earlier = EarlierRuns::find(env, config, store);

    let mut begun = earlier.begun_under_other_rules(sink)?;
    if begun.is_none()
        && let Some(candidate) = earlier.with_earlier_defaults()
    {
        match prepare_with_best_weights(env, &candidate.config, notes, source, sink) {
            Ok(run) => begun = earlier.confirm(&candidate, run, sink)?,
            Err(error) if error.is_cancelled() => return Err(error),
            // Today's defaults may work where those of that version fail.
            Err(_) => {}
        }
    }

    let run = match begun {
        Some(run) => earlier.resume(run, sink),
        None => match prepare_with_best_weights(env, config, notes, source, sink) {
            // An earlier version may have accepted these files.
            Err(error @ JoinError::Spec(SpecArgsError::Data(_))) if !error.is_cancelled() => {
                earlier.begun_on_refused_files(sink)?.ok_or(error)?
            }
            prepared => prepared?,
        },
    };

    Ok(match chosen {
        Some(id) => earlier.chosen_or(run, id, sink)?,
        None => earlier.kept_or(run, sink)?,
    })
}

/// Prepares a new run. It falls back to the weights of an earlier version only after the default ones could not be had.
pub(crate) fn prepare_with_best_weights(
    env: &Env,
    config: &RunConfig,
    notes: Option<&DataNotes>,
    source: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    let mut networks = NetworkFetcher::for_run(env, config, source);
    networks.get_named(sink)?;

    let attempt = |fallback, networks: &mut NetworkFetcher<'_>, sink: &mut dyn EventSink| {
        let request = Request::new(config, fallback)?;
        let mut work =
            Compute::new(env, &request, sink).with_help(networks, source.team).with_notes(notes);
        prepare(&request, &mut work)
    };
    match attempt(Fallback::Refused, &mut networks, sink) {
        Err(SpecArgsError::Features(FeaturesError::Missing { id, advice })) => {
            networks.check_stand_in(id, advice, sink)?;
            Ok(attempt(Fallback::Allowed, &mut networks, sink)?)
        }
        best => Ok(best?),
    }
}
