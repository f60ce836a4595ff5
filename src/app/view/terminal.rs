//! Draws the board with `indicatif`, below the lines that scroll.
//!
//! Rule: never query the cursor. Reading the answer swallows typed input and stops a background job.

use console::{Term, truncate_str};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::output::print;

/// Rows that the board's text leaves free: the latest scrolling line and the cursor.
const RESERVED_ROWS: usize = 2;

/// The part of the terminal that is redrawn.
#[derive(Debug, Default)]
pub(super) struct Terminal {
    /// The board on the screen, with its text as the message.
    bar: Option<ProgressBar>,
    /// The width that it was drawn for.
    columns: usize,
}

impl Terminal {
    /// Prints `scrolling`, and below it the lines that `board` gives for so many columns and rows.
    pub(super) fn draw(
        &mut self,
        scrolling: &str,
        board: impl FnOnce(usize, usize) -> Vec<String>,
    ) {
        let (rows, columns) = Term::stdout().size();
        self.resize(columns.into());
        let rows = usize::from(rows).saturating_sub(RESERVED_ROWS);
        let fit = |line: &String| format!("{}\n", truncate_str(line, self.columns, ""));
        let text: String = board(self.columns, rows).iter().map(fit).collect();
        // `ProgressBar::println` pads lines instead of ending them, which garbles copied or reflowed text.
        if let Some(bar) = self.bar.take_if(|_| !scrolling.is_empty() || text.is_empty()) {
            bar.finish_and_clear();
        }
        print(scrolling);
        if text != self.bar.as_ref().map(ProgressBar::message).unwrap_or_default() {
            self.bar.get_or_insert_with(new_bar).set_message(text);
            // At the right edge, an echoed key such as ^C would wrap and shift the board.
            print("\r");
        }
    }

    /// Leaves the board on the screen. The next one is drawn below it.
    pub(super) fn detach(&mut self) {
        if let Some(bar) = self.bar.take() {
            bar.set_draw_target(ProgressDrawTarget::hidden());
        }
    }

    /// Erases the board if the width changed. Terminals reflow it as one long line, so `indicatif` would erase the
    /// wrong rows.
    fn resize(&mut self, columns: usize) {
        let before = std::mem::replace(&mut self.columns, columns);
        if let Some(bar) = self.bar.as_ref().filter(|_| before != columns) {
            let cells = bar.message().lines().count() * before;
            print("\r\x1b[J");
            let _ = Term::stdout().clear_last_lines(cells / columns.max(1));
            self.detach();
        }
    }
}

fn new_bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{msg}");
    let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
    // This target has no rate limit, so the message is always the text on the screen.
    let target = ProgressDrawTarget::term_like(Box::new(Term::buffered_stdout()));
    ProgressBar::with_draw_target(Some(100), target).with_style(style)
}
