//! Chooses what gives the labels: the folders, a list beside the images, or the names of the files.
//!
//! Rule: folders that name classes win. Whatever else is used, a remark says so, and what is ambiguous is refused.

mod assembly;
mod column;
mod list;
mod lists;
mod matching;
mod names;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::{
    listing::{Inventory, Seen, Survey},
    walk,
};
use crate::{
    contents::names::Medium,
    error::{DataError, unreadable},
    formats::tree::FileTree,
    label::{
        names::regression_remark,
        splits::{Split, is_container},
        targets::Task,
    },
    limits::memory,
    source::{choices::LabelSource, hints::Hints, remark::others},
    summary::listed,
    text::{folded, percent_decoded, position, shown},
};
use assembly::{Labels, add_tests, assemble};
use column::Quantity;
use lists::{Lists, NoLabels};
use matching::Path;

const ADVICE: &str = "add a labels.csv with the columns file and label, or sort the files";

/// The memory that finding its label in a list takes for an image.
const LABELLED_BYTES: u64 = 800;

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

impl Folders {
    fn may_be_classes(self) -> bool {
        matches!(self, Self::Numbered | Self::Classes)
    }
}

/// What gives the labels.
enum Choice {
    /// With a remark on what does not.
    Folders(Option<String>),
    Other(Labels),
    /// Why nothing does, unless the folders can.
    Nothing(String),
}

/// Lists a set. With `test_only` it may lack a training split.
pub(crate) fn inventory(
    tree: &FileTree,
    test_only: bool,
    hints: &Hints,
) -> Result<Inventory, DataError> {
    let mut used_lists = 0;
    let mut quantity = None;
    let mut set = match (labelled(tree, test_only, hints, &mut used_lists, &mut quantity), quantity)
    {
        (Err(_), Some(Quantity { may_be_classes })) => {
            let hints = &hints.with_task(Task::Regression);
            let mut set = labelled(tree, test_only, hints, &mut used_lists, &mut None)?;
            let remark =
                set.target.as_ref().map(|target| regression_remark(&target.column, may_be_classes));
            set.remarks.extend(remark);
            set
        }
        (set, _) => set?,
    };

    if set.target.is_none() && !hints.expects_classes() {
        return Err(tree.choice_error(needs_list("its folders are classes", hints)));
    }
    walk::settle(tree, &mut set.left, set.splits.iter().map(Vec::len).sum::<usize>() + used_lists);
    set.remarks.extend(tree.remarks());
    Ok(set)
}

/// Why a set without a usable list is refused for another task than classification.
fn needs_list(why: &str, hints: &Hints) -> String {
    let task = hints.named_task().unwrap_or_default().name();
    format!(
        "{why}; --task {task} needs a list such as labels.csv, with the columns file and target"
    )
}

/// Lists a set for one task. It counts the lists that are used, and tells of a `quantity` in one that has no classes.
fn labelled(
    tree: &FileTree,
    test_only: bool,
    hints: &Hints,
    used_lists: &mut usize,
    quantity: &mut Option<Quantity>,
) -> Result<Inventory, DataError> {
    let (by_folders, seen) = walk::by_folders(tree, test_only, hints);
    let folders = judge(&seen, hints);
    let named = named_source(tree, hints);
    let are_classes = named.map_or(folders.may_be_classes(), LabelSource::are_folders);
    let is_settled = are_classes && !seen.has_list;
    let lacks_tests = by_folders.as_ref().is_ok_and(has_unused_split);
    if is_settled && !lacks_tests {
        return by_folders;
    }

    let survey = match walk::survey(tree) {
        Ok(survey) => survey,
        Err(error) if folders == Folders::Splits => return Err(error),
        Err(_) => return by_folders,
    };
    memory::require(survey.images.len() as u64 * LABELLED_BYTES)
        .map_err(unreadable(tree.path()))?;
    let (paths, list_paths) = paths(tree, &survey);
    let classes = by_folders.as_ref().map_or(&[][..], |set| &set.classes);
    let lists = match Lists::read(tree, &survey.lists, &list_paths, &paths, classes, hints) {
        Err(_) if are_classes && by_folders.is_ok() => return by_folders,
        lists => lists?,
    };
    let may_be_listed = named == Some(LabelSource::List)
        || (named.is_none() && (!are_classes || lists.rival_the_folders()));
    *quantity = if may_be_listed { lists.quantity() } else { None };
    let sources = Sources {
        folders,
        seen: &seen,
        folders_fail: by_folders.is_err(),
        lists: &lists,
        paths: &paths,
        known: if test_only { &hints.classes } else { &[] },
    };
    let choice = match named {
        _ if is_settled => Ok(Choice::Folders(None)),
        Some(named) => sources.named(named, hints),
        None => sources.best(hints),
    };
    let index_of: BTreeMap<_, _> =
        survey.images.iter().map(|image| image.location.clone()).zip(0..).collect();
    let mut set = match (choice.map_err(|reason| tree.choice_error(reason))?, by_folders) {
        (Choice::Other(labels), _) => {
            let labels = without_inner_lists(labels, tree, &lists, survey.lists.len());
            *used_lists = labels.lists;
            assemble(tree, survey, &paths, labels, test_only)
        }
        (Choice::Folders(remark), set) => set.map(|mut set| {
            set.remarks.extend(others(remark));
            if lacks_tests {
                add_tests(&mut set, survey.images, &lists.tests_for_folders());
            }
            set
        }),
        (Choice::Nothing(why), _) if folders == Folders::Splits => {
            Err(splits_without_labels(tree, &seen, &why))
        }
        (Choice::Nothing(why), Err(DataError::Layout { reason, .. }))
            if folders == Folders::Missing && !paths.is_empty() =>
        {
            Err(tree.layout_error(format!("{reason}; {why}; {ADVICE}")))
        }
        (Choice::Nothing(_), set) => set,
    }?;
    let images = set.splits.iter().flatten().map(|image| index_of.get(&image.location).copied());
    set.is_listed = !lists.is_empty();
    set.columns = lists.subject_columns(&images.collect::<Vec<_>>());
    Ok(set)
}

