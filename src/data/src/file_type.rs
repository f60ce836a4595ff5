//! File types by their signatures, with advice for a user who gave the wrong file.

use std::{
    fs::File,
    io::{BufReader, Read},
    path::Path,
};

use crate::formats::gunzip::MaybeGzip;

/// Bytes that are read: up to the end of tar's signature.
pub(crate) const START: u64 = 262;

const IMAGE: &str = "write folder:PATH of the folder above train/ and test/, not a single image";
const UNZIP: &str = "write folder:FILE if it has a folder of images for each class; if it is NumPy's, write npz:FILE";
pub(crate) const UNPACK: &str = "unpack it and write folder:PATH of the folder above train/ and test/, or pack \
                      that as a .tar.gz";
const ARCHIVE: &str = "write folder:FILE if it is a .tar or a .tar.gz of train/ and test/; unpack it \
                       (tar xf FILE) if it is CIFAR-10 or MNIST, and write cifar10:DIR or mnist:DIR";
const ARRAYS: &str = "write npz:FILE of a file with four arrays: numpy.savez_compressed(\"set.npz\", \
                      x_train=..., y_train=..., x_test=..., y_test=...)";
const ANY: &str = "write folder:PATH of images in train/<class>/ and test/<class>/, or npz:FILE of \
                   arrays that numpy.savez_compressed wrote, or csv:FILE of a table";

/// Tables have no signature, and are recognised by their extension.
pub(crate) const TABLE: &str = "a table";
const TABLES: [&str; 9] =
    [".csv", ".tsv", ".csv.gz", ".tsv.gz", ".jsonl", ".ndjson", ".arff", ".tab", ".parquet"];

/// Bytes that tell whether a file is text.
const TEXT_START: usize = 1 << 16;

/// Text has at most one control character in this many bytes; compressed data has one in 32.
const RARE_CONTROLS: usize = 200;

pub(crate) const ZIP: &str = "a zip archive";
pub(crate) const GZIP: &str = "packed with gzip";
pub(crate) const TAR: &str = "a tar archive";
/// A file without a known signature, such as an old tar.
pub(crate) const UNKNOWN: &str = "a file of another kind";

/// The type of a file, and how to make a data set of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Form {
    /// Completes the sentence "it is ...".
    pub is: &'static str,
    /// The advice.
    pub way: &'static str,
}

/// The placeholder for a large file in a repository that was cloned without Git LFS.
pub(crate) const LFS: Form =
    Form { is: "only a Git LFS pointer", way: "fetch the real files with `git lfs pull`" };

/// For builds without HEIC.
pub(crate) const HEIC: Form = Form {
    is: "a HEIC or AVIF image or a film",
    way: "export HEIC and AVIF photos as JPEG (for example with `heif-convert` or `magick mogrify -format jpg`); \
          an iPhone takes JPEGs with Settings > Camera > Formats > Most Compatible",
};

pub(crate) const AVIF: Form = Form {
    is: "an AVIF image or a film",
    way: "export AVIF photos as JPEG (for example with `magick mogrify -format jpg`)",
};

const NAME_TABLE: &str = "write csv:FILE, or csv:FILE:COLUMN with that of the labels";
const SAVE_AS: &str = "open it and save the table as .xlsx or as CSV";

pub(crate) const XLSX: Form = Form { is: "an Excel workbook", way: NAME_TABLE };
pub(crate) const XLSB: Form = Form { is: "a binary Excel workbook (.xlsb)", way: SAVE_AS };
pub(crate) const ODS: Form = Form { is: "an OpenDocument spreadsheet or text", way: SAVE_AS };
pub(crate) const NUMBERS: Form = Form { is: "a spreadsheet of Numbers", way: SAVE_AS };

/// The advice to convert a file with this function of pandas.
macro_rules! by_pandas {
    ($read:literal) => {
        concat!(
            "save the table as CSV, for example with pandas.",
            $read,
            "(FILE).to_csv(\"table.csv\", index=False)"
        )
    };
}

