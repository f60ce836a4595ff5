//! Scores and intervals that hold for new samples, and columns that the user declares.

use std::{fmt::Write as _, fs, path::Path};

use ffp2p::ff::{Key, Purpose};
use serde_json::Value;

use crate::{
    nodes::{adapters::last, texts::run},
    support::{Outcome, events, grey_png},
};

const TRAIN: &str = "train --json --threads=1 --store=none --out=model";

/// Rows of uniform inputs, and a noisy price that follows the first two.
fn houses(seed: u64, count: usize, inputs: usize) -> Vec<Vec<f32>> {
    let mut stream = Key::new(seed, Purpose::Data).stream();
    let mut rows = Vec::new();
    for _ in 0..count {
        let mut row = Vec::from_iter((0..inputs).map(|_| stream.below(10_000) as f32 / 1e4));
        row.push(100.0 + 100.0 * row[0] + 50.0 * row[1] + 20.0 * stream.normal());
        rows.push(row);
    }
    rows
}

fn save(path: &Path, rows: &[Vec<f32>], has_ids: bool) {
    let names = (1..rows[0].len()).map(|column| format!("x{column},"));
    let mut text =
        format!("{}{}price\n", if has_ids { "id," } else { "" }, String::from_iter(names));
    for (id, row) in rows.iter().enumerate() {
        let cells = has_ids
            .then(|| id.to_string())
            .into_iter()
            .chain(row.iter().map(|cell| format!("{cell:.4}")));
        writeln!(text, "{}", Vec::from_iter(cells).join(",")).unwrap();
    }
    fs::write(path, text).unwrap();
}

fn metric(folder: &Path, data: &str, name: &str) -> f64 {
    last(&run(folder, &format!("eval --json model --data={data}")), "eval")["metrics"][name]
        .as_f64()
        .unwrap()
}

fn warnings(outcome: &Outcome) -> String {
    last(outcome, "warnings")["data"].to_string()
}

