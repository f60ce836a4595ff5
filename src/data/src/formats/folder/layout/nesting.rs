//! Folders that each hold the same folders: the classes may be the outer or the inner ones.

use std::collections::BTreeSet;

use super::{is_date, name};
use crate::{
    formats::tree::Entry,
    split::{TEST_NAMES, TRAIN_NAMES},
    text::{has_word, words},
};

/// Words for the parts that a set is divided into.
const PARTS: &str = "fold folds kfold cv split part batch set subset shard chunk";

/// Words whose number is a class.
const CLASSES: &str = "class label category type grade stage level digit";

/// Inner folders that only hold files.
const CONTAINERS: &str = "image images img imgs photos masks labels annotations";

/// What such folders are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outer {
    Classes,
    /// Folds or batches, which hold the classes.
    Parts,
    /// Numbered, as patients and sites are, but classes too.
    Unclear,
}

/// A name without its number or its single letter: `fold` of `fold_3` and of `Fold A`.
fn stem(folder: &Entry) -> Vec<String> {
    words(&name(folder)).into_iter().filter(|word| word.chars().count() > 1).collect()
}

fn may_be_class(folder: &Entry) -> bool {
    let name = name(folder);
    let is_split = TRAIN_NAMES.iter().chain(&TEST_NAMES).any(|split| *split == name);
    !is_split && !is_date(folder) && !has_word(CONTAINERS, &name)
}

/// `inner` has the folders within all of the `outer` ones.
pub(super) fn judge_nesting(outer: &[Entry], inner: &[Entry]) -> Outer {
    let names: BTreeSet<String> =
        inner.iter().filter(|folder| may_be_class(folder)).map(name).collect();
    let repeat = names.len() > 1 && names.len() * 2 <= inner.len();
    let stems: BTreeSet<_> = outer.iter().map(stem).collect();
    if !repeat || stems.len() != 1 {
        return Outer::Classes;
    }
    let stem = stem(&outer[0]);
    let is_named = |list| stem.iter().any(|word| has_word(list, word));
    // As in `subject1/session1`.
    let inner_stems: BTreeSet<_> = inner.iter().map(self::stem).collect();
    let are_counted =
        inner_stems.len() == 1 && inner_stems.iter().flatten().any(|word| !has_word(CLASSES, word));
    let are_letters =
        stem.is_empty() && !outer.iter().any(|folder| name(folder).contains(char::is_numeric));
    if is_named(PARTS) {
        Outer::Parts
    } else if is_named(CLASSES) || are_counted || are_letters {
        Outer::Classes
    } else {
        Outer::Unclear
    }
}
