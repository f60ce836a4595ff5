//! The layout for terminals: labelled lines, progress bars and tables.
//!
//! Rule: it escapes what it is given. Pipes get no styles, wrapping or cut cells, because scripts read them.

mod runs;

use std::{fmt::Write, time::Duration};

use console::{Alignment, Color, Style, Term, measure_text_width, pad_str, style, truncate_str};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressState, ProgressStyle};
use textwrap::{Options, WordSplitter};

use super::output::{escaped, is_capable, line, print};
use crate::{
    events::PROGRESS,
    text::{duration, shown, thousands},
};

pub(crate) use super::output::is_terminal;
pub(crate) use runs::{RunRow, run_table};

/// Columns of a label, and of the gap after it.
const LABEL: usize = 11;
const GAP: usize = 2;

pub(super) const MARGIN: usize = LABEL + GAP;

const NO_BREAK_SPACE: &str = "\u{a0}";

/// Whether standard output gets this layout.
pub(crate) fn is_wanted(json: bool, verbose: bool) -> bool {
    !json && !verbose && is_terminal()
}

pub(super) fn columns() -> usize {
    Term::stdout().size().1.into()
}

/// Prints a named value. In a pipe, the name is padded to `width`.
pub(crate) fn field(name: &str, width: usize, text: &str) {
    if !is_terminal() {
        return line(&format!("{name:width$}{text}"));
    }
    StatusLine::new(&capitalised(name), text).print();
}

pub(crate) fn capitalised(text: &str) -> String {
    let (first, rest) = text.split_at_checked(1).unwrap_or(("", text));
    first.to_uppercase() + rest
}

/// A label at the left margin, and text that wraps beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusLine {
    label: String,
    colour: Color,
    text: String,
}

impl StatusLine {
    pub(crate) fn new(label: &str, text: impl Into<String>) -> Self {
        Self { label: label.to_owned(), colour: Color::Green, text: text.into() }
    }

    pub(crate) fn note(text: impl Into<String>) -> Self {
        Self { colour: Color::Cyan, ..Self::new("Note", text) }
    }

    pub(crate) fn warning(label: &str, text: impl Into<String>) -> Self {
        Self { colour: Color::Yellow, ..Self::new(label, text) }
    }

    pub(crate) fn error(text: impl Into<String>) -> Self {
        Self { colour: Color::Red, ..Self::new("Error", text) }
    }

    pub(crate) fn hint(text: impl Into<String>) -> Self {
        Self { colour: Color::Cyan, ..Self::new("Hint", text) }
    }

    pub(crate) fn print(&self) {
        print(&self.render(columns()));
    }

    pub(super) fn render(&self, columns: usize) -> String {
        self.render_with(Style::new(), columns)
    }

    pub(crate) fn render_for_stderr(&self) -> String {
        self.render_with(Style::new().for_stderr(), Term::stderr().size().1.into())
    }

    /// Paths, addresses and `commands` stay whole, so that they can be copied.
    fn render_with(&self, style: Style, columns: usize) -> String {
        let text = escaped(&self.text);
        let parts = text.split('`').enumerate().map(|(index, part)| {
            if index % 2 == 1 { part.replace(' ', NO_BREAK_SPACE) } else { part.to_owned() }
        });
        let glued = Vec::from_iter(parts).join("`");

        let options = Options::new(columns.saturating_sub(MARGIN))
            .break_words(false)
            .word_splitter(WordSplitter::NoHyphenation);
        let indent = format!("\n{:MARGIN$}", "");
        let text = textwrap::wrap(&glued, options).join(&indent).replace(NO_BREAK_SPACE, " ");
        format!("{:>LABEL$}{:GAP$}{text}\n", style.fg(self.colour).bold().apply_to(&self.label), "")
    }
}

/// Columns of the bar in a progress line. A narrow terminal gives it a quarter of its own.
const BAR_WIDTH: usize = 20;

pub(crate) fn bar(percent: u64, width: usize) -> String {
    let filled = percent.min(100) as usize * width / 100;
    format!("{}{}", style("━".repeat(filled)).cyan(), style("─".repeat(width - filled)).dim())
}

pub(crate) fn time_left(seconds: f64) -> String {
    format!("{} left", duration(seconds))
}

/// A label, a bar, and as many `figures` as fit.
pub(crate) fn progress_line(
    label: &str,
    percent: u64,
    figures: &[String],
    columns: usize,
) -> String {
    let bar = bar(percent, BAR_WIDTH.min(columns / 4));
    let mut text = format!("{bar} {percent:3} %");
    for figure in figures {
        if MARGIN + measure_text_width(&text) + GAP + measure_text_width(figure) < columns {
            text += &format!("{:GAP$}{figure}", "");
        }
    }
    format!("{:>LABEL$}{:GAP$}{text}", style(label).cyan().bold(), "")
}

/// Words are not cut shorter than this, even if the table is then too wide.
const MIN_COLUMN_WIDTH: usize = 10;

/// Columns of words, and then columns of figures, under a header.
#[derive(Debug)]
pub(crate) struct Table {
    word_columns: usize,
    /// The first row is the header.
    rows: Vec<Vec<String>>,
}

