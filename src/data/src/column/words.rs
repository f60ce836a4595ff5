//! Free text without an encoder: one indicator for each frequent word, known as a bag of words.
//!
//! Rule: stored models depend on how a text is split into words, so that never changes. Only letters that Unicode adds later can
//! differ, because the standard library says what a letter is.

use std::{
    cmp::Reverse,
    collections::{BTreeSet, HashMap},
};

use unicode_normalization::char::is_combining_mark;

use super::Column;
use crate::text::{folded, is_unspaced};

/// Precedes the word in [`Column::text`]. No category begins with a space.
const MARK: &str = " word ";

/// Characters of a text that are read.
const MAX_LETTERS: usize = 4000;

/// Longer runs of letters are codes.
const MAX_WORD_BYTES: usize = 64;

/// Different words that are counted at a time. Logs and hashes can have millions.
const MAX_COUNTED: usize = 1 << 18;

impl Column {
    /// An input that says whether the text in a column has this word.
    fn from_word(name: &str, word: &str) -> Self {
        Self::indicator(name, &format!("{MARK}{word}"))
    }

    /// The inputs of a column. Without words it gets one for the empty word, which no text has: a model must still
    /// say that the column is text, because the split depends on that.
    pub(crate) fn from_words(name: &str, words: &[String]) -> Vec<Self> {
        if words.is_empty() {
            return vec![Self::from_word(name, "")];
        }
        words.iter().map(|word| Self::from_word(name, word)).collect()
    }

    /// The word whose presence in a text this input indicates, if it is such an input.
    pub fn word(&self) -> Option<&str> {
        self.text.as_deref()?.strip_prefix(MARK)
    }

    /// How many of these inputs stand for a word.
    #[doc(hidden)]
    pub fn count_words(inputs: &[Self]) -> usize {
        inputs.iter().filter_map(Self::word).filter(|word| !word.is_empty()).count()
    }

    /// Whether it comes from free text, through an encoder or as a word.
    #[doc(hidden)]
    pub fn reads_text(&self) -> bool {
        self.is_free_text() || self.word().is_some()
    }

    /// The names of the columns whose inputs [read text](Self::reads_text).
    pub(crate) fn names_read_as_text(inputs: &[Self]) -> Vec<String> {
        let texts = Self::grouped(inputs).filter(|column| column[0].reads_text());
        texts.map(|column| column[0].name.clone()).collect()
    }
}

/// The runs of letters, their marks and digits, in lower case. In scripts without spaces, each character is a word.
pub(crate) fn words_in(text: &str) -> BTreeSet<String> {
    let start = String::from_iter(text.chars().take(MAX_LETTERS));
    let mut spaced = String::new();
    // The Turkish capital `İ` keeps its dot as a mark in lower case.
    for letter in folded(&start).replace("i\u{307}", "i").chars() {
        let is_in_word = if is_combining_mark(letter) && !is_unspaced(letter) {
            let is_emoji_selector = matches!(letter, '\u{fe00}'..='\u{fe0f}');
            !is_emoji_selector && spaced.ends_with(|last| last != ' ')
        } else {
            letter.is_alphanumeric() || is_combining_mark(letter)
        };

        if !is_in_word {
            spaced.push(' ');
        } else if is_unspaced(letter) {
            spaced.extend([' ', letter, ' ']);
        } else {
            spaced.push(letter);
        }
    }
    let words = spaced.split_whitespace().filter(|word| word.len() <= MAX_WORD_BYTES);
    words.map(str::to_owned).collect()
}

/// The words that at least `least` of the texts have, and that as many lack. The most frequent come first.
pub(crate) fn frequent(texts: &[&str], least: usize) -> Vec<String> {
    frequent_with_counters(texts, least, MAX_COUNTED)
}

/// Finds candidates by the Misra-Gries algorithm, and then counts them exactly.
fn frequent_with_counters(texts: &[&str], least: usize, counters: usize) -> Vec<String> {
    let mut counts = HashMap::<String, usize>::new();
    let mut total = 0;
    let mut has_overflowed = false;
    for word in texts.iter().copied().flat_map(words_in) {
        total += 1;
        *counts.entry(word).or_default() += 1;
        if counts.len() > counters {
            has_overflowed = true;
            counts.retain(|_, count| {
                *count -= 1;
                *count > 0
            });
        }
    }

    counts.values_mut().for_each(|count| *count = 0);
    for word in texts.iter().copied().flat_map(words_in) {
        if let Some(count) = counts.get_mut(&word) {
            *count += 1;
        }
    }

    // Whether a rarer word is a candidate depends on the order of the texts.
    let always_found = if has_overflowed { total / counters + 1 } else { 0 };
    let mut kept = Vec::new();
    for (word, count) in counts {
        if count >= least.max(always_found) && texts.len() - count >= least {
            kept.push((Reverse(count), word));
        }
    }
    kept.sort_unstable();
    kept.into_iter().map(|(_, word)| word).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_runs_of_letters_and_digits() {
        let words = |text: &str| Vec::from_iter(words_in(text)).join(" ");
        assert_eq!(words("POS*Café-NOIR 4711, cafe\u{301} ＡＢＣ"), "4711 abc café noir pos");
        assert_eq!(words("İstanbul, Istanbul: नमस्ते"), "istanbul नमस्ते");
        assert_eq!(words("⚠️Overdue ❤️ don´t 1️⃣"), "1 don overdue t");
        assert_eq!(words("ดี"), "ด \u{e35}");
        assert_eq!(words("7月東京 ok"), "7 ok 京 月 東");
        assert_eq!(words(&format!("{} first{}last", "x".repeat(65), " ".repeat(4000))), "first");
    }

    #[test]
    fn rare_and_constant_words_are_left_out() {
        let texts = ["card b a", "card a c c", "card a", "card b", "card"];
        assert_eq!(frequent(&texts, 2), ["a", "b"]);
    }

    #[test]
    fn few_counters_find_the_frequent_words_in_any_order() {
        let text = |at: usize| format!("id{at} code{at} half{} rare{}", at % 2, at / 5);
        let texts = Vec::from_iter((0..200).map(text));
        let mut texts = Vec::from_iter(texts.iter().map(String::as_str));
        for _ in 0..10 {
            assert_eq!(frequent_with_counters(&texts, 2, 20), ["half0", "half1"]);
            texts.rotate_left(37);
        }
    }
}
