//! Structural rules that the compiler does not check: dependencies, sizes, import cycles and doc links.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

#[path = "tidy/docker.rs"]
mod docker;
#[path = "tidy/imports.rs"]
mod imports;

use std::{
    fs,
    path::{Path, PathBuf},
};

/// Lines of code in a file, at most. Its comments, blank lines and unit tests do not count.
const MAX_LINES: usize = 800;

/// Lines of a function, at most.
const MAX_FUNCTION: usize = 80;

/// The source folder of each package.
const PACKAGES: &[&str] = &[
    "src/data/src",
    "src/data/jpeg_dc/src",
    "src/ff/kernels/src",
    "src/ff/src",
    "net/files/src",
    "net/proto/src",
    "net/src",
    "src",
];

/// The pure packages, and their allowed dependencies, none of which uses the operating system.
const PURE: [(&str, &[&str]); 2] = [
    (
        "src/ff",
        &["blake3", "ffp2p-kernels", "half", "libm", "ndarray", "pulp", "serde", "thiserror"],
    ),
    ("net/proto", &["blake3", "fdeflate", "serde"]),
];

/// The files below `folder` with this ending.
fn files(folder: &str, ending: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut open = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)];
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(&folder).unwrap().flatten() {
            let path = entry.path();
            if path.is_dir() {
                open.push(path);
            } else if path.to_string_lossy().ends_with(ending) {
                found.push(path);
            }
        }
    }
    assert!(!found.is_empty(), "no {ending} files below {folder}");
    found
}

fn sources() -> Vec<PathBuf> {
    ["src", "net/src", "net/proto/src", "tests", "net/tests", "net/proto/tests"]
        .into_iter()
        .flat_map(|folder| files(folder, ".rs"))
        .collect()
}

/// The code of a file without its comments.
fn code(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap();
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

/// Lints and the wasm32 build do not notice an impure dependency.
#[test]
fn pure_packages_depend_on_pure_ones() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: String| fs::read_to_string(root.join(path)).unwrap();
    for (package, allowed) in PURE {
        let manifest: toml::Table = read(format!("{package}/Cargo.toml")).parse().unwrap();
        for (name, _) in manifest["dependencies"].as_table().unwrap() {
            assert!(allowed.contains(&name.as_str()), "{package} depends on {name}");
        }
        let others =
            manifest.keys().filter(|key| key.as_str() == "target" || key.starts_with("build"));
        assert_eq!(others.count(), 0, "{package} has dependencies of another kind");
        let lints = |package: &str| read(format!("{package}/.clippy.toml"));
        assert_eq!(lints(package), lints(PURE[0].0), "{package} has lints of its own");
    }
}

#[test]
fn data_depends_on_no_package_outside_its_folder() {
    let manifest: toml::Table = include_str!("../src/data/Cargo.toml").parse().unwrap();
    let names = manifest["dependencies"].as_table().unwrap().keys();
    assert!(names.filter(|name| name.starts_with("ffp2p")).eq(["ffp2p-jpeg-dc"]));
}

#[test]
fn one_file_knows_where_later_settings_are_stored() {
    let folders = LAYERS.iter().filter(|layer| **layer != "env");
    for path in folders.flat_map(|layer| files(&format!("src/{layer}"), ".rs")) {
        let code = code(&path).replace(".conventions()", "");
        let reaches_in = code.contains(".conventions") || code.contains(".layers.set_");
        assert!(
            !reaches_in || path.ends_with("spec/extensions.rs"),
            "{}: use Spec::extensions or Spec::edit",
            path.display()
        );
    }
}

#[test]
fn bincode_is_in_two_files() {
    let users: Vec<_> =
        sources().into_iter().filter(|path| code(path).contains("bincode::")).collect();
    let is_codec = |path: &&PathBuf| {
        path.ends_with("net/src/wire/messages.rs")
            || path.ends_with("src/spec/checkpoint/mod.rs")
            || path.ends_with("tests/tidy.rs")
    };
    assert!(users.iter().all(|path| is_codec(&path)), "{users:?}");
}

#[test]
fn files_open_with_their_purpose_and_stay_short() {
    for path in sources() {
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.starts_with("//! "), "{} does not say what it is", path.display());
        let code = code(&path);
        let product = code.split("\n#[cfg(test)]\nmod tests {").next().unwrap();
        let lines = product.lines().filter(|line| !line.is_empty()).count();
        assert!(lines <= MAX_LINES, "{} has {lines} lines of code", path.display());
    }
}

#[test]
fn functions_are_short() {
    for path in PACKAGES.iter().flat_map(|folder| files(folder, ".rs")) {
        let text = fs::read_to_string(&path).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        for (at, line) in lines.iter().enumerate().filter(|(_, line)| opens_function(line)) {
            let indent = line.len() - line.trim_start().len();
            let ends = |line: &&str| line.trim_start() == "}" && line.len() == indent + 1;
            let length = 1 + lines[at..].iter().position(ends).unwrap_or(0);
            let place = format!("{}:{}", path.display(), at + 1);
            assert!(length <= MAX_FUNCTION, "{place} is a function of {length} lines");
        }
    }
}

