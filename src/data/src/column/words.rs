//! Free text without an encoder: one indicator for each frequent word, known as a bag of words.
//!
//! Rule: stored models depend on how a text is split into words, so that never changes.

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
        if !letter.is_alphanumeric() && !is_combining_mark(letter) {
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
pub(crate) fn frequent<'a>(texts: impl Iterator<Item = &'a str>, least: usize) -> Vec<String> {
    let mut counts = HashMap::<String, usize>::new();
    let mut rows = 0;
    for text in texts {
        rows += 1;
        for word in words_in(text) {
            *counts.entry(word).or_default() += 1;
        }
    }

    let mut kept = Vec::new();
    for (word, count) in counts {
        if count >= least && rows - count >= least {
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
        assert_eq!(words("7月東京 ok"), "7 ok 京 月 東");
        assert_eq!(words(&format!("{} first{}last", "x".repeat(65), " ".repeat(4000))), "first");
    }

    #[test]
    fn rare_and_constant_words_are_left_out() {
        let texts = ["card b a", "card a c c", "card a", "card b", "card"];
        assert_eq!(frequent(texts.into_iter(), 2), ["a", "b"]);
    }
}
