//! Each example has at most 60 lines, and runs.

use std::{fs, path::Path, process::Command};

use ffp2p::model::Model;

use crate::{
    commands::features::{backbone_and_photos, on},
    support::{Node, Outcome, events, grey_png, said},
};

/// Lines of an example, at most.
const MAX_LINES: usize = 60;
const MAX_JOINING_LINES: usize = 25;

/// Builds an example. `.ci/full features` sees to it that those which join need only the feature `net`.
fn example(name: &str, most_lines: usize) -> Command {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("examples/{name}.rs"));
    let source = fs::read_to_string(file).unwrap();
    assert!(source.starts_with("//! ") && source.lines().count() <= most_lines, "{name}");
    // With the whole workspace, as it is tested: alone, an example would have its dependencies built anew.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--quiet", "--locked", "--workspace", "--example", name]);
    if !cfg!(debug_assertions) {
        cargo.arg("--release");
    }
    // These variables would also rebuild some dependencies.
    for (name, _) in std::env::vars() {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(name);
        }
    }
    let built = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).status().unwrap();
    assert!(built.success(), "{name} cannot be built");
    let programs = Path::new(env!("CARGO_BIN_EXE_ffp2p")).parent().unwrap();
    Command::new(programs.join("examples").join(name))
}

/// An example that joins, with the environment of a `machine` in `folder`.
pub(crate) fn joining(name: &str, folder: &Path, machine: &str) -> Command {
    let mut example = example(name, MAX_JOINING_LINES);
    let like = on(folder, machine, &[]);
    example.envs(like.get_envs().filter_map(|(name, value)| Some((name, value?))));
    example.env("XDG_STATE_HOME", folder.join(machine)).current_dir(folder);
    example
}

/// Runs an example and returns its output.
fn run(name: &str, files: &[&Path]) -> String {
    let mut example = example(name, MAX_LINES);
    example.args(files).env("FFP2P_SECRET", crate::support::SECRET);
    let Outcome { code, out, err } = said(example);
    assert_eq!(code, 0, "{name}: {out}\n{err}");
    out
}

#[test]
fn train_alone() {
    let out = run("train_alone", &[]);
    assert!(out.contains("epoch 4: ") && out.contains("model "), "{out}");
}

#[test]
fn two_nodes() {
    let out = run("two_nodes", &[]);
    let ends: Vec<&str> = out.lines().filter(|line| line.starts_with("model ")).collect();
    assert!(ends.len() == 2 && ends[0] == ends[1], "{out}");
}

#[test]
fn simulate() {
    let out = run("simulate", &[]);
    assert_eq!(out.lines().count(), 4, "{out}");
}

#[test]
fn own_data() {
    assert_eq!(run("own_data", &[]), "[0.1, -0.2]: class 1\n[1.1, 1.1]: class 0\n");
}

#[test]
fn own_images() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let vertical: Vec<u8> = (0..24 * 24).map(|at| if at % 24 / 2 == 5 { 255 } else { 9 }).collect();
    fs::write(&file, grey_png(24, &vertical)).unwrap();
    let out = run("own_images", &[file.path()]);
    let classes: Vec<_> = out.lines().filter_map(|line| line.rsplit(' ').next()).collect();
    assert_eq!(classes, ["0", "1", "1"], "{out}");
}

#[test]
fn a_program_joins_a_run_and_another_exports_it() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let [join, export] = ["join", "export"].map(|name| joining(name, folder, name));
    let rows: String = (0..80).map(|at| format!("{}.5,{}\n", at * 17 % 41, at % 2)).collect();
    fs::write(folder.join("rows.csv"), format!("x,kind\n{rows}")).unwrap();
    let mut node =
        Node::start(on(folder, "first", &["join", "--json", "--data=rows.csv", "--epochs=2"]));
    let model = node.wait("done")["model"].as_str().unwrap().to_owned();

    let Outcome { code, out, err } = said(join);
    assert!(
        code == 0 && events(&out).iter().any(|event| event["event"] == "fetching"),
        "{out}{err}"
    );
    assert_eq!(Model::load(&folder.join("joined.safetensors")).unwrap().hash().to_string(), model);
    assert!(
        events(&out).iter().any(|event| event["store"].is_string()),
        "checkpoints are kept: {out}"
    );
    let Outcome { code, out, err } = said(export);
    assert!(code == 0 && out.ends_with(&format!("model {model}\n")), "{out}{err}");
}

#[test]
fn a_program_tunes_with_another_machine() {
    let folder = backbone_and_photos();
    let folder = folder.path();
    let mut tune = joining("tune", folder, "first");
    tune.args(["pets", "net.safetensors"]);
    // This node stays, so the two meet however soon either is done.
    let flags = ["join", "--json", "--data=folder:pets", "--tune", "--features=net.safetensors"];
    let mut helper = Node::start(on(folder, "second", &flags));
    helper.wait("ready");
    let mut program = Node::start(tune);
    program.wait("peer");
    assert_eq!(program.wait("done")["model"], helper.wait("done")["model"]);
}
