//! From the task of a data set to the target of a network, and the settings that only classes have.

use super::{
    Classifier, Placement, Preset, Problem, Spec, SpecBuilder, SpecError, Task, check::require,
    name_of,
};
use crate::{
    data::Data,
    ff::{LabelSet, Negatives, NumberScale, Objective, Target},
};

/// A target is fitted to at most this many values, from all over the training split.
const MAX_FITTED: usize = 1 << 21;

/// Still without a calibration.
pub(crate) fn fit_target(data: &Data) -> Target {
    let train = data.train_split();
    let step = train.count().saturating_mul(data.shape().classes).div_ceil(MAX_FITTED).max(1);
    let values = || train.values((0..train.count()).step_by(step));
    match data.task() {
        Task::Multilabel => Target::Labels(LabelSet::fit(&values())),
        Task::Regression if train.count() > 0 => Target::Number(NumberScale::fit(&values())),
        Task::Classification | Task::Regression | _ => Target::Class,
    }
}

impl Spec {
    /// What its model predicts.
    #[must_use]
    pub fn task(&self) -> Task {
        match self.target() {
            Target::Labels(_) => Task::Multilabel,
            Target::Number(_) => Task::Regression,
            Target::Class | _ => Task::Classification,
        }
    }

    pub(crate) fn target(&self) -> &Target {
        self.network.target()
    }

    pub(crate) fn set_target(&mut self, target: Target) {
        self.network.layers.set_target(target);
    }

    /// Whether the heads of the `initial` model fit this run.
    pub(crate) fn has_outputs_of(&self, initial: &Self) -> bool {
        let names = |spec: &Self| spec.form.names(spec.network.classes);
        names(self) == names(initial) && initial.target().can_continue_with(self.target())
    }
}

impl SpecBuilder {
    /// That of `--task`, or the one that several label columns imply.
    pub(crate) fn typed_task(&self) -> Option<Task> {
        self.task.or(self.label_columns.as_ref().map(|_| Task::Multilabel))
    }

    /// Refuses the settings that do not fit a task. It needs no data, so it comes before any work.
    pub(crate) fn check_for_task(&self, task: Task) -> Result<(), SpecError> {
        let name = name_of(&task);
        require(
            self.task.is_none_or(|typed| typed == task),
            "task",
            self.task.map(|typed| name_of(&typed)).unwrap_or_default(),
            Problem::Task,
        )?;
        let has_one_target = self.target.is_none() && task == Task::Multilabel;
        require(
            self.label_columns.is_none() || has_one_target,
            "task",
            &name,
            Problem::SeveralTargets,
        )?;
        if task == Task::Classification {
            return Ok(());
        }
        let for_classes = [
            ("objective", self.objective == Some(Objective::Goodness)),
            ("classifier", self.classifier == Some(Classifier::Goodness)),
            ("negatives", self.negatives.is_some_and(|negatives| negatives != Negatives::None)),
            ("recipe", self.recipe == Some(Preset::Paper)),
            ("placement", self.placement == Some(Placement::Federated)),
            ("balance", self.balance == Some(true)),
            ("adjust_logits", self.adjust_logits == Some(true)),
            ("label_smoothing", self.label_smoothing.is_some_and(|share| share != 0.0)),
            ("classes", self.classes.is_some()),
        ];
        let typed = self.by_flag();
        for_classes.into_iter().try_for_each(|(setting, is_set)| {
            let value = typed.get(&setting.replace('_', "-")).map_or("", String::as_str);
            require(!is_set, setting, value, Problem::ForClasses { task: name.clone() })
        })
    }
}
