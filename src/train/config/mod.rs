//! From flags and a TOML file to the settings of a run. No data are read here.

#[cfg(feature = "cli")]
pub(crate) mod args;
#[cfg(test)]
#[cfg(feature = "cli")]
mod page_tests;
#[cfg(test)]
#[cfg(feature = "cli")]
mod photo_tests;
pub(crate) mod repeated;
pub(crate) mod run_inputs;
pub(crate) mod start;
#[cfg(test)]
#[cfg(feature = "cli")]
mod table_tests;
#[cfg(test)]
#[cfg(feature = "cli")]
mod tests;
#[cfg(feature = "cli")]
pub(crate) mod vary;

use std::{collections::BTreeMap, path::PathBuf};

use crate::{
    backbone::FeaturesError,
    data::{DataError, Reading, Source},
    env::Cancelled,
    model::ModelError,
    spec::{SpecBuilder, SpecError},
    text::{megabytes, shown, shown_path},
};
#[cfg(feature = "cli")]
pub use args::SpecFlags;
#[cfg(feature = "cli")]
pub(crate) use args::choice;

/// Why the flags and the spec file give no spec.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SpecArgsError {
    /// The data set cannot be opened.
    #[error(transparent)]
    Data(DataError),
    /// The features of the photos cannot be computed.
    #[error(transparent)]
    Features(FeaturesError),
    /// The initial model cannot be used.
    #[error("--init {0}")]
    Model(#[from] ModelError),
    /// A setting is wrong.
    #[error("--{}{}{}: {}", .0.setting.replace('_', "-"), if .0.value.is_empty() { "" } else { " " }, .0.value, .0.problem)]
    Spec(SpecError),
    /// The run does not fit this machine.
    #[error("the run needs about {} of memory, and this machine has {} for it; close other programs, or use smaller --layers or a smaller --batch-size", megabytes(*needed), megabytes(*room))]
    #[non_exhaustive]
    NoMemory {
        /// An estimate, in bytes.
        needed: u64,
        /// The bytes that are left.
        room: u64,
    },
    /// No recipe fits `--time`.
    #[error("--time {0}")]
    Budget(String),
    /// `--target` does not fit the data set.
    #[error("--target {0}")]
    Target(String),
    /// The spec file cannot be used.
    #[error("{}: {reason}", shown_path(path))]
    File {
        /// The file.
        path: PathBuf,
        /// The problem.
        reason: String,
    },
}

impl SpecArgsError {
    /// Whether the job was cancelled. No fallback may accept such an error.
    pub(crate) fn is_cancelled(&self) -> bool {
        matches!(self, Self::Features(error) if error.is_cancelled())
            || matches!(self, Self::Data(error) if error.is_cancelled())
    }
}

impl From<Cancelled> for SpecArgsError {
    fn from(cancelled: Cancelled) -> Self {
        Self::Features(cancelled.into())
    }
}

impl From<DataError> for SpecArgsError {
    fn from(error: DataError) -> Self {
        FeaturesError::from(error).into()
    }
}

impl From<FeaturesError> for SpecArgsError {
    fn from(error: FeaturesError) -> Self {
        if let FeaturesError::Data(error) = error {
            Self::Data(error)
        } else {
            Self::Features(error)
        }
    }
}

/// Why the model that a run begins with cannot be had.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InputError {
    #[error("{0}")]
    Wrong(String),
    #[error(transparent)]
    Model(#[from] ModelError),
}

/// The settings from flags and spec file combined, with the name of the data set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RunConfig {
    /// The data set as typed; `None` for the default.
    pub data: Option<String>,
    /// The initial model.
    pub init: Option<PathBuf>,
    /// How the data set's files are read.
    pub reading: Reading,
    /// Everything else.
    pub settings: SpecBuilder,
}

/// The source with the label column of `--target`. A folder of photos gets that as a hint instead.
pub(crate) fn with_target(source: Source, target: Option<&str>) -> Result<Source, SpecArgsError> {
    let Some(target) = target else { return Ok(source) };
    let problem = match source {
        Source::Csv { label: Some(label), .. } if label != target => {
            format!("--data names the column {}; leave one of them out", shown(&label))
        }
        Source::Csv { path, .. } => {
            return Ok(Source::Csv { path, label: Some(target.to_owned()) });
        }
        Source::Folder { .. } => return Ok(source),
        Source::Digits { .. }
        | Source::Mnist { .. }
        | Source::Cifar10 { .. }
        | Source::Npz { .. } => {
            "these data have no columns; leave it out, or name a table with --data".to_owned()
        }
    };
    Err(SpecArgsError::Target(format!("{}: {problem}", shown(target))))
}

impl RunConfig {
    /// Spells a table's `--target` as `csv:FILE:COLUMN`, so that both are one command to stores and to other processes.
    pub(crate) fn with_target_in_data(mut self) -> Result<Self, SpecArgsError> {
        if let Some(target) = &self.settings.target
            && let table @ Source::Csv { .. } = with_target(self.source()?, Some(target))?
        {
            self.data = Some(table.to_string());
            self.settings.target = None;
        }
        Ok(self)
    }

    pub(crate) fn source(&self) -> Result<Source, DataError> {
        self.data.as_deref().map_or(Ok(Source::DIGITS), str::parse)
    }

    /// The name of the data's file or folder. Private data do not give theirs away.
    pub(crate) fn run_name(&self) -> Option<String> {
        let path = match self.data.as_ref()?.parse().ok()? {
            Source::Digits { .. } => return None,
            Source::Mnist { dir } | Source::Cifar10 { dir } => dir,
            Source::Folder { path } | Source::Csv { path, .. } | Source::Npz { file: path } => path,
        };
        if self.settings.is_federated() {
            return None;
        }
        let path = std::path::absolute(path).ok()?;
        let name = if path.is_dir() { path.file_name() } else { path.file_stem() };
        Some(ffp2p_net::to_node_name(name?.to_string_lossy().trim_end_matches(".tar")))
    }

    /// The flags in a form that does not depend on the current folder, by which a command finds its run again.
    pub(crate) fn portable_flags(&self) -> Vec<String> {
        let files = self.data.as_ref().and_then(|data| data.parse::<Source>().ok()?.anywhere());
        let data = files.map(|files| files.to_string()).or_else(|| self.data.clone());
        Self { data, init: None, ..self.clone() }.to_flags()
    }

    /// These values, with the missing ones taken from `other`.
    pub(crate) fn or(self, mut other: Self) -> Self {
        // One target and several are spellings of one setting.
        if self.settings.target.is_some() || self.settings.label_columns.is_some() {
            other.settings.target = None;
            other.settings.label_columns = None;
        }
        Self {
            data: self.data.or(other.data),
            init: self.init.or(other.init),
            reading: self.reading.or(other.reading),
            settings: self.settings.or(other.settings),
        }
    }

    /// These values as texts, by flag.
    pub(crate) fn by_flag(&self) -> BTreeMap<String, String> {
        let flags = self.to_flags();
        let pairs = flags.as_chunks().0.iter();
        pairs
            .map(|[flag, value]| (flag.trim_start_matches('-').to_owned(), value.clone()))
            .collect()
    }

    /// These values as flags for another process.
    #[must_use]
    pub fn to_flags(&self) -> Vec<String> {
        let data = self.data.iter().flat_map(|data| ["--data".to_owned(), data.clone()]);
        let init =
            self.init.iter().flat_map(|path| ["--init".to_owned(), path.display().to_string()]);
        data.chain(init).chain(self.reading.to_flags()).chain(self.settings.to_flags()).collect()
    }
}
