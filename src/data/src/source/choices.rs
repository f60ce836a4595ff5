//! What a user decides where the files are ambiguous.

use serde::{Deserialize, Serialize};

/// Whether `03/04/2024` is in April or in March.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DateOrder {
    /// The third of April.
    DayFirst,
    /// The fourth of March.
    MonthFirst,
}

/// What gives the images of a folder their labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum LabelSource {
    /// The outermost folders that differ.
    Folders,
    /// The folders within those, as in `fold_1/cat/` or `patient_7/benign/`.
    InnerFolders,
    /// A table beside the images.
    List,
    /// The names of the files.
    Names,
}

impl LabelSource {
    pub(crate) fn are_folders(self) -> bool {
        matches!(self, Self::Folders | Self::InnerFolders)
    }
}
