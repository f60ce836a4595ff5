//! Parses the value of `--data`: a kind and its arguments, or a path whose kind is detected.

use std::{
    path::{Path, PathBuf},
    str::FromStr,
};

use super::{FORMATS, MOST_DIGITS, Source};
use crate::{
    contents::{holds_arrays, holds_documents, holds_mnist, holds_table},
    digits::VERSION,
    error::DataError,
    file_type::{GZIP, TAR, ZIP, has_ending, of_file},
    formats::parquet::is_parquet_file,
};

impl Source {
    /// The generated set with this id; `None` for sets of files and for other generator versions.
    pub fn of_id(id: &str) -> Option<Self> {
        parse_digits(id.strip_prefix("digits:")?.strip_prefix(VERSION)?.strip_prefix(':')?, 0)
    }
}

impl FromStr for Source {
    type Err = DataError;

    fn from_str(given: &str) -> Result<Self, DataError> {
        let (kind, rest) =
            given.split_once(':').map_or((given, None), |(kind, rest)| (kind, Some(rest)));
        match (kind, rest) {
            ("digits", None) => Ok(Self::DIGITS),
            ("digits", Some(sizes)) => {
                parse_digits(sizes, 1).ok_or_else(|| DataError::Sizes { given: given.to_owned() })
            }
            _ => {
                let Some(format) = FORMATS.iter().find(|format| format.kind() == kind) else {
                    return bare(given);
                };
                let Some(text) = rest.filter(|text| !text.is_empty()) else {
                    // A folder may be called `mnist`.
                    let is_there = Path::new(given).exists();
                    return if is_there {
                        bare(given)
                    } else {
                        Err(DataError::NoPath { kind: format.kind() })
                    };
                };
                let path = at_home(text, std::env::home_dir());
                let labelled = if format.takes_label() { split_label(&path) } else { None };
                let (path, label) = labelled.unwrap_or((path, None));
                let source = (format.source)(path, label);
                if let Self::Folder { path } = &source
                    && holds_documents(path)
                {
                    return Ok(Self::Csv { path: path.clone(), label: None });
                }
                Ok(source)
            }
        }
    }
}

/// Splits `PATH:LABEL`. Paths may contain colons, so the longest existing path wins; otherwise the last
/// colon, if no slash follows it.
fn split_label(path: &Path) -> Option<(PathBuf, Option<String>)> {
    if path.exists() {
        return None;
    }
    let text = path.to_str()?;
    let mut cuts = text.rmatch_indices(':').map(|(at, _)| (&text[..at], &text[at + 1..]));
    let last = cuts.clone().next().filter(|(_, label)| !label.contains(['/', '\\']));
    let (path, label) = cuts.find(|(path, _)| Path::new(path).exists()).or(last)?;
    Some((path.into(), Some(label.to_owned())))
}

/// Expands a leading `~`, which shells do not do after `kind:`.
fn at_home(text: &str, home: Option<PathBuf>) -> PathBuf {
    match (text.strip_prefix('~'), home) {
        (Some(""), Some(home)) => home,
        (Some(rest), Some(home)) if rest.starts_with('/') => {
            home.join(rest.trim_start_matches('/'))
        }
        _ => PathBuf::from(text),
    }
}

/// A text that names no kind of set: a path, or that of a table with its label column.
fn bare(given: &str) -> Result<Source, DataError> {
    let path = at_home(given, std::env::home_dir());
    if path.exists() {
        return detect(&path).ok_or_else(|| {
            let form = of_file(&path);
            DataError::Bare { given: given.to_owned(), form, way: form.way.to_owned() }
        });
    }

    if let Some((path, label)) = split_label(&path)
        && matches!(detect(&path), Some(Source::Csv { .. }))
    {
        return Ok(Source::Csv { path, label });
    }

    // No kind contains these characters.
    let kind = given.split(':').next().unwrap_or_default();
    Err(if kind.contains(['.', '~', '/', '\\']) {
        DataError::Absent { path }
    } else {
        DataError::Unknown { given: given.to_owned() }
    })
}

