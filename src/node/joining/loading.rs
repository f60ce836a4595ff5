//! Gets the inputs of an existing run from the user's files, the cache or its peers.

use std::{path::Path, sync::Arc};

use super::{
    backbone::{NetworkSource, load_backbone, with_backbone},
    discovery::FoundRun,
    model_fetching::fetch_baseline,
    unfinished_runs::{kept_data, kept_test_shares},
};
use crate::{
    backbone::missing_networks,
    cache::{Cache, SharingError},
    data::{Data, PRIVATE, Reading, Source, cache_size, listed_names},
    env::Env,
    events::{EventSink, NoteKind, notes::note},
    model::begin_with,
    node::{
        Inputs, JoinError, NodeError,
        description::{aim, run_info},
        lifecycle::memory::check_memory,
        sharing::{Arrival, Patience, fetch_model, fetch_set, fetch_weights},
    },
    spec::{Run, Spec, StartName},
    store::{KeptRun, quick_model},
    train::{
        config::{
            RunConfig,
            run_inputs::{local_data, with_local_start_model},
        },
        prepare,
    },
};

/// Loads or fetches the data set and the starting model of an existing run. With a place for their `arrival`, the photos
/// of a tuning may still be on their way afterwards.
pub(crate) async fn load_run(
    env: &Env,
    found: FoundRun,
    kept: Option<KeptRun>,
    given: &RunConfig,
    network: &mut ffp2p_net::Config,
    may_download: fn(&str) -> bool,
    arrival: Option<&mut Option<Arc<Arrival>>>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    if found.is_full() {
        return Err(NodeError::Full.into());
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
    // A run that was found only on disk has no peers to wait for.
    let patience = if kept.is_none() { Patience::WhileOffered } else { Patience::Short };
    if kept.is_none() {
        aim(network, found.id);
    }
    found.report_joining(sink);
    let flags = found.flags();
    if !flags.is_empty() {
        sink.on_note(NoteKind::Routine, &format!("its settings: {flags}"));
    }
    if kept.is_none() && spec.network.shards().len() == 1 && spec.network.branches == 1 {
        note(
            sink,
            "one machine is enough for this run; this one keeps a copy, and takes over if need be",
        );
    }
    kept.iter()
        .flat_map(|kept| &kept.stores)
        .for_each(|store| quick_model::restore(env, store, &spec));
    // Without the quick model, this machine could end without the run's result.
    fetch_baseline(env, &spec, network, patience, sink).await?;
    if let Some(frozen) = spec.frozen_weights() {
        if kept.is_none() {
            fetch_weights(
                env,
                &run_info(&spec, network, None, None),
                &missing_networks(env, frozen),
                network,
                patience,
                sink,
            )
            .await;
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
    kept.iter()
        .flat_map(|kept| &kept.stores)
        .for_each(|store| quick_model::restore(env, store, &spec));
    fetch_baseline(
        env,
        &spec,
        network,
        if kept.is_none() { Patience::WhileOffered } else { Patience::Short },
        sink,
    )
    .await?;
    Ok(Inputs::ModelOnly { spec: Box::new(spec), samples: found.samples() })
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
        let mut with = |test_share| {
            let reading = Reading { test_share, ..given.reading.clone() };
            with_backbone(env, NetworkSource::on(network, may_download), sink, |sink| {
                prepare::read_for(env, spec, &source, reading.clone(), sink)
            })
        };
        let first = with(given.reading.test_share);
        let matches = |data: &Data| data.has_id(&spec.data);
        if given.reading.test_share.is_some()
            || spec.data.starts_with(PRIVATE)
            || first.as_ref().is_ok_and(matches)
        {
            return first;
        }
        // The spec does not have --test-share, although its data depend on it.
        shares.iter().find_map(|share| with(Some(*share)).ok().filter(matches)).map_or(first, Ok)
    };
    if let Some(own) = &given.data {
        return read(own).map(Some);
    }
    if let Some(kept) = kept {
        let local = local_data(env, &spec.data)?;
        // Most helpers of a tuning have only some of its photos.
        let is_begun = || Cache::of(env).is_ok_and(|cache| cache.has_part_of(&spec.data));
        if local.is_some() || kept.data().is_none() && is_begun() {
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
    let Some(blob) = blob.filter(|_| named.is_none()) else {
        return Ok(with_local_start_model(env, run, named)?);
    };
    let info = run_info(&run.spec, network, None, None);
    let file = match fetch_model(env, info, blob, network, patience, sink).await {
        Err(SharingError::GivenUp) => Err(SharingError::NoModel(blob.hash.short())),
        fetched => fetched,
    }?;
    Ok(begin_with(run, Path::new("the model that the run begins with"), file)?)
}
