//! The `found` line that summarises a set, and lists and counts for messages.

use std::fmt::Display;

use crate::{
    column::Column,
    shape::{SampleKind, Shape},
    text::{shown, thousands},
};

const MAX_LISTED: usize = 10;

/// The `found` line of a set with classes. Without a `kind`, the samples are photos whose size is still open.
pub fn describe_set(
    shape: &Shape,
    table: &[Column],
    kind: Option<SampleKind>,
    names: &[String],
    remarks: &[impl Display],
) -> String {
    let mut classes = counted(shape.classes, "class");
    if kind.is_none() || names.iter().enumerate().any(|(i, name)| *name != i.to_string()) {
        classes.push_str(&format!(": {}", listed_names(names)));
    }
    found_line(shape, table, kind, &classes, remarks)
}

/// A number with four significant digits, or with all digits before the point.
pub fn rounded(number: f64) -> String {
    let size = number.abs();
    let sign = if number < 0.0 { "-" } else { "" };
    if (1e3..1e15).contains(&size) {
        return format!("{sign}{}", thousands(size.round() as u64));
    }
    let short: f64 = format!("{size:.3e}").parse().unwrap_or(size);
    if size == 0.0 || (1e-4..1e3).contains(&size) {
        format!("{sign}{short}")
    } else {
        format!("{sign}{short:e}")
    }
}

/// The `found` line of any set. `learnt` names its classes, its labels or its number.
pub(crate) fn found_line(
    shape: &Shape,
    table: &[Column],
    kind: Option<SampleKind>,
    learnt: &str,
    remarks: &[impl Display],
) -> String {
    let each = |count, noun| format!("{} each", counted(count, noun));
    let texts = Column::texts(table).count();
    let others = Column::before_texts(table).len();
    let noun = if kind == Some(SampleKind::Table) { "row" } else { "image" };
    let form = kind.map(|kind| match kind {
        SampleKind::Pixels | SampleKind::Photos => shape.dims().to_string(),
        SampleKind::Features => each(shape.values(), "feature"),
        SampleKind::Table if texts > 0 && others == 0 => each(texts, "text"),
        SampleKind::Table if texts > 0 => {
            format!("{} and {}", counted(texts, "text"), each(others, "other input"))
        }
        SampleKind::Table if Column::are_detailed(table) => each(table.len(), "input"),
        SampleKind::Table => each(table.len(), "number"),
    });

    let form = form.map(|form| form + ", ").unwrap_or_default();
    let samples = match (shape.train, shape.test) {
        (0, test) => format!("{} to test on, none to train on", counted(test as usize, noun)),
        (train, 0) => format!("{} to train on, none to test on", counted(train as usize, noun)),
        (train, test) => format!(
            "{} to train on and {} to test on",
            counted(train as usize, noun),
            thousands(test as u64)
        ),
    };
    let mut text = format!("found {samples}, {form}{learnt}");
    text.extend(remarks.iter().map(|remark| format!("; {remark}")));
    text
}

/// The first few names, escaped for display.
pub fn listed_names(names: &[String]) -> String {
    listed(names.iter().map(|name| shown(name).into_owned()))
}

/// The first names of a list, and how many more there are.
pub(crate) fn listed(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = names.len().saturating_sub(MAX_LISTED);
    let mut text = names.take(MAX_LISTED).collect::<Vec<_>>().join(", ");
    if more > 0 {
        text.push_str(&format!(" and {} more", thousands(more as u64)));
    }
    text
}

/// As in "1 file", "2 files", "3 classes".
pub fn counted(count: usize, noun: &str) -> String {
    let plural = match (count, noun.ends_with('s')) {
        (1, _) => "",
        (_, true) => "es",
        (_, false) => "s",
    };
    format!("{} {noun}{plural}", thousands(count as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_is_described_in_one_line() {
        let shape = |train, classes| Shape::new([3, 2, 2], classes, train, 1);
        let names = ["cat", "d\x1bog", "owl"].map(str::to_owned);
        assert_eq!(
            describe_set(
                &shape(1_234_567, 3),
                &[],
                Some(SampleKind::Pixels),
                &names,
                &["1 file left out: 1 .webp"]
            ),
            "found 1,234,567 images to train on and 1 to test on, 2 x 2 RGB, 3 classes: cat, \
             d\\u{1b}og, owl; 1 file left out: 1 .webp"
        );
        let numbers: Vec<_> = (0..12).map(|i| i.to_string()).collect();
        assert_eq!(
            describe_set(&shape(0, 12), &[], Some(SampleKind::Pixels), &numbers, &[""; 0]),
            "found 1 image to test on, none to train on, 2 x 2 RGB, 12 classes"
        );
        let many: Vec<_> = (0..1200).map(|i| format!("c{i}")).collect();
        let text = describe_set(&shape(1, 1200), &[], Some(SampleKind::Pixels), &many, &[""; 0]);
        assert!(
            text.ends_with("1,200 classes: c0, c1, c2, c3, c4, c5, c6, c7, c8, c9 and 1,190 more")
        );
    }
}
