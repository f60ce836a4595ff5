//! Facts from an existing model or run that guide the reading of files.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    choices::{DateOrder, GroupBy, LabelSource, SplitRule},
    declarations::Declarations,
};
use crate::{
    compat::{Behaviour, Rules},
    conventions::Details,
    key::option_key,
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
    /// The version whose choice of samples to follow.
    pub rules: Rules,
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
            declared: details.declared.clone(),
            has_decimal_comma: details.has_decimal_comma,
            ..self
        }
    }

    /// The hints' part of the key of a cached set of images. With the ranked rule, it is that of version 0.5.0.
    /// The rest of the split is in the stamp, so that each continued run replaces the set of the one before.
    pub fn cache_key(&self) -> String {
        let Self {
            label,
            task: _,
            label_columns,
            label_separator,
            classes,
            tones,
            rules,
            ignored,
            is_detailed,
            are_classes,
            labels,
            group_by,
            seen,
            date_order,
            unordered_dates,
            percentages,
            split,
            has_inherited_inputs: _,
            is_federated: _,
            fast_decode: _,
            text: _,
            is_bag_of_words: _,
            declared,
            is_untyped: _,
            number_size: _,
            has_decimal_comma: _,
        } = self;

        let tones = option_key(tones.as_ref().map(Tones::key));
        let rules = rules.key();
        let declared = declared.key();
        let labels = option_key(labels.map(LabelSource::key));
        let group_by = option_key(group_by.as_ref().map(GroupBy::key));
        let date_order = option_key(date_order.map(DateOrder::key));
        let rule = if split.rule == SplitRule::Stable { " stable" } else { "" };
        let task = match self.named_task() {
            None | Some(Task::Classification) => String::new(),
            Some(task) => format!(" {} {label_columns:?} {label_separator:?}", task.name()),
        };
        format!(
            "Hints {{ label: {label:?}, classes: {classes:?}, tones: {tones}, rules: {rules}, \
             ignored: {ignored:?}, is_detailed: {is_detailed}, are_classes: {are_classes}, labels: {labels}, \
             group_by: {group_by}, seen: {seen:?}, date_order: {date_order}, \
             unordered_dates: {unordered_dates:?}, percentages: {percentages:?} }}{rule}{task}{declared}"
        )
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
        self.behaviour().chooses_regression
            && self.named_task().is_none()
            && self.refuses_quantities()
    }

    pub(crate) fn with_task(&self, task: Task) -> Self {
        Self { task: Some(task), ..self.clone() }
    }

    /// Whether a table keeps the types that its file declares. Commands that spell out a run keep their ids instead.
    pub(crate) fn keeps_types(&self) -> bool {
        self.behaviour().keeps_declared_types && !self.is_untyped && !self.split.is_unrecorded
    }

    /// Whether the files are read for a model that does not learn from them.
    pub(crate) fn tests_model(&self) -> bool {
        !self.classes.is_empty() && !self.has_inherited_inputs
    }

    /// The name of the number that a model has learnt, and its size in training.
    pub(crate) fn target_size(&self) -> Option<(String, f64)> {
        let is_used = self.behaviour().reads_whole_targets;
        self.classes.first().cloned().zip(self.number_size).filter(|_| is_used)
    }

    /// Whether rows with equal inputs stay together. Runs with the ranked split keep their groups, and so their ids.
    pub(crate) fn groups_by_inputs(&self) -> bool {
        self.behaviour().has_one_grouping && self.splits_stably()
    }

    /// What messages call the quality of a model.
    pub(crate) fn score_name(&self) -> &'static str {
        if self.expects_classes() { "accuracy" } else { "score" }
    }

    pub(crate) fn behaviour(&self) -> &'static Behaviour {
        self.rules.behaviour()
    }

    /// Whether groups are held out by their own hashes, rather than by rank.
    pub(crate) fn splits_stably(&self) -> bool {
        self.behaviour().has_stable_split && self.split.rule == SplitRule::Stable
    }

    /// Whether numbers order the rows by value. Runs with the ranked split keep their order, and so their ids.
    pub(crate) fn may_reorder(&self) -> bool {
        self.behaviour().orders_rows_by_value && self.split.rule == SplitRule::Stable
    }

    /// Whether labels that look like a quantity are refused. A model's classes settle the question.
    pub(crate) fn refuses_quantities(&self) -> bool {
        self.behaviour().refuses_quantities
            && self.expects_classes()
            && !self.insists_on_classes()
            && self.classes.is_empty()
    }
}