/// `train` leaves a model in the folder, and returns the name of fresh samples.
#[track_caller]
fn assert_covers(train: impl Fn(&Path, u64) -> &'static str) {
    let mut shares = Vec::new();
    for seed in 1..=5 {
        let folder = tempfile::tempdir().unwrap();
        let fresh = train(folder.path(), seed);
        shares.push(metric(folder.path(), fresh, "coverage"));
    }
    let mean = shares.iter().sum::<f64>() / 5.0;
    assert!((0.85..=0.95).contains(&mean), "{shares:?}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn intervals_hold_with_repeated_rows() {
    for (has_ids, noise) in [(false, 2.0), (true, 0.0)] {
        assert_covers(|folder, seed| {
            let mut stream = Key::new(seed + 200, Purpose::Data).stream();
            let mut rows =
                Vec::from_iter(houses(seed, 150, 8).into_iter().flat_map(|row| vec![row; 3]));
            for row in &mut rows {
                row[8] += noise * stream.normal();
            }
            save(&folder.join("t.csv"), &rows, has_ids);
            save(&folder.join("fresh.csv"), &houses(seed + 100, 2000, 8), false);
            let trained = run(folder, &format!("{TRAIN} --data=t.csv"));
            assert!(!warnings(&trained).contains("neighbours"));
            last(&run(folder, "verify --json model --data=t.csv"), "done");
            "fresh.csv"
        });
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn intervals_hold_when_a_table_is_continued() {
    for (added, highest) in [(30, 6), (300, 0)] {
        assert_covers(|folder, seed| {
            let mut rows = houses(seed, 300 + added, 20);
            save(&folder.join("t.csv"), &rows[..300], false);
            last(&run(folder, &format!("{TRAIN} --data=t.csv")), "done");
            fs::rename(folder.join("model"), folder.join("initial")).unwrap();

            let most = rows.iter().map(|row| row[20]).fold(0.0, f32::max);
            for row in &mut rows[300..][..highest] {
                row[20] = most + 3.0;
            }
            save(&folder.join("t.csv"), &rows, false);
            save(&folder.join("fresh.csv"), &houses(seed + 100, 2000, 20), false);
            last(&run(folder, &format!("{TRAIN} --data=t.csv --init=initial")), "done");
            "fresh.csv"
        });
    }
}

/// Noisy pictures, whose number is their brightness plus noise.
fn write_pictures(folder: &Path, seed: u64, count: usize) {
    fs::create_dir_all(folder).unwrap();
    let mut stream = Key::new(seed, Purpose::Data).stream();
    let mut list = "file,target\n".to_owned();
    for number in 0..count {
        let tone = 60.0 + stream.below(130) as f32;
        let pixels = Vec::from_iter((0..256).map(|_| (tone + 30.0 * stream.normal()) as u8));
        fs::write(folder.join(format!("{number}.png")), grey_png(16, &pixels)).unwrap();
        writeln!(list, "{number}.png,{:.2}", tone + 20.0 * stream.normal()).unwrap();
    }
    fs::write(folder.join("labels.csv"), list).unwrap();
}

#[test]
#[ignore = "long: run by .ci/run"]
fn intervals_hold_when_convolutions_are_continued() {
    let train = format!("{TRAIN} --data=set --task=regression --flip=false --shift=0 --cutout=0");
    assert_covers(|folder, seed| {
        write_pictures(&folder.join("set"), seed, 400);
        last(
            &run(
                folder,
                &format!("{train} --features=none --layers=1x16x16,16c3p2,64 --epochs=40"),
            ),
            "done",
        );
        fs::rename(folder.join("model"), folder.join("initial")).unwrap();

        write_pictures(&folder.join("set"), seed, if seed % 2 == 0 { 800 } else { 430 });
        last(&run(folder, &format!("{train} --init=initial --epochs=3")), "done");
        last(&run(folder, "verify --json model --data=set --init=initial"), "done");
        write_pictures(&folder.join("fresh"), seed + 100, 500);
        "fresh"
    });
}

fn write_table(folder: &Path, name: &str, header: &str, rows: impl Iterator<Item = String>) {
    fs::write(folder.join(name), format!("{header}\n{}\n", Vec::from_iter(rows).join("\n")))
        .unwrap();
}

#[test]
fn a_model_records_what_was_declared() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let rows = houses(1, 800, 2).into_iter().enumerate().map(|(at, row)| {
        let zip = at * 7 % 20;
        let price = if at % 12 == 5 { -200.0 } else { (1.0 + row[0]) * (zip * 13 % 20 + 5) as f32 };
        format!("{},{},{price:.2}", 10_115 + zip, if at % 9 == 0 { 9999.0 } else { row[0] })
    });
    write_table(folder, "t.csv", "zip,area,price", rows);
    let spec = "data = 't.csv'\nepochs = 30\ncategorical = 'zip'\nmissing = [-200, 'area=9999']\n";
    fs::write(folder.join("run.toml"), spec).unwrap();

    let plain = run(folder, &format!("{TRAIN} --data=t.csv --epochs=1"));
    assert!(plain.code == 2 && plain.err.contains("--missing 'price=-200'"), "{plain:?}");
    let flags = "--data=t.csv --epochs=30 --categorical zip --missing -200,area=9999";
    let hashes = [flags, "--spec=run.toml"]
        .map(|flags| last(&run(folder, &format!("{TRAIN} {flags}")), "done")["model"].clone());
    assert_eq!(hashes[0], hashes[1]);
    assert!(metric(folder, "t.csv", "r2") > 0.9);
    last(&run(folder, "verify --json model --data=t.csv"), "done");

    fs::write(folder.join("new.csv"), "zip,area\n10116,9999\n10116,\n").unwrap();
    assert_eq!(run(folder, "predict model new.csv --out=answers.csv").code, 0);
    let answers = fs::read_to_string(folder.join("answers.csv")).unwrap();
    let [_, coded, empty] = Vec::from_iter(answers.lines())[..] else { panic!("{answers}") };
    assert_eq!(coded.strip_prefix("10116,9999,").unwrap(), empty.strip_prefix("10116,,").unwrap());
}

#[test]
fn a_series_is_scored_on_its_latest_rows() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let rows = houses(1, 600, 2).into_iter().enumerate().map(|(day, row)| {
        let date = format!("{}-{:02}-{:02}", 2021 + day / 336, 1 + day / 28 % 12, 1 + day % 28);
        format!("{date},{},{:.2}", row[0], (day * day) as f32 / 300.0 + row[2])
    });
    write_table(folder, "t.csv", "date,light,level", rows);
    let r2 = |outcome: &Outcome| -> Value {
        last(outcome, "final-metrics")["test"]["metrics"]["r2"].clone()
    };

    let between = run(folder, &format!("{TRAIN} --data=t.csv --epochs=20 --time-column=none"));
    assert!(r2(&between).as_f64() > Some(0.8));
    let later = run(folder, &format!("{TRAIN} --data=t.csv --epochs=20"));
    assert!(later.out.contains("the latest by `date`") && r2(&later).as_f64() < Some(0.0));
    assert!(warnings(&later).contains("too narrow"), "{}", later.out);
    assert_eq!(r2(&later), metric(folder, "t.csv", "r2"));
}

#[test]
fn the_targets_are_one_setting_and_never_inputs() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let rows = houses(1, 200, 3).into_iter().map(|row| {
        let [garden, pool, view] = [0, 1, 2].map(|column| u8::from(row[column] > 0.5));
        format!("{},{},{garden},{pool},{view}", row[0], row[1])
    });
    write_table(folder, "t.csv", "a,b,garden,pool,view", rows);
    fs::write(folder.join("one.toml"), "target = 'view'\n").unwrap();
    fs::write(folder.join("two.toml"), "target = ['garden', 'pool']\n").unwrap();

    let train = format!("{TRAIN} --data=t.csv --epochs=2");
    let learnt = |flags: &str| {
        let said = events(&run(folder, &format!("{train} {flags}")).out);
        said.into_iter().find(|event| event["event"] == "ready").unwrap()["classes"].to_string()
    };
    assert_eq!(learnt("--spec=two.toml --target=view"), r#"["0","1"]"#);
    assert_eq!(learnt("--spec=two.toml"), r#"["garden","pool"]"#);
    assert_eq!(learnt("--spec=one.toml --target=garden --target=pool"), r#"["garden","pool"]"#);

    fs::rename(folder.join("model"), folder.join("initial")).unwrap();
    for flags in [
        "--target=garden --target=pool --target=view",
        "--target=a --task=regression",
        "--target=view --task=classification",
    ] {
        let refused = run(folder, &format!("{train} --init=initial {flags}"));
        assert!(
            refused.code == 2 && refused.err.contains("reads it as an input"),
            "{}",
            refused.err
        );
    }
}

#[test]
fn a_model_remembers_how_its_number_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let rows = houses(1, 300, 2).into_iter().map(|row| {
        let rooms = (row[0] * 500.0) as u32;
        format!("{rooms};1.{:03},{}", rooms + (row[1] * 20.0) as u32, rooms % 9 + 1)
    });
    write_table(folder, "t.csv", "rooms;price", rows);
    last(&run(folder, &format!("{TRAIN} --data=t.csv --epochs=20")), "done");

    fs::write(folder.join("new.csv"), "rooms;price\n1000;1.500\n600;1.499\n").unwrap();
    assert!(metric(folder, "new.csv", "mae") < 100.0);
    assert_eq!(run(folder, "predict model new.csv --out=answers.csv").code, 0);
    let answers = fs::read_to_string(folder.join("answers.csv")).unwrap();
    assert!(
        answers.lines().skip(1).all(|line| line.split(';').nth(2).unwrap().contains(',')),
        "{answers}"
    );
}
