//! A set of tables that are too long for memory.
//!
//! The inputs are fitted on a sample of the training rows. One pass then encodes all rows into the sample store, and
//! keeps only what the split needs of each.

use std::{collections::HashMap, mem::take};

use super::{
    Encoded, Inputs, Job,
    dialect::{
        account::LeftOut,
        parsed::{NUMBERS_READ, WHOLE},
    },
    division::capacity,
    encoder::{Encoder, Flaws},
    row_identity::{RowIdentities, distinct_share},
    rows::{LabelledRows, sketches},
    sheet::Sheet,
    subject::Subject,
    targets::{Classes, Learnt, Refusal},
    time::Clock,
};
use crate::{
    cancelled::TryWatch,
    column::Column,
    error::{DataError, unreadable},
    label::{Label, MAX_CLASSES, collector::Collector, names::class_remarks},
    limits::memory,
    set::Split,
    source::{
        hints::Hints,
        remark::{Remark, others},
    },
    split::{
        Fingerprint, Sample,
        division::{
            Splitter,
            repeats::join_repeats,
            seen::{Identities, Identity, threshold},
            similar_texts::{self, Sketch},
        },
        fingerprint, interleave, time,
    },
    store::{records::SampleStore, rows::StoredRows, texts::Texts, workspace::Workspace},
    text::thousands,
};

/// The memory of a row while the set is split, and with the samples of an earlier model.
const ROW_BYTES: u64 = 135;
const COMPARED_ROW_BYTES: u64 = 240;

/// What its rank in time adds.
const TIME_BYTES: u64 = 48;

/// What each of its texts adds.
const TEXT_BYTES: u64 = 200;

fn row_bytes(job: Job<'_>) -> u64 {
    let plain = if job.hints.has_inherited_inputs { COMPARED_ROW_BYTES } else { ROW_BYTES };
    let of_time = if job.clock.is_some() { TIME_BYTES } else { 0 };
    plain + of_time + TEXT_BYTES * job.text_columns.len() as u64
}

pub(super) fn encode(
    job: Job<'_>,
    workspace: &Workspace,
    remarks: &mut Vec<Remark>,
    watch: &mut TryWatch<'_>,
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
    let Scanned { rows, mut identities, labels, lines, are_tests, texts, sketches, times } =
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
    let groups = groups(by_row, times);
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
    let groups = Vec::from_iter(groups.into_iter().map(|group| group as u32));
    if division.is_too_small {
        return Err(super::too_few_rows(job, &learnt).into());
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
        groups: train.iter().map(|sample| groups[sample.row]).collect(),
        fingerprints: trained.map(|sample| by_row[sample.row].fingerprint).collect(),
        test_lines: test.iter().map(|sample| lines[sample.row] as usize).collect(),
        texts: texts.select(splits.iter().flatten().map(|sample| sample.row)),
    })
}

/// The group of each row, or its rank in time. `times` are those of the first table, if it has any.
fn groups(identities: &[Identity], mut times: Vec<f64>) -> Vec<usize> {
    let groups = Vec::from_iter(identities.iter().map(|identity| identity.group as usize));
    if times.is_empty() {
        return groups;
    }
    times.resize(groups.len(), f64::INFINITY);
    time::ranks(&times, &groups)
}

