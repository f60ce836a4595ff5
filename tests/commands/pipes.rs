//! The program among other programs: standard input and output, messages as events, and help that wraps.

use std::{
    fs::{self, File},
    path::Path,
};

use tempfile::TempDir;

use crate::{
    commands::tasks::write_houses,
    support::{Outcome, events, ffp2p, grey_png, said, screen::Screen},
};

fn command(folder: &Path, line: &str) -> std::process::Command {
    let mut command = ffp2p(&Vec::from_iter(line.split(' ')));
    command.current_dir(folder).env("XDG_CACHE_HOME", folder);
    command
}

fn run(folder: &Path, line: &str) -> Outcome {
    said(command(folder, line))
}

fn trained() -> TempDir {
    let folder = write_houses(200);
    let done = run(folder.path(), "train houses.csv --ignore=extras --epochs=2 --out=model");
    assert_eq!(done.code, 0, "{}", done.err);
    folder
}

#[test]
fn a_table_goes_from_standard_input_to_standard_output() {
    let folder = trained();
    let folder = folder.path();
    assert_eq!(run(folder, "predict model houses.csv --out=answers.csv").code, 0);
    assert_eq!(run(folder, "predict model houses.csv --out=answers.parquet").code, 0);
    let piped = |file: &str| {
        let mut command = command(folder, "predict model - --out=-");
        command.stdin(File::open(folder.join(file)).unwrap());
        said(command)
    };

    let expected = fs::read_to_string(folder.join("answers.csv")).unwrap();
    assert_eq!(piped("houses.csv").out, expected.trim_start_matches('\u{feff}'));
    assert_eq!(piped("answers.parquet").out.lines().count(), 201);
    let refused = run(folder, "predict model houses.csv --out=- --json");
    assert!(refused.code == 2 && refused.out.is_empty(), "{refused:?}");
    assert_eq!(run(folder, "predict model - --out=-").code, 2);

    let mut unread = command(folder, "predict model houses.csv --out=- --outputs=part.npy");
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    assert!(unread.stdout(writer).status().unwrap().success());
    assert!(!folder.join("part.npy").exists());
}

#[test]
fn the_answers_for_photos_go_to_standard_output() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    run(folder, "train digits:200+20 --layers=784,16 --epochs=1 --out=model");
    fs::write(folder.join("a.png"), grey_png(28, &[0; 784])).unwrap();
    let done = run(folder, "predict model a.png absent.png --out=-");
    let lines = Vec::from_iter(done.out.lines());
    assert_eq!((done.code, lines[0], lines.len()), (2, "file,prediction,confidence,error", 3));
}

#[test]
fn each_column_gets_one_note() {
    let folder = trained();
    let folder = folder.path();
    let rows: String = (0..41).map(|at| format!("big,{at},zone {at}\n")).collect();
    fs::write(folder.join("new.csv"), format!("area,age,district\n90,1,north\n{rows}")).unwrap();

    let done = run(folder, "predict model new.csv");
    let notes = Vec::from_iter(done.err.lines());
    assert!(notes.len() == 2 && done.out.lines().count() == 42, "{done:?}");
    assert!(notes[1].contains("(line 3): `zone 0` in `district`"), "{notes:?}");
    assert!(notes.iter().all(|note| note.ends_with("in 40 more rows")), "{notes:?}");
    let rows = events(&run(folder, "predict model new.csv --json").out);
    assert_eq!(rows.iter().filter(|row| row["note"].is_string()).count(), 41);
}

#[test]
fn errors_are_events_only_on_request() {
    let folder = write_houses(50);
    for (line, kind) in
        [("train absent.csv --json", "data"), ("train houses.csv --epochs=0 --json", "usage")]
    {
        let plain = run(folder.path(), line);
        assert!(plain.code == 2 && !plain.out.contains("\"error\""), "{plain:?}");

        let mut asking = command(folder.path(), line);
        asking.env("FFP2P_MESSAGES", "json");
        let asked = said(asking);
        let error = events(&asked.out).pop().unwrap();
        assert_eq!((asked.code, &*asked.err, &error["kind"]), (2, "", &kind.into()));
        assert!(plain.err.contains(error["message"].as_str().unwrap()), "{plain:?}");
    }
}

#[test]
fn help_fits_a_terminal() {
    let folder = tempfile::tempdir().unwrap();
    for line in ["--help", "train --help", "predict -h"] {
        let count = format!("{line} | LC_ALL=C.UTF-8 wc --max-line-length");
        let widest = Screen::start(folder.path(), "a", &count).end(0);
        assert!((60..=80).contains(&widest.trim().parse::<u32>().unwrap()), "{line}: {widest}");
    }
}
