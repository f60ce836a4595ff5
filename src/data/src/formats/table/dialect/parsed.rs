//! What every reader of tables is given and gives back, and the bounds that they share.

use std::{collections::BTreeMap, path::Path};

use super::{
    account::Selection,
    records::{MAX_CELLS, Records},
};
use crate::{
    column::Column,
    error::DataError,
    label::{
        columns::OneHot,
        targets::Task,
        vocabulary::{label_rank, loose_name, may_name_label},
    },
    limits::{MAX_PIXELS, MAX_SET_SAMPLES},
    source::{
        declarations::Declarations,
        hints::{Hints, TextColumns},
    },
    text::{shown, thousands},
};

/// The limits of a table in memory. A longer CSV file is read in blocks.
pub(crate) const MAX_TEXT: u64 = 1 << 30;
pub(crate) const MAX_ROWS: usize = 2_000_000;

/// Progress is told in hundredths: these are done when the text is split, the numbers are read, and the inputs are
/// fitted.
pub(crate) const WHOLE: usize = 100;
pub(crate) const SPLIT: usize = 25;
pub(crate) const NUMBERS_READ: usize = 50;
pub(crate) const FITTED: usize = 75;

/// Rows between reports of progress.
pub(crate) const REPORTED_ROWS: usize = 1 << 14;

/// What the user or a model expects of a table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Expected {
    /// Names of columns.
    pub(crate) names: Vec<String>,
    /// The names of the columns that hold free text.
    pub(crate) text_names: Vec<String>,
    /// Categories and classes.
    pub(crate) texts: Vec<String>,
    /// The label column in a model's training.
    pub(crate) label: Option<String>,
    /// The columns that the user or a model names as what is learnt.
    pub(crate) targets: Vec<String>,
    /// How many folders around the file, such as `year=2024`, belong to its table.
    pub(crate) partition_depth: usize,
    /// The columns of a model's training table, if that had no header: their number, and those of its target.
    pub(crate) layout: Option<(usize, Vec<String>)>,
    /// Whether a model knows its columns only by their numbers.
    pub(crate) are_numbered: bool,
    /// Whether its rows are to be answered.
    pub(crate) is_question: bool,
    /// The columns that are no inputs.
    pub(crate) ignored: Vec<String>,
    /// Whether it lists files and their labels.
    pub(crate) is_list: bool,
    /// Whether columns of free text are looked for.
    pub(crate) finds_text: bool,
    pub(crate) task: Task,
    /// Whether a model's table was read without the lists, nulls, categories and time zones that files declare.
    pub(crate) is_untyped: bool,
    pub(crate) declared: Declarations,
    /// The name of the number that a model has learnt, and its size in training.
    pub(crate) target_size: Option<(String, f64)>,
}

impl Expected {
    /// `inputs` are those of a model, if the table is read for one.
    pub(crate) fn new(label: Option<&str>, inputs: &[Column], hints: &Hints) -> Self {
        let named = if let TextColumns::Named(names) = &hints.text { &names[..] } else { &[] };
        let names = Column::by_source(inputs).map(Column::source).chain(label).map(str::to_owned);
        let categories =
            Column::before_texts(inputs).iter().filter_map(|input| input.text.as_ref());
        let task = hints.named_task().unwrap_or_default();
        // These names stand in the header, not in the rows.
        let are_columns = task == Task::Regression || !hints.label_columns.is_empty();
        let classes = if are_columns { &[] } else { &hints.classes[..] };

        // Rows that are to be answered lack the flags, so only a training's header is known by them.
        let flags = if inputs.is_empty() { &hints.label_columns[..] } else { &[] };
        Self {
            names: names.chain([named, flags].concat()).collect(),
            text_names: [&Column::names_read_as_text(inputs), named].concat(),
            texts: categories.chain(classes).cloned().collect(),
            label: hints.label.clone(),
            targets: label.map_or_else(|| targets(hints), |name| vec![name.to_owned()]),
            partition_depth: 0,
            layout: hints.columns.width.map(|width| (width, targets(hints))),
            are_numbered: !inputs.is_empty()
                && inputs.iter().all(|input| input.name.parse::<usize>().is_ok()),
            is_question: false,
            ignored: hints.ignored.clone(),
            is_list: false,
            finds_text: matches!(hints.text, TextColumns::Detected | TextColumns::Required),
            task,
            is_untyped: hints.is_untyped,
            target_size: hints.target_size(),
            declared: hints.declared.clone(),
        }
    }

