//! Commands that concern the whole machine: `pause`, `resume` and `forget`; and unusual machines.

#![cfg(target_os = "linux")]

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::support::{Node, Outcome, at_home, said};

const RUN: [&str; 3] = ["--data=digits:200+50", "--layers=784,16", "--threads=1"];

/// The program with every folder inside `home`.
fn inside(home: &Path, args: &[&str]) -> Command {
    let mut command = at_home(&home.join("state"), args);
    for (name, folder) in [
        ("XDG_CACHE_HOME", "cache"),
        ("XDG_DATA_HOME", "data"),
        ("XDG_RUNTIME_DIR", ""),
        ("TMPDIR", ""),
    ] {
        command.env(name, home.join(folder));
    }
    command
}

#[test]
fn a_node_pauses_on_request_and_leaves_no_trace_when_forgotten() {
    let home = tempfile::tempdir().unwrap();
    let ask = |args: &[&str]| said(inside(home.path(), args));
    // A pause of version 0.4.0 held only for the nodes of its day.
    assert_eq!(ask(&["pause"]).code, 0);
    fs::write(home.path().join("state/ffp2p/pause"), "pause long ago").unwrap();
    let join =
        [&["join", "--json", "--no-mdns", "--listen=127.0.0.1:0", "--epochs=90000"], &RUN[..]]
            .concat();
    let mut node = Node::start(inside(home.path(), &join));
    node.wait("chapter");
    for (command, state) in [("pause", "paused"), ("resume", "resumed")] {
        let Outcome { code, out, .. } = ask(&[command]);
        assert!(code == 0 && out.contains("reached 1 node"), "{out}");
        let other_account = tempfile::tempdir().unwrap();
        let Outcome { code, out, .. } = said(inside(other_account.path(), &[command]));
        assert!(code == 0 && out.contains("no node") && out.contains("another account"), "{out}");
        node.wait_for(state, |event| event["state"] == state);
    }
    let Outcome { code, err: complaint, .. } = ask(&["forget", "--all"]);
    assert!(code == 2 && complaint.contains("in use"), "{complaint}");
    drop(node);
    assert!(ask(&["resume"]).out.contains("no node"));

    let exists = |path| home.path().join(path).exists();
    for folder in
        ["data/ffp2p/projects/pets", "cache/ffp2p/data/npz-0123456789abcdef", "data/ffp2p/foreign"]
    {
        fs::create_dir_all(home.path().join(folder)).unwrap();
    }
    assert!(ask(&["forget"]).out.contains("identity") && exists("state/ffp2p/identity"));
    assert!(ask(&["forget", "--all"]).out.contains("your projects stay"));
    assert!(
        !exists("state/ffp2p")
            && !exists("cache/ffp2p")
            && !exists("ffp2p")
            && exists("data/ffp2p/projects/pets")
    );
    assert_eq!(ask(&["forget", "--all", "--projects"]).code, 0);
    assert!(!exists("data/ffp2p/projects") && exists("data/ffp2p/foreign"));
}

#[test]
fn a_pause_of_another_host_in_a_shared_home_stays_there() {
    let home = tempfile::tempdir().unwrap();
    let ask = |args: &[&str]| said(inside(home.path(), args));
    let state = home.path().join("state/ffp2p");
    assert_eq!(ask(&["pause"]).code, 0);
    // That makes it the pause of another host.
    fs::write(state.join("host"), "other").unwrap();
    let theirs = fs::read(state.join("pause")).unwrap();
    let join = ["join", "--json", "--no-mdns", "--listen=127.0.0.1:0", "--epochs=90000"];
    let mut node = Node::start(inside(home.path(), &[&join, &RUN[..]].concat()));
    node.wait("chapter");
    assert!(ask(&["pause"]).out.contains("reached 1 node"));
    node.wait_for("pause", |event| event["state"] == "paused");
    assert_eq!(fs::read(state.join("pause")).unwrap(), theirs);
    drop(node);
    assert!(ask(&["forget", "--all"]).code == 0 && !state.exists());
}

#[test]
fn a_node_raises_a_low_limit_on_open_files() {
    let node = crate::support::ffp2p(
        &[&["join", "--json", "--no-mdns", "--listen=127.0.0.1:0"], &RUN[..]].concat(),
    );
    let home = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -Sn 256; ulimit -Hn 1000; exec \"$@\"", "sh"]);
    command.arg(node.get_program()).args(node.get_args());
    command.env("XDG_STATE_HOME", home.path()).env("XDG_RUNTIME_DIR", home.path());
    let mut node = Node::start(command);
    node.wait("ready");
    let limits = fs::read_to_string(format!("/proc/{}/limits", node.child.id())).unwrap();
    let soft = limits.lines().find_map(|line| line.strip_prefix("Max open files"));
    assert_eq!(soft.unwrap().split_whitespace().next(), Some("1000"));
}

/// The files and links below a folder.
fn files(folder: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let inner = |path: PathBuf| {
        if path.is_dir() && !path.is_symlink() { files(&path) } else { [path].into() }
    };
    entries.flat_map(inner).collect()
}

fn put(path: PathBuf) -> PathBuf {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, "mine").unwrap();
    path
}

