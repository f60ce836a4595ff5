//! A trained model is never lost: default stores, checks before the first step, and resuming.

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{Node, Outcome, at_home, events, ffp2p, run, said};

const TINY: &[&str] =
    &["--data=digits:200+50", "--layers=784,32,32", "--epochs=2", "--batch-size=20"];

/// A run of some seconds, in many chapters.
const LONG: &[&str] = &[
    "--data=digits:2000+50",
    "--layers=784,128,128",
    "--epochs=40",
    "--chapter-steps=20",
    "--delta=f32",
];

/// A node that meets nobody, and ends with its run.
const JOIN: &[&str] = &["join", "--json", "--no-mdns", "--rendezvous=meet", "--exit-when-done"];

/// The file that a command says it wrote.
fn saved(out: &str) -> String {
    let saved = events(out).into_iter().find(|event| event["event"] == "saved").expect(out);
    saved["file"].as_str().unwrap().to_owned()
}

fn path(folder: &Path, name: &str) -> String {
    folder.join(name).to_str().unwrap().to_owned()
}

/// The `done` event of a run that must succeed.
#[track_caller]
fn done(home: &Path, args: &[&str]) -> Value {
    let Outcome { code, out, err } = said(at_home(home, args));
    assert_eq!(code, 0, "{args:?}\n{out}{err}");
    events(&out).into_iter().find(|event| event["event"] == "done").unwrap()
}

#[test]
fn a_model_outlives_the_node_that_trained_it() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let meet = path(home, "meet");
    let out = path(home, "m.st");
    let reference = path(home, "r.st");
    let network = ["--no-mdns", "--rendezvous", &meet, "--listen=127.0.0.1:0"];
    let mut node = Node::start(at_home(home, &[&["join", "--json"], &network[..], TINY].concat()));
    let done = node.wait("done");
    let kept = done["store"].as_str().unwrap();
    assert!(Path::new(kept).starts_with(home) && Path::new(kept).is_dir(), "{kept}");
    // A process that works in a store is no obstacle, and is named.
    let Outcome { code, out: listed, .. } = said(at_home(home, &["runs", "--kept", "--json"]));
    assert_eq!((code, &events(&listed)[0]["in_use"]), (0, &true.into()));
    node.signal("-INT");
    assert_eq!(node.end(), 0);
    // Nobody is on the network any more.
    let export = ["export", "--json", "--out", &out];
    let Outcome { code, out: said_, err } = said(at_home(home, &[&export[..], &network].concat()));
    assert_eq!(code, 0, "{said_}{err}");
    assert!(said_.contains(done["model"].as_str().unwrap()), "{said_}");
    // The reference trains it again, and makes the same file.
    let alone = ["train", "--json", "--out", &reference];
    let trained = self::done(home, &[&alone[..], TINY].concat());
    assert_eq!(trained["trained"], serde_json::json!([2, 2]));
    assert_eq!(fs::read(&out).unwrap(), fs::read(&reference).unwrap());
    let listed = said(at_home(home, &["runs", "--kept", "--json"])).out;
    let listed = events(&listed);
    assert_eq!((listed.len(), &listed[0]["complete"]), (1, &true.into()));
    let id = listed[0]["run"].as_str().unwrap();
    let Outcome { code, err, .. } = said(at_home(home, &["runs", "rm", &id[..8]]));
    assert_eq!(code, 0, "{err}");
    assert!(!Path::new(kept).exists());
    let Outcome { code, out: text, .. } = said(at_home(home, &["runs", "--kept"]));
    assert!(code == 0 && text.contains("no run is kept"), "{text}");
}

#[test]
fn nodes_of_one_host_each_keep_their_work() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let meet = path(home, "meet");
    let out = path(home, "m.st");
    let up = ["up", "-n=2", "--json", "--no-mdns", "--rendezvous", &meet, "--out", &out];
    let first = done(home, &[&up[..], TINY].concat());
    let run = Path::new(first["store"].as_str().unwrap()).parent().unwrap();
    let stores = fs::read_dir(run).unwrap().filter(|entry| entry.as_ref().unwrap().path().is_dir());
    assert_eq!(stores.count(), 2);
    assert!(run.join("events.jsonl").is_file(), "what happened is kept, too");
    // Started again, nothing is left to train.
    let again = done(home, &[&up[..], TINY].concat());
    assert_eq!(again["model"], first["model"]);
    assert_eq!(again["trained"], serde_json::json!([0, 0]));
}

