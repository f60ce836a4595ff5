//! CSV tables: rows of numbers and categories, with a label column.
//!
//! Rule: samples are ordered by their hashes, so that row order and separator do not change the set. Scales
//! and categories come from the training split only.

mod classes;
mod dialect;
mod division;
mod encoder;
mod files;
mod identifiers;
mod inputs;
mod label_column;
mod number;
mod prediction;
mod readers;
mod row_identity;
mod rows;
mod sheet;
mod spreadsheet;
mod vocabulary;

use std::path::Path;

use crate::{
    class_names::{quantity_remark, twin_remark},
    column::Column,
    conventions::{Conventions, Details},
    error::DataError,
    images::Images,
    set::{Data, Split, TestRows},
    source::{
        hints::Hints,
        reading::{Reading, Watch},
        remark::{Remark, others},
    },
    split::{self, order::Sample},
    summary::counted,
    text::thousands,
};
use classes::Classes;
use dialect::parsed::{FITTED, NUMBERS_READ, REPORTED_ROWS, WHOLE};
use division::DividedRows;
use encoder::{BadCell, Encoder};
use files::{Tables, tables};
use identifiers::Grouping;
pub use prediction::PredictionInput;
use rows::LabelledRows;
pub(crate) use sheet::Sheet;
pub use spreadsheet::Spreadsheet;
pub(crate) use vocabulary::{is_id, is_missing, is_spreadsheet_error, is_subject};

/// Opens a file, or a folder or an archive with `train.csv` and optionally `test.csv`.
pub(crate) fn open(
    path: &Path,
    label: Option<&str>,
    reading: &Reading,
    hints: &Hints,
    watch: &mut Watch<'_>,
) -> Result<Data, DataError> {
    let tables = tables(path, label, reading, hints, watch)?;
    let Tables { first, test, .. } = &tables;
    let LabelledRows { sheet, column, rows, .. } = first;
    let mut remarks = tables.remarks.clone();
    let classes = Classes::of(sheet, *column, rows, if reading.test_only { 1 } else { 2 }, hints)?;
    remarks.extend(twin_remark(&classes.names));
    remarks.extend([first].into_iter().chain(test).flat_map(|table| table.remarks.clone()));
    let mut remarks: Vec<Remark> = others(remarks).collect();
    let grouping = Grouping::of(sheet, *column, hints)?;
    let subject = grouping.column.filter(|_| grouping.is_used);
    let samples = first.samples(&classes)?;
    if hints.refuses_quantities() {
        classes.check_not_quantity(sheet, *column, &samples)?;
        remarks.extend(others(quantity_remark(&classes.names)));
    }
    let mut divided =
        DividedRows::of(&tables, samples, &classes, subject, reading, hints, &mut remarks)?;
    let DividedRows { train, test: tested, .. } = &divided;
    let mut details = Details::default();
    details.percentages.clone_from(&hints.percentages);
    details.unordered_dates.clone_from(&hints.unordered_dates);
    details.record_choices(hints);
    let mut inputs = reading.table.clone();
    if inputs.is_empty() {
        // Without training rows, the test rows give the scale.
        let fitted_on = if train.is_empty() { tested } else { train };
        inputs = fit_inputs(first, grouping.column, fitted_on, hints, &mut remarks, watch)?;
        remarks.extend(inputs::target_leakage::remark(sheet, &inputs, train));
        remarks.extend(others(inputs::spelling::record(sheet, &inputs, hints, &mut details)));
    } else if hints.has_inherited_inputs {
        remarks.extend(inputs::ignored::remark(first, grouping.column, train, &inputs, hints)?);
    }
    let hints = &hints.clone().with_details(&details);
    inputs::check_size(sheet, inputs.len(), train.len().max(tested.len()))?;
    let test_sheet = &test.as_ref().unwrap_or(first).sheet;
    let parts = [(sheet, &train[..]), (test_sheet, &tested[..])];
    let splits = encode(parts, &inputs, hints, &mut remarks, watch)?;
    if test.is_none() && !train.is_empty() && !tested.is_empty() {
        remarks.extend(grouping.remark);
        remarks.push(Remark::HeldOutRows);
    }
    remarks.extend(split::row_leak_warning(&splits, &inputs).filter(|_| reading.share() > 0.0));
    let lines = tested.iter().map(|sample| test_sheet.line(sample.row)).collect();
    let (record, fingerprints) = divided.records(&classes, &inputs, reading, hints);
    details.split = record;
    let data = Data::of_table("csv", inputs, classes.manifest_names(), classes.names.len(), splits)
        .with_remarks(remarks)
        .with_groups(divided.groups)
        .with_row_fingerprints(fingerprints)
        .with_test_rows(TestRows { file: test_sheet.file().to_owned(), lines });
    let label = Some(sheet.names()[*column].clone());
    let mut conventions = Conventions { label, ..Conventions::default() };
    conventions.edit(|own| *own = details);
    Ok(data.with_conventions(conventions))
}

