//! Classifies columns as numbers, dates, categories, free text or unusable, and fits their inputs.
//!
//! Longer tables get more ramps.

pub(super) mod categories;
pub(super) mod free_text;
pub(super) mod moments;
mod pixels;
pub(super) mod roles;
pub(super) mod spelling;
pub(super) mod target_leakage;
pub(super) mod text_columns;

use std::collections::BTreeSet;

use categories::FEW_TEXTS;
use moments::Moments;

use super::{
    dialect::parsed::ColumnType,
    identifiers::{is_nameless_counter, is_row_id},
    neighbours::predicts,
    rows::{LabelledRows, Unused},
    sheet::Sheet,
};
use crate::{
    cancelled::Cancelled,
    column::{Column, Distribution, dates::DatePart, json, words},
    error::DataError,
    label::vocabulary::is_missing,
    limits::{self, MAX_PIXELS, threads},
    source::hints::Hints,
    summary::counted,
    text::{shown, thousands},
};

/// Inputs of one column, at most.
const MAX_RAMPS: usize = 48;
const MAX_CATEGORIES: usize = 256;

/// Not [`MAX_CATEGORIES`], so that the width of `--layers` tells a column's words from its sentences as categories.
const MAX_WORDS: usize = 250;

/// Detail is given up until the inputs take no more of a spec, and all rows no more memory, than this.
const MAX_JSON_BYTES: usize = 48 << 10;
const MAX_ENCODED_BYTES: usize = 256 << 20;

/// So many inputs are always allowed. Their rows lie on disk, if they are that many.
const MIN_INPUTS: usize = 80;

/// Rows that quantiles come from, and cells that show whether a column holds dates.
const MAX_SAMPLED: usize = 100_000;
const MAX_DATES: usize = 2000;

/// Different numbers that may still be categories, as in 0, 1, 2, `3+`.
const FEW_NUMBERS: usize = 10;

/// A column is numeric if it has this many numbers per text cell.
const RARE_TEXTS: usize = 20;

/// What is made of a column, or why it has no inputs.
type Fitted<T> = Result<Vec<T>, &'static str>;

const EMPTY: &str = "empty";
const CONSTANT: &str = "always the same";
const VARIED: &str = "too many different texts";
const PHRASES: &str = "too many different phrases, which --text COLUMN would read";

/// Fits the inputs on `rows`. Also returns the columns that are left out. `watch` gets the columns done.
pub(super) fn fit(
    table: &LabelledRows,
    group: Option<usize>,
    texts: &[String],
    rows: &[usize],
    hints: &Hints,
    watch: &mut dyn FnMut(usize) -> Result<(), Cancelled>,
) -> Result<(Vec<Column>, Unused), DataError> {
    let sheet = &table.sheet;
    let label = table.column;
    let unused = set_aside(table, group, hints)?;
    if !hints.is_detailed {
        // Federated machines publish their scales, and a range is the cell of a single row.
        if !hints.is_federated
            && let Some(inputs) = pixels::inputs(sheet, label, &unused, rows)
        {
            return Ok((inputs, unused));
        }
        return each_column(
            sheet,
            label,
            &unused,
            |column| standardised(sheet, column, rows),
            watch,
        );
    }

    let sample = Sample::of(rows);
    let (mut profiles, unused) = each_column(
        sheet,
        label,
        &unused,
        |column| match &sheet.names()[column] {
            name if !texts.contains(name) => profiles(sheet, column, &sample, hints),
            name if hints.is_bag_of_words => {
                let cells = sample.some.iter().map(|&row| sheet.text(row, column));
                let words = words::frequent(&Vec::from_iter(cells), MIN_ROWS);
                Ok(vec![Profile::Words { name: name.clone(), words }])
            }
            name => Ok(vec![Profile::FreeText { name: name.clone() }]),
        },
        watch,
    )?;

    profiles.sort_by_key(|profile| matches!(profile, Profile::FreeText { .. }));
    let count = if sheet.is_sample() { sheet.all_rows() } else { rows.len() };
    let ramps = (count.isqrt() / 4).clamp(2, MAX_RAMPS);
    let inputs_with =
        |detail| Vec::from_iter(profiles.iter().flat_map(|profile| profile.inputs(detail)));
    let fits = |inputs: &[Column]| {
        inputs.len() <= MIN_INPUTS.max(MAX_ENCODED_BYTES / count.max(1))
            && json::max_len(inputs) <= MAX_JSON_BYTES
    };

    let mut detail = Detail { ramps, categories: MAX_CATEGORIES, words: 0 };
    let mut inputs = inputs_with(detail);
    while !fits(&inputs) && (detail.ramps >= 2 || detail.categories > FEW_TEXTS / 4) {
        detail.ramps = detail.ramps * 3 / 4;
        detail.categories = (detail.categories * 3 / 4).max(FEW_TEXTS / 4);
        inputs = inputs_with(detail);
    }

    // Words are a makeshift, so they only get the room that is left.
    detail.words = if hints.is_bag_of_words { MAX_WORDS } else { 0 };
    while detail.words > 0 {
        let with_words = inputs_with(detail);
        if fits(&with_words) {
            return Ok((with_words, unused));
        }
        detail.words = detail.words * 3 / 4;
    }
    Ok((inputs, unused))
}

