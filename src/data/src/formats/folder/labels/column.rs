//! Finds the labels among the columns of a list: in one column, or as a 1 in the column of each class.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    formats::folder::listing::ListedTarget,
    label::{
        columns::{Cells, OneHot},
        headers::{list_rank, may_name_label},
        joined::{is_combination, without_zero_fraction},
        names::{MAX_LABEL, quantity_refusal, unlabelled_marks},
        targets::Task,
        vocabulary::is_spreadsheet_error,
    },
    source::hints::Hints,
    summary::listed,
    text::{has_word, position, shown, words},
};

/// Words in the names of columns that describe the file or its origin.
const OTHERS: &str = "width height size xmin xmax ymin ymax fold kfold index unnamed url license licence \
                      author source date time age price score caption prompt description patient annotator";
/// With fewer rows, labels need not repeat.
const FEW_ROWS: usize = 12;

/// The rows of a list that name an image.
pub(super) struct Rows<'a> {
    pub(super) table: Cells<'a>,
    pub(super) header: &'a [String],
    /// The column with the names of the images.
    pub(super) names: usize,
    /// The column that names the split.
    pub(super) split_column: Option<usize>,

    /// Whether the file's name says that it has a column for each class.
    pub(super) is_one_hot: bool,
    /// Reads a cell of a column as a number.
    pub(super) number: &'a dyn Fn(usize, &str) -> Option<f64>,
    pub(super) hints: &'a Hints,
}

pub(super) struct Column {
    /// The label of each row; empty if it has none.
    pub(super) labels: Vec<String>,
    /// Completes "the labels are taken from ... of FILE".
    pub(super) name: String,
    /// Whether its header or its form says that it has labels.
    pub(super) is_certain: bool,
    /// `None` if the labels are classes.
    pub(super) target: Option<ListedTarget>,
}

/// Why a list gives no labels. The text completes the sentence "FILE ...".
pub(super) enum LabelError {
    /// It is about something else.
    NoLabels,
    /// It may have labels, and another list may have better ones.
    Unclear(String),
    /// It has labels that cannot be used.
    Unusable(String),
}