/// Tables that are not read: signature, type and advice.
const BINARY_TABLES: [(&[u8], &str, &str); 10] = [
    (b"ARROW1\0", "an Arrow or Feather file", by_pandas!("read_feather")),
    (b"FEA1\0", "a Feather file", by_pandas!("read_feather")),
    (
        b"\xff\xff\xff\xff",
        "an Arrow stream",
        "save the table as CSV, for example with to_csv() of its data set",
    ),
    (
        b"\xd0\xcf\x11\xe0",
        "an old Excel workbook (.xls), or one with a password",
        "open it and save the table as .xlsx without a password, or as CSV",
    ),
    (
        b"SQLite format 3\0",
        "an SQLite database",
        "save the table as CSV: sqlite3 -header -csv FILE 'select * from TABLE'",
    ),
    (b"$FL2@", "an SPSS file", by_pandas!("read_spss")),
    (b"<stata_dta>", "a Stata file", by_pandas!("read_stata")),
    (b"\0\0\0\0\0\0\0\0\0\0\0\0\xc2\xea\x81\x60", "a SAS file", by_pandas!("read_sas")),
    (b"RDX2\n", "a workspace of R", "save the table as CSV with write.csv()"),
    (b"RDX3\n", "a workspace of R", "save the table as CSV with write.csv()"),
];

/// Recognises a table in a format that has to be converted.
pub(crate) fn binary_table(start: &[u8]) -> Option<Form> {
    let found = BINARY_TABLES.iter().find(|(magic, ..)| start.starts_with(magic));
    found.map(|&(_, is, way)| Form { is, way })
}

/// Whether decoded text, which begins with no space, is neither binary nor markup.
pub(crate) fn is_text(text: &[u8]) -> bool {
    let start = &text[..text.len().min(TEXT_START)];
    let is_markup =
        matches!(start, [b'<', first, ..] if first.is_ascii_alphabetic() || b"!?".contains(first));
    !start.is_empty() && !is_markup && !is_binary(start)
}

/// Whether decoded text has too many control characters to be one.
pub(crate) fn is_binary(text: &[u8]) -> bool {
    text.iter().filter(|byte| **byte < 8).count() * RARE_CONTROLS > text.len()
}

/// Whether a file with these first bytes is text that may be a table.
pub(crate) fn is_plain_text(start: &[u8]) -> bool {
    let is_utf16 = start.starts_with(b"\xff\xfe") || start.starts_with(b"\xfe\xff");
    let is_other = start.starts_with(b"%PDF") || lfs_pointer(start).is_some();
    is_utf16 || (is_text(start.trim_ascii_start()) && !is_other)
}

/// Recognises a Git LFS pointer.
pub fn lfs_pointer(start: &[u8]) -> Option<Form> {
    start.starts_with(b"version https://git-lfs").then_some(LFS)
}

/// Signature, type and advice.
const SIGNATURES: [(&[u8], &str, &str); 20] = [
    (b"\x89PNG\r\n\x1a\n", "a PNG image", IMAGE),
    (b"\xff\xd8\xff", "a JPEG image", IMAGE),
    (b"GIF8", "a GIF image", IMAGE),
    (b"BM", "a BMP image", IMAGE),
    (b"II*\0", "a TIFF image", IMAGE),
    (b"MM\0*", "a TIFF image", IMAGE),
    (b"PK\x03\x04", ZIP, UNZIP),
    (b"\x1f\x8b", GZIP, ARCHIVE),
    (b"BZh", "packed with bzip2", UNPACK),
    (b"\xfd7zXZ\0", "packed with xz", UNPACK),
    (b"\x28\xb5\x2f\xfd", "packed with zstd", UNPACK),
    (b"\x1f\x9d", "packed with compress", UNPACK),
    (b"7z\xbc\xaf\x27\x1c", "a 7z archive", UNPACK),
    (b"Rar!\x1a\x07", "a RAR archive", UNPACK),
    (b"\x93NUMPY", "a single array of NumPy", ARRAYS),
    (b"\x89HDF", "an HDF5 file", ARRAYS),
    (b"\x80\x02", "a Python pickle", ARRAYS),
    (b"\x80\x03", "a Python pickle", ARRAYS),
    (b"\x80\x04", "a Python pickle", ARRAYS),
    (b"\x80\x05", "a Python pickle", ARRAYS),
];

fn form(is: &'static str, way: &'static str) -> Option<Form> {
    Some(Form { is, way })
}

