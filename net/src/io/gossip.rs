//! The settings of gossipsub, which has a topic for each run, and relays between peers that lack a connection.
//!
//! Anybody can subscribe to a topic. Peer scores serve only to send nothing to a machine that a run refuses.

use std::time::Duration;

use ffp2p_proto::Hash;
use libp2p::PeerId;
use libp2p::gossipsub::{
    self, IdentTopic, IdentityTransform, MaxCountSubscriptionFilter, MessageAuthenticity,
    PeerScoreParams, PeerScoreThresholds, TopicHash, TopicSubscriptionFilter, ValidationMode,
};
use libp2p::identity::Keypair;

use crate::wire::limits::{MAX_GOSSIP_BUFFER, MAX_GOSSIP_NAMES, MAX_NODES};

pub(crate) type Gossip =
    gossipsub::Behaviour<IdentityTransform, MaxCountSubscriptionFilter<RunTopics>>;

const GOSSIP_HEARTBEAT: Duration = Duration::from_millis(700);

/// How long duplicate broadcasts are recognised.
const GOSSIP_MEMORY: Duration = Duration::from_secs(60);

const MAX_TOPIC_LEN: usize = 80;

const MUTED_SCORE: f64 = -2.0;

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

pub(crate) fn set_muted(gossip: &mut Gossip, peer: &PeerId, is_muted: bool) {
    gossip.set_application_score(peer, if is_muted { MUTED_SCORE } else { 0.0 });
}

pub(super) fn new(key: &Keypair) -> Result<Gossip, String> {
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
    let mut gossip = Gossip::new_with_subscription_filter(author, config, filter)?;
    let weights = PeerScoreParams {
        app_specific_weight: 1.0,
        ip_colocation_factor_weight: 0.0,
        behaviour_penalty_weight: 0.0,
        slow_peer_weight: 0.0,
        retain_score: Duration::ZERO,
        ..PeerScoreParams::default()
    };
    let thresholds = PeerScoreThresholds {
        gossip_threshold: MUTED_SCORE / 2.0,
        publish_threshold: MUTED_SCORE / 2.0,
        // The subscriptions of a muted peer still count, for the next run.
        graylist_threshold: 2.0 * MUTED_SCORE,
        opportunistic_graft_threshold: 0.0,
        ..PeerScoreThresholds::default()
    };
    gossip.with_peer_score(weights, thresholds)?;
    Ok(gossip)
}
