//! The free text of a table's rows, on disk.

use std::{io, path::Path};

use super::records::{Place, SampleStore};

/// No encoder reads so far.
const MAX_BYTES: usize = 32 << 10;

/// The cells of the text columns, row by row.
#[derive(Debug)]
pub struct Texts {
    store: SampleStore,
    places: Vec<Place>,
    columns: usize,
}

impl Texts {
    /// The start of a text, which is all that is kept of it.
    pub fn start_of(text: &str) -> &str {
        &text[..text.floor_char_boundary(MAX_BYTES)]
    }

    /// Whether a text reaches the length at which [`Texts::start_of`] ends.
    pub fn is_cut(text: &str) -> bool {
        text.len() + size_of::<char>() > MAX_BYTES
    }

    pub(crate) fn new(folder: &Path, columns: usize) -> Self {
        Self { store: SampleStore::temporary(folder), places: Vec::new(), columns }
    }

    pub(crate) fn push_row<'a>(&mut self, cells: impl Iterator<Item = &'a str>) -> io::Result<()> {
        for cell in cells {
            self.places.push(self.store.append(Self::start_of(cell).as_bytes())?);
        }
        Ok(())
    }

    pub(crate) fn select(self, rows: impl Iterator<Item = usize>) -> Self {
        let places = rows.flat_map(|row| &self.places[self.of_row(row)]).copied().collect();
        Self { places, ..self }
    }

    /// The numbers of a row's texts.
    pub fn of_row(&self, row: usize) -> std::ops::Range<usize> {
        row * self.columns..(row + 1) * self.columns
    }

    /// The number of texts in all rows and columns.
    pub fn count(&self) -> usize {
        self.places.len()
    }

    /// Fails if the disk has lost it.
    pub fn read(&self, number: usize) -> io::Result<String> {
        String::from_utf8(self.store.read(self.places[number])?).map_err(io::Error::other)
    }
}
