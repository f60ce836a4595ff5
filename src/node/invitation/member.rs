//! A machine that has joined an invitation: it hands over its features, and gets each training ready for a node.
//!
//! Rule: it trains only in runs that have its photos, and says so when a model lacks them.

use std::{
    net::SocketAddr,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_net::{Config, Handle};
use ffp2p_proto::NodeId;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    bulletins::{MemberState, Offer, POLL_INTERVAL, POLL_TIMEOUT, Round, contributor_id, encoded},
    photos::{Photos, RESCAN, UploadSource},
};
use crate::{
    backbone::{blob_of, cached_file},
    cache::models::keep_model,
    data::{counted, listed_names},
    events::{EventSink, notes::note},
    node::{
        JoinError, NodeError,
        description::invitation::Invitation,
        joining::{
            backbone::{Supply, with_backbone},
            loading::load_run,
            network::defaults::{as_visitor, on_any_port},
            search::await_run,
        },
        sharing::fetch_model,
    },
    spec::Run,
    text::shown,
    train::config::RunConfig,
};

/// A host that is silent for this long has gone.
const HOST_TIMEOUT: Duration = Duration::from_secs(20);
/// A host that does not begin a round is not waited for longer.
const MAX_HOLD: Duration = Duration::from_secs(240);

/// The latest news of the host.
#[derive(Clone, Debug, Default, PartialEq)]
struct HostView {
    state: Option<Offer>,
    is_silent: bool,
    has_ended: bool,
}

impl HostView {
    fn round(&self) -> Option<&Round> {
        self.state.as_ref()?.round.as_ref()
    }

    /// Whether the host has stopped this round, or begun another. A host that leaves stops nothing.
    fn has_withdrawn(&self, key: &str) -> bool {
        !self.has_ended && self.round().is_none_or(|it| it.key != key)
    }
}

/// A training that is ready for a node.
#[derive(Debug)]
pub(crate) struct Invited {
    pub(crate) run: Run,
    pub(crate) name: String,
    /// The network of the node.
    pub(crate) network: Config,
    /// Names this machine's photos if the run is federated.
    pub(crate) given: RunConfig,
}

#[derive(Debug)]
pub(crate) struct Member {
    invitation: Invitation,
    /// Its id as a contributor.
    id: String,
    network: Config,
    net: Handle,
    host: watch::Receiver<HostView>,
    /// They end with the member.
    _tasks: JoinSet<()>,
    state: MemberState,
    photos: Option<Photos>,
    may_download: fn(&str) -> bool,
    /// The latest sentences about the classes, its photos and the model, which are not repeated.
    said: [String; 3],
    /// The key of the latest round that it took part in.
    trained: Option<String>,
}

async fn listen(net: Handle, host: NodeId, news: watch::Sender<HostView>) {
    let mut answered = Instant::now();
    while !news.borrow().has_ended {
        let bytes = timeout(POLL_TIMEOUT, net.fetch_bulletin(host)).await.ok().flatten();
        let (host_state, before) = (bytes.and_then(|it| Offer::read(&it)), news.borrow().clone());
        answered = if host_state.is_some() { Instant::now() } else { answered };
        let has_ended =
            host_state.as_ref().map_or(answered.elapsed() > HOST_TIMEOUT, |it| it.has_ended);
        let now = HostView {
            is_silent: host_state.is_none(),
            state: host_state.or(before.state),
            has_ended,
        };
        news.send_if_modified(|host| std::mem::replace(host, now.clone()) != now);
        sleep(POLL_INTERVAL).await;
    }
}

