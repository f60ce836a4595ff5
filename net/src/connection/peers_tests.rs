//! Tests of silence and addresses.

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
fn any_traffic_resets_the_silence_timeout() {
    let now = Instant::now();
    let (mut peers, id) = with_one(now);
    peers.pulse(&id).unwrap().ping(now);
    assert!(!peers.is_silent(&PeerId::random(), now + 2 * SILENT));
    assert!(!peers.is_silent(&id, now) && peers.is_silent(&id, now + SILENT));
    peers.pulse(&id).unwrap().hear(now + SILENT);
    assert!(!peers.is_silent(&id, now + SILENT));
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