#[test]
fn a_training_goes_on_where_it_was_killed_or_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let store = path(folder.path(), "store");
    let train = [&["train", "--json", "--threads=1"], LONG].concat();
    let Outcome { code, out, err } = run(&train);
    assert_eq!(code, 0, "{err}");
    let whole = events(&out).pop().unwrap();
    let stored = [&train[..], &["--store", &store]].concat();
    let chapters_until = |signal: &str, code: i32| {
        let mut training = Node::start(ffp2p(&stored));
        training.wait("chapter");
        training.wait("chapter");
        training.signal(signal);
        if signal == "-INT" {
            let stopped = training.wait("stopped");
            // A partial chapter is saved, too.
            assert_eq!(stopped["shards"], stopped["kept"]);
            assert_eq!(
                (&stopped["alone"], stopped["store"].as_str()),
                (&true.into(), Some(&*store))
            );
        }
        assert_eq!(training.end(), code);
    };
    chapters_until("-KILL", -1);
    chapters_until("-INT", 130);
    let Outcome { code, out, err } = run(&stored);
    assert_eq!(code, 0, "{err}");
    let events = events(&out);
    assert!(events.iter().any(|event| event["event"] == "restored"), "{out}");
    let last = events.iter().find(|event| event["event"] == "done").unwrap();
    assert_eq!(last["model"], whole["model"]);
    assert!(last["trained"][0].as_u64() < whole["trained"][0].as_u64(), "{last}");
}

#[test]
fn a_lone_node_that_is_stopped_says_what_is_lost() {
    let folder = tempfile::tempdir().unwrap();
    let meet = path(folder.path(), "meet");
    let store = path(folder.path(), "store");
    let network = ["--no-mdns", "--rendezvous", &meet, "--listen=127.0.0.1:0"];
    for (store, says) in [(&*store, true), ("none", false)] {
        let mut node = Node::join(&[&network[..], LONG, &["--store", store]].concat());
        node.wait("chapter");
        node.wait("chapter");
        node.signal("-INT");
        let stopped = node.wait("stopped");
        let kept = |shard: usize| stopped["kept"][shard].as_u64().unwrap();
        assert_eq!((kept(0) > 0, stopped["store"].is_string()), (says, says), "{stopped}");
        assert!(kept(0) <= stopped["shards"][0].as_u64().unwrap());
        assert_eq!((&stopped["alone"], node.end()), (&true.into(), 130));
    }
}

/// Refused with this code before anything is trained; nothing is left in `folder`.
#[track_caller]
fn refused(folder: &Path, command: &[&str], out: &str, code: i32, says: &str) {
    let before = fs::read_dir(folder).unwrap().count();
    let Outcome { code: found, out: said, err } = run(&[command, &["--out", out]].concat());
    assert_eq!((found, said.as_str()), (code, ""), "{out}: {err}");
    assert!(err.contains(says) && err.contains("--out"), "{err}");
    assert_eq!(fs::read_dir(folder).unwrap().count(), before);
}

