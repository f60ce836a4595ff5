//! Sorts labelled images into classes and splits.

use std::collections::{BTreeMap, BTreeSet};

use super::matching::{Path, common_folder};
use crate::{
    error::DataError,
    formats::{
        folder::listing::{Inventory, ListedFile, ListedTarget, Survey},
        tree::FileTree,
    },
    label::{
        MAX_CLASSES,
        doubts::{are_placeholders, placeholder_warning},
        splits::Split,
    },
    source::remark::{Remark, others},
    summary::{counted, listed},
    text::{NameIndex, composed, shown, shown_bytes},
};

/// The label of an image.
pub(super) struct Label {
    pub(super) class: String,
    /// `None` if a list gives the splits, but not this image's.
    pub(super) split: Option<Split>,
}

/// What a reader of labels has found.
pub(super) struct Labels {
    pub(super) of_images: Vec<Option<Label>>,
    /// `None` if the labels are classes.
    pub(super) target: Option<ListedTarget>,
    /// Completes "the labels are taken from".
    pub(super) origin: String,
    /// Whether the files themselves call them labels.
    pub(super) are_certain: bool,
    /// The number of lists that were used.
    pub(super) lists: usize,
    pub(super) remarks: Vec<String>,
}

impl Labels {
    /// Takes the targets of a split for unknown if they are all the same, and warns of that.
    fn withhold_placeholders(&mut self) -> Option<Remark> {
        let has_train =
            self.of_images.iter().flatten().any(|label| label.split == Some(Split::Train));
        if self.target.is_none() || !has_train {
            return None;
        }

        let mut warning = None;
        for split in [Split::Validation, Split::Test].map(Some) {
            let own = self.of_images.iter().flatten().filter(|label| label.split == split);
            if are_placeholders(own.map(|label| &label.class)) {
                for label in &mut self.of_images {
                    label.take_if(|label| label.split == split);
                }
                warning = Some(placeholder_warning("a test or validation split"));
            }
        }
        warning
    }
}

pub(super) fn assemble(
    tree: &FileTree,
    Survey { images, lists, mut left }: Survey,
    paths: &[Path],
    mut labels: Labels,
    test_only: bool,
) -> Result<Inventory, DataError> {
    let warning = labels.withhold_placeholders();
    let noun = tree.noun();
    let present: BTreeSet<Split> =
        labels.of_images.iter().flatten().filter_map(|label| label.split).collect();
    let train = present.first().copied();
    let test = present.last().copied();
    // A test split alone is all there is to train on, but for an evaluation it stays what it is.
    let is_tested_only = test_only && train != Some(Split::Train);
    let train = if is_tested_only { None } else { train };
    let test = test.filter(|test| Some(*test) != train);
    let classes = all_classes(tree, &labels, [train, test], test_only)?;
    let by_name = NameIndex::new(&Vec::from_iter(classes.iter().map(|name| composed(name))));

    let mut splits = [Vec::new(), Vec::new()];
    let mut unlabelled = BTreeSet::new();
    for ((image, label), path) in images.into_iter().zip(&labels.of_images).zip(paths) {
        match label {
            None => {
                left.count("without a label");
                unlabelled.insert(path.text.split_once('/').map(|(folder, _)| folder));
            }
            Some(Label { split: None, .. }) => left.count("without a split"),
            Some(Label { split, .. }) if ![train, test].contains(split) => {
                left.count("for validation");
            }
            Some(Label { class: label, split }) => {
                let class = classes.binary_search(label).ok();
                let class = class.or_else(|| by_name.position(&composed(label)));
                let class = class.ok_or_else(|| {
                    let reason =
                        format!("the class {} is only among the test {noun}s", shown(label));
                    tree.choice_error(format!("{reason}; add some to train on, or remove it"))
                })?;
                splits[usize::from(*split == test)].push(ListedFile { class, ..image });
            }
        }
    }

    for _ in labels.lists..lists.len() {
        left.count(&format!("not {noun}s"));
    }
    let prefixes = splits.each_mut().map(|images| take_folder(images));
    let folders: Vec<_> =
        unlabelled.iter().flatten().map(|folder| format!("{}/", shown(folder))).collect();
    let tested = test.map(|_| match &prefixes {
        [one, other] if one != other && !other.is_empty() => format!("those in {other}"),
        _ => "those that are marked so".to_owned(),
    });
    let remarks = [
        (!labels.remarks.is_empty()).then(|| labels.remarks.join("; ")),
        tested.map(|those| format!("the test {noun}s are {those}")),
        (!folders.is_empty())
            .then(|| format!("{noun}s without a label are in {}", listed(folders.into_iter()))),
    ];
    let origin = Remark::Other(format!("the labels are taken from {}", labels.origin));
    let remarks = others(remarks.into_iter().flatten());
    let remarks = [origin].into_iter().chain(remarks).chain(warning).collect();
    Ok(Inventory {
        classes,
        target: labels.target,
        splits,
        prefixes,
        has_class_folders: [false; 2],
        left,
        is_listed: false,
        has_test_split: test.is_some(),
        columns: Vec::new(),
        remarks,
    })
}

