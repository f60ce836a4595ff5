//! Recognises a path that was given without its kind.

use std::path::Path;

use super::Source;
use crate::{
    contents::{holds_arrays, holds_table},
    file_type::{GZIP, TAR, ZIP, has_ending, of_file},
};

const MNIST_FILES: &[&str] = &[
    "train-images-idx3-ubyte",
    "train-images.idx3-ubyte",
    "train-images-idx3-ubyte.gz",
    "train-images.idx3-ubyte.gz",
];
const CIFAR_FILES: &[&str] = &["data_batch_1.bin", "data_batch_1", "cifar-10-batches-bin"];

/// A folder or an archive that no other format claims is assumed to hold images.
pub(super) fn detect(path: &Path) -> Option<Source> {
    let contains = |names: &[&str]| names.iter().any(|name| path.join(name).exists());
    let path = path.to_owned();
    if contains(MNIST_FILES) {
        Some(Source::Mnist { dir: path })
    } else if contains(CIFAR_FILES) {
        Some(Source::Cifar10 { dir: path })
    } else if holds_arrays(&path) {
        Some(Source::Npz { file: path })
    } else if holds_table(&path) {
        Some(Source::Csv { path, label: None })
    } else {
        (path.is_dir() || is_archive(&path)).then_some(Source::Folder { path })
    }
}

fn is_archive(path: &Path) -> bool {
    let form = of_file(path).is;
    [TAR, ZIP].contains(&form)
        || (form == GZIP && has_ending(path, &[".tar.gz", ".tgz"]))
        || (path.is_file() && has_ending(path, &[".tar"]))
}
