//! Tests with the files that `tests/python/parquet_fixtures.py` writes.

use std::path::PathBuf;

use super::*;
use crate::{fixtures::corrupted, label::targets::Task};

const TRAIN: &str = "photos/data/train-00000-of-00002";

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/parquet").join(name)
}

fn bytes(name: &str) -> Vec<u8> {
    std::fs::read(path(&format!("{name}.parquet"))).unwrap()
}

fn open(name: &str) -> ParquetFile {
    open_for(name, &Expected::default())
}

fn open_for(name: &str, expected: &Expected) -> ParquetFile {
    ParquetFile::open(&path(&format!("{name}.parquet")), expected).unwrap()
}

fn from_bytes(bytes: Vec<u8>) -> io::Result<ParquetFile> {
    ParquetFile::from_bytes("".as_ref(), bytes, &multilabel())
}

fn multilabel() -> Expected {
    Expected { task: Task::Multilabel, ..Expected::default() }
}

fn untyped() -> Expected {
    Expected { is_untyped: true, ..Expected::default() }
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
    let error = from_bytes(bytes).and_then(read).unwrap_err().to_string();
    assert!(error.contains(reason), "{error}");
}

#[test]
fn cells_are_those_that_pandas_writes() {
    for (name, table) in [
        ("plants", "plants"),
        ("types", "types"),
        ("encodings", "types"),
        ("codecs", "types"),
        ("times", "times"),
        ("times_polars", "times"),
        ("times_fastparquet", "times"),
        ("periods", "periods"),
    ] {
        let text = std::fs::read_to_string(path(&format!("{table}.csv"))).unwrap();
        assert_eq!(lines(&open(name)).unwrap(), text.lines().collect::<Vec<_>>(), "{name}");
    }
}

#[test]
fn an_untyped_model_joins_flat_lists_and_names_other_nested_columns() {
    let file = open_for("nested", &untyped());
    let expected = ["tags,classes,make,photo", "a|b,dog|cat,BMW,", ",,P1,", "c,cat,,"];
    assert_eq!(lines(&file).unwrap(), expected);
    assert_eq!(
        file.columns.unread,
        ["audio", "second", "point", "map", "grid", "vector", "raw", "__index_level_0__"]
    );
    assert_eq!(file.types().count(), 0);
    assert!(open_for("plants", &untyped()).types().eq((0..3).map(|at| (at, ColumnType::Number))));
    assert_eq!(file.photo_column(), Some(3));
    assert_eq!(photos(&file, &[0]).unwrap(), [None]);
}

#[test]
fn an_untyped_model_reads_times_in_utc() {
    let lines = lines(&open_for("times", &untyped())).unwrap();
    assert!(
        lines[1].starts_with("2024-03-10 09:59:59+00:00,2024-03-10 09:59:59+00:00,"),
        "{lines:?}"
    );
}

#[test]
fn a_zone_that_is_not_used_is_named() {
    assert!(open("times").remarks().is_empty());
    let said = open_for("times", &untyped()).remarks().concat();
    assert!(said.contains("are read in UTC (a model trained anew"), "{said}");

    let unknown = open("unknown_zone");
    assert_eq!(lines(&unknown).unwrap()[1], "1970-01-01 00:00:00+00:00");
    assert!(unknown.remarks()[0].contains("read in UTC (the zone `Mars/Olympus` is unknown"));

    let zones = open("zones");
    assert_eq!(lines(&zones).unwrap()[1], "1970-01-01 00:00:00+00:00,1970-01-01 01:00:00+01:00");
    assert!(zones.remarks().is_empty());
    assert_eq!(open_for("zones", &untyped()).remarks().len(), 1);
}

#[test]
fn a_partition_by_strings_of_digits_holds_text() {
    for (folder, is_text) in [("zip=10115", true), ("other=01", true), ("other=10", false)] {
        let expected = Expected { partition_depth: 1, ..Expected::default() };
        let path = Path::new(folder).join("0.parquet");
        let file = ParquetFile::from_bytes(&path, bytes("without_zip"), &expected).unwrap();
        assert_eq!(file.types().any(|(_, found)| found == ColumnType::Text), is_text, "{folder}");
    }
}

#[test]
fn lists_are_json_arrays_and_a_null_is_no_empty_list() {
    let labels = [
        "tags,numbers,hot,bits,label",
        r#"["AC|DC","a \"b\", c"],[3,12],[1.0,0.0],[true,false],a;b"#,
        "[],[],null,[],",
        "null,null,null,null,null",
        r#"["x"],null,[0.0,1.0],[false],a"#,
    ];
    assert_eq!(lines(&open_for("lists", &multilabel())).unwrap(), labels);
    let classes =
        ["tags,numbers,label", r#"["AC|DC","a \"b\", c"],[3,12],a;b"#, ",,", ",,", "x,7,a"];
    assert_eq!(lines(&open("lists")).unwrap(), classes);
    assert_eq!(lines(&open("nested")).unwrap()[1], r#"["a","b"],["dog","cat"],BMW,"#);
}

#[test]
fn categories_are_those_that_the_writer_declares() {
    use ColumnType::{Category, Number, Text};
    for name in ["categories", "categories_arrow", "categories_fastparquet"] {
        let types = Vec::from_iter(open(name).types().map(|(_, declared)| declared));
        assert_eq!(types, [Category, Category, Text, Number], "{name}");
    }
}

#[test]
fn brotli_and_both_older_forms_of_lz4_are_unpacked() {
    assert_eq!(lines(&open("brotli")).unwrap(), ["a", "1"]);
    // Three literals.
    let block = b"\x30abc".to_vec();
    let frame = [&3_u32.to_be_bytes()[..], &(block.len() as u32).to_be_bytes(), &block].concat();
    let unpack = |page: Vec<u8>, size| source::Codec::FramedLz4.unpack(page.into(), 0, size);
    assert_eq!(unpack(block, 3).unwrap(), &b"abc"[..]);
    assert_eq!(unpack(frame.repeat(2), 6).unwrap(), &b"abcabc"[..]);
    assert!(unpack(frame.repeat(2), 5).is_err());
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
    for name in [
        "plants",
        "types",
        "encodings",
        "codecs",
        "nested",
        "times",
        "times_fastparquet",
        "periods",
        "lists",
        TRAIN,
    ] {
        for file in corrupted(&bytes(name)).take(300).flat_map(from_bytes) {
            assert!(lines(&file).ok().is_none_or(|lines| lines.len() == file.rows() + 1));
            let _ = photos(&file, &Vec::from_iter(0..file.rows()));
        }
    }
}
