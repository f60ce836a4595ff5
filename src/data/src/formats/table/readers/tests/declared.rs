//! What files declare: lists, nulls, categories and partitions.

use std::path::{Path, PathBuf};

use super::*;
use crate::{
    formats::table::{
        ColumnType::{Category, Number, Text},
        Expected,
        dialect::parsed::Parsed,
        readers::{
            long_file::{LongFile, Threshold},
            parse,
            table_file::{Content, Table, TableFile},
        },
    },
    label::targets::Task,
};

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/parquet").join(name)
}

fn read_fixture(name: &str, hints: &Hints) -> Result<Data, DataError> {
    let source: Source = fixture(name).to_str().unwrap().parse()?;
    source.read_with(&Reading::default(), hints, &mut |_, _| {})
}

fn parsed(text: &str, hints: &Hints) -> Result<Parsed, DataError> {
    let expected = Expected::new(None, &[], hints);
    parse("".as_ref(), Content::Other(text.into()), &expected, &mut |_, _| Ok(()))
}

fn cells(table: &Parsed, column: usize) -> Vec<&str> {
    table.samples.iter().map(|row| table.records.cell(*row, column)).collect()
}

fn multilabel() -> Hints {
    Hints { task: Some(Task::Multilabel), ..Hints::default() }
}

fn untyped() -> Hints {
    Hints { is_untyped: true, ..Hints::default() }
}