#[cfg(unix)]
#[test]
fn what_cannot_be_written_is_refused_before_the_first_step() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let link = path(folder, "link");
    std::os::unix::fs::symlink(folder.join("nothing"), &link).unwrap();
    fs::create_dir(folder.join("folder")).unwrap();
    fs::write(folder.join("file"), b"text").unwrap();
    let long = path(folder, &"x".repeat(300));
    let cases = [
        (link, "does not exist"),
        (long, "too long"),
        (path(folder, "folder"), "no file"),
        (path(folder, "none/m"), "No such file"),
        (path(folder, "file/m"), "ot a directory"),
        (format!("{}/", path(folder, "new")), "names no file"),
    ];
    let elsewhere = tempfile::tempdir().unwrap();
    let meet = path(elsewhere.path(), "meet");
    let network = ["--no-mdns", "--rendezvous", &meet, "--listen=127.0.0.1:0"];
    for command in ["train", "join", "up"] {
        let network = if command == "train" { &[][..] } else { &network };
        let command = [&[command][..], network, TINY].concat();
        for (out, says) in &cases {
            refused(folder, &command, out, 2, says);
        }
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_folder_that_cannot_be_written_ends_up() {
    let folder = tempfile::tempdir().unwrap();
    let meet = path(folder.path(), "meet");
    let mut up = ffp2p(&[&["up", "-n=2", "--no-mdns", "--rendezvous", &meet], TINY].concat());
    up.current_dir("/proc");
    let Outcome { code, out, err } = said(up);
    assert_eq!((code, out.as_str()), (1, ""), "{err}");
    assert!(err.contains("model.safetensors") && err.contains("--out"), "{err}");
    refused(folder.path(), &[&["train"], TINY].concat(), "/proc/m.safetensors", 2, "/proc");
}

#[test]
fn a_home_that_cannot_be_used_is_no_reason_not_to_train() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path().join("file");
    fs::write(&home, b"text").unwrap();
    for command in [&["train", "--json"][..], JOIN] {
        let mut command = at_home(&home, &[command, TINY].concat());
        command.current_dir(folder.path());
        let Outcome { code, out, err } = said(command);
        assert!(code == 0 && out.contains("nothing is kept on disk"), "{code}: {out}{err}");
        fs::remove_file(folder.path().join(saved(&out))).unwrap();
    }
    let out = path(folder.path(), "m.st");
    let Outcome { code, err, .. } =
        said(at_home(&home, &[&["train", "--out", &out], TINY].concat()));
    assert!(code == 0 && Path::new(&out).is_file(), "{err}");
    // A folder that was named has to be used.
    let store = path(&home, "store");
    let Outcome { code, err, .. } = run(&[&["train", "--store", &store], TINY].concat());
    assert!(code == 2 && err.contains(&store), "{code}: {err}");
}

#[test]
fn the_run_that_was_trained_last_is_exported() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let meet = path(home, "meet");
    let out = path(home, "m.st");
    let train = |seed: &str| done(home, &[&["train", "--json", "--seed", seed], TINY].concat());
    let last = ["3", "1", "2"].map(train)[2]["model"].clone();
    let export = || {
        let network = ["--no-mdns", "--rendezvous", &meet, "--listen=127.0.0.1:0"];
        let args = [&["export", "--json", "--out", &out], &network[..]].concat();
        let Outcome { code, out: said, err } = said(at_home(home, &args));
        assert_eq!(code, 0, "{said}{err}");
        events(&said).into_iter().find(|event| event["event"] == "saved").unwrap()
    };
    assert_eq!(export()["model"], last);
    // Listing runs does not change their age.
    let listed = said(at_home(home, &["runs", "--kept", "--json"])).out;
    assert_eq!(export()["model"], last);
    // No id, or too little of one, names no run.
    for id in ["", "0", "zzzz", &"0".repeat(65)] {
        let Outcome { code, out, err } = said(at_home(home, &["runs", "rm", id]));
        assert_eq!((code, out.as_str()), (2, ""), "{id}: {err}");
    }
    assert_eq!(
        said(at_home(home, &["runs", "--kept", "--json"])).out.lines().count(),
        listed.lines().count()
    );
}

#[test]
fn kept_runs_are_told_apart_and_removed_together() {
    let folder = tempfile::tempdir().unwrap();
    let out = |args: &[&str]| {
        let Outcome { code, out, err } = said(at_home(folder.path(), args));
        assert_eq!(code, 0, "{args:?}: {err}");
        out
    };
    let log = path(folder.path(), "log");
    out(&[&["train", "--seed=7", "--log", &log], TINY].concat());
    let shown = out(&[&["train", "--seed=8", "--dashboard=127.0.0.1:0"], TINY].concat());
    let id = &shown.split_once("`ffp2p replay ").unwrap().1[..8];
    assert!(out(&["replay", id, "--curves"]).contains(",accuracy,2,"));
    let listed = out(&["runs", "--kept"]);
    for part in ["classes 0, 1", "goodness, seed 7; accuracy", "seed 8", "epoch 2; on ", "in total"]
    {
        assert!(listed.contains(part), "{part}: {listed}");
    }
    assert_eq!(out(&["runs", "rm", "all"]).lines().count(), 2);
}

