//! What a user learns before the work begins: the `Data` line, `--dry-run`, and the column of `--target`.

use std::{fs, net::TcpListener, path::Path};

use serde_json::{Value, json};

use super::features::{backbone_and_photos, on, write_many_photos};
use crate::{
    nodes::texts::{run, tickets},
    support::{Outcome, events, said, says},
};

fn succeeded(folder: &Path, line: &str) -> Vec<Value> {
    let Outcome { code, out, err } = run(folder, &format!("{line} --json"));
    assert_eq!(code, 0, "{line}: {err}");
    events(&out)
}

fn is_data_line(event: &Value) -> bool {
    says("to test on")(event)
}

#[test]
fn the_data_line_comes_before_a_network_is_fetched() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    fs::copy(tickets(60, 6).path().join("tickets.csv"), folder.join("tickets.csv")).unwrap();
    succeeded(
        folder,
        "train --data=pets --features=net.safetensors --epochs=1 --out=m.safetensors",
    );
    fs::remove_dir_all(folder.join("home")).unwrap();
    let check = |flags: &str| {
        let Outcome { code, out, .. } = run(folder, &format!("train --json {flags}"));
        let events = events(&out);
        let found = events.iter().position(is_data_line).expect(flags);
        assert_eq!(events.iter().filter(|event| event["event"] == "warnings").count(), 1, "{out}");
        assert!(
            events.iter().position(|event| event["stage"] == "download") > Some(found),
            "{out}"
        );
        assert!(code != 0 && !says(" x ")(&events[found]), "{out}");
    };
    // Each searches for peers for a few seconds.
    std::thread::scope(|scope| {
        for flags in [
            "--data=pets",
            "--data=pets --tune",
            "--data=pets --time=1h",
            "--data=pets --features=some/network",
            "--data=pets --init=m.safetensors",
            "--data=tickets.csv --text=message",
        ] {
            scope.spawn(move || check(flags));
        }
    });
}

#[test]
fn the_data_are_told_once_and_later_remarks_follow() {
    let folder = tickets(18, 300);
    for command in [
        "train --time=1h",
        "join --exit-when-done --no-mdns --listen=127.0.0.1:0",
        "up -n2 --dashboard=none --no-mdns --listen=127.0.0.1:0",
    ] {
        let flags = "--data=tickets.csv --target=label --text=message --features=bert --epochs=1";
        let events = succeeded(folder.path(), &format!("{command} {flags}"));
        let count =
            |is_it: &dyn Fn(&Value) -> bool| events.iter().filter(|event| is_it(event)).count();
        let counts = [
            count(&is_data_line),
            count(&|event| event["event"] == "warnings"),
            count(&says("long texts cut")),
        ];
        assert_eq!(counts, [1; 3], "{command}: {events:?}");
    }
}

#[test]
fn a_dry_run_lists_its_downloads_and_leaves_no_trace() {
    let folder = tickets(60, 6);
    let folder = folder.path();
    write_many_photos(folder, 40);
    let hub = TcpListener::bind("127.0.0.1:0").unwrap();
    for (line, network, has_time) in [
        ("train --data=tickets.csv", "MiniLM", true),
        ("join --data=pets --share-photos", "resnet18", true),
        ("up --data=pets --tune", "dinov2-small", true),
        ("train --data=pets --time=100h", "dinov2-small", true),
        ("train --data=pets --features=some/network", "some/network", false),
    ] {
        let line = format!("{line} --dry-run --json --store=store --out=m.safetensors --log=log");
        let mut command = on(folder, "home", &Vec::from_iter(line.split(' ')));
        command.env_remove("HF_HUB_OFFLINE").env("XDG_STATE_HOME", folder.join("state"));
        command.env("HF_ENDPOINT", format!("http://{}", hub.local_addr().unwrap()));
        let Outcome { code, out, err } = said(command);
        let [report] = &events(&out)[..] else { panic!("{line}: {out}{err}") };
        assert_eq!((code, &report["event"]), (0, &json!("dry-run")));
        assert!(report["downloads"].to_string().contains(network), "{line}: {out}");
        assert_eq!(report["seconds"].as_f64() > Some(0.0), has_time, "{line}: {out}");
    }
    hub.set_nonblocking(true).unwrap();
    assert!(hub.accept().is_err());
    for path in ["state", "store", "m.safetensors", "log", "home/ffp2p/models"] {
        assert!(!folder.join(path).exists(), "{path}");
    }
    for wrong in ["train --data=tickets.csv --target=absent", "join", "join --wait"] {
        assert_eq!(run(folder, &format!("{wrong} --dry-run")).code, 2, "{wrong}");
    }
}

