//! Sets of files as the commands meet them: the input follows the data, and an error is one line.

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{Outcome, grey_png, run};

/// The six files of CIFAR-10 with few samples, each of one colour by its label.
fn cifar10(dir: &Path) -> String {
    let file = |name: &str, count: u8| {
        let record = |i: u8| [vec![i % 10], vec![20 * (i % 10); 3072]].concat();
        fs::write(dir.join(name), (0..count).flat_map(record).collect::<Vec<_>>()).unwrap();
    };
    (1..=5).for_each(|i| file(&format!("data_batch_{i}.bin"), 20));
    file("test_batch.bin", 10);
    format!("--data=cifar10:{}", dir.display())
}

#[test]
fn a_run_takes_its_width_from_the_data() {
    let folder = tempfile::tempdir().unwrap();
    let data = cifar10(folder.path());
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let model = path("model");
    let meet = path("meet");
    let spec = [&data, "--epochs=1", "--batch-size=50"];
    let Outcome { code, out, err } =
        run(&[&["train", "--json", "--out", &model], &spec[..]].concat());
    assert_eq!(code, 0, "{err}");
    let done = out.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).next_back();
    let hash = done.unwrap()["model"].as_str().unwrap().to_owned();
    // Two nodes get the same model, and the set that it is judged by must suit it.
    let up = ["up", "-n", "2", "--no-mdns", "--rendezvous", &meet, "--out", &model];
    let Outcome { code, out, err } = run(&[&up[..], &spec].concat());
    assert_eq!(code, 0, "{err}");
    assert!(out.contains(&hash), "{out}");
    let Outcome { code, out, err } = run(&["eval", &model, &data]);
    assert_eq!(code, 0, "{err}");
    assert!(out.contains(&hash) && out.contains("10 test samples of cifar10:"), "{out}");
    let Outcome { code, err, .. } = run(&["eval", &model, "--data=digits:10+10"]);
    assert_eq!(code, 2, "{err}");
    assert!(err.contains("28 x 28 grey") && err.contains("32 x 32 RGB"), "{err}");
}

#[test]
fn sets_that_cannot_be_used_are_told_in_one_line() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_str().unwrap();
    let file = folder.path().join("set");
    fs::write(&file, "no archive").unwrap();
    let file = file.to_str().unwrap();
    for (data, says) in [
        ("cifar10".to_owned(), "write the path"),
        (format!("cifar10:{path}"), "data_batch_1.bin"),
        (format!("folder:{path}"), "train/<class>"),
        (format!("folder:{file}"), ".tar.gz"),
        (format!("npz:{file}"), "numpy.savez_compressed"),
        ("npz:/no/such/file".to_owned(), "/no/such/file"),
    ] {
        let Outcome { code, out, err } = run(&["train", "--data", &data]);
        assert_eq!((code, out.as_str()), (2, ""), "{data}: {err}");
        assert!(err.contains(says) && !err.contains("panicked"), "{data}: {err}");
        assert_eq!(err.trim().lines().count(), 1, "{err}");
    }
}

/// A folder with two classes of grey images and one other file.
fn folder(dir: &Path) -> String {
    for (half, class) in [("train", "cat"), ("train", "dog"), ("test", "cat"), ("test", "dog")] {
        let class_folder = dir.join(half).join(class);
        fs::create_dir_all(&class_folder).unwrap();
        for (i, name) in ["1.png", "2.png"].iter().enumerate() {
            let bytes = grey_png(4, &[40 * i as u8 + class.as_bytes()[0]; 16]);
            fs::write(class_folder.join(name), bytes).unwrap();
        }
    }
    fs::write(dir.join("train/cat/3.avif"), b"?").unwrap();
    format!("--data=folder:{}", dir.display())
}

