//! Tables in any format: rows of numbers, categories and free text, with a label column.
//!
//! Rule: samples are ordered by their hashes, so that row order and separator do not change the set. Scales
//! and categories come from the training split only.

mod dialect;
mod division;
mod domain;
mod encoder;
mod files;
mod guesses;
mod identifiers;
mod inputs;
mod label_column;
mod long;
mod missing;
mod neighbours;
mod number;
mod positions;
mod prediction;
mod readers;
mod row_identity;
mod row_note;
mod rows;
mod sheet;
mod subject;
mod targets;
mod time;

use std::path::Path;

use crate::{
    cancelled::TryWatch,
    column::Column,
    conventions::{Conventions, Details},
    error::{DataError, unreadable},
    formats::parquet::is_parquet_file,
    images::Images,
    label::{
        collector::{Collector, TargetForm},
        names::{class_remarks, quantity_remark, regression_remark},
        targets::Task,
    },
    limits::memory,
    set::{Data, Split, TestRows},
    source::{
        hints::Hints,
        reading::Reading,
        remark::{Remark, others},
    },
    split::{self, Fingerprint, Sample},
    store::{texts::Texts, workspace::Workspace},
    summary::{counted, listed_names},
    text::{shown, thousands},
};
pub(crate) use dialect::parsed::{ColumnType, Expected};
use dialect::parsed::{FITTED, NUMBERS_READ, WHOLE};
use division::DividedRows;
pub use domain::{ColumnDomain, Domain};
use encoder::Encoder;
use encoder::Flaws;
pub use files::documents::documents_as_csv;
use files::{Tables, tables};
use identifiers::{Grouping, is_identifier};
pub use prediction::{PredictionBlock, PredictionInput, PredictionRecord};
use readers::long_file::Threshold;
pub(crate) use readers::table_file::TableFile;
pub use row_note::RowNote;
use rows::{LabelledRows, Unused};
pub(crate) use sheet::Sheet;
use subject::Subject;
use targets::{Classes, Refusal};
use targets::{Learnt, TargetColumns};
use time::Clock;

/// The memory that recording the split takes for a row.
const RECORD_BYTES: u64 = 48;

/// Opens a file, or a folder or an archive with `train.csv` and optionally `test.csv`.
pub(crate) fn open(
    path: &Path,
    label: Option<&str>,
    reading: &Reading,
    hints: &Hints,
    workspace: &Workspace,
    watch: &mut TryWatch<'_>,
) -> Result<Data, DataError> {
    let reading = &Reading { table: Column::with_placeholders(&reading.table), ..reading.clone() };
    let mut found = tables(path, label, reading, hints, Threshold::for_training(hints), watch)?;
    let data = match into_set(&found, reading, hints, workspace, watch) {
        Err(Refusal::Quantity { may_be_classes, .. }) if may_be_regression(&found.first, hints) => {
            // Reading it again gives the very set that `--task regression` gives.
            let hints = &hints.with_task(Task::Regression);
            let column = found.first.sheet.names()[found.first.column].clone();
            let mut label_remarks = std::mem::take(&mut found.label_remarks);
            label_remarks.push(regression_remark(&column, may_be_classes));
            drop(found);
            let threshold = Threshold::for_training(hints);
            let found = tables(path, Some(&column), reading, hints, threshold, &mut |_, _| Ok(()))?;
            return Ok(into_set(
                &Tables { label_remarks, ..found },
                reading,
                hints,
                workspace,
                watch,
            )?);
        }
        data => data?,
    };

    if !hints.splits_stably()
        || found.form.is_some()
        || !matches!(data.table(), [only] if only.is_free_text())
    {
        return Ok(data);
    }

    // A run on a single text can have all its settings typed, and then has to keep its id.
    let is_newly_long = found.all().any(|table| {
        table.sheet.is_sample()
            && table.sheet.all_rows() <= Threshold::TRAINING.rows
            && !is_parquet_file(table.sheet.file())
    });
    if is_newly_long {
        found = tables(path, label, reading, hints, Threshold::TRAINING, &mut |_, _| Ok(()))?;
    }

    let has_moved = found.first.order_by_spelling()
        | found.test.as_mut().is_some_and(LabelledRows::order_by_spelling);
    if is_newly_long || has_moved {
        Ok(into_set(&found, reading, hints, workspace, &mut |_, _| Ok(()))?)
    } else {
        Ok(data)
    }
}

