//! A plain `ffp2p join` finds the run, its settings and its data.

use std::{path::Path, process::Command};

use crate::support::{Node, Outcome, lan::Lan, machines::Machines, model_of, said};

/// Files in MNIST's form, of which the images need several pieces.
fn files(folder: &Path) -> String {
    files_of(folder, 3000)
}

/// The same with this many training images. Returns their flag.
pub(super) fn files_of(folder: &Path, images: u32) -> String {
    let put = |name: &str, magic: &[u8], sizes: &[u32], content: &dyn Fn(usize) -> u8| {
        let count = sizes.iter().product::<u32>() as usize;
        let mut bytes = magic.to_vec();
        sizes.iter().for_each(|size| bytes.extend(size.to_be_bytes()));
        bytes.extend((0..count).map(content));
        std::fs::write(folder.join(name), bytes).unwrap();
    };
    let pixel = |n: usize| if n / 784 % 10 == n % 784 / 78 { 200 } else { (n * n % 61) as u8 };
    for (half, count) in [("train", images), ("t10k", 200)] {
        put(&format!("{half}-images-idx3-ubyte"), &[0, 0, 8, 3], &[count, 28, 28], &pixel);
        put(&format!("{half}-labels-idx1-ubyte"), &[0, 0, 8, 1], &[count], &|n| (n % 10) as u8);
    }
    format!("--data=mnist:{}", folder.display())
}

/// The network of the first machine; the others do not know it.
const NETWORK: [&str; 5] =
    ["--layers=784,48,40", "--objective=softmax", "--branches=2", "--epochs=40", "--seed=5"];

/// The first machine knows everything, the other four nothing.
fn all_learn_it(machines: &Machines) {
    let data = files(&machines.folder("files"));
    let words = [&[&data[..], "--name=pets"], &NETWORK[..]].concat();
    // Nobody fetches the data of a complete run.
    (0..5).for_each(|number| _ = machines.local(number, &["pause"]));
    let mut first = machines.join(0, &words);
    first.wait("ready");
    let mut others: Vec<Node> = (1..5).map(|number| machines.join(number, &[])).collect();
    let mut models = Vec::new();
    for node in &mut others {
        node.wait_for("note", |event| {
            event["message"].as_str().is_some_and(|text| text.starts_with("joining run pets ("))
        });
        let fetched = node.wait_for("end of the fetching", |event| {
            event["event"] == "fetching" && event["bytes"] == event["of"]
        });
        assert_eq!(fetched["of"], 3200 * 785);
        node.wait("ready");
    }
    (0..5).for_each(|number| _ = machines.local(number, &["resume"]));
    for node in &mut others {
        node.wait_for("note on the cache", |event| {
            event.to_string().contains("ffp2p data rm mnist-")
        });
    }
    for node in others.iter_mut().chain([&mut first]) {
        models.push(node.wait("done")["model"].as_str().unwrap().to_owned());
    }
    let says = |event: &serde_json::Value, text| {
        event["message"].as_str().is_some_and(|message| message.contains(text))
    };
    first.wait_for("why it stays", |event| says(event, "Ctrl-C ends it safely"));
    let out = said(machines.command(1, &["runs"])).out;
    assert!(out.lines().next().unwrap().contains("objective softmax, seed 5; accuracy "), "{out}");
    for node in others.into_iter().chain([first]) {
        node.signal("-INT");
        assert_eq!(node.end(), 0);
    }
    let alone = model_of(&[&["train", "--json", "--threads=1", &data[..]], &NETWORK[..]].concat());
    assert!(models.iter().all(|model| *model == alone), "{models:?} {alone}");
}

