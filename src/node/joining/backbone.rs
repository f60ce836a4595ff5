//! Gets a backbone that the cache lacks: from a peer, or else from the Hugging Face hub.
//!
//! Rule: the user is told what is downloaded, and may refuse.

use std::path::Path;

use bytes::Bytes;
use ffp2p_net::Config;

use super::{discovery::discover_runs, network::runtime::runtime};
use crate::{
    backbone::{
        Backbone, Fallback, FeaturesError, HubFile, blob_of, default_weights,
        download::{DownloadError, Hub, notes::download_notes},
        initial_weights,
    },
    cache::models::keep_model,
    data::BackboneId,
    events::{
        EventSink,
        notes::{file_progress, note},
    },
    node::{
        JoinError,
        description::{aim, run_info},
        sharing::fetch_model,
    },
    spec::{Run, Spec},
    text::megabytes,
    train::config::{
        RunConfig, SpecArgsError,
        upgrades::{begun_on_refused_files, begun_under_other_rules},
    },
};

/// Runs whose peers are asked.
const MAX_RUNS: usize = 3;

/// Where a missing backbone may come from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Supply<'a> {
    /// The network on which peers are searched.
    pub(crate) network: Option<&'a Config>,
    /// Makes one if there is none, which is rarely needed.
    pub(crate) usual_network: fn() -> Option<Config>,
    /// Decides whether the file of this description is downloaded.
    pub(crate) may_download: fn(&str) -> bool,
}

impl<'a> Supply<'a> {
    pub(crate) fn on(network: &'a Config, may_download: fn(&str) -> bool) -> Self {
        Self { network: Some(network), usual_network: || None, may_download }
    }
}

/// Makes sure that the backbone of a model is here, if it has one.
pub(crate) fn load_backbone(
    spec: &Spec,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), JoinError> {
    let load = |_: &mut dyn EventSink| spec.form.backbone().map(Backbone::cached).transpose();
    with_backbone(supply, sink, load).map(drop)
}

/// Reads the data and builds the run that the flags describe, unless they began another one that `store` holds.
pub(crate) fn check_or_resume(
    given: &RunConfig,
    store: Option<&Path>,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    if let Some(run) = begun_under_other_rules(given, store, sink) {
        return Ok(run);
    }
    match check_with_best_weights(given, supply, sink) {
        Err(error @ JoinError::Spec(SpecArgsError::Data(_))) => {
            begun_on_refused_files(given, store, sink).ok_or(error)
        }
        checked => checked,
    }
}

/// Falls back to the weights of version 0.2.0 only after the default ones could not be had.
pub(crate) fn check_with_best_weights(
    given: &RunConfig,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    let mut lacks_default = false;
    let best = with_backbone(supply, sink, |sink| {
        let run = given.check_with(Fallback::Refused, &mut file_progress(sink));
        lacks_default = match &run {
            Err(SpecArgsError::Features(FeaturesError::Missing { id, .. })) => {
                *id == default_weights(Fallback::Refused)
            }
            _ => false,
        };
        run
    });
    match best {
        Err(error)
            if lacks_default
                && given.init.is_none()
                && default_weights(Fallback::Allowed) != default_weights(Fallback::Refused) =>
        {
            let why = error.to_string().replacen("the pretrained network", "a better one", 1);
            note(sink, format!("using the pretrained network of an earlier version: {why}"));
            Ok(given.check_watched(&mut file_progress(sink))?)
        }
        best => best,
    }
}

/// Runs `work`; if it lacks a backbone, gets that and runs it again.
pub(crate) fn with_backbone<T, E: Into<JoinError>>(
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
    mut work: impl FnMut(&mut dyn EventSink) -> Result<T, E>,
) -> Result<T, JoinError> {
    match work(sink).map_err(Into::into) {
        Err(JoinError::Features(FeaturesError::Missing { id, advice })) => {
            get(&id, supply, sink).map_err(|why| JoinError::NoBackbone { why, advice })?;
        }
        Err(JoinError::Spec(SpecArgsError::Features(FeaturesError::Missing { id, advice }))) => {
            let advice = format!("{advice}, or train on pixels with --features none");
            get(&id, supply, sink).map_err(|why| JoinError::NoBackbone { why, advice })?;
        }
        result => return result,
    }
    work(sink).map_err(Into::into)
}

/// Puts the backbone into the cache. An error completes the sentence of [`JoinError::NoBackbone`].
fn get(id: &BackboneId, supply: Supply<'_>, sink: &mut dyn EventSink) -> Result<(), String> {
    let from_peers = || {
        // The caller may be inside a runtime already.
        let file = std::thread::scope(|scope| scope.spawn(|| from_peers(id, supply)).join().ok())??;
        note(
            sink,
            format!("fetched the pretrained network ({}) from a peer", megabytes(id.size())),
        );
        Some(file)
    };
    let hub = Hub::of_user();
    let on_hub = HubFile::of(id);
    match on_hub.and_then(|file| hub.cached_by_client(&file)).or_else(from_peers) {
        Some(file) => {
            keep_model(blob_of(id), &file).map_err(|error| format!("it cannot be cached ({error})"))
        }
        None => from_hub(&hub, &on_hub.ok_or("no peer has it")?, supply, sink),
    }
}

fn from_peers(id: &BackboneId, supply: Supply<'_>) -> Option<Bytes> {
    let mut network = supply.network.cloned().or_else(supply.usual_network)?;
    let has_it = |spec: &Spec| {
        spec.form.backbone().map(BackboneId::weights).or_else(|| initial_weights(spec)).as_ref()
            == Some(id)
    };
    runtime().ok()?.block_on(async {
        let runs = discover_runs(&network).await.ok()?.runs;
        let runs = runs.iter().filter_map(|run| Some((run.id, run.spec.as_ref().ok()?)));
        for (run, spec) in runs.filter(|(_, spec)| has_it(spec)).take(MAX_RUNS) {
            aim(&mut network, run);
            let run = run_info(spec, &network, None, None);
            if let Ok(file) = fetch_model(run, blob_of(id), network.clone()).await {
                return Some(file);
            }
        }
        None
    })
}

fn from_hub(
    hub: &Hub,
    file: &HubFile,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), String> {
    if let Some(variable) = hub.forbidden_by() {
        return Err(format!("{variable} forbids downloading it"));
    }
    let failed = |error: DownloadError| format!("it cannot be downloaded ({error})");
    let HubFile { title, repository, licence, blob, .. } = file;
    let size = megabytes(blob.size);
    let host = hub.host().map_err(failed)?;
    let what = format!("{title} ({repository}, {size}, {licence} licence) from {host}");
    if !(supply.may_download)(&what) {
        return Err("its download was declined".to_owned());
    }
    hub.download(file, &mut download_notes(sink, &what, blob.size)).map_err(failed)
}