/// Whether a function begins at this line and does not end there.
fn opens_function(line: &str) -> bool {
    let mut words = line.split_whitespace();
    let is_before = |word: &str| word.starts_with("pub") || ["const", "async"].contains(&word);
    words.find(|word| !is_before(word)) == Some("fn") && !line.ends_with([';', '}'])
}

#[test]
fn no_files_import_each_other() {
    for folder in PACKAGES {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
        let cycles = imports::Package::read(&root).cycles();
        assert!(cycles.is_empty(), "{folder} has import cycles: {cycles:#?}");
    }
}

#[test]
fn documents_link_to_what_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut documents = files("docs", ".md");
    documents.push(root.join("README.md"));
    for path in documents {
        let text = fs::read_to_string(&path).unwrap();
        for link in text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next()) {
            if link.is_empty() || link.contains("://") {
                continue;
            }
            let target = path.parent().unwrap().join(link);
            assert!(target.exists(), "{} links to {link}", path.display());
        }
        let is_path = |text: &&str| {
            ["src/", "net/", "tests/"].iter().any(|top| text.starts_with(top))
                && !text.contains([' ', '{', '*'])
        };
        for named in text.split('`').filter(is_path) {
            assert!(root.join(named).exists(), "{} names {named}", path.display());
        }
    }
}

/// A message may be written over several lines of a source, and has values where the document has `…`.
#[test]
fn messages_are_quoted_verbatim() {
    let sources: String = ["src", "net/src"]
        .iter()
        .flat_map(|folder| files(folder, ".rs"))
        .map(|path| fs::read_to_string(path).unwrap())
        .collect();
    let said = sources.replace("\\\n", " ").split_whitespace().collect::<Vec<_>>().join(" ");
    let document = include_str!("../docs/TROUBLESHOOTING.md");
    let quoted: Vec<&str> = document
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split('`').next())
        .flat_map(|message| message.split('…'))
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .collect();
    assert!(quoted.len() > 25);
    for part in quoted {
        assert!(said.contains(part), "nothing says {part:?}");
    }
}

#[test]
fn the_tests_that_promises_name_exist() {
    let all: String = sources().iter().map(|path| fs::read_to_string(path).unwrap()).collect();
    let (_, promises) = include_str!("../docs/internals/TESTING.md")
        .split_once("## Promises and their tests")
        .unwrap();
    let rows = promises
        .lines()
        .skip_while(|line| !line.starts_with('|'))
        .take_while(|line| line.starts_with('|'));
    for name in rows.flat_map(|row| row.split('`').skip(1).step_by(2)) {
        assert!(all.contains(&format!("fn {name}()")), "there is no test {name}");
    }
}

/// The heading of a link's `#fragment` must exist, too.
#[test]
fn links_lead_to_headings() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let anchor = |heading: &str| {
        let kept = |sign: &char| sign.is_alphanumeric() || [' ', '-'].contains(sign);
        heading.trim().to_lowercase().chars().filter(kept).collect::<String>().replace(' ', "-")
    };
    for path in files("docs", ".md")
        .into_iter()
        .chain(["README.md", "CHANGELOG.md"].map(|name| root.join(name)))
    {
        let text = fs::read_to_string(&path).unwrap();
        let links =
            text.split("](").skip(1).filter_map(|rest| rest.split(')').next()?.split_once('#'));
        for (file, fragment) in links.filter(|(file, _)| !file.contains("://")) {
            let target = if file.is_empty() { path.clone() } else { path.with_file_name(file) };
            let page = fs::read_to_string(target).unwrap();
            let mut headings = page
                .lines()
                .filter(|line| line.starts_with('#'))
                .map(|line| line.trim_start_matches('#'));
            assert!(
                headings.any(|heading| anchor(heading) == fragment),
                "{} links to {file}#{fragment}",
                path.display()
            );
        }
    }
}

/// The folders of the main package. Each uses only those before it.
const LAYERS: [&str; 13] = [
    "system", "env", "spec", "events", "cache", "backbone", "model", "store", "train", "project",
    "node", "job", "app",
];

#[test]
fn no_module_uses_a_higher_layer() {
    let layer = |module: &str| LAYERS.iter().position(|name| *name == module);
    let package = imports::Package::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    let is_upward = |(from, to): &(String, String)| {
        layer(from).zip(layer(to)).is_some_and(|(from, to)| to > from)
    };
    let upward: Vec<_> = package.top_imports().into_iter().filter(is_upward).collect();
    assert!(upward.is_empty(), "{upward:?}");
}
