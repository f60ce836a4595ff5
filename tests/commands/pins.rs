//! What commands with default settings give: their dry run, events, run id, model, stages and cache.
//!
//! Rule: these snapshots change only with a default or a format, and never with the structure of the code.

#![cfg(target_os = "linux")]

use std::{
    collections::BTreeMap,
    env, fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use clap::Parser;
use ffp2p::{
    Event, Job,
    config::SpecFlags,
    ff::{Key, Purpose, Rounding},
};
use serde_json::Value;
use tempfile::TempDir;

use super::{
    features::{backbone_and_photos, on, write_many_photos},
    tasks::{write_houses, write_listed_photos},
};
use crate::{
    nodes::{
        ensemble::{copy_tiny_network, write_hard_photos},
        texts::tickets,
    },
    support::{Outcome, events, said},
};

/// The variable that gives [`job_of_a_parent_test`] its flags.
const JOB_FLAGS: &str = "FFP2P_TEST_JOB";

/// The cache of the dry run, of the command and of the job.
const MACHINES: [&str; 3] = ["dry", "command", "job"];

/// Events that follow the clock, or that the model's hash covers.
const UNPINNED: [&str; 8] =
    ["stage", "job", "progress", "chapter", "confusion", "goodness", "eval", "metrics"];

/// What depends on the machine's speed. That also decides whether a note that gives a time appears.
const VARYING: [(&str, &str); 2] = [
    (r#"(?m)^\{"event":"note".*\d (s|min|h)\b.*\n"#, ""),
    (r#"(seconds(: |":))[0-9.e-]+"#, "${1}[time]"),
];

/// How the keys of resized photos end. They begin with the absolute path of the files.
const RESIZED_PHOTOS: [&str; 4] = [
    "photos Frame { side: 48, resized: 48, turn: First, is_squeezed: false }",
    "compact photos Frame { side: 48, resized: 48, turn: First, is_squeezed: false }",
    "compact photos Frame { side: 140, resized: 140, turn: First, is_squeezed: false }",
    "JPEG photos Frame { side: 96, resized: 96, turn: First, is_squeezed: false }",
];

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    spec: SpecFlags,
}

/// A command samples its stages by the clock, whereas a job reports them all. A job uses the user's folders, so it
/// needs a process of its own.
#[test]
fn job_of_a_parent_test() {
    let Ok(flags) = env::var(JOB_FLAGS) else { return };
    let flags = Flags::parse_from(["job"].into_iter().chain(flags.split(' ')));
    let job = Job::from(flags.spec.read().unwrap()).in_memory().threads(1);

    let mut lines = String::new();
    job.train(|event: &Event| lines += &(event.to_json() + "\n")).unwrap();
    fs::write("events.jsonl", lines).unwrap();
}

fn output(command: Command) -> String {
    let Outcome { code, out, err } = said(command);
    assert_eq!(code, 0, "{out}{err}");
    out
}

fn train(folder: &Path, machine: &str, flags: &str) -> Vec<Value> {
    let mut command = on(folder, machine, &["train", "--json"]);
    command.args(flags.split(' '));
    events(&output(command))
}

fn run_job(folder: &Path, flags: &str) -> Vec<Value> {
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", "commands::pins::job_of_a_parent_test"]).current_dir(folder);
    for (name, value) in on(folder, "job", &[]).get_envs() {
        match value {
            Some(value) => child.env(name, value),
            None => child.env_remove(name),
        };
    }
    child.env(JOB_FLAGS, flags);
    output(child);
    events(&fs::read_to_string(folder.join("events.jsonl")).unwrap())
}

/// One field of all events of this name, without repetitions in a row.
fn values<'a>(events: &'a [Value], name: &str, field: &str) -> Vec<&'a str> {
    let named = events.iter().filter(|event| event["event"] == name);
    let mut values = Vec::from_iter(named.map(|event| event[field].as_str().unwrap()));
    values.dedup();
    values
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            files.extend(files_in(&entry.path()));
        } else if kind.is_file() {
            files.push(entry.path());
        }
    }
    files
}

