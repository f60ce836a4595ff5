//! Gets a backbone that the cache lacks: from a peer, or else from the Hugging Face hub.
//!
//! Rule: the user is told what is downloaded, and may refuse. The hub is never asked for a name that a peer supplied.

use std::panic::resume_unwind;

use bytes::Bytes;
use ffp2p_net::Config;

use super::{
    discovery::FoundRun,
    network::runtime::{run_until_cancelled, runtime},
    search::discover_runs,
};
use crate::{
    backbone::{
        Extractor, FeaturesError, HubFile, Team, attach_frozen, blob_of,
        download::{DownloadError, EncoderDownload, FetchError, Hub, notes::download_notes},
        initial_weights, missing_networks,
    },
    cache::models::keep_model,
    data::BackboneId,
    events::{EventSink, Note, Stage, notes::note, progress::Progress},
    node::{
        JoinError,
        description::{aim, run_info},
        sharing::{Patience, fetch_network},
    },
    spec::{HubName, Spec, origin_of, pinned_encoders},
    system::context::Context,
    text::megabytes,
};

/// Runs whose peers are asked.
const MAX_RUNS: usize = 3;

/// Where a missing backbone and its features may come from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkSource<'a> {
    /// The network on which peers are searched.
    pub(crate) network: Option<&'a Config>,
    /// Makes one if there is none, which is rarely needed.
    pub(crate) usual_network: fn() -> Option<Config>,
    /// Decides whether the file of this description is downloaded.
    pub(crate) may_download: fn(&str) -> bool,
    /// The machines that help with the features of a new run.
    pub(crate) team: Option<&'a Team>,
    /// Whether the user named the network or its model file, so that its origin on the hub may be asked.
    pub(crate) is_users_choice: bool,
}

impl<'a> NetworkSource<'a> {
    pub(crate) fn on(network: &'a Config, may_download: fn(&str) -> bool) -> Self {
        Self {
            network: Some(network),
            usual_network: || None,
            may_download,
            team: None,
            is_users_choice: false,
        }
    }

    /// For a network that a run can do without. A machine that is offline on purpose would search for peers every time.
    pub(crate) fn for_optional(self) -> Self {
        match Hub::of_user().forbidden_by() {
            Some(_) => Self { network: None, usual_network: || None, ..self },
            None => self,
        }
    }
}

/// Makes sure that the backbone of a model is here, if it has one.
pub(crate) fn load_backbone(
    spec: &Spec,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), JoinError> {
    let load = |_: &mut dyn EventSink| {
        attach_frozen(spec)?;
        spec.form.backbone().or(spec.form.text_encoder()).map(Extractor::cached).transpose()
    };
    with_backbone(supply, sink, load).map(drop)
}

/// Runs `work`; if it lacks a backbone, gets that and runs it again.
pub(crate) fn with_backbone<T, E: Into<JoinError>>(
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
    mut work: impl FnMut(&mut dyn EventSink) -> Result<T, E>,
) -> Result<T, JoinError> {
    match work(sink).map_err(Into::into) {
        Err(JoinError::Features(FeaturesError::Missing { id, advice })) => {
            get_backbone(&id, supply, sink).map_err(|why| match why {
                FetchError::Unavailable(why) => JoinError::NoBackbone { why, advice },
                FetchError::Shortage(why) => FeaturesError::Shortage(why).into(),
            })?;
        }
        result => return result,
    }
    work(sink).map_err(Into::into)
}

