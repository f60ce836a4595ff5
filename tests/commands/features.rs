//! Training on the features of a backbone, whose weights are random here, so that no test needs the internet.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    path::Path,
    process::Command,
};

use ffp2p::{
    data::Data,
    events::Event,
    ff::{Key, Purpose},
    node::{self, Network, Settings},
    spec::Spec,
};
use safetensors::{Dtype, tensor::TensorView};

use crate::support::{Node, Outcome, events, ffp2p, grey_png, said};

/// Writes a ResNet-18 with timm's names.
pub(crate) fn write_backbone(path: &Path) {
    write_backbone_with(path, &["fc.bias"]);
}

/// The same, with these tensors more.
fn write_backbone_with(path: &Path, others: &[&str]) {
    let mut stream = Key::new(1, Purpose::Data).stream();
    let mut tensors = Vec::new();
    let mut add = |name: String, norm: String, shape: [usize; 4]| {
        let deviation = ((shape[1] * shape[2] * shape[3]) as f32).sqrt().recip();
        let values: Vec<u8> =
            (0..4099).flat_map(|_| (deviation * stream.normal()).to_le_bytes()).collect();
        let length = 4 * shape.iter().product::<usize>();
        let values = values.repeat(length.div_ceil(values.len()))[..length].to_vec();
        tensors.push((format!("{name}.weight"), shape.to_vec(), values));
        for (part, value) in
            [("weight", 1.0_f32), ("bias", 0.1), ("running_mean", 0.0), ("running_var", 1.0)]
        {
            tensors.push((
                format!("{norm}.{part}"),
                vec![shape[0]],
                value.to_le_bytes().repeat(shape[0]),
            ));
        }
    };
    add("conv1".into(), "bn1".into(), [64, 3, 7, 7]);
    for block in 0..8 {
        let name = format!("layer{}.{}", block / 2 + 1, block % 2);
        let channels = 64 << (block / 2);
        let inputs = if block > 0 && block % 2 == 0 { channels / 2 } else { channels };
        add(format!("{name}.conv1"), format!("{name}.bn1"), [channels, inputs, 3, 3]);
        add(format!("{name}.conv2"), format!("{name}.bn2"), [channels, channels, 3, 3]);
        if inputs < channels {
            add(
                format!("{name}.downsample.0"),
                format!("{name}.downsample.1"),
                [channels, inputs, 1, 1],
            );
        }
    }
    tensors.extend(others.iter().map(|name| ((*name).to_owned(), vec![1], vec![0; 4])));
    let views = tensors.iter().map(|(name, shape, data)| {
        (name, TensorView::new(Dtype::F32, shape.clone(), data).unwrap())
    });
    fs::write(path, safetensors::serialize(views, None).unwrap()).unwrap();
}

/// Twelve noisy photos of 100 x 80 pixels in `pets/`: dark cats and light dogs.
fn write_photos(folder: &Path) {
    write_many_photos(folder, 12);
}

pub(crate) fn write_many_photos(folder: &Path, count: usize) {
    let mut stream = Key::new(2, Purpose::Data).stream();
    for number in 0..count {
        let class = folder.join("pets").join(["cat", "dog"][number % 2]);
        let pixels: Vec<u8> =
            (0..8000).map(|_| (150 * (number as u32 % 2) + stream.below(100)) as u8).collect();
        fs::create_dir_all(&class).unwrap();
        fs::write(class.join(format!("{number}.png")), grey_png(100, &pixels)).unwrap();
    }
}

/// A new folder with `net.safetensors` and `pets/`.
pub(crate) fn backbone_and_photos() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    write_backbone(&folder.path().join("net.safetensors"));
    write_photos(folder.path());
    folder
}

/// A command on a machine with a cache of its own. All machines of one folder find each other.
pub(crate) fn on(folder: &Path, machine: &str, args: &[&str]) -> Command {
    let mut command = ffp2p(args);
    command
        .current_dir(folder)
        .env("XDG_CACHE_HOME", folder.join(machine))
        .env("XDG_RUNTIME_DIR", folder);
    for name in ["HF_HOME", "HF_HUB_CACHE", "HUGGINGFACE_HUB_CACHE"] {
        command.env_remove(name);
    }
    command
        .env("HF_HUB_DISABLE_IMPLICIT_TOKEN", "1")
        .env("no_proxy", "*")
        .env("FFP2P_SECRET", folder);
    command
}

fn size_of(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| size_of(&entry.unwrap().path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.len()),
    }
}

