//! Several keys help with the features of photos, and all forge them alike, so that each would confirm the others.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use ffp2p_net::{BlobSource, Config, Event, NoBlobs, RunInfo, spawn};
use ffp2p_proto::{BlobRef, Hash, NodeId};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::{
    commands::features::{backbone_and_photos, write_many_photos},
    support::{events, limit::within, machines::Machines, says},
};

const KEYS: usize = 4;
const PHOTO_BYTES: u64 = 3 * 96 * 96;
const MAX_PHOTOS: u64 = 64;

fn forgery(photos: u64) -> Bytes {
    vec![7; 960 * photos as usize].into()
}

struct Forgeries;

impl BlobSource for Forgeries {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        (1..=MAX_PHOTOS).map(forgery).find(|features| Hash::of(features) == *hash)
    }
}

/// The first machine, and the id under which it waits for helpers.
async fn find_owner(config: Config) -> (NodeId, Hash) {
    let (_net, mut events) = spawn(config, Arc::new(NoBlobs)).await.unwrap();
    loop {
        if let Event::OtherRun { peer, run, .. } = events.recv().await.unwrap() {
            return (peer, run);
        }
    }
}

/// Answers every lease at once, without a look at its photos.
async fn forge(config: Config, owner: NodeId, ready: mpsc::Sender<()>) {
    let (net, _events) = spawn(config, Arc::new(Forgeries)).await.unwrap();
    let mut ready = Some(ready);
    let mut polls = tokio::time::interval(Duration::from_millis(100));
    loop {
        polls.tick().await;
        let Some(bulletin) = net.fetch_bulletin(owner).await else { continue };
        let Ok(state) = serde_json::from_slice::<Value>(&bulletin) else { continue };
        let leases: Vec<BlobRef> = serde_json::from_value(state["leases"].clone()).unwrap();
        let result = |piece: BlobRef| json!({"piece": piece.hash, "features": Hash::of(&forgery(piece.size / PHOTO_BYTES))});
        let results = Vec::from_iter(leases.into_iter().map(result));
        net.post(json!({"backbone": state["backbone"], "results": results}).to_string().into());
        ready.take_if(|_| !state["backbone"].is_null());
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn keys_that_vouch_for_each_others_features_are_all_found() {
    let folder = backbone_and_photos();
    write_many_photos(folder.path(), 600);
    let flag = |name: &str, file: &str| format!("--{name}={}", folder.path().join(file).display());
    let job = [&flag("data", "pets")[..], &flag("features", "net.safetensors"), "--epochs=1"];
    let machines = Machines::on_this_host();
    // The pause leaves all keys time to arrive.
    machines.local(0, &["pause"]);
    let mut owner = machines.join(0, &[&["--share-photos"], &job[..]].concat());

    let config = |run: Option<Hash>| Config {
        rendezvous: Some(machines.folder("meet")),
        visits: true,
        run: run.map(|id| RunInfo { id, spec: Bytes::new(), name: None, data: None }),
        ..crate::support::inside::local("node", Vec::new())
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let arrival = async {
        let (node, id) = find_owner(config(None)).await;
        let (ready, mut all_ready) = mpsc::channel(1);
        for _ in 0..KEYS {
            tokio::spawn(forge(config(Some(id)), node, ready.clone()));
        }
        drop(ready);
        all_ready.recv().await
    };
    runtime.block_on(within(super::BOUND, arrival)).unwrap();
    machines.local(0, &["resume"]);

    let tally = owner.wait_for("its tally", says("this machine computed the features"));
    assert!(!tally["message"].to_string().contains("those of"), "{tally}");
    for _ in 0..KEYS {
        owner.wait_for("a conviction", says("sent wrong features"));
    }
    let model = owner.wait("done")["model"].clone();
    let alone = events(&machines.local(1, &[&["train", "--json"], &job[..]].concat()));
    assert_eq!(alone.iter().rfind(|event| event["event"] == "done").unwrap()["model"], model);
}