/// A hash of what a cached file holds.
fn digest(file: &Path) -> String {
    if file.ends_with("index") || file.extension().is_some_and(|ending| ending == "receipt") {
        return "[has times]".to_owned();
    }
    let mut bytes = fs::read(file).unwrap();
    if file.ends_with("content") {
        // Threads append their records in any order.
        let mut counts = [0_u32; 256];
        for byte in bytes {
            counts[usize::from(byte)] += 1;
        }
        bytes = counts.map(u32::to_le_bytes).concat();
    }
    blake3::hash(&bytes).to_hex()[..16].to_owned()
}

/// The digests of a machine's cached files, by name. A hash that covers the path of the photos is replaced by its key.
fn cache_of(folder: &Path, machine: &str) -> BTreeMap<String, String> {
    let hash = |key: &str| blake3::hash(key.as_bytes()).to_string();
    let mut keys = Vec::new();
    for photos in ["pets", "photos"] {
        let path = folder.canonicalize().unwrap().join(photos).display().to_string();
        keys.push((hash(&path)[..16].to_owned(), "[PATH]".to_owned()));
        for end in RESIZED_PHOTOS {
            let key = format!("Some(Folder {{ path: \"PATH\" }}) {end}");
            keys.push((hash(&key.replace("PATH", &path)), format!("[{key}]")));
        }
    }

    let cache = folder.join(machine).join("ffp2p");
    let mut files = BTreeMap::new();
    for file in files_in(&cache) {
        let mut name = file.strip_prefix(&cache).unwrap().display().to_string();
        for (hash, key) in &keys {
            name = name.replace(hash, key);
        }
        files.insert(name, digest(&file));
    }
    files
}

/// One line for each file. A record of a network that the job's cache lacks is named by a path and a time.
fn listing(cache: &BTreeMap<String, String>, of_job: &BTreeMap<String, String>) -> String {
    let mut lines = Vec::new();
    for (name, digest) in cache {
        match name.split_once(".json") {
            Some((_, ending)) if name.starts_with("models/") && !of_job.contains_key(name) => {
                lines.push(format!("models/[path and time].json{ending} {digest}\n"));
            }
            _ => lines.push(format!("{name} {digest}\n")),
        }
    }
    lines.sort();
    lines.concat()
}

/// Compares a dry run, the command and its job with the snapshot `name`. Each begins with a cache of its own.
fn pin(name: &str, inputs: &TempDir, flags: &str) {
    if !Rounding::measured().is_usual() {
        eprintln!("skipped: this processor rounds differently, so it has other ids");
        return;
    }
    let folder = inputs.path();
    let dry_run = train(folder, "dry", &format!("{flags} --dry-run")).pop().unwrap();
    let of_command = train(folder, "command", flags);
    let caches = ["dry", "command"].map(|machine| cache_of(folder, machine));

    // The place of the files must not matter.
    let elsewhere = tempfile::tempdir().unwrap();
    fs::rename(folder, &elsewhere).unwrap();
    let of_job = run_job(elsewhere.path(), flags);
    let job_cache = cache_of(elsewhere.path(), "job");
    for (event, field) in [("ready", "run"), ("done", "model")] {
        assert_eq!(values(&of_job, event, field), values(&of_command, event, field));
    }
    let [dry_cache, cache] = caches.map(|cache| listing(&cache, &job_cache));

    let mut text = format!("train {flags}\n\n# dry run\n");
    for (field, value) in dry_run.as_object().unwrap() {
        text += &format!("{field}: {value}\n");
    }
    text += &format!("\n# cache of the dry run\n{dry_cache}\n# events\n");
    for event in &of_command {
        if !UNPINNED.contains(&event["event"].as_str().unwrap()) {
            text += &format!("{event}\n");
        }
    }
    let stages = values(&of_job, "stage", "stage").join(", ");
    text += &format!("\n# stages\n{stages}\n\n# cache\n{cache}");

    let text = text.replace(folder.to_str().unwrap(), "[folder]");
    insta::with_settings!({ filters => VARYING.to_vec(), snapshot_path => "snapshots/pins", prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, text);
    });
}

