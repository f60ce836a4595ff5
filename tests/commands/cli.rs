//! The binary as a script meets it: events, exit codes, and one clear line for wrong input.

use ffp2p::model::Model;
use serde_json::Value;

use crate::support::{Node, Outcome, events, run};

const TINY: &[&str] =
    &["--data=digits:200+50", "--layers=784,32,32", "--epochs=2", "--batch-size=20"];

/// One line, no panic, code 2.
#[track_caller]
fn refused(args: &[&str], says: &[&str]) {
    let Outcome { code, out, err } = run(args);
    assert_eq!((code, out.as_str()), (2, ""), "{args:?}: {err}");
    assert!(!err.contains("panicked"), "{err}");
    for word in says {
        assert!(err.contains(word), "{args:?} should say {word}: {err}");
    }
}

#[test]
fn train_export_eval_agree() {
    train_export_eval(&[], "goodness_accuracy");
    train_export_eval(&["--objective=softmax"], "last_layer_accuracy");
}

/// `other` is the accuracy besides the softmax classifier's.
fn train_export_eval(flags: &[&str], other: &str) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("m.safetensors");
    let file = file.to_str().unwrap();
    let Outcome { code, out, .. } =
        run(&[&["train", "--json", "--out", file], TINY, flags].concat());
    assert_eq!(code, 0);
    let events = events(&out);
    let named =
        |name: &str| events.iter().filter(|event| event["event"] == name).collect::<Vec<_>>();
    assert_eq!(named("ready").len(), 1);
    assert_eq!(named("eval").len(), 2);
    assert_eq!(named("chapter").len(), 2 * 2);
    let done = named("done")[0];
    let Outcome { code, out, .. } = run(&["eval", file, "--data=digits:200+50", "--json"]);
    assert_eq!(code, 0);
    let eval: Value = serde_json::from_str(out.trim()).unwrap();
    assert_eq!(eval["model"], done["model"]);
    assert_eq!(eval["softmax_accuracy"], named("eval")[1]["softmax_accuracy"]);
    assert!(eval[other].is_f64());
    assert_eq!(eval[other], named("eval")[1][other]);
}

#[test]
fn a_model_is_what_its_run_gives_or_verify_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let train = |name: &str, flags: &[&str]| {
        let out = format!("--out={}", file(name));
        assert_eq!(run(&[&["train", "--store=none", &out], TINY, flags].concat()).code, 0);
        Model::load(file(name).as_ref()).unwrap()
    };
    let honest = train("m", &[]);
    let other = train("other", &["--seed=2"]);
    let Outcome { code, out, err } = run(&["verify", &file("m")]);
    assert_eq!(code, 0, "{err}");
    assert!(out.contains("verified") || err.contains("verified"), "{out}{err}");
    Model { network: other.network, ..honest }.save(file("false").as_ref()).unwrap();
    let Outcome { code, err, .. } = run(&["verify", &file("false")]);
    assert_eq!(code, 1, "{err}");
    assert!(err.contains("not what its run gives: "), "{err}");
    train("private", &["--placement=federated", "--epoch-steps=10"]);
    refused(&["verify", &file("private")], &["never left"]);
    refused(&["verify", &file("m"), "--data=digits:300+50"], &["another data set"]);
}

#[test]
fn a_step_is_timed_by_layer_and_phase() {
    let bench = |flags: &[&str]| run(&[&["bench", "step", "--rounds=1"], TINY, flags].concat());
    for (flags, phases) in [(&["--threads=1"][..], 7), (&["--threads=3", "--wire=f32"], 7)] {
        let Outcome { code, out, err } = bench(&[flags, &["--json"]].concat());
        assert_eq!(code, 0, "{err}");
        let found: Value = serde_json::from_str(out.trim()).unwrap();
        let ratio = found["ratio"].as_f64().unwrap();
        let speeds =
            [&found["gflops"], &found["products_gflops"]].map(|speed| speed.as_f64().unwrap());
        assert!(ratio > 0.0 && (speeds[0] / speeds[1] / ratio - 1.0).abs() < 1e-6, "{out}");
        assert_eq!(found["phases"].as_array().unwrap().len(), 2 * phases);
        assert_eq!(found["activation_batches"].as_array().unwrap().len(), 2);
    }
    let Outcome { code, out, .. } = bench(&["--objective=softmax"]);
    assert_eq!((code, out.lines().filter(|line| line.starts_with("layer ")).count()), (0, 2));
    refused(&["bench", "step", "--layers=1x7x7,8c3"], &["--layers", "1x28x28"]);
    refused(&["bench", "step", "--rounds=0"], &["--rounds"]);
}

