//! What the names of files say about them.

use std::{collections::BTreeMap, path::Path};

use crate::{
    file_type::{self, Form},
    text::shown,
};

/// What `predict --sort` writes beside the classes: the folder of doubtful photos, and the list of all origins.
pub const UNSURE_FOLDER: &str = "_unsure";
/// Where sorted photos came from. It is hidden, because scripts take every visible file there for a photo.
pub const ORIGINS_FILE: &str = ".origins.csv";

/// Endings of tables, in order of preference, with how much each says.
const TABLES: [(&str, Confidence); 5] = [
    ("csv tsv", Confidence::Plain),
    ("xlsx xlsm jsonl ndjson arff tab", Confidence::Other),
    ("parquet", Confidence::Parquet),
    ("feather arrow xls xlsb ods sav dta sas7bdat", Confidence::Refused),
    ("json data txt dat", Confidence::Possible),
];

const PACKINGS: &str = "gz zip bz2 xz zst 7z";

/// What stands between the words of a shard's name.
pub(crate) const BREAKS: [char; 3] = ['-', '_', '.'];

const NOTES: &str = "readme license licence citation changelog requirements notice copying";

/// How surely an ending means a table that can be read; the surest sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Confidence {
    /// CSV that is not packed.
    Plain,
    /// Another format that is read.
    Other,
    /// Parquet, which gives way to the other formats.
    Parquet,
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
        // Excel keeps a file `~$NAME` beside an open workbook.
        let is_document = name.starts_with("~$")
            || (confidence == Confidence::Possible && has(NOTES, stem))
            || name == ORIGINS_FILE;
        (!is_document).then(|| Self {
            stem: stem.to_owned(),
            ending: ending.to_owned(),
            confidence,
        })
    }
}

/// A file that is a part of a table, as `train-00001-of-00003`, `part-00001-…` or `0001` is.
#[derive(Clone, Copy)]
pub(crate) struct Shard<'a> {
    /// What the names of all parts begin with.
    pub(crate) table: &'a str,
    /// The number of parts, if the name has it.
    pub(crate) count: Option<usize>,
}

impl<'a> Shard<'a> {
    /// Numbers without leading zeros may as well be years or folds.
    pub(crate) fn from_stem(stem: &'a str) -> Option<Self> {
        let parts = Vec::from_iter(stem.split(BREAKS));
        for (at, part) in parts.iter().enumerate() {
            let count = match parts[at + 1..] {
                ["of", count, ..] => count.parse().ok(),
                _ => None,
            };
            let is_padded = part.len() > 2 && part.starts_with('0');
            let is_announced = matches!(parts[..at], [.., "part" | "shard"]);
            if part.parse::<usize>().is_ok() && (is_padded || count.is_some() || is_announced) {
                let length: usize = parts[..at].iter().map(|part| part.len() + 1).sum();
                return Some(Self { table: stem[..length].trim_end_matches(BREAKS), count });
            }
        }
        None
    }
}

/// Whether DuckDB or Arrow has named a shard so: `data_0`, or by a UUID. Longer numbers may be years.
pub(crate) fn is_generated(stem: &str) -> bool {
    const UUID_DIGITS: usize = 32;
    let id = stem.trim_start_matches("data_");
    (id != stem && id.len() < 4 && id.parse::<usize>().is_ok())
        || (id.len() >= UUID_DIGITS
            && id.chars().all(|sign| sign == '-' || sign.is_ascii_hexdigit()))
}

/// The folders such as `year=2024` around a file, from the innermost: each column and its value, both escaped.
pub(crate) fn partitions(file: &Path) -> impl Iterator<Item = (&str, &str)> {
    file.iter().rev().skip(1).map_while(|folder| folder.to_str()?.split_once('='))
}

/// Says so if the names of these shards announce more of them.
pub(crate) fn missing_shards<'a>(files: impl Iterator<Item = &'a Path>) -> Option<String> {
    let mut found = BTreeMap::<(&str, usize), usize>::new();
    for shard in files.filter_map(|file| Shard::from_stem(file.file_stem()?.to_str()?)) {
        *found.entry((shard.table, shard.count.unwrap_or(0))).or_default() += 1;
    }
    let ((table, count), here) = found.into_iter().find(|((_, count), here)| here < count)?;
    Some(format!(
        "only {here} of the {count} shards of `{}` are here (put all into one folder and name that, or name a single file)",
        shown(table)
    ))
}

fn has(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}

/// Folders and files that systems and storage devices make: never part of a set.
const SYSTEM: [&str; 16] = [
    "icon\r",
    "ehthumbs.db",
    "@__thumb",
    "@eadir",
    "@recycle",
    "@sharebin",
    "@tmp",
    "#recycle",
    "#snapshot",
    "$recycle.bin",
    "system volume information",
    "lost+found",
    "__macosx",
    "__pycache__",
    "thumbs.db",
    "desktop.ini",
];

