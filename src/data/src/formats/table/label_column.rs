//! Chooses the label column of a table, and the columns that only go with it.
//!
//! Position and content disagree if the words of a text do not predict the last column, while they predict another
//! column or another column has a name like `sentiment`, and if last columns of 0 and 1 each follow the text.
//!
//! Rule: where the position of the columns and their content point to different labels, the table is refused.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    identifiers::is_identifier,
    inputs::free_text::{mean_words, recurs},
    rows::Unused,
    sheet::Sheet,
    targets::TargetColumns,
};
use crate::{
    column::Column,
    error::DataError,
    label::{
        columns::{OneHot, agreement, bit},
        names::quantity_refusal,
        splits::{Split, SplitColumn},
        targets::Task,
        vocabulary::{is_id, is_missing, label_rank, loose_name, may_name_label, most_frequent},
    },
    source::hints::{Hints, TextColumns},
    summary::listed_names,
    text::{NameIndex, has_word, shown, words},
};

/// A wider table may hold images.
const MIN_PIXELS: usize = 64;

/// Fewer different numbers in a column without a name may well be codes.
const MANY_NUMBERS: usize = 256;

/// The columns that Label Studio adds, of which the first shows that it did.
const BOOKKEEPING: [&str; 5] =
    ["annotation_id", "annotator", "created_at", "updated_at", "lead_time"];

/// Columns of classes that are compared with a text.
const MAX_RIVALS: usize = 32;

/// Chance exceeds the mean of a chi-squared by this much in less than one table of a thousand.
const BEYOND_CHANCE: f64 = 10.0;

/// Words in the name of a column that spells the label out.
const SPELLINGS: &str = "label class target";

/// A column, and why it is the label.
type Choice = (usize, &'static str);

pub(super) struct LabelChoice {
    pub(super) column: usize,
    /// `None` if the column has classes.
    pub(super) targets: Option<TargetColumns>,
    pub(super) remark: String,
    pub(super) split: Option<SplitColumn>,
    pub(super) unused: Unused,
}

/// A table's columns before the label is known.
pub(super) struct Candidates<'a> {
    sheet: &'a Sheet,
    hints: &'a Hints,
    /// The columns that may be the label.
    free: Vec<usize>,
    /// The label, if the user, a model or the header settles it.
    settled: Option<Choice>,
    is_named: bool,
    /// The columns of 0 and 1 that the user or a model names.
    flags: Vec<usize>,
    /// Whether a model is tested that knows the name of its label column.
    is_for_model: bool,
    split: Option<SplitColumn>,
    unused: Unused,
}

impl<'a> Candidates<'a> {
    /// `inputs` are a model's, if the table is read for one.
    pub(super) fn new(
        sheet: &'a Sheet,
        named: Option<&str>,
        inputs: &[Column],
        hints: &'a Hints,
    ) -> Result<Self, DataError> {
        let find =
            |name| sheet.column(name).or_else(|error| sheet.as_cells().numbered(name).ok_or(error));
        let named = named.map(find).transpose()?.map(|column| (column, ""));
        let flags: Vec<usize> = match named {
            Some(_) => Vec::new(),
            None => hints.label_columns.iter().map(|name| find(name)).collect::<Result<_, _>>()?,
        };
        let named = named.or(flags.first().map(|column| (*column, "")));
        let taken: BTreeSet<usize> = Column::by_source(inputs)
            .filter_map(|column| sheet.find(Column::source(column)))
            .chain(flags.iter().copied())
            .collect();
        let mut free = Vec::from_iter(0..sheet.names().len());
        free.retain(|column| {
            !taken.contains(column) && sheet.cells(*column).any(|cell| !cell.is_empty())
        });
        let declared = sheet.declared_label().filter(|column| free.contains(column));
        let declared = declared.map(|column| (column, "as the header says"));
        let mut settled = named.or_else(|| of_model(sheet, &free, hints)).or(declared);
        if settled.is_none() && hints.named_task() != Some(Task::Regression) {
            settled = by_name(sheet, &free);
        }

        let mut all = Self {
            sheet,
            hints,
            free,
            settled,
            is_named: named.is_some(),
            flags,
            is_for_model: !inputs.is_empty()
                && hints.label.is_some()
                && !hints.has_inherited_inputs,
            split: None,
            unused: Unused::new(),
        };

        if sheet.header().is_some() {
            all.narrow();
        }
        Ok(all)
    }