    /// For rows that a model with these `inputs` is to answer.
    pub(crate) fn for_questions(inputs: &[Column], hints: &Hints) -> Self {
        let plain = Self::new(None, inputs, &Hints::default());
        Self {
            is_question: true,
            layout: hints.columns.width.map(|width| (width, targets(hints))),
            // The task decides how lists are spelt.
            task: hints.named_task().unwrap_or_default(),
            is_untyped: hints.is_untyped,
            declared: hints.declared.clone(),
            ..plain
        }
    }

    /// For a list of files and their labels.
    pub(crate) fn for_list(hints: &Hints) -> Self {
        Self {
            is_list: true,
            task: hints.named_task().unwrap_or_default(),
            targets: targets(hints),
            target_size: hints.target_size(),
            declared: hints.declared.clone(),
            ..Self::default()
        }
    }

    /// Words that decide between encodings.
    pub(crate) fn words(&self) -> Vec<&str> {
        self.names.iter().chain(&self.texts).map(String::as_str).collect()
    }

    pub(crate) fn needs(&self, column: &str) -> bool {
        has_name(&self.names, column) || has_name(self.label.as_slice(), column)
    }

    pub(crate) fn is_target(&self, column: &str) -> bool {
        has_name(&self.targets, column)
    }

    /// Whether every list is spelt as a JSON array. Otherwise a single item stands alone, and may be a class.
    pub(crate) fn keeps_lists(&self) -> bool {
        !self.is_untyped && self.task == Task::Multilabel
    }

    /// The cell for a null in each column. Among labels, an empty one would mean that none applies.
    pub(crate) fn nulls(
        &self,
        header: &[String],
        is_list: impl Fn(usize) -> bool,
    ) -> Vec<&'static str> {
        let is_named = header.iter().any(|name| self.is_target(name));
        let has_label = header.iter().any(|name| label_rank(name) == Some(0));
        let last = header.iter().rposition(|name| !has_label && !has_name(&self.ignored, name));
        let mut nulls = Vec::new();
        for (column, name) in header.iter().enumerate() {
            let may_be_guessed = self.is_list || label_rank(name).is_some() || last == Some(column);
            let may_be_labels =
                is_list(column) || if is_named { self.is_target(name) } else { may_be_guessed };
            let is_spelt = may_be_labels && self.keeps_lists() && !self.is_question;
            nulls.push(if is_spelt { "null" } else { "" });
        }
        nulls
    }

    /// The one of the `unread` columns that is asked for, or in whose place another would be learnt.
    pub(crate) fn missed<'a>(&self, header: &[String], unread: &'a [String]) -> Option<&'a String> {
        let best = header.iter().map(|name| self.rank(name)).min().unwrap_or(usize::MAX);
        let is_guessed = self.targets.is_empty() && !self.is_question;
        unread.iter().find(|name| {
            self.is_target(name)
                || self.names.contains(name)
                || (is_guessed && self.rank(name) < best && !has_name(&self.ignored, name))
        })
    }

    /// Why the label is not guessed among the flat columns, given the `path` of a nested value that is named like a label or a text.
    pub(crate) fn doubt_of_nested(&self, header: &[String], path: &str) -> Option<String> {
        let is_label_open = self.targets.is_empty() && !self.is_question && !self.is_list;
        // A weaker name, such as `category`, is chosen only as the last column.
        let has_flat_label = header.iter().any(|name| label_rank(name).is_some())
            || header.last().is_some_and(|name| may_name_label(name));
        (is_label_open && !has_flat_label).then(|| {
            format!(
                "`{}` lies in a nested object, which is not read, so it is not clear which column is the label; flatten \
                 the rows, as pandas' json_normalize does, or name a flat column with --target COLUMN",
                shown(path)
            )
        })
    }

    /// Ranks a name as that of the label; 0 is the most likely.
    fn rank(&self, name: &str) -> usize {
        let is_possible = (self.is_list || self.keeps_lists()) && may_name_label(name);
        label_rank(name).unwrap_or(usize::MAX - usize::from(is_possible))
    }
}

fn targets(hints: &Hints) -> Vec<String> {
    [hints.label.as_slice(), &hints.label_columns].concat()
}

fn has_name(names: &[String], column: &str) -> bool {
    let column = loose_name(column);
    names.iter().any(|name| loose_name(name) == column)
}

/// What a file declares a column to be. Where shards differ, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ColumnType {
    /// Strings, in a file that could have stored numbers.
    Text,
    /// The decimal mark is a point.
    Number,
    Category,
}

