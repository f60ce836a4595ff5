//! An open invitation: its link, who has come, and what its machines are told.
//!
//! A run with members starts paused. It takes only seconds, so a host that began at once could vanish before anybody
//! had the data.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};

use ffp2p_net::Config;
use ffp2p_proto::NodeId;
use parking_lot::{Mutex, RwLock};

use super::saved_invitation::{SHORT_LENGTH, SavedInvitation};
use crate::{
    app::{
        awake::Awake,
        dashboard::home::{
            PageError,
            access::is_same,
            training::{Announced, Audience, Phase, Training, run_name},
        },
    },
    data::BackboneId,
    env::Env,
    node::{
        description::contributing_line,
        invitation::{
            host::{ConnectedMember, Inviter},
            states::{Class, HostState, MAX_ADDRESSES, Receipt, Round},
        },
    },
    project::{Kind, Project, ProjectError, Projects},
};

/// The longest wait for machines that fetch features.
const FEATURES_HOLD: Duration = Duration::from_secs(30);
/// The longest wait for machines that fetch or reduce photos.
const PHOTOS_HOLD: Duration = Duration::from_secs(180);
/// The names that one address may take during an invitation. Behind a router, a whole room has one.
const MAX_NAMES: usize = 40;
/// Devices that may take a name, and machines that are answered, during an invitation.
const MAX_ARRIVALS: usize = 1024;
/// After this many wrong guesses the short address stops working. One of them is right with a chance of one in a million.
const MAX_WRONG_CODES: usize = 1000;
pub(super) const TAKEN_OUT: &str = "the host has taken your photos out; ask to be let in again";

#[derive(Debug, Default)]
struct State {
    receipts: BTreeMap<String, Receipt>,
    /// The machines that were enrolled. One whose record has gone was taken out.
    enrolled: BTreeSet<String>,
    round: Option<HeldRound>,
}

/// A training, which waits a while for its machines.
#[derive(Debug)]
struct HeldRound {
    round: Round,
    hold_ends: Instant,
}

#[derive(Debug)]
pub(in crate::app::dashboard::home) struct OpenInvitation {
    saved: Mutex<SavedInvitation>,
    name: String,
    /// What lets a machine in; `None` if the environment's secret does.
    code: Option<String>,
    /// The address of the guests' server.
    at: SocketAddr,
    wrong_codes: AtomicUsize,
    weights: BackboneId,
    /// `None` once the invitation has ended.
    inviter: RwLock<Option<Inviter>>,
    state: Mutex<State>,
    names: Mutex<BTreeMap<IpAddr, usize>>,
    /// Why the latest contribution could not be kept, if the fault is the host's.
    problem: Mutex<Option<String>>,
    _awake: Awake,
}

fn host_state(project: &Project, weights: &BackboneId, state: &State) -> HostState {
    let classes = project.classes_without_photos().into_iter().map(|class| Class {
        id: class.id,
        name: class.name,
        folder: class.folder,
    });
    HostState {
        classes: classes.collect(),
        backbone: project.contributors_backbone(weights),
        receipts: state.receipts.clone(),
        round: state.round.as_ref().map(|held| held.round.clone()),
        has_ended: false,
    }
}

impl OpenInvitation {
    pub(super) fn open(
        project: &Project,
        network: Config,
        code: Option<String>,
        at: SocketAddr,
        saved: SavedInvitation,
    ) -> Result<Self, PageError> {
        let weights = project.weights();
        let name = run_name(project);
        project.choose_backbone(&weights)?;
        let inviter = Inviter::start(
            Env::process(),
            network,
            &name,
            host_state(project, &weights, &State::default()),
        )?;
        Ok(Self {
            saved: Mutex::new(saved),
            name,
            code,
            at,
            wrong_codes: AtomicUsize::new(0),
            weights,
            inviter: RwLock::new(Some(inviter)),
            state: Mutex::default(),
            names: Mutex::default(),
            problem: Mutex::default(),
            _awake: Awake::new("hosting an invitation"),
        })
    }

    /// Ends the invitation: tells its machines, and frees its port.
    pub(in crate::app::dashboard::home) fn end(&self) {
        let inviter = self.inviter.write().take();
        drop(inviter);
    }

