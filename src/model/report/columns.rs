//! For tables: the importance of each column, and the misclassified rows as SVG.

use std::fmt::Write as _;

use super::confusion::escaped;
use ndarray::Array2;

use crate::{
    data::{Column, Data, Images, Label, Task},
    env::Env,
    events::report_parts::ColumnImportance,
    ff::{Answers, Metric, epoch_order},
    model::{Model, WrongAnswer, labels::values_in},
    system::pool::Pool,
    text::{NameIndex, shown},
};

/// Each column costs a pass over the rows, so both are limited.
const MAX_COLUMNS: usize = 100;
const MAX_ROWS: usize = 1000;

const MAX_LISTED: usize = 12;

/// Characters shown of a text.
const MAX_QUOTED: usize = 120;

/// Line height and character width, in pixels.
const LINE: usize = 20;
const LETTER: usize = 8;

/// The accuracy, or the main metric, that is lost when each column is shuffled, the most first.
/// Empty for images and very wide tables.
pub(crate) fn importance(
    env: &Env,
    model: &Model,
    data: &Data,
    pool: &Pool,
) -> Vec<ColumnImportance> {
    let inputs = data.table();

    let columns: Vec<&str> = Column::by_source(inputs).map(Column::source).collect();
    if !(2..=MAX_COLUMNS).contains(&columns.len()) || data.test_split().count() == 0 {
        return Vec::new();
    }

    let rows = data.test_split().first(MAX_ROWS);
    let labels = data.test_split().labels();
    let count = rows.count();
    let names = NameIndex::new(&model.spec.form.names(model.spec.network.classes));
    // The column that each input comes from.
    let sources: Vec<&str> = Column::by_source(inputs)
        .flat_map(|column| vec![Column::source(column); column.len()])
        .collect();
    let shuffled = epoch_order(0, 0, count as u32);
    let values = if model.spec.target().is_class() {
        Array2::zeros((count, 0))
    } else if let Ok(values) = values_in(&model.spec, data, count) {
        values
    } else {
        return Vec::new();
    };
    // The accuracy or the main metric, and the mean error of a number.
    let scores = |without: Option<&str>| {
        let cells = (0..count).flat_map(|row| (0..inputs.len()).map(move |input| (row, input)));
        let bytes = cells.map(|(row, input)| {
            let is_shuffled = without == Some(sources[input]);
            let row = if is_shuffled { shuffled[row] as usize } else { row };
            rows.row(row)[input]
        });
        let samples = Images::new(inputs.len(), bytes.collect());
        let outputs = model.probabilities_in(env, &samples, pool);
        if let Some(found) = model.spec.target().metrics(&outputs, &values) {
            let main = found.metrics.values().next().map_or(0.0, |main| *main);
            return (main, found.metrics.get(&Metric::Mae).copied());
        }
        let predicted = Answers::classes(&outputs);
        let right =
            predicted.iter().zip(labels).filter(|&(&predicted, &label): &(&Label, &Label)| {
                let class = &data.names()[usize::from(label)];
                names.position(class) == Some(usize::from(predicted))
            });
        (right.count() as f64 / count as f64, None)
    };

    let (score, error) = scores(None);
    let mut found = Vec::new();
    for name in columns {
        let (own_score, own_error) = scores(Some(name));
        found.push(ColumnImportance {
            column: name.to_owned(),
            lost: score - own_score,
            added_error: own_error.zip(error).map(|(own, error)| own - error),
        });
    }
    found.sort_by(|one, other| other.lost.total_cmp(&one.lost));
    found
}

/// The most important columns on one line; `None` if there are none.
pub(crate) fn importance_in_words(task: Task, columns: &[ColumnImportance]) -> Option<String> {
    if columns.is_empty() {
        return None;
    }

    let named: Vec<_> = columns
        .iter()
        .take(MAX_LISTED)
        .map(|ColumnImportance { column, lost, .. }| {
            format!("{} {:.1}", shown(column), 100.0 * lost)
        })
        .collect();
    let figure = match task {
        Task::Multilabel => "micro-F1",
        Task::Regression => "R² (in hundredths)",
        Task::Classification | _ => "accuracy",
    };
    Some(format!("points of {figure} lost without a column: {}", named.join(", ")))
}

/// The start of a text, on one line and escaped.
fn excerpt(text: &str) -> String {
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    let start = String::from_iter(line.chars().take(MAX_QUOTED));
    format!("“{}{}”", escaped(&start), if start.len() < line.len() { "…" } else { "" })
}

/// A mistake with the quantised values that the model saw.
fn mistake_in_words(data: &Data, mistake: &WrongAnswer, names: &[String]) -> String {
    let sample = data.test_split().read([mistake.sample as usize]);
    let mut bytes = sample.row(0);
    let values = Column::grouped(data.table()).filter_map(|column| {
        let cell = Column::in_words(column, bytes.split_off(..column.len())?)?;
        Some(format!("{} {}", escaped(&column[0].name), escaped(&cell)))
    });
    let class = escaped(&names[usize::from(mistake.label)]);
    let predicted = escaped(&names[usize::from(mistake.taken_for)]);
    let texts = data.test_texts(mistake.sample as usize).into_values().map(|text| excerpt(&text));
    let values = texts.chain(values).take(MAX_LISTED).collect::<Vec<_>>().join(", ");
    format!("{class} taken for {predicted}, {:.0} %: {values}", 100.0 * mistake.probability)
}

/// A picture with one line for each mistake.
pub(crate) fn svg(data: &Data, mistakes: &[WrongAnswer], names: &[String]) -> String {
    let title = if mistakes.is_empty() {
        "No mistakes"
    } else {
        "The most confident mistakes (numbers are approximate)"
    };
    let mut lines = vec![title.to_owned()];
    lines.extend(mistakes.iter().map(|mistake| mistake_in_words(data, mistake, names)));
    let width = LETTER * (2 + lines.iter().map(|line| line.chars().count()).max().unwrap_or(0));
    let mut text = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{}' font-family='monospace' \
         font-size='13'><rect width='100%' height='100%' fill='white'/>",
        LINE * (lines.len() + 1)
    );
    for (at, line) in lines.iter().enumerate() {
        let _ = write!(text, "<text x='{LETTER}' y='{}'>{line}</text>", LINE * (at + 1));
    }
    text + "</svg>\n"
}
