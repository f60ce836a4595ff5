//! Zips as Windows writes them, and damaged ones.

use std::{fs, io::Write as _};

use super::{png, put};
use crate::formats::folder::*;

/// A zip whose names have no flag. With method 9, each file is one stored block of Deflate64.
fn zip(files: &[(Vec<u8>, Vec<u8>)], method: u8) -> Vec<u8> {
    let mut body = Vec::new();
    let mut directory = Vec::new();
    let long = |number: usize| (number as u32).to_le_bytes();
    for (name, content) in files {
        let mut sum = flate2::Crc::new();
        let size = content.len() as u16;
        sum.update(content);
        let block = [&[1][..], &size.to_le_bytes(), &(!size).to_le_bytes(), content].concat();
        let packed = if method == 9 { &block } else { content };
        let numbers = [sum.sum() as usize, packed.len(), content.len(), name.len()].map(long);
        let head = [&[21, 0, 0, 0, method, 0, 0, 0, 33, 0], numbers.as_flattened()].concat();
        directory
            .extend([&b"PK\x01\x02\x14\0"[..], &head, &[0; 10], &long(body.len()), name].concat());
        body.extend([&b"PK\x03\x04"[..], &head, name, packed].concat());
    }
    let end = [0, files.len() * 0x1_0001, directory.len(), body.len()].map(long);
    [&body[..], &directory, b"PK\x05\x06", end.as_flattened(), &[0; 2]].concat()
}

fn read(bytes: &[u8]) -> Result<Data, DataError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), bytes).unwrap();
    open(file.path(), &Reading::default(), &Hints::default(), &mut |_, _| Ok(()))
}

fn files(classes: &[&str], encoding: &'static encoding_rs::Encoding) -> Vec<(Vec<u8>, Vec<u8>)> {
    let name = |at: u8| format!("{}/{at}.png", classes[usize::from(at) % classes.len()]);
    (0..30).map(|at| (encoding.encode(&name(at)).0.into_owned(), png(3, 2, &[at]))).collect()
}

#[test]
fn a_zip_of_windows_is_the_set_of_its_folder() {
    // A backslash is the second byte of 表, and 猫 in GBK is also UTF-8.
    for (classes, encoding) in
        [(&["表", "表面", "裏"][..], encoding_rs::SHIFT_JIS), (&["猫", "狗"], encoding_rs::GBK)]
    {
        let dir = tempfile::tempdir().unwrap();
        for (name, bytes) in files(classes, encoding_rs::UTF_8) {
            put(dir.path(), &String::from_utf8(name).unwrap(), &bytes);
        }
        let id = super::open(dir.path()).unwrap().id().to_owned();
        for method in [0, 9] {
            let packed = zip(&files(classes, encoding), method);
            let data = read(&packed).unwrap();
            assert_eq!(data.id(), id, "{:?}", data.found());
        }
        let unmarked = read(&zip(&files(classes, encoding_rs::UTF_8), 0)).unwrap();
        assert_eq!(unmarked.id(), id);
    }
}

#[test]
fn a_damaged_member_is_left_out() {
    let files = files(&["cat", "dog"], encoding_rs::UTF_8);
    let id = read(&zip(&files[1..], 0)).unwrap().id().to_owned();
    // In the content, in the block's length, and in the header.
    for (method, at) in [(0, 60), (9, 40), (0, 27)] {
        let mut packed = zip(&files, method);
        packed[at] ^= 4;
        let data = read(&packed).unwrap();
        assert!(data.found().unwrap().contains("1 image left out: cat/0.png is cut or damaged"));
        assert_eq!(data.id(), id);
    }
    let message = read(&zip(&files, 12)).unwrap_err().to_string();
    assert!(message.contains("not supported"), "{message}");
}

#[test]
fn links_to_files_are_followed_as_in_a_tar() {
    let mut files = files(&["cat", "dog"], encoding_rs::UTF_8);
    let options = zip::write::SimpleFileOptions::default();
    let mut writer = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for (name, bytes) in &files {
        writer.start_file(String::from_utf8_lossy(name), options).unwrap();
        writer.write_all(bytes).unwrap();
    }
    writer.add_symlink("cat/link.png", "0.png", options).unwrap();
    files.push((b"cat/link.png".to_vec(), files[0].1.clone()));
    let [linked, copied] =
        [writer.finish().unwrap().into_inner(), zip(&files, 0)].map(|bytes| read(&bytes).unwrap());
    assert_eq!(linked.id(), copied.id());
}
