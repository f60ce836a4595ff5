//! The groups of a set's samples, and its folds.

use std::{io, path::Path};

use super::{Data, Split, TestRows, manifest::Manifest, sample_kind::SampleKind};
use crate::{
    column::ColumnRole,
    limits::memory,
    source::remark::Remark,
    split::{
        folds::{Folds, folds},
        order::{Fingerprint, Sample, fingerprint},
    },
};

impl Data {
    /// A number for each training sample, then for each test photo, that related samples share. A
    /// cross-validation should keep those together. Empty unless the files were read here.
    pub fn groups(&self) -> &[u32] {
        &self.groups
    }

    #[doc(hidden)]
    pub fn with_groups(self, groups: Vec<u32>) -> Self {
        Self { groups: groups.into(), ..self }
    }

    /// The folds of a cross-validation on the training split.
    #[doc(hidden)]
    pub fn folds(&self, count: usize) -> Folds {
        let labels = self.train_split().labels();
        match self.groups.get(..labels.len()) {
            Some(groups) => folds(labels, groups, count),
            None => folds(labels, &Vec::from_iter(0..labels.len() as u32), count),
        }
    }

    /// Why a cross-validation on [`Data::folds`] may score too high.
    #[doc(hidden)]
    pub fn fold_warning(&self) -> Option<&Remark> {
        self.remarks.iter().find(|remark| matches!(remark, Remark::OneSeries(_)))
    }

    /// Whether its test samples were held out at random, because its files have no test split.
    pub fn is_held_out(&self) -> bool {
        self.remarks.iter().any(|remark| {
            matches!(remark, Remark::HeldOutImages | Remark::HeldOutRows | Remark::HeldOutSamples)
        })
    }

    /// The fingerprints of the training samples. Empty unless image files or a table were read here.
    #[doc(hidden)]
    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        let files =
            self.files.iter().take(self.train_split().labels().len()).map(|file| fingerprint(file));
        files.chain(self.row_fingerprints.iter().copied()).collect()
    }

    pub(crate) fn with_column_roles(self, roles: Vec<ColumnRole>) -> Self {
        Self { column_roles: roles.into(), ..self }
    }

    /// The roles of all columns, if a table was read here.
    #[doc(hidden)]
    pub fn column_roles(&self) -> &[ColumnRole] {
        &self.column_roles
    }

    pub(crate) fn with_test_rows(self, rows: TestRows) -> Self {
        Self { test_rows: Some(rows.into()), ..self }
    }

    /// The file and the line of a test sample, if a table was read here.
    pub fn test_row(&self, sample: usize) -> Option<(&Path, usize)> {
        let rows = self.test_rows.as_ref()?;
        Some((&rows.file, *rows.lines.get(sample)?))
    }

    pub(crate) fn with_row_fingerprints(self, train: Vec<Fingerprint>) -> Self {
        Self { row_fingerprints: train.into(), ..self }
    }

    /// Appends the test samples to the training samples, and keeps the test split.
    #[doc(hidden)]
    pub fn with_all_for_training(&self) -> Self {
        let splits = [self.train_split().followed_by(self.test_split()), self.test_split().clone()];
        Self { content: self.with_splits("part", splits).content, ..self.clone() }
    }

    /// Moves the test samples to the end of the training samples.
    pub(crate) fn without_test_split(mut self) -> io::Result<Self> {
        let count = self.sample_count();
        memory::require(self.loaded_bytes())?;
        let splits =
            [self.train_split().followed_by(self.test_split()), self.test_split().select(0..0)];
        self.content = self.with_splits(self.kind(), splits).content;
        // The rows of a test table have no groups yet.
        let unused = self.groups.iter().max().map_or(0, |last| last + 1);
        self.groups = self.groups.iter().copied().chain(unused..).take(count).collect();
        self.test_rows = None;
        self.conventions.edit(|details| {
            details.split = Some(details.split.take().unwrap_or_default().with_share(0.0).into());
        });
        Ok(self)
    }

    /// A set of the same form with other samples.
    pub(super) fn with_splits(&self, kind: &str, splits: [Split; 2]) -> Self {
        let shape = self.shape();
        let manifest = Manifest::of(shape.dims(), self.names(), shape.classes)
            .with_table(self.table().to_vec())
            .with_backbone(self.backbone().cloned())
            .with_photos(self.sample_kind() == SampleKind::Photos);
        Self::of_manifest(kind, manifest, splits).with_conventions(self.conventions.clone())
    }
}

/// The groups of the samples of both splits. `groups` has an id for each row.
pub(crate) fn sample_groups(splits: &[Vec<Sample<'_>>; 2], groups: &[usize]) -> Vec<u32> {
    splits.iter().flatten().map(|sample| groups[sample.row] as u32).collect()
}
