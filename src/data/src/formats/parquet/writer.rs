//! Writes a table of answers as Parquet, a row group at a time.

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Write},
    path::Path,
    sync::Arc,
};

use parquet::{
    basic::{LogicalType, Repetition, Type as Physical},
    column::writer::ColumnCloseResult,
    data_type::{BoolType, ByteArray, ByteArrayType, DoubleType, Int64Type},
    errors::ParquetError,
    file::{
        metadata::{KeyValue, ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData},
        properties::WriterProperties,
        writer::{SerializedColumnWriter, SerializedFileWriter, SerializedRowGroupWriter},
    },
    schema::types::Type,
};

use super::{
    arrow_schema,
    source::{ensure, guarded},
};
use crate::{formats::cell_type::CellType, limits::memory};

/// The cells that wait in memory. A row group ends there, unless an original file decides that.
const GROUP_BYTES: usize = 32 << 20;

/// What a waiting cell takes beside its text.
const CELL_BYTES: usize = size_of::<ByteArray>();

/// Spark and parquet-avro prefer these keys to the file's own schema, and would not see the added columns.
const FOREIGN_SCHEMAS: [&str; 3] =
    ["org.apache.spark.sql.parquet.row.metadata", "parquet.avro.schema", "avro.schema"];

/// A Parquet file whose columns are copied as they are stored, so that all their types survive.
#[derive(Debug)]
pub struct Original {
    file: File,
    footer: ParquetMetaData,
}

impl Original {
    /// The library trusts a footer, so our own reader must have accepted the file.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let footer = guarded(|| ParquetMetaDataReader::new().parse_and_finish(&file))??;
        Ok(Self { file, footer })
    }

    pub(crate) fn rows(&self) -> usize {
        self.footer.file_metadata().num_rows() as usize
    }

    pub(crate) fn names(&self) -> Vec<String> {
        let fields = self.footer.file_metadata().schema().get_fields();
        fields.iter().map(|field| field.name().to_owned()).collect()
    }

    /// Its metadata, for a table with these further columns.
    fn metadata(&self, added: &[(String, CellType)]) -> Vec<KeyValue> {
        let mut pairs = Vec::new();
        for pair in self.footer.file_metadata().key_value_metadata().into_iter().flatten() {
            match &pair.value {
                Some(schema) if pair.key == arrow_schema::KEY => {
                    let longer = arrow_schema::with_columns(schema, added);
                    pairs.extend(longer.map(|longer| KeyValue::new(pair.key.clone(), longer)));
                }
                _ if FOREIGN_SCHEMAS.contains(&pair.key.as_str()) => {}
                _ => pairs.push(pair.clone()),
            }
        }
        pairs
    }
}

/// The waiting cells of a column.
#[derive(Debug)]
struct Cells {
    kind: CellType,
    text: String,
    ends: Vec<usize>,
}

impl Cells {
    /// Writes the cells, and forgets them. An empty one is a null.
    fn write(&mut self, column: &mut SerializedColumnWriter<'_>) -> Result<(), ParquetError> {
        let mut start = 0;
        let mut levels = Vec::new();
        let mut filled = Vec::new();
        for end in self.ends.drain(..) {
            levels.push(i16::from(end > start));
            if end > start {
                filled.push(&self.text[start..end]);
            }
            start = end;
        }

        let levels = Some(&levels[..]);
        match self.kind {
            CellType::Flag => {
                let flags = Vec::from_iter(filled.iter().map(|cell| *cell == "true"));
                column.typed::<BoolType>().write_batch(&flags, levels, None)?
            }
            CellType::Integer => {
                column.typed::<Int64Type>().write_batch(&parsed(&filled)?, levels, None)?
            }
            CellType::Number => {
                column.typed::<DoubleType>().write_batch(&parsed(&filled)?, levels, None)?
            }
            CellType::Text => {
                let texts = Vec::from_iter(filled.into_iter().map(ByteArray::from));
                column.typed::<ByteArrayType>().write_batch(&texts, levels, None)?
            }
        };
        self.text.clear();
        Ok(())
    }
}

fn parsed<T: std::str::FromStr>(cells: &[&str]) -> io::Result<Vec<T>> {
    let numbers: Result<_, _> = cells.iter().map(|cell| cell.parse()).collect();
    numbers.map_err(|_| io::Error::other("the table changed while it was read; run it again"))
}

