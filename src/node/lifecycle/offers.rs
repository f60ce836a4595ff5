//! What helpers say of the runs that they have left, and how a model is fetched from them.
//!
//! Rule: an offer is a peer's word. Its checkpoints must fit the run, and its seal must hold.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use ffp2p_net::{Config, Handle, MAX_BLOB, PeerInfo, is_node_name};
use ffp2p_proto::{BlobRef, Checkpoint, Hash, MAX_FIT_BYTES, Seal, Span, requests::Status};
use futures::future::join_all;
use serde::{Deserialize, Serialize};

use super::lookout::{Lookout, TICK};
use crate::{
    backbone::blob_of,
    env::Env,
    events::EventSink,
    events::checks::{Checks, Sealing},
    model::{Model, ModelError, Which, adopt_baseline, computed_baseline},
    node::{
        Fetched, JoinError,
        description::is_id_of,
        sharing::{Patience, Visit, download_model},
    },
    spec::Spec,
    store::{
        kept::{catalogue::Catalogue, summary::Summary},
        ledger::MAX_LEDGER_BYTES,
        seal::SealedModel,
    },
};

/// The most runs in one listing.
pub(super) const MAX_LISTED: usize = 16;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// A listing is served as the index of an empty file with this hash, and an offer as that of one with its run's id.
pub(super) const LISTING: Hash = Hash([0; 32]);

/// Why a helper has declined a run is served as the index of an empty file with this hash.
pub(super) fn refusal_of(network_id: Hash) -> Hash {
    Hash::of(&[&network_id.0[..], &[2]].concat())
}

const MAX_REFUSAL_BYTES: usize = 240;

/// A run that a helper has finished or put off, or that was stopped.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PastRun {
    pub(crate) run: Hash,
    pub(crate) network_id: Hash,
    pub(crate) name: Option<String>,
    /// The time since the run began.
    pub(crate) age_ms: u64,
    pub(crate) percent: u8,
    pub(super) has_model: bool,
    /// Whether the helper means to return to it.
    pub(super) is_postponed: bool,
    /// The names of the peers that offer its model.
    #[serde(skip)]
    pub(crate) holders: Vec<String>,
}

impl PastRun {
    /// Whether it is unfinished, and waits for its turn.
    pub(crate) fn is_waiting(&self) -> bool {
        self.is_postponed && self.holders.is_empty()
    }
}

/// The usable lines of an untrusted listing.
pub(crate) fn read_listing(bytes: &[u8]) -> Vec<PastRun> {
    let mut runs: Vec<PastRun> = serde_json::from_slice(bytes).unwrap_or_default();
    runs.truncate(MAX_LISTED);
    runs.retain(|run| run.percent <= 100 && run.name.as_deref().is_none_or(is_node_name));
    runs
}

/// An offer as it travels.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) spec: String,
    pub(super) network_id: Hash,
    pub(super) summary: Summary,
    /// The last checkpoint of each shard.
    pub(super) checkpoints: Vec<Checkpoint>,
    pub(super) provenance: Vec<Span>,
    /// The quick model of a tuning. It counts only if the spec does not name it.
    pub(super) quick: Option<BlobRef>,
    /// The file of its seal; `None` if an earlier version stored the run.
    pub(super) seal: Option<BlobRef>,
}

/// The model of a finished run, on a helper.
#[derive(Clone, Debug)]
pub(crate) struct Offer {
    spec: Spec,
    manifest: Manifest,
    /// The name of a peer that has the model.
    holder: String,
}

impl Offer {
    /// `None` unless these untrusted bytes offer the whole model of `run`.
    pub(crate) fn read(bytes: &[u8], run: Hash) -> Option<Self> {
        let manifest: Manifest = serde_json::from_slice(bytes).ok()?;
        let spec = Spec::from_canonical(manifest.spec.as_bytes()).ok()?;
        let plan = spec.run_plan();
        let is_valid = spec.run_id() == run
            && is_id_of(manifest.network_id, &spec)
            && manifest.summary.name.as_deref().is_none_or(is_node_name)
            && manifest.checkpoints.iter().map(|end| end.shard).eq(plan.model_shards())
            && manifest.checkpoints.iter().all(|end| {
                end.step == plan.steps && end.blob.size <= plan.most_bytes.min(MAX_BLOB)
            })
            && manifest.quick.is_none_or(|quick| quick.size <= MAX_FIT_BYTES)
            && manifest.seal.is_none_or(|seal| seal.size <= MAX_LEDGER_BYTES);
        is_valid.then_some(Self { spec, manifest, holder: String::new() })
    }

