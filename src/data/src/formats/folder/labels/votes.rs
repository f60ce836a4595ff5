//! Settles a list that has several rows for an image, as one with a row for each annotator.
//!
//! Rule: the label with the most rows wins, whatever their order. A tie gives no label.
//! Numbers and sets of labels are united instead.

use std::{borrow::Cow, collections::BTreeMap};

use super::{column::Column, list::List, targets::united, words::Path};
use crate::{
    label::collector::TargetForm,
    summary::{counted, listed},
    text::{composed, shown},
};

/// Tied images that a remark names.
const MAX_NAMED: usize = 50;

/// The rows of one image, by their label in its composed form.
type Votes<'a> = BTreeMap<String, Vec<&'a str>>;

/// What one list says of the images, by their indices.
#[derive(Default)]
pub(super) struct Verdict<'a> {
    pub(super) labels: BTreeMap<usize, Cow<'a, str>>,
    pub(super) ties: Vec<usize>,
    /// The images whose label has outvoted another.
    pub(super) majorities: Vec<usize>,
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
pub(super) fn dispute_remarks(majorities: &[&Path], ties: &[&Path]) -> Vec<String> {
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
