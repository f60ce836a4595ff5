//! New rows are converted to a model's columns, or refused.

use std::fs;

use jiff::{Timestamp, tz::TimeZoneDatabase};

use super::{Asked, Draws, targets::read};
use crate::{Data, Hints};

fn train(text: &str) -> Data {
    read(text, &Hints { is_detailed: true, ..Hints::default() }).unwrap()
}

/// The samples that a model of `data` makes of new rows.
fn ask(data: &Data, text: &str) -> Result<Vec<u8>, String> {
    let label = data.conventions().label().map(str::to_owned);
    let hints = Hints { label, classes: data.names().to_vec(), ..Hints::default() };
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    let asked =
        Asked::read(file.path(), data.table(), &hints.with_details(data.conventions().details()));
    asked.map(|asked| asked.samples.pixels).map_err(|error| error.to_string())
}

fn lines(header: &str, rows: impl Iterator<Item = String>) -> String {
    rows.fold(format!("{header}\n"), |text, row| text + &row + "\n")
}

fn in_zone(second: i64, zone: &str) -> String {
    let zone = TimeZoneDatabase::bundled().get(zone).unwrap();
    Timestamp::from_second(second).unwrap().to_zoned_datetime(zone).strftime("%FT%T%:z").to_string()
}

const ZONES: [&str; 5] =
    ["UTC", "Europe/Berlin", "America/Phoenix", "Asia/Kolkata", "Australia/Adelaide"];
const FLAGS: [[&str; 2]; 5] =
    [["False", "True"], ["0", "1"], ["no", "yes"], ["0.0", "1.0"], ["f", "t"]];

