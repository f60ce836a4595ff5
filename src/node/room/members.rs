//! The machines of the room, and what each of them does.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    time::{Duration, Instant},
};

use ffp2p_net::{Config, MachineId, PeerInfo, Refusal, Rejection, Resources};
use tokio::time::sleep;

use crate::node::{
    joining::{discovery::Discovery, network::resources},
    lifecycle::lookout::{Lookout, TICK},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Longer than the pause between two dials of one peer.
const QUIET: Duration = Duration::from_millis(2_500);

const MAX_CONNECTING: Duration = Duration::from_secs(20);

/// The digits by which a user names a machine.
const SHORT_ID: usize = 8;

/// A machine that has the room's code.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    /// `None` for a machine of another version.
    pub(crate) id: Option<MachineId>,
    pub(crate) name: String,
    pub(crate) address: Option<IpAddr>,
    pub(crate) version: Option<String>,
    pub(crate) resources: Resources,
    pub(crate) is_this_machine: bool,
    pub(crate) state: State,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// It has nodes in these jobs, given by their labels.
    Working(Vec<String>),
    /// It still offers the models of these complete runs.
    Serving(Vec<String>),
    Idle,
    Paused,
    /// It runs no node, but for a command that looks or fetches.
    Looking,
    OtherVersion,
    /// It was met earlier, and does not answer.
    Absent,
}

impl State {
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Self::Working(_) => "working",
            Self::Serving(_) => "serving",
            Self::Idle => "idle",
            Self::Paused => "paused",
            Self::Looking => "looking",
            Self::OtherVersion => "other-version",
            Self::Absent => "absent",
        }
    }

    pub(crate) fn in_words(&self) -> String {
        match self {
            Self::Working(jobs) => format!("works on {}", jobs.join(", ")),
            Self::Serving(runs) => format!("has finished {}", runs.join(", ")),
            Self::Idle => "waits for a job".to_owned(),
            Self::Paused => "paused".to_owned(),
            Self::Looking => "runs no node".to_owned(),
            Self::OtherVersion => "has another version".to_owned(),
            Self::Absent => "does not answer".to_owned(),
        }
    }
}

impl Member {
    pub(crate) fn short_id(&self) -> Option<String> {
        self.id.map(|id| id.to_string()[..SHORT_ID].to_owned())
    }

    /// Its name, and the start of its id.
    pub(crate) fn label(&self) -> String {
        match self.short_id() {
            Some(id) => format!("{} ({id})", self.name),
            None => self.name.clone(),
        }
    }

    /// What keeps it from helping, and what to do about that.
    pub(crate) fn remedy(&self) -> Option<String> {
        let version =
            self.version.as_ref().map(|version| format!(" ({version})")).unwrap_or_default();
        match self.state {
            State::OtherVersion => Some(format!(
                "{} has another ffp2p{version} than this machine ({VERSION}); install the same on both, as `ffp2p invite` does",
                self.name
            )),
            State::Paused => {
                Some(format!("{} is paused until `ffp2p resume` is typed there", self.name))
            }
            State::Working(_)
            | State::Serving(_)
            | State::Idle
            | State::Looking
            | State::Absent => None,
        }
    }

    fn unknown(name: String, state: State) -> Self {
        let resources = Resources::default();
        Self {
            id: None,
            name,
            address: None,
            version: None,
            resources,
            is_this_machine: false,
            state,
        }
    }
}

/// What one look at the network has found.
#[derive(Debug)]
pub(crate) struct Survey {
    /// This machine first, and then by name.
    pub(crate) members: Vec<Member>,
    /// The addresses of nodes that lack the code.
    pub(crate) outsiders: Vec<String>,
}