/// Whether a label column that is refused as a quantity is learnt as a number without being asked.
fn may_be_regression(LabelledRows { sheet, column, .. }: &LabelledRows, hints: &Hints) -> bool {
    hints.may_choose_regression() && !sheet.has_documents() && !is_identifier(sheet, *column)
}

/// What the rows of a set are read with.
#[derive(Clone, Copy)]
struct Job<'a> {
    tables: &'a Tables,
    grouping: &'a Grouping,
    /// The column that orders the rows in time.
    clock: Option<Clock>,
    /// The names of the columns of free text.
    text_columns: &'a [String],
    /// The columns of free text whose near copies stay on one side.
    compared_texts: &'a [String],
    reading: &'a Reading,
    hints: &'a Hints,
}

/// The inputs of a set, how its table spells them, and its other columns.
struct Inputs {
    inputs: Vec<Column>,
    details: Details,
    unused: Unused,
}

/// The encoded rows of a set.
struct Encoded {
    learnt: Learnt,
    inputs: Inputs,
    splits: [Split; 2],
    /// The groups and the fingerprints are those of the training rows.
    groups: Vec<u32>,
    fingerprints: Vec<Fingerprint>,
    test_lines: Vec<usize>,
    texts: Texts,
}

/// The hints with the task of these tables and the order of their rows, and the groups that stay together.
fn settle_split(
    tables: &Tables,
    hints: &Hints,
    remarks: &mut Vec<Remark>,
) -> Result<(Hints, Grouping), DataError> {
    let Tables { first, form, .. } = tables;
    let mut hints =
        form.as_ref().map_or_else(|| hints.clone(), |form| hints.with_task(form.task()));

    // Other files than those of a model's training may lack its column of times.
    let lacking = hints.declared.clock().filter(|name| first.sheet.find(name).is_none());
    if let Some(name) = lacking.filter(|_| !hints.classes.is_empty()) {
        let text = format!("there is no column `{}` to order the rows in time", shown(name));
        remarks.extend(hints.has_inherited_inputs.then_some(Remark::Other(text)));
        hints.declared.time_column = None;
    }

    // A model has recorded what its training found. Federated machines have to agree without comparing their files.
    let is_settled =
        hints.declared.time_column.is_some() || hints.tests_model() || hints.is_federated;
    let mut grouping = Grouping::of(first, &hints)?;
    if !is_settled
        && !tables.has_own_split()
        && let Some(remark) = neighbours::separate(first, &grouping, &mut hints)
    {
        remarks.push(remark);
        grouping = Grouping::of(first, &hints)?;
    }
    Ok((hints, grouping))
}

fn into_set(
    tables: &Tables,
    reading: &Reading,
    hints: &Hints,
    workspace: &Workspace,
    watch: &mut TryWatch<'_>,
) -> Result<Data, Refusal> {
    let Tables { first, test, form, .. } = tables;
    let mut remarks = [&tables.label_remarks[..], &tables.remarks].concat();
    let (ref hints, grouping) = settle_split(tables, hints, &mut remarks)?;
    let text_columns =
        &inputs::text_columns::choose(first, grouping.column, &reading.table, hints, &mut remarks)?;
    let compared_texts = &inputs::text_columns::compared(first, text_columns, hints);
    if reading.table.is_empty() && !first.sheet.has_documents() && !text_columns.is_empty() {
        remarks.push(Remark::Other(format!("free text: {}", listed_names(text_columns))));
    }

    inputs::roles::check_inherited(first, &reading.table, hints)?;
    let clock = Clock::declared(first, hints)?;
    let job =
        Job { tables, grouping: &grouping, clock, text_columns, compared_texts, reading, hints };
    let is_long = tables.all().any(|table| table.sheet.is_sample());
    let Encoded { learnt, inputs, splits, groups, fingerprints, test_lines, texts } = if is_long {
        long::encode(job, workspace, &mut remarks, watch)?
    } else {
        encode_in_memory(job, workspace, &mut remarks, watch)?
    };
    let Inputs { inputs, mut details, unused } = inputs;
    let roles = inputs::roles::of_columns(first, &inputs, &unused);
    if !tables.has_own_split() && splits.iter().all(|split| split.count() > 0) {
        remarks.extend(grouping.remark);
        remarks.push(match clock {
            Some(clock) => {
                Remark::HeldOutLatest(shown(&first.sheet.names()[clock.column]).into_owned())
            }
            None if form.is_some() => Remark::HeldOutSamples,
            None => Remark::HeldOutRows,
        });
    }
    if reading.share() > 0.0 {
        remarks.extend(split::row_leak_warning(&splits, &inputs, hints));
    }

    let file = test.as_ref().unwrap_or(first).sheet.file().to_owned();
    let data = Data::of_table("csv", inputs, learnt.manifest_names(), learnt.names().len(), splits)
        .with_remarks(remarks)
        .with_column_roles(roles)
        .with_groups(groups)
        .with_texts(texts)
        .with_row_fingerprints(fingerprints)
        .with_test_rows(TestRows { file, lines: test_lines });
    details.is_typed = !hints.is_untyped;
    if let Some(form) = form {
        form.record(&mut details);
        details.has_decimal_comma = *form == TargetForm::Number
            && details.is_typed
            && first.sheet.has_decimal_comma(first.column);
    }

    let has_one_column = !matches!(form, Some(TargetForm::Flags(_)));
    let label = has_one_column.then(|| first.sheet.names()[first.column].clone());
    let mut conventions = Conventions { label, ..Conventions::default() };
    conventions.edit(|own| *own = details);
    Ok(data.with_conventions(conventions))
}

