//! The checks of `ffp2p doctor`: [`examine`] collects observations, and [`findings`] derives problems and advice.
//!
//! They test interfaces, multicast, connections with nearby nodes in both directions, and whether large packets reach
//! those nodes. Other nodes get to dial first: that is the only way to test inbound connections.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::access::refusal::Refusal;
use crate::address::is_link_local;
use crate::config::Config;
use crate::connection::unreachable::DialFailure;
use crate::connection::unreachable::{UnreachablePeer, Via};
use crate::discovery::multicast::{Echo, echo};
use crate::discovery::report::{MdnsReport, Met, PORT_TAKEN, Report};
use crate::endpoint::spawn;
use crate::error::{StartError, plain};
use crate::exchange::blob_serving::NoBlobs;
use crate::io::transport::DIAL_TIMEOUT;
use crate::paths::interfaces::Interfaces;
use crate::paths::probe::packet_limit;

/// Time for other nodes to discover and dial this one; it announces itself four times.
const INBOUND_PHASE: Duration = Duration::from_secs(5);

/// Time for this node to dial the rest.
const OUTBOUND_PHASE: Duration = Duration::from_secs(4);

/// Maximum nodes whose ports are tested.
const MAX_TRIED: usize = 32;

/// The observations, and the problems derived from them.
#[derive(Clone, Debug)]
pub struct Diagnosis {
    /// This machine's addresses, except loopback.
    pub interfaces: Vec<Interface>,
    /// Whether this machine hears its own multicast over IPv4 and over IPv6; `None` without addresses.
    pub multicast: [Option<Echo>; 2],
    /// The search report.
    pub report: Report,
    /// The nodes that connected.
    pub neighbours: Vec<Neighbour>,
    /// The problems, the most certain first.
    pub findings: Vec<Finding>,
}

/// Examines the network for a few seconds. `config.run` is ignored.
///
/// # Errors
/// When no node can be started here at all.
pub async fn examine(config: Config) -> Result<Diagnosis, StartError> {
    let interfaces = interfaces();

    let config = Config { run: None, visits: true, patience: INBOUND_PHASE, ..config };
    let (handle, mut events) = spawn(config, Arc::new(NoBlobs)).await?;
    let until = Instant::now() + INBOUND_PHASE + OUTBOUND_PHASE;
    while let Ok(Some(_)) = timeout_at(until, events.recv()).await {}
    let report = handle.report().await;
    handle.shutdown().await;
    let report = report.ok_or_else(|| StartError::Setup("the node ended early".to_owned()))?;

    let own = interfaces.iter().map(|interface| SocketAddr::new(interface.ip, 0));
    let ips: Vec<_> =
        Interfaces::read().best_first(own.collect()).iter().map(SocketAddr::ip).collect();
    let echoes = tokio::task::spawn_blocking(move || {
        [IpAddr::is_ipv4, IpAddr::is_ipv6].map(|is| echo(ips.iter().copied().filter(is)))
    });
    let multicast = echoes.await.unwrap_or_default();

    let neighbours = try_ports(&report.met).await;
    let limits = packet_limits(&report).await;
    let findings = findings(&interfaces, &multicast, &report, &neighbours, &limits);
    Ok(Diagnosis { interfaces, multicast, report, neighbours, findings })
}

fn interfaces() -> Vec<Interface> {
    let all = if_addrs::get_if_addrs().unwrap_or_default();
    let own =
        all.into_iter().filter(|interface| !interface.is_loopback() && interface.is_oper_up());
    own.map(|interface| {
        let prefix = match &interface.addr {
            if_addrs::IfAddr::V4(addr) => addr.prefixlen,
            if_addrs::IfAddr::V6(addr) => addr.prefixlen,
        };
        Interface { ip: interface.ip(), name: interface.name, prefix }
    })
    .collect()
}

/// Tests outbound connectivity to each connected node.
async fn try_ports(met: &[Met]) -> Vec<Neighbour> {
    let mut tries = JoinSet::new();
    for (number, met) in met.iter().enumerate().take(MAX_TRIED) {
        if let Some(at) = port_of(met) {
            tries.spawn(async move { (number, try_port(at).await) });
        }
    }
    let mut neighbours: Vec<_> =
        met.iter().map(|met| Neighbour { met: met.clone(), port: None }).collect();
    while let Some(done) = tries.join_next().await {
        if let Ok((number, outcome)) = done {
            neighbours[number].port = Some(outcome);
        }
    }
    neighbours
}

