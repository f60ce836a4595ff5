//! What the name of a column says about whether it holds the labels.

use crate::{
    label::vocabulary::loose_name,
    text::{has_word, words},
};

/// Names of label columns, the most reliable first: `class` may be a ticket's, and `y` a coordinate.
const LABELS: [&str; 4] = [
    "label labels target classlabel groundtruth etiqueta étiquette ziel 标签 ラベル метка",
    "survived diagnosis outcome churn diagnose diagnóstico diagnostico",
    "class classes classname classification species variety klasse classe clase класс 类别",
    "y",
];

/// Names of label columns in a list of files, which has no inputs that may be called so. Words such as `id` and `name` may follow.
const LIST_LABELS: [&str; 3] = [
    "label",
    "label labels class classes classname target",
    "category categories species breed diagnosis dx level grade tag tags emotion disease defect \
     choice choices",
];

/// What texts are sorted by.
const TEXT_LABELS: &str = "sentiment polarity topic topics intent genre";

/// Ranks a name as that of a label column; 0 is the most likely.
pub(crate) fn label_rank(name: &str) -> Option<usize> {
    let name = loose_name(name);
    LABELS.iter().position(|list| has_word(list, &name))
}

/// As [`label_rank`], in a list of files.
pub(crate) fn list_rank(header: &str) -> Option<usize> {
    let words = words(header);
    // `class_0` and `class_1` are columns of single classes.
    if header.contains(char::is_numeric) {
        return None;
    }
    let (first, rest) = words.split_first()?;
    match rest {
        [] => LIST_LABELS.iter().position(|names| has_word(names, first)),
        [last] if has_word("id name idx index", last) => {
            LIST_LABELS.iter().position(|names| has_word(names, first)).map(|rank| rank.max(1))
        }
        [last] => has_word("label labels class", last).then_some(2),
        _ => None,
    }
}

/// Whether labels often have this name, although inputs may too.
pub(crate) fn may_name_label(name: &str) -> bool {
    label_rank(name).or_else(|| list_rank(name)).is_some()
        || words(name).last().is_some_and(|word| has_word(TEXT_LABELS, word))
}