#[test]
fn samples_do_not_change_with_zone_spelling_order_or_format() {
    for seed in 0..25 {
        let mut draws = Draws::new(seed);
        let rows = Vec::from_iter((0..230).map(|_| {
            (
                1_700_000_000 + draws.below(30_000_000) as i64,
                draws.below(2),
                draws.below(900) as f64 / 8.0,
                draws.below(2),
            )
        }));
        let (zone, flags) = (ZONES[seed % 5], FLAGS[seed / 5]);
        let usual = |rows: &[(i64, usize, f64, usize)]| {
            lines(
                "seen,wet,size,label",
                rows.iter().map(|(time, wet, size, label)| {
                    format!(
                        "{},{},{size},{}",
                        in_zone(*time, zone),
                        flags[*wet],
                        ["fern", "moss"][*label]
                    )
                }),
            )
        };
        let (data, new) = (train(&usual(&rows[30..])), &rows[..30]);
        let expected = ask(&data, &usual(new));
        assert!(expected.is_ok(), "{seed}: {expected:?}");

        for (zone, flags) in ZONES.into_iter().zip(FLAGS) {
            let turned = new.iter().map(|(time, wet, size, _)| {
                format!("{size};{};{}", flags[*wet], in_zone(*time, zone))
            });
            assert_eq!(ask(&data, &lines("Size;Wet;Seen", turned)), expected, "{seed}: {zone}");
        }
        for unit in [1, 1000, 1_000_000_000] {
            let objects = new.iter().map(|(time, wet, size, _)| {
                format!(r#"{{"wet":{},"seen":{},"size":{size}}}"#, *wet == 1, time * unit)
            });
            assert_eq!(ask(&data, &lines("", objects)), expected, "{seed}: {unit}");
        }
    }
}

/// A model whose only telling column has these cells in turn.
fn with_cells(cells: &[&str]) -> Data {
    train(&lines(
        "a,x,label",
        (0..300)
            .map(|at| format!("{},{}.5,{}", cells[at % cells.len()], at * 37 % 211, at % 7 % 2)),
    ))
}

fn ask_cells(data: &Data, cells: &[&str]) -> Result<Vec<u8>, String> {
    ask(data, &lines("a,x", cells.iter().map(|cell| format!("{cell},1"))))
}

#[test]
fn cells_that_differ_give_different_samples() {
    for cells in [
        &["1", ""][..],
        &["7.5", "NA"],
        &["2024-05-17", ""],
        &["BB", "Bb", "bb"],
        &["None", "", "mild"],
        &["inf", "-inf", "3", "4", "5"],
        &["Infinity", "1", "2"],
        &["2024-05-17 08:05", "2024-05-17 08:45"],
        &["08:05:10", "08:05:50"],
    ] {
        let data = with_cells(cells);
        let mut samples =
            Vec::from_iter(cells.iter().map(|cell| ask_cells(&data, &[cell]).unwrap()));
        samples.sort();
        samples.dedup();
        assert_eq!(samples.len(), cells.len(), "{cells:?}");
    }
}

#[test]
fn a_rare_spelling_and_an_unticked_box_mean_the_usual_ones() {
    let mut cells = ["red", "blue"].repeat(50);
    cells[0] = "RED";
    let colours = with_cells(&cells);
    assert_eq!(colours.table().iter().filter(|input| input.name == "a").count(), 2);
    assert_eq!(ask_cells(&colours, &["RED", "Blue"]), ask_cells(&colours, &["red", "blue"]));

    let boxes = with_cells(&["1", ""]);
    assert_eq!(ask_cells(&boxes, &["true", "false", "0"]), ask_cells(&boxes, &["1", "", ""]));
}

#[test]
fn a_column_that_cannot_be_read_is_refused_by_its_name() {
    for (trained, new) in [
        (&["3", "4.5", "9"][..], &["low", "high"][..]),
        (&["3", "4.5", "9"], &["True"]),
        (&["2024-05-17", "2023-01-02"], &["45429"]),
        (&["2024-05-17 08:00", "2024-05-18 19:00"], &["2024-05-17T08:00:00Z"]),
        (&["0.1", "0.5", "0.8"], &["T"]),
        (&["2024-01-10T08:00+01:00", "2024-01-11T19:00+01:00"], &["2024-07-01T09:00+02:00"]),
        (&["10%", "35%", "80%"], &["0.1", "0.35"]),
        (&["M", "F"], &["male", "female", "male", "male", "female"]),
    ] {
        let refusal = ask_cells(&with_cells(trained), new).unwrap_err();
        assert!(refusal.contains("column `a`"), "{refusal}");
    }

    let (numbers, towns) = (with_cells(&["3", "4.5", "9"]), with_cells(&["Bonn", "Graz"]));
    assert!(
        ask_cells(&numbers, &["<2", "-", "", "unknown"]).is_ok()
            && ask_cells(&numbers, &["3", "low"]).is_ok()
    );
    assert!(
        ask_cells(&towns, &["Linz"; 9]).is_ok() && ask_cells(&towns, &["Linz", "Bern"]).is_ok()
    );
}

#[test]
fn columns_without_a_header_keep_their_places() {
    let row = |at: usize| format!("{}.5,{}.25,0", at * 37 % 211, at * 11 % 97);
    let data =
        train(&lines("", (0..200).map(|at| format!("{},{}", ["fern", "moss"][at % 2], row(at)))));
    let new =
        |write: fn(String) -> String| ask(&data, &lines("", (0..20).map(|at| write(row(at)))));

    let expected = new(|row| format!("fern,{row}"));
    assert!(expected.is_ok());
    for write in
        [|row| row, |row| format!(",{row}"), |row: String| row.trim_suffix(",0").to_owned()]
    {
        assert_eq!(new(write), expected);
    }
    assert!(new(|row| row + ",").unwrap_err().contains("its last column is empty"));
    assert!(new(|row| format!("1,2,{row}")).unwrap_err().contains("5 columns and no header"));
}

#[test]
fn a_new_spelling_of_two_categories_is_neither() {
    let genes = with_cells(&["Bb", "bb", "cc"]);
    assert_eq!(ask_cells(&genes, &["BB"]), ask_cells(&genes, &["dd"]));
}

#[test]
fn digits_and_unix_times_are_dates_and_a_day_begins_at_midnight() {
    let data = with_cells(&["2024-01-10 08:00", "2024-03-11 19:30"]);
    assert_eq!(ask_cells(&data, &["2024-01-10"]), ask_cells(&data, &["2024-01-10 00:00"]));
    for cell in ["2024011008", "202401100800", "20240110080000", "1704873600"] {
        assert_eq!(ask_cells(&data, &[cell]), ask_cells(&data, &["2024-01-10 08:00"]), "{cell}");
    }
}
