//! Words that have a usual meaning in tables, and how names are compared.

use std::collections::{BTreeMap, HashMap};

use crate::text::{folded, has_word, words};

const MISSING: [&str; 8] = ["", "na", "n/a", "nan", "null", "none", "?", "#n/a"];

/// What spreadsheets show in place of a value that they cannot compute.
const ERRORS: &str = "#N/A #DIV/0! #VALUE! #REF! #NAME? #NUM! #NULL! #SPILL! #CALC!";

/// Last words in the names of columns that identify something.
const IDS: &str = "id uuid guid idx nr no";

/// Whole names of such columns.
const ROW_NUMBERS: &str = "index row rowid rownumber rownum rownames unnamed0 key serial number \
                           nummer timestamp 编号 序号 番号";

/// Things that are measured more than once.
const SUBJECTS: &str = "patient subject participant person proband paciente user customer client \
                        individual speaker writer session recording video clip burst specimen \
                        sample animal donor student player device group";

const TEXT_HEADERS: &str = "text texts message body content comment comments review description subject title \
    headline summary question query sentence utterance tweet note notes feedback nachricht betreff beschreibung texto texte";

const TOTALS: &str = "total totals grandtotal subtotal sum average mean summe gesamt mittelwert \
                      totale итого 合计 合計";

const UNITS: &str = "- % mm cm m km nm in ft mg g kg lb ml l s ms min h years °c °f eur usd € $ \
                     m² m2 m/s km/h mg/l mmhg hz int integer float double number numeric string text \
                     continuous discrete";

pub(crate) fn is_missing(cell: &str) -> bool {
    // Most cells are numbers, which one byte rules out.
    let is_number = cell.as_bytes().last().is_some_and(u8::is_ascii_digit);
    cell.len() <= 4
        && !is_number
        && MISSING.iter().any(|missing| cell.eq_ignore_ascii_case(missing))
}

pub(crate) fn is_spreadsheet_error(cell: &str) -> bool {
    cell.starts_with('#') && has_word(ERRORS, cell)
}

/// A name without case, spaces and punctuation; unchanged if it has nothing else.
pub(crate) fn loose_name(name: &str) -> String {
    let letters = folded(name).replace(|letter: char| !letter.is_alphanumeric(), "");
    if letters.is_empty() { name.to_owned() } else { letters }
}

/// Whether this is a name such as `id`, `Order No.`, `PassengerId` or `Unnamed: 0`.
pub(crate) fn is_id(name: &str) -> bool {
    let lower = name.to_lowercase();
    let mut words =
        lower.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
    let stem = name.strip_suffix("Id").or_else(|| name.strip_suffix("ID"));
    words.clone().next().is_none_or(|first| first == "id")
        || words.next_back().is_some_and(|last| has_word(IDS, last))
        || stem.is_some_and(|stem| stem.ends_with(char::is_lowercase))
        || has_word(ROW_NUMBERS, &loose_name(name))
}

/// Whether this is a name such as `patient`, `subject_id` or `Speaker name`.
pub(crate) fn is_subject(name: &str) -> bool {
    let name = loose_name(name);
    let endings = IDS.split(' ').chain(["", "name", "code", "number"]);
    endings.filter_map(|ending| name.strip_suffix(ending)).any(|stem| has_word(SUBJECTS, stem))
}

/// Whether the last word of a name is in the `list`.
pub(crate) fn ends_in(name: &str, list: &str) -> bool {
    words(name).last().is_some_and(|word| has_word(list, word))
}

/// Whether this is a name such as `comment` or `review text`.
pub(crate) fn announces_text(name: &str) -> bool {
    ends_in(name, TEXT_HEADERS)
}

pub(crate) fn is_total(cell: &str) -> bool {
    has_word(TOTALS, &loose_name(cell))
}

/// Whether a cell is a unit, a type or a horizontal rule.
pub(crate) fn is_unit(cell: &str) -> bool {
    ["(", "[", "--", ":-", "=="].iter().any(|start| cell.starts_with(start))
        || has_word(UNITS, &cell.to_lowercase())
}

/// How often each cell occurs that is not empty.
pub(crate) fn count_filled<'a>(cells: impl Iterator<Item = &'a str>) -> HashMap<&'a str, usize> {
    let mut counts = HashMap::new();
    for cell in cells.filter(|cell| !cell.is_empty()) {
        *counts.entry(cell).or_default() += 1;
    }
    counts
}

/// The most frequent item and its count; the greatest of equally frequent ones.
pub(crate) fn most_frequent<T: Ord>(items: impl Iterator<Item = T>) -> Option<(T, usize)> {
    let mut counts = BTreeMap::new();
    for item in items {
        *counts.entry(item).or_insert(0) += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count)
}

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

/// For a key within a nested object, where `y` is mostly a coordinate.
pub(crate) fn may_name_label_or_text(name: &str) -> bool {
    (may_name_label(name) && loose_name(name) != "y") || announces_text(name)
}

/// Whether labels often have this name, although inputs may too.
pub(crate) fn may_name_label(name: &str) -> bool {
    label_rank(name).or_else(|| list_rank(name)).is_some() || ends_in(name, TEXT_LABELS)
}
