//! Finds numbers or sets of labels among the columns of a list, and unites the rows of one image.

use std::collections::{BTreeMap, BTreeSet};

use super::column::{Column, LabelError, Rows};
use crate::{
    formats::folder::listing::ListedTarget,
    label::{
        collector::{SampleTarget, TargetForm},
        columns::is_withheld,
        headers::list_rank,
        joined::Joining,
        names::{MANY_LABELS, quantity_refusal},
        vocabulary::{is_id, is_missing},
    },
    source::hints::Hints,
    summary::listed,
    text::{has_word, position, words},
};

/// Words in the names of numbers that describe the file, and not what it shows.
const ABOUT_FILES: &str = "width size fold kfold index unnamed date time patient annotator";

/// A column that is refused as classes, but could be learnt as a number.
#[derive(Clone, Copy)]
pub(super) struct Quantity {
    /// Whether it gives classes if the user insists.
    pub(super) may_be_classes: bool,
}

impl Rows<'_> {
    fn number_at(&self, row: usize, column: usize) -> Option<f64> {
        (self.number)(column, self.table.cell(row, column))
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
        let target = |row| self.number_at(row, column).map(SampleTarget::Number);
        Ok(self.single_column(column, self.cells(target), TargetForm::Number))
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
            return Ok(self.joined(self.find(name)?));
        }
        if !self.hints.label_columns.is_empty() {
            let columns = self.hints.label_columns.iter().map(|name| self.find(name));
            return Ok(self.flags(columns.collect::<Result<_, _>>()?));
        }
        let (mut flags, mut others): (Vec<_>, Vec<_>) =
            self.others().into_iter().partition(|column| self.table.is_label_flag(*column));
        // Roboflow has this column for images without a label.
        flags.retain(|column| self.header[*column] != "Unlabeled");
        others.retain(|column| !self.is_id(*column));
        let is_named =
            |column: &usize| list_rank(&self.header[*column]).is_some_and(|rank| rank <= 1);
        if (flags.len() > 1 && !others.iter().any(is_named))
            || (flags.len() == 1 && others.is_empty())
        {
            return Ok(self.flags(flags));
        }
        Ok(self.joined(self.only(others, "the labels")?))
    }

    /// The cells stay as they are, because their separator is found in all lists together.
    fn joined(&self, column: usize) -> Column {
        if self.table.is_single_label(column, self.hints) {
            return self.flags(vec![column]);
        }
        let cells = self.table.column(column).map(|cell| match cell {
            "" => SampleTarget::Labels(BTreeSet::new()).to_cell(),
            _ if is_withheld(cell) => String::new(),
            _ => cell.to_owned(),
        });
        self.single_column(column, cells.collect(), TargetForm::Joined(Joining::default()))
    }

    fn flags(&self, mut columns: Vec<usize>) -> Column {
        columns.sort_by_key(|column| self.column_name(*column));
        columns.dedup();
        let names = Vec::from_iter(columns.iter().map(|column| self.column_name(*column)));
        let labels = self.cells(|row| {
            let cells = columns.iter().map(|column| self.table.cell(row, *column));
            SampleTarget::of_flags(names.iter().zip(cells))
        });
        let target = ListedTarget { form: TargetForm::Flags(names), column: String::new() };
        Column {
            labels,
            name: "the columns of 0 and 1".to_owned(),
            is_certain: true,
            target: Some(target),
        }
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
