//! A table on its own or in an archive, and its content without the packing.
//!
//! Rule: however often it is packed, it unpacks to no more than the outermost file allows.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Cursor, Read},
    path::{Path, PathBuf},
};

use crate::{
    contents::names::{self, Confidence, TableName},
    error::{DataError, start_of, unreadable},
    file_type::{self, GZIP, XLSX, ZIP},
    formats::{
        gunzip::MaybeGzip,
        input::read_file,
        parquet::{ParquetFile, is_parquet_file, refusal},
        table::dialect::parsed::{MAX_TEXT, refused, too_much_text},
        tree::{Address, tar_file},
        zip_archive::{self, Archive},
    },
    limits,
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
        Self { path: path.to_owned(), member: None }
    }

    /// A file in this folder or archive.
    pub(crate) fn within(container: &Path, name: &[u8], location: &Address) -> Self {
        Self {
            path: container.join(path_from_bytes(name)),
            member: location.position().map(|position| (container.to_owned(), position)),
        }
    }

    /// `None` unless it is a Parquet file on its own, whose parts can be read in any order.
    pub(super) fn parquet(&self) -> Result<Option<ParquetFile>, DataError> {
        is_parquet_file(&self.path)
            .then(|| ParquetFile::open(&self.path).map_err(refusal(&self.path)))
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
        if !file.exists() {
            return Err(DataError::Absent { path: file.clone() });
        }
        let bytes = read_file(file, MAX_TEXT)?.ok_or_else(|| too_much_text(file))?;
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