    pub(crate) fn spec(&self) -> &Spec {
        &self.spec
    }

    pub(crate) fn network_id(&self) -> Hash {
        self.manifest.network_id
    }

    pub(crate) fn summary(&self) -> Summary {
        self.manifest.summary.clone()
    }

    pub(crate) fn holder(&self) -> &str {
        &self.holder
    }

    fn blobs(&self) -> impl Iterator<Item = BlobRef> {
        self.manifest.checkpoints.iter().map(|end| end.blob)
    }

    /// `net` must have no run.
    pub(crate) async fn fetch_model(
        &self,
        env: &Env,
        net: &Handle,
        which: Which,
        sink: &mut dyn EventSink,
    ) -> Result<Model, JoinError> {
        let seal = self.fetch_seal(env, net, sink).await?;
        let model = self.assemble(env, &self.download(env, net, sink).await?, which)?;
        let checks = seal.map(|seal| Checks::of(&seal, &self.spec.run_plan()));
        checks.map_or(Sealing::Absent, Sealing::Sealed).tell(sink);
        Ok(model)
    }

    /// Fetches the model as checkpoints, for a store. `net` must have no run.
    pub(crate) async fn fetch_checkpoints(
        &self,
        env: &Env,
        net: &Handle,
        sink: &mut dyn EventSink,
    ) -> Result<Fetched, JoinError> {
        let ledger = self.fetch_seal(env, net, sink).await?.map(|seal| seal.ledger);
        let blobs = self.download(env, net, sink).await?;
        self.assemble(env, &blobs, Which::Best)?;
        Ok(Fetched {
            checkpoints: self.manifest.checkpoints.iter().copied().zip(blobs).collect(),
            ledger,
        })
    }