    /// Frees the invitation's port. Its machines are not told, so they wait for it to open again.
    pub(in crate::app::dashboard::home) fn suspend(&self) {
        if let Some(inviter) = self.inviter.write().take() {
            inviter.vanish();
        }
    }

    fn with_inviter<T: Default>(&self, work: impl FnOnce(&Inviter) -> T) -> T {
        self.inviter.read().as_ref().map(work).unwrap_or_default()
    }

    pub(in crate::app::dashboard::home) fn is_of(&self, project: &Project) -> bool {
        self.saved.lock().project_id == project.id()
    }

    pub(super) fn project(&self, projects: &Projects) -> Result<Project, ProjectError> {
        let SavedInvitation { project_id, project_name, .. } = self.saved();
        projects.with_id(&project_id, &project_name)
    }

    pub(super) fn saved(&self) -> SavedInvitation {
        self.saved.lock().clone()
    }

    /// What a machine types to contribute. It asks for the code.
    pub(in crate::app::dashboard::home) fn line(&self) -> String {
        contributing_line(&self.name) + " --secret"
    }

    pub(in crate::app::dashboard::home) fn code(&self) -> Option<&str> {
        self.code.as_deref()
    }

    /// Who can reach a training with the invitation's machines.
    pub(super) fn audience(&self) -> Audience {
        self.code.clone().map_or(Audience::Room, Audience::Secret)
    }

    /// The fragment of the link: the key with which guests encrypt.
    pub(in crate::app::dashboard::home) fn public_key(&self) -> String {
        self.saved.lock().key.public_text()
    }

    /// The link without its fragment.
    pub(in crate::app::dashboard::home) fn link(&self) -> String {
        format!("http://{}/{}", self.at, self.saved.lock().token)
    }

    /// The address that people type; the link once the short one no longer works.
    pub(in crate::app::dashboard::home) fn short_address(&self) -> String {
        let SavedInvitation { token, short, .. } = self.saved();
        format!("{}/{}", self.at, if self.takes_codes() { short } else { token })
    }

    fn takes_codes(&self) -> bool {
        self.wrong_codes.load(Ordering::Relaxed) < MAX_WRONG_CODES
    }

    /// Whether this is the end of the short address. A phone may have typed its first letter as a capital.
    pub(super) fn accepts_code(&self, typed: &str) -> bool {
        if typed.len() != SHORT_LENGTH || !self.takes_codes() {
            return false;
        }
        let is_right = is_same(typed.to_ascii_lowercase().as_bytes(), &self.saved.lock().short);
        self.wrong_codes.fetch_add(usize::from(!is_right), Ordering::Relaxed);
        is_right
    }

    pub(in crate::app::dashboard::home) fn shows_model(&self) -> bool {
        self.saved.lock().shows_model
    }

    pub(in crate::app::dashboard::home) fn show_model(&self, on: bool, projects: &Projects) {
        let mut saved = self.saved.lock();
        saved.shows_model = on;
        saved.save(projects);
    }

    pub(super) fn node(&self) -> Option<NodeId> {
        self.with_inviter(|inviter| Some(inviter.node()))
    }

    pub(super) fn members(&self) -> Vec<ConnectedMember> {
        self.with_inviter(Inviter::members)
    }

    /// Remembers for the host's page whether its disk has refused a contribution.
    pub(super) fn note<T>(&self, kept: Result<T, ProjectError>) -> Result<T, ProjectError> {
        match &kept {
            Ok(_) => *self.problem.lock() = None,
            Err(error) => self.note_fault(error),
        }
        kept
    }

    pub(super) fn note_fault(&self, error: &ProjectError) {
        if matches!(error, ProjectError::Io { .. }) {
            *self.problem.lock() = Some(format!("a contribution could not be kept; {error}"));
        }
    }

