//! Reads the lists beside the images, and joins what they say.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    assembly::{Label, Labels},
    column::{Column, LabelError},
    list::{List, MAX_SUBJECT_COLUMNS, is_certain},
    matching::Finder,
    table::Table,
    targets::{Quantity, common_target},
    votes::{self, Verdict},
    words::Path,
};
use crate::{
    error::DataError,
    formats::{folder::listing::ListedFile, tree::FileTree},
    label::{splits::Split, targets::Task},
    limits::MAX_SAMPLES,
    source::hints::Hints,
    split::subjects::ListColumn,
    summary::{counted, listed},
    text::{NameIndex, composed, shown},
};

/// Rows in all lists together.
const MAX_ENTRIES: usize = 4 * MAX_SAMPLES;

/// The lists that name images.
pub(super) struct Lists<'a> {
    lists: Vec<List<'a>>,
    images: &'a [Path],
    hints: &'a Hints,
    /// Why the other files are none.
    reasons: BTreeSet<String>,
}

/// Why lists give no labels.
pub(super) enum NoLabels {
    /// None of them has any.
    Absent(String),
    /// They have some, but ambiguous ones. The text also says what to do.
    Refused(String),
}

impl<'a> Lists<'a> {
    pub(super) fn read(
        tree: &FileTree,
        files: &[ListedFile],
        paths: &'a [Path],
        images: &'a [Path],
        folders: &[String],
        hints: &'a Hints,
    ) -> Result<Self, DataError> {
        let mut all = Self { lists: Vec::new(), images, hints, reasons: BTreeSet::new() };
        if files.is_empty() || images.is_empty() {
            all.reasons.insert("there is no list of labels".to_owned());
            return Ok(all);
        }
        let finder = Finder::new(images);
        let folders = NameIndex::new(folders);
        let locations: Vec<_> = files.iter().map(|file| &file.location).collect();
        let task = hints.named_task().unwrap_or_default();
        let mut entries = 0;
        tree.read(&locations, &mut |at, bytes| {
            let table = bytes
                .map_err(|_| "is damaged or too large".to_owned())
                .and_then(|bytes| Table::read(bytes, task));
            match table.and_then(|table| List::of(&table, &paths[at], &finder, &folders, hints)) {
                Ok(list) => {
                    entries += list.entries.len();
                    all.lists.push(list);
                }
                Err(why) => drop(all.reasons.insert(format!("{} {why}", shown(&paths[at].text)))),
            }
            entries <= MAX_ENTRIES
        })?;
        if entries > MAX_ENTRIES {
            let reason = "its lists have too many rows; keep only one of them";
            return Err(tree.choice_error(reason.to_owned()));
        }
        // An archive gives its files in any order.
        all.lists.sort_by_key(|list| &list.path.text);
        Ok(all)
    }

    pub(super) fn labels(&self) -> Result<Labels, NoLabels> {
        let chosen = choose(&self.lists).map_err(NoLabels::Refused)?;
        if chosen.is_empty() {
            let mut reasons = self.reasons.clone();
            let names = self.lists.iter().map(List::name);
            let wanted = match self.hints.named_task().unwrap_or_default() {
                Task::Classification => "classes",
                Task::Multilabel => "labels",
                Task::Regression => "numbers",
            };
            reasons.extend(names.map(|name| format!("{name} has no column of {wanted}")));
            return Err(NoLabels::Absent(listed(reasons.into_iter())));
        }
        join(&chosen, self.images, self.hints).map_err(NoLabels::Refused)
    }

    /// The columns that may name subjects, with a cell for each of these images.
    pub(super) fn subject_columns(&self, images: &[Option<usize>]) -> Vec<ListColumn> {
        let mut joined: Vec<ListColumn> = Vec::new();
        for list in &self.lists {
            for ListColumn { name, is_subject, is_id, cells } in &list.subjects {
                if joined.len() < MAX_SUBJECT_COLUMNS
                    && joined.iter().all(|column| column.name != *name)
                {
                    let cells = vec![None; self.images.len()];
                    joined.push(ListColumn {
                        name: name.clone(),
                        is_subject: *is_subject,
                        is_id: *is_id,
                        cells,
                    });
                }
                let Some(column) = joined.iter_mut().find(|column| column.name == *name) else {
                    continue;
                };
                for (entry, cell) in list.entries.iter().zip(cells) {
                    column.cells[entry.image].clone_from(cell);
                }
            }
        }
        for column in &mut joined {
            column.cells = images.iter().map(|image| column.cells[(*image)?].clone()).collect();
        }
        joined
    }

    /// Names the columns that give the labels.
    pub(super) fn columns(&self) -> String {
        column_names(&choose(&self.lists).unwrap_or_default())
    }

    /// What regression could learn from these lists, unless one for training has other labels.
    pub(super) fn quantity(&self) -> Option<Quantity> {
        let mut others =
            self.lists.iter().filter(|list| list.quantity.is_none() && !list.is_test());
        if others.any(|list| list.column.is_ok() || is_certain(&list.column)) {
            return None;
        }
        self.lists.iter().find_map(|list| list.quantity)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lists.is_empty()
    }

    /// The files in a test folder, or else in one for validation, with the class folders that lists give them.
    pub(super) fn tests_for_folders(&self) -> BTreeMap<usize, usize> {
        let rows = self.lists.iter().flat_map(|list| list.entries.iter().zip(&list.folder_labels));
        let labelled = rows.filter_map(|(entry, class)| Some((entry.image, (*class)?)));
        let last = labelled.clone().filter_map(|(image, _)| self.images[image].split()).max();
        labelled
            .filter(|(image, _)| last > Some(Split::Train) && self.images[*image].split() == last)
            .collect()
    }