/// The columns that are no inputs, whatever they hold. Fails if the role of another is in doubt.
fn set_aside(
    table: &LabelledRows,
    group: Option<usize>,
    hints: &Hints,
) -> Result<Unused, DataError> {
    let mut unused = table.unused.clone();
    unused.extend(group.map(|column| (column, "it names groups of rows")));
    for name in &hints.ignored {
        unused.insert(table.sheet.column(name)?, "--ignore");
    }

    for column in 0..table.sheet.names().len() {
        if !table.is_target(column) && !unused.contains_key(&column) {
            check_numbers(table, column, hints)?;
        }
    }
    Ok(unused)
}

/// Fails if a column lacks the numbers that the user has announced, or if it is in doubt whether they are an input.
fn check_numbers(table: &LabelledRows, column: usize, hints: &Hints) -> Result<(), DataError> {
    let sheet = &table.sheet;
    let is_clock = hints.declared.clock().is_some_and(|name| sheet.find(name) == Some(column));
    let name = shown(&sheet.names()[column]);
    let reason = if sheet.is_named_numeric(column) && !holds_numbers(sheet, column) {
        "it has no numbers; leave it out of --numeric".to_owned()
    } else if is_nameless_counter(sheet, column)
        && !is_clock
        && !sheet.is_categorical(column)
        && predicts(table, column)
    {
        format!(
            "it counts the rows, and also predicts the target; if the table was sorted and then numbered, give \
             --ignore '{name}', if it is a measurement, --numeric '{name}', and if it is the time, --time-column '{name}'"
        )
    } else {
        return Ok(());
    };
    Err(sheet.error_at(None, Some(column), reason))
}

/// Fits all columns but the label and the `unused` ones, and names those that are left out.
fn each_column<T: Send + Sync>(
    sheet: &Sheet,
    label: usize,
    unused: &Unused,
    fit: impl Fn(usize) -> Fitted<T> + Sync,
    watch: &mut dyn FnMut(usize) -> Result<(), Cancelled>,
) -> Result<(Vec<T>, Unused), DataError> {
    let mut inputs = Vec::new();
    let mut left = Unused::new();
    let columns = sheet.names().len();
    let of_column = |column: usize| match unused.get(&column) {
        _ if column == label => Ok(Vec::new()),
        Some(reason) => Err(*reason),
        None if sheet.cells(column).all(str::is_empty) => Err(EMPTY),
        None => fit(column),
    };
    let all = threads::try_map(columns, columns * sheet.rows(), of_column, watch)?;
    for (column, fitted) in all.into_iter().enumerate() {
        match fitted {
            // A trailing separator does not start a column.
            Err(EMPTY) if sheet.header().is_none_or(|header| header[column].is_empty()) => {}
            Ok(found) => inputs.extend(found),
            Err(reason) => drop(left.insert(column, reason)),
        }
    }

    if inputs.is_empty() {
        let remark =
            roles::left_out(sheet, &left).unwrap_or_else(|| "the texts are not read".to_owned());
        let reason = format!(
            "nothing to learn from ({remark}); add a column of numbers or categories, or name one with --text"
        );
        return Err(sheet.error_at(None, None, reason));
    }
    Ok((inputs, left))
}

/// The numbers in these rows; `None` for a column of texts.
fn numbers(sheet: &Sheet, column: usize, rows: &[usize]) -> Option<Fitted<f64>> {
    if !holds_numbers(sheet, column) {
        return None;
    }
    if is_row_id(sheet, column) {
        return Some(Err("it only numbers the rows"));
    }

    // Infinity gets a place of its own, as far beyond the other numbers as they are apart.
    let mut numbers =
        Vec::from_iter(rows.iter().filter_map(|&row| sheet.extended_number(row, column)));
    let finite = numbers.iter().copied().filter(|number| number.is_finite());
    let [least, most] = [f64::min, f64::max].map(|end| finite.clone().reduce(end).unwrap_or(0.0));
    let span = if most > least { most - least } else { 1.0 };
    for number in &mut numbers {
        *number = number.clamp(least - span, most + span);
    }
    Some(Ok(numbers))
}

