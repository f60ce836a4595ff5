//! MNIST and its relatives, such as Fashion-MNIST, KMNIST, EMNIST and QMNIST: four files of images and labels.

pub(crate) mod files;

use std::{
    collections::{BTreeMap, BTreeSet},
    io::BufReader,
    path::Path,
};

use super::{
    gunzip::TRAILING_BYTES,
    idx::{self, Layout},
    input::{Mismatch, open_file, read_file},
    npz,
};
use crate::{
    digits::{
        CLASSES,
        pen::{PIXELS, SIDE},
    },
    error::DataError,
    file_type::has_ending,
    images::Images,
    label::{Label, MAX_CLASSES},
    set::{Data, Split, class_count},
    shape::Dims,
    source::{hints::Hints, remark::others},
    text::shown_path,
};
use files::SetFiles;

const DIMS: Dims = Dims { height: SIDE, columns: SIDE, channels: 1 };

const MAX_MAPPING_BYTES: u64 = 64 << 10;

pub(crate) fn open(path: &Path, hints: &Hints) -> Result<Data, DataError> {
    let files = SetFiles::find(path)?;
    // No IDX file is read before all are known to be within the limits.
    for [images, labels] in files.splits() {
        for (file, layout) in [(images, &idx::IMAGES), (labels, layout_of_labels(labels))] {
            if !is_array(file) {
                let (input, length) = open_file(file)?;
                idx::check(BufReader::new(input), length, layout)
                    .map_err(|mismatch| mismatch.in_file(file))?;
            }
        }
    }

    let mut remarks = Vec::new();
    let [train_files, test_files] = files.splits();
    let train = samples(train_files, MAX_CLASSES, &mut remarks)?;
    let classes = CLASSES.max(class_count(&train.1));
    let test = samples(test_files, classes, &mut remarks)?;

    // Labels that begin at 1 have no class 0. A machine of a federated run may merely lack it.
    let mut numbers = Vec::from_iter(BTreeSet::from_iter(train.1.iter().chain(&test.1).copied()));
    if numbers.first() == Some(&0) || hints.is_federated {
        numbers = Vec::from_iter(0..classes as Label);
    }
    let names = characters(&files.mapping(), &numbers)
        .unwrap_or_else(|| numbers.iter().map(Label::to_string).collect());
    let are_numbered = names.iter().enumerate().all(|(at, name)| *name == at.to_string());

    let splits = [train, test].map(|(mut images, labels)| {
        if files.are_transposed() {
            transpose(&mut images.pixels);
        }
        let place = |label: &Label| numbers.partition_point(|number| number < label) as Label;
        Split::new(images, labels.iter().map(place).collect())
    });
    let data = Data::of_images(
        "mnist",
        DIMS,
        if are_numbered { &[] } else { &names },
        names.len(),
        splits,
    );
    Ok(data.with_remarks(others(remarks).collect()))
}

fn is_array(file: &Path) -> bool {
    has_ending(file, &[".npz"])
}

fn layout_of_labels(file: &Path) -> &'static Layout {
    if has_ending(file, &["int", "int.gz"]) { &idx::EXTENDED_LABELS } else { &idx::LABELS }
}

/// The images of a split, and their labels, which must be below `classes`.
fn samples(
    [images_file, labels_file]: [&Path; 2],
    classes: usize,
    remarks: &mut Vec<String>,
) -> Result<(Images, Vec<Label>), DataError> {
    let images = if is_array(images_file) {
        npz::only_images(images_file, DIMS)?
    } else {
        Images::new(PIXELS, load(images_file, &idx::IMAGES, remarks)?)
    };
    let labels = if is_array(labels_file) {
        npz::only_labels(labels_file)?.into_iter().map(usize::from).collect()
    } else {
        let layout = layout_of_labels(labels_file);
        layout.first_numbers(&load(labels_file, layout, remarks)?)
    };
    if images.count() != labels.len() {
        return Err(DataError::Uneven {
            images: images_file.to_owned(),
            image_count: images.count(),
            labels: labels_file.to_owned(),
            label_count: labels.len(),
        });
    }

    if let Some(i) = labels.iter().position(|&label| label >= classes) {
        let expected = format!("a label from 0 to {}, as those to train on", classes - 1);
        let mismatch =
            Mismatch::at(layout_of_labels(labels_file).offset_of(i), expected, labels[i]);
        return Err(mismatch.in_file(labels_file));
    }
    Ok((images, labels.into_iter().map(|label| label as Label).collect()))
}

fn load(file: &Path, layout: &Layout, remarks: &mut Vec<String>) -> Result<Vec<u8>, DataError> {
    let (input, length) = open_file(file)?;
    let idx = idx::read(BufReader::new(input), length, layout)
        .map_err(|mismatch| mismatch.in_file(file))?;
    remarks
        .extend(idx.has_trailing_bytes.then(|| format!("{}: {TRAILING_BYTES}", shown_path(file))));
    Ok(idx.body)
}

