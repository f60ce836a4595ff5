//! Which categories a column has, and which of them a cell means.
//!
//! Rule: spellings are one category only if all but one are too rare to be learnt.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
};

use super::{CONSTANT, MAX_TEXT_BYTES, MIN_ROWS, VARIED};
use crate::{
    column::Column,
    formats::table::{missing::UNKNOWN, sheet::Sheet},
    label::{columns::flag, vocabulary::is_missing},
    text::folded,
};

/// With more different texts, only those that are frequent enough to be learnt are kept.
pub(super) const FEW_TEXTS: usize = 64;

/// What the spellings of one text, or of a missing value, have in common.
fn likeness(cell: &str) -> String {
    if is_missing(cell) { String::new() } else { folded(cell) }
}

/// The categories of a column in these rows, the most frequent first. That of missing cells is empty.
pub(super) fn of_column(
    sheet: &Sheet,
    column: usize,
    rows: &[usize],
) -> Result<Vec<String>, &'static str> {
    let mut counts = HashMap::<&str, usize>::new();
    for &row in rows {
        let cell = sheet.cell(row, column);
        *counts.entry(if cell == UNKNOWN { "" } else { cell }).or_default() += 1;
    }

    let mut found =
        if sheet.has_categories_by_file(column) { Vec::from_iter(counts) } else { merged(counts) };
    if found.len() < 2 {
        return Err(CONSTANT);
    }
    let are_few = found.len() <= FEW_TEXTS && found.len() * 2 <= rows.len();
    found.retain(|(text, count)| (are_few || *count >= MIN_ROWS) && text.len() <= MAX_TEXT_BYTES);
    if found.iter().map(|(_, count)| count).sum::<usize>() * 10 < rows.len() {
        return Err(VARIED);
    }
    found.sort_by_cached_key(|(text, count)| (Reverse(*count), folded(text), *text));
    Ok(found.into_iter().map(|(text, _)| text.to_owned()).collect())
}

/// Adds the rows of each rare spelling to the usual one.
fn merged(counts: HashMap<&str, usize>) -> Vec<(&str, usize)> {
    let mut alike = BTreeMap::<String, Vec<(&str, usize)>>::new();
    for (text, count) in counts {
        alike.entry(likeness(text)).or_default().push((text, count));
    }

    let mut all = Vec::new();
    for (likeness, mut spellings) in alike {
        spellings.sort_by_key(|(text, count)| (text.is_empty(), *count, *text));
        let Some((usual, mut rows)) = spellings.pop() else { continue };
        for (text, count) in spellings {
            if count >= MIN_ROWS { all.push((text, count)) } else { rows += count }
        }
        all.push((if likeness.is_empty() { "" } else { usual }, rows));
    }
    all
}

/// Finds the input of a cell among those of a column.
#[derive(Clone)]
pub(in crate::formats::table) struct Categories {
    exact: HashMap<String, usize>,
    /// `None` where a new spelling could mean several.
    alike: HashMap<String, Option<usize>>,
    by_number: HashMap<u64, usize>,
    /// Those for no and for yes.
    by_flag: [Option<usize>; 2],
}

impl Categories {
    pub(in crate::formats::table) fn of(inputs: &[Column]) -> Self {
        // In reverse, so that the first of equal keys wins.
        let texts = inputs.iter().enumerate().rev();
        let texts = texts.map(|(at, input)| (input.text.as_deref().unwrap_or_default(), at));
        let mut alike = HashMap::new();
        for (text, at) in texts.clone().filter(|(text, _)| text.is_empty() || !is_missing(text)) {
            alike.entry(likeness(text)).and_modify(|only| *only = None).or_insert(Some(at));
        }

        // Among 0, 1 and 2, a 1 does not say yes.
        let are_flags =
            texts.clone().all(|(text, _)| is_missing(text) || yes_or_no(text).is_some());
        let [no, yes] = [false, true].map(|wanted| {
            let found =
                texts.clone().rfind(|(text, _)| are_flags && yes_or_no(text) == Some(wanted));
            found.map(|(_, at)| at)
        });
        Self {
            exact: texts.clone().map(|(text, at)| (text.to_owned(), at)).collect(),
            by_number: texts.filter_map(|(text, at)| Some((key(text.parse().ok()?), at))).collect(),
            // A form leaves a box that is not ticked empty.
            by_flag: [no.or(yes.and(alike.get("").copied().flatten())), yes],
            alike,
        }
    }

    /// Without an exact match, case is ignored, 2.0 equals 2, and `true` equals 1 and `yes`.
    pub(in crate::formats::table) fn find(
        &self,
        sheet: &Sheet,
        row: usize,
        column: usize,
    ) -> Option<usize> {
        let cell = sheet.cell(row, column);
        let spelt = self.exact.get(cell).or_else(|| self.alike.get(&likeness(cell))?.as_ref());
        let found = spelt.or_else(|| self.by_number.get(&key(sheet.number(row, column)?)));
        found.copied().or_else(|| self.by_flag[usize::from(yes_or_no(cell)?)])
    }
}

fn key(number: f64) -> u64 {
    // Adding 0 turns -0 into 0.
    (number + 0.0).to_bits()
}

/// As [`flag`], in any case, and also as the single letters that databases write.
pub(in crate::formats::table) fn yes_or_no(cell: &str) -> Option<bool> {
    match &*folded(cell) {
        "t" | "y" | "1,0" => Some(true),
        "f" | "n" | "0,0" => Some(false),
        other => flag(other),
    }
}