    /// Sets the columns aside that have another role.
    fn narrow(&mut self) {
        let Self { sheet, hints, settled, .. } = *self;
        let cells = sheet.as_cells();
        let texts = if let TextColumns::Named(names) = &hints.text { &names[..] } else { &[] };
        let named = texts.iter().chain(&hints.ignored).filter_map(|name| sheet.find(name));
        let taken = BTreeSet::from_iter(named.chain(settled.map(|(label, _)| label)));
        self.free.retain(|column| !taken.contains(column));
        let is_annotated = sheet.find(BOOKKEEPING[0]).is_some();
        for &column in &self.free {
            let name = cells.header()[column].as_str();
            if is_annotated && BOOKKEEPING.contains(&name) {
                self.unused.insert(column, "added by Label Studio");
            } else if name.is_empty()
                && cells.column(column).filter(|cell| !cell.is_empty()).count() * 2 < sheet.rows()
            {
                self.unused.insert(column, "stray cells without a header");
            } else if self.split.is_none() {
                self.split =
                    SplitColumn::by_cells(&cells, column).filter(|split| self.names_split(*split));
            }
        }
        self.unused.extend(self.split.map(|split| (split.index, "it names the split")));
        self.free.retain(|column| !self.unused.contains_key(column));
    }

    /// A column such as `is_valid` may as well be the label, or an input.
    fn names_split(&self, split: SplitColumn) -> bool {
        let (sheet, column) = (self.sheet, split.index);
        let Some(flagged) = split.flagged() else { return true };
        if sheet.is_named_categorical(column)
            || sheet.is_named_numeric(column)
            || sheet.keeps_all_numbers()
        {
            return false;
        }

        let others = Vec::from_iter(self.free.iter().copied().filter(|other| *other != column));
        let label = self.settled.or_else(|| by_position(sheet, &others)).map(|(label, _)| label);
        let may_be_label = self.settled.is_none() && self.free.last() == Some(&column);
        match flagged {
            Split::Train => true,
            _ if may_be_label => false,
            Split::Test => true,
            Split::Validation => {
                is_one_block(sheet, column)
                    || label.is_some_and(|label| {
                        main_text(sheet, label).is_some() || !goes_with(sheet, column, label)
                    })
            }
        }
    }

    /// The columns of a model's classes. Or else the last ones apart from texts and ids,
    /// if each row has a single 1 among them, or a few rows none.
    pub(super) fn one_hot(&self) -> Option<OneHot> {
        let sheet = self.sheet;
        if self.is_named || !self.hints.expects_classes() || sheet.find(OneHot::NAME).is_some() {
            return None;
        }

        let cells = sheet.as_cells();
        let of_classes = Vec::from_iter(
            self.hints
                .classes
                .iter()
                .filter_map(|class| sheet.find(class))
                .filter(|column| cells.is_flag(*column)),
        );
        if self.hints.label.as_deref() == Some(OneHot::NAME)
            && of_classes.len() > 1
            && self.settled.is_none_or(|(column, _)| cells.is_flag(column))
        {
            // For `--init` there may be new classes beside them.
            let mut columns = of_classes;
            if self.hints.has_inherited_inputs {
                columns.extend(self.free.iter().filter(|column| cells.is_flag(**column)));
            }
            return Some(OneHot::new(cells.header(), &columns));
        }

        if self.settled.is_some() {
            return None;
        }
        let mut is_labelled = vec![false; sheet.rows()];
        let mut columns = Vec::new();
        for &column in self.free.iter().rev().skip_while(|column| {
            is_text(sheet, **column)
                || (is_id(&sheet.names()[**column]) && !holds_classes(sheet, **column))
        }) {
            let set = (0..sheet.rows()).filter(|row| bit(sheet.cell(*row, column)) == Some(true));
            if !cells.is_flag(column) || set.clone().any(|row| is_labelled[row]) {
                break;
            }
            for row in set {
                is_labelled[row] = true;
            }
            columns.push(column);
        }

        let labelled = is_labelled.into_iter().filter(|is_labelled| *is_labelled).count();
        let filled = (0..sheet.rows())
            .filter(|row| columns.iter().any(|column| !sheet.cell(*row, *column).is_empty()))
            .count();
        // Two flags also exclude each other where one is an input that rules the label out.
        let tolerated = if columns.len() > 2 { filled / 10 } else { 0 };
        (columns.len() > 1 && filled - labelled <= tolerated)
            .then(|| OneHot::new(cells.header(), &columns))
    }

