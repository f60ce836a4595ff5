//! Long tables beside the same ones in memory.

use std::{fs, io::Write as _, path::Path};

use crate::{
    Data, Hints, Reading, Task, TextColumns, Workspace,
    fixtures::{cancel_at_each_call, target_rows},
    formats::table::{Threshold, into_set, tables},
};

const TINY: Threshold = Threshold { rows: 100, bytes: u64::MAX, block_bytes: 4000 };

fn read(path: &Path, reading: &Reading, threshold: Threshold) -> Data {
    read_for(None, path, reading, threshold)
}

fn read_for(task: Option<Task>, path: &Path, reading: &Reading, threshold: Threshold) -> Data {
    read_with(&Hints { task, is_detailed: true, ..Hints::default() }, path, reading, threshold)
}

fn read_with(hints: &Hints, path: &Path, reading: &Reading, threshold: Threshold) -> Data {
    let tables = tables(path, None, reading, hints, threshold, &mut |_, _| Ok(())).unwrap();
    assert_eq!(tables.first.sheet.is_sample(), threshold.rows == TINY.rows);
    into_set(&tables, reading, hints, &Workspace::default(), &mut |_, _| Ok(())).unwrap()
}

fn untidy(rows: std::ops::Range<usize>) -> String {
    let header = "patient;species;wing;town;sex\r\n";
    let row = |at: usize| match at % 1000 {
        400 => header.to_owned(),
        500 => "# a comment\r\n".to_owned(),
        600 => "p1;;3;Köln;f\r\n".to_owned(),
        700 => "p1;bird1;tall\r\n".to_owned(),
        _ => {
            let town = ["Köln", "\"two\nlines\"", "\"a;b\""][at % 3];
            format!(
                "p{};bird{};{},{};{town};{}\r\n",
                at / 4,
                at % 301,
                at * 37 % 997,
                at % 10,
                ["f", "m"][at % 2]
            )
        }
    };
    format!("{header}{}Total;;12345;;\r\n", String::from_iter(rows.map(row)))
}

/// The labelled rows of both splits, the lines of the test rows, and the remarks, each sorted.
fn content(data: &Data) -> impl PartialEq + use<> {
    let rows = [data.train_split(), data.test_split()].map(|split| {
        let mut rows = Vec::from_iter(
            (0..split.count()).map(|at| (split.labels()[at], split.read([at]).pixels)),
        );
        rows.sort();
        rows
    });
    let mut lines =
        Vec::from_iter((0..data.test_split().count()).map(|at| data.test_row(at).unwrap().1));
    lines.sort_unstable();
    let mut remarks = Vec::from_iter(data.remarks().iter().map(ToString::to_string));
    remarks.sort();
    (rows, lines, remarks, data.names().to_vec(), data.conventions().clone())
}

#[test]
fn blocks_give_the_rows_and_the_split_of_a_table_in_memory() {
    let folder = tempfile::tempdir().unwrap();
    let text = untidy(0..6000);
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(text.as_bytes()).unwrap();
    let utf16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let latin = encoding_rs::WINDOWS_1252.encode(&text).0.into_owned();
    let file = folder.path().join("train.csv");
    fs::write(folder.path().join("test.csv"), untidy(6000..7000)).unwrap();
    for (bytes, path) in [
        (packed.finish().unwrap(), &*file),
        (utf16, &file),
        (latin, &file),
        (text.into_bytes(), folder.path()),
    ] {
        fs::write(&file, bytes).unwrap();
        let fitted = read(path, &Reading::default(), TINY);
        assert_eq!((fitted.conventions().label(), fitted.shape().classes), (Some("species"), 301));
        let reading = Reading { table: fitted.table().to_vec(), ..Reading::default() };
        let domain = fitted.conventions().details().domain.clone();
        let hints = Hints { domain, is_detailed: true, ..Hints::default() };
        let [long, whole] = [TINY, Threshold::TRAINING]
            .map(|threshold| read_with(&hints, path, &reading, threshold));
        assert_eq!(long.id(), fitted.id());
        assert!(content(&long) == content(&whole), "{:?}\n{:?}", long.found(), whole.found());
    }
}

#[test]
fn blocks_keep_near_copies_of_words_on_one_side() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("train.csv");
    let mut text = "months,message,label\n".to_owned();
    for row in 0..900_u32 {
        let stem = [row / 3 % 26, row / 78].map(|at| char::from(b'a' + at as u8));
        let words = ('a'..='t').map(|end| String::from_iter(['x', stem[0], stem[1], end]));
        let (message, marks) = (Vec::from_iter(words).join(" "), "!".repeat(row as usize % 3));
        text += &format!("{},{message}{marks},c{}\n", row % 7, row / 3 % 2);
    }
    fs::write(&file, text).unwrap();

    let text = TextColumns::Detected;
    let hints = Hints { text, is_bag_of_words: true, is_detailed: true, ..Hints::default() };
    let data = read_with(&hints, &file, &Reading::default(), TINY);
    let mut copies = [0; 300];
    for at in 0..data.test_split().count() {
        copies[(data.test_row(at).unwrap().1 - 2) / 3] += 1;
    }
    assert!(copies.contains(&3) && copies.iter().all(|count| count % 3 == 0), "{copies:?}");
}

