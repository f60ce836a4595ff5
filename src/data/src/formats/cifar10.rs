//! The binary version of CIFAR-10: records of a label byte and three planes of 32 x 32 pixels.

use std::path::Path;

use super::input::{Mismatch, read_file};
use crate::{
    error::{DataError, unreadable},
    images::Images,
    limits::{self, memory},
    set::{Data, Split},
    shape::Dims,
};

const DIMS: Dims = Dims { height: 32, columns: 32, channels: 3 };

const PIXELS: usize = 3072;

/// Bytes of a record: the label and the pixels.
const RECORD: usize = 1 + PIXELS;

const CLASSES: usize = 10;

/// Five times the records of an official file.
const MAX_RECORDS: usize = 50_000;

/// The folder that the official archive unpacks to.
const FOLDER: &str = "cifar-10-batches-bin";

const TRAIN: [&str; 5] = [
    "data_batch_1.bin",
    "data_batch_2.bin",
    "data_batch_3.bin",
    "data_batch_4.bin",
    "data_batch_5.bin",
];

const TEST: [&str; 1] = ["test_batch.bin"];

const MISSING_ADVICE: &str = "put the six files of the binary version (cifar-10-binary.tar.gz) there, or use \
                   `digits`, which needs no files";

/// Advice for other versions.
const PICKLES: &str = "these are Python's pickles: take the binary version \
                       (cifar-10-binary.tar.gz), or save the arrays with \
                       numpy.savez_compressed(\"set.npz\", x_train=..., y_train=..., x_test=..., \
                       y_test=...) and write npz:set.npz";
const CIFAR100: &str = "this is CIFAR-100: save its arrays with \
                        numpy.savez_compressed(\"set.npz\", x_train=..., y_train=..., x_test=..., \
                        y_test=...) and write npz:set.npz";

/// Advice for a file where a folder should be.
const UNPACK: &str = "unpack it (tar xf FILE) if it is cifar-10-binary.tar.gz, and write cifar10:DIR \
                      of the folder that it made";

/// Names that indicate another version of CIFAR, each with advice.
const OTHERS: [(&str, &str); 7] = [
    ("data_batch_1", PICKLES),
    ("cifar-10-batches-py", PICKLES),
    ("cifar-10-python.tar.gz", PICKLES),
    ("cifar-100-binary", CIFAR100),
    ("cifar-100-python", CIFAR100),
    ("train.bin", CIFAR100),
    ("cifar-10-binary.tar.gz", "unpack it first: tar xf cifar-10-binary.tar.gz"),
];

pub(crate) fn advice_for(name: &[u8]) -> Option<&'static str> {
    let known = OTHERS.iter().find(|(other, _)| other.as_bytes() == name);
    let way = "this is CIFAR-10: unpack it, and write cifar10:DIR of the folder";
    known.map(|(_, way)| *way).or((name == FOLDER.as_bytes()).then_some(way))
}

/// Opens the six files in `dir`, or in the official folder inside it.
pub(crate) fn open(dir: &Path) -> Result<Data, DataError> {
    if !dir.is_dir() {
        let python = dir.file_name().is_some_and(|name| name == "cifar-10-python.tar.gz");
        return Err(DataError::no_folder(dir, if python { PICKLES } else { UNPACK }));
    }
    let inner = dir.join(FOLDER);
    let dir = if inner.is_dir() { inner } else { dir.to_owned() };
    let train = split(&dir, &TRAIN)?;
    let test = split(&dir, &TEST)?;
    Ok(Data::of_images("cifar10", DIMS, &[], CLASSES, [train, test]))
}

fn split(dir: &Path, names: &[&str]) -> Result<Split, DataError> {
    let lengths = names.iter().filter_map(|name| dir.join(name).metadata().ok());
    let records: u64 =
        lengths.map(|metadata| (metadata.len() / RECORD as u64).min(MAX_RECORDS as u64)).sum();
    let mut pixels = memory::reserved(records as usize * PIXELS).map_err(unreadable(dir))?;
    let mut labels = Vec::new();
    for name in names {
        let file = dir.join(name);
        if !file.is_file() {
            let other = OTHERS.iter().find(|(other, _)| dir.join(other).exists());
            let way = other.map_or(MISSING_ADVICE, |(_, way)| way);
            return Err(DataError::Missing { dir: dir.to_owned(), names: (*name).to_owned(), way });
        }
        for record in read(&file)?.as_chunks::<RECORD>().0 {
            labels.push(record[0]);
            pixels.extend_from_slice(&record[1..]);
        }
    }
    Ok(Split::new(Images { width: PIXELS, pixels }, labels))
}

