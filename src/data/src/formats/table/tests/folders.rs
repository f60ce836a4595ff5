//! Folders of texts, tables and photos, in which every file is accounted for.

use std::{fs, path::Path};

use tempfile::TempDir;

use super::{
    accounts::predict,
    labels::{TOPICS, message, read, table},
};
use crate::{
    Hints, LabelSource, Reading, Workspace,
    digits::Stream,
    fixtures::{png, zip},
    formats::table::{Threshold, into_set, tables},
    images_below,
};

fn put(root: &TempDir, name: &str, content: impl AsRef<[u8]>) {
    let path = root.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

/// Texts or pictures at the paths of some patterns for [`table`].
fn folder(patterns: &[&str]) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let names = String::from_iter(patterns.iter().map(|pattern| table("", pattern)));
    for (at, name) in names.split_whitespace().enumerate() {
        put(
            &root,
            name,
            if name.ends_with(".png") { png(2, 2, &[at as u8]) } else { message(at).into() },
        );
    }
    root
}

#[track_caller]
fn expect(path: &Path, samples: usize, part: &str) {
    let data = read(path, Hints::default()).unwrap();
    let found = data.found().unwrap();
    assert!(
        data.names() == TOPICS
            && data.sample_count() == samples
            && found.contains(part)
            && !found.contains("`id`"),
        "{found}"
    );
}

#[test]
fn texts_have_the_layouts_of_photos() {
    expect(folder(&["@/#<.txt .md .eml>"]).path(), 90, "each text file is a row");
    expect(folder(&["news-<train test>/@/#"]).path(), 90, "45 to test on");
    expect(folder(&["<train test>/@/#.txt", "train/unsup/#.txt"]).path(), 90, "90 files left out");
    expect(folder(&["@/#.txt", "login/logo.png"]).path(), 90, "1 file left out: 1 not texts");
    let listed = folder(&["docs/#.txt"]);
    put(&listed, "labels.csv", table("file,topic,desk", "#.txt,@,<a b>"));
    expect(listed.path(), 90, "`topic` of labels.csv");
}

#[test]
fn a_windows_zip_of_texts_keeps_its_classes() {
    let classes = ["Жалоба", "Заказ", "Обмен"];
    let stand_ins = ["AAAAAA", "BBBBB", "CCCCC"];
    let files =
        Vec::from_iter((0..60).map(|at| (format!("{}/{at}.txt", stand_ins[at % 3]), message(at))));
    let mut packed =
        zip(&Vec::from_iter(files.iter().map(|(name, text)| (name.as_str(), text.as_bytes()))));
    for (stand_in, class) in stand_ins.into_iter().zip(classes) {
        while let Some(at) = memchr::memmem::find(&packed, stand_in.as_bytes()) {
            packed[at..][..stand_in.len()].copy_from_slice(&encoding_rs::IBM866.encode(class).0);
        }
    }
    let root = folder(&[]);
    put(&root, "set.zip", packed);
    assert_eq!(read(&root.path().join("set.zip"), Hints::default()).unwrap().names(), classes);
}

#[test]
fn a_table_does_not_hide_the_texts_beside_it() {
    let root = folder(&["@/#.txt"]);
    put(&root, "index.csv", table("file,shelf", "@/#.txt,<a b>"));
    expect(root.path(), 90, "the folders are the classes");
    put(&root, "index.csv", table("text,shelf", "$,<a b>"));
    assert!(read(root.path(), Hints::default()).unwrap_err().contains("--labels folders"));
    assert!(
        predict(root.path(), None)
            .unwrap_err()
            .to_string()
            .contains("both text files and the table")
    );
    let hints = Hints { labels: Some(LabelSource::Folders), ..Hints::default() };
    assert_eq!(read(root.path(), hints).unwrap().names(), TOPICS);
}

#[test]
fn a_prediction_never_reads_its_own_answers() {
    for name in ["answers.csv", "answers.txt"] {
        let root = folder(&["<a.md requirements.txt>"]);
        put(&root, name, predict(root.path(), None).unwrap().1);
        put(&root, "new.txt", "a new one");
        put(&root, "broken.txt", [1, 2, 3]);
        for out in [Some(&*root.path().join(name)), None] {
            let (texts, answered) = predict(root.path(), out).unwrap();
            assert_eq!((texts.len(), texts[1].as_str()), (3, "a new one"));
            assert!(
                String::from_utf8(answered).unwrap().contains("\nbroken.txt,,,,it cannot be read")
            );
        }
    }
}

