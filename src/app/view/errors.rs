//! Errors and remarks on standard error: labelled in a terminal, and after the program's name otherwise.
//! A program that starts this one may ask for them as events instead.

use std::io::Write;

use console::Term;

use super::{
    layout::StatusLine,
    output::{escaped, is_capable, line},
    queue::Log,
};
use crate::events::reports::Report;

/// If this environment variable is `json`, errors, warnings and remarks are events on standard output.
pub(crate) const MESSAGES_VARIABLE: &str = "FFP2P_MESSAGES";

pub(crate) fn are_messages_events() -> bool {
    std::env::var_os(MESSAGES_VARIABLE).is_some_and(|format| format == "json")
}

const PREFIX: &str = "ffp2p: ";
const REMARK_PREFIX: &str = "note: ";

/// Writes `lines` if standard error is a terminal, and otherwise `plain` after the program's name.
fn write_labelled(mut to: impl Write, plain: &str, lines: &[StatusLine]) {
    let text = if is_capable(&Term::stderr()) {
        lines.iter().map(StatusLine::render_for_stderr).collect()
    } else {
        format!("{PREFIX}{}\n", escaped(plain))
    };
    // Standard error may be closed.
    let _ = to.write_all(text.as_bytes());
}

/// Prints an error or a warning on standard error.
pub fn complain(text: &str) {
    if are_messages_events() {
        return line(&Report::Warning { message: text.to_owned() }.to_json());
    }
    write_labelled(std::io::stderr(), text, &[StatusLine::warning("Warning", text)]);
}

/// Says why the command ends.
pub(crate) fn report(plain: &str, lines: &[StatusLine]) {
    // A terminal may have echoed ^C there.
    if is_capable(&Term::stderr()) {
        let _ = Term::stderr().clear_line();
    }
    write_labelled(std::io::stderr(), plain, lines);
}

/// Prints something that is no error, above the board if there is one.
pub(crate) fn remark(text: &str) {
    if are_messages_events() {
        return line(&Report::Remark { message: text.to_owned() }.to_json());
    }
    write_labelled(Log, &format!("{REMARK_PREFIX}{text}"), &[StatusLine::note(text)]);
}

/// Whether another `ffp2p` wrote this line with [`complain`] or [`remark`].
pub(crate) fn is_complaint(line: &str) -> bool {
    line.starts_with(PREFIX)
}

/// The error that another `ffp2p` reported in this line.
pub(crate) fn error_in(line: &str) -> Option<&str> {
    line.strip_prefix(PREFIX).filter(|text| !text.starts_with(REMARK_PREFIX))
}
