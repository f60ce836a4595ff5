//! The columns of 0 and 1 that hold the labels of a multilabel set.

use std::collections::BTreeSet;

use super::{Candidates, LabelChoice};
use crate::{formats::table::targets::TargetColumns, label::targets::Task, summary::listed_names};

impl Candidates<'_> {
    /// The last columns, if several have only 0 and 1 and no other is known to have the labels.
    pub(super) fn trailing_flags(&self) -> Option<Vec<usize>> {
        if self.is_named || self.is_for_model || self.hints.named_task() != Some(Task::Multilabel) {
            return None;
        }
        let cells = self.sheet.as_cells();
        let settled = self.settled.map(|(column, _)| column);
        let columns = BTreeSet::from_iter(self.free.iter().copied().chain(settled));
        let flags = Vec::from_iter(
            columns.into_iter().rev().take_while(|column| cells.is_label_flag(*column)),
        );
        (flags.len() > 1 && settled.is_none_or(|column| flags.contains(&column))).then_some(flags)
    }

    pub(super) fn with_flags(mut self, flags: Vec<usize>) -> LabelChoice {
        let targets = TargetColumns::flags(self.sheet, flags);
        self.unused.extend(targets.columns.iter().map(|column| (*column, "it is a label")));
        let names = Vec::from_iter(
            targets.columns.iter().map(|column| self.sheet.names()[*column].clone()),
        );
        let advice = if self.is_named { "" } else { " (--target chooses others)" };
        LabelChoice {
            column: targets.columns[0],
            targets: Some(targets),
            remark: format!("labels: the columns of 0 and 1 {}{advice}", listed_names(&names)),
            doubt: None,
            split: self.split,
            unused: self.unused,
        }
    }
}
