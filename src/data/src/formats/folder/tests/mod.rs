//! Sets of tiny images, in a folder and packed, whole and broken.

mod groups;
mod heic;
mod layouts;
mod oddities;
mod resuming;
mod tones;
mod zips;

use std::fs;

use super::*;
use crate::{
    fixtures::{gzip, png},
    limits::MAX_FILE,
};

/// Opens a set to train on.
fn open(path: &Path) -> Result<Data, DataError> {
    super::open(path, &Reading::default(), &Hints::default(), &mut |_, _| Ok(()))
}

pub(super) fn put(dir: &Path, name: &str, bytes: &[u8]) {
    let file = dir.join(name);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, bytes).unwrap();
}

/// Two classes: cats 10, 11, 12 and dogs 20, 21; to test a cat 13 and a dog 22.
fn small() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for (name, grey) in [
        ("train/dog/b.PNG", 21),
        ("train/cat/3.png", 12),
        ("train/cat/1.png", 10),
        ("train/dog/a.png", 20),
        ("train/cat/2.jpeg", 11),
        ("test/dog/x.png", 22),
        ("test/cat/y.jpg", 13),
    ] {
        put(dir.path(), name, &png(3, 2, &[grey]));
    }
    // None of these is an image of a class.
    for name in ["README.md", "train/cat/._1.png", "train/cat/notes.txt", "train/.git/x.png"] {
        put(dir.path(), name, b"?");
    }
    dir
}

/// The folder as an archive, below `prefix` if that is not empty.
pub(super) fn tar(dir: &Path, prefix: &str) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    builder.follow_symlinks(false);
    builder.append_dir_all(prefix, dir).unwrap();
    builder.into_inner().unwrap()
}

fn message(path: &Path) -> String {
    open(path).unwrap_err().to_string()
}

/// The small set with one more file is refused.
#[track_caller]
fn refused(name: &str, bytes: &[u8], says: &[&str]) {
    with(name, bytes, |answer| {
        let message = answer.unwrap_err().to_string();
        assert!(says.iter().all(|word| message.contains(word)), "{message}");
    });
}

/// The small set with one more file, in a folder and in an archive.
#[track_caller]
fn with(name: &str, bytes: &[u8], check: impl Fn(Result<Data, DataError>)) {
    let dir = small();
    put(dir.path(), name, bytes);
    let packed = dir.path().join("set.tar.gz");
    fs::write(&packed, gzip(&tar(dir.path(), ""))).unwrap();
    check(open(dir.path()));
    check(open(&packed));
}

#[test]
fn samples_are_ordered_by_their_names() {
    let dir = small();
    let data = open(dir.path()).unwrap();
    let shape = data.shape();
    assert_eq!((shape.values(), shape.height, shape.columns(), shape.channels), (6, 2, 3, 1));
    assert_eq!((shape.classes, shape.train, shape.test), (2, 5, 2));
    let first = |i| data.train(1).row(i)[0];
    // The first of each class, the second of each, and so on.
    assert_eq!(data.train_split().labels(), [0, 1, 0, 1, 0]);
    assert_eq!([0, 1, 2, 3, 4].map(first), [10, 20, 11, 21, 12]);
    let (images, labels) = (data.test(1), data.test_split().labels());
    assert_eq!((images.row(0)[0], images.row(1)[0], labels), (13, 22, &[0, 1][..]));
}

#[test]
fn a_folder_and_its_archives_are_one_set() {
    let dir = small();
    let packed = tempfile::tempdir().unwrap();
    let data = open(dir.path()).unwrap();
    for (name, bytes) in [
        ("plain.tar", tar(dir.path(), "")),
        ("packed.tar.gz", gzip(&tar(dir.path(), ""))),
        ("one above.tgz", gzip(&tar(dir.path(), "animals-1.0"))),
    ] {
        let file = packed.path().join(name);
        fs::write(&file, bytes).unwrap();
        let archive = open(&file).unwrap();
        assert_eq!(archive.id(), data.id(), "{name}");
        assert_eq!(archive.train(1).row(3), data.train(1).row(3));
        assert_eq!(archive.train_split().labels(), data.train_split().labels());
    }
    let around = tempfile::tempdir().unwrap();
    fs::rename(dir.path(), around.path().join("animals-1.0")).unwrap();
    assert_eq!(open(around.path()).unwrap().id(), data.id());
    put(&around.path().join("animals-1.0"), "train/cat/3.png", &png(3, 2, &[99]));
    assert_ne!(open(around.path()).unwrap().id(), data.id());
}

