//! Where a data set comes from, and the table of file formats.

pub(crate) mod choices;
pub(crate) mod declarations;
pub(crate) mod hints;
mod parse;
pub(crate) mod reading;
pub(crate) mod remark;

use std::{fmt, path::PathBuf};

/// The largest generated split: 500,000 images take 392 MB.
pub const MOST_DIGITS: u32 = 500_000;

/// The prefix of the id of private data.
pub const PRIVATE: &str = "private:";

/// The kind of a set that this version does not know.
pub const UNKNOWN: &str = "unknown";

/// The source of samples. [`Source::FORMS`] lists the syntax.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// Digits drawn by this program.
    Digits {
        /// Training samples, 1 to [`MOST_DIGITS`].
        train: u32,
        /// Test samples, up to [`MOST_DIGITS`].
        test: u32,
        /// The random seed.
        seed: u64,
    },
    /// The four files of MNIST or a set in its format, gzipped or not.
    Mnist {
        /// Their folder.
        dir: PathBuf,
    },
    /// The six binary files of CIFAR-10.
    Cifar10 {
        /// Their folder, or the parent of `cifar-10-batches-bin`.
        dir: PathBuf,
    },
    /// Image files in a folder for each class.
    Folder {
        /// The folder, .zip, .tar or .tar.gz.
        path: PathBuf,
    },
    /// NumPy arrays.
    Npz {
        /// The .npz file.
        file: PathBuf,
    },
    /// A table: CSV, an Excel workbook, JSON Lines, ARFF or Orange's format, packed or not.
    Csv {
        /// The file, or the folder or archive of `train.csv` and `test.csv`.
        path: PathBuf,
        /// The label column; detected by default.
        label: Option<String>,
    },
}

/// A file format. Parsing, the kinds in ids, and the suggestions in messages follow from its row.
struct Format {
    /// How `--data` names it: the kind, a colon and the arguments.
    syntax: &'static str,
    /// Makes the source from a path, and a label column if the syntax has one.
    source: fn(PathBuf, Option<String>) -> Source,
}

const FORMATS: &[Format] = &[
    Format { syntax: "mnist:DIR", source: |dir, _| Source::Mnist { dir } },
    Format { syntax: "cifar10:DIR", source: |dir, _| Source::Cifar10 { dir } },
    Format { syntax: "folder:PATH", source: |path, _| Source::Folder { path } },
    Format { syntax: "npz:FILE", source: |file, _| Source::Npz { file } },
    Format { syntax: "csv:FILE[:LABEL]", source: |path, label| Source::Csv { path, label } },
];

const DIGITS_SYNTAX: [&str; 3] = ["digits", "digits:TRAIN+TEST", "digits:TRAIN+TEST:SEED"];

impl Format {
    fn kind(&self) -> &'static str {
        self.syntax.split(':').next().unwrap_or_default()
    }

    fn takes_label(&self) -> bool {
        self.syntax.ends_with("[:LABEL]")
    }
}

/// The kind that an id starts with. The id may come from an untrusted peer.
pub fn kind_of(id: &str) -> &'static str {
    let mut kinds = FORMATS.iter().map(Format::kind).chain(["digits", "private"]);
    kinds.find(|kind| id.split(':').next() == Some(kind)).unwrap_or(UNKNOWN)
}

impl Source {
    /// The source that plain `digits` names: as many samples as MNIST has.
    pub const DIGITS: Self = Self::Digits { train: 60_000, test: 10_000, seed: 0 };

    /// The syntax of every source.
    pub const FORMS: [&'static str; DIGITS_SYNTAX.len() + FORMATS.len()] = {
        let mut all = [""; _];
        let mut at = 0;
        while at < all.len() {
            all[at] = match at.checked_sub(DIGITS_SYNTAX.len()) {
                Some(row) => FORMATS[row].syntax,
                None => DIGITS_SYNTAX[at],
            };
            at += 1;
        }
        all
    };

    /// This source with an absolute path; `None` if it has no files.
    #[doc(hidden)]
    pub fn anywhere(mut self) -> Option<Self> {
        let path = match &mut self {
            Self::Digits { .. } => return None,
            Self::Mnist { dir } | Self::Cifar10 { dir } => dir,
            Self::Folder { path } | Self::Csv { path, .. } => path,
            Self::Npz { file } => file,
        };
        *path = std::path::absolute(&path).ok()?;
        Some(self)
    }

    /// Its file or folder; `None` for generated digits.
    pub fn path(&self) -> Option<&std::path::Path> {
        match self {
            Self::Digits { .. } => None,
            Self::Mnist { dir: path }
            | Self::Cifar10 { dir: path }
            | Self::Folder { path }
            | Self::Csv { path, .. }
            | Self::Npz { file: path } => Some(path),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Digits { train, test, seed } => write!(f, "digits:{train}+{test}:{seed}"),
            Self::Mnist { dir } => write!(f, "mnist:{}", dir.display()),
            Self::Cifar10 { dir } => write!(f, "cifar10:{}", dir.display()),
            Self::Folder { path } => write!(f, "folder:{}", path.display()),
            Self::Npz { file } => write!(f, "npz:{}", file.display()),
            Self::Csv { path, label: None } => write!(f, "csv:{}", path.display()),
            Self::Csv { path, label: Some(label) } => write!(f, "csv:{}:{label}", path.display()),
        }
    }
}