#[test]
fn what_was_found_is_told_before_training() {
    let dir = tempfile::tempdir().unwrap();
    let data = folder(dir.path());
    let spec = [&data, "--layers=16,8", "--epochs=1", "--batch-size=2"];
    let says = "found 4 images to train on and 4 to test on, 4 x 4 grey, 2 classes: cat, dog; 1 \
                file left out: 1 .avif; convert such images to JPEG or PNG";
    let Outcome { code, out, err } = run(&[&["train"], &spec[..]].concat());
    assert_eq!(code, 0, "{err}");
    assert_eq!(out.lines().next().unwrap(), says);
    let Outcome { code, out, err } = run(&[&["train", "--json"], &spec[..]].concat());
    assert_eq!(code, 0, "{err}");
    let first: Value = serde_json::from_str(out.lines().next().unwrap()).unwrap();
    assert_eq!((first["event"].as_str(), first["message"].as_str()), (Some("note"), Some(says)));
    // Each node tells it; a user sees it once.
    let meet = dir.path().join("meet");
    let out_file = dir.path().join("model");
    let meet = meet.to_str().unwrap();
    let out_file = out_file.to_str().unwrap();
    let up = ["up", "-n", "2", "--no-mdns", "--rendezvous", meet, "--out", out_file];
    let Outcome { code, out, err } = run(&[&up[..], &spec].concat());
    assert_eq!(code, 0, "{err}");
    assert_eq!(out.matches(says).count(), 1, "{out}");
}

#[test]
fn a_folder_of_photographs_is_a_set() {
    let dir = tempfile::tempdir().unwrap();
    for i in 0..40_u32 {
        let class = dir.path().join("photos").join(["cat", "dog"][i as usize % 2]);
        fs::create_dir_all(&class).unwrap();
        let columns = 200 + i;
        let rows = 300 - i;
        let pixels = vec![(i % 2 * 200 + i) as u8; (columns * rows) as usize];
        fs::write(class.join(format!("{i}.png")), grey_png(columns, &pixels)).unwrap();
    }
    let model = dir.path().join("model");
    let model = model.to_str().unwrap();
    let data = format!("--data=folder:{}", dir.path().display());
    let spec = [&data, "--image-size=8", "--layers=64,16", "--epochs=2", "--batch-size=4"];
    let Outcome { code, out, err } = run(&[&["train", "--out", model], &spec[..]].concat());
    assert_eq!(code, 0, "{err}");
    assert!(out.contains("36 images to train on and 4 to test on, 8 x 8 grey"), "{out}");
    // The model says how large the images are.
    let Outcome { code, out, err } = run(&["eval", model, &data]);
    assert_eq!(code, 0, "{err}");
    assert!(out.contains("on 4 test samples of folder:"), "{out}");
    let Outcome { code, out, err } = run(&["eval", model, &data, "--test-share=1"]);
    assert_eq!(code, 0, "{err}");
    assert!(out.contains("on 40 test samples"), "{out}");
    let Outcome { code, err, .. } = run(&["train", "--image-size=8"]);
    assert!(code == 2 && err.contains("--image-size is for images in files"), "{err}");
}

#[cfg(target_os = "linux")]
#[test]
fn a_table_needs_no_other_flag_and_its_model_reads_other_tables() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let row = |i: usize| format!("{},{},{}\n", i * 7 % 50, i % 3, ["low", "high"][i * 7 % 50 / 25]);
    let table = |rows: std::ops::Range<usize>| {
        format!("size,x,kind\n{}", rows.map(row).collect::<String>())
    };
    fs::write(path("a.csv"), table(0..100)).unwrap();
    fs::write(path("b.csv"), table(30..60).replace("size", "\"size\"").replace(',', ";")).unwrap();
    let data = format!("--data=csv:{}", path("a.csv"));
    let model = path("model");
    let flags = [&data[..], "--epochs=20", "--out", &model];
    let Outcome { code, out, err } = run(&[&["train"], &flags[..]].concat());
    assert_eq!(code, 0, "{err}");
    assert!(out.contains("4 inputs each, 2 classes: high, low"), "{out}");
    assert!(out.contains("the recipe chose ") && out.contains("--objective softmax"), "{out}");
    let hash = out.lines().next_back().unwrap().to_owned();
    let up = ["up", "-n", "2", "--no-mdns", "--rendezvous", &path("meet")];
    let Outcome { code, out, err } = run(&[&up[..], &flags].concat());
    assert_eq!(code, 0, "{err}");
    assert!(out.contains(&hash), "{out}");
    let other = format!("--data=csv:{}:kind", path("b.csv"));
    let Outcome { code, out, err } = run(&["eval", &model, &other, "--test-share=1"]);
    assert_eq!(code, 0, "{err}");
    assert!(out.contains("100.00 %") && out.contains("on 30 test samples"), "{out}");
}

