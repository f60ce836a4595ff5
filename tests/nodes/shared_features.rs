//! Machines that wait for a run compute the features of its photos.

use std::fs;

use serde_json::Value;

use crate::{
    commands::features::{backbone_and_photos, on, write_many_photos},
    support::{Node, Outcome, events, said},
};

fn wait_for_note(node: &mut Node, words: &str) -> String {
    let has_words =
        |event: &Value| event["message"].as_str().is_some_and(|message| message.contains(words));
    node.wait_for(words, has_words)["message"].to_string()
}

#[test]
#[ignore = "long: run by .ci/run"]
fn helpers_compute_features_and_a_kill_changes_nothing() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    // Enough work to outlast the helpers' search for the run.
    write_many_photos(folder, 700);
    let spec = [
        "--json",
        "--data=folder:pets",
        "--features=net.safetensors+net.safetensors",
        "--epochs=1",
    ];
    let join = |machine: &str, flags: &[&str]| {
        let models = folder.join(machine).join("ffp2p/models");
        fs::create_dir_all(&models).unwrap();
        fs::copy(folder.join("net.safetensors"), models.join("resnet18.safetensors")).unwrap();
        let common = ["join", "--no-mdns", "--threads=1", "--store=none", "--node-name", machine];
        Node::start(on(folder, machine, &[&common[..], flags].concat()))
    };
    let mut owner = join("owner", &[&["--share-photos", "--name=pets"], &spec[..]].concat());
    wait_for_note(&mut owner, "photos leave this machine");
    let [mut helper, mut doomed] =
        ["helper", "doomed"].map(|machine| join(machine, &["--json", "--run=pets"]));
    wait_for_note(&mut doomed, "computing the features");
    doomed.signal("-KILL");

    let shares = wait_for_note(&mut owner, "computed the features");
    assert!(shares.contains("helper those of") && shares.contains("it checked"), "{shares}");
    wait_for_note(&mut helper, "this machine computed the features");
    let models = [&mut owner, &mut helper].map(|node| node.wait("done")["model"].clone());
    // `train` does not read the helpers' features from the cache, so it computes those again.
    let Outcome { code, out, err } =
        said(on(folder, "owner", &[&["train", "--store=none"], &spec[..]].concat()));
    assert_eq!(code, 0, "{err}");
    let alone = events(&out).into_iter().rfind(|event| event["event"] == "done").unwrap();
    assert_eq!(models.each_ref(), [&alone["model"]; 2]);

    // Only the helpers' cache stays, as an unaudited liar would have left it.
    drop((owner, helper));
    const RECORD: usize = 32 + 2 * 960 + 32;
    let sets =
        fs::read_dir(folder.join("owner/ffp2p/data")).unwrap().map(|set| set.unwrap().path());
    let mut caches: Vec<_> = sets
        .filter(|set| set.to_string_lossy().contains("features-"))
        .map(|set| set.join("content"))
        .collect();
    caches.sort_by_key(|file| file.metadata().unwrap().len());
    let [of_helpers, own] = &caches[..] else { panic!("{caches:?}") };
    let mut records = fs::read(of_helpers).unwrap();
    records.truncate(RECORD);
    let sound = fs::read(own).unwrap();
    fs::write(
        own,
        Vec::from_iter(sound.chunks(RECORD).filter(|record| **record != records)).concat(),
    )
    .unwrap();
    let (body, checksum) = records.split_at_mut(RECORD - 32);
    body[32..].reverse();
    checksum.copy_from_slice(blake3::hash(body).as_bytes());
    fs::write(of_helpers, records).unwrap();
    let mut again = join("owner", &[&["--share-photos", "--audit=all"], &spec[..]].concat());
    assert_eq!(
        again.wait("ready")["run"],
        events(&out).iter().find(|event| event["event"] == "ready").unwrap()["run"]
    );
}
