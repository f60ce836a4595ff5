//! File types by their signatures, with advice for a user who gave the wrong file.

use std::{fs::File, io::Read, path::Path};

/// Bytes that are read: up to the end of tar's signature.
const START: u64 = 262;

const IMAGE: &str = "write folder:PATH of the folder above train/ and test/, not a single image";
const UNZIP: &str = "write folder:FILE if it has a folder of images for each class; if it is NumPy's, write npz:FILE";
const UNPACK: &str = "unpack it and write folder:PATH of the folder above train/ and test/, or pack \
                      that as a .tar.gz";
const ARCHIVE: &str = "write folder:FILE if it is a .tar or a .tar.gz of train/ and test/; unpack it \
                       (tar xf FILE) if it is CIFAR-10 or MNIST, and write cifar10:DIR or mnist:DIR";
const ARRAYS: &str = "write npz:FILE of a file with four arrays: numpy.savez_compressed(\"set.npz\", \
                      x_train=..., y_train=..., x_test=..., y_test=...)";
const ANY: &str = "write folder:PATH of images in train/<class>/ and test/<class>/, or npz:FILE of \
                   arrays that numpy.savez_compressed wrote, or csv:FILE of a table";

/// Tables have no signature, and are recognised by their extension.
pub(crate) const TABLE: &str = "a table";
const TABLES: [&str; 2] = [".csv", ".tsv"];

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

pub(crate) const HEIC: Form = Form {
    is: "a HEIC or AVIF image or a film",
    way: "export HEIC and AVIF photos as JPEG, for example with `heif-convert` or `magick mogrify -format jpg`; \
          an iPhone takes JPEGs with Settings > Camera > Formats > Most Compatible",
};

/// Recognises a Git LFS pointer.
pub fn lfs_pointer(start: &[u8]) -> Option<Form> {
    start.starts_with(b"version https://git-lfs").then_some(LFS)
}

/// Signature, type and advice.
const SIGNATURES: [(&[u8], &str, &str); 21] = [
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
    (b"PAR1", "a Parquet file", ARRAYS),
    (b"\x80\x02", "a Python pickle", ARRAYS),
    (b"\x80\x03", "a Python pickle", ARRAYS),
    (b"\x80\x04", "a Python pickle", ARRAYS),
    (b"\x80\x05", "a Python pickle", ARRAYS),
];

/// The kind of a file with these first bytes, if it is known.
pub(crate) fn of(start: &[u8]) -> Option<Form> {
    let form = |is, way| Some(Form { is, way });
    if let Some(&(_, is, way)) = SIGNATURES.iter().find(|(magic, ..)| start.starts_with(magic)) {
        return form(is, way);
    }
    match start {
        [] => form("empty", ANY),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => {
            form("a WebP image", IMAGE)
        }
        [_, _, _, _, b'f', b't', b'y', b'p', ..] => Some(HEIC),
        _ if start.get(257..262) == Some(b"ustar") => form(TAR, ARCHIVE),
        _ if start.trim_ascii_start().starts_with(b"<") => form("a text such as a web page", ANY),
        _ => lfs_pointer(start),
    }
}

pub(crate) fn of_file(path: &Path) -> Form {
    let other = |is| Form { is, way: ANY };
    if has_ending(path, &TABLES) && path.is_file() {
        return Form {
            is: TABLE,
            way: "write csv:FILE, or csv:FILE:COLUMN with that of the labels",
        };
    }
    if path.is_dir() {
        return other("a folder");
    }
    // Reading a pipe or a device could block.
    if !path.is_file() {
        return other("neither a file nor a folder");
    }
    let mut start = Vec::new();
    let read = File::open(path).and_then(|file| file.take(START).read_to_end(&mut start));
    read.ok().and_then(|_| of(&start)).unwrap_or(other(UNKNOWN))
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