    pub(in crate::app::dashboard::home) fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }

    /// Counts a further name for a guest's address, unless it has had its share.
    pub(super) fn allows_name(&self, device: IpAddr) -> bool {
        let mut names = self.names.lock();
        if names.len() >= MAX_ARRIVALS && !names.contains_key(&device) {
            return false;
        }
        let count = names.entry(device).or_default();
        *count = count.saturating_add(1);
        *count <= MAX_NAMES
    }

    /// Enrols new machines and keeps their deliveries. `change` runs its argument while no other change is made.
    pub(super) fn collect(&self, project: &Project, change: &dyn Fn(&mut dyn FnMut())) {
        let mut state = self.state.lock();
        let members = self.members();
        state.receipts.retain(|id, _| members.iter().any(|member| member.id == *id));

        for ConnectedMember { id, name, .. } in members {
            let mut receipt = state.receipts.get(&id).cloned().unwrap_or_default();
            if !state.receipts.contains_key(&id)
                && !state.enrolled.contains(&id)
                && state.enrolled.len() < MAX_ARRIVALS
            {
                change(&mut || match self.note(project.enrol(&id, &name, Kind::Machine)) {
                    Ok(_) => drop(state.enrolled.insert(id.clone())),
                    Err(error) => receipt.refusal = Some(in_words(&error)),
                });
            }

            if let Some(machine) = project.contributor(&id) {
                receipt.refusal.take_if(|refusal| refusal == TAKEN_OUT);
                if let Some((blob, bytes)) = self.with_inviter(|inviter| inviter.take_upload(&id)) {
                    change(&mut || {
                        let refusal = self
                            .note(project.receive_upload(&machine, &bytes, &self.weights))
                            .err();
                        receipt = Receipt {
                            delivery: Some(blob),
                            refusal: refusal.as_ref().map(in_words),
                        };
                    });
                }
            } else if state.enrolled.contains(&id) {
                receipt.refusal = Some(TAKEN_OUT.to_owned());
            }
            state.receipts.insert(id, receipt);
        }
    }

    /// Tells the machines of the project's shared training, and lets that begin once they are ready.
    pub(super) fn announce(&self, project: &Project, training: Option<&mut Training>) {
        // They cannot reach what the owner shares with others.
        let training = training.filter(|training| *training.audience() == self.audience());
        let mut state = self.state.lock();
        let earlier = state.round.take();
        // The machines finish a run whose host has the model or has crashed, and leave one that was stopped.
        let has_crashed =
            training.as_ref().is_some_and(|training| matches!(training.phase(), Phase::Failed(_)));
        state.round = match training.and_then(|training| Some((training.announced()?, training))) {
            Some((node, training)) => Some(self.round(node, training, earlier)),
            None => earlier.filter(|held| has_crashed || project.has_model_of(&held.round.run)),
        };
        self.with_inviter(|inviter| inviter.post(host_state(project, &self.weights, &state)));
    }

    fn round(
        &self,
        node: Announced,
        training: &mut Training,
        earlier: Option<HeldRound>,
    ) -> HeldRound {
        let same = earlier.filter(|held| held.round.key == node.peer);
        let HeldRound { mut round, hold_ends } = same.unwrap_or_else(|| new_round(node, training));

        if Instant::now() >= hold_ends
            || !self.members().iter().any(|member| is_awaited(member, &round))
        {
            training.release();
        }
        round.has_begun = !training.is_held();

        // Without a review on disk, each call would try to make one.
        if round.scores.is_none()
            && training.phase() == Phase::Serving
            && training.project().reviewed_photos().is_some()
        {
            round.scores = training.project().room_scores().ok();
        }
        HeldRound { round, hold_ends }
    }
}

fn is_awaited(member: &ConnectedMember, round: &Round) -> bool {
    member.answered.as_ref() != Some(&round.key)
        && (round.photos.contains_key(&member.id) || !member.has_photos)
}

fn new_round(node: Announced, training: &Training) -> HeldRound {
    let job = training.job();
    let mut photos = job.examples().contributed();
    if let Some(federation) = job.federation() {
        photos.retain(|id, _| federation.machines().contains(id));
    }
    let addresses = node.listen.iter().filter_map(|address| address.parse().ok());
    let round = Round {
        key: node.peer,
        run: node.run,
        at: addresses.take(MAX_ADDRESSES).collect(),
        is_federated: job.federation().is_some(),
        photos,
        has_begun: false,
        scores: None,
    };
    let hold = if job.given().settings.tune.is_some() { PHOTOS_HOLD } else { FEATURES_HOLD };
    HeldRound { round, hold_ends: Instant::now() + hold }
}

/// A refusal for a contributor, who is not told the host's paths.
pub(super) fn in_words(error: &ProjectError) -> String {
    let ProjectError::Refused(text) = error else {
        return "the host could not do this; tell the host, and try again".to_owned();
    };
    text.clone()
}