/// Returns what is learnt, and the number of rows of the first table.
fn scan_all(
    job: Job<'_>,
    scan: &mut Scan<'_>,
    remarks: &mut Vec<Remark>,
    watch: &mut TryWatch<'_>,
) -> Result<(Learnt, usize), Refusal> {
    let Job { tables, hints, .. } = job;
    scan.collector = job.collector()?;
    scan.clock = job.clock;
    let label_cells = scan.add(&tables.first, job.subject(), job.compared_texts, remarks, watch)?;
    scan.clock = None;
    let first_count = scan.count();
    if scan.collector.is_some()
        && let Some(test) = &tables.test
    {
        scan.add(test, None, job.compared_texts, remarks, watch)?;
    }

    if let Some(collector) = scan.collector.take() {
        return Ok((job.collected(collector, remarks)?, first_count));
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
    let [train, test] = match job.clock {
        Some(clock) if held_out > 0 => time::hold_out_latest(
            samples,
            &clock.ranks(first, &first.groups(None))?,
            job.reading.share(),
        ),
        _ => {
            let sides: (Vec<_>, Vec<_>) = samples.into_iter().partition(|sample| {
                of_sample.identities.by_row[sample.row].group >= held_out
                    && !first.is_test(sample.row)
            });
            sides.into()
        }
    };
    if job.reading.table.is_empty() && sheet.is_sample() {
        let count = thousands(train.len() as u64);
        remarks.push(Remark::Other(format!(
            "the ranges and the most frequent categories come from {count} of the rows"
        )));
    }
    Ok(job.inputs(&train, &test, remarks, &mut |_, _| Ok(()))?)
}

/// Different cells in a label column, and their bytes. A class may have several spellings.
const MAX_SPELLINGS: usize = 4 * MAX_CLASSES;
const MAX_LABEL_BYTES: usize = 16 << 20;

/// What remains of the usable rows.
struct Scanned {
    rows: StoredRows,
    identities: Identities,
    labels: Vec<Label>,
    lines: Vec<u32>,
    /// As a column of splits says.
    are_tests: Vec<bool>,
    texts: Texts,
    /// Empty without free text.
    sketches: Vec<Option<Sketch>>,
    /// Empty without a column of times.
    times: Vec<f64>,
}

/// The different cells of a label column, each with its first line.
#[derive(Default)]
struct Spellings {
    numbers: HashMap<String, u16>,
    cells: Vec<(usize, String)>,
    bytes: usize,
}

impl Spellings {
    fn number(&mut self, block: &Sheet, row: usize, column: usize) -> Result<u16, Refusal> {
        let cell = block.cell(row, column);
        if let Some(number) = self.numbers.get(cell) {
            return Ok(*number);
        }

        self.bytes += cell.len();
        if self.cells.len() == MAX_SPELLINGS || self.bytes > MAX_LABEL_BYTES {
            let most = thousands(MAX_CLASSES as u64);
            let reason = format!(
                "too many different labels, at most {most}; choose another label column (--target COLUMN), or \
                 learn it as a number (--task regression) or as several labels (--task multilabel)"
            );
            let error = block.error_at(None, Some(column), reason);
            return Err(Refusal::no_classes(error, block.number(row, column).is_some()));
        }

        let number = self.cells.len() as u16;
        self.numbers.insert(cell.to_owned(), number);
        self.cells.push((block.line(row), cell.to_owned()));
        Ok(number)
    }
}

/// The pass over all rows of long tables.
struct Scan<'a> {
    of_sample: &'a RowIdentities<'a>,
    inputs: &'a [Column],
    hints: &'a Hints,
    total: usize,
    done: Scanned,
    /// The spellings of the rows that have no labels yet.
    unlabelled: Vec<u16>,
    /// Takes the targets instead, unless they are classes.
    collector: Option<Collector>,
    flaws: Flaws,
    clock: Option<Clock>,
    /// The columns in which equal rows have still to be joined, if any, and a hash of those for each row.
    repeat_columns: Vec<usize>,
    repeats: Vec<Fingerprint>,
}

impl<'a> Scan<'a> {
    fn new(
        rows: StoredRows,
        texts: Texts,
        total: usize,
        of_sample: &'a RowIdentities<'a>,
        inputs: &'a [Column],
        hints: &'a Hints,
    ) -> Self {
        let identities =
            Identities { by_row: Vec::with_capacity(total), scheme: of_sample.identities.scheme };
        let done = Scanned {
            rows,
            identities,
            labels: Vec::new(),
            are_tests: Vec::new(),
            lines: Vec::with_capacity(total),
            texts,
            sketches: Vec::new(),
            times: Vec::new(),
        };
        let mut repeat_columns = of_sample.repeat_columns(inputs, hints);
        if of_sample.are_positions(&repeat_columns) {
            repeat_columns.clear();
        }

        Self {
            of_sample,
            inputs,
            hints,
            total,
            done,
            unlabelled: Vec::new(),
            collector: None,
            flaws: Flaws::default(),
            clock: None,
            repeat_columns,
            repeats: Vec::new(),
        }
    }

