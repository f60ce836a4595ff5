//! A real node inside the test's own process.
//!
//! It listens on loopback, trains with one thread, and ends with its run.

use ffp2p::{
    events::{Event, EventSink},
    node::{Listen, Network, Node, Room, Settings},
    spec::Run,
};
use ffp2p_proto::Config;

/// The network of a node on this host that knows these others.
pub(crate) fn local(name: &str, peers: Vec<String>) -> Network {
    let listen = Listen::At(vec!["127.0.0.1:0".parse().unwrap()]);
    let name = name.to_owned();
    let room = Room::in_memory(super::SECRET).unwrap();
    Network { listen, peers, mdns: false, name, room, ..Network::default() }
}

/// Starts a node of `run`; `hear` gets its events.
pub(crate) async fn start(
    run: Run,
    network: Network,
    config: Config,
    hear: impl FnMut(&Event) + Send + 'static,
) -> Node {
    let config = Config { exit_when_done: true, ..config };
    let settings = Settings { threads: 1, config, ..Settings::default() };
    let sink: Box<dyn EventSink> = Box::new(hear);
    Node::start(run, network, settings, sink).await.unwrap()
}
