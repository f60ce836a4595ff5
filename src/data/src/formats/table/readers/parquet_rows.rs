//! The rows of a Parquet file as records, whole or in blocks. A row's line is its number.

use std::{iter::empty, mem::take, path::Path, sync::mpsc, thread};

use super::grid::{Size, check_size};
use crate::{
    cancelled::TryWatch,
    error::{DataError, unreadable},
    formats::{
        parquet::{ParquetFile, refusal},
        table::dialect::{
            Records,
            parsed::{Expected, Parsed, SPLIT, WHOLE, check_counts},
        },
    },
    limits::memory,
};

/// The bytes by which a table grows between two checks of its size.
const CHECKED_BYTES: u64 = 8 << 20;

/// Which rows get their cells.
pub(super) enum Rows<'a> {
    /// All rows. Those without any value are empty records, as in CSV.
    Filled,
    /// The rows for which this is true in their turn. Every row stays one, so that their number is the same for any choice.
    Chosen(&'a mut (dyn FnMut() -> bool + Send)),
}

fn size_of(records: &Records) -> Size {
    let rows = records.count() + records.empty().len();
    Size { rows, cells: records.cell_count().max(rows), text: records.text_length() }
}

pub(super) fn parse(
    file: &Path,
    bytes: Vec<u8>,
    expected: &Expected,
    watch: &mut TryWatch<'_>,
) -> Result<Parsed, DataError> {
    let parquet = ParquetFile::from_bytes(file, bytes, expected).map_err(refusal(file))?;
    parquet.check(expected).map_err(refusal(file))?;
    check_counts(file, parquet.rows(), parquet.rows().saturating_mul(parquet.names().len()))?;
    let mut checked = 0;
    let records = read(file, &parquet, &mut Rows::Filled, &mut |records| {
        let size = size_of(records);
        if size.bytes() > checked + CHECKED_BYTES {
            checked = size.bytes();
            check_size(file, usize::MAX, size)?;
            memory::require(size.bytes()).map_err(unreadable(file))?;
            watch(SPLIT * size.rows / parquet.rows().max(1), WHOLE)?;
        }
        Ok::<_, DataError>(())
    })?;
    Ok(table_of(&parquet, records))
}

/// Passes on at least one block. Another thread decodes the next one meanwhile.
pub(super) fn each_block<E: From<DataError>>(
    file: &Path,
    parquet: &ParquetFile,
    rows: &mut Rows<'_>,
    block_bytes: usize,
    each: &mut dyn FnMut(Parsed) -> Result<(), E>,
) -> Result<(), E> {
    thread::scope(|scope| {
        let (sender, blocks) = mpsc::sync_channel(1);
        // There is no error if `each` has failed, and takes no more.
        let decoder = scope.spawn(move || {
            read(file, parquet, rows, &mut move |records: &mut Records| {
                if size_of(records).bytes() < block_bytes as u64 {
                    Ok(())
                } else {
                    sender.send(take(records)).map_err(|_| None::<DataError>)
                }
            })
        });
        blocks.into_iter().try_for_each(|records| each(table_of(parquet, records)))?;
        match decoder.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
            Ok(rest) => each(table_of(parquet, rest)),
            Err(error) => error.map_or(Ok(()), |error| Err(error.into())),
        }
    })
}

/// The rows, except those that `after_row` takes.
fn read<E: From<DataError>>(
    file: &Path,
    parquet: &ParquetFile,
    rows: &mut Rows<'_>,
    after_row: &mut dyn FnMut(&mut Records) -> Result<(), E>,
) -> Result<Records, E> {
    let mut records = Records::default();
    let mut outcome = Ok(());
    let keeps_empty = matches!(rows, Rows::Chosen(_));
    let mut is_wanted = |_| match rows {
        Rows::Filled => true,
        Rows::Chosen(is_wanted) => is_wanted(),
    };
    let mut line = 0;
    let read = parquet.each_row(&mut is_wanted, &mut |row, cells| {
        for skipped in line..row {
            records.push_changed(skipped + 1, empty());
        }
        line = row + 1;
        if keeps_empty {
            records.push_changed(line, cells.iter().copied())
        } else {
            records.push_row(line, cells.iter().copied())
        }
        outcome = after_row(&mut records);
        outcome.is_ok()
    });

    read.map_err(refusal(file))?;
    outcome?;
    for skipped in line..parquet.rows() {
        records.push_changed(skipped + 1, empty());
    }
    Ok(records)
}

fn table_of(parquet: &ParquetFile, records: Records) -> Parsed {
    let header = parquet.names().iter().map(|name| name.trim().to_owned()).collect();
    let photos = parquet.photo_column().map(|_| {
        "its photos are left out (to learn from them, give the unpacked file as folder:PATH)"
            .to_owned()
    });
    Parsed {
        types: parquet.types().collect(),
        zones: parquet.zones().clone(),
        remarks: parquet.remarks().into_iter().chain(photos).collect(),
        ..Parsed::of_rows(header, records, b',')
    }
}
