//! The confusion matrix as text, CSV and SVG. Rows are true classes, columns are predictions.

use std::fmt::Write as _;

use crate::{data::Spreadsheet, model::Judgement, text::shown};

const MAX_LINES: usize = 20;

/// Cell size in pixels.
const CELL: usize = 44;

/// Approximate character width in pixels.
const LETTER: usize = 8;

/// Longer class names are truncated in pictures.
const MAX_LETTERS: usize = 18;

/// Recall, precision, F1 and the commonest confusion of each class, the worst class first.
pub(crate) fn lines(judgement: &Judgement, names: &[String]) -> Vec<String> {
    let known = (0..names.len()).filter_map(|class| Some((class, judgement.recognised(class)?)));
    let mut known: Vec<(usize, f64)> = known.collect();
    known.sort_by(|(_, a), (_, b)| a.total_cmp(b));
    let left = known.len().saturating_sub(MAX_LINES);
    let shown = known.iter().take(MAX_LINES);
    let width = shown.clone().map(|(class, _)| names[*class].chars().count()).max().unwrap_or(0);
    let line = |&(class, share): &(usize, f64)| {
        let row = &judgement.confusion[class];
        let others = row.iter().enumerate().filter(|(other, count)| *other != class && **count > 0);
        let all: u32 = row.iter().sum();
        let taken = others.max_by_key(|(other, count)| (**count, usize::MAX - other));
        let taken = taken.map_or_else(String::new, |(other, &count)| {
            let share = 100.0 * f64::from(count) / f64::from(all);
            format!(", {share:.1} % taken for {}", names[other])
        });
        let percent = |share: Option<f64>| {
            share.map_or("    - ".to_owned(), |share| format!("{:5.1} ", 100.0 * share))
        };
        let [precision, f1] = [judgement.precision(class), judgement.f1(class)].map(percent);
        format!(
            "{:width$}  {:5.1} % recall, {precision}% precision, {f1}% F1{taken}",
            names[class],
            100.0 * share
        )
    };
    let rest = (left > 0).then(|| format!("and {left} classes that are recognised better"));
    shown.map(line).chain(rest).collect()
}

/// The counts, with the classes' names in the first row and column.
pub(crate) fn csv(judgement: &Judgement, names: &[String]) -> Vec<u8> {
    let mut table = Spreadsheet::new(b',');
    let names = names.iter().map(|name| Spreadsheet::text(name));
    table.row(["class".into()].into_iter().chain(names.clone()));
    for (name, row) in names.zip(&judgement.confusion) {
        table.row([name.into_owned()].into_iter().chain(row.iter().map(u32::to_string)));
    }
    table.finish()
}

/// The counts as a picture: the darker a cell, the greater its share of the row.
pub(crate) fn svg(judgement: &Judgement, names: &[String]) -> String {
    let names: Vec<String> = names.iter().map(|name| escaped(name)).collect();
    let longest = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    let left = LETTER * longest.min(MAX_LETTERS) + 24;
    let cells = CELL * names.len();
    let width = left + cells + 12;
    let height = left + cells + 12;
    let mut text = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' viewBox='0 0 {width} {height}' \
         font-family='sans-serif' font-size='13'><title>Rows: classes. Columns: what they were taken for.</title>\
         <rect width='100%' height='100%' fill='white'/>"
    );
    for (at, name) in names.iter().enumerate() {
        let centre = left + CELL * at + CELL / 2;
        let _ = write!(
            text,
            "<text x='{}' y='{}' text-anchor='end'>{name}</text>\
             <text transform='translate({},{}) rotate(-90)'>{name}</text>",
            left - 8,
            centre + 5,
            centre + 5,
            left - 8
        );
    }
    for (row, counts) in judgement.confusion.iter().enumerate() {
        let all: u32 = counts.iter().sum();
        for (column, &count) in counts.iter().enumerate() {
            let share = f64::from(count) / f64::from(all.max(1));
            let colour = if row == column { "#1a7f5a" } else { "#c4442b" };
            let x = left + CELL * column;
            let y = left + CELL * row;
            let ink = if share > 0.5 { "white" } else { "black" };
            // The square root keeps rare mistakes visible.
            let strength = if row == column { share } else { share.sqrt() };
            let _ = write!(
                text,
                "<rect x='{x}' y='{y}' width='{CELL}' height='{CELL}' fill='{colour}' fill-opacity='{strength:.3}' \
                 stroke='#ddd'/>"
            );
            if count > 0 {
                let x = x + CELL / 2;
                let y = y + CELL / 2 + 5;
                let _ = write!(
                    text,
                    "<text x='{x}' y='{y}' text-anchor='middle' fill='{ink}'>{count}</text>"
                );
            }
        }
    }
    text + "</svg>\n"
}

/// Truncates a name and escapes it for SVG.
pub(crate) fn escaped(name: &str) -> String {
    let name = shown(name);
    let short: String = name.chars().take(MAX_LETTERS).collect();
    let dots = if short.len() < name.len() { "…" } else { "" };
    let short = short.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    short + dots
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found() -> (Judgement, Vec<String>) {
        let confusion = vec![vec![3, 1, 0], vec![0, 4, 0], vec![0, 0, 0]];
        let names = ["cat", "<dog>", "owl"].map(str::to_owned).into();
        (Judgement { confusion, ..Judgement::default() }, names)
    }

    #[test]
    fn each_class_names_its_commonest_confusion() {
        let (found, names) = found();
        assert_eq!(
            lines(&found, &names),
            [
                "cat     75.0 % recall, 100.0 % precision,  85.7 % F1, 25.0 % taken for <dog>",
                "<dog>  100.0 % recall,  80.0 % precision,  88.9 % F1"
            ]
        );
    }

    #[test]
    fn a_table_and_a_picture_have_all_counts() {
        let (found, names) = found();
        let table = String::from_utf8(csv(&found, &names)).unwrap();
        assert_eq!(table, "\u{feff}class,cat,<dog>,owl\ncat,3,1,0\n<dog>,0,4,0\nowl,0,0,0\n");
        let picture = svg(&found, &names);
        assert!(picture.contains("&lt;dog&gt;") && !picture.contains("<dog>"));
        assert_eq!(picture.matches("<rect").count(), 1 + 9);
    }
}
