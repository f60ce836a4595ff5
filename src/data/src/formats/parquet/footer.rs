//! The footer of a Parquet file: its columns, and where their pages lie.

use std::{io, sync::Arc};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use jiff::tz::TimeZone;
use parquet::{
    basic::Type,
    schema::types::{self, ColumnDescPtr, ColumnDescriptor},
};
use serde_json::Value;

use super::{
    source::{Codec, Source, at_most, damaged, ensure, invalid},
    spelling::Kind,
    thrift::Fields,
};
use crate::limits::{MAX_PIXELS, MAX_SET_SAMPLES};

pub(super) const MAGIC: &[u8] = b"PAR1";
pub(super) const ENCRYPTED_MAGIC: &[u8] = b"PARE";

/// The footer's length and the magic end a file.
const TAIL: usize = 8;

/// Bytes of a footer: about half a million column chunks.
const MAX_FOOTER: usize = 64 << 20;

/// Bytes of Hugging Face's or pandas' description of the columns.
const MAX_FEATURES: usize = 4 << 20;

const CUT: &str = "it lacks the end of a Parquet file, so it is cut short; download it again";
const ENCRYPTED: &str = "it is an encrypted Parquet file; write it again without encryption";

/// The pages of one column in one row group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chunk {
    pub(super) start: u64,
    pub(super) values: usize,
    pub(super) codec: Codec,
}

#[derive(Debug)]
pub(super) struct Group {
    pub(super) rows: usize,
    pub(super) chunks: Vec<Chunk>,
}

pub(super) struct Footer {
    pub(super) fields: Vec<Field>,
    /// None of them is empty.
    pub(super) groups: Vec<Group>,
    /// What Hugging Face's library has recorded, or null.
    pub(super) hub: Value,
    /// What pandas has recorded, or null.
    pub(super) pandas: Value,
    /// Arrow's schema, or nothing.
    pub(super) arrow: Vec<u8>,
}

pub(super) fn read(source: &Source) -> io::Result<Footer> {
    let end = source.length().checked_sub(TAIL as u64).ok_or_else(|| invalid(CUT))?;
    let tail = source.read(end, TAIL)?;
    let length = match tail.split_first_chunk() {
        Some((length, MAGIC)) => u32::from_le_bytes(*length) as usize,
        Some((_, ENCRYPTED_MAGIC)) => return Err(invalid(ENCRYPTED)),
        _ => return Err(invalid(CUT)),
    };
    ensure(length as u64 <= end)?;
    at_most(length, MAX_FOOTER, "bytes in its footer", "write it with larger row groups")?;
    let bytes = source.read(end - length as u64, length)?;
    let footer = Fields::read(&mut &bytes[..])?;
    if footer.has(8) {
        return Err(invalid(ENCRYPTED));
    }

    let fields = read_schema(&mut footer.children(2))?;
    let leaves: usize = fields.iter().map(|field| field.leaves.len()).sum();
    let mut groups = Vec::new();
    let mut total = 0_usize;
    for group in footer.children(4) {
        let rows = group.size(3)?;
        if rows > 0 {
            let chunks = group.children(1).map(chunk).collect::<io::Result<Vec<_>>>()?;
            ensure(leaves > 0 && chunks.len() == leaves)?;
            ensure(chunks.iter().all(|chunk| chunk.values >= rows))?;
            total = total.saturating_add(rows);
            groups.push(Group { rows, chunks });
        }
    }

    ensure(total == footer.size(3)?)?;
    at_most(total, MAX_SET_SAMPLES, "rows", "use a part of them")?;
    let [hub, pandas, arrow] = ["huggingface", "pandas", "ARROW:schema"].map(|key| {
        footer.children(5).find(|pair| pair.bytes(1) == key.as_bytes()).unwrap_or_default().bytes(2)
    });
    at_most(hub.len(), MAX_FEATURES, "bytes of Hugging Face metadata", "write it without them")?;
    let [hub, pandas] = [hub, &pandas[..pandas.len().min(MAX_FEATURES)]]
        .map(|json| serde_json::from_slice(json).unwrap_or_default());
    Ok(Footer {
        fields,
        groups,
        hub,
        pandas,
        arrow: BASE64_STANDARD.decode(arrow).unwrap_or_default(),
    })
}

