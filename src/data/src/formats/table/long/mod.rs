//! A set of tables that are too long for memory.
//!
//! The inputs are fitted on a sample of the training rows. One pass then encodes all rows into the sample store, and
//! keeps only what the split needs of each.

mod scan;
#[cfg(test)]
mod tests;

use std::mem::take;

use super::{
    Encoded, Inputs, Job,
    classes::{Classes, Refusal},
    division::capacity,
    row_identity::RowIdentities,
    rows::LabelledRows,
    targets::Learnt,
};
use crate::{
    column::Column,
    error::unreadable,
    label::names::class_remarks,
    limits::memory,
    set::Split,
    source::{reading::Watch, remark::Remark},
    split::{
        division::{Splitter, identity::threshold, similar_texts},
        order::{Sample, fingerprint, interleave},
    },
    store::{records::SampleStore, rows::StoredRows, texts::Texts, workspace::Workspace},
    text::thousands,
};
use scan::{Scan, Scanned};

/// The memory of a row while the set is split, and with the samples of an earlier model.
const ROW_BYTES: u64 = 135;
const COMPARED_ROW_BYTES: u64 = 240;

/// What each of its texts adds.
const TEXT_BYTES: u64 = 200;

fn row_bytes(job: Job<'_>) -> u64 {
    let plain = if job.hints.has_inherited_inputs { COMPARED_ROW_BYTES } else { ROW_BYTES };
    plain + TEXT_BYTES * job.text_columns.len() as u64
}

pub(super) fn encode(
    job: Job<'_>,
    workspace: &Workspace,
    remarks: &mut Vec<Remark>,
    watch: &mut Watch<'_>,
) -> Result<Encoded, Refusal> {
    let Job { tables, reading, hints, .. } = job;
    let file = tables.first.sheet.file();
    let count: usize = tables.all().map(|table| table.sheet.all_rows()).sum();
    memory::require(count as u64 * row_bytes(job)).map_err(unreadable(file))?;
    let mut of_sample = RowIdentities::of(&tables.first, tables.test.as_ref(), job.subject());
    let Inputs { inputs, mut details, unused } = fit(job, &of_sample, remarks)?;
    of_sample.adapt_to(&inputs, hints);
    let hints = &hints.clone().with_details(&details);

    let rows = StoredRows::new(SampleStore::temporary(&workspace.folder), count, inputs.len())
        .map_err(unreadable(file))?;
    let texts = Texts::new(&workspace.folder, Column::texts(&inputs).count());
    let mut scan = Scan::new(rows, texts, count, &of_sample, &inputs, hints);
    let (learnt, first_count) = scan_all(job, &mut scan, remarks, watch)?;
    let Scanned { rows, mut identities, labels, lines, are_tests, texts, sketches } =
        scan.finish(remarks);
    let grouped = similar_texts::join_similar(&mut identities.by_row, &sketches);
    if !tables.has_own_split() {
        remarks.extend(grouped);
    }
    remarks.extend(learnt.classes().into_iter().flat_map(|classes| class_remarks(&classes.names)));

    let by_row = &identities.by_row;
    let samples = labels.into_iter().enumerate().map(|(row, label)| Sample {
        label,
        key: &by_row[row].fingerprint,
        row,
    });
    let samples = Vec::from_iter(samples);
    job.check_not_quantity(&learnt, &samples[..first_count], remarks)?;
    let groups = Vec::from_iter(by_row.iter().map(|identity| identity.group as usize));
    let is_test = |row: usize| tables.is_test || row >= first_count || are_tests[row];
    let capacity = capacity(&learnt, &inputs);
    let splitter = Splitter {
        identities: &identities,
        ranked_groups: job.subject().map(|_| &groups[..]),
        related: &groups,
        is_test: tables.has_own_split().then_some(&is_test),
        capacity,
        noun: "row",
        reading,
        hints,
    };
    let mut division = splitter.divide(samples);
    drop(groups);
    if division.is_too_small {
        return Err(super::too_few_rows(&tables.first, &learnt, job.subject()).into());
    }
    remarks.extend(take(&mut division.remarks));
    if !sketches.is_empty() {
        remarks.extend(similar_texts::leak_warning(&division.splits, by_row, hints));
    }
    details.split = division.record(&identities, capacity);

    let splits @ [train, test] = &division.splits.map(in_training_order);
    let trained = splits.iter().take(if reading.share() == 0.0 { 2 } else { 1 }).flatten();
    let stored = splits.each_ref().map(|samples| {
        let targets = learnt.select(samples.iter().map(|sample| sample.row));
        Split::from_samples(&rows, samples).with_targets(targets)
    });
    Ok(Encoded {
        inputs: Inputs { inputs, details, unused },
        splits: stored,
        learnt,
        groups: train.iter().map(|sample| by_row[sample.row].group as u32).collect(),
        fingerprints: trained.map(|sample| by_row[sample.row].fingerprint).collect(),
        test_lines: test.iter().map(|sample| lines[sample.row] as usize).collect(),
        texts: texts.select(splits.iter().flatten().map(|sample| sample.row)),
    })
}

