//! Gets a backbone that the cache lacks: from a peer, or else from the Hugging Face hub.
//!
//! Rule: the user is told what is downloaded, and is asked first if there is a terminal.

use std::{
    io::{self, IsTerminal as _},
    path::Path,
};

use bytes::Bytes;
use console::Term;
use ffp2p_net::Config;

use super::{
    error::CommandError,
    network::{run_discovery::discover_runs, runtime::runtime},
    output::{
        download_notes::download_notes,
        pixel_notes::pixel_note,
        progress_notes::{file_progress, note},
    },
    storage::upgrades::begun_under_other_rules,
};
use crate::{
    cache::keep_model,
    cli::NetworkArgs,
    config::{Given, SpecArgsError, SpecFlags},
    data::BackboneId,
    description::{aim, run_info},
    events::{Event, EventSink},
    features::{
        Backbone, Fallback, FeaturesError, HubFile, blob_of, default_weights,
        download::{DownloadError, Hub},
        initial_weights, weights_file,
    },
    sharing::fetch_model,
    spec::{Run, Spec},
    text::megabytes,
    view::complain,
};

/// Runs whose peers are asked.
const MAX_RUNS: usize = 3;

/// Reads the data and builds the run that the flags describe, unless they began another one that `store` holds.
pub(crate) fn check_given(
    given: &Given,
    store: Option<&Path>,
    network: Option<&Config>,
    sink: &mut dyn EventSink,
) -> Result<Run, CommandError> {
    if let Some(run) = begun_under_other_rules(given, store, sink) {
        return Ok(run);
    }
    check_with_best_weights(given, network, sink)
}

/// Falls back to the weights of version 0.2.0 only after the default ones could not be had.
fn check_with_best_weights(
    given: &Given,
    network: Option<&Config>,
    sink: &mut dyn EventSink,
) -> Result<Run, CommandError> {
    let mut lacks_default = false;
    let best = with_backbone(network, sink, |sink| {
        let run = given.check_with(Fallback::Refused, &mut file_progress(sink));
        lacks_default = matches!(&run, Err(SpecArgsError::Features(FeaturesError::Missing { id, .. })) if *id == BackboneId::torchvision());
        run
    });
    match best {
        Err(error)
            if lacks_default
                && given.init.is_none()
                && default_weights(Fallback::Allowed).is_resnet18() =>
        {
            let why = error.to_string().replacen("the pretrained network", "a better one", 1);
            note(sink, format!("using the pretrained network of an earlier version: {why}"));
            Ok(given.check_watched(&mut file_progress(sink))?)
        }
        best => best,
    }
}

/// The run that the flags describe, for a command that only measures it. Notes go to standard error.
pub(crate) fn check_to_measure(args: SpecFlags) -> Result<Run, CommandError> {
    let given = args.read()?;
    let run = check_with_best_weights(&given, None, &mut to_stderr)?;
    pixel_note(&given, &run.data).into_iter().for_each(|message| note(&mut to_stderr, message));
    Ok(run)
}

/// Makes sure that the backbone of a model is here, if it has one. Notes go to standard error.
pub(crate) fn require_backbone(spec: &Spec, network: Option<&Config>) -> Result<(), CommandError> {
    let load = |_: &mut dyn EventSink| spec.form.backbone().map(Backbone::cached).transpose();
    with_backbone(network, &mut to_stderr, load).map(drop)
}

/// Makes sure that the pretrained weights from which a model was tuned are here, if they are on the hub.
pub(crate) fn require_initial_weights(spec: &Spec) -> Result<(), CommandError> {
    let load = |_: &mut dyn EventSink| initial_weights(spec).as_ref().map(weights_file).transpose();
    with_backbone(None, &mut to_stderr, load).map(drop)
}

pub(crate) fn to_stderr(event: &Event) {
    if let Event::Note { message } = event {
        complain(&format!("note: {message}"));
    }
}

/// Runs `work`; if it lacks a backbone, gets that and runs it again. Peers are searched on `network`, or on the
/// default one.
pub(crate) fn with_backbone<T, E: Into<CommandError>>(
    network: Option<&Config>,
    sink: &mut dyn EventSink,
    mut work: impl FnMut(&mut dyn EventSink) -> Result<T, E>,
) -> Result<T, CommandError> {
    match work(sink).map_err(Into::into) {
        Err(CommandError::Features(FeaturesError::Missing { id, advice })) => {
            get(&id, network, sink).map_err(|why| failure(&why, &advice))?;
        }
        Err(CommandError::Spec(SpecArgsError::Features(FeaturesError::Missing { id, advice }))) => {
            let advice = format!("{advice}, or train on pixels with --features none");
            get(&id, network, sink).map_err(|why| failure(&why, &advice))?;
        }
        result => return result,
    }
    work(sink).map_err(Into::into)
}

fn failure(why: &str, advice: &str) -> CommandError {
    CommandError::Failed(format!(
        "the pretrained network is not on this machine, and {why}; {advice}"
    ))
}

/// Puts the backbone into the cache. An error completes the sentence of [`failure`].
fn get(id: &BackboneId, network: Option<&Config>, sink: &mut dyn EventSink) -> Result<(), String> {
    let from_peers = || {
        // The caller may be inside a runtime already.
        let file =
            std::thread::scope(|scope| scope.spawn(|| from_peers(id, network)).join().ok())??;
        note(
            sink,
            format!("fetched the pretrained network ({}) from a peer", megabytes(id.size())),
        );
        Some(file)
    };
    let (hub, on_hub) = (Hub::of_user(), HubFile::of(id));
    match on_hub.and_then(|file| hub.cached_by_client(&file)).or_else(from_peers) {
        Some(file) => {
            keep_model(blob_of(id), &file).map_err(|error| format!("it cannot be cached ({error})"))
        }
        None => from_hub(&hub, &on_hub.ok_or("no peer has it")?, sink),
    }
}

fn from_peers(id: &BackboneId, network: Option<&Config>) -> Option<Bytes> {
    let default =
        || NetworkArgs { swarm: Config::default().swarm, ..NetworkArgs::default() }.visitor().ok();
    let mut network = network.cloned().or_else(default)?;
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

fn from_hub(hub: &Hub, file: &HubFile, sink: &mut dyn EventSink) -> Result<(), String> {
    if let Some(variable) = hub.forbidden_by() {
        return Err(format!("{variable} forbids downloading it"));
    }
    let failed = |error: DownloadError| format!("it cannot be downloaded ({error})");
    let HubFile { title, repository, licence, blob, .. } = file;
    let (size, host) = (megabytes(blob.size), hub.host().map_err(failed)?);
    let what = format!("{title} ({repository}, {size}, {licence} licence) from {host}");
    if is_declined(&format!("Photos need a pretrained network, once. Download {what}? [Y/n] ")) {
        return Err("its download was declined".to_owned());
    }
    hub.download(file, &mut download_notes(sink, &what, blob.size)).map_err(failed)
}

fn is_declined(question: &str) -> bool {
    let (terminal, mut answer) = (Term::stderr(), String::new());
    if !(terminal.is_term() && io::stdin().is_terminal()) {
        return false;
    }
    let read = terminal.write_str(question).and_then(|()| io::stdin().read_line(&mut answer));
    !read.is_ok_and(|length| length > 0)
        || !["", "y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}