/// Gives all machines a network, which no listing then shows.
fn link_model(inputs: &TempDir, name: &str, file: &Path) {
    for machine in MACHINES {
        let models = inputs.path().join(machine).join("ffp2p/models");
        fs::create_dir_all(&models).unwrap();
        symlink(file, models.join(name)).unwrap();
    }
}

/// These inputs, with the model `start.safetensors` of these flags. All machines have its network.
fn with_model(inputs: TempDir, flags: &str) -> TempDir {
    train(inputs.path(), "earlier", &format!("{flags} --epochs=1 --out=start.safetensors"));
    for file in files_in(&inputs.path().join("earlier/ffp2p/models")) {
        if file.extension().is_none() {
            let name = file.file_name().unwrap().to_str().unwrap();
            // A relative link survives a move of the inputs.
            link_model(&inputs, name, &Path::new("../../../earlier/ffp2p/models").join(name));
        }
    }
    inputs
}

/// `pets/` and the network `tiny`.
fn pets(count: usize) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    write_many_photos(folder.path(), count);
    copy_tiny_network(folder.path());
    folder
}

/// `pets/`, with a test split and overlapping classes, and the network `tiny`.
fn hard_pets() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    write_hard_photos(folder.path(), "pets", 1);
    folder
}

/// `pets/`, with noisy colour photos of this size, and the network `tiny`.
fn pets_of_size(count: u32, width: u32, height: u32) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    copy_tiny_network(folder.path());
    let mut stream = Key::new(3, Purpose::Data).stream();
    for number in 0..count {
        let class = folder.path().join("pets").join(["cat", "dog"][number as usize % 2]);
        let tone = 30 * (number % 2) + stream.below(100);
        let pixels = (0..3 * width * height).map(|_| (tone + stream.below(100)) as u8);
        fs::create_dir_all(&class).unwrap();
        let file = fs::File::create(class.join(format!("{number}.png"))).unwrap();
        let mut encoder = png::Encoder::new(file, width, height);
        encoder.set_color(png::ColorType::Rgb);
        encoder.write_header().unwrap().write_image_data(&Vec::from_iter(pixels)).unwrap();
    }
    folder
}

/// `birds.csv`, whose classes overlap, so that long trials overfit.
fn birds(rows: u32) -> TempDir {
    let mut stream = Key::new(4, Purpose::Data).stream();
    let mut table = "wing,mass,sex,species\n".to_owned();
    for row in 0..rows {
        let wing = 20 * (row % 3) + stream.below(50);
        let mass = stream.below(900);
        let sex = ["f", "m"][stream.below(2) as usize];
        let species = ["finch", "robin", "wren"][row as usize % 3];
        table += &format!("{wing}.5,{mass},{sex},{species}\n");
    }
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("birds.csv"), table).unwrap();
    folder
}

/// These inputs, on machines that have the default pair of networks.
fn with_published_weights(inputs: TempDir) -> TempDir {
    let weights = fs::canonicalize(env::var("FFP2P_WEIGHTS").unwrap()).unwrap();
    link_model(&inputs, "resnet18.safetensors", &weights.join("resnet18.tv_in1k"));
    link_model(&inputs, "dinov2.safetensors", &weights.join("dinov2.safetensors"));
    inputs
}

#[test]
fn photos_on_pixels_keep_their_ids() {
    pin("pixels", &pets_of_size(24, 8, 8), "--data=pets");
}

#[test]
fn photos_on_features_keep_their_ids() {
    pin("features", &pets(40), "--data=pets --features=tiny");
    // So many oblong photos get a probe of the crop.
    pin("features-probe", &pets_of_size(140, 80, 50), "--data=pets --features=tiny");
    pin("features-resnet", &backbone_and_photos(), "--data=pets --features=net.safetensors");
    pin("features-number", &write_listed_photos(), "--data=photos --features=tiny --target=tone");
}