    /// The label column, if nothing settles it.
    fn guess(&self) -> Result<Option<Choice>, DataError> {
        match self.hints.named_task() {
            Some(Task::Multilabel | Task::Regression) if self.is_for_model => Ok(None),
            Some(Task::Regression) => number_column(self.sheet, &self.free),
            _ => Ok(by_position(self.sheet, &self.free)),
        }
    }

    /// As [`Candidates::choose`], for a table whose test table lacks these columns. If that has no labels, they are what is
    /// learnt, and new rows will not have the others either.
    pub(super) fn choose_among(mut self, lacking: &[usize]) -> Result<LabelChoice, DataError> {
        let cells = self.sheet.as_cells();
        let lacking = Vec::from_iter(lacking.iter().copied().filter(|column| {
            self.free.contains(column) || self.settled.is_some_and(|(label, _)| label == *column)
        }));
        let is_open = self.settled.is_none() && !self.is_for_model && lacking.len() > 1;
        let may_be_labels = self.hints.named_task().is_none_or(|task| task == Task::Multilabel);
        if is_open && let Some(&last) = self.free.last().filter(|last| !lacking.contains(last)) {
            if holds_classes(self.sheet, last) {
                let names =
                    Vec::from_iter(lacking.iter().map(|at| self.sheet.names()[*at].clone()));
                let reason = format!(
                    "it may be the label, but so may {}, which the test table lacks; name what is learnt with --target, \
                     and --ignore the other columns that new rows lack",
                    listed_names(&names)
                );
                return Err(self.sheet.error_at(None, Some(last), reason));
            }
            self.free.retain(|column| lacking.contains(column));
        }
        if is_open && may_be_labels && lacking.iter().all(|column| cells.is_label_flag(*column)) {
            return Ok(self.with_flags(lacking));
        }

        let mut choice = self.choose()?;
        if lacking.contains(&choice.column) {
            for column in lacking.into_iter().filter(|column| *column != choice.column) {
                choice.unused.entry(column).or_insert("the test table lacks it");
            }
        }
        Ok(choice)
    }

    pub(super) fn choose(mut self) -> Result<LabelChoice, DataError> {
        let sheet = self.sheet;
        if !self.flags.is_empty() {
            let flags = std::mem::take(&mut self.flags);
            return Ok(self.with_flags(flags));
        }
        if let Some(flags) = self.trailing_flags() {
            return Ok(self.with_flags(flags));
        }

        let chosen = if self.settled.is_some() { self.settled } else { self.guess()? };
        let (column, reason) = chosen.ok_or_else(|| {
            let reason = match sheet.rows() {
                0 => "it has no rows",
                _ => "it has no label column; `ffp2p predict` answers rows without labels",
            };
            sheet.error_at(None, None, reason.to_owned())
        })?;

        let cells = sheet.as_cells();
        let is_flagged =
            SplitColumn::by_cells(&cells, column).is_some_and(|split| split.flagged().is_some());
        if self.settled.is_none() && is_flagged && is_one_block(sheet, column) {
            let reason = "it may be the label, or mark the rows to test on; name the label with --target COLUMN";
            return Err(sheet.error_at(None, Some(column), reason.to_owned()));
        }

        self.free.retain(|other| *other != column);
        let twins =
            Vec::from_iter(self.free.extract_if(.., |other| cells.are_alike(column, *other)));
        // Joined labels hardly repeat, so only free text speaks against such a column.
        let may_have_rivals = self.hints.expects_classes()
            || (is_text(sheet, column) && !may_name_label(&sheet.names()[column]));
        if self.settled.is_none() && may_have_rivals {
            self.check_rivals(column)?;
        }

        // Without a text, a twin with an unrelated name may be the true input, so it only gets a warning.
        let own_words = words(&sheet.names()[column]);
        let has_text = !twins.is_empty() && main_text(sheet, column).is_some();
        if holds_classes(sheet, column) && sheet.names().len() > twins.len() + 1 {
            for twin in twins {
                let is_spelling = words(&sheet.names()[twin])
                    .iter()
                    .any(|word| own_words.contains(word) || has_word(SPELLINGS, word));
                if has_text || is_spelling {
                    self.unused.insert(twin, "it repeats the label");
                }
            }
        }

        let mut remark = format!("label: `{}`", shown(&sheet.names()[column]));
        if !reason.is_empty() {
            remark += &format!(", {reason} (--target chooses another)");
        }
        let targets = TargetColumns::of(sheet, column, self.hints)?;
        Ok(LabelChoice { column, targets, remark, split: self.split, unused: self.unused })
    }

