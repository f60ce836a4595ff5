//! Weka's ARFF: a list of attributes, then rows that are whole or sparse.

use std::{borrow::Cow, path::Path};

use super::grid::{Size, check_size};
use crate::{
    cancelled::TryWatch,
    error::DataError,
    formats::table::dialect::{
        Records,
        parsed::{
            ColumnType, Expected, Parsed, REPORTED_ROWS, SPLIT, WHOLE, refused, refused_at,
            too_many_columns,
        },
    },
    limits::MAX_PIXELS,
    text::shown,
};

struct Attribute<'a> {
    name: Cow<'a, str>,
    /// The value that a sparse row leaves out: 0, or the first of a list.
    usual: Cow<'a, str>,
    is_nominal: bool,
}

pub(super) fn parse(
    file: &Path,
    text: &str,
    expected: &Expected,
    watch: &mut TryWatch<'_>,
) -> Result<Parsed, DataError> {
    let end = if text.contains('\n') { '\n' } else { '\r' };
    let lines = (1..).zip(text.split(end).map(str::trim));
    let mut lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('%'));
    let attributes = attributes(file, &mut lines)?;

    let mut records = Records::default();
    for (number, line) in lines {
        let cells = match line.strip_prefix('{') {
            Some(pairs) => sparse_row(pairs, &attributes).ok_or_else(|| {
                let reason = "a sparse row of ARFF is written as {0 value, 3 value}, with numbers of \
                              attributes from 0; mend this one";
                refused_at(file, number, reason)
            })?,
            None => whole_row(line, attributes.len()),
        };
        records.push_row(number, cells.iter().map(|cell| &**cell));
        let cells = records.cell_count().max(records.count() * attributes.len());
        let size = Size { rows: records.count(), cells, text: records.text_length() };
        check_size(file, text.len(), size)?;
        if number % REPORTED_ROWS == 0 {
            // A line is a slice of the text.
            watch(
                (line.as_ptr().addr() - text.as_ptr().addr()) / text.len().div_ceil(SPLIT),
                WHOLE,
            )?;
        }
    }

    // Models of earlier versions know the columns by their numbers.
    let is_numbered = expected.are_numbered
        && attributes.iter().all(|attribute| attribute.name.parse::<usize>().is_err());
    let header = if is_numbered {
        vec![String::new(); attributes.len()]
    } else {
        attributes.iter().map(|attribute| attribute.name.trim().to_owned()).collect()
    };
    let mut parsed = Parsed::of_rows(header, records, b',');
    for (column, attribute) in attributes.iter().enumerate() {
        let is_category = attribute.is_nominal && !expected.is_untyped;
        parsed
            .types
            .insert(column, if is_category { ColumnType::Category } else { ColumnType::Number });
    }
    Ok(parsed)
}

/// Reads the lines up to `@data`.
fn attributes<'a>(
    file: &Path,
    lines: &mut impl Iterator<Item = (usize, &'a str)>,
) -> Result<Vec<Attribute<'a>>, DataError> {
    let mut attributes = Vec::new();
    for (number, mut line) in lines {
        let keyword = value(&mut line, char::is_whitespace).to_ascii_lowercase();
        if keyword == "@data" && !attributes.is_empty() {
            return Ok(attributes);
        }
        if keyword != "@attribute" {
            continue;
        }
        let name = value(&mut line, |letter| letter.is_whitespace() || letter == '{');
        let values = line.trim_start().strip_prefix('{');
        let usual = match values {
            Some(mut list) => value(&mut list, |letter| letter == ',' || letter == '}'),
            None => match value(&mut line, char::is_whitespace).to_ascii_lowercase().as_str() {
                "relational" => {
                    let name = shown(&name);
                    let reason = format!(
                        "the ARFF attribute `{name}` is a table of its own; save one value for each column"
                    );
                    return Err(refused_at(file, number, reason));
                }
                "string" | "date" => Cow::Borrowed(""),
                _ => Cow::Borrowed("0"),
            },
        };
        attributes.push(Attribute { name, usual, is_nominal: values.is_some() });
        if attributes.len() > MAX_PIXELS {
            return Err(too_many_columns(file));
        }
    }
    Err(refused(file, "it is ARFF, but lacks the lines `@attribute` or `@data`; fetch it again"))
}

fn whole_row(mut line: &str, width: usize) -> Vec<Cow<'_, str>> {
    let has_commas = width == 1 || line.contains(',');
    let mut cells = Vec::new();
    while cells.len() <= MAX_PIXELS {
        cells.push(value(&mut line, |letter| {
            if has_commas { letter == ',' } else { letter.is_whitespace() }
        }));
        line = line.trim_start();
        match line.strip_prefix(',') {
            Some(rest) => line = rest,
            None if line.is_empty() || line.starts_with('%') => break,
            None => {}
        }
        // The weight of the row may follow its values.
        if cells.len() == width && line.trim_start().starts_with('{') {
            break;
        }
    }
    cells
}

/// `None` if the text after the opening brace is not a list of numbers and values.
fn sparse_row<'a>(
    mut pairs: &'a str,
    attributes: &'a [Attribute<'a>],
) -> Option<Vec<Cow<'a, str>>> {
    let mut cells: Vec<_> =
        attributes.iter().map(|attribute| Cow::Borrowed(&*attribute.usual)).collect();
    while !pairs.trim_start().starts_with('}') {
        let column: usize = value(&mut pairs, char::is_whitespace).parse().ok()?;
        *cells.get_mut(column)? = value(&mut pairs, |letter| letter == ',' || letter == '}');
        pairs = pairs.trim_start();
        pairs = pairs.trim_prefix(',');
    }
    Some(cells)
}

/// Takes a quoted value from `rest`, or a bare one up to its end or a comment. A bare `?` is empty.
fn value<'a>(rest: &mut &'a str, is_end: impl Fn(char) -> bool) -> Cow<'a, str> {
    let text = rest.trim_start();
    if let Some(quote @ ('\'' | '"')) = text.chars().next() {
        let mut letters = text[1..].chars();
        let mut value = String::new();
        while let Some(letter) = letters.next()
            && letter != quote
        {
            value.extend(match letter {
                '\\' => letters.next().map(unescaped),
                _ => Some(letter),
            });
        }
        *rest = letters.as_str();
        return Cow::Owned(value);
    }

    let bare = &text[..text.find(is_end).unwrap_or(text.len())];
    let mut signs = bare.match_indices('%').map(|(at, _)| at);
    let comment = signs.find(|at| *at > 0 && !is_percent_sign(bare, *at));
    let bare = &bare[..comment.unwrap_or(bare.len())];
    *rest = &text[bare.len()..];
    let value = bare.trim_end();
    Cow::Borrowed(if value == "?" { "" } else { value })
}

/// In Weka every `%` begins a comment, but people also write `50%` and `10%-20%`.
fn is_percent_sign(bare: &str, at: usize) -> bool {
    bare[..at].ends_with(|letter: char| letter.is_ascii_digit())
        && !bare[at + 1..].trim_start().starts_with(char::is_alphabetic)
}

fn unescaped(letter: char) -> char {
    match letter {
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        other => other,
    }
}
