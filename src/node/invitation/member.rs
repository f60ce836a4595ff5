//! A machine that has joined an invitation: it hands over its features, and gets each training ready for a node.
//!
//! Rule: it trains only in runs that have its photos, and says so when a model lacks them.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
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
    photos::{Photos, RESCAN, UploadSource},
    states::{Class, HostState, MemberState, POLL_INTERVAL, Round, contributor_id, encoded},
};
use crate::{
    backbone::missing_networks,
    data::{counted, listed_names},
    env::Env,
    events::{
        Event, EventSink, NoteKind,
        notes::{WaitReporter, note},
    },
    node::{
        JoinError, NodeError,
        description::Invitation,
        joining::{
            backbone::{NetworkSource, with_backbone},
            discovery::FoundRun,
            loading::{LoadOptions, load_run},
            network::{as_visitor, start_node},
            search::{await_run, discover_runs},
        },
        peers::bulletins::read_bulletin,
        sharing::{Patience, fetch_weights},
    },
    project::RoomScores,
    spec::Run,
    text::shown,
    train::config::RunConfig,
};

/// A host that is silent for this long has gone.
const HOST_TIMEOUT: Duration = Duration::from_secs(20);
/// The time that it then has to restart.
const RESTART_TIMEOUT: Duration = Duration::from_mins(10);
/// A host that does not begin a round is not waited for longer.
const MAX_HOLD: Duration = Duration::from_secs(240);
/// Bounds the search for a held round, whose node may have crashed. Nothing is uploaded during the search.
const MAX_SEARCH_TIME: Duration = Duration::from_secs(30);

/// The latest news of the host.
#[derive(Clone, Debug, Default, PartialEq)]
struct HostView {
    state: Option<HostState>,
    is_silent: bool,
    has_ended: bool,
}

impl HostView {
    fn round(&self) -> Option<&Round> {
        self.state.as_ref()?.round.as_ref()
    }

    /// Whether this round still waits for its machines.
    fn holds(&self, key: &str) -> bool {
        !self.has_ended && self.round().is_some_and(|round| round.key == key && !round.has_begun)
    }

    /// Whether the host has stopped this round, or begun another. A host that leaves stops nothing.
    fn has_withdrawn(&self, key: &str) -> bool {
        !self.has_ended && self.round().is_none_or(|round| round.key != key)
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

/// The latest note on each topic, which is not repeated.
#[derive(Debug, Default)]
struct LastNotes {
    classes: String,
    host_classes: Vec<Class>,
    photos: String,
    model: String,
}

fn note_if_new(sink: &mut dyn EventSink, last: &mut String, text: String) {
    if text != *last {
        sink.on_note(NoteKind::Status, &text);
        *last = text;
    }
}

#[derive(Debug)]
pub(crate) struct Member {
    env: Env,
    invitation: Invitation,
    /// The member's id as a contributor.
    id: String,
    network: Config,
    net: Handle,
    host: watch::Receiver<HostView>,
    /// These tasks end with the member.
    _tasks: JoinSet<()>,
    state: MemberState,
    folder: Option<PathBuf>,
    photos: Option<Photos>,
    may_download: fn(&str) -> bool,
    last_notes: LastNotes,
    /// The key of the latest round that it took part in.
    trained: Option<String>,
}

async fn poll_host(net: Handle, host: NodeId, view: watch::Sender<HostView>) {
    let mut last_answer = Instant::now();
    while !view.borrow().has_ended {
        let bytes = read_bulletin(&net, host).await;
        let mut next = view.borrow().clone();
        match bytes.and_then(|bytes| HostState::read(&bytes)) {
            Some(state) => {
                last_answer = Instant::now();
                next.is_silent = false;
                next.has_ended = state.has_ended;
                next.state = Some(state);
            }
            None => {
                next.is_silent = true;
                next.has_ended = last_answer.elapsed() > HOST_TIMEOUT;
            }
        }
        view.send_if_modified(|current| {
            let has_changed = *current != next;
            *current = next;
            has_changed
        });
        sleep(POLL_INTERVAL).await;
    }
}

/// Tells the members of one identity apart. Machines that were cloned from one image share it, but rarely a name.
fn member_tag(machine_name: &str, folder: Option<&Path>) -> u64 {
    let path = folder.and_then(|folder| folder.canonicalize().ok()).unwrap_or_default();
    let bytes = [machine_name.as_bytes(), b"/", path.as_os_str().as_encoded_bytes()].concat();
    blake3::hash(&bytes).as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes)
}

impl Member {
    /// Joins an invitation. The member's training nodes use `network`. Without a folder of photos, it only helps.
    pub(crate) async fn connect(
        env: &Env,
        invitation: Invitation,
        network: Config,
        folder: Option<PathBuf>,
        may_download: fn(&str) -> bool,
    ) -> Result<Self, JoinError> {
        let config = Config { run: Some(invitation.as_member()), ..as_visitor(network.clone()) };
        let source = Arc::new(UploadSource::default());
        let spawned = start_node(env, config, Arc::<UploadSource>::clone(&source)).await;
        let (net, mut events) = spawned.map_err(NodeError::from)?;

        let (view, host) = watch::channel(HostView::default());
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { while events.recv().await.is_some() {} });
        tasks.spawn(poll_host(net.clone(), invitation.host, view));

