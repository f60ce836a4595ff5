//! Accepts new connections, checks each peer's greeting, and finds dead and duplicate connections.
//!
//! Rule: a peer's nodes count only once its greeting has arrived. Peers of another swarm or version are refused.

use std::time::Duration;

use libp2p::core::ConnectedPoint;
use libp2p::gossipsub::TopicHash;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId, identify};
use tokio::time::Instant;

use super::peers::Origin;
use crate::access::machine::MachineId;
use crate::access::refusal::Refusal;
use crate::address::is_dialable;
use crate::connection::dialer::Dialer;
use crate::connection::peers::{Peer, Peers};
use crate::connection::unreachable::Via;
use crate::event::Event;
use crate::io::Io;
use crate::wire::about::Resources;
use crate::wire::frames::direct::Frame;
use crate::wire::greeting::{Greeting, PROTOCOL_VERSION, version_in};
use crate::wire::messages::Presence;
use crate::wire::node_id::node_id;

#[derive(Debug)]
pub(crate) struct Connections {
    peers: Peers,
}

impl Connections {
    pub(crate) fn new(own: Greeting) -> Self {
        Self { peers: Peers::new(own) }
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.peers
    }

    pub(crate) fn heard(&mut self, id: &PeerId, now: Instant) {
        if let Some(pulse) = self.peers.pulse(id) {
            pulse.hear(now);
        }
    }

    pub(crate) fn set_subscribed(&mut self, id: &PeerId, topic: TopicHash, is_subscribed: bool) {
        self.peers.set_subscribed(id, topic, is_subscribed);
    }

    pub(crate) fn set_presence(&mut self, id: &PeerId, presence: Presence) {
        self.peers.set_presence(id, presence);
    }

    pub(crate) fn set_resources(&mut self, id: &PeerId, resources: Resources) {
        self.peers.set_resources(id, resources);
    }

    pub(crate) fn confirm_new_code(&mut self, id: &PeerId) {
        self.peers.confirm_new_code(id);
    }

    pub(crate) fn forget_confirmations(&mut self) {
        self.peers.forget_confirmations();
    }

    pub(crate) fn ping(&mut self, io: &Io, id: &PeerId, now: Instant) {
        if self.peers.pulse(id).is_some_and(|pulse| pulse.ping(now)) {
            io.send(id, Frame::Ping);
        }
    }

    /// Returns the round-trip time of the ping that a pong answers.
    pub(crate) fn on_pong(&mut self, id: &PeerId, now: Instant) -> Option<Duration> {
        self.peers.answered_ping(id, now)
    }

    /// Puts a connection in doubt until the peer is heard over it.
    pub(crate) fn doubt(&mut self, io: &Io, id: &PeerId, now: Instant) {
        if let Some(pulse) = self.peers.pulse(id) {
            pulse.miss();
        }
        self.ping(io, id, now);
    }

    /// Sends the pings that are due, and closes duplicates. Returns the peers whose connections are dead.
    pub(crate) fn on_tick(&mut self, io: &mut Io, now: Instant) -> Vec<PeerId> {
        let own = *io.swarm.local_peer_id();
        for id in self.peers.due_for_ping(own, now) {
            self.ping(io, &id, now);
        }
        for duplicate in self.peers.duplicates(own, now) {
            io.swarm.close_connection(duplicate);
        }

        // A peer of another version has no stream for frames, and is refused with its reason.
        let greeted = self.peers.greeted().map(|(id, _)| *id);
        let broken = greeted.filter(|id| !io.swarm.behaviour().direct.reaches(id));
        let dead = self.peers.dead(now).chain(broken);
        dead.inspect(|peer| tracing::info!(%peer, "closing a dead connection")).collect()
    }

    pub(crate) fn opened(&mut self, id: &PeerId, connection: ConnectionId, origin: Origin) {
        if let Some(open) = self.peers.open(id) {
            open.add(connection, origin, Instant::now());
        }
    }

    pub(crate) fn extend_pings(&mut self, now: Instant) {
        self.peers.extend_pings(now);
    }

    /// One of several connections to this peer has closed.
    pub(crate) fn closed(&mut self, id: &PeerId, connection: ConnectionId) {
        if let Some(open) = self.peers.open(id) {
            open.remove(connection);
        }
        if let Some(pulse) = self.peers.pulse(id) {
            pulse.forget_ping();
        }
    }

    /// Allows a second connection from a peer that may be migrating to another link.
    pub(crate) fn may_move(&mut self, id: &PeerId) {
        self.peers.unsettle(id, Instant::now());
    }

    /// Records a connection. Returns false if all connections to the peer must be closed.
    pub(crate) fn on_established(
        &mut self,
        dialer: &mut Dialer,
        id: PeerId,
        machine: Option<MachineId>,
        connection: ConnectionId,
        at: &ConnectedPoint,
    ) -> bool {
        let now = Instant::now();
        dialer.on_established(id, connection, now);

        let Some((node, machine)) = node_id(&id).zip(machine) else {
            tracing::debug!(peer = %id, "its key is not Ed25519, or its certificate is forgotten");
            return false;
        };
        if at.is_listener() && self.peers.is_settled(&id, now) {
            tracing::info!(peer = %node, "it dialed again: the old connection is dead there");
            return false;
        }

        let peer = Peer::new(node, machine, at.get_remote_address(), now);
        self.peers.insert(id, peer.with_inbound(at.is_listener()));
        if at.is_dialer() {
            self.learn(dialer, id, [at.get_remote_address().clone()], now);
        }
        true
    }

