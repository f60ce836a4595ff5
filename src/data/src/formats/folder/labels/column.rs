//! Finds the labels among the columns of a list: classes, sets of labels or numbers, in one column or in a column
//! of 0 and 1 for each.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    formats::{folder::listing::ListedTarget, table::Sheet},
    label::{
        collector::{SampleTarget, TargetForm},
        columns::{Cells, OneHot, first_odd_flag, is_withheld},
        joined::{Joining, is_combination, without_zero_fraction},
        names::{MANY_LABELS, MAX_LABEL, quantity_refusal, unlabelled_marks},
        targets::Task,
        vocabulary::{is_id, is_missing, is_spreadsheet_error, list_rank, may_name_label},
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
    /// The whole list, which has the notation of each column.
    pub(super) sheet: &'a Sheet,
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
        if candidates.iter().any(is_named) {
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
        let mut twins = candidates
            .iter()
            .copied()
            .chain(named)
            .filter(|at| self.table.column(*at).any(|cell| cell.contains(char::is_alphabetic)));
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
        let mut labels = Vec::new();
        for cell in self.table.column(column) {
            labels.push(if marks.contains(&cell) { String::new() } else { plain(cell) });
        }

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

    fn number_at(&self, row: usize, column: usize) -> Option<f64> {
        self.sheet.number_like(column, self.table.cell(row, column))
    }

    /// The numbers of a column, and the other cells that are filled in.
    fn count_numbers(&self, column: usize) -> (usize, usize) {
        let filled =
            (0..self.table.rows()).filter(|row| !is_missing(self.table.cell(*row, column)));
        let numbers = filled.clone().filter(|row| self.number_at(*row, column).is_some()).count();
        (numbers, filled.count() - numbers)
    }

    /// The only one of the `candidates` with the best name for labels, or the only one at all.
    fn only(&self, mut candidates: Vec<usize>, what: &str) -> Result<usize, LabelError> {
        let rank = |column: &usize| list_rank(&self.header[*column]);
        if let Some(best) = candidates.iter().filter_map(rank).min() {
            candidates.retain(|column| rank(column) == Some(best));
        }
        match candidates[..] {
            [] => Err(LabelError::NoLabels),
            [only] => Ok(only),
            _ => {
                let names = listed(candidates.iter().map(|column| self.title(*column)));
                Err(LabelError::Unclear(format!(
                    "has several columns that may be {what} ({names}); name the right one with --target COLUMN"
                )))
            }
        }
    }

    fn is_id(&self, column: usize) -> bool {
        !self.header[column].is_empty() && is_id(&self.header[column])
    }

    fn number_column(&self) -> Result<usize, LabelError> {
        if let Some(name) = &self.hints.label {
            return self.find(name);
        }
        if let [trained] = &self.hints.classes[..]
            && let Some(column) = position(self.header, trained)
        {
            return Ok(column);
        }
        let mut candidates = self.others();
        candidates.retain(|column| {
            let (numbers, others) = self.count_numbers(*column);
            numbers > others && !self.is_id(*column)
        });
        self.only(candidates, "the number to learn")
    }

    pub(super) fn numbers(&self) -> Result<Column, LabelError> {
        let column = self.number_column()?;
        let (numbers, others) = self.count_numbers(column);
        if others > numbers {
            return Err(LabelError::Unusable(format!(
                "has mostly other values than numbers in the column {}, where regression needs numbers",
                self.title(column)
            )));
        }
        self.refuse(
            column,
            self.sheet.first_misfit(column, self.numbered_cells(column), self.hints),
        )?;
        let cells = self.cells(|row| self.number_at(row, column).map(SampleTarget::Number));
        Ok(self.single_column(column, cells, TargetForm::Number))
    }

    fn numbered_cells(&self, column: usize) -> impl Iterator<Item = (usize, &str)> + Clone {
        (0..self.table.rows()).map(move |row| (row, self.table.cell(row, column)))
    }

    /// Fails if a row of this column has a cell that does not fit.
    fn refuse(&self, column: usize, misfit: Option<(usize, String)>) -> Result<(), LabelError> {
        let Some((row, reason)) = misfit else { return Ok(()) };
        let (column, name) = (self.title(column), self.name_of(row));
        Err(LabelError::Unusable(format!(
            "cannot be learnt from, in the column {column} of {name}: {reason}"
        )))
    }

    /// The quantity in a list that has no classes, if its column is clearly meant to be learnt.
    pub(super) fn quantity(&self) -> Option<Quantity> {
        let column = self.number_column().ok().filter(|column| !self.is_id(*column))?;
        let header = &self.header[column];
        let is_alone = self.others() == [column]
            && !words(header).iter().any(|word| has_word(ABOUT_FILES, word));
        if self.hints.label.is_none() && list_rank(header).is_none() && !is_alone {
            return None;
        }

        let numbers =
            Vec::from_iter((0..self.table.rows()).filter_map(|row| self.number_at(row, column)));
        let mut counts = BTreeMap::new();
        for number in &numbers {
            *counts.entry(number.to_string()).or_default() += 1;
        }

        let has_fraction = numbers.iter().any(|number| number.fract() != 0.0);
        let is_varied = counts.len() > MANY_LABELS && counts.len() * 2 > numbers.len();
        let is_named = self.hints.label.is_some() || list_rank(header).is_some();
        (has_fraction || quantity_refusal(header, &counts).is_some())
            .then_some(Quantity { may_be_classes: is_named && !has_fraction && !is_varied })
    }

    pub(super) fn sets(&self) -> Result<Column, LabelError> {
        if let Some(name) = &self.hints.label {
            return self.joined(self.find(name)?);
        }
        if !self.hints.label_columns.is_empty() {
            let columns = self.hints.label_columns.iter().map(|name| self.find(name));
            return self.flags(columns.collect::<Result<_, _>>()?);
        }

        let (mut flags, mut others): (Vec<_>, Vec<_>) =
            self.others().into_iter().partition(|column| self.table.is_label_flag(*column));
        // Roboflow has this column for images without a label.
        flags.retain(|column| self.header[*column] != "Unlabeled");
        others.retain(|column| !self.is_id(*column));
        let has_named = others
            .iter()
            .any(|column| list_rank(&self.header[*column]).is_some_and(|rank| rank <= 1));
        if (flags.len() > 1 && !has_named) || (flags.len() == 1 && others.is_empty()) {
            return self.flags(flags);
        }
        self.joined(self.only(others, "the labels")?)
    }

    /// The cells stay as they are, because their separator is found in all lists together.
    fn joined(&self, column: usize) -> Result<Column, LabelError> {
        if self.table.is_single_label(column, self.hints) {
            return self.flags(vec![column]);
        }
        let cells = self.table.column(column).map(|cell| match cell {
            "" => SampleTarget::Labels(BTreeSet::new()).to_cell(),
            _ if is_withheld(cell) => String::new(),
            _ => cell.to_owned(),
        });
        Ok(self.single_column(column, cells.collect(), TargetForm::Joined(Joining::default())))
    }

    fn flags(&self, mut columns: Vec<usize>) -> Result<Column, LabelError> {
        for &column in &columns {
            self.refuse(column, first_odd_flag(self.numbered_cells(column), self.hints))?;
        }

        columns.sort_by_key(|column| self.column_name(*column));
        columns.dedup();
        let names = Vec::from_iter(columns.iter().map(|column| self.column_name(*column)));
        let labels = self.cells(|row| {
            let cells = columns.iter().map(|column| self.table.cell(row, *column));
            SampleTarget::of_flags(names.iter().zip(cells))
        });
        let target = ListedTarget { form: TargetForm::Flags(names), column: String::new() };
        Ok(Column {
            labels,
            name: "the columns of 0 and 1".to_owned(),
            is_certain: true,
            target: Some(target),
        })
    }

    fn cells(&self, target: impl Fn(usize) -> Option<SampleTarget>) -> Vec<String> {
        let targets = (0..self.table.rows()).map(target);
        targets
            .map(|target| target.as_ref().map(SampleTarget::to_cell).unwrap_or_default())
            .collect()
    }

    fn single_column(&self, column: usize, labels: Vec<String>, form: TargetForm) -> Column {
        Column {
            labels,
            name: format!("the column {}", self.title(column)),
            is_certain: self.hints.label.is_some() || list_rank(&self.header[column]).is_some(),
            target: Some(ListedTarget { form, column: self.column_name(column) }),
        }
    }

    /// Without a header, its number.
    fn column_name(&self, column: usize) -> String {
        match self.header[column].as_str() {
            "" => (column + 1).to_string(),
            name => name.to_owned(),
        }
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

/// Words in the names of numbers that describe the file, and not what it shows.
const ABOUT_FILES: &str = "width size fold kfold index unnamed date time patient annotator";

/// A column that is refused as classes, but could be learnt as a number.
#[derive(Clone, Copy)]
pub(super) struct Quantity {
    /// Whether it gives classes if the user insists.
    pub(super) may_be_classes: bool,
}

/// How these columns write their targets; `None` if they have classes. The first is of the training list.
pub(super) fn common_target(columns: &[&Column], hints: &Hints) -> Option<ListedTarget> {
    let mut target = columns.first()?.target.clone()?;
    if matches!(target.form, TargetForm::Joined(_)) {
        let cells = columns.iter().flat_map(|column| &column.labels).map(String::as_str);
        target.form = TargetForm::joined(&cells.filter(|cell| !cell.is_empty()).collect(), hints);
    }
    Some(target)
}

/// The target of an image with these cells, in its one spelling: their mean, or all their labels.
pub(super) fn united<'a>(cells: impl Iterator<Item = &'a str>, form: &TargetForm) -> String {
    let mut numbers = Vec::new();
    let mut labels = BTreeSet::new();
    for cell in cells {
        match (form, SampleTarget::from_cell(cell)) {
            (TargetForm::Joined(joining), _) => labels.extend(joining.labels(cell)),
            (_, SampleTarget::Labels(own)) => labels.extend(own),
            (_, SampleTarget::Number(number)) => numbers.push(number),
        }
    }

    // The order of the rows must not change the rounding, and the sum of large numbers must stay finite.
    numbers.sort_by(f64::total_cmp);
    let Some((least, most)) = numbers.first().zip(numbers.last()) else {
        return SampleTarget::Labels(labels).to_cell();
    };
    let mean = numbers.iter().sum::<f64>() / numbers.len() as f64;
    SampleTarget::Number(mean.clamp(*least, *most)).to_cell()
}