    /// Fails if another column fits better than the one that only its position suggests.
    fn check_rivals(&self, chosen: usize) -> Result<(), DataError> {
        let sheet = self.sheet;
        let cells = sheet.as_cells();
        let others = self.free.iter().copied();
        let of_classes =
            others.clone().filter(|column| holds_classes(sheet, *column)).take(MAX_RIVALS);
        let rivals: Vec<usize> = if !holds_classes(sheet, chosen) {
            // The checks of the classes have better words for numbers.
            let is_unique = cells.values(chosen).len() == sheet.rows()
                && sheet.number(0, chosen).is_none()
                && main_text(sheet, chosen).is_some();
            if !is_unique && !is_text(sheet, chosen) {
                return Ok(());
            }
            of_classes.collect()
        } else {
            let Some(text) = main_text(sheet, chosen) else {
                return Ok(());
            };
            let follows_text = |column| {
                agreement(
                    cells.some_rows().map(|row| (cells.cell(row, text), cells.cell(row, column))),
                ) > 0.0
            };
            let is_plausible = may_name_label(&sheet.names()[chosen]) || follows_text(chosen);
            // Flags that each follow the text are several labels, of which the last must not be learnt from the others.
            let rivals = Vec::from_iter(of_classes.filter(|&column| {
                if is_plausible {
                    cells.is_flag(chosen)
                        && cells.is_flag(column)
                        && column + 1 == chosen
                        && follows_text(column)
                } else {
                    may_name_label(&sheet.names()[column]) || follows_text(column)
                }
            }));
            if rivals.is_empty() { rivals } else { [rivals, vec![chosen]].concat() }
        };

        if rivals.is_empty() {
            return Ok(());
        }
        let names = listed_names(&Vec::from_iter(
            rivals.iter().map(|column| sheet.names()[*column].clone()),
        ));
        let doubt = format!("it is not clear which column is the label ({names})");
        let are_flags = rivals.iter().all(|column| cells.is_flag(*column));
        let multilabel = if are_flags { "; --task multilabel learns them all" } else { "" };
        let advice = "name it with --target COLUMN, and --ignore those that new rows will lack";
        Err(sheet.error_at(None, None, format!("{doubt}; {advice}{multilabel}")))
    }
}

/// Whether the rows that a flag is set for all follow each other.
fn is_one_block(sheet: &Sheet, flag: usize) -> bool {
    let flags = Vec::from_iter(sheet.cells(flag).filter_map(bit));
    flags.chunk_by(|one, other| one == other).filter(|run| run[0]).count() == 1
}