/// Whether this is a hidden or a system file.
pub(crate) fn is_ignored(name: &[u8]) -> bool {
    let lower = name.to_ascii_lowercase();
    name.starts_with(b".")
        || lower.ends_with(b"zone.identifier")
        || SYSTEM.iter().any(|system| system.as_bytes() == lower)
}

/// Whether a file is a note on a set, such as its README.
pub(crate) fn is_note(name: &str) -> bool {
    has(NOTES, name.rsplit_once('.').map_or(name, |(stem, _)| stem))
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

/// Extensions that are read.
const IMAGES: [&str; 15] = [
    "png", "jpg", "jpeg", "jpe", "jfif", "webp", "gif", "bmp", "tif", "tiff", "pbm", "pgm", "ppm",
    "pnm", "mpo",
];

/// Read only by builds with the feature.
const HEIC: [&str; 3] = ["heic", "heif", "hif"];

const UNSUPPORTED_IMAGES: [&str; 20] = [
    "apng", "arw", "avif", "cr2", "cr3", "dcm", "dng", "exr", "hdr", "ico", "j2k", "jp2", "jxl",
    "nef", "orf", "psd", "raf", "rw2", "svg", "tga",
];

const TEXTS: [&str; 10] =
    ["txt", "text", "md", "markdown", "rst", "eml", "html", "htm", "tex", "log"];

/// What follows the last dot of a name is no ending if it is longer.
const MAX_ENDING: usize = 8;

/// Whether it is an image in any format. Unread formats count, so that a folder of them gets the advice for photos.
pub(crate) fn is_photo(name: &[u8]) -> bool {
    is_image(name) || unsupported_image(name).is_some()
}

/// Collections of mails and news have no endings, or numbers and hashes in their place.
fn may_be_text(name: &[u8]) -> bool {
    let last = memchr::memrchr(b'.', name).map_or(&[][..], |dot| &name[dot + 1..]);
    ending(name, &TEXTS).is_some()
        || last.iter().all(u8::is_ascii_digit)
        || (last.len() > MAX_ENDING && last.iter().any(|byte| !byte.is_ascii_alphabetic()))
}

pub(crate) fn has_sample_ending(name: &[u8]) -> bool {
    is_image(name) || ending(name, &TEXTS).is_some()
}

pub(crate) fn is_image(name: &[u8]) -> bool {
    ending(name, &IMAGES).is_some() || (cfg!(feature = "heic") && ending(name, &HEIC).is_some())
}

/// The ending of an image that is not read, or not always; `None` for other files.
pub(crate) fn unsupported_image(name: &[u8]) -> Option<&'static str> {
    ending(name, &UNSUPPORTED_IMAGES).or_else(|| ending(name, &HEIC))
}

/// A name without the ending of a text or an image, whether that is read or not.
pub(crate) fn without_ending(name: &str) -> &str {
    let has_ending = has_sample_ending(name.as_bytes()) || is_photo(name.as_bytes());
    match name.rsplit_once('.') {
        Some((stem, _)) if has_ending => stem,
        _ => name,
    }
}

pub(crate) fn ending(name: &[u8], endings: &[&'static str]) -> Option<&'static str> {
    let lower = name.to_ascii_lowercase();
    let dot = lower.iter().rposition(|&byte| byte == b'.')?;
    endings.iter().copied().find(|known| lower[dot + 1..] == *known.as_bytes())
}

/// Which files of a folder are its samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Medium {
    Images,
    /// The photos of Parquet files, which are named as `row0000001`, beside the lists of their labels.
    EmbeddedImages,
    /// Without notes on the set, and without its list of labels.
    Texts,
    AllTexts,
    AllFiles,
    /// For a walk that only counts.
    Nothing,
}

impl Medium {
    pub(crate) fn takes(self, name: &[u8]) -> bool {
        match self {
            Self::Images => is_image(name),
            Self::EmbeddedImages => name
                .strip_prefix(b"row")
                .is_some_and(|number| number.iter().all(u8::is_ascii_digit)),
            Self::Texts => {
                may_be_text(name)
                    && !is_note(&String::from_utf8_lossy(name))
                    && name != b"labels.txt"
            }
            Self::AllTexts => may_be_text(name),
            Self::AllFiles => true,
            Self::Nothing => false,
        }
    }

    /// Images in other formats also count, so that the user is told to convert them.
    pub(crate) fn includes(self, name: &[u8]) -> bool {
        self.takes(name) || (self == Self::Images && is_photo(name))
    }

    pub(crate) fn has_texts(self) -> bool {
        matches!(self, Self::Texts | Self::AllTexts)
    }

    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Images | Self::EmbeddedImages => "image",
            Self::Texts | Self::AllTexts => "text",
            Self::AllFiles | Self::Nothing => "file",
        }
    }
}
