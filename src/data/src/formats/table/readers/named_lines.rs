//! Lines of two cells with only spaces between them: `images/my cat.jpg tabby`, or fastText's `__label__spam win now`.

use crate::{
    contents::names::is_image,
    formats::table::dialect::{Records, parsed::Parsed},
    label::targets::Task,
};

const FASTTEXT_LABEL: &str = "__label__";

/// The cells after a name that are told apart for regression.
const MAX_WORDS: usize = 32;

fn filled_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty())
}

/// With a separator after the label, it is CSV.
pub(super) fn is_fasttext(text: &str) -> bool {
    let first = text.trim_start().split(' ').next().unwrap_or_default();
    first.starts_with(FASTTEXT_LABEL) && !first.contains([',', ';', '\t', '\n'])
}

/// The caller has bounded the number of lines.
pub(super) fn parse_fasttext(text: &str) -> Parsed {
    let mut records = Records::default();
    for (number, mut line) in filled_lines(text) {
        let mut labels = Vec::new();
        while let Some(rest) = line.trim_start().strip_prefix(FASTTEXT_LABEL) {
            let (label, after) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
            labels.push(label);
            line = after;
        }
        records.push_row(number, [line, &labels.join("|")].into_iter());
    }
    let remarks = vec!["read as lines for fastText".to_owned()];
    Parsed {
        remarks,
        ..Parsed::of_rows(vec!["text".to_owned(), "label".to_owned()], records, b',')
    }
}

/// The caller has bounded the number of lines. A label may have spaces, but a number has none, so for regression
/// each word after the name is a cell.
pub(super) fn parse(text: &str, task: Task) -> Parsed {
    let mut records = Records::default();
    let mut width = 2;
    for (number, line) in filled_lines(text) {
        let [name, label] = name_and_label(line.trim());
        if task == Task::Regression {
            let words = label.split_whitespace().take(MAX_WORDS);
            width = width.max(1 + words.clone().count());
            records.push_row(number, [name].into_iter().chain(words));
        } else {
            records.push_row(number, [name, label].into_iter());
        }
    }
    Parsed::of_rows(vec![String::new(); width], records, b' ')
}

/// A name may have spaces, and ends with the ending of an image. Without one, it is the first word.
fn name_and_label(line: &str) -> [&str; 2] {
    const AROUND: [char; 4] = ['"', '\'', ':', ' '];
    let mut word_ends = line.match_indices(' ').map(|(at, _)| at).chain([line.len()]);
    let first_word = word_ends.clone().next().unwrap_or_default();
    let mut start = 0;
    let name_end = word_ends.find(|end| {
        let word = &line[std::mem::replace(&mut start, *end)..*end];
        is_image(word.trim_end_matches(AROUND).as_bytes())
    });
    let (name, label) = line.split_at(name_end.unwrap_or(first_word));
    [name.trim_matches(AROUND), label.trim_matches(AROUND)]
}
