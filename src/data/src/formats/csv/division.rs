//! The training rows and the test rows of a set of tables.

use std::mem::take;

use super::{classes::Classes, files::Tables, row_identity::RowIdentities};
use crate::{
    column::Column,
    error::DataError,
    source::{choices::SplitRule, hints::Hints, reading::Reading, remark::Remark},
    split::{
        division::{Division, Splitter, record::SplitRecord, seen::Capacity},
        order::{Fingerprint, Sample, fingerprint, interleave},
    },
};

pub(super) struct DividedRows<'a> {
    /// In their final order, each with its row in its own sheet.
    pub(super) train: Vec<Sample<'a>>,
    pub(super) test: Vec<Sample<'a>>,
    /// For each training row.
    pub(super) groups: Vec<u32>,
    rows: RowIdentities<'a>,
    division: Division<'a>,
}

pub(super) fn capacity(classes: &Classes, inputs: &[Column]) -> Capacity {
    Capacity::beside(&classes.names, serde_json::to_vec(inputs).map_or(0, |json| json.len()))
}

impl<'a> DividedRows<'a> {
    /// `samples` are those of the first table, and `subject` is its column of groups.
    pub(super) fn of(
        Tables { first, test, is_test, .. }: &'a Tables,
        mut samples: Vec<Sample<'a>>,
        classes: &Classes,
        subject: Option<usize>,
        reading: &Reading,
        hints: &Hints,
        remarks: &mut Vec<Remark>,
    ) -> Result<Self, DataError> {
        let offset = if test.is_some() { first.sheet.rows() } else { 0 };
        if let Some(test) = test {
            let own = test.samples(classes)?.into_iter();
            samples.extend(own.map(|sample| Sample { row: offset + sample.row, ..sample }));
        }
        let groups = first.groups(subject);
        let mut rows = RowIdentities::of(first, test.as_ref(), subject);
        rows.adapt_to(&reading.table, hints);
        let is_test_row = |row| row >= offset;
        let splitter = Splitter {
            identities: &rows.identities,
            ranked_groups: subject.map(|_| &groups[..]),
            related: &groups,
            is_test: (test.is_some() || *is_test).then_some(&is_test_row),
            capacity: capacity(classes, &reading.table),
            noun: "row",
            reading,
            hints,
        };
        let mut division = splitter.divide(samples);
        if division.is_too_small {
            return Err(super::too_few_rows(first, classes, subject));
        }
        remarks.extend(take(&mut division.remarks));
        let [train, mut test] = division.splits.clone().map(interleave);
        for sample in &mut test {
            sample.row -= offset;
        }
        let groups = train.iter().map(|sample| groups[sample.row] as u32).collect();
        Ok(Self { train, test, groups, rows, division })
    }

    /// The record for the spec, and the fingerprints of the training rows for the cache.
    pub(super) fn records(
        &mut self,
        classes: &Classes,
        inputs: &[Column],
        reading: &Reading,
        hints: &Hints,
    ) -> (Option<Box<SplitRecord>>, Vec<Fingerprint>) {
        if reading.table.is_empty() {
            self.rows.adapt_to(inputs, hints);
        }
        let identities = &self.rows.identities;
        let trained = self.division.splits.iter().take(if reading.share() == 0.0 { 2 } else { 1 });
        let fingerprints = trained.flatten().map(|sample| match hints.split.rule {
            SplitRule::Stable => identities.by_row[sample.row].fingerprint,
            SplitRule::Ranked => fingerprint(sample.key),
        });
        (self.division.record(identities, capacity(classes, inputs)), fingerprints.collect())
    }
}