/// `TRAIN+TEST` or `TRAIN+TEST:SEED`; `None` if a number is malformed or a size out of bounds.
fn parse_digits(text: &str, min_test: u32) -> Option<Source> {
    let (sizes, seed) = text.split_once(':').unwrap_or((text, "0"));
    let (train, test) = sizes.split_once('+')?;
    let size =
        |text: &str, least| text.parse().ok().filter(|size| (least..=MOST_DIGITS).contains(size));
    Some(Source::Digits {
        train: size(train, 1)?,
        test: size(test, min_test)?,
        seed: seed.parse().ok()?,
    })
}

const CIFAR_FILES: &[&str] = &["data_batch_1.bin", "data_batch_1", "cifar-10-batches-bin"];

/// A folder or an archive that no other format claims is assumed to hold images.
pub(super) fn detect(path: &Path) -> Option<Source> {
    let path = path.to_owned();
    if holds_mnist(&path) {
        Some(Source::Mnist { dir: path })
    } else if CIFAR_FILES.iter().any(|name| path.join(name).exists()) {
        Some(Source::Cifar10 { dir: path })
    } else if holds_arrays(&path) {
        Some(Source::Npz { file: path })
    } else if holds_table(&path) {
        Some(Source::Csv { path, label: None })
    } else {
        (path.is_dir() || is_archive(&path) || is_parquet_file(&path))
            .then_some(Source::Folder { path })
    }
}