    async fn fetch_seal(
        &self,
        env: &Env,
        net: &Handle,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Seal>, JoinError> {
        let Some(blob) = self.manifest.seal else { return Ok(None) };
        let visit = Visit::to_archives(net.clone());
        let file = download_model(env, &visit, blob, Patience::WhileOffered, sink).await?;
        let ends = Vec::from_iter(self.blobs().map(|blob| blob.hash));
        let seal = SealedModel::open(&file, &self.spec).map(|sealed| sealed.seal);
        match seal.filter(|seal| seal.ends == ends) {
            Some(seal) => Ok(Some(seal)),
            None => Err(JoinError::Peer(format!(
                "the seal that {} has of this model does not hold; export on another machine of the run",
                self.holder
            ))),
        }
    }

    async fn download(
        &self,
        env: &Env,
        net: &Handle,
        sink: &mut dyn EventSink,
    ) -> Result<Vec<Bytes>, JoinError> {
        let visit = Visit::to_archives(net.clone());
        if let Some(baseline) = self.spec.baseline()
            && computed_baseline(env, &self.spec).is_none()
        {
            let blob =
                if baseline.is_late { self.manifest.quick } else { Some(blob_of(&baseline.file)) };
            let blob = blob.ok_or(ModelError::NoQuickModel)?;
            let file = download_model(env, &visit, blob, Patience::WhileOffered, sink).await?;
            if !adopt_baseline(env, &self.spec, file) {
                return Err(ModelError::NoQuickModel.into());
            }
        }

        let mut blobs = Vec::new();
        for blob in self.blobs() {
            blobs.push(download_model(env, &visit, blob, Patience::WhileOffered, sink).await?);
        }
        Ok(blobs)
    }

    fn assemble(&self, env: &Env, blobs: &[Bytes], which: Which) -> Result<Model, JoinError> {
        let steps = self.spec.network.steps;
        let provenance = self.manifest.provenance.clone();
        Ok(Model::assemble(env, &self.spec, steps, provenance, which, |shard| {
            blobs.get(usize::from(shard.0)).cloned()
        })?)
    }
}

/// The answers of the archives of all connected peers. `net` must have no run.
async fn ask_archives(net: &Handle, hash: Hash) -> impl Iterator<Item = (PeerInfo, Bytes)> {
    let answers = net.endpoints().await.into_iter().flatten().map(|peer| async move {
        let answer = net.fetch_index(peer.key, BlobRef { hash, size: 0 });
        Some((peer, tokio::time::timeout(ANSWER_TIMEOUT, answer).await.ok()?.ok()?))
    });
    join_all(answers).await.into_iter().flatten()
}

/// Tells the helpers that this machine has the model of a run, if it has asked for that. They may then sleep, and
/// delete their copies. Those that are off learn it later, from any machine that knows.
pub(crate) async fn send_receipt(env: &Env, network: &Config, run: Hash) {
    let catalogue = Catalogue::of(env);
    let mut is_news = false;
    for entry in catalogue.read().runs().filter(|entry| entry.run == run) {
        catalogue.load_requests(entry, env.requests());
        let requests = env.requests().of(entry.network_id);
        let own = requests.get(&network.machine.id().key());
        if own.is_some_and(|own| own.status < Status::Delivered) && !catalogue.had_allow_list(entry)
        {
            env.requests().confirm_delivery(entry.network_id, &network.machine);
            catalogue.sync_requests(entry, env.requests());
            is_news = true;
        }
    }
    if is_news && let Ok(lookout) = Lookout::open(env, network).await {
        until_told(lookout.net()).await;
        lookout.close().await;
    }
}

/// Returns when the connected helpers have had time to record the requests that this process knows.
pub(super) async fn until_told(net: &Handle) {
    // The first question wakes the endpoint, which then sends the news. A helper records that before it answers.
    drop(net.endpoints().await);
    tokio::time::sleep(TICK).await;
    drop(ask_archives(net, LISTING).await);
}

/// The helpers that have declined a run, by name, with their reasons.
pub(super) async fn refusals(net: &Handle, network_id: Hash) -> BTreeMap<String, String> {
    let answers = ask_archives(net, refusal_of(network_id)).await;
    // A peer without an archive answers with the index of an empty file.
    let refusals = answers.filter(|(_, why)| !why.is_empty());
    refusals.map(|(peer, why)| (peer.name, printable(why))).collect()
}

/// The beginning of an untrusted refusal, in printable ASCII.
fn printable(why: Bytes) -> String {
    let characters = why.into_iter().take(MAX_REFUSAL_BYTES).map(char::from);
    characters.filter(|character| (' '..='~').contains(character)).collect()
}

/// What the connected helpers have finished, put off or stopped, the latest first.
pub(crate) async fn past_runs(net: &Handle) -> Vec<PastRun> {
    let mut all = BTreeMap::<Hash, PastRun>::new();
    for (peer, listing) in ask_archives(net, LISTING).await {
        for run in read_listing(&listing) {
            let known = all.entry(run.network_id).or_insert_with(|| run.clone());
            known.age_ms = known.age_ms.max(run.age_ms);
            known.percent = known.percent.max(run.percent);
            known.is_postponed |= run.is_postponed;
            if run.has_model {
                known.holders.push(peer.name.clone());
            }
        }
    }

    let mut all: Vec<_> = all.into_values().collect();
    all.sort_by_key(|run| run.age_ms);
    all
}

/// The offer of the peers that `are_asked`. Where they differ, the model that most of them have counts.
pub(crate) async fn find_offer(
    net: &Handle,
    run: Hash,
    are_asked: impl Fn(&PeerInfo) -> bool,
) -> Option<Offer> {
    let answers = ask_archives(net, run).await.filter(|(peer, _)| are_asked(peer));
    let offers = answers
        .filter_map(|(peer, bytes)| Some(Offer { holder: peer.name, ..Offer::read(&bytes, run)? }));
    let offers: Vec<Offer> = offers.collect();
    offers
        .iter()
        .max_by_key(|offer| {
            offers
                .iter()
                .filter(|other| {
                    other.blobs().eq(offer.blobs()) && other.manifest.quick == offer.manifest.quick
                })
                .count()
        })
        .cloned()
}
