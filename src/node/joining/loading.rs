//! Gets the inputs of an existing run from the user's files, the cache or its peers.
//!
//! A joining node rebuilds the spec from its settings and the data set, and requires the same bytes.

use std::{path::Path, sync::Arc};

use super::{
    backbone::{NetworkSource, load_backbone, with_backbone},
    discovery::FoundRun,
    model_fetching::fetch_baseline,
    search::discover_runs,
    unfinished_runs::{kept_data, kept_test_shares},
};
use crate::{
    backbone::missing_networks,
    cache::{Cache, SharingError},
    data::{Data, PRIVATE, Reading, Source, cache_size, listed_names, memory::room},
    env::Env,
    events::{EventSink, NoteKind, notes::note},
    model::begin_with,
    node::{
        Inputs, JoinError, NodeError,
        description::{aim, run_info},
        sharing::{Arrival, Patience, fetch_model, fetch_set, fetch_weights},
        sweep::is_sweep,
    },
    spec::{Placement, Run, Spec, StartName, shape_of},
    store::{KeptRun, quick_model},
    train::{
        config::{
            RunConfig,
            run_inputs::{local_data, on_given_data, with_local_start_model},
        },
        memory::needed_by_node,
        prepare,
    },
};

/// What only `join` adds to the loading of a run.
#[derive(Default)]
pub(crate) struct LoadOptions<'a> {
    /// The run as this disk has it, if it is resumed from there.
    pub(crate) kept: Option<KeptRun>,
    /// With this place for their download, the photos of a tuning may still be on their way afterwards.
    pub(crate) arrival: Option<&'a mut Option<Arc<Arrival>>>,
}

/// Loads or fetches the data set and the starting model of an existing run.
pub(crate) async fn load_run(
    env: &Env,
    found: FoundRun,
    given: &RunConfig,
    network: &mut ffp2p_net::Config,
    may_download: fn(&str) -> bool,
    LoadOptions { kept, arrival }: LoadOptions<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    if found.is_full() {
        return Err(NodeError::Full.into());
    }
    if found.sweep.is_some() {
        let text = format!(
            "{} is a sweep, which only the command `ffp2p join` can help with",
            found.label()
        );
        return Err(JoinError::Input(text));
    }
    let spec = found.spec()?.clone();

    // Generated digits are in memory. Other sets stay on disk, unless they fit the cache.
    let is_generated = Source::of_id(&spec.data).is_some();
    let cached = if is_generated {
        u64::MAX
    } else if spec.form.is_fine_tuning() {
        0
    } else {
        cache_size()
    };
    check_memory(&spec, found.data_bytes().min(cached))?;

    let patience = patience_for(kept.as_ref());
    if kept.is_none() {
        aim(network, found.id);
    }
    if !is_sweep(found.id) {
        introduce(&found, &spec, kept.is_some(), sink);
    }

    // Without the quick model, this machine could end without the run's result.
    load_quick_model(env, &spec, kept.as_ref(), network, sink).await?;
    if let Some(frozen) = spec.frozen_weights() {
        if kept.is_none() {
            let info = run_info(&spec, network, None, None);
            let missing = missing_networks(env, frozen);
            fetch_weights(env, &info, &missing, network, patience, sink).await;
        }
        load_backbone(env, &spec, NetworkSource::on(network, may_download), sink)?;
    }

    let info = run_info(&spec, network, None, None);
    let data = match (own_data(env, &found, given, kept, network, may_download, sink)?, arrival) {
        (Some(data), _) => data,
        (None, Some(place)) if spec.streams_photos() => {
            let mut arrival = Arrival::start(env, &spec.data, info, network);
            let data = arrival.data(&spec.data, sink).await?;
            *place = Some(Arc::new(arrival));
            data
        }
        (None, _) => fetch_set(env, &spec.data, info, network, sink).await?,
    };
    check_classes(&spec, &data, &found)?;

    let run = Run::of(spec, data)
        .map_err(|error| JoinError::Input(format!("run {}: {error}", found.label())))?;
    with_start_model(env, run, given.init.as_deref(), network, patience, sink).await
}

fn introduce(found: &FoundRun, spec: &Spec, is_kept: bool, sink: &mut dyn EventSink) {
    found.report_joining(sink);
    let flags = found.flags();
    if !flags.is_empty() {
        sink.on_note(NoteKind::Routine, &format!("its settings: {flags}"));
    }
    if !is_kept && spec.network.shards().len() == 1 && spec.network.branches == 1 {
        note(
            sink,
            "one machine is enough for this run; this one keeps a copy, and takes over if need be",
        );
    }
}

/// A machine may lack classes of a federated run, but cannot add any.
fn check_classes(spec: &Spec, own: &Data, found: &FoundRun) -> Result<(), JoinError> {
    let lacking = spec.lacking_classes(own.names());
    if !spec.data.starts_with(PRIVATE) || lacking.is_empty() {
        return Ok(());
    }
    Err(JoinError::Input(format!(
        "run {} lacks classes that your data have: {}; leave their samples out, or start the run on a machine \
         that has all classes",
        found.label(),
        listed_names(&lacking)
    )))
}

