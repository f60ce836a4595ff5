//! Tests of tie-breaking, retries and limits when dialing discovered peers.

use libp2p::identity::Keypair;

use super::*;
use crate::connection::backoff::MAX_BACKOFF;

/// Two ids, the smaller one first.
fn ids() -> (PeerId, PeerId) {
    let id = || Keypair::generate_ed25519().public().to_peer_id();
    let a = id();
    let b = id();
    (a.min(b), a.max(b))
}

fn address() -> Multiaddr {
    "/ip4/127.0.0.1/tcp/4001".parse().unwrap()
}

#[test]
fn the_smaller_id_dials_at_once_and_the_larger_one_waits() {
    let (small, large) = ids();
    let now = Instant::now();
    let mut first = DiscoveredPeers::new(small);
    first.add(large, Via::Mdns, [address()], now);
    assert_eq!(first.due(now, |_| false), [(large, vec![address()])]);
    let mut second = DiscoveredPeers::new(large);
    second.add(small, Via::Mdns, [address()], now);
    assert!(second.due(now, |_| false).is_empty());
    assert!(second.due(now + TIE_BREAK, |_| true).is_empty());
    assert_eq!(second.due(now + TIE_BREAK, |_| false).len(), 1);
}

#[test]
fn a_peer_is_abandoned_until_it_is_rediscovered() {
    let (small, large) = ids();
    let mut now = Instant::now();
    let mut discovered = DiscoveredPeers::new(small);
    discovered.add(large, Via::Mdns, [address()], now);
    discovered.connected(&large);
    discovered.expired(&large, address());
    let mut attempts = 0;
    for _ in 0..2 * MAX_ATTEMPTS {
        attempts += discovered.due(now, |_| false).len();
        now += 2 * MAX_BACKOFF;
    }
    assert_eq!(attempts, MAX_ATTEMPTS as usize);
    discovered.add(large, Via::Mdns, [address()], now);
    assert_eq!(discovered.due(now, |_| false).len(), 1);
}

#[test]
fn a_blocked_peer_is_not_dialed() {
    let (small, large) = ids();
    let now = Instant::now();
    let mut discovered = DiscoveredPeers::new(small);
    discovered.add(large, Via::Mdns, [address()], now);
    assert!(discovered.block(large) && !discovered.block(large));
    discovered.add(large, Via::Mdns, [address()], now);
    assert!(discovered.due(now, |_| false).is_empty());
}

#[test]
fn an_address_that_is_ours_too_is_not_dialed() {
    let (small, large) = ids();
    let now = Instant::now();
    let mut discovered = DiscoveredPeers::new(small);
    let other: Multiaddr = "/ip4/10.0.0.2/tcp/4477".parse().unwrap();
    discovered.add(large, Via::Peer, [address(), other.clone()], now);
    discovered.listening(vec![address()]);
    assert_eq!(discovered.due(now, |_| false), [(large, vec![other.clone()])]);
    discovered.listening(vec![address(), other]);
    assert!(discovered.due(now + 2 * MAX_BACKOFF, |_| false).is_empty());
}

#[test]
fn our_own_id_is_not_dialed() {
    let (own, _) = ids();
    let now = Instant::now();
    let mut discovered = DiscoveredPeers::new(own);
    discovered.add(own, Via::Mdns, [address()], now);
    assert!(discovered.due(now, |_| false).is_empty());
}

#[test]
fn errors_are_kept_until_the_peer_connects_or_expires() {
    let (small, large) = ids();
    let now = Instant::now();
    let mut discovered = DiscoveredPeers::new(small);
    let full = address().with_p2p(large).unwrap();
    discovered.add(large, Via::Mdns, [full.clone(), address()], now);
    assert_eq!(discovered.due(now, |_| false), [(large, vec![address()])]);
    let fail = |discovered: &mut DiscoveredPeers| {
        discovered.failed(&large, vec![(full.clone(), "x".to_owned())])
    };
    fail(&mut discovered);
    let missing =
        UnreachablePeer { via: Via::Mdns, tried: vec![("127.0.0.1:4001".into(), "x".into())] };
    assert_eq!(discovered.unreached(), [missing]);
    discovered.connected(&large);
    discovered.answered(&large);
    assert!(discovered.unreached().is_empty());
    discovered.expired(&large, full.clone());
    fail(&mut discovered);
    assert_eq!(discovered.unreached()[0].via, Via::Met);
    discovered.remove_address(&large, full.clone());
    assert!(discovered.unreached().is_empty());
    discovered.add(large, Via::Mdns, [address()], now);
    fail(&mut discovered);
    discovered.expired(&large, full.clone());
    assert!(discovered.unreached().is_empty());
}

#[test]
fn the_table_and_the_addresses_of_a_peer_are_bounded() {
    let now = Instant::now();
    let mut discovered = DiscoveredPeers::new(PeerId::random());
    let many = |port: usize| format!("/ip4/10.0.0.1/tcp/{port}").parse().unwrap();
    for _ in 0..=MAX_DISCOVERED {
        discovered.add(PeerId::random(), Via::Mdns, (1..=MAX_ADDRESSES + 1).map(many), now);
    }
    let due = discovered.due(now + TIE_BREAK, |_| false);
    assert_eq!(due.len(), MAX_DISCOVERED);
    assert!(due.iter().all(|(_, addresses)| addresses.len() == MAX_ADDRESSES));
}

