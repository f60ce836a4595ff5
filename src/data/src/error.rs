//! The errors of data sets. Each message names the file and says what to do next.

use std::path::{Path, PathBuf};

use crate::{
    file_type::{self, Form},
    limits::is_exceeded,
    picture::ImageFlaw,
    source::{MOST_DIGITS, Source},
    summary::counted,
    text::{shown, shown_path},
};

/// Characters quoted from a library's error, which may contain the file's content.
const MAX_QUOTED: usize = 120;

/// A library's error about a file, in one line.
pub(crate) fn start_of(text: &str) -> String {
    let text = text.split("when getting").next().unwrap_or_default();
    shown(text.trim_end()).chars().take(MAX_QUOTED).collect()
}

fn unreadable_because(source: &std::io::Error) -> String {
    if is_exceeded(source) {
        source.to_string()
    } else {
        format!("{source}; check that the file may be read")
    }
}

fn archive_refused_because(source: &std::io::Error) -> String {
    if is_exceeded(source) {
        source.to_string()
    } else {
        format!(
            "it is not an archive that can be read ({}); pack train/ and test/ again as a .tar or a \
             .tar.gz",
            start_of(&source.to_string())
        )
    }
}

/// The reason why a data set cannot be named or opened.
#[derive(Debug, thiserror::Error)]
pub enum DataError {
    /// The text does not begin with a data set this program knows.
    #[error("unknown data set `{}`: write one of {}", shown(given), Source::FORMS.join(", "))]
    Unknown {
        /// The text as it was written.
        given: String,
    },
    /// The text is the path of something that is no data set.
    #[error("`{}` is {}: {way}", shown(given), form.is)]
    Bare {
        /// The text as it was written.
        given: String,
        /// The type of the file.
        form: Form,
        /// The suggested fix.
        way: String,
    },
    /// There is nothing at the path.
    #[error("{}: there is no such file or folder; {}", shown_path(path), absent(path))]
    Absent {
        /// The path.
        path: PathBuf,
    },
    /// The file has the wrong type for this kind of set.
    #[error("{}: it is {}; {}", shown_path(path), form.is, form.way)]
    Form {
        /// The path.
        path: PathBuf,
        /// Its type, and advice.
        form: Form,
    },
    /// The sizes or the seed of a generated set are not numbers, or out of bounds.
    #[error(
        "`{}`: write digits:TRAIN+TEST or digits:TRAIN+TEST:SEED, both sizes from 1 to \
         {MOST_DIGITS}, as in digits:6000+1000",
        shown(given)
    )]
    Sizes {
        /// The text as it was written.
        given: String,
    },
    /// A kind of set without a path.
    #[error("`{kind}:` does not say where its files are: write the path, as in {kind}:data/{kind}")]
    NoPath {
        /// The kind.
        kind: &'static str,
    },
    /// A file of the set is not in the folder under any of its known names.
    #[error("{}: found none of {names}; {way}", shown_path(dir))]
    Missing {
        /// The folder that was searched.
        dir: PathBuf,
        /// The names that were tried.
        names: String,
        /// The suggested fix.
        way: &'static str,
    },
    /// The system refused to open a file, or its content exceeds a limit or this machine's memory.
    #[error("{}: {}", shown_path(file), unreadable_because(source))]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// The system's error, or the limit.
        source: std::io::Error,
    },
    /// A file violates its format.
    #[error(
        "{}: at byte {at}: expected {expected}, found {found}; replace the file with a fresh copy",
        shown_path(file)
    )]
    Malformed {
        /// The file.
        file: PathBuf,
        /// The offset in the unpacked file.
        at: u64,
        /// The content expected.
        expected: String,
        /// The content found.
        found: String,
    },
    /// A split has different numbers of images and labels.
    #[error(
        "{} holds {image_count} images but {} holds {label_count} labels; take both files from \
         one copy of the data set",
        shown_path(images),
        shown_path(labels)
    )]
    Uneven {
        /// The file of images.
        images: PathBuf,
        /// The number of images in it.
        image_count: usize,
        /// The file of labels.
        labels: PathBuf,
        /// The number of labels in it.
        label_count: usize,
    },
    /// The folders are not arranged as a set of images.
    #[error(
        "{}: {reason}; a set of images is a folder for each class, or train/<class>/ and test/<class>/, \
         in a folder, a .zip, a .tar or a .tar.gz",
        shown_path(set)
    )]
    Layout {
        /// The folder or the archive.
        set: PathBuf,
        /// The problem.
        reason: String,
    },
    /// An image cannot be used.
    #[error("{}: {name} {flaw}{}", shown_path(set), also_unusable(*more))]
    Image {
        /// The folder or the archive.
        set: PathBuf,
        /// The image's name in it.
        name: String,
        /// The problem.
        flaw: ImageFlaw,
        /// The number of others that cannot be used either.
        more: usize,
    },
    /// A size that images cannot be resized to.
    #[error("--image-size {side}: choose 1 to {most} pixels")]
    Side {
        /// The size asked for.
        side: usize,
        /// The largest one.
        most: usize,
    },
    /// A share that cannot be held out.
    #[error("--test-share {share}: choose a share of the samples from 0 to {most}, as in 0.1")]
    Share {
        /// The share asked for.
        share: f64,
        /// The largest one.
        most: f64,
    },
    /// An image size was given for a format that is not resized.
    #[error("--image-size is for images in files, as in --data folder:PATH; leave it out")]
    Resized,
    /// An archive is truncated, damaged or too large.
    #[error("{}: {}", shown_path(file), archive_refused_because(source))]
    Archive {
        /// The archive.
        file: PathBuf,
        /// The problem.
        source: std::io::Error,
    },
    /// A table cannot be used.
    #[error("{}{place}: {reason}", shown_path(file))]
    Table {
        /// The file.
        file: PathBuf,
        /// The line and the column, if known.
        place: String,
        /// The problem and its fix.
        reason: String,
    },
    /// An array of a .npz file is missing or invalid.
    #[error(
        "{}: {reason}; save it with numpy.savez_compressed(FILE, x_train=..., y_train=..., \
         x_test=..., y_test=...)",
        shown_path(file)
    )]
    Npz {
        /// The file.
        file: PathBuf,
        /// The problem, and the array that has it.
        reason: String,
    },
}