impl Table {
    pub(crate) fn new<'a>(header: impl IntoIterator<Item = &'a str>, first_figure: &str) -> Self {
        let header = Vec::from_iter(header.into_iter().map(|name| shown(name).into_owned()));
        let word_columns = header.iter().take_while(|name| *name != first_figure).count();
        Self { word_columns, rows: vec![header] }
    }

    /// Adds a row. Cells beyond the header are left out.
    pub(crate) fn push(&mut self, row: impl IntoIterator<Item = String>) {
        let mut cells = Vec::from_iter(row.into_iter().map(|cell| shown(&cell).into_owned()));
        cells.resize(self.rows[0].len(), String::new());
        self.rows.push(cells);
    }

    /// Prints the table, unless it has only a header.
    pub(crate) fn print(&self) {
        if self.rows.len() > 1 {
            print(&self.render(columns()));
        }
    }

    /// The lines of the table, without styles, and with no cell cut short. A pipe may get these.
    pub(crate) fn plain_lines(&self) -> impl Iterator<Item = String> {
        self.lines(usize::MAX).map(|line| line.trim_end().to_owned())
    }

    fn widths(&self, columns: usize) -> Vec<usize> {
        let mut widths = Vec::from_iter((0..self.rows[0].len()).map(|column| {
            self.rows.iter().map(|row| measure_text_width(&row[column])).max().unwrap_or(0)
        }));
        let total = widths.iter().sum::<usize>() + GAP * widths.len().saturating_sub(1);
        for _ in columns..total {
            match widths[..self.word_columns].iter_mut().max() {
                Some(widest) if *widest > MIN_COLUMN_WIDTH => *widest -= 1,
                _ => break,
            }
        }
        widths
    }

    fn lines(&self, columns: usize) -> impl Iterator<Item = String> {
        let widths = self.widths(columns);
        self.rows.iter().map(move |row| {
            let cells = row.iter().enumerate().map(|(column, cell)| {
                let side =
                    if column < self.word_columns { Alignment::Left } else { Alignment::Right };
                pad_str(&without_middle(cell, widths[column]), widths[column], side, None)
                    .into_owned()
            });
            Vec::from_iter(cells).join(&" ".repeat(GAP))
        })
    }

    fn render(&self, columns: usize) -> String {
        let mut text = String::new();
        for (number, line) in self.lines(columns).map(style).enumerate() {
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

fn render_counter(label: &str, noun: &str, state: &ProgressState) -> String {
    let mut figures = Vec::new();
    let left = state.eta();
    if !left.is_zero() {
        figures.push(time_left(left.as_secs_f64()));
    }
    let all = state.len().unwrap_or(0);
    figures.push(format!("{} of {} {noun}", thousands(state.pos()), thousands(all)));

    let percent = (100.0 * state.fraction()) as u64;
    progress_line(label, percent, &figures, Term::stderr().size().1.into())
}

/// A bar that counts finished items. Clones share it.
/// It is drawn on standard error, if that is a terminal, because the command's results go to standard output.
#[derive(Clone)]
pub(crate) struct Counter {
    bar: ProgressBar,
    is_wanted: bool,
    shares_terminal: bool,
}

impl Counter {
    /// `noun` names the items, in the plural.
    pub(crate) fn new(label: &'static str, noun: &'static str, is_wanted: bool) -> Self {
        let style =
            ProgressStyle::with_template("{line}").unwrap_or_else(|_| ProgressStyle::default_bar());
        let bar = ProgressBar::hidden()
            .with_style(style.with_key(
                "line",
                move |state: &ProgressState, out: &mut dyn Write| {
                    let _ = out.write_str(&render_counter(label, noun, state));
                },
            ))
            .with_finish(ProgressFinish::AndClear);
        Self {
            bar,
            shares_terminal: Term::stdout().is_term(),
            is_wanted: is_wanted && is_capable(&Term::stderr()),
        }
    }

    /// Updates the count. A job of under a second shows nothing.
    pub(crate) fn set(&self, done: u64, of: u64) {
        if self.is_wanted && self.bar.is_hidden() && self.bar.elapsed() >= PROGRESS && done < of {
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
        }
        self.bar.update(|state| {
            state.set_len(of);
            state.set_pos(done);
        });
    }

    /// Restarts the estimate, for when the count so far took no work.
    pub(crate) fn forget_speed(&self) {
        self.bar.reset_eta();
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.bar.elapsed()
    }

    pub(crate) fn time_left(&self) -> Duration {
        self.bar.eta()
    }

    /// Prints a line on standard output. Redrawing the bar is slow, so that happens only if they share a terminal.
    pub(crate) fn line(&self, text: &str) {
        if self.shares_terminal { self.above(|| line(text)) } else { line(text) }
    }

    /// Runs something that prints, without garbling the bar.
    pub(crate) fn above(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }

    pub(crate) fn clear(&self) {
        self.bar.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_wraps_beside_its_label_and_commands_stay_whole() {
        let line = StatusLine::new(
            "Next",
            "now \x1b run `ffp2p join --wait` in /a/long-path/that-does-not/fit",
        );
        let expected = [
            "       Next  now \\u001b run",
            "             `ffp2p join --wait` in",
            "             /a/long-path/that-does-not/fit",
        ];
        assert_eq!(Vec::from_iter(console::strip_ansi_codes(&line.render(37)).lines()), expected);
    }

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
