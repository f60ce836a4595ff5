//! Rows that are unlike those of the training get marked answers, and the intervals that are given hold.

use std::{fmt::Write as _, fs, path::Path};

use ffp2p::{
    ff::{Key, Purpose},
    model::{Model, Predictor},
};
use serde_json::Value;

use crate::{
    nodes::{adapters::last, texts::run},
    support::events,
};

/// Cells, and the target.
type Row = (String, f64);

fn save(folder: &Path, name: &str, header: &str, rows: &[Row]) {
    let mut text = format!("{header},target\n");
    for (cells, target) in rows {
        writeln!(text, "{cells},{target:.3}").unwrap();
    }
    fs::write(folder.join(name), text).unwrap();
}

fn train(folder: &Path, header: &str, rows: &[Row], flags: &str) {
    save(folder, "t.csv", header, rows);
    let line =
        format!("train t.csv --json --threads=1 --store=none --out=model --epochs=20{flags}");
    last(&run(folder, &line), "done");
}

fn ask(folder: &Path, header: &str, rows: &[Row]) -> Vec<Value> {
    save(folder, "new.csv", header, rows);
    events(&run(folder, "predict model new.csv --json").out)
}

/// The share of the intervals that hold, which is 1 without any; and the share of guesses. Only those lack an interval.
fn shares(answers: &[Value], rows: &[Row]) -> [f64; 2] {
    assert_eq!(answers.len(), rows.len());
    let mut given = 0;
    let mut missed = 0;
    for (answer, (_, target)) in answers.iter().zip(rows) {
        let interval = answer["low"].as_f64().zip(answer["high"].as_f64());
        assert_eq!(interval.is_none(), answer["guess"] == true, "{answer}");
        if let Some((low, high)) = interval {
            given += 1;
            missed += u32::from(!(low..=high).contains(target));
        }
    }
    [1.0 - f64::from(missed) / f64::from(given.max(1)), 1.0 - f64::from(given) / rows.len() as f64]
}

const RIDE: &str = "distance,zone";

/// A skewed distance and a zone, and the fare. `is_blank` says which rows lack the distance.
fn rides(seed: u64, count: usize, is_blank: fn(usize) -> bool) -> Vec<Row> {
    let mut stream = Key::new(seed, Purpose::Data).stream();
    let ride = |row: usize| {
        let distance = f64::from(0.8 * stream.normal()).exp() * 2.0;
        let zone = stream.below(2) as usize;
        let fare = 4.0 + 3.0 * distance + 2.0 * zone as f64 + f64::from(stream.normal());
        let distance = if is_blank(row) { String::new() } else { format!("{distance:.2}") };
        (format!("{distance},{}", ["inner", "outer"][zone]), fare)
    };
    (0..count).map(ride).collect()
}

/// Days on which the target is `2 x` plus noise, and keeps this share of its last deviation.
fn days(seed: u64, memory: f64) -> Vec<Row> {
    let mut stream = Key::new(seed, Purpose::Data).stream();
    let mut level = 0.0;
    let day = |day: usize| {
        level = memory * level + f64::from(stream.normal());
        let x = stream.below(1000) as f64 / 10.0;
        let date = format!("{}-{:02}-{:02}", 2021 + day / 336, 1 + day / 28 % 12, 1 + day % 28);
        (format!("{date},{x}"), 100.0 + 2.0 * x + level)
    };
    (0..900).map(day).collect()
}

#[test]
fn a_guess_is_marked_in_every_form() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    train(folder, RIDE, &rides(1, 400, |_| false), " --missing=distance=-999");
    let cells = ["2,inner", ",inner", "-999,inner", "500,inner", "2,", "2,moon"];
    let answers = ask(folder, RIDE, &cells.map(|cells| (cells.to_owned(), 0.0)));
    for (row, answer) in answers.iter().enumerate() {
        let marks = [answer["guess"] == true, answer["low"].is_null(), answer["note"].is_string()];
        assert_eq!(marks, [row > 0; 3], "{answer}");
    }
    // The mean fare of that zone is 12.3.
    assert!((10.0..14.0).contains(&answers[1]["value"].as_f64().unwrap()), "{}", answers[1]);

    let text = run(folder, "predict model new.csv").out;
    assert_eq!((text.matches("90 %").count(), text.matches("(a guess)").count()), (1, 5), "{text}");
    let table = run(folder, "predict model new.csv --out=-").out;
    let lines = Vec::from_iter(table.lines());
    assert!(lines[0].ends_with("prediction_high,note") && lines[1].ends_with(','), "{table}");
    assert!(
        lines[2].ends_with(",,,\"`distance` is missing, so the answer is a guess\""),
        "{table}"
    );
    assert!(!run(folder, "predict model t.csv --out=-").out.contains("note"));

    let model = Model::load(&folder.join("model")).unwrap();
    let by_numbers = [f64::NAN, -999.0].map(|distance| model.predict_row(&[distance, 1.0, 0.0]));
    let by_cells = Predictor::new(model).rows(["zone", "distance"], [["inner", ""]]).unwrap();
    for answer in by_numbers.into_iter().chain(by_cells).map(Result::unwrap) {
        let number = answer.number.unwrap();
        assert!(answer.is_out_of_distribution && number.interval.is_none(), "{answer:?}");
        assert_eq!(Some(number.value), answers[1]["value"].as_f64());
    }
}