#[test]
fn peers_get_features_to_train_and_the_backbone_only_to_predict() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    let spec = [
        "--json",
        "--data=folder:pets",
        "--features=net.safetensors",
        "--epochs=30",
        "--test-share=0.3",
    ];
    let Outcome { code, out, err } =
        said(on(folder, "first", &[&["train", "--out=alone.safetensors"], &spec[..]].concat()));
    assert_eq!(code, 0, "{err}");
    let alone = events(&out).into_iter().rfind(|event| event["event"] == "done").unwrap();

    let mut first = Node::start_paused(on(
        folder,
        "first",
        &[&["join", "--no-mdns", "--name=pets"], &spec[..]].concat(),
    ));
    first.wait("ready");
    let flags = [
        "join",
        "--json",
        "--no-mdns",
        "--run=pets",
        "--out=second.safetensors",
        "--exit-when-done",
    ];
    let mut second = Node::start(on(folder, "second", &flags));
    assert_eq!(
        second.wait("fetching")["of"],
        12 * (960 + 1),
        "a label and the features of each photo"
    );
    first.signal("-USR2");
    assert_eq!(second.wait("done")["model"], alone["model"]);
    assert_eq!(second.end(), 0);
    assert!(size_of(&folder.join("second")) < 16_000, "less than two photos");

    let predict = |machine, model| {
        said(on(folder, machine, &["predict", model, "pets/cat/0.png", "pets/dog/1.png"]))
    };
    let Outcome { code, out, err } = predict("second", "second.safetensors");
    assert!(code == 0 && err.contains("from a peer"), "{err}");
    assert!(out.contains("0.png: cat") && out.contains("1.png: dog"), "{out}");
    assert_eq!(predict("first", "alone.safetensors").out, out);
    drop(first);

    for command in [["verify", "--test-share=0.3"], ["eval", "--worst=worst.svg"]] {
        let Outcome { code, err, .. } = said(on(
            folder,
            "second",
            &[&command[..], &["alone.safetensors", "--data=folder:pets"]].concat(),
        ));
        assert_eq!(code, 0, "{err}");
    }
    let Outcome { code, err, .. } =
        said(on(folder, "first", &[&["train", "--flip"], &spec[..]].concat()));
    assert!(code == 2 && err.contains("--flip: this setting is for training on pixels"), "{err}");
}

#[test]
fn photos_without_a_backbone_get_one_message_and_no_other_training() {
    let folder = tempfile::tempdir().unwrap();
    write_photos(folder.path());
    let hub = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", hub.local_addr().unwrap());
    // The first command gets a wrong file, and the second its beginning and then a refusal.
    std::thread::spawn(move || {
        for reply in [
            "200 OK\r\ncontent-length: 5\r\n\r\nwrong",
            "200 OK\r\ncontent-length: 46807446\r\n\r\nfirst",
            "403 Forbidden\r\n\r\n",
        ] {
            let mut stream = hub.accept().unwrap().0;
            let head = BufReader::new(&stream).lines().map_while(Result::ok);
            head.take_while(|line| !line.is_empty()).for_each(drop);
            write!(stream, "HTTP/1.1 {reply}").unwrap();
        }
    });
    for (offline, why) in [("1", "HF_HUB_OFFLINE"), ("0", "another file"), ("0", "status 403")] {
        let mut train =
            on(folder.path(), "cache", &["train", "--data=folder:pets", "--optimizer=adam"]);
        train.env("HF_ENDPOINT", &endpoint).env("HF_HUB_OFFLINE", offline);
        let Outcome { code, out, err } = said(train);
        assert!(code == 1 && err.lines().count() == 1 && !out.contains("epoch"), "{out}{err}");
        for part in [
            why,
            "cache/ffp2p/models/resnet18.safetensors",
            "models/dinov2.safetensors",
            "--features none",
        ] {
            assert!(err.contains(part), "{err}");
        }
        let names_mirror = out.contains(&endpoint.replace("http://", "from "));
        assert_eq!(names_mirror, why == "status 403", "{out}");
    }
}

#[test]
fn a_file_that_is_no_backbone_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    write_photos(folder.path());
    write_backbone_with(&folder.path().join("se"), &["layer4.1.se.fc1.weight"]);
    write_backbone_with(&folder.path().join("34"), &["layer1.2.conv1.weight", "layer1.2.bn1.bias"]);
    for (flag, message) in [
        ("--features=se", "no use for its tensor layer4.1.se.fc1.weight)"),
        ("--features=34", "layer1.2.bn1.bias and 1 more"),
        ("--features=pets/cat/0.png", "not a ResNet-18"),
        ("--features=resnet50", "write resnet18, resnet18-i8, dinov2, none"),
    ] {
        let Outcome { code, err, .. } =
            said(on(folder.path(), "cache", &["train", "--data=folder:pets", flag]));
        assert!(code == 2 && err.contains(message), "{err}");
    }
}