#[test]
fn a_run_is_simulated_on_described_machines() {
    let spec = &["--layers=784,400,400", "--data=digits:2000+50", "--epochs=20"];
    let sim =
        |flags: &[&str]| run(&[&["sim", "--nodes=2,1", "--gflops=50"], &spec[..], flags].concat());
    let Outcome { code, out, err } = sim(&["--json", "--placement=all-layers"]);
    assert_eq!(code, 0, "{err}");
    let found = events(&out);
    let nodes = found.iter().map(|forecast| forecast["nodes"].as_u64()).collect::<Vec<_>>();
    assert_eq!(nodes, [Some(1), Some(2), None]);
    assert_eq!(found[2]["event"], "pays");
    let speeds = [&found[0], &found[1]].map(|forecast| forecast["speed_up"].as_f64().unwrap());
    assert!(speeds[0] > 0.8 && speeds[0] <= 1.0 && speeds[1] > speeds[0], "{out}");
    assert_eq!(
        sim(&["--json", "--placement=all-layers"]).out,
        out,
        "equal questions, equal answers"
    );
    let Outcome { code, out, .. } = sim(&["--link=10/5/1", "--churn=5"]);
    assert_eq!((code, out.lines().count()), (0, 6), "{out}");
    refused(&["sim", "--link=fast", "--gflops=1"], &["--link", "MBIT/MS"]);
    refused(&["sim", "--nodes=0", "--gflops=1"], &["--nodes", "1024"]);
    refused(&["sim", "--gflops=0"], &["--gflops"]);
    refused(&["sim", "--churn=-1", "--gflops=1"], &["--churn"]);
    refused(&["sim", "--gflops=1", "--layers=1x7x7,8c3"], &["--layers", "1x28x28"]);
}

#[test]
fn a_node_keeps_its_model_and_an_observer_gets_it() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let store = path("store");
    let meet = path("meet");
    let network = ["--no-mdns", "--rendezvous", &meet];
    let mut node = Node::join(&[&network[..], &["--store", &store], TINY].concat());
    let model = node.wait("done")["model"].clone();
    // From the network, while the node stays.
    let lan = path("lan.safetensors");
    let Outcome { code, out, err } =
        run(&[&["export", "--json", "--out", &lan], &network[..]].concat());
    assert_eq!(code, 0, "{out}{err}");
    assert!(out.contains(model.as_str().unwrap()));
    // A second node on the same store is told so.
    refused(&[&["join", "--store", &store][..], &network, TINY].concat(), &["in use", "--store"]);
    // From the folder, after it went.
    node.signal("-INT");
    assert_eq!(node.end(), 0);
    let disk = path("disk.safetensors");
    let Outcome { code, out, err } = run(&["export", "--json", "--out", &disk, "--store", &store]);
    assert_eq!(code, 0, "{out}{err}");
    assert!(out.contains(model.as_str().unwrap()));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn an_unfinished_run_is_not_exported() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let meet = path("meet");
    let out = path("m");
    let network = ["--no-mdns", "--rendezvous", &meet];
    let long = ["--data=digits:2000+50", "--layers=784,256,256", "--epochs=1000"];
    let long = [&long[..], &["--placement=single-layer"]].concat();
    let store = format!("--store={}", folder.path().join("store").display());
    let keep = [&store[..], "--replicas=1", "--batch-space=1", "--copy-space=0"];
    let mut node = Node::join(&[&network[..], &long, &keep].concat());
    // A later observer now hears of the checkpoints.
    node.wait("chapter");
    let Outcome { code, out: status, err } = run(&[&["status", "--json"], &network[..]].concat());
    assert_eq!(code, 0, "{err}");
    let status: Value = serde_json::from_str(&status).unwrap();
    assert_eq!(status["shards"].as_array().unwrap().len(), 2);
    let peer = &status["peers"][0];
    assert_eq!(status["shards"][0]["peer"], peer["peer"]);
    assert!(peer["checkpoint_bytes"].as_u64().unwrap() > 0, "{status}");
    assert!(peer["batch_bytes"].as_u64().unwrap() < 2 << 20, "{status}");
    assert_eq!((&peer["on_disk"], &peer["full"]), (&true.into(), &true.into()));
    let Outcome { code, err, .. } = run(&[&["export", "--out", &out], &network[..]].concat());
    assert_eq!(code, 3, "{err}");
    assert!(err.contains("% done; --now") && err.contains("--wait"), "{err}");
    assert!(!std::path::Path::new(&out).exists());
    // A partial export works once every layer has a checkpoint.
    while node.wait("chapter")["shard"] != 1 {}
    let Outcome { code, out: said, err } =
        run(&[&["export", "--now", "--out", &out], &network[..]].concat());
    assert_eq!(code, 0, "{said}{err}");
    let model = run(&["inspect", &out]).out;
    assert!(model.contains("unfinished: taken out after step"), "{model}");
}