/// Puts the backbone into the cache. An error completes the sentence of [`JoinError::NoBackbone`].
pub(crate) fn get_backbone(
    id: &BackboneId,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), FetchError> {
    let hub = Hub::of_user();
    let mut downloads = Vec::new();
    // Only searched once, because that takes seconds.
    let mut runs = None;
    for network in missing_networks(id) {
        Progress::new(sink).begin(Stage::Download);
        let on_hub = HubFile::of(&network);
        if let Some(file) = on_hub.and_then(|file| hub.cached_by_client(&file)) {
            keep_model(blob_of(&network), &file).map_err(DownloadError::Disk)?;
            continue;
        }
        let origin = origin_of(&network).filter(|_| {
            supply.is_users_choice || pinned_encoders().any(|(_, pinned)| pinned == network)
        });
        if let Some(origin) = &origin
            && EncoderDownload::import_from_client(&hub, origin, Some(&network))?
        {
            continue;
        }
        // The caller may be inside a runtime already.
        let context = Context::current();
        let fetch = || context.enter(|| from_peers(&network, supply, &mut runs, sink));
        let fetched = std::thread::scope(|scope| scope.spawn(fetch).join())
            .unwrap_or_else(|panic| resume_unwind(panic));
        context.pause_or_cancel();
        match fetched.map(|file| megabytes(file.len() as u64)) {
            Some(size) => note(
                sink,
                Note::detail(format!("fetched the pretrained network ({size}) from a peer")),
            ),
            None => match origin {
                Some(origin) => download_encoder(&hub, &origin, Some(&network), supply, sink)?,
                None => downloads.push(on_hub.ok_or("no peer has it".to_owned())?),
            },
        }
    }
    if downloads.is_empty() { Ok(()) } else { from_hub(&hub, &downloads, supply, sink) }
}

/// Puts a repository into the cache for the first time. No peer can help, because its hash is not known yet.
pub(crate) fn get_named(
    name: &HubName,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), FetchError> {
    let hub = Hub::of_user();
    Progress::new(sink).begin(Stage::Download);
    match EncoderDownload::import_from_client(&hub, name, None)? {
        true => Ok(()),
        false => download_encoder(&hub, name, None, supply, sink),
    }
}

fn download_encoder(
    hub: &Hub,
    name: &HubName,
    expected: Option<&BackboneId>,
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), FetchError> {
    let advice = if expected.is_some() { "" } else { "; name a folder with its files instead" };
    let host = allowed_host(hub).map_err(|why| why + advice)?;
    let download = EncoderDownload::prepare(
        hub,
        name,
        expected,
        &mut download_notes(sink, name.repository(), 0),
    )?;
    let what = format!("{} from {host}", download.describe());
    ask(supply, &what).map_err(|why| why + advice)?;
    Ok(download.run(hub, &mut download_notes(sink, &what, download.size()))?)
}

fn allowed_host(hub: &Hub) -> Result<String, String> {
    match hub.forbidden_by() {
        Some(variable) => Err(format!("{variable} forbids downloading it")),
        None => hub.host().map_err(|error| FetchError::from(error).to_string()),
    }
}

fn ask(supply: NetworkSource<'_>, what: &str) -> Result<(), String> {
    if (supply.may_download)(what) { Ok(()) } else { Err("its download was declined".to_owned()) }
}

fn from_peers(
    id: &BackboneId,
    supply: NetworkSource<'_>,
    runs: &mut Option<Vec<FoundRun>>,
    sink: &mut dyn EventSink,
) -> Option<Bytes> {
    let mut network = supply.network.cloned().or_else(supply.usual_network)?;
    let has_it = |spec: &Spec| {
        let mut own = spec.networks_of_result().chain(initial_weights(spec));
        own.any(|network| network.hash() == id.hash())
    };
    let search = async {
        if runs.is_none() {
            *runs = Some(discover_runs(&network).await.ok()?.runs);
        }
        let runs = runs.iter().flatten().filter_map(|run| Some((run.id, run.spec.as_ref().ok()?)));
        for (run, spec) in runs.filter(|(_, spec)| has_it(spec)).take(MAX_RUNS) {
            aim(&mut network, run);
            let run = run_info(spec, &network, None, None);
            if let Ok(file) = fetch_network(&run, id, &network, Patience::Short, sink).await {
                return Some(file);
            }
        }
        None
    };
    runtime().ok()?.block_on(run_until_cancelled(search)).ok()?
}

fn from_hub(
    hub: &Hub,
    files: &[HubFile],
    supply: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), FetchError> {
    let host = allowed_host(hub)?;
    let describe = |files: &[HubFile]| format!("{} from {host}", HubFile::describe(files));
    ask(supply, &describe(files))?;
    files.iter().try_for_each(|file| {
        hub.download(file, &mut download_notes(sink, &describe(&[*file]), file.blob.size))
            .map_err(FetchError::from)
    })
}
