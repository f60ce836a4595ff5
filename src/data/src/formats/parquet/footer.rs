//! The footer of a Parquet file: its columns, and where their pages lie.

use std::io;

use serde_json::Value;

use super::{
    codec::Codec,
    schema::{self, Field},
    source::{Source, at_most, ensure, invalid},
    thrift::Fields,
};
use crate::limits::MAX_SET_SAMPLES;

pub(super) const MAGIC: &[u8] = b"PAR1";
pub(super) const ENCRYPTED_MAGIC: &[u8] = b"PARE";

/// The footer's length and the magic end a file.
const TAIL: usize = 8;

/// Bytes of a footer: about half a million column chunks.
const MAX_FOOTER: usize = 64 << 20;

/// Bytes of Hugging Face's or pandas' description of the columns.
const MAX_FEATURES: usize = 4 << 20;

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
    /// The names of the columns of pandas' index.
    pub(super) index: std::collections::BTreeSet<String>,
}

pub(super) fn read(source: &Source) -> io::Result<Footer> {
    let cut =
        || invalid("it lacks the end of a Parquet file, so it is cut short; download it again");
    let encrypted =
        || invalid("it is an encrypted Parquet file; write it again without encryption");
    let end = source.length().checked_sub(TAIL as u64).ok_or_else(cut)?;
    let tail = source.read(end, TAIL)?;
    let length = match tail.split_first_chunk() {
        Some((length, MAGIC)) => u32::from_le_bytes(*length) as usize,
        Some((_, ENCRYPTED_MAGIC)) => return Err(encrypted()),
        _ => return Err(cut()),
    };
    ensure(length as u64 <= end)?;
    at_most(length, MAX_FOOTER, "bytes in its footer", "write it with larger row groups")?;
    let bytes = source.read(end - length as u64, length)?;
    let footer = Fields::read(&mut &bytes[..])?;
    if footer.has(8) {
        return Err(encrypted());
    }
    let fields = schema::read_schema(&mut footer.children(2))?;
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
    let pair = footer.children(5).find(|pair| pair.bytes(1) == b"huggingface");
    let json = pair.unwrap_or_default().bytes(2);
    at_most(json.len(), MAX_FEATURES, "bytes of Hugging Face metadata", "write it without them")?;
    let pandas =
        footer.children(5).find(|pair| pair.bytes(1) == b"pandas").unwrap_or_default().bytes(2);
    let pandas: Value =
        serde_json::from_slice(&pandas[..pandas.len().min(MAX_FEATURES)]).unwrap_or_default();
    let index = pandas["index_columns"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|name| Some(name.as_str()?.to_owned()))
        .collect();
    Ok(Footer { index, fields, groups, hub: serde_json::from_slice(json).unwrap_or_default() })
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
