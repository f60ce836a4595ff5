//! MNIST and sets in its format, such as Fashion-MNIST and EMNIST: a folder of four IDX files.

use std::{
    io::BufReader,
    path::{Path, PathBuf},
};

use super::{
    gunzip::TRAILING_BYTES,
    idx::{self, Layout},
    input::{Mismatch, open_file},
};
use crate::{
    digits::{
        CLASSES,
        pen::{PIXELS, SIDE},
    },
    error::DataError,
    images::Images,
    label::MAX_CLASSES,
    set::{Data, Split, class_count},
    shape::Dims,
    source::remark::others,
    text::shown_path,
};

/// Offset of the labels in an unpacked file.
const LABELS_START: usize = 8;

const MISSING_ADVICE: &str = "put the file there under such a name (of EMNIST, rename the four files of one \
                   split: ...-train-images... to train-images..., ...-test-images... to \
                   t10k-images..., and so on), or use `digits`, which needs no files";

/// Advice for a file where a folder should be.
const FOLDER: &str = "unpack it if it is an archive, and write mnist:DIR of the folder with the four \
                      files train-images-idx3-ubyte and so on, each packed with gzip or not";

pub(crate) fn open(dir: &Path) -> Result<Data, DataError> {
    if !dir.is_dir() {
        return Err(DataError::no_folder(dir, FOLDER));
    }
    // No file is read before all are known to be within the limits.
    for stem in ["train", "t10k"] {
        for (file, layout) in files(dir, stem)?.iter().zip([&idx::IMAGES, &idx::LABELS]) {
            let (input, length) = open_file(file)?;
            idx::check(BufReader::new(input), length, layout)
                .map_err(|mismatch| mismatch.in_file(file))?;
        }
    }

    let mut remarks = Vec::new();
    let train = split(dir, "train", MAX_CLASSES, &mut remarks)?;
    let classes = CLASSES.max(class_count(train.labels()));
    let test = split(dir, "t10k", classes, &mut remarks)?;
    let dims = Dims { height: SIDE, columns: SIDE, channels: 1 };
    Ok(Data::of_images("mnist", dims, &[], classes, [train, test])
        .with_remarks(others(remarks).collect()))
}

fn split(
    dir: &Path,
    stem: &str,
    classes: usize,
    remarks: &mut Vec<String>,
) -> Result<Split, DataError> {
    let [images_file, labels_file] = files(dir, stem)?;
    let images = Images::new(PIXELS, load(&images_file, &idx::IMAGES, remarks)?);
    let labels = load(&labels_file, &idx::LABELS, remarks)?;
    if images.count() != labels.len() {
        return Err(DataError::Uneven {
            images: images_file,
            image_count: images.count(),
            labels: labels_file,
            label_count: labels.len(),
        });
    }

    if let Some(i) = labels.iter().position(|&label| usize::from(label) >= classes) {
        let expected = format!("a label from 0 to {}, as those to train on", classes - 1);
        return Err(
            Mismatch::at((LABELS_START + i) as u64, expected, labels[i]).in_file(&labels_file)
        );
    }
    Ok(Split::new(images, labels))
}

/// The images and the labels of a split.
fn files(dir: &Path, stem: &str) -> Result<[PathBuf; 2], DataError> {
    Ok([find(dir, &format!("{stem}-images"), 3)?, find(dir, &format!("{stem}-labels"), 1)?])
}

/// The file of the given stem and number of axes, under whichever known name it has.
fn find(dir: &Path, stem: &str, axes: u8) -> Result<PathBuf, DataError> {
    let plain = [format!("{stem}-idx{axes}-ubyte"), format!("{stem}.idx{axes}-ubyte")];
    let names: Vec<_> = plain.into_iter().flat_map(|name| [format!("{name}.gz"), name]).collect();
    let found = names.iter().map(|name| dir.join(name)).find(|file| file.is_file());
    found.ok_or_else(|| DataError::Missing {
        dir: dir.to_owned(),
        names: names.join(", "),
        way: MISSING_ADVICE,
    })
}

fn load(file: &Path, layout: &Layout, remarks: &mut Vec<String>) -> Result<Vec<u8>, DataError> {
    let (input, length) = open_file(file)?;
    let idx = idx::read(BufReader::new(input), length, layout)
        .map_err(|mismatch| mismatch.in_file(file))?;
    remarks
        .extend(idx.has_trailing_bytes.then(|| format!("{}: {TRAILING_BYTES}", shown_path(file))));
    Ok(idx.body)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{fixtures::gzip, shape::Shape};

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
        assert_eq!(data.train_labels(), [0, 1, 2, 3, 4]);
        assert_eq!(data.train(1).row(3), [120; PIXELS]);
        let (images, labels) = data.test(1);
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
        put("train-labels-idx1-ubyte", &[1, 2, 26, 4, 5]);
        let data = open(dir.path()).unwrap();
        assert_eq!((data.shape().classes, data.names().len()), (27, 27));
        put("t10k-labels-idx1-ubyte", &[1, 27]);
        let says = "at byte 9: expected a label from 0 to 26, as those to train on, found 27";
        assert!(message(dir.path()).contains(says), "{}", message(dir.path()));
    }

    #[test]
    fn a_file_instead_of_a_folder_gets_advice() {
        let dir = folder();
        let file = dir.path().join("train-images-idx3-ubyte");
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
        assert_eq!(data.train_labels()[..8], [5, 0, 4, 1, 9, 2, 1, 3]);
        assert_eq!(data.test(1).1[..8], [7, 2, 1, 0, 4, 1, 4, 9]);
    }
}