/// The training rows that profiles are made from. Those that are read in bulk are in the order of the file, which is
/// many times faster, and has no effect on a profile.
struct Sample<'a> {
    by_hash: &'a [usize],
    some: Vec<usize>,
    /// Empty if `some` are all.
    all: Vec<usize>,
}

impl<'a> Sample<'a> {
    fn of(by_hash: &'a [usize]) -> Self {
        // A prime step keeps clear of the order of the classes.
        let step =
            [1, 3, 7].into_iter().find(|step| by_hash.len() <= step * MAX_SAMPLED).unwrap_or(11);
        let mut some: Vec<usize> = by_hash.iter().copied().step_by(step).collect();
        let mut all = if step > 1 { by_hash.to_vec() } else { Vec::new() };
        some.sort_unstable();
        all.sort_unstable();
        Self { by_hash, some, all }
    }
}

/// One profile for numbers or categories, and one for each part of a date that varies.
fn profiles(sheet: &Sheet, column: usize, rows: &Sample<'_>, hints: &Hints) -> Fitted<Profile> {
    let name = &sheet.names()[column];
    let are_codes = sheet.is_named_categorical(column)
        || (holds_codes(sheet, column) && fits_categories(sheet, column, &rows.some));
    if !are_codes && let Some(found) = numbers(sheet, column, &rows.some) {
        let mut found = found?;
        // The rows that were not sampled may have the extremes.
        let all = rows.all.iter().filter_map(|&row| sheet.number(row, column));
        let ranges = all.map(|number| [number, number]);
        let extremes = ranges.reduce(|[least, most], [low, high]| [least.min(low), most.max(high)]);
        found.extend(extremes.into_iter().flatten());
        // A single number may still differ from an empty cell.
        if let Some(profile) = Profile::of_numbers(&Column::name_for_numbers(name), found) {
            return Ok(vec![profile]);
        }
    }

    let first =
        rows.by_hash.iter().map(|&row| sheet.text(row, column)).filter(|text| !text.is_empty());
    let first: Vec<&str> = first.take(MAX_DATES).collect();
    let parts = DatePart::all_of(&first, hints.date_order).or_else(|| {
        DatePart::of_quarters(&first)
            .filter(|_| !hints.is_untyped && !fits_categories(sheet, column, &rows.some))
    });
    if let (Some(parts), false) = (parts, are_codes) {
        let reader = Moments::detect(sheet, column, parts[0]);
        let moments = Vec::from_iter(rows.some.iter().filter_map(|&row| reader.at(sheet, row)));
        let profiles = Vec::from_iter(parts.into_iter().filter_map(|part| {
            let numbers = moments.iter().filter_map(|moment| part.of(*moment));
            Profile::of_numbers(&part.name(name), numbers.collect())
        }));
        if !profiles.is_empty() {
            return Ok(profiles);
        }
    }

    let texts = categories::of_column(sheet, column, &rows.some).map_err(|reason| {
        let wording = free_text::Wording::new(first.iter().copied());
        if wording.is_some_and(|wording| wording.is_varied) { PHRASES } else { reason }
    })?;
    Ok(vec![Profile::Categories { name: name.clone(), texts }])
}

/// One input for numbers, or one for each of a few categories.
fn standardised(sheet: &Sheet, column: usize, rows: &[usize]) -> Fitted<Column> {
    let name = &sheet.names()[column];
    let are_codes = sheet.is_named_categorical(column)
        || (holds_codes(sheet, column) && few_texts(sheet, column, rows).is_some());
    if !are_codes
        && let Some(numbers) = numbers(sheet, column, rows)
        && let Some(input) = Column::of(name, None, &numbers?)
    {
        return Ok(vec![input]);
    }
    let mut inputs = Vec::new();
    for text in few_texts(sheet, column, rows).ok_or(VARIED)? {
        let indicator = rows.iter().map(|&row| f64::from(sheet.text(row, column) == text));
        inputs.extend(Column::of(name, Some(text), &Vec::from_iter(indicator)));
    }
    if inputs.is_empty() { Err(CONSTANT) } else { Ok(inputs) }
}

/// The different texts in these rows, if each can have an input.
fn few_texts<'a>(sheet: &'a Sheet, column: usize, rows: &[usize]) -> Option<BTreeSet<&'a str>> {
    let texts = BTreeSet::from_iter(rows.iter().map(|&row| sheet.text(row, column)));
    (texts.len() <= FEW_TEXTS && texts.len() * 2 <= rows.len()).then_some(texts)
}

