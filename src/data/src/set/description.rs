//! A set and what is learnt from it, in words.

use super::{Data, Split, sample_kind::SampleKind};
use crate::{
    label::targets::{Targets, Task},
    source::remark::Remark,
    summary::{counted, describe_set, found_line, listed_names, rounded},
};

impl Data {
    /// A one-line summary of the files that were read and left out; `None` for a generated set.
    pub fn found(&self) -> Option<String> {
        (!self.is_drawn()).then(|| self.describe(Some(self.sample_kind())))
    }

    /// The summary of photos whose size is still open.
    #[doc(hidden)]
    pub fn found_without_size(&self) -> String {
        self.describe(None)
    }

    /// As in "10 classes", "48 labels" or "the number `price`".
    #[doc(hidden)]
    pub fn target_in_words(&self) -> String {
        let names = self.names();
        match self.task() {
            Task::Classification => counted(names.len(), "class"),
            Task::Multilabel => counted(names.len(), "label"),
            Task::Regression => format!("the number `{}`", listed_names(names)),
        }
    }

    /// Names the number or the labels that do not vary in the training split.
    pub(crate) fn constant_target_remark(&self) -> Option<Remark> {
        let targets = self.train_split().targets()?;
        let names = self.names().iter().enumerate();
        let constant = names.filter(|(output, _)| targets.is_constant(*output));
        let constant = Vec::from_iter(constant.map(|(_, name)| name.clone()));
        if constant.is_empty() {
            return None;
        }
        let found = if self.task() == Task::Regression {
            let target = self.target_in_words();
            format!("{target} is the same in all training samples, so the model cannot learn it")
        } else {
            let labels = listed_names(&constant);
            format!(
                "some labels ({labels}) are on all training samples or on none, \
                 so the model cannot learn them"
            )
        };
        Some(Remark::Doubt(format!("{found} (add samples that differ)")))
    }

    fn describe(&self, kind: Option<SampleKind>) -> String {
        let shape = &self.shape();
        let target = self.target_in_words();
        let all = self.content.splits.iter().filter_map(Split::targets);
        let learnt = match self.task() {
            Task::Classification => {
                return describe_set(shape, self.table(), kind, self.names(), self.remarks());
            }
            Task::Multilabel => {
                let labels: u64 = all.map(Targets::label_count).sum();
                let mean = labels as f64 / self.sample_count().max(1) as f64;
                format!("{target} (multilabel), {mean:.1} a sample: {}", listed_names(self.names()))
            }
            Task::Regression => {
                let (mut least, mut most) = (f64::INFINITY, f64::NEG_INFINITY);
                for number in all.flat_map(Targets::numbers) {
                    least = least.min(number);
                    most = most.max(number);
                }
                let [least, most] = [least, most].map(rounded);
                format!("{target} (regression), from {least} to {most}")
            }
        };
        found_line(shape, self.table(), kind, &learnt, self.remarks())
    }
}