/// The nodes that large packets do not reach, each with the bytes that do. Even a greeting may be too large, so this
/// includes the nodes that have not answered.
async fn packet_limits(report: &Report) -> Vec<(SocketAddr, usize)> {
    let met = report.met.iter().filter_map(|met| port_of(met).or(met.listens.first().copied()));
    let silent = report.unreached.iter().filter_map(|peer| peer.tried.first()).map(|(at, _)| at);
    let given = report.peers.iter().map(|(at, _)| at);
    let all: BTreeSet<_> =
        met.chain(silent.chain(given).filter_map(|at| at.parse().ok())).collect();
    let tests = all.into_iter().take(MAX_TRIED).map(async |at| Some((at, packet_limit(at).await?)));
    join_all(tests).await.into_iter().flatten().collect()
}

async fn try_port(at: SocketAddr) -> Result<(), String> {
    match timeout(DIAL_TIMEOUT, TcpStream::connect(at)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) => Err(plain(&error)),
        Err(_) => Err(DialFailure::TimedOut.to_string()),
    }
}

/// An address of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// The name of its interface.
    pub name: String,
    /// The address.
    pub ip: IpAddr,
    /// The subnet's prefix length.
    pub prefix: u8,
}

/// A node that connected during the examination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Neighbour {
    /// Its greeting, and how it connected.
    pub met: Met,
    /// The result of dialing its port; `None` if its address is unknown.
    pub port: Option<Result<(), String>>,
}

/// A node's listen address. Link-local addresses are skipped, because their interface is unknown.
fn port_of(met: &Met) -> Option<SocketAddr> {
    met.listens.iter().copied().find(|at| !is_link_local(at.ip()))
}

/// A connectivity problem.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Finding {
    /// Only loopback has an address.
    NoNetwork,
    /// The system blocks outgoing multicast.
    MulticastNotSent(String),
    /// This machine does not hear its own multicast.
    MulticastNotHeard,
    /// The node at this address is reachable, but its multicast does not arrive.
    MulticastLost(String),
    /// Nodes were discovered, but none could connect to this port.
    FirewallHere(u16),
    /// The node at this address can connect to us, but its own port is unreachable.
    FirewallThere(String),
    /// Neither side can connect to the other.
    FirewallsOnBoth(String),
    /// Nothing listens at this address any more.
    NobodyThere(String),
    /// There is no route to the network of the node at this address.
    OtherSubnet(String),
    /// The node at this address is not reached, for this other reason.
    NotReached(String, String),
    /// One of the two nodes refuses the other.
    Refused(String, Refusal),
    /// The machine at this address has our identity.
    CopiedIdentity(IpAddr),
    /// No other node was found.
    Nobody,
    /// Another program holds the port of multicast DNS.
    MulticastPortTaken,
    /// Small packets reach the node at this address, with at least so many bytes, and large ones do not.
    LargePacketsLost(String, usize),
}

