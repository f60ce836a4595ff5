//! Gets a backbone that the cache lacks: from a peer, or else from the Hugging Face hub.
//!
//! Rule: the user is told what is downloaded, and may refuse. The hub is never asked for a name that a peer supplied.

use std::{panic::resume_unwind, thread};

use bytes::Bytes;
use ffp2p_net::Config;

use super::{
    discovery::FoundRun,
    network::{run_until_cancelled, runtime},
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
    env::Env,
    events::{EventSink, Note, Stage, notes::note, progress::Progress},
    node::{
        JoinError,
        description::{aim, run_info},
        sharing::{Patience, fetch_network},
    },
    spec::{HubName, Spec, origin_of, pinned_encoders},
    text::megabytes,
};

/// Runs whose peers are asked.
const MAX_RUNS: usize = 3;

/// Where a missing backbone and its features may come from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkSource<'a> {
    /// The network on which peers are searched.
    pub(crate) network: Option<&'a Config>,
    /// Makes a network for that search if there is none, which is rarely needed.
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

    /// The source of a network that a run can do without. A machine that is offline on purpose would search for peers every time.
    pub(crate) fn for_optional(self, env: &Env) -> Self {
        match Hub::of(env).forbidden_by() {
            Some(_) => Self { network: None, usual_network: || None, ..self },
            None => self,
        }
    }

    /// Puts the backbone into the cache. An error completes the sentence of [`JoinError::NoBackbone`].
    pub(crate) fn get(
        self,
        env: &Env,
        id: &BackboneId,
        sink: &mut dyn EventSink,
    ) -> Result<(), FetchError> {
        let hub = Hub::of(env);
        let mut downloads = Vec::new();
        // Only searched once, because that takes seconds.
        let mut runs = None;
        for network in missing_networks(env, id) {
            Progress::new(env, sink).begin(Stage::Download)?;
            let on_hub = HubFile::of(&network);
            if let Some(file) = on_hub.and_then(|file| hub.cached_by_client(&file)) {
                keep_model(env, blob_of(&network), &file).map_err(DownloadError::Disk)?;
                continue;
            }

            let may_ask =
                self.is_users_choice || pinned_encoders().any(|(_, pinned)| pinned == network);
            let origin = if may_ask { origin_of(&network) } else { None };
            if let Some(origin) = &origin
                && EncoderDownload::import_from_client(env, &hub, origin, Some(&network))?
            {
                continue;
            }

            // The caller may be inside a runtime already.
            let fetched = thread::scope(|scope| {
                scope.spawn(|| self.ask_peers(env, &network, &mut runs, sink)).join()
            })
            .unwrap_or_else(|panic| resume_unwind(panic));
            env.check()?;
            if let Some(file) = fetched {
                let size = megabytes(file.len() as u64);
                note(
                    sink,
                    Note::detail(format!("fetched the pretrained network ({size}) from a peer")),
                );
            } else if let Some(origin) = origin {
                checked(env, self.download_encoder(env, &hub, &origin, Some(&network), sink))?;
            } else {
                downloads.push(
                    on_hub.ok_or_else(|| FetchError::Unavailable("no peer has it".to_owned()))?,
                );
            }
        }

        if downloads.is_empty() {
            return Ok(());
        }
        checked(env, self.download_files(env, &hub, &downloads, sink))
    }

    /// Puts a repository into the cache for the first time. No peer can help, because its hash is not known yet.
    pub(crate) fn get_named(
        self,
        env: &Env,
        name: &HubName,
        sink: &mut dyn EventSink,
    ) -> Result<(), FetchError> {
        let hub = Hub::of(env);
        Progress::new(env, sink).begin(Stage::Download)?;
        if EncoderDownload::import_from_client(env, &hub, name, None)? {
            return Ok(());
        }
        checked(env, self.download_encoder(env, &hub, name, None, sink))
    }

    /// `None` if no peer gives the network, whatever the reason. The caller checks for a cancellation.
    fn ask_peers(
        self,
        env: &Env,
        id: &BackboneId,
        runs: &mut Option<Vec<FoundRun>>,
        sink: &mut dyn EventSink,
    ) -> Option<Bytes> {
        let mut network = self.network.cloned().or_else(self.usual_network)?;
        let search = async {
            if runs.is_none() {
                *runs = Some(discover_runs(env, &network).await.ok()?.runs);
            }
            let runs =
                runs.iter().flatten().filter_map(|run| Some((run.id, run.spec.as_ref().ok()?)));
            for (run, spec) in runs.filter(|(_, spec)| uses_network(spec, id)).take(MAX_RUNS) {
                aim(&mut network, run);
                let run = run_info(spec, &network, None, None);
                if let Ok(file) =
                    fetch_network(env, &run, id, &network, Patience::Short, sink).await
                {
                    return Some(file);
                }
            }
            None
        };
        runtime().ok()?.block_on(run_until_cancelled(env, search)).ok()?
    }

    fn download_encoder(
        self,
        env: &Env,
        hub: &Hub,
        name: &HubName,
        expected: Option<&BackboneId>,
        sink: &mut dyn EventSink,
    ) -> Result<(), FetchError> {
        let advice = if expected.is_some() { "" } else { "; name a folder with its files instead" };
        let host = allowed_host(hub).map_err(|refusal| refusal.with_advice(advice))?;
        let download = EncoderDownload::prepare(
            hub,
            name,
            expected,
            &mut download_notes(env, sink, name.repository(), 0),
        )?;

        let what = format!("{} from {host}", download.describe());
        self.ask_user(&what).map_err(|refusal| refusal.with_advice(advice))?;
        Ok(download.run(env, hub, &mut download_notes(env, sink, &what, download.size()))?)
    }

    fn download_files(
        self,
        env: &Env,
        hub: &Hub,
        files: &[HubFile],
        sink: &mut dyn EventSink,
    ) -> Result<(), FetchError> {
        let host = allowed_host(hub)?;
        self.ask_user(&format!("{} from {host}", HubFile::describe(files)))?;
        for file in files {
            let what = format!("{} from {host}", HubFile::describe(&[*file]));
            hub.download(file, &mut download_notes(env, sink, &what, file.blob.size))?;
        }
        Ok(())
    }

    fn ask_user(self, what: &str) -> Result<(), Refusal> {
        if (self.may_download)(what) { Ok(()) } else { Err(Refusal::Declined) }
    }
}