#[test]
fn a_run_that_discards_checkpoints_quickly_is_exported() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let meet = path("meet");
    let network = ["--no-mdns", "--rendezvous", &meet];
    let long = ["--data=digits:2000+50", "--layers=784,64,64", "--epochs=1000", "--batch-size=10"];
    let short_chapters = ["--chapter-steps=5", "--placement=single-layer"];
    let mut node = Node::join(&[&network[..], &long, &short_chapters].concat());
    while node.wait("chapter")["shard"] != 1 {}
    // The first step that an export chooses is often gone, so some of these must choose again.
    std::thread::scope(|scope| {
        for out in ["a", "b", "c", "d"].map(path) {
            scope.spawn(move || {
                let export = ["export", "--now", "--out", &out];
                let Outcome { code, out: said, err } = run(&[&export[..], &network].concat());
                assert_eq!(code, 0, "{said}{err}");
            });
        }
    });
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_checkpoint_stays_while_it_is_exported_over_a_slow_link() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let meet = path("meet");
    let out = path("m");
    let network = ["--no-mdns", "--rendezvous", &meet];
    // The first checkpoint takes eight seconds to fetch, and is replaced several times a second.
    let long = ["--data=digits:2000+50", "--layers=784,2000,16", "--epochs=1000", "--limit-mbit=8"];
    let mut node = Node::join(&[&network[..], &long, &["--store=none", "--threads=1"]].concat());
    while node.wait("chapter")["shard"] != 1 {}
    let Outcome { code, out: said, err } =
        run(&[&["export", "--now", "--out", &out], &network[..]].concat());
    assert!(code == 0 && format!("{said}{err}").contains("the model after step"), "{said}{err}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn the_nodes_of_one_up_share_the_last_score_and_check_each_other() {
    let folder = tempfile::tempdir().unwrap();
    let spec = [
        "--json",
        "--store=none",
        "--data=digits:3000+4000",
        "--layers=784,400,400,400",
        "--epochs=4",
    ];
    let out = folder.path().join("m").display().to_string();
    let Outcome { code, out: said, err } =
        run(&[&["up", "-n=3", "--no-mdns", "--out", &out], &spec[..]].concat());
    assert_eq!(code, 0, "{err}");
    let together = events(&said);
    let alone = events(&run(&[&["train"], &spec[..]].concat()).out);
    for name in ["eval", "confusion"] {
        let last = |all: &[Value]| {
            all.iter().find(|event| event["event"] == name && event["epoch"] == 4).cloned()
        };
        assert!(last(&alone).is_some() && last(&together) == last(&alone), "{name}: {said}");
    }
    assert!(
        together.iter().any(|event| event["event"] == "audits" && event["probed"] != 0),
        "{said}"
    );
    let shares = together.iter().filter_map(|event| event["time"].as_object());
    let sums: Vec<f64> =
        shares.map(|shares| shares.values().filter_map(Value::as_f64).sum()).collect();
    assert!(sums.iter().any(|sum| (sum - 1.0).abs() < 0.01), "{said}");
}

#[test]
fn nothing_to_export_is_said() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let meet = path("meet");
    let out = path("m");
    let Outcome { code, err, .. } =
        run(&["export", "--out", &out, "--no-mdns", "--rendezvous", &meet]);
    assert_eq!(code, 3, "{err}");
    assert!(err.contains("ffp2p join"), "{err}");
}

#[test]
fn a_lonely_node_says_what_it_tried() {
    let folder = tempfile::tempdir().unwrap();
    let meet = folder.path().join("meet");
    let long = ["--data=digits:2000+50", "--layers=784,256,256", "--epochs=1000"];
    let meet = meet.to_str().unwrap();
    let mut node = Node::join(&[&["--no-mdns", "--rendezvous", meet], &long[..]].concat());
    let is_report = |text: &str| text.starts_with("no peer found") && text.contains(meet);
    node.wait_for("report", |event| event["message"].as_str().is_some_and(is_report));
}

