//! The bar of a command whose results go to standard output. It is drawn on standard error, if that is a terminal.

use std::{fmt::Write, time::Duration};

use console::Term;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressState, ProgressStyle};

use super::{progress_line, time_left};
use crate::{
    app::view::output::{is_capable, line},
    events::PROGRESS,
    text::thousands,
};

fn render(label: &str, noun: &str, state: &ProgressState) -> String {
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
                    let _ = out.write_str(&render(label, noun, state));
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