fn transpose(pixels: &mut [u8]) {
    for image in pixels.as_chunks_mut::<PIXELS>().0 {
        for row in 0..SIDE {
            for column in 0..row {
                image.swap(row * SIDE + column, column * SIDE + row);
            }
        }
    }
}

/// The character of each label, from lines such as `10 65`; `None` unless the file gives each a different one.
fn characters(mapping: &Path, labels: &[Label]) -> Option<Vec<String>> {
    if !mapping.is_file() {
        return None;
    }
    let text = String::from_utf8(read_file(mapping, MAX_MAPPING_BYTES).ok()??).ok()?;
    let mut by_label = BTreeMap::<Label, char>::new();
    for line in text.lines() {
        if let [label, code, ..] = Vec::from_iter(line.split_whitespace())[..] {
            let character = char::from_u32(code.parse().ok()?).filter(|it| it.is_alphanumeric());
            by_label.insert(label.parse().ok()?, character?);
        }
    }

    let names: Vec<_> = labels
        .iter()
        .map(|label| by_label.get(label).map(char::to_string))
        .collect::<Option<_>>()?;
    (BTreeSet::from_iter(&names).len() == names.len()).then_some(names)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{fixtures::gzip, shape::Shape};

    fn open(path: &Path) -> Result<Data, DataError> {
        super::open(path, &Hints::default())
    }

    fn header(rank: u8, sizes: &[u32]) -> Vec<u8> {
        let mut bytes = vec![0, 0, 8, rank];
        sizes.iter().for_each(|size| bytes.extend(size.to_be_bytes()));
        bytes
    }

    fn images(count: u32) -> Vec<u8> {
        let mut bytes = header(3, &[count, 28, 28]);
        bytes.extend((0..count as usize * PIXELS).map(|i| (i / PIXELS * 40) as u8));
        bytes
    }

    fn labels(count: u32) -> Vec<u8> {
        let mut bytes = header(1, &[count]);
        bytes.extend((0..count).map(|i| (i % 10) as u8));
        bytes
    }

    /// A folder of a tiny set: five training samples, two to test.
    fn folder() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let put = |name: &str, bytes: Vec<u8>| fs::write(dir.path().join(name), bytes).unwrap();
        put("train-images-idx3-ubyte", images(5));
        put("train-labels-idx1-ubyte", labels(5));
        put("t10k-images-idx3-ubyte", images(2));
        put("t10k-labels-idx1-ubyte", labels(2));
        dir
    }

    fn message(dir: &Path) -> String {
        open(dir).unwrap_err().to_string()
    }

    #[test]
    fn a_folder_opens_as_a_data_set() {
        let dir = folder();
        let data = open(dir.path()).unwrap();
        let shape @ Shape { classes, train, test, .. } = data.shape();
        assert_eq!((shape.values(), classes, train, test), (784, 10, 5, 2));
        assert_eq!(data.train_split().labels(), [0, 1, 2, 3, 4]);
        assert_eq!(data.train(1).row(3), [120; PIXELS]);
        let (images, labels) = (data.test(1), data.test_split().labels());
        assert_eq!((images.count(), labels), (2, &[0, 1][..]));
    }

    #[test]
    fn the_id_follows_the_contents_and_not_names_or_packing() {
        let plain = folder();
        let packed = tempfile::tempdir().unwrap();
        for name in
            ["train-images.idx3", "train-labels.idx1", "t10k-images.idx3", "t10k-labels.idx1"]
        {
            let from = plain.path().join(format!("{}-ubyte", name.replace('.', "-")));
            let bytes = gzip(&fs::read(from).unwrap());
            fs::write(packed.path().join(format!("{name}-ubyte")), bytes).unwrap();
        }
        let id = open(plain.path()).unwrap().id().to_owned();
        assert_eq!(id, open(packed.path()).unwrap().id());
        assert!(id.starts_with("mnist:") && id.len() == 6 + 64, "{id}");
        let file = plain.path().join("t10k-labels-idx1-ubyte");
        let mut changed = fs::read(&file).unwrap();
        changed[8] = 7;
        fs::write(&file, changed).unwrap();
        assert_ne!(id, open(plain.path()).unwrap().id());
    }

    #[test]
    fn a_missing_file_is_named_with_the_names_it_could_have() {
        let dir = folder();
        fs::remove_file(dir.path().join("t10k-labels-idx1-ubyte")).unwrap();
        let message = message(dir.path());
        assert!(message.contains("t10k-labels-idx1-ubyte.gz, t10k-labels-idx1-ubyte"), "{message}");
        assert!(open(Path::new("/nowhere/at/all")).is_err());
    }

    #[test]
    fn a_cut_file_is_named_with_the_byte() {
        let dir = folder();
        let file = dir.path().join("train-images-idx3-ubyte");
        fs::write(&file, &images(5)[..1016]).unwrap();
        let expected =
            "train-images-idx3-ubyte: at byte 16: expected 3920 bytes of pixels, found 1000";
        assert!(message(dir.path()).contains(expected), "{}", message(dir.path()));
    }

    #[test]
    fn unequal_counts_are_refused() {
        let dir = folder();
        fs::write(dir.path().join("train-labels-idx1-ubyte"), labels(4)).unwrap();
        let message = message(dir.path());
        assert!(
            message.contains("holds 5 images") && message.contains("holds 4 labels"),
            "{message}"
        );
    }

    #[test]
    fn labels_above_nine_are_more_classes() {
        let dir = folder();
        let put = |name: &str, labels: &[u8]| {
            let bytes = [header(1, &[labels.len() as u32]), labels.to_vec()].concat();
            fs::write(dir.path().join(name), bytes).unwrap();
        };
        put("train-labels-idx1-ubyte", &[0, 2, 26, 4, 5]);
        let data = open(dir.path()).unwrap();
        assert_eq!((data.shape().classes, data.names().len()), (27, 27));
        put("t10k-labels-idx1-ubyte", &[1, 27]);
        let says = "at byte 9: expected a label from 0 to 26, as those to train on, found 27";
        assert!(message(dir.path()).contains(says), "{}", message(dir.path()));
    }

    fn put_set(dir: &Path, set: &str, numbers: &[u8]) {
        let count = numbers.len() as u32;
        let mut pixels = header(3, &[count, 28, 28]);
        pixels.extend((0..numbers.len() * PIXELS).map(|at| u8::from(at % PIXELS == 1)));
        let labels = [header(1, &[count]), numbers.to_vec()].concat();
        fs::create_dir_all(dir).unwrap();
        for split in ["train", "test"] {
            for (name, bytes) in [("images-idx3", &pixels), ("labels-idx1", &labels)] {
                fs::write(dir.join(format!("{set}-{split}-{name}-ubyte.gz")), gzip(bytes)).unwrap();
            }
        }
    }

    #[test]
    fn emnist_is_read_upright_with_its_letters_and_one_set_at_a_time() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("gzip");
        put_set(&dir, "emnist-letters", &[3, 1, 2]);
        assert_eq!(open(root.path()).unwrap().names(), ["1", "2", "3"]);
        let federated = Hints { is_federated: true, ..Hints::default() };
        assert_eq!(super::open(&dir, &federated).unwrap().train_split().labels(), [3, 1, 2]);

        put_set(&dir, "emnist-digits", &[0, 1]);
        assert!(message(&dir).contains("(emnist-digits, emnist-letters)"), "{}", message(&dir));
        fs::write(dir.join("emnist-letters-mapping.txt"), "1 65 97\n2 66 98\n3 67 99\n").unwrap();
        let file = dir.join("emnist-letters-test-labels-idx1-ubyte.gz");
        assert!(files::is_set(&file) && files::is_set(root.path()));
        let data = open(&file).unwrap();
        assert_eq!((&*data.names().concat(), data.train_split().labels()), ("ABC", &[2, 0, 1][..]));
        assert_eq!(data.train(1).row(0).iter().position(|pixel| *pixel == 1), Some(SIDE));
    }

    #[test]
    fn qmnist_has_its_classes_in_the_first_of_eight_numbers() {
        let dir = tempfile::tempdir().unwrap();
        put_set(dir.path(), "qmnist", &[0, 7]);
        let id = open(dir.path()).unwrap().id().to_owned();
        let rows = [[0_u32, 4, 2100, 9, 30, 281_000, 0, 0], [7, 1, 5, 0, 37, 12, 0, 0]];
        let mut bytes = vec![0, 0, 12, 2, 0, 0, 0, 2, 0, 0, 0, 8];
        bytes.extend(rows.as_flattened().iter().flat_map(|number| number.to_be_bytes()));
        fs::remove_file(dir.path().join("qmnist-train-labels-idx1-ubyte.gz")).unwrap();
        fs::write(dir.path().join("qmnist-train-labels-idx2-int.gz"), gzip(&bytes)).unwrap();
        assert_eq!(open(dir.path()).unwrap().id(), id);
    }

    #[test]
    fn a_file_instead_of_a_folder_gets_advice() {
        let dir = folder();
        let file = dir.path().join("mnist.bin");
        fs::write(&file, images(5)).unwrap();
        for says in ["a file of another kind", "unpack it", "mnist:DIR"] {
            assert!(message(&file).contains(says), "{}", message(&file));
        }
        assert!(message(&dir.path().join("x")).contains("no such file or folder"));
    }

    #[test]
    fn the_published_mnist_opens() {
        let Some(dir) = std::env::var_os("FFP2P_MNIST") else {
            println!("skipped: set FFP2P_MNIST to the folder of the four MNIST files to run this");
            return;
        };
        let data = open(Path::new(&dir)).unwrap();
        let shape @ Shape { classes, train, test, .. } = data.shape();
        assert_eq!((shape.values(), classes, train, test), (784, 10, 60_000, 10_000));
        assert_eq!(data.train_split().labels()[..8], [5, 0, 4, 1, 9, 2, 1, 3]);
        assert_eq!(data.test_split().labels()[..8], [7, 2, 1, 0, 4, 1, 4, 9]);
    }
}