#[test]
fn dials_from_peer_exchange_are_rate_limited() {
    let (small, large) = ids();
    let now = Instant::now();
    let mut discovered = DiscoveredPeers::new(small);
    let many = |port: usize| format!("/ip4/10.0.0.1/tcp/{port}").parse().unwrap();
    for _ in 0..MAX_DISCOVERED {
        let peer = PeerId::random();
        discovered.add(peer, Via::Peer, (1..=MAX_ADDRESSES).map(many), now);
        discovered.connected(&peer);
    }
    let mut dialed = BTreeSet::new();
    for second in 0..40 {
        let mut count = 0;
        for tenth in 0..10 {
            let now = now + Duration::from_millis(2_000 + second * 1_000 + tenth * 100);
            let due = discovered.due(now, |_| false);
            count += due.iter().map(|(_, addresses)| addresses.len()).sum::<usize>();
            dialed.extend(due.into_iter().map(|(peer, _)| peer));
        }
        assert!(count <= MAX_INDIRECT_DIALS, "{count} in a second");
    }
    assert_eq!(dialed.len(), 40 * MAX_INDIRECT_DIALS / MAX_ADDRESSES, "each has its turn");
    // A directly discovered peer still gets a slot, and is dialed at once.
    discovered.add(large, Via::Mdns, [address()], now);
    assert!(discovered.due(now + TIE_BREAK, |_| false).iter().any(|(peer, _)| *peer == large));
}

#[test]
fn a_peer_at_our_own_address_is_not_behind_a_firewall() {
    let at = |ip: &str, port: u16| format!("/ip4/{ip}/tcp/{port}").parse::<Multiaddr>().unwrap();
    for (ip, port) in [("10.0.0.7", None), ("10.0.0.8", Some("42956"))] {
        let mut table = DiscoveredPeers::new(PeerId::random());
        let peer = PeerId::random();
        table.listening(vec![at("10.0.0.7", 4477)]);
        table.add(peer, Via::Mdns, [at(ip, 42956)], Instant::now());
        table.failed(&peer, vec![(at(ip, 42956), "timed out".to_owned())]);
        assert_eq!(table.unreached()[0].behind_firewall(), port);
    }
}

#[test]
fn a_peer_behind_a_firewall_is_dialed_for_as_long_as_it_is_announced() {
    let (small, large) = ids();
    let mut now = Instant::now();
    let mut discovered = DiscoveredPeers::new(small);
    discovered.add(large, Via::Mdns, [address()], now);
    for _ in 0..10 * MAX_ATTEMPTS {
        assert_eq!(discovered.due(now, |_| false).len(), 1);
        now += SLOW_RETRY + 2 * MAX_BACKOFF;
    }
}

#[test]
fn every_new_address_is_dialed_after_any_number_of_moves() {
    let (small, large) = ids();
    let mut now = Instant::now();
    let mut discovered = DiscoveredPeers::new(small);
    for network in 0..50 {
        let at = |host| format!("/ip4/10.0.{network}.{host}/tcp/1").parse::<Multiaddr>().unwrap();
        discovered.add(large, Via::Mdns, (1..=10).map(at), now);
        // What other peers list must not displace them.
        discovered.add(large, Via::Peer, (100..200).map(at), now);
        let mut dialed = Vec::new();
        for _ in 0..3 {
            now += 2 * MAX_BACKOFF;
            dialed.extend(discovered.due(now, |_| false).remove(0).1);
        }
        assert!((1..=10).all(|host| dialed.contains(&at(host))), "{network}: {dialed:?}");
        discovered.connected(&large);
    }
}

#[test]
fn the_lan_is_dialed_first_however_many_containers_a_peer_has() {
    let (small, large) = ids();
    let lan: Multiaddr = "/ip4/10.0.0.2/tcp/4477".parse().unwrap();
    let bridge = |number| format!("/ip6/fe80::{number}/tcp/4477").parse::<Multiaddr>().unwrap();
    for (before, after) in [(0, 200), (5, 30), (100, 100), (200, 0)] {
        let mut now = Instant::now();
        let mut discovered = DiscoveredPeers::new(small);
        let all = (0..before).map(bridge).chain([lan.clone()]);
        discovered.add(large, Via::Mdns, all.chain((before..before + after).map(bridge)), now);
        for _ in 0..5 {
            assert_eq!(discovered.due(now, |_| false)[0].1[0], lan, "{before} and {after}");
            now += 2 * MAX_BACKOFF;
        }
    }
}

#[test]
fn a_heard_peer_is_awaited_until_it_answers_or_its_likeliest_address_fails() {
    let (small, large) = ids();
    let now = Instant::now();
    let [bridge, lan] = ["/ip6/fe80::1/tcp/1", "/ip4/10.0.0.2/tcp/1"].map(|at| at.parse().unwrap());
    let awaited =
        |table: &DiscoveredPeers| Some(table.unreached().first()?.awaited_at()?.to_owned());
    let mut table = DiscoveredPeers::new(small);
    for (at, shown) in [(bridge, "[fe80::1]:1"), (lan, "10.0.0.2:1")] {
        table.add(large, Via::Mdns, [Multiaddr::clone(&at)], now);
        assert_eq!(awaited(&table).as_deref(), Some(shown));
        assert_eq!(table.unreached()[0].behind_firewall(), None);
        table.failed(&large, vec![(at, "timed out".to_owned())]);
        assert_eq!(awaited(&table), None);
    }
    table.connected(&large);
    assert!(awaited(&table).is_some());
    table.answered(&large);
    assert!(table.unreached().is_empty());
}
