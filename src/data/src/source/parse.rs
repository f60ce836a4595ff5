//! Parses the value of `--data`, and suggests a correction if it is invalid.

use std::{
    path::{Path, PathBuf},
    str::FromStr,
};

use super::{FORMATS, MOST_DIGITS, Source, detect};
use crate::{digits::VERSION, error::DataError, file_type, text::shown};

impl Source {
    /// The generated set with this id; `None` for sets of files and for other generator versions.
    #[doc(hidden)]
    pub fn of_id(id: &str) -> Option<Self> {
        parse_digits(id.strip_prefix("digits:")?.strip_prefix(VERSION)?.strip_prefix(':')?)
    }
}

impl FromStr for Source {
    type Err = DataError;

    fn from_str(given: &str) -> Result<Self, DataError> {
        let (kind, rest) = given.split_once(':').map_or((given, None), |(k, r)| (k, Some(r)));
        match (kind, rest) {
            ("digits", None) => Ok(Self::DIGITS),
            ("digits", Some(sizes)) => {
                parse_digits(sizes).ok_or_else(|| DataError::Sizes { given: given.to_owned() })
            }
            _ => {
                let format =
                    FORMATS.iter().find(|it| it.kind() == kind).ok_or_else(|| unknown(given))?;
                let text = rest
                    .filter(|it| !it.is_empty())
                    .ok_or(DataError::NoPath { kind: format.kind() })?;
                let path = at_home(text, std::env::home_dir());
                let (path, label) =
                    split_label(&path).filter(|_| format.takes_label()).unwrap_or((path, None));
                Ok((format.source)(path, label))
            }
        }
    }
}

/// Splits `PATH:LABEL`. Paths may contain colons, so the longest existing path wins; otherwise the last
/// colon, if no slash follows it.
fn split_label(path: &Path) -> Option<(PathBuf, Option<String>)> {
    let text = path.to_str().filter(|_| !path.exists())?;
    let mut places = text.rmatch_indices(':').map(|(at, _)| (&text[..at], &text[at + 1..]));
    let is_there = |(path, _): &(&str, &str)| Path::new(path).exists();
    let last = places.clone().next().filter(|(_, label)| !label.contains(['/', '\\']));
    let (path, label) = places.find(is_there).or(last)?;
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

/// The error about a text that names no kind of set: it may be a path.
fn unknown(given: &str) -> DataError {
    let path = at_home(given, std::env::home_dir());
    if path.exists() {
        let form = file_type::of_file(&path);
        let way = match detect(&path) {
            Some(kind) => format!("write {kind}:{}", shown(given)),
            None => form.way.to_owned(),
        };
        return DataError::Bare { given: given.to_owned(), form, way };
    }
    // No kind contains these characters.
    let is_path = given.starts_with(['.', '~']) || given.contains(['/', '\\']);
    match is_path && !given.contains(':') {
        true => DataError::Absent { path },
        false => DataError::Unknown { given: given.to_owned() },
    }
}

/// `TRAIN+TEST` or `TRAIN+TEST:SEED`; `None` if a number is malformed or a size out of bounds.
fn parse_digits(text: &str) -> Option<Source> {
    let (sizes, seed) = text.split_once(':').unwrap_or((text, "0"));
    let (train, test) = sizes.split_once('+')?;
    let size = |text: &str| text.parse().ok().filter(|size| (1..=MOST_DIGITS).contains(size));
    Some(Source::Digits { train: size(train)?, test: size(test)?, seed: seed.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shape::Shape;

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

    #[test]
    fn a_bare_path_gets_a_suggestion() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
        for (name, bytes) in [
            ("set.npz", &b"PK\x03\x04"[..]),
            ("set.tar.gz", b"\x1f\x8b"),
            ("set.zip", b"PK\x03\x04"),
            ("a.csv", b"x,y"),
            ("a.png", b"\x89PNG\r\n\x1a\n"),
        ] {
            std::fs::write(path(name), bytes).unwrap();
        }
        for (name, says) in [
            ("", "is a folder: write folder:"),
            ("set.npz", "is a zip archive: write npz:"),
            ("set.tar.gz", "is packed with gzip: write folder:"),
            ("set.zip", "is a zip archive: write folder:"),
            ("a.png", "is a PNG image: write folder:PATH"),
            ("a.csv", "is a table: write csv:"),
            ("nothing", "there is no such file or folder"),
        ] {
            let message = message(&path(name));
            assert!(message.contains(says), "{message}");
        }
        let message = message("./no\x1b[31mthing");
        assert!(message.contains("no\\u{1b}[31mthing: there is no"), "{message}");
    }

    #[test]
    fn a_folder_is_recognised_by_its_files() {
        for (name, kind) in [
            ("train-images-idx3-ubyte.gz", "mnist"),
            ("data_batch_1.bin", "cifar10"),
            ("train.csv", "csv"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join(name), b"?").unwrap();
            assert_eq!(detect(dir.path()), Some(kind));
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
        let (width, height, channels) = (784, 28, 1);
        let shape = Shape { width, height, channels, classes: 10, train: 12, test: 3 };
        assert_eq!((data.shape(), data.shape().columns()), (shape, 28));
    }
}
