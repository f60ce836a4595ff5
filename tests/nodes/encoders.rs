//! Networks from a hub on this machine, which serves the tiny ones of `tests/encoders`.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    path::Path,
    process::Command,
    sync::Arc,
};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use super::adapters::last;
use crate::{
    commands::features::{on, write_many_photos},
    support::{Node, Outcome, at_home, said},
};

const TRAIN: &str = "train --json --data=folder:pets --store=none";

#[derive(Default)]
struct HubState {
    /// The first line of each request, and whether it asked for all of a file.
    requests: Vec<(String, bool)>,
    /// Whether the weights have been replaced by others.
    has_changed: bool,
}

/// Machines with the same photos and the same hub. The owner in a repository's name says what is wrong with it.
struct Room {
    folder: tempfile::TempDir,
    endpoint: String,
    hub: Arc<Mutex<HubState>>,
}

fn response(request: &str, has_changed: bool) -> Vec<u8> {
    let path = request.split(' ').nth(1).unwrap();
    let ["", owner, name, "resolve", _, file] = path.split('/').collect::<Vec<_>>()[..] else {
        panic!("{path}")
    };
    let read = |name: &str| {
        fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encoders").join(name).join(file))
            .map_err(|_| 404)
    };
    let found = match (owner, file) {
        ("gated", _) => Err(401),
        ("busy", "model.safetensors") => Err(404),
        ("busy", "pytorch_model.bin") | ("plain", "README.md") => Err(503),
        ("unsteady", _) if request.starts_with("HEAD") => Err(503),
        ("plain", _) if request.starts_with("HEAD") => Err(501),
        (_, "README.md") | ("pickled", "pytorch_model.bin") => {
            Ok(b"---\nlicense: mit\n---\n".to_vec())
        }
        ("pickled", "model.safetensors") => Err(404),
        ("mixed", "model.safetensors") => read("tiny-dinov2"),
        ("registers", _) => Ok(br#"{"model_type": "dinov2_with_registers"}"#.to_vec()),
        ("large", "preprocessor_config.json") => Ok(br#"{"size": 512}"#.to_vec()),
        ("sentence-transformers" | "intfloat", _) => read("tiny-bert"),
        _ => read(name),
    };
    let mut body = match found {
        Ok(body) => body,
        Err(code) => {
            return format!("HTTP/1.1 {code} No\r\nretry-after: 0\r\ncontent-length: 0\r\n\r\n")
                .into_bytes();
        }
    };
    let tag: String = Sha256::digest(&body).iter().map(|byte| format!("{byte:02x}")).collect();
    let tag = if ["plain", "unsteady"].contains(&owner) { "" } else { &tag };
    if file == "model.safetensors" && (has_changed || owner == "damaged") {
        let middle = body.len() / 2;
        body[middle..].fill(0);
    }
    // Like a plain file server, it ignores ranges.
    let head = format!(
        "HTTP/1.1 200 OK\r\ncontent-length: {}\r\netag: \"{tag}\"\r\nx-repo-commit: c0ffee\r\n\r\n",
        body.len()
    );
    [head.into_bytes(), body].concat()
}

impl Room {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        write_many_photos(folder.path(), 40);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let hub = Arc::new(Mutex::new(HubState::default()));
        let state = Arc::clone(&hub);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines: Vec<String> = BufReader::new(&stream)
                    .lines()
                    .map_while(Result::ok)
                    .take_while(|line| !line.is_empty())
                    .collect();
                let is_whole = lines[0].starts_with("GET")
                    && !lines.iter().any(|line| line.starts_with("range"));
                let mut state = state.lock();
                state.requests.push((lines[0].clone(), is_whole));
                let _ = stream.write_all(&response(&lines[0], state.has_changed));
            }
        });
        Self { folder, endpoint, hub }
    }

    fn command(&self, machine: &str, line: &str) -> Command {
        let mut command = on(self.folder.path(), machine, &Vec::from_iter(line.split(' ')));
        command.env("HF_ENDPOINT", &self.endpoint).env("HF_HUB_OFFLINE", "0").env("NO_PROXY", "*");
        command
    }

    fn run(&self, machine: &str, line: &str) -> Outcome {
        said(self.command(machine, line))
    }

    /// Trains on a text beside a number, after the shell has run `limit`.
    #[cfg(target_os = "linux")]
    fn train_on_text(&self, limit: &str) -> Outcome {
        let table = super::texts::tickets(60, 6);
        self.run_limited(limit, table.path(), "train --json --store=none --data=tickets.csv")
    }

    #[cfg(target_os = "linux")]
    fn run_limited(&self, limit: &str, folder: &Path, line: &str) -> Outcome {
        let train = self.command("first", line);
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{limit}; trap '' XFSZ; exec \"$@\""), "sh"]);
        shell.arg(train.get_program()).args(train.get_args()).current_dir(folder);
        for (name, value) in train.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        shell.env("HF_HUB_CACHE", self.folder.path()).stdin(std::process::Stdio::null());
        said(shell)
    }

    fn take_requests(&self) -> Vec<(String, bool)> {
        std::mem::take(&mut self.hub.lock().requests)
    }
}

