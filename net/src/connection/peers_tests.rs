//! Tests of audience digests, silence and addresses.

use ffp2p_proto::{Config, MAX_MEMBERS};

use super::*;

fn greeting() -> Greeting {
    Greeting::new("node", "a")
}

fn node(number: u8) -> NodeId {
    NodeId([number; 32])
}

fn far() -> Multiaddr {
    "/ip4/10.0.0.7/tcp/4477".parse().unwrap()
}

/// A table with one peer that has not introduced itself.
fn with_one(now: Instant) -> (Peers, PeerId) {
    let id = PeerId::random();
    let mut peers = Peers::new(greeting());
    peers.insert(id, Peer::new(node(1), MachineId([1; 32]), &far(), now));
    (peers, id)
}

#[test]
fn nodes_that_all_hear_each_other_have_one_audience() {
    let now = Instant::now();
    let topic = TopicHash::from_raw("run");
    let seen_from = |me: u8| {
        let mut peers = Peers::new(greeting());
        for number in (1..=3).filter(|&number| number != me) {
            let id = peers.add_for_tests(number, &far(), None, false, now);
            peers.set_subscribed(&id, topic.clone(), true);
        }
        peers
    };
    let digest = |me, peers: &Peers| peers.audience_digest(node(me), &topic, now);
    let one = seen_from(1);
    let mut two = seen_from(2);
    assert_eq!(digest(1, &one), digest(2, &two));
    let later = one.audience_digest(node(1), &topic, now + AUDIENCE);
    assert_ne!(digest(1, &one), later, "nobody was heard lately");
    for change in [
        |peer: &mut Peer| peer.topics.clear(),
        |peer: &mut Peer| peer.topics = [TopicHash::from_raw("other")].into(),
    ] {
        two = seen_from(2);
        two.all.values_mut().next().into_iter().for_each(change);
        assert_ne!(digest(1, &one), digest(2, &two));
    }
}

#[test]
fn the_audience_timeout_lies_between_heartbeat_and_failure_timeout() {
    let decisions = Config::default();
    let audience = u64::try_from(AUDIENCE.as_millis()).unwrap();
    assert!(
        (decisions.heartbeat_interval_ms(MAX_MEMBERS)..decisions.silent_ms).contains(&audience)
    );
}

#[test]
fn any_traffic_resets_the_silence_timeout() {
    let now = Instant::now();
    let (mut peers, id) = with_one(now);
    assert!(!peers.is_silent(&PeerId::random(), now + 2 * SILENCE_TIMEOUT));
    assert!(!peers.is_silent(&id, now) && peers.is_silent(&id, now + SILENCE_TIMEOUT));
    peers.heard(&id, now + SILENCE_TIMEOUT);
    assert!(!peers.is_silent(&id, now + SILENCE_TIMEOUT));
}

#[test]
fn the_address_of_the_connection_comes_first_and_loopback_is_for_this_host() {
    let now = Instant::now();
    let (peers, id) = with_one(now);
    let all = ["/ip4/127.0.0.1/tcp/4477", "/ip4/10.9.9.9/tcp/4477", "/ip4/10.0.0.7/tcp/4477"];
    let all = all.map(|address| address.parse().unwrap());
    assert_eq!(peers.usable(&id, &all), [all[2].clone(), all[1].clone()]);
    assert!(peers.usable(&PeerId::random(), &all).is_empty());
}

#[test]
fn a_peer_is_at_each_of_its_addresses() {
    let (mut peers, id) = with_one(Instant::now());
    let [v4, v6, other] = ["10.0.0.7", "fe80::7", "fe80::8"].map(|ip| ip.parse().unwrap());
    assert!(peers.any_at(&v4) && !peers.any_at(&v6));
    peers.learn(&id, ["/ip6/fe80::7/tcp/4477".parse().unwrap()]);
    assert!(peers.any_at(&v6) && !peers.any_at(&other));
}