fn encode_in_memory(
    job: Job<'_>,
    workspace: &Workspace,
    remarks: &mut Vec<Remark>,
    watch: &mut TryWatch<'_>,
) -> Result<Encoded, Refusal> {
    let Job { tables, reading, hints, .. } = job;
    let first @ LabelledRows { sheet, .. } = &tables.first;
    let learnt = job.learnt_in_memory(remarks)?;
    remarks.extend(learnt.classes().into_iter().flat_map(|classes| class_remarks(&classes.names)));
    remarks.extend(others(tables.all().flat_map(|table| table.remarks.clone())));
    let samples = first.samples(learnt.classes())?;
    job.check_not_quantity(&learnt, &samples, remarks)?;
    let (mut divided, Inputs { inputs, mut details, unused }) =
        job.divide(samples, &learnt, remarks, watch)?;
    let DividedRows { train, test, .. } = &divided;
    let hints = &hints.clone().with_details(&details);
    let test_table = tables.test.as_ref().unwrap_or(first);
    let test_sheet = &test_table.sheet;
    let mut texts = Texts::new(&workspace.folder, Column::texts(&inputs).count());
    let [train_split, test_split] =
        encode([(sheet, train), (test_sheet, test)], &inputs, hints, &mut texts, remarks, watch)?;
    let targets = |table: &LabelledRows, samples: &[Sample<'_>], offset: usize| {
        let positions = samples
            .iter()
            .map(|sample| offset + table.rows.partition_point(|row| *row < sample.row));
        learnt.select(positions)
    };
    let test_offset = if tables.test.is_some() { first.rows.len() } else { 0 };
    let splits = [
        train_split.with_targets(targets(first, train, 0)),
        test_split.with_targets(targets(test_table, test, test_offset)),
    ];
    let test_lines = test.iter().map(|sample| test_sheet.line(sample.row)).collect();
    memory::require(sheet.rows() as u64 * RECORD_BYTES).map_err(unreadable(sheet.file()))?;
    let (record, fingerprints) = divided.records(&learnt, &inputs, reading, hints);
    details.split = record;
    Ok(Encoded {
        learnt,
        inputs: Inputs { inputs, details, unused },
        splits,
        groups: divided.groups,
        fingerprints,
        test_lines,
        texts,
    })
}

impl<'a> Job<'a> {
    /// Splits the rows and fits the inputs. Only those tell which rows are repeats, so a table with repeats takes two rounds.
    fn divide(
        self,
        samples: Vec<Sample<'a>>,
        learnt: &Learnt,
        remarks: &mut Vec<Remark>,
        watch: &mut TryWatch<'_>,
    ) -> Result<(DividedRows<'a>, Inputs), DataError> {
        let earlier_remarks = remarks.len();
        let divided = DividedRows::of(self, samples.clone(), learnt, &self.reading.table, remarks)?;
        let fitted = self.inputs(&divided.train, &divided.test, remarks, watch)?;
        if !self.reading.table.is_empty() || !divided.has_repeats(&fitted.inputs, self.hints) {
            return Ok((divided, fitted));
        }

        drop(divided);
        remarks.truncate(earlier_remarks);
        let divided = DividedRows::of(self, samples, learnt, &fitted.inputs, remarks)?;
        let fitted =
            self.inputs(&divided.train, &divided.test, remarks, &mut |_, all| watch(FITTED, all))?;
        Ok((divided, fitted))
    }