#[test]
fn used_and_left_out_files_add_up_in_any_tree() {
    let places = [
        "",
        "train/",
        "train/billing/",
        "train/login/deep/er/",
        "train/unsup/",
        "train/billing/masks/",
        "test/",
        "test/login/",
        "val/login/",
        "extras/a/",
        "billing/",
        "login/images/",
        "login/masks/",
    ];
    let layouts = ["@/#", "train/@/#", "<train test>/@/#", "fold<1 2>/@/#"];
    let mut checked = 0;
    for seed in 0..120 {
        let mut random = Stream::new(seed, 2, 0);
        let ending = [".txt", ".png"][random.below(2)];
        let root = folder(&[&format!("{}{ending}", layouts[random.below(layouts.len())])]);
        let strays = 1 + random.below(8);
        for at in 0..strays {
            let ending = [".txt", ".md", ".png", ".pdf", "", ".heic"][random.below(6)];
            let content = if ending == ".png" || random.below(4) == 0 {
                png(2, 2, &[200 + at as u8])
            } else {
                message(100 + at).into()
            };
            put(
                &root,
                &format!("{}stray{at}{ending}", places[random.below(places.len())]),
                content,
            );
        }
        // A refusal loses nothing.
        let Ok(data) = read(root.path(), Hints::default()) else { continue };
        let left_out = |remark: String| {
            remark.split_once(" left out")?.0.split(' ').next()?.parse::<usize>().ok()
        };
        let left_out: usize =
            data.remarks().iter().map(ToString::to_string).filter_map(left_out).sum();
        assert_eq!(data.sample_count() + left_out, 90 + strays, "seed {seed}: {:?}", data.found());
        checked += 1;
    }
    assert!(checked > 80, "{checked}");
}

#[test]
fn shards_and_folders_name_the_splits_of_tables() {
    for names in [
        [
            "data/train-00000-of-00002.csv",
            "data/train-00001-of-00002.csv",
            "data/validation-00000-of-00001.csv",
            "data/test-00000-of-00001.csv",
        ],
        ["train/0000.csv", "train/0001.csv", "val/0000.csv", "test/test.csv"],
    ] {
        let root = folder(&[]);
        let contents = [
            table("x,label", "#.1,billing"),
            table("label,x", "<delivery login>,#.2"),
            table("x,label", "#.3,@"),
            table("x,label", "#.4,-1"),
        ];
        names.iter().zip(contents).for_each(|(name, content)| put(&root, name, content));
        expect(root.path(), 270, "180 rows to train on");
        let (reading, hints) = Default::default();
        let long = tables(
            root.path(),
            None,
            &reading,
            &hints,
            Threshold { rows: 50, bytes: u64::MAX, block_bytes: 300 },
            &mut |_, _| Ok(()),
        )
        .unwrap();
        let data =
            into_set(&long, &reading, &hints, &Workspace::default(), &mut |_, _| Ok(())).unwrap();
        assert!(
            long.first.sheet.is_sample() && data.shape().train == 180 && data.names() == TOPICS
        );
    }
}

#[test]
fn lists_give_photos_their_test_split_their_target_and_their_sites() {
    let root = folder(&["train/@/images/#.png", "val/images/val_#.png"]);
    put(&root, "val/val_annotations.txt", table("", "val_#.png\t@\t<1 2>\t<3 4 5 6>"));
    expect(root.path(), 180, "90 to test on");
    let root = folder(&["#.png"]);
    put(&root, "labels.csv", table("file,label,site,light", "#.png,@,@<1 2 3 4 5>,<day night>"));
    expect(root.path(), 90, "--group-by site");
    assert_eq!(
        read(root.path(), Hints { label: Some("light".to_owned()), ..Hints::default() })
            .unwrap()
            .names(),
        ["day", "night"]
    );
}

#[test]
fn parquet_gives_the_set_of_the_equal_csv_and_its_photos() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/parquet");
    for threshold in
        [Threshold::TRAINING, Threshold { rows: 20, bytes: u64::MAX, block_bytes: 300 }]
    {
        let [parquet, csv] = ["plants.parquet", "plants.csv"].map(|name| {
            let hints = Hints { is_detailed: true, ..Hints::default() };
            let tables = tables(
                &fixtures.join(name),
                None,
                &Reading::default(),
                &hints,
                threshold,
                &mut |_, _| Ok(()),
            )
            .unwrap();
            into_set(
                &tables,
                &Reading::default(),
                &hints,
                &Workspace::default(),
                &mut |_, _| Ok(()),
            )
            .unwrap()
        });
        assert_eq!(parquet.id(), csv.id());
    }
    let data = read(&fixtures.join("photos"), Hints::default()).unwrap();
    let mut photos = 0;
    images_below(&fixtures.join("photos"), &mut |_, bytes| photos += usize::from(bytes.is_ok()))
        .unwrap()
        .unwrap();
    let found = data.found().unwrap();
    let withheld = format!("{} without a label", photos - data.sample_count());
    assert!(
        data.are_images() && found.contains("those in validation/") && found.contains(&withheld),
        "{found}"
    );
}

#[test]
fn a_damaged_shard_does_not_stop_a_prediction() {
    let root = folder(&[]);
    for (name, content) in [
        ("part-1.csv", "\0\x01"),
        ("part-2.csv", "text\none\n"),
        ("part-3.csv", "text\ntwo\n"),
        ("cache.parquet", ""),
    ] {
        put(&root, name, content);
    }
    assert_eq!(predict(root.path(), None).unwrap().0, ["one", "two"]);
}