#[test]
fn tunings_keep_their_ids() {
    pin("tuning", &hard_pets(), "--data=pets --features=tiny --tune");
    let large = pets_of_size(24, 96, 96);
    pin("tuning-jpeg", &large, "--data=pets --features=tiny --tune --image-size=96");
}

#[test]
fn texts_keep_their_ids() {
    pin("text", &tickets(60, 6), "--data=tickets.csv --features=bert --ignore=months");
    pin("text-column", &tickets(60, 6), "--data=tickets.csv --features=bert");
    pin("text-without-encoder", &tickets(60, 6), "--data=tickets.csv");
}

#[test]
fn tables_keep_their_ids() {
    pin("table", &birds(60), "--data=birds.csv");
    pin("table-number", &write_houses(60), "--data=houses.csv");
    pin("table-labels", &write_houses(60), "--data=houses.csv --target=extras --task=multilabel");
}

#[test]
fn trials_choose_the_same_length() {
    pin("table-trials", &birds(400), "--data=birds.csv");
}

#[test]
fn continued_models_keep_their_ids() {
    for (name, inputs, data, first) in [
        ("init-table", birds(60), "--data=birds.csv", ""),
        ("init-number", write_houses(60), "--data=houses.csv", ""),
        ("init-features", pets(40), "--data=pets", " --features=tiny"),
        ("init-tuning", pets(24), "--data=pets", " --features=tiny --tune --compare=false"),
    ] {
        let inputs = with_model(inputs, &format!("{data}{first}"));
        pin(name, &inputs, &format!("{data} --init=start.safetensors"));
    }
}

#[test]
fn the_defaults_of_earlier_versions_keep_their_ids() {
    pin("table-0.6", &birds(60), "--data=birds.csv --defaults=0.6");
    for version in ["0.6", "0.7"] {
        let text = format!("--data=tickets.csv --features=bert --defaults={version}");
        pin(&format!("text-{version}"), &tickets(60, 6), &text);
        let tuning = format!("--data=pets --features=tiny --tune --defaults={version}");
        pin(&format!("tuning-{version}"), &pets(24), &tuning);
    }
}

#[test]
fn tables_keep_the_ids_of_version_0_7() {
    if !Rounding::measured().is_usual() {
        return;
    }
    let [birds_07, houses_07] =
        ["--data=birds.csv --defaults=0.7", "--data=houses.csv --defaults=0.7"];
    for (inputs, data, flags, id) in [
        (birds(60), birds_07, "", "ee3f6367f764856b"),
        (birds(400), birds_07, "", "ef82a820f14ad639"),
        (write_houses(60), houses_07, "", "3e5c1e56ae962b60"),
        (write_houses(60), houses_07, " --target=extras --task=multilabel", "9fa61adff8f708e9"),
        (
            with_model(birds(60), birds_07),
            birds_07,
            " --init=start.safetensors",
            "ad112f638a28373e",
        ),
        (
            with_model(write_houses(60), houses_07),
            houses_07,
            " --init=start.safetensors",
            "aeffa2b5db69be3b",
        ),
    ] {
        let events = train(inputs.path(), "command", &format!("{data}{flags}"));
        assert_eq!(&values(&events, "ready", "run")[0][..16], id, "{data}{flags}");
    }
}

#[test]
#[ignore = "needs the published weights in FFP2P_WEIGHTS: run by .ci/run"]
fn photos_on_the_default_networks_keep_their_ids() {
    // SigLIP is preferred from 96 pixels, but is missing.
    pin("published", &with_published_weights(pets_of_size(24, 96, 96)), "--data=pets");
    pin(
        "published-tuning",
        &with_published_weights(pets_of_size(10, 32, 32)),
        "--data=pets --tune",
    );
}
