//! What the words in a path say: which split it belongs to, and whether a folder only holds files.

use crate::{
    formats::folder::walk::Image,
    split::{TEST_NAMES, TRAIN_NAMES},
    text::{folded, has_word, words},
};

/// The words of folders that hold images of any class.
const CONTAINERS: &str = "images image imgs img photos pictures pics data dataset set files jpg jpeg png all \
                          part batch masks annotations thumbnails extra \
                          sample samples unlabeled unlabelled unsorted pred predict";

/// The split that a name stands for. Where an image has several, the last one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Split {
    Train,
    Validation,
    Test,
}

impl Split {
    pub(super) fn of(name: &str) -> Option<Self> {
        let split = |word: &String| match without_container(word) {
            word if word == "trainval" || TRAIN_NAMES.contains(&word) => Some(Self::Train),
            word if word == "evaluation" || TEST_NAMES.contains(&word) => {
                Some(if word.starts_with("test") { Self::Test } else { Self::Validation })
            }
            _ => None,
        };
        words(name).iter().filter_map(split).min()
    }
}

/// `train` of `traindata` or `testimages`.
fn without_container(word: &str) -> &str {
    let is_followed =
        |start: &&str| word.strip_prefix(start).is_some_and(|rest| has_word(CONTAINERS, rest));
    TRAIN_NAMES.into_iter().chain(TEST_NAMES).find(is_followed).unwrap_or(word)
}

/// Whether a folder's name says nothing about the class of its images.
pub(super) fn is_container(name: &str) -> bool {
    let words = words(name);
    Split::of(name).is_some()
        || !words.is_empty() && words.iter().all(|word| has_word(CONTAINERS, word))
}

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
    pub(super) fn below_common(images: &[Image], lists: &[Image]) -> (Vec<Self>, Vec<Self>) {
        let start = common_folder(images.iter().chain(lists).map(|file| &file.name[..])).len();
        let path = |file: &Image| Self::new(String::from_utf8_lossy(&file.name[start..]).into());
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
