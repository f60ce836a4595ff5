//! Checks of class names that hold for tables, lists of labels and folders alike.

use std::collections::{BTreeMap, BTreeSet};

use super::joined::{first_joined, is_combination, without_brackets};
use crate::{
    source::{hints::Hints, remark::Remark},
    text::{folded, has_word, shown, words},
};

/// With more different numbers, a label may be a quantity.
pub(crate) const MANY_LABELS: usize = 20;

/// So many numbers with a single sample each may be a quantity too.
const MIN_SINGLES: usize = 5;

/// The length of a label in a list or a multilabel set, and of a header, which may be one.
pub(crate) const MAX_LABEL: usize = 255;

/// Words in the names of columns that hold classes or codes.
const CLASS_WORDS: &str = "label labels class classes classname category categories type kind digit letter \
                           character code id zip species cluster subject klasse classe clase";

/// Words in the names of columns that hold amounts.
const QUANTITY_WORDS: &str = "price cost amount age weight height length salary income count quantity \
                              score points year years days minutes sales value temperature rings";

/// Numbered classes have at least this share of the mean number of samples each, as one in so many.
const RAREST_CLASS: usize = 4;

/// What data sets write in place of a label that they withhold.
const MARKS: [&str; 8] = ["-1", "-1.0", "-99", "-99.0", "-100", "-100.0", "-999", "-999.0"];

/// What stands between the labels of one sample.
const JOINTS: [char; 7] = ['#', '|', ';', ',', '+', '/', ' '];

/// The cells that mean "no label" beside these training labels. In a scale such as -1, 0 and 1, each is a class.
pub(crate) fn unlabelled_marks(labels: &BTreeSet<&str>, hints: &Hints) -> Vec<&'static str> {
    let numbers = BTreeSet::from_iter(labels.iter().filter_map(|label| whole_number(label)));
    let known = BTreeSet::from_iter(hints.classes.iter().filter_map(|class| whole_number(class)));
    let mut marks = Vec::new();
    for text in MARKS {
        let Some(mark) = whole_number(text) else { continue };
        let others = Vec::from_iter(numbers.iter().copied().filter(|other| *other != mark));
        let stands_apart = match others[..] {
            [] => labels.len() != 2,
            [first @ (0 | 1), .., last] => {
                last.abs_diff(first) < 2 * others.len() as u64 && last != -mark
            }
            _ => false,
        };
        let is_class = known.contains(&mark)
            || (numbers.contains(&mark) && (hints.insists_on_classes() || !stands_apart));
        if !is_class {
            marks.push(text);
        }
    }
    marks
}

fn whole_number(label: &str) -> Option<i64> {
    label.trim_suffix(".0").parse().ok()
}

/// Remarks on classes that probably are none of their own.
pub(crate) fn class_remarks(names: &[String]) -> impl Iterator<Item = Remark> {
    let all = names.iter().map(|name| without_brackets(name)).collect();
    let combined =
        names.iter().find(|name| JOINTS.iter().any(|joint| is_combination(name, *joint, &all)));
    let combined = combined.or_else(|| first_joined(names)).map(|name| {
        Remark::Doubt(format!(
            "`{}` looks like several labels, but is learnt as a class of its own (--task multilabel learns each label)",
            shown(name)
        ))
    });
    twin_remark(names).map(Remark::Other).into_iter().chain(combined)
}

/// Names two classes that are probably one.
fn twin_remark(names: &[String]) -> Option<String> {
    let mut seen = BTreeMap::new();
    names.iter().find_map(|name| {
        let other = seen.insert(folded(name.trim_end_matches('.')), name)?;
        let one = shown(other);
        let other = shown(name);
        Some(format!("`{one}` and `{other}` are two classes (spell them alike if they are one)"))
    })
}

/// The digits of a label such as `120`, `1,5 kg` or `$12`, and what stands around them. Leading zeros make a code.
fn amount(label: &str) -> Option<[&str; 3]> {
    let start = label.find(|sign: char| sign.is_ascii_digit())?;
    let (before, rest) = label.split_at(start);
    let unit = rest.trim_start_matches(|sign: char| sign.is_ascii_digit() || ".,".contains(sign));
    let digits = &rest[..rest.len() - unit.len()];
    let is_code = matches!(digits.as_bytes(), [b'0', b'0'..=b'9', ..]);
    let is_name = before.contains(char::is_alphabetic) || unit.contains(char::is_numeric);
    (!is_code && !is_name).then(|| [before.trim_matches(['-', ' ']), digits, unit.trim()])
}

