//! Tests with the files that `tests/python/parquet_fixtures.py` writes.

use std::path::PathBuf;

use super::*;
use crate::fixtures::corrupted;

const TRAIN: &str = "photos/data/train-00000-of-00002";

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/parquet").join(name)
}

fn bytes(name: &str) -> Vec<u8> {
    std::fs::read(path(&format!("{name}.parquet"))).unwrap()
}

fn open(name: &str) -> ParquetFile {
    ParquetFile::open(&path(&format!("{name}.parquet"))).unwrap()
}

fn lines(file: &ParquetFile) -> io::Result<Vec<String>> {
    let mut lines = vec![file.names().join(",")];
    file.each_row(&mut |_| true, &mut |_, cells| {
        lines.push(cells.join(","));
        true
    })?;
    Ok(lines)
}

fn photos(file: &ParquetFile, rows: &[usize]) -> io::Result<Vec<Option<Vec<u8>>>> {
    let mut photos = Vec::new();
    file.each_photo(rows, &mut |position, photo| {
        assert_eq!(position, photos.len());
        photos.push(photo.map(<[u8]>::to_vec));
        true
    })?;
    Ok(photos)
}

#[track_caller]
fn assert_refused(bytes: Vec<u8>, reason: &str) {
    let read = |file: ParquetFile| file.each_row(&mut |_| true, &mut |_, _| true);
    let error = ParquetFile::from_bytes(bytes).and_then(read).unwrap_err().to_string();
    assert!(error.contains(reason), "{error}");
}

#[test]
fn cells_are_those_that_pandas_writes() {
    for (name, table) in
        [("plants", "plants"), ("types", "types"), ("encodings", "types"), ("codecs", "types")]
    {
        let text = std::fs::read_to_string(path(&format!("{table}.csv"))).unwrap();
        assert_eq!(lines(&open(name)).unwrap(), text.lines().collect::<Vec<_>>(), "{name}");
    }
}

#[test]
fn flat_lists_are_joined_and_other_nested_columns_are_named() {
    let file = open("nested");
    let expected = ["tags,classes,make,photo", "a|b,dog|cat,BMW,", ",,P1,", "c,cat,,"];
    assert_eq!(lines(&file).unwrap(), expected);
    assert_eq!(
        file.unread_columns(),
        ["audio", "second", "point", "map", "grid", "vector", "raw", "__index_level_0__"]
    );
    assert!(open("plants").is_numeric(0) && !file.is_numeric(1));
    assert_eq!(file.photo_column(), Some(3));
    assert_eq!(photos(&file, &[0]).unwrap(), [None]);
}

#[test]
fn rows_can_be_skipped_and_the_reading_stopped() {
    let file = open("plants");
    let all = lines(&file).unwrap();
    let mut seen = Vec::new();
    let mut each = |row: usize, cells: &[&str]| {
        assert_eq!(cells.join(","), all[row + 1]);
        seen.push(row);
        row < 30
    };
    file.each_row(&mut |row| row % 17 == 0, &mut each).unwrap();
    assert_eq!(seen, [0, 17, 34]);
}

#[test]
fn photos_of_the_hub_come_with_paths_and_class_names() {
    let file = open(TRAIN);
    assert_eq!(lines(&file).unwrap()[..3], ["image,label", "0.png,red", "1.png,green"]);
    assert_eq!(lines(&open("photos/data/test-00000-of-00001")).unwrap()[1], "36.png,");
    let all = photos(&file, &Vec::from_iter(0..file.rows())).unwrap();
    assert!(all.iter().all(|photo| photo.as_ref().unwrap().starts_with(b"\x89PNG")));
    let rows = [1, 1, 14];
    assert_eq!(photos(&file, &rows).unwrap(), rows.map(|row| all[row].clone()));
    assert!(photos(&file, &[15]).is_err());
}

#[test]
fn text_that_begins_with_the_magic_is_not_parquet() {
    assert!(is_parquet(&bytes("plants")));
    assert!(!is_parquet(b"PAR1\tPAR2\r\n1\t2") && !is_parquet(b"PARENT,CHILD\n"));
}

#[test]
fn a_refusal_gives_its_reason() {
    let framed =
        |footer: &[u8]| [MAGIC, footer, &(footer.len() as u32).to_le_bytes(), MAGIC].concat();
    assert_refused(bytes("plants")[..900].to_vec(), "cut short");
    assert_refused(b"PARE\0\0\0\0PARE".to_vec(), "encrypted");
    assert_refused(bytes("brotli"), "Brotli");
    assert_refused(bytes("long_row"), "bytes in one row");
    assert_refused(bytes("long_list"), "unpacks to more");
    assert_refused(bytes("long_prefixes"), "unpacks to more");
    assert_refused(bytes("repeated"), "bytes of text");
    // A list of two billion elements, endless structures, and endless groups.
    assert_refused(framed(b"\x29\xfc\xff\xff\xff\xff\x07\0"), "damaged");
    assert_refused(framed(&[0x1c; 100_000]), "damaged");
    let groups = [&b"\x29\xfc\x64"[..], &b"\x35\0\x25\x02\0".repeat(100), b"\0"].concat();
    assert_refused(framed(&groups), "nested columns");
}

#[test]
fn a_corrupted_file_is_refused_or_gives_all_its_rows() {
    for name in ["plants", "types", "encodings", "codecs", "nested", TRAIN] {
        for file in corrupted(&bytes(name)).take(300).flat_map(ParquetFile::from_bytes) {
            assert!(lines(&file).ok().is_none_or(|lines| lines.len() == file.rows() + 1));
            let _ = photos(&file, &Vec::from_iter(0..file.rows()));
        }
    }
}
