//! Checks of class names that hold for tables, lists of labels and folders alike.

use std::collections::BTreeMap;

use crate::text::{folded, has_word, shown, words};

/// With more different numbers, a label may be a quantity.
pub(crate) const MANY_LABELS: usize = 20;

/// Words in the names of columns that hold classes or codes.
const CLASS_WORDS: &str = "label labels class classes classname category categories type kind digit letter \
                           character code id zip species cluster subject klasse classe clase";

/// Words in the names of columns that hold amounts.
const QUANTITY_WORDS: &str = "price cost amount age weight height length salary income count quantity \
                              score points year years days minutes sales value temperature rings";

/// Numbered classes have at least this share of the mean number of samples each, as one in so many.
const RAREST_CLASS: usize = 4;

/// Names two classes that are probably one.
pub(crate) fn twin_remark(names: &[String]) -> Option<String> {
    let mut seen = BTreeMap::new();
    names.iter().find_map(|name| {
        let other = seen.insert(folded(name.trim_end_matches('.')), name)?;
        let one = shown(other);
        let other = shown(name);
        Some(format!("`{one}` and `{other}` are two classes (spell them alike if they are one)"))
    })
}

/// Why a column with these labels, each with its number of samples, is refused as a quantity; `None` if it is not.
pub(crate) fn quantity_refusal(column: &str, labels: &BTreeMap<String, usize>) -> Option<String> {
    // Leading zeros make a code.
    let number =
        |label: &String| label.parse::<i64>().ok().filter(|number| number.to_string() == *label);
    let numbers: Vec<i64> = labels.keys().map(number).collect::<Option<_>>()?;
    let is_named = |list| words(column).iter().any(|word| has_word(list, word));
    if numbers.len() <= MANY_LABELS || is_named(CLASS_WORDS) {
        return None;
    }
    let least = *numbers.iter().min()?;
    let most = *numbers.iter().max()?;
    let samples: usize = labels.values().sum();
    let are_numbered = matches!(least, 0 | 1) && most.abs_diff(least) + 1 == numbers.len() as u64;
    let are_even = labels.values().all(|count| count * RAREST_CLASS * labels.len() >= samples);
    (is_named(QUANTITY_WORDS) || !are_numbered || !are_even).then(|| {
        let count = numbers.len();
        format!(
            "its {count} different numbers from {least} to {most} look like a quantity, which cannot be \
             learnt (regression); sort them into a few ranges, or if they are classes, name the column \
             `label` or give --classes {count}"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_numbers_are_a_quantity_unless_they_are_named_or_numbered_as_classes() {
        let refused = |column, numbers: std::ops::Range<i64>, count: fn(i64) -> usize| {
            quantity_refusal(
                column,
                &numbers.map(|number| (number.to_string(), count(number))).collect(),
            )
            .is_some()
        };
        assert!(refused("Price", 1..70, |_| 20));
        assert!(refused("x", 18..80, |_| 20), "classes are numbered from 0 or 1");
        assert!(refused("target", 0..40, |at| 1 + at as usize), "a quantity has rare ends");
        assert!(!refused("target", 0..40, |_| 10));
        assert!(!refused("ClassId", 5..48, |at| at as usize));
        assert!(!refused("age", 15..23, |_| 20), "a few values can be learnt");
    }
}