#[test]
fn blocks_give_the_targets_of_a_table_in_memory() {
    let folder = tempfile::tempdir().unwrap();
    let number: fn(usize) -> String =
        |at| if at % 50 == 7 { "NA".to_owned() } else { format!("{at}.25") };
    let joined = |at: usize| format!("a{};b{}", at % 11, at % 3);
    let flags = |at: usize| format!("{},{}", at % 2, ["0", "1", "1", "-1"][at % 7 % 4]);
    for (task, header, target) in [
        (Task::Regression, "y", number),
        (Task::Multilabel, "tags", joined),
        (Task::Multilabel, "b,a", flags),
    ] {
        for (name, rows) in [("train.csv", 0..1500), ("test.csv", 1500..2000)] {
            let rows = rows.map(|at| format!("{}.5,{},{}\n", at * 37 % 997, at % 13, target(at)));
            fs::write(
                folder.path().join(name),
                format!("u,v,{header}\n{}", String::from_iter(rows)),
            )
            .unwrap();
        }
        for path in [folder.path(), &folder.path().join("train.csv")] {
            let fitted = read_for(Some(task), path, &Reading::default(), TINY);
            let reading = Reading { table: fitted.table().to_vec(), ..Reading::default() };
            let [long, whole] = [TINY, Threshold::TRAINING].map(|threshold| {
                let data = read_for(Some(task), path, &reading, threshold);
                let targets = target_rows(&data).into_iter().enumerate();
                let mut rows = Vec::from_iter(
                    targets.map(|(at, target)| (data.sample(at), format!("{target:?}"))),
                );
                rows.sort();
                (data.task(), rows, content(&data))
            });
            assert!(long == whole && long.0 == task, "{header}");
        }
    }
}

#[test]
fn blocks_keep_repeats_together_and_test_on_the_latest_rows() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("a.csv");
    let row = |at: usize| {
        let thing = at * 7 % 3000 / 3;
        let level = if at == 5 { "-200".to_owned() } else { format!("{thing}.{}", 1 + at % 3) };
        format!("{at},{thing},{}.5,{}.5,{level}\n", thing * 37 % 997, thing * 91 % 991)
    };
    fs::write(&path, format!("id,day,u,v,level\n{}", String::from_iter((0..3000).map(row))))
        .unwrap();

    for time_column in [None, Some("day".to_owned())] {
        let mut hints =
            Hints { task: Some(Task::Regression), is_detailed: true, ..Hints::default() };
        hints.declared.missing = vec!["-200".to_owned()];
        hints.declared.time_column.clone_from(&time_column);
        let reading = Reading::default();
        let tables = tables(&path, None, &reading, &hints, TINY, &mut |_, _| Ok(())).unwrap();
        let data =
            into_set(&tables, &reading, &hints, &Workspace::default(), &mut |_, _| Ok(())).unwrap();

        let things = Vec::from_iter(target_rows(&data).iter().map(|row| row[0] as usize));
        let (train, test) = things.split_at(data.train_split().count());
        assert!(
            things.len() == 2999
                && test.len() > 200
                && test.iter().all(|thing| !train.contains(thing))
        );
        assert_eq!(train.iter().max() < test.iter().min(), time_column.is_some());
        for fold in data.folds(5) {
            let held_out = Vec::from_iter(fold.held_out.iter().map(|at| train[*at as usize]));
            assert!(fold.learnt.iter().all(|at| !held_out.contains(&train[*at as usize])));
        }
    }
}

#[test]
fn a_reading_in_blocks_can_be_cancelled() {
    let folder = tempfile::tempdir().unwrap();
    let rows = String::from_iter((0..120).map(|at| format!("{at}.5,{}\n", ["oak", "elm"][at % 2])));
    for name in ["train.csv", "test.csv"] {
        fs::write(folder.path().join(name), format!("x,kind\n{rows}")).unwrap();
    }
    let parquet = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/data/parquet/plants.parquet");
    let threshold = Threshold { rows: 20, block_bytes: 300, ..TINY };
    let reading = Reading::default();
    let hints = Hints { is_detailed: true, ..Hints::default() };
    for path in [folder.path(), Path::new(parquet)] {
        let calls = cancel_at_each_call(|workspace, watch| {
            let tables = tables(path, None, &reading, &hints, threshold, watch)?;
            assert!(tables.first.sheet.is_sample());
            Ok(into_set(&tables, &reading, &hints, workspace, watch)?)
        });
        assert!(calls.len() > 2);
    }
}