#[test]
fn nothing_that_the_user_put_into_our_folders_is_deleted() {
    let home = tempfile::tempdir().unwrap();
    let work = tempfile::tempdir().unwrap();
    let ask = |args: &[&str]| {
        let Outcome { code, out, err: complaint } = said(inside(home.path(), args));
        assert_eq!(code, 0, "{args:?}: {complaint}");
        out
    };
    let join = ["join", "--epochs=1", "--exit-when-done", "--no-mdns", "--listen=127.0.0.1:0"];
    let train = |flags: &[&str]| ask(&[&join, flags, &RUN[..]].concat());
    let first = work.path().join("first");
    let second = work.path().join("second");
    let models = home.path().join("cache/ffp2p/models");
    train(&["--out", first.to_str().unwrap()]);
    // A starting model is cached. The user replaces the first one, and leaves the second.
    train(&["--init", first.to_str().unwrap(), "--out", second.to_str().unwrap()]);
    let replaced = put(files(&models).pop_first().unwrap());
    train(&["--init", second.to_str().unwrap()]);
    assert_eq!(files(&models).len(), 4);

    let set = "cache/ffp2p/data/npz-0123456789abcdef";
    let content = put(home.path().join(set).join("content"));
    let folders: BTreeSet<_> = files(home.path())
        .iter()
        .flat_map(|file| file.ancestors().skip(1).map(Path::to_owned))
        .collect();
    let ours = folders.into_iter().filter(|folder| {
        folder.strip_prefix(home.path()).is_ok_and(|inside| inside.iter().count() > 1)
    });
    let mut mine: BTreeSet<_> = ours.map(|folder| put(folder.join("notes.txt"))).collect();
    let others = [
        "cache/ffp2p/data/own/content",
        "state/ffp2p/identity-notes.txt",
        "data/ffp2p/projects/list.txt",
    ];
    mine.extend(others.map(|name| put(home.path().join(name))));
    std::os::unix::fs::symlink(work.path(), models.join("link")).unwrap();
    let copied = ["resnet18.safetensors", &"a".repeat(64), "shop.receipt"]
        .map(|name| put(models.join(name)));
    mine.extend(copied.into_iter().chain([replaced, models.join("link")]));
    put(home.path().join("data/ffp2p/projects/pets/train/cat/1.jpg"));

    let before = files(home.path());
    let list = ask(&["forget"]);
    assert!(list.contains(" MB, in ") && list.contains("camera"), "{list}");
    assert!(files(home.path()).is_superset(&before));
    assert!(ask(&["data", "rm", "all"]).contains(&format!("{set}/notes.txt")) && !content.exists());
    assert!(ask(&["runs", "rm", "all"]).contains("blobs/notes.txt"));
    assert!(ask(&["runs", "--kept"]).starts_with("no run is kept"));
    train(&[]);
    let out = ask(&["forget", "--all", "--projects"]);
    assert!(out.contains("models/resnet18.safetensors") && out.contains("list.txt"), "{out}");
    assert_eq!(files(home.path()), mine);
    assert_eq!(files(work.path()).len(), 2);
}

#[cfg(target_env = "gnu")]
#[test]
fn models_and_stores_are_written_where_nothing_can_be_synced_but_not_to_a_failing_disk() {
    for (error, works) in [("ENOTSUP", true), ("EINVAL", true), ("EIO", false), ("ENOSPC", false)] {
        let home = tempfile::tempdir().unwrap();
        let [source, shim, model] =
            ["shim.c", "shim.so", "model"].map(|name| home.path().join(name));
        let body = format!("(int file) {{ errno = {error}; return -1; }}");
        fs::write(&source, format!("#include <errno.h>\nint fsync{body}\nint fdatasync{body}\n"))
            .unwrap();
        let mut compile = Command::new("cc");
        compile.args(["-shared", "-fPIC", "-o"]).args([&shim, &source]);
        assert_eq!(said(compile).code, 0);
        let args = ["train", "--epochs=1", "--out", model.to_str().unwrap()];
        let mut train = inside(home.path(), &[&args[..], &RUN[..]].concat());
        train.env("LD_PRELOAD", shim);
        let Outcome { code, err: complaint, .. } = said(train);
        assert_eq!((code == 0, model.exists()), (works, works), "{error}: {complaint}");
        let runs = said(inside(home.path(), &["runs", "--kept"])).out;
        assert_eq!(runs.contains("complete"), works, "{error}: {runs}");
    }
}

#[cfg(all(target_env = "gnu", target_arch = "x86_64"))]
#[test]
fn the_program_and_its_nodes_start_through_the_loader() {
    let home = tempfile::tempdir().unwrap();
    let up = ["up", "-n2", "--epochs=1", "--no-mdns", "--listen=127.0.0.1:0"];
    let plain = inside(home.path(), &[&up[..], &RUN[..]].concat());
    let mut loader = Command::new("/lib64/ld-linux-x86-64.so.2");
    loader.arg("--inhibit-cache").arg(plain.get_program()).args(plain.get_args());
    loader.envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
    loader.current_dir(home.path());
    let Outcome { code, out, err: complaint } = said(loader);
    assert!(code == 0 && out.contains("done in"), "{out}{complaint}");
}

#[test]
fn the_signals_for_nodes_do_not_end_other_commands() {
    let home = tempfile::tempdir().unwrap();
    let log = home.path().join("log");
    let events =
        said(inside(home.path(), &[&["train", "--json", "--epochs=1"], &RUN[..]].concat())).out;
    fs::write(&log, events).unwrap();
    let mut replay =
        inside(home.path(), &["replay", log.to_str().unwrap(), "--dashboard=127.0.0.1:0"]);
    let mut child = crate::support::process::spawn(replay.stdout(std::process::Stdio::piped()));
    std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
    for signal in ["-USR1", "-USR2", "-KILL"] {
        assert!(
            Command::new("kill")
                .args([signal, &child.id().to_string()])
                .status()
                .unwrap()
                .success()
        );
    }
    assert_eq!(std::os::unix::process::ExitStatusExt::signal(&child.wait().unwrap()), Some(9));
}