fn fit_inputs(
    table: &LabelledRows,
    group: Option<usize>,
    samples: &[Sample<'_>],
    hints: &Hints,
    remarks: &mut Vec<Remark>,
    watch: &mut Watch<'_>,
) -> Result<Vec<Column>, DataError> {
    let LabelledRows { sheet, column, .. } = table;
    let rows: Vec<usize> = samples.iter().map(|sample| sample.row).collect();
    let mut report =
        |done| watch(NUMBERS_READ + (FITTED - NUMBERS_READ) * done / sheet.names().len(), WHOLE);
    let (inputs, left_out) = inputs::fit(sheet, *column, group, &rows, hints, &mut report)?;
    remarks.extend(others(left_out));
    Ok(inputs)
}

/// The error for a table of which no row is held out. Most often another column is the label.
fn too_few_rows(table: &LabelledRows, classes: &Classes, group: Option<usize>) -> DataError {
    let LabelledRows { sheet, column, rows, .. } = table;
    if group.is_some() && rows.len() > classes.names.len() {
        return sheet.error_at(None, group, split::TOO_FEW_GROUPS.to_owned());
    }
    let labels = counted(classes.names.len(), "different label");
    let reason = format!(
        "too few rows to hold some out: {} of {} have a label here, with {labels}; add rows, or choose another \
         label column (csv:FILE:COLUMN); or give --test-share 0.5, or a folder with train.csv and test.csv",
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
    Ok(Sheet::open(file, None, &[], &[])?.names().to_vec())
}

/// The cells of a table's first rows.
///
/// # Errors
/// If the file is not a table.
pub fn first_rows(file: &Path, count: usize) -> Result<Vec<Vec<String>>, DataError> {
    let sheet = Sheet::open(file, None, &[], &[])?;
    let row = |row| (0..sheet.names().len()).map(|at| sheet.cell(row, at).to_owned()).collect();
    Ok((0..sheet.rows().min(count)).map(row).collect())
}

/// Encodes both splits, and adds remarks on bad cells and short rows.
fn encode(
    splits: [(&Sheet, &[Sample<'_>]); 2],
    inputs: &[Column],
    hints: &Hints,
    remarks: &mut Vec<Remark>,
    watch: &mut Watch<'_>,
) -> Result<[Split; 2], DataError> {
    let mut count = 0;
    let mut first = None::<(BadCell, &Sheet)>;
    let mut short = Vec::new();
    let mut done = 0;
    let all: usize = splits.iter().map(|(_, rows)| rows.len()).sum();
    let [train, test] = splits.map(|(sheet, rows)| {
        let encoder = Encoder::new(sheet, inputs, hints)?;
        let new: Vec<_> =
            others(encoder.remarks()).filter(|remark| !remarks.contains(remark)).collect();
        remarks.extend(new);
        let mut pixels = sheet.reserved(rows.len() * inputs.len())?;
        pixels.resize(rows.len() * inputs.len(), 0);
        // Reading the rows in the order of the file is many times faster.
        let mut places: Vec<(usize, usize)> =
            rows.iter().map(|sample| sample.row).zip(0..).collect();
        places.sort_unstable();
        let mut bytes = Vec::new();
        for (row, at) in places {
            bytes.clear();
            short.extend(encoder.is_short(row).then(|| sheet.line(row)));
            encoder.encode(row, &mut bytes, |odd| {
                count += usize::from(odd.is_numeric);
                if odd.is_numeric && first.is_none_or(|(first, _)| odd.row < first.row) {
                    first = Some((odd, sheet));
                }
            });
            pixels[at * bytes.len()..][..bytes.len()].copy_from_slice(&bytes);
            done += 1;
            if done % REPORTED_ROWS == 0 {
                watch(FITTED + (WHOLE - FITTED) * done / all, WHOLE);
            }
        }
        let labels = rows.iter().map(|row| row.label).collect();
        Ok::<_, DataError>(Split::new(Images { width: inputs.len(), pixels }, labels))
    });
    remarks.extend(first.map(|(odd, sheet)| {
        let cells = counted(count, "odd cell");
        let line = sheet.line(odd.row);
        Remark::Other(format!(
            "{cells} treated as missing, the first in line {line}: {}",
            odd.in_words(sheet)
        ))
    }));
    remarks.extend(short.iter().min().map(|line| {
        Remark::Other(format!(
            "{} filled with missing values, the first in line {line}",
            counted(short.len(), "short row")
        ))
    }));
    Ok([train?, test?])
}

#[cfg(test)]
mod tests;
