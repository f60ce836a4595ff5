//! Lines of a file's name and its label, with only spaces between them: `images/my cat.jpg tabby`.

use crate::{
    contents::image_names::is_image,
    formats::csv::dialect::{Records, parsed::Parsed},
};

/// The caller has bounded the number of lines.
pub(super) fn parse(text: &str) -> Parsed {
    let mut records = Records::default();
    for (number, line) in (1..).zip(text.lines()) {
        records.push_row(number, name_and_label(line.trim()).into_iter());
    }
    Parsed::of_rows(vec![String::new(); 2], records, b' ')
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
