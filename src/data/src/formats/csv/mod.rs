//! CSV tables: rows of numbers and categories, with a label column.
//!
//! Rule: samples are ordered by their hashes, so that row order and separator do not change the set. Scales
//! and categories come from the training split only.

mod classes;
mod dialect;
mod encoder;
mod identifiers;
mod inputs;
mod label_column;
mod number;
mod prediction;
mod rows;
mod sheet;
mod spreadsheet;
mod vocabulary;

use std::path::{Path, PathBuf};

use crate::{
    column::Column,
    conventions::Conventions,
    error::DataError,
    images::Images,
    limits::larger_split,
    set::{Data, Split},
    source::{hints::Hints, reading::Reading},
    split::{
        self, TEST_NAMES, TRAIN_NAMES,
        order::{Sample, hold_out, interleave},
    },
    summary::counted,
    text::{shown, shown_path},
};
use classes::Classes;
use encoder::{BadCell, Encoder};
pub use prediction::Questions;
use rows::LabelledRows;
use sheet::Sheet;
pub use spreadsheet::Spreadsheet;

/// The table to learn from, and the one to test on if there is one.
struct Tables {
    first: LabelledRows,
    test: Option<LabelledRows>,
    /// Whether the first table is only tested on.
    is_test: bool,
    remarks: Vec<String>,
}

/// Opens a file, or a folder with `train.csv` and optionally `test.csv`.
pub(crate) fn open(
    path: &Path,
    label: Option<&str>,
    reading: &Reading,
    hints: &Hints,
) -> Result<Data, DataError> {
    let Tables { first, test, is_test, mut remarks } = tables(path, label, reading, hints)?;
    let LabelledRows { sheet, column, rows, .. } = &first;
    let classes = Classes::of(sheet, *column, rows, if reading.test_only { 1 } else { 2 })?;
    remarks.extend(classes.remark());
    remarks.extend([&first].into_iter().chain(&test).flat_map(|it| it.remarks.clone()));
    let group = identifiers::group_column(sheet, *column).filter(|_| !hints.is_legacy());
    let samples = first.samples(&classes)?;
    let splits = match (&test, group) {
        (Some(test), _) => [samples, test.samples(&classes)?],
        (None, _) if is_test => [Vec::new(), samples],
        (None, Some(group)) => split::by_group(samples, &first.groups(group), reading.share()),
        (None, None) => hold_out(samples, reading.share()),
    };
    let [train, tested] = splits.map(interleave);
    if tested.is_empty() {
        let few = "too few rows to hold some out: give --test-share 0.5, or a folder with train.csv and test.csv";
        return Err(sheet.error_at(None, None, few.to_owned()));
    }
    let mut inputs = reading.table.clone();
    if inputs.is_empty() {
        // Without training rows, the test rows give the scale.
        let split = if train.is_empty() { &tested } else { &train };
        let rows: Vec<usize> = split.iter().map(|row| row.row).collect();
        let left;
        (inputs, left) = inputs::fit(sheet, *column, group, &rows, hints)?;
        remarks.extend(left.into_iter().chain(inputs::giveaway::remark(sheet, &inputs, &train)));
    }
    inputs::check_size(sheet, inputs.len(), train.len().max(tested.len()))?;
    let parts = [(sheet, &train[..]), (&test.as_ref().unwrap_or(&first).sheet, &tested[..])];
    let splits = encode(parts, &inputs, &mut remarks)?;
    if test.is_none() && !train.is_empty() {
        remarks.extend(group.map(|group| {
            format!("rows with the same `{}` are held out as a group", shown(&sheet.names()[group]))
        }));
        remarks.push("the test rows are held out of each class (--test-share)".to_owned());
    }
    remarks.extend(split::row_leak_warning(&splits, &inputs));
    let data = Data::of_table("csv", inputs, classes.manifest_names(), classes.names.len(), splits)
        .with_remarks(remarks);
    let label = Some(sheet.names()[*column].clone());
    Ok(data.with_conventions(Conventions { label, ..Conventions::default() }))
}

/// The names of a table's columns.
///
/// # Errors
/// If the file is not a table.
pub fn column_names(file: &Path) -> Result<Vec<String>, DataError> {
    Ok(Sheet::open(file, None, &[], &[])?.names().to_vec())
}