#[test]
fn flags_that_do_not_suit_the_features_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    write_photos(folder.path());
    for (command, message) in [
        ("train --data=folder:pets --tune --features=resnet18-i8", "cannot be tuned"),
        ("train --data=folder:pets --tune --features=dinov2 --image-size=32", "at least 42"),
        ("train --data=folder:pets --features=none --compare=false", "needs --tune"),
        ("join --no-mdns --share-photos", "type only `ffp2p join`"),
        (
            "join --no-mdns --share-photos --data=folder:pets --placement=federated",
            "--share-photos is for",
        ),
    ] {
        let args: Vec<&str> = command.split(' ').collect();
        let Outcome { code, err, .. } = said(on(folder.path(), "cache", &args));
        assert!(code == 2 && err.contains(message), "{command}: {err}");
    }
}

#[test]
fn pixels_come_with_their_cause_and_the_way_to_features() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_photos(folder);
    fs::write(folder.join("run.toml"), "flip = true").unwrap();
    for (flags, cause, way) in [
        (
            "--layers=8000,4 --out=m",
            "--layers begins with the number of pixels",
            "leave out the first number of --layers",
        ),
        ("--init=m", "the model of --init reads pixels", "start without --init"),
        (
            "--image-size=4 --spec=run.toml",
            "--flip means pixels",
            "leave --image-size 4 --flip out",
        ),
    ] {
        let mut train = on(folder, "cache", &["train", "--data=folder:pets", "--epochs=1"]);
        train.args(flags.split(' '));
        let Outcome { code, out, err } = said(train);
        assert!(code == 0 && out.contains(cause) && out.contains(way), "{out}{err}");
    }
}

/// The stored flags are edited into those of a command that gave pixels in version 0.2.0.
#[test]
fn an_unfinished_run_on_pixels_goes_on_without_the_backbone() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_photos(folder);
    let command = ["train", "--json", "--store=store", "--data=folder:pets", "--epochs=100000"];
    let mut first =
        Node::start(on(folder, "cache", &[&command[..], &["--layers=8000,4"]].concat()));
    let run = first.wait("ready")["run"].clone();
    drop(first);
    let mut runs = fs::read_dir(folder.join("store/runs")).unwrap().flatten();
    let path = runs
        .find_map(|run| Some(run.path().join("flags.json")).filter(|file| file.exists()))
        .unwrap();
    fs::write(&path, fs::read_to_string(&path).unwrap().replace(r#","--layers","8000,4""#, ""))
        .unwrap();
    assert_eq!(Node::start(on(folder, "cache", &command)).wait("ready")["run"], run);
}

#[test]
fn nodes_refuse_a_checkpoint_that_no_peer_can_fetch() {
    for command in ["join", "up"] {
        let spec = ["--no-mdns", "--data=digits:200+10", "--layers=784,16384,16384"];
        let Outcome { code, err, .. } = said(ffp2p(&[&[command], &spec[..]].concat()));
        assert!(code == 2 && err.contains("split the layers with --shards"), "{err}");
    }
    let run =
        Spec::builder().layers([784, 16384, 16384]).check(Data::open("digits:200+10").unwrap());
    let network = Network { mdns: false, ..Network::default() };
    let start =
        node::Node::start(run.unwrap(), network, Settings::default(), Box::new(|_: &Event| ()));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    assert!(runtime.block_on(start).unwrap_err().to_string().contains("--shards"));
}

#[test]
fn a_deleted_photo_leaves_the_cache_when_its_undo_expires() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    let ask = |args: &[&str]| {
        let mut command = on(folder, "first", args);
        command.env("XDG_DATA_HOME", folder);
        let Outcome { code, err, .. } = said(command);
        assert_eq!(code, 0, "{args:?}: {err}");
    };
    // The cache overwrites a photo's record with zeros.
    let erased = || {
        let sets = fs::read_dir(folder.join("first/ffp2p/data")).unwrap();
        let files = sets.filter_map(|set| fs::read(set.unwrap().path().join("content")).ok());
        files.map(|file| file.split(|byte| *byte != 0).filter(|run| run.len() >= 960).count()).sum()
    };
    ask(&["projects", "add", "pets", "pets"]);
    ask(&["train", "--data=folder:pets", "--features=net.safetensors", "--epochs=1"]);
    ask(&["projects", "rm", "pets", "--photo=0.png"]);
    let before: usize = erased();

    // A step is named by its time, so this one is from 1970.
    let steps = folder.join("ffp2p/projects/pets/.undo");
    let step = fs::read_dir(&steps).unwrap().next().unwrap().unwrap().path();
    fs::rename(step, steps.join("1")).unwrap();
    ask(&["projects", "rm", "pets", "--photo=1.png"]);
    assert_eq!((before, erased(), steps.join("1").exists()), (0, 1, false));
}
