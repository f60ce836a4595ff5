//! Steps through the rows of one column chunk, which is decoded in batches.

use std::{
    io,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use parquet::basic::Type;
use parquet::column::reader::ColumnReaderImpl;
use parquet::data_type::{self, AsBytes, DataType};
use parquet::errors::ParquetError;
use serde_json::Value;

use super::{
    footer::{Group, Leaf, Lists},
    pages::Pages,
    source::{Pass, at_most, damaged, ensure, guarded},
    spelling::{Kind, Spell},
};

/// Rows of a batch of lists, each of which may be long.
const MAX_LIST_BATCH: usize = 16;

/// Bytes of the cells of a row.
const MAX_ROW: usize = 64 << 20;

/// Spreads the bits of a number over the upper half.
const SCATTER: u64 = 0x9e37_79b9_7f4a_7c15;

#[inline]
pub(super) fn check_row(bytes: usize) -> io::Result<()> {
    if bytes <= MAX_ROW {
        return Ok(());
    }
    at_most(bytes, MAX_ROW, "or more bytes in one row", "leave out its longest column")
}

/// Each call moves on by one row.
pub(super) trait Cursor {
    fn text(&mut self) -> io::Result<&str>;

    /// The first value of the row, as it is stored.
    fn bytes(&mut self) -> io::Result<Option<&[u8]>>;
}

pub(super) fn open(pass: &Arc<Pass>, group: &Group, leaf: &Leaf, batch: usize) -> Box<dyn Cursor> {
    let open = match leaf.descriptor.physical_type() {
        Type::BOOLEAN => Typed::<data_type::BoolType>::open,
        Type::INT32 => Typed::<data_type::Int32Type>::open,
        Type::INT64 => Typed::<data_type::Int64Type>::open,
        Type::INT96 => Typed::<data_type::Int96Type>::open,
        Type::FLOAT => Typed::<data_type::FloatType>::open,
        Type::DOUBLE => Typed::<data_type::DoubleType>::open,
        Type::BYTE_ARRAY => Typed::<data_type::ByteArrayType>::open,
        Type::FIXED_LEN_BYTE_ARRAY => Typed::<data_type::FixedLenByteArrayType>::open,
    };
    let chunk = group.chunks[leaf.index];
    let pages = Pages { pass: Arc::clone(pass), leaf: leaf.clone(), chunk, items: Arc::default() };
    open(pages, batch.min(if leaf.is_list() { MAX_LIST_BATCH } else { group.rows }))
}

struct Typed<T: DataType> {
    reader: ColumnReaderImpl<T>,
    items: Arc<AtomicUsize>,
    batch: usize,
    leaf: Leaf,
    /// The definition level of a value that is not null.
    present: i16,
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    values: Vec<T::T>,
    /// Whether each row of the batch has exactly one value.
    is_dense: bool,
    unread_levels: Range<usize>,
    next_value: usize,
    cell: String,
    /// Recent numbers with their spellings, as most columns repeat a few. A power of two of them.
    recent: Vec<(Option<u64>, String)>,
    /// The numbers of this batch that were not among them.
    misses: usize,
}

impl<T: DataType<T: Spell>> Typed<T> {
    fn open(pages: Pages, batch: usize) -> Box<dyn Cursor> {
        let is_class = matches!(pages.leaf.kind, Kind::Class(_));
        Box::new(Self {
            items: Arc::clone(&pages.items),
            batch,
            leaf: pages.leaf.clone(),
            present: pages.leaf.descriptor.max_def_level(),
            reader: ColumnReaderImpl::new(Arc::clone(&pages.leaf.descriptor), Box::new(pages)),
            definitions: Vec::new(),
            repetitions: Vec::new(),
            values: Vec::new(),
            is_dense: false,
            unread_levels: 0..0,
            next_value: 0,
            misses: 0,
            cell: String::new(),
            // The names of classes may be long, and are quick to spell.
            recent: vec![
                (None, String::new());
                if is_class { 1 } else { batch.next_power_of_two() }
            ],
        })
    }

    #[cold]
    fn refill(&mut self) -> io::Result<()> {
        // Where numbers rarely repeat, remembering them only crowds the processor's cache.
        if std::mem::take(&mut self.misses) > self.batch / 4 * 3 {
            self.recent.truncate(1);
        }

        self.definitions.clear();
        self.repetitions.clear();
        self.values.clear();
        self.items.store(0, Ordering::Relaxed);
        let definitions = Some(&mut self.definitions);
        let repetitions = Some(&mut self.repetitions);
        let read =
            || self.reader.read_records(self.batch, definitions, repetitions, &mut self.values);
        let (_, values, levels) = guarded(read)?.map_err(explained)?;
        self.is_dense = values == levels && self.repetitions.is_empty();
        self.unread_levels = 0..levels;
        self.next_value = 0;
        ensure(levels > 0)
    }

    /// Where the values of the next row are.
    #[inline(always)]
    fn advance(&mut self) -> io::Result<Range<usize>> {
        if self.unread_levels.is_empty() {
            self.refill()?;
        }
        let first = self.next_value;
        if self.is_dense {
            self.unread_levels.start += 1;
            self.next_value += 1;
            return Ok(first..first + 1);
        }

        for level in &mut self.unread_levels {
            self.next_value += usize::from(self.definitions[level] == self.present);
            if self.repetitions.get(level + 1).is_none_or(|&repetition| repetition == 0) {
                break;
            }
        }
        Ok(first..self.next_value)
    }

    #[inline(never)]
    fn joined(&mut self, row: Range<usize>) -> io::Result<&str> {
        if row.is_empty() {
            return Ok(self.leaf.null);
        }
        self.cell.clear();
        for (index, value) in self.values[row].iter().enumerate() {
            check_row(self.cell.len() + value.as_bytes().len())?;
            if index > 0 {
                self.cell.push('|');
            }
            value.spell(&self.leaf.kind, &mut self.cell);
        }
        Ok(&self.cell)
    }

    #[inline(never)]
    fn list(&mut self) -> io::Result<&str> {
        let first = if self.unread_levels.is_empty() { 0 } else { self.unread_levels.start };
        let row = self.advance()?;
        let Leaf { kind, item_level, lists, null, .. } = &self.leaf;
        if *lists == Lists::Joined || (*lists == Lists::Unwrapped && row.len() < 2) {
            return self.joined(row);
        }
        // With an unknown item, the labels are unknown. An empty list ends one level short of its items.
        let levels = &self.definitions[first..self.unread_levels.start];
        if *lists == Lists::Arrays && levels.len() > row.len() && levels != [item_level - 1] {
            return Ok(null);
        }

        self.cell.clear();
        self.cell.push('[');
        let mut item = String::new();
        for (index, value) in self.values[row].iter().enumerate() {
            check_row(self.cell.len() + value.as_bytes().len())?;
            if index > 0 {
                self.cell.push(',');
            }
            item.clear();
            value.spell(kind, &mut item);
            if !kind.is_number() && *kind != Kind::Boolean {
                item = Value::from(item).to_string();
            } else if item.is_empty() {
                return Ok(null);
            } else {
                item.make_ascii_lowercase();
            }
            self.cell.push_str(&item);
        }
        self.cell.push(']');
        Ok(&self.cell)
    }
}

impl<T: DataType<T: Spell>> Cursor for Typed<T> {
    fn text(&mut self) -> io::Result<&str> {
        if self.leaf.is_list() {
            return self.list();
        }
        let row = self.advance()?;
        let number = if row.len() == 1 { self.values[row.start].bits() } else { None };
        let Some(bits) = number else { return self.joined(row) };
        let hash = (bits ^ bits >> 32).wrapping_mul(SCATTER) >> 40;
        let slot = hash as usize & (self.recent.len() - 1);
        let (known, text) = &mut self.recent[slot];
        if *known != number {
            *known = number;
            self.misses += 1;
            text.clear();
            self.values[row.start].spell(&self.leaf.kind, text);
        }
        Ok(text)
    }

    fn bytes(&mut self) -> io::Result<Option<&[u8]>> {
        let row = self.advance()?;
        Ok(self.values[row].first().map(AsBytes::as_bytes))
    }
}

/// The cell that all rows have.
impl Cursor for String {
    fn text(&mut self) -> io::Result<&str> {
        Ok(self)
    }

    fn bytes(&mut self) -> io::Result<Option<&[u8]>> {
        Ok(None)
    }
}

/// Keeps the errors of [`Pages`]. The library's own would tell a user nothing.
fn explained(error: ParquetError) -> io::Error {
    let ParquetError::External(cause) = error else { return damaged() };
    cause.downcast().map_or_else(|_| damaged(), |error| *error)
}