impl DataError {
    /// The error about a Git LFS pointer, if the file that seems damaged is one.
    pub(crate) fn or_pointer(self) -> Self {
        if let Self::Malformed { file, .. } | Self::Npz { file, .. } | Self::Form { path: file, .. } =
            &self
            && file_type::of_file(file) == file_type::LFS
        {
            return Self::Form { path: file.clone(), form: file_type::LFS };
        }
        self
    }

    /// An error whose `reason` names the problem and its fix.
    pub(crate) fn refused(file: &Path, reason: String) -> Self {
        Self::Table { file: file.to_owned(), place: String::new(), reason }
    }

    /// The error for a path that should be a folder.
    pub(crate) fn no_folder(path: &Path, way: &'static str) -> Self {
        let path = path.to_owned();
        if !path.exists() {
            return Self::Absent { path };
        }
        let is = file_type::of_file(&path).is;
        Self::Form { path, form: Form { is, way } }
    }
}

pub(crate) fn also_unusable(more: usize) -> String {
    match more {
        0 => String::new(),
        more => format!(" ({} cannot be used either)", counted(more, "other image")),
    }
}

/// Advice where there is nothing at a path.
fn absent(path: &Path) -> String {
    if path.to_string_lossy().starts_with('~') {
        return "only ~ and ~/ stand for your own home folder; write the whole path".to_owned();
    }
    if path.is_relative()
        && let Ok(here) = std::env::current_dir()
    {
        return format!("write its path as seen from {}, or the whole one", shown_path(&here));
    }
    "write the path of what is there".to_owned()
}

pub(crate) fn unreadable(file: &Path) -> impl Fn(std::io::Error) -> DataError {
    |source| DataError::Unreadable { file: file.to_owned(), source }
}

/// Fails if the file is missing, or recognisably of another type than these.
pub(crate) fn expect_type(file: &Path, types: &[&str]) -> Result<(), DataError> {
    match file_type::of_file(file) {
        _ if !file.exists() => Err(DataError::Absent { path: file.to_owned() }),
        form if form.is == file_type::UNKNOWN || types.contains(&form.is) => Ok(()),
        form => Err(DataError::Form { path: file.to_owned(), form }),
    }
}
