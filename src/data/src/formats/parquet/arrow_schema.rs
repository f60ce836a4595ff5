//! Adds columns to the Arrow schema of a Parquet file. Readers ignore a schema that lacks any, and with it all
//! categories, zones and durations.
//!
//! A FlatBuffer points only forwards, so a new beginning can refer to the old columns behind it.

use base64::{Engine as _, prelude::BASE64_STANDARD};

use super::declared::Place;
use crate::formats::cell_type::CellType;

pub(super) const KEY: &str = "ARROW:schema";

/// Numbers in Arrow's `Message.fbs` and `Schema.fbs`.
const VERSION_5: u32 = 4;
const SCHEMA: u32 = 1;
const INT: u32 = 2;
const FLOATING_POINT: u32 = 3;
const UTF8: u32 = 5;
const BOOL: u32 = 6;
const DOUBLE: u32 = 2;

/// A FlatBuffer in which every field takes four bytes.
#[derive(Default)]
struct Builder(Vec<u8>);

impl Builder {
    /// Appends numbers, and returns the place of the first.
    fn words(&mut self, words: &[u32]) -> usize {
        let start = self.0.len();
        self.0.extend(words.iter().flat_map(|word| word.to_le_bytes()));
        start
    }

    fn point(&mut self, from: usize, to: usize) {
        self.0[from..from + 4].copy_from_slice(&((to - from) as u32).to_le_bytes());
    }

    fn align(&mut self, bytes: usize) {
        self.0.resize(self.0.len().next_multiple_of(bytes), 0);
    }

    /// Appends a table to which `from` points, and returns the places of its fields.
    fn table<const N: usize>(&mut self, from: usize, fields: [Option<u32>; N]) -> [usize; N] {
        let offsets = (1..).zip(&fields).map(|(at, field)| field.map_or(0, |_| 4 * at));
        let layout = self.0.len();
        let sizes = [4 + 2 * N as u16, 4 + 4 * N as u16];
        self.0.extend(sizes.into_iter().chain(offsets).flat_map(u16::to_le_bytes));
        self.align(4);

        let table = self.words(&[(self.0.len() - layout) as u32]);
        self.point(from, table);
        fields.map(|field| self.words(&[field.unwrap_or(0)]))
    }

    /// Appends a list of so many items, without those, and points `from` to it.
    fn list(&mut self, from: usize, length: usize) {
        let list = self.words(&[length as u32]);
        self.point(from, list);
    }

    fn column(&mut self, from: usize, name: &str, kind: CellType) {
        let (number, details) = match kind {
            CellType::Flag => (BOOL, [None, None]),
            CellType::Integer => (INT, [Some(64), Some(1)]),
            CellType::Number => (FLOATING_POINT, [Some(DOUBLE), None]),
            CellType::Text => (UTF8, [None, None]),
        };
        let is_nullable = Some(1);
        let [to_name, _, _, to_details, _, to_children] =
            self.table(from, [Some(0), is_nullable, Some(number), Some(0), None, Some(0)]);

        self.list(to_name, name.len());
        self.0.extend(name.bytes().chain([0]));
        self.align(4);
        self.table(to_details, details);
        self.list(to_children, 0);
    }
}

/// The `schema`, which is in Base64, with further columns. `None` if it is damaged.
pub(super) fn with_columns(schema: &str, added: &[(String, CellType)]) -> Option<String> {
    let old = BASE64_STANDARD.decode(schema).ok()?;
    let (old_columns, old_metadata) = Place::of_parts(&old)?;

    let mut new = Builder::default();
    let root = new.words(&[0]);
    let [_, _, to_schema] = new.table(root, [Some(VERSION_5), Some(SCHEMA), Some(0)]);
    let [_, to_columns, to_metadata] =
        new.table(to_schema, [None, Some(0), old_metadata.map(|_| 0)]);
    let count = old_columns.len() + added.len();
    new.list(to_columns, count);
    let slots = Vec::from_iter((0..count).map(|_| new.words(&[0])));
    for (slot, (name, kind)) in slots[old_columns.len()..].iter().zip(added) {
        new.column(*slot, name, *kind);
    }

    new.align(8);
    let shift = new.0.len();
    new.0.extend(&old);
    new.align(8);
    for (slot, column) in slots.iter().zip(old_columns) {
        new.point(*slot, shift + column);
    }
    if let Some(metadata) = old_metadata {
        new.point(to_metadata, shift + metadata);
    }

    let mut message = Builder::default();
    message.words(&[u32::MAX, new.0.len() as u32]);
    Some(BASE64_STANDARD.encode([message.0, new.0].concat()))
}
