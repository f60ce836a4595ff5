//! What a user decides where the files are ambiguous.

use std::fmt;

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

/// Whether `1.250` is a little more than one, or more than a thousand.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DecimalMark {
    /// As in `1,234.5`.
    Point,
    /// As in `1.234,5`.
    Comma,
}

/// How the test samples of a set without a split of its own are chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SplitRule {
    /// By the hash of each sample or group, so that it keeps its side when others change.
    #[default]
    Stable,
    /// By the rank of that hash in its class, as in versions up to 0.5.0.
    Ranked,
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

/// What names the patient or subject whose samples stay on one side of every split.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
#[non_exhaustive]
pub enum GroupBy {
    /// Nothing: only identical samples stay together.
    None,
    /// The folders within a class. In a table, the column `folder`.
    Folder,
    /// The start of a file's name, as `anna` of `anna_3.jpg`. In a table, the column `name`.
    Name,
    /// A column of the table, or of the list of labels.
    Column(String),
}

impl From<String> for GroupBy {
    fn from(text: String) -> Self {
        match text.as_str() {
            "none" => Self::None,
            "folder" => Self::Folder,
            "name" => Self::Name,
            _ => Self::Column(text),
        }
    }
}

impl From<GroupBy> for String {
    fn from(group_by: GroupBy) -> Self {
        group_by.to_string()
    }
}

impl fmt::Display for GroupBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "none",
            Self::Folder => "folder",
            Self::Name => "name",
            Self::Column(name) => name,
        })
    }
}