    /// Whether one says that it has labels, and these are not the names of the folders.
    pub(super) fn rival_the_folders(&self) -> bool {
        self.lists.iter().any(|list| is_certain(&list.column) && !list.names_folders)
    }
}

/// The lists that have labels. Others describe the images, name the classes, or wait for answers.
fn choose<'a>(lists: &'a [List<'a>]) -> Result<Vec<(&'a List<'a>, &'a Column)>, String> {
    let (tests, others): (Vec<_>, Vec<_>) = lists.iter().partition(|list| list.is_test());
    let has_certain = others.iter().any(|list| is_certain(&list.column));
    let mut chosen: Vec<(&List<'_>, &Column)> = Vec::new();
    let mut known = BTreeSet::new();
    for list in
        others.into_iter().filter(|list| is_certain(&list.column) || !has_certain).chain(tests)
    {
        let is_extra = list.is_test() && !known.is_empty();
        match &list.column {
            Ok(column) => {
                let own: BTreeSet<_> =
                    column.labels.iter().filter(|label| !label.is_empty()).collect();
                // One label for all test images stands in for the answers.
                let classes = if column.target.is_some() { 1 } else { known.len() };
                let is_blank = own.len() == 1 && column.labels.len() > 2 * classes;
                let is_same = chosen.iter().any(|(_, other)| other.name == column.name);
                let is_other = !is_same && (!column.is_certain || own.is_disjoint(&known));
                if !(own.is_empty() || (is_extra && (is_blank || is_other))) {
                    if !list.is_test() {
                        known.extend(own);
                    }
                    chosen.push((list, column));
                }
            }
            Err(LabelError::NoLabels) => {}
            Err(LabelError::Unclear(_)) if is_extra => {}
            Err(LabelError::Unclear(why) | LabelError::Unusable(why)) => {
                return Err(format!("{} {why}", list.name()));
            }
        }
    }
    Ok(chosen)
}

fn column_names(lists: &[(&List<'_>, &Column)]) -> String {
    listed(BTreeSet::from_iter(lists.iter().map(|(_, column)| column.name.clone())).into_iter())
}

/// What the lists say of one image.
#[derive(Clone)]
struct Claim {
    label: String,
    split: Option<Split>,
    lacks_split: bool,
    /// The first list that has it.
    list: usize,
}

fn join(lists: &[(&List<'_>, &Column)], images: &[Path], hints: &Hints) -> Result<Labels, String> {
    let target = common_target(&Vec::from_iter(lists.iter().map(|(_, column)| *column)), hints);
    let mut claims: Vec<Option<Claim>> = vec![None; images.len()];
    let mut majorities = BTreeSet::new();
    let mut ties = BTreeSet::new();
    for (at, (list, column)) in lists.iter().enumerate() {
        let verdict =
            Verdict::of(list, column, target.as_ref().map(|target| &target.form), images)?;
        majorities.extend(verdict.majorities);
        ties.extend(verdict.ties);
        let rows = list.entries.iter().zip(&column.labels);
        for (entry, _) in rows.filter(|(_, label)| !label.is_empty()) {
            let Some(label) = verdict.labels.get(&entry.image).map(|label| &**label) else {
                continue;
            };
            let first =
                || Claim { label: label.to_owned(), split: None, lacks_split: false, list: at };
            let claim = claims[entry.image].get_or_insert_with(first);
            claim.split = claim.split.max(entry.split);
            claim.lacks_split |= entry.lacks_split;
            if composed(&claim.label) != composed(label) {
                let [image, first, label] =
                    [images[entry.image].text.as_str(), &claim.label, label].map(shown);
                let (first_list, _) = lists[claim.list];
                let one = first_list.name();
                let other = list.name();
                return Err(format!(
                    "the lists disagree: {image} has the label {first} in {one}, and {label} \
                     in {other}; correct or remove one of them"
                ));
            }
        }
    }
    // Another list may have settled a tie.
    ties.retain(|image| claims[*image].is_none());
    let paths =
        |indices: BTreeSet<usize>| Vec::from_iter(indices.into_iter().map(|at| &images[at]));
    let disputes = votes::dispute_remarks(&paths(majorities), &paths(ties));
    let of_images = claims.into_iter().zip(images).map(|(claim, path)| {
        let Claim { label, split, lacks_split, .. } = claim?;
        let split = split.or(path.split()).or((!lacks_split).then_some(Split::Train));
        Some(Label { class: label, split })
    });
    let names = lists.iter().map(|(list, _)| list.name());
    let missing: usize = lists.iter().map(|(list, _)| list.missing).sum();
    let missing = (missing > 0).then(|| format!("no file is here for {}", counted(missing, "row")));
    let remarks = lists.iter().flat_map(|(list, _)| {
        list.remarks.iter().map(|remark| format!("{}: {remark}", list.name()))
    });
    Ok(Labels {
        of_images: of_images.collect(),
        target,
        origin: format!("{} of {}", column_names(lists), listed(names)),
        are_certain: lists.iter().all(|(_, column)| column.is_certain),
        lists: lists.len(),
        remarks: remarks.chain(missing).chain(disputes).collect(),
    })
}
