//! Access control: which nodes pass the handshake, and what both sides report.

use std::time::Duration;

use ffp2p_net::{Config, Event, Exit, Rejection, Room, Survey, survey};
use futures::StreamExt as _;
use libp2p::swarm::{SwarmEvent, dummy};
use libp2p::{Multiaddr, Swarm, SwarmBuilder, noise, yamux};

use crate::support::{Node, TIMEOUT, config, run, score, unlisted};

fn room(code: &str) -> Room {
    Room::in_memory(code).unwrap()
}

async fn until_kept_out(node: &mut Node) {
    let is_kept_out = |event| matches!(event, Event::KeptOut { why: Rejection::OtherRoom, .. });
    let waiting = async { while !is_kept_out(node.events.recv().await.unwrap()) {} };
    tokio::time::timeout(TIMEOUT, waiting).await.unwrap();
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
    let with = || Config { room: room("correct horse"), ..unlisted() };
    let mut a = Node::start(with()).await;
    let mut b = Node::start(Config { peers: vec![a.address().await], ..with() }).await;
    b.connected(a.id()).await;
    a.connected(b.id()).await;
    b.handle.send(a.id(), score(1));
    a.wait_for(Event::Received { from: b.id(), message: score(1) }).await;
}

#[tokio::test]
async fn without_the_secret_nobody_gets_past_the_handshake() {
    let with = |text| Config { room: room(text), ..unlisted() };
    let other = Rejection::OtherRoom;
    assert_rejected(with("correct horse"), with("wrong horse"), Rejection::HungUp, other).await;
}

#[tokio::test]
async fn a_node_meets_those_who_kept_it_out_once_it_has_their_code() {
    let folder = tempfile::tempdir().unwrap();
    let own = room("wrong horse");
    let with = |room| Config { room, ..config(folder.path(), Some(run(b"r"))) };
    let first = Node::start(with(room("correct horse"))).await;
    let mut second = Node::start(with(own.clone())).await;
    until_kept_out(&mut second).await;

    own.enter("correct horse").unwrap();
    second.connected(first.id()).await;
    assert_eq!(second.handle.report().await.unwrap().locked(), [""; 0]);
}

/// The removed node is not asked to leave, as if it ignored that.
#[tokio::test]
async fn a_new_code_reaches_all_but_the_removed_machine() {
    let folder = tempfile::tempdir().unwrap();
    let configs = [(); 3].map(|()| config(folder.path(), Some(run(b"r"))));
    let mut remover = Node::start(configs[0].clone()).await;
    let mut member = Node::start(configs[1].clone()).await;
    let mut removed = Node::start(configs[2].clone()).await;
    for other in [member.id(), removed.id()] {
        remover.connected(other).await;
    }
    member.connected(removed.id()).await;
    let old = configs[0].room.code().unwrap();

    configs[0].room.renew(&[configs[2].machine.id()], &[]).unwrap();
    for node in [&mut remover, &mut member] {
        node.wait_for(Event::Disconnected(removed.id())).await;
    }
    until_kept_out(&mut removed).await;
    let codes = configs.each_ref().map(|config| config.room.code().unwrap());
    assert!(codes[0] != old && codes[1] == codes[0] && codes[2] == old);
    member.handle.send(remover.id(), score(1));
    remover.wait_for(Event::Received { from: member.id(), message: score(1) }).await;

    remover.handle.dismiss(configs[1].machine.id());
    remover.wait_for(Event::Disconnected(member.id())).await;
    assert_eq!(configs[1].room.exit(), Some(Exit::Removed));
}

#[tokio::test]
async fn a_locked_run_is_found_as_locked() {
    let mut node = Node::start(Config { room: room("correct horse"), ..unlisted() }).await;
    let there = node.address().await;
    let around = || Config { peers: vec![there.clone()], run: None, ..unlisted() };
    let look = |config| survey(config, TIMEOUT, Duration::from_millis(1));
    let found = look(around()).await.unwrap();
    assert_eq!(found, Survey { runs: vec![], locked: vec![there.clone()] });
    let found = look(Config { room: room("correct horse"), ..around() }).await.unwrap();
    assert_eq!((found.runs.len(), found.locked.len()), (1, 0));
}

/// A node that has Noise, and no machine.
fn stranger(prologue: &[u8]) -> Swarm<dummy::Behaviour> {
    SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(
            Default::default(),
            |key: &_| noise::Config::new(key).map(|noise| noise.with_prologue(prologue.to_vec())),
            yamux::Config::default,
        )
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
    let with = || Config { room: room("correct horse"), ..unlisted() };
    let mut node = Node::start(with()).await;
    let there = node.address().await;
    let mut stranger = stranger(&[]);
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
    assert_eq!(node.handle.report().await.unwrap().refused.len(), 1);
    let mut friend = Node::start(Config { peers: vec![there], ..with() }).await;
    friend.connected(node.id()).await;
    node.connected(friend.id()).await;
    // There was no further event, and that address has now shown the code.
    let told = node.so_far().iter().filter(|event| matches!(event, Event::KeptOut { .. })).count();
    assert_eq!((told, node.handle.report().await.unwrap().refused.len()), (0, 0));
}

/// Older versions start protocol negotiation right after Noise.
#[tokio::test]
async fn a_node_with_another_handshake_is_told_apart() {
    let mut node = Node::start(Config { room: room("correct horse"), ..unlisted() }).await;
    let there = node.address().await;
    let key = "d6ff589a1adae7ad4757121ec768fd0c4e80b57e60e6a97553f3172498f983ef";
    let mut old = stranger(&ffp2p_proto::Hash::from_hex(key).unwrap().0);
    old.dial(multiaddr(&there)).unwrap();
    let old = tokio::spawn(async move { while old.next().await.is_some() {} });
    let at = "127.0.0.1".to_owned();
    node.wait_for(Event::KeptOut { at, why: Rejection::OtherVersion }).await;
    old.abort();
}
