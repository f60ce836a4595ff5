//! The formats of tables. Each becomes the records that the equal CSV file has.
//!
//! Rule: a format is recognised by the content of a file, never by its name.

mod arff;
mod grid;
mod json;
pub(super) mod long_file;
mod named_lines;
mod orange;
mod parquet_rows;
pub(super) mod table_file;
mod workbook;

use std::path::Path;

use super::dialect::{
    self,
    parsed::{ColumnTypes, Expected, Parsed, check_counts},
};
use crate::{
    cancelled::TryWatch,
    contents::names::is_arff,
    error::{DataError, unreadable},
    formats::parquet::is_parquet,
    limits::memory,
};
use table_file::Joiner;
use table_file::{Content, Table};

/// How many times its size a file takes in memory while it is parsed.
const WORKBOOK_GROWTH: u64 = 16;
const TEXT_GROWTH: u64 = 3;

/// All shards of a table, in memory.
pub(super) fn parse_table(
    table: &Table,
    expected: &Expected,
    watch: &mut TryWatch<'_>,
) -> Result<Parsed, DataError> {
    let first = table.first();
    let mut all = parse(first.path(), first.content()?, &first.expecting(expected), watch)?;
    let mut joiner = Joiner::new(&all);
    for file in &table.shards()[1..] {
        joiner.begin_shard();
        joiner.append(
            &mut all,
            parse(file.path(), file.content()?, &file.expecting(expected), &mut |_, _| Ok(()))?,
            file.path(),
        )?;
    }
    Ok(all)
}

pub(super) fn parse(
    file: &Path,
    content: Content,
    expected: &Expected,
    watch: &mut TryWatch<'_>,
) -> Result<Parsed, DataError> {
    let bytes = match content {
        Content::Workbook(bytes) => {
            require_memory(file, bytes.len(), WORKBOOK_GROWTH)?;
            return workbook::parse(file, &bytes, expected, watch);
        }
        Content::Other(bytes) if is_parquet(&bytes) => {
            return parquet_rows::parse(file, bytes, expected, watch);
        }
        Content::Other(bytes) => bytes,
    };

    let (text, remark) = dialect::decode(file, &bytes, expected)?;
    let mut parsed = if json::is_json(&text) {
        require_memory(file, text.len(), TEXT_GROWTH)?;
        json::parse(file, &text, expected, watch)?
    } else if is_arff(&text) {
        require_memory(file, text.len(), 2 * TEXT_GROWTH)?;
        arff::parse(file, &text, expected, watch)?
    } else if named_lines::is_fasttext(&text) {
        check_counts(file, text.lines().count(), 0)?;
        require_memory(file, text.len(), TEXT_GROWTH)?;
        named_lines::parse_fasttext(&text)
    } else {
        let (records, syntax) = dialect::split(file, &text, expected, watch)?;
        match orange::Header::of(&records, syntax.separator) {
            Some(header) => header.parse(&records, &ColumnTypes::new(), expected),
            _ if expected.is_list && !b",;|\t".contains(&syntax.separator) => {
                named_lines::parse(&text, expected.task)
            }
            _ => dialect::arrange(records, syntax.width, syntax.separator, expected),
        }
    };
    parsed.remarks.splice(..0, remark);
    Ok(parsed)
}

fn require_memory(file: &Path, bytes: usize, factor: u64) -> Result<(), DataError> {
    memory::require(bytes as u64 * factor).map_err(unreadable(file))
}

#[cfg(test)]
mod tests;