/// The paths of the images and of the lists.
fn paths(tree: &FileTree, survey: &Survey) -> (Vec<Path>, Vec<Path>) {
    let (images, mut lists) = Path::below_common(&survey.images, &survey.lists);
    if tree.medium() == Medium::EmbeddedImages {
        // The name of such a list is the escaped path of its Parquet file, which messages should show.
        for list in &mut lists {
            list.text = percent_decoded(list.file()).into();
        }
    }
    (images, lists)
}

/// What has to give the labels, if the user, the task or the format settles that.
fn named_source(tree: &FileTree, hints: &Hints) -> Option<LabelSource> {
    let must_be_listed = tree.medium() == Medium::EmbeddedImages
        || hints.label.is_some()
        || !hints.expects_classes();
    if must_be_listed { Some(LabelSource::List) } else { hints.labels }
}

/// As where `val/` has all classes in one folder, and a list.
fn has_unused_split(set: &Inventory) -> bool {
    !set.has_test_split
        && set.left.folders().any(|name| Split::of(&String::from_utf8_lossy(name)).is_some())
}

/// The user has never seen the `count` lists of photos within Parquet files, so no remark names or counts them.
fn without_inner_lists(labels: Labels, tree: &FileTree, lists: &Lists<'_>, count: usize) -> Labels {
    if tree.medium() == Medium::EmbeddedImages {
        Labels { lists: count, origin: lists.columns(), ..labels }
    } else {
        labels
    }
}

/// All that could give the labels. An error is the reason for refusing the set.
struct Sources<'a> {
    folders: Folders,
    seen: &'a Seen,
    /// Whether the folders make no set.
    folders_fail: bool,
    lists: &'a Lists<'a>,
    paths: &'a [Path],
    /// The classes of a model that is tested.
    known: &'a [String],
}

impl Sources<'_> {
    fn named(&self, source: LabelSource, hints: &Hints) -> Result<Choice, String> {
        let labels = match source {
            LabelSource::Folders | LabelSource::InnerFolders => return Ok(Choice::Folders(None)),
            LabelSource::Names => names::read(self.paths, self.known),
            LabelSource::List => match self.lists.labels() {
                Err(NoLabels::Absent(why)) if hints.label.is_none() && !hints.expects_classes() => {
                    return Err(needs_list(&why, hints));
                }
                labels => labels.map_err(|(NoLabels::Absent(why) | NoLabels::Refused(why))| why),
            },
        };

        labels.map(Choice::Other).map_err(|why| match (&hints.label, hints.labels) {
            (Some(column), _) => {
                format!("--target {}: {why}; name a column of the list of labels", shown(column))
            }
            (None, Some(_)) => format!("{why}; choose other --labels"),
            (None, None) => why,
        })
    }

    fn best(&self, hints: &Hints) -> Result<Choice, String> {
        let Self { folders, seen, .. } = *self;
        let are_known =
            |names: &[String]| names.iter().all(|name| position(&hints.classes, name).is_some());
        let is_settled = are_known(&seen.classes);
        let not =
            |what: &str| Choice::Folders(Some(format!("the folders are the classes, not {what}")));
        let why_no_list = match self.lists.labels() {
            Ok(labels) if self.beat_the_folders(&labels) => return Ok(Choice::Other(labels)),
            Ok(labels) => return Ok(not(&labels.origin)),
            Err(NoLabels::Absent(why)) => why,
            Err(NoLabels::Refused(why)) if !folders.may_be_classes() || self.folders_fail => {
                return Err(why);
            }
            Err(NoLabels::Refused(why)) if !is_settled && self.lists.rival_the_folders() => {
                return Err(format!(
                    "{why} (or give --labels folders if the folders are the classes)"
                ));
            }
            Err(NoLabels::Refused(why)) => return Ok(not(&format!("a list ({why})"))),
        };

        if folders.may_be_classes()
            || seen.is_unclear
            || (folders == Folders::Containers && seen.is_in_split)
        {
            return Ok(Choice::Folders(None));
        }

        let labels = match names::read(self.paths, self.known) {
            Ok(labels) if self.beat_the_folders(&labels) => labels,
            Ok(_) => return Ok(Choice::Folders(None)),
            Err(why) => return Ok(Choice::Nothing(format!("{why_no_list}, and {why}"))),
        };
        let are_rivals = folders == Folders::Containers && !self.folders_fail;
        let first = labels.of_images.iter().flatten().next();
        if !are_rivals || first.is_some_and(|label| are_known(std::slice::from_ref(&label.class))) {
            return Ok(Choice::Other(labels));
        }
        if is_settled {
            return Ok(Choice::Folders(None));
        }

        let names = listed(seen.classes.iter().map(|name| format!("{}/", shown(name))));
        Err(format!(
            "the classes may be the folders ({names}) or {}; sort the files into one folder for each class (or give --labels folders or --labels names)",
            labels.origin
        ))
    }

    fn beat_the_folders(&self, labels: &Labels) -> bool {
        matches!(self.folders, Folders::Missing | Folders::Splits)
            || tells_more(labels, self.paths, self.seen, self.folders_fail, self.folders)
    }
}

