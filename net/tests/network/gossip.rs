//! Broadcasts reach every peer, and are relayed only when needed.

use ffp2p_net::{Config, Event, Listen};
use ffp2p_proto::{Checkpoint, Message, ShardId};
use tempfile::tempdir;

use crate::support::{Blobs, Node, config, content, name, pair, run, score, unlisted};

/// Rounds of broadcasts after which all nodes have the same audience.
const MAX_ROUNDS: u64 = 100;

#[tokio::test]
async fn a_peer_that_is_not_connected_is_heard_through_others() {
    let mut hub = Node::start(unlisted()).await;
    let peers = vec![hub.address().await];
    // Nobody can dial these two.
    let hidden = || Config { listen: Listen::At(Vec::new()), peers: peers.clone(), ..unlisted() };
    let mut a = Node::start(hidden()).await;
    let mut b = Node::start(hidden()).await;
    for node in [&mut a, &mut b] {
        node.connected(hub.id()).await;
        hub.connected(node.id()).await;
    }
    a.handle.broadcast(score(1));
    b.wait_for(Event::Received { from: a.id(), message: score(1) }).await;
    assert!(hub.handle.traffic().passed_on > 0);
    let heard = b.handle.traffic();
    assert!(heard.gossip_in > 0 && heard.gossip_in <= heard.bytes_in, "{heard:?}");
}

#[tokio::test]
async fn nothing_is_relayed_in_a_full_mesh() {
    let temp = tempdir().unwrap();
    let mut nodes = Vec::new();
    for _ in 0..3 {
        nodes.push(Node::start(config(temp.path(), Some(run(b"r")))).await);
    }
    let ids: Vec<_> = nodes.iter().map(Node::id).collect();
    for node in &mut nodes {
        let own = node.id();
        for &other in ids.iter().filter(|&&id| id != own) {
            node.connected(other).await;
        }
    }
    let mut passed_on = u64::MAX;
    for round in 0..MAX_ROUNDS {
        nodes.iter().for_each(|node| node.handle.broadcast(score(round)));
        for node in &mut nodes {
            let own = node.id();
            for &from in ids.iter().filter(|&&id| id != own) {
                node.wait_for(Event::Received { from, message: score(round) }).await;
            }
        }
        let now = nodes.iter().map(|node| node.handle.traffic().passed_on).sum();
        if now == passed_on {
            return;
        }
        passed_on = now;
    }
    panic!("{passed_on} broadcasts were passed on in {MAX_ROUNDS} rounds");
}

/// A machine that reads slowly finds several frames in its buffer at once.
#[tokio::test]
async fn a_burst_of_large_broadcasts_arrives_whole() {
    let temp = tempdir().unwrap();
    let (a, mut b) = pair(temp.path(), Blobs::default()).await;
    let shard = ShardId(0);
    let blob = name(&content(1));
    let by = a.id();
    let large = |step| {
        Message::Checkpoints(vec![
            Checkpoint {
                shard,
                step,
                blob,
                by,
                loss_micro: 0,
                basis: 0,
                from: 0
            };
            128
        ])
    };
    (0..20).for_each(|step| a.handle.broadcast(large(step)));
    for step in 0..20 {
        b.wait_for(Event::Received { from: by, message: large(step) }).await;
    }
}