impl Member {
    /// `network` is that of its training nodes. Without a folder of photos, it only helps.
    pub(crate) async fn connect(
        invitation: Invitation,
        network: Config,
        folder: Option<PathBuf>,
        may_download: fn(&str) -> bool,
    ) -> Result<Self, JoinError> {
        let config = Config {
            run: Some(invitation.as_member()),
            ..on_any_port(&as_visitor(network.clone()))
        };
        let source = Arc::new(UploadSource::default());
        let spawned = ffp2p_net::spawn(config, Arc::<UploadSource>::clone(&source)).await;
        let (net, mut events) = spawned.map_err(NodeError::from)?;
        let ((news, host), mut tasks) = (watch::channel(HostView::default()), JoinSet::new());
        tasks.spawn(async move { while events.recv().await.is_some() {} });
        tasks.spawn(listen(net.clone(), invitation.host, news));
        // Machines that were cloned from one image share an identity, but rarely a name.
        let path = folder.as_ref().and_then(|it| it.canonicalize().ok()).unwrap_or_default();
        let tag = blake3::hash(
            &[network.name.as_bytes(), b"/", path.as_os_str().as_encoded_bytes()].concat(),
        );
        let tag = tag.as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes);
        let certificate = network.machine.certificate(net.id());
        let state = MemberState {
            certificate,
            tag,
            has_photos: folder.is_some(),
            ..MemberState::default()
        };
        let (id, photos) =
            (contributor_id(network.machine.id(), tag), folder.map(|it| Photos::new(it, source)));
        let said = Default::default();
        Ok(Self {
            invitation,
            id,
            network,
            net,
            host,
            _tasks: tasks,
            state,
            photos,
            may_download,
            said,
            trained: None,
        })
    }

    /// The names of the host's classes; `None` if it does not answer.
    pub(crate) async fn classes(&mut self) -> Option<Vec<String>> {
        let host = self.host.wait_for(|it| it.state.is_some() || it.has_ended).await.ok()?;
        Some(host.state.as_ref()?.classes.iter().map(|it| it.name.clone()).collect())
    }

    /// Keeps the host up to date until it starts a training for this machine. `None` if the invitation has ended.
    pub(crate) async fn next_training(
        &mut self,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Invited>, JoinError> {
        self.net.post(encoded(&self.state));
        loop {
            let host = self.host.borrow_and_update().clone();
            let round = host.round().filter(|round| self.trained.as_ref() == Some(&round.key));
            let scores = round.and_then(|round| round.scores.as_ref());
            self.say(2, scores.map(|scores| scores.in_words(&self.id)), sink);
            if host.has_ended {
                return Ok(None);
            }
            if let Some(host_state) = &host.state {
                self.greet(host_state, sink);
                let round = host_state
                    .round
                    .as_ref()
                    .filter(|it| self.state.answered.as_ref() != Some(&it.key));
                if let Some(round) = round
                    && let Some(invited) = self.answer(round, sink).await
                {
                    self.trained = Some(round.key.clone());
                    self.said[2].clear();
                    return Ok(Some(invited));
                }
                self.upload(host_state, sink).await?;
                let words = self.upload_status(host_state);
                self.say(1, words, sink);
            }
            // The files are looked at even if the host has no news.
            drop(timeout(RESCAN, self.host.changed()).await);
        }
    }

    /// Completes when the host stops the training that was returned last.
    pub(crate) fn withdrawal(&self) -> impl Future<Output = ()> + use<> {
        let (mut host, key) = (self.host.clone(), self.state.answered.clone().unwrap_or_default());
        async move {
            if host.wait_for(|it| it.has_withdrawn(&key)).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    pub(crate) async fn leave(self) {
        self.net.shutdown().await;
    }

    fn say(&mut self, topic: usize, words: Option<String>, sink: &mut dyn EventSink) {
        if let Some(words) = words.filter(|it| *it != self.said[topic]) {
            note(sink, words.clone());
            self.said[topic] = words;
        }
    }

    fn greet(&mut self, host_state: &Offer, sink: &mut dyn EventSink) {
        let Invitation { name, host_name, .. } = &self.invitation;
        let classes =
            listed_names(&host_state.classes.iter().map(|it| it.name.clone()).collect::<Vec<_>>());
        let privacy = match self.photos {
            Some(_) => {
                format!(". Your photos stay on this machine; {host_name} gets their features")
            }
            None => String::new(),
        };
        self.say(
            0,
            Some(format!("joined {name} on {host_name}, with the classes {classes}{privacy}")),
            sink,
        );
    }

    /// What has become of its photos; `None` while they are on their way.
    fn upload_status(&self, host_state: &Offer) -> Option<String> {
        let host = &self.invitation.host_name;
        let Some(photos) = &self.photos else {
            return Some(format!("this machine helps with the next training on {host}"));
        };
        let receipt = host_state.receipts.get(&self.id)?;
        if let Some(why) = &receipt.refusal {
            return Some(format!("{host} has not taken this machine's photos: {}", shown(why)));
        }
        receipt.delivery.filter(|it| Some(*it) == self.state.delivery)?;
        let arrived = format!("{} arrived at {host}", photos.in_words());
        let used =
            host_state.round.as_ref().map(|it| it.photos.get(&self.id).copied().unwrap_or(0));
        Some(match used {
            _ if photos.count() == 0 => {
                "there are no photos to give yet; add some to a class".to_owned()
            }
            None => format!("{arrived}, and will be in its next training"),
            Some(0) => {
                format!("{arrived}. Its latest training was without them; they will be in the next")
            }
            Some(used) => {
                let used = counted(used, "photo");
                format!(
                    "{arrived}. Its latest training had {used} of this machine; waiting for the next"
                )
            }
        })
    }

    /// A folder that cannot be read is an error at first, and only a note once it has been uploaded.
    async fn upload(
        &mut self,
        host_state: &Offer,
        sink: &mut dyn EventSink,
    ) -> Result<(), JoinError> {
        let Some(photos) = &mut self.photos else { return Ok(()) };
        if !photos.take_change(host_state) {
            return Ok(());
        }
        let (weights, visitor) =
            (host_state.backbone.weights(), on_any_port(&as_visitor(self.network.clone())));
        if cached_file(&weights).is_none() {
            note(sink, format!("asking {} for the pretrained network", self.invitation.host_name));
            let fetched =
                fetch_model(self.invitation.as_member(), blob_of(&weights), visitor.clone()).await;
            // Otherwise it is looked for elsewhere below.
            drop(fetched.map(|file| keep_model(blob_of(&weights), &file)));
        }
        match with_backbone(Supply::on(&visitor, self.may_download), sink, |sink| {
            photos.upload(host_state, sink)
        }) {
            Ok((blob, remarks)) => {
                remarks.into_iter().for_each(|it| note(sink, it));
                self.state.delivery = Some(blob);
                self.net.post(encoded(&self.state));
            }
            Err(error) if self.state.delivery.is_none() => return Err(error),
            Err(error) => note(sink, format!("the latest changes were not handed over: {error}")),
        }
        Ok(())
    }

    /// Loads a round's run if this machine belongs in it, tells the host, and waits for the start.
    async fn answer(&mut self, round: &Round, sink: &mut dyn EventSink) -> Option<Invited> {
        let belongs = match self.photos {
            Some(_) => round.photos.contains_key(&self.id),
            None => !round.is_federated,
        };
        let loaded = if belongs { Some(self.load(round, sink).await) } else { None };
        self.state.answered = Some(round.key.clone());
        self.net.post(encoded(&self.state));
        let failed = |error: &JoinError| {
            note(sink, format!("this machine cannot take part in this training: {error}"))
        };
        let invited = loaded?.inspect_err(failed).ok()?;
        let is_decided = |it: &HostView| {
            it.is_silent
                || it.has_ended
                || it.round().is_none_or(|it| it.has_begun || it.key != round.key)
        };
        drop(timeout(MAX_HOLD, self.host.wait_for(is_decided)).await);
        self.said[1].clear();
        (!self.host.borrow().has_withdrawn(&round.key)).then_some(invited)
    }

    async fn load(&self, round: &Round, sink: &mut dyn EventSink) -> Result<Invited, JoinError> {
        let mut network = self.network.clone();
        // A peer that was named may be the invitation's node, and the run's node has another port.
        if !network.peers.is_empty() {
            network.peers.extend(round.at.iter().map(SocketAddr::to_string));
        }
        let mut visitor = on_any_port(&as_visitor(network.clone()));
        let found = await_run(&mut visitor, Some(&round.run), sink).await?;
        let is_federated = found.spec()?.plan().is_private();
        let own = self.photos.as_ref().filter(|_| is_federated && round.is_federated);
        let given =
            RunConfig { data: own.map(|it| it.source().to_string()), ..RunConfig::default() };
        let run = load_run(found, None, &given, &mut visitor, self.may_download, sink).await?;
        let (name, network) =
            (self.invitation.name.clone(), Config { run: visitor.run, ..network });
        Ok(Invited { run, name, network, given })
    }
}
