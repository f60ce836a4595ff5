//! Nodes that share an endpoint, and the allow list that travels with a run.

use ffp2p_net::{Allowed, Config, Endpoint, Event, Machine, RunRequests};

use crate::support::{Blobs, Node, content, name, run, score, unlisted};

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

#[tokio::test]
async fn a_helper_enforces_the_allow_list_of_the_run() {
    let data = content(1_000);
    let blob = name(&data);
    let run = run(b"private").id;
    let config = in_run(b"private");
    let list = Allowed::parse(&config.machine.id().to_string()).unwrap();
    let endpoint = Endpoint::open(&config, RunRequests::default()).await.unwrap();
    let mut helper = Node::on(&endpoint, config, Blobs([(blob.hash, data.clone())].into())).await;
    let peers = vec![helper.address().await];
    let dialing = || Config { peers: peers.clone(), machine: Machine::new(), ..in_run(b"private") };
    let mut stranger = Node::start(dialing()).await;
    helper.connected(stranger.id()).await;
    stranger.connected(helper.id()).await;

    let config = Config { allowed: Some(list.clone()), ..dialing() };
    let requests = RunRequests::default();
    requests.ask(run, &config.machine, 1, Some(&list));
    let endpoint = Endpoint::open(&config, requests).await.unwrap();
    let mut owner = Node::on(&endpoint, config, Blobs::default()).await;
    helper.connected(owner.id()).await;
    helper.wait_for(Event::Disconnected(stranger.id())).await;
    owner.connected(helper.id()).await;

    helper.handle.broadcast(score(1));
    owner.wait_for(Event::Received { from: helper.id(), message: score(1) }).await;
    owner.handle.fetch(blob, helper.id());
    owner.wait_for(Event::Fetched { blob, bytes: data }).await;

    stranger.handle.fetch(blob, helper.id());
    stranger.until(|event| matches!(event, Event::FetchFailed { .. }).then_some(())).await;
    assert!(stranger.handle.fetch_spec(helper.id(), run).await.is_err());
    assert!(!stranger.so_far().iter().any(|event| matches!(event, Event::Received { .. })));
}
