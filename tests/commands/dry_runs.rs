//! `--dry-run` refuses what the run refuses, and leaves nothing behind.

use std::{
    collections::BTreeSet,
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
};

use ffp2p_files::LockedFile;

use super::{features::on, tasks::write_houses};
use crate::support::{Outcome, said};

const JOB: &str = "--data=houses.csv --target=district --epochs=1 --threads=1";
const NODES: [&str; 2] = ["join --exit-when-done --no-mdns", "up --nodes=2 --no-mdns"];

fn run(folder: &Path, line: &str) -> Outcome {
    let mut command = on(folder, "desk", &Vec::from_iter(line.split(' ')));
    command.env("XDG_STATE_HOME", folder.join("state")).env("HOME", folder.join("home"));
    said(command)
}

/// Without the cache, where a dry run may keep what the run reuses.
fn files_below(folder: &Path) -> BTreeSet<(PathBuf, Vec<u8>)> {
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_name() == "desk" {
            continue;
        }
        files.extend(files_below(&entry.path()));
        files.insert((entry.path(), fs::read(entry.path()).unwrap_or_default()));
    }
    files
}

fn assert_both_refuse(folder: &Path, command: &str, flags: &str) {
    let line = format!("{command} {JOB} {flags}");
    let before = files_below(folder);
    let dry = run(folder, &format!("{line} --dry-run"));
    assert!(files_below(folder) == before, "{line} has changed a file");
    let real = run(folder, &line);
    assert_eq!((dry.code, &dry.err), (2, &real.err), "{line}");
    assert_eq!(real.code, 2, "{line}");
}

#[test]
fn a_dry_run_refuses_the_files_and_addresses_that_the_run_refuses() {
    let folder = write_houses(60);
    let folder = folder.path();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap();
    fs::write(folder.join("short"), "abc").unwrap();
    let mut locks = Vec::new();
    for store in ["", "node-1"] {
        let [foreign, busy] = ["foreign", "busy"].map(|name| folder.join(name).join(store));
        fs::create_dir_all(&foreign).unwrap();
        fs::write(foreign.join("format"), "another").unwrap();
        fs::create_dir_all(&busy).unwrap();
        locks.push(LockedFile::lock(fs::File::create(busy.join("lock")).unwrap()).unwrap());
    }

    let of_all = format!(
        "--out=gone/model --out=model.pt --out=busy --log=gone/log --log=busy --log=new/ --store=short \
         --store=short/below --store=foreign --store=busy --dashboard=nowhere --dashboard={taken}"
    );
    let of_nodes = format!(
        "--secret=gone --secret=short --secret --peer=: --listen=nowhere \
         --listen={taken} --swarm=a/b --rendezvous=short --silence=0"
    );
    for flag in of_all.split(' ') {
        assert_both_refuse(folder, "train", flag);
    }
    for command in NODES {
        for flag in of_all.split(' ').chain(of_nodes.split(' ')) {
            assert_both_refuse(folder, command, flag);
        }
    }

    fs::create_dir(folder.join("model.safetensors")).unwrap();
    let line = format!("{} {JOB} --dashboard=none", NODES[1]);
    assert_eq!([format!("{line} --dry-run"), line].map(|line| run(folder, &line).code), [1, 1]);
}

#[test]
fn a_dry_run_that_passes_creates_and_changes_nothing() {
    let folder = write_houses(60);
    let folder = folder.path();
    fs::write(folder.join("log"), "an earlier log").unwrap();
    fs::write(folder.join("secret"), "a secret that is long enough").unwrap();
    let before = files_below(folder);

    let of_all = "--dry-run --out=model --log=log --store=new/store --dashboard=127.0.0.1:0";
    let of_nodes = "--secret=secret --rendezvous=new/meet --listen=127.0.0.1:0";
    let nodes = NODES.map(|command| format!("{command} {of_nodes}"));
    for command in nodes.iter().map(String::as_str).chain(["train"]) {
        let Outcome { code, err, .. } = run(folder, &format!("{command} {JOB} {of_all}"));
        assert_eq!(code, 0, "{command}: {err}");
        assert!(files_below(folder) == before, "{command} has changed a file");
    }
}