#[test]
fn a_class_may_have_no_image_here() {
    let [all, few] = [small(), small()];
    fs::remove_dir_all(few.path().join("train/cat")).unwrap();
    fs::create_dir(few.path().join("train/cat")).unwrap();
    let packed = all.path().join("set.tar");
    fs::write(&packed, tar(few.path(), "")).unwrap();
    let whole = open(all.path()).unwrap();
    for path in [few.path(), &packed] {
        let data = open(path).unwrap();
        assert_eq!((data.shape().classes, data.train_split().labels()), (2, &[1, 1][..]));
        assert_eq!(data.form(2), whole.form(2), "a network can learn from both");
    }
    fs::rename(few.path().join("train/cat"), few.path().join("train/cow")).unwrap();
    fs::remove_dir_all(few.path().join("test/cat")).unwrap();
    assert_ne!(open(few.path()).unwrap().form(2), whole.form(2), "a cow is no cat");
}

#[test]
fn colours_become_planes() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["train/a/1.png", "train/b/1.png", "test/a/1.png"] {
        put(dir.path(), name, &png(2, 2, &[1, 2, 3]));
    }
    let data = open(dir.path()).unwrap();
    assert_eq!((data.shape().channels, data.shape().values()), (3, 12));
    assert_eq!(data.train(1).row(0), [1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3]);
}

#[test]
fn an_image_that_cannot_be_used_is_left_out_and_named() {
    let whole = png(3, 2, &[7]);
    let id = open(small().path()).unwrap().id().to_owned();
    let name = "train/dog/c.png";
    for (bytes, says) in [
        (&whole[..whole.len() - 20], "is cut or damaged"),
        (b"%PDF-1.4 is none", "is of another kind, no PNG"),
        (b"", "is empty, no PNG"),
        (&vec![0; MAX_FILE as usize + 1], "has more than 67108864 bytes"),
    ] {
        with(name, bytes, |answer| {
            let data = answer.unwrap();
            let found = data.found().unwrap();
            assert!(found.contains(&format!("1 image left out: {name} {says}")), "{found}");
            assert_eq!(data.id(), id);
        });
    }
    // A class without a usable image is an error.
    refused("train/fox/c.png", &whole[..whole.len() - 20], &["train/fox/c.png", "cut or damaged"]);
}

#[test]
fn a_huge_declared_size_is_refused_before_allocating() {
    let mut huge = png(3, 2, &[7]);
    huge[16..24].copy_from_slice(&[0x7f, 0xff, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff]);
    // Repair the checksum, or the decoder would stop there.
    let mut sum = flate2::Crc::new();
    sum.update(&huge[12..29]);
    huge[29..33].copy_from_slice(&sum.sum().to_be_bytes());
    with("train/dog/c.png", &huge, |answer| {
        let found = answer.unwrap().found().unwrap();
        let says = "train/dog/c.png is 2147483647 x 2147483647 pixels, where width x height";
        assert!(found.contains(says), "{found}");
    });
}

#[test]
fn images_of_several_sizes_become_squares_of_one() {
    let dir = small();
    put(dir.path(), "train/cat/4.png", &png(400, 300, &[7]));
    let plain = open(dir.path()).unwrap();
    assert_eq!((plain.shape().height, plain.shape().values()), (64, 64 * 64));
    assert!(plain.found().unwrap().contains("--image-size N"), "{}", plain.found().unwrap());
    let sized = |side| {
        let reading = Reading { image_size: Some(side), ..Reading::default() };
        super::open(dir.path(), &reading, &Hints::default(), &mut |_, _| Ok(()))
    };
    assert_eq!(sized(64).unwrap().id(), plain.id());
    let small = sized(5).unwrap();
    assert_eq!((small.shape().height, small.shape().values()), (5, 25));
    // The fourth cat.
    assert_eq!(small.train(1).row(5), [7; 25]);
}

#[test]
fn grey_images_among_colour_ones_become_colour() {
    let dir = small();
    put(dir.path(), "train/dog/c.png", &png(3, 2, &[1, 2, 3]));
    put(dir.path(), "train/dog/d.png", &png(3, 2, &[1, 2, 3, 0]));
    let data = open(dir.path()).unwrap();
    assert_eq!((data.shape().channels, data.shape().values()), (3, 18));
    assert_eq!(data.train(1).row(0), [10; 18]);
    let colours = [[1; 6], [2; 6], [3; 6]].concat();
    assert_eq!(data.train(1).row(5), colours, "the third dog");
    assert_eq!(data.train(1).row(6), [255; 18], "what is transparent is white");
    let grey = Reading { colour: true, ..Reading::default() };
    let data = super::open(small().path(), &grey, &Hints::default(), &mut |_, _| Ok(())).unwrap();
    assert_eq!(data.test(1).row(1), [22; 18]);
}

