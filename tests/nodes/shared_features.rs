//! Machines that wait for a run compute the features of its photos.

use std::{fs, path::PathBuf};

use ffp2p::ff::{Key, Purpose};
use serde_json::Value;

use crate::{
    commands::features::{backbone_and_photos, on, write_many_photos},
    support::{Node, Outcome, events, grey_png, said},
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

    // On busy cores, all features take longer than one wait may.
    owner.wait_for("half of the features", |event| {
        event["done"].as_u64() >= Some(350) && event["stage"] == "features"
    });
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
    const OWN_RECORD: usize = 32 + 960 + 32;
    let sets =
        fs::read_dir(folder.join("owner/ffp2p/data")).unwrap().map(|set| set.unwrap().path());
    let mut caches: Vec<_> = sets
        .filter(|set| set.to_string_lossy().contains("features-"))
        .map(|set| set.join("content"))
        .collect();
    caches.sort_by_key(|file| !file.to_string_lossy().contains("resnet18-resnet18"));
    let [of_helpers, first, second] = &caches[..] else { panic!("{caches:?}") };
    let mut records = fs::read(of_helpers).unwrap();
    records.truncate(RECORD);
    for own in [first, second] {
        let sound = fs::read(own).unwrap();
        let others = sound.chunks(OWN_RECORD).filter(|record| record[..32] != records[..32]);
        fs::write(own, Vec::from_iter(others).concat()).unwrap();
    }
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

#[test]
#[ignore = "needs the published weights in FFP2P_WEIGHTS: run by .ci/run"]
fn helpers_share_the_probes_of_a_tuning_and_a_kill_during_the_fit_changes_nothing() {
    const PHOTOS: usize = 200;
    let weights = PathBuf::from(std::env::var("FFP2P_WEIGHTS").unwrap());
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    // Oblong photos get a probe of the crop, and noise leaves the tuning something to win.
    let mut stream = Key::new(2, Purpose::Data).stream();
    for number in 0..PHOTOS {
        let class = folder.join("pets").join(["cat", "dog"][number % 2]);
        let pixels: Vec<u8> = (0..96 * 60).map(|_| stream.below(256) as u8).collect();
        fs::create_dir_all(&class).unwrap();
        fs::write(class.join(format!("{number}.png")), grey_png(96, &pixels)).unwrap();
    }
    let start = |machine: &str, command: &[&str], flags: &[&str]| {
        let models = folder.join(machine).join("ffp2p/models");
        fs::create_dir_all(&models).unwrap();
        fs::copy(weights.join("resnet18.tv_in1k"), models.join("resnet18.safetensors")).unwrap();
        fs::copy(weights.join("dinov2.safetensors"), models.join("dinov2.safetensors")).unwrap();
        let common = ["--json", "--threads=1", "--store=none"];
        Node::start(on(folder, machine, &[command, &common, flags].concat()))
    };
    let join =
        |machine, flags| start(machine, &["join", "--no-mdns", "--node-name", machine], flags);
    let tune = ["--data=folder:pets", "--tune"];
    let [helper, doomed] = ["helper", "doomed"].map(|machine| join(machine, &["--wait"]));
    let mut owner = join("owner", &tune);
    let is_tally = |event: &Value| event["message"].to_string().contains("computed the features");
    // Stages are sampled, so a very fast machine may be past the fit before it reports it.
    let event =
        owner.wait_across_stages(|event| event["stage"] == "quick-model" || is_tally(event));
    doomed.signal("-KILL");

    let tally = if is_tally(&event) { event } else { owner.wait_across_stages(is_tally) };
    let shares = tally["message"].to_string();
    let counts = shares.split(';').next().unwrap().split([' ', ',']);
    let computed: usize = counts.filter_map(|word| word.parse::<usize>().ok()).sum();
    // More than the set, so the probes are among them.
    assert!(computed > PHOTOS && shares.contains("helper those of"), "{shares}");
    // The id covers the crop, and the quick model with its trials.
    let run = owner.wait("ready")["run"].clone();
    drop((owner, helper));
    let mut alone = start("owner", &["train"], &tune);
    assert_eq!(alone.wait_across_stages(|event| event["event"] == "ready")["run"], run);
}