#[test]
fn a_dry_run_previews_what_a_room_would_choose() {
    let folder = tickets(60, 6);
    write_many_photos(folder.path(), 40);
    let previews = |name: &str| {
        let line = format!("{name} --data=pets --tune --time=100h --dry-run --json");
        let mut command = on(folder.path(), "home", &Vec::from_iter(line.split(' ')));
        command.env_remove("HF_HUB_OFFLINE");
        let Outcome { code, out, err } = said(command);
        assert_eq!(code, 0, "{err}");
        out.matches("such machines on a wired network").count()
    };
    assert_eq!(["train", "join"].map(previews), [0, 3]);
}

#[test]
fn a_dry_run_decides_as_the_run_does() {
    let folder = tickets(60, 6);
    for (flags, has_encoder) in [
        ("--features=bert --out=m.safetensors", true),
        ("--init=m.safetensors", true),
        ("--seed=2", false),
    ] {
        let line = format!("train --data=tickets.csv --epochs=1 {flags}");
        let dry = &succeeded(folder.path(), &format!("{line} --dry-run"))[0];
        let real = succeeded(folder.path(), &line);
        let sizes = format!("{} rows to train on and {} to test on", dry["train"], dry["test"]);
        assert!(real.iter().any(says(&sizes)), "{dry}: {real:?}");
        let early = &dry["classes"][0];
        assert_eq!(early["train"].as_u64().unwrap() + early["test"].as_u64().unwrap(), 30);
        assert_eq!((dry["features"].is_string(), &dry["downloads"]), (has_encoder, &json!([])));
        assert_eq!(real.iter().any(says("will not understand")), !has_encoder);
    }
}

#[test]
fn target_names_the_label_column() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let rows =
        String::from_iter((0..60).map(|at| format!("k{},{}.5,l{}\n", at % 3, at * 7 % 61, at % 2)));
    fs::write(folder.join("t.csv"), format!("kind,size,label\n{rows}")).unwrap();
    fs::write(folder.join("renamed.csv"), format!("sort,size,label\n{rows}")).unwrap();
    fs::write(folder.join("spec.toml"), "data = 't.csv'\ntarget = 'kind'").unwrap();
    let id = |flags: &str| {
        let events = succeeded(folder, &format!("train --epochs=1 --out=m.safetensors {flags}"));
        events.iter().find_map(|event| event.get("run")).unwrap().clone()
    };
    let expected = id("--data=csv:t.csv:kind");
    for flags in
        ["--data=t.csv --target=kind", "--data=csv:t.csv:kind --target=kind", "--spec=spec.toml"]
    {
        assert_eq!(id(flags), expected, "{flags}");
    }
    succeeded(folder, "eval m.safetensors --data=renamed.csv --target=sort");
    succeeded(folder, "verify m.safetensors --data=t.csv --target=kind");
    for wrong in ["train --data=csv:t.csv:label", "train", "eval m.safetensors --data=digits"] {
        let Outcome { code, err, .. } = run(folder, &format!("{wrong} --target=kind"));
        assert!(code == 2 && err.contains("--target kind: "), "{wrong}: {err}");
    }
}
