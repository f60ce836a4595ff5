//! What reading a set's files has found out, for the user and for the code that comes after.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{source::reading::SIDE, summary::counted};

const MORE_SERIES: &str =
    "so the accuracy may be too high (take four series or more of each class)";

/// One finding about a set. `Display` gives its clause in the summary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Remark {
    /// The files were too large or of several sizes, and were resized without being asked.
    Resized,
    /// So many files have an Exif orientation.
    Turned(usize),
    /// The central square of most files loses more than a quarter.
    Oblong,
    /// The central square of most files loses half.
    Narrow,
    /// Most files are nearly square, but over a tenth lose half.
    SomeNarrow,
    /// A set of images has no test split of its own.
    HeldOutImages,
    /// A table has no test split of its own.
    HeldOutRows,
    /// A set without classes has no test split of its own.
    HeldOutSamples,
    /// A table is tested on its latest rows, by this column.
    HeldOutLatest(String),
    /// These classes are one series each, so even a cross-validation divides it. Empty for a set without classes.
    OneSeries(String),
    /// These classes have too few series for a test split, but enough for a cross-validation.
    FewSeries(String),
    /// The model was already trained on so many test samples.
    Seen(usize),
    /// The model may have been trained on test samples.
    PossiblySeen,
    /// Only so many test samples remain without those that the initial model has seen.
    FewUnseen(usize),
    /// Another reason why any score on the set may be too high.
    Leak {
        /// With advice for the command line.
        text: String,
        /// With advice for the page.
        plain: String,
    },
    /// The labels or the files may not be what the user takes them for.
    Doubt(String),
    /// A finding on which nothing depends.
    Other(String),
    /// So many images are held out only together with others.
    Related(usize),
    /// Some images have a single colour.
    Blank {
        /// Their number.
        count: usize,
        /// The path of the first.
        example: String,
    },
}

impl fmt::Display for Remark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Resized => write!(
                f,
                "images of several sizes, or large ones: cut to squares and resized to {SIDE} x {SIDE} \
                 (--image-size N chooses another size)"
            ),
            Self::Turned(count) => write!(
                f,
                "{} turned upright as the Exif orientation says",
                counted(*count, "image")
            ),
            Self::Oblong => {
                f.write_str("most images are at least 1.4 times as long as they are wide")
            }
            Self::Narrow => f.write_str("most images are at least twice as long as they are wide"),
            Self::SomeNarrow => {
                f.write_str("many images are at least twice as long as they are wide")
            }
            Self::HeldOutImages => {
                f.write_str("the test images are held out of each class (--test-share)")
            }
            Self::HeldOutRows => {
                f.write_str("the test rows are held out of each class (--test-share)")
            }
            Self::HeldOutSamples => f.write_str("the test samples are held out at random (--test-share)"),
            Self::HeldOutLatest(column) => write!(f, "the test rows are the latest by `{column}` (--test-share)"),
            Self::OneSeries(classes) | Self::FewSeries(classes) if classes.is_empty() => f.write_str(
                "there are too few series of frames to hold one out, so the score may be too high (take four \
                 series or more)",
            ),
            Self::OneSeries(classes) => {
                write!(f, "nearly all frames are of one series in {classes}, {MORE_SERIES}")
            }
            Self::FewSeries(classes) => {
                write!(f, "there are too few series to hold one out of {classes}, {MORE_SERIES}")
            }
            Self::Seen(count) => {
                let samples = counted(*count, "test sample");
                write!(f, "the model has seen {samples} in an earlier training, so the accuracy is too high")
            }
            Self::PossiblySeen => f.write_str(
                "there is no full record here of the model's earlier training samples, so ffp2p cannot tell whether \
                 they are among the test samples, and the accuracy may be too high",
            ),
            Self::FewUnseen(count) => write!(
                f,
                "the initial model leaves only {} to test on, so the accuracy may be too high or too low by chance \
                 (train from scratch for a full test split)",
                counted(*count, "unseen sample")
            ),
            Self::Related(count) => write!(f, "{} are near copies or frames of a series, and are held out only as groups", counted(*count, "image")),
    Self::Blank { count, example } => {
        let images = counted(*count, "blank image");
        let advice = "remove or convert those that should show something";
        write!(f, "{images} of a single colour, such as {example} ({advice})")
    }
    Self::Leak { text, .. } | Self::Doubt(text)  | Self::Other(text) => {
                f.write_str(text)
            }
        }
    }
}

impl Remark {
    /// Why any score on the set may mislead.
    pub fn warning_about_data(&self) -> Option<String> {
        if let Self::Leak { plain, .. } = self {
            return Some(plain.clone());
        }
        matches!(self, Self::OneSeries(_) | Self::Doubt(_)).then(|| self.to_string())
    }

    /// Why the score on the test split may be too high, although a cross-validation is sound.
    pub fn warning_about_split(&self) -> Option<String> {
        matches!(self, Self::FewSeries(_) | Self::Seen(_) | Self::PossiblySeen | Self::FewUnseen(_))
            .then(|| self.to_string())
    }
}

/// Texts as remarks on which nothing depends.
pub(crate) fn others(texts: impl IntoIterator<Item = String>) -> impl Iterator<Item = Remark> {
    texts.into_iter().map(Remark::Other)
}