fn chunk(chunk: Fields) -> io::Result<Chunk> {
    if !chunk.bytes(1).is_empty() {
        return Err(invalid("it only describes other Parquet files; name those instead"));
    }
    let about = chunk.child(3);
    let data = about.size(9)?;
    // Some writers give 0 for no dictionary.
    let dictionary = about.size(11).ok().filter(|start| (1..data).contains(start));
    let start = dictionary.unwrap_or(data) as u64;
    Ok(Chunk { start, values: about.size(5)?, codec: Codec::new(about.size(4)?)? })
}

/// The widest sample, with room for labels and ids.
const MAX_COLUMNS: usize = MAX_PIXELS + 1024;

/// Groups within each other.
const MAX_NESTING: usize = 64;

/// Bytes of a decimal, and its digits after the point: those of Arrow's widest.
const MAX_DECIMAL_BYTES: usize = 32;
const MAX_SCALE: i64 = 76;

const REQUIRED: usize = 0;
const REPEATED: usize = 2;

/// By their numbers, each with the least bytes of a value.
const TYPES: [(Type, usize); 8] = [
    (Type::BOOLEAN, 0),
    (Type::INT32, 4),
    (Type::INT64, 8),
    (Type::INT96, 12),
    (Type::FLOAT, 4),
    (Type::DOUBLE, 8),
    (Type::BYTE_ARRAY, 4),
    (Type::FIXED_LEN_BYTE_ARRAY, 0),
];

/// How the lists of a column are spelt.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Lists {
    /// With `|` between the items.
    Joined,
    /// As JSON arrays, but a single item stands alone.
    Unwrapped,
    Arrays,
}

/// A column as it is stored.
#[derive(Clone, Debug)]
pub(super) struct Leaf {
    /// Its place among the chunks of a row group.
    pub(super) index: usize,
    pub(super) descriptor: ColumnDescPtr,
    pub(super) width: usize,
    pub(super) kind: Kind,
    /// The groups around it.
    pub(super) depth: usize,
    /// The definition level of an item in a list, null or not.
    pub(super) item_level: i16,
    pub(super) is_category: bool,
    pub(super) lists: Lists,
    /// The cell for a null.
    pub(super) null: &'static str,
}

impl Leaf {
    pub(super) fn is_list(&self) -> bool {
        self.descriptor.max_rep_level() > 0
    }
}

/// A column as the user sees it.
pub(super) struct Field {
    pub(super) name: String,
    pub(super) is_marked_list: bool,
    pub(super) leaves: Vec<Leaf>,
    /// The names of all that is nested in it.
    pub(super) inner_names: Vec<String>,
}

#[derive(Clone, Copy, Default)]
struct Levels {
    depth: usize,
    definition: i16,
    repetition: i16,
    item: i16,
}

fn read_schema(elements: &mut dyn Iterator<Item = Fields>) -> io::Result<Vec<Field>> {
    let count = elements.next().ok_or_else(damaged)?.size(5)?;
    at_most(count, MAX_COLUMNS, "columns", "write fewer")?;
    let mut fields = Vec::new();
    let mut first = 0;
    for _ in 0..count {
        let element = elements.next().ok_or_else(damaged)?;
        let mut field = Field {
            name: String::from_utf8_lossy(element.bytes(4)).into_owned(),
            is_marked_list: element.number(6) == Some(3) || element.child(10).has(3),
            leaves: Vec::new(),
            inner_names: Vec::new(),
        };
        descend(&element, elements, Levels::default(), first, &mut field)?;
        first += field.leaves.len();
        fields.push(field);
    }
    Ok(fields)
}

fn descend(
    element: &Fields,
    elements: &mut dyn Iterator<Item = Fields>,
    mut levels: Levels,
    first: usize,
    field: &mut Field,
) -> io::Result<()> {
    let repetition = element.size(3)?;
    levels.definition += i16::from(repetition != REQUIRED);
    if repetition == REPEATED {
        levels.repetition += 1;
        levels.item = levels.definition;
    }
    let children = element.size(5).unwrap_or(0);
    if children == 0 && element.has(1) {
        let index = first + field.leaves.len();
        at_most(index + 1, MAX_COLUMNS, "or more columns", "write fewer")?;
        field.leaves.push(leaf(element, levels, index)?);
    }
    levels.depth += 1;
    at_most(levels.depth, MAX_NESTING, "or more levels of nested columns", "flatten them")?;
    for _ in 0..children {
        let child = elements.next().ok_or_else(damaged)?;
        field.inner_names.push(String::from_utf8_lossy(child.bytes(4)).into_owned());
        descend(&child, elements, levels, first, field)?;
    }
    Ok(())
}

