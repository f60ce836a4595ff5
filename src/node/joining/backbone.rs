//! Gets a backbone that the cache lacks: from a peer, or else from the Hugging Face hub.
//!
//! Rule: the user is told what is downloaded, and may refuse. The hub is never asked for a name that a peer supplied.

use std::{cell::OnceCell, panic::resume_unwind, path::Path};

use bytes::Bytes;
use ffp2p_net::Config;

use super::{
    discovery::FoundRun,
    network::runtime::{runtime, until_cancelled},
    search::discover_runs,
};
use crate::{
    backbone::{
        Extractor, Fallback, FeaturesError, HubFile, Team, attach_frozen, blob_of, check_memory,
        default_weights,
        download::{
            DownloadError, EncoderDownload, FetchError, Hub,
            notes::{caveat, download_notes},
        },
        initial_weights, manual_downloads, missing_networks, require_files, resnet_weights,
        resolve, unpinned_names,
    },
    cache::models::keep_model,
    data::BackboneId,
    events::{
        Event, EventSink, Note, Stage, Topic,
        notes::{DataNotes, note},
        progress::Progress,
    },
    node::{
        JoinError,
        description::{aim, run_info},
        sharing::{Patience, fetch_network},
    },
    spec::{
        Features, HubName, Run, SIGLIP, Spec, origin_of, pinned_encoders, siglip, text_description,
    },
    system::context::Context,
    text::megabytes,
    train::{
        config::{RunConfig, SpecArgsError, upgrades::resume_or_prepare},
        pipeline::{Pipeline, budget::Budget},
    },
};

/// Runs whose peers are asked.
const MAX_RUNS: usize = 3;

/// Where a missing backbone and its features may come from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Supply<'a> {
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

impl<'a> Supply<'a> {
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
    fn for_optional(self) -> Self {
        match Hub::of_user().forbidden_by() {
            Some(_) => Self { network: None, usual_network: || None, ..self },
            None => self,
        }
    }
}

/// Makes sure that the backbone of a model is here, if it has one.
pub(crate) fn load_backbone(
    spec: &Spec,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), JoinError> {
    let load = |_: &mut dyn EventSink| {
        attach_frozen(spec)?;
        spec.form.backbone().or(spec.form.text_encoder()).map(Extractor::cached).transpose()
    };
    with_backbone(supply, sink, load).map(drop)
}

