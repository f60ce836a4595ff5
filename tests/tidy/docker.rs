//! The Docker image is built from what `.dockerignore` admits, so that must be all that Cargo looks for.

use std::{fs, path::Path, process::Command};

/// Copies a folder's names, and the content of its manifests, which is all that Cargo reads before it compiles.
fn copy_outline(from: &Path, to: &Path) {
    fs::create_dir_all(to.parent().unwrap()).unwrap();
    if from.is_file() {
        let is_manifest = from.ends_with("Cargo.toml");
        return fs::write(to, if is_manifest { fs::read(from).unwrap() } else { Vec::new() })
            .unwrap();
    }
    for entry in fs::read_dir(from).unwrap().flatten().filter(|it| it.file_name() != "target") {
        copy_outline(&entry.path(), &to.join(entry.file_name()));
    }
}

#[test]
fn the_docker_context_has_all_that_the_manifests_name() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let context = tempfile::tempdir().unwrap();
    let rules = fs::read_to_string(root.join(".dockerignore")).unwrap();
    for admitted in rules.lines().filter_map(|rule| rule.strip_prefix('!')) {
        copy_outline(&root.join(admitted), &context.path().join(admitted));
    }

    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--offline", "--format-version=1"]).current_dir(&context);
    let output = cargo.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
