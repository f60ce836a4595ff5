//! What the names of files say about them.

use crate::file_type::{self, Form};

/// What `predict --sort` writes beside the classes: the folder of doubtful photos, and the list of all origins.
pub const UNSURE_FOLDER: &str = "_unsure";
/// Where sorted photos came from. It is hidden, because scripts take every visible file there for a photo.
pub const ORIGINS_FILE: &str = ".origins.csv";

/// Endings of tables, in order of preference, with how much each says.
const TABLES: [(&str, Confidence); 4] = [
    ("csv tsv", Confidence::Plain),
    ("xlsx xlsm jsonl ndjson arff tab", Confidence::Other),
    ("parquet feather arrow xls xlsb ods sav dta sas7bdat", Confidence::Refused),
    ("json data txt dat", Confidence::Possible),
];

const PACKINGS: &str = "gz zip bz2 xz zst 7z";

/// Also of formats that are not read, so that a folder of them gets the advice for photos.
const PHOTOS: &str = "png jpg jpeg jpe jfif webp gif bmp tif tiff pbm pgm ppm pnm mpo heic heif \
                      avif jxl jp2 dcm dng cr2 cr3 nef arw";

const DOCUMENTS: &str = "readme license licence citation changelog requirements";

/// How surely an ending means a table that can be read; the surest sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Confidence {
    /// CSV that is not packed.
    Plain,
    /// Another format that is read.
    Other,
    /// A format that has to be converted.
    Refused,
    /// Other files have this ending too.
    Possible,
}

/// The name of a file that may be a table, in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableName {
    pub(crate) stem: String,
    /// Without that of a packing.
    pub(crate) ending: String,
    pub(crate) confidence: Confidence,
}

impl TableName {
    pub(crate) fn of(path: &str) -> Option<Self> {
        let name = path.rsplit(['/', '\\']).next()?.to_lowercase();
        let packed = name.rsplit_once('.').filter(|(_, ending)| has(PACKINGS, ending));
        let (stem, ending) = packed.map_or(&*name, |(inner, _)| inner).rsplit_once('.')?;
        let (_, confidence) = TABLES.into_iter().find(|(endings, _)| has(endings, ending))?;
        let confidence =
            if packed.is_some() { confidence.max(Confidence::Other) } else { confidence };
        let is_document =
            confidence == Confidence::Possible && has(DOCUMENTS, stem) || name == ORIGINS_FILE;
        (!is_document).then(|| Self {
            stem: stem.to_owned(),
            ending: ending.to_owned(),
            confidence,
        })
    }
}

fn has(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}

pub(super) fn is_photo(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, ending)| has(PHOTOS, ending))
}

/// The kind of workbook that a zip with this member is.
pub(crate) fn workbook(member: &str) -> Option<Form> {
    match member.trim_start_matches('/').to_ascii_lowercase().as_str() {
        "xl/workbook.xml" => Some(file_type::XLSX),
        "xl/workbook.bin" => Some(file_type::XLSB),
        "content.xml" => Some(file_type::ODS),
        "index/document.iwa" => Some(file_type::NUMBERS),
        _ => None,
    }
}

/// Whether the first line that is no comment names the relation or an attribute.
pub(crate) fn is_arff(text: &str) -> bool {
    let mut lines = text.split(['\n', '\r']).map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with('%'));
    let keyword = first.and_then(|line| line.split_whitespace().next());
    keyword.is_some_and(|word| has("@relation @attribute", word))
}
