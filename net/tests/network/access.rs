//! Access control: which nodes pass the handshake, and what both sides report.

use std::time::Duration;

use ffp2p_net::{Allowed, Config, Event, Machine, MachineId, Rejection, Secret, Survey, survey};
use futures::StreamExt as _;
use libp2p::swarm::{SwarmEvent, dummy};
use libp2p::{Multiaddr, Swarm, SwarmBuilder, noise, yamux};

use crate::support::{Node, TIMEOUT, score, unlisted};

fn secret(text: &str) -> Option<Secret> {
    Some(Secret::derive(text).unwrap())
}

fn list(machines: &[MachineId]) -> Option<Allowed> {
    let lines: Vec<_> = machines.iter().map(ToString::to_string).collect();
    Some(Allowed::parse(&lines.join("\n")).unwrap())
}

/// Asserts that a dial from `other` to `node` is rejected, is reported, and leaks nothing about the run.
async fn assert_rejected(
    node: Config,
    other: Config,
    listens: impl Into<Option<Rejection>>,
    dials: Rejection,
) {
    let mut node = Node::start(node).await;
    let there = node.address().await;
    let mut other = Node::start(Config { peers: vec![there.clone()], ..other }).await;
    let at = "127.0.0.1".to_owned();
    let listens = listens.into();
    if let Some(why) = listens {
        node.wait_for(Event::KeptOut { at, why }).await;
    }
    other.wait_for(Event::NotReached { address: there, why: dials.to_string() }).await;
    for (side, refused) in [(&mut node, listens.iter().count()), (&mut other, 1)] {
        let traffic = side.handle.traffic();
        assert_eq!((traffic.bytes_in, traffic.bytes_out), (0, 0));
        let met = |event: &Event| matches!(event, Event::Greeted { .. } | Event::Connected(_));
        assert!(!side.so_far().iter().any(met));
        assert_eq!(side.handle.report().await.unwrap().refused.len(), refused);
    }
}

#[tokio::test]
async fn nodes_with_one_secret_meet() {
    let with = || Config { secret: secret("correct horse"), ..unlisted() };
    let mut a = Node::start(with()).await;
    let mut b = Node::start(Config { peers: vec![a.address().await], ..with() }).await;
    b.connected(a.id()).await;
    a.connected(b.id()).await;
    b.handle.send(a.id(), score(1));
    a.wait_for(Event::Received { from: b.id(), message: score(1) }).await;
}

#[tokio::test]
async fn without_the_secret_nobody_gets_past_the_handshake() {
    let with = |text| Config { secret: secret(text), ..unlisted() };
    let locked = Rejection::Locked;
    let other = Rejection::OtherSecret;
    assert_rejected(with("correct horse"), unlisted(), Rejection::HungUp, locked).await;
    assert_rejected(unlisted(), with("correct horse"), None, other).await;
    assert_rejected(with("correct horse"), with("wrong horse"), Rejection::HungUp, other).await;
}

#[tokio::test]
async fn only_listed_machines_are_admitted() {
    let [attic, kitchen] = [Machine::new(), Machine::new()];
    let ours = attic.id();
    let theirs = kitchen.id();
    let listens = || Config { machine: attic.clone(), allowed: list(&[ours]), ..unlisted() };
    let dials = || Config { machine: kitchen.clone(), ..unlisted() };
    let refuses = Rejection::NotAllowed(theirs);
    let refused = Rejection::NotAllowedThere(theirs);
    assert_rejected(listens(), dials(), refuses, refused).await;
    assert_rejected(dials(), listens(), refused, refuses).await;
    let open = Config { allowed: list(&[ours, theirs]), ..listens() };
    let mut node = Node::start(open).await;
    let mut other = Node::start(Config { peers: vec![node.address().await], ..dials() }).await;
    other.connected(node.id()).await;
    node.connected(other.id()).await;
}

#[tokio::test]
async fn a_locked_run_is_found_as_locked() {
    let mut node = Node::start(Config { secret: secret("correct horse"), ..unlisted() }).await;
    let there = node.address().await;
    let around = || Config { peers: vec![there.clone()], run: None, ..unlisted() };
    let look = |config| survey(config, TIMEOUT, Duration::from_millis(1));
    let found = look(around()).await.unwrap();
    assert_eq!(found, Survey { runs: vec![], locked: vec![there.clone()] });
    let found = look(Config { secret: secret("correct horse"), ..around() }).await.unwrap();
    assert_eq!((found.runs.len(), found.locked.len()), (1, 0));
}

/// A node that has Noise, and neither a secret nor a machine.
fn stranger() -> Swarm<dummy::Behaviour> {
    SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(Default::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|_| dummy::Behaviour)
        .unwrap()
        .build()
}

fn multiaddr(there: &str) -> Multiaddr {
    let (ip, port) = there.split_once(':').unwrap();
    format!("/ip4/{ip}/tcp/{port}").parse().unwrap()
}

/// Repeated failures are reported once, and do not lock out legitimate peers.
#[tokio::test]
async fn a_thousand_failed_handshakes_change_nothing() {
    let with = || Config { secret: secret("correct horse"), ..unlisted() };
    let mut node = Node::start(with()).await;
    let there = node.address().await;
    let mut stranger = stranger();
    for _ in 0..1_000 {
        stranger.dial(multiaddr(&there)).unwrap();
        let refused = async {
            while !matches!(stranger.next().await, Some(SwarmEvent::OutgoingConnectionError { .. }))
            {
            }
        };
        tokio::time::timeout(TIMEOUT, refused).await.expect("the dial was not refused");
    }
    let at = "127.0.0.1".to_owned();
    let why = Rejection::HungUp;
    node.wait_for(Event::KeptOut { at, why }).await;
    let mut friend = Node::start(Config { peers: vec![there], ..with() }).await;
    friend.connected(node.id()).await;
    node.connected(friend.id()).await;
    // There was no further event.
    let told = node.so_far().iter().filter(|event| matches!(event, Event::KeptOut { .. })).count();
    assert_eq!((told, node.handle.report().await.unwrap().refused.len()), (0, 1));
}

/// Older versions start protocol negotiation right after Noise.
#[tokio::test]
async fn a_node_with_another_handshake_is_told_apart() {
    let mut node = Node::start(unlisted()).await;
    let there = node.address().await;
    let mut old = stranger();
    old.dial(multiaddr(&there)).unwrap();
    let old = tokio::spawn(async move { while old.next().await.is_some() {} });
    let at = "127.0.0.1".to_owned();
    node.wait_for(Event::KeptOut { at, why: Rejection::OtherVersion }).await;
    old.abort();
}