    fn least_classes(self) -> usize {
        let joins_a_run = self.hints.is_federated && !self.hints.classes.is_empty();
        if self.reading.test_only || joins_a_run { 1 } else { 2 }
    }

    fn subject(self) -> Option<Subject> {
        self.grouping.subject
    }

    /// `None` if the tables have classes.
    fn collector(self) -> Result<Option<Collector>, DataError> {
        let collector = self.tables.form.as_ref().map(Collector::new).transpose();
        collector.map_err(|reason| self.tables.first.sheet.error_at(None, None, reason))
    }

    fn collected(
        self,
        collector: Collector,
        remarks: &mut Vec<Remark>,
    ) -> Result<Learnt, DataError> {
        let LabelledRows { sheet, column, filter, .. } = &self.tables.first;
        if let Some(form) = &self.tables.form {
            let doubts = collector.doubts(form, &sheet.names()[*column], self.reading, self.hints);
            remarks.extend(doubts.map_err(|reason| sheet.error_at(None, None, reason))?);
        }

        let only = filter.targets.as_ref().and_then(TargetColumns::only);
        let (names, targets) = collector
            .finish(&sheet.names()[*column], self.reading.test_only)
            .map_err(|reason| sheet.error_at(None, only, reason))?;
        Ok(Learnt::Targets { names, targets })
    }

    fn learnt_in_memory(self, remarks: &mut Vec<Remark>) -> Result<Learnt, Refusal> {
        let LabelledRows { sheet, column, rows, .. } = &self.tables.first;
        let Some(mut collector) = self.collector()? else {
            return Classes::of(sheet, *column, rows, rows.len(), self.least_classes(), self.hints)
                .map(Learnt::Classes);
        };
        for table in self.tables.all() {
            if let Some(targets) = &table.filter.targets {
                targets.collect(&table.sheet, &table.rows, &mut collector)?;
            }
        }
        Ok(self.collected(collector, remarks)?)
    }

