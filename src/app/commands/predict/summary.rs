//! The counts with which `predict` ends.

use std::cmp::Reverse;

use crate::{
    data::counted,
    text::{shown, thousands},
};

/// Rarer classes are only counted.
const MAX_LISTED: usize = 200;

pub(super) struct Summary {
    answered: usize,
    by_label: Vec<u64>,
    unsure: u64,
}

impl Summary {
    pub(super) fn new(classes: usize) -> Self {
        Self { answered: 0, by_label: vec![0; classes], unsure: 0 }
    }

    pub(super) fn add(&mut self, labels: &[usize], is_unsure: bool) {
        self.answered += 1;
        labels.iter().for_each(|label| self.by_label[*label] += 1);
        self.unsure += u64::from(is_unsure);
    }

    pub(super) fn answered(&self) -> usize {
        self.answered
    }

    pub(super) fn in_words(&self, names: &[String], unreadable: u64, computed: usize) -> String {
        let mut classes =
            Vec::from_iter(names.iter().zip(&self.by_label).filter(|(_, count)| **count > 0));
        classes.sort_by_key(|(_, count)| Reverse(**count));
        let listed = classes
            .iter()
            .take(MAX_LISTED)
            .map(|(name, count)| format!("{} ({})", shown(name), thousands(**count)));
        let rest = (classes.len() > MAX_LISTED)
            .then(|| counted(classes.len() - MAX_LISTED, "rarer class"));
        let colon = if classes.is_empty() { "" } else { ": " };
        let mut text = format!(
            "{}{colon}{}; {} of them unsure; {} unreadable",
            counted(self.answered(), "answer"),
            Vec::from_iter(listed.chain(rest)).join(", "),
            thousands(self.unsure),
            thousands(unreadable),
        );
        if computed < self.answered() {
            text +=
                &format!("; {} from the journal", thousands((self.answered() - computed) as u64));
        }
        text
    }
}
