//! What a file, a folder or an archive holds, as far as names and first bytes tell.

pub(crate) mod names;

use std::{collections::BTreeSet, io::Read as _, path::Path};

use crate::{
    file_type::{self, TABLE, ZIP, has_ending, is_tar, unpacked_start},
    formats::{
        folder::{embedded::Shards, listing::ListedFile, walk::all_files},
        mnist,
        parquet::{ParquetFile, is_parquet, is_parquet_file},
        table::{Expected, Sheet, TableFile},
        tree::{FileTree, directory::PREVIEW_PHOTOS},
    },
    source::hints::Hints,
};
use names::Medium;
use names::is_photo;
use names::{Confidence, TableName};

/// Bytes that tell whether a file is text.
const START: u64 = 4096;

/// With this many texts for each photo, the photos only illustrate them.
const TEXTS_PER_PHOTO: usize = 4;

/// With this many photos in several folders, a table beside them is their list of labels. Fewer may be its charts.
const FEW_PHOTOS: usize = 4;

/// Tables, and bytes of each, in which the names of photos are looked for.
const MAX_LISTS: usize = 8;
const LIST_BYTES: u64 = 1 << 20;

/// Whether this is a table in any format, or a folder or an archive with texts, or with tables that do not label photos.
pub fn holds_table(path: &Path) -> bool {
    let form = file_type::of_file(path).is;
    if path.is_dir() || form == ZIP || is_tar(path) {
        return holds_only_tables(path);
    }
    if is_parquet_file(path) {
        return !ParquetFile::open(path, &Expected::default())
            .is_ok_and(|file| file.photo_column().is_some());
    }
    if !path.is_file() || is_photo(path.as_os_str().as_encoded_bytes()) {
        return false;
    }

    let table_name = TableName::of(&path.to_string_lossy());
    let start = unpacked_start(path, START);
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
    if has_ending(path, &[".npz"]) {
        return true;
    }
    let files = first_files(path);
    !files.is_empty()
        && files.iter().all(|file| file.name.ends_with(b".npy") && !file.name.contains(&b'/'))
}

/// Whether this has the files of a set such as MNIST, or is one of them. The reader asks to unpack a zip of them.
pub(crate) fn holds_mnist(path: &Path) -> bool {
    if mnist::files::is_set(path) {
        return true;
    }
    file_type::of_file(path).is == ZIP
        && first_files(path).iter().any(|file| mnist::files::is_part(Path::new(&*file.path())))
}

/// None unless it is a folder or an archive that can be listed. Its reader then says why.
fn first_files(path: &Path) -> Vec<ListedFile> {
    if file_type::has_files(path)
        && let Ok(tree) = FileTree::preview(path)
        && let Ok((files, _)) = all_files(&tree)
    {
        return files;
    }
    Vec::new()
}

fn start_of(path: &Path, file: &ListedFile, count: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    // What was read before an error still tells something.
    drop(
        TableFile::within(path, &file.name, &file.location)
            .stream(|input| input.take(count).read_to_end(&mut bytes)),
    );
    bytes
}

/// Whether the files of a folder or an archive are texts rather than photos.
pub fn holds_documents(path: &Path) -> bool {
    are_documents(path, &first_files(path))
}

fn are_documents(path: &Path, files: &[ListedFile]) -> bool {
    let photos = files.iter().filter(|file| is_photo(&file.name)).count();
    let texts = Vec::from_iter(files.iter().filter(|file| Medium::Texts.takes(file.file_name())));
    photos < PREVIEW_PHOTOS
        && texts.len() > (TEXTS_PER_PHOTO * photos).max(2)
        && texts
            .iter()
            .take(MAX_LISTS)
            .any(|file| file_type::is_plain_text(&start_of(path, file, START)))
}

fn confidence(file: &ListedFile) -> Option<Confidence> {
    TableName::of(&file.path()).map(|name| name.confidence)
}

fn holds_only_tables(path: &Path) -> bool {
    let files = first_files(path);
    let photos = Vec::from_iter(
        files.iter().filter(|file| is_photo(&file.name)).map(|file| file.path().into_owned()),
    );
    let mut tables = Vec::from_iter(files.iter().filter(|file| confidence(file).is_some()));
    tables.sort_by_cached_key(|file| confidence(file));
    tables.truncate(MAX_LISTS);
    let has_certain = tables.iter().any(|table| confidence(table) != Some(Confidence::Possible));
    let has_tables = (photos.is_empty() && !tables.is_empty())
        || (has_certain && !are_samples(path, &photos, &tables));
    (!path.is_dir() && files.iter().any(|file| names::workbook(&file.path()).is_some()))
        || ((has_tables || are_documents(path, &files)) && Shards::find(path).is_none())
}

/// Whether the photos beside these tables are what is to be learnt.
fn are_samples(path: &Path, photos: &[String], tables: &[&ListedFile]) -> bool {
    let folders: BTreeSet<_> = photos.iter().map(|name| Path::new(name).parent()).collect();
    if photos.len() >= PREVIEW_PHOTOS || (photos.len() >= FEW_PHOTOS && folders.len() > 1) {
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
fn first_rows(path: &Path, table: &ListedFile) -> String {
    let bytes = start_of(path, table, LIST_BYTES);
    if let Ok(sheet) = Sheet::of_list(path, &bytes, &Hints::default()) {
        let columns = sheet.names().len();
        let cells = 0..(sheet.rows() * columns).min(LIST_BYTES as usize);
        return cells.flat_map(|at| [sheet.cell(at / columns, at % columns), "\n"]).collect();
    }
    let text = String::from_utf8_lossy(&bytes);
    text.split_once('\n').map_or("", |(_, rows)| rows).to_owned()
}

/// The usual ending of a table with this content, whatever its name.
pub fn table_ending(file: &Path) -> &'static str {
    let start = unpacked_start(file, START);
    let is_workbook = first_files(file).iter().any(|file| names::workbook(&file.path()).is_some());
    let form = file_type::first_bytes(file).and_then(|start| file_type::of(&start));
    match (form.map(|form| form.is), start.trim_ascii_start()) {
        _ if is_workbook => "xlsx",
        (Some(ZIP), _) => "zip",
        (Some(file_type::TAR), _) => "tar",
        _ if is_tar(file) => "tar.gz",
        (Some(file_type::GZIP), _) => "csv.gz",
        _ if is_parquet(&start) => "parquet",
        (_, [b'{', ..]) => "jsonl",
        (_, [b'[', rest @ ..]) if rest.trim_ascii_start().starts_with(b"{") => "json",
        _ if names::is_arff(&String::from_utf8_lossy(&start)) => "arff",
        _ => "csv",
    }
}
