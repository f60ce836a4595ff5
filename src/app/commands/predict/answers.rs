//! Prints predictions as text or JSON.

use ndarray::ArrayView1;
use serde_json::{Value, json};

use crate::{
    app::{
        cli::PredictArgs,
        view::{self, complain, line},
    },
    model::{Model, Prediction, UNLIKE},
    text::shown,
};

/// The output format, and the number of unreadable files.
pub(super) struct Answers {
    names: Vec<String>,
    top: usize,
    json: bool,
    /// Whether they go to a file instead of being printed as text.
    is_quiet: bool,
    /// Whether the folders show the answers, and which photos are unfamiliar.
    is_sorted: bool,
    has_photos: bool,
    failed: u64,
}

impl Answers {
    pub(super) fn new(model: &Model, args: &PredictArgs) -> Self {
        let names = model.spec.form.names(model.spec.network.classes);
        Self {
            names,
            top: args.top.map_or(1, usize::from),
            json: args.json,
            is_quiet: args.out.is_some(),
            is_sorted: args.sort.is_some(),
            has_photos: false,
            failed: 0,
        }
    }

    /// The length of [`Answers::ranked`].
    pub(super) fn top(&self) -> usize {
        self.top.min(self.names.len())
    }

    /// The likeliest classes, at least one.
    pub(super) fn ranked(&self, row: ArrayView1<'_, f32>) -> Vec<(&str, f32)> {
        let mut classes = Vec::from_iter(0..row.len());
        let by_rank =
            |one: &usize, other: &usize| row[*other].total_cmp(&row[*one]).then(one.cmp(other));
        if self.top < classes.len() {
            classes.select_nth_unstable_by(self.top, by_rank);
            classes.truncate(self.top);
        }
        classes.sort_by(by_rank);
        classes.into_iter().map(|class| (self.names[class].as_str(), row[class])).collect()
    }

    pub(super) fn print_photo(&mut self, name: &str, prediction: &Prediction) {
        self.has_photos = true;
        if self.json || !self.is_sorted {
            let note = prediction.is_out_of_distribution.then_some(UNLIKE);
            self.print(name, ArrayView1::from(&prediction.probabilities), None, note);
        }
    }

    /// `number` is the line of a table's row. The `note` is on unreadable cells, or on a sample unlike the training's.
    pub(super) fn print(
        &self,
        sample: &str,
        row: ArrayView1<'_, f32>,
        number: Option<usize>,
        note: Option<&str>,
    ) {
        let top = self.ranked(row).into_iter();
        if !self.json {
            if let Some(note) = note {
                let in_line = number.map(|number| format!(" (line {number})")).unwrap_or_default();
                view::remark(&format!("{sample}{in_line}: {note}"));
            }
            if !self.is_quiet {
                let classes =
                    top.map(|(name, share)| format!("{} {:.1} %", shown(name), 100.0 * share));
                line(&format!("{sample}: {}", classes.collect::<Vec<_>>().join(", ")));
            }
            return;
        }
        let top: Vec<Value> = top
            .map(|(label, probability)| json!({ "label": label, "probability": probability }))
            .collect();
        let mut answer = top.first().cloned().unwrap_or_default();
        answer["file"] = sample.into();
        if self.top > 1 {
            answer["top"] = top.into();
        }
        if let Some(number) = number {
            answer["line"] = number.into();
        }
        if let Some(note) = note {
            answer["note"] = note.into();
        }
        line(&answer.to_string());
    }

    /// For a record that holds no sample, which is no failure.
    pub(super) fn print_unanswered(&self, row: &str, number: usize, reason: &str) {
        if self.json {
            line(&json!({ "file": row, "line": number, "error": reason }).to_string());
        } else if !self.is_quiet {
            line(&format!("{row}: no answer: {reason}"));
        }
    }

    pub(super) fn fail(&mut self, file: &str, reason: &str) {
        self.failed += 1;
        if self.json {
            line(&json!({ "file": file, "error": reason }).to_string());
        } else {
            complain(reason);
        }
    }

    pub(super) fn has_photos(&self) -> bool {
        self.has_photos
    }

    pub(super) fn failed(&self) -> u64 {
        self.failed
    }
}