/// Whether the label differs with a flag by more than chance. A number counts as above or below its median.
fn goes_with(sheet: &Sheet, flag: usize, label: usize) -> bool {
    let rows = Vec::from_iter(sheet.as_cells().some_rows());
    let mut numbers = Vec::from_iter(rows.iter().filter_map(|row| sheet.number(*row, label)));
    numbers.sort_unstable_by(f64::total_cmp);
    let median = numbers.get(numbers.len() / 2).copied().filter(|_| !holds_classes(sheet, label));

    let mut counts = BTreeMap::<&str, [f64; 2]>::new();
    for &row in &rows {
        let class = match median {
            Some(_) if sheet.number(row, label) < median => "low",
            Some(_) => "high",
            None => sheet.cell(row, label),
        };
        counts.entry(class).or_default()[usize::from(bit(sheet.cell(row, flag)) == Some(true))] +=
            1.0;
    }

    // Pearson's chi-squared has a mean of about 1 for each class.
    let share = counts.values().map(|[_, set]| set).sum::<f64>() / rows.len() as f64;
    let each = counts.values().map(|[unset, set]| {
        let (all, excess) = (unset + set, set - share * (unset + set));
        excess * excess / (all * share * (1.0 - share))
    });
    each.sum::<f64>() > BEYOND_CHANCE + 2.0 * counts.len() as f64
}

/// The column with the most free text.
fn main_text(sheet: &Sheet, label: usize) -> Option<usize> {
    let texts =
        (0..sheet.names().len()).filter(|column| *column != label && is_text(sheet, *column));
    texts.max_by_key(|column| sheet.cells(*column).map(str::len).sum::<usize>())
}

fn is_text(sheet: &Sheet, column: usize) -> bool {
    mean_words(&sheet.names()[column], sheet.cells(column)).is_some()
        && !recurs(sheet.cells(column))
}

/// The column with the name of a model's label, or with its classes.
fn of_model(sheet: &Sheet, free: &[usize], hints: &Hints) -> Option<Choice> {
    let classes = NameIndex::new(&hints.classes);
    let mut column = hints.label.as_deref().and_then(|name| sheet.find(name));
    if column.is_none() && hints.expects_classes() && !hints.classes.is_empty() {
        column =
            free.iter().copied().rfind(|column| sheet.as_cells().has_classes(*column, &classes));
    }
    Some((column?, "as in training"))
}

fn by_name(sheet: &Sheet, free: &[usize]) -> Option<Choice> {
    let ranked = free.iter().rev().filter_map(|&column| {
        let name = &sheet.names()[column];
        let rank = label_rank(name)?;
        if is_coordinate(sheet, column, free) {
            return None;
        }
        // A continuous `target` is chosen too, so that no other column is learnt by mistake.
        (rank == 0 || holds_classes(sheet, column)).then_some((rank, column))
    });
    let (_, column) = ranked.min_by_key(|(rank, _)| *rank)?;
    Some((column, if free.last() == Some(&column) { "the last column" } else { "by its name" }))
}

/// Next to `x`, numbers in `y` are coordinates, unless nothing else could be the label.
fn is_coordinate(sheet: &Sheet, column: usize, free: &[usize]) -> bool {
    loose_name(&sheet.names()[column]) == "y"
        && sheet.find("x").is_some()
        && (0..sheet.rows()).any(|row| sheet.number(row, column).is_some())
        && free.last().is_some_and(|last| holds_classes(sheet, *last))
}

/// The last column; without a header, the first if only that can be a label. Free text is none.
fn by_position(sheet: &Sheet, free: &[usize]) -> Option<Choice> {
    let &first = free.first()?;
    let &last = free.last()?;
    let may_be_label = |column| {
        holds_classes(sheet, column)
            && !(free.len() > MIN_PIXELS && is_corner(sheet, column))
            && !is_measurement(sheet, column)
    };
    if !may_be_label(last)
        && mean_words(&sheet.names()[last], sheet.cells(last)).is_some()
        && let [only] =
            Vec::from_iter(free.iter().copied().filter(|column| may_be_label(*column)))[..]
        && sheet.header().is_some()
    {
        return Some((only, "the only column of classes"));
    }
    let is_first = sheet.header().is_none() && !may_be_label(last) && may_be_label(first);
    Some(if is_first { (first, "the first column") } else { (last, "the last column") })
}

