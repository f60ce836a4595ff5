//! Cells with several labels: `a;b`, or a list as JSON, Python or NumPy write it.
//!
//! Rule: a column has one separator, and a list needs none. Unless the user declares it, it is the sign that explains
//! the cells with the fewest labels. A sign that also occurs in names separates only where the cells show it.

use std::collections::{BTreeMap, BTreeSet};

use super::{columns::bit, vocabulary::most_frequent};
use crate::{source::hints::Hints, text::composed};

/// Signs that hardly occur in a name.
const SURE: [char; 2] = [';', '|'];

/// Signs that often do.
const DOUBTFUL: [char; 4] = ['+', '#', '/', ' '];

/// The signs that separate wherever they occur.
const USUAL: [char; 3] = [';', '|', ','];

/// The most frequent signs of a column that are tried as its separator.
const MAX_SIGNS: usize = 16;

const QUOTES: [char; 2] = ['\'', '"'];

/// How the cells of a column hold their labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Joining {
    pub(crate) separator: Option<char>,
    /// The user's separator, which overrides that. It is empty if a cell is one label.
    declared: Option<String>,
    /// Whether neither the user nor lists say where the labels end.
    pub(super) is_guessed: bool,
    /// Whether brackets keep a name whole, stray separators are dropped, and a list may have truth values.
    is_careful: bool,
    /// Whether each cell has 0 or 1 for every label, as in `[0, 1, 0]`. The labels are then numbered from 0.
    is_multi_hot: bool,
}

impl Joining {
    /// `cells` are the different ones of a column. `recorded` and `known` are the separator and the labels of a training.
    pub(crate) fn detect(
        cells: &BTreeSet<&str>,
        recorded: Option<char>,
        known: &BTreeSet<&str>,
        hints: &Hints,
    ) -> Self {
        let declared = hints.declared.label_separator.as_deref().map(|text| match text {
            "none" => String::new(),
            _ => text.replace("\\n", "\n").replace("\\t", "\t"),
        });
        // Other files than the training's may have another separator.
        let declared = declared
            .filter(|text| !hints.tests_model() || cells.iter().any(|cell| cell.contains(text)));
        // A model of version 0.7.0 may have learnt the halves of a name with parentheses.
        let is_careful = !hints.is_untyped || known.iter().all(|label| is_balanced(label));
        let mut joining = Self { declared, is_careful, ..Self::default() };

        let plain =
            BTreeSet::from_iter(cells.iter().copied().filter(|cell| joining.list(cell).is_none()));
        joining.is_guessed = joining.declared.is_none() && !plain.is_empty();
        if joining.is_guessed {
            let find = if is_careful { simplest_separator } else { first_separator };
            joining.separator = recorded
                .filter(|sign| plain.iter().any(|cell| cell.contains(*sign)))
                .or_else(|| find(&plain, known));
        }
        joining.is_multi_hot = joining.has_only_bits(cells, known);
        joining
    }

    /// Whether all cells have equally many items, each 0 or 1, with a place for every `known` label.
    fn has_only_bits(&self, cells: &BTreeSet<&str>, known: &BTreeSet<&str>) -> bool {
        let length = cells.first().map_or(0, |cell| self.items(cell).len());
        length > 1
            && known.iter().all(|label| label.parse().is_ok_and(|place: usize| place < length))
            && cells.iter().map(|cell| self.items(cell)).all(|items| {
                items.len() == length
                    && items
                        .iter()
                        .all(|item| bit(item).is_some() && (self.is_careful || item.len() == 1))
            })
    }

    fn list(&self, cell: &str) -> Option<Vec<String>> {
        // R writes `c("a", "b")`.
        list_items(if self.is_careful && cell.starts_with("c(") { &cell[1..] } else { cell })
    }

    fn items(&self, cell: &str) -> Vec<String> {
        let items = self
            .list(cell)
            .unwrap_or_else(|| self.split(cell).into_iter().map(str::to_owned).collect());
        let filled = items.iter().map(|item| item.trim()).filter(|item| !item.is_empty());
        filled.map(|item| composed(without_zero_fraction(item))).collect()
    }

    fn split<'a>(&self, cell: &'a str) -> Vec<&'a str> {
        match self.declared.as_deref() {
            Some("") => vec![cell],
            Some(separator) => {
                // With `><`, the cell `<a><b>` has half a separator at each end.
                let cell =
                    cell.trim_matches(|sign| "<>".contains(sign) && separator.contains(sign));
                cell.split(separator).collect()
            }
            None if self.is_careful => split_carefully(cell, self.separator),
            None => cell.split(|sign| Some(sign) == self.separator).collect(),
        }
    }

    pub(crate) fn labels(&self, cell: &str) -> BTreeSet<String> {
        let items = self.items(cell).into_iter();
        if !self.is_multi_hot {
            return items.collect();
        }
        items
            .enumerate()
            .filter(|(_, item)| bit(item) == Some(true))
            .map(|(at, _)| at.to_string())
            .collect()
    }
}

