//! The layout for terminals: labelled lines, progress bars and tables.
//!
//! Rule: it escapes what it is given. Pipes never get its output, because scripts read theirs.

mod counter;
mod runs;
mod table;

use console::{Color, Style, Term, measure_text_width, style};
use textwrap::{Options, WordSplitter};

use super::output::{escaped, line, print};
use crate::text::duration;

pub(crate) use super::output::is_terminal;
pub(crate) use counter::Counter;
pub(crate) use runs::{RunRow, run_table};
pub(crate) use table::Table;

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
    let (first, rest) = name.split_at_checked(1).unwrap_or_default();
    StatusLine::new(&(first.to_uppercase() + rest), text).print();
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
}