impl Finding {
    /// A stable, machine-readable name.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Self::NoNetwork => "no-network",
            Self::MulticastNotSent(_) => "multicast-not-sent",
            Self::MulticastNotHeard => "multicast-not-heard",
            Self::MulticastLost(_) => "multicast-lost",
            Self::FirewallHere(_) => "firewall-here",
            Self::FirewallThere(_) => "firewall-there",
            Self::FirewallsOnBoth(_) => "firewalls-on-both",
            Self::NobodyThere(_) => "nobody-there",
            Self::OtherSubnet(_) => "other-subnet",
            Self::NotReached(..) => "not-reached",
            Self::Refused(_, why) => why.code(),
            Self::CopiedIdentity(_) => "copied-identity",
            Self::Nobody => "nobody",
            Self::MulticastPortTaken => "multicast-port-taken",
            Self::LargePacketsLost(..) => "large-packets-lost",
        }
    }

    /// Whether the fix is a firewall change on either machine.
    #[must_use]
    pub fn is_firewall(&self) -> bool {
        matches!(
            self,
            Self::MulticastNotSent(_)
                | Self::MulticastNotHeard
                | Self::FirewallHere(_)
                | Self::FirewallThere(_)
                | Self::FirewallsOnBoth(_)
        )
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoNetwork => f.write_str(
                "no network interface but loopback has an address: connect this machine",
            ),
            Self::MulticastNotSent(why) => write!(
                f,
                "this machine does not let multicast out ({why}): let UDP 5353 out, or name a node with \
                 --peer HOST:PORT"
            ),
            Self::MulticastNotHeard => f.write_str(
                "this machine does not hear multicast, not even its own: let UDP 5353 in, or name a node \
                 with --peer HOST:PORT",
            ),
            Self::MulticastLost(at) => write!(
                f,
                "{at} can be reached, and its multicast does not arrive: a router, a switch or a firewall \
                 there blocks UDP 5353; continue with --peer {at}"
            ),
            Self::FirewallHere(port) => write!(
                f,
                "nodes were heard, and none could connect to this machine: let TCP {port} in here. If it \
                 is open, they hear no multicast: run `ffp2p doctor` there"
            ),
            Self::FirewallThere(at) => write!(
                f,
                "{at} cannot be reached from here, but connects by itself: a firewall there keeps others \
                 out, which does no harm between the two of you"
            ),
            Self::FirewallsOnBoth(at) => write!(
                f,
                "{at} was heard, and neither side can connect: let its TCP port in there, or TCP 4477 here"
            ),
            Self::NobodyThere(at) => {
                write!(f, "nothing listens at {at}: see that a node runs there, and on which port")
            }
            Self::OtherSubnet(at) => write!(
                f,
                "{at} is in another network, to which no route leads: put both machines in one network"
            ),
            Self::NotReached(at, why) => write!(f, "{at} is not reached: {why}"),
            Self::Refused(at, why) => write!(f, "{at}: {why}"),
            Self::CopiedIdentity(at) => write!(
                f,
                "the machine at {at} has the same identity as this one (by default ~/.local/state/ffp2p/identity). \
                 Training works, but `ffp2p room` cannot tell them apart. If a disk was cloned, delete the clone's file; \
                 if they also share a home folder, set XDG_STATE_HOME to a local folder on each"
            ),
            Self::Nobody => f.write_str(
                "no other node was heard; if one runs, try its address: `ffp2p doctor --peer HOST:PORT`",
            ),
            Self::MulticastPortTaken => write!(
                f,
                "{PORT_TAKEN}, so this machine hears no multicast: end that program (`ss -ulpn` or \
                 `lsof -i UDP:5353` names it), or name a node with --peer HOST:PORT"
            ),
            Self::LargePacketsLost(at, passing) => write!(
                f,
                "{at} answers packets with {passing} bytes, but large packets are lost on the way, so transfers \
                 stall: a switch or a tunnel has a smaller MTU than the two machines. Turn jumbo frames off on \
                 them, or lower their MTU, or raise that of the switch"
            ),
        }
    }
}

fn findings(
    interfaces: &[Interface],
    multicast: &[Option<Echo>; 2],
    report: &Report,
    neighbours: &[Neighbour],
    packet_limits: &[(SocketAddr, usize)],
) -> Vec<Finding> {
    if interfaces.is_empty() {
        return vec![Finding::NoNetwork];
    }

    let mut found: Vec<_> = report.copies.iter().copied().map(Finding::CopiedIdentity).collect();
    let refused = report.refused.iter().cloned();
    found.extend(refused.map(|(at, why)| Finding::Refused(at, why)));
    let narrow = packet_limits.iter();
    found.extend(narrow.map(|(at, passing)| Finding::LargePacketsLost(at.to_string(), *passing)));

    let own = own_multicast(multicast, report);
    let hears = own.is_none() && report.mdns != MdnsReport::Off;
    found.extend(own);

    let is_explained = |at: &str| {
        report.refused.iter().any(|(refused, _)| refused == at)
            || packet_limits.iter().any(|(narrow, _)| narrow.to_string() == at)
    };
    let others = report.unreached.iter();
    let others = others.filter(|peer| !peer.tried.iter().any(|(at, _)| is_explained(at)));
    found.extend(others.filter_map(unreached));
    for (at, why) in report.peers.iter().filter(|(at, _)| !is_explained(at)) {
        found.extend(why.as_ref().map(|why| not_reached(at, why, false)));
    }
    found.extend(neighbours.iter().filter_map(|neighbour| one_way(neighbour, hears)));

    let port = report.listening.first().map_or(0, SocketAddr::port);
    if neighbours.iter().any(|neighbour| neighbour.met.heard)
        && packet_limits.is_empty()
        && !neighbours.iter().any(|neighbour| neighbour.met.came)
        && report.peers.is_empty()
    {
        found.push(Finding::FirewallHere(port));
    }

    if found.is_empty() && neighbours.is_empty() {
        found.push(Finding::Nobody);
    }
    found
}