/// The kind of a file with these first bytes, if it is known.
pub(crate) fn of(start: &[u8]) -> Option<Form> {
    if let Some(&(_, is, way)) = SIGNATURES.iter().find(|(magic, ..)| start.starts_with(magic)) {
        return form(is, way);
    }
    match start {
        _ if binary_table(start).is_some() => binary_table(start),
        [] => form("empty", ANY),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => {
            form("a WebP image", IMAGE)
        }
        [_, _, _, _, b'f', b't', b'y', b'p', ..] if !cfg!(feature = "heic") => Some(HEIC),
        _ if is_heic(start) => form("a HEIC image", IMAGE),
        [_, _, _, _, b'f', b't', b'y', b'p', ..] => Some(AVIF),
        _ if start.get(257..262) == Some(b"ustar") => form(TAR, ARCHIVE),
        _ if start.trim_ascii_start().starts_with(b"<") => form("a text such as a web page", ANY),
        _ => lfs_pointer(start),
    }
}

/// AVIF and films begin with the same box, but list other brands in it.
pub(crate) fn is_heic(start: &[u8]) -> bool {
    let ([size, [b'f', b't', b'y', b'p'], brands @ ..], _) = start.as_chunks() else {
        return false;
    };
    let count = (u32::from_be_bytes(*size) as usize / 4).saturating_sub(2);
    brands.iter().take(count).any(|brand| matches!(brand, b"heic" | b"heix"))
}

pub(crate) fn of_file(path: &Path) -> Form {
    if has_ending(path, &TABLES) && path.is_file() {
        return Form { is: TABLE, way: NAME_TABLE };
    }
    if has_ending(path, &[".xlsx", ".xlsm"]) && path.is_file() {
        return XLSX;
    }
    if path.is_dir() {
        return Form { is: "a folder", way: ANY };
    }
    // Reading a pipe or a device could block.
    if !path.is_file() {
        return Form { is: "neither a file nor a folder", way: ANY };
    }
    first_bytes(path).and_then(|start| of(&start)).unwrap_or(Form { is: UNKNOWN, way: ANY })
}

/// `None` unless it is a regular file that can be read.
pub(crate) fn first_bytes(path: &Path) -> Option<Vec<u8>> {
    if !path.is_file() {
        return None;
    }
    let mut start = Vec::new();
    File::open(path).ok()?.take(START).read_to_end(&mut start).ok()?;
    Some(start)
}

/// The first bytes of a file, unpacked if it is gzip; none if it cannot be read.
pub(crate) fn unpacked_start(file: &Path, count: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    let input = File::open(file).and_then(|file| MaybeGzip::new(BufReader::new(file)));
    // What was read before an error still tells the type.
    drop(input.and_then(|input| input.take(count).read_to_end(&mut bytes)));
    bytes
}

/// Whether this is a tar, packed or not.
pub(crate) fn is_tar(path: &Path) -> bool {
    path.is_file() && of(&unpacked_start(path, START)).is_some_and(|form| form.is == TAR)
}

/// Whether its content is that of a folder, a zip or a tar, whatever its name.
pub(crate) fn has_files(path: &Path) -> bool {
    path.is_dir() || is_zip(path) || is_tar(path)
}

pub(crate) fn is_zip(path: &Path) -> bool {
    first_bytes(path).and_then(|start| of(&start)).is_some_and(|form| form.is == ZIP)
}

pub(crate) fn has_ending(path: &Path, endings: &[&str]) -> bool {
    let name = path.as_os_str().to_string_lossy().to_ascii_lowercase();
    endings.iter().any(|ending| name.ends_with(ending))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_known_by_their_first_bytes() {
        let mut tar = vec![0; 262];
        tar[257..].copy_from_slice(b"ustar");
        for (start, is, way) in [
            (&b"PK\x03\x04..."[..], "a zip archive", "write folder:FILE"),
            (b"BZh91AY", "packed with bzip2", "unpack it"),
            (b"Rar!\x1a\x07\x00", "a RAR archive", "unpack it"),
            (b"\x80\x02}q\x01", "a Python pickle", "numpy.savez_compressed"),
            (b"\x93NUMPY\x01\x00", "a single array of NumPy", "numpy.savez_compressed"),
            (b"RIFF\0\0\0\0WEBPVP8 ", "a WebP image", "folder:PATH"),
            (b"", "empty", "folder:PATH"),
            (b"\n<!DOCTYPE html>", "a text such as a web page", "folder:PATH"),
            (&tar, "a tar archive", "folder:FILE"),
        ] {
            let form = of(start).unwrap();
            assert_eq!(form.is, is);
            assert!(form.way.contains(way), "{}", form.way);
        }
        assert_eq!(of(b"anything else"), None);
    }
}
