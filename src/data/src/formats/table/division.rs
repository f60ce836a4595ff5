//! The training rows and the test rows of a set of tables.

use std::mem::take;

use super::{Job, files::Tables, row_identity::RowIdentities, rows::sketches, targets::Learnt};
use crate::{
    column::{Column, json},
    error::DataError,
    source::{choices::SplitRule, hints::Hints, reading::Reading, remark::Remark},
    split::{
        Fingerprint, Sample,
        division::{
            Division, Splitter, record::SplitRecord, repeats::join_repeats, seen::Capacity,
            similar_texts,
        },
        fingerprint, interleave,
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

pub(super) fn capacity(learnt: &Learnt, inputs: &[Column]) -> Capacity {
    Capacity::beside(learnt.names(), json::max_len(inputs))
}

impl<'a> DividedRows<'a> {
    /// `samples` are those of the first table. Rows that are equal in the `inputs` stay together.
    pub(super) fn of(
        job: Job<'a>,
        mut samples: Vec<Sample<'a>>,
        learnt: &Learnt,
        inputs: &[Column],
        remarks: &mut Vec<Remark>,
    ) -> Result<Self, DataError> {
        let Job { tables: Tables { first, test, is_test, .. }, reading, hints, .. } = job;
        let subject = job.subject();
        let offset = if test.is_some() { first.sheet.rows() } else { 0 };
        if let Some(test) = test {
            let own = test.samples(learnt.classes())?.into_iter();
            samples.extend(own.map(|sample| Sample { row: offset + sample.row, ..sample }));
        }

        let ranked_groups = first.groups(subject);
        let mut rows = RowIdentities::of(first, test.as_ref(), subject);
        rows.adapt_to(&reading.table, hints);
        let sketches = Vec::from_iter(
            job.tables.all().flat_map(|table| sketches(&table.sheet, job.compared_texts)),
        );
        let repeats = rows.repeats(inputs, hints);
        let by_row = &mut rows.identities.by_row;
        let has_repeats = repeats.is_some_and(|hashes| join_repeats(by_row, &hashes));
        let grouped = similar_texts::join_similar(by_row, &sketches);
        if !job.tables.has_own_split() {
            remarks.extend(grouped);
        }

        let mut groups = if has_repeats || !sketches.is_empty() {
            by_row.iter().map(|identity| identity.group as usize).collect()
        } else {
            ranked_groups.clone()
        };
        if let Some(clock) = job.clock {
            groups = clock.ranks(first, &groups)?;
        }

        let is_test_row =
            |row| if test.is_some() { row >= offset } else { *is_test || first.is_test(row) };
        let splitter = Splitter {
            identities: &rows.identities,
            ranked_groups: if has_repeats {
                Some(&groups)
            } else {
                subject.map(|_| &ranked_groups[..])
            },
            related: &groups,
            is_test: job.tables.has_own_split().then_some(&is_test_row),
            capacity: capacity(learnt, &reading.table),
            noun: "row",
            reading,
            hints,
        };

        let mut division = splitter.divide(samples);
        if division.is_too_small {
            return Err(super::too_few_rows(job, learnt));
        }

        remarks.extend(take(&mut division.remarks));
        if !sketches.is_empty() {
            remarks.extend(similar_texts::leak_warning(
                &division.splits,
                &rows.identities.by_row,
                hints,
            ));
        }

        division.splits = division.splits.map(interleave);
        let [train, mut test] = division.splits.clone();
        for sample in &mut test {
            sample.row -= offset;
        }
        let groups = train.iter().map(|sample| groups[sample.row] as u32).collect();
        Ok(Self { train, test, groups, rows, division })
    }

    /// Whether some rows are equal in these inputs, and may have been parted.
    pub(super) fn has_repeats(&self, inputs: &[Column], hints: &Hints) -> bool {
        self.rows.repeats(inputs, hints).is_some()
    }

    /// The record for the spec, and the fingerprints of the training rows for the cache.
    pub(super) fn records(
        &mut self,
        learnt: &Learnt,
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
        (self.division.record(identities, capacity(learnt, inputs)), fingerprints.collect())
    }
}