/// Reads a file and checks that it consists of whole records with valid labels.
fn read(file: &Path) -> Result<Vec<u8>, DataError> {
    let limit = (MAX_RECORDS * RECORD) as u64;
    let too_long = format!(
        "it has more than {MAX_RECORDS} records, the limit of a batch; save larger sets as npz:FILE"
    );
    let bytes =
        read_file(file, limit)?.ok_or_else(|| unreadable(file)(limits::exceeded(too_long)))?;
    let rest = bytes.len() % RECORD;
    if bytes.is_empty() || rest > 0 {
        let at = bytes.len() - rest;
        let expected = format!("a record of {RECORD} bytes");
        return Err(Mismatch::at(at as u64, expected, format!("{rest} bytes")).in_file(file));
    }

    match (0..bytes.len()).step_by(RECORD).find(|at| usize::from(bytes[*at]) >= CLASSES) {
        Some(at) => Err(Mismatch::at(at as u64, "a label from 0 to 9", bytes[at]).in_file(file)),
        None => Ok(bytes),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Records whose planes have the values label, label + 100 and label + 200.
    fn records(labels: &[u8]) -> Vec<u8> {
        let record = |&label: &u8| {
            let planes = [label, label + 100, label + 200].map(|value| vec![value; 1024]);
            [vec![label], planes.concat()].concat()
        };
        labels.iter().flat_map(record).collect()
    }

    /// A tiny set: batch `i` holds the labels `i` and `i + 1`.
    fn fill(dir: &Path) {
        for (i, name) in TRAIN.iter().enumerate() {
            fs::write(dir.join(name), records(&[i as u8, i as u8 + 1])).unwrap();
        }
        fs::write(dir.join(TEST[0]), records(&[9, 8, 7])).unwrap();
    }

    fn message(dir: &Path) -> String {
        open(dir).unwrap_err().to_string()
    }

    #[test]
    fn planes_stay_in_order_and_batches_follow_each_other() {
        let dir = tempfile::tempdir().unwrap();
        fill(dir.path());
        let data = open(dir.path()).unwrap();
        let shape = data.shape();
        assert_eq!(
            (shape.values(), shape.height, shape.columns(), shape.channels),
            (3072, 32, 32, 3)
        );
        assert_eq!((shape.classes, shape.train, shape.test), (10, 10, 3));
        assert_eq!(data.train_split().labels(), [0, 1, 1, 2, 2, 3, 3, 4, 4, 5]);
        let row = data.train(1).row(3);
        assert_eq!((row[0], row[1023], row[1024], row[2048], row[3071]), (2, 2, 102, 202, 202));
        assert_eq!(data.test_split().labels(), [9, 8, 7]);
    }

    #[test]
    fn the_official_folder_is_found_and_the_id_follows_the_contents() {
        let plain = tempfile::tempdir().unwrap();
        let around = tempfile::tempdir().unwrap();
        fill(plain.path());
        fs::create_dir(around.path().join(FOLDER)).unwrap();
        fill(&around.path().join(FOLDER));
        let id = open(plain.path()).unwrap().id().to_owned();
        assert_eq!(id, open(around.path()).unwrap().id());
        assert!(id.starts_with("cifar10:") && id.len() == 8 + 64, "{id}");
        fs::write(plain.path().join("test_batch.bin"), records(&[9, 8])).unwrap();
        assert_ne!(id, open(plain.path()).unwrap().id());
    }

    #[test]
    fn missing_truncated_and_invalid_files_are_named() {
        let dir = tempfile::tempdir().unwrap();
        fill(dir.path());
        let file = dir.path().join("data_batch_4.bin");
        fs::write(&file, &records(&[1, 2])[..RECORD + 5]).unwrap();
        let cut = "data_batch_4.bin: at byte 3073: expected a record of 3073 bytes, found 5 bytes";
        assert!(message(dir.path()).contains(cut), "{}", message(dir.path()));
        fs::write(&file, []).unwrap();
        assert!(message(dir.path()).contains("found 0 bytes"), "{}", message(dir.path()));
        let mut wrong = records(&[1, 2]);
        wrong[RECORD] = 10;
        fs::write(&file, wrong).unwrap();
        let label = "at byte 3073: expected a label from 0 to 9, found 10";
        assert!(message(dir.path()).contains(label), "{}", message(dir.path()));
        fs::remove_file(&file).unwrap();
        assert!(message(dir.path()).contains("found none of data_batch_4.bin"));
    }

    #[test]
    fn other_versions_get_advice() {
        for (name, says) in [
            ("data_batch_1", "Python's pickles"),
            ("cifar-10-batches-py", "cifar-10-binary.tar.gz"),
            ("cifar-100-binary", "CIFAR-100"),
            ("cifar-10-binary.tar.gz", "unpack it first"),
            ("other", "binary version"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            fs::write(dir.path().join(name), b"?").unwrap();
            assert!(message(dir.path()).contains(says), "{}", message(dir.path()));
        }
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("cifar-10-python.tar.gz");
        assert!(message(&file).contains("no such file or folder"));
        fs::write(&file, b"\x1f\x8b").unwrap();
        assert!(message(&file).contains("it is packed with gzip; these are Python's pickles"));
    }

    #[test]
    fn a_file_of_any_length_is_read_no_further_than_the_bound() {
        let dir = tempfile::tempdir().unwrap();
        fill(dir.path());
        let file = fs::File::create(dir.path().join("data_batch_1.bin")).unwrap();
        file.set_len((MAX_RECORDS * RECORD) as u64 + 9).unwrap();
        assert!(message(dir.path()).contains("more than 50000 records, the limit"));
    }
}
