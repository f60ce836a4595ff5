//! Signs that a target is not what the user takes it for. Each is a test of the values, whatever their language.

use std::collections::BTreeMap;

use super::{joined::is_sign, vocabulary::is_missing};
use crate::{
    source::remark::Remark,
    summary::counted,
    text::{folded, shown},
};

/// Samples that are needed to tell a recurring value from chance.
const MIN_RECURRING: usize = 3;

/// Different codes at one end of a range, as 98 and 99, at most.
const MAX_CODES: usize = 3;

/// The last value of a tail that just reaches below zero is rarer than one in so many.
const SAMPLES_PER_CODE: usize = 50;

/// A spike's distance is compared with the span of the nearest quarter of the other values, and at least of so many.
const MIN_NEAREST: usize = 10;

/// A run of samples without labels is no chance if it is less likely than e to the minus this.
const SURPRISE: f64 = 20.0;

/// Whether the targets of a test split are all the same, and so only stand in for the true ones.
pub(crate) fn are_placeholders<T: PartialEq>(mut targets: impl Iterator<Item = T>) -> bool {
    let first = targets.next();
    let count = targets.try_fold(1, |count, other| (Some(other) == first).then_some(count + 1));
    count >= Some(MIN_RECURRING)
}

pub(crate) fn placeholder_warning(split: &str) -> Remark {
    Remark::Doubt(format!(
        "all samples of {split} have the same target, so it is taken for a placeholder and not tested on (`ffp2p \
         predict` answers them)"
    ))
}

/// A value that recurs far from all others, or as the only negative one. Codes for "missing" do that.
pub(super) struct Spike {
    value: f64,
    samples: usize,
    /// Otherwise it may well be real, as a price of 0 or the limit of an insurance is.
    pub(super) is_likely_code: bool,
}

impl Spike {
    pub(super) fn among(mut numbers: Vec<f64>) -> Option<Self> {
        numbers.sort_unstable_by(f64::total_cmp);
        let mut values = Vec::from_iter(numbers.chunk_by(|one, other| one == other));
        let low = Self::at_start(&values, numbers.len());
        values.reverse();
        let both = [Self::at_start(&values, numbers.len()), low];
        both.into_iter().flatten().max_by_key(|spike| spike.is_likely_code)
    }

    /// `values` are sorted, and each has all its occurrences.
    fn at_start(values: &[&[f64]], all: usize) -> Option<Self> {
        for codes in 1..=MAX_CODES {
            let [spike, nearest, others @ ..] = values.get(codes - 1..)? else { return None };
            let further =
                others.get((others.len() / 4).max(MIN_NEAREST)).or(others.get(1..)?.last())?;
            let (value, samples) = (spike[0], spike.len());
            let gap = (value - nearest[0]).abs();
            let is_far = gap > 2.0 * (nearest[0] - further[0]).abs();
            let is_only_negative = value < 0.0 && nearest[0] >= 0.0 && others.len() > MIN_NEAREST;
            if samples < MIN_RECURRING || !(is_far || is_only_negative) {
                continue;
            }

            let is_remote = gap > 2.0 * (nearest[0] - others.last()?[0]).abs();
            let digits = value.to_string().replace('.', "");
            let is_nines =
                digits.len() > 1 && digits[..digits.len() - 1].bytes().all(|digit| digit == b'9');
            // Counts that change only little from value to value are those of an ordinary tail.
            let is_tail =
                samples * 2 <= nearest.len() * 3 && nearest.len() * 2 <= others[0].len() * 3;
            let is_likely_code = if value < 0.0 {
                is_far || (samples * SAMPLES_PER_CODE >= all && !is_tail)
            } else {
                value > nearest[0] && value > 0.0 && (is_nines || is_remote)
            };
            return Some(Self { value, samples, is_likely_code });
        }
        None
    }

    fn in_words(&self, column: &str) -> String {
        let (column, samples) = (shown(column), counted(self.samples, "sample"));
        format!("`{column}` is {} in {samples}, apart from all other values", self.value)
    }

    pub(super) fn warning(&self, column: &str) -> String {
        let (finding, column, value) = (self.in_words(column), shown(column), self.value);
        format!(
            "{finding}, and counts as such (if it means \"missing\", give --missing '{column}={value}')"
        )
    }

    pub(super) fn refusal(&self, column: &str) -> String {
        let (finding, column, value) = (self.in_words(column), shown(column), self.value);
        format!(
            "{finding}; if that means \"missing\", give --missing '{column}={value}', and if it is a real value, \
             --numeric '{column}'"
        )
    }
}

/// Tells of a long run of samples without labels, which nobody may have looked at. `sizes` count each sample's labels.
pub(super) fn unlabelled_run(sizes: &[usize], column: &str) -> Option<String> {
    let run = sizes.split(|size| *size > 0).map(<[_]>::len).max()?;
    let others = sizes.iter().filter(|size| **size == 0).count() - run;
    let chance = (others + 1) as f64 / (sizes.len() - run + 2) as f64;
    let column = shown(column);
    (run * 10 > sizes.len() && run as f64 * libm::log(chance) < -SURPRISE).then(|| {
        format!(
            "{} in a row have no label; if they are still to be labelled, give --missing '{column}=', and if they \
             have none, --missing '{column}=NA'",
            counted(run, "sample")
        )
    })
}

/// Warns of a label that is probably none of its own. `is_guessed` means that nobody has declared where labels end.
pub(super) fn odd_label<'a>(
    labels: impl Iterator<Item = &'a String>,
    is_guessed: bool,
) -> Option<String> {
    const ADVICE: &str = "--label-separator says what stands between labels";
    let mut by_words = BTreeMap::new();
    for label in labels {
        let name = shown(label);
        if is_guessed
            && (is_missing(label) || label.chars().all(|sign| sign.is_ascii_punctuation()))
        {
            return Some(format!(
                "`{name}` is learnt as a label (an empty cell says that there is none; {ADVICE})"
            ));
        }
        let lower = folded(label);
        let words = lower.split(|sign: char| is_guessed && is_sign(sign));
        let words = Vec::from_iter(words.filter(|word| !word.is_empty()).map(str::to_owned));
        if let Some(twin) = by_words.insert(words, shown(label)) {
            return Some(format!(
                "`{twin}` and `{name}` are two labels (spell them alike if they are one; {ADVICE})"
            ));
        }
    }

    for (words, name) in &by_words {
        let mut rest = &words[..];
        let mut parts = 0;
        while !rest.is_empty() {
            let length = (1..=rest.len().min(words.len() - 1))
                .rfind(|end| by_words.contains_key(&rest[..*end]));
            parts += usize::from(length.is_some());
            rest = &rest[length.unwrap_or(1)..];
        }
        if parts > 1 {
            return Some(format!(
                "the label `{name}` contains other labels, but is learnt as one of its own ({ADVICE})"
            ));
        }
    }
    None
}
