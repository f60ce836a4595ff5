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
    bulletins::{Entry, Offer, POLL_INTERVAL, POLL_TIMEOUT, Round, contributor_id, encoded},
    photos::{DeliverySource, Photos, RESCAN},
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
struct Heard {
    offer: Option<Offer>,
    is_silent: bool,
    has_ended: bool,
}

impl Heard {
    fn round(&self) -> Option<&Round> {
        self.offer.as_ref()?.round.as_ref()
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
    heard: watch::Receiver<Heard>,
    /// They end with the member.
    _tasks: JoinSet<()>,
    entry: Entry,
    photos: Option<Photos>,
    may_download: fn(&str) -> bool,
    /// The latest sentences about the classes, its photos and the model, which are not repeated.
    said: [String; 3],
    /// The key of the latest round that it took part in.
    trained: Option<String>,
}

async fn listen(net: Handle, host: NodeId, news: watch::Sender<Heard>) {
    let mut answered = Instant::now();
    while !news.borrow().has_ended {
        let bulletin = timeout(POLL_TIMEOUT, net.fetch_bulletin(host)).await.ok().flatten();
        let (offer, before) = (bulletin.and_then(|it| Offer::read(&it)), news.borrow().clone());
        answered = if offer.is_some() { Instant::now() } else { answered };
        let has_ended = offer.as_ref().map_or(answered.elapsed() > HOST_TIMEOUT, |it| it.has_ended);
        let now = Heard { is_silent: offer.is_none(), offer: offer.or(before.offer), has_ended };
        news.send_if_modified(|heard| std::mem::replace(heard, now.clone()) != now);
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
        let source = Arc::new(DeliverySource::default());
        let spawned = ffp2p_net::spawn(config, Arc::<DeliverySource>::clone(&source)).await;
        let (net, mut events) = spawned.map_err(NodeError::from)?;
        let ((news, heard), mut tasks) = (watch::channel(Heard::default()), JoinSet::new());
        tasks.spawn(async move { while events.recv().await.is_some() {} });
        tasks.spawn(listen(net.clone(), invitation.host, news));
        // Machines that were cloned from one image share an identity, but rarely a name.
        let path = folder.as_ref().and_then(|it| it.canonicalize().ok()).unwrap_or_default();
        let tag = blake3::hash(
            &[network.name.as_bytes(), b"/", path.as_os_str().as_encoded_bytes()].concat(),
        );
        let tag = tag.as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes);
        let certificate = network.machine.certificate(net.id());
        let entry = Entry { certificate, tag, has_photos: folder.is_some(), ..Entry::default() };
        let (id, photos) =
            (contributor_id(network.machine.id(), tag), folder.map(|it| Photos::new(it, source)));
        let said = Default::default();
        Ok(Self {
            invitation,
            id,
            network,
            net,
            heard,
            _tasks: tasks,
            entry,
            photos,
            may_download,
            said,
            trained: None,
        })
    }

    /// The names of the host's classes; `None` if it does not answer.
    pub(crate) async fn classes(&mut self) -> Option<Vec<String>> {
        let heard = self.heard.wait_for(|it| it.offer.is_some() || it.has_ended).await.ok()?;
        Some(heard.offer.as_ref()?.classes.iter().map(|it| it.name.clone()).collect())
    }

    /// Keeps the host up to date until it starts a training for this machine. `None` if the invitation has ended.
    pub(crate) async fn next_training(
        &mut self,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Invited>, JoinError> {
        self.net.post(encoded(&self.entry));
        loop {
            let heard = self.heard.borrow_and_update().clone();
            let round = heard.round().filter(|round| self.trained.as_ref() == Some(&round.key));
            let scores = round.and_then(|round| round.scores.as_ref());
            self.say(2, scores.map(|scores| scores.in_words(&self.id)), sink);
            if heard.has_ended {
                return Ok(None);
            }
            if let Some(offer) = &heard.offer {
                self.greet(offer, sink);
                let round =
                    offer.round.as_ref().filter(|it| self.entry.answered.as_ref() != Some(&it.key));
                if let Some(round) = round
                    && let Some(invited) = self.answer(round, sink).await
                {
                    self.trained = Some(round.key.clone());
                    self.said[2].clear();
                    return Ok(Some(invited));
                }
                self.deliver(offer, sink).await?;
                let words = self.standing(offer);
                self.say(1, words, sink);
            }
            // The files are looked at even if the host has no news.
            drop(timeout(RESCAN, self.heard.changed()).await);
        }
    }

    /// Completes when the host stops the training that was returned last.
    pub(crate) fn withdrawal(&self) -> impl Future<Output = ()> + use<> {
        let (mut heard, key) =
            (self.heard.clone(), self.entry.answered.clone().unwrap_or_default());
        async move {
            if heard.wait_for(|it| it.has_withdrawn(&key)).await.is_err() {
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

    fn greet(&mut self, offer: &Offer, sink: &mut dyn EventSink) {
        let Invitation { name, host_name, .. } = &self.invitation;
        let classes =
            listed_names(&offer.classes.iter().map(|it| it.name.clone()).collect::<Vec<_>>());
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
    fn standing(&self, offer: &Offer) -> Option<String> {
        let host = &self.invitation.host_name;
        let Some(photos) = &self.photos else {
            return Some(format!("this machine helps with the next training on {host}"));
        };
        let receipt = offer.receipts.get(&self.id)?;
        if let Some(why) = &receipt.refusal {
            return Some(format!("{host} has not taken this machine's photos: {}", shown(why)));
        }
        receipt.delivery.filter(|it| Some(*it) == self.entry.delivery)?;
        let arrived = format!("{} arrived at {host}", photos.in_words());
        let used = offer.round.as_ref().map(|it| it.photos.get(&self.id).copied().unwrap_or(0));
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

    /// A folder that cannot be read is an error at first, and only a note once it has been delivered.
    async fn deliver(&mut self, offer: &Offer, sink: &mut dyn EventSink) -> Result<(), JoinError> {
        let Some(photos) = &mut self.photos else { return Ok(()) };
        if !photos.take_change(offer) {
            return Ok(());
        }
        let (weights, visitor) =
            (offer.backbone.weights(), on_any_port(&as_visitor(self.network.clone())));
        if cached_file(&weights).is_none() {
            note(sink, format!("asking {} for the pretrained network", self.invitation.host_name));
            let fetched =
                fetch_model(self.invitation.as_member(), blob_of(&weights), visitor.clone()).await;
            // Otherwise it is looked for elsewhere below.
            drop(fetched.map(|file| keep_model(blob_of(&weights), &file)));
        }
        match with_backbone(Supply::on(&visitor, self.may_download), sink, |sink| {
            photos.deliver(offer, sink)
        }) {
            Ok((blob, remarks)) => {
                remarks.into_iter().for_each(|it| note(sink, it));
                self.entry.delivery = Some(blob);
                self.net.post(encoded(&self.entry));
            }
            Err(error) if self.entry.delivery.is_none() => return Err(error),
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
        self.entry.answered = Some(round.key.clone());
        self.net.post(encoded(&self.entry));
        let failed = |error: &JoinError| {
            note(sink, format!("this machine cannot take part in this training: {error}"))
        };
        let invited = loaded?.inspect_err(failed).ok()?;
        let is_decided = |it: &Heard| {
            it.is_silent
                || it.has_ended
                || it.round().is_none_or(|it| it.has_begun || it.key != round.key)
        };
        drop(timeout(MAX_HOLD, self.heard.wait_for(is_decided)).await);
        self.said[1].clear();
        (!self.heard.borrow().has_withdrawn(&round.key)).then_some(invited)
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
