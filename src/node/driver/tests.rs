//! Tests of a single node with lost blobs, a failing store or different rounding.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use ffp2p_proto::{Hash, Role};

use super::*;
use crate::{
    data::Data,
    events::Event,
    ff::Negatives,
    model::Model,
    node::Settings,
    spec::{Placement, Run, Spec},
    store::{Disk, Durability, StateDir, StoreError, StoreUser},
    train::{TrainOptions, train},
};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Insertions between two losses.
const BETWEEN: u64 = 60;

const LOSSES: usize = 6;

/// A node without peers.
async fn node(run: Run) -> Node {
    node_with(run, Settings { threads: 1, ..Settings::default() }).await
}

async fn node_with(run: Run, settings: Settings) -> Node {
    let network = ffp2p_net::Config {
        listen: ffp2p_net::Listen::At(vec!["127.0.0.1:0".parse().unwrap()]),
        mdns: false,
        room: ffp2p_net::Room::in_memory("the room of the tests").unwrap(),
        ..ffp2p_net::Config::default()
    };
    let sink = Box::new(|_: &Event| ());
    Node::start(run, network, settings, sink).await.unwrap()
}

async fn close(mut node: Node) {
    node.shell.net.clone().shutdown().await;
    node.answers.close();
    node.shell.close().await.unwrap();
}

