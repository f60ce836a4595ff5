//! What a column holds, and the inputs that keep most of it.

use std::collections::{BTreeMap, HashMap};

use crate::{
    column::{Column, ramps::Distribution},
    text::folded,
};

/// With more different texts, only those that are frequent enough to be learnt are kept.
pub(super) const FEW_TEXTS: usize = 64;
const MIN_ROWS: usize = 5;

/// Longer texts are no categories.
pub(super) const MAX_TEXT_BYTES: usize = 200;

/// How many inputs a column may have.
#[derive(Clone, Copy, Debug)]
pub(super) struct Detail {
    /// With fewer than two, numbers are standardised.
    pub(super) ramps: usize,
    pub(super) categories: usize,
}

#[derive(Debug)]
pub(super) enum Profile {
    Numbers {
        standardised: Column,
        distribution: Distribution,
    },
    /// The most frequent come first.
    Categories {
        name: String,
        texts: Vec<String>,
    },
    FreeText {
        name: String,
    },
}

/// Texts that differ only in case.
#[derive(Default)]
struct Category<'a> {
    rows: usize,
    /// The most frequent spelling, and the rows that have it.
    spelling: &'a str,
    rows_so_spelt: usize,
}

impl Profile {
    /// `None` for a constant.
    pub(super) fn of_numbers(name: &str, mut numbers: Vec<f64>) -> Option<Self> {
        // Sums must not depend on the order of the rows.
        numbers.sort_unstable_by(f64::total_cmp);
        let standardised = Column::of(name, None, &numbers)?;
        Some(Self::Numbers { standardised, distribution: Distribution::of(numbers)? })
    }

    /// Texts that differ only in case are one category, under its most frequent spelling.
    pub(super) fn of_texts<'a>(
        name: &str,
        texts: impl Iterator<Item = &'a str>,
    ) -> Result<Self, &'static str> {
        let mut spellings = HashMap::<&str, usize>::new();
        let mut rows = 0;
        for text in texts {
            *spellings.entry(text).or_default() += 1;
            rows += 1;
        }
        let mut merged = BTreeMap::<String, Category<'_>>::new();
        for (text, count) in spellings {
            let category = merged.entry(folded(text)).or_default();
            category.rows += count;
            if (count, text) > (category.rows_so_spelt, category.spelling) {
                category.spelling = text;
                category.rows_so_spelt = count;
            }
        }
        if merged.len() < 2 {
            return Err(super::CONSTANT);
        }
        let are_few = merged.len() <= FEW_TEXTS && merged.len() * 2 <= rows;
        let mut kept = Vec::from_iter(merged.into_values());
        kept.retain(|category| {
            (are_few || category.rows >= MIN_ROWS) && category.spelling.len() <= MAX_TEXT_BYTES
        });
        if kept.iter().map(|category| category.rows).sum::<usize>() * 10 < rows {
            return Err(super::VARIED);
        }
        kept.sort_by_key(|category| std::cmp::Reverse(category.rows));
        let texts = kept.into_iter().map(|category| category.spelling.to_owned()).collect();
        Ok(Self::Categories { name: name.to_owned(), texts })
    }

    pub(super) fn inputs(&self, detail: Detail) -> Vec<Column> {
        match self {
            Self::Numbers { standardised, .. } if detail.ramps < 2 => vec![standardised.clone()],
            Self::Numbers { standardised, distribution } => {
                distribution.ramps(&standardised.name, detail.ramps)
            }
            Self::FreeText { name } => vec![Column::placeholder(name)],
            Self::Categories { name, texts } => {
                let mut kept: Vec<_> = texts.iter().take(detail.categories).collect();
                kept.sort();
                kept.into_iter().map(|text| Column::indicator(name, text)).collect()
            }
        }
    }
}
