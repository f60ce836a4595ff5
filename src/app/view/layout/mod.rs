//! The layout for terminals: labelled lines and tables.
//!
//! Rule: it escapes what it is given. Pipes never get its output, because scripts read theirs.

mod accuracy;
mod runs;
mod table;

use console::{Color, Term, style};
use textwrap::{Options, WordSplitter};

use super::output::{escaped, is_terminal, print};
pub(crate) use accuracy::{accuracy_in_words, percent};
pub(crate) use runs::{RunRow, run_table};
pub(crate) use table::Table;

/// Columns of a label, and of the gap after it.
const LABEL: usize = 10;
const GAP: usize = 2;

const NO_BREAK_SPACE: &str = "\u{a0}";

/// Whether standard output gets this layout.
pub(crate) fn is_wanted(json: bool, verbose: bool) -> bool {
    !json && !verbose && is_terminal()
}

pub(super) fn columns() -> usize {
    Term::stdout().size().1.into()
}

/// A label at the left margin, and text that wraps beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusLine {
    label: &'static str,
    colour: Color,
    text: String,
}

impl StatusLine {
    pub(crate) fn new(label: &'static str, text: impl Into<String>) -> Self {
        Self { label, colour: Color::Green, text: text.into() }
    }

    pub(crate) fn note(text: impl Into<String>) -> Self {
        Self { colour: Color::Cyan, ..Self::new("Note", text) }
    }

    pub(crate) fn warning(label: &'static str, text: impl Into<String>) -> Self {
        Self { colour: Color::Yellow, ..Self::new(label, text) }
    }

    pub(crate) fn print(&self) {
        print(&self.render(columns()));
    }

    /// Paths, addresses and `commands` stay whole, so that they can be copied.
    pub(super) fn render(&self, columns: usize) -> String {
        let text = escaped(&self.text);
        let glue = |(index, part): (usize, &str)| {
            if index % 2 == 1 { part.replace(' ', NO_BREAK_SPACE) } else { part.to_owned() }
        };
        let glued = Vec::from_iter(text.split('`').enumerate().map(glue)).join("`");
        let options = Options::new(columns.saturating_sub(LABEL + GAP))
            .break_words(false)
            .word_splitter(WordSplitter::NoHyphenation);
        let indent = format!("\n{:1$}", "", LABEL + GAP);
        let text = textwrap::wrap(&glued, options).join(&indent).replace(NO_BREAK_SPACE, " ");
        format!("{:>LABEL$}{:GAP$}{text}\n", style(self.label).fg(self.colour).bold(), "")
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
            "      Next  now \\u001b run",
            "            `ffp2p join --wait` in",
            "            /a/long-path/that-does-not/fit",
        ];
        assert_eq!(Vec::from_iter(console::strip_ansi_codes(&line.render(36)).lines()), expected);
    }
}
