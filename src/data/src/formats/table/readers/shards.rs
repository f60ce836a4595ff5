//! Joins the shards of a table. Columns are matched by name, and lines count on from one shard to the next.

use std::{collections::BTreeMap, path::Path};

use super::grid::{Size, check_size};
use crate::{
    error::{DataError, unreadable},
    formats::table::dialect::{
        Records,
        parsed::{Parsed, refused},
    },
    limits::memory,
    summary::listed_names,
};

pub(super) struct Joiner {
    header: Vec<String>,
    /// The lines of the earlier shards, and those so far.
    offset: usize,
    lines: usize,
}

fn last_line(part: &Parsed) -> usize {
    let sample = part.samples.last().map(|row| part.records.line(*row));
    sample.max(part.samples.omitted().last().map(|omission| omission.line)).unwrap_or(0)
}

impl Joiner {
    pub(super) fn new(first: &Parsed) -> Self {
        Self { header: first.header.clone(), offset: 0, lines: last_line(first) }
    }

    pub(super) fn begin_shard(&mut self) {
        self.offset = self.lines;
    }

    /// A block of the present shard as one of the whole table.
    pub(super) fn adapt(&mut self, part: Parsed, file: &Path) -> Result<Parsed, DataError> {
        if self.offset == 0 && part.header == self.header {
            self.lines = self.lines.max(last_line(&part));
            return Ok(part);
        }
        let mut block = Parsed::of_rows(
            self.header.clone(),
            Records::default(),
            part.separator.unwrap_or(b','),
        );
        self.append(&mut block, part, file).map(|()| block)
    }

    pub(super) fn append(
        &mut self,
        all: &mut Parsed,
        part: Parsed,
        file: &Path,
    ) -> Result<(), DataError> {
        let columns = self.columns_in(&part.header).ok_or_else(|| {
            let [own, first] = [&part.header, &self.header].map(|names| listed_names(names));
            refused(file, format!("its columns ({own}) are not those of the first shard ({first}); give all shards the same"))
        })?;
        let records = &part.records;
        let rows = all.records.count() + all.samples.omitted().len() + records.count();
        let size = Size {
            rows,
            cells: rows * columns.len(),
            text: all.records.text_length() + records.text_length(),
        };
        check_size(file, usize::MAX, size)?;
        memory::require(size.bytes()).map_err(unreadable(file))?;
        all.samples.append(&part.samples, all.records.count(), self.offset);
        for row in 0..records.count() {
            let cells = columns.iter().map(|column| records.cell(row, *column));
            all.records.push_changed(
                self.offset + records.line(row),
                cells.chain(records.cells(row).skip(columns.len())),
            );
        }
        all.numeric.extend((0..columns.len()).filter(|at| part.numeric.contains(&columns[*at])));
        self.lines = self.lines.max(self.offset + last_line(&part));
        for remark in part.remarks {
            if !all.remarks.contains(&remark) {
                all.remarks.push(remark);
            }
        }
        Ok(())
    }

    /// Where each column of the table is under this header.
    fn columns_in(&self, header: &[String]) -> Option<Vec<usize>> {
        if header == self.header {
            return Some((0..header.len()).collect());
        }
        let mut places: BTreeMap<&String, usize> = header.iter().zip(0..).collect();
        let columns: Vec<usize> =
            self.header.iter().map(|name| places.remove(name)).collect::<Option<_>>()?;
        (columns.len() == header.len()).then_some(columns)
    }
}
