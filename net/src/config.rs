//! A node's network settings. A discovery mechanism that is not configured is not used.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use ffp2p_proto::Hash;

use crate::access::machine::Machine;
use crate::address::{self, Target, is_dialable};
use crate::connection::ports::{DEFAULT_PORT, claim};
use crate::connection::static_addresses::MAX_GIVEN;
use crate::error::StartError;
use crate::room::Room;
use crate::wire::about::{AboutData, Resources};
use crate::wire::greeting::{is_node_name, is_swarm_name};
use crate::wire::limits::MAX_SPEC;

/// Settings for listening, discovery and access control.
#[derive(Clone, Debug)]
pub struct Config {
    /// The node's name ([`is_node_name`]).
    pub name: String,
    /// The namespace: only peers in the same swarm stay connected.
    pub swarm: String,
    /// The run; `None` for a node that is still looking for one.
    pub run: Option<RunInfo>,
    /// Marks a short-lived visitor, such as an export. Peers neither advertise nor redial it.
    pub visits: bool,
    /// The addresses to listen on.
    pub listen: Listen,
    /// Peers to dial: `HOST:PORT`, `IP:PORT`, or a multiaddr with or without `/p2p/ID`.
    pub peers: Vec<String>,
    /// Whether to use multicast DNS.
    pub mdns: bool,
    /// A folder in which the nodes of one host find each other.
    pub rendezvous: Option<PathBuf>,
    /// Delay before discovered peers are dialed, to test whether they can connect to this node.
    pub patience: Duration,
    /// The address book: a file with the addresses of earlier peers.
    pub remembered: Option<PathBuf>,
    /// The room. Only machines with its code can connect.
    pub room: Room,
    /// The machine that the node runs on.
    pub machine: Machine,
    /// Measures this machine, for a visitor that lists the room. It may block.
    pub resources: fn() -> Resources,
    /// Bandwidth limit in each direction, in Mbit/s.
    pub limit_mbit: Option<u32>,
}

impl Default for Config {
    /// Listens on the default port of every interface, uses multicast DNS, and is in this machine's room.
    fn default() -> Self {
        Self {
            name: "node".to_owned(),
            swarm: "default".to_owned(),
            run: None,
            visits: false,
            listen: Listen::Everywhere(DEFAULT_PORT),
            peers: Vec::new(),
            mdns: true,
            rendezvous: None,
            patience: Duration::ZERO,
            remembered: None,
            room: Room::default(),
            machine: Machine::new(),
            resources: Resources::default,
            limit_mbit: None,
        }
    }
}

/// Addresses to listen on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Listen {
    /// Every IPv4 and IPv6 interface, on this port or, if it is taken, on a free one.
    Everywhere(u16),
    /// Exactly these addresses; all must bind. Port 0 picks a free port.
    At(Vec<SocketAddr>),
}

/// The run a node trains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunInfo {
    /// The run id.
    pub id: Hash,
    /// Its canonical spec, at most [`MAX_SPEC`] bytes, given to every peer that asks.
    pub spec: Bytes,
    /// Its display name ([`is_node_name`]).
    pub name: Option<String>,
    /// This node's data set, described to every peer that asks.
    pub data: Option<AboutData>,
}

impl Config {
    /// Validates the settings, without side effects.
    ///
    /// # Errors
    /// The first setting that cannot be used; the error says what to do.
    pub fn check(&self) -> Result<(), StartError> {
        self.targets().map(drop)
    }

    /// Fails if an address of [`Listen::At`] cannot be bound now. None stays bound.
    #[doc(hidden)]
    pub fn check_listen(&self) -> Result<(), StartError> {
        let Listen::At(addresses) = &self.listen else { return Ok(()) };
        let mut claims = Vec::new();
        for at in addresses {
            claims.push(claim(*at).map_err(|error| StartError::listen(*at, &error))?);
        }
        drop(claims);
        Ok(())
    }

    /// A digest of the swarm and the room's code. It tells nothing without the machine's key.
    #[doc(hidden)]
    pub fn access_digest(&self) -> Hash {
        self.access_digests()[0]
    }

    /// The digests of all runs that may be shared here: the [present](Self::access_digest) one, those of the room's
    /// former codes, and that of a stored run that anybody could join.
    #[doc(hidden)]
    pub fn access_digests(&self) -> Vec<Hash> {
        // Stored digests have a zero here. With a one, the run admitted only some machines, so no room matches it.
        let digest = |key: &[u8]| {
            Hash::of(&self.machine.sign(&[b"ffp2p-a1", self.swarm.as_bytes(), &[0], key].concat()))
        };
        self.room.keys().iter().map(|key| digest(&key.0)).chain([digest(&[])]).collect()
    }

    /// Validates the settings and parses the peer addresses, each paired with its original text.
    pub(crate) fn targets(&self) -> Result<Vec<(String, Target)>, StartError> {
        if !is_swarm_name(&self.swarm) {
            return Err(StartError::SwarmName(self.swarm.clone()));
        }
        if !is_node_name(&self.name) {
            return Err(StartError::NodeName(self.name.clone()));
        }
        if let Some(run) = &self.run
            && run.spec.len() > MAX_SPEC
        {
            return Err(StartError::SpecTooLarge(run.spec.len()));
        }
        if self.peers.len() > MAX_GIVEN {
            return Err(StartError::TooManyPeers(self.peers.len()));
        }
        self.peers.iter().map(|text| target(text)).collect()
    }
}

fn target(text: &str) -> Result<(String, Target), StartError> {
    match address::parse(text) {
        Some(Target::Address(address)) if is_dialable(&address) => {
            Ok((text.to_owned(), Target::Address(address)))
        }
        Some(name @ Target::Name(_)) => Ok((text.to_owned(), name)),
        _ => Err(StartError::PeerAddress(text.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_given_peers_is_limited() {
        let with =
            |count| Config { peers: vec!["lab:4477".to_owned(); count], ..Config::default() };
        with(MAX_GIVEN).check().unwrap();
        let error = with(MAX_GIVEN + 1).check().unwrap_err().to_string();
        assert!(error.contains(&format!("at most {MAX_GIVEN}")), "{error}");
    }

    #[test]
    fn each_setting_has_its_error() {
        let data = RunInfo {
            id: Hash([0; 32]),
            spec: vec![0; MAX_SPEC + 1].into(),
            name: None,
            data: None,
        };
        let name = Config { name: "a b".to_owned(), ..Config::default() };
        let swarm = Config { swarm: String::new(), ..Config::default() };
        let run = Config { run: Some(data), ..Config::default() };
        let peers = Config { peers: vec!["0.0.0.0:4477".to_owned()], ..Config::default() };
        assert!(matches!(name.check(), Err(StartError::NodeName(_))));
        assert!(matches!(swarm.check(), Err(StartError::SwarmName(_))));
        assert!(matches!(run.check(), Err(StartError::SpecTooLarge(_))));
        assert!(matches!(peers.check(), Err(StartError::PeerAddress(_))));
    }
}
