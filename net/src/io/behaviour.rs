//! The libp2p protocols and their settings.
//!
//! A run's topic is derived from the hash of its id.
//!
//! Rule: every table that a peer can fill has a limit. Pings only detect half-open connections;
//! `ffp2p-proto` decides whether a peer is alive.

#![expect(unreachable_code, reason = "libp2p's derive wraps events that cannot occur")]

pub(crate) mod direct;

use std::io;
use std::time::Duration;

use ffp2p_proto::Hash;
use futures::io::BufReader;
use libp2p::connection_limits::ConnectionLimits;
use libp2p::core::Transport as _;
use libp2p::core::transport::timeout::{TransportTimeout, TransportTimeoutError};
use libp2p::core::upgrade::Version;
use libp2p::gossipsub::{
    IdentTopic, IdentityTransform, MaxCountSubscriptionFilter, MessageAuthenticity, TopicHash,
    TopicSubscriptionFilter, ValidationMode,
};
use libp2p::identity::Keypair;
use libp2p::request_response::ProtocolSupport;
use libp2p::swarm::NetworkBehaviour;
use libp2p::{
    Swarm, SwarmBuilder, connection_limits, gossipsub, identify, request_response, yamux,
};

use self::direct::Direct;
use super::limit::{Limit, Metered, PacedCodec};
use super::transport::{DIAL_TIMEOUT, Tcp};
use crate::access::handshake::Handshake;
use crate::connection::unreachable::as_source;
use crate::error::StartError;
use crate::wire::frames::PROTOCOL;
use crate::wire::greeting::{Greeting, PROTOCOL_VERSION};
use crate::wire::limits::{MAX_GOSSIP_BUFFER, MAX_GOSSIP_NAMES, MAX_NODES};

/// Peers push their new addresses, so asking again only repairs a lost push.
const IDENTIFY_INTERVAL: Duration = Duration::from_mins(30);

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
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum concurrent requests per connection.
const MAX_STREAMS: usize = 256;

/// All protocols of an endpoint.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    limits: connection_limits::Behaviour,
    pub(crate) gossip: Gossip,
    pub(crate) requests: request_response::Behaviour<PacedCodec>,
    pub(super) identify: identify::Behaviour,
    pub(crate) direct: Direct,
}

/// Builds the swarm, not yet listening.
pub(crate) fn swarm(
    key: Keypair,
    greeting: &Greeting,
    handshake: Handshake,
    limit: &Limit,
) -> Result<Swarm<Behaviour>, StartError> {
    let behaviour = Behaviour {
        limits: connection_limits::Behaviour::new(limits()),
        gossip: gossip(&key).map_err(StartError::Setup)?,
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

    let Ok(builder) =
        SwarmBuilder::with_existing_identity(key).with_tokio().with_other_transport(|_| {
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
        });
    let Ok(builder) = builder.with_behaviour(|_| behaviour);
    let swarm = builder
        .with_swarm_config(|config| {
            config
                .with_idle_connection_timeout(IDLE_TIMEOUT)
                // One round trip less for every request.
                .with_substream_upgrade_protocol_override(Version::V1Lazy)
        })
        // The timeout above comes first: the type of this one's error cannot be named.
        .with_connection_timeout(2 * DIAL_TIMEOUT)
        .build();
    Ok(swarm)
}

fn limits() -> ConnectionLimits {
    ConnectionLimits::default()
        .with_max_pending_incoming(Some(MAX_PENDING_IN))
        .with_max_pending_outgoing(Some(MAX_PENDING_OUT))
        .with_max_established(Some(MAX_CONNECTIONS))
        .with_max_established_per_peer(Some(MAX_CONNECTIONS_PER_PEER))
}

fn requests(limit: &Limit) -> request_response::Behaviour<PacedCodec> {
    let config = request_response::Config::default()
        .with_request_timeout(REQUEST_TIMEOUT)
        .with_max_concurrent_streams(MAX_STREAMS);
    let codec = PacedCodec(limit.clone());
    request_response::Behaviour::with_codec(codec, [(PROTOCOL, ProtocolSupport::Full)], config)
}

/// Gossipsub has a topic for each run, and relays between peers that lack a connection.
///
/// Anybody can subscribe to a topic. Peer scores serve only to send nothing to a machine that a run refuses.
pub(crate) type Gossip =
    gossipsub::Behaviour<IdentityTransform, MaxCountSubscriptionFilter<RunTopics>>;

const GOSSIP_HEARTBEAT: Duration = Duration::from_millis(700);

/// How long duplicate broadcasts are recognised.
const GOSSIP_MEMORY: Duration = Duration::from_secs(60);

const MAX_TOPIC_LEN: usize = 80;

#[derive(Debug)]
pub(crate) struct RunTopics;

impl TopicSubscriptionFilter for RunTopics {
    fn can_subscribe(&mut self, topic: &TopicHash) -> bool {
        topic.as_str().len() <= MAX_TOPIC_LEN
    }
}

/// All peers learn our topics, so a topic does not reveal its run.
pub(crate) fn topic(run: Hash) -> IdentTopic {
    IdentTopic::new(format!("ffp2p/2/{}", Hash::of(&run.0)))
}

fn gossip(key: &Keypair) -> Result<Gossip, String> {
    let config = gossipsub::ConfigBuilder::default()
        .mesh_n(4)
        .mesh_n_low(2)
        .mesh_n_high(8)
        .mesh_outbound_min(1)
        .heartbeat_interval(GOSSIP_HEARTBEAT)
        .max_transmit_size(MAX_GOSSIP_BUFFER)
        .max_control_messages_sent(MAX_GOSSIP_NAMES)
        // An IDONTWANT message costs as much as the duplicate that it prevents.
        .idontwant_message_size_threshold(MAX_GOSSIP_BUFFER)
        .validation_mode(ValidationMode::Strict)
        .validate_messages()
        .duplicate_cache_time(GOSSIP_MEMORY)
        .flood_publish(true)
        // A machine that has fetched a run's data subscribes again at once, to train.
        .unsubscribe_backoff(Duration::from_secs(1))
        .build()
        .map_err(|error| error.to_string())?;

    let filter = MaxCountSubscriptionFilter {
        filter: RunTopics,
        max_subscribed_topics: MAX_NODES,
        max_subscriptions_per_request: 2 * MAX_NODES,
    };
    let author = MessageAuthenticity::Signed(key.clone());
    Ok(Gossip::new_with_subscription_filter(author, config, filter)?)
}