    /// After a refusal, the caller must close the peer's connections.
    pub(crate) fn on_identified(
        &mut self,
        io: &mut Io,
        dialer: &mut Dialer,
        id: PeerId,
        info: &identify::Info,
    ) -> Result<(), Refusal> {
        let Some(peer) = self.peers.get(&id) else { return Ok(()) };
        if peer.greeting().is_none() {
            let greeting = validate(info, self.peers.own())
                .inspect_err(|reason| self.refuse(io, dialer, id, reason.clone()))?;
            self.peers.introduce(&id, greeting);
            self.ping(io, &id, Instant::now());
        }

        let addresses = self.peers.usable(&id, &info.listen_addrs);
        self.learn(dialer, id, addresses, Instant::now());
        Ok(())
    }

    fn refuse(&mut self, io: &mut Io, dialer: &mut Dialer, id: PeerId, reason: Refusal) {
        let Some(peer) = self.peers.get(&id).map(Peer::key) else { return };
        if dialer.block(id, &reason.to_string(), Instant::now()) {
            tracing::info!(%peer, "refused: {reason}");
            io.emit(Event::Refused { peer, reason });
        }
    }

    /// Records a peer's addresses, for redialing and peer exchange.
    fn learn(
        &mut self,
        dialer: &mut Dialer,
        id: PeerId,
        addresses: impl IntoIterator<Item = Multiaddr>,
        now: Instant,
    ) {
        let addresses: Vec<_> = addresses.into_iter().filter(is_dialable).collect();
        self.peers.learn(&id, addresses.iter().cloned());
        dialer.add_discovered(id, Via::Peer, addresses, now);
    }

    pub(crate) fn remove(&mut self, id: &PeerId) -> Option<Peer> {
        self.peers.remove(id)
    }
}

/// The greeting of a peer of our swarm, or the reason to refuse the peer.
fn validate(info: &identify::Info, own: &Greeting) -> Result<Greeting, Refusal> {
    if info.protocol_version == PROTOCOL_VERSION
        && let Some(greeting) = Greeting::parse(&info.agent_version)
    {
        return if greeting.swarm == own.swarm {
            Ok(greeting)
        } else {
            Err(Refusal::OtherSwarm(greeting.swarm))
        };
    }
    let Some(version) = version_in(&info.agent_version) else { return Err(Refusal::OtherProgram) };
    let name = Greeting::parse(&info.agent_version).map(|greeting| greeting.name);
    Err(Refusal::OtherVersion { version: version.to_owned(), name })
}

#[cfg(test)]
mod tests {
    use libp2p::core::Endpoint;
    use libp2p::core::transport::PortUse;
    use libp2p::identity::Keypair;

    use super::*;

    fn info(protocol: &str, agent: &str) -> identify::Info {
        identify::Info {
            public_key: Keypair::generate_ed25519().public(),
            protocol_version: protocol.to_owned(),
            agent_version: agent.to_owned(),
            listen_addrs: Vec::new(),
            protocols: Vec::new(),
            observed_addr: Multiaddr::empty(),
            signed_peer_record: None,
        }
    }

    #[test]
    fn only_a_greeting_from_our_swarm_is_accepted() {
        let own = Greeting::new("attic", "lab");
        let theirs = Greeting::new("kitchen", "lab");
        let validate = |protocol: &str, agent: &str| validate(&info(protocol, agent), &own);
        assert_eq!(validate(PROTOCOL_VERSION, &theirs.to_string()), Ok(theirs.clone()));
        let other = Greeting::new("attic", "home").to_string();
        assert_eq!(validate(PROTOCOL_VERSION, &other), Err(Refusal::OtherSwarm("home".to_owned())));
        let version = Refusal::OtherVersion {
            version: theirs.version.clone(),
            name: Some(theirs.name.clone()),
        };
        assert_eq!(validate("/ffp2p/1", &theirs.to_string()), Err(version));
        assert_eq!(validate("ipfs/0.1.0", "kubo/0.20"), Err(Refusal::OtherProgram));
    }

    fn dialed() -> ConnectedPoint {
        ConnectedPoint::Dialer {
            address: "/ip4/10.0.0.1/tcp/4477".parse().unwrap(),
            role_override: Endpoint::Dialer,
            port_use: PortUse::New,
        }
    }

    #[tokio::test]
    async fn each_introduction_has_its_outcome() {
        let (mut io, mut events) = Io::for_tests();
        let mut dialer = Dialer::new(PeerId::random());
        let mut connections = Connections::new(Greeting::new("own", "lab"));
        for (agent, expected) in [
            (Greeting::new("a", "lab").to_string(), Ok(())),
            (Greeting::new("d", "home").to_string(), Err(Refusal::OtherSwarm("home".to_owned()))),
        ] {
            let id = Keypair::generate_ed25519().public().to_peer_id();
            let connection = ConnectionId::new_unchecked(1);
            assert!(connections.on_established(
                &mut dialer,
                id,
                Some(MachineId([1; 32])),
                connection,
                &dialed()
            ));
            let info = info(PROTOCOL_VERSION, &agent);
            let outcome = connections.on_identified(&mut io, &mut dialer, id, &info);
            assert_eq!(outcome, expected);
            assert_eq!(matches!(events.try_recv(), Ok(Event::Refused { .. })), expected.is_err());
        }
        assert_eq!(connections.peers().greeted().count(), 1);
    }

    #[test]
    fn a_peer_without_an_ed25519_key_is_not_kept() {
        let mut dialer = Dialer::new(PeerId::random());
        let mut connections = Connections::new(Greeting::new("own", "lab"));
        let id = PeerId::random();
        let connection = ConnectionId::new_unchecked(1);
        assert!(!connections.on_established(
            &mut dialer,
            id,
            Some(MachineId([1; 32])),
            connection,
            &dialed()
        ));
        assert!(!connections.peers().contains(&id));
    }
}
