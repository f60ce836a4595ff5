//! The pass over all rows of long tables.

use std::collections::HashMap;

use crate::{
    column::Column,
    error::{DataError, unreadable},
    formats::table::{
        classes::{Classes, Refusal},
        dialect::{
            account::LeftOut,
            parsed::{NUMBERS_READ, WHOLE},
        },
        encoder::Encoder,
        inputs::flaws::Flaws,
        row_identity::RowIdentities,
        rows::{LabelledRows, sketches},
        sheet::Sheet,
    },
    label::{Label, MAX_CLASSES, collector::Collector},
    source::{
        hints::Hints,
        reading::Watch,
        remark::{Remark, others},
    },
    split::division::{identity::Identities, similar_texts::Sketch},
    store::{rows::StoredRows, texts::Texts},
    text::thousands,
};

/// Different cells in a label column, and their bytes. A class may have several spellings.
const MAX_SPELLINGS: usize = 4 * MAX_CLASSES;
const MAX_LABEL_BYTES: usize = 16 << 20;

/// What remains of the usable rows.
pub(super) struct Scanned {
    pub(super) rows: StoredRows,
    pub(super) identities: Identities,
    pub(super) labels: Vec<Label>,
    pub(super) lines: Vec<u32>,
    /// As a column of splits says.
    pub(super) are_tests: Vec<bool>,
    pub(super) texts: Texts,
    /// Empty without free text.
    pub(super) sketches: Vec<Option<Sketch>>,
}

/// The different cells of a label column, each with its first line.
#[derive(Default)]
struct Spellings {
    numbers: HashMap<String, u16>,
    cells: Vec<(usize, String)>,
    bytes: usize,
}

impl Spellings {
    fn number(&mut self, block: &Sheet, row: usize, column: usize) -> Result<u16, Refusal> {
        let cell = block.cell(row, column);
        if let Some(number) = self.numbers.get(cell) {
            return Ok(*number);
        }
        self.bytes += cell.len();
        if self.cells.len() == MAX_SPELLINGS || self.bytes > MAX_LABEL_BYTES {
            let most = thousands(MAX_CLASSES as u64);
            let reason = format!(
                "too many different labels, at most {most}; choose another label column (--target COLUMN), or \
                 learn it as a number (--task regression) or as several labels (--task multilabel)"
            );
            let error = block.error_at(None, Some(column), reason);
            return Err(Refusal::no_classes(error, block.number(row, column).is_some()));
        }
        let number = self.cells.len() as u16;
        self.numbers.insert(cell.to_owned(), number);
        self.cells.push((block.line(row), cell.to_owned()));
        Ok(number)
    }
}

pub(super) struct Scan<'a> {
    of_sample: &'a RowIdentities<'a>,
    inputs: &'a [Column],
    hints: &'a Hints,
    total: usize,
    done: Scanned,
    /// The spellings of the rows that have no labels yet.
    unlabelled: Vec<u16>,
    /// Takes the targets instead, unless they are classes.
    pub(super) collector: Option<Collector>,
    flaws: Flaws,
}

impl<'a> Scan<'a> {
    pub(super) fn new(
        rows: StoredRows,
        texts: Texts,
        total: usize,
        of_sample: &'a RowIdentities<'a>,
        inputs: &'a [Column],
        hints: &'a Hints,
    ) -> Self {
        let identities =
            Identities { by_row: Vec::with_capacity(total), scheme: of_sample.identities.scheme };
        let done = Scanned {
            rows,
            identities,
            labels: Vec::new(),
            are_tests: Vec::new(),
            lines: Vec::with_capacity(total),
            texts,
            sketches: Vec::new(),
        };
        Self {
            of_sample,
            inputs,
            hints,
            total,
            done,
            unlabelled: Vec::new(),
            collector: None,
            flaws: Flaws::default(),
        }
    }

    pub(super) fn count(&self) -> usize {
        self.done.lines.len()
    }

    /// Encodes a table, and returns the different cells of its label column for [`Scan::label`].
    pub(super) fn add(
        &mut self,
        LabelledRows { sheet, column, filter, .. }: &LabelledRows,
        subject: Option<usize>,
        compared_texts: &[String],
        remarks: &mut Vec<Remark>,
        watch: &mut Watch<'_>,
    ) -> Result<Sheet, Refusal> {
        let encoder = Encoder::new(sheet, self.inputs, self.hints)?;
        let width = self.inputs.len();
        let has_texts = Column::texts(self.inputs).next().is_some();
        let mut left_out = LeftOut::default();
        let mut spellings = Spellings::default();
        sheet.each_block(|block| {
            let encoder = encoder.for_block(block);
            let identities = self.of_sample.of_block(block, subject);
            let sketches = sketches(block, compared_texts);
            let used = filter.select(block, *column, self.hints)?;
            left_out.add(&used);
            if let Some((targets, collector)) = filter.targets.as_ref().zip(self.collector.as_mut())
            {
                targets.collect(block, &used, collector)?;
                self.done.labels.resize(self.count() + used.len(), 0);
            } else {
                for &row in used.iter() {
                    self.unlabelled.push(spellings.number(block, row, *column)?);
                }
            }
            for rows in used.chunks(Flaws::rows_at_a_time(width)) {
                let bytes = self.flaws.encode(&encoder, rows, width);
                self.done.rows.put_many(self.count(), &bytes).map_err(unreadable(sheet.file()))?;
                for &row in rows {
                    self.done.identities.by_row.push(identities[row]);
                    self.done.lines.push(block.line(row) as u32);
                    self.done.are_tests.push(filter.is_test(block, row));
                    if has_texts {
                        self.done
                            .texts
                            .push_row(encoder.texts(row))
                            .map_err(unreadable(sheet.file()))?;
                        self.done.sketches.extend(sketches.get(row));
                    }
                }
            }
            watch(NUMBERS_READ + (WHOLE - NUMBERS_READ) * self.count() / (self.total + 1), WHOLE);
            Ok::<_, Refusal>(())
        })?;
        remarks.extend(others(
            sheet.remarks().into_iter().chain(left_out.remarks()).chain(encoder.remarks()),
        ));
        Ok(sheet.with_cells(*column, &spellings.cells))
    }

    /// Labels the rows of the last table.
    pub(super) fn label(&mut self, cells: &Sheet, classes: &Classes) -> Result<(), DataError> {
        let labels: Vec<Label> =
            (0..cells.rows()).map(|row| classes.label(cells, row, 0)).collect::<Result<_, _>>()?;
        self.done
            .labels
            .extend(self.unlabelled.drain(..).map(|spelling| labels[usize::from(spelling)]));
        Ok(())
    }

    pub(super) fn finish(self, remarks: &mut Vec<Remark>) -> Scanned {
        remarks.extend(self.flaws.remarks());
        self.done
    }
}
