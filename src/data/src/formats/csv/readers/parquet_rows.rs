//! The rows of a Parquet file as records, whole or in blocks. A row's line is its number.

use std::{mem::take, path::Path};

use super::grid::{Size, check_size};
use crate::{
    error::{DataError, unreadable},
    formats::{
        csv::dialect::{
            Records,
            parsed::{Parsed, SPLIT, WHOLE, check_counts},
        },
        parquet::{ParquetFile, refusal},
    },
    limits::memory,
    source::reading::Watch,
    summary::{counted, listed_names},
};

/// The bytes by which a table grows between two checks of its size.
const CHECKED_BYTES: u64 = 8 << 20;

fn size_of(records: &Records) -> Size {
    let rows = records.count() + records.empty().len();
    Size { rows, cells: records.cell_count().max(rows), text: records.text_length() }
}

pub(super) fn parse(
    file: &Path,
    bytes: Vec<u8>,
    watch: &mut Watch<'_>,
) -> Result<Parsed, DataError> {
    let parquet = ParquetFile::from_bytes(bytes).map_err(refusal(file))?;
    check_counts(file, parquet.rows(), parquet.rows().saturating_mul(parquet.names().len()))?;
    let mut checked = 0;
    let records = read(file, &parquet, &mut |_| true, &mut |records| {
        let size = size_of(records);
        if size.bytes() > checked + CHECKED_BYTES {
            checked = size.bytes();
            check_size(file, usize::MAX, size)?;
            memory::require(size.bytes()).map_err(unreadable(file))?;
            watch(SPLIT * size.rows / parquet.rows().max(1), WHOLE);
        }
        Ok::<_, DataError>(())
    })?;
    Ok(table_of(&parquet, records))
}

/// Passes on at least one block.
pub(super) fn each_block<E: From<DataError>>(
    file: &Path,
    parquet: &ParquetFile,
    block_bytes: usize,
    each: &mut dyn FnMut(Parsed) -> Result<(), E>,
) -> Result<(), E> {
    let rest = read(file, parquet, &mut |_| true, &mut |records| match size_of(records).bytes()
        < block_bytes as u64
    {
        true => Ok(()),
        false => each(table_of(parquet, take(records))),
    })?;
    each(table_of(parquet, rest))
}

/// The wanted rows, except those that `after_row` takes.
pub(super) fn read<E: From<DataError>>(
    file: &Path,
    parquet: &ParquetFile,
    is_wanted: &mut dyn FnMut(usize) -> bool,
    after_row: &mut dyn FnMut(&mut Records) -> Result<(), E>,
) -> Result<Records, E> {
    let mut records = Records::default();
    let mut outcome = Ok(());
    let read = parquet.each_row(is_wanted, &mut |row, cells| {
        records.push_row(row + 1, cells.iter().copied());
        outcome = after_row(&mut records);
        outcome.is_ok()
    });
    read.map_err(refusal(file))?;
    outcome.map(|()| records)
}

fn table_of(parquet: &ParquetFile, records: Records) -> Parsed {
    let header = parquet.names().iter().map(|name| name.trim().to_owned()).collect();
    let unread = Some(parquet.unread_columns()).filter(|names| !names.is_empty()).map(|names| {
        format!(
            "{} of nested or binary values left out: {}",
            counted(names.len(), "column"),
            listed_names(names)
        )
    });
    let photos = parquet.photo_column().map(|_| {
        "its photos are left out (to learn from them, give the unpacked file as folder:PATH)"
            .to_owned()
    });
    Parsed {
        numeric: (0..parquet.names().len()).filter(|column| parquet.is_numeric(*column)).collect(),
        remarks: unread.into_iter().chain(photos).collect(),
        ..Parsed::of_rows(header, records, b',')
    }
}