    fn count(&self) -> usize {
        self.done.lines.len()
    }

    /// Encodes a table, and returns the different cells of its label column for [`Scan::label`].
    fn add(
        &mut self,
        LabelledRows { sheet, column, filter, .. }: &LabelledRows,
        subject: Option<Subject>,
        compared_texts: &[String],
        remarks: &mut Vec<Remark>,
        watch: &mut TryWatch<'_>,
    ) -> Result<Sheet, Refusal> {
        let encoder = Encoder::new(sheet, self.inputs, self.hints)?;
        let width = self.inputs.len();
        let has_texts = Column::texts(self.inputs).next().is_some();
        let mut left_out = LeftOut::default();
        let mut spellings = Spellings::default();
        sheet.each_block(|block| {
            let encoder = encoder.for_block(block);
            let identities = self.of_sample.of_block(block, subject);
            let sketches = sketches(block, compared_texts);
            let used = filter.select(block, *column, self.hints)?;
            left_out.add(&used);
            self.note_groups(block, &used)?;
            if let Some((targets, collector)) = filter.targets.as_ref().zip(self.collector.as_mut())
            {
                targets.collect(block, &used, collector)?;
                self.done.labels.resize(self.count() + used.len(), 0);
            } else {
                for &row in used.iter() {
                    self.unlabelled.push(spellings.number(block, row, *column)?);
                }
            }
            for rows in used.chunks(Flaws::rows_at_a_time(width)) {
                let bytes = self.flaws.encode(&encoder, rows, width);
                self.done.rows.put_many(self.count(), &bytes).map_err(unreadable(sheet.file()))?;
                for &row in rows {
                    self.done.identities.by_row.push(identities[row]);
                    self.done.lines.push(block.line(row) as u32);
                    self.done.are_tests.push(filter.is_test(block, row));
                    self.done.sketches.extend(sketches.get(row));
                    if has_texts {
                        self.done
                            .texts
                            .push_row(encoder.texts(row))
                            .map_err(unreadable(sheet.file()))?;
                    }
                }
            }
            let done = NUMBERS_READ + (WHOLE - NUMBERS_READ) * self.count() / (self.total + 1);
            watch(done, WHOLE).map_err(DataError::from)?;
            Ok::<_, Refusal>(())
        })?;

        remarks.extend(others(
            sheet.remarks().into_iter().chain(left_out.remarks()).chain(encoder.remarks()),
        ));
        Ok(sheet.with_cells(*column, &spellings.cells))
    }

    /// Keeps what orders and joins these rows.
    fn note_groups(&mut self, block: &Sheet, rows: &[usize]) -> Result<(), DataError> {
        if !self.repeat_columns.is_empty() {
            let hashes = self.of_sample.fingerprints_in(block, &self.repeat_columns);
            self.repeats.extend(rows.iter().map(|row| hashes[*row]));
        }
        if let Some(clock) = self.clock {
            for &row in rows {
                self.done.times.push(clock.read(block, row)?);
            }
        }
        Ok(())
    }

    /// Labels the rows of the last table.
    fn label(&mut self, cells: &Sheet, classes: &Classes) -> Result<(), DataError> {
        let labels: Vec<Label> =
            (0..cells.rows()).map(|row| classes.label(cells, row, 0)).collect::<Result<_, _>>()?;
        self.done
            .labels
            .extend(self.unlabelled.drain(..).map(|spelling| labels[usize::from(spelling)]));
        Ok(())
    }

    fn finish(mut self, remarks: &mut Vec<Remark>) -> Scanned {
        if !self.repeats.is_empty() && distinct_share(&self.repeats) < 1.0 {
            join_repeats(&mut self.done.identities.by_row, &self.repeats);
        }
        remarks.extend(self.flaws.remarks());
        self.done
    }
}

#[cfg(test)]
mod tests;
