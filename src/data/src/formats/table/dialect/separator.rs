//! Detects the separator and the quote character. A pair under which the text is valid CSV wins, and otherwise the one
//! that gives the most even rows and the cleanest cells.

use super::{
    parsed::Expected,
    records::{NO_SEPARATOR, Records, Syntax},
};
use crate::{formats::numeral::Numeral, label::vocabulary::most_frequent, text::folded};

/// Candidates and their weights: colons and spaces also occur in times and text. The first wins a tie.
const SEPARATORS: [(u8, f64); 6] =
    [(b'\t', 1.0), (b';', 1.0), (b',', 1.0), (b'|', 1.0), (b' ', 0.7), (b':', 0.7)];

const USUAL_SEPARATORS: [char; 4] = ['\t', ';', ',', '|'];

/// Rows and bytes that are tried with each separator.
const SAMPLE_ROWS: usize = 1000;
const SAMPLE_BYTES: usize = 4 << 20;

/// The weight of a separator that also suits the first row.
const FIRST_ROW: f64 = 1.3;

/// The syntax of `text`, and the text without Excel's line `sep=`.
pub(super) fn detect<'a>(text: &'a str, expected: &Expected) -> (Syntax, &'a str) {
    let first = text.split(['\n', '\r']).next().unwrap_or_default();
    let (separators, text) = match declared(first) {
        // The line's end stays, so that lines keep their numbers.
        Some(separator) => (vec![(separator, 1.0)], &text[first.len()..]),
        None if expected.names.iter().any(|name| name == first.trim())
            || has_one_name(text, expected) =>
        {
            (Vec::new(), text)
        }
        None => (SEPARATORS.to_vec(), text),
    };

    let sample = &text[..text.floor_char_boundary(SAMPLE_BYTES)];
    let read = if sample.len() < text.len() { Records::from_prefix } else { Records::of };
    let mut best = Syntax { separator: NO_SEPARATOR, quote: b'"', width: 1, is_standard: true };
    let mut best_rank = (false, 0.0);
    let quotes: &[u8] = if sample.contains('"') { b"\"" } else { b"\"'" };
    for (separator, weight) in separators {
        for &quote in quotes {
            let mut syntax = Syntax { separator, quote, width: 0, is_standard: quote == b'"' };
            let mut records = read(sample, syntax, SAMPLE_ROWS);
            let found = records.quotes();
            if syntax.is_standard && found.faults > found.multiline_cells / 2 {
                syntax.is_standard = false;
                records = read(sample, syntax, SAMPLE_ROWS);
            }
            let (score, width) = score(&records);
            let is_usual = USUAL_SEPARATORS.contains(&separator.into());
            // Sentences below a single name are one column.
            if score == 0.0
                || (!is_usual
                    && records.width(0) == 1
                    && !is_even(&records, records.count() / 2, width))
            {
                continue;
            }
            let is_valid =
                syntax.is_standard && found.faults == 0 && is_usual && is_even(&records, 0, width);
            let rank = (is_valid, score * weight);
            if rank > best_rank {
                best = Syntax { width, ..syntax };
                best_rank = rank;
            }
        }
    }
    (best, text)
}

/// Whether all rows from `first` on have this width.
fn is_even(records: &Records, first: usize, width: usize) -> bool {
    (first..records.count()).all(|row| records.width(row) == width)
}

/// Whether the only column that a model reads is alone in the header.
fn has_one_name(text: &str, expected: &Expected) -> bool {
    let [name] = &expected.names[..] else { return false };
    let is_name = |cell: &str| folded(cell.trim().trim_matches('"')) == folded(name);
    let mut lines = text.split(['\n', '\r']).take(SAMPLE_ROWS);
    expected.is_question
        && !expected.are_numbered
        && lines
            .find(|line| is_name(line) || line.split(USUAL_SEPARATORS).any(is_name))
            .is_some_and(is_name)
}

/// The separator that a line such as `sep=;` declares.
fn declared(line: &str) -> Option<u8> {
    match line.trim_start_matches('"').to_ascii_lowercase().strip_prefix("sep=")?.as_bytes() {
        [b'\\', b't', ..] => Some(b'\t'),
        [separator, ..] if separator.is_ascii() && *separator != b'"' => Some(*separator),
        _ => None,
    }
}

/// How much these records look like a table, and their usual width.
fn score(records: &Records) -> (f64, usize) {
    let rows = (0..records.count()).filter(|&row| {
        let first = records.cell(row, 0);
        first != "#" && !first.starts_with("# ")
    });
    let split = rows.clone().filter(|row| records.width(*row) > 1);
    let Some((width, equal)) = most_frequent(split.clone().map(|row| records.width(row))) else {
        return (0.0, 1);
    };
    let uniformity = (equal + split.clone().count()) as f64 / (2 * rows.clone().count()) as f64;
    let cells = split.flat_map(|row| records.cells(row));
    let clean = cells.clone().map(cleanness).sum::<f64>() / cells.count() as f64;
    let suits_first = rows.take(1).all(|row| records.width(row) == width);
    (uniformity * (0.5 + clean) * if suits_first { FIRST_ROW } else { 1.0 }, width)
}

fn cleanness(cell: &str) -> f64 {
    if cell.contains(['\t', ';', '|']) {
        0.0
    } else if cell.contains(',') && !Numeral::is_number(cell) {
        0.5
    } else {
        1.0
    }
}