/// Returns what is learnt, and the number of rows of the first table.
fn scan_all(
    job: Job<'_>,
    scan: &mut Scan<'_>,
    remarks: &mut Vec<Remark>,
    watch: &mut Watch<'_>,
) -> Result<(Learnt, usize), Refusal> {
    let Job { tables, hints, .. } = job;
    scan.collector = job.collector()?;
    let label_cells = scan.add(&tables.first, job.subject(), job.compared_texts, remarks, watch)?;
    let first_count = scan.count();
    if scan.collector.is_some()
        && let Some(test) = &tables.test
    {
        scan.add(test, None, job.compared_texts, remarks, watch)?;
    }
    if let Some(collector) = scan.collector.take() {
        return Ok((job.collected(collector)?, first_count));
    }
    let classes = Classes::of(
        &label_cells,
        0,
        &Vec::from_iter(0..label_cells.rows()),
        first_count,
        job.least_classes(),
        hints,
    )?;
    scan.label(&label_cells, &classes)?;
    if let Some(test) = &tables.test {
        let label_cells = scan.add(test, None, job.compared_texts, remarks, watch)?;
        scan.label(&label_cells, &classes)?;
    }
    Ok((Learnt::Classes(classes), first_count))
}

fn in_training_order(mut samples: Vec<Sample<'_>>) -> Vec<Sample<'_>> {
    // Comparing the scattered keys themselves would take several times as long.
    samples
        .sort_by_cached_key(|sample| (sample.label, u64::from_be_bytes(fingerprint(sample.key))));
    interleave(samples)
}

/// Fits the inputs on the sampled rows whose positions are those of training rows.
fn fit(
    job: Job<'_>,
    of_sample: &RowIdentities<'_>,
    remarks: &mut Vec<Remark>,
) -> Result<Inputs, Refusal> {
    let first @ LabelledRows { sheet, column, rows, .. } = &job.tables.first;
    let classes = match job.tables.form {
        None => Some(Classes::of(sheet, *column, rows, sheet.all_rows(), 1, job.hints)?),
        Some(_) => None,
    };
    let held_out = if job.tables.has_own_split() { 0 } else { threshold(job.reading.share()) };
    let samples = interleave(first.samples(classes.as_ref())?);
    let (train, test): (Vec<_>, Vec<_>) = samples.into_iter().partition(|sample| {
        of_sample.identities.by_row[sample.row].group >= held_out && !first.is_test(sample.row)
    });
    if job.reading.table.is_empty() && sheet.is_sample() {
        let count = thousands(train.len() as u64);
        remarks.push(Remark::Other(format!(
            "the ranges and the most frequent categories come from {count} of the rows"
        )));
    }
    Ok(job.inputs(&train, &test, remarks, &mut |_, _| {})?)
}
