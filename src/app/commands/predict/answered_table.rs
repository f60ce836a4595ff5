//! Writes a table back with its answers, as CSV or Parquet.

use std::{
    fs::File,
    io::{self, Write},
};

use crate::{
    app::view::StandardOutput,
    data::{DataError, ParquetWriter, PredictionBlock, PredictionInput, Spreadsheet},
    model::{AnswerForm, RowAnswers},
};

/// Where a table with its answers goes.
pub(super) enum Out<'a> {
    Csv(&'a mut File),
    Parquet(&'a mut File),
    StandardOutput,
}

pub(super) struct AnsweredTable<'a> {
    form: AnswerForm,
    sink: Sink<'a>,
}

enum Sink<'a> {
    Csv { out: Box<dyn Write + 'a>, has_decimal_commas: bool },
    Parquet { out: Box<ParquetWriter<&'a mut File>>, has_original: bool },
}

impl<'a> Out<'a> {
    pub(super) fn begin<E: From<DataError> + From<io::Error>>(
        self,
        table: &PredictionInput<'_>,
        form: &AnswerForm,
    ) -> Result<AnsweredTable<'a>, E> {
        let form = form.for_table(table)?;
        let header = table.answered_header(&form.columns());
        let (mut out, header): (Box<dyn Write>, _) = match self {
            Self::Csv(file) => (Box::new(file), &header[..]),
            Self::StandardOutput => (Box::new(StandardOutput), Spreadsheet::without_mark(&header)),
            Self::Parquet(file) => {
                let original = table.original();
                let has_original = original.is_some();
                let columns = table.typed_columns(original.as_ref(), form.typed_columns())?;
                let out = ParquetWriter::new(file, original, &columns)?.into();
                return Ok(AnsweredTable { form, sink: Sink::Parquet { out, has_original } });
            }
        };
        out.write_all(header)?;
        let sink = Sink::Csv { out, has_decimal_commas: table.has_decimal_commas() };
        Ok(AnsweredTable { form, sink })
    }
}

impl AnsweredTable<'_> {
    pub(super) fn add(
        &mut self,
        block: &PredictionBlock<'_>,
        answers: &RowAnswers,
    ) -> io::Result<()> {
        let form = &self.form;
        let columns = form.typed_columns().len();
        let rows = answers.all();
        match &mut self.sink {
            Sink::Csv { out, has_decimal_commas } => {
                let cells = rows.map(|row| form.cells(row, *has_decimal_commas));
                out.write_all(&block.answered(columns, cells))
            }
            Sink::Parquet { out, has_original } => {
                let cells = rows.map(|row| form.exact_cells(row));
                block.typed_rows(*has_original, columns, cells).try_for_each(|row| out.row(row))
            }
        }
    }

    pub(super) fn finish(self) -> io::Result<()> {
        match self.sink {
            Sink::Csv { mut out, .. } => out.flush(),
            Sink::Parquet { out, .. } => out.finish().map(drop),
        }
    }
}