fn is_archive(path: &Path) -> bool {
    let form = of_file(path).is;
    [TAR, ZIP].contains(&form)
        || (form == GZIP && has_ending(path, &[".tar.gz", ".tgz"]))
        || (path.is_file() && has_ending(path, &[".tar"]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        fixtures::{gzip, zip},
        shape::Shape,
    };

    fn message(text: &str) -> String {
        text.parse::<Source>().unwrap_err().to_string()
    }

    #[test]
    fn names_are_understood_and_written_back() {
        let parse = |text: &str| text.parse::<Source>().unwrap();
        assert_eq!(parse("digits"), Source::DIGITS);
        let few = Source::Digits { train: 6000, test: 1000, seed: 0 };
        assert_eq!(parse("digits:6000+1000"), few);
        let seeded = Source::Digits { train: 1, test: MOST_DIGITS, seed: 42 };
        assert_eq!(parse("digits:1+500000:42"), seeded);
        assert_eq!(parse("mnist:C:/data"), Source::Mnist { dir: PathBuf::from("C:/data") });
        let files = [
            "mnist:some dir",
            "cifar10:x:y",
            "folder:a.tar.gz",
            "npz:mnist.npz",
            "csv:a.csv",
            "csv:a:b",
        ];
        for source in [few, seeded].into_iter().chain(files.map(parse)) {
            assert_eq!(parse(&source.to_string()), source);
        }
    }

    #[test]
    fn unknown_kinds_list_the_known_ones() {
        for text in ["", "cats", "Digits", "mnits:dir"] {
            let message = message(text);
            assert!(Source::FORMS.iter().all(|form| message.contains(form)), "{message}");
        }
        for text in ["mnist", "mnist:", "cifar10:", "folder", "npz:"] {
            assert!(message(text).contains("does not say where"), "{}", message(text));
        }
    }

    #[test]
    fn a_tilde_is_the_home_folder_at_the_beginning_only() {
        let home = || Some(PathBuf::from("/home/me"));
        for (text, path) in [
            ("~", "/home/me"),
            ("~/", "/home/me/"),
            ("~/a b", "/home/me/a b"),
            ("~//x", "/home/me/x"),
            ("~you/x", "~you/x"),
            ("./~", "./~"),
            ("a/~/b", "a/~/b"),
        ] {
            assert_eq!(at_home(text, home()), PathBuf::from(path), "{text}");
        }
        assert_eq!(at_home("~/x", None), PathBuf::from("~/x"));
        let Some(home) = std::env::home_dir() else { return };
        for kind in ["mnist", "cifar10", "folder", "npz"] {
            let source: Source = format!("{kind}:~/set").parse().unwrap();
            assert_eq!(source.to_string(), format!("{kind}:{}/set", home.display()));
        }
    }

    /// The kind of a folder with these files, which is also that of its zip.
    #[track_caller]
    fn kind_of_files(files: &[(&str, &[u8])]) -> String {
        let dir = tempfile::tempdir().unwrap();
        for (name, bytes) in files {
            let file = dir.path().join("set").join(name);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, bytes).unwrap();
        }
        std::fs::write(dir.path().join("download"), zip(files)).unwrap();
        let [folder, zip] = ["set", "download"].map(|name| kind(&dir.path().join(name)));
        assert!(folder == zip || ["mnist", "cifar10"].contains(&&*folder), "{folder}, {zip}");
        folder
    }

    fn kind(path: &Path) -> String {
        match path.to_str().unwrap().parse::<Source>() {
            Ok(source) => source.to_string().split(':').next().unwrap().to_owned(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn a_file_is_recognised_by_its_content() {
        let dir = tempfile::tempdir().unwrap();
        for (name, bytes, says) in [
            ("set.npz", &b"PK\x03\x04"[..], "npz"),
            ("arrays", &zip(&[("x_train.npy", b"")]), "npz"),
            ("book", &zip(&[("a.png", b""), ("xl/workbook.xml", b"")]), "csv"),
            ("set.tar.gz", &gzip(&[0; 1024]), "folder"),
            ("set.zip", b"PK\x03\x04", "folder"),
            ("a.csv", b"x,y", "csv"),
            ("iris", b"BMI,y", "csv"),
            ("rows.gz", &gzip(b"x,y"), "csv"),
            ("part", b"PAR1\x15\0", "csv"),
        ] {
            std::fs::write(dir.path().join(name), bytes).unwrap();
            assert_eq!(kind(&dir.path().join(name)), says, "{name}");
        }
        let path = dir.path().join("a.csv");
        let label = Some("y".to_owned());
        let with_label = format!("{}:y", path.display()).parse::<Source>().unwrap();
        assert_eq!(with_label, Source::Csv { path, label });
        std::fs::write(dir.path().join("a.png"), b"\x89PNG\r\n\x1a\n").unwrap();
        assert!(kind(&dir.path().join("a.png")).contains("is a PNG image: write folder:PATH"));
        assert!(message("nothing.csv").contains("there is no such file or folder"));
        let message = message("./no\x1b[31mthing");
        assert!(message.contains("no\\u{1b}[31mthing: there is no"), "{message}");
    }

    #[test]
    fn a_folder_is_recognised_by_its_files() {
        let list = b"id,label\np1,a\np2,b\np3,a\np4,b\n";
        for (names, kind) in [
            ("train-images-idx3-ubyte.gz", "mnist"),
            ("data_batch_1.bin", "cifar10"),
            ("train.csv", "csv"),
            ("iris/rows.jsonl README.txt", "csv"),
            ("train.csv age.png fare.png sex.png port.png label.png", "csv"),
            ("train.csv all/p1.jpg all/p2.jpg all/p3.jpg all/p4.jpg", "folder"),
            ("sizes.csv cat/a.png cat/b.png dog/a.png dog/b.png", "folder"),
            ("notes.txt cat/a.heic dog/a.heic", "folder"),
            ("README.txt", "folder"),
        ] {
            let files: Vec<_> = names.split(' ').map(|name| (name, &list[..])).collect();
            assert_eq!(kind_of_files(&files), kind, "{names}");
        }
    }

    #[test]
    fn sizes_are_bounded_however_they_are_given() {
        let bad =
            ["", "5", "5+", "0+5", "5+0", "500001+5", "-1+5", "5+5:", "5+5:x", "5+5:1:2", "5+9e9"];
        for sizes in bad {
            let message = message(&format!("digits:{sizes}"));
            assert!(message.contains("1 to 500000"), "{message}");
        }
        let huge = Source::Digits { train: u32::MAX, test: 1, seed: 0 };
        assert!(matches!(huge.open(), Err(DataError::Sizes { .. })));
    }

    #[test]
    fn the_id_tells_version_sizes_and_seed() {
        let data = Source::Digits { train: 12, test: 3, seed: 9 }.open().unwrap();
        assert_eq!(data.id(), "digits:v1:12+3:9");
        let shape = Shape::new([1, 28, 28], 10, 12, 3);
        assert_eq!((data.shape(), data.shape().columns()), (shape, 28));
    }
}
