//! Measures whether texts predict a column, without an encoder: each word votes with what it meant in the other rows.

use std::collections::{BTreeMap, BTreeSet};

use crate::text::words;

/// Rows that are examined, and characters of each.
const MAX_ROWS: usize = 1000;
const MAX_LETTERS: usize = 400;

/// Standard errors by which the right answers have to exceed chance.
const SIGNIFICANCE: f64 = 3.5;

type Counts<'a> = BTreeMap<&'a str, f64>;

/// Cohen's kappa of the leave-one-out answers: 1 if all are right, and 0 unless they clearly beat chance.
/// A row is a text and its label.
pub(crate) fn agreement<'a>(rows: impl Iterator<Item = (&'a str, &'a str)>) -> f64 {
    let words_of =
        |text: &str| BTreeSet::from_iter(words(&String::from_iter(text.chars().take(MAX_LETTERS))));
    let labelled = rows.filter(|(_, label)| !label.is_empty()).take(MAX_ROWS);
    // A copy of a text would give its label away.
    let rows = BTreeMap::from_iter(labelled.map(|(text, label)| (words_of(text), label)));
    let count = rows.len() as f64;
    let mut priors = Counts::new();
    let mut by_word = BTreeMap::<&String, Counts<'_>>::new();
    for (words, label) in &rows {
        *priors.entry(label).or_default() += 1.0 / count;
        for word in words {
            *by_word.entry(word).or_default().entry(label).or_default() += 1.0;
        }
    }
    let mut right = 0.0;
    let mut by_chance = 0.0;
    for (words, label) in &rows {
        let mut votes = Counts::new();
        for counts in words.iter().map(|word| &by_word[word]) {
            let total: f64 = counts.values().sum();
            for (class, rows) in counts {
                let excess = (rows - f64::from(class == label)) / total - priors[class];
                if excess > 0.0 {
                    *votes.entry(class).or_default() += excess * excess;
                }
            }
        }
        if let Some((answer, _)) =
            votes.into_iter().max_by(|(_, one), (_, other)| one.total_cmp(other))
        {
            right += f64::from(answer == *label);
            by_chance += priors[answer];
        }
    }
    let error = (by_chance * (1.0 - by_chance / count)).max(1.0).sqrt();
    if right - by_chance > SIGNIFICANCE * error {
        (right - by_chance) / (count - by_chance)
    } else {
        0.0
    }
}
