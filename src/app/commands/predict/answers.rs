//! Prints predictions as text or JSON, and their summary.

use std::{
    cmp::Reverse,
    io::{self, IsTerminal as _},
};

use ndarray::ArrayView1;
use serde_json::json;

use super::column_notes::ColumnNotes;
use crate::{
    app::{
        cli::PredictArgs,
        view::{self, Counter, complain},
    },
    data::{RowNote, counted},
    model::{AnswerForm, Model, Outputs, Prediction, UNLIKE},
    text::{shown, thousands},
};

/// The output format, and the counts so far.
pub(super) struct Answers {
    form: AnswerForm,
    json: bool,
    /// Whether the answers go to a file instead of being printed as text.
    is_quiet: bool,
    /// Whether a table's rows get their objects, which name their own flaws.
    has_json_rows: bool,
    /// Whether the folders show the answers, and which photos are unfamiliar.
    is_sorted: bool,
    min_confidence: f32,
    counter: Counter,
    summary: Summary,
    failed: u64,
}

impl Answers {
    pub(super) fn new(model: &Model, args: &PredictArgs, counter: Counter) -> Self {
        Self {
            summary: Summary::new(model.spec.network.classes),
            form: AnswerForm::new(&model.spec, args.top.map(usize::from)),
            json: args.json,
            is_quiet: args.out.is_some() || args.outputs.is_some(),
            has_json_rows: args.json && args.outputs.is_none(),
            is_sorted: args.sort.is_some(),
            min_confidence: args.min_confidence,
            counter,
            failed: 0,
        }
    }

    pub(super) fn form(&self) -> &AnswerForm {
        &self.form
    }

    pub(super) fn count(&mut self, row: ArrayView1<'_, f32>, is_unfamiliar: bool) {
        let labels = self.form.answer(row);
        let is_unsure = self.form.confidence(row).is_some_and(|own| own < self.min_confidence);
        self.summary.add(&labels, is_unfamiliar || is_unsure);
    }

    /// A script that reads the answers gets no summary. Nor does a mere sorting, which counts its folders.
    pub(super) fn print_summary(&self, computed: usize) {
        let is_wanted = self.is_quiet || (!self.is_sorted && io::stderr().is_terminal());
        if is_wanted && !self.json && self.summary.answered > 1 {
            self.remark(&self.summary.in_words(self.form.names(), self.failed, computed));
        }
    }

    pub(super) fn remark(&self, text: &str) {
        self.counter.above(|| view::remark(text));
    }

    pub(super) fn complain(&self, text: &str) {
        self.counter.above(|| complain(text));
    }

    pub(super) fn print_photo(&mut self, name: &str, prediction: &Prediction) {
        self.count((&prediction.probabilities).into(), prediction.is_out_of_distribution);
        if self.json || !self.is_sorted {
            let note = prediction.is_out_of_distribution.then_some(UNLIKE);
            self.print(name, prediction.into(), None, note);
        }
    }

    /// `number` counts the records from 1. `line` is `None` for a text file.
    pub(super) fn print_row(
        &self,
        name: impl Fn() -> String,
        number: u64,
        outputs: Outputs<'_>,
        line: Option<usize>,
    ) {
        if self.has_json_rows || (self.json && line.is_none()) {
            self.print(&name(), outputs, line, outputs.note.and_then(RowNote::in_words).as_deref());
        } else if !self.is_quiet {
            self.print(&name(), outputs, line, None);
        }

        // The array of `--outputs` has no place for the mark.
        if self.json && !self.has_json_rows && outputs.is_guess() {
            let mark = json!({ "row": number, "guess": true, "note": outputs.reason() });
            self.counter.line(&mark.to_string());
        }
    }

    pub(super) fn print_notes(&self, notes: ColumnNotes) {
        if !self.has_json_rows {
            for note in notes.in_words() {
                self.complain(&note);
            }
        }
    }

    /// `number` is the line of a table's row. The `note` is on unreadable cells, or on a sample unlike the training's.
    pub(super) fn print(
        &self,
        sample: &str,
        outputs: Outputs<'_>,
        number: Option<usize>,
        note: Option<&str>,
    ) {
        if !self.json {
            if let Some(note) = note {
                self.remark(&format!("{sample}: {note}"));
            }
            if !self.is_quiet {
                self.counter.line(&format!("{sample}: {}", self.form.in_words(outputs)));
            }
            return;
        }
        let mut answer = self.form.to_json(outputs);
        answer["file"] = sample.into();
        if let Some(number) = number {
            answer["line"] = number.into();
        }
        if let Some(note) = note {
            answer["note"] = note.into();
        }
        self.counter.line(&answer.to_string());
    }

    /// Prints a record that holds no sample, which is no failure.
    pub(super) fn print_unanswered(&self, row: &str, number: usize, reason: &str) {
        if self.has_json_rows {
            self.counter.line(&json!({ "file": row, "line": number, "error": reason }).to_string());
        } else if !self.is_quiet {
            self.counter.line(&format!("{row}: no answer: {reason}"));
        }
    }

    pub(super) fn fail(&mut self, file: &str, reason: &str) {
        self.failed += 1;
        if self.json {
            self.counter.line(&json!({ "file": file, "error": reason }).to_string());
        } else {
            self.complain(reason);
        }
    }

    pub(super) fn has_photos(&self) -> bool {
        self.summary.answered > 0
    }

    pub(super) fn failed(&self) -> u64 {
        self.failed
    }
}

/// The most classes that the summary names. Rarer ones are only counted.
const MAX_LISTED: usize = 200;

/// The counts with which `predict` ends.
struct Summary {
    answered: usize,
    by_label: Vec<u64>,
    unsure: u64,
}

impl Summary {
    fn new(classes: usize) -> Self {
        Self { answered: 0, by_label: vec![0; classes], unsure: 0 }
    }

    fn add(&mut self, labels: &[usize], is_unsure: bool) {
        self.answered += 1;
        for &label in labels {
            self.by_label[label] += 1;
        }
        self.unsure += u64::from(is_unsure);
    }

    fn in_words(&self, names: &[String], unreadable: u64, computed: usize) -> String {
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
            counted(self.answered, "answer"),
            Vec::from_iter(listed.chain(rest)).join(", "),
            thousands(self.unsure),
            thousands(unreadable),
        );
        if computed < self.answered {
            text += &format!("; {} from the journal", thousands((self.answered - computed) as u64));
        }
        text
    }
}
