//! The confusion matrix as text, CSV and SVG. Rows are true classes, columns are predictions.

use std::{cmp::Reverse, collections::BTreeSet, fmt::Write as _};

use crate::{
    data::{BYTE_CLASSES, Spreadsheet, counted},
    events::ConfusedPair,
    model::{LISTED_PAIRS, Results},
    text::shown,
};

pub(crate) const MAX_LINES: usize = 20;

/// Cell size in pixels.
const CELL: usize = 44;

/// Approximate character width in pixels.
const LETTER: usize = 8;

/// Longer class names are truncated in pictures.
const MAX_LETTERS: usize = 18;

/// The classes that were tested and their recall, the worst first.
pub(crate) fn by_recall(results: &Results, classes: usize) -> Vec<(usize, f64)> {
    let mut known =
        Vec::from_iter((0..classes).filter_map(|class| Some((class, results.recall(class)?))));
    known.sort_by(|(_, a), (_, b)| a.total_cmp(b));
    known
}

pub(crate) fn commonest_mistake(results: &Results, class: usize) -> Option<ConfusedPair> {
    results
        .pairs(class)
        .filter(|pair| pair.taken_for != pair.label)
        .min_by_key(|pair| Reverse(pair.count))
}

/// Recall, precision, F1 and the commonest confusion of each class, the worst class first.
pub(crate) fn lines(results: &Results, names: &[String]) -> Vec<String> {
    let names = Vec::from_iter(names.iter().map(|name| shown(name)));
    let known = by_recall(results, names.len());
    let left = known.len().saturating_sub(MAX_LINES);
    let shown = known.iter().take(MAX_LINES);
    let width = shown.clone().map(|(class, _)| names[*class].chars().count()).max().unwrap_or(0);
    let mut all = Vec::new();
    for &(class, share) in shown {
        let taken = commonest_mistake(results, class).map_or_else(String::new, |pair| {
            let share = 100.0 * f64::from(pair.count) / f64::from(results.tested(class));
            format!(", {share:.1} % taken for {}", names[usize::from(pair.taken_for)])
        });
        let [precision, f1] = [results.precision(class), results.f1(class)].map(|share| {
            share.map_or("    - ".to_owned(), |share| format!("{:5.1} ", 100.0 * share))
        });
        all.push(format!(
            "{:width$}  {:5.1} % recall, {precision}% precision, {f1}% F1{taken}",
            names[class],
            100.0 * share
        ));
    }

    if left > 0 {
        all.push(format!("and {left} classes that are recognised better"));
    }

    let pairs = results.most_confused(LISTED_PAIRS);
    if results.has_many_classes() && !pairs.is_empty() {
        all.push("most confused:".to_owned());
        all.extend(pairs.iter().map(|pair| {
            let [class, answer] =
                [pair.label, pair.taken_for].map(|label| &names[usize::from(label)]);
            format!("  {class} taken for {answer}, {}", counted(pair.count as usize, "time"))
        }));
    }
    all
}

/// The counts, with the classes' names in the first row and column. Very many classes get a row for each pair that occurs.
pub(crate) fn csv(results: &Results, names: &[String]) -> Vec<u8> {
    let mut table = Spreadsheet::new(b',');
    let Some(matrix) = results.matrix() else {
        table.row(["class", "answer", "count"]);
        for ConfusedPair { label, taken_for, count } in
            (0..names.len()).flat_map(|class| results.pairs(class))
        {
            let [class, answer] =
                [label, taken_for].map(|label| Spreadsheet::text(&names[usize::from(label)]));
            table.row([class, answer, count.to_string().into()]);
        }
        return table.finish();
    };

    let names = names.iter().map(|name| Spreadsheet::text(name));
    table.row(["class".into()].into_iter().chain(names.clone()));
    for (name, row) in names.zip(matrix) {
        table.row([name.into_owned()].into_iter().chain(row.iter().map(u32::to_string)));
    }
    table.finish()
}

/// The counts as a picture: the darker a cell, the greater its share of the row. Of very many classes, it has the most confused.
pub(crate) fn svg(results: &Results, names: &[String]) -> String {
    let classes: BTreeSet<usize> = if names.len() <= BYTE_CLASSES {
        (0..names.len()).collect()
    } else {
        results
            .most_confused(MAX_LINES)
            .iter()
            .flat_map(|pair| [pair.label, pair.taken_for])
            .map(usize::from)
            .collect()
    };

    let names: Vec<String> = classes.iter().map(|class| escaped(&names[*class])).collect();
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

    for (row, &class) in classes.iter().enumerate() {
        let all = results.tested(class);
        for (column, &answer) in classes.iter().enumerate() {
            let count = results.cell(class, answer);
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

    fn found() -> (Results, Vec<String>) {
        let mut results = Results::new(3);
        for at in 0..8 {
            results.count(at / 4, (at >= 3).into());
        }
        (results, ["cat", "<dog>", "owl"].map(String::from).into())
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
