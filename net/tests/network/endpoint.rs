//! Nodes that share an endpoint.

use ffp2p_net::{Config, Endpoint, Event, RunRequests};

use crate::support::{Blobs, Node, run, score, unlisted};

fn in_run(spec: &'static [u8]) -> Config {
    Config { run: Some(run(spec)), ..unlisted() }
}

#[tokio::test]
async fn runs_come_and_go_on_one_port_and_stay_apart() {
    let endpoint = Endpoint::open(&unlisted(), RunRequests::default()).await.unwrap();
    let mut first = Node::on(&endpoint, in_run(b"first"), Blobs::default()).await;
    let mut second = Node::on(&endpoint, in_run(b"second"), Blobs::default()).await;
    let address = first.address().await;
    assert_eq!(second.address().await, address);

    let mut peer = Node::start(Config { peers: vec![address], ..in_run(b"first") }).await;
    peer.connected(first.id()).await;
    first.connected(peer.id()).await;
    peer.handle.broadcast(score(1));
    first.wait_for(Event::Received { from: peer.id(), message: score(1) }).await;

    let old_id = first.id();
    first.handle.shutdown().await;
    peer.wait_for(Event::Disconnected(old_id)).await;
    let mut returned = Node::on(&endpoint, in_run(b"first"), Blobs::default()).await;
    assert_ne!(returned.id(), old_id);
    peer.connected(returned.id()).await;
    returned.connected(peer.id()).await;
    returned.handle.broadcast(score(2));
    peer.wait_for(Event::Received { from: returned.id(), message: score(2) }).await;

    let is_contact = |event: &Event| matches!(event, Event::Connected(_) | Event::Received { .. });
    assert!(!second.so_far().iter().any(is_contact));
}
