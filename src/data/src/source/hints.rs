//! Facts from an existing model or run that guide the reading of files.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    choices::{DateOrder, GroupBy, LabelSource, SplitRule},
    declarations::Declarations,
};
use crate::{
    column::facts::ColumnFacts,
    column::record::DomainRecord,
    conventions::Details,
    label::targets::Task,
    picture::tones::Tones,
    split::{Fingerprint, division::record::SplitPlan},
};

/// Resolves ambiguities in files as an earlier training did. Empty for a new run.
#[derive(Clone, Debug, Default)]
pub struct Hints {
    /// The name of the label column of a table, or of a list of labels.
    pub label: Option<String>,
    /// What is learnt, if the user or a model says so. Otherwise the data decides.
    pub task: Option<Task>,
    /// The columns of 0 and 1 that hold the labels. They imply a multilabel set.
    pub label_columns: Vec<String>,
    /// What stood between the labels in a training cell.
    pub label_separator: Option<char>,
    /// The names of the classes.
    pub classes: Vec<String>,
    /// How image files become bytes.
    pub tones: Option<Tones>,
    /// Whether new tones may decode JPEG files faster, and to slightly other pixels.
    pub fast_decode: bool,
    /// The columns of a table that are no inputs.
    pub ignored: Vec<String>,
    /// The columns of a table that are free text, unless a model's inputs decide that.
    pub text: TextColumns,
    /// Whether free text gives an input for each frequent word, rather than waiting for an encoder.
    pub is_bag_of_words: bool,
    /// Whether a table gets ramps, dates and its most frequent categories. Programs that name the width of their
    /// first layer rely on one input for each number.
    pub is_detailed: bool,
    /// Whether the user has said that the labels are classes, however much they look like a quantity.
    pub are_classes: bool,
    /// What gives images their labels, if the user has named it.
    pub labels: Option<LabelSource>,
    /// What names the groups of samples, if the user has named it.
    pub group_by: Option<GroupBy>,
    /// The samples that a model was trained on, according to this machine's cache.
    pub seen: Arc<BTreeSet<Fingerprint>>,
    /// The order of day and month that the user has named.
    pub date_order: Option<DateOrder>,
    /// The columns whose training cells did not show that order.
    pub unordered_dates: Vec<String>,
    /// The columns whose training cells had a percent sign.
    pub percentages: Vec<String>,
    /// What else the training has recorded of its columns.
    pub columns: ColumnFacts,
    /// The blanks, ranges and period of a table's training rows.
    pub domain: Option<DomainRecord>,
    /// How the set is split.
    pub split: SplitPlan,
    /// Whether a table's inputs are those of an initial model, so that a remark names what they leave out.
    pub has_inherited_inputs: bool,
    /// Whether the files are one machine's part of a federated run, and so may lack some of its classes.
    pub is_federated: bool,
    /// What the user has said about the columns, now or in training.
    pub declared: Declarations,
    /// Whether a model's table was read without the types that files declare.
    pub is_untyped: bool,
    /// The usual size of the number that a model has learnt. It tells `1.400` from 1,400.
    pub number_size: Option<f64>,
    /// Whether the training wrote that number with a decimal comma.
    pub has_decimal_comma: bool,
}

/// Which columns are read as free text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum TextColumns {
    /// None: they are categories, or are left out.
    #[default]
    None,
    /// The columns that look like text.
    Detected,
    /// The user has asked for text, so columns of recurring sentences count too.
    Required,
    /// The columns with these names.
    Named(Vec<String>),
}

impl Details {
    /// Records what the user has chosen, so that the same files give the same set again.
    pub(crate) fn record_choices(&mut self, hints: &Hints) {
        self.labels = hints.labels;
        self.group_by.clone_from(&hints.group_by);
        self.declared.clone_from(&hints.declared);
    }
}

impl Hints {
    /// These hints, with what a training has recorded of its files.
    #[must_use]
    pub fn with_details(self, details: &Details) -> Self {
        let may_be_multilabel = self.task.is_none_or(|task| task == Task::Multilabel);
        let restores_columns = may_be_multilabel && self.label_columns.is_empty();
        Self {
            label_columns: if restores_columns {
                details.label_columns.clone()
            } else {
                self.label_columns
            },
            label_separator: self.label_separator.or(details.label_separator),
            labels: self.labels.or(details.labels),
            group_by: self.group_by.or_else(|| details.group_by.clone()),
            unordered_dates: details.unordered_dates.clone(),
            percentages: details.percentages.clone(),
            columns: details.columns.clone(),
            declared: details.declared.clone(),
            domain: details.domain.clone(),
            has_decimal_comma: details.has_decimal_comma,
            ..self
        }
    }

    /// The task, unless the data decides it.
    pub(crate) fn named_task(&self) -> Option<Task> {
        if self.label_columns.is_empty() { self.task } else { Some(Task::Multilabel) }
    }

    /// Whether classes are learnt, unless the data turns out to have a quantity.
    pub(crate) fn expects_classes(&self) -> bool {
        self.named_task().is_none_or(|task| task.is_classification())
    }

    /// Whether the user has said that the labels are classes. The task of a model says nothing beyond its classes.
    pub(crate) fn insists_on_classes(&self) -> bool {
        self.are_classes || (self.task == Some(Task::Classification) && self.classes.is_empty())
    }

    /// Whether a column that is refused as a quantity is learnt as a number instead.
    pub(crate) fn may_choose_regression(&self) -> bool {
        self.named_task().is_none() && self.refuses_quantities()
    }

    pub(crate) fn with_task(&self, task: Task) -> Self {
        Self { task: Some(task), ..self.clone() }
    }

    /// Whether the files are read for a model that does not learn from them.
    pub(crate) fn tests_model(&self) -> bool {
        !self.classes.is_empty() && !self.has_inherited_inputs
    }

    /// The name of the number that a model has learnt, and its size in training.
    pub(crate) fn target_size(&self) -> Option<(String, f64)> {
        self.classes.first().cloned().zip(self.number_size)
    }

    /// What messages call the quality of a model.
    pub(crate) fn score_name(&self) -> &'static str {
        if self.expects_classes() { "accuracy" } else { "score" }
    }

    /// Whether groups are held out by their own hashes, rather than by rank.
    pub(crate) fn splits_stably(&self) -> bool {
        self.split.rule == SplitRule::Stable
    }

    /// Whether labels that look like a quantity are refused. A model's classes settle the question.
    pub(crate) fn refuses_quantities(&self) -> bool {
        self.expects_classes() && !self.insists_on_classes() && self.classes.is_empty()
    }
}