/// Waits until no further process connects. On a busy network, a large room takes longer than a small one.
async fn until_all_are_connected(lookout: &Lookout) {
    let began = Instant::now();
    let mut last_arrival = began;
    let mut most = 0;
    while last_arrival.elapsed() < QUIET && began.elapsed() < MAX_CONNECTING {
        sleep(TICK).await;
        let connected = lookout.net().endpoints().await.map_or(0, |all| all.len());
        if connected > most {
            most = connected;
            last_arrival = Instant::now();
        }
    }
}

/// Listens for a few seconds.
pub(crate) async fn survey(lookout: &Lookout, network: &Config) -> Survey {
    until_all_are_connected(lookout).await;
    let jobs = lookout.listen(2 * TICK, 2 * TICK).await;
    let own = network.machine.id();
    let mut processes = BTreeMap::from([(own, Vec::new())]);
    for process in lookout.net().endpoints().await.unwrap_or_default() {
        processes.entry(process.machine).or_default().push(process);
    }

    let mut members = Vec::new();
    for (id, processes) in &processes {
        let mut member = describe(*id, processes, &jobs);
        if *id == own {
            member.is_this_machine = true;
            member.address = None;
            if processes.is_empty() {
                member.name.clone_from(&network.name);
                member.version = Some(VERSION.to_owned());
                member.resources = resources();
            }
        }
        members.push(member);
    }

    let report = jobs.report.as_ref();
    for (at, why) in report.iter().flat_map(|report| &report.refused) {
        let (version, name) = if let Refusal::OtherVersion { version, name } = why {
            (Some(version.clone()), name.clone())
        } else if *why == Refusal::Handshake(Rejection::OtherVersion) {
            (None, None)
        } else {
            continue;
        };
        let unknown = Member::unknown(name.unwrap_or_else(|| at.clone()), State::OtherVersion);
        members.push(Member { address: at.parse().ok(), version, ..unknown });
    }

    for (id, name) in network.room.machines() {
        let is_listed = |member: &&mut Member| member.id.is_none() && member.name == name;
        if let Some(member) = members.iter_mut().find(is_listed) {
            member.id = Some(id);
        } else if !processes.contains_key(&id) {
            members.push(Member { id: Some(id), ..Member::unknown(name, State::Absent) });
        }
    }

    members.sort_by_cached_key(|member| {
        let Member { is_this_machine, state, name, id, .. } = member;
        (!is_this_machine, *state == State::Absent, name.len(), name.clone(), *id)
    });
    let outsiders = report.map(ffp2p_net::Report::locked).unwrap_or_default();
    Survey { members, outsiders }
}

/// One machine, from all its connected processes.
fn describe(id: MachineId, processes: &[PeerInfo], jobs: &Discovery) -> Member {
    let nodes = Vec::from_iter(processes.iter().filter(|process| !process.visits));
    let is_in = |job| {
        processes
            .iter()
            .any(|process| !process.visits && process.seats.iter().any(|(run, _)| *run == job))
    };

    let mut working = Vec::from_iter(
        jobs.preparing.iter().filter(|job| is_in(job.id)).map(|job| job.label().to_owned()),
    );
    let mut serving = Vec::new();
    for run in jobs.runs.iter().filter(|run| is_in(run.id)) {
        if run.is_complete() { &mut serving } else { &mut working }.push(run.label());
    }

    let is_paused = nodes.iter().filter_map(|node| node.resources).any(|own| own.is_paused);
    let state = if nodes.is_empty() {
        State::Looking
    } else if is_paused {
        State::Paused
    } else if !working.is_empty() {
        State::Working(working)
    } else if !serving.is_empty() {
        State::Serving(serving)
    } else {
        State::Idle
    };

    let first = nodes.iter().copied().min_by_key(|node| &node.name).or(processes.first());
    Member {
        id: Some(id),
        name: first.map(|process| process.name.clone()).unwrap_or_default(),
        address: first.and_then(|process| process.ip),
        version: first.map(|process| process.version.clone()),
        resources: processes.iter().find_map(|process| process.resources).unwrap_or_default(),
        is_this_machine: false,
        state,
    }
}