/// In a table of images the last column is a corner, which is nearly always blank.
fn is_corner(sheet: &Sheet, column: usize) -> bool {
    most_frequent(sheet.cells(column)).is_some_and(|(_, count)| count * 10 > sheet.rows() * 9)
}

/// Whether a column has texts or whole numbers that repeat.
fn holds_classes(sheet: &Sheet, column: usize) -> bool {
    let texts = sheet.as_cells().values(column);
    if !(2..=sheet.rows() / 2).contains(&texts.len()) {
        return false;
    }
    let are_plain = texts.iter().all(|text| {
        text.bytes().all(|byte| byte.is_ascii_digit()) || !text.contains(char::is_numeric)
    });
    // Asking for a number parses the whole table, which may yet be refused for its size.
    are_plain || sheet.has_whole_numbers(column)
}

/// Whether a column has hundreds of different numbers that do not just number classes.
fn is_measurement(sheet: &Sheet, column: usize) -> bool {
    let mut counts = BTreeMap::<&str, usize>::new();
    for cell in sheet.cells(column).filter(|cell| !is_missing(cell)) {
        *counts.entry(cell).or_default() += 1;
    }
    counts.len() > MANY_NUMBERS
        && quantity_refusal(
            "",
            &counts.into_iter().map(|(cell, count)| (cell.to_owned(), count)).collect(),
        )
        .is_some()
}

impl Candidates<'_> {
    /// The last columns, if several have only 0 and 1 and no other is known to have the labels.
    fn trailing_flags(&self) -> Option<Vec<usize>> {
        if self.is_named || self.is_for_model || self.hints.named_task() != Some(Task::Multilabel) {
            return None;
        }
        let cells = self.sheet.as_cells();
        let settled = self.settled.map(|(column, _)| column);
        let columns = BTreeSet::from_iter(self.free.iter().copied().chain(settled));
        let flags = Vec::from_iter(
            columns.into_iter().rev().take_while(|column| cells.is_label_flag(*column)),
        );
        (flags.len() > 1 && settled.is_none_or(|column| flags.contains(&column))).then_some(flags)
    }

    fn with_flags(mut self, flags: Vec<usize>) -> LabelChoice {
        let targets = TargetColumns::flags(self.sheet, flags);
        self.unused.extend(targets.columns.iter().map(|column| (*column, "it is a label")));
        let names = Vec::from_iter(
            targets.columns.iter().map(|column| self.sheet.names()[*column].clone()),
        );
        let advice = if self.is_named { "" } else { " (--target chooses others)" };
        LabelChoice {
            column: targets.columns[0],
            targets: Some(targets),
            remark: format!("labels: the columns of 0 and 1 {}{advice}", listed_names(&names)),
            split: self.split,
            unused: self.unused,
        }
    }
}

fn is_y(sheet: &Sheet, column: usize) -> bool {
    loose_name(&sheet.names()[column]) == "y"
}

/// The column called `target`, `label` or `y`, or else the last, and why. Fails if that is in doubt.
fn number_column(
    sheet: &Sheet,
    free: &[usize],
) -> Result<Option<(usize, &'static str)>, DataError> {
    let Some(&last) = free.last() else { return Ok(None) };
    let mut named = Vec::from_iter(
        free.iter().copied().filter(|column| label_rank(&sheet.names()[*column]) == Some(0)),
    );
    if named.is_empty() {
        named.extend(free.iter().copied().filter(|column| is_y(sheet, *column)));
    }

    let doubt = match named[..] {
        [] if is_identifier(sheet, last) => "the last column seems to identify the rows".to_owned(),
        [] => return Ok(Some((last, "the last column"))),
        [only] if only == last => return Ok(Some((last, "the last column"))),
        [only] if is_y(sheet, only) && sheet.find("x").is_some() => {
            "`y` may be a coordinate".to_owned()
        }
        [only] => return Ok(Some((only, "by its name"))),
        _ => {
            listed_names(&Vec::from_iter(named.iter().map(|column| sheet.names()[*column].clone())))
        }
    };

    let reason = format!(
        "it is not clear which column has the number to learn ({doubt}); name it with --target COLUMN"
    );
    Err(sheet.error_at(None, None, reason))
}
