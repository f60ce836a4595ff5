//! Tells free text from categories, names, ids, paths and addresses.

use std::collections::BTreeSet;

use crate::{
    column::dates::DatePart,
    label::vocabulary::{announces_text, count_filled, ends_in, is_id},
    text::is_unspaced,
};

/// Cells that are examined, and characters of each.
const MAX_CELLS: usize = 1000;
const MAX_LETTERS: usize = 400;

/// A column with text in fewer rows than one in so many is not worth a download.
const RARE: usize = 50;

/// Mean words of a cell: with a header that announces text, for phrases in lower case, and for any sentences.
const ANNOUNCED_WORDS: f64 = 1.5;
const PHRASE_WORDS: f64 = 2.5;
const SENTENCE_WORDS: f64 = 6.0;

/// Mean words of a cell that make it text despite a header that announces something else. `email` may have the mail itself.
const PROSE_WORDS: f64 = 12.0;

/// Fewer different sentences are the choices of a form.
const MIN_SENTENCES: usize = 12;

/// Sentences are fixed if there are at most so many, and nine rows in ten have one that has so many rows.
const MAX_FIXED: usize = 256;
const FIXED_ROWS: usize = 4;

const OTHER_HEADERS: &str = "name names firstname lastname fullname surname username author authors customer company \
    address street city location path filepath file filename folder url link useragent agent adresse nombre nom 姓名 地址";

fn is_path(cell: &str) -> bool {
    let first = cell.split(' ').next().unwrap_or_default();
    let has_extension = cell.rsplit_once('.').is_some_and(|(_, ending)| {
        (2..=4).contains(&ending.len()) && ending.bytes().all(|byte| byte.is_ascii_alphanumeric())
    });
    let is_absolute = first.starts_with(['/', '\\']) || first.get(1..3) == Some(":\\");
    is_absolute
        || (has_extension
            && (first.contains(['/', '\\']) || cell.split(' ').count() <= SENTENCE_WORDS as usize))
}

#[derive(Default)]
struct WordCount {
    all: usize,
    capitalized: usize,
}

impl WordCount {
    fn add(&mut self, cell: &str) {
        let start: String = cell.chars().take(MAX_LETTERS).collect();
        for token in start.split_whitespace().filter(|token| !token.contains("://")) {
            let word = token.trim_matches(|letter: char| !letter.is_alphanumeric());
            let unspaced = word.chars().filter(|letter| is_unspaced(*letter)).count();
            let is_code =
                word.contains(|letter: char| letter.is_numeric() || "/\\@_=".contains(letter));
            if unspaced > 0 {
                self.all += unspaced / 2;
            } else if !word.is_empty() && !is_code {
                self.all += 1;
                self.capitalized += usize::from(word.starts_with(char::is_uppercase));
            }
        }
    }
}

/// The mean number of words in the cells of a column, if it is free text. Missing cells are empty.
pub(in crate::formats::table) fn mean_words<'a>(
    name: &str,
    cells: impl Iterator<Item = &'a str>,
) -> Option<f64> {
    Wording::new(cells).filter(|wording| wording.is_text(name)).map(|wording| wording.mean)
}

/// Whether nearly all cells recur, as the messages of a machine do. New rows will then have the same ones.
pub(in crate::formats::table) fn recurs<'a>(cells: impl Iterator<Item = &'a str>) -> bool {
    let counts = count_filled(cells);
    let fixed = Vec::from_iter(counts.values().copied().filter(|rows| *rows >= FIXED_ROWS));
    fixed.len() <= MAX_FIXED
        && fixed.iter().sum::<usize>() * 10 >= counts.values().sum::<usize>() * 9
}

/// What the cells of a column are like, if they have several words.
pub(super) struct Wording {
    pub(super) mean: f64,
    pub(super) is_varied: bool,
    distinct: usize,
    are_phrases: bool,
}

impl Wording {
    pub(super) fn new<'a>(cells: impl Iterator<Item = &'a str>) -> Option<Self> {
        let mut rows = 0;
        let cells =
            cells.take(RARE * MAX_CELLS).inspect(|_| rows += 1).filter(|cell| !cell.is_empty());
        let cells = Vec::from_iter(cells.take(MAX_CELLS));

        let mut count = WordCount::default();
        for cell in &cells {
            if cell.contains(char::is_alphabetic) && !is_path(cell) {
                count.add(cell);
            }
        }

        let mean = count.all as f64 / cells.len().max(1) as f64;
        if mean < ANNOUNCED_WORDS
            || cells.len() * RARE < rows
            || DatePart::all_of(&cells, None).is_some()
        {
            return None;
        }

        let distinct = BTreeSet::from_iter(&cells).len();
        let is_varied = distinct > 1 && distinct * 2 > cells.len();
        let are_phrases = mean >= PHRASE_WORDS && count.capitalized * 3 <= count.all * 2;
        Some(Self { mean, is_varied, distinct, are_phrases })
    }

    pub(super) fn is_text(&self, name: &str) -> bool {
        let Self { mean, is_varied, distinct, are_phrases } = *self;
        if is_id(name) || ends_in(name, OTHER_HEADERS) {
            mean >= PROSE_WORDS && are_phrases && is_varied
        } else if mean >= SENTENCE_WORDS || (announces_text(name) && are_phrases) {
            is_varied || distinct >= MIN_SENTENCES
        } else {
            is_varied && (are_phrases || announces_text(name))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 200 cells, in which `*` stands for one of `kinds` words.
    fn is_text(name: &str, pattern: &str, kinds: u8) -> bool {
        let word =
            |kind: u8| String::from_iter([b'a' + kind % 26, b'a' + kind / 26].map(char::from));
        let cells = Vec::from_iter((0..200).map(|row| pattern.replace('*', &word(row % kinds))));
        mean_words(name, cells.iter().map(String::as_str)).is_some()
    }

    #[test]
    fn sentences_in_any_script_are_text() {
        for (name, pattern, kinds) in [
            ("v2", "my * is broken", 200),
            ("message", "my * is broken", 20),
            ("x", "PUMP * LEAKS AT THE LOWER SEAL", 200),
            ("Headline", "Markets Fall Again*", 200),
            ("内容", "我的订单*还没有到请帮我查一下", 200),
            ("отзыв", "очень хороший * товар", 200),
            ("email", "see https://example.org/* for\nthe invoice 😀", 200),
        ] {
            assert!(is_text(name, pattern, kinds), "{pattern}");
        }
    }

    #[test]
    fn categories_names_ids_paths_and_addresses_are_not() {
        for (name, pattern, kinds) in [
            ("answer", "I neither agree nor disagree with *", 5),
            ("job", "head of * sales", 70),
            ("x", "Family*, Mrs. Given Second (Maiden)", 200),
            ("full_name", "given van der *", 200),
            ("x", "550e8400-e29b-41d4-*", 200),
            ("x", "C:\\My files\\old tax forms\\copy of *", 200),
            ("x", "my scan of *.pdf", 200),
            ("title", "https://example.org/a-page-about-*", 200),
            ("email", "*@example.org", 200),
            ("Address", "12 rue de la *, Upper Town, North County", 200),
            ("message", "", 1),
        ] {
            assert!(!is_text(name, pattern, kinds), "{pattern}");
        }
    }
}