/// Why a download does not begin.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0} forbids downloading it")]
    Forbidden(&'static str),
    #[error(transparent)]
    NoHost(FetchError),
    #[error("its download was declined")]
    Declined,
}

impl Refusal {
    fn with_advice(self, advice: &str) -> FetchError {
        FetchError::Unavailable(format!("{self}{advice}"))
    }
}

impl From<Refusal> for FetchError {
    fn from(refusal: Refusal) -> Self {
        refusal.with_advice("")
    }
}

/// The outcome of a download, unless the job was cancelled meanwhile: a fallback would accept any other failure.
fn checked(env: &Env, outcome: Result<(), FetchError>) -> Result<(), FetchError> {
    env.check()?;
    outcome
}

fn allowed_host(hub: &Hub) -> Result<String, Refusal> {
    match hub.forbidden_by() {
        Some(variable) => Err(Refusal::Forbidden(variable)),
        None => hub.host().map_err(|error| Refusal::NoHost(error.into())),
    }
}

fn uses_network(spec: &Spec, id: &BackboneId) -> bool {
    spec.networks_of_result()
        .chain(initial_weights(spec))
        .any(|network| network.hash() == id.hash())
}

/// Makes sure that the backbone of a model is here, if it has one.
pub(crate) fn load_backbone(
    env: &Env,
    spec: &Spec,
    source: NetworkSource<'_>,
    sink: &mut dyn EventSink,
) -> Result<(), JoinError> {
    with_backbone(env, source, sink, |_| {
        attach_frozen(env, spec)?;
        spec.form
            .backbone()
            .or(spec.form.text_encoder())
            .map(|id| Extractor::cached(env, id))
            .transpose()
    })
    .map(drop)
}

/// Runs `work`; if it lacks a backbone, gets that and runs it again.
pub(crate) fn with_backbone<T, E: Into<JoinError>>(
    env: &Env,
    source: NetworkSource<'_>,
    sink: &mut dyn EventSink,
    mut work: impl FnMut(&mut dyn EventSink) -> Result<T, E>,
) -> Result<T, JoinError> {
    match work(sink).map_err(Into::into) {
        Err(JoinError::Features(FeaturesError::Missing { id, advice })) => {
            source.get(env, &id, sink).map_err(|why| match why {
                FetchError::Unavailable(why) => JoinError::NoBackbone { why, advice },
                FetchError::Shortage(why) => FeaturesError::Shortage(why).into(),
                FetchError::Cancelled(cancelled) => cancelled.into(),
            })?;
        }
        result => return result,
    }
    work(sink).map_err(Into::into)
}
