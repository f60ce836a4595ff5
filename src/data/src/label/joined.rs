//! Cells with several labels: `a;b`, or a list as JSON, Python or NumPy write it.
//!
//! Rule: a column has one separator. A sign that also occurs in names separates only where the cells show it.

use std::collections::{BTreeMap, BTreeSet};

use crate::text::composed;

/// Signs that hardly occur in a name. The readers of JSON and Parquet join a list with `|`.
const SURE: [char; 2] = [';', '|'];

/// Signs that often do.
const DOUBTFUL: [char; 4] = ['+', '#', '/', ' '];

const QUOTES: [char; 2] = ['\'', '"'];

/// How the cells of a column hold their labels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Joining {
    pub(crate) separator: Option<char>,
    /// Whether each cell has 0 or 1 for every label, as in `[0, 1, 0]`. The labels are then numbered from 0.
    is_multi_hot: bool,
}

impl Joining {
    /// `cells` are the different ones of a column. `recorded` and `known` are the separator and the labels of a training.
    pub(crate) fn detect(
        cells: &BTreeSet<&str>,
        recorded: Option<char>,
        known: &BTreeSet<&str>,
    ) -> Self {
        let plain =
            BTreeSet::from_iter(cells.iter().copied().filter(|cell| list_items(cell).is_none()));
        let count = |sign: &char| plain.iter().filter(|cell| cell.contains(*sign)).count();
        let occurs = |sign: &char| count(sign) > 0;
        let may_separate =
            |sign: &char| occurs(sign) && !known.iter().any(|name| name.contains(*sign));
        let separator = recorded
            .filter(occurs)
            .or_else(|| SURE.into_iter().filter(occurs).max_by_key(count))
            .or_else(|| may_separate(&',').then_some(','))
            .or_else(|| {
                DOUBTFUL
                    .into_iter()
                    .filter(may_separate)
                    .find(|sign| separates(*sign, &plain, known))
            });
        let joining = Self { separator, is_multi_hot: false };
        Self { is_multi_hot: joining.has_only_bits(cells, known), ..joining }
    }

    /// Whether all cells have equally many items, each 0 or 1, with a place for every `known` label.
    fn has_only_bits(self, cells: &BTreeSet<&str>, known: &BTreeSet<&str>) -> bool {
        let length = cells.first().map_or(0, |cell| self.items(cell).len());
        length > 1
            && known.iter().all(|label| label.parse().is_ok_and(|place: usize| place < length))
            && cells.iter().map(|cell| self.items(cell)).all(|items| {
                items.len() == length && items.iter().all(|item| item == "0" || item == "1")
            })
    }

    fn items(self, cell: &str) -> Vec<String> {
        let items = list_items(cell).unwrap_or_else(|| {
            cell.split(|sign| Some(sign) == self.separator).map(str::to_owned).collect()
        });
        let filled = items.iter().map(|item| item.trim()).filter(|item| !item.is_empty());
        filled.map(|item| composed(without_zero_fraction(item))).collect()
    }

    pub(crate) fn key(self) -> String {
        let Self { separator, is_multi_hot } = self;
        format!("Joining {{ separator: {separator:?}, is_multi_hot: {is_multi_hot} }}")
    }

    pub(crate) fn labels(self, cell: &str) -> BTreeSet<String> {
        let items = self.items(cell).into_iter();
        if !self.is_multi_hot {
            return items.collect();
        }
        items.enumerate().filter(|(_, item)| item == "1").map(|(at, _)| at.to_string()).collect()
    }
}

/// Whether most cells with this sign consist of labels that also stand alone, or a few words combine freely.
fn separates(sign: char, cells: &BTreeSet<&str>, known: &BTreeSet<&str>) -> bool {
    let alone = cells | known;
    let joined = Vec::from_iter(cells.iter().filter(|cell| cell.contains(sign)));
    let combinations = joined.iter().filter(|cell| is_combination(cell, sign, &alone)).count();
    let vocabulary = BTreeSet::from_iter(cells.iter().flat_map(|cell| parts(cell, sign)));
    // Names such as `red car` and `blue van` also combine words, but always equally many.
    let lengths = BTreeSet::from_iter(cells.iter().map(|cell| parts(cell, sign).count()));
    combinations * 2 > joined.len() || (lengths.len() > 2 && cells.len() > vocabulary.len())
}

fn parts(cell: &str, sign: char) -> impl Iterator<Item = &str> {
    cell.split(sign).map(str::trim).filter(|part| !part.is_empty())
}

/// Whether a label is several others, perhaps as Python writes a list.
pub(crate) fn is_combination(label: &str, joint: char, all: &BTreeSet<&str>) -> bool {
    let mut parts = label.split(joint).map(without_brackets).filter(|part| !part.is_empty());
    parts.clone().count() > 1 && parts.all(|part| all.contains(part))
}

pub(super) fn without_brackets(label: &str) -> &str {
    label.trim_matches(['[', ']', '\'', '"', ' '])
}

/// A whole number without the `.0` that pandas adds in a column with gaps.
pub(crate) fn without_zero_fraction(label: &str) -> &str {
    label.strip_suffix(".0").filter(|whole| whole.parse::<i64>().is_ok()).unwrap_or(label)
}

/// A name that is a list, or joins parts of which one recurs in another name.
pub(crate) fn first_joined(names: &[String]) -> Option<&String> {
    // `[0, 10]` may be a range.
    names
        .iter()
        .find(|name| {
            list_items(name)
                .is_some_and(|items| items.len() > 2 || (items.len() == 2 && name.contains(QUOTES)))
        })
        .or_else(|| SURE.into_iter().find_map(|sign| first_with_recurring_part(names, sign)))
}

