//! Each example has at most 60 lines, and runs.

use std::{fs, path::Path, process::Command};

use crate::support::{grey_png, said};

/// Lines of an example, at most.
const MAX_LINES: usize = 60;

/// Runs an example and returns its output.
fn run(name: &str, files: &[&Path]) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("examples/{name}.rs"));
    let source = fs::read_to_string(file).unwrap();
    assert!(source.starts_with("//! ") && source.lines().count() <= MAX_LINES, "{name}");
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
    let mut example = Command::new(programs.join("examples").join(name));
    example.args(files);
    let (code, out, err) = said(example);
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
