//! A first pass over the parts of a workbook, which bounds their sizes.

use std::{
    io::{self, Cursor, Read as _, Write},
    path::Path,
};

use quick_xml::events::Event;
use zip::ZipArchive;

use crate::{
    error::{DataError, unreadable},
    formats::table::{
        dialect::parsed::{MAX_TEXT, refused, too_much_text},
        readers::table_file::damaged,
    },
    limits,
};

/// Bytes of XML. A cell takes several times as many as in CSV.
const MAX_XML: u64 = 4 * MAX_TEXT;

/// Bytes of a part that is held in memory, at about five times its size: any but a sheet.
const MAX_PART: u64 = 256 << 20;

/// Bytes of the list of styles, and of the styles that are made from it.
const MAX_STYLE_XML: u64 = 64 << 20;
const MAX_STYLES: usize = 1 << 30;

/// Bytes of a style without its names.
const STYLE_BYTES: usize = 256;

/// Bytes of the longest tag that is looked for.
const MAX_TAG: usize = 16;

/// What any sheet may have. Each needs a further pass over a sheet, which most workbooks can do without.
#[derive(Debug, Default)]
pub(super) struct Extras {
    pub(super) has_merges: bool,
    pub(super) has_formulas: bool,
    /// The end of the text so far, where a tag may have begun.
    tail: Vec<u8>,
}

impl Write for Extras {
    fn write(&mut self, xml: &[u8]) -> io::Result<usize> {
        self.tail.extend_from_slice(xml);
        let has = |tag: &[u8]| memchr::memmem::find(&self.tail, tag).is_some();
        self.has_merges |= has(b"mergeCell");
        self.has_formulas |= has(b"</f>") || has(b":f>");
        self.tail.drain(..self.tail.len().saturating_sub(MAX_TAG));
        Ok(xml.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Unpacks every part once, because the library trusts them and the sizes in a zip may be false.
pub(super) fn check_parts(file: &Path, bytes: &[u8]) -> Result<Extras, DataError> {
    let failed = |error: io::Error| damaged(file, &error);
    // Without the corrections of `zip_archive`: these must be the very parts that the library will see.
    let mut zip = ZipArchive::new(Cursor::new(bytes)).map_err(|error| failed(error.into()))?;
    let mut left = limits::max_unpacked(bytes.len() as u64);
    let mut extras = Extras::default();
    for index in 0..zip.len() {
        let part = zip.by_index(index).map_err(|error| failed(error.into()))?;
        let name = String::from_utf8_lossy(part.name_raw()).to_lowercase();
        let is_styles = name.ends_with("styles.xml");
        let mut styles = Vec::new();
        let is_sheet = name.contains("worksheets") && !name.ends_with("strings.xml");
        let most = if is_styles {
            MAX_STYLE_XML
        } else if is_sheet {
            MAX_XML
        } else {
            MAX_PART
        };
        let mut part = part.take(most.min(left) + 1);
        let size = if is_styles {
            io::copy(&mut part, &mut styles)
        } else {
            io::copy(&mut part, &mut extras)
        };
        let size = size.map_err(failed)?;
        if size > left {
            return Err(unreadable(file)(limits::unpacks_too_far(bytes.len() as u64)));
        }
        left -= size;
        if size > MAX_XML {
            return Err(too_much_text(file));
        }
        if size > most || size_of_styles(&styles) > MAX_STYLES {
            return Err(refused(
                file,
                "the workbook has too many texts or styles; save the table as CSV",
            ));
        }
    }
    Ok(extras)
}

/// An upper bound of the memory for these styles: each has a copy of its font's name and its number format.
fn size_of_styles(xml: &[u8]) -> usize {
    let mut reader = quick_xml::Reader::from_reader(xml);
    let mut count = 0_usize;
    let mut longest = 0;
    reader.config_mut().check_end_names = false;
    loop {
        match reader.read_event() {
            Ok(Event::Start(tag) | Event::Empty(tag)) => {
                count += 1;
                longest = longest.max(tag.len());
            }
            Ok(Event::Eof) | Err(_) => return count.saturating_mul(STYLE_BYTES + 2 * longest),
            Ok(_) => {}
        }
    }
}