/// The tables in a folder that have one of these names, in any case.
fn files_named(folder: &Path, stems: &[&str]) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let ranked = entries.filter_map(|entry| {
        let name = entry.file_name().to_string_lossy().to_lowercase();
        let stem = name.strip_suffix(".csv").or_else(|| name.strip_suffix(".tsv"))?;
        Some((stems.iter().position(|it| *it == stem)?, entry.path()))
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort();
    ranked.into_iter().map(|(_, file)| file).collect()
}

fn tables(
    path: &Path,
    named: Option<&str>,
    reading: &Reading,
    hints: &Hints,
) -> Result<Tables, DataError> {
    let open = |file: &Path| Sheet::open(file, named, &reading.table, &hints.classes);
    let mut others = files_named(path, &TEST_NAMES);
    let (file, is_test) = match files_named(path, &TRAIN_NAMES).into_iter().next() {
        Some(file) => (file, false),
        None if reading.test_only && !others.is_empty() => (others.remove(0), true),
        None if path.is_dir() => (path.join("train.csv"), false),
        None => (path.to_owned(), false),
    };
    let sheet = open(&file)?;
    if sheet.names().len() < 2 {
        let reason = "it has only one column; separate the cells with commas, semicolons or tabs";
        return Err(sheet.error_at(None, None, reason.to_owned()));
    }
    let others = others.iter().filter(|_| !is_test).map(|file| Ok((file, open(file)?)));
    let others: Vec<_> = others.collect::<Result<_, DataError>>()?;
    // The test table of a competition has every column but the label.
    let lacking = others.first().filter(|_| sheet.header().is_some()).and_then(|(_, other)| {
        let mut lacking = sheet.names().iter().filter(|name| other.find(name).is_none());
        lacking.next().filter(|_| lacking.next().is_none()).map(String::as_str)
    });
    let (column, remark) = label_column::choose(&sheet, named.or(lacking), &reading.table, hints)?;
    let (mut remarks, mut test) = (vec![remark], None);
    for (file, other) in others {
        let has_labels = |it: &usize| other.cells(*it).any(|cell| !["", "?"].contains(&cell));
        if let Some(column) = other.find(&sheet.names()[column]).filter(has_labels) {
            check_rows(&other, column, 1.0)?;
            test = Some((other, column));
            break;
        }
        remarks.push(format!("{} has no labels (`ffp2p predict` answers it)", shown_path(file)));
    }
    if test.is_none() || !reading.test_only {
        check_rows(&sheet, column, if is_test || test.is_some() { 1.0 } else { reading.share() })?;
    }
    let test = test.map(|(other, column)| LabelledRows::of(other, column, hints)).transpose()?;
    Ok(match test {
        Some(first) if reading.test_only => Tables { first, test: None, is_test: true, remarks },
        _ => Tables { first: LabelledRows::of(sheet, column, hints)?, test, is_test, remarks },
    })
}

/// Checks the number of labelled rows, of which a `share` is held out, before any cell is parsed.
fn check_rows(sheet: &Sheet, label: usize, share: f64) -> Result<(), DataError> {
    let rows = sheet.cells(label).filter(|cell| !cell.is_empty()).count();
    inputs::check_size(sheet, 1, larger_split(rows, share))
}

/// Encodes both splits, and adds remarks on bad cells and short rows.
fn encode(
    splits: [(&Sheet, &[Sample<'_>]); 2],
    inputs: &[Column],
    remarks: &mut Vec<String>,
) -> Result<[Split; 2], DataError> {
    let (mut count, mut first, mut short) = (0, None::<(BadCell, &Sheet)>, Vec::new());
    let [train, test] = splits.map(|(sheet, rows)| {
        let encoder = Encoder::new(sheet, inputs)?;
        let mut pixels = sheet.reserved(rows.len() * inputs.len())?;
        for &Sample { row, .. } in rows {
            short.extend(encoder.is_short(row).then(|| sheet.line(row)));
            encoder.encode(row, &mut pixels, |odd| {
                count += usize::from(odd.is_numeric);
                if odd.is_numeric && first.is_none_or(|(first, _)| odd.row < first.row) {
                    first = Some((odd, sheet));
                }
            });
        }
        let labels = rows.iter().map(|row| row.label).collect();
        Ok::<_, DataError>(Split::new(Images { width: inputs.len(), pixels }, labels))
    });
    remarks.extend(first.map(|(odd, sheet)| {
        let (cells, line) = (counted(count, "odd cell"), sheet.line(odd.row));
        format!("{cells} treated as missing, the first in line {line}: {}", odd.in_words(sheet))
    }));
    remarks.extend(short.iter().min().map(|line| {
        format!(
            "{} filled with missing values, the first in line {line}",
            counted(short.len(), "short row")
        )
    }));
    Ok([train?, test?])
}

#[cfg(test)]
mod tests;
