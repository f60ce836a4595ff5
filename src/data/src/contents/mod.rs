//! What a file, a folder or an archive holds, as far as names and first bytes tell.

pub(crate) mod image_names;
pub(crate) mod names;
pub(crate) mod walk;

use std::{collections::BTreeSet, fs::File, io::Read as _, ops::ControlFlow, path::Path};

use crate::{
    file_type::{self, TABLE, ZIP, has_ending},
    formats::csv::Sheet,
};
use names::{Confidence, TableName, is_photo};
use walk::{Member, is_tar, start, walk};

/// Bytes that tell whether a file is text.
const START: u64 = 4096;

/// With this many photos, a table beside them is their list of labels.
const MANY_PHOTOS: usize = 64;

/// So it is with this many in several folders. Fewer may be charts of the table.
const FEW_PHOTOS: usize = 4;

/// Tables, and bytes of each, in which the names of photos are looked for.
const MAX_LISTS: usize = 8;
const LIST_BYTES: u64 = 1 << 20;

/// Whether this is a table in any format, or a folder or an archive with tables that do not label photos.
pub fn holds_table(path: &Path) -> bool {
    let form = file_type::of_file(path).is;
    if path.is_dir() || form == ZIP || is_tar(path) {
        return holds_only_tables(path);
    }
    if !path.is_file() || is_photo(&path.to_string_lossy()) {
        return false;
    }
    let table_name = TableName::of(&path.to_string_lossy());
    let start = start(path, START);
    form == TABLE
        || table_name.is_some_and(|name| name.confidence != Confidence::Possible)
        || file_type::binary_table(&start).is_some()
        || file_type::is_plain_text(&start)
}

/// Whether this is a zip of NumPy's arrays.
pub(crate) fn holds_arrays(path: &Path) -> bool {
    if file_type::of_file(path).is != ZIP {
        return false;
    }
    let mut has_arrays = false;
    drop(walk(path, &mut |member| {
        has_arrays = member.name.ends_with(".npy") && !member.name.contains('/');
        if has_arrays { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }));
    has_arrays || has_ending(path, &[".npz"])
}

fn holds_only_tables(path: &Path) -> bool {
    let mut tables = Vec::new();
    let mut photos = Vec::new();
    let mut is_workbook = false;
    drop(walk(path, &mut |member| {
        is_workbook = member.index.is_some() && names::workbook(&member.name).is_some();
        if is_photo(&member.name) {
            photos.push(member.name);
        } else if tables.len() < MAX_LISTS && TableName::of(&member.name).is_some() {
            tables.push(member);
        }
        match is_workbook || photos.len() >= MANY_PHOTOS {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }));
    let is_certain = |table: &Member| {
        TableName::of(&table.name).is_some_and(|name| name.confidence != Confidence::Possible)
    };
    is_workbook
        || photos.is_empty() && !tables.is_empty()
        || tables.iter().any(is_certain) && !are_samples(path, &photos, &tables)
}

/// Whether the photos beside these tables are what is to be learnt.
fn are_samples(path: &Path, photos: &[String], tables: &[Member]) -> bool {
    let folders: BTreeSet<_> = photos.iter().map(|name| Path::new(name).parent()).collect();
    if photos.len() >= MANY_PHOTOS || photos.len() >= FEW_PHOTOS && folders.len() > 1 {
        return true;
    }
    tables.iter().any(|table| {
        let rows = first_rows(path, table);
        let stems = photos.iter().filter_map(|name| Path::new(name).file_stem()?.to_str());
        let listed = stems.filter(|stem| rows.contains(stem)).count();
        listed >= FEW_PHOTOS && listed * 3 >= photos.len()
    })
}

/// The text of a table's first rows, without the header: a chart may be named after a column or a class.
fn first_rows(path: &Path, table: &Member) -> String {
    let mut bytes = Vec::new();
    drop(table.read(path, LIST_BYTES, &mut bytes));
    if let Ok(sheet) = Sheet::of_list(Path::new(&table.name), &bytes) {
        let columns = sheet.names().len();
        let cells = 0..(sheet.rows() * columns).min(LIST_BYTES as usize);
        return cells.flat_map(|at| [sheet.cell(at / columns, at % columns), "\n"]).collect();
    }
    let text = String::from_utf8_lossy(&bytes);
    text.split_once('\n').map_or("", |(_, rows)| rows).to_owned()
}

/// The usual ending of a table with this content, whatever its name.
pub fn table_ending(file: &Path) -> &'static str {
    let mut start = Vec::new();
    drop(File::open(file).and_then(|file| file.take(START).read_to_end(&mut start)));
    let mut is_workbook = false;
    drop(walk(file, &mut |member| {
        is_workbook |= names::workbook(&member.name).is_some();
        ControlFlow::Continue(())
    }));
    match (file_type::of(&start).map(|form| form.is), start.trim_ascii_start()) {
        _ if is_workbook => "xlsx",
        (Some(ZIP), _) => "zip",
        (Some(file_type::TAR), _) => "tar",
        _ if is_tar(file) => "tar.gz",
        (Some(file_type::GZIP), _) => "csv.gz",
        (_, [b'{', ..]) => "jsonl",
        (_, [b'[', rest @ ..]) if rest.trim_ascii_start().starts_with(b"{") => "json",
        _ if names::is_arff(&String::from_utf8_lossy(&start)) => "arff",
        _ => "csv",
    }
}
