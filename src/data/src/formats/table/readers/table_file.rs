//! A table on its own or in an archive, and its content without the packing.
//!
//! Rule: however often it is packed, it unpacks to no more than the outermost file allows.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufRead, BufReader, Cursor, Read},
    path::{Path, PathBuf},
};

use super::grid::{Size, check_size};
use crate::{
    contents::names::{self, Confidence, TableName},
    error::{DataError, start_of, unreadable},
    file_type::{self, GZIP, XLSX, ZIP},
    formats::{
        gunzip::MaybeGzip,
        input::{read_all, read_file},
        parquet::{ParquetFile, is_parquet_file, refusal},
        table::dialect::{
            Records,
            parsed::{
                ColumnType, ColumnTypes, Expected, MAX_TEXT, Parsed, refused, too_much_text,
                types_at,
            },
        },
        tree::{Address, tar_file},
        zip_archive::{self, Archive},
    },
    limits::{self, memory},
    summary::listed_names,
    text::path_from_bytes,
};

/// Packings around one table, as in a zip of `train.csv.zip`.
const MAX_PACKINGS: usize = 3;

/// One file, or the shards of a table in their order.
#[derive(Clone, Debug)]
pub(crate) struct Table(Vec<TableFile>);

impl Table {
    pub(crate) fn new(first: TableFile) -> Self {
        Self(vec![first])
    }

    pub(crate) fn push(&mut self, shard: TableFile) {
        self.0.push(shard);
    }

    pub(crate) fn shards(&self) -> &[TableFile] {
        &self.0
    }

    pub(crate) fn first(&self) -> &TableFile {
        &self.0[0]
    }