#[test]
fn a_wrong_repository_is_refused_before_its_download() {
    let room = Room::new();
    for (name, words) in [
        ("gated/tiny-vit", "HF_TOKEN"),
        ("a/missing", "no such repository"),
        ("pickled/tiny-vit", "pickle files"),
        ("busy/tiny-vit", "status 503"),
        ("unsteady/tiny-vit", "status 503"),
        ("mixed/tiny-vit", "contradicts"),
        ("registers/tiny-dinov2", "without them"),
        ("bert-base-uncased", "with its owner"),
    ] {
        let Outcome { code, err, .. } = room.run("first", &format!("{TRAIN} --features={name}"));
        assert!(code == 2 && err.contains(name) && err.contains(words), "{code} {err}");
    }
    assert!(
        !room.take_requests().iter().any(|(line, is_whole)| *is_whole && line.contains("model."))
    );
    let Outcome { err, .. } = room.run("first", &format!("{TRAIN} --features=damaged/tiny-vit"));
    assert!(err.contains("another file"), "{err}");
}

#[test]
fn a_mirror_needs_neither_hashes_nor_model_cards() {
    let trained =
        Room::new().run("first", &format!("{TRAIN} --epochs=1 --features=plain/tiny-vit"));
    assert!(trained.code == 0 && trained.out.contains("licence unknown"), "{}", trained.err);
}

#[test]
fn a_changed_repository_changes_no_run_and_no_answer() {
    let room = Room::new();
    let train = format!("{TRAIN} --features=a/tiny-vit --out=m.safetensors");
    let first = room.run("first", &train);
    assert!(first.out.contains("MB, mit licence"), "{}", first.out);
    let predict = |machine| room.run(machine, "predict m.safetensors pets/cat/0.png");
    let elsewhere = predict("second");
    assert_eq!((elsewhere.code, elsewhere.out), (0, predict("first").out));
    last(&room.run("second", "verify --json m.safetensors --data=folder:pets"), "done");

    room.take_requests();
    room.hub.lock().has_changed = true;
    assert_eq!(last(&room.run("first", &train), "done")["model"], last(&first, "done")["model"]);
    assert_eq!(room.take_requests(), []);
    let Outcome { code, err, .. } = predict("third");
    assert!(code == 1 && err.contains("another file"), "{err}");
}

#[test]
fn new_weights_in_a_folder_give_a_new_model() {
    let room = Room::new();
    let own = room.folder.path().join("own");
    fs::create_dir(&own).unwrap();
    let tiny = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encoders/tiny-vit");
    for name in ["config.json", "preprocessor_config.json", "model.safetensors"] {
        fs::copy(tiny.join(name), own.join(name)).unwrap();
    }
    let train = format!("{TRAIN} --epochs=1 --features=./own");
    let model = || last(&room.run("first", &train), "done")["model"].clone();
    let first = model();
    assert_eq!(model(), first);
    let mut weights = fs::read(own.join("model.safetensors")).unwrap();
    let middle = weights.len() / 2;
    weights[middle..][..4000].fill(0);
    fs::write(own.join("model.safetensors"), weights).unwrap();
    assert_ne!(model(), first);
}