/// A local multicast problem. One working IP version is enough, unless the other's port is taken and nobody was heard.
fn own_multicast(multicast: &[Option<Echo>; 2], report: &Report) -> Option<Finding> {
    if report.mdns == MdnsReport::Off {
        return None;
    }
    let has_heard = matches!(report.mdns, MdnsReport::Heard(1..));
    if !has_heard && multicast.iter().flatten().any(Echo::is_port_taken) {
        return Some(Finding::MulticastPortTaken);
    }
    if multicast.contains(&Some(Echo::Heard)) {
        return None;
    }
    if multicast.contains(&Some(Echo::Silent)) {
        return Some(Finding::MulticastNotHeard);
    }
    multicast.iter().flatten().find_map(|echo| match echo {
        Echo::Failed(why) => Some(Finding::MulticastNotSent(why.clone())),
        Echo::Heard | Echo::Silent => None,
    })
}

fn unreached(peer: &UnreachablePeer) -> Option<Finding> {
    let (at, why) = peer.tried.first()?;
    match peer.via {
        Via::Mdns | Via::Peer => Some(not_reached(at, why, peer.via == Via::Mdns)),
        // A local or formerly connected node has simply exited.
        Via::Rendezvous | Via::Met => None,
    }
}

/// Classifies a dial error. A node `heard` by mDNS is known to be up.
fn not_reached(at: &str, why: &str, heard: bool) -> Finding {
    let at = at.to_owned();
    match DialFailure::from_report(why) {
        Some(DialFailure::NoRoute) => Finding::OtherSubnet(at),
        Some(DialFailure::TimedOut) if heard => Finding::FirewallsOnBoth(at),
        Some(DialFailure::Refused) => Finding::NobodyThere(at),
        Some(DialFailure::TimedOut | DialFailure::Pending) | None => {
            Finding::NotReached(at, why.to_owned())
        }
    }
}

/// Detects one-way connectivity, or lost multicast if this machine `hears` its own.
fn one_way(neighbour: &Neighbour, hears: bool) -> Option<Finding> {
    let at = port_of(&neighbour.met)?;
    if at.ip().is_loopback() {
        return None;
    }
    match &neighbour.port {
        Some(Err(why))
            if neighbour.met.came
                && DialFailure::from_report(why) == Some(DialFailure::TimedOut) =>
        {
            Some(Finding::FirewallThere(at.to_string()))
        }
        _ if hears && !neighbour.met.heard => Some(Finding::MulticastLost(at.to_string())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::refusal::Rejection;

    fn report() -> Report {
        Report { peers: Vec::new(), ..crate::discovery::report::tests::report() }
    }

    fn codes(report: &Report, multicast: Echo) -> Vec<&'static str> {
        let own = Interface { name: "eth0".to_owned(), ip: [10, 0, 0, 7].into(), prefix: 24 };
        let found = findings(&[own], &[Some(multicast), None], report, &[], &[]);
        found.iter().map(Finding::code).collect()
    }

    #[test]
    fn each_fact_has_its_cause() {
        let with = |why| Report { refused: vec![("10.0.0.8".to_owned(), why)], ..report() };
        let given = |why: &str| {
            let peers = vec![("10.0.0.8:4477".to_owned(), Some(why.to_owned()))];
            codes(&Report { peers, ..report() }, Echo::Heard)
        };
        assert_eq!(codes(&report(), Echo::Heard), ["nobody"]);
        assert_eq!(codes(&report(), Echo::Silent), ["multicast-not-heard"]);
        assert_eq!(codes(&report(), Echo::Failed(PORT_TAKEN.to_owned())), ["multicast-port-taken"]);
        let version = with(Refusal::OtherVersion { version: "0.0.9".to_owned(), name: None });
        assert_eq!(codes(&version, Echo::Heard), ["other-version"]);
        let old = with(Refusal::Handshake(Rejection::OtherVersion));
        assert_eq!(codes(&old, Echo::Heard), ["other-version"]);
        assert_eq!(given("connection refused"), ["nobody-there"]);
        assert_eq!(given("network is unreachable"), ["other-subnet"]);
        assert_eq!(given("timed out"), ["not-reached"]);
        assert_eq!(findings(&[], &[None, None], &report(), &[], &[]), [Finding::NoNetwork]);
    }
}