/// Whether at least half of the filled cells in these rows would get a category.
fn fits_categories(sheet: &Sheet, column: usize, rows: &[usize]) -> bool {
    let cells = rows.iter().map(|&row| sheet.cell(row, column));
    let Ok(texts) = categories::of_column(sheet, column, rows) else { return false };
    let kept = BTreeSet::from_iter(texts.iter().take(MAX_CATEGORIES).map(String::as_str));
    let filled =
        cells.filter(|cell| !cell.is_empty() && (kept.contains(cell) || !is_missing(cell)));
    filled.clone().filter(|cell| kept.contains(cell)).count() * 2 >= filled.count()
}

/// Whether a column is declared to hold categories, or strings of digits that recur as categories do.
fn holds_codes(sheet: &Sheet, column: usize) -> bool {
    match sheet.declared_type(column) {
        _ if sheet.is_named_numeric(column) => false,
        Some(ColumnType::Category) => true,
        Some(ColumnType::Text) => {
            let mut cells = (0..sheet.rows()).flat_map(|row| sheet.text(row, column).bytes());
            let most = MAX_CATEGORIES.min(sheet.rows() / MIN_ROWS);
            cells.all(|byte| byte.is_ascii_digit()) && sheet.as_cells().values(column).len() <= most
        }
        Some(ColumnType::Number) | None => false,
    }
}

/// Whether a column is one of numbers, perhaps with odd cells, judged by all its rows.
fn holds_numbers(sheet: &Sheet, column: usize) -> bool {
    let is_number = |row: usize| sheet.extended_number(row, column).is_some();
    let numbers = (0..sheet.rows()).filter(|&row| is_number(row));
    let odd =
        (0..sheet.rows()).filter(|&row| !is_number(row) && !sheet.text(row, column).is_empty());
    let count = numbers.clone().count();
    if odd.clone().nth(count / RARE_TEXTS).is_none() {
        return true;
    }
    if count == 0 {
        return false;
    }
    if sheet.is_named_numeric(column) {
        return true;
    }
    // Limits of detection, such as `<0.1` and `<0.2`, count as one text.
    let text = |row: usize| sheet.cell(row, column).split(['<', '>', '≤', '≥']).next();
    let numbers = numbers.map(text).collect::<BTreeSet<_>>().len();
    let odd = odd.map(text).collect::<BTreeSet<_>>().len();
    numbers > FEW_NUMBERS.min(sheet.rows() / 2) && numbers > 3 * odd
}

/// Checks that a set with this many rows and inputs is within the limits.
pub(super) fn check_size(sheet: &Sheet, inputs: usize, rows: usize) -> Result<(), DataError> {
    if inputs > MAX_PIXELS {
        let inputs = counted(inputs, "input");
        let most = thousands(MAX_PIXELS as u64);
        let reason = format!("{inputs}, where the limit is {most}; use fewer columns");
        return Err(sheet.error_at(None, None, reason));
    }
    limits::set_bytes(rows, inputs)
        .map(drop)
        .map_err(|limit| sheet.error_at(None, None, limit.to_string()))
}

/// Fewer rows cannot be learnt from.
const MIN_ROWS: usize = 5;

/// Longer texts are no categories.
const MAX_TEXT_BYTES: usize = 200;

/// How many inputs a column may have.
#[derive(Clone, Copy, Debug)]
struct Detail {
    /// With fewer than two, numbers are standardised.
    ramps: usize,
    categories: usize,
    words: usize,
}

/// What a column holds, and the inputs that keep most of it.
#[derive(Debug)]
enum Profile {
    Numbers {
        standardised: Column,
        distribution: Distribution,
    },
    /// The most frequent come first.
    Categories {
        name: String,
        texts: Vec<String>,
    },
    /// The most frequent come first.
    Words {
        name: String,
        words: Vec<String>,
    },
    FreeText {
        name: String,
    },
}

impl Profile {
    /// `None` for a constant.
    fn of_numbers(name: &str, mut numbers: Vec<f64>) -> Option<Self> {
        // Sums must not depend on the order of the rows.
        numbers.sort_unstable_by(f64::total_cmp);
        let standardised = Column::of(name, None, &numbers)?;
        Some(Self::Numbers { standardised, distribution: Distribution::of(numbers)? })
    }

    fn inputs(&self, detail: Detail) -> Vec<Column> {
        match self {
            Self::Numbers { standardised, .. } if detail.ramps < 2 => vec![standardised.clone()],
            Self::Numbers { standardised, distribution } => {
                distribution.ramps(&standardised.name, detail.ramps)
            }
            Self::FreeText { name } => vec![Column::placeholder(name)],
            Self::Words { name, words } => {
                Column::from_words(name, &words[..words.len().min(detail.words)])
            }
            Self::Categories { name, texts } => {
                let mut kept: Vec<_> = texts.iter().take(detail.categories).collect();
                kept.sort();
                kept.into_iter().map(|text| Column::indicator(name, text)).collect()
            }
        }
    }
}