/// The columns whose type a file declares.
pub(crate) type ColumnTypes = BTreeMap<usize, ColumnType>;

/// The types of these `columns`, by their positions among them.
pub(crate) fn types_at(types: &ColumnTypes, columns: &[usize]) -> ColumnTypes {
    (0..).zip(columns).filter_map(|(at, column)| Some((at, *types.get(column)?))).collect()
}

#[derive(Debug)]
pub(crate) struct Parsed {
    pub(crate) records: Records,
    /// The records that are samples.
    pub(crate) samples: Selection,
    /// A cell for each column; all are empty where there is no header.
    pub(crate) header: Vec<String>,
    /// `None` for a text in which none was found.
    pub(crate) separator: Option<u8>,
    /// The column that the file declares to be the label.
    pub(crate) label: Option<usize>,
    pub(crate) types: ColumnTypes,
    /// The time zones that the file declares, by the names of their columns.
    pub(crate) zones: BTreeMap<String, String>,
    pub(crate) remarks: Vec<String>,
}

impl Parsed {
    /// A table whose records are all samples.
    pub(crate) fn of_rows(header: Vec<String>, records: Records, separator: u8) -> Self {
        Self {
            samples: Selection::from_records(&records, |_| None),
            records,
            separator: Some(separator),
            header,
            label: None,
            types: ColumnTypes::new(),
            zones: BTreeMap::new(),
            remarks: Vec::new(),
        }
    }

    pub(crate) fn declared_type(&self, column: usize) -> Option<ColumnType> {
        self.types.get(&column).copied()
    }

    /// Adds the types of another shard.
    pub(crate) fn declare(&mut self, types: ColumnTypes) {
        for (column, new) in types {
            let known = self.types.entry(column).or_insert(new);
            *known = new.max(*known);
        }
    }

    /// Replaces the columns of the classes by one last column `label`.
    pub(crate) fn with_one_hot(self, one_hot: &OneHot) -> Self {
        let kept =
            Vec::from_iter((0..self.header.len()).filter(|column| !one_hot.contains(*column)));
        let mut records = Records::default();
        for row in 0..self.records.count() {
            let label =
                Vec::from_iter(one_hot.labels(|column| self.records.cell(row, column))).join("|");
            let surplus = self.records.cells(row).skip(self.header.len());
            records.push_changed(
                self.records.line(row),
                kept.iter()
                    .map(|column| self.records.cell(row, *column))
                    .chain([label.as_str()])
                    .chain(surplus),
            );
        }

        Self {
            records,
            header: kept
                .iter()
                .map(|column| self.header[*column].clone())
                .chain([OneHot::NAME.to_owned()])
                .collect(),
            label: Some(kept.len()),
            types: types_at(&self.types, &kept),
            ..self
        }
    }
}

pub(crate) fn check_counts(file: &Path, rows: usize, cells: usize) -> Result<(), DataError> {
    for (count, most, noun) in [(rows, MAX_ROWS, "rows"), (cells, MAX_CELLS, "cells")] {
        if count > most {
            return Err(too_large_for_format(file, &format!("{} {noun}", thousands(most as u64))));
        }
    }
    Ok(())
}

pub(crate) fn too_much_text(file: &Path) -> DataError {
    too_large_for_format(file, &format!("{} GiB of text", MAX_TEXT >> 30))
}

pub(crate) fn too_many_columns(file: &Path) -> DataError {
    too_large(file, &format!("{} columns", thousands(MAX_PIXELS as u64)))
}

pub(crate) fn too_many_rows(file: &Path) -> DataError {
    too_large(file, &format!("{} rows", thousands(MAX_SET_SAMPLES as u64)))
}

fn too_large_for_format(file: &Path, most: &str) -> DataError {
    let advice = "name a plain CSV file, which unlike a pipe may be longer, or use a part of it";
    refused(file, format!("it has more than {most}, the limit of a table in this form; {advice}"))
}

fn too_large(file: &Path, most: &str) -> DataError {
    let reason = format!("it has more than {most}, the limit of a table; use a part of it");
    refused(file, reason)
}

pub(crate) fn refused(file: &Path, reason: impl Into<String>) -> DataError {
    DataError::refused(file, reason.into())
}

pub(crate) fn refused_at(file: &Path, line: usize, reason: impl Into<String>) -> DataError {
    let place = format!(", line {line}");
    DataError::Table { file: file.to_owned(), place, reason: reason.into() }
}
