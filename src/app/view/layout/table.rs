//! Columns under a header.

use console::{Alignment, measure_text_width, pad_str, style, truncate_str};

use super::{GAP, columns};
use crate::{app::view::output::print, text::shown};

/// Words are not cut shorter than this, even if the table is then too wide.
const MIN_WIDTH: usize = 10;

/// Columns of words, and then columns of figures.
#[derive(Debug)]
pub(crate) struct Table<const N: usize> {
    word_columns: usize,
    /// The first row is the header.
    rows: Vec<[String; N]>,
}

impl<const N: usize> Table<N> {
    pub(crate) fn new(header: [&str; N], first_figure: &str) -> Self {
        let word_columns = header.iter().take_while(|name| **name != first_figure).count();
        Self { word_columns, rows: vec![header.map(str::to_owned)] }
    }

    pub(crate) fn push(&mut self, row: [String; N]) {
        self.rows.push(row.map(|cell| shown(&cell).into_owned()));
    }

    /// Prints the table, unless it has only a header.
    pub(crate) fn print(&self) {
        if self.rows.len() > 1 {
            print(&self.render(columns()));
        }
    }

    fn widths(&self, columns: usize) -> [usize; N] {
        let mut widths = std::array::from_fn(|column| {
            self.rows.iter().map(|row| measure_text_width(&row[column])).max().unwrap_or(0)
        });
        let total = widths.iter().sum::<usize>() + GAP * (N - 1);
        for _ in columns..total {
            match widths[..self.word_columns].iter_mut().max() {
                Some(widest) if *widest > MIN_WIDTH => *widest -= 1,
                _ => break,
            }
        }
        widths
    }

    fn render(&self, columns: usize) -> String {
        let widths = self.widths(columns);
        let mut text = String::new();
        for (number, row) in self.rows.iter().enumerate() {
            let cells = row.iter().enumerate().map(|(column, cell)| {
                let side =
                    if column < self.word_columns { Alignment::Left } else { Alignment::Right };
                pad_str(&without_middle(cell, widths[column]), widths[column], side, None)
                    .into_owned()
            });
            let line = style(Vec::from_iter(cells).join(&" ".repeat(GAP)));
            text += &format!("{}\n", if number == 0 { line.bold() } else { line });
        }
        text
    }
}

/// Cuts the middle out of a wide text, because long names of classes often differ only at their ends.
fn without_middle(text: &str, width: usize) -> String {
    if measure_text_width(text) <= width {
        return text.to_owned();
    }
    let ends = text.char_indices().rev().map(|(at, _)| &text[at..]);
    let end =
        ends.take_while(|end| measure_text_width(end) <= width / 2).last().unwrap_or_default();
    truncate_str(text, width - measure_text_width(end), "…").into_owned() + end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_and_only_words_are_cut() {
        let mut table = Table::new(["CLASS", "RECALL"], "RECALL");
        table.push(["猫", "100.0 %"].map(str::to_owned));
        table.push(["a name that is too long", "7.5 %"].map(str::to_owned));
        let expected = ["CLASS         RECALL", "猫           100.0 %", "a nam… long    7.5 %"];
        assert_eq!(Vec::from_iter(console::strip_ansi_codes(&table.render(20)).lines()), expected);
    }

    #[test]
    fn names_with_a_common_start_stay_apart() {
        let names =
            ["card_payment_not_recognised", "card_payment_not_refunded", "猫猫猫猫猫猫猫犬"];
        assert_eq!(
            names.map(|name| without_middle(name, 13)),
            ["card_p…gnised", "card_p…funded", "猫猫猫…猫猫犬"]
        );
    }
}
