//! Class folders as people and programs make them.

use super::{png, put, tar};
use crate::{digits::Stream, formats::folder::*};

fn read(path: &Path, test_only: bool, hints: &Hints) -> Data {
    open(path, &Reading { test_only, ..Reading::default() }, hints, &mut |_, _| Ok(())).unwrap()
}

#[test]
fn training_and_evaluation_agree_in_folders_and_archives() {
    for (folders, classes, sizes) in [
        ("train/a train/b val/a val/b", "a b", (20, 20)),
        ("x/y/Training/a x/y/Training/b x/y/Testing/A", "a b", (20, 10)),
        ("train/a train/b valid/b test", "a b", (20, 10)),
        ("train/a train/b test/unknown", "a b", (18, 2)),
        ("a b Unlabeled", "a b", (18, 2)),
        ("a b 00_unsorted_images to-label", "a b", (18, 2)),
        ("label_0 label_1 no_label", "label_0 label_1", (18, 2)),
        ("train/a train/b train/Unlabelled test/a test/Unlabelled", "a b", (20, 10)),
        ("labeled/a labeled/b unlabeled", "a b", (18, 2)),
        ("labelled/a labelled/b unlabelled test/a", "a b", (20, 10)),
        ("no_label torn_label", "no_label torn_label", (18, 2)),
        ("a other unknown", "a other unknown", (27, 3)),
        ("sorted unsorted", "sorted unsorted", (18, 2)),
        ("a b test/a", "a b", (20, 10)),
        ("control test", "control test", (18, 2)),
        ("bus train", "bus train", (18, 2)),
        ("bus car train/steam train/electric", "bus car train", (36, 4)),
        ("bus/2024-05 train/2024-05 train/2024-06", "bus train", (27, 3)),
        ("2024-05/a 2024-05/b 2024-06/a", "a b", (27, 3)),
        ("a/images a/masks b/images b/test", "a b", (27, 3)),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let archive = tempfile::NamedTempFile::new().unwrap();
        for (grey, folder) in folders.split(' ').flat_map(|folder| [folder; 10]).enumerate() {
            put(dir.path(), &format!("{folder}/{}.png", grey % 10), &png(3, 2, &[grey as u8]));
        }
        put(dir.path(), "notes/a.txt", b"?");
        std::fs::write(archive.path(), tar(dir.path(), "")).unwrap();
        let data = read(dir.path(), false, &Hints::default());
        assert_eq!(
            (&*data.names().join(" "), (data.shape().train, data.shape().test)),
            (classes, sizes),
            "{folders}"
        );
        assert_eq!(read(archive.path(), true, &Hints::default()).id(), data.id(), "{folders}");
        let counts = [dir.path(), archive.path()].map(|path| {
            let mut count = 0;
            images_below(path, &mut |_, _| count += 1).unwrap().unwrap();
            count
        });
        assert!(counts[0] == counts[1] && counts[0] >= sizes.0 + sizes.1, "{folders}");
    }
}

fn grey_png(depth: png::BitDepth, bytes: &[u8]) -> Vec<u8> {
    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, 12, 12);
    encoder.set_depth(depth);
    encoder.write_header().unwrap().write_image_data(bytes).unwrap();
    file
}

#[test]
fn the_frames_of_a_burst_stay_on_one_side() {
    let dir = tempfile::tempdir().unwrap();
    let mut random = Stream::new(3, 0, 0);
    for scene in 0..20 {
        let view: Vec<usize> = (0..144).map(|_| random.below(240)).collect();
        for shot in 0..5 {
            let mut pixels: Vec<u8> =
                view.iter().map(|pixel| (pixel + random.below(10)) as u8).collect();
            pixels[0] = scene;
            put(
                dir.path(),
                &format!("{}/{shot}{scene:02}.png", scene % 2),
                &grey_png(png::BitDepth::Eight, &pixels),
            );
        }
    }
    let data = read(dir.path(), false, &Hints::default());
    let train = data.train(1);
    let test = data.test(1);
    let is_shared = |at| (0..train.count()).any(|other| train.row(other)[0] == test.row(at)[0]);
    assert_eq!((test.count(), (0..15).any(is_shared)), (15, false));
    assert!(!data.found().unwrap().contains("accuracy may be too high"));
}

#[test]
fn twelve_bits_in_sixteen_are_scaled_for_the_whole_set() {
    let dir = tempfile::tempdir().unwrap();
    for (name, level) in [("train/a", 160_u16), ("train/b", 4000), ("test/a", 320)] {
        put(
            dir.path(),
            &format!("{name}/1.png"),
            &grey_png(png::BitDepth::Sixteen, &level.to_be_bytes().repeat(144)),
        );
    }
    let data = read(dir.path(), false, &Hints::default());
    assert_eq!(
        (data.train(1).row(0)[0], data.train(1).row(1)[0], data.conventions().bits),
        (10, 250, Some(12))
    );
}