/// Gives a set of class folders the test files that only a list labels. `tests` has their classes, by their indices.
pub(super) fn add_tests(
    set: &mut Inventory,
    files: Vec<ListedFile>,
    tests: &BTreeMap<usize, usize>,
) {
    let trained = BTreeSet::from_iter(set.splits[0].iter().map(|file| &file.location));
    let labelled = files
        .into_iter()
        .enumerate()
        .filter_map(|(at, file)| Some(ListedFile { class: *tests.get(&at)?, ..file }));
    let mut tests = Vec::from_iter(labelled.filter(|file| !trained.contains(&file.location)));
    let Some(first) = tests.first() else { return };
    set.left.forget_folders_of(&first.name);
    set.prefixes[1] = take_folder(&mut tests);
    set.remarks.push(Remark::Other(format!(
        "the test split is {}, with the labels of a list",
        set.prefixes[1]
    )));
    set.splits[1] = tests;
    set.has_class_folders[1] = false;
    set.has_test_split = true;
}

fn all_classes(
    tree: &FileTree,
    labels: &Labels,
    [train, test]: [Option<Split>; 2],
    test_only: bool,
) -> Result<Vec<String>, DataError> {
    if labels.target.is_some() {
        let cells =
            BTreeSet::from_iter(labels.of_images.iter().flatten().map(|label| &label.class));
        return Ok(cells.into_iter().cloned().collect());
    }

    let mut names = classes(tree, labels, train.or(test), test_only)?;
    if test_only && test.is_some() {
        // An evaluation names the classes that its model lacks.
        let mut new = classes(tree, labels, test, test_only)?;
        let known = NameIndex::new(&names);
        new.retain(|name| known.position(name).is_none());
        new.truncate(MAX_CLASSES - names.len());
        names.extend(new);
        names.sort();
    }
    Ok(names)
}

/// The sorted labels of one split.
fn classes(
    tree: &FileTree,
    labels: &Labels,
    split: Option<Split>,
    test_only: bool,
) -> Result<Vec<String>, DataError> {
    let own = labels
        .of_images
        .iter()
        .flatten()
        .filter(|label| label.split.is_some() && label.split == split);
    let mut names: BTreeSet<&String> = own.map(|label| &label.class).collect();

    // Two spellings that look the same are one class.
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(composed(name)));
    let least = if test_only { 1 } else { 2 };
    if !(least..=MAX_CLASSES).contains(&names.len()) {
        let found = counted(names.len(), "class");
        let origin = &labels.origin;
        let reason = format!("{found} in {origin}, where {least} to {MAX_CLASSES} are needed");
        return Err(tree.choice_error(format!("{reason}; change the labels, or use other files")));
    }
    Ok(names.into_iter().cloned().collect())
}

/// Takes the folder that the images share from their names, and returns it.
fn take_folder(images: &mut [ListedFile]) -> String {
    let folder = common_folder(images.iter().map(|image| &image.name[..])).to_vec();
    for image in images {
        image.name.drain(..folder.len());
    }
    shown_bytes(&folder)
}