        let tag = member_tag(&network.name, folder.as_deref());
        let state = MemberState {
            certificate: network.machine.certificate(net.id()),
            tag,
            has_photos: folder.is_some(),
            ..MemberState::default()
        };
        Ok(Self {
            env: env.clone(),
            invitation,
            id: contributor_id(network.machine.id(), tag),
            network,
            net,
            host,
            _tasks: tasks,
            state,
            folder: folder.clone(),
            photos: folder.map(|folder| Photos::new(folder, source)),
            may_download,
            last_notes: LastNotes::default(),
            trained: None,
        })
    }

    /// The ids and names of the host's classes; `None` if it does not answer.
    pub(crate) async fn classes(&mut self) -> Option<Vec<(String, String)>> {
        let host = self.host.wait_for(|host| host.state.is_some() || host.has_ended).await.ok()?;
        Some(host.state.as_ref()?.named_ids())
    }

    /// Keeps the host up to date until it starts a training for this machine. `None` if the invitation has ended.
    pub(crate) async fn next_training(
        &mut self,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Invited>, JoinError> {
        self.net.post(encoded(&self.state));
        let waiting = format!("waiting until {} trains", self.invitation.host_name);
        let mut notes = WaitReporter::after_note(&waiting);
        loop {
            let host = self.host.borrow_and_update().clone();
            if let Some(round) = host.round()
                && self.trained.as_ref() == Some(&round.key)
                && let Some(scores) = &round.scores
            {
                self.report_scores(scores, sink);
            }
            if host.has_ended {
                return Ok(None);
            }

            if let Some(host_state) = &host.state {
                self.greet(host_state, sink);
                if let Some(round) = &host_state.round
                    && self.state.answered.as_ref() != Some(&round.key)
                    && let Some(invited) = self.answer(round, sink).await?
                {
                    self.trained = Some(round.key.clone());
                    self.last_notes.model.clear();
                    return Ok(Some(invited));
                }
                self.upload(host_state, sink).await?;
                if let Some(text) = self.upload_status(host_state) {
                    note_if_new(sink, &mut self.last_notes.photos, text);
                }
            }

            notes.update(sink, Some(waiting.clone()));
            // The files are looked at even if the host has no news.
            drop(timeout(RESCAN, self.host.changed()).await);
        }
    }

    /// Completes when the host stops the training that was returned last.
    pub(crate) fn withdrawal(&self) -> impl Future<Output = ()> + use<> {
        let mut host = self.host.clone();
        let key = self.state.answered.clone().unwrap_or_default();
        async move {
            if host.wait_for(|view| view.has_withdrawn(&key)).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// After the end of [`Member::next_training`]: waits for a host that has gone without a word to open the invitation
    /// again, and joins that. Returns whether it has.
    pub(crate) async fn rejoin(&mut self, sink: &mut dyn EventSink) -> Result<bool, JoinError> {
        if !self.host.borrow().is_silent {
            return Ok(false);
        }
        let Invitation { name, host_name, .. } = self.invitation.clone();
        let minutes = RESTART_TIMEOUT.as_secs() / 60;
        let waiting =
            format!("{host_name} has gone; waiting up to {minutes} minutes for it to come back");
        sink.on_note(NoteKind::Status, &waiting);
        let mut notes = WaitReporter::after_note(&waiting);

        let visitor = as_visitor(self.network.clone());
        let began = Instant::now();
        while began.elapsed() < RESTART_TIMEOUT {
            notes.update(sink, Some(waiting.clone()));
            let mut found = discover_runs(&self.env, &visitor).await?.invitations.into_iter();
            if let Some(again) =
                found.find(|found| found.name == name && found.host_name == host_name)
            {
                let again = Self::connect(
                    &self.env,
                    again,
                    self.network.clone(),
                    self.folder.clone(),
                    self.may_download,
                );
                std::mem::replace(self, again.await?).leave().await;
                return Ok(true);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(false)
    }

    pub(crate) async fn leave(self) {
        self.net.shutdown().await;
    }

    fn report_scores(&mut self, scores: &RoomScores, sink: &mut dyn EventSink) {
        let summary = scores.in_words(&self.id);
        if summary != self.last_notes.model {
            self.last_notes.model.clone_from(&summary);
            note(sink, format!("the room's model: {summary}"));
            sink.on_event(&Event::InvitationScores { summary, missed: scores.missed_by(&self.id) });
        }
    }

    fn greet(&mut self, host_state: &HostState, sink: &mut dyn EventSink) {
        let Invitation { name, host_name, .. } = &self.invitation;
        let classes = listed_names(&host_state.class_names());
        let privacy = match self.photos {
            Some(_) => {
                format!(". Your photos stay on this machine; {host_name} gets their features")
            }
            None => String::new(),
        };
        let text = format!("joined {name} on {host_name}, with the classes {classes}{privacy}");
        if self.last_notes.host_classes != host_state.classes {
            self.last_notes.host_classes.clone_from(&host_state.classes);
            sink.on_event(&Event::InvitationClasses { classes: host_state.named_ids() });
        }
        note_if_new(sink, &mut self.last_notes.classes, text);
    }

    /// What has become of the member's photos; `None` while they are on their way.
    fn upload_status(&self, host_state: &HostState) -> Option<String> {
        let host = &self.invitation.host_name;
        let Some(photos) = &self.photos else {
            return Some(format!("this machine helps with the next training on {host}"));
        };
        if photos.are_moving() {
            return Some("the photos are being moved; they are read again in a moment".to_owned());
        }
        let receipt = host_state.receipts.get(&self.id)?;
        if let Some(why) = &receipt.refusal {
            return Some(format!("{host} has not taken this machine's photos: {}", shown(why)));
        }
        if receipt.delivery.is_none() || receipt.delivery != self.state.delivery {
            return None;
        }
        let arrived = format!("{} arrived at {host}", photos.in_words());
        let used =
            host_state.round.as_ref().map(|round| round.photos.get(&self.id).copied().unwrap_or(0));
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
        host_state: &HostState,
        sink: &mut dyn EventSink,
    ) -> Result<(), JoinError> {
        let Some(photos) = &mut self.photos else { return Ok(()) };
        if !photos.take_change(host_state) {
            return Ok(());
        }

        let missing = missing_networks(&self.env, &host_state.backbone);
        let visitor = as_visitor(self.network.clone());
        if !missing.is_empty() {
            sink.on_note(
                NoteKind::Status,
                &format!("asking {} for the pretrained network", self.invitation.host_name),
            );
            // What the host lacks is looked for elsewhere below.
            fetch_weights(
                &self.env,
                &self.invitation.as_member(),
                &missing,
                &visitor,
                Patience::Short,
                sink,
            )
            .await;
        }

        let supply = NetworkSource::on(&visitor, self.may_download);
        match with_backbone(&self.env, supply, sink, |sink| {
            photos.upload(&self.env, host_state, sink)
        }) {
            Ok(None) => {}
            Ok(Some((blob, remarks))) => {
                for remark in remarks {
                    sink.on_note(NoteKind::Status, &remark);
                }
                self.state.delivery = Some(blob);
                self.net.post(encoded(&self.state));
            }
            Err(error) if error.is_cancelled() || self.state.delivery.is_none() => {
                return Err(error);
            }
            Err(error) => sink.on_note(
                NoteKind::Status,
                &format!("the latest changes were not handed over: {error}"),
            ),
        }
        Ok(())
    }

    /// Loads a round's run if this machine belongs in it, tells the host, and waits for the start.
    async fn answer(
        &mut self,
        round: &Round,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Invited>, JoinError> {
        let belongs = match self.photos {
            Some(_) => round.photos.contains_key(&self.id),
            None => !round.is_federated,
        };
        let loaded = if belongs { self.load(round, sink).await.map(Some) } else { Ok(None) };
        if loaded.as_ref().is_err_and(JoinError::is_cancelled) {
            return loaded;
        }
        self.state.answered = Some(round.key.clone());
        self.net.post(encoded(&self.state));

        // A training that has its scores is over, so nobody misses this machine.
        if let Err(error) = &loaded
            && round.scores.is_none()
        {
            let text = format!("this machine cannot take part in this training: {error}");
            sink.on_note(NoteKind::Status, &text);
        }
        let Ok(Some(invited)) = loaded else { return Ok(None) };

        let decided = self.host.wait_for(|host| host.is_silent || !host.holds(&round.key));
        drop(timeout(MAX_HOLD, decided).await);
        self.last_notes.photos.clear();
        Ok(if self.host.borrow().has_withdrawn(&round.key) { None } else { Some(invited) })
    }

    /// The host has said that the run exists, so one search that misses it proves nothing.
    async fn find_run(
        &self,
        round: &Round,
        visitor: &mut Config,
        sink: &mut dyn EventSink,
    ) -> Result<FoundRun, JoinError> {
        let began = Instant::now();
        loop {
            match await_run(&self.env, visitor, Some(&round.run), sink).await {
                Err(JoinError::NoRun(_))
                    if began.elapsed() < MAX_SEARCH_TIME
                        && self.host.borrow().holds(&round.key) => {}
                found => return found,
            }
        }
    }

    async fn load(&self, round: &Round, sink: &mut dyn EventSink) -> Result<Invited, JoinError> {
        let mut network = self.network.clone();
        // A peer that was named may be the invitation's node, and the run's node has another port.
        if !network.peers.is_empty() {
            network.peers.extend(round.at.iter().map(SocketAddr::to_string));
        }
        let mut visitor = as_visitor(network.clone());
        let found = self.find_run(round, &mut visitor, sink).await?;

        let is_federated = found.spec()?.run_plan().is_private();
        let own = if is_federated && round.is_federated { self.photos.as_ref() } else { None };
        let given = RunConfig {
            data: own.map(|photos| photos.source().to_string()),
            ..RunConfig::default()
        };
        let run = load_run(
            &self.env,
            found,
            &given,
            &mut visitor,
            self.may_download,
            LoadOptions::default(),
            sink,
        )
        .await?;
        let name = self.invitation.name.clone();
        let network = Config { run: visitor.run, ..network };
        Ok(Invited { run, name, network, given })
    }
}
