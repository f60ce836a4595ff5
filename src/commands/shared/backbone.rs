//! Gets a backbone that the cache lacks: from a peer, or else from the Hugging Face hub.
//!
//! Rule: the user is told what is downloaded, and is asked first if there is a terminal.

use std::io::{self, IsTerminal as _};

use bytes::Bytes;
use console::Term;
use ffp2p_net::Config;

use super::{
    error::CommandError,
    hub,
    network::{run_discovery::discover_runs, runtime::runtime},
    output::progress_notes::{file_progress, note},
};
use crate::{
    cache::keep_model,
    cli::NetworkArgs,
    config::{Given, SpecArgsError},
    data::BackboneId,
    description::{aim, run_info},
    events::{Event, EventSink},
    features::{Backbone, FeaturesError, HUB_REPOSITORY, blob_of},
    sharing::fetch_model,
    spec::{Run, Spec},
    text::megabytes,
    view::complain,
};

/// Runs whose peers are asked.
const MAX_RUNS: usize = 3;

/// Reads the data and builds the run that the flags describe.
pub(crate) fn check_given(
    given: &Given,
    network: Option<&Config>,
    sink: &mut dyn EventSink,
) -> Result<Run, CommandError> {
    with_backbone(network, sink, |sink| given.check_watched(&mut file_progress(sink)))
}

/// Makes sure that the backbone of a model is here, if it has one. Notes go to standard error.
pub(crate) fn require_backbone(spec: &Spec, network: Option<&Config>) -> Result<(), CommandError> {
    let mut sink = |event: &Event| {
        if let Event::Note { message } = event {
            complain(&format!("note: {message}"));
        }
    };
    with_backbone(network, &mut sink, |_| spec.form.backbone().map(Backbone::cached).transpose())
        .map(drop)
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
    let file = match hub::from_client_cache(blob_of(id)).or_else(from_peers) {
        Some(file) => file,
        None => from_hub(id, sink)?,
    };
    keep_model(blob_of(id), &file).map_err(|error| format!("it cannot be cached ({error})"))
}

fn from_peers(id: &BackboneId, network: Option<&Config>) -> Option<Bytes> {
    let default =
        || NetworkArgs { swarm: Config::default().swarm, ..NetworkArgs::default() }.visitor().ok();
    let mut network = network.cloned().or_else(default)?;
    runtime().ok()?.block_on(async {
        let runs = discover_runs(&network).await.ok()?.runs;
        let runs = runs.iter().filter_map(|run| Some((run.id, run.spec.as_ref().ok()?)));
        for (run, spec) in runs.filter(|(_, spec)| spec.form.backbone() == Some(id)).take(MAX_RUNS)
        {
            aim(&mut network, run);
            let run = run_info(spec, &network, None, None);
            if let Ok(file) = fetch_model(run, blob_of(id), network.clone()).await {
                return Some(file);
            }
        }
        None
    })
}

fn from_hub(id: &BackboneId, sink: &mut dyn EventSink) -> Result<Bytes, String> {
    if !id.is_resnet18() {
        return Err("no peer has it".to_owned());
    }
    if hub::is_offline() {
        return Err("HF_HUB_OFFLINE forbids downloading it".to_owned());
    }
    let what = format!(
        "ResNet-18 ({HUB_REPOSITORY}, {}, Apache 2.0 licence) from huggingface.co",
        megabytes(id.size())
    );
    if is_declined(&format!("Photos need a pretrained network, once. Download {what}? [Y/n] ")) {
        return Err("its download was declined".to_owned());
    }
    hub::download(blob_of(id), || {
        note(sink, format!("downloading {what}; it is kept for later runs"))
    })
    .map_err(|error| format!("it cannot be downloaded ({error})"))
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
