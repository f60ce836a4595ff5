//! What people do with a model: find its mistakes, sort a folder, and ask why.

use std::{fs, path::Path};

use ffp2p::{
    ff::{Key, Purpose},
    model::{Explanation, Model},
    system::pool::Pool,
};

use crate::{
    commands::features::{on, write_backbone, write_many_photos},
    support::{Outcome, events, grey_png, said},
};

const SIDE: usize = 24;
const CELL: usize = SIDE / Explanation::CELLS;

fn attempt(folder: &Path, line: &str) -> Outcome {
    said(on(folder, "first", &Vec::from_iter(line.split(' '))))
}

fn run(folder: &Path, line: &str) -> Outcome {
    let outcome = attempt(folder, line);
    assert_eq!(outcome.code, 0, "{line}: {}", outcome.err);
    outcome
}

/// Noise, with a bright square in one cell.
fn photo_with_square(seed: u64, cell: usize) -> Vec<u8> {
    let mut stream = Key::new(seed, Purpose::Data).stream();
    let is_square = |at: usize| at / SIDE / CELL * Explanation::CELLS + at % SIDE / CELL == cell;
    let pixel = |at: usize| if is_square(at) { 255 } else { stream.below(60) as u8 };
    grey_png(SIDE as u32, &Vec::from_iter((0..SIDE * SIDE).map(pixel)))
}

/// The classes of [`squares`], and the cell of each one's square.
const PLACES: [(&str, usize); 3] = [("high", 7), ("low", 28), ("right", 17)];

/// A folder with `squares/` and a `model` of them.
fn squares() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (class, cell) in PLACES {
        let class = folder.path().join("squares").join(class);
        fs::create_dir_all(&class).unwrap();
        for number in 0..20 {
            let photo = photo_with_square(100 * cell as u64 + number, cell);
            fs::write(class.join(format!("{number}.png")), photo).unwrap();
        }
    }
    let network = "--features=none --layers=576,32 --objective=softmax --batch-size=6 --epochs=20";
    run(folder.path(), &format!("train --data=folder:squares {network} --out=model"));
    folder
}

fn count_files(folder: &Path) -> usize {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let classes = entries.filter(|path| !path.ends_with(".origins.csv"));
    classes.map(|class| fs::read_dir(class).unwrap().count()).sum()
}

#[test]
fn wrong_labels_come_to_the_top_of_the_mistakes_and_similar_photos_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_backbone(&folder.join("net.safetensors"));
    write_many_photos(folder, 40);
    let swapped = ["pets/dog/4.png", "pets/cat/9.png"];
    fs::rename(folder.join("pets/cat/4.png"), folder.join(swapped[0])).unwrap();
    fs::rename(folder.join("pets/dog/9.png"), folder.join(swapped[1])).unwrap();
    run(folder, "train --data=folder:pets --features=net.safetensors --out=model");

    run(folder, "eval model --data=folder:pets --worst=wrong.json");
    let all: Vec<serde_json::Value> =
        serde_json::from_slice(&fs::read(folder.join("wrong.json")).unwrap()).unwrap();
    let is_listed = |path| all[..2].iter().any(|mistake| mistake["path"] == path);
    assert!(swapped.into_iter().all(is_listed), "{all:#?}");
    assert!(all.is_sorted_by_key(|mistake| -mistake["confidence"].as_f64().unwrap()));
    run(folder, "eval model --data=folder:pets --worst=wrong.csv");
    let table = fs::read_to_string(folder.join("wrong.csv")).unwrap();
    assert!(table.contains("\npets/dog/4.png,dog,cat,"), "{table}");

    let Outcome { err, .. } =
        run(folder, "predict model pets/cat/0.png --why=why.png --data=folder:pets");
    assert_eq!(err.matches("it resembles pets/").count(), 4, "{err}");
}

#[test]
fn the_map_is_brightest_where_the_object_is() {
    let folder = squares();
    let model = Model::load(&folder.path().join("model")).unwrap();
    for (class, cell) in PLACES {
        let explanation = model.explain("new", &photo_with_square(9, cell), &Pool::new(1)).unwrap();
        let weights = explanation.weights();
        assert_eq!(explanation.prediction().class, class);
        assert!(weights[cell] > 0.9, "{class}: {weights:.2?}");
        let is_far = |at: &usize| {
            let cells = Explanation::CELLS;
            (at / cells).abs_diff(cell / cells) > 1 || (at % cells).abs_diff(cell % cells) > 1
        };
        assert!((0..weights.len()).filter(is_far).all(|at| weights[at] < 0.3), "{weights:.2?}");
    }
}

#[test]
fn a_folder_is_sorted_once_and_stays_as_it_is() {
    let folder = squares();
    let folder = folder.path();
    fs::write(folder.join("squares/high/broken.png"), "no photo").unwrap();
    let Outcome { code, out, err } = attempt(folder, "predict model squares/high --sort=out");
    assert!(code == 2 && out.is_empty() && err.contains("high (20)"), "{err}");
    fs::remove_file(folder.join("squares/high/broken.png")).unwrap();

    let Outcome { err, .. } = run(folder, "predict model squares --sort=out --link");
    assert!(err.contains("sorted 40 photos") && err.contains("20 photos that it had"), "{err}");
    for (class, _) in PLACES {
        let [before, after] = ["squares", "out"]
            .map(|top| fs::read(folder.join(top).join(class).join("3.png")).unwrap());
        assert_eq!(before, after);
    }
    let again = run(folder, "predict model squares --sort=out --json");
    assert_eq!(events(&again.out).len(), 60);
    assert_eq!(["squares", "out"].map(|top| count_files(&folder.join(top))), [60, 60]);

    // The classes have photos of the same names, which now meet in one folder.
    run(folder, "predict model squares --sort=strict --min-confidence=1");
    assert_eq!(count_files(&folder.join("strict")), 60);
    for out in ["squares/new", "."] {
        let Outcome { code, err, .. } =
            attempt(folder, &format!("predict model squares --sort={out}"));
        assert!(
            code == 2 && err.contains("beside") && !folder.join("squares/new").exists(),
            "{err}"
        );
    }
}