#[test]
fn up_keeps_a_model_that_no_run_gives_back() {
    let folder = tempfile::tempdir().unwrap();
    let read = |name: &str| fs::read(folder.path().join(name)).ok();
    let up = |seed| {
        let flags = "up -n 1 --no-mdns --rendezvous=meet --dashboard=none --data=digits:100+10 --layers=784,8 --epochs=1";
        let mut command = ffp2p(&flags.split(' ').chain([seed]).collect::<Vec<_>>());
        command.current_dir(folder.path());
        assert_eq!(said(command).code, 0);
        read("model.safetensors")
    };
    // Another file stands for a model whose run is gone.
    let first = Some(b"trained elsewhere".to_vec());
    fs::write(folder.path().join("model.safetensors"), "trained elsewhere").unwrap();
    assert_eq!(up("--seed=2"), up("--seed=2"));
    assert_eq!((read("model.safetensors.old"), read("model.safetensors.old2")), (first, None));
}

#[test]
fn a_run_in_another_format_is_listed_with_its_version() {
    let home = tempfile::tempdir().unwrap();
    let done = done(home.path(), &[&["train", "--json"], TINY].concat());
    let store = Path::new(done["store"].as_str().unwrap());
    let run = fs::read_dir(store.join("runs")).unwrap().next().unwrap().unwrap().path();
    fs::write(run.join("version"), "9.1.0").unwrap();
    for (file, text, says) in [
        (run.join("spec.json"), r#"{"format":8}"#, "ffp2p 9.1.0 (spec format 8)"),
        (store.join("format"), "ffp2p store 9", "ffp2p 9.1.0 (store format 9)"),
    ] {
        fs::write(file, text).unwrap();
        let out = said(at_home(home.path(), &["runs", "--kept"])).out;
        assert!(out.contains(says) && !out.contains("damaged"), "{out}");
    }
}

#[test]
fn the_same_command_goes_on_when_a_default_has_changed() {
    let endless = ["train", "--json", "--data=digits:200+50", "--layers=784,8", "--epochs=90000"];
    let flags = r#"["--data","digits:200+50","--epochs","90000","--layers","784,8"]"#;
    // As if --lr 0.02 had been a default: of a version that recorded no flags, or of another build of this one.
    for change in [Some(("version", "0.1.9")), Some(("flags.json", flags)), None] {
        let store = tempfile::tempdir().unwrap();
        let run = |more: &[&str]| {
            let args = [&endless[..], &["--store", store.path().to_str().unwrap()], more].concat();
            Node::start(ffp2p(&args)).wait("ready")["run"].as_str().unwrap().to_owned()
        };
        let first = run(&["--lr=0.02"]);
        if let Some((file, text)) = change {
            let folder = store.path().join("runs").join(&first);
            fs::remove_file(folder.join("flags.json")).unwrap();
            fs::write(folder.join(file), text).unwrap();
        }
        assert_ne!(run(&["--seed=2"]), first);
        assert_eq!(run(&[]) == first, change.is_some(), "{change:?}");
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn export_takes_no_earlier_run_in_place_of_the_one_that_is_meant() {
    let home = tempfile::tempdir().unwrap();
    let here = |args: &[&[&str]]| {
        let mut command = at_home(home.path(), &args.concat());
        command.current_dir(home.path());
        command
    };
    let export = |more: &[&str]| {
        said(here(&[&["export", "--out=m", "--no-mdns", "--rendezvous=meet"], more]))
    };
    assert_eq!(said(here(&[JOIN, TINY, &["--name=cats"]])).code, 0);
    assert_eq!(export(&["--wait"]).code, 3);
    Node::start(here(&[&["train", "--json", "--epochs=90000"], &TINY[..2]])).wait("ready");
    let Outcome { code, err, .. } = export(&[]);
    assert!(code == 3 && err.contains("is not complete here"), "{err}");
    let Outcome { code, out, err } = export(&["--run=cats"]);
    assert!(code == 0 && out.contains("cats"), "{out}{err}");
}