    fn check_not_quantity(
        self,
        learnt: &Learnt,
        samples: &[Sample<'_>],
        remarks: &mut Vec<Remark>,
    ) -> Result<(), Refusal> {
        let LabelledRows { sheet, column, .. } = &self.tables.first;
        if self.hints.refuses_quantities()
            && !sheet.is_categorical(*column)
            && let Some(classes) = learnt.classes()
        {
            classes.check_not_quantity(sheet, *column, samples)?;
            remarks.extend(others(quantity_remark(&classes.names)));
        }
        Ok(())
    }

    /// The inputs of a model, or else new ones, and how the table spells them.
    fn inputs(
        self,
        train: &[Sample<'_>],
        test: &[Sample<'_>],
        remarks: &mut Vec<Remark>,
        watch: &mut TryWatch<'_>,
    ) -> Result<Inputs, DataError> {
        let Self { tables, grouping, reading, hints, .. } = self;
        let first @ LabelledRows { sheet, .. } = &tables.first;
        let mut details = Details::default();
        details.percentages.clone_from(&hints.percentages);
        details.unordered_dates.clone_from(&hints.unordered_dates);
        details.columns.clone_from(&hints.columns);
        details.record_choices(hints);
        let mut inputs = reading.table.clone();
        let mut unused = first.unused.clone();
        if inputs.is_empty() {
            // Without training rows, the test rows give the scale.
            let fitted_on = if train.is_empty() { test } else { train };
            let rows = Vec::from_iter(fitted_on.iter().map(|sample| sample.row));
            let mut report = |done| {
                watch(NUMBERS_READ + (FITTED - NUMBERS_READ) * done / sheet.names().len(), WHOLE)
            };
            (inputs, unused) =
                inputs::fit(first, grouping.column, self.text_columns, &rows, hints, &mut report)?;
            unused.retain(|column, _| !first.is_target(*column));
            remarks.extend(others(inputs::roles::left_out(sheet, &unused)));
            remarks.extend(inputs::target_leakage::remark(first, &inputs, train, hints));
            let test = tables.test.as_ref().map(|test| &test.sheet);
            remarks.extend(others(inputs::spelling::record(
                sheet,
                test,
                &inputs,
                hints,
                &mut details,
            )));
        } else if hints.has_inherited_inputs {
            remarks.extend(inputs::target_leakage::remark(first, &inputs, train, hints));
            remarks.extend(inputs::roles::ignored_by_model(
                first,
                grouping.column,
                train,
                &inputs,
                hints,
            )?);
        }

        details.domain = if reading.table.is_empty() || hints.has_inherited_inputs {
            guesses::record(
                first,
                &inputs,
                train,
                self.clock,
                &hints.clone().with_details(&details),
            )?
        } else {
            hints.domain.clone()
        };

        inputs::check_size(
            sheet,
            inputs.len(),
            tables.all().map(|table| table.sheet.all_rows()).sum(),
        )?;
        Ok(Inputs { inputs, details, unused })
    }
}

/// The error for a table of which no row is held out. Most often another column is the label.
fn too_few_rows(job: Job<'_>, learnt: &Learnt) -> DataError {
    let LabelledRows { sheet, column, rows, .. } = &job.tables.first;
    let classes = learnt.classes().map(|classes| classes.names.len());
    let group = job.subject().and_then(Subject::column);
    if let Some(clock) = job.clock {
        let reason = "no row or group begins later than the others, so none can be tested on; give another --time-column, or no --group-by";
        return sheet.error_at(None, Some(clock.column), reason.to_owned());
    }
    if group.is_some() && rows.len() > classes.unwrap_or(1) {
        return sheet.error_at(None, group, split::TOO_FEW_GROUPS.to_owned());
    }
    let labels = classes
        .map(|count| format!(", with {}", counted(count, "different label")))
        .unwrap_or_default();
    let reason = format!(
        "too few rows to hold some out: {} of {} have a label here{labels}; add rows, or choose another \
         label column (--target COLUMN); or give --test-share 0.5, or a folder with train.csv and test.csv",
        thousands(rows.len() as u64),
        counted(sheet.rows(), "row"),
    );
    sheet.error_at(None, Some(*column), reason)
}

/// The names of a table's columns.
///
/// # Errors
/// If the file is not a table.
pub fn column_names(file: &Path) -> Result<Vec<String>, DataError> {
    Ok(files::main_sheet(file)?.names().to_vec())
}

/// The cells of a table's first rows.
///
/// # Errors
/// If the file is not a table.
pub fn first_rows(file: &Path, count: usize) -> Result<Vec<Vec<String>>, DataError> {
    let sheet = files::main_sheet(file)?;
    let mut rows = Vec::new();
    for row in 0..sheet.rows().min(count) {
        let cells = (0..sheet.names().len()).map(|column| sheet.cell(row, column));
        rows.push(cells.map(|cell| Texts::start_of(cell).to_owned()).collect());
    }
    Ok(rows)
}

/// Encodes both splits, and adds remarks on bad cells and short rows.
fn encode(
    splits: [(&Sheet, &[Sample<'_>]); 2],
    inputs: &[Column],
    hints: &Hints,
    texts: &mut Texts,
    remarks: &mut Vec<Remark>,
    watch: &mut TryWatch<'_>,
) -> Result<[Split; 2], DataError> {
    let mut flaws = Flaws::default();
    let width = inputs.len();
    let mut done = 0;
    let all: usize = splits.iter().map(|(_, rows)| rows.len()).sum();
    let mut encode_split = |(sheet, rows): (&Sheet, &[Sample<'_>])| -> Result<Split, DataError> {
        let encoder = Encoder::new(sheet, inputs, hints)?;
        let new: Vec<_> =
            others(encoder.remarks()).filter(|remark| !remarks.contains(remark)).collect();
        remarks.extend(new);
        // Reading the rows in the order of the file is many times faster.
        let mut places: Vec<(usize, usize)> =
            rows.iter().map(|sample| sample.row).zip(0..).collect();
        places.sort_unstable();
        let mut pixels = sheet.reserved(rows.len() * width)?;
        pixels.resize(rows.len() * width, 0);
        for places in places.chunks(Flaws::rows_at_a_time(width)) {
            let bytes =
                flaws.encode(&encoder, &Vec::from_iter(places.iter().map(|(row, _)| *row)), width);
            for ((_, at), bytes) in places.iter().zip(bytes.chunks_exact(width)) {
                pixels[at * width..][..width].copy_from_slice(bytes);
            }
            done += places.len();
            watch(FITTED + (WHOLE - FITTED) * (done - 1) / all, WHOLE)?;
        }
        if Column::texts(inputs).next().is_some() {
            for sample in rows {
                texts.push_row(encoder.texts(sample.row)).map_err(unreadable(sheet.file()))?;
            }
        }
        let labels = rows.iter().map(|row| row.label).collect();
        Ok(Split::new(Images { width, pixels }, labels))
    };

    let splits = [encode_split(splits[0])?, encode_split(splits[1])?];
    remarks.extend(flaws.remarks());
    Ok(splits)
}

#[cfg(test)]
mod tests;
