//! The libp2p protocols and their settings.
//!
//! Rule: every table that a peer can fill has a limit. Pings only detect half-open connections;
//! `ffp2p-proto` decides whether a peer is alive.

pub(crate) mod direct;
mod on_wake;

use std::io;
use std::time::Duration;

use futures::io::BufReader;
use libp2p::connection_limits::{self, ConnectionLimits};
use libp2p::core::Transport as _;
use libp2p::core::transport::timeout::{TransportTimeout, TransportTimeoutError};
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::request_response::{self, ProtocolSupport};
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{Swarm, SwarmBuilder, identify, mdns, yamux};

use self::direct::Direct;
use self::on_wake::OnWake;
use crate::access::handshake::Handshake;
use crate::connection::dialer::failure::as_source;
use crate::error::StartError;
use crate::io::gossip::{self, Gossip};
use crate::io::limit::{Limit, Metered, PacedCodec};
use crate::io::transport::{DIAL_TIMEOUT, Tcp};
use crate::wire::frames::PROTOCOL;
use crate::wire::greeting::{Greeting, PROTOCOL_VERSION};

/// Peers push their new addresses, so asking again only repairs a lost push.
const IDENTIFY_INTERVAL: Duration = Duration::from_secs(1800);

/// Bytes that one read takes from a socket. Noise would read 8 KiB at a time.
const READ_BUFFER: usize = 64 * 1024;

/// Maximum concurrent inbound handshakes.
const MAX_PENDING_IN: u32 = 32;

/// Maximum concurrent outbound handshakes.
const MAX_PENDING_OUT: u32 = 64;

/// Two connections per node of a full run, and as many again for visitors, other runs, and
/// newcomers that must learn that the run is full.
const MAX_CONNECTIONS: u32 = 256;

/// Connections with one peer. With 1, two peers that dial each other at once would close both.
const MAX_CONNECTIONS_PER_PEER: u32 = 2;

/// Long, because connections to peers of other runs are mostly idle.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum concurrent requests per connection.
const MAX_STREAMS: usize = 256;

/// The interval of mDNS queries, and the lifetime of records.
pub(crate) type Queries = (Duration, Duration);

/// Over IPv4, for a visitor.
pub(crate) const SEARCH_QUERIES: Queries = (Duration::from_secs(2), Duration::from_secs(10));

/// For a node that stays. Answers to [more frequent queries](crate::discovery::querier) normally restart this interval.
pub(crate) const USUAL_QUERIES: Queries = (Duration::from_secs(20), Duration::from_secs(45));

/// Longer over IPv6, where each of a host's addresses sends queries and nodes announce themselves.
const QUERIES_6: Queries = (Duration::from_secs(30), Duration::from_secs(60));

/// All protocols of an endpoint.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    limits: connection_limits::Behaviour,
    /// Multicast DNS over IPv4.
    mdns4: Toggle<OnWake<mdns::tokio::Behaviour>>,
    /// Multicast DNS over IPv6, for hosts without IPv4.
    mdns6: Toggle<OnWake<mdns::tokio::Behaviour>>,
    pub(crate) gossip: Gossip,
    pub(crate) requests: request_response::Behaviour<PacedCodec>,
    pub(super) identify: identify::Behaviour,
    pub(crate) direct: Direct,
}

/// Builds the swarm, not yet listening. Also returns the error if mDNS could not start.
pub(crate) fn swarm(
    key: Keypair,
    greeting: &Greeting,
    handshake: Handshake,
    queries: Option<Queries>,
    limit: &Limit,
) -> Result<(Swarm<Behaviour>, Option<String>), StartError> {
    let setup = |error: &dyn std::fmt::Display| StartError::Setup(error.to_string());
    let mdns =
        |over_ipv6| match queries.map(|queries| multicast(&key, queries, over_ipv6)).transpose() {
            Ok(mdns) => (mdns, None),
            Err(error) => (None, Some(error.to_string())),
        };
    let (mdns4, no_mdns4) = mdns(false);
    let (mdns6, no_mdns6) = mdns(true);
    let behaviour = Behaviour {
        limits: connection_limits::Behaviour::new(limits()),
        mdns4: mdns4.map(OnWake::new).into(),
        mdns6: mdns6.map(OnWake::new).into(),
        gossip: gossip::new(&key).map_err(StartError::Setup)?,
        requests: requests(limit),
        identify: identify::Behaviour::new(
            identify::Config::new(PROTOCOL_VERSION.to_owned(), key.public())
                .with_agent_version(greeting.to_string())
                .with_interval(IDENTIFY_INTERVAL)
                // `Io::advertise` chooses them.
                .with_hide_listen_addrs(true),
        ),
        direct: Direct::default(),
    };
    let swarm = SwarmBuilder::with_existing_identity(key)
        .with_tokio()
        .with_other_transport(|_| {
            let limit = limit.clone();
            let limited = Tcp::new().map(move |stream, _| {
                BufReader::with_capacity(READ_BUFFER, Metered::new(stream, limit))
            });
            let upgrade = limited.upgrade(Version::V1Lazy).authenticate(handshake);
            let multiplexed = upgrade.multiplex(yamux::Config::default());
            TransportTimeout::new(multiplexed, DIAL_TIMEOUT).map_err(|error| match error {
                TransportTimeoutError::Timeout => as_source(io::ErrorKind::TimedOut.into()),
                TransportTimeoutError::TimerError(error) => error,
                TransportTimeoutError::Other(error) => io::Error::other(error),
            })
        })
        .map_err(|error| setup(&error))?
        .with_behaviour(|_| behaviour)
        .map_err(|error| setup(&error))?
        .with_swarm_config(|config| {
            config
                .with_idle_connection_timeout(IDLE_TIMEOUT)
                // One round trip less for every request.
                .with_substream_upgrade_protocol_override(Version::V1Lazy)
        })
        // The timeout above comes first: the type of this one's error cannot be named.
        .with_connection_timeout(2 * DIAL_TIMEOUT)
        .build();
    Ok((swarm, no_mdns4.and(no_mdns6)))
}

fn limits() -> ConnectionLimits {
    ConnectionLimits::default()
        .with_max_pending_incoming(Some(MAX_PENDING_IN))
        .with_max_pending_outgoing(Some(MAX_PENDING_OUT))
        .with_max_established(Some(MAX_CONNECTIONS))
        .with_max_established_per_peer(Some(MAX_CONNECTIONS_PER_PEER))
}

fn multicast(
    key: &Keypair,
    over_ipv4: Queries,
    over_ipv6: bool,
) -> io::Result<mdns::tokio::Behaviour> {
    let (query_interval, ttl) = if over_ipv6 { QUERIES_6 } else { over_ipv4 };
    let config = mdns::Config { ttl, query_interval, enable_ipv6: over_ipv6 };
    mdns::tokio::Behaviour::new(config, key.public().to_peer_id())
}

fn requests(limit: &Limit) -> request_response::Behaviour<PacedCodec> {
    let config = request_response::Config::default()
        .with_request_timeout(REQUEST_TIMEOUT)
        .with_max_concurrent_streams(MAX_STREAMS);
    let codec = PacedCodec(limit.clone());
    request_response::Behaviour::with_codec(codec, [(PROTOCOL, ProtocolSupport::Full)], config)
}