    pub(crate) fn path(&self) -> &Path {
        self.first().path()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct TableFile {
    /// The path for messages; that of an archive goes on inside it.
    path: PathBuf,
    /// The archive that it is in, and its position there.
    member: Option<(PathBuf, usize)>,
    /// As in [`Expected`].
    pub(crate) partition_depth: usize,
    is_standard_input: bool,
}

pub(in crate::formats::table) enum Content {
    /// A whole .xlsx file.
    Workbook(Vec<u8>),
    Other(Vec<u8>),
}

impl Content {
    /// `length` is that of the outermost file.
    pub(in crate::formats::table) fn unpacked(
        file: &Path,
        mut bytes: Vec<u8>,
        length: u64,
    ) -> Result<Self, DataError> {
        for _ in 0..MAX_PACKINGS {
            bytes = match file_type::of(&bytes).map(|form| form.is) {
                Some(GZIP) => unpack(file, MaybeGzip::new(&bytes[..]), length)?,
                Some(ZIP) => {
                    let mut zip = zip_archive::open(Cursor::new(&bytes[..]))
                        .map_err(|error| damaged(file, &error))?;
                    let Some(index) = only_table(file, &zip)? else {
                        return Ok(Self::Workbook(bytes));
                    };
                    unpack(file, zip.by_index(index).map_err(io::Error::from), length)?
                }
                _ => break,
            };
        }
        Ok(Self::Other(bytes))
    }
}

impl TableFile {
    pub(crate) fn at(path: &Path) -> Self {
        Self { path: path.to_owned(), member: None, partition_depth: 0, is_standard_input: false }
    }

    /// As [`TableFile::at`], but `-` is standard input, unless a file has that name.
    pub(crate) fn at_or_piped(path: &Path) -> Self {
        Self { is_standard_input: path == "-", ..Self::at(path) }
    }

    /// A file in this folder or archive.
    pub(crate) fn within(container: &Path, name: &[u8], location: &Address) -> Self {
        Self {
            path: container.join(path_from_bytes(name)),
            member: location.position().map(|position| (container.to_owned(), position)),
            partition_depth: 0,
            is_standard_input: false,
        }
    }

    /// What is expected of this shard of a table.
    pub(super) fn expecting(&self, expected: &Expected) -> Expected {
        Expected { partition_depth: self.partition_depth, ..expected.clone() }
    }

    /// `None` unless it is a Parquet file on its own, whose parts can be read in any order.
    pub(super) fn parquet(&self, expected: &Expected) -> Result<Option<ParquetFile>, DataError> {
        is_parquet_file(&self.path)
            .then(|| {
                ParquetFile::open(&self.path, &self.expecting(expected))
                    .map_err(refusal(&self.path))
            })
            .transpose()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(in crate::formats::table) fn content(&self) -> Result<Content, DataError> {
        let (bytes, length) = self.stored()?;
        Content::unpacked(&self.path, bytes, length)
    }

    /// The bytes that it may unpack to; `None` for a pipe, which can be read only once.
    pub(super) fn max_unpacked(&self) -> Option<u64> {
        let stored = self.member.as_ref().map_or(&self.path, |(archive, _)| archive);
        stored
            .metadata()
            .ok()
            .filter(|file| file.is_file())
            .map(|file| limits::max_unpacked(file.len()))
    }

    /// What `read` makes of its content, up to one byte more than [`TableFile::max_unpacked`].
    pub(crate) fn stream<T>(&self, mut read: impl FnMut(&mut dyn BufRead) -> T) -> io::Result<T> {
        let most = self.max_unpacked().unwrap_or(0).saturating_add(1);
        self.open(|input| {
            let content = MaybeGzip::new(BufReader::new(input))?.take(most);
            Ok(read(&mut BufReader::with_capacity(1 << 16, content)))
        })
    }

    fn open<T>(&self, mut read: impl FnMut(&mut dyn Read) -> io::Result<T>) -> io::Result<T> {
        match &self.member {
            None => read(&mut File::open(&self.path)?),
            Some((archive, position)) if file_type::is_tar(archive) => {
                tar_file::stream(archive, *position, read)
            }
            Some((archive, position)) => {
                read(&mut zip_archive::open(File::open(archive)?)?.by_index(*position)?)
            }
        }
    }

    /// Its bytes, and the length of the file on the disk.
    fn stored(&self) -> Result<(Vec<u8>, u64), DataError> {
        let file = &self.path;
        if let Some((archive, _)) = &self.member {
            let length = archive.metadata().map_err(unreadable(archive))?.len();
            return Ok((
                bounded(file, length, |most, bytes| {
                    self.open(|input| input.take(most).read_to_end(bytes).map(drop))
                })?,
                length,
            ));
        }

        let bytes = if file.exists() {
            read_file(file, MAX_TEXT)?
        } else if self.is_standard_input {
            read_all(io::stdin().lock(), file, 0, MAX_TEXT)?
        } else {
            return Err(DataError::Absent { path: file.clone() });
        };
        let bytes = bytes.ok_or_else(|| too_much_text(file))?;
        let length = bytes.len() as u64;
        Ok((bytes, length))
    }
}

/// The member of a zip that is most surely a table.
struct Best {
    confidence: Confidence,
    /// `None` if several are equally sure.
    index: Option<usize>,
}

/// The number of the table in a zip; `None` if the zip is an Excel workbook.
fn only_table(file: &Path, zip: &Archive<Cursor<&[u8]>>) -> Result<Option<usize>, DataError> {
    let mut workbook = None;
    let mut best: Option<Best> = None;
    for index in 0..zip.len() {
        let Ok(entry) = zip.by_index_data(index) else { continue };
        let name = String::from_utf8_lossy(entry.name_raw()).replace('\\', "/");
        if name.split('/').any(|part| part != "." && names::is_ignored(part.as_bytes())) {
            continue;
        }
        workbook = workbook.or_else(|| names::workbook(&name));
        let by_name = TableName::of(&name).map(|name| name.confidence.max(Confidence::Other));
        if let Some(confidence) = by_name.or((zip.len() == 1).then_some(Confidence::Possible)) {
            match &mut best {
                Some(best) if confidence > best.confidence => {}
                Some(best) if confidence == best.confidence => best.index = None,
                _ => best = Some(Best { confidence, index: Some(index) }),
            }
        }
    }

    match (workbook, best) {
        (Some(XLSX), _) => Ok(None),
        (Some(form), _) => Err(DataError::Form { path: file.to_owned(), form }),
        (None, Some(Best { index: Some(index), .. })) => Ok(Some(index)),
        (None, Some(Best { index: None, .. })) => {
            Err(refused(file, "it is a zip of several tables; unpack it and name one"))
        }
        (None, None) => Err(refused(
            file,
            "it is a zip archive without a table; write folder:FILE if it has photos, or save the \
             table as CSV",
        )),
    }
}

/// All of `input`, which is packed in a file of this `length`.
fn unpack(file: &Path, input: io::Result<impl Read>, length: u64) -> Result<Vec<u8>, DataError> {
    bounded(file, length, |most, bytes| input?.take(most).read_to_end(bytes).map(drop))
}

/// What `read` appends, which is told how many bytes it may.
fn bounded(
    file: &Path,
    length: u64,
    read: impl FnOnce(u64, &mut Vec<u8>) -> io::Result<()>,
) -> Result<Vec<u8>, DataError> {
    let most = limits::max_unpacked(length).min(MAX_TEXT);
    let mut bytes = Vec::new();
    read(most + 1, &mut bytes).map_err(|error| damaged(file, &error))?;
    match bytes.len() as u64 {
        read if read <= most => Ok(bytes),
        _ if most == MAX_TEXT => Err(too_much_text(file)),
        _ => Err(unreadable(file)(limits::unpacks_too_far(length))),
    }
}

pub(crate) fn damaged(file: &Path, error: &io::Error) -> DataError {
    let error = start_of(&error.to_string());
    refused(
        file,
        format!("it cannot be unpacked ({error}); fetch it again, or save the table as CSV"),
    )
}

/// Joins the shards of a table. Columns are matched by name, and lines count on from one shard to the next.
pub(super) struct Joiner {
    header: Vec<String>,
    /// The lines of the earlier shards, and those so far.
    offset: usize,
    lines: usize,
    /// The types of the blocks so far. A shard whose column is all null may not declare it.
    types: ColumnTypes,
}

fn last_line(part: &Parsed) -> usize {
    let sample = part.samples.last().map(|row| part.records.line(*row));
    sample.max(part.samples.omitted().last().map(|omission| omission.line)).unwrap_or(0)
}

impl Joiner {
    pub(super) fn new(first: &Parsed) -> Self {
        Self {
            header: first.header.clone(),
            offset: 0,
            lines: last_line(first),
            types: first.types.clone(),
        }
    }

    pub(super) fn begin_shard(&mut self) {
        self.offset = self.lines;
    }

    /// A block of the present shard as one of the whole table.
    pub(super) fn adapt(&mut self, part: Parsed, file: &Path) -> Result<Parsed, DataError> {
        if self.offset == 0 && part.header == self.header {
            self.lines = self.lines.max(last_line(&part));
            return Ok(part);
        }
        let mut block = Parsed::of_rows(
            self.header.clone(),
            Records::default(),
            part.separator.unwrap_or(b','),
        );
        block.types.extend(self.types.iter().filter(|(_, known)| **known != ColumnType::Number));
        self.append(&mut block, part, file)?;
        self.types.clone_from(&block.types);
        Ok(block)
    }

    pub(super) fn append(
        &mut self,
        all: &mut Parsed,
        part: Parsed,
        file: &Path,
    ) -> Result<(), DataError> {
        let columns = self.columns_in(&part.header).ok_or_else(|| {
            let [own, first] = [&part.header, &self.header].map(|names| listed_names(names));
            refused(file, format!("its columns ({own}) are not those of the first shard ({first}); give all shards the same"))
        })?;
        let records = &part.records;
        let rows = all.records.count() + all.samples.omitted().len() + records.count();
        let size = Size {
            rows,
            cells: rows * columns.len(),
            text: all.records.text_length() + records.text_length(),
        };
        check_size(file, usize::MAX, size)?;
        memory::require(size.bytes()).map_err(unreadable(file))?;
        all.samples.append(&part.samples, all.records.count(), self.offset);
        for row in 0..records.count() {
            let cells = columns.iter().map(|column| records.cell(row, *column));
            all.records.push_changed(
                self.offset + records.line(row),
                cells.chain(records.cells(row).skip(columns.len())),
            );
        }

        all.declare(types_at(&part.types, &columns));
        self.lines = self.lines.max(self.offset + last_line(&part));
        for remark in part.remarks {
            if !all.remarks.contains(&remark) {
                all.remarks.push(remark);
            }
        }
        Ok(())
    }

    /// Where each column of the table is under this header.
    fn columns_in(&self, header: &[String]) -> Option<Vec<usize>> {
        if header == self.header {
            return Some((0..header.len()).collect());
        }
        let mut places: BTreeMap<&String, usize> = header.iter().zip(0..).collect();
        let columns: Vec<usize> =
            self.header.iter().map(|name| places.remove(name)).collect::<Option<_>>()?;
        (columns.len() == header.len()).then_some(columns)
    }
}