/// Trains on one node while blobs are lost. Returns the model and the number of losses.
async fn model_of_a_lossy_node(run: Run) -> (Option<Hash>, usize) {
    let mut node = node(run).await;
    let store = Arc::clone(&node.shell.store);
    let is_over = Arc::new(AtomicBool::new(false));
    let over = Arc::clone(&is_over);
    let losing = std::thread::spawn(move || {
        let mut lost = 0;
        let mut at = BETWEEN;
        while lost < LOSSES && !over.load(Ordering::Relaxed) {
            if store.lose_one(at, lost) {
                lost += 1;
                at += BETWEEN;
            }
            std::thread::yield_now();
        }
        lost
    });
    let (_control, controls) = mpsc::channel(1);
    let worked = tokio::time::timeout(TIMEOUT, node.work(controls, std::future::pending())).await;
    is_over.store(true, Ordering::Relaxed);
    worked.expect("the run does not end").unwrap();
    // Repeating the same final checkpoints keeps the model; different ones retract it.
    let ends: Vec<_> =
        node.state.snapshot().furthest.iter().map(|(checkpoint, _)| *checkpoint).collect();
    let seal = node.state.seal().unwrap();
    let with = |checkpoints| crate::node::completion::Final {
        checkpoints,
        provenance: Vec::new(),
        seal: seal.clone(),
        score_parts: Vec::new(),
    };
    assert!(node.shell.completion.complete(with(ends.clone())));
    let model = node.shell.completion.model();
    assert!(!node.shell.completion.complete(with(ends[1..].to_vec())));
    close(node).await;
    (model, losing.join().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn a_store_that_loses_blobs_changes_nothing() {
    for placement in [Placement::SingleLayer, Placement::AllLayers] {
        let settings = Spec::builder().layers([784, 12, 12]).epochs(10).batch_size(20);
        let settings = settings.chapter_steps(10).negatives(Negatives::Adaptive);
        let data = Data::open("digits:400+40").unwrap();
        let run = settings.placement(placement).check(data).unwrap();
        let options = TrainOptions { threads: 1, ..TrainOptions::default() };
        let expected = train(&run, options, &mut |_: &Event| ()).unwrap().hash();
        let (model, lost) = model_of_a_lossy_node(run).await;
        assert_eq!(model, Some(expected), "{placement:?}");
        assert!(lost > 0, "{placement:?}: nothing was lost");
    }
}

/// Not even after `Resume`.
#[tokio::test(flavor = "multi_thread")]
async fn a_machine_that_rounds_differently_takes_no_work() {
    let data = Data::open("digits:400+40").unwrap();
    let Run { spec, data, .. } = Spec::builder().layers([784, 12]).check(data).unwrap();
    for rounding in ["7", "0"] {
        let rounding = serde_json::from_str(rounding).unwrap();
        let spec = Spec { rounding, ..spec.clone() };
        let role = if spec.is_trainable_here() { Role::Worker } else { Role::Paused };
        let mut node = node(Run { spec, data: data.clone(), start: None }).await;
        node.on_control(Control::Resume).unwrap();
        assert_eq!(node.state.snapshot().peers[0].role, role);
        close(node).await;
    }
}

/// A cancelled read must not be reported as a lost checkpoint.
#[tokio::test(flavor = "multi_thread")]
async fn cancelled_scoring_reports_nothing() {
    let data = Data::open("digits:400+40").unwrap();
    let run = Spec::builder().layers([784, 12]).check(data).unwrap();
    let mut node = node(run).await;
    let completion = &mut node.shell.completion;
    completion.score(1, None, vec![Hash([0; 32])]);
    assert_eq!(completion.next().await.unwrap().unwrap().len(), 2, "a lost one, and no score");
    completion.cancel();
    completion.score(1, None, vec![Hash([0; 32])]);
    assert!(completion.next().await.unwrap().unwrap().is_empty());
    close(node).await;
}

#[tokio::test]
async fn a_named_store_that_fails_at_the_end_costs_no_model() {
    let settings = Spec::builder().layers([784, 8]).epochs(1).batch_size(20);
    let run = settings.check(Data::open("digits:200+20").unwrap()).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let broken = |name: &str| {
        let disk = Disk::open(&folder.path().join(name), &run.spec).unwrap();
        std::fs::remove_dir(disk.blobs()).unwrap();
        (Some(disk), Some(folder.path().join(name).join("model")), Durability::Required)
    };
    let (disk, out, durability) = broken("train");
    let options = TrainOptions { disk, out, durability, ..TrainOptions::default() };
    let model = train(&run, options, &mut |_: &Event| ()).unwrap();
    let (disk, out, durability) = broken("node");
    let settings = Settings { disk, out, durability, ..Settings::default() };
    let node = node_with(run, settings).await;
    let ended = tokio::time::timeout(TIMEOUT, node.run(mpsc::channel(1).1)).await.unwrap();
    assert!(matches!(ended, Err(NodeError::Store(_))), "{ended:?}");
    for name in ["train/model", "node/model"] {
        assert_eq!(Model::load(&folder.path().join(name)).unwrap().hash(), model.hash());
    }
}

#[tokio::test]
async fn a_locked_run_is_not_resumed_without_its_lock() {
    let folder = tempfile::tempdir().unwrap();
    let run = Spec::builder().layers([784, 8]).check(Data::open("digits:200+20").unwrap()).unwrap();
    let state = StateDir::at(folder.path().join("runs"));
    let claim = || state.claim(&run.spec, StoreUser::Node).unwrap();
    let start = |disk, room| {
        let listen = ffp2p_net::Listen::At(vec!["127.0.0.1:0".parse().unwrap()]);
        let network = ffp2p_net::Config { listen, mdns: false, room, ..Default::default() };
        let settings = Settings { threads: 1, disk: Some(disk), ..Settings::default() };
        Node::start(run.clone(), network, settings, Box::new(|_: &Event| ()))
    };
    let secret = ffp2p_net::Room::in_memory("eight or more").unwrap();
    let first = claim();
    let second = claim();
    close(start(first, secret.clone()).await.unwrap()).await;
    for disk in [claim(), second] {
        let error = start(disk, ffp2p_net::Room::in_folder(folder.path())).await.unwrap_err();
        assert!(matches!(error, NodeError::Store(StoreError::Locked { .. })), "{error}");
    }
    close(start(claim(), secret).await.unwrap()).await;
}
