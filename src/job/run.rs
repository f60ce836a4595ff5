//! Finds the run that a job's settings describe: within its time, or as it was begun.

use std::path::Path;

use super::{networks::NetworkFetcher, unfinished::UnfinishedRuns};
use crate::{
    backbone::FeaturesError,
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
        let request = Request::new(&config).map_err(SpecArgsError::Data)?;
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

    let request = Request::new(config)?;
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
    let unfinished = match chosen {
        Some(id) => UnfinishedRuns::chosen(env, config, store, id),
        None => UnfinishedRuns::of_flags(env, config, store),
    };
    match unfinished.resume(source, sink)? {
        Some(run) => Ok(run),
        None => prepare_with_best_weights(env, config, notes, source, sink),
    }
}

/// Prepares a new run, and fetches the pretrained networks that it needs.
pub(crate) fn prepare_with_best_weights(
    env: &Env,
    config: &RunConfig,
    notes: Option<&DataNotes>,
    source: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    let mut networks = NetworkFetcher::for_run(env, config, source);
    networks.get_named(sink)?;

    let request = Request::new(config).map_err(SpecArgsError::Data)?;
    let mut work =
        Compute::new(env, &request, sink).with_help(&mut networks, source.team).with_notes(notes);
    let prepared = prepare(&request, &mut work);
    drop(work);
    match prepared {
        Err(SpecArgsError::Features(FeaturesError::Missing { id, advice })) => {
            Err(networks.missing(id, advice, sink))
        }
        prepared => Ok(prepared?),
    }
}