#[test]
fn typed_groups_are_those_of_the_named_network_and_can_be_continued() {
    let room = Room::new();
    let tune = format!("{TRAIN} --compare=false --epochs=2");
    for layers in ["3x48x48,16d,16d,16d,16d,16d", "3x64x64,16g,16g,16g"] {
        let first = format!("{tune} --tune --features=a/tiny-dinov2 --layers={layers} --out=m");
        last(&room.run("first", &first), "done");
        last(&room.run("first", "verify --json m --data=folder:pets"), "done");
        last(&room.run("first", &format!("{tune} --init=m")), "done");
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn helpers_tune_with_weights_from_peers_and_survive_a_kill() {
    let room = Room::new();
    let flags = "--features=a/tiny-siglip --tune --compare=false --resolution=96 --epochs=80";
    let alone = last(&room.run("first", &format!("{TRAIN} {flags}")), "done");
    room.take_requests();
    let join =
        |machine, flags: &str| {
            Node::start(room.command(
                machine,
                &format!("join --json --no-mdns --threads=1 --store=none {flags}"),
            ))
        };
    let [mut survivor, mut doomed] = ["second", "third"].map(|machine| join(machine, "--wait"));
    let mut first = join("first", &format!("--data=folder:pets {flags}"));
    doomed.wait("chapter");
    doomed.signal("-KILL");
    assert_eq!(first.wait("done")["model"], alone["model"]);
    assert_eq!(survivor.wait("done")["model"], alone["model"]);
    last(&room.run("fourth", "export --json --no-mdns --out=m.onnx"), "saved");
    assert_eq!(room.take_requests(), []);
}

#[test]
#[ignore = "needs the published weights in FFP2P_WEIGHTS: run by .ci/run"]
fn floats_and_int8_share_no_features_beside_an_encoder() {
    let room = Room::new();
    let weights = Path::new(&std::env::var("FFP2P_WEIGHTS").unwrap()).join("resnet18.tv_in1k");
    let model = |machine: &str, network: &str| {
        let models = room.folder.path().join(machine).join("ffp2p/models");
        fs::create_dir_all(&models).unwrap();
        fs::copy(&weights, models.join("resnet18.safetensors")).unwrap();
        let train = format!("{TRAIN} --epochs=1 --features={network}+a/tiny-vit");
        last(&room.run(machine, &train), "done")["model"].clone()
    };
    model("used", "resnet18");
    assert_eq!(model("used", "resnet18-i8"), model("empty", "resnet18-i8"));
}

#[test]
#[cfg(target_os = "linux")]
fn a_full_disk_gives_no_model_without_the_text() {
    let room = Room::new();
    let Outcome { code, err, .. } = room.train_on_text("ulimit -f 24");
    assert!(code == 1 && err.contains("free some disk space"), "{code} {err}");
    assert_eq!(fs::read_dir(room.folder.path().join("first/ffp2p/models")).unwrap().count(), 0);
}

#[test]
#[cfg(target_os = "linux")]
fn a_full_disk_ends_the_choice_by_time() {
    let room = Room::new();
    let line = "train --json --store=none --data=digits:40+10 --time=1h --features=a/tiny-vit";
    let Outcome { code, err, .. } = room.run_limited("ulimit -f 24", room.folder.path(), line);
    assert!(code == 1 && err.contains("no room for the pretrained network"), "{code} {err}");
}

/// Writes the tiny BERT with much wider layers, as a sparse file.
#[cfg(target_os = "linux")]
fn write_large_bert(folder: &Path) {
    use serde_json::{Map, Value, json};
    let tiny = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encoders/tiny-bert");
    let read = |name| fs::read(tiny.join(name)).unwrap();
    let mut config: Value = serde_json::from_slice(&read("config.json")).unwrap();
    let changes =
        [("hidden_size", 1024), ("vocab_size", 250_000)].map(|(name, large): (_, usize)| {
            (std::mem::replace(&mut config[name], large.into()), large)
        });
    config["num_attention_heads"] = 16.into();
    let enlarged = |size: &usize| changes.iter().find(|it| it.0 == *size).map_or(*size, |it| it.1);
    let mut header = Map::new();
    let mut end = 0;
    let weights = read("model.safetensors");
    for (name, tensor) in safetensors::SafeTensors::deserialize(&weights).unwrap().tensors() {
        let shape = Vec::from_iter(tensor.shape().iter().map(enlarged));
        let start = end;
        end += 4 * shape.iter().product::<usize>();
        header.insert(name, json!({"dtype": "F32", "shape": shape, "data_offsets": [start, end]}));
    }
    let header = serde_json::to_vec(&header).unwrap();
    let header = [&(header.len() as u64).to_le_bytes(), &header[..]].concat();
    fs::create_dir_all(folder).unwrap();
    fs::write(folder.join("config.json"), config.to_string()).unwrap();
    fs::write(folder.join("tokenizer.json"), read("tokenizer.json")).unwrap();
    let mut file = fs::File::create(folder.join("model.safetensors")).unwrap();
    file.write_all(&header).unwrap();
    file.set_len((header.len() + end) as u64).unwrap();
}

#[test]
#[cfg(target_os = "linux")]
fn too_little_memory_is_not_blamed_on_the_hub() {
    let room = Room::new();
    let of_client = room.folder.path().join("models--sentence-transformers--all-MiniLM-L6-v2");
    write_large_bert(&of_client.join("snapshots/1110a243fdf4706b3f48f1d95db1a4f5529b4d41"));
    let Outcome { code, err, .. } = room.train_on_text("ulimit -d 1900000");
    assert!(code == 1 && err.contains("of free memory"), "{code} {err}");
    assert_eq!(room.take_requests(), []);
}

#[test]
#[cfg(target_os = "linux")]
fn an_encoder_that_cannot_be_had_needs_no_memory() {
    let limit = "ulimit -d 100000; export HF_HUB_OFFLINE=1; set -- \"$@\" --threads=1";
    let Outcome { code, out, err } = Room::new().train_on_text(limit);
    assert!(code == 0 && out.contains("will not understand the free text"), "{code} {err}");
}

#[test]
fn a_removed_tuning_leaves_only_its_network() {
    let room = Room::new();
    let run = |line: &str| {
        let folder = room.folder.path();
        let mut command = at_home(&folder.join("state"), &Vec::from_iter(line.split(' ')));
        command.current_dir(folder).env("XDG_CACHE_HOME", folder.join("first"));
        let Outcome { code, err, .. } = said(command);
        assert_eq!(code, 0, "{err}");
        fs::read_dir(room.folder.path().join("first/ffp2p/models")).unwrap().count()
    };
    let train = "train --json --data=folder:pets --features=a/tiny-vit --epochs=1";
    last(&room.run("first", train), "done");
    let before = run(train);
    assert!(run(&format!("{train} --tune")) > before);
    assert_eq!(run("runs --no-mdns rm all"), before);

    // With so many photos, the quick model is fitted late.
    write_many_photos(room.folder.path(), 600);
    assert!(run(&format!("{train} --tune")) > before);
    assert_eq!(run("runs --no-mdns rm all"), before);
    assert_eq!(run(&format!("{train} --tune --store=none")), before);
}

#[test]
fn a_pasted_address_and_a_pull_request_name_a_repository() {
    let room = Room::new();
    for (name, path) in [
        ("https://huggingface.co/a/tiny-vit/tree/main", "/a/tiny-vit/resolve/main/"),
        ("b/tiny-vit@refs/pr/1", "/b/tiny-vit/resolve/refs%2Fpr%2F1/"),
    ] {
        last(&room.run("first", &format!("{TRAIN} --epochs=1 --features={name}")), "done");
        assert!(room.take_requests()[0].0.contains(path), "{name}");
    }
}

#[test]
fn a_use_against_the_model_card_gets_a_note() {
    let room = Room::new();
    let table = super::texts::tickets(60, 6);
    fs::copy(table.path().join("tickets.csv"), room.folder.path().join("t.csv")).unwrap();
    for (flags, words) in [
        ("--data=pets --features=large/tiny-vit --resolution=48", "made for 512 pixels"),
        ("--data=t.csv --features=intfloat/e5-small --ignore=months", "`query: `"),
        ("--data=t.csv --features=a/tiny-bert --ignore=months", "ignores any pooling"),
    ] {
        let trained = room.run("first", &format!("train --json --store=none --epochs=1 {flags}"));
        assert_eq!(trained.out.matches(words).count(), 1, "{}{}", trained.out, trained.err);
    }
}

#[test]
fn a_second_network_does_not_compute_the_first_again() {
    let room = Room::new();
    let model = |machine: &str, second: &str| {
        let train = format!("{TRAIN} --epochs=1 --features=a/tiny-vit{second}");
        last(&room.run(machine, &train), "done")["model"].clone()
    };
    let fresh = model("empty", "+a/tiny-siglip");
    model("used", "");
    assert_eq!([(); 2].map(|()| model("used", "+a/tiny-siglip") == fresh), [true; 2]);

    // Wrong features show that the records are used.
    model("planted", "");
    let sets = fs::read_dir(room.folder.path().join("planted/ffp2p/data")).unwrap();
    let cache = sets.flatten().find(|set| set.file_name().to_string_lossy().starts_with("feat"));
    let file = cache.unwrap().path().join("content");
    let mut records = fs::read(&file).unwrap();
    for record in records.chunks_mut(32 + 64 + 32) {
        let (body, checksum) = record.split_at_mut(32 + 64);
        body[32..].reverse();
        checksum.copy_from_slice(blake3::hash(body).as_bytes());
    }
    fs::write(file, records).unwrap();
    assert_ne!(model("planted", "+a/tiny-siglip"), fresh);
}