impl Rows<'_> {
    fn name_of(&self, row: usize) -> String {
        format!("{:.100}", shown(self.table.cell(row, self.names)))
    }

    pub(super) fn title(&self, column: usize) -> String {
        match self.header[column].as_str() {
            "" => (column + 1).to_string(),
            name => format!("`{:.100}`", shown(name)),
        }
    }

    /// The column with this name or number.
    pub(super) fn find(&self, name: &str) -> Result<usize, LabelError> {
        position(self.header, name)
            .or_else(|| self.table.numbered(name))
            .ok_or(LabelError::NoLabels)
    }

    /// The columns that may have labels.
    pub(super) fn others(&self) -> Vec<usize> {
        let mut columns = Vec::from_iter(0..self.header.len());
        columns.retain(|&at| {
            at != self.names
                && Some(at) != self.split_column
                && self.table.column(at).any(|cell| !cell.is_empty())
        });
        columns
    }

    pub(super) fn labels(&self) -> Result<Column, LabelError> {
        match self.hints.named_task().unwrap_or_default() {
            Task::Classification => self.classes(),
            Task::Multilabel => self.sets(),
            Task::Regression => self.numbers(),
        }
    }

    fn classes(&self) -> Result<Column, LabelError> {
        if let Some(name) = &self.hints.label {
            return self.single(self.find(name)?, true);
        }
        let others = self.others();
        let flags = Vec::from_iter(others.iter().copied().filter(|at| self.table.is_flag(*at)));
        let best = others.iter().filter_map(|at| list_rank(&self.header[*at])).min();
        let with_one = OneHot::new(self.header, &flags).rows_with(&self.table, 1);
        // A class may be called `label`. Among other columns, flags may as well describe the image.
        let are_classes = self.is_one_hot
            || (flags.len() > 2 && with_one == self.table.rows())
            || (flags.len() == others.len() && best.is_none_or(|best| best > 1))
            || (best.is_none() && with_one * 2 > self.table.rows());
        if flags.len() > 1 && are_classes {
            return self.one_hot(&flags);
        }
        let mut candidates = others.clone();
        candidates.retain(|at| match best {
            Some(_) => list_rank(&self.header[*at]) == best,
            None => self.could_be_classes(*at, others.len() == 1),
        });
        let is_named = |at: &usize| may_name_label(&self.header[*at]);
        if self.hints.behaviour().weighs_label_columns && candidates.iter().any(is_named) {
            candidates.retain(is_named);
        }
        let first = *candidates.first().ok_or(LabelError::NoLabels)?;
        if !candidates[1..].iter().all(|at| self.table.are_alike(first, *at)) {
            let names = listed(candidates.iter().map(|at| self.title(*at)));
            let why = format!(
                "has several columns that may be the class ({names}); name the right one `label`, or give --target COLUMN"
            );
            return Err(if best.is_some() {
                LabelError::Unusable(why)
            } else {
                LabelError::Unclear(why)
            });
        }
        // Of a class's number and its name, the name tells more.
        let named = others.iter().copied().filter(|at| list_rank(&self.header[*at]).is_some());
        let is_text =
            |at: &usize| self.table.column(*at).any(|cell| cell.contains(char::is_alphabetic));
        let mut twins = candidates.iter().copied().chain(named).filter(is_text);
        self.single(
            twins.find(|at| self.table.are_alike(first, *at)).unwrap_or(first),
            best.is_some(),
        )
    }

    fn could_be_classes(&self, column: usize, is_alone: bool) -> bool {
        let values = self.table.values(column);
        let repeats = values.len() * 2 <= self.table.rows();
        let fits = values.len() >= 2 && !values.iter().any(|value| is_quantity(value));
        ((repeats && (fits || is_alone)) || (is_alone && self.table.rows() < FEW_ROWS))
            && !words(&self.header[column]).iter().any(|word| has_word(OTHERS, word))
    }

    fn single(&self, column: usize, is_certain: bool) -> Result<Column, LabelError> {
        let name = format!("the column {}", self.title(column));
        let error = if is_certain { LabelError::Unusable } else { LabelError::Unclear };
        let marks = unlabelled_marks(&self.table.values(column), self.hints);
        let label = |cell| if marks.contains(&cell) { String::new() } else { plain(cell) };
        let labels: Vec<String> = self.table.column(column).map(label).collect();
        let values: BTreeSet<&str> = labels.iter().map(String::as_str).collect();
        if let Some(odd) = values.iter().find(|value| is_quantity(value) || value.len() > MAX_LABEL)
        {
            let advice =
                if is_quantity(odd) { ", or learn a number (--task regression)" } else { "" };
            let odd = shown(odd);
            return Err(error(format!(
                "has values such as `{odd:.40}` in {name}; give classes there{advice}"
            )));
        }
        let mut counts = BTreeMap::new();
        for label in
            labels.iter().filter(|label| self.hints.refuses_quantities() && !label.is_empty())
        {
            *counts.entry(label.clone()).or_default() += 1;
        }
        // Numbers without a header are the classes of a research set.
        let header = &self.header[column];
        if !header.is_empty()
            && let Some(reason) = quantity_refusal(header, &counts)
        {
            return Err(error(format!("has no classes in {name}: {reason}")));
        }
        let are_tags = words(&self.header[column]) == ["tags"];
        if let Some(row) = labels.iter().position(|label| is_several(label, &values, are_tags)) {
            return Err(error(self.several(row, &labels[row])));
        }
        Ok(Column { labels, name, is_certain, target: None })
    }

    fn one_hot(&self, flags: &[usize]) -> Result<Column, LabelError> {
        let one_hot = OneHot::new(self.header, flags);
        let mut labels = Vec::new();
        for row in 0..self.table.rows() {
            // Roboflow has this column for images without a class.
            let set = one_hot
                .labels(|column| self.table.cell(row, column))
                .filter(|name| *name != "Unlabeled");
            match &Vec::from_iter(set)[..] {
                [] => labels.push(String::new()),
                [one] => labels.push((*one).to_owned()),
                several => {
                    return Err(LabelError::Unusable(self.several(row, &several.join(", "))));
                }
            }
        }
        Ok(Column {
            labels,
            name: "the columns of 0 and 1".to_owned(),
            is_certain: true,
            target: None,
        })
    }

    fn several(&self, row: usize, labels: &str) -> String {
        format!(
            "gives {} several labels ({:.100}), where a file has one class; keep one label for each, or learn them all (--task multilabel)",
            self.name_of(row),
            shown(labels)
        )
    }
}

/// A label without what pandas adds: the brackets of a list, and `.0` in a column with gaps.
fn plain(cell: &str) -> String {
    if is_spreadsheet_error(cell) {
        return String::new();
    }
    if let Some(items) = cell.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        let items = items.split(',').map(|item| item.trim().trim_matches(['\'', '"']));
        return items.collect::<Vec<_>>().join("|");
    }
    without_zero_fraction(cell).to_owned()
}

fn is_quantity(cell: &str) -> bool {
    cell.parse::<f64>().is_ok_and(|number| number.is_finite() && number.fract() != 0.0)
}

/// Commas and spaces also occur in names, so they separate only what is a label elsewhere.
fn is_several(label: &str, all: &BTreeSet<&str>, are_tags: bool) -> bool {
    label.contains(['|', ';'])
        || (label.contains(',') && label.split(',').any(|part| all.contains(part.trim())))
        || (label.contains(' ') && (are_tags || is_combination(label, ' ', all)))
}