/// Gets what a node needs to keep the model of a complete run. That leaves out the data set.
pub(crate) async fn load_for_model(
    env: &Env,
    found: &FoundRun,
    kept: Option<&KeptRun>,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Inputs, JoinError> {
    if found.is_full() {
        return Err(NodeError::Full.into());
    }
    let spec = found.spec()?.clone();
    check_memory(&spec, 0)?;

    aim(network, found.id);
    found.report_joining(sink);
    note(
        sink,
        "the run is complete, so this machine takes only its model, and pauses until the next run",
    );
    load_quick_model(env, &spec, kept, network, sink).await?;
    Ok(Inputs::ModelOnly { spec: Box::new(spec), samples: found.samples() })
}

/// A run that was found only on disk has no peers to wait for.
fn patience_for(kept: Option<&KeptRun>) -> Patience {
    if kept.is_none() { Patience::WhileOffered } else { Patience::Short }
}

/// Puts the quick model of a tuning into the cache, from the run's stores or from a peer.
async fn load_quick_model(
    env: &Env,
    spec: &Spec,
    kept: Option<&KeptRun>,
    network: &ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<(), JoinError> {
    for store in kept.iter().flat_map(|kept| &kept.stores) {
        quick_model::restore(env, store, spec);
    }
    fetch_baseline(env, spec, network, patience_for(kept), sink).await
}

/// Reads or generates a run's data set; `None` if it has to come from peers.
fn own_data(
    env: &Env,
    found: &FoundRun,
    given: &RunConfig,
    kept: Option<KeptRun>,
    network: &ffp2p_net::Config,
    may_download: fn(&str) -> bool,
    sink: &mut dyn EventSink,
) -> Result<Option<Data>, JoinError> {
    let spec = found.spec()?;
    let shares = kept.as_ref().map_or_else(|| found.test_shares(), kept_test_shares);
    let mut read = |own: &str| {
        let source: Source = own.parse()?;
        let mut read_with = |test_share| {
            let reading = Reading { test_share, ..given.reading.clone() };
            with_backbone(env, NetworkSource::on(network, may_download), sink, |sink| {
                prepare::read_for(env, spec, &source, reading.clone(), sink)
            })
        };
        let first = read_with(given.reading.test_share);
        if given.reading.test_share.is_some()
            || spec.data.starts_with(PRIVATE)
            || first.as_ref().map_or_else(JoinError::is_cancelled, |data| data.has_id(&spec.data))
        {
            return first;
        }

        // The spec does not have --test-share, although its data depend on it.
        for &share in &shares {
            match read_with(Some(share)) {
                Ok(data) if data.has_id(&spec.data) => return Ok(data),
                Err(error) if error.is_cancelled() => return Err(error),
                _ => {}
            }
        }
        first
    };

    if let Some(own) = &given.data {
        return read(own).map(Some);
    }
    if let Some(kept) = kept {
        let local = local_data(env, &spec.data)?;
        // Most helpers of a tuning have only some of its photos.
        if local.is_some()
            || (kept.data().is_none()
                && Cache::of(env).is_ok_and(|cache| cache.has_part_of(&spec.data)))
        {
            return Ok(local);
        }
        return kept_data(&kept, read).map(Some);
    }

    if spec.data.starts_with(PRIVATE) {
        let text = "in this run each machine trains on data of its own, which stay there; name yours \
                    with --data, and the run with --run";
        return Err(JoinError::Input(text.to_owned()));
    }
    if given.reading != Reading::default() {
        let text = "--image-size and --test-share are for the files of --data; leave them out to get the run's own";
        return Err(JoinError::Input(text.to_owned()));
    }
    Ok(Source::of_id(&spec.data).map(|source| source.open()).transpose()?)
}

/// Takes the starting model from the named file, the cache or a peer.
async fn with_start_model(
    env: &Env,
    run: Run,
    named: Option<&Path>,
    network: &ffp2p_net::Config,
    patience: Patience,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    let blob = run.spec.start.as_ref().and_then(StartName::blob);
    let (Some(blob), None) = (blob, named) else {
        return Ok(with_local_start_model(env, run, named)?);
    };

    let info = run_info(&run.spec, network, None, None);
    let file = match fetch_model(env, info, blob, network, patience, sink).await {
        Err(SharingError::GivenUp) => Err(SharingError::NoModel(blob.hash.short())),
        fetched => fetched,
    }?;
    Ok(begin_with(run, Path::new("the model that the run begins with"), file)?)
}

fn has_private_tables(spec: &Spec) -> bool {
    spec.placement == Placement::Federated && !spec.form.table.is_empty()
}

/// The run of `spec` on this machine's table, if it differs from `own` only by its columns' statistics
/// and by further classes.
///
/// A federated spec has the column statistics of one machine, so equal flags give a different run on each. The others
/// read their tables with that machine's statistics and classes, and join it.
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

/// Declines a run that does not fit this machine's memory. A failed allocation in mid-run would abort the process.
/// `data_bytes` is the part of the data set that memory has yet to hold.
pub(crate) fn check_memory(spec: &Spec, data_bytes: u64) -> Result<(), JoinError> {
    let needed = needed_by_node(spec).saturating_add(data_bytes);
    match room() {
        Some(room) if room < needed => Err(JoinError::NoMemory { needed, room }),
        Some(_) | None => Ok(()),
    }
}
