//! The reader of each file format, and the dispatch to them.

pub(crate) mod cell_type;
mod cifar10;
pub(crate) mod folder;
pub(crate) mod gunzip;
mod idx;
mod input;
pub(crate) mod mnist;
mod npz;
mod numeral;
pub(crate) mod parquet;
pub(crate) mod spreadsheet;
pub(crate) mod table;
pub(crate) mod tree;
pub(crate) mod zip_archive;

use crate::{
    cancelled::TryWatch,
    error::{DataError, unreadable},
    set::Data,
    source::{
        MOST_DIGITS, Source,
        hints::Hints,
        reading::{Reading, Watch},
    },
    store::workspace::Workspace,
};

impl Source {
    /// The options that bring images to these dimensions, as far as the format allows.
    pub fn fitting(&self, channels: usize, height: usize, columns: usize) -> Reading {
        let is_square = matches!(self, Self::Folder { .. }) && height == columns;
        let image_size = is_square.then_some(height);
        Reading { image_size, colour: channels == 3, ..Reading::default() }
    }

    /// A hash that changes with a set of image files, computed without decoding them. `None` for other sets and on
    /// errors.
    #[doc(hidden)]
    pub fn stamp(&self, reading: &Reading, hints: &Hints) -> Option<String> {
        let Self::Folder { path } = self else { return None };
        folder::stamp(path, reading, hints)
    }

    /// Opens the set. Files are read completely; generated images are drawn on first use.
    ///
    /// # Errors
    /// If a size is out of bounds, or a file is missing or invalid.
    pub fn open(&self) -> Result<Data, DataError> {
        self.read(&Reading::default(), &mut |_, _| {})
    }

    /// As [`Source::open`], with options and a progress callback.
    ///
    /// # Errors
    /// As [`Source::open`], and if `reading` is out of bounds.
    pub fn read(&self, reading: &Reading, watch: &mut Watch<'_>) -> Result<Data, DataError> {
        Ok(self.read_with(reading, &Hints::default(), watch)?.opened_from(self, reading))
    }

    /// As [`Source::read`], for a model or a run that exists.
    #[doc(hidden)]
    pub fn read_with(
        &self,
        reading: &Reading,
        hints: &Hints,
        watch: &mut Watch<'_>,
    ) -> Result<Data, DataError> {
        self.read_in(&Workspace::default(), reading, hints, &mut |done, of| {
            watch(done, of);
            Ok(())
        })
    }

    /// As [`Source::read_with`], in a workspace of the caller. The first error of `watch` ends the reading, with
    /// an error that [`DataError::is_cancelled`]. What was decoded stays in the workspace.
    #[doc(hidden)]
    pub fn read_in(
        &self,
        workspace: &Workspace,
        reading: &Reading,
        hints: &Hints,
        watch: &mut TryWatch<'_>,
    ) -> Result<Data, DataError> {
        reading.check()?;
        if reading.image_size.is_some() && !matches!(self, Self::Folder { .. }) {
            return Err(DataError::Resized);
        }

        self.check_task(hints)?;
        self.check_declared(hints)?;
        let trains_on_all = reading.share() == 0.0;
        let data = match self {
            Self::Digits { train, test, seed } => {
                if !(1..=MOST_DIGITS).contains(train) || *test > MOST_DIGITS {
                    return Err(DataError::Sizes { given: self.to_string() });
                }
                Ok(Data::generated(*train, if trains_on_all { 0 } else { *test }, *seed))
            }
            Self::Mnist { dir } => mnist::open(dir, hints),
            Self::Cifar10 { dir } => cifar10::open(dir),
            Self::Folder { path } => folder::read(path, reading, hints, workspace, watch),
            Self::Npz { file } => npz::open(file, reading),
            Self::Csv { path, label } => {
                table::open(path, label.as_deref(), reading, hints, workspace, watch)
            }
        }
        .map_err(DataError::or_pointer)?;

        let data = if trains_on_all && data.shape().test > 0 {
            data.without_test_split().map_err(unreadable(self.to_string().as_ref()))?
        } else {
            data
        };
        let remark = if reading.test_only { None } else { data.constant_target_remark() };
        let of_test = data.constant_test_remark(reading.test_only);
        Ok(data.with_remark(remark.or(of_test)))
    }

    /// Only tables have inputs in columns, and only they and lists of files have cells.
    fn check_declared(&self, Hints { declared, .. }: &Hints) -> Result<(), DataError> {
        let reason = match self {
            Self::Csv { .. } => return Ok(()),
            Self::Folder { .. }
                if declared.categorical.is_empty() && declared.clock().is_none() =>
            {
                return Ok(());
            }
            Self::Folder { .. } => "it is no table; leave out --categorical and --time-column",
            Self::Digits { .. } | Self::Mnist { .. } | Self::Cifar10 { .. } | Self::Npz { .. } => {
                if declared.is_empty() {
                    return Ok(());
                }
                "it has no columns; leave out the flags that describe them, or name a table with --data"
            }
        };
        Err(DataError::refused(self.to_string().as_ref(), reason.to_owned()))
    }

    /// Only tables and lists of files can have other targets than classes.
    fn check_task(&self, hints: &Hints) -> Result<(), DataError> {
        let task = hints.named_task().unwrap_or_default();
        if task.is_classification() || matches!(self, Self::Folder { .. } | Self::Csv { .. }) {
            return Ok(());
        }
        let reason = format!(
            "it has one class for each sample; leave out --task {}, or give a table, or photos or texts with a \
             list of their targets",
            task.name()
        );
        Err(DataError::refused(self.to_string().as_ref(), reason))
    }
}

impl Data {
    /// Opens the set of this name, as `--data` takes it: `digits`, `digits:TRAIN+TEST`, `mnist:DIR`, a path, ...
    ///
    /// # Errors
    /// If the name is unknown, or the set cannot be used.
    pub fn open(name: &str) -> Result<Self, DataError> {
        name.parse::<Source>()?.open()
    }
}