fn splits_without_labels(tree: &FileTree, seen: &Seen, why: &str) -> DataError {
    let names = listed(seen.classes.iter().map(|name| format!("{}/", shown(name))));
    tree.layout_error(format!(
        "{names} look like a split, not like classes (rename them if they are classes), but \
         {why}; {ADVICE}"
    ))
}

fn judge(seen: &Seen, hints: &Hints) -> Folders {
    let names = &seen.classes;
    let splits: BTreeSet<Split> = names.iter().filter_map(|name| Split::of(name)).collect();
    let others = names.iter().filter(|name| !is_container(name)).count();
    let stems: BTreeSet<String> =
        names.iter().map(|name| name.replace(char::is_numeric, "")).collect();
    match &names[..] {
        _ if seen.has_fault => Folders::Classes,
        [only] if position(&hints.classes, only).is_some() => Folders::Classes,
        [] | [_] => Folders::Missing,
        _ if !seen.is_in_split
            && splits.contains(&Split::Train)
            && splits.len() > 1
            && others < 2 =>
        {
            Folders::Splits
        }
        _ if others == 0 => Folders::Containers,
        _ if stems.len() == 1 => Folders::Numbered,
        _ => Folders::Classes,
    }
}

/// Whether knowing the folder, or else the label, leaves more than a tenth of the other wrong. `counts` has the
/// images of each folder and label.
fn is_mixed(counts: &BTreeMap<(&str, &str), usize>, by_folder: bool) -> bool {
    let mut most = BTreeMap::<&str, usize>::new();
    for ((folder, label), count) in counts {
        let best = most.entry(if by_folder { folder } else { label }).or_default();
        *best = (*best).max(*count);
    }
    most.values().sum::<usize>() * 10 < counts.values().sum::<usize>() * 9
}

/// Whether the labels sort the images in another way than the folders, rather than rename or correct them.
fn tells_more(labels: &Labels, paths: &[Path], seen: &Seen, failed: bool, kind: Folders) -> bool {
    let folders: BTreeSet<String> = seen.classes.iter().map(|name| folded(name)).collect();
    let mut counts = BTreeMap::<(&str, &str), usize>::new();
    let mut sorted = 0;
    for (path, label) in paths.iter().zip(&labels.of_images) {
        let Some(folder) = path.folders().find(|folder| folders.contains(*folder)) else {
            continue;
        };
        sorted +=
            usize::from(label.is_some() || path.split().is_none_or(|split| split == Split::Train));
        if let Some(label) = label {
            *counts.entry((folder, &label.class)).or_default() += 1;
        }
    }

    let total: usize = counts.values().sum();
    // As where `images/` has the set, and `figures/` lies beside it.
    let are_in_containers = counts.keys().all(|(folder, _)| is_container(folder));
    total * 2 > sorted
        && (labels.are_certain || are_in_containers)
        && !counts.keys().any(|(_, label)| folders.contains(&folded(label)))
        && match kind {
            _ if are_in_containers && labels.are_certain => true,
            _ if failed || are_in_containers => is_mixed(&counts, false) || is_mixed(&counts, true),
            Folders::Numbered => is_mixed(&counts, false),
            Folders::Classes => is_mixed(&counts, false) && is_mixed(&counts, true),
            Folders::Missing | Folders::Splits | Folders::Containers => true,
        }
}