#[test]
fn wrong_values_are_refused_with_the_way_out() {
    refused(&["train", "--wire=u7"], &["'u7'", "--wire", "f32", "u8", "u4"]);
    refused(&["train", "--layers=1x7x7,8c3"], &["--layers 1x7x7,8c3", "1x28x28"]);
    refused(&["train", "--layers=784,10", "--shards=3"], &["3 equal shards"]);
    refused(&["train", "--data=mnist:/no/such/folder"], &["/no/such/folder"]);
    refused(&["train", "--data=cats"], &["cats", "digits"]);
    refused(&["train", "--epochs=0"], &["--epochs 0"]);
    refused(&["train", "--threads=0"], &["--threads 0"]);
    refused(&["train", "--out=/no/such/folder/m"], &["--out"]);
    refused(&["train", "--out=/dev/null"], &["--out /dev/null"]);
    refused(&["train", "--lr", "-1"], &["--lr", "not below zero"]);
    refused(&["train", "--shift=28"], &["--shift 28", "less than 28"]);
    refused(&["train", "--dropout=0.95"], &["--dropout 0.95", "0.9"]);
    refused(&["train", "--label-embedding=beside"], &["'beside'", "--label-embedding", "append"]);
    refused(&["up", "-n", "0"], &["--nodes 0"]);
    refused(&["up", "--silence=0"], &["--silence 0", "1 to 3600"]);
    refused(&["up", "--negatives=none"], &["--negatives none", "random", "fixed"]);
    let softmax = |flag| ["train", "--objective=softmax", flag];
    refused(&softmax("--negatives=random"), &["--negatives random", "softmax objective"]);
    refused(&softmax("--classifier=goodness"), &["--classifier goodness", "softmax objective"]);
    refused(&["join", "--listen=nowhere"], &["--listen nowhere", "IP:PORT"]);
    refused(&["join", "--no-such-flag"], &["--no-such-flag"]);
    refused(&["export", "--out=x", "--store=/no/such/folder"], &["/no/such/folder"]);
}

#[test]
fn a_cut_data_file_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let images = [0, 0, 8, 3, 0, 0, 0, 1, 0, 0, 0, 28, 0, 0, 0, 28, 1, 2, 3];
    for split in ["train", "t10k"] {
        let path = |kind: &str| folder.path().join(format!("{split}-{kind}-ubyte"));
        std::fs::write(path("images-idx3"), images).unwrap();
        std::fs::write(path("labels-idx1"), [0, 0, 8, 1, 0, 0, 0, 1, 7]).unwrap();
    }
    let data = format!("--data=mnist:{}", folder.path().display());
    refused(&["train", &data], &["train-images-idx3-ubyte", "16"]);
}

#[test]
fn a_port_in_use_is_named() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let listen = format!("--listen={address}");
    let port = taken.local_addr().unwrap().port().to_string();
    refused(&[&["join", "--no-mdns", &listen], TINY].concat(), &[&port]);
    // `up` fails if one of its nodes cannot start.
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let meet = path("meet");
    let out = path("m");
    let up = ["up", "-n", "2", "--no-mdns", "--rendezvous", &meet, "--out", &out, &listen];
    let Outcome { code, err, .. } = run(&[&up[..], TINY].concat());
    assert_eq!(code, 2, "{err}");
    assert!(err.contains(&port), "{err}");
}

#[test]
fn a_diverging_run_is_told_by_train_and_by_nodes() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let meet = path("meet");
    let out = path("m");
    let wild = [TINY, &["--lr=1e30"]].concat();
    let up = ["up", "-n", "2", "--no-mdns", "--rendezvous", &meet, "--out", &out];
    for command in [&["train"][..], &["train", "--objective=softmax"], &up] {
        let Outcome { code, err, .. } = run(&[command, &wild[..]].concat());
        assert_eq!(code, 1, "{err}");
        assert!(err.contains("lower --lr (1e30)") && !err.contains("ERROR"), "{err}");
    }
}

#[test]
fn a_file_that_is_no_model_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("m");
    for bytes in [&b""[..], b"hello", &[255; 64]] {
        std::fs::write(&file, bytes).unwrap();
        let Outcome { code, err, .. } =
            run(&["eval", file.to_str().unwrap(), "--data=digits:200+50"]);
        assert_eq!(code, 2, "{err}");
        assert!(err.contains("not a model") && !err.contains("panicked"), "{err}");
    }
}