#[test]
fn a_guessed_class_is_marked() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let mut rows = rides(1, 300, |_| false);
    for (_, fare) in &mut rows {
        *fare = f64::from(*fare > 11.0);
    }
    train(folder, RIDE, &rows, "");
    let rows = ["2,inner", ",inner", "500,outer"].map(|cells| (cells.to_owned(), 0.0));
    let guesses = ask(folder, RIDE, &rows).into_iter().map(|answer| answer["guess"] == true);
    assert_eq!(Vec::from_iter(guesses), [false, true, true]);
}

/// `trial` gives the results of [`shares`] for a seed.
#[track_caller]
fn assert_holds(guesses: std::ops::RangeInclusive<f64>, trial: impl Fn(&Path, u64) -> [f64; 2]) {
    let all = Vec::from_iter((1..=5).map(|seed| trial(tempfile::tempdir().unwrap().path(), seed)));
    let [covered, guessed] = [0, 1].map(|at| all.iter().map(|own| own[at]).sum::<f64>() / 5.0);
    assert!(covered >= 0.8 && guesses.contains(&guessed), "{all:?}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn intervals_hold_with_blanks_that_the_training_lacked() {
    assert_holds(0.5..=0.51, |folder, seed| {
        train(folder, RIDE, &rides(seed, 600, |_| false), "");
        let rows = rides(seed + 100, 1000, |row| row % 2 == 0);
        shares(&ask(folder, RIDE, &rows), &rows)
    });
}

#[test]
#[ignore = "long: run by .ci/run"]
fn intervals_hold_on_later_rows_of_a_series() {
    // A random walk says nothing about later rows, but a steady target keeps its intervals.
    for (memory, guesses) in [(1.0, 1.0..=1.0), (0.0, 0.0..=0.01)] {
        assert_holds(guesses, |folder, seed| {
            let rows = days(seed, memory);
            train(folder, "date,x", &rows[..720], " --time-column=date");
            assert!(shares(&ask(folder, "date,x", &rows[..500]), &rows[..500])[1] <= 0.01);
            shares(&ask(folder, "date,x", &rows[720..]), &rows[720..])
        });
    }
}

#[test]
fn a_few_blanks_in_the_training_give_no_false_interval() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    train(folder, RIDE, &rides(1, 600, |row| row % 30 == 0), "");
    let rows = rides(2, 100, |row| row % 2 == 0);
    let [_, guessed] = shares(&ask(folder, RIDE, &rows), &rows);
    assert!((0.5..0.53).contains(&guessed), "{guessed}");
}

/// Days with four random walks as inputs. The target is another one, or follows the seasons.
fn walks(seed: u64, count: usize, is_seasonal: bool) -> Vec<Row> {
    let mut stream = Key::new(seed, Purpose::Data).stream();
    let mut levels = [0.0; 5];
    let day = |day: usize| {
        levels = levels.map(|level| level + f64::from(stream.normal()));
        let [target, a, b, c, d] = levels;
        let month = 1 + day / 28 % 12;
        let date = format!("{}-{month:02}-{:02}", 2015 + day / 336, 1 + day % 28);
        match is_seasonal {
            true => (
                format!("{date},{},1,1,1", day % 5),
                month.abs_diff(7) as f64 + f64::from(stream.normal()),
            ),
            false => (format!("{date},{a:.2},{b:.2},{c:.2},{d:.2}"), target),
        }
    };
    (0..count).map(day).collect()
}

#[test]
#[ignore = "long: run by .ci/run"]
fn wandering_inputs_hide_no_drift_and_seasons_are_none() {
    for (count, is_seasonal, guesses) in [(500, false, 0.8..=1.0), (1344, true, 0.0..=0.01)] {
        assert_holds(guesses, |folder, seed| {
            let rows = walks(seed, count + 60, is_seasonal);
            train(folder, "date,a,b,c,d", &rows[..count], "");
            shares(&ask(folder, "date,a,b,c,d", &rows[count..]), &rows[count..])
        });
    }
}
