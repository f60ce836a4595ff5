//! Photos that a job cannot use: they vanish while it runs, or are there only as features.

#![cfg(unix)]

use std::{fs, path::Path};

use ffp2p::{
    events::{Event, Stage},
    model::Model,
    spec::Spec,
    train::config::RunConfig,
};
use ffp2p_files::LockedFile;
use serde_json::Value;

use super::features::{backbone_and_photos, on, write_many_photos};
use crate::support::{Node, Outcome, events, grey_png, said, says};

const TRAIN: [&str; 5] = ["train", "--json", "--epochs=1", "--store=none", "--test-share=0.3"];
const FEATURES: &str = "--features=net.safetensors";

fn trained(folder: &Path, flags: &[&str]) -> Vec<Value> {
    let Outcome { code, out, err } = said(on(folder, "first", &[&TRAIN, flags].concat()));
    assert_eq!(code, 0, "{err}");
    events(&out)
}

fn run_of(events: &[Value]) -> &Value {
    &events.iter().find(|event| event["event"] == "ready").unwrap()["run"]
}

#[test]
fn photos_that_change_during_the_features_are_named_and_the_run_is_that_of_the_rest() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    let flags = ["--data=folder:pets", FEATURES];
    trained(folder, &flags);
    write_many_photos(folder, 18);
    // The job waits for the cache of features, after it has decoded the photos.
    let sets = fs::read_dir(folder.join("first/ffp2p/data")).unwrap().map(Result::unwrap);
    let caches = sets.filter(|set| set.file_name().to_string_lossy().starts_with("features-"));
    let files = caches.flat_map(|cache| fs::read_dir(cache.path()).unwrap());
    let locks: Vec<_> = files
        .map(|file| LockedFile::lock(fs::File::open(file.unwrap().path()).unwrap()).unwrap())
        .collect();
    let mut job = Node::start(on(folder, "first", &[&TRAIN[..], &flags].concat()));
    job.wait_for("the features", |event| event["stage"] == "features");
    let pets = folder.join("pets");
    fs::remove_file(pets.join("cat/12.png")).unwrap();
    fs::rename(pets.join("cat/14.png"), pets.join("dog/14.png")).unwrap();
    fs::write(pets.join("cat/16.png"), grey_png(100, &[9; 8000])).unwrap();
    drop(locks);
    for words in ["left out: cat/12.png", "read again: cat/14.png", "read again: cat/16.png"] {
        job.wait_for(words, says(words));
    }
    assert_eq!(&job.wait("ready")["run"], run_of(&trained(folder, &flags)));
    assert_eq!(job.end(), 0);
}

#[test]
fn a_photo_that_vanishes_before_or_after_its_decoding_is_left_out() {
    for stage in [Stage::Decode, Stage::Split] {
        let folder = tempfile::tempdir().unwrap();
        write_many_photos(folder.path(), 30);
        let photo = folder.path().join("pets/dog/9.png");
        let config = RunConfig {
            data: Some(format!("folder:{}", folder.path().join("pets").display())),
            settings: Spec::builder().layers([8000, 8]).batch_size(4),
            ..RunConfig::default()
        };
        let mut is_named = false;
        let mut sink = |event: &Event| {
            if matches!(event, Event::Stage(progress) if progress.stage == stage) && photo.exists()
            {
                fs::remove_file(&photo).unwrap();
            }
            is_named |= says("left out: dog/9.png")(&serde_json::json!(event));
        };
        let run = config.prepare(&mut sink).unwrap();
        assert!(is_named, "{stage:?}");
        assert_eq!(run.spec, config.check().unwrap().spec);
    }
}

#[test]
fn typed_settings_use_feature_only_photos_or_say_that_they_cannot() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    trained(folder, &["--data=folder:pets", FEATURES, "--out=model.safetensors"]);
    let form = Model::load(&folder.join("model.safetensors")).unwrap().spec.form;
    let room = folder.join("room");
    fs::create_dir(&room).unwrap();
    fs::rename(folder.join("pets"), room.join("train")).unwrap();
    fs::write(room.join(".backbone.json"), serde_json::json!(form.backbone()).to_string()).unwrap();
    for number in 0..2 {
        fs::write(room.join(format!("train/cat/{number}.features")), vec![number; form.width])
            .unwrap();
    }
    let with = |flags: &[&str]| {
        trained(folder, &[&["--data=folder:room", "--batch-size=4"], flags].concat())
    };
    assert_eq!(run_of(&with(&[FEATURES])), run_of(&with(&[])));
    for (flags, words) in [
        (
            &[FEATURES, "--recipe=none", "--objective=softmax", "--layers=960,8"][..],
            "2 photos stayed on other machines",
        ),
        (&[FEATURES, "--crop=false"], "2 photos left out"),
        (&["--recipe=none", "--layers=8000,8"], "2 photos left out"),
        (&["--features=none", "--image-size=8"], "2 photos left out"),
    ] {
        let events = with(flags);
        assert!(events.iter().any(says(words)), "{flags:?}: {events:?}");
    }
}