#[test]
fn four_machines_need_the_word_alone() {
    if let Some(lan) = Lan::new(5) {
        all_learn_it(&Machines { lan: Some(lan), place: tempfile::tempdir().unwrap() });
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn several_runs_are_listed_and_one_is_chosen_by_name() {
    let machines = Machines::on_this_host();
    let long = ["--layers=784,16", "--epochs=90000", "--data=digits:200+50", "--nice"];
    let named = |name: &'static str, seed: &'static str| [&[name, seed], &long[..]].concat();
    let mut cats = machines.join(0, &named("--name=cats", "--seed=1"));
    let mut dogs = machines.join(1, &named("--name=dogs", "--seed=2"));
    cats.wait("training");
    dogs.wait("training");
    let Outcome { code, err, .. } = said(machines.command(2, &["join"]));
    assert_eq!(code, 2, "{err}");
    assert!(err.contains("choose one with --run") && err.contains("cats") && err.contains("dogs"));
    let Outcome { code, out, .. } = said(machines.command(2, &["runs"]));
    assert_eq!(code, 0);
    let lines: Vec<&str> = out.lines().filter(|line| line.contains("digits")).collect();
    assert!(lines.len() == 2 && lines.iter().all(|line| line.ends_with("1 peer")), "{out}");
    let mut third = machines.join(2, &["--run=dogs", "--nice"]);
    let ready = third.wait("ready");
    dogs.wait_for("third", |event| event["event"] == "peer" && event["peer"] == ready["peer"]);
    for (words, says) in [
        (&["join", "--run=mice"][..], "no run is mice; there are: "),
        (&["join", "--run=my mice"], "write the run's name"),
        (&["join", "--run=cats", "--epochs=3"], "its settings come from the run"),
        (&["join", "--run=cats", "--data=digits:200+60"], "trains on another data set"),
        (&["join", "--run=cats", "--new"], "cannot be used with"),
    ] {
        let Outcome { code, err, .. } = said(machines.command(3, words));
        assert!([2, 3].contains(&code) && err.contains(says), "{words:?} {code} {err}");
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_joiner_gets_the_model_that_the_run_begins_with() {
    let machines = Machines::on_this_host();
    let file = machines.place.path().join("first.safetensors");
    let out = format!("--out={}", file.display());
    let init = format!("--init={}", file.display());
    let first = ["train", "--layers=784,24", "--epochs=1", "--data=digits:400+50", &out];
    assert_eq!(crate::support::run(&first).code, 0);
    let words = ["--data=digits:400+50:3", "--epochs=500", "--branches=1", &init];
    let mut knows = machines.join(0, &words);
    knows.wait("training");
    let mut other = machines.join(1, &[]);
    let models = [&mut knows, &mut other].map(|node| node.wait("done")["model"].clone());
    let alone = model_of(&[&["train", "--json"], &words[..]].concat());
    assert_eq!(models, [alone.clone(), alone]);
}

#[test]
fn a_waiting_node_joins_a_new_run() {
    let machines = Machines::on_this_host();
    let mut idle = machines.join(0, &["--wait"]);
    idle.wait_for("waiting", |event| {
        event["message"].as_str().is_some_and(|text| text.starts_with("waiting until"))
    });
    let words = ["--layers=784,16", "--epochs=90000", "--data=digits:200+50"];
    let mut first = machines.join(1, &words);
    assert_eq!(idle.wait("ready")["run"], first.wait("ready")["run"]);
    let Outcome { code, err, .. } = said(machines.command(2, &["join", "--wait", "--epochs=3"]));
    assert!(code == 2 && err.contains("its settings come from the run"), "{err}");
}

/// In a federated run no data are shared, and each machine names its own.
#[test]
#[ignore = "long: run by .ci/run"]
fn private_data_are_given_to_nobody() {
    let machines = Machines::on_this_host();
    let data = files(&machines.folder("files"));
    let words = [&data[..], "--layers=784,16", "--epochs=90000", "--placement=federated"];
    let mut first = machines.join(0, &words);
    first.wait("training");
    let Outcome { code, err, .. } = said(machines.command(1, &["join"]));
    assert_eq!(code, 2, "{err}");
    assert!(err.contains("on data of its own"), "{err}");
    let out = said(machines.command(1, &["runs", "--json"])).out;
    let run: serde_json::Value = serde_json::from_str(out.lines().next().unwrap()).unwrap();
    let id = run["run"].as_str().unwrap();
    let mut second = machines.join(1, &[&data, &format!("--run={id}")]);
    second.wait("ready");
    first.wait_for("second", |event| event["event"] == "peer" && event["state"] == "joined");
}

/// Whether only its owner can read a folder's content.
fn is_private(folder: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt as _;
    std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).all(|path| {
        let found = std::fs::symlink_metadata(&path).unwrap();
        found.permissions().mode() & 0o077 == 0 && (!found.is_dir() || is_private(&path))
    })
}

/// Pieces that were fetched before a kill are not fetched again, nor is a cached set.
#[test]
#[ignore = "long: run by .ci/run"]
fn a_set_is_fetched_once() {
    let machines = Machines::on_this_host();
    let data = files(&machines.folder("files"));
    let words = [&data[..], "--layers=784,16", "--epochs=90000", "--nice"];
    let mut first = machines.join(0, &words);
    first.wait("training");
    let mut second = machines.join(1, &[]);
    second.wait("fetching");
    second.wait("training");
    second.signal("-KILL");
    drop(second);
    assert!(is_private(&machines.folder("home-1")) && is_private(&machines.folder("meet")));
    let cache = machines.folder("home-1/cache/ffp2p/data");
    let set = std::fs::read_dir(&cache).unwrap().next().unwrap().unwrap().path();
    let content = set.join("content");
    let mut bytes = std::fs::read(&content).unwrap();
    // As after a kill in the middle: the first piece is not there, the file has its whole length.
    bytes[..1 << 20].fill(0);
    std::fs::remove_file(&content).unwrap();
    std::fs::write(set.join("content.part"), &bytes).unwrap();
    let mut third = machines.join(1, &[]);
    loop {
        let here = third.wait("fetching")["bytes"].as_u64().unwrap() as usize;
        assert!(here >= bytes.len() - (1 << 20), "only {here} bytes were kept");
        if here == bytes.len() {
            break;
        }
    }
    third.wait("training");
    third.signal("-KILL");
    drop(third);
    let list = |words: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ffp2p"));
        command.args(words).env("XDG_CACHE_HOME", machines.folder("home-1/cache"));
        said(command)
    };
    let Outcome { code, out, .. } = list(&["data"]);
    assert!(code == 0 && out.starts_with("mnist-") && out.contains("2.5 MB, in "), "{out}");
    let mut fourth = machines.join(1, &[]);
    fourth.wait_for("training, without fetching", |event| {
        assert_ne!(event["event"], "fetching");
        event["event"] == "training"
    });
    let Outcome { code, out, .. } = list(&["data", "rm", "mnist"]);
    assert!(code == 0 && out.starts_with("removed mnist-"), "{out}");
    let Outcome { code, err, .. } = list(&["data", "rm", "mnist"]);
    assert!(code == 2 && err.contains("no single cached set"), "{err}");
}

/// Trains for some seconds, until the power is cut; returns the run.
fn cut_off(machines: &Machines, words: &[&str]) -> String {
    let mut node = machines.join(0, words);
    let run = node.wait("ready")["run"].as_str().unwrap().to_owned();
    let blobs = format!("home-0/ffp2p/runs/{}/node-1/runs/{run}/blobs", &run[..16]);
    let blobs = machines.place.path().join(blobs);
    let mut seen = std::collections::BTreeSet::new();
    // Checkpoints are written one by one: once a second file shows, the first is safe.
    node.wait_for("checkpoint on disk", |_| {
        let names = std::fs::read_dir(&blobs).unwrap().map(|entry| entry.unwrap().file_name());
        seen.extend(names.filter(|name| name.len() == 64));
        seen.len() > 1
    });
    node.signal("-KILL");
    run
}

/// Nobody trains any more, and nothing is typed again.
#[test]
#[ignore = "long: run by .ci/run"]
fn the_kept_run_goes_on_after_a_power_cut() {
    let machines = Machines::on_this_host();
    let place = machines.folder("files");
    let long = ["--layers=784,16", "--epochs=90000", "--chapter-steps=20"];
    let run = cut_off(&machines, &[&[&files(&place)[..]], &long[..]].concat());
    let goes_on = |words: &[&str]| {
        let mut node = machines.join(0, words);
        node.wait("restored");
        assert_eq!(node.wait("ready")["run"], run[..]);
    };
    goes_on(&[]);
    // Its data set may be elsewhere by then.
    let moved = machines.place.path().join("moved");
    std::fs::rename(&place, &moved).unwrap();
    let Outcome { code, err, .. } = said(machines.command(0, &["join"]));
    assert!(code == 2 && err.contains("--data mnist:PATH"), "{code} {err}");
    std::fs::rename(&moved, &place).unwrap();
    // Of several, the latest is resumed unless another is named.
    let other = cut_off(&machines, &[&["--data=digits:3000+50"], &long[..]].concat());
    assert_eq!(machines.join(0, &[]).wait("ready")["run"], other[..]);
    goes_on(&[&format!("--run={}", &run[..8])]);
    let mut new = machines.join(0, &["--new"]);
    let started = new.wait("ready")["run"].as_str().unwrap().to_owned();
    assert!(![run, other].contains(&started));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_machine_that_fetches_while_the_run_completes_gets_the_model() {
    let machines = Machines::on_this_host();
    let data = files(&machines.folder("files"));
    let words = [&data, "--layers=784,8", "--epochs=10", "--exit-when-done"];
    let mut first = Node::start_paused(machines.join_command(0, &words));
    first.wait("ready");
    let mut late = machines.join(1, &["--wait", "--limit-mbit=2", "--exit-when-done"]);
    late.wait("fetching");
    first.signal("-USR2");
    assert_eq!(first.wait("done")["model"], late.wait("done")["model"]);
    assert_eq!((first.end(), late.end()), (0, 0));
}

#[test]
fn each_up_has_a_run_of_its_own_which_others_can_join() {
    let machines = Machines::on_this_host();
    let long = ["--layers=784,16", "--epochs=90000", "--data=digits:2000+50"];
    let out = format!("--out={}/model", machines.place.path().display());
    let up = |number| {
        let own = ["up", "-n1", "--json", "--threads=1", "--dashboard=none", &out];
        let mut up = Node::start(machines.command(number, &[&own[..], &long].concat()));
        let peer = up.wait("ready")["peer"].clone();
        (up, peer)
    };
    let meets =
        |mut node: Node| node.wait_for("peer", |event| event["state"] == "joined")["peer"].clone();
    let (mut first, peer) = up(0);
    let invitation = first.wait("note")["message"].as_str().unwrap().replace('`', "");
    assert_eq!(meets(machines.join(2, &long)), peer, "the same flags join it");
    let (mut second, _) = up(1);
    second.wait_for("other run", |event| event.to_string().contains("has its own run"));
    assert_eq!(meets(machines.join(3, &["--run", invitation.rsplit(' ').next().unwrap()])), peer);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn machines_with_tables_of_their_own_meet_by_the_same_flags() {
    let machines = Machines::on_this_host();
    let join = |number: usize| {
        let row = |i: usize| format!("{},town{},{}\n", i * 7 % 50 + number, i % 2 + number, i % 3);
        let file = machines.folder("tables").join(format!("{number}.csv"));
        std::fs::write(
            &file,
            format!("size,town,label\n{}", (0..100).map(row).collect::<String>()),
        )
        .unwrap();
        let data = format!("--data=csv:{}", file.display());
        machines.join(number, &[&data, "--placement=federated", "--epochs=90000"])
    };
    let run_with_peer = |node: &mut Node| {
        let mut run = None;
        node.wait_for("peer", |event| {
            run = event.get("run").cloned().or(run.take());
            event["state"] == "joined"
        });
        run.unwrap()
    };
    let mut together = [join(0), join(1)];
    let [run, other] = together.each_mut().map(run_with_peer);
    assert_eq!(run, other);
    drop(together);
    for number in 0..2 {
        assert_eq!(join(number).wait("ready")["run"], run, "after a power cut");
    }
}

#[test]
fn the_test_share_of_a_run_need_not_be_typed_again() {
    let machines = Machines::on_this_host();
    let file = machines.folder("files").join("a.csv");
    let rows: String = (0..100).map(|i| format!("{},{}\n", i * i % 47, i % 2)).collect();
    std::fs::write(&file, format!("size,label\n{rows}")).unwrap();
    let data = format!("--data=csv:{}", file.display());
    let mut first = machines.join(0, &[&data, "--test-share=0.3", "--epochs=90000", "--name=a"]);
    let run = first.wait("ready")["run"].clone();
    assert_eq!(machines.join(1, &[&data, "--run=a"]).wait("ready")["run"], run);
    assert_eq!(said(machines.command(2, &["join", "--image-size=8"])).code, 2, "it is not ignored");
    drop(first);
    assert_eq!(machines.join(0, &[]).wait("ready")["run"], run);
}