/// The run that the flags describe, unless they began another one that `store` holds; and those flags with what `--time` has
/// chosen. `chosen` is the run of `up`, for one of its nodes.
pub(crate) fn prepare_job(
    given: RunConfig,
    budget: Option<Budget>,
    store: Option<&Path>,
    chosen: Option<&str>,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<(RunConfig, Run), JoinError> {
    let given = given.with_target_in_data()?;
    if chosen.is_some() {
        // `up` has told of the data.
        let run = prepare_or_resume(&given, store, chosen, None, supply, sink)?;
        return Ok((given, run));
    }
    let notes = DataNotes::default();
    if given.names_new_network() && given.init.is_none() {
        // The stages cannot begin before its download.
        let pipeline =
            Pipeline::new(&given, Fallback::Refused, sink).map_err(SpecArgsError::Data)?;
        pipeline.with_notes(Some(&notes)).read_and_show()?;
    }
    let given = fit_to_budget(given, &notes, budget, supply, sink)?;
    let run = prepare_or_resume(&given, store, None, Some(&notes), supply, sink)?;
    notes.end(sink, &run.data);
    Ok((given, run))
}

/// These flags, with those that `--time` chooses if it is given.
fn fit_to_budget(
    given: RunConfig,
    notes: &DataNotes,
    budget: Option<Budget>,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<RunConfig, JoinError> {
    let Some(budget) = budget else { return Ok(given) };
    let supply = Supply { is_users_choice: true, ..supply };
    let obtain = |features: &Features, sink: &mut dyn EventSink| {
        unpinned_names(features).iter().try_for_each(|name| get_named(name, supply, sink))?;
        let weights = resolve(features, Fallback::Refused).map_err(|error| error.to_string())?;
        weights.iter().try_for_each(|weights| {
            check_memory(weights).map_err(|error| error.to_string())?;
            get(weights, supply, sink)
        })
    };
    if given.has_table() {
        get_all_named(&given, supply, sink)?;
    }
    // A table's encoder is no part of the choice.
    let fetch = |id: &BackboneId, sink: &mut dyn EventSink| match text_description(id) {
        Some(_) => get(id, supply, sink).or_else(|why| pass_on(id, &why)),
        None => Ok(()),
    };
    let pipeline = Pipeline::new(&given, Fallback::Refused, sink).map_err(SpecArgsError::Data)?;
    Ok(pipeline.with_help(&fetch, supply.team).with_notes(Some(notes)).plan(budget, &obtain)?)
}

/// Reads the data and builds the run that the flags describe, unless they began another one that `store` holds.
fn prepare_or_resume(
    given: &RunConfig,
    store: Option<&Path>,
    chosen: Option<&str>,
    notes: Option<&DataNotes>,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    let prepare = |sink: &mut dyn EventSink| prepare_with_best_weights(given, notes, supply, sink);
    let refuses_files = |error: &_| matches!(error, JoinError::Spec(SpecArgsError::Data(_)));
    resume_or_prepare(given, store, chosen, sink, prepare, refuses_files)
}

/// Falls back to the weights of an earlier version only after the default ones could not be had.
pub(crate) fn prepare_with_best_weights(
    given: &RunConfig,
    notes: Option<&DataNotes>,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<Run, JoinError> {
    let supply = Supply { is_users_choice: true, ..supply };
    get_all_named(given, supply, sink)?;
    let failure = OnceCell::new();
    let tried_stronger = OnceCell::new();
    let told_caveats = OnceCell::new();
    let fetch = |id: &BackboneId, sink: &mut dyn EventSink| {
        if told_caveats.set(()).is_ok() {
            id.networks().filter_map(|it| caveat(&it)).for_each(|message| note(sink, message));
        }
        let is_default = given.settings.features.is_none() && given.init.is_none();
        let is_optional =
            is_default && given.settings.text.is_none() && text_description(id).is_some();
        if is_default && *id == siglip() {
            let tried = tried_stronger.get_or_init(|| get_if_possible(id, supply, sink));
            return tried.clone().or_else(|why| pass_on(id, &why));
        }
        if failure.get().is_none()
            && let Err(why) =
                get(id, if is_optional { supply.for_optional() } else { supply }, sink)
        {
            failure.get_or_init(|| why);
        }
        failure.get().map_or(Ok(()), |why| pass_on(id, why))
    };
    let prepare = |fallback, sink: &mut dyn EventSink| {
        Pipeline::new(given, fallback, sink)?
            .with_help(&fetch, supply.team)
            .with_notes(notes)
            .prepare()
    };
    let best = prepare(Fallback::Refused, sink);
    let (Err(SpecArgsError::Features(FeaturesError::Missing { id, advice })), Some(why)) =
        (&best, failure.get())
    else {
        return Ok(best?);
    };
    if text_description(id).is_some()
        && let Err(FeaturesError::Missing { advice, .. }) = require_files(id)
    {
        return Err(JoinError::NoBackbone { why: why.to_string(), advice });
    }
    let has_stand_in = |weights: fn(Fallback) -> BackboneId| {
        *id == weights(Fallback::Refused) && *id != weights(Fallback::Allowed)
    };
    let may_stand_in = has_stand_in(resnet_weights)
        || given.settings.features.is_none() && has_stand_in(default_weights);
    if given.init.is_some() || !may_stand_in {
        sink.on_event(&Event::MissingWeights { files: manual_downloads(id) });
        let advice = format!("{advice}, or train on pixels with --features none");
        return Err(JoinError::NoBackbone { why: why.to_string(), advice });
    }
    note(
        sink,
        format!(
            "using the pretrained network of an earlier version: a better one is not on this machine, and {why}; {advice}"
        ),
    );
    Ok(prepare(Fallback::Allowed, sink)?)
}

/// What the stages learn of a failed fetch. Those of photos find a missing network themselves, and may take another.
fn pass_on(id: &BackboneId, why: &FetchError) -> Result<(), FeaturesError> {
    if let FetchError::Shortage(why) = why {
        return Err(FeaturesError::Shortage(why.clone()));
    }
    match text_description(id).map(|_| require_files(id)) {
        Some(Err(FeaturesError::Missing { id, advice })) => {
            Err(FeaturesError::Missing { id, advice: format!("{why}; {advice}") })
        }
        _ => Ok(()),
    }
}

/// For the stronger default, without which the run takes the usual pair.
fn get_if_possible(
    id: &BackboneId,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), FetchError> {
    let Err(why) = get(id, supply.for_optional(), sink) else { return Ok(()) };
    let pair = Features::for_photos();
    if matches!(why, FetchError::Shortage(_)) {
        return Err(FetchError::Shortage(format!("{why}; --features {pair} needs less")));
    }
    let message = format!(
        "the more accurate {SIGLIP} is not on this machine, and {why}; --features {pair} skips it"
    );
    let headline = "the more accurate SigLIP is not available (-v says why)";
    note(sink, Note::new(message).headline(Topic::Remark, headline));
    Ok(())
}

/// Runs `work`; if it lacks a backbone, gets that and runs it again.
pub(crate) fn with_backbone<T, E: Into<JoinError>>(
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
    mut work: impl FnMut(&mut dyn EventSink) -> Result<T, E>,
) -> Result<T, JoinError> {
    match work(sink).map_err(Into::into) {
        Err(JoinError::Features(FeaturesError::Missing { id, advice })) => {
            get(&id, supply, sink).map_err(|why| match why {
                FetchError::Unavailable(why) => JoinError::NoBackbone { why, advice },
                FetchError::Shortage(why) => FeaturesError::Shortage(why).into(),
            })?;
        }
        result => return result,
    }
    work(sink).map_err(Into::into)
}

/// Puts the backbone into the cache. An error completes the sentence of [`JoinError::NoBackbone`].
fn get(id: &BackboneId, supply: Supply<'_>, sink: &mut dyn EventSink) -> Result<(), FetchError> {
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

fn get_all_named(
    given: &RunConfig,
    supply: Supply<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), SpecArgsError> {
    for name in given.settings.features.iter().flat_map(unpinned_names) {
        get_named(&name, supply, sink).map_err(|why| FeaturesError::File {
            path: name.to_string().into(),
            reason: why.to_string(),
        })?;
    }
    Ok(())
}

/// Puts a repository into the cache for the first time. No peer can help, because its hash is not known yet.
fn get_named(
    name: &HubName,
    supply: Supply<'_>,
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
    supply: Supply<'_>,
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

fn ask(supply: Supply<'_>, what: &str) -> Result<(), String> {
    if (supply.may_download)(what) { Ok(()) } else { Err("its download was declined".to_owned()) }
}

fn from_peers(
    id: &BackboneId,
    supply: Supply<'_>,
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
    runtime().ok()?.block_on(until_cancelled(search)).ok()?
}

fn from_hub(
    hub: &Hub,
    files: &[HubFile],
    supply: Supply<'_>,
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
