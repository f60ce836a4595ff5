//! Chooses what gives the labels: the folders, a list beside the images, or the names of the files.
//!
//! Rule: folders that name classes win. Whatever else is used, a remark says so, and what is ambiguous is refused.

mod assembly;
mod column;
mod lists;
mod matching;
mod names;
mod table;
#[cfg(test)]
mod tests;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use super::{
    file_tree::FileTree,
    walk::{self, Inventory, Seen},
};
use crate::{
    error::DataError,
    source::hints::{Hints, Rules},
    summary::listed,
    text::{folded, position, shown},
};
pub(super) use assembly::LABELS_REMARK;
use assembly::{Labels, assemble};
use words::{Path, Role, is_container};

const ADVICE: &str = "add a labels.csv with the columns file and label, or sort the images";

/// What the folders that would be the classes are worth as such.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Folders {
    /// There is at most one.
    Missing,
    /// They are `train/` and `test/`.
    Splits,
    /// Their names say nothing, as in `images_1/` and `images_2/`.
    Containers,
    /// They differ only in numbers: `patient1/` and `patient2/`, but also `grade1/` and `grade2/`.
    Numbered,
    Classes,
}

/// Lists a set. With `test_only` it may lack a training split.
pub(super) fn inventory<T: FileTree>(
    tree: &T,
    test_only: bool,
    hints: &Hints,
) -> Result<Inventory<T::Location>, DataError> {
    let (by_folders, seen) = walk::by_folders(tree, test_only, hints);
    let folders = judge(&seen, hints);
    let may_be_classes = matches!(folders, Folders::Numbered | Folders::Classes);
    if hints.rules < Rules::V03 || may_be_classes && !seen.has_list {
        return by_folders;
    }
    let are_usable = may_be_classes || folders == Folders::Containers;
    let survey = match walk::survey(tree) {
        Ok(survey) => survey,
        Err(error) if folders == Folders::Splits => return Err(error),
        Err(_) => return by_folders,
    };
    let (paths, list_paths) = Path::below_common(&survey.images, &survey.lists);
    let is_better = |labels: &Labels| {
        !are_usable || tells_more(labels, &paths, &seen, by_folders.is_err(), folders)
    };
    let why_no_list = match lists::read(tree, &survey.lists, &list_paths, &paths) {
        Ok(Ok(labels)) if is_better(&labels) => {
            return assemble(tree, survey, &paths, labels, test_only);
        }
        Ok(Ok(labels)) => {
            let remark = format!("the folders are the classes, not {}", labels.origin);
            return by_folders.map(|mut set| {
                set.remarks.push(remark);
                set
            });
        }
        Ok(Err(why)) => why,
        Err(_) if may_be_classes && by_folders.is_ok() => return by_folders,
        Err(error) => return Err(error),
    };
    if may_be_classes || folders == Folders::Containers && seen.is_in_split {
        return by_folders;
    }
    let known = if test_only { &hints.classes[..] } else { &[] };
    let why_no_names = match names::read(&paths, known) {
        Ok(labels) if is_better(&labels) => {
            return assemble(tree, survey, &paths, labels, test_only);
        }
        Ok(_) => return by_folders,
        Err(why) => why,
    };
    let why = format!("{why_no_list}, and {why_no_names}");
    match by_folders {
        _ if folders == Folders::Splits => Err(splits_without_labels(tree, &seen, &why)),
        Err(DataError::Layout { reason, .. }) if !are_usable && !paths.is_empty() => {
            Err(tree.layout_error(format!("{reason}; {why}; {ADVICE}")))
        }
        other => other,
    }
}

fn splits_without_labels(tree: &impl FileTree, seen: &Seen, why: &str) -> DataError {
    let names = listed(seen.classes.iter().map(|name| format!("{}/", shown(name))));
    tree.layout_error(format!(
        "{names} look like a split, not like classes (rename them if they are classes), but \
         {why}; {ADVICE}"
    ))
}

fn judge(seen: &Seen, hints: &Hints) -> Folders {
    let names = &seen.classes;
    let roles: BTreeSet<Role> = names.iter().filter_map(|name| Role::of(name)).collect();
    let others = names.iter().filter(|name| !is_container(name)).count();
    let stems: BTreeSet<String> = names.iter().map(|it| it.replace(char::is_numeric, "")).collect();
    match &names[..] {
        _ if seen.has_fault => Folders::Classes,
        [only] if position(&hints.classes, only).is_some() => Folders::Classes,
        [] | [_] => Folders::Missing,
        _ if !seen.is_in_split && roles.contains(&Role::Train) && roles.len() > 1 && others < 2 => {
            Folders::Splits
        }
        _ if others == 0 => Folders::Containers,
        _ if stems.len() == 1 => Folders::Numbered,
        _ => Folders::Classes,
    }
}

/// Whether the labels sort the images in another way than the folders, rather than rename or correct them.
fn tells_more(labels: &Labels, paths: &[Path], seen: &Seen, failed: bool, kind: Folders) -> bool {
    let folders: BTreeSet<String> = seen.classes.iter().map(|name| folded(name)).collect();
    let mut counts = BTreeMap::<(&str, &str), usize>::new();
    let mut sorted = 0;
    for (path, label) in paths.iter().zip(&labels.of_images) {
        let Some(folder) = path.folders().find(|it| folders.contains(*it)) else { continue };
        sorted += usize::from(label.is_some() || path.role().is_none_or(|it| it == Role::Train));
        if let Some((label, _)) = label {
            *counts.entry((folder, label)).or_default() += 1;
        }
    }
    let total: usize = counts.values().sum();
    // Whether knowing one side leaves more than a tenth of the other side wrong.
    let is_mixed = |by_folder: bool| {
        let mut most = BTreeMap::<&str, usize>::new();
        for ((folder, label), count) in &counts {
            let best = most.entry(if by_folder { folder } else { label }).or_default();
            *best = (*best).max(*count);
        }
        most.values().sum::<usize>() * 10 < total * 9
    };
    // As where `images/` has the set, and `figures/` lies beside it.
    let are_in_containers = counts.keys().all(|(folder, _)| is_container(folder));
    total * 2 > sorted
        && (labels.are_certain || are_in_containers)
        && !counts.keys().any(|(_, label)| folders.contains(&folded(label)))
        && match kind {
            _ if are_in_containers && labels.are_certain => true,
            _ if failed || are_in_containers => is_mixed(false) || is_mixed(true),
            Folders::Numbered => is_mixed(false),
            Folders::Classes => is_mixed(false) && is_mixed(true),
            Folders::Missing | Folders::Splits | Folders::Containers => true,
        }
}