fn first_with_recurring_part(names: &[String], sign: char) -> Option<&String> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for part in names.iter().flat_map(|name| BTreeSet::from_iter(parts(name, sign))) {
        *counts.entry(part).or_default() += 1;
    }
    names.iter().find(|name| {
        parts(name, sign).count() > 1 && parts(name, sign).any(|part| counts[part] > 1)
    })
}

/// The items of a list, a tuple or a set; `None` for any other cell.
fn list_items(cell: &str) -> Option<Vec<String>> {
    let within = |open, close| cell.strip_prefix(open)?.strip_suffix(close).map(str::trim);
    let Some(inner) = within('[', ']')
        .or_else(|| within('{', '}'))
        .or_else(|| within('(', ')').filter(|inner| inner.is_empty() || inner.starts_with(QUOTES)))
    else {
        return (cell == "set()").then(Vec::new);
    };

    if let Ok(items) = serde_json::from_str(cell) {
        return Some(items);
    }
    // NumPy prints no commas.
    if inner.split_whitespace().all(|word| word.parse::<f64>().is_ok()) {
        return Some(
            inner.split_whitespace().map(|word| word.trim_end_matches('.').to_owned()).collect(),
        );
    }

    let mut items = Vec::new();
    let mut rest = inner;
    while !rest.is_empty() {
        let (item, after) = first_item(rest)?;
        items.push(item);
        rest = after.trim_start_matches(|sign: char| sign == ',' || sign.is_whitespace());
    }
    Some(items)
}

/// The first item of a list, and what follows it.
fn first_item(text: &str) -> Option<(String, &str)> {
    // NumPy 2 writes `np.str_('a')`.
    let Some((_, wrapped)) = text.strip_prefix("np.").and_then(|rest| rest.split_once('(')) else {
        return first_value(text, &[',']);
    };
    let (item, after) = first_value(wrapped, &[',', ')'])?;
    Some((item, after.strip_prefix(')')?))
}

/// A text in quotes, or else all up to one of the `ends`. `None` for an open quote, or for brackets as in `[a] [b]`.
fn first_value<'a>(text: &'a str, ends: &[char]) -> Option<(String, &'a str)> {
    let mut letters = text.chars();
    let Some(quote @ ('\'' | '"')) = letters.next() else {
        let (bare, after) = text.split_at(text.find(ends).unwrap_or(text.len()));
        return (!bare.contains(['[', ']'])).then(|| (bare.to_owned(), after));
    };
    let mut value = String::new();
    loop {
        match letters.next()? {
            '\\' => value.push(letters.next()?),
            letter if letter == quote => return Some((value, letters.as_str())),
            letter => value.push(letter),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The labels of the first cell. Lines are cells.
    fn first(column: &str) -> String {
        let joining = Joining::detect(&column.lines().collect(), None, &BTreeSet::new());
        Vec::from_iter(joining.labels(column.lines().next().unwrap())).join("&")
    }

    #[test]
    fn every_spelling_gives_the_same_labels() {
        for cell in [
            "a b;c",
            " c | a b |",
            "a b, c",
            r#"["a b", "\u0063"]"#,
            "['a b', 'c']",
            "['a b' 'c']",
            "[a b, c]",
            "('a b', 'c',)",
            "{'c', \"a b\"}",
            "[np.str_('a b'), np.str_('c')]",
        ] {
            assert_eq!(first(cell), "a b&c", "{cell}");
        }
        for cell in ["[3, 12]", "[ 3 12]", "3.0;12", "[np.int64(3), np.int64(12)]"] {
            assert_eq!(first(cell), "12&3", "{cell}");
        }
        for column in ["[0, 1, 1]\n[1, 0, 0]", "0|1|1\n0|0|0", "[0. 1. 1.]"] {
            assert_eq!(first(column), "1&2", "{column}");
        }
        assert_eq!(first("[0, 1]\n[1]"), "0&1");
        assert_eq!(first("Arts, crafts|Music"), "Arts, crafts&Music");
        for cell in ["[]", "set()", "()", ";"] {
            assert_eq!(first(cell), "", "{cell}");
        }
        for cell in ["['a]", "[a] [b]", "[np.x(]", "['\\]", "(a)"] {
            assert_eq!(first(cell), cell);
        }
    }

    #[test]
    fn blanks_separate_only_with_evidence() {
        assert_eq!(first("a b\na\nb"), "a&b");
        assert_eq!(first("a+b\na\nb"), "a&b");
        assert_eq!(
            first("clear water\nclear road\nclear road water\nhaze road\nhaze"),
            "clear&water"
        );
        assert_eq!(first("billing issue\nlogin issue\nbilling\nrefund"), "billing issue");
        assert_eq!(first("a x\na y\na z\nb x\nb y\nb z\nother"), "a x");
        let cells = BTreeSet::from(["a b"]);
        assert_eq!(Joining::detect(&cells, Some(' '), &BTreeSet::new()).separator, Some(' '));
        let cells = BTreeSet::from(["a, b"]);
        assert_eq!(Joining::detect(&cells, None, &cells).separator, None);
    }

    #[test]
    fn classes_that_look_joined_are_found() {
        let found = |names: [&str; 2]| first_joined(&names.map(str::to_owned)).is_some();
        assert!(found(["a;b", "b;c"]) && found(["['a', 'b']", "['c']"]));
        assert!(!found(["a;b", "c;d"]) && !found(["[0, 5]", "[6, 9]"]) && !found(["a b", "b c"]));
    }
}