#[test]
fn a_model_is_verified_with_the_share_that_was_held_out() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let row = |at: u32| format!("{},{},{}\n", at % 7, at % 11, ["odd", "even"][(at % 2) as usize]);
    let table = std::iter::once("a,b,kind\n".to_owned()).chain((0..60).map(row));
    fs::write(path("t.csv"), table.collect::<String>()).unwrap();
    let data = format!("--data=csv:{}:kind", path("t.csv"));
    let share = "--test-share=0.3";
    let train = ["train", &data, share, "--epochs=2", "--store=none", "--out", &path("m")];
    assert_eq!(run(&train).code, 0);
    let Outcome { code, out, err } = run(&["verify", &path("m"), &data, share]);
    assert!(code == 0 && out.contains("byte by byte"), "{out}{err}");
    assert_eq!(run(&["verify", &path("m"), &data]).code, 0, "the model records its share");
    let Outcome { code, err, .. } = run(&["verify", &path("m"), &data, "--test-share=0.1"]);
    assert!(code == 2 && err.contains("another data set"), "{err}");
}

#[test]
fn names_cannot_act_on_the_terminal() {
    let dir = tempfile::tempdir().unwrap();
    let data = folder(dir.path());
    fs::write(dir.path().join("train/dog/\x1b]0;x\x07\n\u{202e}.png"), b"?").unwrap();
    let Outcome { code, out, err } =
        run(&["train", &data, "--layers=16,8", "--epochs=1", "--batch-size=2"]);
    assert_eq!(code, 0, "{err}");
    assert!(out.contains(r"train/dog/\u{1b}]0;x\u{7}\n\u{202e}.png is of another kind"), "{out}");
    let Outcome { code, err, .. } = run(&["train", "--spec", "no\x1b[31m\nfile"]);
    assert_eq!(code, 2, "{err}");
    assert!(err.contains(r"no\u{1b}[31m\nfile") && err.trim().lines().count() == 1, "{err}");
}

#[test]
fn a_model_too_large_for_onnx_is_refused_before_training() {
    let Outcome { code, err, .. } =
        run(&["train", "--data=digits:100+10", "--layers=784,24000,24000", "--out=large.onnx"]);
    assert!(code == 2 && err.contains("at most 2 GiB"), "{err}");
}

/// A file that begins with these bytes, and takes no room on the disk for the rest.
fn sparse(path: &Path, start: &[u8], length: u64) {
    fs::write(path, start).unwrap();
    fs::OpenOptions::new().write(true).open(path).unwrap().set_len(length).unwrap();
}

#[test]
fn input_past_a_limit_is_refused_by_the_name_of_the_limit() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    for (stem, count) in [("train", 5_u32), ("t10k", 1_100_000)] {
        let header =
            |rank: u8| [[0, 0, 8, rank], count.to_be_bytes(), [0, 0, 0, 28], [0, 0, 0, 28]];
        fs::write(path(&format!("{stem}-images-idx3-ubyte")), header(3).as_flattened()).unwrap();
        fs::write(path(&format!("{stem}-labels-idx1-ubyte")), header(1).as_flattened()).unwrap();
    }
    sparse(&path("large.csv"), b"x,label\n", (1 << 30) + 1);
    sparse(&path("large.tar.gz"), b"\x1f\x8b", (2 << 30) + 1);
    fs::write(path("long.csv"), "1,a\n2,b\n".repeat(10_000_001)).unwrap();
    fs::write(path("long.jsonl"), "{\"x\":1,\"label\":2}\n".repeat(2_000_001)).unwrap();
    let wide = String::from_iter((0..1000).map(|key| format!("\"x{key}\":1,")));
    fs::write(path("cells.jsonl"), format!("{{{wide}\"y\":1}}\n") + &"{\"y\":1}\n".repeat(270_000))
        .unwrap();
    fs::write(path("wide.csv"), format!("{}1\n", "1,".repeat(65_536)).repeat(2)).unwrap();
    for (kind, name, says) in [
        ("mnist", "", "1,100,000 samples in a split, where the limit is 1,000,000"),
        ("csv", "large.csv", "more than 1 GiB of text"),
        ("folder", "large.tar.gz", "the limit of a tar archive is 2 GiB; unpack it"),
        ("csv", "long.csv", "20,000,000"),
        ("csv", "long.jsonl", "more than 2,000,000 rows"),
        ("csv", "cells.jsonl", "more than 268,435,456 cells"),
        ("csv", "wide.csv", "more than 65,536 columns"),
    ] {
        let Outcome { code, err, .. } =
            run(&["train", &format!("--data={kind}:{}", path(name).display())]);
        assert!(code == 2 && err.contains(says) && err.lines().count() == 1, "{name}: {err}");
    }
}