#[test]
fn json_keeps_its_lists_and_nulls_where_labels_are_learnt() {
    let lists = [r#"["a|b", "[c]"]"#, "[]", "null", "[1.0, false]", "[1, null]", r#""""#];
    let rows = lists.map(|list| format!("{{\"x\":1,\"labels\":{list},\"note\":null}}\n"));
    let text = rows.concat() + "{\"x\":2}";
    let table = parsed(&text, &multilabel()).unwrap();
    assert_eq!(
        cells(&table, 1),
        [r#"["a|b","[c]"]"#, "[]", "null", "[1.0,false]", "null", "", "null"]
    );
    assert_eq!(cells(&table, 2), [""; 7]);
    let table = parsed(&rows[1..].concat(), &Hints { is_untyped: true, ..multilabel() }).unwrap();
    assert_eq!(cells(&table, 1), ["", "", "1.0|false", "1|null", ""]);
}

#[test]
fn formats_declare_their_categories_and_strings() {
    for (text, types) in [
        (json_lines(), vec![Number, Text, Text]),
        ("{\"x\":\"1\",\"kind\":\"a\"}\n".repeat(2), vec![]),
        ("{\"x\":1,\"kind\":true}\n".repeat(2), vec![Number]),
        (arff(), vec![Number, Category, Category]),
        (orange(), vec![Category]),
        ("x,D#zip,c#kind\n1,2,3\n".to_owned(), vec![Category]),
    ] {
        assert_eq!(
            Vec::from_iter(parsed(&text, &Hints::default()).unwrap().types.into_values()),
            types
        );
        assert!(parsed(&text, &untyped()).unwrap().types.values().all(|old| *old == Number));
    }
}

#[test]
fn no_other_column_is_learnt_in_place_of_an_unread_one() {
    let says = |name: &str, hints: Hints, part: &str| {
        let said = read_fixture(name, &hints).unwrap_err().to_string();
        assert!(said.contains(part), "{said}");
    };
    says("nested_label.parquet", Hints::default(), "`class` holds vectors, or nested");
    let named = Hints { label: Some("point".to_owned()), ..Hints::default() };
    says("nested.parquet", named, "`point` holds vectors, or nested");
    says(
        "embedding.parquet",
        Hints::default(),
        "left out: embedding; write each input in a column",
    );
    let rows = "{\"x\":1,\"tags\":[{\"name\":\"a\"}],\"year\":2}\n".repeat(3);
    assert!(
        parsed(&rows, &multilabel()).unwrap_err().to_string().contains("`tags` holds JSON lists")
    );
}

#[test]
fn partitions_are_the_table_that_was_written() {
    let plain = read_fixture("plants.parquet", &Hints::default()).unwrap();
    assert_eq!(read_fixture("partitioned", &Hints::default()).unwrap().id(), plain.id());

    let part = fixture("partitioned/soil=clay/species=ivy");
    let asked = crate::PredictionInput::open(&part, plain.table(), &Hints::default())
        .map(|rows| rows.count());
    assert!(asked.unwrap() > 0);
}

fn copies(original: &str, names: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for name in names.split(' ') {
        let file = folder.path().join(format!("{name}.parquet"));
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::copy(fixture(original), file).unwrap();
    }
    folder
}

#[test]
fn folds_and_unrelated_tables_are_no_partitions() {
    let folds = "fold=0/train fold=0/test fold=1/train fold=1/test";
    for (original, names, reason) in [
        ("plants.parquet", folds, "several tables"),
        ("plants.parquet", "dt=1/customers dt=1/customers_scaled", "several tables"),
        ("plants.parquet", "dt=1/customers-0 dt=1/customers_scaled-0", "several tables"),
        ("masks.parquet", folds, "another data set"),
    ] {
        let said = Data::open(copies(original, names).path().to_str().unwrap()).unwrap_err();
        assert!(said.to_string().contains(reason), "{names}: {said}");
    }
}

/// The first input of a table whose first column has these cells.
fn first_input(header: &str, cell: fn(usize) -> String, hints: &Hints) -> crate::Column {
    let rows = (0..200).map(|at| format!("{},{}.5,{}\n", cell(at * at % 307), at * 7 % 61, at % 2));
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, format!("{header},x,c#label\n{}", String::from_iter(rows))).unwrap();
    let source = Source::Csv { path: file.path().to_owned(), label: None };
    source.read_with(&Reading::default(), hints, &mut |_, _| {}).unwrap().table()[0].clone()
}

#[test]
fn categories_that_lose_most_rows_are_numbers_or_dates_unless_the_user_names_them() {
    let mut hints = Hints::default();
    let number = |at: usize| at.to_string();
    for is_detailed in [false, true] {
        hints.is_detailed = is_detailed;
        let input = first_input("D#v", number, &hints);
        assert_eq!((&*input.name, input.text), ("v", None));
        assert!(first_input("D#v", |at| (at % 5).to_string(), &hints).text.is_some());
    }
    let day = |at: usize| format!("{}-03-04", 1700 + at);
    assert_eq!(first_input("D#v", day, &hints).name, "v (year)");

    hints.declared.categorical = vec!["v".to_owned()];
    assert_eq!(first_input("D#v", number, &hints).name, "x");
    assert_eq!(first_input("D#v", day, &hints).name, "x");
}

#[test]
fn many_quarters_are_dates() {
    let hints = Hints { is_detailed: true, ..Hints::default() };
    let quarter = |at: usize| format!("{}Q{}", 1940 + at / 4, at % 4 + 1);
    assert_eq!(first_input("q", quarter, &hints).name, "q (year, of quarters)");
    assert!(first_input("q", |at| format!("2020Q{}", at % 4 + 1), &hints).text.is_some());
    assert_eq!(first_input("q", quarter, &Hints { is_untyped: true, ..hints }).name, "x");
}

#[test]
fn a_vector_that_is_named_as_a_label_is_refused_with_its_cure() {
    let rows = "{\"x\":1,\"y\":[[1.0,2.0]],\"sold\":2}\n".repeat(3);
    assert!(parsed(&rows, &Hints::default()).unwrap_err().to_string().contains("--target COLUMN"));
}

#[test]
fn shards_and_partitions_are_joined_whatever_their_writer_calls_them() {
    let uuid = "12cbd30b4b274c8d84912caf969f5087";
    for (names, train, test) in [
        ("data_0 data_1 data_12", 180, 0),
        (&format!("{uuid}-0 {uuid}-1"), 120, 0),
        ("t/a=x%2Fy/b=1/data_0 t/a=__HIVE_DEFAULT_PARTITION__/b=2/part.0", 120, 0),
        ("a=1/plants a=2/plants a=2/plants_2", 180, 0),
        (&format!("a=1/{uuid}.snappy a=2/part-00000-{uuid}.c000.snappy"), 120, 0),
        ("v=1/train v=1/test", 60, 60),
        ("data seed=1/predictions seed=2/predictions", 60, 0),
        ("train.parquet/soil=1/0 train.parquet/soil=2/0 test", 120, 60),
        ("train/soil=1/0 train/soil=2/0 test", 120, 60),
        ("train test.parquet/soil=1/0 test.parquet/soil=2/0", 60, 120),
        ("train.parquet/a=1/0 train.parquet/a=2/0 test.parquet/a=1/0", 120, 60),
    ] {
        let folder = copies("plants.parquet", names);
        let data = Data::open(folder.path().to_str().unwrap()).unwrap();
        assert_eq!(data.sample_count(), train + test, "{names}");
        assert!(test == 0 || data.shape().test as usize == test, "{names}");
        assert_eq!(data.names(), ["fern", "ivy", "rose"]);
    }
}

#[test]
fn the_sample_and_the_blocks_of_long_shards_have_their_types() {
    let mut table = Table::new(TableFile::at(&fixture("categories.parquet")));
    table.push(TableFile::at(&fixture("categories_arrow.parquet")));
    let threshold = Threshold { rows: 2, bytes: u64::MAX, block_bytes: 1 };
    let survey = LongFile::survey(&table, &Expected::default(), threshold, &mut |_, _| Ok(()));
    let (long, sample) = survey.unwrap().unwrap();
    assert!(sample.types.values().eq(&[Category, Category, Text, Number]));
    long.each_block(|block| {
        assert_eq!(block.types, sample.types);
        Ok::<_, DataError>(())
    })
    .unwrap();
}

#[test]
fn a_file_of_photos_is_a_set_of_its_column_image() {
    let data = read_fixture("masks.parquet", &Hints::default()).unwrap();
    assert!(data.are_images() && data.found().unwrap().contains("left out: mask"));
    let column = "the photos are read from the column `image`, not from mask";
    assert!(data.found().unwrap().contains(column));
    assert_eq!(
        crate::ImageList::open(&fixture("masks.parquet")).unwrap().remark().unwrap(),
        column
    );

    let absent = Hints { label: Some("colour".to_owned()), ..Hints::default() };
    let said = read_fixture("photos", &absent).unwrap_err().to_string();
    assert!(said.contains("data/train-00000-of-00002.parquet has no column"), "{said}");
}

#[test]
fn a_duration_is_a_number_of_days() {
    let spans = ["0 days 06:00:00", "-1 days +18:00:00", "2 days 00:00:00.0", "3 days"];
    let text = |spans: [&str; 4]| {
        let rows = (0..60).map(|at| format!("{},{}.5,{}\n", spans[at % 4], at * 7 % 61, at % 2));
        format!("span,x,label\n{}", String::from_iter(rows))
    };
    let all = Reading { test_share: Some(0.0), ..Reading::default() };
    let inputs = |text: String, hints: Hints| {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, text).unwrap();
        let source = Source::Csv { path: file.path().to_owned(), label: None };
        source.read_with(&all, &hints, &mut |_, _| {}).unwrap().table()[0].clone()
    };
    assert_eq!(inputs(text(spans), Hints::default()).mean, (0.25 - 0.25 + 2.0 + 3.0) / 4.0);
    assert!(inputs(text(spans), untyped()).text.is_some());
}
