//! A table on its own or in an archive, and its content without the packing.
//!
//! Rule: however often it is packed, it unpacks to no more than the outermost file allows.

use std::{
    io::{self, BufRead, BufReader, Cursor, Read},
    ops::ControlFlow,
    path::{Path, PathBuf},
};

use crate::{
    contents::{
        names::{self, Confidence, TableName},
        walk::{Member, walk_zip},
    },
    error::{DataError, start_of, unreadable},
    file_type::{self, GZIP, XLSX, ZIP},
    formats::{
        csv::dialect::parsed::{MAX_TEXT, refused, too_much_text},
        gunzip::MaybeGzip,
        input::read_file,
        zip_archive::{self, Archive},
    },
    limits,
};

/// Packings around one table, as in a zip of `train.csv.zip`.
const MAX_PACKINGS: usize = 3;

#[derive(Clone, Debug)]
pub(crate) struct TableFile {
    /// The path for messages; that of an archive goes on inside it.
    path: PathBuf,
    /// The archive that it is in.
    member: Option<(PathBuf, Member)>,
    /// Its content, if it was put together from other files.
    text: Option<String>,
}

pub(in crate::formats::csv) enum Content {
    /// A whole .xlsx file.
    Workbook(Vec<u8>),
    Other(Vec<u8>),
}

impl Content {
    /// `length` is that of the outermost file.
    pub(in crate::formats::csv) fn unpacked(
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
        Self { path: path.to_owned(), member: None, text: None }
    }

    pub(crate) fn from_text(path: &Path, text: String) -> Self {
        Self { text: Some(text), ..Self::at(path) }
    }

    /// A file in this folder or archive.
    pub(crate) fn within(container: &Path, member: &Member) -> Self {
        Self {
            path: container.join(member.name.trim_start_matches('/')),
            member: member.index.map(|_| (container.to_owned(), member.clone())),
            text: None,
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(in crate::formats::csv) fn content(&self) -> Result<Content, DataError> {
        if let Some(text) = &self.text {
            return Ok(Content::Other(text.clone().into()));
        }
        let (bytes, length) = self.stored()?;
        Content::unpacked(&self.path, bytes, length)
    }

    /// The bytes that it may unpack to; `None` for a pipe, which can be read only once.
    pub(super) fn max_unpacked(&self) -> Option<u64> {
        let stored = self.member.as_ref().map_or(&self.path, |(archive, _)| archive);
        stored
            .metadata()
            .ok()
            .filter(|file| file.is_file() && self.text.is_none())
            .map(|file| limits::max_unpacked(file.len()))
    }

    /// What `read` makes of its content, up to one byte more than [`TableFile::max_unpacked`].
    pub(super) fn stream<T>(&self, mut read: impl FnMut(&mut dyn BufRead) -> T) -> io::Result<T> {
        let most = self.max_unpacked().unwrap_or(0).saturating_add(1);
        let mut unpacked = |input: &mut dyn Read| {
            let content = MaybeGzip::new(BufReader::new(input))?.take(most);
            Ok(read(&mut BufReader::with_capacity(1 << 16, content)))
        };
        match &self.member {
            Some((archive, member)) => member.open(archive, unpacked),
            None => unpacked(&mut std::fs::File::open(&self.path)?),
        }
    }

    /// Its bytes, and the length of the file on the disk.
    fn stored(&self) -> Result<(Vec<u8>, u64), DataError> {
        let file = &self.path;
        if let Some((archive, member)) = &self.member {
            let length = archive.metadata().map_err(unreadable(archive))?.len();
            return Ok((
                bounded(file, length, |most, bytes| member.read(archive, most, bytes))?,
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
    walk_zip(zip, &mut |member| {
        workbook = workbook.or_else(|| names::workbook(&member.name));
        let by_name =
            TableName::of(&member.name).map(|name| name.confidence.max(Confidence::Other));
        if let Some(confidence) = by_name.or((zip.len() == 1).then_some(Confidence::Possible)) {
            match &mut best {
                Some(best) if confidence > best.confidence => {}
                Some(best) if confidence == best.confidence => best.index = None,
                _ => best = Some(Best { confidence, index: member.index }),
            }
        }
        ControlFlow::Continue(())
    });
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