/// Whether a character is no part of a word.
pub(super) fn is_sign(letter: char) -> bool {
    // The vowel signs of many scripts are not alphanumeric either, so beyond ASCII only known punctuation counts.
    letter.is_whitespace()
        || letter.is_ascii_punctuation()
        || matches!(letter, '·' | '،' | '؛' | '\u{2010}'..='\u{205e}' | '、' | '。' | '・' | '！'..='／' | '：'..='＠' | '｜')
}

fn is_balanced(text: &str) -> bool {
    text.matches('(').count() == text.matches(')').count()
}

/// Splits outside brackets, as in `Pool (indoor, heated), Lift`, and drops other separators from the ends of the parts.
fn split_carefully(cell: &str, separator: Option<char>) -> Vec<&str> {
    let is_balanced = is_balanced(cell);
    let mut depth = 0;
    let parts = cell.split(|sign| {
        depth += i32::from(sign == '(') - i32::from(sign == ')');
        Some(sign) == separator && (depth <= 0 || !is_balanced)
    });
    parts.map(|part| part.trim().trim_matches(USUAL)).collect()
}

/// The sign that explains the cells with the fewest labels. Unusual signs count only where no usual one occurs.
fn simplest_separator(cells: &BTreeSet<&str>, known: &BTreeSet<&str>) -> Option<char> {
    let mut counts = BTreeMap::<char, usize>::new();
    // A point between two labels would as well be a decimal point.
    for sign in
        cells.iter().flat_map(|cell| cell.chars()).filter(|sign| is_sign(*sign) && *sign != '.')
    {
        *counts.entry(sign).or_default() += 1;
    }
    counts.retain(|sign, _| !known.iter().any(|name| name.contains(*sign)));

    let mut signs = Vec::from_iter(USUAL.into_iter().filter(|sign| counts.contains_key(sign)));
    if signs.is_empty() {
        signs.extend(counts.keys());
        signs.sort_by_key(|sign| std::cmp::Reverse(counts[sign]));
        signs.truncate(MAX_SIGNS);
        signs.retain(|sign| separates(*sign, cells, known) && !has_conjunction(*sign, cells));
    }
    signs.into_iter().min_by_key(|sign| {
        BTreeSet::from_iter(
            cells
                .iter()
                .flat_map(|cell| split_carefully(cell, Some(*sign)))
                .filter(|part| !part.is_empty()),
        )
        .len()
    })
}

/// Whether one part is never at the end of a cell, and as frequent as the cells that have a middle, as `and` or `&` is.
fn has_conjunction(sign: char, cells: &BTreeSet<&str>) -> bool {
    let all = Vec::from_iter(cells.iter().map(|cell| Vec::from_iter(parts(cell, sign))));
    let ends = BTreeSet::from_iter(
        all.iter().flat_map(|parts| parts.first().into_iter().chain(parts.last())),
    );
    let inner = most_frequent(all.iter().flatten().filter(|part| !ends.contains(part)));
    inner.is_some_and(|(_, count)| count >= all.iter().filter(|parts| parts.len() > 2).count())
}

/// The separator as version 0.7.0 chose it.
fn first_separator(cells: &BTreeSet<&str>, known: &BTreeSet<&str>) -> Option<char> {
    let count = |sign: &char| cells.iter().filter(|cell| cell.contains(*sign)).count();
    let may_separate =
        |sign: &char| count(sign) > 0 && !known.iter().any(|name| name.contains(*sign));
    let sure = SURE.into_iter().filter(|sign| count(sign) > 0).max_by_key(count);
    sure.or_else(|| may_separate(&',').then_some(',')).or_else(|| {
        DOUBTFUL.into_iter().filter(may_separate).find(|sign| separates(*sign, cells, known))
    })
}

/// Whether most cells with this sign consist of labels that also stand alone, or a few words combine freely.
fn separates(sign: char, cells: &BTreeSet<&str>, known: &BTreeSet<&str>) -> bool {
    let alone = cells | known;
    let joined = Vec::from_iter(cells.iter().filter(|cell| cell.contains(sign)));
    let combinations = joined.iter().filter(|cell| is_combination(cell, sign, &alone)).count();
    let vocabulary = BTreeSet::from_iter(cells.iter().flat_map(|cell| parts(cell, sign)));
    // Names such as `red car` and `blue van` also combine words, but always equally many.
    let lengths = BTreeSet::from_iter(cells.iter().map(|cell| parts(cell, sign).count()));
    combinations * 2 > joined.len()
        || (DOUBTFUL.contains(&sign) && lengths.len() > 2 && cells.len() > vocabulary.len())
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
        let joining =
            Joining::detect(&column.lines().collect(), None, &BTreeSet::new(), &Hints::default());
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
        assert_eq!(
            Joining::detect(&cells, Some(' '), &BTreeSet::new(), &Hints::default()).separator,
            Some(' ')
        );
        let cells = BTreeSet::from(["a, b"]);
        assert_eq!(Joining::detect(&cells, None, &cells, &Hints::default()).separator, None);
    }

    #[test]
    fn classes_that_look_joined_are_found() {
        let found = |names: [&str; 2]| first_joined(&names.map(str::to_owned)).is_some();
        assert!(found(["a;b", "b;c"]) && found(["['a', 'b']", "['c']"]));
        assert!(!found(["a;b", "c;d"]) && !found(["[0, 5]", "[6, 9]"]) && !found(["a b", "b c"]));
    }
}
