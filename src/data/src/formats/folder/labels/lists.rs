//! Reads the lists beside the images, and joins what they say.
//!
//! Settles a list that has several rows for an image, as one with a row for each annotator.
//! Rule: the label with the most rows wins, whatever their order. A tie gives no label.
//! Numbers and sets of labels are united instead.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use super::{
    assembly::{Label, Labels},
    column::{Column, LabelError, Quantity, common_target, united},
    list::{List, MAX_SUBJECT_COLUMNS, Table, is_certain},
    matching::{Finder, Path},
};
use crate::{
    error::DataError,
    formats::{folder::listing::ListedFile, tree::FileTree},
    label::{collector::TargetForm, splits::Split, targets::Task},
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
        let mut entries = 0;
        tree.read(&locations, &mut |at, bytes| {
            let table = bytes
                .map_err(|_| "is damaged or too large".to_owned())
                .and_then(|bytes| Table::read(bytes, hints));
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
    let disputes = dispute_remarks(&paths(majorities), &paths(ties));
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

/// Tied images that a remark names.
const MAX_NAMED: usize = 50;

/// The rows of one image, by their label in its composed form.
type Votes<'a> = BTreeMap<String, Vec<&'a str>>;

/// What one list says of the images, by their indices.
#[derive(Default)]
pub(super) struct Verdict<'a> {
    pub(super) labels: BTreeMap<usize, Cow<'a, str>>,
    ties: Vec<usize>,
    /// The images whose label has outvoted another.
    majorities: Vec<usize>,
}

impl<'a> Verdict<'a> {
    /// Refuses a list whose rows are not votes, but name several things in one image.
    pub(super) fn of(
        list: &List<'_>,
        column: &'a Column,
        form: Option<&TargetForm>,
        images: &[Path],
    ) -> Result<Self, String> {
        let mut rows: Vec<(usize, &str)> = list
            .entries
            .iter()
            .zip(&column.labels)
            .map(|(entry, label)| (entry.image, label.as_str()))
            .collect();
        rows.retain(|(_, label)| !label.is_empty());
        rows.sort_by_key(|(image, _)| *image);

        let mut verdict = Self::default();
        let mut first_dispute = None;
        for rows in rows.chunk_by(|(one, _), (other, _)| one == other) {
            let (image, _) = rows[0];
            if let Some(form) = form {
                verdict
                    .labels
                    .insert(image, united(rows.iter().map(|(_, cell)| *cell), form).into());
                continue;
            }
            let mut votes = Votes::new();
            for (_, label) in rows {
                votes.entry(composed(label)).or_default().push(label);
            }
            let winner = winner(&votes);
            verdict.labels.extend(winner.map(|label| (image, label.into())));
            if votes.len() > 1 {
                first_dispute.get_or_insert((image, votes));
                match winner {
                    Some(_) => verdict.majorities.push(image),
                    None => verdict.ties.push(image),
                }
            }
        }

        let is_multi_label = !list.may_have_votes || verdict.ties.len() > verdict.labels.len();
        let (Some((image, votes)), true) = (first_dispute, is_multi_label) else {
            return Ok(verdict);
        };

        Err(format!(
            "{} gives {} several labels ({}), where a file has one class; keep one label for each, or learn them all (--task multilabel)",
            list.name(),
            shown(&images[image].text),
            listed(votes.keys().map(|label| shown(label).into_owned()))
        ))
    }
}

fn winner<'a>(votes: &Votes<'a>) -> Option<&'a str> {
    let most = votes.values().map(Vec::len).max()?;
    let mut leaders = votes.values().filter(|rows| rows.len() == most);
    match (leaders.next(), leaders.next()) {
        (Some(only), None) => Some(only[0]),
        _ => None,
    }
}

/// Names the images on which rows disagree.
fn dispute_remarks(majorities: &[&Path], ties: &[&Path]) -> Vec<String> {
    let mut remarks = Vec::new();
    if !majorities.is_empty() {
        let count = counted(majorities.len(), "file");
        let names = listed(majorities.iter().map(shown_name));
        remarks.push(format!("the majority decides for {count} whose rows disagree: {names}"));
    }
    if !ties.is_empty() {
        let count = counted(ties.len(), "file");
        let names = ties.iter().take(MAX_NAMED).map(shown_name).collect::<Vec<_>>().join(", ");
        let more = if ties.len() > MAX_NAMED { " and others" } else { "" };
        remarks.push(format!(
            "{count} without a label for a tie between labels (add a row to decide): {names}{more}"
        ));
    }
    remarks
}

fn shown_name(image: &&Path) -> String {
    shown(&image.text).into_owned()
}