/// Whether many labels are nearly all amounts in one unit, and not just a numbering.
fn are_amounts(labels: &[&str]) -> bool {
    let mut by_unit = BTreeMap::<_, Vec<&str>>::new();
    for [before, digits, unit] in labels.iter().filter_map(|label| amount(label)) {
        by_unit.entry([before, unit]).or_default().push(digits);
    }
    by_unit.iter().any(|(unit, amounts)| {
        let is_rank = |digits: &&str| digits.parse().is_ok_and(|rank: usize| rank <= labels.len());
        let are_numbered = *unit == ["", ""] && amounts.iter().all(is_rank);
        amounts.len() > MANY_LABELS && amounts.len() * 10 >= labels.len() * 9 && !are_numbered
    })
}

/// Warns of classes that look like a quantity, although nothing else says that they are one.
pub(crate) fn quantity_remark(names: &[String]) -> Option<String> {
    are_amounts(&names.iter().map(String::as_str).collect::<Vec<_>>()).then(|| {
        format!(
            "the {} classes look like a quantity, but are learnt as unrelated names (--task \
             regression learns the number in a column)",
            names.len()
        )
    })
}

/// Says that a quantity is learnt although nobody has asked for that.
pub(crate) fn regression_remark(column: &str, may_be_classes: bool) -> Remark {
    let advice =
        if may_be_classes { " (--task classification makes its values classes)" } else { "" };
    Remark::Other(format!(
        "`{}` looks like a quantity, so it is learnt as a number{advice}",
        shown(column)
    ))
}

/// Why a column with these labels, each with its number of samples, is refused as a quantity; `None` if it is not.
pub(crate) fn quantity_refusal(column: &str, labels: &BTreeMap<String, usize>) -> Option<String> {
    // Leading zeros make a code.
    let number =
        |label: &String| label.parse::<i64>().ok().filter(|number| number.to_string() == *label);
    let is_named = |list| words(column).iter().any(|word| has_word(list, word));
    let count = labels.len();
    // Classes recur, while rare amounts among zeros do not.
    let singles = labels.values().filter(|samples| **samples == 1).count();
    let hardly_recur = singles >= MIN_SINGLES && singles * 4 >= count * 3;
    if (count <= MANY_LABELS && !hardly_recur) || is_named(CLASS_WORDS) {
        return None;
    }

    let refusal = |range: &str| {
        format!(
            "its {count} different numbers{range} look like a quantity; learn it as a number \
             (--task regression); if they are classes, name the column `label` (or give --classes {count})"
        )
    };
    let Some(numbers) = labels.keys().map(number).collect::<Option<Vec<i64>>>() else {
        let labels: Vec<&str> = labels.keys().map(String::as_str).collect();
        return (is_named(QUANTITY_WORDS) && are_amounts(&labels)).then(|| refusal(""));
    };

    let least = *numbers.iter().min()?;
    let most = *numbers.iter().max()?;
    let samples: usize = labels.values().sum();
    let are_numbered = matches!(least, 0 | 1) && most.abs_diff(least) + 1 == numbers.len() as u64;
    let are_even = labels.values().all(|count| count * RAREST_CLASS * labels.len() >= samples);
    (is_named(QUANTITY_WORDS) || !are_numbered || !are_even)
        .then(|| refusal(&format!(" from {least} to {most}")))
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

    #[test]
    fn amounts_are_never_learnt_without_a_word() {
        let names = |pattern: &str| -> Vec<String> {
            (0..30).map(|at| pattern.replace('#', &(100 + 7 * at).to_string())).collect()
        };
        for pattern in ["#", "# g", "#,5", "$#", "-#.5kg"] {
            assert!(quantity_remark(&names(pattern)).is_some(), "{pattern}");
            let counts = names(pattern).into_iter().map(|name| (name, 3)).collect();
            assert!(quantity_refusal("weight", &counts).is_some(), "{pattern}");
        }
        for pattern in ["0#", "n#", "#-#"] {
            assert_eq!(quantity_remark(&names(pattern)), None);
        }
        assert_eq!(quantity_remark(&Vec::from_iter((1..=43).map(|at| at.to_string()))), None);
    }
}