fn leaf(element: &Fields, levels: Levels, index: usize) -> io::Result<Leaf> {
    let &(physical, mut width) = TYPES.get(element.size(1)?).ok_or_else(damaged)?;
    if physical == Type::FIXED_LEN_BYTE_ARRAY {
        width = element.size(2)?;
        ensure(width > 0)?;
    }
    let name = String::from_utf8_lossy(element.bytes(4));
    let length = width.try_into().map_err(|_| damaged())?;
    let stored = types::Type::primitive_type_builder(&name, physical).with_length(length).build();
    let stored = Arc::new(stored.map_err(|_| damaged())?);
    let descriptor = ColumnDescriptor::new(stored, levels.definition, levels.repetition, "".into());
    let kind = kind(element, physical, width);
    Ok(Leaf {
        index,
        descriptor: Arc::new(descriptor),
        width,
        kind,
        depth: levels.depth,
        item_level: levels.item,
        is_category: element.child(10).has(4) || element.number(6) == Some(4),
        lists: Lists::Joined,
        null: "",
    })
}

/// By the logical type, or else by the converted type of older writers.
fn kind(element: &Fields, physical: Type, width: usize) -> Kind {
    let logical = element.child(10);
    let converted = element.number(6);
    if logical.has(5) || converted == Some(5) {
        return match logical.child(5).number(1).or(element.number(7)).unwrap_or(0) {
            scale @ 0..=MAX_SCALE if width <= MAX_DECIMAL_BYTES => Kind::Decimal(scale as usize),
            _ => Kind::Other,
        };
    }

    match physical {
        Type::BOOLEAN => Kind::Boolean,
        Type::FLOAT | Type::DOUBLE => Kind::Float,
        Type::INT96 => Kind::Timestamp { unit: 1, zone: None },
        Type::INT32 | Type::INT64 => integer_kind(&logical, converted),
        // Strings, enumerations and JSON.
        _ if [1, 4, 12].iter().any(|&id| logical.has(id)) => Kind::Text,
        _ if matches!(converted, Some(0 | 4 | 19)) => Kind::Text,
        _ if logical.has(14) && width == 16 => Kind::Uuid,
        _ if logical.has(15) && width == 2 => Kind::Float,
        _ if element.has(10) || converted.is_some() => Kind::Other,
        Type::BYTE_ARRAY | Type::FIXED_LEN_BYTE_ARRAY => Kind::Bytes,
    }
}

const MILLIS: i64 = 1_000_000;
const MICROS: i64 = 1_000;

/// The nanoseconds in the unit of the logical type `id`.
fn time_unit(logical: &Fields, id: usize) -> i64 {
    match logical.child(id).child(2) {
        unit if unit.has(1) => MILLIS,
        unit if unit.has(2) => MICROS,
        _ => 1,
    }
}

fn integer_kind(logical: &Fields, converted: Option<i64>) -> Kind {
    let zone = (logical.child(8).number(1) == Some(1)).then_some(TimeZone::UTC);
    match converted {
        _ if logical.has(6) => Kind::Date,
        _ if logical.has(7) => Kind::Time { unit: time_unit(logical, 7) },
        _ if logical.has(8) => Kind::Timestamp { unit: time_unit(logical, 8), zone },
        _ if logical.child(10).number(2) == Some(0) => Kind::Unsigned,
        _ if logical.has(11) => Kind::Null,
        Some(6) => Kind::Date,
        Some(7) => Kind::Time { unit: MILLIS },
        Some(8) => Kind::Time { unit: MICROS },
        Some(9) => Kind::Timestamp { unit: MILLIS, zone },
        Some(10) => Kind::Timestamp { unit: MICROS, zone },
        Some(11..=14) => Kind::Unsigned,
        _ => Kind::Signed,
    }
}