fn field(name: &str, kind: CellType) -> Result<Type, ParquetError> {
    let (physical, logical) = match kind {
        CellType::Flag => (Physical::BOOLEAN, None),
        CellType::Integer => (Physical::INT64, None),
        CellType::Number => (Physical::DOUBLE, None),
        CellType::Text => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
    };
    Type::primitive_type_builder(name, physical)
        .with_logical_type(logical)
        .with_repetition(Repetition::OPTIONAL)
        .build()
}

fn copy_group<W: Write + Send>(
    file: &File,
    stored: &RowGroupMetaData,
    group: &mut SerializedRowGroupWriter<'_, W>,
) -> Result<(), ParquetError> {
    for chunk in stored.columns() {
        // Some writers give 0 for no dictionary.
        let dictionary = chunk.dictionary_page_offset().filter(|start| *start > 0);
        let copied = ColumnCloseResult {
            bytes_written: chunk.compressed_size() as u64,
            rows_written: stored.num_rows() as u64,
            metadata: chunk
                .clone()
                .into_builder()
                .set_dictionary_page_offset(dictionary)
                .build()?,
            bloom_filter: None,
            column_index: None,
            offset_index: None,
        };
        group.append_column(file, copied)?;
    }
    Ok(())
}

/// A Parquet file that is being written.
#[derive(Debug)]
pub struct ParquetWriter<W: Write + Send> {
    out: SerializedFileWriter<W>,
    /// The original file, and its row groups that are still to be copied.
    original: Option<(File, VecDeque<RowGroupMetaData>)>,
    columns: Vec<Cells>,
    rows: usize,
    bytes: usize,
}

impl<W: Write + Send> ParquetWriter<W> {
    /// Begins a table with the columns of the `original`, and then these.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub fn new(
        out: W,
        original: Option<Original>,
        columns: &[(String, CellType)],
    ) -> io::Result<Self> {
        let mut fields = Vec::new();
        if let Some(original) = &original {
            fields.extend_from_slice(original.footer.file_metadata().schema().get_fields());
        }
        for (name, kind) in columns {
            fields.push(Arc::new(field(name, *kind)?));
        }
        let schema = Type::group_type_builder("schema").with_fields(fields).build()?;
        let properties = WriterProperties::builder()
            .set_key_value_metadata(original.as_ref().map(|original| original.metadata(columns)))
            .build();

        let original = original.map(|Original { file, footer }| {
            let groups = footer.row_groups().iter().filter(|group| group.num_rows() > 0);
            (file, groups.cloned().collect())
        });
        let cells = |(_, kind): &(String, CellType)| Cells {
            kind: *kind,
            text: String::new(),
            ends: Vec::new(),
        };
        Ok(Self {
            out: guarded(|| SerializedFileWriter::new(out, schema.into(), properties.into()))??,
            original,
            columns: columns.iter().map(cells).collect(),
            rows: 0,
            bytes: 0,
        })
    }

    /// Appends a row, without the original's cells. Cells that are empty or absent become nulls.
    ///
    /// # Errors
    /// If the file cannot be written, or a row group of the original is too large for the memory.
    pub fn row(&mut self, cells: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<()> {
        let mut cells = cells.into_iter();
        for column in &mut self.columns {
            let cell = cells.next();
            let cell = cell.as_ref().map_or("", AsRef::as_ref);
            column.text.push_str(cell);
            column.ends.push(column.text.len());
            self.bytes += cell.len() + CELL_BYTES;
        }
        self.rows += 1;

        let is_full = self.bytes >= GROUP_BYTES;
        let is_last = match &self.original {
            Some((_, groups)) => groups.front().is_none_or(|it| it.num_rows() == self.rows as i64),
            None => is_full,
        };
        if is_last {
            self.end_group()?;
        } else if is_full {
            self.bytes = 0;
            memory::require(2 * GROUP_BYTES as u64)?;
        }
        Ok(())
    }

    fn end_group(&mut self) -> io::Result<()> {
        let mut group = self.out.next_row_group()?;
        if let Some((file, groups)) = &mut self.original {
            let stored = groups.pop_front().ok_or_else(super::source::damaged)?;
            guarded(|| copy_group(file, &stored, &mut group))??;
        }
        for cells in &mut self.columns {
            let mut column = group.next_column()?.ok_or_else(super::source::damaged)?;
            cells.write(&mut column)?;
            column.close()?;
        }
        group.close()?;
        self.rows = 0;
        self.bytes = 0;
        Ok(())
    }

    /// Ends the file, and gives `out` back.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn finish(mut self) -> io::Result<W> {
        if self.rows > 0 {
            self.end_group()?;
        }
        ensure(self.original.is_none_or(|(_, groups)| groups.is_empty()))?;
        Ok(self.out.into_inner()?)
    }
}
