//! The paths of a set's files, and the splits that their folders name.

use crate::{formats::folder::listing::ListedFile, label::splits::Split, text::folded};

/// The path of a file, without the folders around the whole set.
pub(super) struct Path {
    /// As it is written.
    pub(super) text: String,
    /// For comparisons.
    pub(super) folded: String,
    split: Option<Split>,
}

impl Path {
    pub(super) fn new(text: String) -> Self {
        // The innermost folder counts, as in `train_and_test/test/`.
        let split = text.rsplit('/').skip(1).find_map(Split::of);
        Self { folded: folded(&text), split, text }
    }

    /// The paths of images and lists. A folder and an archive that wraps it give the same.
    pub(super) fn below_common(
        images: &[ListedFile],
        lists: &[ListedFile],
    ) -> (Vec<Self>, Vec<Self>) {
        let start = common_folder(images.iter().chain(lists).map(|file| &file.name[..])).len();
        let path =
            |file: &ListedFile| Self::new(String::from_utf8_lossy(&file.name[start..]).into());
        (images.iter().map(path).collect(), lists.iter().map(path).collect())
    }

    /// The split that its folders name.
    pub(super) fn split(&self) -> Option<Split> {
        self.split
    }

    pub(super) fn file(&self) -> &str {
        self.text.rsplit('/').next().unwrap_or_default()
    }

    /// Its folder with the final slash, folded.
    pub(super) fn parent(&self) -> &str {
        &self.folded[..self.folded.rfind('/').map_or(0, |at| at + 1)]
    }

    /// Its folders, folded, from the outermost.
    pub(super) fn folders(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.parent().split_terminator('/')
    }
}

/// The deepest folder that holds all of these, with its final slash.
pub(super) fn common_folder<'a>(paths: impl Iterator<Item = &'a [u8]>) -> &'a [u8] {
    let shared = paths
        .reduce(|all, path| &all[..all.iter().zip(path).take_while(|(a, b)| a == b).count()])
        .unwrap_or_default();
    &shared[..memchr::memrchr(b'/', shared).map_or(0, |at| at + 1)]
}