/// Two class folders of 20 images each.
fn flat(name: impl Fn(u8) -> String) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for i in 0..40 {
        let class = if i < 20 { "cats" } else { "dogs" };
        put(dir.path(), &format!("{class}/{}", name(i)), &png(3, 2, &[i]));
    }
    dir
}

#[test]
fn without_a_test_split_a_share_of_each_class_is_held_out() {
    let dir = flat(|i| format!("{i}.png"));
    let data = open(dir.path()).unwrap();
    assert_eq!((data.names().join(" ").as_str(), data.shape().train), ("cats dogs", 36));
    assert_eq!(data.test_split().labels(), [0, 1, 0, 1]);
    let greys =
        |images: &crate::Images| (0..images.count()).map(|i| images.row(i)[0]).collect::<Vec<_>>();
    let mut all = [greys(data.train(1)), greys(data.test(1))].concat();
    all.sort_unstable();
    assert!(all.into_iter().eq(0..40));
    // Only the content matters, not the paths.
    let other = flat(|i| format!("deep/{}.PNG", 99 - i));
    for class in ["cats", "dogs"] {
        put(other.path(), &format!("{class}/x.txt"), b"none");
        fs::rename(other.path().join(class).join("deep/99.PNG"), other.path().join("cats/99.png"))
            .ok();
        fs::rename(other.path().join(class).join("deep/79.PNG"), other.path().join("dogs/79.png"))
            .ok();
    }
    let packed = dir.path().join("set.tar.gz");
    fs::write(&packed, gzip(&tar(other.path(), "animals"))).unwrap();
    assert_eq!(open(other.path()).unwrap().id(), data.id());
    assert_eq!(open(&packed).unwrap().id(), data.id());
    let split = Reading { test_share: Some(0.5), ..Reading::default() };
    let data = super::open(dir.path(), &split, &Hints::default(), &mut |_, _| Ok(())).unwrap();
    assert_eq!((data.shape().train, data.shape().test), (21, 19));
    let all = Reading { test_share: Some(1.0), ..Reading::TO_TEST };
    let data = super::open(dir.path(), &all, &Hints::default(), &mut |_, _| Ok(())).unwrap();
    assert_eq!((data.shape().train, data.shape().test), (0, 40));
}

#[test]
fn an_invalid_layout_is_refused() {
    refused("test/bird/1.png", &png(3, 2, &[7]), &["the class bird is only in test/"]);
    let dir = small();
    fs::remove_dir_all(dir.path().join("test")).unwrap();
    let few = message(dir.path());
    assert!(
        few.contains("too few images to hold some out; add some more (or give --test-share"),
        "{few}"
    );
    let dir = small();
    fs::remove_dir_all(dir.path().join("train/dog")).unwrap();
    assert!(message(dir.path()).contains("1 class in train/, where 2 to 10000 are needed"));
    assert!(message(&dir.path().join("train/cat")).contains("no folder train/"));
    assert!(message(&dir.path().join("nothing")).contains("nothing: there is no such file"));
    for class in 0..10_000 {
        put(dir.path(), &format!("train/{class}/1.png"), &png(3, 2, &[7]));
    }
    assert!(message(dir.path()).contains("10,001 classes"));
}

#[test]
fn an_invalid_or_truncated_archive_is_refused() {
    let dir = small();
    let file = dir.path().join("set.tar.gz");
    let plain = tar(dir.path(), "");
    let packed = gzip(&plain);
    for bytes in [&packed[..packed.len() / 2], &packed[..packed.len() - 3], &plain[..3000]] {
        fs::write(&file, bytes).unwrap();
        assert!(message(&file).contains("set.tar.gz"), "{}", message(&file));
    }
    fs::write(&file, [7; 5000]).unwrap();
    assert!(message(&file).contains("pack train/ and test/ again"), "{}", message(&file));
}

#[test]
fn two_sets_in_one_place_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    for prefix in ["x", "y"] {
        put(dir.path(), &format!("{prefix}/train/a/1.png"), &png(3, 2, &[7]));
    }
    fs::write(file.path(), tar(dir.path(), "")).unwrap();
    for path in [dir.path(), file.path()] {
        assert!(message(path).contains("more than one folder with a train/"), "{}", message(path));
    }
}
